//! Measures the end of a bag of commands of unknown length on devices that advertise their speed (rules 22e, 28e): how
//! close it comes to the lower bound, and how much work is done twice.

use super::best::in_line;
use super::{LONGEST, bound, in_a_batch, mixed, spread, unlike};
use crate::grid::{GridCluster, GridJob, GridMachine, MS, SECOND};
use crate::rng::SimRng;

/// How the commands reach the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SubmitMethod {
    /// All at once.
    Batch,
    /// As single tasks, of which twice as many are open as there are slots.
    Map,
}

/// How speeds and lengths are distributed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BagShape {
    /// Each doubling is equally likely.
    Logarithmic,
    /// As in the other tables: most devices are close to the slowest, and half of the tasks close to the shortest.
    Skewed,
}

/// A number from `low` to `high`, of which each doubling is equally likely.
fn logarithmic(low: u64, high: u64, rng: &mut SimRng) -> u64 {
    (low as f64 * (high as f64 / low as f64).powf(rng.between(0, 1_000_000) as f64 / 1e6)) as u64
}

/// The result for one bag.
#[derive(Clone, Copy, Debug)]
pub struct TailResult {
    /// The makespan divided by the lower bound.
    pub ratio: f64,
    /// The same if each task in turn goes to the first free slot, without messages and disks.
    pub first_come: f64,
    /// The work of attempts whose results were not needed, in percent of that of the tasks.
    pub extra_percent: f64,
}

/// Eight devices, of which the fastest may be `differ` times as fast as the slowest, and commands of 10 ms to 10 s. Each
/// device measures its speed with an error of up to a fifth.
#[must_use]
pub fn commands(shape: BagShape, differ: u64, tasks: usize, seed: u64) -> (Vec<GridMachine>, Vec<GridJob>) {
    let mut rng = SimRng::new(seed);
    let mut machines: Vec<_> =
        unlike(8, 1_000 * differ.isqrt(), &mut rng).into_iter().map(GridMachine::measured).collect();
    let mut jobs: Vec<_> = mixed(tasks, &mut rng).iter().map(|job| GridJob::command(job.length)).collect();
    if shape == BagShape::Logarithmic {
        let speeds = (1_000 / differ.isqrt(), 1_000 * differ.isqrt());
        machines.iter_mut().for_each(|machine| machine.speed_permille = logarithmic(speeds.0, speeds.1, &mut rng));
        jobs.iter_mut().for_each(|job| job.length = logarithmic(10 * MS, 10 * SECOND, &mut rng));
    }
    for machine in &mut machines {
        machine.capacity.speed_permille = Some((machine.speed_permille * rng.between(80, 120) / 100) as u32);
    }
    (machines, jobs)
}

/// Works off a bag that is submitted at the first device.
///
/// # Errors
/// The tasks did not end within hours.
pub fn work_off(machines: &[GridMachine], jobs: &[GridJob], method: SubmitMethod) -> Result<TailResult, String> {
    let mut grid = GridCluster::of(machines.to_vec());
    grid.meet()?;
    let begun = grid.now;
    let slots: usize = machines.iter().map(|machine| machine.capacity.max_concurrent_tasks as usize).sum();
    let mut sent = 0;
    if method == SubmitMethod::Batch {
        grid.submit_all(0, &in_a_batch(jobs.to_vec()));
        sent = jobs.len();
    }
    while sent < jobs.len() && grid.now < begun + LONGEST {
        let until = jobs.len().min(grid.ended + 2 * slots);
        grid.submit_all(0, &jobs[std::mem::replace(&mut sent, until)..until]);
        grid.run_to(grid.now + 10 * MS);
    }
    grid.until_ended(jobs.len(), begun + LONGEST)?;
    let last = grid.told.values().map(|(_, told)| *told).max().unwrap_or(begun);
    let done = grid.ran.iter().map(|ran| (ran.ended.min(grid.now) - ran.started) * machines[ran.device].speed_permille);
    let (done, needed) = (done.sum::<u64>() / 1_000, jobs.iter().map(|job| job.length).sum::<u64>());
    let bound = bound(machines, jobs) as f64;
    Ok(TailResult {
        ratio: (last - begun) as f64 / bound,
        first_come: in_line(machines, jobs) as f64 / bound,
        extra_percent: 100.0 * done.saturating_sub(needed) as f64 / needed as f64,
    })
}

/// The results for the seeds from 0.
///
/// # Errors
/// The tasks did not end within hours.
pub fn over_seeds(
    shape: BagShape,
    differ: u64,
    tasks: usize,
    method: SubmitMethod,
    seeds: u64,
) -> Result<Vec<TailResult>, String> {
    let one = |seed| {
        let (machines, jobs) = commands(shape, differ, tasks, seed);
        work_off(&machines, &jobs, method)
    };
    (0..seeds).map(one).collect()
}

/// The median of a figure.
#[must_use]
pub fn median(results: &[TailResult], figure: fn(&TailResult) -> f64) -> f64 {
    let mut all: Vec<_> = results.iter().map(figure).collect();
    all.sort_unstable_by(f64::total_cmp);
    all.get(all.len() / 2).copied().unwrap_or_default()
}

/// Prints the table.
///
/// # Errors
/// A bag of tasks did not end.
pub fn print() -> Result<(), String> {
    println!("commands of unknown length on eight devices of different speed, ten seeds: best, median and worst\n");
    println!(
        "| shape | devices differ by | tasks | submitted as | makespan / lower bound | first come | extra work, % |"
    );
    println!("|---|---|---|---|---|---|---|");
    let sizes = [(4, 300), (16, 300), (16, 1_000)];
    let bags = [BagShape::Skewed, BagShape::Logarithmic].map(|shape| sizes.map(|size| (shape, size)));
    for (shape, (differ, tasks)) in bags.into_iter().flatten() {
        for method in [SubmitMethod::Batch, SubmitMethod::Map] {
            let results = over_seeds(shape, differ, tasks, method, 10)?;
            let of = |figure: fn(&TailResult) -> f64| spread(results.iter().map(figure).collect());
            let (ratio, peer, extra) = (of(|it| it.ratio), of(|it| it.first_come), of(|it| it.extra_percent));
            println!("| {shape:?} | {differ}x | {tasks} | {method:?} | {ratio} | {peer} | {extra} |");
        }
    }
    println!();
    Ok(())
}
