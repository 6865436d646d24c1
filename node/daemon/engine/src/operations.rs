//! The operations that all features build on: accepts and lists tasks, finds things by their names, and keeps the catalog.
//! Reaches the node only through [`NodeApi`], and knows neither the features nor HTTP.

pub(crate) mod accept;
pub(crate) mod catalog;
pub(crate) mod concurrently;
pub(crate) mod guests;
mod inline_room;
pub(crate) mod keys;
pub(crate) mod known_devices;
pub(crate) mod listed_devices;
mod origin_waits;
pub(crate) mod registered;
mod resolve;
pub(crate) mod task_list;
pub(crate) mod task_output;

use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::handle::local_schedules::ScheduleSignals;
use known_devices::DeviceCache;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_store::blobs::StoreLimits;
use registered::ModuleLookup;
use std::sync::Arc;

/// The operations that the command line and the HTTP API offer, for any node; cheap to clone.
#[derive(Clone)]
#[non_exhaustive]
pub struct ClusterOperations<N>(Arc<OperationsState<N>>);

struct OperationsState<N> {
    node: N,
    devices: DeviceCache,
    modules: ModuleLookup,
    schedule_signals: Arc<ScheduleSignals>,
}

impl<N: NodeApi> ClusterOperations<N> {
    /// Creates the operations for `node`.
    #[must_use]
    pub fn new(node: N) -> Self {
        let schedule_signals = node.driver_handle().map(NodeHandle::schedule_signals).cloned().unwrap_or_default();
        Self(Arc::new(OperationsState {
            node,
            devices: DeviceCache::default(),
            modules: ModuleLookup::default(),
            schedule_signals,
        }))
    }

    /// The node on which the operations act.
    pub fn node(&self) -> &N {
        &self.0.node
    }

    /// The node, unless it is an imitation.
    pub fn real_node(&self) -> Result<&NodeHandle, ApiProblem> {
        self.node().driver_handle().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node runs no commands"))
    }

    /// Like [`Self::real_node`], for a request about notifications.
    pub fn notifying_node(&self) -> Result<&NodeHandle, ApiProblem> {
        self.node()
            .driver_handle()
            .ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node sends no notifications"))
    }

    pub(crate) fn schedule_signals(&self) -> &ScheduleSignals {
        &self.0.schedule_signals
    }

    /// Longest payload that the node accepts, in bytes.
    pub fn payload_bytes_max(&self) -> u64 {
        match self.0.node.blobs() {
            Some(blobs) => blobs.payload_bytes_max(),
            None => StoreLimits::default().payload_bytes_max,
        }
    }
}
