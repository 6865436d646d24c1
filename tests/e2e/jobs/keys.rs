//! A request with an idempotency key is the same task in every version.

use crate::trio::Trio;
use rc_rig::device::{Device, finish};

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

/// If this fails, a default or an encoding has changed: see `node/daemon/engine/src/operations/earlier_releases.rs`.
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
