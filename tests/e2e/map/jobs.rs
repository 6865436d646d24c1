//! A `map` as one job of the cluster, also after `--detach`.

use crate::map::trees::{EQUALS_LOOP, TREE, UPPER};
use crate::runner::terminal::screen;
use crate::trio::{PATIENCE, Trio};
use rc_rig::device::Device;
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use serde_json::Value;
use std::process::{Child, Stdio};

/// Waits until a device shows a job with these counts.
pub fn counts(device: &Device, name: &str, expected: &[(&str, u64)]) -> Value {
    let look = || match device.get(&format!("/v1/batches/{name}"))? {
        job if expected.iter().all(|(count, files)| job.pointer(count).is_some_and(|it| it == files)) => Ok(job),
        job => Err(format!("{job:#}")),
    };
    until(&format!("{name} has {expected:?}"), PATIENCE, look).0
}

pub fn start(place: &Workplace<'_>, line: &str) -> Child {
    let mut command = place.command(&format!("exec {line} >printed 2>said"));
    command.stdin(Stdio::null()).spawn().expect("it starts")
}

/// Flags with which each task that ends pushes out an earlier one, and its files.
pub const FORGETFUL: [&str; 6] = ["--keep-tasks", "1", "--retention", "1m", "--blobs-grace", "1s"];

/// Waits until these [`FORGETFUL`] devices have purged tasks that end after all that have ended so far.
pub fn push_out_ended_tasks(devices: &[Device]) {
    let echo =
        |device: &Device| device.json(&["submit", "echo", "--wait"])["task_id"].as_str().expect("an id").to_owned();
    for (device, task) in Vec::from_iter(devices.iter().map(|device| (device, echo(device)))) {
        (0..2).for_each(|_| drop(echo(device)));
        until_purged(device, &format!("/v1/tasks/{task}"));
    }
}

fn until_purged(device: &Device, path: &str) {
    until(&format!("{path} is purged"), PATIENCE, || device.get(path).map_or(Ok(()), |it| Err(format!("{it:#}"))));
}

/// Only the second and the third node run commands.
fn laptop_and_workers() -> Trio {
    Trio::start_with(&[], |node| {
        node.flags.extend(["--allow", "command"].map(String::from).into_iter().filter(|_| node.name != "attic"));
    })
}

#[test]
#[ignore = "takes long"]
fn another_device_lists_a_map_and_retries_what_has_failed() {
    let trio = laptop_and_workers();
    let place = Workplace::new(&trio.nodes[0]);
    let receiver = crate::telemetry::notify::add(&trio.nodes[0], &[]);
    let set_time = |seconds| place.ok(&format!("echo {seconds} | rc-node secret set TIME --force --for barn,cellar"));
    set_time(600);
    let command = "[ {} != b ] || sleep $TIME; cp {} {}.copy";
    let flags = "--name copies --secret TIME --timeout 10s --max-retries 0 --env KEY=";
    let said = place.run(&format!("echo 1 | tee a b c; rc-node map {flags}hidden '{command}' a b c"));
    assert_eq!(said.code, 1, "{said:?}");

    let job = counts(&trio.nodes[1], "copies", &[("/total", 3), ("/completed", 2), ("/failed", 1)]);
    assert_eq!(job["description"], format!("rc-node map {flags}... '{command}' a b c"));
    let message = receiver.message("copies ");
    assert_eq!(message["command"], job["description"]);
    assert!(message["progress"].as_str().is_some_and(|text| text.starts_with("2 of 3 files done (")), "{message}");
    assert_eq!((&job["kind"], &job["tasks"][0]["name"]), (&"map".into(), &"b".into()), "{job:#}");
    assert_eq!(trio.nodes[2].json(&["batch", "ls"]).as_array().expect("a list").len(), 1);
    let devices = trio.nodes[2].json(&["batch", "show", "copies"])["devices"].take();
    assert_eq!(devices.as_object().expect("a table").values().filter_map(Value::as_u64).sum::<u64>(), 2);
    let tasks = trio.nodes[0].json(&["ps"]);
    let lines = Vec::from_iter(tasks.as_array().expect("a list").iter().map(|task| &task["command"]));
    assert_eq!(lines, [&Value::from(format!("{command} (copies)")); 3]);

    set_time(0);
    trio.nodes[1].json(&["batch", "retry-failed", "copies"]);
    counts(&trio.nodes[2], "copies", &[("/total", 3), ("/completed", 3), ("/failed", 0)]);
    assert_eq!(place.ok("rc-node attach copies; cat b.copy"), "1\n");
}

