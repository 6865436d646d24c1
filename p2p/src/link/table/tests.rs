//! Tests that each peer has exactly one link, whatever its connections do.

use super::Direction::{Inbound, Outbound};
use super::*;

struct Pair {
    low: PeerId,
    high: PeerId,
}

fn pair() -> Pair {
    let (a, b) = (PeerId::random(), PeerId::random());
    Pair { low: a.min(b), high: a.max(b) }
}

fn id(n: usize) -> ConnectionId {
    ConnectionId::new_unchecked(n)
}

fn address() -> Multiaddr {
    "/ip4/127.0.0.1/tcp/1".parse().unwrap()
}

fn start(peer: PeerId, n: usize, stream: u8) -> LinkAction<u8> {
    LinkAction::Start { peer, connection: id(n), address: address(), stream }
}

/// A peer that opened its link on connection 1, the other side, and when that was.
fn linked() -> (LinkTable<u8>, PeerId, Instant) {
    let (Pair { low, high }, now) = (pair(), Instant::now());
    let mut opener = LinkTable::new(low);
    opener.established(now, high, id(1), Outbound, address());
    opener.stream(now, high, id(1), Outbound, 7);
    (opener, high, now)
}

#[test]
fn the_lower_id_opens_the_link_stream() {
    let Pair { low, high } = pair();
    let now = Instant::now();
    let mut opener = LinkTable::<u8>::new(low);
    assert_eq!(
        opener.established(now, high, id(1), Outbound, address()),
        [LinkAction::Open { peer: high, connection: id(1) }]
    );
    assert_eq!(opener.stream(now, high, id(1), Outbound, 7), [start(high, 1, 7)]);
    let mut other = LinkTable::<u8>::new(high);
    assert_eq!(other.established(now, low, id(1), Inbound, address()), []);
    assert_eq!(other.stream(now, low, id(1), Inbound, 7), [start(low, 1, 7)]);
}

#[test]
fn a_simultaneous_dial_leaves_one_connection() {
    let Pair { low, high } = pair();
    let now = Instant::now();
    let mut opener = LinkTable::<u8>::new(low);
    opener.established(now, high, id(1), Outbound, address());
    assert_eq!(opener.established(now, high, id(2), Inbound, address()), [], "decided when the stream has opened");
    assert_eq!(
        opener.stream(now, high, id(1), Outbound, 7),
        [LinkAction::Close { connection: id(2) }, start(high, 1, 7)]
    );
    assert_eq!(
        opener.established(now, high, id(3), Inbound, address()),
        [LinkAction::Close { connection: id(3) }],
        "no flapping"
    );
}

#[test]
fn a_peer_that_comes_back_replaces_its_dead_connection() {
    let (mut opener, high, now) = linked();
    let later = now + SIMULTANEOUS * 2;
    assert_eq!(
        opener.established(later, high, id(2), Inbound, address()),
        [LinkAction::Open { peer: high, connection: id(2) }]
    );
    let actions = opener.stream(later, high, id(2), Outbound, 8);
    assert_eq!(
        actions,
        [LinkAction::Stop { peer: high }, LinkAction::Close { connection: id(1) }],
        "the new one waits for the old one's Down"
    );
    assert_eq!(opener.ended(later, high, id(1)), [start(high, 2, 8)]);
}

#[test]
fn a_new_connection_replaces_a_silent_link_only() {
    let (mut opener, high, now) = linked();
    opener.set_health(&high, LinkHealth::Silent);
    opener.set_health(&high, LinkHealth::Responsive);
    assert_eq!(opener.established(now, high, id(2), Outbound, address()), [LinkAction::Close { connection: id(2) }]);
    opener.set_health(&high, LinkHealth::Silent);
    assert_eq!(
        opener.established(now, high, id(3), Outbound, address()),
        [LinkAction::Open { peer: high, connection: id(3) }]
    );
    opener.stream(now, high, id(3), Outbound, 8);
    assert_eq!(opener.ended(now, high, id(1)), [start(high, 3, 8)]);
    assert_eq!(opener.established(now, high, id(4), Outbound, address()), [LinkAction::Close { connection: id(4) }]);
}

