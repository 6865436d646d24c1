//! Detects lost peers: by silence, or by proof (rule 20).

use super::{PeerLiveness, PeerSession, PeerSessions};
use crate::core::{LocalContext, Scheduler};
use crate::effect::SchedulerEvent;
use crate::id::DeviceId;
use crate::time::MonoTime;
use crate::timers::TimerKind;

/// How a device has been away from the others (rule 27c).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum OwnAbsence {
    /// It has heard some of them all the time.
    None,
    /// It has worked on, and heard nobody.
    Alone,
    /// It was off or asleep, or its disk did not work.
    Stopped,
}

impl PeerSessions {
    /// How this device has been away since a peer last answered its questions.
    pub(crate) const fn absence(&self) -> OwnAbsence {
        self.absence
    }

    /// When this device was last heard, if it has worked on alone since, and is only now meeting the others again.
    pub(crate) fn alone_since(&self) -> Option<MonoTime> {
        (self.absence == OwnAbsence::Alone).then_some(self.last_contact)
    }

    /// Notes that this device was away.
    pub(crate) fn note_absence(&mut self, absence: OwnAbsence) {
        self.absence = self.absence.max(absence);
    }

    /// Whether this device hears nobody, although a member that runs tasks may be at work (rule 21a).
    pub(crate) fn hears_nobody(&self) -> bool {
        let may_work = |(device, peer): (&DeviceId, &PeerSession)| {
            !matches!(peer.life, PeerLiveness::Lost { proven: true, .. })
                && self.members.may_run(*device)
                && !self.members.has_left(*device)
        };
        self.up().next().is_none() && self.by_id.iter().any(may_work)
    }

    /// If several peers fell silent at the same time and nobody else is heard, it is this device that is cut off. Returns
    /// until when it leaves the work of the others alone.
    pub(crate) fn is_cut_off_until(&self, env: &LocalContext) -> Option<MonoTime> {
        if !self.sync.alone {
            return None;
        }
        let silent =
            |peer: &&PeerSession| peer.inc.is_some() && matches!(peer.life, PeerLiveness::Lost { proven: false, .. });
        let silent = || self.by_id.values().filter(silent).map(|peer| peer.answered);
        let last = silent().max()?;
        let until = last + env.config().silent_holder_max;
        let together = silent().filter(|answered| last.since(*answered) <= env.config().isolated).count();
        (together > 1 && env.now() < until).then_some(until)
    }

    /// Notes that a peer is lost; the others have not been asked yet.
    fn lose(&mut self, env: &LocalContext, device: DeviceId, proven: bool) {
        self.ring.is_stale = true;
        let silent_since = MonoTime(env.now().0.saturating_sub(env.config().dead.0));
        let Some(peer) = self.by_id.get_mut(&device) else { return };
        if !peer.beats {
            // It was not listened to. Others were, and heard it until about then.
            (peer.heard, peer.answered) = (peer.heard.max(silent_since), peer.answered.max(silent_since));
        }
        peer.life = PeerLiveness::Lost { proven, confirmed: false };
        peer.asked = false;
        peer.session = false;
    }

    /// Whether this device hears none of its peers, although some may live and take its tasks over.
    fn are_out_of_hearing(&self) -> bool {
        // One whose process has ended takes nothing over.
        let may_live = |peer: &PeerSession| !matches!(peer.life, PeerLiveness::Lost { proven: true, .. });
        let peers = || self.by_id.values();
        !peers().any(|peer| peer.life == PeerLiveness::Up) && peers().any(may_live)
    }
}

impl Scheduler {
    /// Handles a lost link, which alone says nothing about the device.
    pub(crate) fn peer_down(&mut self, device: DeviceId) {
        let now = self.env.now();
        let Some(peer) = self.peers.by_id.get_mut(&device) else { return };
        peer.link = false;
        peer.session = false;
        if !peer.beats && peer.life == PeerLiveness::Up {
            // Nothing was expected of it until now.
            peer.hear(now);
            self.agenda.set(TimerKind::Silence(device), now + self.env.config().isolated);
        }
        self.end_session(device);
    }

