//! Asks before acting: after a start, a wake or a loss, a device acts on other devices' tasks only when every reachable
//! peer has told it what it missed, and none still hears the device that was lost (rules 20, 21).

use super::{OwnAbsence, PeerLiveness, PeerSession, PeerSessions};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::disk::WriteTracker;
use crate::effect::SchedulerEvent;
use crate::id::{DeviceId, Incarnation, Term};
use crate::message::{PeerMessage, SyncReply, SyncRequest};
use crate::replication::ReplicationState;
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// Pause before the question is repeated after a veto.
const VETO_AGAIN: TimeSpan = TimeSpan::from_secs(1);
/// The same if the loss was proven: the peer that objected is most likely a moment behind. Doubles up to the other
/// pause.
const PROVEN_VETO_AGAIN: TimeSpan = TimeSpan::from_ms(100);

/// One round of questions.
#[derive(Clone, Debug, Default)]
pub(super) struct SyncRound {
    /// All answers have arrived: this device may act.
    pub(super) done: bool,
    /// The last round ended without any answer: this device was alone, and asks again before it acts beside others.
    pub(super) alone: bool,
    round: u64,
    waiting: BTreeSet<DeviceId>,
    /// Peers to ask once all facts for them have been sent: they answer with what this device lacks.
    pub(super) to_ask: BTreeSet<DeviceId>,
    answered: u32,
    /// Peers not heard yet, waited for until `until`.
    unknown: BTreeSet<DeviceId>,
    /// Lost peers to which a link is up again: their hello is on the way, and they may have taken work over.
    pub(crate) expected: BTreeSet<DeviceId>,
    vetoed: BTreeMap<DeviceId, DeviceId>,
    /// Peers whose loss was unconfirmed when the round began.
    lost: Vec<DeviceId>,
    /// When a round last ended with vetoes.
    pub(super) heard_of: MonoTime,
    /// Whether this round only asks if the vetoes still hold.
    recheck: bool,
    /// Pause before the question is repeated after the next veto.
    again: TimeSpan,
    pub(super) until: MonoTime,
    /// In a large cluster, unknown members are waited for until then, because others have only just come.
    pub(super) gathers_until: MonoTime,
    /// An answer has asked for a higher term while members were unknown: one more round follows this one.
    is_outbid: bool,
}

/// An answer that waits: for the disk, for facts that have to be sent first, or for certainty about lost devices.
#[derive(Clone, Debug)]
pub(super) struct PendingAnswer {
    to: DeviceId,
    ask: SyncRequest,
    /// The highest term known before the question, and its owner.
    term: (Term, DeviceId),
    /// The highest term of the asker known before.
    earlier: Term,
    /// Sent when this write is on disk, with everything learned before the question,
    horizon: u64,
    /// and, unless it is zero, all facts that arrived up to this ticket are in their records.
    ticket: u64,
}

/// Whether its loss is unconfirmed.
const fn is_uncertain(peer: &PeerSession) -> bool {
    matches!(peer.life, PeerLiveness::Lost { confirmed: false, .. } | PeerLiveness::Vetoed { .. })
}

impl PeerSessions {
    /// The peers whose loss is unconfirmed.
    fn lost(&self) -> impl Iterator<Item = DeviceId> {
        self.by_id.iter().filter(|(_, peer)| is_uncertain(peer)).map(|(device, _)| *device)
    }

    /// Whether a peer is asked something, or asks.
    pub(super) fn is_asked(&self, device: DeviceId) -> bool {
        self.sync.waiting.contains(&device) || self.answers.iter().any(|pending| pending.to == device)
    }

    /// The peers whose answers are awaited.
    pub(super) fn awaited(&self) -> Vec<DeviceId> {
        self.sync.waiting.iter().copied().collect()
    }

    /// Includes a peer that said hello in the current round.
    pub(super) fn include(&mut self, device: DeviceId) {
        if !self.sync.done {
            self.sync.unknown.remove(&device);
            self.sync.waiting.insert(device);
            self.sync.to_ask.insert(device);
        }
    }

    /// Asks the peers that have been sent everything they lack.
    pub(crate) fn flush_asks(&mut self, replication: &ReplicationState, agenda: &mut PendingWork) {
        if self.sync.to_ask.is_empty() {
            return;
        }
        let may_be_asked = |device: &DeviceId| self.is_in_session(*device) && replication.has_sent_all(*device);
        let ready: Vec<_> = self.sync.to_ask.iter().copied().filter(may_be_asked).collect();
        if ready.is_empty() {
            return;
        }
        // The devices lost when the round began; some may have been heard again since.
        let still =
            |device: &DeviceId| self.get(*device).filter(|peer| is_uncertain(peer)).map(|peer| (*device, peer.inc));
        let lost: Vec<_> = self.sync.lost.iter().filter_map(still).collect();
        for device in ready {
            self.sync.to_ask.remove(&device);
            let others = lost.iter().filter(|(lost, _)| *lost != device);
            let lost = others.map(|(lost, inc)| (*lost, inc.unwrap_or_default())).collect();
            agenda.send(device, PeerMessage::Ask(SyncRequest { round: self.sync.round, lost, term: self.term() }));
        }
    }

