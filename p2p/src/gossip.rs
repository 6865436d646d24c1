//! Gossip: small messages to all members, which may get lost.
//!
//! Gossipsub with one topic, tuned for few members and phones that sleep. Messages are unsigned, because only proven
//! members are connected. A member learns that a peer has subscribed a moment after its link is up; [`HeldGossip`]
//! holds messages back until then, so that one published right after an `Up` reaches the peer. Does not know what the
//! messages mean.
//!
//! A *neighbour* here is any member with a link to this node.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::{Duration, Instant},
};

use bytes::Bytes;
use libp2p::{
    PeerId,
    gossipsub::{self, IdentTopic, MessageAuthenticity, MessageId, TopicHash, ValidationMode},
};

/// Messages go straight to every neighbour, so the heartbeat only maintains the mesh; a slow one lets a phone sleep.
const HEARTBEAT: Duration = Duration::from_secs(5);
const FIRST_HEARTBEAT: Duration = Duration::from_millis(500);
/// The same bytes within this time count as one message.
const DUPLICATES: Duration = Duration::from_secs(60);
/// Messages queued for one neighbour.
const QUEUE_MAX: usize = 256;
/// Allowance for the envelope around the largest message.
const ENVELOPE_BYTES: usize = 1024;
/// How long a message waits for a new neighbour to subscribe.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_millis(1000);
/// After this time, a neighbour's subscription counts as lost. It may have been sent on a connection that was then
/// closed.
const SUBSCRIPTION_LOST: Duration = Duration::from_secs(20);
/// Messages held back at one time.
pub(crate) const WAITING_MAX: usize = 64;

pub(crate) type GossipBehaviour = gossipsub::Behaviour;

/// The cluster's only topic; the protocol name already says which cluster.
pub(crate) fn topic() -> TopicHash {
    IdentTopic::new("all").hash()
}

pub(crate) fn build(prefix: &str, gossip_bytes_max: usize) -> Result<GossipBehaviour, String> {
    let config = gossipsub::ConfigBuilder::default()
        .protocol_id_prefix(format!("{prefix}/gossip"))
        .heartbeat_interval(HEARTBEAT)
        .heartbeat_initial_delay(FIRST_HEARTBEAT)
        .validation_mode(ValidationMode::Anonymous)
        .message_id_fn(|message| MessageId::from(blake3::hash(&message.data).as_bytes().to_vec()))
        .max_transmit_size(gossip_bytes_max + ENVELOPE_BYTES)
        .duplicate_cache_time(DUPLICATES)
        .connection_handler_queue_len(QUEUE_MAX)
        // Publishing reaches every neighbour directly. Forwarding only serves members that are not connected to the
        // publisher, so a small mesh is enough: in a small cluster most forwarded copies are duplicates.
        .flood_publish(true)
        .mesh_n(2)
        .mesh_n_low(1)
        .mesh_n_high(6)
        .mesh_outbound_min(1)
        .gossip_lazy(3)
        // By default, a quarter of all members would be told of every message again.
        .gossip_factor(0.0)
        .build()
        .map_err(|error| error.to_string())?;

    let mut behaviour = GossipBehaviour::new(MessageAuthenticity::Anonymous, config).map_err(str::to_owned)?;
    behaviour.subscribe(&IdentTopic::new("all")).map_err(|error| error.to_string())?;
    Ok(behaviour)
}

struct HeldMessage {
    bytes: Bytes,
    /// The message is published at this time even if a neighbour has not subscribed.
    deadline: Instant,
}

/// Messages held back until the newest neighbours have subscribed. No I/O and no clock.
#[derive(Default)]
pub(crate) struct HeldGossip {
    messages: VecDeque<HeldMessage>,
    /// The neighbours that have not subscribed, each with the time at which its subscription counts as lost.
    awaited: BTreeMap<PeerId, Instant>,
    subscribed: BTreeSet<PeerId>,
}

impl HeldGossip {
    /// Queues a message; returns it when too many are waiting.
    pub(crate) fn push(&mut self, message: Bytes, now: Instant) -> Result<(), Bytes> {
        if self.messages.len() >= WAITING_MAX {
            return Err(message);
        }
        self.messages.push_back(HeldMessage { bytes: message, deadline: now + SUBSCRIBE_TIMEOUT });
        Ok(())
    }

    /// The next message that may be published.
    pub(crate) fn poll(&mut self, now: Instant) -> Option<Bytes> {
        let deadline = self.messages.front()?.deadline;
        // Only a neighbour that has not subscribed yet holds a message back. A node without any neighbour publishes at
        // once, and the message is lost.
        if !self.awaited.is_empty() && now < deadline {
            return None;
        }
        self.messages.pop_front().map(|message| message.bytes)
    }

    /// Removes and returns the neighbours whose subscription is lost. They get no gossip until they reconnect.
    pub(crate) fn take_unsubscribed(&mut self, now: Instant) -> impl Iterator<Item = PeerId> {
        self.awaited.extract_if(.., move |_, lost| *lost <= now).map(|(peer, _)| peer)
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        let next_message = self.messages.front().map(|message| message.deadline);
        self.awaited.values().copied().chain(next_message).min()
    }

    pub(crate) fn linked(&mut self, peer: PeerId, now: Instant) {
        if !self.subscribed.contains(&peer) {
            self.awaited.insert(peer, now + SUBSCRIPTION_LOST);
        }
    }

    pub(crate) fn unlinked(&mut self, peer: &PeerId) {
        self.awaited.remove(peer);
    }

    pub(crate) fn subscribed(&mut self, peer: PeerId) {
        self.awaited.remove(&peer);
        self.subscribed.insert(peer);
    }

    pub(crate) fn unsubscribed(&mut self, peer: &PeerId) {
        self.subscribed.remove(peer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_for_the_new_neighbour_but_not_for_ever() {
        let mut waiting = HeldGossip::default();
        let now = Instant::now();
        let peer = PeerId::random();
        waiting.linked(peer, now);
        waiting.push(Bytes::from_static(b"1"), now).unwrap();
        assert_eq!(waiting.poll(now), None);
        waiting.subscribed(peer);
        assert!(waiting.poll(now).is_some());
        waiting.unsubscribed(&peer);
        waiting.linked(peer, now);
        waiting.push(Bytes::from_static(b"2"), now).unwrap();
        assert_eq!(waiting.poll(now), None);
        assert!(waiting.poll(now + SUBSCRIBE_TIMEOUT).is_some());
    }

    #[test]
    fn a_neighbour_that_never_subscribes_is_named_once() {
        let mut waiting = HeldGossip::default();
        let now = Instant::now();
        let [early, late, deaf, gone] = [(); 4].map(|()| PeerId::random());
        waiting.subscribed(early);
        for peer in [early, late, deaf, gone] {
            waiting.linked(peer, now);
        }
        waiting.subscribed(late);
        waiting.unlinked(&gone);
        let lost = waiting.deadline().unwrap();
        assert_eq!(waiting.take_unsubscribed(now + SUBSCRIBE_TIMEOUT).count(), 0);
        assert_eq!(Vec::from_iter(waiting.take_unsubscribed(lost)), [deaf]);
        assert_eq!(waiting.deadline(), None);
    }

    #[test]
    fn bounded() {
        let mut waiting = HeldGossip::default();
        let now = Instant::now();
        waiting.linked(PeerId::random(), now);
        for _ in 0..WAITING_MAX {
            waiting.push(Bytes::new(), now).unwrap();
        }
        assert!(waiting.push(Bytes::new(), now).is_err());
    }
}
