//! The JSON of Retire-Cluster's documents, sent to a node as it is printed there.

use crate::scheduler::queue::post;
use crate::trio::{PATIENCE, device};
use serde_json::{Value, json};

#[test]
fn tasks_batches_and_flows_understand_the_older_json() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, "attic", &["--allow", "command"]);
    node.start();

    // Single tasks of a batch, with numbers for priorities and a line for the shell.
    for (number, command) in [(1, "echo one"), (5, "exit 3")] {
        let task = json!({
            "task_type": "command", "payload": { "command": command }, "priority": number, "batch_id": "5f3c9a",
            "requirements": null, "retry_policy": { "max_retries": 0 }, "sandbox_config": { "max_execution_time": 300 }
        });
        let (status, accepted) = post(&node, "/tasks", &task.to_string());
        assert_eq!(status, 200, "{accepted}");
        let id = accepted["task_id"].as_str().expect("an id");
        let ended = node.result(id, PATIENCE);
        let shown = node.get(&format!("/tasks/{id}")).expect("known");
        assert_eq!(shown["status"], ended["status"]);
        assert_eq!(shown["error"].is_string(), ended["status"] == "failed", "{shown}");
    }
    let batch = node.get("/v1/batches/5f3c9a").expect("counted");
    assert_eq!((&batch["total"], &batch["completed"], &batch["failed"]), (&json!(2), &json!(1), &json!(1)), "{batch}");
    assert_eq!(batch["tasks"][0]["status"], "failed", "{batch}");

    // A template without names: its tasks run in order, and the files of one are the input of the next.
    let flow = json!({
        "name": "机器学习训练", "set": { "text": "data" },
        "tasks": [
            { "task_type": "command", "payload": {
                "command": "printf '{{text}}' >a.txt; printf '#!/bin/sh\\ncat a.txt' >run; chmod +x run", "out": ["*"]
            } },
            {
                "task_type": "command", "priority": "HIGH",
                "payload": { "command": "./run", "in": "{{tasks.1-command.result.files}}" }
            },
        ]
    });
    let (status, accepted) = post(&node, "/v1/flows", &flow.to_string());
    assert_eq!(status, 202, "{accepted}");
    let last = accepted["task_ids"][1].as_str().expect("an id");
    let ended = node.result(last, PATIENCE);
    assert_eq!(ended["stdout"], "data", "{ended:#}");
    let listed = node.json(&["ps", "--priority", "high", "--type", "command", "--device", "attic"]);
    let ids: Vec<&Value> = listed.as_array().expect("a list").iter().map(|task| &task["task_id"]).collect();
    assert_eq!(ids, [last]);
    let trace = node.json(&["ps", "--trace", accepted["trace_id"].as_str().expect("a trace")]);
    assert_eq!(trace.as_array().map(Vec::len), Some(2), "{trace}");
}