    /// Queues the answer for a peer that asks before it acts.
    pub(crate) fn handle_ask(
        &mut self,
        env: &LocalContext,
        disk: &WriteTracker,
        replication: &ReplicationState,
        from: DeviceId,
        ask: SyncRequest,
    ) {
        let term = self.highest_term();
        let earlier = self.get(from).map_or(0, |peer| peer.term);
        self.see_term(ask.term, from);
        let horizon = disk.horizon();
        let ticket = replication.open_ticket();
        for (device, _) in &ask.lost {
            self.forget_probe(*device, env.now());
        }
        self.answers.retain(|pending| pending.to != from);
        self.answers.push(PendingAnswer { to: from, ask, term, earlier, horizon, ticket });
    }

    /// Schedules the next recheck.
    fn ask_again_later(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        let again = self.sync.again;
        agenda.set(TimerKind::Sync, env.now() + again + self.slack());
        self.sync.again = TimeSpan(again.0 * 2).min(VETO_AGAIN);
    }

    /// Starts a round, replacing any in progress.
    fn begin_round(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        if core::mem::take(&mut self.sync.alone) {
            // Nobody was there to object.
            for peer in self.by_id.values_mut() {
                if let PeerLiveness::Lost { confirmed, .. } = &mut peer.life {
                    *confirmed = false;
                }
            }
        }
        let proven = |peer: &PeerSession| {
            matches!(
                peer.life,
                PeerLiveness::Lost { proven: true, confirmed: false } | PeerLiveness::Vetoed { proven: true, .. }
            )
        };
        self.sync.again = if self.by_id.values().any(proven) { PROVEN_VETO_AGAIN } else { VETO_AGAIN };
        self.sync.until = self.sync.gathers_until.max(env.now() + env.config().patience);
        self.repeat_round(env, agenda);
    }

    /// Repeats the questions without extending the deadline.
    fn repeat_round(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        self.raise_term();
        let Self { sync, by_id, .. } = self;
        sync.done = false;
        sync.recheck = false;
        sync.is_outbid = false;
        sync.answered = 0;
        sync.round += 1;
        sync.vetoed.clear();
        sync.waiting = by_id.iter().filter(|(_, peer)| peer.life == PeerLiveness::Up).map(|(id, _)| *id).collect();
        sync.unknown = by_id.iter().filter(|(_, peer)| peer.life == PeerLiveness::Unknown).map(|(id, _)| *id).collect();
        sync.unknown.append(&mut sync.expected);
        sync.to_ask.clone_from(&sync.waiting);
        self.sync.lost = self.lost().collect();
        agenda.set(TimerKind::Sync, self.sync.until);
        self.expect_answers(env, agenda);
    }

    /// Asks whether the vetoes still hold; meanwhile this device may continue to act.
    fn recheck_vetoes(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        let up: BTreeSet<_> = self.up().collect();
        self.sync.recheck = true;
        self.sync.round += 1;
        self.sync.vetoed.clear();
        self.sync.to_ask.clone_from(&up);
        self.sync.waiting = up;
        self.sync.lost = self.lost().collect();
        self.sync.until = env.now() + env.config().patience;
        agenda.set(TimerKind::Sync, self.sync.until);
        self.expect_answers(env, agenda);
    }

    /// The deadline of a round has come, or the time to repeat the question after a veto.
    fn round_due(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        if self.sync.done && !self.sync.recheck {
            return self.recheck_vetoes(env, agenda);
        }
        let deadline = self.sync.until + self.slack();
        if env.now() < deadline && self.slack() > TimeSpan::ZERO {
            return agenda.set(TimerKind::Sync, deadline);
        }

        let unknown = core::mem::take(&mut self.sync.unknown);
        if unknown.is_empty() {
            return self.sync.waiting.clear();
        }
        // Peers that never connected may still be heard by others: ask now.
        for device in unknown {
            if let Some(peer) = self.by_id.get_mut(&device) {
                peer.life = PeerLiveness::Lost { proven: false, confirmed: false };
            }
        }
        self.begin_round(env, agenda);
    }

