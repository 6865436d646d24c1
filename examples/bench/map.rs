//! Measures `rc-node map` in two jobs. The first copies many small files, and is compared with GNU parallel if that is
//! installed. The second has 50 commands that take 0.2 s each, and runs on one device and on four.
//!
//! `map [--quick] [--files N] [--dir DIR]`: 10,000 small files by default, 300 with `--quick`.

use super::cost::rss_peak_mb;
use super::nodes::{BenchCluster, rc_node};
use super::{BenchArgs, BenchResult, figure};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// Small files are copied, to see that they arrive and come back.
pub(crate) const COPY: &str = "cp {} {}.copy";
const SLOW_FILES: usize = 50;
const SLOW: &str = "sleep 0.2; cp {} {}.copy";
const DEVICES: usize = 4;

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let mut files = 10_000;
    let mut dir = std::env::temp_dir();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => files = 300,
            "--files" => files = args.next().ok_or("--files N")?.parse()?,
            "--dir" => dir = args.next().ok_or("--dir DIR")?.into(),
            other => return Err(format!("{other}: unknown; --quick, --files N, --dir DIR").into()),
        }
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(bench(files, &dir))
}

async fn bench(files: usize, dir: &Path) -> BenchResult<()> {
    measure_small_files(files, dir).await?;
    measure_slow_files(dir).await
}

async fn measure_small_files(files: usize, dir: &Path) -> BenchResult<()> {
    figure("files", files as f64);
    let mut one = BenchCluster::new(dir, "map")?;
    one.flags = ["--allow", "command"].map(str::to_owned).into();
    one.start_first().await?;

    let mut map = rc_node(&one.data_dir(0))?;
    map.args(["map", COPY]);
    let CopyRun { took, peak_mb } = measure(map, &one.dir.join("ours"), files)?;
    figure("map_ms_per_file", took.as_secs_f64() * 1e3 / files as f64);
    figure("map_rss_peak_mb", peak_mb);
    figure("node_rss_peak_mb", rss_peak_mb(one.pids()[0])?);

    let version = Command::new("parallel").arg("--version").output();
    if version.is_ok_and(|output| String::from_utf8_lossy(&output.stdout).contains("GNU parallel")) {
        let mut parallel = Command::new("parallel");
        parallel.args(["--will-cite", COPY]);
        let took = measure(parallel, &one.dir.join("parallel"), files)?.took;
        figure("gnu_parallel_ms_per_file", took.as_secs_f64() * 1e3 / files as f64);
    }
    Ok(())
}

async fn measure_slow_files(dir: &Path) -> BenchResult<()> {
    let mut four = BenchCluster::new(dir, "map")?;
    four.flags = ["--allow", "command", "--max-concurrent-tasks", "1"].map(str::to_owned).into();
    let (mut first, ticket) = four.start_first().await?;
    for _ in 1..DEVICES {
        four.start_next(&ticket)?;
    }
    four.wait_for_all(&mut first).await?;

    for (name, only) in [("one", &["--only-device", "bench-0"][..]), ("four", &[])] {
        let mut program = rc_node(&four.data_dir(0))?;
        program.arg("map").args(only).arg(SLOW);
        let took = measure(program, &four.dir.join(name), SLOW_FILES)?.took;
        figure(&format!("slow_files_{name}_s"), took.as_secs_f64());
    }
    Ok(())
}

/// The result of [`measure`].
pub(crate) struct CopyRun {
    pub(crate) took: Duration,
    /// The peak memory of the program.
    peak_mb: f64,
}

/// Creates files in a new directory, and runs a program that must copy them. It gets their names on standard input.
pub(crate) fn measure(mut program: Command, dir: &Path, files: usize) -> BenchResult<CopyRun> {
    fs::create_dir(dir)?;
    let names: Vec<_> = (0..files).map(|number| format!("{number}.txt")).collect();
    for name in &names {
        fs::write(dir.join(name), name)?;
    }

    let begun = Instant::now();
    let mut child = program.current_dir(dir).stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    child.stdin.take().ok_or("no standard input")?.write_all((names.join("\n") + "\n").as_bytes())?;
    let mut peak_mb = 0.0;
    let ended = loop {
        if let Some(ended) = child.try_wait()? {
            break ended;
        }
        // A process that has just ended has no memory any more.
        peak_mb = rss_peak_mb(child.id()).unwrap_or(peak_mb);
        std::thread::sleep(Duration::from_millis(5));
    };
    let took = begun.elapsed();

    let copied = names.iter().filter(|name| dir.join(format!("{name}.copy")).exists()).count();
    if !ended.success() || copied != files {
        return Err(format!("{ended}, {copied} of {files} files copied").into());
    }
    Ok(CopyRun { took, peak_mb })
}
