//! Measures real commands on three nodes, and compares them with other tools (the peers). A batch of `/bin/true` is compared
//! with HyperQueue, dramatiq, Parsl and `xargs`, and `map 'gzip -k {}'` with HyperQueue, GNU parallel and `xargs`. All take
//! turns in each round, and the medians are printed.
//!
//! `commands [--quick] [--rounds N] [--before PROGRAM] [--dir DIR]`. `--before` names an earlier `rc-node`, which takes
//! its turns, too; both then also run `echo` tasks.

use super::cluster::{percentiles, run_batch};
use super::nodes::{BenchCluster, run_one};
use super::{BenchArgs, BenchResult, figure, peers};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

const NODES: usize = 3;
const FILE_BYTES: usize = 20_000;
const RC_NODE: &str = "rc_node";

/// The times of all rounds, by work and by system.
#[derive(Default)]
struct RoundTimes(BTreeMap<&'static str, BTreeMap<String, Vec<f64>>>);

impl RoundTimes {
    fn add(&mut self, work: &'static str, system: &str, time: f64) {
        self.0.entry(work).or_default().entry(system.to_owned()).or_default().push(time);
    }

    fn print(mut self) {
        for (work, systems) in &mut self.0 {
            let rc_node = systems.remove(RC_NODE).map_or(f64::NAN, |mut times| median(&mut times));
            figure(&format!("{work}_{RC_NODE}"), rc_node);
            for (system, times) in systems {
                figure(&format!("{work}_{system}"), median(times));
                figure(&format!("{work}_ratio_to_{system}"), rc_node / median(times));
            }
        }
    }
}

fn median(times: &mut [f64]) -> f64 {
    times.sort_by(f64::total_cmp);
    times[times.len() / 2]
}

struct CommandsOptions {
    /// The number of files to compress. The batch of `/bin/true` has twice as many tasks.
    files: usize,
    rounds: i32,
    /// An earlier `rc-node` to compare with.
    before: Option<PathBuf>,
    dir: PathBuf,
}

pub(crate) fn run(args: BenchArgs) -> BenchResult<()> {
    let options = options(args)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;

    let mut times = RoundTimes::default();
    for _ in 0..options.rounds {
        runtime.block_on(measure_nodes(RC_NODE, None, &options, &mut times))?;
        if let Some(program) = &options.before {
            runtime.block_on(measure_nodes("before", Some(program.clone()), &options, &mut times))?;
        }
        measure_peers(&options, &mut times)?;
    }

    times.print();
    Ok(())
}

fn options(mut args: BenchArgs) -> BenchResult<CommandsOptions> {
    let mut options = CommandsOptions { files: 1_000, rounds: 3, before: None, dir: std::env::temp_dir() };
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => {
                options.files = 100;
                options.rounds = 1;
            }
            "--rounds" => options.rounds = args.next().ok_or("--rounds N")?.parse()?,
            "--before" => options.before = Some(PathBuf::from(args.next().ok_or("--before PROGRAM")?)),
            "--dir" => options.dir = args.next().ok_or("--dir DIR")?.into(),
            other => return Err(format!("{other}: unknown; --quick, --rounds N, --before PROGRAM, --dir DIR").into()),
        }
    }
    Ok(options)
}

/// Runs one round with the other task systems, `xargs` and GNU parallel.
fn measure_peers(options: &CommandsOptions, times: &mut RoundTimes) -> BenchResult<()> {
    let files = options.files;
    for peer in peers::measure(2 * files, 1, Some("/bin/true"))? {
        times.add("batch_of_true_s", &peer.name, 2.0 * files as f64 / peer.speed.tasks_per_s);
    }

    // A cluster without nodes serves as a temporary directory.
    let scratch = BenchCluster::new(&options.dir, "commands")?;
    let jobs = NODES.to_string();
    let mut xargs = Command::new("sh");
    xargs.args(["-c", &format!("seq {} | xargs -P {jobs} -n 1 /bin/true", 2 * files)]);
    times.add("batch_of_true_s", "xargs", seconds(xargs)?);

    let tools = [
        ("gnu_parallel", "parallel", &["--will-cite", "-j", &jobs, "gzip -k {}"][..]),
        ("xargs", "xargs", &["-P", &jobs, "-n", "1", "gzip", "-k"]),
    ];
    for (system, program, args) in tools {
        if Command::new(program).arg("--version").output().is_ok_and(|output| output.status.success()) {
            let mut command = Command::new(program);
            command.args(args);
            times.add("map_gzip_s", system, compress(command, &scratch.dir.join(system), files, seconds)?);
        }
    }

    if let Some(mut job) = peers::hyperqueue(&["/bin/true"]) {
        let lines = scratch.dir.join("lines");
        fs::write(&lines, "1\n".repeat(2 * files))?;
        job.stdin(File::open(lines)?);
        times.add("batch_of_true_s", "hyperqueue", printed_seconds(job)?);
    }
    if let Some(job) = peers::hyperqueue(&["gzip", "-k"]) {
        times.add("map_gzip_s", "hyperqueue", compress(job, &scratch.dir.join("hyperqueue"), files, printed_seconds)?);
    }
    Ok(())
}

