//! Reference schedules for a bag of tasks, computed with more or less knowledge than devices have. No messages, no
//! disks.

use crate::clock::TrueMicros;
use crate::grid::{GridJob, GridMachine};
use std::cmp::Reverse;

/// A lower bound for any schedule: the work takes its time, and each slot completes whole tasks only.
#[must_use]
pub fn bound(machines: &[GridMachine], jobs: &[GridJob]) -> TrueMicros {
    let mut speeds = slots(machines);
    speeds.sort_unstable_by_key(|speed| Reverse(*speed));
    let mut lengths: Vec<_> = jobs.iter().map(|job| job.length).collect();
    lengths.sort_unstable_by_key(|length| Reverse(*length));
    let (mut short, mut long) = (in_pieces(&speeds, &lengths), all_known(machines, jobs));
    while short < long {
        let middle = short.midpoint(long);
        if may_fit(&speeds, &lengths, middle) {
            long = middle;
        } else {
            short = middle + 1;
        }
    }
    long
}

/// The bound if running tasks could move between slots at any time: for every n, the n longest tasks on the n fastest
/// slots, and all work on all slots.
fn in_pieces(speeds: &[u64], lengths: &[TrueMicros]) -> TrueMicros {
    let all = lengths.iter().sum::<u64>() * 1_000 / speeds.iter().sum::<u64>().max(1);
    let (mut work, mut speed, mut most) = (0, 0, all);
    for (length, slot) in lengths.iter().zip(speeds) {
        (work, speed) = (work + length, speed + slot);
        most = most.max(work * 1_000 / speed);
    }
    most
}

/// For every n, whether the slots have room for the n longest tasks within this time, if all were as short as the
/// shortest of them.
fn may_fit(speeds: &[u64], lengths: &[TrueMicros], time: TrueMicros) -> bool {
    let room = |length: TrueMicros| speeds.iter().map(|speed| time * speed / 1_000 / length.max(1)).sum::<u64>();
    let mut tasks = 0;
    lengths.chunk_by(|one, other| one == other).all(|equal| {
        tasks += equal.len() as u64;
        room(equal[0]) >= tasks
    })
}

/// With all lengths and speeds known: the longest task first, each where it ends soonest.
#[must_use]
pub fn all_known(machines: &[GridMachine], jobs: &[GridJob]) -> TrueMicros {
    let mut lengths: Vec<_> = jobs.iter().map(|job| job.length).collect();
    lengths.sort_unstable_by_key(|length| Reverse(*length));
    let mut free: Vec<(TrueMicros, u64)> = slots(machines).into_iter().map(|speed| (0, speed)).collect();
    for length in lengths {
        let end = |(at, speed): &(TrueMicros, u64)| at + length * 1_000 / speed;
        if let Some(slot) = free.iter_mut().min_by_key(|slot| (end(slot), Reverse(slot.1))) {
            slot.0 = end(slot);
        }
    }
    free.iter().map(|(at, _)| *at).max().unwrap_or(0)
}

/// With no lengths known and no task moved once it runs: each task in turn goes to the first free slot, the fastest if
/// several are free.
#[must_use]
pub fn in_line(machines: &[GridMachine], jobs: &[GridJob]) -> TrueMicros {
    let mut free: Vec<(TrueMicros, u64)> = slots(machines).into_iter().map(|speed| (0, speed)).collect();
    let mut last = 0;
    for job in jobs {
        free.sort_unstable_by_key(|(at, speed)| (*at, Reverse(*speed)));
        free[0].0 += job.length * 1_000 / free[0].1;
        last = last.max(free[0].0);
    }
    last
}

/// With only the mean length of each type known: the longest types first, each task where it should end soonest.
#[must_use]
pub fn types_known(machines: &[GridMachine], jobs: &[GridJob], longest_first: bool) -> TrueMicros {
    let mean = |kind: &str| {
        let lengths: Vec<_> = jobs.iter().filter(|job| job.spec.task_type == kind).map(|job| job.length).collect();
        lengths.iter().sum::<u64>() / lengths.len().max(1) as u64
    };
    let mut jobs: Vec<_> = jobs.iter().map(|job| (mean(&job.spec.task_type), job.length)).collect();
    if longest_first {
        jobs.sort_by_key(|(mean, _)| Reverse(*mean));
    }
    // A task waits for the slot where it should end soonest; the real length of earlier tasks shows when they end.
    let mut free: Vec<(TrueMicros, u64)> = slots(machines).into_iter().map(|speed| (0, speed)).collect();
    for (mean, length) in jobs {
        let end = |(at, speed): &(TrueMicros, u64)| at + mean * 1_000 / speed;
        if let Some(slot) = free.iter_mut().min_by_key(|slot| (end(slot), Reverse(slot.1))) {
            slot.0 += length * 1_000 / slot.1;
        }
    }
    free.iter().map(|(at, _)| *at).max().unwrap_or(0)
}

fn slots(machines: &[GridMachine]) -> Vec<u64> {
    let of = |machine: &GridMachine| vec![machine.speed_permille; machine.capacity.max_concurrent_tasks as usize];
    machines.iter().flat_map(of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grid::SECOND;

    #[test]
    fn no_schedule_beats_the_bound_and_knowledge_helps() {
        let machines = [GridMachine::equal(0, 1).speed(2_000), GridMachine::equal(1, 1)];
        let jobs = |lengths: &[u64]| -> Vec<_> { lengths.iter().map(|s| GridJob::new("sleep", s * SECOND)).collect() };
        let two = jobs(&[6, 6]);
        // Both on the fast slot take 6 s, and so does one on each; only if they could be split would it be 4 s.
        assert_eq!(bound(&machines, &two), 6 * SECOND);
        assert_eq!(all_known(&machines, &two), 6 * SECOND);
        assert_eq!(bound(&machines, &jobs(&[6])), 3 * SECOND, "a task has no more than one slot");
        let late = jobs(&[1, 1, 1, 1, 9]);
        assert!(all_known(&machines, &late) < in_line(&machines, &late));
        assert!(bound(&machines, &late) <= all_known(&machines, &late));
        assert_eq!(types_known(&machines, &two, true), 6 * SECOND);
    }
}
