//! The application on top of the driver: submits tasks, batches and flows, runs schedules, manages the members,
//! and finds things by their names. Reaches the node only through [`NodeApi`], and knows nothing about HTTP.

mod accept;
mod barriers;
pub mod batches;
mod breakage;
mod catalog;
mod concurrently;
mod convert;
mod devices;
mod each_device;
mod earlier_releases;
pub(crate) mod examine;
mod flows;
mod guest_caches;
mod hardware;
mod health;
mod inline_room;
mod known_devices;
mod listed_devices;
mod members;
mod registered;
mod removal;
mod resolve;
mod schedules;
mod secrets;
mod services;
mod simulate;
mod software;
mod stores;
mod submit;
mod task_list;
mod troubles;
mod unfit;

pub use members::MemberChange;
pub use software::with_software_notices;
pub use submit::SubmitOptions;

use crate::driver::{NodeHandle, ScheduleSignals};
use crate::node::api::NodeApi;
use known_devices::DeviceCache;
use rc_node_store::blobs::{BlobRepository, StoreLimits};
use registered::ModuleLookup;
use std::sync::Arc;
use tokio::task::JoinSet;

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
        let (devices, modules) = Default::default();
        Self(Arc::new(OperationsState { node, devices, modules, schedule_signals }))
    }

    /// The node on which the operations act.
    #[doc(hidden)]
    pub fn node(&self) -> &N {
        &self.0.node
    }

    /// Longest payload that the node accepts, in bytes.
    #[doc(hidden)]
    pub fn payload_bytes_max(&self) -> u64 {
        let default = || StoreLimits::default().payload_bytes_max;
        self.0.node.blobs().map_or_else(default, BlobRepository::payload_bytes_max)
    }
}

/// Starts running schedules, services with their ports, large batches, notifications and the work on software,
/// until the result is dropped. The runners do not keep the node alive.
pub(crate) fn spawn_runners(handle: &NodeHandle, ports: Vec<rc_node_model::serve::ForwardRule>) -> JoinSet<()> {
    let (cluster, mut runners) = (ClusterOperations::new(handle.detached()), JoinSet::new());
    runners.spawn(cluster.clone().run_schedules());
    runners.spawn(cluster.clone().watch_jobs());
    runners.spawn(cluster.clone().watch_devices());
    runners.spawn(handle.notifier().clone().deliver(handle.detached()));
    runners.spawn(services::keep_services(cluster.clone()));
    runners.spawn(services::publish_replicas(handle.detached()));
    for rule in ports {
        runners.spawn(services::keep_port(handle.detached(), rule));
    }
    runners.spawn(cluster.clone().watch_map_processes());
    runners.spawn(cluster.run_large_batches());
    runners.spawn(crate::secrets::run(handle.detached()));
    runners.spawn(crate::software::run(handle.detached()));
    runners
}
