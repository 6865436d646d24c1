//! Decides which kind of multicast DNS runs on which interface. No I/O and no clock.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use super::dns_sd::ServiceSetup;
use super::speaker::SpeakerSetup;
use crate::config::NetworkLimits;
use crate::discovery::{addresses::is_link_local, protocols::IPV6_SLOWER};
use crate::interfaces::{InterfaceKind, LocalAddress};

/// libp2p's behaviour runs with up to this many addresses. With `n` addresses, it sends `n + n²` packets in each round.
const LIBP2P_ADDRESSES_MAX: usize = 3;
/// A node starts its services this late. By then most nodes of a large cluster have left multicast DNS to a few members.
const SERVICES_DELAY: Duration = Duration::from_secs(1);
/// The pause between two queries of a device that looks for its inviter.
const SEARCH_INTERVAL: Duration = Duration::from_secs(4);

/// The address families for which libp2p's behaviour runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Libp2pFamilies {
    pub(crate) ipv4: bool,
    pub(crate) ipv6: bool,
}

/// All multicast DNS that should run. The default is none.
#[derive(Default)]
pub(crate) struct MulticastPlan {
    pub(crate) libp2p: Libp2pFamilies,
    pub(super) speakers: Vec<SpeakerSetup>,
    pub(super) services: Option<ServiceSetup>,
}

impl MulticastPlan {
    /// The plan of a node that has the addresses `all`, and accepts connections at `listening`.
    pub(crate) fn for_node(all: &[LocalAddress], listening: &[SocketAddr], limits: &NetworkLimits) -> Self {
        let is_few = |is_counted: fn(&LocalAddress) -> bool| {
            all.iter().filter(|own| !own.ip.is_loopback() && is_counted(own)).count() <= LIBP2P_ADDRESSES_MAX
        };
        let has_few_containers = is_few(|own| own.kind == InterfaceKind::Container);
        let libp2p = Libp2pFamilies {
            ipv4: has_few_containers && is_few(|own| own.ip.is_ipv4()),
            ipv6: has_few_containers && is_few(|own| own.ip.is_ipv6()),
        };

        let sources = speaker_addresses(all);
        let has_lan = sources.iter().any(|own| own.kind != InterfaceKind::Container);
        let mut speakers = Vec::<SpeakerSetup>::new();
        for own in sources {
            let (has_libp2p, slower) = if own.ip.is_ipv4() { (libp2p.ipv4, 1) } else { (libp2p.ipv6, IPV6_SLOWER) };
            if has_libp2p {
                continue;
            }

            // A node in a container sends queries itself, and this node hears the answers.
            let is_quiet = own.kind == InterfaceKind::Container && has_lan;
            let is_covered = speakers.iter().any(|other| is_same_link(&other.own, own));
            speakers.push(SpeakerSetup {
                own: own.clone(),
                announced: listening.iter().filter(|at| is_announced_from(all, own, at.ip())).copied().collect(),
                query_interval: (!is_quiet && !is_covered).then_some(limits.mdns_interval * slower),
                ttl: limits.mdns_ttl * slower,
            });
        }

        Self { libp2p, speakers, services: services(all, listening, SERVICES_DELAY, limits) }
    }

    /// The plan of a device that looks for its inviter. It announces nothing, and uses speakers on any host.
    pub(crate) fn for_search(all: &[LocalAddress]) -> Self {
        let speaker = |own: &LocalAddress| SpeakerSetup {
            own: own.clone(),
            announced: Vec::new(),
            query_interval: Some(SEARCH_INTERVAL),
            ttl: Duration::ZERO,
        };
        Self {
            libp2p: Libp2pFamilies::default(),
            speakers: speaker_addresses(all).into_iter().map(speaker).collect(),
            services: services(all, &[], Duration::ZERO, &NetworkLimits::default()),
        }
    }
}

/// Each IPv4 address gets a speaker, because libp2p takes a peer's IPv4 address from the packet's source. For IPv6, each
/// interface gets one.
fn speaker_addresses(all: &[LocalAddress]) -> Vec<&LocalAddress> {
    let mut chosen = Vec::<&LocalAddress>::new();
    for own in all.iter().filter(|own| own.is_running && !own.ip.is_loopback()) {
        let is_port_of_container = own.kind == InterfaceKind::Container && is_link_local(own.ip);
        let is_covered = own.ip.is_ipv6() && chosen.iter().any(|other| is_same_link(other, own));
        if !is_port_of_container && !is_covered {
            chosen.push(own);
        }
    }
    chosen
}

