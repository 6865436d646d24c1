//! Whether the paths to other devices carry packets of full size.

use crate::facts::DoctorInputs;
use crate::finding::DoctorFinding;
use rc_node_model::api::PeerView;

pub(crate) fn check(facts: &DoctorInputs) -> Vec<DoctorFinding> {
    let finding = |host: &String| {
        let is_there =
            |peer: &&PeerView| peer.address.as_ref().is_some_and(|at| at.split('/').any(|part| part == host));
        let who = facts.others().find(is_there).map_or(host.as_str(), |peer| peer.shown_name());
        let cause =
            format!("the path to {who} drops large packets: connections hang there until the node sends smaller ones");
        let advice = "lower the MTU of the VPN or the interface, e.g. to 1280, or let the router pass ICMP";
        DoctorFinding::problem("mtu", cause, advice)
    };
    facts.checkup.drops_large_packets.iter().map(finding).collect()
}
