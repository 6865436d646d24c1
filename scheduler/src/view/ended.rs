//! Selects the ended tasks that this device should report, so that only one of several replicas does.

use super::SchedulerView;
use crate::id::{DeviceId, TaskId};
use crate::time::TimeSpan;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Bound;

/// Tasks examined for one answer.
const SCAN_MAX: usize = 4_096;

/// A query for ended tasks.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EndedAsk {
    /// Only ids before this one.
    pub before: Option<TaskId>,
    /// Only ends that became known here no longer ago than this, in running time of this device; recent ends may become
    /// known later.
    pub within: TimeSpan,
    /// The devices asked, this one included.
    pub present: BTreeSet<DeviceId>,
    /// Most tasks to return.
    pub limit: usize,
}

impl SchedulerView<'_> {
    /// The next ended tasks, the newest id first, that this device should report: it is the first present member of the
    /// task's replica set or, if none is present, the first present acceptor. Also returns where to continue; `None` at
    /// the end.
    #[must_use]
    pub fn ended(&self, ask: &EndedAsk) -> (Vec<TaskId>, Option<TaskId>) {
        let core = self.0;
        let within_s = u32::try_from(ask.within.as_ms().div_ceil(1_000)).unwrap_or(u32::MAX);
        let since = core.env.ran_s().saturating_sub(within_s.saturating_add(1));

        let before = ask.before.map_or(Bound::Unbounded, Bound::Excluded);
        let mut hot = core.store.entries().range((Bound::Unbounded, before)).rev().peekable();
        let mut cold = core.store.cold().range((Bound::Unbounded, before)).rev().peekable();

        let mut found = Vec::new();
        let mut last = None;
        for _ in 0..SCAN_MAX {
            if found.len() >= ask.limit {
                return (found, last);
            }

            let (task, tells) = match (hot.peek().map(|(task, _)| **task), cold.peek().map(|(task, _)| *task)) {
                (Some(here), resting) if resting.is_none_or(|resting| resting < here) => {
                    let wanted = hot.next().filter(|(_, entry)| entry.has_ended() && entry.ended() >= since);
                    (here, wanted.is_some_and(|(_, entry)| self.tells(here, entry.acceptors(), &ask.present)))
                }
                (_, Some(resting)) => {
                    let wanted = cold.next().filter(|(_, cold)| !cold.is_tombstone && cold.ended >= since);
                    let tells = |acceptors: &[DeviceId]| self.tells(resting, acceptors.iter().copied(), &ask.present);
                    (resting, wanted.is_some_and(|(_, cold)| tells(&core.store.cold().locations(cold).acceptors)))
                }
                _ => return (found, None),
            };

            if tells {
                found.push(task);
            }
            last = Some(task);
        }
        (found, last)
    }

    fn tells(&self, task: TaskId, acceptors: impl Iterator<Item = DeviceId>, present: &BTreeSet<DeviceId>) -> bool {
        let replicas = self.replica_set(task).into_iter().chain(acceptors);
        replicas.into_iter().find(|device| present.contains(device)) == Some(self.0.env.me())
    }
}