/// Whether two addresses have the same interface and family.
fn is_same_link(one: &LocalAddress, other: &LocalAddress) -> bool {
    one.index == other.index && one.ip.is_ipv4() == other.ip.is_ipv4()
}

/// Whether the speaker at `own` announces the address `ip`.
fn is_announced_from(all: &[LocalAddress], own: &LocalAddress, ip: IpAddr) -> bool {
    ip == own.ip || (ip.is_ipv6() && all.iter().any(|other| other.ip == ip && is_same_link(other, own)))
}

/// Services run only on cables and Wi-Fi, where a router may forward them.
fn services(
    all: &[LocalAddress],
    listening: &[SocketAddr],
    delay: Duration,
    limits: &NetworkLimits,
) -> Option<ServiceSetup> {
    // Index 0 means that the system does not list its interfaces, which the library needs.
    let lan: Vec<_> = all.iter().filter(|own| own.is_in_lan() && own.index != 0).cloned().collect();
    let announced = listening.iter().filter(|at| lan.iter().any(|own| own.ip == at.ip())).copied().collect();
    let ttl = limits.mdns_ttl * IPV6_SLOWER;
    (!lan.is_empty()).then_some(ServiceSetup { lan, announced, delay, ttl })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::interfaces::{announced, tests::table};

    /// The families of libp2p, and each speaker's address, with `?` if it queries and `!` if it answers.
    fn summary(lines: &[&str]) -> String {
        let all = table(lines);
        let listening: Vec<_> = announced(&all).into_iter().map(|ip| SocketAddr::new(ip, 1)).collect();
        let plan = MulticastPlan::for_node(&all, &listening, &NetworkLimits::default());

        let mut words = Vec::new();
        words.extend(plan.libp2p.ipv4.then(|| "v4".to_owned()));
        words.extend(plan.libp2p.ipv6.then(|| "v6".to_owned()));
        for speaker in plan.speakers {
            let queries = if speaker.query_interval.is_some() { "?" } else { "" };
            words.push(format!("{}{queries}{}", speaker.own.ip, "!".repeat(speaker.announced.len())));
        }
        words.join(" ")
    }

    #[test]
    fn speakers_replace_libp2p_only_on_hosts_with_many_addresses() {
        let lan = ["lo 127.0.0.1/8", "eth0 10.0.0.1/24", "eth0 fe80::1/64"];
        let bridges = ["br-1 172.18.0.1/16", "br-2 172.19.0.1/16", "br-3 172.20.0.1/16", "br-4 172.21.0.1/16"];
        let cases: [(&[&str], &str); 6] = [
            (&[], "v4 v6"),
            (&["docker0 172.17.0.1/16", "docker0 fe80::2/64", "veth1 fe80::3/64"], "v4 v6"),
            (&["eth0 fd00::1/64", "eth0 fd00::2/64", "eth0 fd00::3/64"], "v4 fe80::1?!!!"),
            (
                &["docker0 172.17.0.1/16", "veth1 fe80::3/64", "veth2 fe80::4/64", "veth3 fe80::5/64"],
                "10.0.0.1?! fe80::1? 172.17.0.1!",
            ),
            (&bridges, "10.0.0.1?! fe80::1? 172.18.0.1! 172.19.0.1! 172.20.0.1 172.21.0.1"),
            (&["eth0 10.0.1.1/24", "eth1 10.0.2.1/24 down", "zt0 10.0.3.1/24"], "v6 10.0.0.1?! 10.0.1.1! 10.0.3.1?!"),
        ];
        for (more, expected) in cases {
            assert_eq!(summary(&[&lan, more].concat()), expected, "{more:?}");
        }
        assert_eq!(summary(&bridges), "172.18.0.1?! 172.19.0.1?! 172.20.0.1? 172.21.0.1?");
    }

    #[test]
    fn services_name_only_addresses_of_the_lan() {
        let all = table(&["lo 127.0.0.1/8", "wlan0 10.0.0.1/24", "wg0 10.8.0.1/24", "docker0 172.17.0.1/16"]);
        let listening: Vec<_> = all.iter().map(|own| SocketAddr::new(own.ip, 1)).collect();
        let services = MulticastPlan::for_node(&all, &listening, &NetworkLimits::default()).services.unwrap();
        assert_eq!((&services.lan[..], &services.announced[..]), (&all[1..2], &listening[1..2]));
    }
}
