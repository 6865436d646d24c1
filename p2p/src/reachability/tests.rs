//! Tests which addresses are tried when, and which verdicts are reported.

use super::*;

fn address(n: u8) -> Multiaddr {
    format!("/ip4/10.0.0.{n}/tcp/4001").parse().unwrap()
}

fn table() -> (ReachabilityTable, PeerId, Instant) {
    (ReachabilityTable::new(PeerId::random(), NetworkLimits::default()), PeerId::random(), Instant::now())
}

fn tried(reach: &mut ReachabilityTable, now: Instant) -> Option<Vec<Multiaddr>> {
    reach.poll(now).map(|attempt| attempt.addresses)
}

/// A peer that was connected through address 1, also claims address 2, and has just been lost.
fn lost_peer() -> (ReachabilityTable, PeerId, Instant) {
    let (mut reach, peer, now) = table();
    reach.connected(peer, Some(address(1)), now);
    reach.linked(peer);
    reach.learn(peer, address(2), AddressSource::Hearsay, now);
    reach.lost(peer, true, now);
    (reach, peer, now)
}

#[test]
fn a_refusal_at_the_proven_address_is_a_verdict_at_once() {
    let (mut reach, peer, now) = lost_peer();
    assert_eq!(tried(&mut reach, now), Some(vec![address(1)]), "only the proven address");
    assert_eq!(reach.failed(peer, &DialFailure::Refused, now), Some(ReconnectVerdict::Refused));
    assert_eq!(tried(&mut reach, now), Some(vec![address(2)]), "the others follow without a pause");
    assert_eq!(reach.failed(peer, &DialFailure::Unreachable, now), None, "the verdict stands");
    assert_eq!(tried(&mut reach, now), None);
}

#[test]
fn a_timeout_never_proves_death() {
    let (mut reach, peer, now) = lost_peer();
    tried(&mut reach, now);
    assert_eq!(reach.failed(peer, &DialFailure::Unreachable, now), None, "the other addresses may still answer");
    tried(&mut reach, now);
    assert_eq!(
        reach.failed(peer, &DialFailure::Refused, now),
        Some(ReconnectVerdict::Unreachable),
        "a refusal at an unproven address is no proof"
    );
}

#[test]
fn a_verdict_is_reported_once_until_it_changes() {
    let (mut reach, peer, mut now) = table();
    reach.expect(peer, now);
    reach.learn(peer, address(1), AddressSource::Saved, now);
    let mut reported = Vec::new();
    for outcome in [DialFailure::Refused, DialFailure::Refused, DialFailure::Unreachable, DialFailure::Refused] {
        now += Duration::from_secs(60);
        assert!(reach.poll(now).is_some());
        reported.push(reach.failed(peer, &outcome, now));
    }
    assert_eq!(
        reported,
        [Some(ReconnectVerdict::Refused), None, Some(ReconnectVerdict::Unreachable), Some(ReconnectVerdict::Refused)]
    );
}

#[test]
fn strangers_are_not_reported_and_soon_forgotten() {
    let (mut reach, peer, mut now) = table();
    reach.learn(peer, address(1), AddressSource::Sighting, now);
    for _ in 0..=STRANGER_FAILURES_MAX {
        now += Duration::from_secs(60);
        assert!(reach.poll(now).is_some());
        assert_eq!(reach.failed(peer, &DialFailure::Refused, now), None);
    }
    assert_eq!(reach.deadline(), None);
}