#[test]
#[ignore = "takes long"]
fn a_map_ends_when_another_device_cancels_it_and_its_job_ends_when_it_is_killed() {
    let trio = laptop_and_workers();
    let place = Workplace::new(&trio.nodes[0]);
    place.ok("echo true >a; echo sleep 600 >b; echo true >c");
    let stopped = [("/total", 3), ("/completed", 1), ("/cancelled", 2)];

    let mut map = start(&place, "rc-node map --name first -j 1 '. ./{}' a b c");
    counts(&trio.nodes[1], "first", &[("/total", 3), ("/completed", 1), ("/by_status/running", 1)]);
    trio.nodes[1].json(&["batch", "cancel", "first"]);
    assert_eq!(map.wait().expect("a child").code(), Some(125));
    place.ok("grep 'the job was cancelled' said");
    counts(&trio.nodes[2], "first", &stopped);

    let mut map = start(&place, "rc-node map --name second -j 1 '. ./{}' a b c");
    counts(&trio.nodes[1], "second", &[("/total", 3), ("/completed", 1)]);
    map.kill().expect("it runs");
    map.wait().expect("a child");
    counts(&trio.nodes[2], "second", &stopped);
}

#[test]
#[ignore = "takes long"]
fn a_detached_map_ends_while_its_device_sleeps_and_attach_writes_what_a_local_loop_does() {
    let trio = laptop_and_workers();
    let place = Workplace::new(&trio.nodes[0]);
    let map = format!("rc-node map -r in --include '*.txt' --to out {}", UPPER.replacen('\'', "'sleep 1; ", 1));
    let said = place.run(&format!("{TREE}; seq 400000 >in/x.txt; {map} --detach --name night"));
    assert!(said.code == 0 && said.err.contains("the job goes on without this device"), "{said:?}");

    trio.nodes[0].signal("STOP");
    counts(&trio.nodes[1], "night", &[("/total", 6), ("/completed", 6)]);
    assert!(trio.nodes[1].say(&["attach", "night"]).err.contains("on attic writes the results"));
    trio.nodes[0].signal("CONT");
    trio.complete();

    assert_eq!(place.ok("cd /; rc-node attach night").lines().count(), 6);
    place.ok(EQUALS_LOOP);
    assert_eq!(place.ok(&format!("{map} --resume")), "", "all is done");
}

#[test]
#[ignore = "takes long"]
fn attach_treats_edited_files_as_a_map_that_stays_does() {
    let trio = laptop_and_workers();
    let map = "rc-node map 'sleep 4; sed -i s/old/new/ {}; cp {} {}.copy; echo {} >>log' a b c";
    let (before, edit) = ("echo old | tee a b c; echo first >log", "echo edited >a; echo mine >b.copy; echo 2 >>log");
    let files = "grep -r . a* b* c* log .rc-node-backup | sort";

    let place = Workplace::new(&trio.nodes[0]);
    place.ok(before);
    let mut attached = start(&place, map);
    until("all are sent", PATIENCE, || match trio.nodes[0].get("/v1/tasks?type=command")? {
        tasks if tasks.as_array().is_some_and(|tasks| tasks.len() == 3) => Ok(()),
        tasks => Err(format!("{tasks:#}")),
    });
    place.ok(&format!("kill -STOP {0}; {edit}; kill -CONT {0}", attached.id()));
    let expected = (attached.wait().expect("a child").code(), place.ok(files));
    assert!(expected.1.contains("\na:edited\n") && expected.1.contains("\nb.copy:mine\n"), "{expected:?}");

    let place = Workplace::new(&trio.nodes[0]);
    place.ok(&format!("{before}; {map} --detach --name night; {edit}"));
    // The second time, nothing is appended again.
    for _ in 0..2 {
        assert_eq!((Some(place.run("rc-node attach night").code), place.ok(files)), expected);
    }
}

#[test]
fn resume_takes_the_results_of_a_detached_map_first() {
    let trio = laptop_and_workers();
    let place = Workplace::new(&trio.nodes[0]);
    let map = "rc-node map --in lib -N 2 'cat lib/x {} >>all; echo $RC_TASK_ID >{1}.id'";
    place.ok(&format!("mkdir lib; echo x >lib/x; echo 1 | tee a b c d; {map} -d -j 1 --name night a b c d"));

    place.ok(&format!("echo 2 >e; {map} --resume a b c d e"));
    assert_eq!(place.ok("cat all").replace('\n', " "), "x 1 1 x 1 1 x 2 ");
    counts(&trio.nodes[1], "night", &[("/total", 4), ("/completed", 4)]);
}

