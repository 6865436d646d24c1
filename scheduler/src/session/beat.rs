//! Heartbeats: one per pair of devices and second keeps all leases between the two alive (rule 19).

use super::{PeerLiveness, PeerSessions};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::id::DeviceId;
use crate::message::{Heartbeat, PeerMessage, ResendRequest};
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::vec::Vec;

/// Consecutive beats with the same mismatch before leases are sent again; with fewer, messages in flight would look
/// lost.
const MISMATCHES: u8 = 3;
/// With up to this many peers, all devices beat at the same moment; with more, spreading the beats uses the network
/// better.
const TOGETHER_MAX: usize = 16;
/// In an overloaded cluster, a beat waits up to this much longer. It is still in time if the slack ends meanwhile.
const RELIEF_MAX: TimeSpan = TimeSpan::from_secs(3);

/// The news in a heartbeat.
struct HeartbeatChanges {
    /// The peer can do more or less than before.
    has_changed: bool,
    /// The peer does not hold the leases that this device counts, and no message about them can still be in flight.
    lacks_leases: bool,
}

impl PeerSessions {
    /// Whether this device times the beats with a peer: of a pair, the one with the smaller id does. If it were whoever
    /// beats first, two that start at the same moment would both wait longer and start at the same moment again.
    fn leads(&self, other: DeviceId) -> bool {
        self.me < other
    }

    /// The peers in session whose beats this device times, with the next beat of each.
    fn led(&self, agenda: &PendingWork) -> Vec<(DeviceId, MonoTime)> {
        let led = self.by_id.iter().filter(|(device, peer)| peer.session && peer.beats && self.leads(**device));
        led.filter_map(|(device, _)| Some((*device, agenda.deadline(TimerKind::Beat(*device))?))).collect()
    }

    /// When a peer last answered, if it has missed a heartbeat since, or its echoes come very late.
    pub(crate) fn unresponsive_since(&self, env: &LocalContext, device: DeviceId) -> Option<MonoTime> {
        let peer = self.get(device).filter(|peer| peer.beats)?;
        let config = env.config();
        let due = (peer.answered + config.beat.percent(175)).min(peer.heard + config.isolated);
        (env.now() > due + self.slack()).then_some(peer.answered)
    }

    /// Whether no peer has echoed for a while.
    pub(super) fn are_silent(&self, env: &LocalContext) -> bool {
        let now = env.now();
        let limit = env.config().isolated;
        let mut up = self.by_id.values().filter(|peer| matches!(peer.life, PeerLiveness::Up)).peekable();
        up.peek().is_some() && up.all(|peer| now.since(peer.heard) >= limit)
    }

    /// Takes a peer's beat, unless it is of an earlier incarnation. `counted` is the number and hash of the leases that the
    /// peer should hold from this device.
    fn take_beat(
        &mut self,
        env: &LocalContext,
        agenda: &mut PendingWork,
        from: DeviceId,
        beat: &Heartbeat,
        counted: (u32, u64),
    ) -> Option<HeartbeatChanges> {
        let now = env.now();
        let may_run = self.members.may_run(from);
        let peer = self.by_id.get_mut(&from).filter(|peer| peer.session && peer.inc == Some(beat.incarnation))?;

        peer.their_beat = beat.number;
        let echoed = peer.beat_sent(beat.echo);
        peer.echoed = peer.echoed.max(echoed.unwrap_or(peer.echoed));
        if let Some(sent) = echoed.filter(|sent| *sent >= peer.heard) {
            if sent > peer.heard {
                peer.answered = now;
            }
            peer.heard = sent;
            if beat.reply {
                peer.sample_rtt(now.since(sent));
            }
        }

        let news = (beat.can_coordinate, beat.take && may_run, beat.synced);
        let has_changed = (peer.can_coordinate, peer.take, peer.synced) != news;
        (peer.can_coordinate, peer.take, peer.synced) = news;
        peer.unable_since = if beat.can_coordinate { None } else { peer.unable_since.or(Some(now)) };

        let told = (beat.held, beat.held_hash);
        let times = match peer.mismatch {
            _ if told == counted => 0,
            (a, b, times) if (a, b) == (told, counted) => times + 1,
            _ => 1,
        };
        peer.mismatch = (told, counted, times % MISMATCHES);

        if peer.beats {
            agenda.set(TimerKind::Silence(from), peer.heard + env.config().isolated);
        }
        if beat.reply
            && let Some(sent) = echoed
        {
            self.sample_lag(now.since(sent));
        }
        Some(HeartbeatChanges { has_changed, lacks_leases: times == MISMATCHES })
    }
}

