//! Checkpoints as users see them: a task resumes after each kind of stop, and tells when it cannot.

mod kills;

use crate::trio::{NAMES, PATIENCE, Trio, device};
use rc_rig::device::Device;
use rc_rig::receiver::WebhookReceiver;
use rc_rig::wait::until;
use serde_json::Value;
use std::fs;
use tempfile::TempDir;

const COMMANDS: [&str; 2] = ["--allow", "command"];

fn lone(more: &[&str]) -> (Device, TempDir) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &[&COMMANDS, more].concat());
    node.start();
    (node, dir)
}

fn submit(node: &Device, flags: &[&str], script: &str) -> String {
    let said =
        node.say(&[&["exec", "--detach", "--checkpoint", "state/"], flags, &["--", "sh", "-c", script]].concat());
    assert_eq!(said.code, 0, "{said:?}");
    said.out.trim().to_owned()
}

/// Waits until `show` gives a task that meets a condition.
fn shown(node: &Device, id: &str, what: &str, is_met: impl Fn(&Value) -> bool) -> Value {
    let look = || node.show(id).and_then(|task| if is_met(&task) { Ok(task) } else { Err(format!("{task:#}")) });
    until(what, PATIENCE, look).0
}

fn prints(node: &Device, id: &str, line: &str) {
    until(line, PATIENCE, || match node.say(&["logs", id]) {
        said if said.out.lines().any(|printed| printed == line) => Ok(()),
        said => Err(format!("{said:?}")),
    });
}

fn stdout(node: &Device, id: &str) -> String {
    let ended = node.result(id, PATIENCE);
    assert_eq!(ended["status"], "completed", "{ended:#}");
    ended["result"]["stdout"].as_str().expect("a command's result").to_owned()
}

fn succeeds(node: &Device, args: &[&str]) -> String {
    let said = node.say(args);
    assert_eq!(said.code, 0, "{args:?}: {said:?}");
    said.out
}

/// Waits until a command prints all these parts. A busy device may answer too late for one call.
fn says(node: &Device, args: &[&str], parts: &[&str]) {
    until(&args.join(" "), PATIENCE, || match node.say(args) {
        said if parts.iter().all(|part| said.out.contains(part)) => Ok(()),
        said => Err(format!("{parts:?}: {said:?}")),
    });
}

fn stop_in_order(node: &mut Device) {
    node.api().call("POST", "/v1/shutdown", "", PATIENCE).expect("it answers");
    until("the node ends", PATIENCE, || if node.is_alive() { Err(String::new()) } else { Ok(()) });
}

/// Counts the stops, saves only when it gets SIGTERM, and takes longer for that than other commands may. The script
/// that starts it ends at once.
fn saves_when_stopped(stops: u32, seconds: u32) -> String {
    let program = format!(
        r#"n=$(cat state/n || echo 0); [ $n = {stops} ] && exec echo "done $n $RC_CHECKPOINT"
        trap "{{ sleep {seconds}; echo $((n + 1)); }} > state/n; exit 0" TERM; echo ready $n; while :; do sleep 1; done"#
    );
    format!("sh -c '{program}'; exit $?")
}

#[test]
fn a_single_file_is_a_checkpoint_and_its_neighbours_are_not() {
    let (node, _dir) = lone(&[]);
    // After exit code 85 it starts in place and fails, so that a second attempt has only the checkpoint.
    let script = "[ -e other ] && exit 1; [ -e model.pt ] && exec cat *; echo saved > new; mv new model.pt; echo no > other; exit 85";
    let flags = ["exec", "--checkpoint", "model.pt", "--max-retries", "1", "--retry-on", "task_error"];
    assert_eq!(succeeds(&node, &[&flags[..], &["--", "sh", "-c", script]].concat()), "saved\n");
}

