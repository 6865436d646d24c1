//! Opens sessions: checks a peer's incarnation and rejects outdated ones (rules 1, 20).

use super::{OwnAbsence, PeerLiveness, PeerSessions};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::effect::SchedulerEvent;
use crate::id::DeviceId;
use crate::member::ClusterMember;
use crate::message::{PROTOCOL_VERSION, PeerMessage, SessionHello};
use crate::time::{MonoTime, TimeSpan};
use crate::timers::TimerKind;

/// An incarnation this far ahead of the current one is absurd: accepting it would soon leave no later ones.
const LEAP_MAX: u32 = 1 << 20;
/// While this many members are unknown, a device waits so many times P for the next of them.
pub(super) const CROWD_PEERS: usize = 16;
const CROWD_PATIENCE: u64 = 3;

impl PeerSessions {
    /// Prolongs the first round in a large cluster: a device that is early would ask all about all (rule 21).
    pub(super) fn await_crowd(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        if self.by_id.len() >= CROWD_PEERS && !self.sync.done {
            self.await_next_member(env, agenda);
        }
    }

    /// An unknown member has said hello. A large cluster takes longer than P to connect, so the wait for the rest
    /// begins again (rule 21).
    fn note_arrival(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        if self.is_large() {
            self.await_next_member(env, agenda);
        }
    }

    fn await_next_member(&mut self, env: &LocalContext, agenda: &mut PendingWork) {
        let unknown = self.by_id.values().filter(|peer| peer.life == PeerLiveness::Unknown).count();
        let times = if unknown >= CROWD_PEERS { CROWD_PATIENCE } else { 1 };
        self.sync.gathers_until = env.now() + TimeSpan(env.config().patience.0 * times);
        if !self.sync.done {
            self.sync.until = self.sync.gathers_until;
            agenda.set(TimerKind::Sync, self.sync.until);
        }
    }

    /// Says hello to a peer, and asks for an answer if `reply` is set.
    pub(super) fn say_hello(&self, env: &LocalContext, agenda: &mut PendingWork, to: DeviceId, reply: bool) {
        let members_hash = self.members.hash();
        let Some(peer) = self.by_id.get(&to) else { return };
        let hello = SessionHello {
            incarnation: env.inc(),
            protocol: PROTOCOL_VERSION,
            members_hash,
            declared_dead: peer.declared_dead,
            known: peer.inc,
            reply,
        };
        agenda.send(to, PeerMessage::Hello(hello));
    }
}

impl Scheduler {
    /// Handles a new link by sending a hello.
    pub(crate) fn peer_up(&mut self, device: DeviceId) {
        if device == self.env.me() {
            return;
        }
        let now = self.env.now();
        let peer = self.peer_mut(device);
        peer.link = true;
        peer.session = false;
        // Its process has just answered the transport, and its hello follows.
        peer.answered = now;
        if self.peers.sync.alone {
            self.peers.note_absence(OwnAbsence::Alone);
            self.wake();
        } else {
            self.peers.say_hello(&self.env, &mut self.agenda, device, true);
        }
        self.agenda.set(TimerKind::Beat(device), self.env.now() + self.env.config().beat);
    }

