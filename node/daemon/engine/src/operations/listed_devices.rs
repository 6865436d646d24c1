//! Finds devices among the members as they are now, for commands that act on one of them.

use super::ClusterOperations;
use crate::handle::NodeApi;
use rc_node_model::api::{DeviceNames, distinct, matching};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::PeerReport;
use rc_scheduler::DeviceId;
use std::collections::{BTreeSet, HashMap};

/// The members, with the names that `rc-node peers` shows.
pub(crate) struct ListedDevices {
    pub(crate) peers: Vec<PeerReport>,
    names: HashMap<DeviceId, String>,
}

impl DeviceNames for ListedDevices {
    fn name(&self, device: DeviceId) -> String {
        self.names.get(&device).cloned().unwrap_or_else(|| device.to_string())
    }
}

impl ListedDevices {
    pub(crate) async fn of<N: NodeApi>(cluster: &ClusterOperations<N>) -> Result<Self, ApiProblem> {
        let peers = cluster.node().peers().await?;
        Ok(Self { names: distinct(peers.iter().map(|peer| (peer.id, peer.name()))), peers })
    }

    /// Finds a device by its name, its id or the first characters of its id.
    pub(crate) fn find(&self, text: &str) -> Result<&PeerReport, ApiProblem> {
        let given: Vec<_> = self.peers.iter().map(|peer| (peer.id, peer.name())).collect();
        let peer_with_id = |device| self.peers.iter().find(|peer| peer.id == device);
        let found: Vec<_> = matching(&given, text).into_iter().filter_map(peer_with_id).collect();

        match found[..] {
            [peer] => Ok(peer),
            [] => {
                let why = format!("no device's name is {text:?}, and no device's id starts with it");
                let hint = match self.peers.iter().find(|peer| peer.record.is_none()) {
                    Some(peer) => {
                        format!("`rc-node peers` lists the devices; some only by their ids, like {}", peer.id)
                    }
                    None => "`rc-node peers` lists the devices".to_owned(),
                };
                Err(ApiProblem::new(ErrorCode::NoDevice, why).hint(hint))
            }
            _ => Err(ApiProblem {
                matches: found.iter().map(|peer| format!("{}  {}", peer.id, self.name(peer.id))).collect(),
                ..ApiProblem::new(ErrorCode::Ambiguous, format!("several devices match {text:?}"))
                    .hint("use the device's id, or the name that `rc-node peers` shows")
            }),
        }
    }

    /// Finds several devices; fails for the first text that names none or several.
    pub(crate) fn ids(&self, texts: &[String]) -> Result<BTreeSet<DeviceId>, ApiProblem> {
        texts.iter().map(|text| Ok(self.find(text)?.id)).collect()
    }
}