#[test]
fn a_task_that_is_stopped_in_order_resumes_elsewhere_with_what_it_saved_last() {
    let mut trio = Trio::start(&COMMANDS);
    let id = submit(&trio.nodes[0], &[], &saves_when_stopped(3, 0));
    let mut stopped = Vec::new();
    for stop in 0..3 {
        prints(&trio.nodes[0], &id, &format!("ready {stop}"));
        let at = trio.runner(&id);
        assert!(!stopped.contains(&at));
        stopped.push(at);
        match stop {
            0 => drop(succeeds(&trio.nodes[at], &["policy", "pause"])),
            1 => {
                let soon = std::process::Command::new("date").args(["-d", "+3 hours", "+%H:%M-"]).output();
                let later = std::process::Command::new("date").args(["-d", "+4 hours", "+%H:%M"]).output();
                let hours = [soon, later].map(|said| String::from_utf8(said.expect("date").stdout).expect("text"));
                succeeds(
                    &trio.nodes[at],
                    &["policy", "set", &format!("windows={}{}", hours[0].trim(), hours[1].trim())],
                );
            }
            _ => {
                // The only device that takes work next has nothing but the copy that the stopping node sends.
                stop_in_order(&mut trio.nodes[at]);
                succeeds(&trio.nodes[stopped[0]], &["policy", "resume"]);
            }
        }
    }
    assert_eq!(stdout(&trio.nodes[stopped[0]], &id), "done 3 3\n");
    for node in stopped[..2].iter().map(|at| &trio.nodes[*at]) {
        until("the checkpoints go with the task", PATIENCE, || {
            let (notes, blobs) = (fs::read_dir(node.dir.join("checkpoints")), node.get("/v1/blobs")?);
            let left = notes.map_or(0, Iterator::count) + blobs["blobs"].as_array().map_or(0, Vec::len);
            if left == 0 { Ok(()) } else { Err(format!("{}: {blobs:#}", node.name)) }
        });
    }
}

#[test]
#[ignore = "takes long"]
fn a_lone_device_resumes_from_its_own_disk() {
    let (mut node, _dir) = lone(&[]);
    let id = submit(&node, &[], &saves_when_stopped(1, 7));
    prints(&node, &id, "ready 0");
    assert!(succeeds(&node, &["ps"]).contains("no checkpoint yet"));
    stop_in_order(&mut node);
    node.start();
    assert_eq!(stdout(&node, &id), "done 1 1\n");
}

#[test]
fn a_program_that_ignores_sigterm_is_killed_after_the_owners_grace_time_and_keeps_its_state() {
    let (node, _dir) = lone(&["--policy", "stop.grace=0"]);
    // With the usual time, it would end by itself and change its state.
    let script = "cat state/a && exit; trap 'sleep 15; echo late > state/a; exit' TERM; echo early > state/a
        echo ready; while :; do sleep 1; done";
    let id = submit(&node, &[], script);
    prints(&node, &id, "ready");
    succeeds(&node, &["policy", "pause"]);
    shown(&node, &id, "it has stopped", |task| task["status"] == "pending");
    succeeds(&node, &["policy", "resume"]);
    assert_eq!(stdout(&node, &id), "early\n");
}

#[test]
fn after_a_crash_another_device_resumes_or_says_why_not() {
    let source = tempfile::tempdir().expect("a temporary directory");
    fs::set_permissions(&source, std::os::unix::fs::PermissionsExt::from_mode(0o755)).expect("its owner");
    let path = source.path().to_str().expect("UTF-8");
    fs::write(source.path().join("a"), vec![1; 300_000]).expect("room");
    let mut trio = Trio::start(&["--allow", "command", "--software", path]);
    let script = format!("[ -e state/a ] || cp {path}/a state; echo from $RC_CHECKPOINT; sleep 1000");
    let id = submit(&trio.nodes[0], &["--checkpoint-every", "100ms", "--crash-limit", "0"], &script);
    let has_copies = |task: &Value| task["checkpoint"]["devices"] == serde_json::json!(NAMES);
    let is_whole = |task: &Value| has_copies(task) && task["checkpoint"]["bytes"] == 300_000;
    let before = shown(&trio.nodes[0], &id, "all have it", is_whole)["checkpoint"].clone();
    let (at, number) = (trio.runner(&id), &before["number"]);
    let other = &trio.nodes[(at + 1) % 3];
    says(other, &["show", &id], &[&format!(" {number}, "), " ago, 293.0 KiB, on attic, barn, cellar"]);
    says(other, &["ps"], &[&format!("checkpoint {number}, ")]);
    says(other, &["blob", "ls"], &["checkpoint"]);

    trio.nodes[at].kill();
    let other = &trio.nodes[(at + 1) % 3];
    prints(other, &id, &format!("from {number}"));
    let after = shown(other, &id, "it has resumed", |task| task["checkpoint"]["resumed_from"] == *number);
    assert_eq!(after["checkpoint"]["blob"], before["blob"], "an unchanged state is no new checkpoint");

    // The notes outlast the files. Devices that start together may make two attempts, so none may save a new state.
    fs::remove_file(source.path().join("a")).expect("a file");
    for node in trio.nodes.iter_mut().filter(|node| node.name != NAMES[at]) {
        node.kill();
    }
    for node in &mut trio.nodes {
        fs::remove_dir_all(node.dir.join("blobs")).expect("a blob store");
        node.start();
    }
    let why = format!("the beginning, because no online device has checkpoint {number}");
    says(&trio.nodes[0], &["show", &id], &[&why]);
}

