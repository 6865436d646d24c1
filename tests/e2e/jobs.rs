//! A `map`, a batch or a flow is one job: for the verbs, in the lists of the web page, and for its alarms.

pub(crate) mod aliases;
pub(crate) mod batches;
pub(crate) mod cancel;
mod closed_terminal;
pub(crate) mod each_device;
pub(crate) mod flows;
pub(crate) mod job_names;
pub(crate) mod keys;
pub(crate) mod large_batches;
mod listing;
pub(crate) mod removal;
pub(crate) mod sweeps;
pub(crate) mod templates;
mod time_left;
pub(crate) mod waiting_results;

use crate::map::jobs::{counts, start};
use crate::trio::{PATIENCE, Trio};
use rc_rig::device::Device;
use rc_rig::served::{SERVING, must, web_until};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use serde_json::{Value, json};

/// Waits until the answer of a route is as wanted.
fn answer(node: &Device, path: &str, holds: impl Fn(&Value) -> bool) -> Value {
    until(path, PATIENCE, || node.get(path).and_then(|it| if holds(&it) { Ok(it) } else { Err(format!("{it:#}")) })).0
}

fn column(rows: &Value, field: &str) -> Value {
    rows.as_array().into_iter().flatten().map(|row| row[field].clone()).collect()
}

/// Waits until the troubles have these kinds, and returns the first.
fn alarms(node: &Device, kinds: &[&str]) -> Value {
    answer(node, "/v1/troubles?topics=tasks", |all| column(all, "kind") == json!(kinds))[0].clone()
}

#[test]
#[ignore = "takes long"]
fn counts_are_the_same_everywhere_after_the_map_and_every_node_were_killed() {
    let mut trio = Trio::start(&["--allow", "command"]);
    let place = Workplace::new(&trio.nodes[0]);
    place.ok("echo echo first >a; echo false >b; echo sleep 600 | tee c d");
    let mut map = start(&place, "rc-node map --name films -j 1 sh a b c d");
    until("the third file is sent", PATIENCE, || {
        trio.nodes[0].get("/v1/jobs/films/tasks")?.get(2).cloned().ok_or_else(String::new)
    });
    drop(place);

    trio.nodes.iter_mut().for_each(|node| node.kill());
    map.kill().expect("it runs");
    map.wait().expect("a child");
    trio.nodes.iter_mut().for_each(|node| node.start());
    trio.complete();

    let expected = json!({"completed": 1, "failed": 1, "cancelled": 2});
    for node in &trio.nodes {
        answer(node, "/v1/jobs?ended=true", |rows| column(rows, "by_status") == json!([expected]));
        assert_eq!(node.json(&["show", "films"])["by_status"], expected);
        let rows = node.json(&["batch", "results", "last"]);
        assert_eq!(column(&rows, "status"), json!(["completed", "failed", "cancelled", "cancelled"]));
        assert_eq!(alarms(node, &["task_failed"])["title"], "1 of 4 tasks of films have failed");
        assert_eq!(node.say(&["logs", "films"]).out, "first\n");
    }
    trio.nodes[1].json(&["cancel", "films"]);
    answer(&trio.nodes[2], "/v1/tasks?type=command", |tasks| tasks[0]["status"] == "cancelled");
}

#[test]
#[ignore = "takes long"]
fn the_alarm_of_a_map_ends_when_its_results_are_written() {
    let trio = Trio::start(&["--allow", "command"]);
    let (place, other) = (Workplace::new(&trio.nodes[0]), &trio.nodes[1]);
    let set_gate = |word| place.ok(&format!("echo {word} | rc-node secret set GATE --force --for attic"));
    place.ok("touch a b");

    for way in ["job", "task", "resume"] {
        set_gate("closed");
        let map = format!(
            "rc-node map --name {way} --secret GATE '[ {{}}$GATE != bclosed ] || ! echo no luck && cp {{}} {{}}.{way}' a b"
        );
        assert_eq!(place.run(&map).code, 1);
        let failed = alarms(other, &["task_failed"]);
        assert_eq!(failed["output"], "no luck");

        set_gate("opened");
        if way == "resume" {
            place.ok(&format!("{map} --resume"));
        } else {
            let line = format!("rc-node attach {way}");
            let id = failed[if way == "job" { "batch_id" } else { "task_id" }].as_str().expect("an id");
            assert!(other.say(&["retry", id]).err.contains(&line));
            let waiting = alarms(other, &["results_waiting"]);
            assert_eq!((&waiting["attach_line"], &waiting["remedy_device"]), (&json!(line), &json!("attic")));
            counts(other, way, &[("/completed", 2), ("/failed", 0)]);
            place.ok(&line);
        }
        place.ok(&format!("test -e b.{way}"));
        alarms(other, &[]);
    }

    place.run("rc-node exec --name slow --secret GATE -- sh -c '[ $GATE = closed ] && sleep 600'");
    set_gate("closed");
    other.json(&["retry", "slow"]);
    answer(other, "/v1/troubles?topics=tasks", |all| all[0]["title"] == "slow has failed, and is being retried");
    other.json(&["cancel", "slow"]);
    alarms(other, &[]);

    place.run("rc-node exec --in a --out c -- false");
    assert_eq!(alarms(other, &["task_failed"])["no_retry"], true, "nobody would write its files");
}

