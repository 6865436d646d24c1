//! Measures a cluster of three nodes under load. In the open loop, tasks arrive at a fixed rate. In the closed loop,
//! each client submits a task of 50 ms, waits for its result and submits the next.
//!
//! `load [--quick] [--clients N] [--dir DIR]`; `--clients` runs only the closed loop, with that many clients. The delay
//! is start − submission as recorded by the nodes, in whole milliseconds; the response time is measured by the client,
//! from before the submission until the result arrives.

use super::cost::{ResourceCost, rss_mb};
use super::nodes::{BenchCluster, RUN, run_task};
use super::{BenchArgs, BenchResult, figure};
use hyper::Method;
use rc_node::client::ApiClient;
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
    let (mut seconds, mut only, mut dir) = (10, None, std::env::temp_dir());
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => seconds = 3,
            "--clients" => only = Some(args.next().ok_or("--clients N")?.parse()?),
            "--dir" => dir = args.next().ok_or("--dir DIR")?.into(),
            other => return Err(format!("{other}: unknown; --quick, --clients N, --dir DIR").into()),
        }
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(bench(Duration::from_secs(seconds), only, dir))
}

async fn bench(time: Duration, only: Option<usize>, dir: PathBuf) -> BenchResult<()> {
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
    open_loop(&nodes, 100, Duration::from_secs(2), false).await?;
    for rate in RATES.into_iter().filter(|_| only.is_none()) {
        open_loop(&nodes, rate, time, true).await?;
    }
    let mut peak: f64 = 0.0;
    for clients in only.map_or(CLIENTS.to_vec(), |only| vec![only]) {
        let LoadResult { rate, cost, own_cpu_s, tasks, again } =
            closed_loop(&cluster, &mut nodes, clients, time).await?;
        let told = |name: &str, value| figure(&format!("closed_loop_{clients}_clients_{name}"), value);
        told("per_s", rate);
        told("cpu_us_per_task", cost.cpu_s * 1e6 / tasks);
        told("own_cpu_us_per_task", own_cpu_s * 1e6 / tasks);
        told("thread_wakes_per_task", cost.wakes / tasks);
        told("log_syncs_per_task", cost.syncs / tasks);
        told("frames_per_task", cost.frames / tasks);
        told("more_attempts_per_task", again / tasks);
        peak = peak.max(rate);
        if clients == CLIENTS[CLIENTS.len() - 1] {
            figure("closed_loop_share_of_peak_at_most_clients_percent", rate / peak * 100.0);
        }
    }
    let rss: Vec<f64> = cluster.pids().into_iter().map(rss_mb).collect::<BenchResult<_>>()?;
    figure("rss_mb_max", rss.into_iter().fold(0.0, f64::max));
    Ok(())
}

/// The total cost that the nodes have reported so far.
async fn told(nodes: &mut [ApiClient]) -> BenchResult<ResourceCost> {
    let mut cost = ResourceCost::default();
    for node in nodes {
        cost.add_told(&node.get("/v1/cluster").await?);
    }
    Ok(cost)
}