#[test]
fn exit_code_85_saves_and_starts_again_and_retry_resumes() {
    let (node, dir) = lone(&[]);
    // It fails at 3, first with the state that it has just saved, then with that of its checkpoint.
    let script = r#"n=$(cat state/n || echo 0); echo "$n:$RC_CHECKPOINT"; [ -e state/old ] && exit 0
        [ $n = 3 ] && { echo torn > state/n; exit 1; }
        [ $n = 2 ] && [ ! -e here ] && touch state/old
        touch here; echo $((n + 1)) > state/n; exit 85"#;
    let id = submit(&node, &[], script);
    let failed = node.result(&id, PATIENCE);
    assert_eq!((&failed["status"], &failed["result"]["stdout"]), (&"failed".into(), &"0:\n1:1\n2:2\n3:3\n".into()));
    assert_eq!(node.json(&["show", &id])["attempts"].as_array().map(Vec::len), Some(1));
    let saved = dir.path().join("saved");
    succeeds(&node, &["result", &id, "--checkpoint", saved.to_str().expect("UTF-8")]);
    assert_eq!(fs::read_to_string(saved.join("n")).expect("a file"), "3\n");
    let kept = node.json(&["blob", "ls"]);
    let roots = kept["blobs"].as_array().expect("a list").iter().filter(|blob| blob["reason"] == "checkpoint");
    assert_eq!(roots.count(), 2, "{kept:#}");

    succeeds(&node, &["retry", &id]);
    assert_eq!(node.result(&id, PATIENCE)["result"]["stdout"], "3:3\n");
    succeeds(&node, &["retry", &id]);
    assert_eq!(stdout(&node, &id), "2:2\n3:4\n");
    let said = node.say(&["result", &id, "--checkpoint", saved.to_str().expect("UTF-8")]);
    assert!(said.code == 1 && said.err.contains("removed when a task completes"), "{said:?}");

    let said = node.say(&["exec", "--checkpoint", "state", "--", "sh", "-c", "exit 85"]);
    assert!(said.code == 85 && said.err.contains("10 times without changing"), "{said:?}");
    assert_eq!(node.say(&["exec", "--", "sh", "-c", "exit 85"]).code, 85);
}

#[test]
fn each_attempt_has_the_whole_time_limit_and_goes_on_where_the_last_one_ran_out() {
    let (node, _dir) = lone(&[]);
    let script = r#"n=$(cat state/n || echo 0); [ $n = 2 ] && exec echo done
        trap 'echo $((n + 1)) > state/n; exit 143' TERM; sleep 1000 & wait"#;
    let flags = [
        "--timeout",
        "1s",
        "--retry-on",
        "timeout_error",
        "--max-retries",
        "60",
        "--max-delay",
        "1ms",
        "--base-delay",
        "1ms",
    ];
    assert_eq!(stdout(&node, &submit(&node, &flags, script)), "done\n");
}

#[test]
fn the_directory_may_come_with_in_and_go_back_with_out() {
    let (node, dir) = lone(&[]);
    let here = dir.path().join("here");
    fs::create_dir_all(here.join("state")).expect("room");
    for name in ["removed", "changed", "kept"] {
        fs::write(here.join("state").join(name), "given\n").expect("room");
    }
    let script = r#"cd state; [ -n "$RC_CHECKPOINT" ] && { ls -A; cat changed latest .git/HEAD; exit; }
        rm removed; echo new > changed; mkdir .git; echo head > .git/HEAD; echo '*' > .rcignore
        ln -s changed latest; ln -s /etc/passwd outside; ln -s ../../x above; echo ready; sleep 1000"#;
    let given = here.join("state");
    let id = submit(&node, &["--in", given.to_str().expect("UTF-8"), "--out", "state/"], script);
    prints(&node, &id, "ready");
    succeeds(&node, &["policy", "pause"]);
    shown(&node, &id, "it has stopped", |task| task["status"] == "pending");
    succeeds(&node, &["policy", "resume"]);
    assert_eq!(stdout(&node, &id), ".git\n.rcignore\nchanged\nkept\nlatest\nnew\nnew\nhead\n");
    let back = dir.path().join("back");
    succeeds(&node, &["result", &id, "--out", back.to_str().expect("UTF-8")]);
    assert_eq!(fs::read_to_string(back.join("state/changed")).expect("the work of the first attempt"), "new\n");
    assert!(!back.join("state/removed").exists());
}

