//! Measures how long `rc-node watch` takes for a backlog, compared with `map` on the same files, and what it costs when
//! nothing happens. Fails if the backlog takes four times as long as `map`, or if waiting takes 1 % of a core.
//!
//! `watch [--quick] [--dir DIR]`: a backlog of 3,000 files and 100,000 idle ones; with `--quick`, 300 and 20,000.

use super::cost::{ResourceCost, rss_peak_mb};
use super::map::{COPY, measure};
use super::nodes::{BenchCluster, rc_node};
use super::{BenchArgs, BenchResult, figure};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

/// Limit on the time of `watch`, as a multiple of the time of `map`. The tasks of `watch` have idempotency keys, so even
/// their small files travel as blobs instead of inside the tasks. That alone doubles the time.
const SLOWDOWN_MAX: f64 = 4.0;
const IDLE_PERCENT_MAX: f64 = 1.0;
const IDLE_TIME: Duration = Duration::from_secs(10);
/// `watch` lists a directory a second time if it changed just before the start. That is not a cost of waiting.
const SETTLE_TIME: Duration = Duration::from_millis(100);
const OUTPUT_TIME_MAX: Duration = Duration::from_secs(600);

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let mut backlog = 3_000;
    let mut idle = 100_000;
    let mut dir = std::env::temp_dir();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => {
                backlog = 300;
                idle = 20_000;
            }
            "--dir" => dir = args.next().ok_or("--dir DIR")?.into(),
            other => return Err(format!("{other}: unknown; --quick, --dir DIR").into()),
        }
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(bench(backlog, idle, &dir))
}

async fn bench(backlog: usize, idle: usize, dir: &Path) -> BenchResult<()> {
    let mut cluster = BenchCluster::new(dir, "watch")?;
    cluster.flags = ["--allow", "command"].map(str::to_owned).into();
    cluster.start_first().await?;

    let mut map = rc_node(&cluster.data_dir(0))?;
    map.args(["map", COPY]);
    let by_map = measure(map, &cluster.dir.join("map"), backlog)?.took;
    let (_, by_watch) = WatchProcess::start(&cluster, backlog, &["--existing", "--quiet", "0s"], " done\n", backlog)?;
    figure("map_ms_per_file", by_map.as_secs_f64() * 1e3 / backlog as f64);
    figure("watch_ms_per_file", by_watch.as_secs_f64() * 1e3 / backlog as f64);

    let (watcher, start) = WatchProcess::start(&cluster, idle, &[], "waiting for new files", 1)?;
    let before = ResourceCost::of(&[watcher.child.id()])?.cpu_s;
    std::thread::sleep(IDLE_TIME);
    let percent = (ResourceCost::of(&[watcher.child.id()])?.cpu_s - before) / IDLE_TIME.as_secs_f64() * 100.0;
    figure("idle_files", idle as f64);
    figure("first_start_s", start.as_secs_f64());
    figure("idle_cpu_percent_of_a_core", percent);
    figure("idle_rss_peak_mb", rss_peak_mb(watcher.child.id())?);

    if by_watch > by_map.mul_f64(SLOWDOWN_MAX) || percent >= IDLE_PERCENT_MAX {
        return Err("watch is far slower than map, or busy while nothing happens".into());
    }
    Ok(())
}

/// A running `watch`, which ends when this is dropped.
struct WatchProcess {
    child: Child,
}

impl WatchProcess {
    /// Starts `watch` in a new directory with `files` files, and waits until it has printed `words` as often as
    /// `times`. Returns the process and the time of that wait.
    fn start(
        cluster: &BenchCluster,
        files: usize,
        flags: &[&str],
        words: &str,
        times: usize,
    ) -> BenchResult<(Self, Duration)> {
        let dir = cluster.dir.join(files.to_string());
        let log = dir.with_extension("log");
        fs::create_dir(&dir)?;
        for number in 0..files {
            fs::write(dir.join(format!("{number}.txt")), number.to_string())?;
        }
        std::thread::sleep(SETTLE_TIME);

        let mut program = rc_node(&cluster.data_dir(0))?;
        program.args(["watch", "."]).args(flags).args(["--", COPY]).current_dir(dir);
        let begun = Instant::now();
        let mut watcher = Self { child: program.stdout(Stdio::null()).stderr(File::create(&log)?).spawn()? };

        while fs::read_to_string(&log)?.matches(words).count() < times {
            if watcher.child.try_wait()?.is_some() || begun.elapsed() > OUTPUT_TIME_MAX {
                return Err(format!("watch has not said {words:?}: {}", fs::read_to_string(&log)?).into());
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok((watcher, begun.elapsed()))
    }
}

impl Drop for WatchProcess {
    fn drop(&mut self) {
        // It may have ended by itself.
        drop(self.child.kill().and_then(|()| self.child.wait()));
    }
}
