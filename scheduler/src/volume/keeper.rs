//! Decides what one device does next for a volume, and when (rules 35c to 35k). Carries nothing out.

use super::ledger::{HOLDERS_WANTED, HomeNote, VolumeSnapshot};
use super::situation::{DeviceCondition, VolumePeer, VolumeSituation, VolumeUser};
use super::state::{DirectoryStage, VolumeState};
use crate::blob::BlobRef;
use crate::id::{DeviceId, TaskId};
use crate::replication::rendezvous;
use crate::schedule::{SETTLE_MS, TURN_MAX, TURN_MS};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// The latest time for the first snapshot of a new volume.
const FIRST_SNAPSHOT_MS: u64 = 10_000;
/// The time for which a holder may be offline before another device gets a copy in its place.
const HOLDER_ABSENCE_MS: u64 = 60_000;
/// The pause after a step has failed; it doubles.
const PAUSE_MIN_MS: u64 = 2_000;
const PAUSE_MAX_MS: u64 = 120_000;
/// The wait of a step whose time already counts, but which lacks something else.
const NOT_YET: u64 = u64::MAX;

/// Something that a device does for a volume. Each ends with a call to [`VolumeState`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum VolumeStep {
    /// Store the directory.
    Snapshot,
    /// Bring a snapshot to a device.
    Copy(BlobRef, DeviceId),
    /// Bring a snapshot here.
    Fetch(BlobRef),
    /// Make the directory from the newest snapshot.
    Fill,
    /// Give the volume to a device.
    HandOver(DeviceId),
    /// Become the home without consent.
    TakeOver,
    /// See [`VolumeState::renew`].
    Renew,
    /// See [`VolumeState::give_up`].
    GiveUp,
    /// See [`VolumeState::set_aside`].
    SetAside(u64, u64),
    /// Delete the directory.
    Discard,
    /// Bring this directory here, and see [`VolumeState::restore`].
    Restore(BlobRef),
    /// See [`VolumeState::note_stay`].
    NoteStay,
    /// See [`VolumeState::note_reunion`]. Its wait begins anew in another network.
    NoteReunion(u64),
}

/// A user's request to this device.
#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum VolumeWish {
    /// A snapshot now.
    Snapshot,
    /// A handover.
    MoveTo(DeviceId),
    /// A takeover.
    TakeOver,
    /// This directory in place of the volume's files.
    Restore(BlobRef),
}

impl VolumeWish {
    /// A wish that cannot be met now is dropped, so that it surprises nobody later.
    fn is_possible(self, state: &VolumeState, here: &VolumeSituation) -> bool {
        match self {
            Self::Snapshot => state.needs_snapshot(),
            Self::Restore(_) => state.current().is_some(),
            Self::MoveTo(to) if to == here.me.device => state.current().is_some_and(|it| it.note.is_automatic),
            Self::MoveTo(to) => {
                state.current().is_some() && here.online().any(|peer| peer.device == to && peer.takes_copies())
            }
            Self::TakeOver => state.current().is_none() && state.best_copy(here).is_some(),
        }
    }
}

/// The keeper's decision.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct VolumePlan {
    /// The device lists the volume's permission. Without it, a command that has the volume is stopped.
    pub serves: bool,
    /// A command may get the volume.
    pub may_start: bool,
    /// The steps that are due, the most urgent first.
    pub due: Vec<VolumeStep>,
    /// When time alone may change the plan.
    pub wake_ms: Option<u64>,
}

/// The memory of one device for one volume. It begins anew when the device starts or wakes.
#[derive(Clone, Debug, Default)]
pub struct VolumeKeeper {
    /// See [`VolumeWish`]. It ends with its step, or with a failure.
    pub wish: Option<VolumeWish>,
    /// The least time between two snapshots of a running command, because they hold it still for long.
    pub every_min_ms: u64,
    /// The device that is to get the volume. Scores change, and a transfer should not begin again for that.
    successor: Option<DeviceId>,
    /// The device for which the command is stopped; this one for a restore.
    closing_for: Option<DeviceId>,
    /// Since when each step has been wanted.
    wanted: BTreeMap<VolumeStep, u64>,
    /// When each step has failed, and the pause after that.
    failed: BTreeMap<VolumeStep, (u64, u64)>,
}

/// The steps that are wanted, each with the time for which it must have been.
type WantedSteps = Vec<(VolumeStep, u64)>;

