//! All commands and notifications agree on what is wrong, and say beforehand what a removal would break.

use crate::map::shell;
use crate::trio::{PATIENCE, Trio};
use rc_rig::device::Device;
use rc_rig::receiver::WebhookReceiver;
use rc_rig::served::{SERVING, must, web_until};

/// The titles of the troubles of some topics, which the web page shows.
fn titles(node: &Device, topics: &str) -> Vec<String> {
    let all = node.get(&format!("/v1/troubles?topics={topics}")).expect("an answer");
    all.as_array().expect("a list").iter().map(|it| it["title"].as_str().expect("a title").to_owned()).collect()
}

#[test]
#[ignore = "takes long"]
fn a_program_that_is_ready_between_its_crashes_is_failing_everywhere() {
    let (trio, receiver) = (Trio::start(&SERVING), WebhookReceiver::start());
    let attic = &trio.nodes[0];
    attic.json(&["notify", "add", &receiver.url(), "--name", "hook"]);
    // The fourth run lasts, so no attempt fails.
    let script = "echo >>runs.log; [ $(wc -l <runs.log) -le 3 ] || exec sleep 600; sleep 4; exit 3";
    must(attic, &["serve", "add", "web", "-d", "--only-devices", "barn", "--", "sh", "-c", script]);
    web_until(attic, "it fails and is ready", |view| view["status"] == "failing" && view["ready_replicas"] == 1);

    let cause = "the program ended 3 times in a row; the last time it exited with code 3";
    assert_eq!(receiver.message("the service web fails on barn")["cause"], cause);
    assert_eq!(titles(attic, "services"), ["the service web fails"]);
    let (list, doctor) = (attic.say(&["serve", "ls"]), attic.say(&["doctor"]));
    assert!(list.out.contains(" failing ") && list.err.contains(cause), "{list:?}");
    assert!(doctor.code == 1 && doctor.out.contains(&format!("problem: the service web fails: {cause}")), "{doctor:?}");
    rc_rig::wait::until("peers names it", PATIENCE, || {
        Some(attic.say(&["peers"]).err).filter(|said| said.contains(cause)).ok_or_else(String::new)
    });
}

#[test]
fn a_full_store_has_the_same_words_everywhere() {
    let trio = Trio::start_with(&["--allow", "command"], |node| {
        node.flags.extend((node.name == "barn").then(|| "--blobs-max-bytes=2MiB".to_owned()));
    });
    let (attic, receiver) = (&trio.nodes[0], WebhookReceiver::start());
    attic.json(&["notify", "add", &receiver.url(), "--name", "hook"]);
    let payload = r#"{"argv": ["sh", "-c", "head -c 2000000 /dev/zero > a"], "out": ["a"]}"#;
    let task = trio.nodes[1].submit(&["command", "--payload", payload, "--only-devices", "barn"]);
    trio.nodes[1].result(&task, PATIENCE);

    let title = "the blob store of barn is full";
    receiver.message(title);
    assert_eq!(titles(attic, "stores"), [title]);
    rc_rig::wait::until("peers names it", PATIENCE, || {
        Some(attic.say(&["peers"]).err).filter(|said| said.contains(title)).ok_or_else(String::new)
    });
    let doctor = attic.say(&["doctor"]);
    assert!(doctor.out.contains(title) && !doctor.out.contains("no problem found"), "{doctor:?}");
}

