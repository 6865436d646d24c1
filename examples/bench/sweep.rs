//! Measures large requests on three nodes: a flow of two chained groups at two sizes, a long payload, and a sweep, which is
//! a batch with one task for each point. Also prints the memory of the accepting node, and the longest time for which that
//! node did not respond.
//!
//! `sweep [--quick] [--points N] [--dir DIR]`: 1,000,000 points by default, 11,000 with `--quick`.

use super::cost::{ResourceCost, rss_peak_mb};
use super::nodes::{BenchCluster, rc_node};
use super::{BenchArgs, BenchResult, figure, ms};
use serde_json::{Value, json};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let mut points = 1_000_000;
    let mut dir = std::env::temp_dir();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => points = 11_000,
            "--points" => points = args.next().ok_or("--points N")?.parse()?,
            "--dir" => dir = args.next().ok_or("--dir DIR")?.into(),
            other => return Err(format!("{other}: unknown; --quick, --points N, --dir DIR").into()),
        }
    }

    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(bench(points, &dir))
}

async fn bench(points: usize, dir: &Path) -> BenchResult<()> {
    for tasks in [points / 1_000, points / 100] {
        let group = json!({ "task_type": "echo", "each": Vec::from_iter(0..tasks) });
        let flow = json!({ "tasks": { "first": group, "second": group }, "chains": ["first", "second"] });
        measure(dir, &format!("{tasks}_after_{tasks}"), [flow], &["flow", "run", "input", "--wait", "-o", "id"])
            .await?;
    }

    let rows = json!({ "rows": Vec::from_iter((0..points).map(|n| json!({ "a": n }))) });
    measure(dir, "payload", [rows], &["submit", "echo", "--payload", "@input", "--wait"]).await?;

    let tasks = (0..points).map(|n| json!({ "task_type": "echo", "payload": n }));
    measure(dir, "sweep", tasks, &["batch", "submit", "input", "--wait", "-o", "id"]).await
}

/// Runs a command, which must succeed, on a new cluster. The file `input` has a line for each value.
async fn measure(dir: &Path, name: &str, input: impl IntoIterator<Item = Value>, args: &[&str]) -> BenchResult<()> {
    let mut cluster = BenchCluster::new(dir, "sweep")?;
    let (mut client, ticket) = cluster.start_first().await?;
    for _ in 0..2 {
        cluster.start_next(&ticket)?;
    }
    cluster.wait_for_all(&mut client).await?;

    let mut file = BufWriter::new(std::fs::File::create(cluster.dir.join("input"))?);
    for value in input {
        writeln!(file, "{value}")?;
    }
    file.flush()?;

    let before = ResourceCost::of(&cluster.pids())?;
    let begun = Instant::now();
    let mut command = rc_node(&cluster.data_dir(0))?;
    let mut child = command.args(args).current_dir(&cluster.dir).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;

    let mut longest_silence = Duration::ZERO;
    let ended = loop {
        let asked = Instant::now();
        client.get::<Value>("/readyz").await?;
        longest_silence = longest_silence.max(asked.elapsed());
        match child.try_wait()? {
            Some(ended) => break ended,
            None => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    };
    if !ended.success() {
        return Err(format!("{args:?}: {ended}").into());
    }

    figure(&format!("{name}_s"), begun.elapsed().as_secs_f64());
    figure(&format!("{name}_cpu_s"), ResourceCost::of(&cluster.pids())?.cpu_s - before.cpu_s);
    figure(&format!("{name}_longest_silence_ms"), ms(longest_silence));
    figure(&format!("{name}_rss_peak_mb"), rss_peak_mb(cluster.pids()[0])?);
    Ok(())
}
