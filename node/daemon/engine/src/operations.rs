//! The application on top of the driver: checks and submits tasks, lists them, and finds things by their names. Each
//! feature adds its own methods to [`ClusterOperations`]. Reaches the node only through [`NodeApi`], and knows nothing
//! about HTTP.

pub(crate) mod accept;
pub(crate) mod concurrently;
pub(crate) mod convert;
pub(crate) mod earlier_releases;
pub(crate) mod guests;
mod hardware;
mod inline_room;
pub(crate) mod known_devices;
pub(crate) mod listed_devices;
mod private_inputs;
pub(crate) mod registered;
mod resolve;
pub(crate) mod submit;
pub(crate) mod task_list;

pub use submit::SubmitOptions;

use crate::handle::NodeApi;
use crate::handle::NodeHandle;
use crate::handle::local_schedules::ScheduleSignals;
use known_devices::DeviceCache;
use rc_node_store::blobs::StoreLimits;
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
        Self(Arc::new(OperationsState {
            node,
            devices: DeviceCache::default(),
            modules: ModuleLookup::default(),
            schedule_signals,
        }))
    }

    /// The node on which the operations act.
    #[doc(hidden)]
    pub fn node(&self) -> &N {
        &self.0.node
    }

    pub(crate) fn schedule_signals(&self) -> &ScheduleSignals {
        &self.0.schedule_signals
    }

    /// Longest payload that the node accepts, in bytes.
    #[doc(hidden)]
    pub fn payload_bytes_max(&self) -> u64 {
        match self.0.node.blobs() {
            Some(blobs) => blobs.payload_bytes_max(),
            None => StoreLimits::default().payload_bytes_max,
        }
    }
}

/// Starts the background tasks for schedules, services with their ports, large batches, notifications, secrets,
/// software and volumes. They run until the result is dropped, and do not keep the node alive.
pub(crate) fn spawn_runners(handle: &NodeHandle, ports: Vec<rc_node_model::serve::ForwardRule>) -> JoinSet<()> {
    let cluster = ClusterOperations::new(handle.detached());
    let mut runners = JoinSet::new();

    runners.spawn(cluster.clone().run_schedules());
    runners.spawn(cluster.clone().watch_jobs());
    runners.spawn(cluster.clone().watch_devices());
    runners.spawn(handle.notifier().clone().deliver(handle.detached()));

    runners.spawn(crate::services::keep_services(cluster.clone()));
    runners.spawn(crate::services::publish_replicas(handle.detached()));
    runners.spawn(crate::services::connect_commands(handle.detached()));
    for rule in ports {
        runners.spawn(crate::services::keep_port(handle.detached(), rule));
    }

    runners.spawn(crate::jobs::watch_map_processes(cluster.clone()));
    runners.spawn(crate::jobs::run_large_batches(cluster));
    runners.spawn(crate::secrets::run(handle.detached()));
    runners.spawn(crate::software::run(handle.detached()));
    runners.spawn(crate::volumes::run(handle.detached()));
    runners
}
