//! Lists and prunes the blob stores of all devices.

use super::StoreOperations;
use super::{StoreAnswer, StoreExchange, StoreFailure, StoreRequest};
use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use futures_util::future::join_all;
use rc_node_model::api::{
    DeviceState, InvalidRequest, StoreView, StoresView, UnreachedReason, UnreachedStore, distinct,
};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::PeerReport;
use rc_node_model::routes::{HOLDINGS_LISTED_MAX, PruneQuery, StoresQuery};
use rc_scheduler::DeviceId;
use std::collections::BTreeMap;
use std::time::Duration;

/// Blobs that a list has of each device, by default.
const HOLDINGS_DEFAULT: usize = 50;
/// Other devices hear of a task's end a moment after its user, who may prune at once (rule 14).
const END_SPREAD_TIME: Duration = Duration::from_millis(100);

/// A series of requests to all devices. A device that fails one gets no further ones.
pub(super) struct StoreRounds<'a> {
    exchange: &'a StoreExchange,
    peers: Vec<PeerReport>,
    failed: BTreeMap<DeviceId, StoreFailure>,
}

impl<'a> StoreRounds<'a> {
    pub(super) async fn begin<N: NodeApi>(cluster: &'a ClusterOperations<N>) -> Result<Self, ApiProblem> {
        let none = || ApiProblem::new(ErrorCode::NoRoute, "this node does not store blobs");
        let exchange = cluster.node().driver_handle().ok_or_else(none)?.stores();
        let peers = cluster.node().peers().await?;
        let offline = peers.iter().filter(|peer| !peer.me && !DeviceState::answers(peer.state));
        let failed = offline.map(|peer| (peer.id, (UnreachedReason::Offline, String::new()))).collect();
        Ok(Self { exchange, peers, failed })
    }

    /// The answers of the devices, starting with this one.
    pub(super) async fn ask(&mut self, request: &StoreRequest) -> Vec<(DeviceId, StoreAnswer)> {
        let exchange = self.exchange;
        let devices: Vec<_> =
            self.peers.iter().map(|peer| peer.id).filter(|id| !self.failed.contains_key(id)).collect();
        let outcomes = join_all(devices.iter().map(|device| exchange.ask(*device, request))).await;
        let mut answers = Vec::new();
        for (device, outcome) in devices.into_iter().zip(outcomes) {
            match outcome {
                Ok(answer) => answers.push((device, answer)),
                Err(failure) => drop(self.failed.insert(device, failure)),
            }
        }
        answers
    }

    /// Whether every device that is online has answered all requests.
    pub(super) fn is_complete(&self) -> bool {
        self.failed.values().all(|(reason, _)| *reason == UnreachedReason::Offline)
    }

    /// Names the devices of the answers, and all others. `store` gives the view of one answer.
    pub(super) fn view(
        &self,
        answers: Vec<(DeviceId, StoreAnswer)>,
        store: impl Fn(DeviceId, StoreAnswer) -> StoreView,
    ) -> StoresView {
        let names = distinct(self.peers.iter().map(|peer| (peer.id, peer.name())));
        let name = |id: DeviceId| names.get(&id).filter(|name| !name.is_empty()).cloned().unwrap_or(id.to_string());
        let named = |(id, answer)| StoreView { device: name(id), device_id: id.to_string(), ..store(id, answer) };
        let unreached = |peer: &PeerReport| {
            let (reason, error) = self.failed.get(&peer.id)?.clone();
            let error = (reason == UnreachedReason::Failed).then_some(error);
            Some(UnreachedStore { device: name(peer.id), device_id: peer.id.to_string(), reason, error })
        };

        StoresView {
            devices: answers.into_iter().map(named).collect(),
            unreached: self.peers.iter().filter_map(unreached).collect(),
        }
    }
}

impl<N: NodeApi> StoreOperations<'_, N> {
    /// The use of each device's store, and its largest blobs.
    pub async fn list_stores(&self, query: StoresQuery) -> Result<StoresView, ApiProblem> {
        let limit = query.limit.unwrap_or(HOLDINGS_DEFAULT);
        if limit > HOLDINGS_LISTED_MAX {
            return Err(InvalidRequest::new("limit", format!("must be 0 to {HOLDINGS_LISTED_MAX}")).into());
        }
        let mut rounds = StoreRounds::begin(self.cluster).await?;
        let answers = rounds.ask(&StoreRequest::List { limit }).await;
        Ok(rounds.view(answers, |_, answer| answer.store))
    }

    /// Drops cached data and the inputs of ended tasks on every device that is online.
    pub async fn prune_stores(&self, query: PruneQuery) -> Result<StoresView, ApiProblem> {
        tokio::time::sleep(END_SPREAD_TIME).await;
        let mut rounds = StoreRounds::begin(self.cluster).await?;
        let request = if query.dry_run { StoreRequest::List { limit: 0 } } else { StoreRequest::Prune };
        let answers = rounds.ask(&request).await;
        Ok(rounds.view(answers, |_, StoreAnswer { store, .. }| StoreView {
            freed: store.freed.or(Some(store.prunable)),
            ..store
        }))
    }
}