#[test]
fn a_checkpoint_without_room_is_reported_and_the_task_goes_on() {
    let (node, _dir) = lone(&["--blobs-max-bytes", "1MB"]);
    // Five states of which two fit, then one that does not, and a small one.
    let script = r#"n=$(cat count || echo 0); echo $((n + 1)) > count; echo "$n:$RC_CHECKPOINT"
        case $n in 5) bytes=1100000;; 6) bytes=5;; 7) exit;; *) bytes=400000;; esac
        head -c $bytes /dev/urandom > state/a; exit 85"#;
    let said = node.say(&["exec", "--checkpoint", "state", "--", "sh", "-c", script]);
    assert_eq!((said.code, &*said.out), (0, "0:\n1:1\n2:2\n3:3\n4:4\n5:5\n6:5\n7:6\n"), "{said:?}");
    assert_eq!(said.err.matches("no checkpoint is made: it finds no room").count(), 1, "{said:?}");

    let hook = WebhookReceiver::start();
    succeeds(&node, &["notify", "add", &hook.url()]);
    let id = submit(&node, &["--checkpoint-every", "100ms"], "head -c 1100000 /dev/urandom > state/a; sleep 1000");
    shown(&node, &id, "it tells", |task| {
        task["checkpoint"]["problem"].as_str().is_some_and(|it| it.contains("no room"))
    });
    assert!(succeeds(&node, &["ps", "-o", "wide"]).contains("no checkpoint is made"));
    let message = hook.message("the checkpoints of");
    assert!(message["event"] == "checkpoint_failed" && message["task_id"] == id, "{message:#}");
    assert!(message["cause"].as_str().is_some_and(|cause| cause.contains("no room")), "{message:#}");
    succeeds(&node, &["cancel", &id]);
    until("the notes go", PATIENCE, || match node.dir.join("checkpoints").join(&id).exists() {
        true => Err(String::new()),
        false => Ok(()),
    });
}

#[test]
fn a_wrong_directory_is_refused_with_its_cause() {
    let (node, dir) = lone(&[]);
    let file = dir.path().join("state");
    fs::write(&file, "").expect("room");
    let file = file.to_str().expect("UTF-8");
    let cases: [(&[&str], &str); 4] = [
        (&["--checkpoint", "/tmp/state"], "must be a directory or a file below the work directory"),
        (&["--checkpoint-every", "1m"], "--checkpoint"),
        (&["--checkpoint", "state/a", "--data", file], "overlaps `data`"),
        (&["--checkpoint", "state/a", "--in", file], "has a file or a link in the place of state/a"),
    ];
    for (flags, cause) in cases {
        let said = node.say(&[&["exec"], flags, &["--", "echo", "ran"]].concat());
        assert!(said.code != 0 && said.out.is_empty() && said.err.contains(cause), "{flags:?}: {said:?}");
    }
}

#[test]
fn batches_map_and_payloads_ask_for_checkpoints_too() {
    let (node, dir) = lone(&[]);
    let script = "[ -e state/a ] && exec echo resumed; touch state/a; exit 85";
    let payload = serde_json::json!({ "command": script, "checkpoint": "./state", "checkpoint_every": "1m" });
    assert_eq!(stdout(&node, &node.submit(&["command", "--payload", &payload.to_string()])), "resumed\n");
    let batch = ["batch", "submit", "--array", "1-2", "--checkpoint", "state", "--wait", "--", "sh", "-c", script];
    succeeds(&node, &batch);
    fs::write(dir.path().join("a.txt"), "").expect("room");
    let mut map = node.command(&["map", "--checkpoint", "state", &format!("cat {{}}; {script}"), "a.txt"]);
    map.current_dir(dir.path());
    let said = rc_rig::device::finish(map, b"");
    assert_eq!((said.code, &*said.out), (0, "resumed\n"), "{said:?}");
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn a_directory_that_stays_empty_is_reported() {
        let (node, _dir) = lone(&[]);
        let id = submit(&node, &["--checkpoint-every", "1s"], "mkdir states; echo 1 > states/count; sleep 1000");
        shown(&node, &id, "it tells", |task| {
            task["checkpoint"]["problem"].as_str().is_some_and(|it| it.contains("state is still empty"))
        });
    }
}
