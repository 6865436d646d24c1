//! Simulates paths and links between devices. A path carries bytes in one direction or is cut; a link is a connection
//! over two paths, and each side may consider it open for longer than the other.

use super::event::SimEvent;
use crate::clock::{SECOND, TrueMicros};

/// Time within which two linked devices have exchanged heartbeats in both directions.
const HEARD_WITHIN: TrueMicros = 3 * SECOND;

/// The path from one device to another.
#[derive(Clone, Debug, Default)]
pub struct NetworkPath {
    /// Number of cuts; the path works when it is zero.
    pub cuts: u32,
    /// Maximum additional delay.
    pub slow: TrueMicros,
    /// Arrival time of the last event sent; later ones do not overtake it.
    pub last_arrival: TrueMicros,
    /// Events sent while the path was cut. They arrive if it is repaired before the link is given up.
    pub stuck: Vec<SimEvent>,
}

/// All paths and links of `n` devices.
#[derive(Clone, Debug)]
pub struct SimNetwork {
    n: usize,
    paths: Vec<NetworkPath>,
    /// The link that each device considers open to each peer.
    conns: Vec<Option<u64>>,
    /// The newest link of each pair, stored at `a < b`.
    newest: Vec<u64>,
    dialing: Vec<bool>,
    /// Since when both devices are awake and linked, with no cut or delay between them.
    contact: Vec<Option<TrueMicros>>,
    /// When a contact of some duration last ended.
    parted: Vec<TrueMicros>,
    refused: Vec<bool>,
    next_link: u64,
    /// When the last split of the network was repaired.
    reunited: Option<TrueMicros>,
}

impl SimNetwork {
    /// No links yet.
    #[must_use]
    pub fn new(n: usize) -> Self {
        Self {
            n,
            paths: vec![NetworkPath::default(); n * n],
            conns: vec![None; n * n],
            newest: vec![0; n * n],
            dialing: vec![false; n * n],
            contact: vec![None; n * n],
            parted: vec![0; n * n],
            refused: vec![false; n * n],
            next_link: 0,
            reunited: None,
        }
    }

    /// The path from one device to another.
    pub fn path(&mut self, from: usize, to: usize) -> &mut NetworkPath {
        &mut self.paths[from * self.n + to]
    }

    /// Whether the path from one device to the other works.
    #[must_use]
    pub fn is_open(&self, from: usize, to: usize) -> bool {
        self.paths[from * self.n + to].cuts == 0
    }

    /// Whether both paths between the devices work.
    #[must_use]
    pub fn is_open_both(&self, a: usize, b: usize) -> bool {
        self.is_open(a, b) && self.is_open(b, a)
    }

    /// Whether the delay is so long that the peers may declare each other offline.
    #[must_use]
    pub fn is_slow(&self, a: usize, b: usize) -> bool {
        self.paths[a * self.n + b].slow + self.paths[b * self.n + a].slow > 500_000
    }

    /// Removes one cut from a path.
    pub fn mend(&mut self, from: usize, to: usize, now: TrueMicros) {
        if self.is_split() {
            self.reunited = Some(now);
        }
        let path = self.path(from, to);
        path.cuts = path.cuts.saturating_sub(1);
    }

    /// Whether the devices are in groups that cannot reach each other both ways, not even through others.
    #[must_use]
    fn is_split(&self) -> bool {
        let mut reached = vec![false; self.n];
        let mut from = vec![0];
        while let Some(device) = from.pop() {
            if !std::mem::replace(&mut reached[device], true) {
                from.extend((0..self.n).filter(|peer| !reached[*peer] && self.is_open_both(device, *peer)));
            }
        }
        reached.contains(&false)
    }

    /// Whether there was a split at any time since then.
    #[must_use]
    pub fn was_split(&self, since: TrueMicros) -> bool {
        self.is_split() || self.reunited.is_some_and(|at| at >= since)
    }

    /// The link that `device` considers open to `peer`.
    #[must_use]
    pub fn conn(&self, device: usize, peer: usize) -> Option<u64> {
        self.conns[device * self.n + peer]
    }

    /// Sets the link that `device` considers open to `peer`.
    pub fn set_conn(&mut self, device: usize, peer: usize, link: Option<u64>) {
        self.conns[device * self.n + peer] = link;
    }

    /// The newest link of a pair.
    #[must_use]
    pub fn newest(&self, a: usize, b: usize) -> u64 {
        self.newest[a.min(b) * self.n + a.max(b)]
    }

    /// Opens a new link for a pair.
    pub fn open(&mut self, a: usize, b: usize) -> u64 {
        self.next_link += 1;
        self.newest[a.min(b) * self.n + a.max(b)] = self.next_link;
        self.next_link
    }

    /// Whether one of the two devices is dialling.
    pub fn dialing(&mut self, a: usize, b: usize) -> &mut bool {
        &mut self.dialing[a.min(b) * self.n + a.max(b)]
    }

    /// Whether `device` was told that `peer`'s host refuses.
    pub fn refused(&mut self, device: usize, peer: usize) -> &mut bool {
        &mut self.refused[device * self.n + peer]
    }

    /// Since when the two are in undisturbed contact.
    #[must_use]
    pub fn contact(&self, a: usize, b: usize) -> Option<TrueMicros> {
        self.contact[a.min(b) * self.n + a.max(b)]
    }

    /// For how long the two have not been in contact. A contact counts when it has lasted long enough for heartbeats.
    #[must_use]
    pub fn apart_for(&self, a: usize, b: usize, now: TrueMicros) -> TrueMicros {
        let pair = a.min(b) * self.n + a.max(b);
        match self.contact[pair] {
            Some(since) if now - since >= HEARD_WITHIN => 0,
            _ => now - self.parted[pair],
        }
    }

    /// Records whether the two are in contact now.
    pub fn note_contact(&mut self, a: usize, b: usize, now: TrueMicros, touching: bool) {
        let pair = a.min(b) * self.n + a.max(b);
        let slot = &mut self.contact[pair];
        if !touching && slot.is_some_and(|since| now - since >= HEARD_WITHIN) {
            self.parted[pair] = now;
        }
        *slot = touching.then_some(slot.unwrap_or(now));
    }
}
