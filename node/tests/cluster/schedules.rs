//! A node in a program runs schedules by itself, and still stops when the program drops it.

use super::support::{config, eventually, result, wait};
use rc_node::node::Node;
use rc_node_engine::schedules::ScheduleOperations;
use rc_node_model::api::ScheduleRequest;
use serde_json::json;

fn request(when: &str) -> ScheduleRequest {
    let task = json!({"task_type": "echo", "payload": {"n": 7}});
    serde_json::from_value(json!({"name": "tick", "when": when, "zone": "UTC", "task": task})).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_embedded_node_fires_a_schedule() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(config(dir.path(), "own", &[])).await.unwrap();
    let cluster = node.operations();
    let schedules = ScheduleOperations::new(&cluster);
    schedules.add_schedule(request("every 10s")).await.unwrap();
    let fired = async || {
        let runs = schedules.schedule_history("tick").await.unwrap();
        runs.iter().find(|run| run.due_at.is_some()).and_then(|run| run.task_id.clone()).ok_or(runs)
    };
    let task = eventually("the schedule fires", fired).await;
    assert_eq!(result(&wait(&node.handle(), task.parse().unwrap()).await)["n"], 7);
    schedules.remove_schedule("tick").await.unwrap();
    assert_eq!(&*schedules.show_schedule("tick").await.unwrap_err().code, "schedule_not_found");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropping_a_node_stops_it_with_or_without_a_schedule() {
    let dir = tempfile::tempdir().unwrap();
    let start = async || Node::start(config(dir.path(), "own", &[])).await;
    drop(start().await.unwrap());
    let node = eventually("the first node frees its directory", &start).await;
    ScheduleOperations::new(&node.operations()).add_schedule(request("@yearly")).await.unwrap();
    drop(node);
    let node = eventually("the node with a schedule frees its directory", &start).await;
    assert_eq!(ScheduleOperations::new(&node.operations()).list_schedules().await.unwrap().len(), 1);
    node.stop().await;
}
