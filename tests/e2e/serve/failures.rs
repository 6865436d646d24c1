//! Services whose programs fail, and requests that make no service.

use super::{alone, answer, call, request};
use crate::trio::{PATIENCE, Trio};
use rc_rig::receiver::WebhookReceiver;
use rc_rig::served::{OpenForward, SERVER, SERVING, add_web, must, ready_on, web_until};
use rc_rig::wait::until;
use serde_json::{Value, json};

#[test]
#[ignore = "takes long"]
fn a_crashing_program_is_restarted_with_growing_pauses_then_elsewhere_and_the_user_is_told() {
    let (trio, receiver) = (Trio::start(&SERVING), WebhookReceiver::start());
    let attic = &trio.nodes[0];
    attic.json(&["notify", "add", &receiver.url(), "--name", "hook"]);
    // It has no port, and works only in a later attempt.
    let script = "echo out of order; [ $RC_TASK_ATTEMPT -gt 1 ] || exit 3; exec sleep 600";
    must(attic, &["serve", "add", "web", "-d", "--", "sh", "-c", script]);
    let task = web_until(attic, "it has a replica", |view| view["tasks"][0].is_object())["tasks"][0]["task_id"].clone();
    let (attempts, _) = until("a second attempt has begun", PATIENCE, || {
        let shown = attic.show(task.as_str().expect("an id"))?;
        if shown["attempts"][1].is_object() { Ok(shown["attempts"].clone()) } else { Err(format!("{shown:#}")) }
    });
    assert_ne!(attempts[0]["device"], attempts[1]["device"]);
    assert_eq!(json!(ready_on(attic, 1)[0]), attempts[1]["device"]);
    let message =
        receiver.message(&format!("the service web fails on {}", attempts[0]["device"].as_str().expect("a name")));
    assert_eq!([&message["event"], &message["service"]], ["service_failing", "web"]);
    assert!(
        message["cause"].to_string().contains("ended 5 times in a row; the last time it exited with code 3"),
        "{message}"
    );
    let refused = attic.say(&["forward", "web", "--listen", "127.0.0.1:0"]);
    assert!(refused.code != 0 && refused.err.contains("has no port"), "{refused:?}");
}

#[test]
#[ignore = "needs Python"]
fn a_program_that_ends_starts_again_and_its_output_is_bounded() {
    rc_rig::needs!(Python);
    let (node, _dir) = alone(&SERVING);
    must(&node, &add_web(&node, "one", &[]));
    let forward = OpenForward::on(&node);
    let mut run = call(&forward.address, "/").run;
    for pause in ["0.2 s", "0.5 s"] {
        request(&forward.address, "/exit").and_then(answer).expect_err("it ends without an answer");
        until("the end is noticed", PATIENCE, || {
            let logs = must(&node, &["serve", "logs", "web"]);
            if logs.contains(&format!("exited with code 3; it starts again in {pause}")) { Ok(()) } else { Err(logs) }
        });
        let next = call(&forward.address, "/").run;
        assert_ne!(std::mem::replace(&mut run, next), run);
    }
    let stored = || node.get("/v1/blobs").expect("a list").to_string();
    let before = stored();
    call(&forward.address, "/talk");
    let (logs, _) = until("all is printed", PATIENCE, || {
        Some(must(&node, &["serve", "logs", "web"])).filter(|logs| logs.contains("enough")).ok_or_else(String::new)
    });
    assert!(logs.len() < 4_000_000, "{} bytes", logs.len());
    assert_eq!(stored(), before);
}

#[test]
#[ignore = "needs Python"]
fn a_revision_that_never_becomes_ready_leaves_the_old_one_running() {
    rc_rig::needs!(Python);
    let (node, _dir) = alone(&SERVING);
    must(&node, &add_web(&node, "one", &["--ready", "/health"]));
    let forward = OpenForward::on(&node);
    let mut open = call(&forward.address, "/echo");
    let said = node.say(&add_web(&node, "sick", &["--ready", "/health", "--start-timeout", "1s"]));
    let words = ["was not ready within 1.0 s", "the earlier revision keeps running"];
    assert!(said.code == 1 && words.iter().all(|words| said.err.contains(words)), "{said:?}");
    assert_eq!(call(&forward.address, "/").run, open.run);
    must(&node, &add_web(&node, "two", &[]));
    let second = call(&forward.address, "/");
    assert_eq!(second.word, "two");
    // The old replica goes when its last connection has ended.
    assert!(open.echoes());
    drop(open);
    ready_on(&node, 1);
    must(&node, &["serve", "restart", "web"]);
    assert_ne!(call(&forward.address, "/").run, second.run);
}

