//! Lets the number of replicas follow the load, within a range (rule 33k). Keeps no state: the replicas that exist are the
//! number, and a step counts only after it has been wanted for a while.

use super::keeper::{KeeperStep, ReplicaState, StoredService, online};
use super::{could_run, is_available, listed_replicas};
use crate::{DeviceRecord, SchedulerView};

/// The permission of a device that leaves the replicas above the least number alone.
pub const SCALING_CAPABILITY: &str = "scaling";
/// The beginning of the name of the note with the [`ReplicaLoad`] of a replica.
pub const LOAD_NOTE_PREFIX: &str = "load/";
/// The time over which a load is measured, in milliseconds.
pub const LOAD_WINDOW_MS: u64 = 5_000;
/// All replicas stay busy for this long before another one starts. A new replica changes their load within two windows.
pub(super) const BUSY_MS: u64 = 3 * LOAD_WINDOW_MS;

/// The number of replicas that a definition asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicaRange {
    /// The least number.
    pub min: usize,
    /// The greatest number.
    pub max: usize,
    /// All replicas stay quiet for this many milliseconds before one goes.
    pub quiet_ms: u64,
}

impl From<usize> for ReplicaRange {
    fn from(count: usize) -> Self {
        Self { min: count, max: count, quiet_ms: 0 }
    }
}

/// How much of the time a client waits for the program of a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum ReplicaLoad {
    /// So little that twice as much is not busy.
    #[default]
    Quiet,
    /// Neither quiet nor busy.
    Usual,
    /// So much that half of it is not quiet.
    Busy,
}

impl ReplicaLoad {
    /// The load for a share of the time.
    #[must_use]
    pub const fn of_percent(percent: u64) -> Self {
        match percent {
            75.. => Self::Busy,
            25.. => Self::Usual,
            _ => Self::Quiet,
        }
    }

    /// The text of its note; a quiet replica has none.
    #[must_use]
    pub const fn note(self) -> Option<&'static str> {
        match self {
            Self::Quiet => None,
            Self::Usual => Some("usual"),
            Self::Busy => Some("busy"),
        }
    }

    fn is_of(self, replica: &ReplicaState<'_>) -> bool {
        let key = alloc::format!("{LOAD_NOTE_PREFIX}{}", replica.id);
        replica.holder.and_then(|at| at.capacity.notes.get(&key)).map(|note| note.as_str()) == self.note()
    }
}

/// The step for a service whose replicas are all of the newest revision, the ready ones first. `free` is an unused number.
pub(super) fn step(
    view: SchedulerView<'_>,
    StoredService { task, replicas: range, .. }: StoredService,
    replicas: &[&ReplicaState<'_>],
    free: u32,
) -> Option<KeeperStep> {
    if range.min >= range.max {
        return None;
    }

    let last = replicas.last()?;
    if replicas.len() > range.min && replicas.iter().all(|it| ReplicaLoad::Quiet.is_of(it)) {
        let is_mine = last.holder.is_none_or(|holder| holder.device == view.me());
        return is_mine.then_some(KeeperStep::Shrink(last.task, range.quiet_ms.max(BUSY_MS)));
    }

    let is_spare = |record: &DeviceRecord| {
        let has = &record.capacity;
        let is_free = is_available(has) && listed_replicas(has).all(|(id, _)| id.service != last.id.service);
        is_free && view.members().may_serve(record.device) && could_run(last.spec, record)
    };
    let is_busy = replicas.iter().all(|it| it.is_ready && ReplicaLoad::Busy.is_of(it));
    let grows = is_busy && replicas.len() < range.max && online(view).any(is_spare);
    grows.then_some(KeeperStep::Grow(task, free))
}