#[test]
fn pauses_double_up_to_a_bound_and_a_sighting_ends_them() {
    let (mut reach, peer, start) = table();
    reach.expect(peer, start);
    reach.learn(peer, address(1), AddressSource::Saved, start);
    let mut now = start;
    let mut pauses = Vec::new();
    for _ in 0..SLOW_AFTER_FAILURES + 2 {
        let due = reach.deadline().unwrap();
        pauses.push((due - now).as_millis());
        now = due;
        assert!(reach.poll(now).is_some());
        reach.failed(peer, &DialFailure::Unreachable, now);
    }
    assert_eq!(pauses[..8], [0, 200, 400, 800, 1600, 3200, 5000, 5000]);
    assert_eq!(pauses.last(), Some(&30_000));
    reach.learn(peer, address(1), AddressSource::Sighting, now);
    assert!(reach.deadline().unwrap() <= now + STAGGER);
}

#[test]
fn an_outsider_is_not_dialled_for_minutes() {
    let (mut reach, peer, now) = table();
    reach.learn(peer, address(1), AddressSource::Sighting, now);
    let now = now + STAGGER;
    assert!(reach.poll(now).is_some());
    assert_eq!(reach.failed(peer, &DialFailure::NotAMember, now), None);
    assert_eq!(reach.deadline(), Some(now + NetworkLimits::default().foreign_pause));
}

#[test]
fn an_address_of_another_peer_is_dropped() {
    let (mut reach, peer, now) = table();
    reach.learn(peer, address(1), AddressSource::Saved, now);
    reach.learn(peer, address(2), AddressSource::Saved, now);
    assert_eq!(tried(&mut reach, now).map(|a| a.len()), Some(2));
    reach.failed(peer, &DialFailure::OtherPeer(address(1)), now);
    assert_eq!(tried(&mut reach, now), Some(vec![address(2)]));
}

#[test]
fn tables_are_bounded() {
    let (mut reach, peer, now) = table();
    for n in 0..20 {
        reach.learn(peer, address(n), AddressSource::Hearsay, now);
    }
    assert_eq!(reach.addresses(&peer).len(), NetworkLimits::default().addresses_per_peer_max);
    for n in 0..2000u32 {
        reach.learn(PeerId::random(), address((n % 200) as u8), AddressSource::Sighting, now);
    }
    assert_eq!(reach.peers.len(), NetworkLimits::default().peers_max);
}

#[test]
fn a_connection_ends_the_attempts() {
    let (mut reach, peer, now) = lost_peer();
    assert!(reach.poll(now).is_some());
    reach.connected(peer, None, now);
    assert_eq!(reach.failed(peer, &DialFailure::Refused, now), None, "the connection ended the attempt");
    assert_eq!(reach.deadline(), None);
}

#[test]
fn a_process_that_is_being_killed_is_retried_until_it_refuses() {
    let (mut reach, peer, mut now) = lost_peer();
    for _ in 0..2 {
        assert_eq!(tried(&mut reach, now), Some(vec![address(1)]));
        assert_eq!(reach.failed(peer, &DialFailure::HungUp, now), None);
        assert_eq!(tried(&mut reach, now), None);
        now += Duration::from_millis(10);
    }
    assert_eq!(tried(&mut reach, now), Some(vec![address(1)]));
    assert_eq!(reach.failed(peer, &DialFailure::Refused, now), Some(ReconnectVerdict::Refused));
}

#[test]
fn a_host_that_keeps_closing_connections_is_unreachable() {
    let (mut reach, peer, mut now) = table();
    reach.expect(peer, now);
    reach.learn(peer, address(1), AddressSource::Saved, now);
    let mut verdict = None;
    for _ in 0..=HANG_UPS_MAX {
        assert_eq!(verdict, None);
        now += Duration::from_secs(1);
        assert!(reach.poll(now).is_some());
        verdict = reach.failed(peer, &DialFailure::HungUp, now);
    }
    assert_eq!(verdict, Some(ReconnectVerdict::Unreachable));
}