/// Runs one round on a new cluster, whose nodes run `program` or else the `rc-node` beside this program.
async fn measure_nodes(
    system: &str,
    program: Option<PathBuf>,
    options: &CommandsOptions,
    times: &mut RoundTimes,
) -> BenchResult<()> {
    let files = options.files;
    let mut cluster = BenchCluster::new(&options.dir, "commands")?;
    cluster.program = program;
    cluster.flags = vec!["--allow=command".to_owned()];
    let (mut client, ticket) = cluster.start_first().await?;
    for _ in 1..NODES {
        cluster.start_next(&ticket)?;
    }
    cluster.wait_for_all(&mut client).await?;

    let level = client.get::<Value>("/v1/cluster").await?["sandbox_level"].take();
    if level != 2 {
        eprintln!("bench: the sandbox has level {level} here, not 2");
    }

    // The first batch is a warm-up, which the other task systems get, too.
    time_batch_of_true(&cluster, files)?;
    times.add("batch_of_true_s", system, time_batch_of_true(&cluster, 2 * files)?);

    let mut map = cluster.command(0)?;
    map.args(["map", "gzip -k {}"]);
    times.add("map_gzip_s", system, compress(map, &cluster.dir.join("files"), files, seconds)?);

    if options.before.is_some() {
        // The first batch is a warm-up.
        run_batch(&mut client, files).await?;
        times.add("batch_of_echo_s", system, run_batch(&mut client, 10 * files).await?.as_secs_f64());

        let mut single_times = Vec::new();
        for _ in 0..files {
            let begun = Instant::now();
            run_one(&mut client).await?;
            single_times.push(begun.elapsed());
        }
        times.add("one_echo_ms", system, percentiles(&mut single_times).p50_ms);
    }
    Ok(())
}

/// Submits a batch of `/bin/true`, and returns the seconds until all have ended.
fn time_batch_of_true(cluster: &BenchCluster, tasks: usize) -> BenchResult<f64> {
    let list = cluster.dir.join("tasks.jsonl");
    let line = format!("{}\n", json!({"task_type": "command", "payload": {"argv": ["/bin/true"]}}));
    fs::write(&list, line.repeat(tasks))?;

    let mut command = cluster.command(0)?;
    command.args(["batch", "submit", "--wait"]).arg(list);
    seconds(command)
}

/// Runs a program that must succeed, and returns its seconds.
fn seconds(mut command: Command) -> BenchResult<f64> {
    let begun = Instant::now();
    let output = command.stdout(Stdio::null()).output()?;
    let took = begun.elapsed().as_secs_f64();
    if output.status.success() { Ok(took) } else { Err(String::from_utf8_lossy(&output.stderr).into()) }
}

/// Runs a program that must succeed, and returns the seconds that it has measured itself and printed last.
fn printed_seconds(mut command: Command) -> BenchResult<f64> {
    let output = command.output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    Ok(String::from_utf8(output.stdout)?.lines().last().ok_or("no time was printed")?.parse()?)
}

/// Gives a program the names of new files, which it must compress. Returns its seconds, according to `time`. The files
/// contain random digits, so they shrink to half their size.
fn compress(mut command: Command, dir: &Path, files: usize, time: fn(Command) -> BenchResult<f64>) -> BenchResult<f64> {
    fs::create_dir(dir)?;
    let mut names = String::new();
    let mut number = 1_u64;
    for file in 0..files {
        let mut text = String::new();
        while text.len() < FILE_BYTES {
            number = number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            writeln!(text, "{:09}", (number >> 32) % 1_000_000_000)?;
        }
        fs::write(dir.join(format!("{file}.txt")), text)?;
        writeln!(names, "{file}.txt")?;
    }
    fs::write(dir.join("names"), &names)?;
    // Otherwise a program that syncs its results would also wait for these files.
    seconds(Command::new("sync"))?;

    command.current_dir(dir).stdin(File::open(dir.join("names"))?);
    let took = time(command)?;

    let made = names.lines().filter(|name| dir.join(format!("{name}.gz")).exists()).count();
    if made == files { Ok(took) } else { Err(format!("{made} of {files} files are compressed").into()) }
}
