//! Tests the pace and the order of dials, in virtual time.

use libp2p::{Multiaddr, PeerId};

use super::*;
use crate::config::NetworkLimits;
use crate::reachability::{AddressSource, DialFailure, ReconnectVerdict};

fn address() -> Multiaddr {
    "/ip4/192.0.2.1/tcp/4001".parse().unwrap()
}

/// Ascending ids. If all are even, it is the first one's turn to dial all others.
fn ids(last_bytes: impl Iterator<Item = u8>) -> Vec<PeerId> {
    last_bytes.map(|last| PeerId::from_bytes(&[0, 1, last]).unwrap()).collect()
}

fn even_ids(count: u8) -> Vec<PeerId> {
    ids((0..count).map(|n| 2 * n))
}

/// The table of a node that has just started, and knows all members from its disk.
fn restarted(me: PeerId, members: &[PeerId], now: Instant) -> ReachabilityTable {
    let mut table = ReachabilityTable::new(me, NetworkLimits::default());
    for member in members {
        table.expect(*member, now);
        table.learn(*member, address(), AddressSource::Saved, now);
    }
    table
}

fn dials(table: &mut ReachabilityTable, now: Instant) -> Vec<PeerId> {
    std::iter::from_fn(|| table.poll(now)).map(|attempt| attempt.peer).collect()
}

fn link(table: &mut ReachabilityTable, peer: PeerId, now: Instant) {
    table.connected(peer, Some(address()), now);
    table.linked(peer);
}

#[test]
fn a_crowd_on_one_cpu_connects_each_pair_about_once_and_nothing_times_out() {
    const STEP: Duration = Duration::from_millis(50);
    const HANDSHAKE_CPU: Duration = Duration::from_millis(8);
    let (ids, mut now) = (ids(0..60), Instant::now());
    let mut tables: Vec<_> = ids.iter().map(|me| restarted(*me, &ids, now)).collect();
    let (mut running, mut handshakes) = (Vec::new(), 0);
    loop {
        for (from, table) in tables.iter_mut().enumerate() {
            let begun = dials(table, now).into_iter().map(|to| ids.binary_search(&to).unwrap());
            running.extend(begun.map(|to| (from, to, now, HANDSHAKE_CPU)));
        }
        if running.is_empty() && tables.iter().all(|table| table.deadline().is_none()) {
            break;
        }
        let share = STEP / running.len().max(1) as u32;
        now += STEP;
        running.retain_mut(|(from, to, since, work)| {
            assert!(now < *since + NetworkLimits::default().dial_timeout, "a handshake times out");
            *work = work.saturating_sub(share);
            if work.is_zero() {
                handshakes += 1;
                link(&mut tables[*from], ids[*to], now);
                tables[*to].connected(ids[*from], None, now);
                tables[*to].linked(ids[*from]);
            }
            !work.is_zero()
        });
    }
    let pairs = ids.len() * (ids.len() - 1) / 2;
    assert!((pairs..pairs + pairs / 20).contains(&handshakes), "{handshakes} handshakes for {pairs} pairs");
}

#[test]
fn fast_handshakes_widen_the_window_and_slow_ones_narrow_it() {
    let (ids, mut now) = (even_ids(100), Instant::now());
    let mut table = restarted(ids[0], &ids, now);
    let mut rounds = Vec::new();
    for took in [FAST / 2, FAST / 2, FAST / 2, FAST / 2, SLOW * 2, FAST, FAST / 2, FAST / 2] {
        let due = table.deadline().unwrap().max(now);
        let peers = dials(&mut table, due);
        rounds.push((peers.len(), due - now == SLOW * 2, table.is_congested(due)));
        now = due + took;
        peers.iter().for_each(|peer| link(&mut table, *peer, now));
    }
    // The size of the window, whether it was closed before, and whether links may be slow.
    assert_eq!(rounds[..5], [2, 4, 8, 16, 16].map(|size| (size, false, false)));
    assert_eq!(rounds[5..], [(1, true, true), (1, false, true), (2, false, true)]);
    assert!(!table.is_congested(now + CONGESTION_TIME));
}

#[test]
fn a_peer_whose_turn_it_is_gets_dialled_when_no_more_peers_come() {
    let (ids, now) = (even_ids(20), Instant::now());
    let mut table = restarted(ids[19], &ids, now);
    table.connected(ids[5], None, now);
    assert_eq!((dials(&mut table, now), table.deadline()), (Vec::new(), Some(now + ARRIVAL_TIME)));
    assert_eq!(dials(&mut table, now + ARRIVAL_TIME), ids[..2]);
}

