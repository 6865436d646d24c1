//! Grants leases (rules 4, 23).

use super::Coordinator;
use crate::core::{LocalContext, Scheduler};
use crate::id::{DeviceId, Epoch, Incarnation, TaskId};
use crate::record::{Fact, LeaseEnd, LeasedFact};

/// The purpose of a lease.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LeasePurpose {
    /// The next attempt.
    Next,
    /// A copy beside the running attempt.
    Copy,
    /// The running attempt goes on under a lease of this device.
    Continuation,
    /// The same above the leases of others, with these numbers.
    Kept { attempt: u32, losses: u32 },
}

impl Scheduler {
    /// Leases a task to a device. The caller has checked that the task is free and that the device has room.
    pub(crate) fn lease(&mut self, task: TaskId, to: DeviceId, score_ppm: u32) {
        self.grant(task, to, score_ppm, LeasePurpose::Next);
    }

    /// Leases a copy of a running attempt to another device.
    pub(super) fn lease_copy(&mut self, task: TaskId, to: DeviceId, score_ppm: u32) {
        self.grant(task, to, score_ppm, LeasePurpose::Copy);
    }

    /// Leases a task to this device again, which runs it under a lease of a lost coordinator. Returns the new epoch.
    pub(crate) fn lease_again(&mut self, task: TaskId, lease: &LeasedFact) -> Option<Epoch> {
        self.grant(task, self.env.me(), lease.score_ppm, LeasePurpose::Continuation)
    }

    /// Leases a task to this device again, whose attempt goes on in place of all others (rule 27c). Returns the new epoch.
    pub(crate) fn lease_kept(&mut self, task: TaskId, attempt: u32, losses: u32) -> Option<Epoch> {
        self.grant(task, self.env.me(), 0, LeasePurpose::Kept { attempt, losses })
    }

    fn grant(&mut self, task: TaskId, to: DeviceId, score_ppm: u32, kind: LeasePurpose) -> Option<Epoch> {
        let is_copy = kind == LeasePurpose::Copy;
        let to_inc = if to == self.env.me() { Some(self.env.inc()) } else { self.peers.inc_of(to) }?;
        let entry = self.store.get(task)?;
        let state = entry.record().resolve();

        let (mut term, mut n, mut attempt, mut losses) = (self.peers.term(), 0, 1, 0);
        // A continuation stays in the term of the lease before it: if another device has taken the task over, in a later
        // term, its attempt has the newer fencing token and wins.
        if let Some(last) = state.fence.filter(|last| kind == LeasePurpose::Continuation || last.epoch.term() >= term) {
            (term, n) = last.epoch.next();
        }

        let copy_of = state.lease.filter(|_| is_copy).map(|first| first.epoch);
        let handed_over = self.coordinator.handed_over(&self.env, &self.peers, &self.devices, entry, to);
        if let LeasePurpose::Kept { attempt: kept, losses: lost } = kind {
            (attempt, losses) = (kept, lost);
        } else if let Some(last) = state.lease {
            let close = state.closed.map(|closed| &closed.close);
            (attempt, losses) = match close {
                // Neither an attempt nor a loss.
                _ if kind != LeasePurpose::Next => (last.attempt, last.losses),
                _ if handed_over.is_some() => (last.attempt, last.losses.saturating_add(handed_over.unwrap_or(0))),
                // The attempt failed, or its copy, or both.
                _ if state.failure().is_some() => (last.attempt.saturating_add(1), last.losses),
                _ if state.data_wait().is_some() => (last.attempt, last.losses),
                Some(LeaseEnd::Released(why)) if why.is_free() => (last.attempt, last.losses),
                _ => (last.attempt, last.losses.saturating_add(1)),
            };
        }

        let by = self.env.me();
        let by_inc = self.env.inc();
        let epoch = Epoch::new(term, n, tag(&self.env));
        if kind == LeasePurpose::Next {
            let Coordinator { queue, runs, .. } = &mut self.coordinator;
            queue.serve(task, runs);
        }
        self.coordinator.account_mut(to).lease(self.env.now());
        self.write(
            task,
            Fact::Leased(LeasedFact { epoch, to, to_inc, by, by_inc, attempt, losses, score_ppm, copy_of }),
        );
        Some(epoch)
    }
}

/// 24 bits that distinguish the leases of two coordinators that do not hear each other and picked the same term.
fn tag(env: &LocalContext) -> u32 {
    let (me, Incarnation { boots, wakes }) = (env.me(), env.inc());
    let mut hasher = blake3::Hasher::new();
    hasher.update(&me.0).update(&boots.to_le_bytes()).update(&wakes.to_le_bytes());
    let [a, b, c, ..] = *hasher.finalize().as_bytes();
    u32::from_le_bytes([a, b, c, 0])
}
