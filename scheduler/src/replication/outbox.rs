//! Sends facts in numbered frames once they are on disk here, and again until the peer has acknowledged that it stored
//! them (rules 14, 15), or if heartbeats show that leases are missing (rule 19).

use super::catch_up::is_left_to_digests;
use super::{RecordReplicator, ReplicationState, push_targets};
use crate::core::{PendingWork, Scheduler};
use crate::disk::WriteTracker;
use crate::id::{DeviceId, FewDevices, TaskId};
use crate::message::{FactsFrame, PeerMessage, RecordAnnouncement, ResendRequest, StoredAck};
use crate::record::{Fact, LeasedFact, SlotSet};
use crate::session::PeerSessions;
use crate::store::RecordEntry;
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use core::cell::OnceCell;

/// When missing facts are sent to a device (rule 14).
#[derive(Clone, Copy, PartialEq, Eq)]
enum SendUrgency {
    /// Immediately, because another device waits for them.
    Now,
    /// With the next frame or after a short delay: no other device sends them.
    Later,
    /// After a short delay, unless the device turns out to have them: their writer sends them as well.
    Perhaps,
}

impl RecordReplicator<'_> {
    /// Decides for each target device of a task what it still has to be sent, and when.
    pub(crate) fn push(&mut self, task: TaskId) {
        let now = self.env.now();
        let quiet = self.env.config().digest_quiet;
        let gather = self.env.config().gather.0;
        let Some(entry) = self.store.get(task) else { return };
        let targets = push_targets(self.env, self.peers, task, entry);
        let first = OnceCell::new();

        for target in targets.iter().copied() {
            let Some(entry) = self.store.get(task) else { return };
            let missing = entry.missing_at(target);
            if missing == 0 {
                // Another device was faster.
                if entry.replicas().is_batched(target) {
                    self.stop_gathering(target, task);
                }
                continue;
            }

            if is_left_to_digests(entry, target) {
                continue;
            }

            let first = || first.get_or_init(|| self.first_to_have(entry, &targets));
            let when = self.when(entry, missing, target, || first().contains(&target));
            let is_recent = entry.seen().is_recent(now, quiet);
            let comes = missing & entry.submitted_slots() != 0;
            if when == SendUrgency::Now {
                self.stop_gathering(target, task);
            }
            let is_held_back = !is_recent && self.replication.comparisons.is_comparing(target);
            if is_held_back || !self.peers.is_in_session(target) {
                continue;
            }

            let Some(entry) = self.store.get_mut(task) else { return };
            entry.replicas_mut().note_coming(target, comes);
            let deliveries = &mut self.replication.deliveries;
            let wait = match when {
                SendUrgency::Now => {
                    deliveries.queue(target, task);
                    continue;
                }
                // The device is about to answer what it has.
                SendUrgency::Perhaps if deliveries.is_announced(target, task, entry.record().hash()) => continue,
                SendUrgency::Later => gather,
                // One of a pair announces first, so that the other need not.
                SendUrgency::Perhaps if self.env.me() < target => 2 * gather,
                SendUrgency::Perhaps => 4 * gather,
            };

            entry.replicas_mut().note_batched(target);
            if deliveries.gather(target, task, when == SendUrgency::Perhaps) {
                self.agenda.set_earlier(TimerKind::Gather(target), now + TimeSpan(wait));
            }
        }
    }

    fn stop_gathering(&mut self, device: DeviceId, task: TaskId) {
        if self.store.get_mut(task).is_some_and(|entry| entry.replicas_mut().unbatch(device))
            && self.replication.deliveries.stop_gathering(device, task)
        {
            self.agenda.clear(TimerKind::Gather(device));
        }
    }

    /// The devices that get this device's facts at once: those that coordinate or run the task, and as many others as
    /// an unanswered submit waits for, the fastest first. The remaining replicas get a frame now and then.
    fn first_to_have(&self, entry: &RecordEntry, targets: &[DeviceId]) -> FewDevices {
        let up = |device: &&DeviceId| self.peers.is_up(**device);
        let state = entry.record().resolve();
        let mut first = FewDevices::new();
        // The end and decision of a holder are safe with its coordinator.
        let is_granted = |lease: &LeasedFact| lease.to == self.env.me() && lease.by != self.env.me() && up(&&lease.by);
        if !state.is_decided_by_holder() && !state.lease.is_some_and(is_granted) {
            first.extend(targets.iter().filter(up).copied());
            first.sort_by_key(|device| self.replication.deliveries.slowness(*device, self.env.now()));
            first.truncate(self.submits.disks_awaited(self.env) - 1);
        }
        first.extend(entry.acceptors());
        if let Some(lease) = state.lease {
            first.extend([lease.to, lease.by]);
            first.extend(state.copy.map(|copy| copy.to));
        } else if entry.spec().idempotency_key.is_some() {
            first.extend(entry.replica_set());
        }
        first
    }

    /// When the missing facts of a task are sent to a device. Nothing is delayed while a peer asks what is known.
    fn when(
        &self,
        entry: &RecordEntry,
        missing: SlotSet,
        target: DeviceId,
        is_first: impl Fn() -> bool,
    ) -> SendUrgency {
        if self.peers.is_awaited() {
            return SendUrgency::Now;
        }

        let mut when = SendUrgency::Perhaps;
        let state = entry.record().resolve();
        // A holder's decision is spread by the device that commits it.
        let marker = if state.is_decided_by_holder() { state.marker().map(|(marker, _)| marker) } else { None };
        for (_, fact) in entry.record().facts_in(missing) {
            let is_end = matches!(fact, Fact::Closed(_) | Fact::Settled(_) | Fact::Committed(_));
            let sender = marker.filter(|marker| is_end && *marker != target).or(fact.writer());
            if sender.and_then(|sender| self.peers.get(sender)).is_some_and(|sender| sender.is_up()) {
                continue;
            }

            let may_wait = match fact {
                Fact::Committed(_) => !entry.acceptors().any(|by| by == target),
                Fact::Submitted(_) | Fact::DepDone(_) | Fact::Leased(_) | Fact::Closed(_) | Fact::Settled(_) => {
                    sender == Some(self.env.me()) && !is_first()
                }
                Fact::CancelAsked(_) | Fact::Reopened(_) | Fact::Unknown { .. } => false,
            };
            if !may_wait {
                return SendUrgency::Now;
            }
            when = SendUrgency::Later;
        }
        when
    }

    /// Sends the batched facts to a device, and announces the records that it probably has.
    pub(crate) fn gather_due(&mut self, device: DeviceId) {
        self.announce(device);
        if self.peers.is_in_session(device) {
            self.replication.deliveries.send_later_ones(device);
        }
    }

    /// Sends everything batched for a device, including records announced but not yet answered.
    fn pass_on(&mut self, device: DeviceId) {
        self.agenda.clear(TimerKind::Gather(device));
        let is_in_session = self.peers.is_in_session(device);
        self.replication.deliveries.send_all(device, is_in_session);
    }

    /// Flushes all batches if an ask or answer is pending, because these must come after all facts known here.
    pub(crate) fn pass_on_if_awaited(&mut self) {
        let gathering = self.replication.deliveries.gathering();
        if !gathering.is_empty() && self.peers.is_awaited() {
            gathering.clone().into_iter().for_each(|device| self.pass_on(device));
        }
    }

    /// Sends the frames that are ready.
    pub(crate) fn flush_outboxes(&mut self) {
        // Runs with every input, so only devices with something to send are examined.
        for device in self.replication.deliveries.take_unsent() {
            let is_in_session = self.peers.is_in_session(device);
            let deliveries = &mut self.replication.deliveries;
            while is_in_session && let Some(message) = deliveries.next_frame(device, self.env, self.store, self.agenda)
            {
                self.agenda.send(device, message);
            }
            deliveries.keep_unsent(device);
        }
    }

    /// Sends everything unacknowledged again, because the peer missed a frame or may have.
    pub(crate) fn resend(&mut self, to: DeviceId) {
        self.unsend(to);
        self.resend_leases(to);
        self.dirty_missing(to);
    }

    /// Sends all facts about leases between this device and a peer again.
    fn resend_leases(&mut self, device: DeviceId) {
        for (task, entry) in self.store.entries_mut() {
            let between = entry.record().facts().any(|fact| match fact {
                Fact::Leased(lease) => {
                    [(self.env.me(), device), (device, self.env.me())].contains(&(lease.by, lease.to))
                }
                _ => false,
            });
            if between && entry.record().resolve().committed.is_none() {
                let leases = entry
                    .record()
                    .slots()
                    .filter(|(_, fact)| matches!(fact, Fact::Submitted(_) | Fact::Leased(_) | Fact::Closed(_)))
                    .fold(0, |mask, (slot, _)| mask | 1 << slot);
                entry.replicas_mut().send_again(device, leases);
                self.agenda.recheck(task);
            }
        }
    }

    /// Sends overdue frames and announcements again; called with each beat.
    pub(crate) fn check_frames(&mut self, to: DeviceId) {
        let is_overdue = |sent: MonoTime| self.env.now().since(sent) >= self.env.config().dead;
        if self.replication.deliveries.is_frame_overdue(to, is_overdue) {
            self.resend(to);
        } else if self.replication.deliveries.is_answer_overdue(to, is_overdue) {
            self.pass_on(to);
        }
    }

    /// Handles a peer's acknowledgement.
    pub(crate) fn handle_stored(&mut self, from: DeviceId, stored: StoredAck) {
        let Some(contents) = self.replication.deliveries.stored(from, stored.upto, self.env.now()) else {
            self.agenda.count_dropped();
            return;
        };
        for (task, hash) in contents.evicted {
            if self.store.cold().record(task).is_some_and(|cold| cold.hash == hash) {
                self.store.note_stored(task, from);
            }
        }
        for placed in contents.facts {
            let Some(entry) = self.store.get_mut(placed.task) else { continue };
            if entry.acknowledged(from, placed.slot, placed.key) {
                self.see_copy(placed.task, from, 1 << placed.slot);
            }
        }
    }

    /// Notes that a peer has these facts on disk. The task is re-evaluated only if that may change what to do: if the
    /// replica is new, if this device has decided the task and waits for others to store that, or if the record might
    /// be evicted.
    pub(super) fn see_copy(&mut self, task: TaskId, device: DeviceId, slots: SlotSet) {
        let Some(entry) = self.store.get_mut(task) else { return };
        let is_new = entry.replicas_mut().note_stored(device, slots);
        let state = entry.record().resolve();
        let decided = state.committed.is_none() && state.marker().is_some_and(|(marker, _)| marker == self.env.me());
        if is_new || decided || (entry.has_ended() && !entry.digested().watched) {
            self.agenda.recheck(task);
        } else {
            self.submits.touch(task);
            if entry.missing_at(device) == 0 {
                self.stop_gathering(device, task);
            }
        }
    }

    /// After a peer's restart, sends it open tasks again that it should have and this device should not. Its evicted
    /// records do not remember who else has them; this way it answers with the end if there is one.
    pub(crate) fn resend_after_restart(&mut self, device: DeviceId) {
        for task in self.store.open().clone() {
            self.refresh_replica_set(task);
            let me = self.env.me();
            let Some(entry) = self.store.get_mut(task) else { continue };
            let shares = |entry: &crate::store::RecordEntry, device: DeviceId| {
                entry.replica_set().contains(&device) || entry.acceptors().any(|by| by == device)
            };
            if shares(entry, device) && !shares(entry, me) {
                entry.replicas_mut().doubt(device);
                self.agenda.recheck(task);
            }
        }
    }

    /// Re-evaluates every task of which a peer lacks facts.
    pub(crate) fn dirty_missing(&mut self, device: DeviceId) {
        for (task, entry) in self.store.entries().iter() {
            if entry.missing_at(device) != 0 {
                self.agenda.recheck(*task);
            }
        }
    }

    /// Marks facts in flight to a peer as unsent, to be sent again in the next session.
    pub(crate) fn unsend(&mut self, device: DeviceId) {
        let is_in_session = self.peers.is_in_session(device);
        if is_in_session {
            // Otherwise the tasks are re-evaluated with the next session.
            self.agenda.recheck_all(self.replication.deliveries.ungather(device));
            self.agenda.clear(TimerKind::Gather(device));
        }
        for placed in self.replication.deliveries.unsend(device) {
            if let Some(entry) = self.store.get_mut(placed.task) {
                entry.replicas_mut().unsend(device, is_in_session);
                self.agenda.recheck(placed.task);
            }
        }
    }
}

