//! Typed handlers and the typed client: in an embedded node, and beside a stock `rc-node`.

use futures_util::{StreamExt, stream};
use rc_node::{
    App, CallError, Client, EmbedError, EmbeddedNode, ErrorClass, NodeConfig, Priority, Status, TaskContext, TaskError,
};
use rc_rig::device::Device;
use rc_rig::eventually::eventually;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tempfile::TempDir;

#[derive(Serialize, Deserialize)]
struct Division {
    dividend: u128,
    divisor: u128,
}

async fn divide(division: Division, _: TaskContext) -> Result<u128, TaskError> {
    Ok(division.dividend / division.divisor)
}

async fn succeed_at(attempt: u32, task: TaskContext) -> Result<u32, TaskError> {
    if task.attempt() < attempt { Err(TaskError::task("too early")) } else { Ok(task.attempt()) }
}

async fn stop_halfway((): (), task: TaskContext) -> Result<(), TaskError> {
    task.progress(50, "halfway");
    task.cancelled().await;
    Err(TaskError::stopped())
}

async fn double(text: String, _: TaskContext) -> Result<String, TaskError> {
    Ok(text.repeat(2))
}

pub(crate) fn config(dir: &Path) -> NodeConfig {
    let mut config = NodeConfig::new(dir, "attic");
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")];
    config.mdns = false;
    config.internet_probe.clear();
    config.speed_percent = Some(100);
    config.policy = None;
    rc_node_device::capabilities::use_test_sensors(rc_rig::settings::SENSORS);
    config
}

async fn start() -> (TempDir, EmbeddedNode, Client) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let app = App::new()
        .idempotent_task("divide", divide)
        .task("succeed_at", succeed_at)
        .task("stop_halfway", stop_halfway)
        .task("double", double);

    let node = app.start(config(dir.path())).await.expect("the node starts");
    let client = node.client();
    (dir, node, client)
}

/// Asks the HTTP API of the node in this directory.
async fn get(dir: &TempDir, path: &str) -> Value {
    let socket = rc_node_config::paths::socket(dir.path(), &std::env::var_os).expect("a place for the socket");
    rc_node_client::client::ApiClient::new(&socket).get(path).await.expect("the node answers")
}

pub(crate) fn failure<O: std::fmt::Debug>(result: Result<O, CallError>) -> [String; 2] {
    match result {
        Err(CallError::Failed { class, message, .. }) => [class, message],
        other => panic!("the task did not fail: {other:?}"),
    }
}

#[tokio::test]
async fn a_wrong_payload_or_a_panic_fails_one_task() {
    let (_dir, node, client) = start().await;

    let wrong = client.call::<_, u128>("divide", &json!({"dividend": 6})).await;
    assert_eq!(failure(wrong), ["invalid_payload", "`payload`: missing field `divisor`"]);
    let panic = client.call::<_, u128>("divide", &Division { dividend: 6, divisor: 0 }).await;
    assert_eq!(failure(panic), ["task_error", "the handler panicked: attempt to divide by zero"]);

    let third: u128 = client.call("divide", &Division { dividend: u64::MAX.into(), divisor: 3 }).await.unwrap();
    assert_eq!(third, u128::from(u64::MAX / 3));
    let as_text = client.call::<_, String>("divide", &Division { dividend: 6, divisor: 3 }).await;
    assert!(matches!(&as_text, Err(CallError::Output { why, .. }) if why.starts_with("must be text")), "{as_text:?}");

    // Payload and result are too long for a record, and travel as blobs.
    let long = "ü".repeat(1 << 20);
    assert!(client.call::<_, String>("double", &long).await.unwrap() == long.repeat(2));
    node.stop().await;
}

