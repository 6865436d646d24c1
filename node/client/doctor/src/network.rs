//! Whether this device and the others can find and reach each other.

use crate::facts::{DoctorInputs, FirewallKind};
use crate::finding::{DoctorFinding, names};
use crate::obstacles;
use rc_node_model::api::PeerView;
use rc_node_model::routes::{CheckedView, PortReachability};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Devices announce themselves every 20 s, so a node that has just started may not have heard the others yet.
const HEARD_AFTER_S: u64 = 60;
/// A device that was connected until then may be off: its last announcement is valid for some minutes.
const ANNOUNCED_MS_MAX: u64 = 300_000;

pub(crate) fn check(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    // The others take two hosts for one, so neither their answers nor their silence says anything about the network.
    if facts.has_twin() {
        return Vec::new();
    }

    let mut found: Vec<_> =
        [listens(facts), translated(facts), ports(facts), relayed(facts)].into_iter().flatten().collect();
    found.extend(obstacles::explain(facts, connected(facts)));
    found.extend(multicast(facts));
    found
}

/// It has an address at which others can reach it.
fn listens(facts: &DoctorInputs) -> Option<DoctorFinding> {
    let mut all = facts.sockets().peekable();
    if all.peek().is_none() {
        let advice = "connect it to the network; if it is connected, see the node's log and its setting `listen`";
        return Some(DoctorFinding::problem(
            "listening",
            "this device has no address at which others could reach it",
            advice,
        ));
    }

    let is_alone = facts.checkup.devices.is_empty();
    (is_alone && all.all(|address| address.ip().is_loopback())).then(|| {
        let cause = "the node listens only for programs on this device, so that no other device can connect to it";
        let advice =
            "connect the device to the network, or if `listen` names 127.0.0.1, run `rc-node config unset listen`";
        DoctorFinding::problem("listening", cause, advice)
    })
}

pub(crate) fn reaches(device: &CheckedView) -> bool {
    device.ports.values().any(|reached| *reached == PortReachability::Open)
}

/// Others have tried the ports of a router, and not those of this device.
fn translated(facts: &DoctorInputs) -> Option<DoctorFinding> {
    let outside: Vec<_> = facts.answers().filter(|device| device.translated && !reaches(device)).collect();
    let address = outside.first()?.seen_as.as_deref()?;
    let who = names(outside.iter().map(|device| device.device.as_str()));
    let cause = format!("this device is behind a router that translates addresses (NAT): for {who}, it is {address}");
    let advice = "they are connected, so nothing needs to change";
    Some(DoctorFinding::note("nat", cause, advice))
}

/// Others can connect to its ports.
fn ports(facts: &DoctorInputs) -> Option<DoctorFinding> {
    if facts.local.hides_node() {
        // The answers of this device get lost, whatever its firewall does.
        return None;
    }

    let tried = facts.answers().filter(|device| !device.ports.is_empty() && !device.translated);
    let (reach, fail): (Vec<_>, Vec<_>) = tried.partition(|device| reaches(device));
    let first = fail.first()?;
    let (port, how) = first.ports.iter().next()?;
    // A node may have a port for each family of addresses.
    let seen_as = first.seen_as.as_ref().and_then(|address| address.parse::<IpAddr>().ok());
    let own = facts.sockets().find(|own| Some(own.ip()) == seen_as).map(|own| own.port());
    let (port, how) = own.and_then(|port| first.ports.get_key_value(&port)).unwrap_or((port, how));
    let who = names(fail.iter().map(|device| device.device.as_str()));

    if let (Some(address), None) = (seen_as, own) {
        let cause =
            format!("{} cannot connect to this device at {address}: the node does not listen there", first.device);
        let advice = "name only a port: `rc-node config set listen 4001`";
        let problem = facts.sockets().all(|own| own.ip().is_loopback());
        return Some(DoctorFinding { problem, ..DoctorFinding::note("listening", cause, advice) });
    }

    let how = if *how == PortReachability::Silent { "and nothing came back" } else { "and it was refused" };
    if reach.is_empty() {
        // Announcements pass no router.
        let is_near = fail.iter().any(|device| device.hears == Some(true));
        let (what, problem) = match (is_near, seen_as) {
            (true, _) => ("a firewall on this device", true),
            (false, Some(_)) => ("a firewall on this device, or on a router before it,", true),
            (false, None) => ("a firewall, or a router that translates addresses (NAT),", false),
        };
        let cause = format!("{what} blocks TCP port {port}: {who} tried to connect, {how}");
        let rule = || format!("it needs a rule that accepts TCP port {port}");
        let advice = format!("open the port: {}", facts.firewall.map_or_else(rule, |firewall| firewall.open(*port)));
        return Some(DoctorFinding { problem, ..DoctorFinding::note("firewall", cause, advice) });
    }

    let cause = format!("{who} cannot connect to this device: it tried TCP port {port}, {how}");
    let reach = names(reach.iter().map(|device| device.device.as_str()));
    let advice = format!("{reach} can, so look for a firewall or a separate network between this device and {who}");
    Some(DoctorFinding::note("firewall", cause, advice))
}

