//! Measures a cluster of three nodes on this machine, with real processes, real disks and the public API. Also measures
//! the lower bounds for comparison: one sync of this disk, and one round trip over the loopback interface.
//!
//! `cluster [--quick] [--tasks N] [--sequential N] [--dir DIR]`. The traffic figures include everything on the loopback
//! interface, so run it where nothing else uses that, or in a network namespace (`unshare -n`, then `ip link set lo
//! up`).

use super::cost::{ResourceCost, rss_max_mb, rss_mb};
use super::nodes::{BenchCluster, run_one};
use super::peers::{self, SystemSpeed};
use super::{BenchArgs, BenchResult, figure, ms, shell};
use hyper::Method;
use rc_node_client::client::ApiClient;
use serde_json::{Value, json};
use std::fs::File;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const NODES: usize = 3;
/// Tasks per request; the API's limit.
const CHUNK: usize = 1_000;
/// Bytes of one durable write when measuring the disk, about the size of one record of an echo task.
const WRITE_BYTES: usize = 300;

struct ClusterOptions {
    /// The number of tasks in the batch.
    tasks: usize,
    /// The number of tasks that run one after the other.
    sequential: usize,
    idle: Duration,
    dir: PathBuf,
}

pub(crate) fn run(args: BenchArgs) -> BenchResult<()> {
    let options = options(args)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(bench(&options))
}

fn options(mut args: BenchArgs) -> BenchResult<ClusterOptions> {
    let mut options =
        ClusterOptions { tasks: 10_000, sequential: 1_000, idle: Duration::from_secs(20), dir: std::env::temp_dir() };
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => {
                options.tasks = 2_000;
                options.sequential = 200;
                options.idle = Duration::from_secs(5);
            }
            "--tasks" => options.tasks = args.next().ok_or("--tasks N")?.parse()?,
            "--sequential" => options.sequential = args.next().ok_or("--sequential N")?.parse()?,
            "--dir" => options.dir = args.next().ok_or("--dir DIR")?.into(),
            other => return Err(format!("{other}: unknown; --quick, --tasks N, --sequential N, --dir DIR").into()),
        }
    }
    Ok(options)
}

async fn bench(options: &ClusterOptions) -> BenchResult<()> {
    let mut cluster = BenchCluster::new(&options.dir, "bench")?;
    cluster.flags = vec!["--allow=command".to_owned()];

    let started = Instant::now();
    let (mut first, ticket) = cluster.start_first().await?;
    for _ in 1..NODES {
        cluster.start_next(&ticket)?;
    }
    run_one(&mut first).await?;
    figure("first_result_ms", ms(started.elapsed()));
    cluster.wait_for_all(&mut first).await?;
    figure("three_nodes_ms", ms(started.elapsed()));

    let mut clients = Vec::new();
    for index in 0..NODES {
        clients.push(cluster.client(index).await?);
    }

    let tasks_per_s = measure_batch(&cluster, &mut first, &mut clients, options.tasks).await?;
    let p50_ms = measure_sequential(&cluster, &mut first, &mut clients, options.sequential).await?;
    shell::measure(&cluster, options.sequential / 10)?;
    measure_idle(&cluster, options.idle).await?;

    let mut fresh = BenchCluster::new(&options.dir, "bench-fresh")?;
    let (mut alone, _) = fresh.start_first().await?;
    run_one(&mut alone).await?;
    figure("rss_fresh_mb", rss_mb(fresh.pids()[0])?);

    peers::compare(options.tasks, options.sequential, &SystemSpeed { tasks_per_s, p50_ms })
}

/// Runs a batch after a warm-up, and prints its figures. Returns the tasks per second.
async fn measure_batch(
    cluster: &BenchCluster,
    submitter: &mut ApiClient,
    clients: &mut [ApiClient],
    tasks: usize,
) -> BenchResult<f64> {
    run_batch(submitter, CHUNK).await?;

    let before = cost(cluster, clients).await?;
    let took = run_batch(submitter, tasks).await?;
    let spent = cost(cluster, clients).await? - before;

    let tasks_per_s = tasks as f64 / took.as_secs_f64();
    figure("batch_tasks_per_s", tasks_per_s.round());
    print_cost_per_task("batch", spent, tasks);
    Ok(tasks_per_s)
}

/// Runs tasks one after the other, and prints their figures. Returns the median time in milliseconds.
async fn measure_sequential(
    cluster: &BenchCluster,
    submitter: &mut ApiClient,
    clients: &mut [ApiClient],
    tasks: usize,
) -> BenchResult<f64> {
    // The baseline is measured before and after the tasks; a large difference means that the machine was busy.
    let floor = MachineBaseline::measure(&cluster.dir)?;
    let mut times = Vec::new();
    let before = cost(cluster, clients).await?;
    for _ in 0..tasks {
        let begun = Instant::now();
        run_one(submitter).await?;
        times.push(begun.elapsed());
    }
    let spent = cost(cluster, clients).await? - before;
    let floor = floor.mean(MachineBaseline::measure(&cluster.dir)?);

    let Percentiles { p50_ms, p99_ms } = percentiles(&mut times);
    figure("sequential_p50_ms", p50_ms);
    figure("sequential_p99_ms", p99_ms);
    figure("floor_fsync_p50_ms", floor.fsync_ms);
    figure("floor_round_trip_p50_ms", floor.round_trip_ms);
    figure("sequential_p50_above_one_fsync_ms", p50_ms - floor.fsync_ms);
    // A result that is stored on two disks needs at least two syncs and one round trip.
    figure("sequential_p50_above_two_disks_ms", p50_ms - 2.0 * floor.fsync_ms - floor.round_trip_ms);
    print_cost_per_task("sequential", spent, tasks);
    Ok(p50_ms)
}

