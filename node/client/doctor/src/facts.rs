//! The state of this device and its cluster, from which the checks draw their findings.

use rc_node_model::api::{ClusterView, PeerView, SoftwareList, TroubleView};
use rc_node_model::reasons::ViewSurvey;
use rc_node_model::routes::{CheckedView, CheckupView};

/// The answers of the running node.
#[derive(Debug, Clone, Default)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct DoctorInputs {
    pub status: ClusterView,
    pub peers: Vec<PeerView>,
    pub checkup: CheckupView,
    pub software: SoftwareList,
    /// `None` if the node's version lists none.
    pub troubles: Option<Vec<TroubleView>>,
    /// The devices by whether they can use `--with local`; empty if that is of no interest here.
    pub views: ViewSurvey,
    /// The firewall of this system, if it is one that is known.
    pub firewall: Option<FirewallKind>,
}

impl DoctorInputs {
    pub(crate) fn me(&self) -> Option<&PeerView> {
        self.peers.iter().find(|peer| peer.me)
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
