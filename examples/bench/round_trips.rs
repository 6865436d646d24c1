//! Counts the round trips of `exec` on another device, on three hosts of which the first has a round-trip time of 200 ms.
//! Needs root.
//!
//! `round-trips [--quick]`: the median of five runs; one run with `--quick`. A figure that ends in `_next` is that of a
//! command right after another one, which has a credit already. Fails if `exec` without files, or with 1 kB, takes
//! three round trips.

mod cases;

use super::{BenchArgs, BenchResult, figure};
use cases::{DelayedLan, ExecJob, RoundTrips};

/// The lengths of the input and the output. The last one travels as blobs.
const FILES_KB: [u64; 3] = [1, 20, 40];

pub(crate) fn run(mut args: BenchArgs) -> BenchResult<()> {
    let runs = match args.next().as_deref() {
        None => 5,
        Some("--quick") => 1,
        Some(other) => return Err(format!("{other}: unknown; --quick").into()),
    };
    let jobs = |lan: &_| {
        let with_files = FILES_KB.map(|kb| ExecJob::with_files(lan, kb * 1_000));
        [ExecJob::without_files()].into_iter().chain(with_files).collect()
    };
    let lan = DelayedLan::new(100, jobs);
    let names = ["without_files".to_owned()].into_iter().chain(FILES_KB.map(|kb| format!("{kb}_kb_in_and_out")));
    for (job, name) in names.enumerate() {
        let all: Vec<_> = (0..runs).map(|_| lan.measure(job)).collect();
        let median = |of: fn(&RoundTrips) -> f64| {
            let mut counts: Vec<_> = all.iter().map(of).collect();
            counts.sort_by(f64::total_cmp);
            counts[runs / 2]
        };
        figure(&format!("round_trips_{name}"), median(|counted| counted.first));
        figure(&format!("round_trips_{name}_next"), median(|counted| counted.next));
        // Other work on the machine can only raise the count.
        if job < 2 && !all.iter().copied().chain((0..3).map(|_| lan.measure(job))).any(|counted| counted.first < 2.75) {
            return Err(format!("{name}: more than two round trips").into());
        }
    }
    Ok(())
}