#[test]
fn a_command_of_a_running_map_can_be_retried_and_names_the_way_to_its_files() {
    let trio = Trio::start(&["--allow", "command"]);
    let (place, other) = (Workplace::new(&trio.nodes[0]), &trio.nodes[1]);
    place.ok("rc-node map --name long 'sleep {}' ::: x 600 >/dev/null 2>&1 &");
    let failed = alarms(other, &["task_failed"]);
    let id = failed["task_id"].as_str().expect("an id");

    let said = other.say(&["retry", id]);
    other.json(&["cancel", "long"]);
    assert!(said.code == 0 && said.err.contains(&format!("rc-node result {id} --out .")), "{said:?}");
}

#[test]
fn a_lost_device_is_one_alarm_and_shows_on_the_timeline() {
    let mut trio = Trio::start(&SERVING);
    let attic = &trio.nodes[0];
    let script = "[ -e ran.log ] && exec sleep 600; touch ran.log; exit 3";
    must(attic, &["serve", "add", "web", "-d", "--only-devices", "cellar", "--", "sh", "-c", script]);
    web_until(attic, "it has restarted", |view| view["tasks"][0]["restarts"].is_string());
    let shown = must(attic, &["serve", "show", "web"]);
    assert!(shown.contains("on cellar once, at ") && shown.contains("it exited with code 3"), "{shown}");

    Workplace::new(attic).ok("head -c 16M /dev/urandom >big; rc-node map --only-devices cellar 'wc -c' big");
    let timeline = trio.nodes[1].get("/v1/jobs/last/timeline").expect("a timeline");
    assert!(timeline["lanes"][2]["attempts"][0]["fetch_ms"].as_u64() > Some(0), "{timeline:#}");

    must(attic, &["exec", "--only-devices", "cellar", "--volume", "notes:data", "--", "touch", "data/a"]);
    Workplace::new(attic)
        .ok("rc-node batch submit --name night --only-devices cellar --array 0-1 -- sh -c 'sleep {}00'");
    counts(attic, "night", &[("/completed", 1), ("/by_status/running", 1)]);
    trio.nodes[2].kill();

    let attic = &trio.nodes[0];
    let effects = json!(["service_waiting", "volume_unavailable", "task_stuck"]);
    let all = answer(attic, "/v1/troubles?topics=services,volumes,tasks,devices&grouped=true", |all| {
        column(&all[0]["effects"], "kind") == effects
    });
    assert_eq!((column(&all, "title"), &all[0]["severity"]), (json!(["cellar is offline"]), &json!("failure")));
    let flat = attic.get("/v1/troubles?topics=services,volumes,tasks,devices").expect("troubles");
    assert_eq!(flat.as_array().map(Vec::len), Some(4), "the flat list has each of them: {flat:#}");
    let doctor = attic.say(&["doctor"]);
    assert!(
        doctor.code == 1 && doctor.out.contains("problem: cellar is offline: the service web is down;"),
        "{doctor:?}"
    );

    let lanes = attic.get("/v1/jobs/night/timeline").expect("a timeline")["lanes"].take();
    assert_eq!(column(&lanes, "offline"), json!([false, false, true]));
    assert_eq!(column(&lanes[2]["attempts"], "state"), json!(["completed", "lost"]));
}

