//! An obstacle is blamed only if it can be the cause.

use super::{after, leads_to};
use crate::facts::DoctorInputs;
use rc_node_model::routes::{FailedDialView, PortReachability};
use rc_p2p::{ClaimedRoute, RouteClaim};

/// No device is connected or heard. The host of `nas` answers ARP, and drops connections.
fn cut_off(facts: &mut DoctorInputs) {
    facts.peers[1..].iter_mut().for_each(|peer| peer.state = "dead".to_owned());
    facts.checkup.devices.clear();
    facts.checkup.heard.clear();
    facts.checkup.failed_dials = vec![FailedDialView {
        device_id: Some("id-nas".to_owned()),
        address: "192.0.2.7:4001".to_owned(),
        refused: false,
        host_answers: true,
    }];
}

fn vpn(hides_node: bool) -> Vec<ClaimedRoute> {
    vec![ClaimedRoute { destination: "192.0.2.0/24".to_owned(), claim: RouteClaim::Vpn("wg0".to_owned()), hides_node }]
}

#[test]
fn both_firewalls_are_blamed_only_if_the_other_host_is_there_and_blocks() {
    leads_to("firewall", true, &["both devices", "nas (192.0.2.7:4001)", "ufw allow 4001/tcp"], |facts| {
        cut_off(facts);
        facts.local.has_firewall = true;
    });
    leads_to("connection", true, &["nas (192.0.2.7:4001) is in the network", "or it sleeps"], cut_off);

    let other_causes: [fn(&mut DoctorInputs); 3] = [
        |facts| facts.checkup.failed_dials[0].host_answers = false,
        |facts| facts.checkup.failed_dials[0].refused = true,
        |facts| facts.peers[2].heard_ms_ago = Some(20_000),
    ];
    for change in other_causes {
        leads_to("connection", true, &["they are off"], |facts| {
            cut_off(facts);
            facts.local.has_firewall = true;
            change(facts);
        });
    }
}

#[test]
fn a_claimed_route_replaces_the_guesses_only_if_it_hides_a_device() {
    leads_to("route", true, &["VPN (wg0)", "192.0.2.0/24", "allow access"], |facts| {
        cut_off(facts);
        facts.local.claimed_routes = vpn(true);
    });
    leads_to("route", true, &["VPN (wg0)"], |facts| {
        facts.checkup.devices[0].ports = [(4001, PortReachability::Silent)].into();
        facts.local.claimed_routes = vpn(true);
    });
    leads_to("route", false, &["VPN (wg0)"], |facts| facts.local.claimed_routes = vpn(false));

    let found = after(|facts| {
        cut_off(facts);
        facts.local.claimed_routes = vpn(false);
    });
    assert_eq!(found.iter().map(|finding| finding.check).collect::<Vec<_>>(), ["route", "connection"]);
}

#[test]
fn a_taken_port_is_only_a_note_while_devices_are_connected() {
    leads_to("multicast", false, &["taken UDP port 5353", "lsof"], |facts| {
        facts.local.is_mdns_port_taken = true;
        facts.checkup.multicast_problem = Some("taken".to_owned());
        facts.checkup.heard.clear();
    });
}
