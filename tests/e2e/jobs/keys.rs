//! An idempotency key belongs to one task: on every device, after restarts, and in every version.

use super::large_batches::{self, PART};
use crate::trio::{PATIENCE, Trio, address, device};
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::wait::until;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Requests with their standard input. `KEY` stands for the key.
fn requests() -> Vec<(&'static str, String)> {
    let each = format!("{:?}", Vec::from_iter(0..101));
    let groups = format!(
        "tasks:\n  a: {{task_type: echo, each: {each}}}\n  c: {{task_type: echo}}\n  b: {{task_type: echo, each: {each}, after: [c, a], payload: '{{{{tasks.a-3.result}}}}'}}\n"
    );
    let list = r#"[{"task_type": "echo", "name": "x", "idempotency_key": "KEY-x"},
        {"task_type": "echo", "after": ["x"], "idempotency_key": "KEY-y"}]"#;
    [
        ("submit echo KEY -p a=19.95 -p b=x", String::new()),
        ("submit echo KEY --timeout 5m --max-retries 1 --label a=b", String::new()),
        ("submit echo KEY --payload -", format!("{:?}", "long".repeat(20_000))),
        ("submit python_eval KEY -p expression=1+1 --cpu-limit 50", String::new()),
        ("submit command KEY -p argv=[\"true\"] --memory-limit 100MB", String::new()),
        ("submit --file - -o id", list.to_owned()),
        ("batch submit KEY --array 1-2 -- true", String::new()),
        ("flow run KEY -", "tasks: {a: {task_type: echo, payload: {z: 1, a: [x]}}}".to_owned()),
        ("flow run KEY -", groups),
    ]
    .into()
}

/// Submits all requests, and returns their ids. Their keys begin with `prefix`.
pub fn submit_all(node: &Device, prefix: &str) -> Vec<String> {
    let submit = |(number, (line, stdin)): (usize, (&str, String))| {
        let key = format!("{prefix}{number}");
        let line = line.replace("KEY", &format!("-o id --idempotency-key {key}"));
        let said = finish(node.command(&Vec::from_iter(line.split(' '))), stdin.replace("KEY", &key).as_bytes());
        assert!(matches!(said.code, 0 | 7), "{}: {line}: {said:?}", node.name);
        said.out.split_whitespace().last().expect("an id").to_owned()
    };
    requests().into_iter().enumerate().map(submit).collect()
}

/// If this fails, a default or an encoding has changed, and a request that is repeated after an upgrade gets `key_conflict`.
#[test]
fn the_ids_of_requests_with_a_key_never_change() {
    let recorded = [
        "0000000000ze9q64p3ez4t8fty",
        "000000000068kmh2pbt8vjxyr5",
        "0000000000kcqsr624z7jf7va3",
        "0000000000bjgejah8s6nq98mc",
        "0000000000nvdrh4n6w1j7e89g",
        "00000000005mb2bq09tdz3szr8",
        "0000000000jzxjyjdrf44bv1k4",
        "00000000009phfxn8wfjysfkx5",
        "0000000000pje0bf5jtn8j8qwa",
    ];
    assert_eq!(submit_all(&Trio::alone().nodes[0], "k"), recorded);
}

/// More devices than an acceptor and a replica set. Their tasks are pinned to the first, so that one lacks each record.
fn five_devices(dir: &TempDir) -> Vec<Device> {
    let mut nodes = Vec::from(["attic", "barn", "cellar", "den", "eaves"].map(|name| device(dir, name, &[])));
    nodes[0].start();
    let (ticket, peer) = (nodes[0].ticket(), address(&nodes[0]));
    for node in &mut nodes[1..] {
        node.join(&ticket);
        node.flags.extend(["--peer".to_owned(), peer.clone()]);
        node.spawn();
    }
    nodes[1..].iter_mut().for_each(Device::ready);

    for node in &nodes {
        until("all see all", PATIENCE, || match node.sees() {
            seen if seen.len() == nodes.len() => Ok(()),
            seen => Err(format!("{} sees {seen:?}", node.name)),
        });
    }
    nodes
}

fn pinned(value: &str) -> Value {
    json!({"task_type": "echo", "payload": {"value": value}, "requirements": {"only_devices": ["attic"]}})
}

fn with_key(mut task: Value, key: &str) -> Value {
    task["idempotency_key"] = key.into();
    task
}

fn post(node: &Device, path: &str, key: Option<&str>, body: &Value) -> Value {
    let key = key.map(|key| format!("Idempotency-Key: {key}\r\n")).unwrap_or_default();
    let headers = format!("Content-Type: application/json\r\n{key}");
    node.api().call_with("POST", path, &headers, &body.to_string(), PATIENCE).expect("an answer").json()
}

/// Sends a request of each kind, of which only the last task depends on `value`.
fn post_each_kind(node: &Device, value: &str) -> Vec<Value> {
    let pair = json!([pinned("first"), pinned(value)]);
    let own_keys = json!([with_key(pinned("first"), "one"), with_key(pinned(value), "other")]);
    let mut last_step = pinned(value);
    last_step["after"] = json!(["a"]);

    vec![
        post(node, "/v1/tasks", Some("task"), &pinned(value)),
        post(node, "/v1/tasks?wait=20", Some("awaited"), &pinned(value)),
        post(node, "/v1/tasks", Some("blob"), &pinned(&value.repeat(100_000))),
        post(node, "/v1/tasks", Some("list"), &pair),
        post(node, "/v1/tasks", None, &own_keys),
        post(node, "/v1/batches", Some("batch"), &json!({"tasks": pair})),
        post(node, "/v1/flows", Some("flow"), &json!({"tasks": {"a": pinned("first"), "b": last_step}})),
        post(node, "/tasks", None, &with_key(pinned(value), "legacy")),
    ]
}