/// Submits `echo` tasks at a fixed rate, each over an idle connection or else a new one.
async fn open_loop(nodes: &[ApiClient], rate: u64, time: Duration, told: bool) -> BenchResult<()> {
    let task: Arc<[u8]> = serde_json::to_vec(&json!({"task_type": "echo", "payload": {"message": "hi"}}))?.into();
    let free: Arc<Mutex<Vec<ApiClient>>> = Arc::default();
    let (ended, mut ends) = mpsc::unbounded_channel();
    let tasks = time.as_millis() as u64 * rate / 1_000;
    let begun = tokio::time::Instant::now();
    for number in 0..tasks {
        tokio::time::sleep_until(begun + Duration::from_micros(number * 1_000_000 / rate)).await;
        let (task, free, ended) = (Arc::clone(&task), Arc::clone(&free), ended.clone());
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
    let (mut responses, mut delays) = (Vec::new(), Vec::new());
    while let Some((result, took)) = ends.recv().await {
        let result = result?;
        responses.push(took.as_secs_f64() * 1e3);
        let at = |name: &str| result[name].as_str().and_then(|text| text.parse::<jiff::Timestamp>().ok());
        if let (Some(submitted), Some(started)) = (at("submitted_at"), at("started_at")) {
            delays.push((started.as_millisecond() - submitted.as_millisecond()).max(0) as f64);
        }
    }
    if told {
        for (name, values) in [("delay", &mut delays), ("response", &mut responses)] {
            values.sort_unstable_by(f64::total_cmp);
            let mean = values.iter().sum::<f64>() / values.len().max(1) as f64;
            let at =
                |percent: usize| values.get((values.len().max(1) - 1) * percent / 100).copied().unwrap_or_default();
            figure(&format!("open_loop_{rate}_{name}_mean_ms"), mean);
            figure(&format!("open_loop_{rate}_{name}_p50_ms"), at(50));
            figure(&format!("open_loop_{rate}_{name}_p99_ms"), at(99));
        }
        let took = begun.elapsed().as_secs_f64();
        figure(&format!("open_loop_{rate}_completed_per_s"), responses.len() as f64 / took);
    }
    Ok(())
}

/// The result of a closed loop, measured once every client was working.
struct LoadResult {
    /// Tasks completed per second.
    rate: f64,
    /// The cost of the nodes.
    cost: ResourceCost,
    /// CPU seconds of this program, which runs all clients.
    own_cpu_s: f64,
    /// Number of completed tasks.
    tasks: f64,
    /// Number of attempts after each task's first.
    again: f64,
}

/// Counters that the clients share.
#[derive(Default)]
struct ClientCounters {
    /// Number of clients that have had a result.
    begun: AtomicU64,
    done: AtomicU64,
    again: AtomicU64,
    enough: AtomicBool,
}

/// Runs a number of clients with one task each at a time. Measuring starts when all are connected and each has had a
/// result.
async fn closed_loop(
    cluster: &BenchCluster,
    nodes: &mut [ApiClient],
    clients: usize,
    time: Duration,
) -> BenchResult<LoadResult> {
    let task: Arc<[u8]> = serde_json::to_vec(&json!({"task_type": "sleep", "payload": {"duration": 0.05}}))?.into();
    let mut connected = Vec::with_capacity(clients);
    for number in 0..clients {
        let mut client = nodes[number % nodes.len()].another();
        client.connect().await?;
        connected.push(client);
    }
    let counts: Arc<ClientCounters> = Arc::default();
    let mut all = Vec::with_capacity(clients);
    for mut client in connected {
        let (task, counts) = (Arc::clone(&task), Arc::clone(&counts));
        all.push(tokio::spawn(async move {
            let mut is_first = true;
            while !counts.enough.load(Relaxed) {
                let attempts = run_again(&mut client, &task).await.map_err(|error| error.to_string())?;
                counts.done.fetch_add(1, Relaxed);
                counts.again.fetch_add(attempts - 1, Relaxed);
                counts.begun.fetch_add(u64::from(std::mem::take(&mut is_first)), Relaxed);
            }
            Ok::<(), String>(())
        }));
    }
    while counts.begun.load(Relaxed) < clients as u64 && !all.iter().any(JoinHandle::is_finished) {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let here = [std::process::id()];
    let counted = |of: &AtomicU64| of.load(Relaxed) as f64;
    let told = told(nodes).await?;
    let (begun, before, own) = (Instant::now(), ResourceCost::of(&cluster.pids())?, ResourceCost::of(&here)?);
    let (done, again) = (counted(&counts.done), counted(&counts.again));
    tokio::time::sleep(time).await;
    let (took, tasks) = (begun.elapsed().as_secs_f64(), counted(&counts.done) - done);
    let again = counted(&counts.again) - again;
    let own_cpu_s = (ResourceCost::of(&here)? - own).cpu_s;
    let spent = ResourceCost::of(&cluster.pids())? - before;
    let told = self::told(nodes).await? - told;
    let cost = ResourceCost { cpu_s: spent.cpu_s, wakes: spent.wakes, ..told };
    counts.enough.store(true, Relaxed);
    for client in all {
        client.await??;
    }
    Ok(LoadResult { rate: tasks / took, cost, own_cpu_s, tasks, again })
}

/// Submits one task, waits for its result and returns its number of attempts. Parses as little as possible, because the
/// clients share the CPU with the nodes.
async fn run_again(client: &mut ApiClient, task: &[u8]) -> BenchResult<u64> {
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
