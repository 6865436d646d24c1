//! Each cause is named, with its way out; a cluster in good health has none.

mod obstacles;

use super::{findings, here, is_wrong, is_wrong_in};
use crate::facts::{DoctorInputs, FirewallKind};
use crate::finding::DoctorFinding;
use rc_node_model::api::{ClusterView, PeerView};
use rc_node_model::routes::{CheckedView, CheckupView, HeardView, PortReachability};
use std::io;
use std::path::Path;

const PORT: u16 = 4001;

fn peer(name: &str) -> PeerView {
    PeerView { id: format!("id-{name}"), name: name.to_owned(), state: "idle".to_owned(), ..PeerView::default() }
}

fn answer(name: &str) -> CheckedView {
    CheckedView {
        device: name.to_owned(),
        device_id: format!("id-{name}"),
        version: Some("1".to_owned()),
        clock_ahead_seconds: Some(0.2),
        hears: Some(true),
        ports: [(PORT, PortReachability::Open)].into(),
        ..CheckedView::default()
    }
}

fn heard(name: &str) -> HeardView {
    HeardView { device_id: format!("id-{name}"), addresses: ["192.0.2.7:4001".to_owned()].into() }
}

/// `attic` is this device; `pixel` and `nas` are connected.
fn healthy() -> DoctorInputs {
    let me = PeerView {
        me: true,
        task_types: vec!["command".to_owned()],
        enforces: vec!["cpu".to_owned()],
        ..peer("attic")
    };
    DoctorInputs {
        status: ClusterView {
            id: me.id.clone(),
            name: "attic".to_owned(),
            version: "1".to_owned(),
            listening: vec![format!("/ip4/192.0.2.1/tcp/{PORT}")],
            peers_up: 3,
            members: 3,
            storage_healthy: true,
            sandbox_level: Some(2),
            uptime_s: 3_600,
            ..ClusterView::default()
        },
        peers: vec![me, peer("pixel"), peer("nas")],
        checkup: CheckupView {
            multicast: true,
            multicast_problem: None,
            heard: vec![heard("pixel"), heard("nas")],
            devices: vec![answer("pixel"), answer("nas")],
            ..CheckupView::default()
        },
        firewall: Some(FirewallKind::Ufw),
        ..DoctorInputs::default()
    }
}

/// The findings after this change to a healthy cluster.
fn after(change: impl FnOnce(&mut DoctorInputs)) -> Vec<DoctorFinding> {
    let mut facts = healthy();
    change(&mut facts);
    facts.troubles = Some(facts.peers.iter().flat_map(rc_node_model::health::of_device).collect());
    findings(&facts)
}

/// The change leads to this finding alone, whose texts have these parts.
#[track_caller]
fn leads_to(check: &str, problem: bool, parts: &[&str], change: impl FnOnce(&mut DoctorInputs)) {
    let found = after(change);
    let [only] = &found[..] else { panic!("expected one finding about {check}: {found:#?}") };
    assert_eq!((only.check, only.problem), (check, problem), "{only:?}");
    let text = format!("{} {}", only.cause, only.advice);
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?}: {text}");
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    assert_eq!(after(|_| {}), []);
    assert!(!is_wrong(&healthy().status) && !is_wrong_in(&healthy().peers));
}

#[test]
fn a_blocked_port_is_found_from_outside() {
    leads_to("firewall", true, &["pixel and nas", "port 4001", "nothing came back", "ufw allow 4001/tcp"], |facts| {
        facts.checkup.devices.iter_mut().for_each(|device| device.ports = [(PORT, PortReachability::Silent)].into());
    });
    leads_to("firewall", false, &["pixel cannot", "refused", "nas can"], |facts| {
        facts.checkup.devices[0].ports = [(PORT, PortReachability::Refused)].into();
    });
    // The device does not say which address it has tried.
    leads_to("firewall", false, &["or a router that translates"], |facts| {
        facts.checkup.devices.truncate(1);
        (facts.checkup.devices[0].hears, facts.checkup.devices[0].ports) =
            (None, [(PORT, PortReachability::Silent)].into());
    });
    leads_to("direct", false, &["pixel only through", "client isolation"], |facts| {
        facts.checkup.devices[0].relayed = true;
        facts.checkup.devices[0].ports.clear();
    });
}

#[test]
fn a_node_without_an_address_is_found() {
    leads_to("listening", true, &["no address"], |facts| facts.status.listening.clear());
    let found = after(|facts| {
        facts.status.listening = vec!["/ip4/127.0.0.1/tcp/4001".to_owned()];
        facts.checkup.devices.clear();
    });
    assert!(
        found.iter().any(|finding| finding.check == "listening" && finding.advice.contains("unset listen")),
        "{found:?}"
    );
}

