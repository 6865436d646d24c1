//! Discovery: devices of one cluster find each other, by mDNS or by an address, and never those of another cluster.

use crate::testbed::lan::{Lan, NAMES, PATIENCE, note};
use crate::testbed::net::Family;
use rc_rig::wait::until;
use std::time::{Duration, Instant};

/// The promised time from the start of the last device until all see all.
const MDNS_TIME_MAX: Duration = Duration::from_secs(3);
/// How long devices of other clusters are watched. They announce themselves every few seconds at first.
const WATCH: Duration = Duration::from_secs(6);

/// An address of a node for `--peer`, from what its status says.
fn dialable(lan: &Lan, host: usize) -> String {
    let address = lan.net.address(host);
    let (found, _) = until("it listens on the LAN", PATIENCE, || {
        let status = lan.devices[host].json(&["status"]);
        let listening = status["listening"].as_array().into_iter().flatten().filter_map(|text| text.as_str());
        let own = listening.map(str::to_owned).find(|text| text.contains(&format!("/{address}/")));
        own.ok_or_else(|| format!("{status:#}"))
    });
    found
}

/// Starts these devices and fails if it takes longer than promised until all see all.
fn in_time(lan: &mut Lan, what: &str, hosts: &[usize]) {
    let pace = lan.pace();
    let began = Instant::now();
    lan.start(hosts);
    lan.all_see_all();
    let (took, allowed) = (began.elapsed(), pace.allows(MDNS_TIME_MAX));
    note(&format!("mDNS: {what} after {took:?}, at most {allowed:?}"));
    assert!(took <= allowed, "{what}: {took:?}, more than {allowed:?}");
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn one_address_is_enough_where_there_is_no_mdns() {
    let mut lan = Lan::new(5, Family::Both);
    lan.join(&[0, 1, 2, 3, 4]);
    for host in 0..5 {
        lan.devices[host].flags = vec!["--no-mdns".to_owned()];
        // A chain: each device knows only the address of the one before it.
        if host > 0 {
            let known = dialable(&lan, host - 1);
            lan.devices[host].flags.extend(["--peer".to_owned(), known]);
        }
        lan.devices[host].start();
    }
    let took = lan.see_each_other(&[0, 1, 2, 3, 4], PATIENCE);
    note(&format!("Kademlia: five in a chain see each other {took:?} after the last answered"));
    // Each device has a connection to each other one, and not only a record that came by gossip.
    for device in &lan.devices {
        until("it has an address of everyone", PATIENCE, || {
            let peers = device.json(&["peers"]);
            let far = peers.as_array().into_iter().flatten().filter(|peer| peer["me"] == false);
            let known = far.filter(|peer| peer["address"].is_string()).count();
            if known == 4 { Ok(()) } else { Err(format!("{peers:#}")) }
        });
    }
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn devices_without_ipv4_find_each_other_and_work() {
    let mut lan = Lan::new(3, Family::V6);
    lan.join(&[0, 1, 2]);
    // Two find each other by mDNS; the third gets an address.
    lan.start(&[0, 1]);
    let took = lan.see_each_other(&[0, 1], PATIENCE);
    let known = dialable(&lan, 1);
    lan.devices[2].flags = ["--no-mdns", "--peer", &known].map(String::from).into();
    lan.start(&[2]);
    lan.all_see_all();
    note(&format!("IPv6: two by mDNS {took:?} after they answered"));
    let id = lan.devices[2].submit(&["echo", "--payload", "6", "--exclude-devices", NAMES[2]]);
    assert_eq!(lan.devices[0].result(&id, PATIENCE)["result"], 6);
}

#[test]
#[ignore = "needs root and the tools of a LAN"]
fn an_interface_may_go_away_and_come_back_with_another_address() {
    let mut lan = Lan::cluster(3, &[]);
    lan.net.remove_interface(2);
    lan.see_each_other(&[0, 1], PATIENCE);
    lan.see_each_other(&[2], PATIENCE);
    assert!(lan.devices[2].is_alive());
    // As when the router assigns a new address.
    lan.net.add_interface(2, 8);
    let back = lan.see_each_other(&[0, 1, 2], PATIENCE);
    note(&format!("an interface with another address: all see all {back:?} after it came"));
    let id = lan.devices[0].submit(&["echo", "--payload", "2", "--only-devices", NAMES[2]]);
    assert_eq!(lan.devices[1].result(&id, PATIENCE)["result"], 2);
}

mod timed {
    use super::*;

    #[test]
    #[ignore = "needs root, the tools of a LAN and an idle machine"]
    fn devices_with_the_ticket_find_each_other_by_mdns_within_3_s() {
        let mut lan = Lan::new(3, Family::Both);
        lan.join(&[0, 1, 2]);
        in_time(&mut lan, "three at once", &[0, 1, 2]);
        // A device that starts later is found, too, although the others query less often by then.
        lan.devices[2].kill();
        lan.see_each_other(&[0, 1], PATIENCE);
        in_time(&mut lan, "one more", &[2]);
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn the_ninth_device_leaves_mdns_to_the_others_until_it_invites() {
        let mut lan = Lan::new(10, Family::Both);
        let nine: Vec<_> = (0..9).collect();
        lan.join(&nine);
        nine.iter().for_each(|host| lan.start(&[*host]));
        let rests = |host: &&usize| lan.devices[**host].get("/v1/checkup").is_ok_and(|seen| seen["multicast"] == false);
        let (resting, _) =
            until("one device rests", PATIENCE, || match nine.iter().filter(rests).collect::<Vec<_>>()[..] {
                [one] => Ok(*one),
                ref others => Err(format!("{others:?} rest")),
            });
        let invitation = lan.api(resting).call("POST", "/v1/invitations", "{}", PATIENCE).expect("an answer").json();
        lan.devices[9].join(invitation["words"].as_str().expect("three words"));
        lan.start(&[9]);
        lan.all_see_all();
    }

    #[test]
    #[ignore = "needs root and the tools of a LAN"]
    fn two_clusters_and_a_stranger_share_a_lan_and_never_mix() {
        let mut lan = Lan::new(5, Family::Both);
        lan.join(&[0, 1]);
        lan.join(&[2, 3]);
        lan.start(&[0, 1, 2, 3]);
        // The last device has no ticket, but an address of the first cluster.
        let address = dialable(&lan, 0);
        lan.devices[4].flags = ["--peer", &address].map(String::from).into();
        lan.start(&[4]);
        let groups: [&[usize]; 3] = [&[0, 1], &[2, 3], &[4]];
        for group in groups {
            lan.see_each_other(group, PATIENCE);
        }
        let ids = [0, 2, 4].map(|host| lan.devices[host].submit(&["echo", "--payload", &host.to_string()]));
        let until = Instant::now() + WATCH;
        while Instant::now() < until {
            for host in groups.into_iter().flatten() {
                let group = groups.iter().find(|group| group.contains(host)).expect("each is in one");
                let seen = lan.devices[*host].sees();
                let strangers: Vec<_> = seen.iter().filter(|name| !group.contains(&lan.host_of(name))).collect();
                assert!(strangers.is_empty(), "{} sees {strangers:?}", NAMES[*host]);
            }
        }
        for (group, id) in groups.iter().zip(&ids) {
            for (host, device) in lan.devices.iter().enumerate() {
                if group.contains(&host) {
                    assert_eq!(device.result(id, PATIENCE)["result"], group[0], "{}", device.name);
                } else {
                    assert_eq!(device.say(&["result", id]).code, 3, "{} knows another cluster's", device.name);
                }
            }
        }
    }
}