    /// Forgets what counts only as long as a session lasts.
    fn end_session(&mut self, device: DeviceId) {
        self.agenda.clear(TimerKind::Beat(device));
        self.agenda.clear(TimerKind::Digest(device));
        self.replicator().unsend(device);
        self.holder.forget_credits(device);
        self.view_changed();
        self.query_lost(device);
    }

    /// Handles a refused connection: the host answers and nobody listens there, so the process is dead.
    pub(crate) fn peer_refused(&mut self, device: DeviceId) {
        match self.peers.get(device).map(|peer| (peer.link, peer.life)) {
            Some((false, PeerLiveness::Up | PeerLiveness::Unknown | PeerLiveness::Vetoed { .. })) => {
                self.lose(device, true)
            }
            Some((false, PeerLiveness::Lost { proven: false, confirmed })) => {
                self.peer_mut(device).life = PeerLiveness::Lost { proven: true, confirmed };
                self.dirty_open();
            }
            _ => {}
        }
    }

    /// Handles the deadline for a peer's silence.
    pub(crate) fn silence_due(&mut self, device: DeviceId) {
        let Some(peer) = self.peers.get(device) else { return };
        let gathers_until = self.peers.sync.gathers_until + self.peers.slack();
        let due = match peer.life {
            PeerLiveness::Up if peer.session && !peer.beats => return,
            PeerLiveness::Up => peer.answered + self.env.config().dead + self.peers.slack(),
            PeerLiveness::Unknown if self.env.now() < gathers_until => {
                return self.agenda.set(TimerKind::Silence(device), gathers_until);
            }
            // A member never heard since this device learned of it.
            PeerLiveness::Unknown => self.env.now(),
            PeerLiveness::Lost { .. } | PeerLiveness::Vetoed { .. } => return,
        };
        if self.env.now() >= due {
            self.lose(device, false);
        } else {
            // The first deadline is that for isolation. Others may be about to declare this device dead, and must not
            // find its attempts still running when they start them again (rule 27).
            if self.peers.are_silent(&self.env) {
                self.suspend_isolated();
            }
            self.agenda.set(TimerKind::Silence(device), due);
        }
    }

    /// Handles the removal of a member: it is ignored from now on, and its work passes to others as if it were lost.
    pub(crate) fn throw_out(&mut self, device: DeviceId) {
        if !matches!(self.peer_mut(device).life, PeerLiveness::Lost { .. }) {
            self.lose(device, false);
        }
    }

    fn lose(&mut self, device: DeviceId, proven: bool) {
        self.lose_without_asking(device, proven);
        // A device that asks already asks about all that it has lost.
        if !self.peers.sync.done || self.peers.is_at_stake(&self.store, device) {
            self.begin_sync();
        }
        self.dirty_open();
    }

    pub(super) fn lose_without_asking(&mut self, device: DeviceId, proven: bool) {
        self.peers.lose(&self.env, device, proven);
        self.agenda.clear(TimerKind::Silence(device));
        self.end_session(device);
        if self.peers.are_out_of_hearing() {
            self.suspend_isolated();
        }
        self.agenda.notify(SchedulerEvent::PeerLost { device, proven });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Incarnation;

    #[test]
    fn a_device_is_cut_off_if_all_others_fell_silent_at_once() {
        let (me, now) = (DeviceId([1; 16]), MonoTime(100_000_000));
        let (env, mut peers) = (LocalContext::of_test(me, now), PeerSessions::new(me));
        for (id, answered) in [(2, now), (3, now)] {
            let mut peer = PeerSession::new(answered);
            (peer.inc, peer.life) =
                (Some(Incarnation::default()), PeerLiveness::Lost { proven: false, confirmed: true });
            peers.by_id.insert(DeviceId([id; 16]), peer);
        }
        assert_eq!(peers.is_cut_off_until(&env), None, "others are heard");
        peers.sync.alone = true;
        assert_eq!(peers.is_cut_off_until(&env), Some(now + env.config().silent_holder_max));
        peers.by_id.values_mut().take(1).for_each(|peer| peer.answered = MonoTime(1));
        assert_eq!(peers.is_cut_off_until(&env), None, "one after the other");
    }
}