#[test]
fn isolation_is_told_from_devices_that_are_off() {
    let offline = |facts: &mut DoctorInputs, heard: bool| {
        facts.peers[1..].iter_mut().for_each(|peer| peer.state = "dead".to_owned());
        facts.checkup.devices.clear();
        if !heard {
            facts.checkup.heard.clear();
        }
    };
    leads_to("isolation", true, &["pixel and nas", "no connection", "client isolation"], |facts| offline(facts, true));
    leads_to("connection", true, &["pixel and nas", "set peers", "ufw allow 4001/tcp"], |facts| offline(facts, false));
    leads_to("connection", true, &["they are off"], |facts| {
        offline(facts, true);
        facts.peers[1..].iter_mut().for_each(|peer| peer.heard_ms_ago = Some(20_000));
    });
    leads_to("connection", true, &["nas come about", "copy of this one's disk"], |facts| {
        offline(facts, true);
        facts.checkup.accepting.insert("id-nas".to_owned());
    });
    leads_to("connection", true, &["--no-mdns"], |facts| {
        offline(facts, false);
        facts.checkup.multicast = false;
    });
    leads_to("offline", false, &["nas", "peers forget nas"], |facts| {
        facts.peers[2].state = "dead".to_owned();
        facts.checkup.devices.pop();
        facts.checkup.heard.pop();
    });
    leads_to("multicast", false, &["do not hear each other", "--peer"], |facts| {
        facts.checkup.heard.clear();
        facts.checkup.devices.iter_mut().for_each(|device| device.hears = Some(false));
    });
}

#[test]
fn a_lost_link_is_not_blamed_on_the_cluster_next_door() {
    leads_to("connection", true, &["cannot reach any other device of its cluster (pixel and nas)"], |facts| {
        facts.peers[1..].iter_mut().for_each(|peer| peer.state = "dead".to_owned());
        facts.checkup.devices.clear();
        facts.checkup.heard = vec![heard("neighbour")];
        facts.checkup.rejected_by.insert("192.0.2.7:4001".to_owned());
    });
}

#[test]
fn a_device_in_a_cluster_of_its_own_is_told_to_join() {
    let alone = |facts: &mut DoctorInputs| {
        facts.peers.truncate(1);
        facts.checkup.devices.clear();
    };
    leads_to("alone", true, &["192.0.2.7:4001", "another cluster", "rc-node join"], |facts| {
        alone(facts);
        facts.checkup.heard.truncate(1);
        facts.checkup.outsiders.insert("id-pixel".to_owned());
    });
    leads_to("rejected", true, &["192.0.2.8:4001", "certified", "rc-node leave"], |facts| {
        alone(facts);
        facts.checkup.rejected_by.insert("192.0.2.8:4001".to_owned());
        facts.checkup.unreached = Some([("192.0.2.8:4001".to_owned(), String::new())].into());
    });
    leads_to("alone", false, &["only one", "rc-node invite"], |facts| {
        alone(facts);
        facts.checkup.heard.clear();
    });
}

#[test]
fn each_reason_for_accepting_no_work_is_named() {
    for (by, why, parts) in [
        ("paused", "until 12:10", &["paused until 12:10", "policy resume"][..]),
        ("draining", "", &["draining", "peers undrain attic"]),
        ("policy", "the battery is at 20 %", &["battery is at 20 %", "policy show"]),
        ("storage", "", &["disk", "free some space"]),
        ("busy", "its own tasks keep its processor busy", &["overloaded", "processor"]),
    ] {
        let check = if by == "busy" { "overload" } else { by };
        leads_to(check, true, parts, |facts| {
            facts.peers[0].blocked = vec![by.to_owned()];
            if !why.is_empty() {
                facts.peers[0].blocked_why = [(by.to_owned(), why.to_owned())].into();
            }
        });
    }
}

#[test]
fn missing_control_groups_are_named() {
    leads_to("control_groups", false, &["--cpu-limit", "service install"], |facts| facts.peers[0].enforces.clear());
}

#[test]
fn the_sandbox_says_why_its_level_is_low() {
    leads_to("sandbox", false, &["level 1 of 2", "no user namespaces", "sysctl"], |facts| {
        facts.status.sandbox_level = Some(1);
        facts.status.sandbox_lacks = vec!["no user namespaces".to_owned()];
        facts.status.sandbox_advice = Some("sysctl -w x=1".to_owned());
    });
    leads_to("commands", false, &["rc-node allow command"], |facts| {
        facts.status.sandbox_level = None;
        facts.peers[0].task_types.clear();
    });
    leads_to("damage", false, &["segment 3"], |facts| facts.status.storage_found = vec!["segment 3".to_owned()]);
}