fn task_ids(answer: &Value) -> Vec<Value> {
    match answer {
        Value::Array(views) => views.iter().flat_map(task_ids).collect(),
        _ if answer["task_id"].is_string() => vec![answer["task_id"].clone()],
        _ => answer["task_ids"].as_array().unwrap_or_else(|| panic!("{answer:#}")).clone(),
    }
}

#[test]
#[ignore = "takes long"]
fn every_device_returns_the_task_of_a_key_and_refuses_another_request() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let nodes = five_devices(&dir);
    let ids = |answers: Vec<Value>| Vec::from_iter(answers.iter().flat_map(task_ids));
    let first = ids(post_each_kind(&nodes[0], "a"));

    for node in &nodes {
        for answer in post_each_kind(node, "b") {
            assert_eq!(answer["code"], "key_conflict", "{}: {answer:#}", node.name);
        }
        assert_eq!(ids(post_each_kind(node, "a")), first, "{}", node.name);
    }

    let large = large_batches::lines(PART + 1, |_| ("echo", json!({})));
    assert_eq!(large_batches::post(&nodes[4], "Idempotency-Key: batch\r\n", &large)["code"], "key_conflict");
    assert_eq!(nodes[4].json(&["ps", "--all"]).as_array().map(Vec::len), Some(first.len()), "no further task");

    // A list may add tasks, also one that waits for a stored task.
    let mut named = with_key(pinned("a"), "named");
    named["name"] = "x".into();
    let stored = task_ids(&post(&nodes[0], "/v1/tasks", None, &named));
    for node in &nodes {
        let mut added = with_key(pinned("a"), &node.name);
        added["after"] = json!(["x"]);
        let both = task_ids(&post(node, "/v1/tasks", None, &json!([named, added])));
        assert_eq!(both[..1], stored);
        assert_eq!(node.result(both[1].as_str().expect("an id"), PATIENCE)["status"], "completed");
    }

    // Neither a name nor another encoding of an accent is the same key.
    for key in ["x", "\u{e9}", "e\u{301}"] {
        let answer = post(&nodes[4], "/v1/tasks", None, &with_key(pinned(key), key));
        assert!(answer["task_id"].is_string(), "{key}: {answer:#}");
    }
}

#[test]
#[ignore = "takes long"]
fn a_key_does_not_run_again_when_its_replica_set_has_vanished() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let nodes = five_devices(&dir);
    let submit = |node: &Device, key: &str| post(node, "/v1/tasks", Some(key), &pinned("a"));

    // Two of five tasks have a replica set without their acceptor.
    let keys = Vec::from_iter((0..30).map(|number| format!("k{number}")));
    let ((key, accepted), _) = until("a task is on four devices", PATIENCE, || {
        let mut answers = keys.iter().map(|key| (key, submit(&nodes[0], key)));
        answers.find(|(_, answer)| answer["acks"] == 4).ok_or_else(|| "none is".to_owned())
    });
    let id = accepted["task_id"].as_str().expect("an id");
    let result = nodes[0].result(id, PATIENCE);

    let stores = |node: &&Device| accepted["ack_devices"].as_array().expect("names").contains(&json!(node.name));
    let (replicas, others): (Vec<_>, Vec<_>) = nodes[1..].iter().partition(stores);
    replicas.iter().for_each(|node| node.signal("STOP"));

    let began = Instant::now();
    let again = submit(others[0], key);
    assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());
    assert_eq!((&again["task_id"], &again["status"]), (&json!(id), &json!("completed")), "{again:#}");
    assert_eq!((&again["acks"], &again["ack_devices"]), (&json!(1), &json!(["attic"])), "{again:#}");
    assert_eq!(others[0].result(id, PATIENCE)["finished_at"], result["finished_at"]);
}

#[test]
#[ignore = "takes long"]
fn a_repeated_key_reports_its_copies_after_a_restart() {
    let mut trio = Trio::start(&[]);
    let long = format!("{:?}", "long".repeat(20_000));
    let requests = [
        ("submit echo --idempotency-key task", ""),
        ("submit echo --idempotency-key blob --payload -", &long),
        ("batch submit --idempotency-key batch -", r#"[{"task_type": "echo"}, {"task_type": "echo"}]"#),
    ];
    let submit = |node: &Device, flags: &str| -> [CliOutput; 3] {
        requests.map(|(line, stdin)| {
            finish(node.command(&Vec::from_iter(line.split(' ').chain(flags.split(' ')))), stdin.as_bytes())
        })
    };
    for said in submit(&trio.nodes[2], "--wait") {
        assert_eq!(said.code, 0, "{said:?}");
    }

    for at in [2, 1, 2] {
        trio.nodes[at].kill();
        trio.nodes[at].start();
        trio.complete();
    }
    for node in &trio.nodes {
        for said in submit(node, "--ack 2 -o json") {
            assert!(said.json()["acks"].as_u64() >= Some(2), "{}: {said:?}", node.name);
        }
    }
}
