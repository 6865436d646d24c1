//! Measures what copies of stragglers gain: the same bag of tasks with and without them.

use super::{BagResult, mixed, ratio, unlike, work_off};
use crate::grid::{GridJob, GridMachine, MS, SECOND, TrueMicros};
use crate::rng::SimRng;

/// Works off a bag of tasks that allows copies or does not.
///
/// # Errors
/// The tasks did not end.
pub fn with(machines: &[GridMachine], jobs: &[GridJob], copies: bool) -> Result<BagResult, String> {
    let mut jobs = jobs.to_vec();
    jobs.iter_mut().for_each(|job| job.spec.speculative = copies);
    work_off(machines, &jobs, 0)
}

/// Eight equal devices, one of which runs at a twentieth of its speed, which its record does not show.
#[must_use]
pub fn one_is_worn_out() -> Vec<GridMachine> {
    (0..8).map(|device| GridMachine::equal(device, 4).speed(if device == 5 { 50 } else { 1_000 })).collect()
}

/// Tasks of half a second to one and a half.
#[must_use]
pub fn alike(tasks: usize, rng: &mut SimRng) -> Vec<GridJob> {
    (0..tasks).map(|_| GridJob::new("sleep", rng.between(SECOND / 2, 3 * SECOND / 2))).collect()
}

fn middle(mut all: Vec<TrueMicros>) -> TrueMicros {
    all.sort_unstable();
    all[all.len() / 2]
}

/// Draws devices and tasks from a seed.
type WorkloadGenerator<'a> = &'a dyn Fn(u64) -> (Vec<GridMachine>, Vec<GridJob>);

/// Prints tables.
///
/// # Errors
/// A bag of tasks did not end.
pub fn print() -> Result<(), String> {
    println!("copies of stragglers: ten seeds each, with and without copies\n");
    println!("| bag | copies | makespan, of the best | median makespan, s | p99 of completion, s | attempts more |");
    println!("|---|---|---|---|---|---|");
    let worn = |tasks, seed| (one_is_worn_out(), alike(tasks, &mut SimRng::new(seed)));
    let bags: [(&str, WorkloadGenerator<'_>); 4] = [
        ("300 of 0.5 to 1.5 s, one of eight devices 20 times slower", &|seed| worn(300, seed)),
        ("1,000 of the same", &|seed| worn(1_000, seed)),
        ("300 of 10 ms to 10 s, devices 4x", &|seed| small(2_000, seed)),
        ("300 of 10 ms to 10 s, devices 16x", &|seed| small(4_000, seed)),
    ];
    for (name, draw) in bags {
        for copies in [false, true] {
            let (mut ratios, mut spans, mut tails, mut extra) = (Vec::new(), Vec::new(), Vec::new(), 0);
            for seed in 0..10 {
                let (machines, jobs) = draw(seed);
                let bag = with(&machines, &jobs, copies)?;
                ratios.push(ratio(&bag));
                spans.push(bag.makespan);
                tails.push(bag.p99);
                extra += bag.extra;
            }
            ratios.sort();
            let seconds = |micros: TrueMicros| format!("{:.1}", (micros / MS) as f64 / 1_000.0);
            let yes = if copies { "with" } else { "without" };
            let (span, tail) = (seconds(middle(spans)), seconds(middle(tails)));
            println!("| {name} | {yes} | {} to {} | {span} | {tail} | {} |", ratios[0], ratios[9], extra / 10);
        }
    }
    Ok(())
}

/// A small bag of tasks on devices of different speed.
#[must_use]
pub fn small(fastest: u64, seed: u64) -> (Vec<GridMachine>, Vec<GridJob>) {
    let mut rng = SimRng::new(seed);
    let machines = unlike(8, fastest, &mut rng);
    let jobs = mixed(300, &mut rng);
    (machines, jobs)
}
