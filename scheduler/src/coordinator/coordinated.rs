//! The part of a task's entry that belongs to its coordinator. Kept there, because it is needed whenever the task is
//! evaluated again.

use super::{KnownData, KnownNeeds};
use crate::id::DeviceId;
use crate::queue::InputSize;
use crate::task::TaskTraits;
use crate::time::MonoTime;
use alloc::boxed::Box;

/// A lease that is counted among this device's open leases.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct CountedLease {
    pub(super) holder: DeviceId,
    /// See [`super::lease_hash`].
    pub(super) hash: u64,
}

/// The coordinator's state for one task.
#[derive(Clone, Debug, Default)]
pub(crate) struct CoordinatedTask {
    /// The task's lease and the lease of its copy, in this order, while they count among this device's open leases.
    pub(super) counted: [Option<CountedLease>; 2],
    /// The things that the task needs on a device, such as a program or files. The node reads them from the payload, whereas
    /// the submitter states the task's requirements.
    pub(super) needs: KnownNeeds,
    /// The task's traits, if it is a command and has waited here.
    pub(super) traits: Option<Box<TaskTraits>>,
    /// The task's large data.
    pub(super) data: KnownData,
    /// The size of the task's input, if it is a command of a job and has waited here.
    pub(super) size: Option<InputSize>,
    /// Whether the task's dependencies are being queried.
    pub(super) awaits: bool,
    /// The commit waits for a second disk until this time; zero if it has never waited.
    pub(super) copy_due: MonoTime,
}

impl CoordinatedTask {
    pub(super) fn size(&self) -> InputSize {
        self.size.unwrap_or_default()
    }

    /// Whether a warm worker, a process that keeps running between tasks, could serve the task.
    pub(super) fn wants_warm_process(&self) -> bool {
        matches!(&self.data, KnownData::Large(data) if data.warm.is_some())
    }

    /// How many of its leases are counted among this device's open ones.
    pub(crate) fn open_leases(&self) -> u32 {
        self.counted.iter().flatten().count() as u32
    }
}
