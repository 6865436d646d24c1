//! A program with a node in it: its own task type, and the hooks that report what happens to tasks.

use super::support::{config, eventually, result, task, wait};
use async_trait::async_trait;
use rc_node::handlers::TaskHandler;
use rc_node::node::{Node, TaskHooks};
use rc_node::{TaskContext, TaskError};
use rc_scheduler::{DeviceId, Status, TaskId};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

/// The calls of the hooks with their tasks, in order.
#[derive(Default)]
struct RecordedHooks {
    rows: Mutex<Vec<(TaskId, String)>>,
    progress: Notify,
}

impl RecordedHooks {
    fn note(&self, task: TaskId, what: String) {
        self.rows.lock().unwrap().push((task, what));
    }

    fn of(&self, task: TaskId) -> Vec<String> {
        self.rows.lock().unwrap().iter().filter(|row| row.0 == task).map(|row| row.1.clone()).collect()
    }
}

impl TaskHooks for RecordedHooks {
    fn on_submit(&self, task: TaskId) {
        self.note(task, "submit".to_owned());
    }
    fn on_schedule(&self, task: TaskId, device: DeviceId) {
        self.note(task, format!("schedule {device}"));
    }
    fn on_start(&self, task: TaskId) {
        self.note(task, "start".to_owned());
    }
    fn on_progress(&self, task: TaskId, percent: Option<u8>, text: &str) {
        self.note(task, format!("progress {percent:?} {text}"));
        self.progress.notify_one();
    }
    fn on_complete(&self, task: TaskId) {
        self.note(task, "complete".to_owned());
    }
    fn on_error(&self, task: TaskId, class: &str, message: &str) {
        self.note(task, format!("error {class}: {message}"));
    }
}

/// Reports progress, and ends once the hook was called with it.
struct HalfwayHandler(Arc<RecordedHooks>);

#[async_trait]
impl TaskHandler for HalfwayHandler {
    fn task_type(&self) -> &str {
        "half"
    }

    fn side_effects(&self) -> bool {
        false
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        ctx.progress(50, "half");
        self.0.progress.notified().await;
        if payload["fails"] == true { Err(TaskError::task("as it was told to")) } else { Ok(json!({"whole": 2})) }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_type_in_rust_is_offered_and_all_six_hooks_are_called_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let heard = Arc::new(RecordedHooks::default());
    let mut own = config(dir.path(), "own", &[]);
    own.handlers = vec![Arc::new(HalfwayHandler(Arc::clone(&heard)))];
    own.hooks = Some(Arc::<RecordedHooks>::clone(&heard));
    let node = Node::start(own).await.unwrap();
    let (handle, here) = (node.handle(), node.id());
    let peers = handle.peers().await.unwrap();
    assert!(peers[0].record.as_ref().is_some_and(|record| record.capacity.task_types.contains("half")));
    for (payload, status, last) in [
        ("{}", Status::Completed, "complete"),
        ("{\"fails\": true}", Status::Failed, "error task_error: as it was told to"),
    ] {
        let mut half = task("half", payload);
        half.spec.side_effects = true;
        let id = handle.submit(vec![half], None).await.unwrap().tasks[0];
        let report = wait(&handle, id).await;
        assert_eq!(report.status, status, "{report:#?}");
        assert!(report.spec.as_ref().is_some_and(|spec| !spec.side_effects), "its handler knows better");
        if status == Status::Completed {
            assert_eq!(result(&report), json!({"whole": 2}));
        }
        let expected = ["submit", &format!("schedule {here}"), "start", "progress Some(50) half", last];
        let all = async || {
            let calls = heard.of(id);
            if calls == expected { Ok(()) } else { Err(calls) }
        };
        eventually("all hooks are called", all).await;
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopped_node_releases_its_hooks() {
    let dir = tempfile::tempdir().unwrap();
    let heard = Arc::new(RecordedHooks::default());
    let mut own = config(dir.path(), "own", &[]);
    own.hooks = Some(Arc::<RecordedHooks>::clone(&heard));
    Node::start(own).await.unwrap().stop().await;
    let released = async || match Arc::strong_count(&heard) {
        1 => Ok(()),
        owners => Err(owners),
    };
    eventually("the hooks are dropped", released).await;
}

/// Has side effects, because it does not say otherwise.
struct MailHandler;

#[async_trait]
impl TaskHandler for MailHandler {
    fn task_type(&self) -> &str {
        "mail"
    }

    async fn execute(&self, _: TaskContext, _: Value) -> Result<Value, TaskError> {
        Ok(Value::Null)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_default_spec_keeps_the_protection_of_a_handler_with_side_effects() {
    let dir = tempfile::tempdir().unwrap();
    let mut own = config(dir.path(), "own", &[]);
    own.handlers = vec![Arc::new(MailHandler)];
    let node = Node::start(own).await.unwrap();
    let handle = node.handle();
    let submit = async |task| handle.submit(vec![task], None).await.map(|accepted| accepted.tasks[0]);

    for (task_type, expected) in [("mail", true), ("on_another_device", true), ("echo", false)] {
        let id = submit(task(task_type, "{}")).await.unwrap();
        assert_eq!(handle.task(id).await.unwrap().spec.unwrap().side_effects, expected, "{task_type}");
    }

    // Two copies at once are accepted only if the submitter declares them harmless.
    for (side_effects, is_accepted) in [(true, false), (false, true)] {
        let mut copied = task("mail", "{}");
        (copied.spec.speculative, copied.spec.side_effects) = (true, side_effects);
        assert_eq!(submit(copied).await.is_ok(), is_accepted);
    }
    node.stop().await;
}