/// Devices are connected directly.
fn relayed(facts: &DoctorInputs) -> Option<DoctorFinding> {
    let relayed: Vec<_> =
        facts.checkup.devices.iter().filter(|device| device.relayed).map(|device| device.device.as_str()).collect();
    let who = names(relayed.iter().copied());
    (!relayed.is_empty()).then(|| {
        let cause = format!("this device reaches {who} only through another device, which is slower");
        let advice = format!("in separate networks, that is normal; otherwise {}", blocked_between(facts, &who));
        DoctorFinding::note("direct", cause, advice)
    })
}

/// The usual causes of a network that carries announcements but no connections.
fn blocked_between(facts: &DoctorInputs, who: &str) -> String {
    let port = facts.sockets().next().map_or_else(String::new, |address| format!(" {}", address.port()));
    format!(
        "either firewalls on both devices block the node's port (here{port}), or a VPN has claimed the route (run \
         `rc-node doctor` on {who}, too), or the Wi-Fi isolates its devices: turn off \"client isolation\" or \
         \"guest network\" in the router, or use a cable"
    )
}

/// Other members are online; if none is, says why.
fn connected(facts: &DoctorInputs) -> Option<DoctorFinding> {
    if facts.others().next().is_none() {
        return Some(facts.checkup.unreached.as_ref().map_or_else(|| alone(facts), |given| unreached(facts, given)));
    }

    // In any network, a device that waits for approval or needs an upgrade is not let in, and two with one identity
    // disturb each other.
    let others = || facts.others().filter(|peer| !peer.awaits_approval() && !peer.needs_upgrade && !peer.twins);
    let offline: Vec<_> = others().filter(|peer| !peer.answers()).collect();
    // Only a member's refusal counts: a neighbour's cluster lets nobody in, and may have a member's old address.
    let is_outsider = |peer: &PeerView| facts.checkup.outsiders.contains(&peer.id);
    let rejecting: Vec<_> = offline.iter().filter(|peer| is_outsider(peer)).map(|peer| peer.shown_name()).collect();
    if offline.len() == others().count() && !rejecting.is_empty() {
        return Some(rejected(&names(rejecting)));
    }

    let accepts = |peer: &PeerView| facts.checkup.accepting.contains(&peer.id);
    let accepting: Vec<_> = offline.iter().filter(|peer| accepts(peer)).map(|peer| peer.shown_name()).collect();
    if offline.len() == others().count() && !accepting.is_empty() {
        let cause = format!("connections to {} come about, but no link lasts", names(accepting));
        let advice = "if that does not pass within seconds, run `rc-node doctor` there: that node may hang, or another \
                      device may run with a copy of this one's disk";
        return Some(DoctorFinding::problem("connection", cause, advice));
    }

    let is_heard = |peer: &PeerView| {
        let is_gone = peer.heard_ms_ago.is_some_and(|ms| ms < ANNOUNCED_MS_MAX);
        !is_gone
            && !is_outsider(peer)
            && !accepts(peer)
            && facts.checkup.heard.iter().any(|heard| heard.device_id == peer.id)
    };

    let isolated: Vec<_> = offline.iter().filter(|peer| is_heard(peer)).map(|peer| peer.shown_name()).collect();
    if !isolated.is_empty() {
        let who = names(isolated);
        let cause = format!("the announcements of {who} arrive here, but no connection is possible");
        return Some(DoctorFinding::problem("isolation", cause, blocked_between(facts, &who)));
    }

    (!offline.is_empty() && offline.len() == others().count()).then(|| {
        let who = names(offline.iter().map(|peer| peer.shown_name()));
        let why = match (facts.checkup.multicast, &facts.checkup.multicast_problem) {
            _ if facts.local.is_mdns_port_taken => "they are off, or not found, because UDP port 5353 is taken",
            (true, None) if facts.local.has_firewall => {
                "they are off, or in another network, or their firewalls are closed like the one on this device"
            }
            (true, None) => "they are off, or in another network, or the Wi-Fi isolates its devices",
            (true, Some(_)) => "they are off, or this system does not let the node look for them",
            (false, _) => "they are off, or not found, because the node was started with --no-mdns",
        };

        let cause = format!("this device cannot reach any other device of its cluster ({who}): {why}");
        let mut advice = "start their nodes; if they run, give this one an address that `rc-node status` shows \
                          there: `rc-node config set peers ADDRESS:PORT`"
            .to_owned();
        // Nobody could try whether it is open.
        if let (Some(firewall), Some(own)) = (facts.firewall, facts.sockets().next()) {
            advice
                .push_str(&format!(". If a firewall is on here, open the node's port: {}", firewall.open(own.port())));
        }

        DoctorFinding::problem("connection", cause, advice)
    })
}

