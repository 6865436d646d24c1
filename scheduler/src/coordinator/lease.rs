//! Grants leases (rules 4, 23).

use super::Coordinator;
use crate::core::{LocalContext, Scheduler};
use crate::id::{DeviceId, Epoch, Incarnation, TaskId};
use crate::record::{Fact, LeaseEnd, LeasedFact, ResolvedState};

/// The purpose of a lease.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LeasePurpose {
    /// The next attempt.
    Next,
    /// A copy beside the running attempt.
    Copy,
    /// The attempt that runs here goes on under a lease of this device, because its coordinator is lost.
    Continuation,
    /// The attempt that runs here goes on after a split, although the other side has replaced it or given it up. The new
    /// lease outranks all others, and carries these counts.
    Kept { attempt: u32, losses: u32 },
}

/// The counts that a lease carries.
struct LeaseCounts {
    attempt: u32,
    /// How many leases have ended without the task's fault, e.g. because the holder went offline.
    losses: u32,
}

impl LeaseCounts {
    /// The counts of the next lease of a task. `handed_over` is the number of losses to add if the last failure uses up
    /// no attempt; see [`Coordinator::handed_over`].
    fn next(state: &ResolvedState<'_>, kind: LeasePurpose, handed_over: Option<u32>) -> Self {
        if let LeasePurpose::Kept { attempt, losses } = kind {
            return Self { attempt, losses };
        }
        let Some(last) = state.lease else { return Self { attempt: 1, losses: 0 } };

        let (attempt, losses) = match state.closed.map(|closed| &closed.close) {
            // A copy or a continuation is neither an attempt nor a loss.
            _ if kind != LeasePurpose::Next => (last.attempt, last.losses),
            _ if handed_over.is_some() => (last.attempt, last.losses.saturating_add(handed_over.unwrap_or(0))),
            // The attempt failed, or its copy, or both.
            _ if state.failure().is_some() => (last.attempt.saturating_add(1), last.losses),
            _ if state.data_wait().is_some() => (last.attempt, last.losses),
            // A release is free if the device was reclaimed by its owner, or was too busy.
            Some(LeaseEnd::Released(why)) if why.is_free() => (last.attempt, last.losses),
            _ => (last.attempt, last.losses.saturating_add(1)),
        };
        Self { attempt, losses }
    }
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

    /// Replaces the lease under which a task runs here, because its coordinator is lost. Returns the new epoch.
    pub(crate) fn lease_again(&mut self, task: TaskId, lease: &LeasedFact) -> Option<Epoch> {
        self.grant(task, self.env.me(), lease.score_ppm, LeasePurpose::Continuation)
    }

    /// Leases a task to this device again after a split, so that the attempt that runs here goes on in place of all others
    /// (rule 27c). Returns the new epoch.
    pub(crate) fn lease_kept(&mut self, task: TaskId, attempt: u32, losses: u32) -> Option<Epoch> {
        self.grant(task, self.env.me(), 0, LeasePurpose::Kept { attempt, losses })
    }

    fn grant(&mut self, task: TaskId, to: DeviceId, score_ppm: u32, kind: LeasePurpose) -> Option<Epoch> {
        let to_inc = if to == self.env.me() { self.env.inc() } else { self.peers.inc_of(to)? };
        let entry = self.store.get(task)?;
        let state = entry.record().resolve();

        // The new epoch must be above the `fence`, the task's highest lease so far. A continuation stays in the term of
        // that lease: if another device has taken the task over, in a later term, its attempt has the newer fencing token
        // and wins.
        let own_term = self.peers.term();
        let (term, n) = match state.fence {
            Some(last) if kind == LeasePurpose::Continuation || last.epoch.term() >= own_term => last.epoch.next(),
            _ => (own_term, 0),
        };
        let epoch = Epoch::new(term, n, tag(&self.env));

        let copy_of = if kind == LeasePurpose::Copy { state.lease.map(|first| first.epoch) } else { None };
        let handed_over = self.coordinator.handed_over(&self.env, &self.peers, &self.devices, entry, to);
        let LeaseCounts { attempt, losses } = LeaseCounts::next(&state, kind, handed_over);
        let by = self.env.me();
        let by_inc = self.env.inc();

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
    let me = env.me();
    let Incarnation { boots, wakes } = env.inc();
    let mut hasher = blake3::Hasher::new();
    hasher.update(&me.0).update(&boots.to_le_bytes()).update(&wakes.to_le_bytes());
    let [a, b, c, ..] = *hasher.finalize().as_bytes();
    u32::from_le_bytes([a, b, c, 0])
}
