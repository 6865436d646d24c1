//! The state of this device and its cluster, from which the checks draw their findings.

use rc_node_model::api::{ClusterView, PeerView, SoftwareList, TroubleView};
use rc_node_model::reasons::ViewSurvey;
use rc_node_model::routes::{CheckedView, CheckupView};
use rc_p2p::ClaimedRoute;
use std::net::SocketAddr;

/// The answers of the running node.
#[derive(Debug, Clone, Default)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct DoctorInputs {
    pub status: ClusterView,
    pub peers: Vec<PeerView>,
    pub checkup: CheckupView,
    pub software: SoftwareList,
    /// `None` if the request for them has failed.
    pub troubles: Option<Vec<TroubleView>>,
    /// The devices by whether they can use `--with local`; empty if that is of no interest here.
    pub views: ViewSurvey,
    /// The firewall of this system, if it is one that is known.
    pub firewall: Option<FirewallKind>,
    pub local: LocalNetwork,
}

/// The settings of this system that may stand between its node and the others.
#[derive(Debug, Clone, Default)]
pub struct LocalNetwork {
    /// The node wants UDP port 5353, and another program does not share it.
    pub(crate) is_mdns_port_taken: bool,
    pub(crate) claimed_routes: Vec<ClaimedRoute>,
    /// A firewall was seen to drop incoming packets. It may still have a rule for the node's port.
    pub(crate) has_firewall: bool,
}

impl LocalNetwork {
    /// Whether packets for a known node take a wrong route.
    pub(crate) fn hides_node(&self) -> bool {
        self.claimed_routes.iter().any(|route| route.hides_node)
    }
}

impl DoctorInputs {
    pub(crate) fn me(&self) -> Option<&PeerView> {
        self.peers.iter().find(|peer| peer.me)
    }

    /// The addresses at which the node listens.
    pub(crate) fn sockets(&self) -> impl Iterator<Item = SocketAddr> {
        self.status.listening.iter().filter_map(|address| socket(address))
    }

    /// The other members, online or not.
    pub fn others(&self) -> impl Iterator<Item = &PeerView> {
        self.peers.iter().filter(|peer| !peer.me)
    }

    /// Whether another host has the identity of this device.
    pub(crate) fn has_twin(&self) -> bool {
        self.checkup.twins || self.answers().any(|device| device.twins) || self.me().is_some_and(|me| me.twins)
    }

    /// The connected devices that have answered.
    pub(crate) fn answers(&self) -> impl Iterator<Item = &CheckedView> {
        self.checkup.devices.iter().filter(|device| device.version.is_some())
    }
}

/// Reads an address such as `/ip4/192.168.1.7/tcp/4001`.
pub(crate) fn socket(address: &str) -> Option<SocketAddr> {
    match address.split('/').collect::<Vec<_>>()[..] {
        ["", "ip4" | "ip6", ip, "tcp", port] => Some(SocketAddr::new(ip.parse().ok()?, port.parse().ok()?)),
        _ => None,
    }
}

/// Programs that manage the firewall.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum FirewallKind {
    Ufw,
    Firewalld,
    Nftables,
    Macos,
    Windows,
}

impl FirewallKind {
    /// The one of this system.
    pub fn find() -> Option<Self> {
        if cfg!(windows) {
            return Some(Self::Windows);
        }
        if cfg!(target_os = "macos") {
            return Some(Self::Macos);
        }
        let known = [("ufw", Self::Ufw), ("firewall-cmd", Self::Firewalld), ("nft", Self::Nftables)];
        let is_there = |program: &str| {
            ["/usr/sbin", "/usr/bin", "/sbin", "/bin"]
                .iter()
                .any(|dir| std::path::Path::new(dir).join(program).exists())
        };
        known.into_iter().find(|(program, _)| is_there(program)).map(|(_, firewall)| firewall)
    }

    /// How to open a TCP port.
    pub(crate) fn open(self, port: u16) -> String {
        match self {
            Self::Ufw => format!("`sudo ufw allow {port}/tcp`"),
            Self::Firewalld => {
                format!("`sudo firewall-cmd --permanent --add-port={port}/tcp`, then `sudo firewall-cmd --reload`")
            }
            Self::Nftables => {
                format!("`sudo nft list ruleset` shows its rules; it needs one like `tcp dport {port} accept`")
            }
            Self::Macos => "System Settings, Network, Firewall, Options: allow incoming connections for rc-node".into(),
            Self::Windows => format!(
                "as administrator: `netsh advfirewall firewall add rule name=rc-node dir=in action=allow protocol=TCP \
                 localport={port}`"
            ),
        }
    }
}