#[test]
fn a_job_without_room_or_without_another_worker_says_so() {
    let trio = Trio::start_with(&[], |node| {
        let flags = if node.name == "attic" { ["--allow", "command"] } else { ["--blobs-max-bytes", "2MiB"] };
        node.flags.extend(flags.map(String::from));
    });
    let place = Workplace::new(&trio.nodes[0]);
    place.ok("for name in a b c; do head -c 1M /dev/urandom >$name; done");

    place.fails("rc-node map -d cksum a b c", "the cluster lacks the room for this job; nothing was sent");
    for node in &trio.nodes {
        assert_eq!(node.json(&["blob", "ls"])["blobs"], serde_json::json!([]));
    }
    place.fails("rc-node map -d 'sleep 5; cksum' a", "the job needs this device to stay on");
}

#[test]
#[ignore = "needs tmux"]
fn ctrl_c_offers_to_detach() {
    let trio = laptop_and_workers();
    let place = Workplace::new(&trio.nodes[0]);
    let screen = screen(&trio.nodes[0], &place.here);
    screen.enter(
        "seq 6 | xargs touch; rc-node map --name night -j 2 'sleep 3; echo {} >>log; echo did {}' ?; echo code $?",
    );
    counts(&trio.nodes[1], "night", &[("/total", 6)]);
    place.ok("until test -s log; do sleep 0.1; done");

    screen.press("C-c");
    screen.until("it asks", |lines| lines.iter().any(|line| line.contains("d and Enter")));
    screen.enter("d");
    screen.shows("code 0");
    counts(&trio.nodes[1], "night", &[("/total", 6), ("/completed", 6)]);
    assert_eq!(
        place.ok("rc-node batch results night -o jsonl | sed 's/.*did \\(.\\).*/\\1/' | sort | xargs"),
        "1 2 3 4 5 6\n"
    );
    assert_eq!(place.ok("rc-node attach night >&2; sort log"), "1\n2\n3\n4\n5\n6\n");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn a_detached_job_is_kept_until_it_is_fetched_cancelled_or_removed() {
        let mut trio = Trio::start(&[&FORGETFUL[..], &["--allow", "command"]].concat());
        let dir = tempfile::tempdir().expect("a temporary directory");
        let run = |trio: &Trio, line: &str| {
            Workplace::new(&trio.nodes[0]).run(&format!("cd {}; {line}", dir.path().display()))
        };
        let names = ["fetched", "failed", "unwritten", "cancelled", "removed"];
        let jobs = names.map(|name| {
            let command = format!("'[ {name}{{}} != failedb ] && (echo $RC_TASK_ID; seq 20000) >{{}}.{name}'");
            let said = run(&trio, &format!("[ -e a ] || touch a b; rc-node map -d --name {name} {command} a b"));
            assert_eq!(said.code, 0, "{said:?}");
            let failed = u64::from(name == "failed");
            counts(&trio.nodes[0], name, &[("/completed", 2 - failed), ("/failed", failed)]);
            format!("/v1/batches/{}", said.out.trim())
        });
        let first_task =
            |job: &str| trio.nodes[0].get(&format!("{job}?tasks=all")).expect("a job")["tasks"][0]["task_id"].take();
        let (fetched, unwritten) = (first_task(&jobs[0]), first_task(&jobs[2]));
        assert_eq!(run(&trio, "mkdir a.unwritten; rc-node attach unwritten").code, 1);

        trio.nodes.iter_mut().for_each(|node| node.kill());
        trio.nodes.iter_mut().for_each(|node| node.start());
        trio.complete();
        push_out_ended_tasks(&trio.nodes[..1]);

        // A command that ran again would have another id.
        for (name, task) in [("fetched", fetched), ("unwritten", unwritten)] {
            let said = run(&trio, &format!("rmdir a.{name} || true; rc-node attach {name} && head -n 1 a.{name}"));
            assert_eq!(said.out.trim(), task, "{said:?}");
        }
        assert_eq!(run(&trio, "rc-node attach failed").code, 1);
        trio.nodes[1].json(&["batch", "cancel", "cancelled"]);
        assert_eq!(trio.nodes[2].json(&["rm", "removed"])["tasks"], 2);

        push_out_ended_tasks(&trio.nodes[..1]);
        jobs.iter().for_each(|job| until_purged(&trio.nodes[1], job));
    }
}
