//! Measures a cluster of three nodes under load. In the open loop, tasks arrive at a fixed rate. In the closed loop,
//! each client submits a task of 50 ms, waits for its result and submits the next.
//!
//! `load [--quick] [--clients N] [--dir DIR]`; `--clients` runs only the closed loop, with that many clients. The delay
//! is start − submission as recorded by the nodes, in whole milliseconds; the response time is measured by the client,
//! from before the submission until the result arrives.

use super::cost::{ResourceCost, rss_max_mb};
use super::nodes::{BenchCluster, RUN, run_task};
use super::{BenchArgs, BenchResult, figure};
use hyper::Method;
use rc_node_client::client::ApiClient;
use serde_json::json;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinHandle;

const NODES: usize = 3;
/// Rates of the open loop, tasks per second.
const RATES: [u64; 4] = [100, 500, 1_000, 2_000];
/// Numbers of clients in the closed loop.
const CLIENTS: [usize; 4] = [100, 1_000, 3_000, 5_000];
/// Slots of each node. Sleeping tasks cost nothing, so only the cluster itself limits the closed loop.
const SLOTS: &str = "1024";

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let mut seconds = 10;
    let mut only_clients = None;
    let mut dir = std::env::temp_dir();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => seconds = 3,
            "--clients" => only_clients = Some(args.next().ok_or("--clients N")?.parse()?),
            "--dir" => dir = args.next().ok_or("--dir DIR")?.into(),
            other => return Err(format!("{other}: unknown; --quick, --clients N, --dir DIR").into()),
        }
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(bench(Duration::from_secs(seconds), only_clients, dir))
}

async fn bench(time: Duration, only_clients: Option<usize>, dir: PathBuf) -> BenchResult<()> {
    let mut cluster = BenchCluster::new(&dir, "load")?;
    cluster.flags = vec!["--max-concurrent-tasks".to_owned(), SLOTS.to_owned()];
    let (mut first, ticket) = cluster.start_first().await?;
    for _ in 1..NODES {
        cluster.start_next(&ticket)?;
    }
    cluster.wait_for_all(&mut first).await?;
    let mut nodes = Vec::new();
    for index in 0..NODES {
        nodes.push(cluster.client(index).await?);
    }

    // The first loop is a warm-up.
    open_loop(&nodes, 100, Duration::from_secs(2)).await?;
    if only_clients.is_none() {
        for rate in RATES {
            open_loop(&nodes, rate, time).await?.print(rate);
        }
    }

    let mut peak: f64 = 0.0;
    for clients in only_clients.map_or(CLIENTS.to_vec(), |clients| vec![clients]) {
        let result = closed_loop(&cluster, &mut nodes, clients, time).await?;
        result.print(clients);
        peak = peak.max(result.rate);
        if clients == CLIENTS[CLIENTS.len() - 1] {
            figure("closed_loop_share_of_peak_at_most_clients_percent", result.rate / peak * 100.0);
        }
    }

    figure("rss_mb_max", rss_max_mb(&cluster.pids())?);
    Ok(())
}

/// The times of the tasks in an open loop.
struct OpenLoopResult {
    delays_ms: Vec<f64>,
    responses_ms: Vec<f64>,
    /// The time from the first submission to the last result.
    took: Duration,
}

impl OpenLoopResult {
    fn print(mut self, rate: u64) {
        for (name, values) in [("delay", &mut self.delays_ms), ("response", &mut self.responses_ms)] {
            values.sort_unstable_by(f64::total_cmp);
            let count = values.len().max(1);
            let percentile = |percent: usize| values.get((count - 1) * percent / 100).copied().unwrap_or_default();

            figure(&format!("open_loop_{rate}_{name}_mean_ms"), values.iter().sum::<f64>() / count as f64);
            figure(&format!("open_loop_{rate}_{name}_p50_ms"), percentile(50));
            figure(&format!("open_loop_{rate}_{name}_p99_ms"), percentile(99));
        }
        figure(&format!("open_loop_{rate}_completed_per_s"), self.responses_ms.len() as f64 / self.took.as_secs_f64());
    }
}

/// Submits `echo` tasks at a fixed rate, each over an idle connection or else a new one.
async fn open_loop(nodes: &[ApiClient], rate: u64, time: Duration) -> BenchResult<OpenLoopResult> {
    let task: Arc<[u8]> = serde_json::to_vec(&json!({"task_type": "echo", "payload": {"message": "hi"}}))?.into();
    let free: Arc<Mutex<Vec<ApiClient>>> = Arc::default();
    let (ended, mut ends) = mpsc::unbounded_channel();

    let tasks = time.as_millis() as u64 * rate / 1_000;
    let begun = tokio::time::Instant::now();
    for number in 0..tasks {
        tokio::time::sleep_until(begun + Duration::from_micros(number * 1_000_000 / rate)).await;
        let task = Arc::clone(&task);
        let free = Arc::clone(&free);
        let ended = ended.clone();
        let idle = free.lock().await.pop();
        let mut client = idle.unwrap_or_else(|| nodes[number as usize % nodes.len()].another());
        tokio::spawn(async move {
            let begun = Instant::now();
            let result = run_task(&mut client, &task).await.map_err(|error| error.to_string());
            let took = begun.elapsed();
            free.lock().await.push(client);
            // An error means that the receiver has stopped counting.
            let _ = ended.send((result, took));
        });
    }
    drop(ended);

    let mut responses_ms = Vec::new();
    let mut delays_ms = Vec::new();
    while let Some((result, took)) = ends.recv().await {
        let result = result?;
        responses_ms.push(took.as_secs_f64() * 1e3);
        let at = |name: &str| result[name].as_str().and_then(|text| text.parse::<jiff::Timestamp>().ok());
        if let (Some(submitted), Some(started)) = (at("submitted_at"), at("started_at")) {
            delays_ms.push((started.as_millisecond() - submitted.as_millisecond()).max(0) as f64);
        }
    }
    Ok(OpenLoopResult { delays_ms, responses_ms, took: begun.elapsed() })
}

