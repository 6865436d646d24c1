//! Ranks heads of lines: by dynamic priority, and within a batch by how long their type runs (rules 22a, 22b).

use super::{BatchKey, HeadKind, HeadsByKind, InputSize, OrderInputs, QueueLine, TaskClass};
use crate::id::TaskId;
use crate::placement::contention;
use crate::task::Priority;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// The dynamic priority in thousandths.
pub(super) fn dynamic(priority: Priority, wait: TimeSpan, mean_run: TimeSpan) -> u64 {
    let weight = u64::from(priority.weight_permille()) * 1_000;
    weight + wait.0.saturating_mul(1_000) / (1_000_000 + mean_run.0)
}

/// The highest priority whose fresh tasks do not exceed this dynamic priority.
pub(super) fn worth(dynamic: u64) -> Priority {
    let reached = |priority: &&Priority| u64::from(priority.weight_permille()) * 1_000 <= dynamic;
    Priority::ALL.iter().filter(reached).max().copied().unwrap_or(Priority::Background)
}

/// A head's rank; the smallest goes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HeadRank {
    pub(super) dynamic: Reverse<u64>,
    contention: Reverse<u32>,
    since: MonoTime,
    pub(super) task: TaskId,
    pub(super) class: TaskClass,
}

/// A head's rank within its batch; the smallest goes first. A batch ends with its last task, so the longest tasks must
/// not start last; types of unknown duration are tried first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RankInBatch {
    length: Reverse<TimeSpan>,
    size: Reverse<InputSize>,
    rank: HeadRank,
}

impl RankInBatch {
    fn of(kind: &HeadKind, (since, task, class): (MonoTime, TaskId, TaskClass), scale: &OrderInputs<'_>) -> Self {
        let wait = scale.now.since(since);
        let mean = scale.runs.mean(&kind.task_type);
        let rank = HeadRank {
            dynamic: Reverse(dynamic(class.priority, wait, mean)),
            contention: Reverse(contention(kind.demand, scale.supply, wait).total()),
            since,
            task,
            class,
        };
        let usual = scale.runs.usual(&kind.task_type, scale.now);
        Self { length: Reverse(usual.unwrap_or(TimeSpan(u64::MAX))), size: Reverse(kind.size), rank }
    }
}

/// The head that goes first. Of each batch, only the first of its own heads is compared with others.
pub(super) fn best(heads: &HeadsByKind, scale: &OrderInputs<'_>) -> Option<HeadRank> {
    let firsts =
        heads.iter().filter_map(|(kind, heads)| Some((kind.batch_key, RankInBatch::of(kind, *heads.first()?, scale))));
    let mut best: Option<HeadRank> = None;
    let mut of_one_batch: Option<(BatchKey, RankInBatch)> = None;
    let least = |best: Option<HeadRank>, rank| Some(best.map_or(rank, |best: HeadRank| best.min(rank)));
    for (batch_key, place) in firsts {
        match (batch_key, of_one_batch) {
            (Some(batch_key), Some((same, first))) if batch_key == same => {
                of_one_batch = Some((batch_key, first.min(place)))
            }
            (Some(batch_key), before) => {
                best = before.map_or(best, |(_, first)| least(best, first.rank));
                of_one_batch = Some((batch_key, place));
            }
            (None, _) => best = least(best, place.rank),
        }
    }
    of_one_batch.map_or(best, |(_, first)| least(best, first.rank))
}

/// All tasks of these lines in order, each with the mean run time of its type.
pub(super) fn sorted(
    lines: &BTreeMap<TaskClass, QueueLine>,
    tasks: usize,
    scale: &OrderInputs<'_>,
) -> Vec<(TaskId, TimeSpan)> {
    let place = |class: &TaskClass, line: &QueueLine, (since, task): (MonoTime, TaskId)| {
        RankInBatch::of(&line.kind, (since, task, *class), scale)
    };

    let mut firsts: BTreeMap<(Priority, BatchKey), RankInBatch> = BTreeMap::new();
    for (class, line) in lines {
        if let (Some(batch_key), Some(first)) = (class.batch_key, line.tasks.first()) {
            let place = place(class, line, *first);
            firsts.entry((class.priority, batch_key)).and_modify(|least| *least = place.min(*least)).or_insert(place);
        }
    }

    let mut all = Vec::with_capacity(tasks);
    for (class, line) in lines {
        let mean = scale.runs.mean(&line.kind.task_type);
        let first = class.batch_key.and_then(|batch_key| firsts.get(&(class.priority, batch_key)));
        let places = line.tasks.iter().map(|task| place(class, line, *task));
        all.extend(places.map(|place| (first.map_or(place.rank, |first| first.rank), place, mean)));
    }

    all.sort_unstable();
    all.into_iter().map(|(_, place, mean)| (place.rank.task, mean)).collect()
}
