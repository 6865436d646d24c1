//! An urgent task starts in the next free slot, also on a device that has taken many background tasks ahead.

use crate::scheduler::queue::post;
use crate::trio::{NAMES, PATIENCE, device};
use rc_rig::wait::until;
use serde_json::{Value, json};

#[test]
fn an_urgent_task_starts_next_whatever_ran_before() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let mut node = device(&dir, NAMES[0], &["--max-concurrent-tasks", "1"]);
    node.start();
    let submit = |priority: &str, duration: f64| {
        let task = json!({"task_type": "sleep", "priority": priority, "payload": {"duration": duration}});
        let (status, accepted) = post(&node, "/v1/tasks", &task.to_string());
        assert!(status < 300, "{status} {accepted:#}");
        accepted["task_id"].as_str().expect("an id").to_owned()
    };
    // After many short tasks, the device takes all of the long ones at once.
    (0..150).for_each(|_| drop(submit("background", 0.002)));
    let long: Vec<_> = (0..40).map(|_| submit("background", 0.5)).collect();
    until("long ones run", PATIENCE, || {
        let shown = node.json(&["show", &long[0]]);
        if shown["status"] == "completed" { Ok(()) } else { Err(format!("{shown:#}")) }
    });

    let urgent = submit("urgent", 0.01);
    // Submitted when the urgent one had been accepted.
    let later = submit("background", 0.5);
    node.result(&urgent, PATIENCE);
    let time = |of: &Value, field: &str| of[field].as_str().expect("a time").to_owned();
    let accepted = time(&node.json(&["show", &later]), "submitted_at");
    let urgent = node.json(&["show", &urgent]);
    let started = time(&urgent["attempts"][0], "started_at");
    for id in &long {
        let shown = node.json(&["show", id]);
        let went_first = |at: &str| *accepted < *at && *at < *started;
        assert!(!shown["attempts"][0]["started_at"].as_str().is_some_and(went_first), "{shown:#}\n{urgent:#}");
    }
}
