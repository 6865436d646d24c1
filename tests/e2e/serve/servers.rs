//! Services as servers: the time to save, updates that die, unchanged definitions, and sleep.

use super::{alone, answer, request};
use crate::trio::PATIENCE;
use rc_rig::receiver::WebhookReceiver;
use rc_rig::served::{OpenForward, SERVING, add_web, must, web_until};
use rc_rig::wait::until;

#[test]
#[ignore = "takes long"]
fn a_program_behind_a_shell_saves_when_it_is_replaced_and_when_its_node_stops() {
    let place = tempfile::tempdir().expect("a temporary directory");
    std::fs::set_permissions(place.path(), std::os::unix::fs::PermissionsExt::from_mode(0o777)).expect("it is ours");
    let dir = place.path().to_str().expect("UTF-8");
    let (mut node, _dir) = alone(&["--allow", "command,serve,read_files,write_files", "--allowed-path", dir]);
    let has_lines = |wanted: &str| {
        until("the program has written", PATIENCE, || match std::fs::read_to_string(place.path().join("log")) {
            Ok(lines) if lines == wanted => Ok(()),
            other => Err(format!("{other:?}")),
        })
    };

    // It needs longer than a task gets, and than a node otherwise takes to stop.
    let saver = "trap 'sleep 7; echo saved >>log; exit' TERM; echo up >>log; while :; do sleep 0.1; done";
    let flags = ["serve", "add", "db", "--allow-filesystem", "--required-permissions", "write_files"];
    must(&node, &[&flags[..], &["--", "sh", "-c", "cd $1 && sh -c \"$0\"; true", saver, dir]].concat());
    has_lines("up\n");
    must(&node, &["serve", "restart", "db"]);
    has_lines("up\nsaved\nup\n");

    node.api().call("POST", "/v1/shutdown", "", PATIENCE).expect("an answer");
    has_lines("up\nsaved\nup\nsaved\n");
    until("the node has stopped", PATIENCE, || if node.is_alive() { Err(node.log()) } else { Ok(()) });
}

#[test]
fn an_update_that_dies_after_it_was_ready_gives_way_and_is_reported() {
    let ((node, _dir), receiver) = (alone(&SERVING), WebhookReceiver::start());
    node.json(&["notify", "add", &receiver.url(), "--name", "hook"]);
    must(&node, &["serve", "add", "web", "--", "sleep", "600"]);
    let good = node.json(&["serve", "show", "web"])["revision"].clone();

    must(&node, &["serve", "add", "web", "-d", "--", "sh", "-c", "sleep 4; exit 1"]);
    let view =
        web_until(&node, "the first revision runs again", |view| view["revision"] == good && view["status"] == "ready");
    assert!(view["withdrawn"].to_string().contains("ended within its first minute"), "{view:#}");
    assert!(receiver.message("the service web fails")["cause"].to_string().contains("an update was withdrawn"));
}

#[test]
#[ignore = "needs Python"]
fn a_sleeping_service_lends_its_slot_and_its_device_and_wakes_when_it_has_them_back() {
    rc_rig::needs!(Python);
    let (node, _dir) = alone(&[&SERVING[..], &["--max-concurrent-tasks", "1"]].concat());
    must(&node, &add_web(&node, "one", &["--idle", "1s"]));
    web_until(&node, "it is idle", |view| view["tasks"][0]["state"] == "idle");
    let task = node.say(&["submit", "sleep", "-p", "duration=600", "--exclusive", "-o", "id"]).out.trim().to_owned();
    until("the task runs", PATIENCE, || {
        let shown = node.show(&task)?;
        if shown["status"] == "running" { Ok(()) } else { Err(format!("{shown:#}")) }
    });

    let forward = OpenForward::on(&node);
    let waiting = request(&forward.address, "/").expect("the port is open");
    web_until(&node, "it waits for its room", |view| view["tasks"][0]["detail"].to_string().contains("room"));
    must(&node, &["cancel", &task]);
    assert_eq!(answer(waiting).expect("an answer").word, "one");
}

#[test]
fn adding_the_same_service_again_changes_nothing() {
    let ((node, _dir), here) = (alone(&SERVING), tempfile::tempdir().expect("a temporary directory"));
    std::fs::create_dir(here.path().join("site")).expect("room");
    let add = |text: &str, flags: &[&str]| {
        ["site/page", "settings"].iter().for_each(|name| std::fs::write(here.path().join(name), text).expect("room"));
        let args =
            [&["serve", "add", "web", "--in", "site", "--in", "settings"], flags, &["--", "sleep", "600"]].concat();
        assert!(node.command(&args).current_dir(here.path()).status().expect("it starts").success());
        let view = node.json(&["serve", "show", "web"]);
        (view["revision"].clone(), view["replicas"].clone())
    };

    let (revision, replicas) = add("one", &[]);
    assert_eq!(add("one", &[]), (revision.clone(), replicas));
    assert_eq!(add("one", &["--replicas", "2"]), (revision.clone(), 2.into()));
    assert_ne!(add("two", &["--replicas", "1"]).0, revision);
}