    /// Takes a peer's answer; returns whether it concerns the present round.
    fn take_answer(&mut self, env: &LocalContext, agenda: &mut PendingWork, from: DeviceId, answer: SyncReply) -> bool {
        let outbid = self.is_outbid(answer.term);
        self.see_term(answer.term.0, answer.term.1);
        if answer.round != self.sync.round || !self.sync.waiting.contains(&from) {
            return false;
        }
        if outbid && self.is_large() && !self.sync.unknown.is_empty() {
            // Devices that have not all met yet would outbid each other without end.
            self.sync.is_outbid = true;
        } else if outbid && !self.sync.recheck {
            self.repeat_round(env, agenda);
            return true;
        }
        self.sync.waiting.remove(&from);
        self.sync.answered += 1;
        for device in answer.heard {
            self.sync.vetoed.insert(device, from);
        }
        true
    }

    /// Whether a round has just got its last answer.
    fn has_all_answers(&mut self) -> bool {
        // Stops at the first match, because this runs for every answer.
        if self.sync.waiting.iter().any(|device| self.get(*device).is_some_and(|peer| peer.life == PeerLiveness::Up)) {
            return false;
        }
        self.sync.waiting.clear();
        self.sync.recheck || !self.sync.done && self.sync.unknown.is_empty()
    }

    /// Ends a round: this device may act, and knows which of the lost devices are dead.
    fn end_round(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        self.sync.done = true;
        self.sync.to_ask.clear();
        agenda.clear(TimerKind::Sync);

        let now = env.now();
        let vetoed = core::mem::take(&mut self.sync.vetoed);
        // A device that was alone asks again before it acts beside others, but does not make the others start over.
        let alone = self.sync.answered == 0 && self.members.present().any(|device| device != self.me);
        if alone && !self.sync.alone && self.absence == OwnAbsence::None {
            self.last_contact = self.by_id.values().map(|peer| peer.heard).max().unwrap_or(now);
        }
        self.sync.alone = alone;
        if !alone {
            self.absence = OwnAbsence::None;
        }

        let mut gone = Vec::new();
        for (device, peer) in self.by_id.iter_mut().filter(|(_, peer)| is_uncertain(peer)) {
            let (PeerLiveness::Lost { proven, .. } | PeerLiveness::Vetoed { proven, .. }) = peer.life else { continue };
            if let Some(by) = vetoed.get(device) {
                peer.life = PeerLiveness::Vetoed { by: *by, proven };
                peer.hear(now);
                agenda.notify(SchedulerEvent::HeardThrough { device: *device, by: *by });
                continue;
            }
            peer.life = PeerLiveness::Lost { proven, confirmed: true };
            peer.asked = true;
            if !alone {
                peer.declare_dead(None);
                gone.extend(peer.inc.map(|inc| (*device, inc, proven)));
            }
            // Only now is it certain when it was last heard, as a veto counts too.
            let reserve = peer.heard + env.config().reserve_after;
            agenda.set(TimerKind::Reserve(*device), reserve.max(now));
        }

        self.ring.is_stale = true;
        self.tell_gone(agenda, &gone);
        if !vetoed.is_empty() {
            self.sync.heard_of = now;
            self.ask_again_later(env, agenda);
        }
    }

    /// Ends the recheck of vetoes. Devices that no peer hears any more are lost, which takes a whole round to confirm:
    /// it begins at once.
    fn end_recheck(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        self.sync.recheck = false;
        self.sync.to_ask.clear();
        agenda.clear(TimerKind::Sync);

        let now = env.now();
        let vetoed = core::mem::take(&mut self.sync.vetoed);
        let mut silent = false;
        for (device, peer) in &mut self.by_id {
            let PeerLiveness::Vetoed { by, proven } = &mut peer.life else { continue };
            if let Some(hears) = vetoed.get(device) {
                if core::mem::replace(by, *hears) != *hears {
                    agenda.notify(SchedulerEvent::HeardThrough { device: *device, by: *hears });
                }
                peer.hear(now);
            } else {
                peer.life = PeerLiveness::Lost { proven: *proven, confirmed: false };
                silent = true;
            }
        }
        if silent {
            self.begin_round(env, agenda);
        } else if !vetoed.is_empty() {
            self.ask_again_later(env, agenda);
        }
    }