#[test]
fn handshakes_that_outlast_their_timeout_close_the_window() {
    let (ids, now) = (even_ids(100), Instant::now());
    let mut table = restarted(ids[0], &ids, now);
    let begun =
        |steps: std::ops::Range<u32>| steps.map(|step| dials(&mut table, now + SLOW * step).len()).sum::<usize>();
    assert_eq!([0..5, 5..35].map(begun), [10, 0]);
    assert!(table.is_crowded(now) && table.is_queued(&ids[50]));

    ids[1..].iter().for_each(|peer| link(&mut table, *peer, now));
    assert!(!table.is_crowded(now) && !table.is_queued(&ids[50]));
    table.accepted(SLOW * 2, now);
    assert!(table.is_crowded(now));
}

#[test]
fn a_small_cluster_is_not_paced_even_beside_a_large_one() {
    let (ids, now) = (even_ids(DIALS_MAX as u8 + 1), Instant::now());
    let mut table = restarted(ids[0], &ids, now);
    (0..50).for_each(|_| table.quarantine(PeerId::random(), now));
    assert_eq!(dials(&mut table, now), ids[1..]);
    assert_eq!(table.failed(ids[1], &DialFailure::Refused, now), Some(ReconnectVerdict::Refused));
    link(&mut table, ids[2], now + SLOW * 2);
    assert!(!table.is_congested(now + SLOW * 2));
}

#[test]
fn needed_peers_come_first_and_hosts_that_are_off_do_not_block_the_others() {
    let (ids, now) = (even_ids(100), Instant::now());
    let mut table = restarted(ids[0], &ids, now);
    assert_eq!(dials(&mut table, now), ids[1..3]);
    link(&mut table, ids[1], now);
    table.failed(ids[2], &DialFailure::Refused, now);
    table.learn(ids[70], address(), AddressSource::Sighting, now);
    table.add_relay(ids[80], ids[1], now);
    assert_eq!(dials(&mut table, now), [ids[70], ids[80], ids[3]]);
    assert_eq!(table.deadline(), Some(now + SLOW));

    table.lost(ids[1], true, now);
    assert_eq!((table.deadline(), dials(&mut table, now)), (Some(now), vec![ids[1]]), "failover does not wait");
    assert_eq!(table.failed(ids[1], &DialFailure::Refused, now), Some(ReconnectVerdict::Refused));

    table.failed(ids[3], &DialFailure::Unreachable, now);
    assert_eq!(dials(&mut table, now + SLOW), ids[4..7], "before those that have failed");
    table.failed(ids[70], &DialFailure::Unreachable, now + SLOW * 4);
    assert_eq!(dials(&mut table, now + SLOW * 4).len(), 1, "a timeout narrows the window");
}

#[test]
fn a_member_that_has_not_started_yet_is_reported_only_when_most_others_have() {
    let (ids, now) = (even_ids(40), Instant::now());
    let mut table = restarted(ids[0], &ids, now);
    dials(&mut table, now);
    assert_eq!(table.failed(ids[1], &DialFailure::Refused, now), None);
    ids[2..].iter().for_each(|peer| link(&mut table, *peer, now));
    assert_eq!(dials(&mut table, now + SLOW), [ids[1]]);
    assert_eq!(table.failed(ids[1], &DialFailure::Refused, now + SLOW), Some(ReconnectVerdict::Refused));
}

#[test]
fn the_first_attempt_costs_one_handshake_and_its_failure_proves_nothing() {
    let (ids, now) = (even_ids(20), Instant::now());
    let mut table = restarted(ids[0], &ids, now);
    ids[2..].iter().for_each(|peer| link(&mut table, *peer, now));
    for other in ["/ip4/192.0.2.2/tcp/4001", "/ip6/fe80::1/tcp/4001"] {
        table.learn(ids[1], other.parse().unwrap(), AddressSource::Saved, now);
    }
    let latest_ipv4: Multiaddr = "/ip4/192.0.2.2/tcp/4001".parse().unwrap();
    assert_eq!(table.poll(now).unwrap().addresses, [latest_ipv4]);
    assert_eq!(table.failed(ids[1], &DialFailure::Refused, now), None);
    assert_eq!(table.poll(now).unwrap().addresses.len(), 3);
}
