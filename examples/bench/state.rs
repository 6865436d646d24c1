//! Measures how a node copes with many tasks: memory and disk use over time, and the time to restart with the stored
//! records; first with finished tasks, then with waiting ones.
//!
//! `state [--quick] [--tasks N] [--live N] [--keep N] [--dir DIR]`. The node runs inside this program, so that nothing
//! else is measured. Tasks are accepted on one disk.

use super::cost::rss_mb;
use super::{BenchArgs, BenchResult};
use rc_node::NodeConfig;
use rc_node::node::Node;
use rc_node_model::stats::report::StatsAsk;
use rc_node_model::stats::tally::GroupBy;
use rc_scheduler::{NewTask, Requirements, TaskSpec};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Tasks per submission.
const CHUNK: usize = 1_000;
/// Submissions in progress at a time.
const AHEAD: usize = 4;
/// The number of devices that must have stored a task before `submit` returns.
const ONE_DISK: Option<usize> = Some(1);

struct StateOptions {
    /// The number of tasks that run to their end.
    tasks: usize,
    /// The number of tasks that keep waiting.
    live: usize,
    /// The node's limit on the finished tasks that it stores.
    keep: usize,
    dir: PathBuf,
}

/// A directory that is removed when this program ends.
struct ScratchDir(PathBuf);

impl Drop for ScratchDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

pub(crate) fn run(args: BenchArgs) -> BenchResult<()> {
    let options = options(args)?;
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?.block_on(bench(&options))
}

fn options(mut args: BenchArgs) -> BenchResult<StateOptions> {
    let mut options = StateOptions { tasks: 1_000_000, live: 100_000, keep: 100_000, dir: std::env::temp_dir() };
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => {
                options.tasks = 10_000;
                options.live = 2_000;
                options.keep = 2_000;
            }
            "--tasks" => options.tasks = args.next().ok_or("--tasks N")?.parse()?,
            "--live" => options.live = args.next().ok_or("--live N")?.parse()?,
            "--keep" => options.keep = args.next().ok_or("--keep N")?.parse()?,
            "--dir" => options.dir = args.next().ok_or("--dir DIR")?.into(),
            other => return Err(format!("{other}: unknown; --quick, --tasks, --live, --keep, --dir").into()),
        }
    }
    Ok(options)
}

async fn bench(options: &StateOptions) -> BenchResult<()> {
    let scratch = ScratchDir(options.dir.join(format!("rc-bench-state-{}", std::process::id())));
    measure_finished_tasks(options, &scratch.0.join("ended")).await?;
    measure_waiting_tasks(options, &scratch.0.join("live")).await
}

async fn measure_finished_tasks(options: &StateOptions, dir: &Path) -> BenchResult<()> {
    let node = start(dir, options.keep).await?;
    figure("start_empty", json!({ "rss_mb": rss_mb(std::process::id())? }));
    run_all_tasks(&node, options, dir).await?;

    // By then, finished tasks are evicted from memory and those above the limit are purged.
    tokio::time::sleep(Duration::from_secs(12)).await;
    let status = node.handle().status().await?;
    figure(
        "at_rest",
        json!({ "rss_mb": rss_mb(std::process::id())?, "disk_mb": disk_mb(dir)?, "kept": status.tasks_kept, "open": status.tasks_open }),
    );

    let begun = Instant::now();
    let stats = node.handle().stats(StatsAsk { period: Duration::from_hours(24), by: GroupBy::Type }).await?;
    let took = begun.elapsed().as_secs_f64();
    let counted = stats.counts.all.completed;
    figure("stats_of_a_day", json!({ "seconds": took, "tasks": counted, "partial": !stats.partial.is_empty() }));

    node.stop().await;
    restart("restart_ended", dir, options.keep).await
}