#[test]
fn the_newest_accepted_stream_replaces_the_link() {
    let Pair { low, high } = pair();
    let now = Instant::now();
    let mut other = LinkTable::<u8>::new(high);
    other.established(now, low, id(1), Inbound, address());
    other.stream(now, low, id(1), Inbound, 7);
    other.established(now, low, id(2), Inbound, address());
    assert_eq!(other.stream(now, low, id(2), Inbound, 8), [LinkAction::Stop { peer: low }]);
    assert_eq!(other.stream(now, low, id(2), Inbound, 9), [LinkAction::Stop { peer: low }]);
    assert_eq!(
        other.ended(now, low, id(1)),
        [start(low, 2, 9), LinkAction::Close { connection: id(1) }],
        "only the last one"
    );
}

#[test]
fn a_stream_from_the_wrong_side_is_ignored() {
    let Pair { low, high } = pair();
    let now = Instant::now();
    let mut opener = LinkTable::<u8>::new(low);
    opener.established(now, high, id(1), Outbound, address());
    assert_eq!(opener.stream(now, high, id(1), Inbound, 7), []);
}

#[test]
fn a_loss_is_reported_once_and_after_the_link_ended() {
    let (mut opener, high, now) = linked();
    assert_eq!(opener.closed(high, id(1)), []);
    assert_eq!(opener.ended(now, high, id(1)), [LinkAction::Lost { peer: high, had_link: true }]);
    assert_eq!(opener.closed(high, id(1)), []);
    assert_eq!(opener.len(), 0);
}

#[test]
fn a_replacement_that_fails_leaves_the_link_alone() {
    let (mut opener, high, now) = linked();
    opener.established(now + SIMULTANEOUS * 2, high, id(2), Inbound, address());
    assert_eq!(opener.failed(high, id(2)), [LinkAction::Close { connection: id(2) }]);
    assert_eq!(
        opener.ended(now, high, id(1)),
        [LinkAction::Close { connection: id(1) }, LinkAction::Lost { peer: high, had_link: true }]
    );
}

#[test]
fn a_link_that_breaks_reopens_on_the_connection_that_is_left() {
    let (mut opener, high, now) = linked();
    let later = now + SIMULTANEOUS * 2;
    opener.established(later, high, id(2), Inbound, address());
    assert_eq!(
        opener.ended(later, high, id(1)),
        [LinkAction::Close { connection: id(1) }],
        "the stream on connection 2 is already being opened"
    );
    assert_eq!(opener.stream(later, high, id(2), Outbound, 8), [start(high, 2, 8)]);
}

#[test]
fn reset_drops_everything() {
    let (mut opener, high, now) = linked();
    assert_eq!(opener.reset(high), [LinkAction::Stop { peer: high }, LinkAction::Close { connection: id(1) }]);
    assert_eq!(opener.ended(now, high, id(1)), [LinkAction::Lost { peer: high, had_link: true }]);
    assert_eq!(opener.reset(high), []);
}

#[test]
fn a_direct_connection_replaces_one_through_a_relay() {
    let Pair { low, high } = pair();
    let now = Instant::now();
    let relay = crate::relay::address(PeerId::random());
    let mut opener = LinkTable::<u8>::new(low);
    opener.established(now, high, id(1), Outbound, relay.clone());
    opener.stream(now, high, id(1), Outbound, 7);
    assert!(opener.is_only_relayed(&high) && opener.neighbours().is_empty());
    assert_eq!(opener.established(now, high, id(2), Inbound, relay), [LinkAction::Close { connection: id(2) }]);
    assert_eq!(
        opener.established(now, high, id(3), Inbound, address()),
        [LinkAction::Open { peer: high, connection: id(3) }]
    );
    assert_eq!(
        opener.stream(now, high, id(3), Outbound, 8),
        [LinkAction::Stop { peer: high }, LinkAction::Close { connection: id(1) }]
    );
    assert_eq!(opener.ended(now, high, id(1)), [start(high, 3, 8)]);
    assert_eq!((opener.direct(&high), opener.neighbours()), (Some(id(3)), vec![high]));
}