impl VolumeKeeper {
    /// Decides. `now_ms` is the time on a clock that never goes back.
    pub fn plan(&mut self, state: &VolumeState, here: &VolumeSituation, now_ms: u64) -> VolumePlan {
        self.failed.retain(|_, (at, _)| now_ms < *at + 2 * PAUSE_MAX_MS);
        let mut plan = VolumePlan::default();
        let mut steps = WantedSteps::new();
        let closing_for = self.closing_for.take();
        let successor = self.successor.take();
        self.wish.take_if(|wish| !wish.is_possible(state, here));

        note_splits(state, here, &mut steps);
        match (&state.directory, &state.ledger.note) {
            (Some(directory), Some(note)) if directory.stage == DirectoryStage::Current => {
                self.successor = self.successor(state, note, here, successor, now_ms);
                self.hand_over(state, here, closing_for, &mut steps);
                self.keep_current(state, note, here, &mut steps);
                let is_readable = state.is_readable_on(&here.me);
                plan.serves = is_readable && (self.closing_for.is_none() || here.user == Some(VolumeUser::Task));
                plan.may_start = is_readable && self.closing_for.is_none() && here.is_informed();
            }
            (Some(_), _) if here.user.is_some() => {}
            (Some(directory), _) => steps.push(match directory.stage {
                DirectoryStage::Lost if directory.is_dirty => (VolumeStep::Snapshot, 0),
                DirectoryStage::Lost => (VolumeStep::GiveUp, 0),
                DirectoryStage::Current | DirectoryStage::Spent => (VolumeStep::Discard, 0),
            }),
            (None, Some(note)) => self.become_home(state, note, here, &mut steps),
            (None, None) => {}
        }
        self.copy(state, here, now_ms, &mut steps);

        self.wanted.retain(|known, _| steps.iter().any(|(step, _)| step == known));
        let mut times = Vec::from([now_ms + SETTLE_MS.saturating_sub(here.awake_ms())]);
        times.extend(self.failed.values().map(|(at, pause)| at + pause));
        for (step, wait_ms) in steps {
            let at = self.wanted.entry(step).or_insert(now_ms).saturating_add(wait_ms);
            plan.due.extend((at <= now_ms && !self.is_paused(step, now_ms)).then_some(step));
            times.push(at);
        }
        plan.wake_ms = times.into_iter().filter(|at| (now_ms + 1..NOT_YET).contains(at)).min();
        plan
    }

    /// A step has ended. After a failure it is paused, and a command that was stopped for a handover goes on.
    pub fn step_ended(&mut self, step: VolumeStep, has_worked: bool, now_ms: u64) {
        let is_wished = match (self.wish, step) {
            (Some(VolumeWish::Snapshot), VolumeStep::Snapshot) | (Some(VolumeWish::TakeOver), VolumeStep::TakeOver) => {
                true
            }
            (Some(VolumeWish::MoveTo(wished)), VolumeStep::Copy(_, to)) => wished == to && !has_worked,
            (Some(VolumeWish::MoveTo(_)), VolumeStep::HandOver(_)) | (_, VolumeStep::Restore(_)) => true,
            (Some(VolumeWish::MoveTo(_) | VolumeWish::Restore(_)), VolumeStep::Snapshot | VolumeStep::Renew)
            | (_, VolumeStep::Fetch(_)) => !has_worked,
            _ => false,
        };
        self.wish.take_if(|_| is_wished);

        // A device that cannot store one snapshot is not tried with the next one at once.
        let paused = if let VolumeStep::Copy(_, to) = step { VolumeStep::HandOver(to) } else { step };
        if has_worked {
            self.wanted.remove(&step);
            self.failed.remove(&paused);
        } else {
            let pause_ms = self.failed.get(&paused).map_or(PAUSE_MIN_MS, |(_, pause)| PAUSE_MAX_MS.min(2 * pause));
            self.failed.insert(paused, (now_ms, pause_ms));
        }
    }

    /// Takes a user's wish, for which all steps are tried again at once.
    pub fn ask(&mut self, wish: VolumeWish) {
        if wish != VolumeWish::Snapshot || self.wish.is_none() {
            self.wish = Some(wish);
        }
        self.failed.clear();
    }

    fn is_paused(&self, step: VolumeStep, now_ms: u64) -> bool {
        self.failed.get(&step).is_some_and(|(at, pause)| now_ms < at + pause)
    }

