//! The state that release 0.2.0 added to the data directories is still there after an upgrade, and works in a mixed
//! cluster.

use super::{COMMANDS, UPGRADED, old_cluster, release, upgrade};
use crate::jobs::large_batches;
use crate::runner::checkpoints;
use crate::software::shared_software;
use crate::telemetry::notify;
use crate::trio::{NAMES, PATIENCE, Trio};
use crate::{secrets, serve};
use rc_rig::channel::TestChannel;
use rc_rig::device::Device;
use rc_rig::served::{OpenForward, SERVING, add_web, must, ready_on};
use rc_rig::shell::Workplace;
use rc_rig::wait::until;
use serde_json::json;

#[test]
#[ignore = "compares with a release"]
fn a_service_runs_again_and_takes_an_update() {
    for names in UPGRADED {
        let mut trio = old_cluster(&SERVING);
        must(&trio.nodes[0], &add_web(&trio.nodes[0], "before", &["--replicas", "3"]));
        upgrade(&mut trio, names);

        let barn = &trio.nodes[1];
        ready_on(barn, 3);
        let forward = OpenForward::on(barn);
        assert!(serve::one_on_each(&forward.address, &NAMES).iter().all(|call| call.word == "before"));

        must(barn, &add_web(barn, "after", &["--replicas", "3"]));
        ready_on(&trio.nodes[0], 3);
        let forward = OpenForward::on(&trio.nodes[0]);
        assert!(serve::one_on_each(&forward.address, &NAMES).iter().all(|call| call.word == "after"));
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_secret_keeps_its_value_and_the_schedule_that_was_approved() {
    for names in UPGRADED {
        let mut trio = old_cluster(&COMMANDS);
        secrets::set(&trio.nodes[0], "KEY --for attic,barn", "before");
        must(
            &trio.nodes[0],
            &["schedule", "add", "job", "@yearly", "--secret", "KEY", "--", "sh", "-c", secrets::REVEAL],
        );
        assert_eq!(secrets::value_on(&trio.nodes[0], "barn"), "before");
        upgrade(&mut trio, names);

        assert_eq!(secrets::value_on(&trio.nodes[0], "barn"), "before");
        let run = secrets::run_schedule(&trio.nodes[1], "job");
        assert_eq!(run["result"]["stdout"].as_str().map(str::trim), Some("erofeb"), "{run:#}");

        secrets::set(&trio.nodes[1], "KEY --for attic,barn", "after");
        assert_eq!(secrets::value_on(&trio.nodes[1], "attic"), "after");
    }
}

#[test]
#[ignore = "compares with a release"]
fn software_keeps_its_version_and_needs_no_source() {
    for names in UPGRADED {
        let mut channel = TestChannel::start();
        channel.control(&["hide -2.0-"]);
        let mut trio = Trio::start_with(&[], |node| {
            shared_software::assign_part(node, &channel);
            node.program = release().0;
        });
        let run_on = |trio: &Trio, device: &str, line: &str| {
            shared_software::run(&trio.nodes[1], &shared_software::on(device, shared_software::task(&["hello"], line)))
        };
        let identity = "hello; stat -c '%i %z' $(command -v hello)";
        let installed = run_on(&trio, "barn", identity);
        channel.stop();
        upgrade(&mut trio, names);

        assert_eq!(run_on(&trio, "barn", identity), installed, "it is not installed again");
        assert_eq!(run_on(&trio, "cellar", "hello"), "hello 1.0");
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_task_resumes_from_its_checkpoint() {
    for names in UPGRADED {
        let mut trio = old_cluster(&COMMANDS);
        must(&trio.nodes[1], &["policy", "pause"]);
        let script = checkpoints::saves_when_stopped(2, 0);
        let id = checkpoints::submit(&trio.nodes[0], &["--only-devices", "attic,barn"], &script);
        checkpoints::prints(&trio.nodes[0], &id, "ready 0");
        must(&trio.nodes[0], &["policy", "pause"]);
        checkpoints::shown(&trio.nodes[0], &id, "it has saved", |task| {
            task["status"] == "pending" && task["checkpoint"]["number"] == 1
        });
        upgrade(&mut trio, names);

        must(&trio.nodes[1], &["policy", "resume"]);
        checkpoints::prints(&trio.nodes[1], &id, "ready 1");
        must(&trio.nodes[1], &["policy", "pause"]);
        must(&trio.nodes[0], &["policy", "resume"]);
        assert_eq!(checkpoints::stdout(&trio.nodes[0], &id), "done 2 2\n");
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_notification_target_is_told_of_later_failures() {
    for names in UPGRADED {
        let mut trio = old_cluster(&[]);
        let receiver = notify::add(&trio.nodes[0], &[]);
        trio.nodes.iter().for_each(|node| notify::target(node, "it has the target", |target| target["name"] == "hook"));
        upgrade(&mut trio, names);

        for (node, name) in trio.nodes.iter().zip(["first", "second"]) {
            notify::fail(node, name, &["--only-device", &node.name]);
            receiver.message(&format!("{name} failed on {}", node.name));
        }
        assert_eq!(receiver.titles().len(), 2, "{:?}", receiver.titles());
    }
}

#[test]
#[ignore = "compares with a release"]
fn the_later_parts_of_a_large_batch_are_submitted_once() {
    let tasks = 2 * large_batches::PART + 1;
    let lines = large_batches::lines(tasks, |n| ("echo", json!({ "n": n })));
    let post = |node: &Device| large_batches::post(node, "Idempotency-Key: k\r\n", &lines);
    for names in UPGRADED {
        let mut trio = old_cluster(&[]);
        trio.nodes.iter().for_each(|node| drop(must(node, &["policy", "pause"])));
        let accepted = post(&trio.nodes[0]);
        assert!(
            trio.nodes[0].json(&["status"])["tasks_open"].as_u64().expect("a count") < tasks,
            "the later parts wait"
        );
        upgrade(&mut trio, names);

        trio.nodes.iter().for_each(|node| drop(must(node, &["policy", "resume"])));
        let ended = trio.nodes[1].json(&["batch", "show", "sweep", "--wait=300s"]);
        assert_eq!(large_batches::counts(&ended), [tasks, tasks, 0, 0]);
        let again = post(&trio.nodes[1]);
        assert_eq!([&again["batch_id"], &again["task_ids"]], [&accepted["batch_id"], &accepted["task_ids"]]);
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_waiting_task_keeps_its_directory_and_a_failed_one_its_files() {
    for names in UPGRADED {
        let mut trio = old_cluster(&COMMANDS);
        let home = tempfile::tempdir().expect("a temporary directory");
        std::fs::create_dir(home.path().join("p")).expect("room");
        std::fs::write(home.path().join("p/a"), "line\n".repeat(99_999)).expect("room");
        let detach = |flags: &str, line: &str| {
            secrets::shell_in(home.path(), &trio.nodes[0], &format!("exec --detach {flags}"), line)
                .out
                .trim()
                .to_owned()
        };

        let failed = detach("--only-device attic", "echo why >log; exit 1");
        assert_eq!(trio.nodes[0].result(&failed, PATIENCE)["status"], "failed");
        let read_log = |node: &Device| match node.say(&["workdir", "cat", &failed, "log"]) {
            said if said.out == "why\n" => Ok(()),
            said => Err(format!("{said:?}")),
        };
        until("its directory is kept", PATIENCE, || read_log(&trio.nodes[1]));
        must(&trio.nodes[1], &["policy", "pause"]);
        let waiting = detach("--only-device barn --in p", "wc -l <p/a");
        upgrade(&mut trio, names);

        must(&trio.nodes[1], &["policy", "resume"]);
        assert_eq!(trio.nodes[2].result(&waiting, PATIENCE)["result"]["stdout"], "99999\n");
        assert_eq!(read_log(&trio.nodes[1]), Ok(()));
    }
}

#[test]
#[ignore = "compares with a release"]
fn a_request_with_a_key_is_the_same_as_before() {
    let mut trio = old_cluster(&COMMANDS);
    upgrade(&mut trio, &NAMES);
    let place = Workplace::new(&trio.nodes[0]);
    place.ok(r#"mkdir -p a/d; echo 1 | tee a/b a/d/c; seq 99999 > a/long; chmod 700 a/b; printf 'n\nx y\n' > table
        echo 'tasks: {a: {task_type: command, payload: {command: cat a/b, in: [a/b, a/d], data: [a/long]}}}' > flow.yaml"#);

    let files = "--in a/b --in a/d --data a/long --stdin a/long --env A=1 --out x/";
    let requests = [
        format!("exec --detach KEY {files} -- cat b"),
        format!("exec --detach KEY --cwd d {files} -- make"),
        format!("submit command KEY -p command=make {files}"),
        format!("batch submit table --each-line KEY {files} -- sh -c 'echo \"{{}}\"'"),
        format!("batch submit --csv table KEY {files} -- sh -c 'echo \"{{n}}\"'"),
        "batch submit --array 1-2 KEY -- echo {.}".to_owned(),
        "flow run flow.yaml KEY".to_owned(),
    ];
    for (key, request) in requests.iter().enumerate() {
        let request = request.replace("KEY", &format!("--idempotency-key {key}"));
        let id = place.ok(&format!("{} {request}", release().0.display()));
        assert_eq!(place.ok(&format!("rc-node {request}")), id, "{request}");
    }
    assert_ne!(place.run("rc-node exec --detach --idempotency-key 0 -- true").code, 0, "another request is noticed");
}

#[test]
#[ignore = "compares with a release"]
fn stored_work_keeps_the_meaning_that_it_had() {
    let mut trio = old_cluster(&SERVING);
    let layout = "test ~ -ef . && echo one || echo three";
    let checkpoint = "test -d model.ckpt && echo directory || echo single";
    let script =
        format!("printf '[%s]' {{{{day}}}} {{{{tasks.a.result.v}}}}; {layout}; {checkpoint}; rm d* || echo mount");
    let payload = json!({ "command": script, "checkpoint": "model.ckpt", "data": ["data"] });
    let flow = json!({ "tasks": {
        "a": { "task_type": "echo", "payload": { "v": "'a b' c" } },
        "b": { "task_type": "command", "payload": payload },
    } });
    let add_schedule = |node: &Device| {
        let place = Workplace::new(node);
        std::fs::write(place.here.join("flow.json"), flow.to_string()).expect("room");
        place.ok("touch data; rc-node schedule add job @yearly --flow flow.json --set 'day=$(echo 1)'");
    };
    let scheduled = |node: &Device| {
        must(node, &["schedule", "run", "job", "--force"]);
        node.json(&["batch", "results", "last", "--wait"])[1]["output"].as_str().expect("text").to_owned()
    };
    let served = |node: &Device| {
        until("the service prints", PATIENCE, || {
            let log = node.say(&["serve", "logs", "web"]).out;
            log.split_whitespace().last().map(str::to_owned).ok_or(log)
        })
        .0
    };

    let attic = &trio.nodes[0];
    add_schedule(attic);
    must(attic, &["serve", "add", "web", "--", "sh", "-c", &format!("{layout}; exec sleep 999")]);
    let line = ["--checkpoint", "model.ckpt", "--", "sh", "-c", checkpoint];
    let task = must(attic, &[&["exec"], &line[..]].concat());
    let waiting = attic.say(&[&["exec", "--detach", "--tag", "later"], &line[..]].concat()).out;
    let before = [scheduled(attic), served(attic)];
    trio.nodes[1].flags.extend(["--tag", "later"].map(String::from));
    upgrade(&mut trio, &NAMES);

    let barn = &trio.nodes[1];
    assert_eq!(checkpoints::stdout(barn, waiting.trim()).trim(), task.trim());
    assert_eq!(scheduled(barn), before[0]);
    Workplace::new(barn).ok("rc-node schedule pause job; rc-node schedule resume job; rc-node serve restart web");
    assert_eq!([scheduled(barn), served(barn)], before);

    add_schedule(barn);
    assert!(scheduled(barn).starts_with("[$(echo 1)]['a][b'][c]three\nsingle"), "a new definition has today's meaning");
}
