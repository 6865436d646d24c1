//! Internal invariants of the core. The simulator checks them after inputs.

use crate::core::Scheduler;
use alloc::format;
use alloc::string::String;
use core::fmt;

/// A violated invariant, which is a bug.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct InvariantViolation(pub String);

impl fmt::Display for InvariantViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Scheduler {
    /// Checks all invariants.
    ///
    /// # Errors
    /// The first violation found.
    pub fn check_invariants(&self) -> Result<(), InvariantViolation> {
        self.holder.check(self.is_blocked())?;
        for (task, entry) in self.store.entries().iter() {
            entry.check().map_err(|InvariantViolation(what)| InvariantViolation(format!("{task}: {what}")))?;
            let ended = entry.record().resolve().is_reportable();
            check(ended != self.store.open().contains(task), || {
                format!("{task} ended: {ended}, but its place in the index differs")
            })?;
            check(!(ended && self.coordinator.queue().contains(*task)), || {
                format!("{task} has ended and waits for a device")
            })?;
        }
        for (task, cold) in self.store.cold().iter() {
            check(!self.store.entries().contains_key(&task), || format!("{task} is evicted and still in memory"))?;
            check(cold.status().is_terminal(), || format!("{task} is evicted and {}", cold.status()))?;
        }
        self.replication.check_sums(&self.env, self.peers.members(), &self.store)?;
        let counted = self.coordinator.open_leases();
        let leases = self.store.entries().values().map(|entry| entry.coordinated().open_leases()).sum::<u32>();
        check(counted == leases, || format!("{leases} leases are open, {counted} are counted"))
    }
}

/// `what` is only formatted when the invariant is violated.
pub(crate) fn check(holds: bool, what: impl FnOnce() -> String) -> Result<(), InvariantViolation> {
    if holds { Ok(()) } else { Err(InvariantViolation(what())) }
}
