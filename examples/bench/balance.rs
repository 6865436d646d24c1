//! Measures the makespan, the time until all have ended, of 300 commands of unknown length on eight devices whose speeds
//! differ up to 16-fold. Compares it with a scheduler without overhead that gives each task to the first free slot. Fails
//! if rc-node misses its bounds.
//!
//! `balance [--quick] [--seed N]`: ten sets of devices and tasks for each of two distributions in the simulator. Without
//! `--quick`, one set of the logarithmic distribution also runs as a `map` on real nodes, whose commands sleep for as long
//! as their device would compute.

use super::nodes::{BenchCluster, rc_node};
use super::{BenchArgs, BenchResult, figure};
use rc_sim::balance::best::{bound, in_line};
use rc_sim::balance::tail::{BagShape, SubmitMethod, commands, median, over_seeds};
use std::fmt::Write;
use std::time::Instant;

/// The fastest device may be this many times as fast as the slowest.
const SPEED_RATIO_MAX: u64 = 16;
const TASKS: usize = 300;
/// The number of simulated sets of devices and tasks for each distribution.
const SEEDS: u64 = 10;
const DISTRIBUTIONS: [Distribution; 2] = [
    Distribution { name: "skewed", shape: BagShape::Skewed, ratio_max: 2.2 },
    Distribution { name: "logarithmic", shape: BagShape::Logarithmic, ratio_max: 1.6 },
];
/// Limit on the median of the extra work, which is that of attempts whose results were not needed, in percent.
const EXTRA_MAX: f64 = 15.0;

/// A distribution of the commands' lengths.
struct Distribution {
    name: &'static str,
    shape: BagShape,
    /// Limit on the median of the makespan divided by its lower bound.
    ratio_max: f64,
}

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let mut is_quick = false;
    let mut seed = 0;
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--quick" => is_quick = true,
            "--seed" => seed = args.next().ok_or("--seed N")?.parse()?,
            other => return Err(format!("{other}: unknown; --quick, --seed N").into()),
        }
    }

    for Distribution { name, shape, ratio_max } in DISTRIBUTIONS {
        let results = over_seeds(shape, SPEED_RATIO_MAX, TASKS, SubmitMethod::Batch, SEEDS)?;
        let ratio = median(&results, |result| result.ratio);
        let extra = median(&results, |result| result.extra_percent);

        figure(&format!("{name}_makespan_over_bound"), ratio);
        figure(&format!("{name}_first_come_makespan_over_bound"), median(&results, |result| result.first_come));
        figure(&format!("{name}_extra_work_percent"), extra);
        if ratio > ratio_max || extra > EXTRA_MAX {
            return Err(format!("{name}: the ratio must be at most {ratio_max}, the extra work {EXTRA_MAX} %").into());
        }
    }

    if is_quick {
        return Ok(());
    }
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(on_real_nodes(seed))
}

async fn on_real_nodes(seed: u64) -> BenchResult<()> {
    let (machines, jobs) = commands(BagShape::Logarithmic, SPEED_RATIO_MAX, TASKS, seed);

    let mut cluster = BenchCluster::new(&std::env::temp_dir(), "balance")?;
    let mut first = None;
    for capacity in machines.iter().map(|machine| &machine.capacity) {
        let speed = capacity.speed_permille.unwrap_or(0) / 10;
        let slots = capacity.max_concurrent_tasks;
        cluster.flags =
            vec!["--allow=command".into(), format!("--speed={speed}"), format!("--max-concurrent-tasks={slots}")];
        match &first {
            None => first = Some(cluster.start_first().await?),
            Some((_, ticket)) => cluster.start_next(ticket)?,
        }
    }
    let (mut client, _) = first.ok_or("no devices")?;
    cluster.wait_for_all(&mut client).await?;
    drop(client);

    let mut map = rc_node(&cluster.data_dir(0))?;
    map.args(["map", "sh {}", "--"]).current_dir(&cluster.dir);
    for (number, job) in jobs.iter().enumerate() {
        let mut script = "case $RC_DEVICE in\n".to_owned();
        for (device, machine) in machines.iter().enumerate() {
            // A job's length is in microseconds at a speed of 1,000 per mille.
            let seconds = job.length as f64 / machine.speed_permille as f64 / 1e3;
            writeln!(script, "bench-{device}) sleep {seconds:.3};;")?;
        }
        std::fs::write(cluster.dir.join(format!("{number}.sh")), script + "esac\n")?;
        map.arg(format!("{number}.sh"));
    }

    let begun = Instant::now();
    let output = map.output()?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }

    // `bound` is the least makespan of any schedule, and `in_line` that of the first-free-slot scheduler; in microseconds.
    let bound = bound(&machines, &jobs) as f64;
    figure("real_makespan_over_bound", begun.elapsed().as_secs_f64() * 1e6 / bound);
    figure("real_first_come_makespan_over_bound", in_line(&machines, &jobs) as f64 / bound);
    Ok(())
}
