//! Measures the work that a task with checkpoints loses, and the bytes that a checkpoint sends. Needs root.
//!
//! `checkpoints [--quick]` has three parts. A task that counts for 120 s and saves every second is stopped five times by the
//! owner of its device (reclaimed). Another such task loses its node. In a state of 1 GB, 10 MB change between two
//! checkpoints. With `--quick`: 12 s, and a twentieth of the state.

use super::lan::{Lan, PATIENCE};
use super::testbed::movement;
use super::{BenchArgs, BenchResult, figure};
use std::thread::sleep;
use std::time::{Duration, Instant};

const RECLAIMS: u32 = 5;
/// The number of equally large files in the state, of which one changes.
const STATE_FILES: usize = 100;

/// Counts seconds up to its argument, and prints where it starts and each count.
const COUNT: &str = "n=$(cat state/n || echo 0); echo from $n
    while [ $n -lt $1 ]; do sleep 1; n=$((n + 1)); echo $n > state/n; echo $n; done";

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let (seconds, every, file_bytes) = match args.next().as_deref() {
        None => (120, 5, 10_000_000),
        Some("--quick") => (12, 1, 500_000),
        Some(other) => return Err(format!("{other}: unknown; --quick").into()),
    };

    let mut lan = movement::cluster(3, &[]);
    lan.hosts[0].write("count.sh", COUNT);
    measure_reclaims(&lan, seconds)?;
    measure_lost_node(&mut lan, seconds, every)?;
    drop(lan);

    figure("state_mb", file_bytes as f64 * STATE_FILES as f64 / 1e6);
    figure("changed_mb", file_bytes as f64 / 1e6);
    let sent_times = movement::checkpoint_after_a_change(&movement::cluster(3, &[]), STATE_FILES, file_bytes);
    figure("sent_mb", sent_times * file_bytes as f64 / 1e6);
    Ok(())
}

/// Starts a count of so many seconds, and returns its task's id.
fn submit_count(lan: &Lan, seconds: u64, flags: &str) -> String {
    lan.hosts[0]
        .run(&format!("rc-node exec --detach --in count.sh --checkpoint state {flags} -- sh count.sh {seconds}"))
}

/// Measures the time of a count whose device is reclaimed [`RECLAIMS`] times.
fn measure_reclaims(lan: &Lan, seconds: u64) -> BenchResult<()> {
    let began = Instant::now();
    let id = submit_count(lan, seconds, "");
    for reclaim in 1..=RECLAIMS {
        sleep((Duration::from_secs(seconds) * reclaim / (RECLAIMS + 1)).saturating_sub(began.elapsed()));
        lan.hosts[lan.runner(0, &id)].run("rc-node policy pause 1s");
    }
    lan.hosts[0].run(&format!("rc-node wait {id}"));

    figure("count_s", seconds as f64);
    figure("count_reclaimed_five_times_s", began.elapsed().as_secs_f64());
    if last_count(&lan.hosts[0].run(&format!("rc-node result {id}"))) != Some(seconds) {
        return Err("the count is wrong".into());
    }
    Ok(())
}

/// Measures the work that a count loses when its node is killed. It saves a checkpoint once in `every` seconds.
fn measure_lost_node(lan: &mut Lan, seconds: u64, every: u64) -> BenchResult<()> {
    // `barn` and `cellar` are the second and the third host. The first one has to survive, because it follows the task.
    let id = submit_count(lan, seconds, &format!("--checkpoint-every {every}s --only-device barn,cellar"));
    // The worst moment is just before a checkpoint.
    sleep(Duration::from_secs(3 * every) - Duration::from_millis(100));
    let runner = lan.runner(0, &id);
    let logs = format!("rc-node logs {id}");
    let counted = last_count(&lan.hosts[0].run(&logs)).ok_or("it has not counted")?;
    lan.devices[runner].kill();

    let (resumed, _) = rc_rig::wait::until("it resumes", PATIENCE, || {
        let printed = lan.hosts[0].say(&logs).out;
        let mut starts = printed.lines().filter_map(|line| line.strip_prefix("from ")?.parse::<u64>().ok());
        // The first attempt prints `from 0`, and the resumed one prints the count of its checkpoint.
        starts.find(|from| *from > 0).ok_or_else(|| printed.clone())
    });
    figure("interval_s", every as f64);
    figure("lost_with_its_node_s", counted.saturating_sub(resumed) as f64);
    Ok(())
}

fn last_count(output: &str) -> Option<u64> {
    output.lines().rev().find_map(|line| line.parse().ok())
}
