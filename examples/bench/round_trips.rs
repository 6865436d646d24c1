//! Counts the round trips of `exec` on another device, on three hosts of which the first has a round-trip time of 200 ms.
//! Needs root.
//!
//! `round-trips [--quick]`: the median of five runs; one run with `--quick`. A figure that ends in `_next` is that of a
//! command right after another one. Such a command need not ask for a *credit*, the device's consent to get a task, because
//! the last credit is still valid. Fails if `exec` without files, or with 1 kB, takes three round trips.

mod cases;

use super::lan::Lan;
use super::{BenchArgs, BenchResult, figure};
use cases::{DelayedLan, ExecJob, RoundTrips};

/// The lengths of the input and the output. The last one travels as blobs.
const FILES_KB: [u64; 3] = [1, 20, 40];
/// The delay of the first host's link in each direction.
const DELAY_MS: u32 = 100;

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let runs = match args.next().as_deref() {
        None => 5,
        Some("--quick") => 1,
        Some(other) => return Err(format!("{other}: unknown; --quick").into()),
    };

    let lan = DelayedLan::new(DELAY_MS, jobs);
    let names = ["without_files".to_owned()].into_iter().chain(FILES_KB.map(|kb| format!("{kb}_kb_in_and_out")));
    for (job, name) in names.enumerate() {
        let counts: Vec<_> = (0..runs).map(|_| lan.measure(job)).collect();
        figure(&format!("round_trips_{name}"), median(&counts, |count| count.first));
        figure(&format!("round_trips_{name}_next"), median(&counts, |count| count.next));

        // Only the job without files and the one with 1 kB must stay below three round trips.
        let has_limit = job < 2;
        // Other work on the machine can only raise the count, so one good run is enough, with up to three more tries.
        let is_good = |count: RoundTrips| count.first < 2.75;
        if has_limit && !counts.into_iter().any(is_good) && !(0..3).any(|_| is_good(lan.measure(job))) {
            return Err(format!("{name}: more than two round trips").into());
        }
    }
    Ok(())
}

/// A job without files, and one for each length in [`FILES_KB`].
fn jobs(lan: &Lan) -> Vec<ExecJob> {
    let mut jobs = vec![ExecJob::without_files()];
    jobs.extend(FILES_KB.map(|kb| ExecJob::with_files(lan, kb * 1_000)));
    jobs
}

fn median(counts: &[RoundTrips], field: fn(&RoundTrips) -> f64) -> f64 {
    let mut values: Vec<_> = counts.iter().map(field).collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