    /// Handles a peer's hello.
    pub(crate) fn handle_hello(&mut self, from: DeviceId, hello: SessionHello) {
        // A peer that opens its first session since this start has not been told this incarnation yet. If it knows it, or
        // a later one, the disk was restored and has counted the same start twice.
        let is_first = hello.reply && self.peers.get(from).is_none_or(|peer| !peer.has_greeted);
        let over = hello.declared_dead.max(hello.known.filter(|_| is_first));
        if let Some(over) = over.filter(|over| *over >= self.env.inc()) {
            // If this device does not remember that incarnation, its disk has lost it, and the peer knows better.
            if over.boots - self.env.inc().boots > LEAP_MAX || over.wakes > LEAP_MAX {
                self.agenda.count_dropped();
                return;
            }
            self.env.remember_incarnation(over);
            self.wake();
        }

        self.learn_member(
            from,
            ClusterMember { device: from, version: 0, hosts_replicas: true, retired: false, revoked: false },
        );
        if self.peers.members.is_refused(from) {
            return;
        }

        let now = self.env.now();
        let my_inc = self.env.inc();
        let peer = self.peer_mut(from);
        peer.link = true;
        peer.has_greeted = true;
        if core::mem::take(&mut peer.declared_dead_unseen) {
            peer.declared_dead = Some(hello.incarnation);
        }
        if matches!(peer.life, PeerLiveness::Lost { proven, confirmed } if proven || confirmed)
            && peer.inc > Some(hello.incarnation)
        {
            // Its disk has lost the incarnation known here, which is dead, or heard by no device any more.
            peer.declare_dead(None);
        }

        if peer.declared_dead.is_some_and(|declared_dead| hello.incarnation <= declared_dead) {
            peer.session = false;
            self.peers.say_hello(&self.env, &mut self.agenda, from, true);
            self.agenda.set(TimerKind::Beat(from), now + self.env.config().beat);
            return;
        }
        if peer.inc.is_some_and(|inc| hello.incarnation < inc) {
            self.peers.doubt_identity(&self.env, &mut self.agenda, from);
            return;
        }

        let reborn = peer.inc != Some(hello.incarnation);
        // A hello that asks for an answer opens a session, whether or not this side has noticed the end of the last
        // one.
        let opens = !peer.session || reborn || hello.reply;
        peer.inc = Some(hello.incarnation);
        if hello.reply || hello.known != Some(my_inc) {
            self.peers.say_hello(&self.env, &mut self.agenda, from, false);
        }
        if hello.members_hash != self.peers.members.hash() {
            self.peers.send_members(from, &mut self.agenda);
        }
        if opens {
            self.open_peer_session(from, &hello, reborn, now);
        }
    }

    /// Opens a session after a valid hello, and restarts everything that is kept per session. `reborn` says that the
    /// peer has a new incarnation.
    fn open_peer_session(&mut self, from: DeviceId, hello: &SessionHello, reborn: bool, now: MonoTime) {
        let peer = self.peer_mut(from);
        let returns = matches!(peer.life, PeerLiveness::Lost { .. });
        let was_lost = !matches!(peer.life, PeerLiveness::Up | PeerLiveness::Unknown);
        let arrives = peer.life == PeerLiveness::Unknown;
        peer.session = true;
        peer.life = PeerLiveness::Up;
        peer.hear(now);
        peer.synced = false;
        peer.probed = None;
        self.peers.ring.is_stale |= was_lost;
        if arrives {
            self.peers.note_arrival(&self.env, &mut self.agenda);
        }

        self.replication.restart(from);
        self.coordinator.restart(from);
        self.holder.forget_credits(from);
        self.replicator().unsend(from);
        self.view_changed();
        self.send_record(from);
        self.replication.tell_purged_numbers(&mut self.agenda, from);
        self.beat(from, false);
        self.agenda.set(TimerKind::Silence(from), now + self.env.config().isolated);
        self.agenda.set(TimerKind::Digest(from), now + self.env.config().digest_period);

        if reborn {
            self.replicator().resend_after_restart(from);
        }
        self.replicator().begin_compare(from);
        self.replicator().begin_strays(from);

        if returns {
            self.peers.returned = Some(now);
            self.peer_mut(from).returned = Some(now);
            // It may have acted while this device took it for dead, also on tasks accepted here.
            self.store.forget_accepted_here();
            self.find_neighbours();
            if self.peers.is_at_stake(&self.store, from) {
                self.begin_sync();
            } else {
                self.peers.include(from);
            }
        } else {
            self.peers.include(from);
        }

        self.dirty_open();
        self.agenda.notify(SchedulerEvent::PeerHeard { device: from, incarnation: hello.incarnation });
    }

    /// Begins a new incarnation, because this device may have missed something (rule 1).
    pub(crate) fn wake(&mut self) {
        self.withdraw_decisions();
        self.env.begin_incarnation();
        self.devices.begin_incarnation(self.env.inc());
        self.store.forget_accepted_here();
        let now = self.env.now();
        let linked: alloc::vec::Vec<_> =
            self.peers.by_id.iter().filter(|(_, peer)| peer.link).map(|(id, _)| *id).collect();
        for device in linked {
            let peer = self.peer_mut(device);
            peer.hear(now);
            if matches!(peer.life, PeerLiveness::Lost { .. }) {
                self.peers.sync.expected.insert(device);
            }
            self.coordinator.restart(device);
            self.holder.forget_credits(device);
            self.replicator().unsend(device);
            self.peers.say_hello(&self.env, &mut self.agenda, device, true);
        }
        self.suspend_after_wake();
        self.begin_sync();
        self.dirty_open();
        self.agenda.notify(SchedulerEvent::Woke { incarnation: self.env.inc() });
    }
}
