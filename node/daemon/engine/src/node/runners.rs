//! Starts the background tasks of the features.

use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use rc_node_model::serve::ForwardRule;
use tokio::task::JoinSet;

/// Starts the background tasks for schedules, services with their ports, large batches, notifications, secrets,
/// software and volumes. They run until the result is dropped, and do not keep the node alive.
pub(super) fn spawn_runners(handle: &NodeHandle, ports: Vec<ForwardRule>) -> JoinSet<()> {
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
