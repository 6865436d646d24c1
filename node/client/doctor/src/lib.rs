//! The diagnoses of `rc-node doctor` and `rc-node join`: turns answers, and what [`here`] observes, into findings. Asks no
//! node, and prints nothing.

#![forbid(unsafe_code)]

mod devices;
mod facts;
mod finding;
pub mod here;
mod join;
mod network;
mod obstacles;
mod paths;
mod software;
#[cfg(test)]
mod tests;
mod troubles;
mod work;

pub use devices::is_out;
pub use facts::{DoctorInputs, FirewallKind, LocalNetwork};
pub use finding::DoctorFinding;
pub use join::{FailedSearch, InviterGiven};
pub use network::firewall_hint;
pub use obstacles::local_obstacles;

use rc_node_model::api::{ClusterView, PeerView};

/// The findings about a running node, from it and from the other devices.
pub fn findings(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    match devices::membership(facts) {
        // Everything else follows from that.
        Some(out) => vec![out],
        None => [
            network::check(facts),
            paths::check(facts),
            work::check(facts),
            software::check(facts),
            software::check_views(facts),
            troubles::check(facts),
            devices::check(facts),
        ]
        .concat(),
    }
}

/// Whether the list shows a device that others do not reach, or that cannot work properly.
pub fn is_wrong_in(peers: &[PeerView]) -> bool {
    let me = peers.iter().find(|peer| peer.me);
    peers.iter().any(|peer| peer.twins || !peer.answers()) || me.is_some_and(|me| !me.blocked.is_empty())
}

/// Whether this device misses others, or accepts no work.
pub fn is_wrong(status: &ClusterView) -> bool {
    status.peers_up < status.members || !status.blocked.is_empty() || !status.storage_healthy || status.disk_full
}
