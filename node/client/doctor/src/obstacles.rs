//! Names the obstacle that keeps this device from the others: a taken port, a VPN's route, or closed firewalls.
//!
//! [`crate::network`] describes the symptom, and lists its possible causes. An observed obstacle replaces that list.

use crate::facts::{DoctorInputs, LocalNetwork};
use crate::finding::{DoctorFinding, names};
use rc_node_model::api::PeerView;
use rc_node_model::routes::FailedDialView;
use rc_p2p::{ClaimedRoute, RouteClaim};

/// Linux may go on listing a host as present for this long after it was switched off.
const ARP_VALID_MS: u64 = 60_000;

/// How to find the program that has the port of multicast DNS, and how to do without the port.
pub(crate) const FREE_MDNS_PORT: &str = "`sudo lsof -i UDP:5353` names the program: stop it, or let it share the port \
    (Avahi: `disallow-other-stacks=no`). Devices also connect by address: `rc-node join --peer ADDRESS:PORT`";

/// The obstacles on this device, which need no node. They are problems if they hide a known node, or if no
/// other device is connected.
pub fn local_obstacles(local: &LocalNetwork, is_connected: bool) -> Vec<DoctorFinding> {
    let mut found = Vec::new();
    for route in &local.claimed_routes {
        found.push(DoctorFinding { problem: route.hides_node || !is_connected, ..claimed_route(route) });
    }

    if local.is_mdns_port_taken {
        let cause = "another program has taken UDP port 5353, so this device cannot find others by multicast DNS, and \
                     they cannot find it";
        found.push(DoctorFinding { problem: !is_connected, ..DoctorFinding::note("multicast", cause, FREE_MDNS_PORT) });
    }
    found
}

/// Returns the obstacles, and the `symptom` unless one of them explains it.
pub(crate) fn explain(facts: &DoctorInputs, symptom: Option<DoctorFinding>) -> Vec<DoctorFinding> {
    let mut found = local_obstacles(&facts.local, !facts.checkup.devices.is_empty());
    let Some(symptom) = symptom else { return found };

    if ["connection", "isolation"].contains(&symptom.check) {
        if !facts.local.hides_node() {
            found.push(with_firewalls(facts, symptom));
        }
    } else {
        if symptom.check == "alone" && facts.local.has_firewall {
            let cause = "a firewall is on here, which may keep other devices from finding and reaching this one";
            found.push(DoctorFinding::note("firewall", cause, open_here(facts)));
        }
        found.push(symptom);
    }
    found
}

fn claimed_route(route: &ClaimedRoute) -> DoctorFinding {
    let ClaimedRoute { destination, claim, .. } = route;
    let allow_lan =
        format!("allow access to the local network in the VPN's settings, or take {destination} out of its routes");
    let (cause, advice) = match claim {
        RouteClaim::Vpn(vpn) => (
            format!(
                "a VPN ({vpn}) has claimed the route to {destination}, so packets for the devices there go into it"
            ),
            allow_lan,
        ),
        RouteClaim::KillSwitch(vpn) => (
            format!(
                "a firewall on this device refuses packets for {destination}, as the kill switch of a VPN ({vpn}) does"
            ),
            "allow access to the local network in the settings of the VPN or of the firewall".to_owned(),
        ),
        RouteClaim::Interface(interface) => (
            format!("the interface {interface} has claimed the route to {destination}, the local network"),
            format!("if {interface} belongs to a VPN, {allow_lan}; otherwise give it another subnet"),
        ),
        RouteClaim::NoRoute => (
            format!("this device has no route to {destination}, the local network"),
            format!("if a VPN is on, {allow_lan}; otherwise look at `ip route` and `ip rule`"),
        ),
    };
    DoctorFinding::problem("route", cause, advice)
}

/// One open port is enough for two devices, because each dials the other.
fn with_firewalls(facts: &DoctorInputs, symptom: DoctorFinding) -> DoctorFinding {
    let blocked: Vec<_> = facts.checkup.failed_dials.iter().filter(|dial| is_blocked(facts, dial)).collect();
    if blocked.is_empty() {
        return symptom;
    }

    let shown: Vec<_> = blocked.iter().map(|dial| show(facts, dial)).collect();
    let who = names(shown.iter().map(String::as_str));
    let is_running = blocked.iter().any(|dial| is_heard(facts, dial));
    let advice = format!("one open side is enough. Here, {}", open_here(facts));
    match (facts.local.has_firewall, is_running) {
        (true, _) => {
            let cause = format!(
                "the firewalls of both devices are closed: one is on here, and {who} is in the network but lets no \
                 connection in"
            );
            let also = if is_running { "" } else { ". Also check that the other node runs" };
            DoctorFinding::problem("firewall", cause, format!("{advice}{also}"))
        }
        (false, true) => {
            let cause = format!(
                "{}, although the host answers: the firewalls of both devices are closed, or a VPN there has \
                 claimed the route",
                symptom.cause
            );
            let advice = format!(
                "{advice}. If it is open, run `rc-node doctor` there, or turn off \"client isolation\" in the router"
            );
            DoctorFinding { cause, advice, ..symptom }
        }
        (false, false) => {
            let cause =
                format!("{}; {who} is in the network, but a firewall is in the way, or it sleeps", symptom.cause);
            DoctorFinding { cause, ..symptom }
        }
    }
}

/// Whether the host is there, and something other than a stopped node keeps the connection out.
fn is_blocked(facts: &DoctorInputs, dial: &FailedDialView) -> bool {
    let is_reached = dial.device_id.as_ref().is_some_and(|id| facts.checkup.accepting.contains(id));
    let was_just_lost = member(facts, dial).and_then(|peer| peer.heard_ms_ago).is_some_and(|ms| ms < ARP_VALID_MS);
    // A firewall may also refuse a connection, but so does a host whose node has stopped.
    let has_stopped = dial.refused && !(facts.local.has_firewall && is_heard(facts, dial));
    dial.host_answers && !is_reached && !was_just_lost && !has_stopped
}

fn is_heard(facts: &DoctorInputs, dial: &FailedDialView) -> bool {
    facts.checkup.heard.iter().any(|heard| heard.addresses.contains(&dial.address))
}

fn member<'a>(facts: &'a DoctorInputs, dial: &FailedDialView) -> Option<&'a PeerView> {
    facts.others().find(|peer| Some(&peer.id) == dial.device_id.as_ref())
}

fn show(facts: &DoctorInputs, dial: &FailedDialView) -> String {
    member(facts, dial).map_or_else(|| dial.address.clone(), |peer| format!("{} ({})", peer.shown_name(), dial.address))
}

/// The advice for this device's firewall.
fn open_here(facts: &DoctorInputs) -> String {
    let port = facts.sockets().min_by_key(|socket| socket.is_ipv6()).map_or(0, |socket| socket.port());
    let how = facts.firewall.map_or_else(String::new, |firewall| format!(": {}", firewall.open(port)));
    format!("allow UDP port 5353 and TCP port {port}{how}")
}