#[test]
#[ignore = "needs Python"]
fn two_revisions_never_write_the_same_files_at_once_and_a_failing_one_is_withdrawn() {
    rc_rig::needs!(Python);
    let place = tempfile::tempdir().expect("a temporary directory");
    std::fs::set_permissions(place.path(), std::os::unix::fs::PermissionsExt::from_mode(0o777)).expect("it is ours");
    let dir = place.path().to_str().expect("UTF-8");
    let (node, _dir) =
        alone(&["--allow", "command,serve,network_access,read_files,write_files", "--allowed-path", dir]);
    // With a port, a program is ready only after it has written its line, however slowly it starts.
    let add = |word: &str| {
        let script = format!(
            "exec 9>{dir}/lock; flock -n 9 || echo twice >>{dir}/runs; echo {word} >>{dir}/runs; \
             [ {word} != bad ] && exec python3 -c \"$0\" $PORT {word}"
        );
        let mut args = add_web(&node, word, &["--allow-filesystem", "--required-permissions", "write_files"]);
        args.truncate(args.len() - 5);
        node.say(&[&args[..], &["sh", "-c", script.as_str(), SERVER][..]].concat())
    };
    for said in [add("one"), add("two")] {
        assert_eq!(said.code, 0, "{said:?}");
    }
    assert_eq!(add("bad").code, 1);
    web_until(&node, "the revision before runs", |view| view["status"] == "ready");
    let runs = std::fs::read_to_string(place.path().join("runs")).expect("it has run");
    let mut runs: Vec<_> = runs.lines().collect();
    runs.dedup();
    assert_eq!(runs, ["one", "two", "bad", "two"]);
}

#[test]
#[ignore = "takes long"]
fn the_revision_that_has_made_room_for_a_failing_one_returns_also_on_trial() {
    let trio = Trio::start(&SERVING);
    let attic = &trio.nodes[0];
    let add = |script| {
        let only_one_fits = ["--exclusive", "--only-devices=barn"];
        attic.say(&[&["serve", "add", "web"][..], &only_one_fits, &["--", "sh", "-c", script]].concat())
    };

    assert_eq!(add("sleep 600").code, 0);
    for working in ["sleep 601", "sleep 602"] {
        assert_eq!(add(working).code, 0);
        let revision = attic.json(&["serve", "show", "web"])["revision"].clone();
        assert_eq!(add("exit 3").code, 1);

        let view = web_until(attic, "an earlier revision is ready", |view| view["status"] == "ready");
        assert_eq!(view["revision"], revision, "{view:#}");
    }
}

#[test]
fn a_wrong_request_names_its_field() {
    let (node, _dir) = alone(&SERVING);
    let cases = [
        (json!({"name": "a/b"}), json!({}), "name"),
        (json!({"port": 0}), json!({}), "port"),
        (json!({"replicas": 101}), json!({}), "replicas"),
        (json!({}), json!({"task_type": "echo"}), "task.task_type"),
    ];
    let merged = |mut base: Value, more: &Value| {
        more.as_object().into_iter().flatten().for_each(|(key, value)| base[key] = value.clone());
        base
    };
    for (fields, of_task, words) in cases {
        let task = merged(json!({"task_type": "command", "payload": {"command": "true"}}), &of_task);
        let body = merged(json!({"name": "web", "task": task}), &fields).to_string();
        let answer = node.api().call("POST", "/v1/services", &body, PATIENCE).expect("an answer");
        assert!(answer.status / 100 == 4 && answer.body.contains(words), "{body}: {answer:?}");
    }
    assert_eq!(node.json(&["serve", "ls"]), json!([]));
    let unknown = node.say(&["serve", "show", "web"]);
    assert!(unknown.code != 0 && unknown.err.contains("no service is named"), "{unknown:?}");
}