#[test]
fn a_peer_is_tried_through_others_until_it_can_be_reached_directly() {
    let (mut reach, peer, now) = lost_peer();
    let via = PeerId::random();
    assert_eq!(tried(&mut reach, now), Some(vec![address(1)]));
    reach.add_relay(peer, via, now);
    reach.failed(peer, &DialFailure::Unreachable, now);
    assert_eq!(tried(&mut reach, now), Some(vec![address(2), relay::address(via)]), "beside its addresses");
    reach.relayed(peer, Some(via), now);
    reach.linked(peer);
    assert_eq!(tried(&mut reach, now), None);
    let later = reach.deadline().expect("its addresses are tried again");
    assert_eq!(tried(&mut reach, later), Some(vec![address(1)]), "without the relay");
    reach.connected(peer, Some(address(1)), later);
    assert_eq!(reach.deadline(), None);
    reach.lost(peer, true, later);
    assert_eq!(tried(&mut reach, later), Some(vec![address(1)]), "the relay is forgotten");
}

#[test]
fn a_peer_without_an_address_is_tried_through_others_at_once() {
    let (mut reach, peer, now) = table();
    let via = PeerId::random();
    reach.add_relay(peer, via, now);
    assert_eq!(tried(&mut reach, now), Some(vec![relay::address(via)]));
    reach.relayed(peer, Some(via), now);
    reach.lost(peer, true, now);
    assert_eq!(tried(&mut reach, now), Some(vec![relay::address(via)]), "and again when the connection is lost");
}

#[test]
fn a_peer_that_has_moved_often_is_reached_at_each_new_address_and_only_that_one_proves_its_end() {
    let (mut reach, peer, now) = lost_peer();
    for n in 3..30 {
        assert!(reach.learn(peer, address(n), AddressSource::Sighting, now));
        tried(&mut reach, now);
        reach.failed(peer, &DialFailure::Unreachable, now);
        assert_eq!(tried(&mut reach, now).unwrap()[0], address(n));

        reach.connected(peer, Some(address(n)), now);
        reach.linked(peer);
        reach.lost(peer, true, now);
    }
    assert_eq!(tried(&mut reach, now), Some(vec![address(29)]));
}

#[test]
fn an_address_that_is_learned_during_an_attempt_does_not_wait_for_a_long_pause() {
    let (mut reach, peer, mut now) = table();
    reach.expect(peer, now);
    for _ in 0..SLOW_AFTER_FAILURES + 2 {
        reach.failed(peer, &DialFailure::Unreachable, now);
        now = reach.deadline().unwrap();
        assert!(reach.poll(now).is_some());
    }

    reach.learn(peer, address(1), AddressSource::Hearsay, now);
    reach.failed(peer, &DialFailure::Unreachable, now);
    assert_eq!(tried(&mut reach, now + Duration::from_secs(1)), Some(vec![address(1)]));
}

#[test]
fn every_change_of_addresses_is_announced_once() {
    let (mut reach, peer, now) = table();
    let changes: [&dyn Fn(&mut ReachabilityTable); 4] = [
        &|reach| assert!(reach.learn(peer, address(1), AddressSource::Saved, now)),
        &|reach| {
            tried(reach, now);
            reach.failed(peer, &DialFailure::OtherPeer(address(1)), now);
        },
        &|reach| reach.connected(peer, Some(address(2)), now),
        &|reach| reach.take_claim(peer, &[address(3)], &address(3), now),
    ];
    for change in changes {
        change(&mut reach);
        assert_eq!(reach.take_updated(), [peer].into());
        assert!(reach.take_updated().is_empty());
    }
}

#[test]
fn a_missing_member_is_looked_up_ever_more_rarely() {
    let (mut reach, peer, start) = lost_peer();
    let mut minutes = Vec::new();
    while let Some(now) = reach.deadline().filter(|now| *now < start + Duration::from_hours(3)) {
        tried(&mut reach, now);
        reach.failed(peer, &DialFailure::Unreachable, now);
        if reach.take_lookup(&peer, now) {
            minutes.push((now - start).as_secs() / 60);
        }
    }
    assert_eq!(minutes, [0, 0, 2, 7, 29, 89, 149]);
}