impl ReplicationState {
    /// Acknowledges frames and announcements whose facts are on disk.
    pub(crate) fn flush_acks(&mut self, disk: &WriteTracker, peers: &PeerSessions, agenda: &mut PendingWork) {
        let Self { deliveries, loads, .. } = self;
        for (device, acks) in deliveries.take_acks(disk, |ticket| loads.is_done(ticket)) {
            if !peers.is_in_session(device) {
                continue;
            }
            for entries in acks.announced {
                agenda.send(device, PeerMessage::Announce(RecordAnnouncement { entries, reply: false }));
            }
            if let Some(upto) = acks.frames {
                agenda.send(device, PeerMessage::Stored(StoredAck { upto }));
            }
        }
    }
}

impl Scheduler {
    /// Handles a frame of facts.
    pub(crate) fn handle_facts(&mut self, from: DeviceId, frame: FactsFrame) {
        // Frame numbers start with the sender's boot count. A number beyond its current boots is false; accepting it
        // would hide every missing frame from then on.
        let life = self.peers.inc_of(from).map_or(0, |inc| inc.boots);
        if frame.first > frame.frame || frame.frame >> 32 > life.into() {
            self.agenda.count_dropped();
            return;
        }

        let streamed = self.replicator().streamed_in(&frame.facts);
        for (task, fact) in frame.facts {
            self.learn(Some(from), task, fact);
        }
        self.replicator().note_streamed(&streamed);

        let horizon = self.disk.horizon();
        let ticket = self.replication.open_ticket();
        let deliveries = &mut self.replication.deliveries;
        match deliveries.arrived(from, frame.first, frame.frame) {
            Ok(()) => deliveries.owe_frame(from, frame.frame, horizon, ticket),
            Err(true) => self.agenda.send(from, PeerMessage::Resend(ResendRequest)),
            Err(false) => {}
        }
    }
}