#[test]
fn a_schedule_reports_each_kind_of_failure_once() {
    let trio = Trio::start(&["--allow", "command"]);
    let place = Workplace::new(&trio.nodes[0]);
    let receiver = crate::telemetry::notify::add(&trio.nodes[0], &[]);
    let set = |script| place.ok(&format!("echo '{script}' | rc-node secret set RUN --force --for attic"));
    set("not yet");
    place.ok("rc-node schedule add backup @yearly --secret RUN -- sh -c 'eval $RUN'");

    let (full, gone) = ("echo disk full at $(date +%N); exit 1", "echo no such host; exit 1");
    for (script, messages) in [(full, 1), (full, 1), (gone, 2), (full, 2), ("exit 23", 3)] {
        set(script);
        place.run("rc-node schedule run backup; rc-node wait last");
        until(script, PATIENCE, || {
            if receiver.titles().len() == messages { Ok(()) } else { Err(receiver.titles().join("\n")) }
        });
    }
    assert!(receiver.messages()[2]["cause"].to_string().contains("code 23"), "{:?}", receiver.messages());
}

#[test]
#[ignore = "takes long"]
fn attach_cancel_and_rm_end_any_alarm_on_all_devices_until_the_next_failure() {
    let trio = crate::trio::Trio::start(&["--allow=command"]);
    let place = rc_rig::shell::Workplace::new(&trio.nodes[0]);
    let alarms = |count| {
        answer(&trio.nodes[1], "/v1/troubles?topics=tasks", |all| {
            column(all, "severity") == json!(vec!["failure"; count])
        })
    };
    place.ok(r#"printf '[tasks.a]\ntask_type = "command"\npayload.argv = ["false"]\n' >flow.toml"#);

    for start in ["exec --detach -- false", "batch submit -o id --array 1-2 -- false", "flow run -o id flow.toml"] {
        let id = place.ok(&format!("rc-node {start}")).trim().to_owned();
        for (before, verb) in [("show", "attach"), ("retry", "cancel"), ("retry", "rm")] {
            place.run(&format!("rc-node {before} {id}; rc-node wait {id}"));
            alarms(1);
            place.run(&format!("rc-node {verb} {id}"));
            alarms(0);
        }
    }
}

#[test]
fn retry_and_result_say_what_they_leave_out() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = crate::trio::device(&dir, "attic", &["--allow=command"]);
    node.start();
    let place = rc_rig::shell::Workplace::new(&node);
    for (name, flags) in [("sent", "--in do.sh"), ("folder", "--here"), ("bare", "")] {
        place.run(&format!(
            "echo false >do.sh; rc-node batch submit --name {name} {flags} --array 1-2 --wait -- sh do.sh"
        ));
        assert_eq!(place.run(&format!("rc-node retry {name}")).err.contains("as they were sent"), name != "bare");
    }

    place.run("rc-node map --name some 'test {} = 2' ::: 1 2");
    assert!(place.run("rc-node result some").err.contains("1 of 2 files done, 1 failed"));
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn a_map_is_the_same_job_in_the_foreground_and_detached() {
        let dir = tempfile::tempdir().unwrap();
        let mut node = crate::trio::device(&dir, "attic", &["--allow", "command"]);
        node.start();
        for (name, flags) in [("plain", ""), ("away", "--detach"), ("folder", "--here")] {
            let place = rc_rig::shell::Workplace::new(&node);
            let alarms = || place.ok("rc-node doctor | grep -c 'have failed' || true");
            let run = format!(
                "rc-node map {flags} --name {name} 'sh do.sh {{}} {{#}}' ?.txt >&2 || true; rc-node wait {name} >&2 || true"
            );
            place.ok(&format!(
            "echo a >a.txt; echo b >b.txt; seq 999999 >c.txt; echo 'test $1 != b.txt && echo old $2 | tee $1.out' >do.sh; {run}"
        ));
            let rows = place.ok(&format!("rc-node batch results {name} -o jsonl | grep -o 'old [0-9]\\|\"failed\"'"));
            assert_eq!((&*rows, &*alarms()), ("old 1\n\"failed\"\nold 3\n", "1\n"));
            place.ok(&format!(
                "rc-node jobs | grep '{name} .*2 completed, 1 failed'; rc-node show {name} | grep 'limited by'"
            ));
            place.ok(&format!("rc-node batch results {name} | grep 'c.txt.*completed\\|completed.*c.txt'"));
            place.ok("id=$(rc-node jobs -o id | head -1); rc-node explain $id; rc-node history $id; rc-node result $id | grep old");

            let told = place.run(&format!("sleep 1; echo 'echo new $2 >$1.out' >do.sh; rc-node retry {name}")).err;
            assert!(told.contains("do.sh has changed") && told.contains("retry --fresh"), "{told}");
            let results = place.ok(&format!("(cd /; rc-node retry --fresh {name} >&2); cat *.out"));
            assert_eq!((&*results, &*alarms()), ("old 1\nnew 2\nold 3\n", "0\n"));

            for verb in ["attach", "cancel", "rm"] {
                place.ok(&format!("echo false >do.sh; {run}"));
                assert_eq!(alarms(), "1\n", "before {verb} {name}: {}", place.run("rc-node doctor; rc-node jobs").out);
                place.run(&format!("rc-node {verb} $(rc-node jobs -o id | head -1)"));
                assert_eq!(alarms(), "0\n", "{verb} {name}");
            }
        }
    }

    #[test]
    #[ignore = "takes long"]
    fn each_verb_takes_each_kind_of_job_by_name_and_by_id() {
        let trio = Trio::start(&["--allow", "command"]);
        let (place, other) = (Workplace::new(&trio.nodes[0]), &trio.nodes[1]);
        let step = |file| json!({"task_type": "command", "payload": {"command": file}});
        let flow = json!({"name": "flow", "tasks": {"a": step("echo first"), "b": step("sleep 600")}});
        place.ok(&format!("echo echo first >a; echo sleep 600 >b; echo '{flow}' >f.json"));

        for (name, line, typed) in [
            ("map", "map -d --name map sh a b", "rc-node map -d --name map sh a b"),
            (
                "batch",
                "batch submit --name batch --array 0-1 -- sh -c 'sleep {}00; echo first'",
                "sh -c 'sleep {}00; echo first'",
            ),
            ("flow", "flow run f.json", "rc-node flow run f.json"),
        ] {
            let id = place.ok(&format!("rc-node {line}")).trim().to_owned();
            let states = json!([{"completed": 1, "running": 1}]);
            let rows = answer(other, "/v1/jobs", |rows| {
                column(rows, "by_status") == states && rows[0]["devices"][0].is_string()
            });
            assert_eq!((&rows[0]["name"], &rows[0]["command"]), (&json!(name), &json!(typed)));
            let said = place.run("rc-node show last").err;
            assert!(
                said.contains(&format!("one task of the {name} {name} (1 of 2 done)")) && said.contains(&id),
                "{said}"
            );

            for text in [name, &id] {
                assert_eq!(other.json(&["show", text])["completed"], 1);
                assert_eq!(other.say(&["logs", text]).out, "first\n");
                assert_eq!(other.say(&["wait", text, "--timeout", "0.1s"]).code, 6);
                assert_eq!(other.json(&["cancel", text])["tasks"], 1);
                assert_eq!(other.say(&["wait", text]).code, 9);
                assert_eq!(other.json(&["retry", text])["tasks"], 1);
            }
            other.json(&["cancel", name]);
            let attached = place.run(&format!("rc-node attach {name}"));
            assert_eq!((&*attached.out, attached.code), ("first\n", if name == "map" { 1 } else { 9 }), "{attached:?}");
        }

        place.ok("rc-node batch submit --name batch --array 600-600 -- sleep; rc-node submit echo --name flow");
        assert_eq!(other.json(&["cancel", "batch"])["tasks"], 1, "the only one of that name that runs");
        assert_eq!(other.say(&["retry", "batch"]).code, 8, "a change does not guess");
        let said = other.say(&["show", "flow"]);
        assert!(said.out.contains("echo") && said.err.contains("for the flow of that name"), "{said:?}");
    }

    #[test]
    #[ignore = "takes long"]
    fn the_node_names_what_keeps_a_job_from_its_slots() {
        let dir = tempfile::tempdir().unwrap();
        let mut node = crate::trio::device(&dir, "attic", &["--allow=command", "--max-concurrent-tasks=4"]);
        node.start();
        let place = rc_rig::shell::Workplace::new(&node);
        let most = node.get("/v1/peers").unwrap()[0]["memory_available_gb"].as_f64().unwrap() * 0.4;

        for (job, limit) in [
            ("map 'sleep {}' ::: 4 4.0", "the speed"),
            ("map --jobs 2 'sleep {}' ::: 4 4.0", "--jobs"),
            ("batch submit --jobs 1 --array 2-3 --wait -- sleep", "--jobs"),
            (&format!("map --min-memory-gb {most:.1} 'sleep {{}}' ::: 4 4.0"), "memory"),
        ] {
            let shown = place.ok(&format!("rc-node {job} >&2; rc-node show $(rc-node jobs -o id | head -1)"));
            assert!(shown.contains(&format!("limited by {limit}")), "{job}: {shown}");
        }
    }
}
