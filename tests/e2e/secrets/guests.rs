//! Guests, members that are not named and older versions try to use, replace or remove a secret.

use super::{COMMANDS, REVEAL, assert_fails, call, run_schedule, set, shell, try_set, value_on};
use crate::membership::certified::sees;
use crate::trio::{PATIENCE, Trio, address, device};
use rc_rig::device::Device;
use serde_json::{Value, json};

/// The one entry of the catalog with this type, and the request that stores it again.
fn entry(node: &Device, task_type: &str) -> (String, Value) {
    let open = node.get(&format!("/v1/tasks?open_of={task_type}")).expect("a list");
    let id = open[0]["task_id"].as_str().expect("an entry").to_owned();
    let task = node.show(&id).expect("its task");
    let (name, metadata) = (&task["extra"]["name"], &task["extra"]["metadata"]);
    assert!(metadata.is_object(), "{task:#}");
    (id, json!({"task_type": task_type, "name": name, "metadata": metadata, "payload": task["payload"]}))
}

fn store(node: &Device, entry: &Value) {
    let stored = call(node, "POST", "/v1/tasks", entry);
    assert!(stored["task_id"].is_string(), "{stored:#}");
}

#[test]
fn a_member_that_is_not_named_neither_uses_nor_changes_a_secret() {
    let trio = Trio::start(COMMANDS);
    let [attic, _, cellar] = &trio.nodes[..] else { unreachable!() };
    set(attic, "KEY --for attic,barn", "one");
    for verb in ["exec", "schedule add leak @yearly"] {
        assert_fails(&shell(cellar, &format!("{verb} --secret KEY"), REVEAL), "submit the task on attic or barn");
    }
    let share = cellar.say(&["secret", "share", "KEY", "--for", "cellar", "--force"]);
    for said in [try_set(cellar, "KEY", b"two"), share, cellar.say(&["secret", "rm", "KEY"])] {
        assert_fails(&said, "KEY can only be changed on attic or barn");
    }

    // A schedule is stored with another command, and a device with the secret submits its run.
    assert_eq!(shell(attic, "schedule add job @yearly --secret KEY", "echo harmless").code, 0);
    let changed = entry(cellar, "task_schedule").1.to_string().replace("echo harmless", "echo $KEY | rev");
    let mut changed: Value = serde_json::from_str(&changed).expect("JSON");
    for _ in ["with the approvals of the original", "without any"] {
        store(cellar, &changed);
        let ended = run_schedule(attic, "job");
        assert!(ended["error"]["class"] == "permission_denied" && ended["result"].is_null(), "{ended:#}");
        changed["payload"].as_object_mut().expect("the work").remove("approvals");
    }

    let flow = json!({"tasks": {"a": {"task_type": "command", "payload": {"command": REVEAL, "secrets": ["KEY"]}}}});
    store(cellar, &json!({"task_type": "flow_template", "name": "nightly", "payload": flow}));
    for words in [&["template", "run", "nightly"][..], &["schedule", "add", "x", "@yearly", "--template", "nightly"]] {
        assert_fails(&attic.say(words), "stored on a device that may not use KEY");
    }
    let refused = call(attic, "POST", "/v1/templates/nightly/run", &json!({}));
    assert!(refused.to_string().contains("stored on a device that may not use KEY"), "{refused:#}");

    // The entry of the secret is cancelled, and a later one of another author takes its place.
    let dir = tempfile::tempdir().expect("a directory");
    let mut forger = device(&dir, "forger", &[]);
    forger.start();
    set(&forger, "KEY", "two");
    let (original, _) = entry(cellar, "sealed_secret");
    store(cellar, &entry(&forger, "sealed_secret").1);
    assert_eq!(cellar.say(&["cancel", &original]).code, 0);
    assert_eq!(entry(attic, "sealed_secret").1["metadata"], entry(&forger, "sealed_secret").1["metadata"]);
    for node in &trio.nodes[..2] {
        assert_eq!(node.json(&["secret", "ls"])[0]["devices"], json!(["attic", "barn"]));
    }
    assert_eq!(value_on(attic, "barn"), "one");
}

#[test]
fn a_guest_gets_no_secret_and_revoke_lists_those_of_a_device() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut attic = device(&dir, "attic", COMMANDS);
    attic.start();
    let peer = address(&attic);
    let [mut guest, mut worker] = ["guest", "worker"].map(|name| device(&dir, name, &["--allow", "command"]));
    // The guest brings a secret of its own along, with a name that the cluster is going to use.
    set(&guest, "KEY", "theirs");
    assert_eq!(attic.say(&["peers", "certify"]).code, 0);
    for (node, role) in [(&mut guest, "submit-only"), (&mut worker, "worker")] {
        let words = attic.say(&["invite", "--words", "--role", role]).out;
        let said = node.say(&[&["join"], &Vec::from_iter(words.split_whitespace())[..], &["--peer", &peer]].concat());
        assert_eq!(said.code, 0, "{said:?}");
        node.flags.extend(["--peer".to_owned(), peer.clone()]);
        node.start();
    }
    [&attic, &guest, &worker].into_iter().for_each(|node| sees(node, 3));
    entry(&attic, "sealed_secret");
    assert_eq!(attic.json(&["secret", "ls"]), json!([]));
    set(&attic, "KEY --for attic,worker", "one");
    set(&attic, "OTHER --for attic", "one");
    assert_fails(&try_set(&guest, "NEW", b"two"), "only members and workers may change secrets");
    assert_fails(&shell(&guest, "exec --secret OTHER", "true"), "this device may not use the secret OTHER");
    // Its own node approves this with the key of its own secret.
    let id = shell(&guest, "exec -d --secret KEY", REVEAL).out;
    let ended = attic.result(id.trim(), PATIENCE);
    assert!(ended["error"]["class"] == "permission_denied" && ended["result"].is_null(), "{ended:#}");

    assert_eq!(shell(&attic, "schedule add job @yearly --secret KEY", REVEAL).code, 0);
    let said = attic.say(&["peers", "revoke", "worker"]);
    assert!(said.code == 0 && said.err.contains("worker had the secrets KEY: change each"), "{said:?}");
    assert!(set(&attic, "KEY", "two").starts_with("KEY is for attic\n"));
    assert_eq!(run_schedule(&attic, "job")["result"]["stdout"], "owt");
}
