//! The part of a task's entry that belongs to its coordinator. Kept there, because it is needed whenever the task is
//! evaluated again.

use super::{KnownData, KnownNeeds};
use crate::id::DeviceId;
use crate::queue::InputSize;
use crate::task::TaskTraits;
use crate::time::MonoTime;
use alloc::boxed::Box;

/// Kept with a task that this device coordinates.
#[derive(Clone, Debug, Default)]
pub(crate) struct CoordinatedTask {
    /// For the lease and for its copy: the holder under which it is counted among this device's open leases, and its
    /// hash there.
    pub(super) counted: [Option<(DeviceId, u64)>; 2],
    /// Its needs of a device besides its requirements.
    pub(super) needs: KnownNeeds,
    /// Its traits, if it is a command and has waited here.
    pub(super) traits: Option<Box<TaskTraits>>,
    /// Its large data.
    pub(super) data: KnownData,
    /// The size of its input, if it is a command of a job and has waited here.
    pub(super) size: Option<InputSize>,
    /// Its dependencies are being queried.
    pub(super) awaits: bool,
    /// Its end waits until then for a second disk; zero if it has never waited.
    pub(super) copy_due: MonoTime,
}

impl CoordinatedTask {
    pub(super) fn size(&self) -> InputSize {
        self.size.unwrap_or_default()
    }

    pub(super) fn wants_warm_process(&self) -> bool {
        matches!(&self.data, KnownData::Large(data) if data.warm.is_some())
    }

    /// How many of its leases are counted among this device's open ones.
    pub(crate) fn open_leases(&self) -> u32 {
        self.counted.iter().flatten().count() as u32
    }
}