    /// The online devices that may get a snapshot, the best first.
    fn targets<'a>(&self, state: &VolumeState, here: &'a VolumeSituation, now_ms: u64) -> Vec<&'a VolumePeer> {
        let is_usable =
            |peer: &&VolumePeer| peer.takes_copies() && !self.is_paused(VolumeStep::HandOver(peer.device), now_ms);
        let mut targets: Vec<_> = here.online().filter(is_usable).collect();
        targets.sort_by_cached_key(|peer| (!state.suits(peer), place_in_line(state, peer)));
        targets
    }

    /// The device that should get the volume now.
    fn successor(
        &self,
        state: &VolumeState,
        note: &HomeNote,
        here: &VolumeSituation,
        earlier: Option<DeviceId>,
        now_ms: u64,
    ) -> Option<DeviceId> {
        let mut targets = self.targets(state, here, now_ms);
        targets.sort_by_key(|peer| (peer.is_full, peer.travels, Some(peer.device) != earlier, Reverse(peer.score)));
        let first = |fits: &dyn Fn(&VolumePeer) -> bool| targets.iter().find(|peer| fits(peer)).map(|peer| peer.device);
        let has_room = |peer: &VolumePeer| is_able(state, peer) && !peer.is_full;
        let runner = first(&|peer| is_able(state, peer));

        match (self.wish, here.me.condition) {
            (_, DeviceCondition::Stopping) => None,
            (Some(VolumeWish::Restore(_)), _) => None,
            (Some(VolumeWish::MoveTo(to)), _) => first(&|peer| peer.device == to),
            (_, DeviceCondition::Leaving) => {
                runner.or_else(|| first(&|peer| peer.condition != DeviceCondition::Draining))
            }
            (_, DeviceCondition::Draining) => runner,
            _ if !state.suits(&here.me) => runner,
            (_, DeviceCondition::Blocked | DeviceCondition::Failing) if here.user.is_none() => runner,
            _ if here.me.is_full && here.user.is_none() => first(&has_room),
            _ if here.me.travels && note.is_automatic => first(&|peer| has_room(peer) && !peer.travels),
            _ => None,
        }
    }

    /// Rules 35c and 35k. The successor gets the newest snapshot before the command is stopped, so that little is left to send.
    fn hand_over(
        &mut self,
        state: &VolumeState,
        here: &VolumeSituation,
        closing_for: Option<DeviceId>,
        steps: &mut WantedSteps,
    ) {
        let is_at_rest = here.user.is_none() && !state.needs_snapshot();
        if let Some(VolumeWish::Restore(root)) = self.wish {
            self.closing_for = Some(here.me.device);
            return steps.extend(is_at_rest.then_some((VolumeStep::Restore(root), 0)));
        }

        let can_store = !(state.needs_snapshot() && self.failed.contains_key(&VolumeStep::Snapshot));
        let Some(to) = self.successor else { return };
        if !can_store || !here.is_informed() {
            return;
        }

        let unsent = state.ledger.history().next().filter(|newest| !newest.is_on(to));

        if closing_for == Some(to) || unsent.is_none() {
            self.closing_for = Some(to);
        }
        match unsent {
            Some(newest) if is_at_rest || self.closing_for.is_none() => {
                steps.push((VolumeStep::Copy(newest.root, to), 0))
            }
            None if is_at_rest => steps.push((VolumeStep::HandOver(to), 0)),
            _ => {}
        }
    }

    /// The snapshots of the home, and its part in rules 35e and 35f.
    fn keep_current(&mut self, state: &VolumeState, note: &HomeNote, here: &VolumeSituation, steps: &mut WantedSteps) {
        let settings = &state.ledger.settings;
        if state.needs_snapshot() {
            let wait_ms = match state.ledger.history().next() {
                _ if here.user.is_none() || self.wish == Some(VolumeWish::Snapshot) => 0,
                None => settings.every_ms.min(FIRST_SNAPSHOT_MS),
                Some(_) => settings.every_ms.max(self.every_min_ms),
            };
            steps.push((VolumeStep::Snapshot, wait_ms));
        }

        // Until then, the maker of a stranded snapshot may turn up and keep the volume. An online one sets its own aside.
        let patience_ms = settings.failover_ms.map_or(0, |failover_ms| failover_ms.max(SETTLE_MS));
        if let Some(newest) = state.ledger.stranded().find(|it| here.can_fetch(it)) {
            let is_left_to_maker = here.online().any(|peer| peer.device == newest.by);
            let wait_ms = patience_ms + if is_left_to_maker { PAUSE_MAX_MS } else { 0 };
            steps.push((VolumeStep::SetAside(newest.number, newest.term), wait_ms));
        }

        let has_grown = |for_ms| here.company(for_ms).len() > note.company.len();
        if self.wish == Some(VolumeWish::MoveTo(here.me.device)) {
            steps.push((VolumeStep::Renew, 0));
        } else if let Some(failover_ms) = settings.failover_ms
            && note.takeovers > 0
            && has_grown(0)
        {
            steps.push((VolumeStep::Renew, if has_grown(failover_ms) { 0 } else { failover_ms }));
        }
    }

    /// Fills the directory of a new term, or takes the volume over (rule 35d).
    fn become_home(&self, state: &VolumeState, note: &HomeNote, here: &VolumeSituation, steps: &mut WantedSteps) {
        let me = here.me.device;
        let newest = state.ledger.history().next();
        let is_new = state.used_in != Some(note.term) && newest.map_or(note.starts_empty(), |it| note.starts_from(it));
        if note.home == me && (is_new || newest.is_some_and(|it| Some(it.number) == state.whole_in)) {
            let lacking = newest.filter(|newest| !newest.is_on(me));
            return steps.push((lacking.map_or(VolumeStep::Fill, |newest| VolumeStep::Fetch(newest.root)), 0));
        }

        let home =
            here.reachable(note.home).filter(|home| home.device != me && home.condition != DeviceCondition::Failing);
        let wait_ms = match (self.wish, state.ledger.settings.failover_ms) {
            (Some(VolumeWish::TakeOver), _) => 0,
            (_, Some(failover_ms)) if home.is_none() && !state.is_away_from(note.home, here) => {
                takeover_turn(state, here).map_or(NOT_YET, |turn| failover_ms + turn * TURN_MS)
            }
            _ => return,
        };
        let start = if here.is_informed() { state.best_copy(here) } else { None };
        let lacking = start.filter(|start| !start.is_on(me));
        steps.extend(lacking.map(|start| (VolumeStep::Fetch(start.root), wait_ms)));
        steps.push((VolumeStep::TakeOver, if start.is_some() && lacking.is_none() { wait_ms } else { NOT_YET }));
    }

    /// Brings the newest snapshot, the one that undoes a restore, and those that were set aside, to enough devices. A device
    /// that leaves also passes on the older ones that only it has (rule 35g).
    fn copy(&self, state: &VolumeState, here: &VolumeSituation, now_ms: u64, steps: &mut WantedSteps) {
        let is_leaving = here.me.condition == DeviceCondition::Leaving;
        let online_holders =
            |it: &VolumeSnapshot| Vec::from_iter(it.holders().filter(|holder| here.reachable(*holder).is_some()));
        let newest = if is_leaving || state.current().is_some() { state.ledger.history().next() } else { None };
        let undo = newest.and_then(|_| state.ledger.history().find(|it| it.is_before_restore));
        let is_safe = |it: &VolumeSnapshot| here.online().any(|peer| peer.takes_copies() && it.is_on(peer.device));
        let older = state.ledger.history().skip(1).filter(|it| is_leaving && !is_safe(it));
        let aside =
            state.ledger.set_aside().filter(|it| is_leaving || online_holders(it).first() == Some(&here.me.device));

        let targets = self.targets(state, here, now_ms);
        for snapshot in newest.into_iter().chain(undo).chain(aside).chain(older).filter(|it| it.is_on(here.me.device)) {
            let next = targets.iter().find(|peer| !snapshot.is_on(peer.device));
            let online = online_holders(snapshot).len();
            if let Some(peer) = next
                && online < HOLDERS_WANTED
            {
                let may_wait = snapshot.holders().count() >= HOLDERS_WANTED && !is_leaving;
                steps
                    .push((VolumeStep::Copy(snapshot.root, peer.device), if may_wait { HOLDER_ABSENCE_MS } else { 0 }));
            }
        }
    }
}

