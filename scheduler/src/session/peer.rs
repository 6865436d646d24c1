//! The state that this device keeps about each peer.

use super::duplicate_identity::IdentityDoubts;
use crate::id::{DeviceId, Incarnation, Term};
use crate::time::{MonoTime, TimeSpan};

/// Whether a peer is alive, as far as this device knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PeerLiveness {
    /// Not heard since this device started, and not declared dead.
    Unknown,
    /// In session.
    Up,
    /// Lost. `confirmed` once all devices that could know better have been asked.
    Lost {
        /// Its host refused a connection: the process is gone.
        proven: bool,
        /// No reachable peer hears it.
        confirmed: bool,
    },
    /// Not heard here, but another device hears it and relays facts.
    Vetoed {
        /// The device that hears it.
        by: DeviceId,
        /// The host of the incarnation known then refused a connection: if nobody hears the device in the end, that is
        /// proof.
        proven: bool,
    },
}

/// Number of beats whose sending time is remembered.
const BEATS: usize = 16;

/// A peer.
#[derive(Clone, Debug)]
pub(crate) struct PeerSession {
    /// Whether the transport has a link.
    pub(super) link: bool,
    /// Whether it has said hello on this link and was accepted.
    pub(super) session: bool,
    /// Whether it has said hello since this device started.
    pub(super) has_greeted: bool,
    /// The incarnation of its last hello.
    pub(super) inc: Option<Incarnation>,
    /// Its incarnations up to this one were declared dead or fenced; only later ones are accepted.
    pub(super) declared_dead: Option<Incarnation>,
    /// It was declared dead before its incarnation was known; its first hello is rejected.
    pub(super) declared_dead_unseen: bool,
    /// Whether it is alive.
    pub(super) life: PeerLiveness,
    /// When the latest echoed beat was sent: at that time both directions worked.
    pub(super) heard: MonoTime,
    /// When the first echo of that beat arrived. The answering side of a pair gets it with the next beat, so this shows
    /// better than `heard` since when the peer has been silent.
    pub(super) answered: MonoTime,
    /// When the latest echoed beat was sent. Unlike `heard`, nothing else counts.
    pub(super) echoed: MonoTime,
    /// When it last came back after it was lost.
    pub(crate) returned: Option<MonoTime>,
    /// It is a neighbour.
    pub(super) is_neighbour: bool,
    /// This device sends it heartbeats and expects echoes.
    pub(super) beats: bool,
    /// Since when an echo is awaited because another device asks about it.
    pub(super) probed: Option<MonoTime>,
    /// This device has itself asked the others about its present loss.
    pub(super) asked: bool,
    /// Smoothed round trip of answered beats.
    pub(super) rtt: Option<TimeSpan>,
    /// The number of its last beat.
    pub(super) their_beat: u64,
    beat: u64,
    beat_sent: [MonoTime; BEATS],
    /// Whether it can coordinate tasks.
    pub(super) can_coordinate: bool,
    /// Since when it says that it cannot, because its disk does not work.
    pub(super) unable_since: Option<MonoTime>,
    /// Whether it accepts leases.
    pub(super) take: bool,
    /// Whether it has asked its peers since its last start, wake or loss.
    pub(super) synced: bool,
    /// The highest term it is known to have used.
    pub(super) term: Term,
    /// Its count of the leases it holds from this device and the count here, when they last differed, and how many
    /// times in a row they did.
    pub(super) mismatch: ((u32, u64), (u32, u64), u8),
    /// Signs that two hosts use its identity.
    pub(super) identity: IdentityDoubts,
}

impl PeerSession {
    /// A device of which only the id is known.
    pub(super) fn new(now: MonoTime) -> Self {
        Self {
            link: false,
            session: false,
            has_greeted: false,
            inc: None,
            identity: IdentityDoubts::default(),
            declared_dead: None,
            declared_dead_unseen: false,
            life: PeerLiveness::Unknown,
            heard: now,
            answered: now,
            echoed: MonoTime(0),
            returned: None,
            is_neighbour: true,
            beats: true,
            probed: None,
            asked: false,
            rtt: None,
            their_beat: 0,
            beat: 0,
            beat_sent: [MonoTime(0); BEATS],
            can_coordinate: true,
            unable_since: None,
            take: true,
            synced: false,
            term: 0,
            mismatch: ((0, 0), (0, 0), 0),
        }
    }

    /// Notes that it is alive now.
    pub(super) const fn hear(&mut self, now: MonoTime) {
        (self.heard, self.answered) = (now, now);
    }