#[test]
fn the_device_whose_clock_is_wrong_is_named() {
    leads_to("clock", true, &["this device is 2 h 0 m behind", "pixel and nas", "set-ntp"], |facts| {
        facts.checkup.devices.iter_mut().for_each(|device| device.clock_ahead_seconds = Some(7_200.0));
    });
    leads_to("clock", false, &["clock of nas is 2 h 0 m ahead of"], |facts| {
        facts.checkup.devices[1].clock_ahead_seconds = Some(7_200.0);
    });
}

#[test]
fn a_device_that_is_refused_for_its_version_is_not_taken_for_a_network_fault() {
    let outdated = |name: &str| PeerView {
        state: "dead".to_owned(),
        version: Some("0.5.0".to_owned()),
        address: Some("/ip4/192.0.2.7/tcp/50123".to_owned()),
        needs_upgrade: true,
        ..peer(name)
    };
    leads_to("version", true, &["pixel runs 0.5.0 upgrade it"], |facts| {
        facts.peers[1] = outdated("pixel");
        facts.checkup.devices.remove(0);
    });

    // The only other device has never had a session with this one, so its name is unknown.
    leads_to("version", true, &["the device at 192.0.2.7 runs 0.5.0"], |facts| {
        facts.peers.splice(1.., [PeerView { name: "id-pixel".to_owned(), ..outdated("pixel") }]);
        facts.checkup.devices.clear();
    });

    // The device may have been upgraded since it was last seen.
    leads_to("offline", false, &["pixel is offline, and last ran 0.5.0", "upgrade it"], |facts| {
        facts.peers[1] = PeerView { address: None, needs_upgrade: false, ..outdated("pixel") };
        facts.checkup.devices.remove(0);
        facts.checkup.heard.remove(0);
    });
}

#[test]
fn devices_with_other_versions_identities_and_names_are_found() {
    leads_to("version", false, &["0.9.0 on pixel", "runs rc-node 1"], |facts| {
        facts.peers[1].version = Some("0.9.0".to_owned());
    });
    leads_to("identity", true, &["pixel has a duplicate identity", "join again"], |facts| facts.peers[1].twins = true);
    leads_to("name", false, &["2 devices", "\"pi\"", "pi-1 and pi-2", "rc-node name"], |facts| {
        for (peer, distinct) in facts.peers[1..].iter_mut().zip(["pi-1", "pi-2"]) {
            (peer.name, peer.distinct_name) = ("pi".to_owned(), Some(distinct.to_owned()));
        }
    });
}

#[test]
fn a_device_that_lost_its_place_in_a_certified_cluster_is_told_so() {
    let certified = |facts: &mut DoctorInputs, own: Option<&str>| {
        facts.peers.iter_mut().for_each(|peer| peer.membership = Some("member".to_owned()));
        facts.peers[0].membership = own.map(str::to_owned);
    };
    leads_to("membership", true, &["revoked", "rc-node leave --force"], |facts| certified(facts, None));
    leads_to("membership", true, &["waits for approval", "approve attic"], |facts| certified(facts, Some("waiting")));
    leads_to("approval", false, &["approve nas"], |facts| {
        certified(facts, Some("member"));
        facts.peers[2].membership = Some("waiting".to_owned());
    });
}

#[test]
fn a_disk_that_refuses_writes_or_is_full_is_found() {
    let dir = tempfile::tempdir().unwrap();
    assert!(here::write(dir.path()).is_ok());
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "nothing is left behind");
    let found = |written, free| here::disk(Path::new("/data"), written, free);
    assert_eq!(found(Ok(()), Some(1 << 40)), None);
    assert_eq!(found(Ok(()), Some(300 << 20)), None, "small commands and their files still fit");
    assert!(found(Ok(()), Some(200 << 20)).unwrap().advice.ends_with("more than 256.0 MiB"));
    for (kind, part) in [
        (io::ErrorKind::StorageFull, "free some space"),
        (io::ErrorKind::PermissionDenied, "right to write"),
        (io::ErrorKind::ReadOnlyFilesystem, "failing disk"),
    ] {
        let finding = found(Err(kind.into()), None).unwrap();
        assert!(finding.problem && finding.advice.contains(part), "{finding:?}");
    }
    assert!(found(Ok(()), Some(1 << 20)).unwrap().cause.contains("1.0 MiB"));
}