fn rejected(who: &str) -> DoctorFinding {
    let cause = format!(
        "this device is not let in by {who}: that is another cluster, or one that removed this device, or that was certified after this device got its ticket"
    );
    let advice = "if it belongs there, run `rc-node invite` there, and `rc-node leave` (if it refuses: `--force`) and `rc-node join` here";
    DoctorFinding::problem("rejected", cause, advice)
}

/// The addresses of the devices whose announcements arrive: those of another cluster, or those that cannot be reached.
fn heard(facts: &DoctorInputs, are_outsiders: bool) -> Option<String> {
    let checkup = &facts.checkup;
    let heard = checkup.heard.iter().filter(|heard| checkup.outsiders.contains(&heard.device_id) == are_outsiders);
    let heard = heard.filter(|heard| !checkup.accepting.contains(&heard.device_id));
    Some(names(heard.filter_map(|heard| heard.addresses.first()).map(String::as_str))).filter(|all| !all.is_empty())
}

/// Devices are heard and cannot be connected, so their cluster is not known.
fn only_heard(facts: &DoctorInputs) -> Option<DoctorFinding> {
    let who = heard(facts, false)?;
    let cause = format!(
        "this device has reached no other one: the announcements of {who} arrive here, but no connection has been possible"
    );
    Some(DoctorFinding::problem("isolation", cause, blocked_between(facts, &who)))
}

/// This device has a ticket or a `--peer`, and has never met a member.
fn unreached(facts: &DoctorInputs, given: &BTreeMap<String, String>) -> DoctorFinding {
    let rejecting: Vec<_> = given.keys().filter(|at| facts.checkup.rejected_by.contains(*at)).collect();
    if !rejecting.is_empty() {
        return rejected(&names(rejecting.into_iter().map(String::as_str)));
    }
    only_heard(facts).unwrap_or_else(|| {
        let tried: Vec<_> = given.iter().map(|(address, result)| format!("{address} ({result})")).collect();
        let tried = if tried.is_empty() { "its ticket has no address".to_owned() } else { format!("it tried {}", tried.join(", ")) };
        let refusing = heard(facts, true).map_or_else(String::new, |who| format!("; it is not let in by {who}"));
        let cause = format!("this device has not reached the cluster that it was told to join: {tried}{refusing}");
        let advice = "the other device may be off, have another address, or be in another network; or a firewall or the \
                      \"client isolation\" of a Wi-Fi is in the way. `rc-node status` shows its addresses there: \
                      try one with `rc-node config set peers ADDRESS:PORT`";
        DoctorFinding::problem("connection", cause, advice)
    })
}

/// This device is the only member. Others that it hears may have been meant to join.
fn alone(facts: &DoctorInputs) -> DoctorFinding {
    let foreign = heard(facts, true).map(|others| {
        let cause = format!("this device is alone in its cluster, and there is a device of another cluster: {others}");
        let advice = "if they belong together, run `rc-node invite` on one of them, and `rc-node join` on the other";
        DoctorFinding::problem("alone", cause, advice)
    });
    only_heard(facts).or(foreign).unwrap_or_else(|| {
        let cause = "this device is the only one of its cluster";
        DoctorFinding::note("alone", cause, "to add another one, run `rc-node invite` and follow what it says")
    })
}

/// Multicast DNS works in both directions.
fn multicast(facts: &DoctorInputs) -> Option<DoctorFinding> {
    if facts.local.is_mdns_port_taken {
        // `obstacles.rs` reports the taken port.
        return None;
    }

    let advice = "new devices still join if they are given an address: `rc-node join --peer ADDRESS:PORT`";
    if let Some(problem) = &facts.checkup.multicast_problem {
        return Some(DoctorFinding::note(
            "multicast",
            format!("this system does not let the node look for devices: {problem}"),
            advice,
        ));
    }

    let listening: Vec<_> = facts.answers().filter(|device| device.hears.is_some() && !device.translated).collect();
    if !facts.checkup.multicast || listening.is_empty() || facts.status.uptime_s < HEARD_AFTER_S {
        return None;
    }

    let is_heard = listening.iter().any(|device| device.hears == Some(true));
    let hears =
        facts.checkup.heard.iter().any(|heard| listening.iter().any(|device| device.device_id == heard.device_id));
    let cause = match (is_heard, hears) {
        (true, true) => return None,
        (false, false) => "this device and the others are connected, but do not hear each other's announcements",
        (false, true) => "the other devices do not hear the announcements of this one",
        (true, false) => "this device does not hear the announcements of the others",
    };

    let why = "they are in separate networks, or the Wi-Fi or a firewall drops multicast (UDP port 5353)";
    Some(DoctorFinding::note("multicast", format!("{cause}: {why}"), advice))
}

/// The advice for a device without a running node, which nobody can try to connect.
pub fn firewall_hint(firewall: Option<FirewallKind>, port: Option<u16>) -> Option<DoctorFinding> {
    let firewall = firewall?;
    let port = port?;
    let cause = format!("other devices will connect to TCP port {port} of this device");
    Some(DoctorFinding::note("firewall", cause, format!("if a firewall is on, open it: {}", firewall.open(port))))
}
