//! Submits a batch, stores a flow as a template and runs it, in an embedded node: what `batch submit`, `template add`
//! and `template run` do, from Rust.
//!
//! `cargo run --example flow -- 5`

use rc_node::api::model::{
    BatchHead, TEMPLATE_KEPT_AS, batch_tasks, flow_tasks, new_batch_id, parse_batch, parse_flow, parse_tasks,
};
use rc_node::clock;
use rc_node::driver::NodeHandle;
use rc_node::node::{Node, NodeConfig};
use rc_scheduler::{BatchId, DeviceId, NewTask, Status};
use serde_json::{Value, json};
use std::error::Error;
use std::process::ExitCode;

type ExampleResult<T> = std::result::Result<T, Box<dyn Error>>;

/// Lets the node choose how many devices must have stored a task before `submit` returns.
const DEFAULT_DISKS: Option<usize> = None;

fn main() -> ExitCode {
    let n = std::env::args().nth(1).and_then(|text| text.parse().ok()).unwrap_or(5);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    match runtime.map_err(Into::into).and_then(|runtime| runtime.block_on(run(n))) {
        Ok([batch, flow]) => {
            println!("{batch}\n{flow}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns a summary of the batch, and the result of the flow's last task.
pub(crate) async fn run(n: usize) -> ExampleResult<[Value; 2]> {
    let dir = std::env::temp_dir().join(format!("rc-flow-{}", std::process::id()));
    let mut config = NodeConfig::new(&dir, "flow");
    config.mdns = false;
    // Ignores this machine's battery and temperature.
    config.policy = None;
    // These task types would start this program again, as a worker process.
    config.allow.retain(|task_type| !["python_eval", "wasm"].contains(&task_type.as_str()));
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse()?];

    let node = Node::start(config).await?;
    let results = [run_batch(&node.handle(), n).await?, run_flow(&node.handle(), n).await?];

    node.stop().await;
    std::fs::remove_dir_all(dir)?;
    Ok(results)
}

/// Resolves the name of a device in a task's requirements. The tasks of this example name no device.
fn resolve_device(name: &str) -> std::result::Result<DeviceId, String> {
    Err(format!("no device is called {name}"))
}

/// Submits tasks as one batch and waits for all results.
async fn submit_and_wait(handle: &NodeHandle, tasks: Vec<NewTask>, batch: BatchId) -> ExampleResult<Vec<Value>> {
    let accepted = handle.submit(tasks, DEFAULT_DISKS).await?;
    let mut ends = handle.wait_many(accepted.tasks.clone()).await?;

    let mut results = vec![Value::Null; accepted.tasks.len()];
    for _ in 0..results.len() {
        let (task, report) = ends.recv().await.ok_or("the node has stopped")?;
        let index = accepted.tasks.iter().position(|known| *known == task).ok_or("nobody asked for it")?;
        let outcome = report?.outcome.ok_or_else(|| format!("task {index} of {batch} did not run"))?;
        results[index] = serde_json::from_slice::<Value>(&outcome.body)?["result"].take();
    }
    Ok(results)
}

async fn run_batch(handle: &NodeHandle, n: usize) -> ExampleResult<Value> {
    let tasks: Vec<_> = (0..n).map(|n| json!({"task_type": "echo", "payload": {"n": n}})).collect();
    let request = parse_batch(json!({"name": "numbers", "tasks": tasks}).to_string().as_bytes())?;
    let batch = new_batch_id(None, clock::now().wall_ms);
    let is_flow = false;
    let head = BatchHead::new(request.name, request.description, is_flow)?;
    submit_and_wait(handle, batch_tasks(batch, head, request.tasks, &resolve_device)?, batch).await?;

    // Any device can report the state of a batch. This also asks for the ids of the failed tasks, which `handle.reopen`
    // could retry.
    let (found, _silent_devices) = handle.batch(batch, vec![Status::Failed]).await?;
    let completed = found.statuses.iter().filter(|status| **status == Some(Status::Completed)).count();
    Ok(json!({"batch": batch.to_string(), "completed": completed, "of": found.statuses.len()}))
}

async fn run_flow(handle: &NodeHandle, n: usize) -> ExampleResult<Value> {
    let template = json!({
        "variables": {"n": 1},
        "tasks": {
            "first": {"task_type": "echo", "payload": {"n": "{{n}}"}},
            "again": {"task_type": "echo", "payload": {"was": "{{tasks.first.result.n}}", "item": "{{item}}"}, "each": ["x", "y"]},
            "last": {"task_type": "echo", "payload": ["{{tasks.again-0.result}}", "{{tasks.again-1.result.item}}"]},
        },
    });

    // The cluster stores the template like a task, under its name, until it is cancelled.
    let request = json!({"task_type": TEMPLATE_KEPT_AS, "name": "pair", "payload": template});
    let rc_node::api::model::TaskRequests::One(request) = parse_tasks(request.to_string().as_bytes())? else {
        return Err("one was asked for".into());
    };
    handle.submit(vec![request.into_task(&resolve_device)?], DEFAULT_DISKS).await?;

    // Finds the template again and runs it. Any other device of the cluster could do the same.
    let (templates, _silent_devices) = handle.open_of(TEMPLATE_KEPT_AS.to_owned()).await?;
    let template = handle.task(templates.first().ok_or("there is no template")?.id).await?;
    let mut flow: Value = serde_json::from_slice(&template.payload)?;
    flow["set"] = json!({ "n": n });
    let plan = parse_flow(flow.to_string().as_bytes())?;

    let batch = new_batch_id(None, clock::now().wall_ms);
    let is_flow = true;
    let head = BatchHead::new(Some("pair".to_owned()), None, is_flow)?;
    let requests = flow_tasks(&plan).map_err(|error| error.to_string())?;
    let mut results = submit_and_wait(handle, batch_tasks(batch, head, requests, &resolve_device)?, batch).await?;
    Ok(results.pop().unwrap_or_default())
}
