//! Sums up the work and the waits of a household. All work counts as thrown away, except that of the first attempt of
//! each task that has run to its end.

use super::household::{Household, LAPTOP};
use crate::clock::{SECOND, TrueMicros};
use crate::oracle::ObservedWork;
use crate::world::SimWorld;
use rc_scheduler::{Epoch, Status, StopReason, TaskId};
use std::collections::BTreeMap;
use std::ops::Range;

/// Why the work of an attempt was thrown away. The first cause that applies counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LossCause {
    /// The command was not done 12 hours after its terminal had closed.
    Terminal,
    /// A phone lost its Wi-Fi, so that the task ran twice.
    Gap,
    /// The laptop slept or left with the attempt, or ran the task a second time while it was away.
    Laptop,
    /// The attempt lost against its copy, or its original.
    Race,
    /// Its phone was too warm, or outside its hours.
    Rest,
    /// Any other cause, such as a lender that has moved.
    Other,
}

impl LossCause {
    /// All causes.
    pub const ALL: [Self; 6] = [Self::Terminal, Self::Gap, Self::Laptop, Self::Race, Self::Rest, Self::Other];

    pub(super) const fn description(self) -> &'static str {
        match self {
            Self::Terminal => "the terminal was closed",
            Self::Gap => "a phone lost its Wi-Fi",
            Self::Laptop => "the laptop slept or was away",
            Self::Race => "the slower of a command and its copy",
            Self::Rest => "stopped for heat or hours",
            Self::Other => "other causes",
        }
    }
}

/// The sums of one or more weeks.
#[derive(Clone, Debug, Default)]
pub struct WeekFigures {
    /// The number of jobs.
    pub jobs: usize,
    /// The number of jobs whose commands have all completed.
    pub completed_jobs: usize,
    /// The work of all attempts, as run time on the NAS.
    pub(super) work: TrueMicros,
    lost: BTreeMap<LossCause, TrueMicros>,
    /// The time from submit to start of each small task, in ascending order.
    pub(super) waits: Vec<TrueMicros>,
}

impl WeekFigures {
    /// The share of all work that was thrown away for these causes.
    #[must_use]
    pub fn lost_percent(&self, causes: &[LossCause]) -> f64 {
        let lost: TrueMicros = causes.iter().filter_map(|cause| self.lost.get(cause)).sum();
        100.0 * lost as f64 / self.work as f64
    }

    /// The wait that so many percent of the small tasks did not exceed.
    #[must_use]
    pub fn wait_seconds(&self, percent: usize) -> f64 {
        let rank = (self.waits.len() * percent).div_ceil(100);
        self.waits[rank - 1] as f64 / SECOND as f64
    }

    pub(super) fn add(&mut self, household: &Household) {
        let world = &household.world;
        for job in &household.jobs {
            self.jobs += 1;
            self.completed_jobs += usize::from(job.clone().all(|script| has_completed(household, script)));
        }

        for (&(task, epoch), attempt) in &world.oracle.work {
            let finished = attempts_of(world, task).filter(|(_, other)| other.stopped.is_none());
            let winner = finished.min_by_key(|(_, other)| other.ended).map(|(epoch, _)| epoch);
            self.work += attempt.work;
            if winner != Some(epoch) {
                *self.lost.entry(cause_of_loss(household, task, epoch, attempt)).or_default() += attempt.work;
            }
        }

        for script in household.small_tasks.clone() {
            let start = world.tasks.get(&script).and_then(|task| world.oracle.starts.get(task)?.first());
            self.waits.push(start.map_or(world.now, |start| start.at) - world.scripts[script].at);
        }
        self.waits.sort_unstable();
    }
}

fn has_completed(household: &Household, script: usize) -> bool {
    let world = &household.world;
    let Some(task) = world.tasks.get(&script).copied() else { return false };
    // No client waits for the second round of a task.
    if household.was_cancelled(task) {
        return has_run_to_its_end(world, task);
    }
    world.oracle.told.get(&(task, 0)).and_then(|ends| ends.last()).is_some_and(|end| end.status == Status::Completed)
}

pub(super) fn has_run_to_its_end(world: &SimWorld, task: TaskId) -> bool {
    attempts_of(world, task).any(|(_, attempt)| attempt.stopped.is_none())
}

fn attempts_of(world: &SimWorld, task: TaskId) -> impl Iterator<Item = (Epoch, &ObservedWork)> {
    let attempts = world.oracle.work.range((task, Epoch(0))..=(task, Epoch(u64::MAX)));
    attempts.map(|((_, epoch), attempt)| (*epoch, attempt))
}

fn cause_of_loss(household: &Household, task: TaskId, epoch: Epoch, attempt: &ObservedWork) -> LossCause {
    let world = &household.world;
    let was_given_back = attempt.stopped == Some(StopReason::Drained);
    let has_departed = household.departures.iter().any(|at| (attempt.started..attempt.ended).contains(&(at * SECOND)));
    let has_raced = attempts_of(world, task).any(|(lease, other)| {
        lease != epoch
            && world.oracle.first_of(task, lease) == world.oracle.first_of(task, epoch)
            && other.started < attempt.ended
            && (other.ended >= attempt.ended || other.stopped.is_none())
    });

    let had_gap = |run: &ObservedWork| {
        let is_during = |gap: &Range<u64>| gap.start * SECOND < run.ended && run.started < gap.end * SECOND;
        household.gaps.iter().any(|(phone, gap)| *phone == run.device && is_during(gap))
    };
    // Only a device that is out of reach leads to a second lease beside an open one.
    let was_replaced = !was_given_back && !has_raced;

    if attempt.stopped == Some(StopReason::Cancelled) && household.was_cancelled(task) {
        LossCause::Terminal
    } else if was_replaced && attempts_of(world, task).any(|(_, run)| had_gap(run)) {
        LossCause::Gap
    } else if attempt.device == LAPTOP && has_departed || was_replaced {
        LossCause::Laptop
    } else if has_raced {
        LossCause::Race
    } else if attempt.was_blocked {
        LossCause::Rest
    } else {
        LossCause::Other
    }
}
