//! Orders the attempts of a task by their fencing tokens, as an external resource that checks tokens does (rules 24,
//! 24f). The order only affects which facts a device writes: the meaning of written facts is the same in every version.

use super::{ClosedFact, DeviceFault, Fact, FactRecord, LeaseEnd, LeasedFact, ReleaseReason, keep};
use crate::id::Epoch;
use crate::task::TaskSpec;

impl FactRecord {
    /// The lease whose successful outcome should become the result. With side effects, that is the newest attempt that
    /// may have started: a resource has kept that attempt's writes, and refused the writes of older attempts.
    #[must_use]
    pub fn result(&self, spec: &TaskSpec) -> Option<Epoch> {
        let (lowest, _) = self.resolve().good?;
        if !spec.side_effects {
            return Some(lowest);
        }

        let newest = self.successes().max_by_key(|epoch| (self.token(*epoch), *epoch))?;
        // A record keeps only the lowest few successes (rule 9), and would drop that of a further attempt. So once it
        // has that many, the newest counts even if a newer attempt may have started.
        let is_last = self.successes().count() >= keep::OK_OUTCOMES;
        (is_last || !self.may_be_overtaken(newest)).then_some(newest)
    }

    /// The leases with a successful outcome.
    pub(crate) fn successes(&self) -> impl Iterator<Item = Epoch> {
        self.facts().filter_map(|fact| match fact {
            Fact::Closed(ClosedFact { epoch, close: LeaseEnd::Finished(outcome), .. }) if outcome.is_ok() => {
                Some(*epoch)
            }
            _ => None,
        })
    }

    /// Whether the attempt under the lease `epoch` has a higher token than the attempt under the lease `than`.
    pub(crate) fn is_newer(&self, epoch: Epoch, than: Epoch) -> bool {
        epoch != than && self.token(epoch) > self.token(than)
    }

    /// Whether an attempt may have started that is newer than the attempt under this lease.
    pub(crate) fn may_be_overtaken(&self, epoch: Epoch) -> bool {
        self.leases().any(|lease| self.is_newer(lease.epoch, epoch) && self.may_have_started(lease))
    }

    /// Whether the holder may have started the task under this lease. Only the holder's close can rule that out.
    fn may_have_started(&self, lease: &LeasedFact) -> bool {
        match self.close_of(lease) {
            None => true,
            Some(LeaseEnd::Finished(outcome)) => outcome.device_fault() != Some(DeviceFault::Unable),
            Some(LeaseEnd::Released(reason)) => !matches!(reason, ReleaseReason::Refused { .. } | ReleaseReason::Stale),
        }
    }

    /// The token of the attempt under a lease. An attempt that goes on under later leases (rule 27) keeps the epoch with
    /// which it started. A copy is a part of the attempt that it copies (rule 28e).
    fn token(&self, epoch: Epoch) -> Epoch {
        let Some(lease) = self.leases().find(|lease| lease.epoch == epoch) else { return epoch };
        if let Some(first) = lease.copy_of.filter(|first| *first < epoch) {
            return self.token(first);
        }

        let continued = self.leases().filter(|earlier| lease.continues(earlier) && self.close_of(earlier).is_none());
        continued
            .map(|earlier| earlier.epoch)
            .filter(|earlier| self.directly_follows(epoch, *earlier))
            .min()
            .unwrap_or(epoch)
    }

    /// Whether `epoch` comes directly after the lease `earlier` or its copy, as the epoch of a continuation does. A
    /// device may also take a task over without having received the lease that was granted to it. Its own lease then
    /// looks like a continuation except for the epoch, but begins a new attempt.
    fn directly_follows(&self, epoch: Epoch, earlier: Epoch) -> bool {
        let mut before = self.leases().filter(|lease| lease.copy_of.unwrap_or(lease.epoch) == earlier);
        before.any(|lease| lease.epoch.next() == (epoch.term(), epoch.n()))
    }

    /// The leases of all rounds.
    pub(crate) fn leases(&self) -> impl Iterator<Item = &LeasedFact> {
        self.facts().filter_map(|fact| if let Fact::Leased(lease) = fact { Some(lease) } else { None })
    }

    /// The end of a lease, if its holder has closed it.
    pub(crate) fn close_of(&self, lease: &LeasedFact) -> Option<&LeaseEnd> {
        self.facts().find_map(|fact| match fact {
            Fact::Closed(closed) if closed.epoch == lease.epoch => Some(&closed.close),
            _ => None,
        })
    }
}