/// The result of a closed loop, measured once every client was working.
struct ClosedLoopResult {
    /// Tasks completed per second.
    rate: f64,
    /// The cost of the nodes.
    cost: ResourceCost,
    /// CPU seconds of this program, which runs all clients.
    own_cpu_s: f64,
    /// Number of completed tasks.
    tasks: f64,
    /// Number of attempts after each task's first.
    extra_attempts: f64,
}

impl ClosedLoopResult {
    fn print(&self, clients: usize) {
        let report = |name: &str, value| figure(&format!("closed_loop_{clients}_clients_{name}"), value);
        report("per_s", self.rate);
        report("cpu_us_per_task", self.cost.cpu_s * 1e6 / self.tasks);
        report("own_cpu_us_per_task", self.own_cpu_s * 1e6 / self.tasks);
        report("thread_wakes_per_task", self.cost.wakes / self.tasks);
        report("log_syncs_per_task", self.cost.syncs / self.tasks);
        report("frames_per_task", self.cost.frames / self.tasks);
        report("more_attempts_per_task", self.extra_attempts / self.tasks);
    }
}

/// Counters that the clients share.
#[derive(Default)]
struct ClientCounters {
    /// Number of clients that have had a result.
    working_clients: AtomicU64,
    completed: AtomicU64,
    extra_attempts: AtomicU64,
    should_stop: AtomicBool,
}

/// Runs a number of clients with one task each at a time. Measuring starts when all are connected and each has had a
/// result.
async fn closed_loop(
    cluster: &BenchCluster,
    nodes: &mut [ApiClient],
    clients: usize,
    time: Duration,
) -> BenchResult<ClosedLoopResult> {
    let task: Arc<[u8]> = serde_json::to_vec(&json!({"task_type": "sleep", "payload": {"duration": 0.05}}))?.into();
    let mut connected = Vec::with_capacity(clients);
    for number in 0..clients {
        let mut client = nodes[number % nodes.len()].another();
        client.connect().await?;
        connected.push(client);
    }

    let counters: Arc<ClientCounters> = Arc::default();
    let mut handles = Vec::with_capacity(clients);
    for client in connected {
        handles.push(tokio::spawn(run_client(client, Arc::clone(&task), Arc::clone(&counters))));
    }
    // A client ends this early only if it has failed. Its error is returned below.
    while counters.working_clients.load(Relaxed) < clients as u64 && !handles.iter().any(JoinHandle::is_finished) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    let own_pid = [std::process::id()];
    let read = |counter: &AtomicU64| counter.load(Relaxed) as f64;
    let reported_before = ResourceCost::reported_by(nodes).await?;
    let begun = Instant::now();
    let nodes_before = ResourceCost::of(&cluster.pids())?;
    let own_before = ResourceCost::of(&own_pid)?;
    let completed_before = read(&counters.completed);
    let extra_attempts_before = read(&counters.extra_attempts);

    tokio::time::sleep(time).await;

    let took = begun.elapsed().as_secs_f64();
    let tasks = read(&counters.completed) - completed_before;
    let extra_attempts = read(&counters.extra_attempts) - extra_attempts_before;
    let own_cpu_s = (ResourceCost::of(&own_pid)? - own_before).cpu_s;
    let spent = ResourceCost::of(&cluster.pids())? - nodes_before;
    let reported = ResourceCost::reported_by(nodes).await? - reported_before;
    let cost = ResourceCost { cpu_s: spent.cpu_s, wakes: spent.wakes, ..reported };

    counters.should_stop.store(true, Relaxed);
    for handle in handles {
        handle.await??;
    }
    Ok(ClosedLoopResult { rate: tasks / took, cost, own_cpu_s, tasks, extra_attempts })
}

/// Runs one task after the other until the loop is stopped. The error is text, because [`BenchResult`] is not `Send`.
async fn run_client(mut client: ApiClient, task: Arc<[u8]>, counters: Arc<ClientCounters>) -> Result<(), String> {
    let mut is_first = true;
    while !counters.should_stop.load(Relaxed) {
        let attempts = run_counting_attempts(&mut client, &task).await.map_err(|error| error.to_string())?;
        counters.completed.fetch_add(1, Relaxed);
        counters.extra_attempts.fetch_add(attempts - 1, Relaxed);
        if is_first {
            counters.working_clients.fetch_add(1, Relaxed);
            is_first = false;
        }
    }
    Ok(())
}

/// Submits one task, waits for its result and returns its number of attempts. Parses as little as possible, because the
/// clients share the CPU with the nodes.
async fn run_counting_attempts(client: &mut ApiClient, task: &[u8]) -> BenchResult<u64> {
    let result = client.request(Method::POST, RUN, Some(task.to_vec())).await?;
    let attempts = text_of(&result.body, r#""attempt":"#, ',').and_then(|text| text.parse().ok());
    match (text_of(&result.body, r#""status":""#, '"'), attempts) {
        (Some("completed"), Some(attempts)) => Ok(attempts),
        _ => Err(format!("not completed: {}", String::from_utf8_lossy(&result.body)).into()),
    }
}

/// The text between the first occurrence of `name` and the next `end`.
fn text_of<'a>(json: &'a [u8], name: &str, end: char) -> Option<&'a str> {
    let (_, rest) = std::str::from_utf8(json).ok()?.split_once(name)?;
    rest.split_once(end).map(|(text, _)| text)
}
