//! Handlers of an `App` that behave like real code: they return ordinary errors, need subtasks and blobs, and block.

use crate::typed::{config, failure};
use futures_util::{StreamExt, TryStreamExt};
use rc_node::{App, BlobHash, CallError, Client, EmbeddedNode, ErrorClass, Status, TaskContext, TaskError};
use rc_rig::eventually::eventually;
use serde_json::json;
use std::error::Error;
use std::num::ParseIntError;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

async fn start_with_one_slot(app: App, dir: &Path) -> EmbeddedNode {
    let mut config = config(dir);
    config.max_concurrent_tasks = 1;
    app.start(config).await.expect("the node starts")
}

fn parse(text: String) -> Result<u32, ParseIntError> {
    text.parse()
}

#[tokio::test]
async fn any_function_with_any_error_is_a_handler() {
    fn attempt((): (), task: TaskContext) -> Result<u32, String> {
        // A plain function may wait for async code.
        Ok(tokio::runtime::Handle::current().block_on(async { task.attempt() }))
    }
    async fn boxed(text: String) -> Result<u32, Box<dyn Error>> {
        Err(TaskError::new(ErrorClass::PermissionDenied, text).into())
    }
    async fn read(path: String, _: TaskContext) -> Result<u32, TaskError> {
        Ok(std::fs::read_to_string(path)?.trim().parse::<u32>()?)
    }

    let dir = tempfile::tempdir().unwrap();
    let app = App::new().function("parse", parse).idempotent_function("attempt", attempt).function("boxed", boxed);
    let app = app.function("read", read).function("half", |n: u32| Ok::<_, TaskError>(2 / n));
    let node = start_with_one_slot(app, dir.path()).await;
    let client = node.client();
    let call = async |task_type, input| client.call::<_, u32>(task_type, &input).await;

    assert_eq!(call("parse", json!("12")).await.unwrap(), 12);
    assert_eq!(call("attempt", json!({})).await.unwrap(), 1);
    assert_eq!(failure(call("parse", json!("x")).await), ["task_error", "invalid digit found in string"]);
    assert_eq!(failure(call("boxed", json!("no")).await), ["permission_denied", "no"]);
    assert!(failure(call("read", json!(dir.path().join("absent"))).await)[1].contains("os error 2"));
    assert_eq!(failure(call("half", json!(0)).await)[1], "the handler panicked: attempt to divide by zero");
    node.stop().await;
}

#[tokio::test]
async fn parents_that_wait_leave_the_only_slot_to_their_subtasks() {
    async fn sum(texts: Vec<String>, task: TaskContext) -> Result<u32, TaskError> {
        let numbers: Vec<u32> = Client::for_task(&task)?.task("parse").map::<_, u32>(texts).try_collect().await?;
        Ok(numbers.iter().sum())
    }

    let dir = tempfile::tempdir().unwrap();
    let data_dir = dir.path().to_owned();
    // This client knows nothing of the parent, and waits in a spawned task.
    let album = move |texts: Vec<String>, _| {
        let data_dir = data_dir.clone();
        async move {
            let call = async move { Client::for_data_dir(data_dir).await?.call::<_, u32>("sum", &texts).await };
            Ok(tokio::spawn(call).await??)
        }
    };
    let app = App::new().function("parse", parse).function("sum", sum).task("album", album);
    let node = start_with_one_slot(app, dir.path()).await;

    let sums = node.client().task("album").map::<_, u32>([["1", "2"], ["3", "4"], ["5", "x"]]);
    let mut sums: Vec<_> = sums.collect().await;
    let [class, message] = failure(sums.pop().unwrap());
    assert!(class == "task_error" && message.ends_with("invalid digit found in string"), "{message}");
    assert_eq!(Vec::from_iter(sums.into_iter().flatten()), [3, 7]);
    node.stop().await;
}

#[tokio::test]
async fn a_cancelled_parent_cancels_the_subtask_that_it_waits_for() {
    async fn parent((): (), task: TaskContext) -> Result<(), CallError> {
        Client::for_task(&task)?.call("child", &()).await
    }
    let (started, mut children) = mpsc::unbounded_channel();
    let child = move |(): (), task: TaskContext| {
        started.send(task.task().to_owned()).unwrap();
        async move {
            task.cancelled().await;
            Err::<(), _>(TaskError::stopped())
        }
    };

    let dir = tempfile::tempdir().unwrap();
    let node = start_with_one_slot(App::new().function("parent", parent).task("child", child), dir.path()).await;
    let parent = node.client().task("parent").submit(&()).await.unwrap();
    let child = node.client().attach(&children.recv().await.unwrap());

    parent.cancel().await.unwrap();
    eventually("the subtask is cancelled", async || child.status().await.unwrap() == Status::Cancelled).await;
    node.stop().await;
}

#[tokio::test]
async fn blobs_travel_from_a_client_to_a_handler_and_back() {
    async fn shout(text: BlobHash, task: TaskContext) -> Result<BlobHash, TaskError> {
        let text = std::fs::read(task.blob(text).await?)?;
        Ok(task.put_blob(&text.to_ascii_uppercase()[..]).await?.hash)
    }

    let dir = tempfile::tempdir().unwrap();
    let node = start_with_one_slot(App::new().function("shout", shout), dir.path()).await;
    let client = node.client();

    let text = client.put_blob("abc".repeat(1 << 20)).await.unwrap();
    let shouted = client.task("shout").blobs(&[text]).call(&text).await.unwrap();
    assert!(client.blob(shouted).await.unwrap() == "ABC".repeat(1 << 20).as_bytes());

    let file = dir.path().join("text");
    assert!(matches!(client.put_file(&file).await, Err(CallError::Io(_))));
    std::fs::write(&file, "abc".repeat(1 << 20)).unwrap();
    assert_eq!(client.put_file(&file).await.unwrap(), text);
    assert!(matches!(client.blob(BlobHash([0; 32])).await, Err(CallError::Refused { .. })));
    node.stop().await;
}

#[tokio::test]
async fn a_cancelled_handler_keeps_its_slot_until_it_returns() {
    let release = Arc::new(CancellationToken::new());
    let (started, mut starts) = mpsc::unbounded_channel();
    let released = Arc::clone(&release);
    let stubborn = move |(): ()| {
        started.send(()).unwrap();
        tokio::runtime::Handle::current().block_on(released.cancelled());
        Ok::<_, TaskError>(())
    };

    let dir = tempfile::tempdir().unwrap();
    let node = start_with_one_slot(App::new().function("stubborn", stubborn), dir.path()).await;
    let first = node.client().task("stubborn").submit(&()).await.unwrap();
    starts.recv().await.unwrap();
    let second = node.client().task("stubborn").submit(&()).await.unwrap();

    first.cancel().await.unwrap();
    assert!(matches!(first.wait::<()>().await, Err(CallError::Cancelled { .. })));
    assert!(tokio::time::timeout(Duration::from_millis(300), starts.recv()).await.is_err());

    release.cancel();
    second.wait::<()>().await.unwrap();
    node.stop().await;
}
