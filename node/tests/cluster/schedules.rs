//! A node in a program runs schedules by itself, and still stops when the program drops it.

use super::support::{PATIENCE, config, eventually, result, wait};
use rc_node::api::AppState;
use rc_node::api::model::ScheduleRequest;
use rc_node::node::Node;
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
    cluster.add_schedule(request("every 10s")).await.unwrap();
    let fired = async || {
        let runs = cluster.schedule_history("tick").await.unwrap();
        runs.iter().find(|run| run.due_at.is_some()).and_then(|run| run.task_id.clone()).ok_or(runs)
    };
    let task = eventually("the schedule fires", fired).await;
    assert_eq!(result(&wait(&node.handle(), task.parse().unwrap()).await)["n"], 7);
    cluster.remove_schedule("tick").await.unwrap();
    assert_eq!(&*cluster.show_schedule("tick").await.unwrap_err().code, "schedule_not_found");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropping_a_node_stops_it_with_or_without_a_schedule() {
    let dir = tempfile::tempdir().unwrap();
    let start = async || Node::start(config(dir.path(), "own", &[])).await;
    drop(start().await.unwrap());
    let node = eventually("the first node frees its directory", &start).await;
    node.operations().add_schedule(request("@yearly")).await.unwrap();
    drop(node);
    let node = eventually("the node with a schedule frees its directory", &start).await;
    assert_eq!(node.operations().list_schedules().await.unwrap().len(), 1);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_that_runs_the_schedules_itself_goes_on_until_the_node_stops() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(config(dir.path(), "own", &[])).await.unwrap();
    let (app, _) = AppState::new(node.handle());
    let runner = tokio::spawn(app.clone().run_schedules());
    app.add_schedule(request("@yearly")).await.unwrap();
    assert!(!runner.is_finished());
    node.stop().await;
    tokio::time::timeout(PATIENCE, runner).await.expect("it ends with the node").unwrap();
}