    /// If a device lives in a later incarnation than the one declared dead, `from`, which sent a sign of that, or a peer
    /// of it hears the device. Until that has been asked, none of its tasks is taken over. Returns whether the round in
    /// progress has begun again.
    fn take_sign_of_life(
        &mut self,
        env: &LocalContext,
        agenda: &mut PendingWork,
        from: DeviceId,
        device: DeviceId,
        inc: Incarnation,
    ) -> bool {
        let Some(peer) = self.by_id.get_mut(&device) else { return false };
        if let PeerLiveness::Vetoed { proven, .. } = &mut peer.life
            && Some(inc) > peer.inc
        {
            // The proof concerned an earlier incarnation.
            *proven = false;
        }

        if matches!(peer.life, PeerLiveness::Lost { .. }) && Some(inc) > peer.inc.max(peer.declared_dead) {
            peer.inc = Some(inc);
            peer.synced = false;
            peer.hear(env.now());
            peer.life = PeerLiveness::Vetoed { by: from, proven: false };
            if !self.sync.done {
                self.repeat_round(env, agenda);
                return true;
            }
            agenda.set_earlier(TimerKind::Sync, env.now() + VETO_AGAIN);
        }
        false
    }
}

impl Scheduler {
    /// Starts the first round after a start.
    pub(crate) fn start_sync(&mut self) {
        self.peers.sync.round = u64::from(self.env.inc().boots) << 32;
        self.begin_sync();
        self.peers.await_crowd(&self.env, &mut self.agenda);
    }

    /// Starts a round of questions, replacing any in progress.
    pub(crate) fn begin_sync(&mut self) {
        self.peers.begin_round(&self.env, &mut self.agenda);
        self.check_sync();
    }

    /// Handles a peer's answer.
    pub(crate) fn handle_answer(&mut self, from: DeviceId, answer: SyncReply) {
        if self.peers.take_answer(&self.env, &mut self.agenda, from, answer) {
            self.check_sync();
        }
    }

    /// Handles the deadline of a round, or the time to repeat the question after a veto.
    pub(crate) fn sync_due(&mut self) {
        self.peers.round_due(&self.env, &mut self.agenda);
        self.check_sync();
    }

    /// Handles a sign that a device lives in this incarnation; `from` sent it.
    pub(crate) fn learn_incarnation(&mut self, from: Option<DeviceId>, device: DeviceId, inc: Incarnation) {
        let Some(from) = from.filter(|from| *from != device && device != self.env.me()) else { return };
        if Some(inc) > self.peer_mut(device).inc
            && self.peers.take_sign_of_life(&self.env, &mut self.agenda, from, device, inc)
        {
            self.check_sync();
        }
    }

    /// Ends the round in progress if all answers are there. The end of a recheck may begin another one.
    fn check_sync(&mut self) {
        while self.peers.has_all_answers() {
            if self.peers.sync.recheck {
                self.peers.end_recheck(&self.env, &mut self.agenda);
            } else if self.peers.sync.is_outbid {
                self.peers.begin_round(&self.env, &mut self.agenda);
            } else {
                self.peers.end_round(&self.env, &mut self.agenda);
                self.record_own_crashes();
                self.view_changed();
                self.dirty_open();
                self.beat_all();
            }
        }
    }

    /// Sends the answers that are ready.
    pub(crate) fn flush_answers(&mut self) {
        let mut kept = Vec::new();
        for mut pending in core::mem::take(&mut self.peers.answers) {
            let Some(asker) = self.peers.get(pending.to) else { continue };
            if !asker.session {
                continue;
            }

            let hears = pending.ask.lost.iter().map(|(device, inc)| (*device, *inc, self.hears(*device)));
            let hears: Vec<_> = hears.collect();
            let undecided = hears.iter().any(|(.., heard)| heard.is_none());
            let behind = !self.replication.has_sent_all(pending.to) || self.replication.is_reading_for(pending.to);
            let merged = self.replication.has_merged(pending.ticket);
            if merged && core::mem::take(&mut pending.ticket) != 0 {
                pending.horizon = self.disk.horizon();
            }
            if undecided || behind || !merged || !self.disk.is_safe(pending.horizon) {
                kept.push(pending);
                continue;
            }

            let mut heard = Vec::new();
            for (device, inc, hears) in hears {
                if hears == Some(true) {
                    heard.push(device);
                    continue;
                }
                if self.peers.is_up(device) {
                    self.lose_without_asking(device, false);
                }
                let peer = self.peer_mut(device);
                peer.declare_dead(Some(inc));
                peer.session = false;
            }

            // The asker and these devices do not hear each other: they learn here that the asker is alive.
            if let Some(asker) = self.devices.get(pending.to).cloned() {
                for device in &heard {
                    if *device != self.env.me() {
                        self.agenda.send(*device, PeerMessage::Record(Box::new(asker.clone())));
                    }
                }
            }

            let term = self.peers.term_for(pending.to, pending.ask.term, pending.earlier).unwrap_or(pending.term);
            self.agenda.send(pending.to, PeerMessage::Answer(SyncReply { round: pending.ask.round, heard, term }));
        }
        self.peers.answers = kept;
    }
}

#[cfg(test)]
mod tests;