/// Rule 35i. A step waits for the first device that it is about.
fn note_splits(state: &VolumeState, here: &VolumeSituation, steps: &mut WantedSteps) {
    let Some(failover_ms) = state.ledger.settings.failover_ms else { return };
    if state.ledger.note.is_none() {
        return;
    }

    let reunion_ms = state.returned(here).map(|(_, wait_ms)| wait_ms).min();
    steps.extend(reunion_ms.map(|wait_ms| (VolumeStep::NoteReunion(here.network), wait_ms)));
    steps.extend(state.departed(here).next().map(|_| (VolumeStep::NoteStay, failover_ms.max(SETTLE_MS))));
}

fn is_able(state: &VolumeState, peer: &VolumePeer) -> bool {
    state.suits(peer) && peer.condition == DeviceCondition::Working
}

/// Devices that stay at home come first; then those with a newer snapshot, because they lack least.
fn place_in_line(state: &VolumeState, peer: &VolumePeer) -> impl Ord + use<> {
    let held = state.ledger.history().find(|it| it.is_on(peer.device)).map(|it| it.number);
    (peer.travels, Reverse(held), rendezvous(peer.device, TaskId::default()))
}

/// The number of devices that would take over before this one; `None` if it does not. Devices do not agree on scores,
/// so those do not count.
fn takeover_turn(state: &VolumeState, here: &VolumeSituation) -> Option<u64> {
    let place = |peer: &VolumePeer| (peer.is_full, place_in_line(state, peer));
    let before = here.online().filter(|peer| is_able(state, peer) && place(peer) < place(&here.me)).count();
    is_able(state, &here.me).then_some(before.min(TURN_MAX) as u64)
}
