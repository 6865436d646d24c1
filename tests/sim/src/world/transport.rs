//! Simulates the links of the node's transport: ordered, without loss while they are open, and closed without notice to
//! the other side when nothing gets through.

use super::SimWorld;
use super::event::SimEvent;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::digest;
use rc_scheduler::{PeerMessage, SchedulerInput, TimeSpan, wire};

/// Maximum number of hellos in one direction in one second; more of them are a loop.
const HELLOS_A_SECOND: u32 = 60;
/// The node's transport reports a handshake that takes longer.
const SLOW_HANDSHAKE: TrueMicros = 750 * MS;
/// The node's transport takes a cluster with more devices for a crowd.
const CROWD_DEVICES: usize = 17;

impl SimWorld {
    pub(crate) fn send(&mut self, from: usize, to: usize, message: PeerMessage) {
        let Some(link) = self.net.conn(from, to) else {
            return;
        };
        self.stats.frames += 1;
        self.count_hello(from, to, &message);
        let Some(message) = self.over_the_wire(from, message) else { return };
        if self.dice.net.chance(self.weather.frame_loss) {
            self.trace.line(self.now, || format!("d{from}     lost on the way to d{to}"));
            return;
        }
        if self.dice.net.chance(self.weather.frame_loss / 4) {
            self.travel(from, to, SimEvent::Frame { from, to, link, message: Box::new(message.clone()) });
        }
        self.travel(from, to, SimEvent::Frame { from, to, link, message: Box::new(message) });
    }

    /// Devices that disagree about their identity must not repeat hellos as fast as the link allows.
    fn count_hello(&mut self, from: usize, to: usize, message: &PeerMessage) {
        if !matches!(message, PeerMessage::Hello(_)) {
            return;
        }
        let second = self.now / SECOND;
        let count = self.hellos.entry((from, to)).or_insert((second, 0));
        *count = if count.0 == second { (second, count.1 + 1) } else { (second, 1) };
        if count.1 > HELLOS_A_SECOND {
            self.fail("hellos_come_to_an_end", format!("d{from} repeats hellos to d{to} endlessly"));
        }
    }

    /// The message after encoding and decoding; counts its bytes.
    fn over_the_wire(&mut self, from: usize, message: PeerMessage) -> Option<PeerMessage> {
        if !self.wire {
            self.stats.bytes += digest::message_bytes(&message) as u64;
            return Some(message);
        }
        let mut message = message;
        if let (PeerMessage::Hello(hello), true) = (&mut message, self.newer[from]) {
            hello.protocol += 1;
        }
        let bytes = wire::encode(&message);
        self.stats.bytes += bytes.len() as u64;
        match wire::decode(&bytes) {
            Ok(read) if read == message => Some(read),
            other => {
                self.fail(
                    "messages_survive_the_wire",
                    format!("d{from} sent {message:?}, but it is decoded as {other:?}"),
                );
                None
            }
        }
    }

    /// Sends an event over a path, in order.
    pub(crate) fn travel(&mut self, from: usize, to: usize, event: SimEvent) {
        let usual = self.dice.net.skewed(150, 4 * MS);
        let now = self.now;
        let path = self.net.path(from, to);
        if path.cuts > 0 {
            path.stuck.push(event);
            return;
        }
        let extra = if path.slow > 0 { self.dice.net.between(0, path.slow) } else { 0 };
        path.last_arrival = path.last_arrival.max(now + usual + extra) + 1;
        self.queue.push(path.last_arrival, event);
    }

    pub(crate) fn frame_arrives(&mut self, from: usize, to: usize, link: u64, message: Box<PeerMessage>) {
        if !self.net.is_open(from, to) {
            let event = SimEvent::Frame { from, to, link, message };
            self.net.path(from, to).stuck.push(event);
            return;
        }
        let current = self.net.conn(to, from);
        let stale = self.weather.stale_frames && current.is_some_and(|current| link < current);
        if current == Some(link) || stale {
            let from = self.devices[from].id;
            self.feed(to, SchedulerInput::Message { from, message: *message });
        }
    }

    pub(crate) fn fin_arrives(&mut self, from: usize, to: usize, link: u64) {
        if !self.net.is_open(from, to) {
            self.net.path(from, to).stuck.push(SimEvent::Fin { from, to, link });
            return;
        }
        self.link_down(to, from, link);
    }

    pub(crate) fn link_up(&mut self, device: usize, peer: usize, link: u64) {
        if self.devices[device].core.is_none() || self.net.conn(device, peer).is_some_and(|current| current >= link) {
            return;
        }
        // Two hosts with one key are one peer; only the newest link to it counts.
        if let Some((duplicate, old)) =
            self.duplicate_of(peer).and_then(|duplicate| Some((duplicate, self.net.conn(device, duplicate)?)))
        {
            self.link_down(device, duplicate, old);
            self.travel(device, duplicate, SimEvent::Fin { from: device, to: duplicate, link: old });
        }
        let id = self.devices[peer].id;
        if self.net.conn(device, peer).is_some() && !self.weather.no_down {
            self.feed(device, SchedulerInput::PeerDown(id));
        }
        self.net.set_conn(device, peer, Some(link));
        *self.net.refused(device, peer) = false;
        self.touch(device);
        if !self.greet(device, peer, link) {
            return;
        }
        self.report_handshake(device, peer);
        self.feed(device, SchedulerInput::PeerUp(id));
    }