impl Scheduler {
    /// Sends a beat. Beats are answered at once, so each pair needs only one timer, and the answering side waits
    /// longer.
    pub(crate) fn beat(&mut self, to: DeviceId, reply: bool) {
        if !self.peers.is_in_session(to) {
            return;
        }

        // Everything due once per beat is done here, because only one side's timer ever fires.
        self.holder.send_live(&self.env, &self.store, &mut self.agenda, to);
        self.send_unlisted_suspensions(to);
        if self.agenda.deadline(TimerKind::Digest(to)).is_some_and(|due| due <= self.env.now() + self.env.config().beat)
        {
            self.replicator().digest_due(to);
        }
        self.replicator().check_frames(to);
        self.release_overdue(to);

        let (held, held_hash) = self.holder.held_of(to, self.env.inc());
        let now = self.env.now();
        let incarnation = self.env.inc();
        let synced = self.peers.sync.done && !self.holder.has_old_runs(self.env.inc());
        let can_coordinate = self.is_disk_healthy();
        let take = can_coordinate && !self.is_blocked();
        // A beat must not overtake the facts about the leases of an earlier incarnation.
        let synced = synced && self.replication.has_sent_all(to);

        let peer = self.peer_mut(to);
        let number = peer.next_beat(now);
        let echo = peer.their_beat;
        self.agenda.send(
            to,
            PeerMessage::Beat(Heartbeat {
                incarnation,
                number,
                echo,
                reply,
                can_coordinate,
                take,
                synced,
                held,
                held_hash,
            }),
        );

        let beat = self.env.config().beat;
        let wait = if self.peers.leads(to) { beat } else { TimeSpan(beat.0 + beat.0 / 4) };
        // A device that waits for all others would otherwise add most of the load that it waits for.
        let is_neighbour = self.peer_mut(to).is_neighbour;
        let relief = if is_neighbour { TimeSpan::ZERO } else { TimeSpan(self.peers.slack().0 / 4).min(RELIEF_MAX) };
        if !reply || self.peers.beats_with(to) {
            self.agenda.set(TimerKind::Beat(to), now + wait + relief);
        }
    }

    /// Sends a beat to all peers now, because its contents have changed.
    pub(crate) fn beat_all(&mut self) {
        let up: Vec<_> = self.peers.up().collect();
        up.into_iter().for_each(|device| self.beat(device, false));
    }

    /// Handles a peer's beat.
    pub(crate) fn handle_beat(&mut self, from: DeviceId, beat: Heartbeat) {
        let counted = self.coordinator.counted_at(from);
        let Some(heard) = self.peers.take_beat(&self.env, &mut self.agenda, from, &beat, counted) else {
            self.agenda.count_dropped();
            return;
        };
        if heard.lacks_leases {
            self.replicator().resend(from);
            self.agenda.send(from, PeerMessage::Resend(ResendRequest));
        }
        if heard.has_changed {
            self.view_changed();
            self.dirty_open();
        }
        if !beat.reply {
            self.beat(from, true);
            self.keep_time_with(from);
        }
    }

    /// Sends beats that are due within a quarter of the period together with one that is due now, and together from
    /// then on: a sleeping device wakes once for all of them. No beat is late because of this.
    fn join_in(&mut self) {
        let soon = self.env.now() + TimeSpan(self.env.config().beat.0 / 4);
        for (device, _) in self.peers.led(&self.agenda).into_iter().filter(|(_, due)| *due <= soon) {
            self.beat_or_rest(device);
        }
    }

    /// Aligns this device's beats with those of the online peer with the smallest id, so that a device wakes once for
    /// all peers. A beat far from that moment moves towards it by a quarter of the period at a time, always earlier.
    /// Once aligned, it waits a sixteenth longer than its period, or the two devices would alternate in being first.
    fn keep_time_with(&mut self, from: DeviceId) {
        let others = || self.peers.in_session().filter(|device| self.peers.beats_with(*device));
        if self.peers.leads(from) || others().next() != Some(from) || others().count() > TOGETHER_MAX {
            return;
        }
        let now = self.env.now();
        let beat = self.env.config().beat.0;
        let quarter = TimeSpan(beat / 4);
        let slack = TimeSpan(beat / 16);
        for (device, due) in self.peers.led(&self.agenda) {
            if due <= now + quarter {
                if self.beat_or_rest(device) {
                    self.agenda.set(TimerKind::Beat(device), now + TimeSpan(beat) + slack);
                }
            } else if due <= now + TimeSpan(beat - quarter.0) {
                self.agenda.set(TimerKind::Beat(device), MonoTime(due.0 - quarter.0));
            } else if due <= now + TimeSpan(beat) {
                self.agenda.set(TimerKind::Beat(device), due + slack);
            }
        }
    }

    /// Sends the beat that is due.
    pub(crate) fn beat_due(&mut self, to: DeviceId) {
        let Some(peer) = self.peers.get(to) else { return };
        if peer.session {
            let goes_on = self.beat_or_rest(to);
            if goes_on {
                self.join_in();
            }
        } else if peer.link {
            // The hello or its answer was lost.
            self.peers.say_hello(&self.env, &mut self.agenda, to, true);
            self.agenda.set(TimerKind::Beat(to), self.env.now() + self.env.config().beat);
        }
    }
}