async fn measure_idle(cluster: &BenchCluster, time: Duration) -> BenchResult<()> {
    // Waits for follow-up traffic (gossip, digests) to end.
    tokio::time::sleep(Duration::from_secs(3)).await;

    let before = ResourceCost::of(&cluster.pids())?;
    tokio::time::sleep(time).await;
    let spent = ResourceCost::of(&cluster.pids())? - before;

    let share = spent.cpu_s / time.as_secs_f64() / NODES as f64;
    figure("idle_cpu_percent_of_a_core_per_node", share * 100.0);
    figure("rss_after_batch_mb_max", rss_max_mb(&cluster.pids())?);
    Ok(())
}

/// The current totals of all nodes.
async fn cost(cluster: &BenchCluster, clients: &mut [ApiClient]) -> BenchResult<ResourceCost> {
    let mut cost = ResourceCost::of(&cluster.pids())?;
    for client in clients {
        cost.add_reported(&client.get("/v1/cluster").await?);
    }
    Ok(cost)
}

/// Prints what one task cost all nodes together. The `air` figures count all network traffic, including headers.
fn print_cost_per_task(what: &str, spent: ResourceCost, tasks: usize) {
    let figures = [
        ("cpu_us", spent.cpu_s * 1e6),
        ("thread_wakes", spent.wakes),
        ("log_syncs", spent.syncs),
        ("disk_bytes", spent.disk_bytes),
        ("frames", spent.frames),
        ("frame_bytes", spent.frame_bytes),
        ("air_bytes", spent.wire_bytes),
        ("air_packets", spent.packets),
    ];
    for (name, value) in figures {
        figure(&format!("{what}_{name}_per_task"), value / tasks as f64);
    }
}

/// Submits a batch of `echo` tasks and waits for all results.
pub(crate) async fn run_batch(client: &mut ApiClient, tasks: usize) -> BenchResult<Duration> {
    let task = json!({"task_type": "echo", "payload": {"message": "hi"}});
    let begun = Instant::now();

    let mut ids: Vec<Value> = Vec::with_capacity(tasks);
    while ids.len() < tasks {
        let chunk = vec![task.clone(); CHUNK.min(tasks - ids.len())];
        let body = serde_json::to_vec(&chunk)?;
        let accepted: Vec<Value> = client.request(Method::POST, "/v1/tasks", Some(body)).await?.json()?;
        ids.extend(accepted.into_iter().map(|mut accepted| accepted["task_id"].take()));
    }

    let mut completed = 0;
    let body = serde_json::to_vec(&json!({ "ids": ids }))?;
    client
        .post_lines("/v1/wait", body, |line: &[u8]| {
            completed += usize::from(is_completed(line));
            // Asks for further lines.
            true
        })
        .await?;

    if completed == tasks { Ok(begun.elapsed()) } else { Err(format!("{completed} of {tasks} results").into()) }
}

/// Whether a line of `/v1/wait` reports a completed task.
fn is_completed(line: &[u8]) -> bool {
    let status = br#""status":"completed""#;
    line.windows(status.len()).any(|part| part == status)
}

/// Lower bounds for any program on this machine.
struct MachineBaseline {
    /// One write to the disk with a sync.
    fsync_ms: f64,
    /// One byte to another thread and back, over TCP on the loopback interface.
    round_trip_ms: f64,
}

impl MachineBaseline {
    fn measure(dir: &Path) -> BenchResult<Self> {
        Ok(Self { fsync_ms: fsync_p50_ms(dir)?, round_trip_ms: round_trip_p50_ms()? })
    }

    fn mean(self, other: Self) -> Self {
        Self {
            fsync_ms: f64::midpoint(self.fsync_ms, other.fsync_ms),
            round_trip_ms: f64::midpoint(self.round_trip_ms, other.round_trip_ms),
        }
    }
}

fn fsync_p50_ms(dir: &Path) -> BenchResult<f64> {
    let mut file = File::create(dir.join("fsync"))?;
    file.write_all(&vec![0; 1 << 20])?;
    file.sync_all()?;

    let mut times = Vec::new();
    for index in 0..300 {
        let begun = Instant::now();
        file.write_all_at(&[1; WRITE_BYTES], index * WRITE_BYTES as u64)?;
        file.sync_data()?;
        times.push(begun.elapsed());
    }
    Ok(percentiles(&mut times).p50_ms)
}

fn round_trip_p50_ms() -> BenchResult<f64> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut near = TcpStream::connect(listener.local_addr()?)?;
    let (mut far, _) = listener.accept()?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;

    let echo = std::thread::spawn(move || -> std::io::Result<()> {
        let mut byte = [0];
        while far.read(&mut byte)? == 1 {
            far.write_all(&byte)?;
        }
        Ok(())
    });

    let mut times = Vec::new();
    for _ in 0..1_000 {
        let begun = Instant::now();
        near.write_all(&[1])?;
        near.read_exact(&mut [0])?;
        times.push(begun.elapsed());
    }

    drop(near);
    echo.join().map_err(|_| "the other end broke")??;
    Ok(percentiles(&mut times).p50_ms)
}

/// The 50th and 99th percentile of some times.
pub(crate) struct Percentiles {
    pub(crate) p50_ms: f64,
    p99_ms: f64,
}

pub(crate) fn percentiles(times: &mut [Duration]) -> Percentiles {
    times.sort_unstable();
    let at = |percent: usize| ms(times[(times.len() - 1) * percent / 100]);
    Percentiles { p50_ms: at(50), p99_ms: at(99) }
}