    /// A handshake takes at least one round trip, and discovery has found all devices before it ends.
    fn report_handshake(&mut self, device: usize, peer: usize) {
        let took = self.slow_round_trip(device, peer) / 2;
        let others = self.n() - 1;
        if took > SLOW_HANDSHAKE
            && let Some(core) = &mut self.devices[device].core
        {
            core.note_slow_handshake(TimeSpan(took), others);
        }
    }

    /// The longest time that slow paths add to a round trip; on average they add half of it.
    fn slow_round_trip(&mut self, a: usize, b: usize) -> TrueMicros {
        self.net.path(a, b).slow + self.net.path(b, a).slow
    }

    /// A link ends for one side.
    pub(crate) fn link_down(&mut self, device: usize, peer: usize, link: u64) {
        if self.net.conn(device, peer) != Some(link) {
            return;
        }
        self.net.set_conn(device, peer, None);
        self.touch(device);
        if self.devices[device].core.is_some() {
            if !self.weather.no_down {
                let id = self.devices[peer].id;
                self.feed(device, SchedulerInput::PeerDown(id));
            }
            self.redial(device, peer);
        }
    }

    pub(crate) fn link_refused(&mut self, device: usize, peer: usize) {
        if self.net.conn(device, peer).is_none() && self.devices[device].core.is_some() {
            let id = self.devices[peer].id;
            self.feed(device, SchedulerInput::PeerRefused(id));
        }
    }

    /// Closes the link to a peer that the scheduler considers offline, and dials again.
    pub(crate) fn give_up(&mut self, device: usize, peer: usize) {
        match self.net.conn(device, peer) {
            Some(link) => {
                self.queue.push(self.now + MS, SimEvent::Down { device, peer, link });
                self.travel(device, peer, SimEvent::Fin { from: device, to: peer, link });
            }
            None => self.redial(device, peer),
        }
    }

    pub(crate) fn redial(&mut self, a: usize, b: usize) {
        if a != b && self.duplicate_of(a) != Some(b) && !std::mem::replace(self.net.dialing(a, b), true) {
            let wait = self.dice.net.between(5 * MS, 100 * MS);
            self.queue.push(self.now + wait, SimEvent::Dial { a, b });
        }
    }

    pub(crate) fn dial(&mut self, a: usize, b: usize) {
        *self.net.dialing(a, b) = false;
        if !self.devices[a].joined || !self.devices[b].joined {
            return;
        }
        let newest = self.net.newest(a, b);
        let linked = |device, peer| self.net.conn(device, peer) == Some(newest);
        if newest > 0 && linked(a, b) && linked(b, a) {
            return;
        }
        let open = self.net.is_open_both(a, b);
        if open && self.devices[a].is_awake() && self.devices[b].is_awake() {
            if self.admit_each_other(a, b) {
                let link = self.net.open(a, b);
                self.travel(b, a, SimEvent::Up { device: a, peer: b, link });
                self.travel(a, b, SimEvent::Up { device: b, peer: a, link });
            }
        } else if open {
            for (device, peer) in [(a, b), (b, a)] {
                let dead = self.devices[peer].core.is_none() && self.devices[peer].host_up;
                let asks = self.devices[device].is_awake() && self.net.conn(device, peer).is_none();
                if dead && asks && !std::mem::replace(self.net.refused(device, peer), true) {
                    self.queue.push(self.now + MS, SimEvent::Refused { device, peer });
                }
            }
        }
        if !self.healed || (self.devices[a].core.is_some() && self.devices[b].core.is_some()) {
            // In a crowd, the node's transport lets a slow handshake finish before it dials again.
            let handshake = if self.n() > CROWD_DEVICES { self.slow_round_trip(a, b) } else { 0 };
            let wait = handshake + self.dice.net.between(200 * MS, SECOND);
            *self.net.dialing(a, b) = true;
            self.queue.push(self.now + wait, SimEvent::Dial { a, b });
        }
    }

    /// Schedules the transport's keep-alive check: each side closes a link that carries nothing after a while.
    pub(crate) fn probe_later(&mut self, device: usize, peer: usize) {
        if let Some(link) = self.net.conn(device, peer) {
            let wait: TrueMicros = self.dice.net.between(15 * SECOND, 30 * SECOND);
            self.queue.push(self.now + wait, SimEvent::Probe { device, peer, link });
        }
    }

    pub(crate) fn probe(&mut self, device: usize, peer: usize, link: u64) {
        let carries = self.net.is_open_both(device, peer)
            && self.devices[peer].is_awake()
            && self.net.conn(peer, device) == Some(link);
        if !carries {
            self.link_down(device, peer, link);
        }
    }

    /// Updates with which of its peers a device is in contact.
    pub(crate) fn touch(&mut self, device: usize) {
        for peer in (0..self.n()).filter(|peer| *peer != device) {
            let newest = self.net.newest(device, peer);
            let touching = self.devices[device].is_awake()
                && self.devices[peer].is_awake()
                && newest > 0
                && self.net.is_open_both(device, peer)
                && !self.net.is_slow(device, peer)
                && self.net.conn(device, peer) == Some(newest)
                && self.net.conn(peer, device) == Some(newest);
            self.net.note_contact(device, peer, self.now, touching);
        }
    }
}
