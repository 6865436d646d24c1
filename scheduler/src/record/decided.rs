//! Finds the lease that a task's end names (rule 11a). The lease is used only in reports, never for a decision.

use super::{ClosedFact, Fact, FactRecord, LeaseEnd, LeasedFact};
use crate::id::Epoch;

impl FactRecord {
    /// The lease whose outcome belongs to the decision. If the record lacks the lease, it is rebuilt from its `Closed`,
    /// with the holder as its granter and without a score.
    #[must_use]
    pub fn decided_lease(&self) -> Option<LeasedFact> {
        let epoch = self.resolve().settled?.verdict.epoch()?;
        self.leases().find(|lease| lease.epoch == epoch).copied().or_else(|| self.rebuilt_lease(epoch))
    }

    fn rebuilt_lease(&self, epoch: Epoch) -> Option<LeasedFact> {
        let (by, by_inc) =
            self.closes().filter(|closed| closed.epoch == epoch).map(|closed| (closed.by, closed.by_inc)).min()?;

        // Attempts are counted from the start of the lease's round, which is above the epoch `floor`. The start of an
        // earlier round is not known, so for a lease of such a round all lower leases count.
        let current_floor = self.resolve().floor;
        let floor = if current_floor < epoch { current_floor } else { Epoch::default() };
        let is_earlier = |other: Epoch| floor < other && other < epoch;

        // The attempt's number is that of the last known lease before it, plus the failures from that lease on.
        let previous = self.leases().filter(|lease| is_earlier(lease.epoch)).max_by_key(|lease| lease.epoch);
        let (since, attempt, losses) =
            previous.map_or((floor, 1, 0), |lease| (lease.epoch, lease.attempt, lease.losses));
        let failures =
            self.closes().filter(|closed| is_earlier(closed.epoch) && closed.epoch >= since && uses_attempt(closed));
        let attempt = attempt.saturating_add(failures.count() as u32);

        Some(LeasedFact { epoch, to: by, to_inc: by_inc, by, by_inc, attempt, losses, score_ppm: 0, copy_of: None })
    }

    fn closes(&self) -> impl Iterator<Item = &ClosedFact> {
        self.facts().filter_map(|fact| if let Fact::Closed(closed) = fact { Some(closed) } else { None })
    }
}

/// Whether the lease ended with a failure of the task itself, which uses up an attempt.
fn uses_attempt(closed: &ClosedFact) -> bool {
    let LeaseEnd::Finished(outcome) = &closed.close else { return false };
    !outcome.is_ok() && !outcome.waits_for_data() && outcome.device_fault().is_none()
}
