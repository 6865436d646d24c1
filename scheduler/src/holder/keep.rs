//! Keeps an attempt running that a device on the other side of a split has given up or replaced (rules 27c, 27h).
//!
//! A phone loses its Wi-Fi after 350 s of a command of 380 s, and a NAS starts the command again. When the phone is back, it
//! learns of the NAS's higher lease, which would stop its attempt. The NAS has done 31 s, so the phone leases the task to
//! itself above that lease instead, and the NAS stops.

use super::LeasePhase;
use super::give_way::work;
use crate::core::Scheduler;
use crate::id::TaskId;
use crate::record::{Fact, FactKey, LeasedFact, ResolvedState, TaskVerdict};
use crate::service::is_replica;
use crate::session::{OwnAbsence, PeerSession};
use crate::store::RecordEntry;
use crate::suspension::AttemptNote;
use crate::task::TaskTraits;
use crate::time::TimeSpan;

impl Scheduler {
    /// Leases a task to this device again, above all other leases, if its attempt here should go on.
    pub(crate) fn keep_attempt(&mut self, task: TaskId) {
        let Some(run) = self.holder.runs.get(task).filter(|run| run.phase == LeasePhase::Running) else { return };
        if run.is_copy {
            return;
        }
        let Some(entry) = self.store.get(task) else { return };
        let record = entry.record();
        let state = record.resolve();
        if state.cancel_asked || self.peers.absence() == OwnAbsence::Stopped || !self.is_disk_healthy() {
            return;
        }

        // After many other leases, the record may have dropped the lease of this attempt. It then counts as the first
        // attempt, without losses.
        let (attempt, losses) = match record.slot_of(&FactKey::Leased(run.epoch)).and_then(|slot| record.get(slot)) {
            Some(Fact::Leased(own)) => (own.attempt, own.losses),
            _ => (1, 0),
        };
        let goes_on = match (state.settled, state.lease) {
            (Some(settled), _) if matches!(settled.verdict, TaskVerdict::Result(_)) => false,
            // The task was ended by a device that may not have known of this attempt: it has withdrawn the task (rule
            // 24h), or has committed the end on its own disk alone.
            (Some(_), _) => record.is_withdrawn() || state.committed.is_some_and(|committed| committed.disks == 1),
            (None, Some(rival)) if rival.to != self.env.me() => {
                self.wins_over(entry, &state, rival, losses) || self.is_ahead_of(task, &state, rival)
            }
            (None, _) => false,
        };
        if !goes_on {
            return;
        }

        // A lease with the same counts would only continue the old one, and keep its low fencing token. With one more
        // loss, it counts as the newest attempt, so that its success becomes the result (rule 24).
        let losses = losses.saturating_add(u32::from(!is_replica(entry.spec())));
        self.begin_round(task);
        if let Some(epoch) = self.lease_kept(task, attempt, losses) {
            self.holder.continue_as(&self.env, &mut self.agenda, task, epoch);
        }
    }

    /// Whether the attempt here, whose lease counts `losses` losses, wins over a higher lease of another device.
    fn wins_over(&self, entry: &RecordEntry, state: &ResolvedState<'_>, rival: &LeasedFact, losses: u32) -> bool {
        let was_alone = self.peers.absence() == OwnAbsence::Alone;
        // The rival's hello shows whether it has been away, but its lease may arrive earlier, through a third device.
        // So a rival that is still lost counts as away, too. That proves nothing if this device was alone, because it
        // has then lost everybody.
        let is_rival_lost = !was_alone && self.peers.get(rival.to).is_some_and(PeerSession::is_confirmed_lost);
        let was_rival_away = is_rival_lost || self.peers.inc_of(rival.to) > Some(rival.to_inc);
        let is_rival_over = state.closed.is_some() && state.good.is_none();

        if is_replica(entry.spec()) {
            // Two replicas that both run: if only one holder was away, the other one's replica stays. Otherwise this
            // one stays if fewer losses came before its lease.
            is_rival_over || (was_alone, losses) < (was_rival_away, rival.losses)
        } else {
            // Any other task wins only over a lease that a device gave to itself and that has ended without a success.
            // It loses if only this device was away.
            is_rival_over && rival.by == rival.to && (was_rival_away || !was_alone)
        }
    }

    /// Whether the attempt here is a command without a grant, and has done more work than the one that has replaced it.
    fn is_ahead_of(&self, task: TaskId, state: &ResolvedState<'_>, rival: &LeasedFact) -> bool {
        let Some((entry, run)) = self.store.get(task).zip(self.holder.runs.get(task)) else { return false };
        let spec = entry.spec();
        if spec.task_type != "command"
            || is_replica(spec)
            || TaskTraits::of(spec).grant.is_some()
            || state.good.is_some()
        {
            return false;
        }

        // Only the older of two attempts may contest, or they would take the task from each other for ever.
        let record = entry.record();
        let is_rival_older = record
            .leases()
            .any(|lease| lease.to == rival.to && lease.epoch < run.started_as && record.close_of(lease).is_none());
        if rival.epoch < run.epoch || is_rival_older {
            return false;
        }

        let Some(capacity) = self.devices.get(rival.to).map(|record| &record.capacity) else { return false };
        let listed = AttemptNote::of(capacity, task, rival.epoch).and_then(|note| note.run_time(self.env.wall_ms()));
        // The rival's list may not have arrived yet. Its lease was written after this device was last heard.
        let longest = self.peers.alone_since().map(|since| self.env.now().since(since));
        let has_ended = state.closed.is_some().then_some(TimeSpan::ZERO);

        let own_work = work(self.holder.run_time(task, self.env.now()), &self.devices.own().capacity);
        [listed, longest, has_ended].into_iter().flatten().min().is_some_and(|ran| work(ran, capacity) < own_work)
    }
}
