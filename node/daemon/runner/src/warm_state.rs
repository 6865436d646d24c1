//! Connects warm processes with the device: tells them whether they may stay, and the device which ones it has. Knows
//! no process, so it exists on every system.

use rc_scheduler::Capacity;
use std::collections::BTreeMap;
use tokio::sync::watch;

/// Idle processes that a device with fewer slots may keep, so that a few task types can take turns.
const IDLE_MIN: usize = 4;
/// Memory is short if less than a tenth of it is available, and less than this.
const MEMORY_SPARE_BYTES: u64 = 1 << 30;

/// The state of one device. Clones refer to the same.
#[derive(Debug, Clone, Default)]
pub struct WarmState {
    /// The number of idle processes that may stay.
    pub(crate) idle_max: watch::Sender<usize>,
    /// The number of processes for each affinity key.
    pub(crate) keys: watch::Sender<BTreeMap<u32, usize>>,
}

impl WarmState {
    /// Ends idle processes and keeps no new ones while the device takes no work or is short of memory.
    pub fn follow(&self, device: &Capacity) {
        let memory = device.memory_available_bytes.zip(device.memory_total_bytes);
        let is_short = memory.is_some_and(|(available, total)| available < MEMORY_SPARE_BYTES.min(total / 10));
        let has_room = device.blocked.is_empty() && !is_short;
        let idle_max = if has_room { IDLE_MIN.max(device.max_concurrent_tasks as usize) } else { 0 };
        self.idle_max.send_if_modified(|old| std::mem::replace(old, idle_max) != idle_max);
    }

    /// Returns an affinity key if a process has it. Computes it only if there is any process.
    pub fn listed(&self, key: impl FnOnce() -> Option<u32>) -> Option<u32> {
        let keys = self.keys.borrow();
        (!keys.is_empty()).then(key)?.filter(|key| keys.contains_key(key))
    }

    /// Follows the affinity keys of the processes.
    pub fn keys(&self) -> watch::Receiver<BTreeMap<u32, usize>> {
        self.keys.subscribe()
    }
}