#[test]
#[ignore = "takes long"]
fn a_removal_names_what_it_breaks_and_nothing_else() {
    let mut trio = Trio::start(&SERVING);
    let attic = &trio.nodes[0];
    for (name, devices) in [("ALONE", "attic"), ("SHARED", "attic,barn")] {
        let set = attic.command(&["secret", "set", name, "--for", devices, "--force"]);
        assert_eq!(rc_rig::device::finish(set, b"some-long-value").code, 0);
        must(attic, &["schedule", "add", &name.to_lowercase(), "@yearly", "--secret", name, "--", "true"]);
    }
    must(attic, &["schedule", "add", "anywhere", "@yearly", "--", "true"]);
    must(attic, &["serve", "add", "bot", "--only-devices", "cellar", "--", "sleep", "600"]);
    must(attic, &["serve", "add", "web", "--secret", "SHARED", "--", "sleep", "600"]);
    let set = rc_rig::device::finish(attic.command(&["secret", "set", "SHARED", "--force"]), b"another-long-value");
    assert!(set.err.contains("keep the old value until `rc-node serve restart`: web\n"), "{set:?}");
    let broken = |node: &Device, args: &[&str]| {
        Vec::from_iter(must(node, args).lines().filter(|line| line.contains(" would ")).map(str::to_owned))
    };

    trio.nodes[2].kill();
    rc_rig::wait::until("it is offline", PATIENCE, || {
        if trio.nodes[0].sees().len() == 2 { Ok(()) } else { Err(String::new()) }
    });
    assert_eq!(
        broken(&trio.nodes[0], &["peers", "forget", "cellar"]),
        ["the service bot would stop working: only cellar can run it"]
    );
    rc_rig::wait::until("the service says why it waits", PATIENCE, || {
        let said = must(&trio.nodes[0], &["serve", "ls"]);
        if said.contains("bot: every device that it may run on has left") { Ok(()) } else { Err(said) }
    });
    assert_eq!(
        broken(&trio.nodes[0], &["leave"]),
        [
            "the secret ALONE would be lost: only attic has it",
            "the schedule alone would stop working: it needs the secret ALONE"
        ]
    );
    assert_eq!(
        broken(&trio.nodes[1], &["secret", "rm", "SHARED"]),
        [
            "the schedule shared would stop working: it needs the secret SHARED",
            "the service web would stop working: it needs the secret SHARED"
        ]
    );
}

#[test]
fn a_device_leaves_although_a_service_can_run_nowhere_else() {
    let trio = Trio::start(&SERVING);
    let barn = &trio.nodes[1];
    must(barn, &["serve", "add", "web", "--only-devices", "barn", "--", "sleep", "600"]);

    let said = must(barn, &["leave"]);
    assert!(said.contains("only barn can run it") && said.contains("has left its cluster"), "{said}");
}

#[test]
#[ignore = "needs script"]
fn a_typo_that_was_seen_at_the_terminal_is_no_alarm() {
    rc_rig::needs!(Program("script"));
    let (trio, receiver) = (Trio::start(&SERVING), WebhookReceiver::start());
    let (attic, here) = (&trio.nodes[0], tempfile::tempdir().expect("a temporary directory"));
    attic.json(&["notify", "add", &receiver.url(), "--name", "hook"]);
    let flow = r#"{"tasks": {"a": {"task_type": "command", "payload": {"argv": ["false"]}}}}"#;
    let typed = r#"rc-node exec -- false; rc-node map 'false {}' flow.json; rc-node flow run flow.json --wait
        rc-node submit command -p command=false --wait; rc-node batch submit --array 1-2 --wait -- false
        rc-node serve add typo --only-devices attic -- false"#;
    for (name, text) in [("flow.json", flow), ("typed", typed)] {
        std::fs::write(here.path().join(name), text).expect("room");
    }
    let screen = rc_rig::device::finish(shell(attic, here.path(), "script -qec 'sh typed' /dev/null"), b"");
    assert!(screen.out.contains("typo did not become ready"), "{screen:?}");
    assert_eq!(attic.json(&["ps", "--status", "failed"]).as_array().map(Vec::len), Some(6), "{screen:?}");

    attic.say(&["exec", "--name", "unseen", "--", "false"]);
    receiver.message("unseen failed");
    assert_eq!(receiver.titles().len(), 1, "{:?}", receiver.titles());
    assert_eq!(titles(attic, "tasks"), ["unseen has failed"]);
}

#[test]
fn a_task_names_the_service_that_has_its_slot_and_an_offline_device_has_its_name() {
    let mut trio = Trio::start_with(&SERVING, |node| node.flags.push("--max-concurrent-tasks=1".to_owned()));
    must(&trio.nodes[2], &["name", "Küche"]);
    let attic = &trio.nodes[0];
    must(attic, &["serve", "add", "web", "--only-devices", "attic", "--", "sleep", "600"]);
    attic.submit(&["echo", "--only-devices", "attic"]);
    let says = |node: &Device, args: &[&str], words: &str| {
        rc_rig::wait::until(words, PATIENCE, || {
            let said = must(node, args);
            if said.contains(words) { Ok(()) } else { Err(said) }
        })
    };
    says(attic, &["ps", "-o", "json"], "beside its services (web)");

    says(attic, &["peers"], "Küche");
    trio.nodes[2].kill();
    says(&trio.nodes[0], &["ps"], "offline: Küche;");
}