async fn measure_waiting_tasks(options: &StateOptions, dir: &Path) -> BenchResult<()> {
    let node = start(dir, options.keep).await?;

    // No device has the tag, so the tasks keep waiting.
    let mut unplaceable = TaskSpec { task_type: "echo".to_owned(), ..TaskSpec::idempotent() };
    unplaceable.requirements = Requirements { required_tags: ["nobody".to_owned()].into(), ..Requirements::default() };
    for _ in 0..options.live.div_ceil(CHUNK) {
        node.handle().submit(chunk_of(&unplaceable), ONE_DISK).await?;
    }
    figure(
        "waiting",
        json!({ "tasks": options.live, "rss_mb": rss_mb(std::process::id())?, "disk_mb": disk_mb(dir)? }),
    );

    node.stop().await;
    restart("restart_live", dir, options.keep).await
}

/// Runs all tasks, and prints ten interim reports.
async fn run_all_tasks(node: &Node, options: &StateOptions, dir: &Path) -> BenchResult<()> {
    let echo = TaskSpec { task_type: "echo".to_owned(), ..TaskSpec::idempotent() };
    let step = (options.tasks / 10).max(CHUNK);
    let begun = Instant::now();
    let mut next_report = step;
    let mut done = 0;
    let mut ahead = std::collections::VecDeque::new();
    let mut submitted = 0;

    while done < options.tasks {
        while submitted < options.tasks && ahead.len() < AHEAD {
            let accepted = node.handle().submit(chunk_of(&echo), ONE_DISK).await?;
            ahead.push_back(node.handle().wait_many(accepted.tasks).await?);
            submitted += CHUNK;
        }

        let Some(mut ends) = ahead.pop_front() else { break };
        for _ in 0..CHUNK {
            let (task, report) = ends.recv().await.ok_or("the node went away")?;
            if !report?.status.is_terminal() {
                return Err(format!("{task} has not ended").into());
            }
        }
        done += CHUNK;

        if done >= next_report {
            next_report += step;
            let rate = (done as f64 / begun.elapsed().as_secs_f64()).round();
            figure(
                "through",
                json!({ "tasks": done, "rss_mb": rss_mb(std::process::id())?, "disk_mb": disk_mb(dir)?, "tasks_per_s": rate }),
            );
        }
    }
    Ok(())
}

async fn start(dir: &Path, keep: usize) -> BenchResult<Node> {
    let mut config = NodeConfig::new(dir, "bench");
    config.mdns = false;
    // Ignores this machine's battery and temperature.
    config.policy = None;
    config.listen = vec!["/ip4/127.0.0.1/tcp/0".parse()?];
    config.keep_tasks = keep;
    config.max_concurrent_tasks = 64;
    Ok(Node::start(config).await?)
}

async fn restart(name: &str, dir: &Path, keep: usize) -> BenchResult<()> {
    let begun = Instant::now();
    let node = start(dir, keep).await?;
    let status = node.handle().status().await?;
    let took = begun.elapsed().as_secs_f64();
    figure(
        name,
        json!({ "seconds": took, "kept": status.tasks_kept, "open": status.tasks_open, "rss_mb": rss_mb(std::process::id())? }),
    );
    node.stop().await;
    Ok(())
}

fn chunk_of(spec: &TaskSpec) -> Vec<NewTask> {
    let payload = br#"{"message":"hello, is anybody there?"}"#;
    (0..CHUNK).map(|_| NewTask::new(spec.clone(), payload.as_slice().into())).collect()
}

fn figure(name: &str, value: Value) {
    println!("{}", json!({ "figure": name, "value": value }));
}

/// Disk space that a directory uses, MB.
fn disk_mb(dir: &Path) -> BenchResult<f64> {
    fn bytes(dir: &Path) -> BenchResult<u64> {
        let mut sum = 0;
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            // Skips files that were removed meanwhile.
            let Ok(metadata) = entry.metadata() else { continue };
            sum += if metadata.is_dir() { bytes(&entry.path())? } else { metadata.blocks() * 512 };
        }
        Ok(sum)
    }
    Ok((bytes(dir)? as f64 / 1e5).round() / 10.0)
}
