//! Measures a cluster of three nodes on this machine, with real processes, real disks and the public API. Also measures
//! the lower bounds for comparison: one sync of this disk, and one round trip over the loopback interface.
//!
//! `cluster [--quick] [--tasks N] [--sequential N] [--dir DIR]`. The traffic figures include everything on the loopback
//! interface, so run it where nothing else uses that, or in a network namespace (`unshare -n`, then `ip link set lo
//! up`).

use super::cost::{ResourceCost, rss_mb};
use super::nodes::{BenchCluster, run_one};
use super::{BenchArgs, BenchResult, figure, ms, peers, shell};
use hyper::Method;
use rc_node::client::ApiClient;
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
    tasks: usize,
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
                (options.tasks, options.sequential, options.idle) = (2_000, 200, Duration::from_secs(5));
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

    run_batch(&mut first, CHUNK).await?;
    let before = cost(&cluster, &mut clients).await?;
    let took = run_batch(&mut first, options.tasks).await?;
    let spent = cost(&cluster, &mut clients).await? - before;
    let tasks_per_s = options.tasks as f64 / took.as_secs_f64();
    figure("batch_tasks_per_s", tasks_per_s.round());
    per_task("batch", spent, options.tasks);

    // Measured before and after the tasks; a large difference means that the machine was busy.
    let floor = MachineBaseline::measure(&cluster.dir)?;
    let mut times = Vec::new();
    let before = cost(&cluster, &mut clients).await?;
    for _ in 0..options.sequential {
        let begun = Instant::now();
        run_one(&mut first).await?;
        times.push(begun.elapsed());
    }
    let spent = cost(&cluster, &mut clients).await? - before;
    let floor = floor.with(MachineBaseline::measure(&cluster.dir)?);
    let (p50, p99) = percentiles(&mut times);
    figure("sequential_p50_ms", p50);
    figure("sequential_p99_ms", p99);
    figure("floor_fsync_p50_ms", floor.fsync_ms);
    figure("floor_round_trip_p50_ms", floor.round_trip_ms);
    figure("sequential_p50_above_one_fsync_ms", p50 - floor.fsync_ms);
    // A result that is stored on two disks needs at least two syncs and one round trip.
    figure("sequential_p50_above_two_disks_ms", p50 - 2.0 * floor.fsync_ms - floor.round_trip_ms);
    per_task("sequential", spent, options.sequential);

    shell::measure(&cluster, options.sequential / 10)?;

    // Waits for follow-up traffic (gossip, digests) to end.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let before = ResourceCost::of(&cluster.pids())?;
    tokio::time::sleep(options.idle).await;
    let spent = ResourceCost::of(&cluster.pids())? - before;
    let share = spent.cpu_s / options.idle.as_secs_f64() / NODES as f64;
    figure("idle_cpu_percent_of_a_core_per_node", share * 100.0);
    let rss: Vec<f64> = cluster.pids().into_iter().map(rss_mb).collect::<BenchResult<_>>()?;
    figure("rss_after_batch_mb_max", rss.into_iter().fold(0.0, f64::max));

    let mut fresh = BenchCluster::new(&options.dir, "bench-fresh")?;
    let (mut alone, _) = fresh.start_first().await?;
    run_one(&mut alone).await?;
    figure("rss_fresh_mb", rss_mb(fresh.pids()[0])?);
    peers::compare((options.tasks, tasks_per_s), (options.sequential, p50))
}

/// The current totals of all nodes.
async fn cost(cluster: &BenchCluster, clients: &mut [ApiClient]) -> BenchResult<ResourceCost> {
    let mut cost = ResourceCost::of(&cluster.pids())?;
    for client in clients {
        cost.add_told(&client.get("/v1/cluster").await?);
    }
    Ok(cost)
}

/// Prints what one task cost all nodes together.
fn per_task(what: &str, spent: ResourceCost, tasks: usize) {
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
    let mut held = 0;
    let body = serde_json::to_vec(&json!({ "ids": ids }))?;
    let word = br#""status":"completed""#;
    let completed = |line: &[u8]| line.windows(word.len()).any(|part| part == word);
    let count = |line: &[u8]| {
        held += usize::from(completed(line));
        true
    };
    client.post_lines("/v1/wait", body, count).await?;
    if held == tasks { Ok(begun.elapsed()) } else { Err(format!("{held} of {tasks} results").into()) }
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

    fn with(self, other: Self) -> Self {
        let mean = |a: f64, b: f64| f64::midpoint(a, b);
        Self {
            fsync_ms: mean(self.fsync_ms, other.fsync_ms),
            round_trip_ms: mean(self.round_trip_ms, other.round_trip_ms),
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
    Ok(percentiles(&mut times).0)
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
    Ok(percentiles(&mut times).0)
}

/// The 50th and 99th percentile, in milliseconds.
pub(crate) fn percentiles(times: &mut [Duration]) -> (f64, f64) {
    times.sort_unstable();
    let at = |percent: usize| ms(times[(times.len() - 1) * percent / 100]);
    (at(50), at(99))
}