#[tokio::test]
async fn options_reach_the_task_and_pass_the_checks_of_the_api() {
    let (dir, node, client) = start().await;

    let patient = client.task("succeed_at").priority(Priority::High).name("patient").min_cpu_cores(1);
    let patient = patient.memory_bytes(1 << 20).only_devices(&["attic"]).timeout(Duration::from_secs(90));
    let task = patient.retries(1).retry_on(&[ErrorClass::TaskError]).submit(&2).await.unwrap();
    assert_eq!(task.wait::<u32>().await.unwrap(), 2);

    let shown = get(&dir, &format!("/v1/tasks/{}", task.id())).await;
    assert_eq!([&shown["priority"], &shown["extra"]["name"]], ["high", "patient"], "{shown:#}");
    assert_eq!(shown["retry"]["max_retries"], 1);
    let expected = json!({"min_cpu_cores": 1.0, "min_memory_gb": 1.0 / 1024.0, "only_devices": ["attic"], "timeout_seconds": 90.0});
    assert_eq!(shown["requirements"], expected);
    assert_eq!(failure(client.call::<_, u32>("succeed_at", &2).await), ["task_error", "too early"]);

    let refused = [
        (client.task("divide").retries(1_000), "max_retries"),
        (client.task("divide").require("min_cpu_corse", 1), "min_cpu_cores"),
        (client.task("divide").only_devices(&["cellar"]), "cellar"),
        (client.task("divdie"), r#"did you mean "divide"?"#),
    ];
    for (builder, named) in refused {
        let error = builder.submit(&()).await.unwrap_err();
        assert!(matches!(&error, CallError::Refused { message, .. } if message.contains(named)), "{error:?}");
    }

    let keyed = client.task("echo").idempotency_key("once");
    assert_eq!(keyed.submit("a").await.unwrap().id(), keyed.submit("a").await.unwrap().id());
    node.stop().await;
}

#[tokio::test]
async fn progress_is_reported_and_a_cancel_ends_the_wait() {
    let (_dir, node, client) = start().await;
    let task = client.task("stop_halfway").submit(&()).await.unwrap();

    let (report, mut reports) = tokio::sync::mpsc::unbounded_channel();
    let follower = client.attach(task.id());
    let waiting =
        tokio::spawn(async move { follower.wait_with_progress::<()>(|it| report.send(it.clone()).unwrap()).await });
    let progress = reports.recv().await.unwrap();
    assert_eq!((progress.percent, &*progress.text, &*progress.device), (50, "halfway", "attic"));
    assert_eq!(task.status().await.unwrap(), Status::Running);

    task.cancel().await.unwrap();
    assert!(matches!(waiting.await.unwrap(), Err(CallError::Cancelled { .. })));
    assert_eq!(reports.recv().await, None);
    node.stop().await;
}

#[tokio::test]
async fn many_inputs_give_their_results_in_order_and_are_taken_as_needed() {
    let (_dir, node, client) = start().await;

    // Only the node can tell that the third input is wrong.
    let durations = [json!(0), json!(0.2), json!("soon"), json!(0)];
    let slept = client.task("sleep").map::<_, Value>(durations.map(|duration| json!({"duration": duration})));
    let is_refused: Vec<_> = slept.map(|result| matches!(result, Err(CallError::Refused { .. }))).collect().await;
    assert_eq!(is_refused, [false, false, true, false]);

    // An input that has not arrived does not hold up the results before it.
    let mut results = client.task("echo").map_stream::<_, u32>(stream::iter([1, 2]).chain(stream::pending()));
    assert_eq!([results.next().await.unwrap().unwrap(), results.next().await.unwrap().unwrap()], [1, 2]);

    let taken = Arc::new(AtomicUsize::new(0));
    let endless = (0..).inspect(|_| _ = taken.fetch_add(1, Ordering::Relaxed));
    let echoed = client.task("echo").idempotency_key("count").map::<u32, u32>(endless);
    let echoed: Vec<_> = echoed.take(300).map(Result::unwrap).collect().await;
    assert_eq!(echoed, Vec::from_iter(0..300));
    assert!(taken.load(Ordering::Relaxed) < 1_500);
    node.stop().await;
}

#[tokio::test]
async fn without_a_suitable_device_nothing_stays_in_the_queue() {
    let (dir, node, client) = start().await;
    let unfit = client.task("echo").tags(&["camera"]);

    let (single, many) = tokio::join!(unfit.call::<_, u32>(&1), unfit.map::<u32, u32>(0..).collect::<Vec<_>>());
    assert!(matches!(&single, Err(CallError::NoDevice { why, .. }) if why.contains("camera")), "{single:?}");
    assert!(matches!(many[..], [Err(CallError::NoDevice { .. })]), "{many:?}");

    let are_cancelled = async || {
        let tasks = get(&dir, "/v1/tasks").await;
        let statuses = Vec::from_iter(tasks.as_array().unwrap().iter().map(|task| task["status"].clone()));
        if statuses == ["cancelled"; 2] { Ok(()) } else { Err(statuses) }
    };
    eventually("both tasks are cancelled, and there are no others", are_cancelled).await;
    node.stop().await;
}

#[tokio::test]
async fn a_start_that_cannot_work_says_why() {
    let (dir, node, _) = start().await;
    assert!(matches!(App::new().start(config(dir.path())).await, Err(EmbedError::InUse(_))));
    node.stop().await;
    assert!(matches!(Client::for_data_dir(dir.path()).await, Err(CallError::NoNode { .. })));

    let mut with_commands = config(dir.path());
    with_commands.allow.insert("command".to_owned());
    assert!(matches!(App::new().start(with_commands).await, Err(EmbedError::NoWorkerProgram)));

    let clash = App::new().task("echo", double).start(config(dir.path())).await.unwrap_err();
    assert!(clash.to_string().contains("the task type `echo` already exists"), "{clash}");
}

#[tokio::test]
async fn a_stock_node_is_invited_by_an_embedded_one_and_submits_its_types() {
    let (dir, node, _) = start().await;
    let base = tempfile::tempdir().unwrap();
    let mut embedded = Device::new(base.path(), "attic", &[]);
    embedded.dir = dir.path().to_owned();
    let mut stock = Device::new(base.path(), "cellar", &[]);
    stock.join(&embedded.ticket());
    stock.start();

    let client = Client::for_data_dir(&stock.dir).await.unwrap();
    let is_offered = async || {
        let peers = client.peers().await.unwrap();
        peers.iter().any(|peer| peer.name == "attic" && peer.task_types.contains(&"divide".to_owned()))
    };
    eventually("the stock node sees the type", is_offered).await;
    assert_eq!(embedded.json(&["peers"]).as_array().map(Vec::len), Some(2));

    let said = stock.say(&["submit", "divide", "-p", "dividend=84", "-p", "divisor=2", "--wait"]);
    assert_eq!(said.json(), 42);
    assert_eq!(client.call::<_, u128>("divide", &Division { dividend: 6, divisor: 3 }).await.unwrap(), 2);
    node.stop().await;
}