    /// Whether the transport has a link.
    pub(crate) const fn is_linked(&self) -> bool {
        self.link
    }

    /// Whether it has said hello on this link and was accepted.
    pub(crate) const fn is_in_session(&self) -> bool {
        self.session
    }

    /// The incarnation of its last hello.
    pub(crate) const fn inc(&self) -> Option<Incarnation> {
        self.inc
    }

    /// Whether it is alive.
    pub(crate) const fn life(&self) -> PeerLiveness {
        self.life
    }

    /// When the latest echoed beat was sent: at that time both directions worked.
    pub(crate) const fn heard(&self) -> MonoTime {
        self.heard
    }

    /// Smoothed round trip of answered beats.
    pub(crate) const fn rtt(&self) -> Option<TimeSpan> {
        self.rtt
    }

    /// Whether it has asked its peers since its last start, wake or loss.
    pub(crate) const fn is_synced(&self) -> bool {
        self.synced
    }

    /// Whether it is online and accepts leases.
    pub(crate) const fn takes_leases(&self) -> bool {
        self.is_up() && self.take
    }

    /// Since when its disk does not work.
    pub(crate) const fn unable_since(&self) -> Option<MonoTime> {
        self.unable_since
    }

    /// Whether it is online but stores nothing, because its disk does not work.
    pub(crate) const fn stores_nothing(&self) -> bool {
        self.is_up() && self.unable_since.is_some()
    }

    /// Whether it can coordinate tasks. A peer not heard since this start may be doing so; that becomes clear within the
    /// patience.
    pub(crate) const fn may_coordinate(&self) -> bool {
        (self.is_live() || matches!(self.life, PeerLiveness::Unknown)) && self.can_coordinate
    }

    /// Whether the process of one of its incarnations is gone for certain.
    pub(crate) fn has_ended(&self, life: Incarnation) -> bool {
        let proven = matches!(self.life, PeerLiveness::Lost { confirmed: true, proven: true });
        self.inc.is_some_and(|inc| inc.boots > life.boots || (proven && inc >= life))
    }

    /// Whether two hosts seem to use its identity.
    pub(crate) fn is_duplicate(&self, now: MonoTime) -> bool {
        self.identity.is_doubted(now)
    }

    /// Whether it is alive, heard here or by another device.
    pub(crate) const fn is_live(&self) -> bool {
        matches!(self.life, PeerLiveness::Up | PeerLiveness::Vetoed { .. })
    }

    /// Whether it is in session now.
    pub(crate) const fn is_up(&self) -> bool {
        self.session && matches!(self.life, PeerLiveness::Up)
    }

    /// Whether it is lost and all reachable devices agree.
    pub(crate) const fn is_confirmed_lost(&self) -> bool {
        matches!(self.life, PeerLiveness::Lost { confirmed: true, .. })
    }

    /// When it last answered, if it is lost and its process may still run.
    pub(crate) fn silent_since(&self) -> Option<MonoTime> {
        (self.inc.is_some() && matches!(self.life, PeerLiveness::Lost { proven: false, .. })).then_some(self.answered)
    }

    /// Notes the latest incarnation that the disk knows.
    pub(super) const fn restore(&mut self, inc: Option<Incarnation>) {
        self.inc = inc;
    }

    /// Declares the known incarnation dead, or the one that a peer names: only a later one is accepted from now on.
    pub(super) fn declare_dead(&mut self, named: Option<Incarnation>) {
        // A named incarnation counts only as far as this device knows that it exists.
        let named = named.filter(|named| self.inc.is_some_and(|inc| named.boots <= inc.boots));
        self.declared_dead = self.declared_dead.max(self.inc).max(named);
        self.declared_dead_unseen = self.declared_dead.is_none();
    }

    /// Assigns the next beat number and remembers the sending time.
    pub(super) fn next_beat(&mut self, now: MonoTime) -> u64 {
        self.beat += 1;
        self.beat_sent[(self.beat % BEATS as u64) as usize] = now;
        self.beat
    }

    /// The sending time of a beat, if it is remembered.
    pub(super) fn beat_sent(&self, number: u64) -> Option<MonoTime> {
        let remembered = number > 0 && number <= self.beat && self.beat - number < BEATS as u64;
        remembered.then(|| self.beat_sent[(number % BEATS as u64) as usize])
    }

    /// Updates the smoothed round trip with weight 1/8, as TCP does.
    pub(super) fn sample_rtt(&mut self, sample: TimeSpan) {
        self.rtt = Some(self.rtt.map_or(sample, |old| TimeSpan((old.0 * 7 + sample.0) / 8)));
    }
}
