//! `jobs` finds a job behind more newer tasks than a list of tasks can have.

use super::large_batches::post;
use crate::trio::{PATIENCE, Trio};
use rc_rig::device::Device;
use rc_rig::wait::until;
use serde_json::{Value, json};

/// A list of tasks has at most 1,000.
const FLOOD_TASKS: usize = 1_100;
/// A node also looks at the ten newest batches.
const NEWER_BATCHES: usize = 11;

fn submit_batch(node: &Device, name: &str, tasks: usize) {
    let task = json!({ "task_type": "echo", "payload": {} });
    let accepted = post(node, "", &(format!("{}\n", json!({ "name": name })) + &format!("{task}\n").repeat(tasks)));
    assert_eq!(accepted["total"], tasks, "{accepted}");
}

/// Waits until `jobs` lists these jobs with these counts, and does not say that it leaves any job out.
fn until_listed(node: &Device, wanted: &[(&str, Value)]) {
    until("all jobs are listed", 4 * PATIENCE, || {
        let said = node.say(&["jobs", "-o", "json"]);
        let rows: Vec<Value> = serde_json::from_str(&said.out).map_err(|error| format!("{error}: {said:?}"))?;
        let is_listed =
            |(name, counts): &(&str, Value)| rows.iter().any(|row| row["name"] == *name && row["by_status"] == *counts);
        if wanted.iter().all(is_listed) && !said.err.contains("left out") { Ok(()) } else { Err(format!("{said:?}")) }
    });
}

#[test]
#[ignore = "takes long"]
fn jobs_finds_open_and_ended_jobs_behind_more_than_a_thousand_newer_tasks() {
    let mut trio = Trio::start(&[]);
    trio.nodes.iter().for_each(|node| assert_eq!(node.say(&["policy", "pause"]).code, 0));
    let node = &trio.nodes[0];

    let single = json!({ "task_type": "echo", "name": "single", "payload": {} }).to_string();
    let headers = "Content-Type: application/json\r\n";
    let accepted = node.api().call_with("POST", "/v1/tasks", headers, &single, PATIENCE).expect("an answer").json();
    assert!(accepted["task_id"].is_string(), "{accepted}");
    submit_batch(node, "old", 2);
    (0..NEWER_BATCHES).for_each(|number| submit_batch(node, &format!("newer{number}"), 1));
    submit_batch(node, "flood", FLOOD_TASKS);

    let open = [("old", json!({ "waiting": 2 })), ("flood", json!({ "waiting": FLOOD_TASKS }))];
    until_listed(&trio.nodes[1], &open);
    let rows = trio.nodes[1].json(&["jobs"]);
    assert!(rows.as_array().expect("a list").iter().any(|row| row["name"] == "single"), "{rows:#}");

    node.json(&["cancel", "single"]);
    node.json(&["cancel", "flood"]);
    let ended = [("single", json!({ "cancelled": 1 })), ("flood", json!({ "cancelled": FLOOD_TASKS }))];
    until_listed(&trio.nodes[1], &ended);

    // After a restart, the nodes know the jobs only from their disks.
    trio.nodes.iter_mut().for_each(|node| node.kill());
    trio.nodes.iter_mut().for_each(|node| node.start());
    trio.complete();
    until_listed(&trio.nodes[2], &ended);
}
