//! Starts the background tasks of the features.

use crate::handle::NodeHandle;
use crate::notifications::NotificationOperations;
use crate::operations::ClusterOperations;
use crate::schedules::ScheduleOperations;
use rc_node_model::serve::ForwardRule;
use tokio::task::JoinSet;

/// Starts the background tasks for schedules, services with their ports, large batches, notifications, secrets,
/// software and volumes. They run until the result is dropped, and do not keep the node alive.
pub(super) fn spawn_runners(handle: &NodeHandle, ports: Vec<ForwardRule>) -> JoinSet<()> {
    let cluster = ClusterOperations::new(handle.detached());
    let mut runners = JoinSet::new();

    runners.spawn(run_schedules(cluster.clone()));
    runners.spawn(watch_jobs(cluster.clone()));
    runners.spawn(watch_devices(cluster.clone()));
    runners.spawn(handle.notifier().clone().deliver(handle.detached()));

    runners.spawn(crate::services::keep_services(cluster.clone()));
    runners.spawn(crate::services::publish_replicas(handle.detached()));
    runners.spawn(crate::services::connect_commands(handle.detached()));
    for rule in ports {
        runners.spawn(crate::services::keep_port(handle.detached(), rule));
    }

    runners.spawn(crate::jobs::watch_map_processes(cluster.clone()));
    runners.spawn(crate::jobs::watch_grace_times(handle.detached()));
    runners.spawn(crate::jobs::run_large_batches(cluster));
    runners.spawn(crate::secrets::run(handle.detached()));
    runners.spawn(crate::software::run(handle.detached()));
    runners.spawn(crate::volumes::run(handle.detached()));
    runners
}

async fn run_schedules(cluster: ClusterOperations<NodeHandle>) {
    ScheduleOperations::new(&cluster).run_schedules().await;
}

async fn watch_jobs(cluster: ClusterOperations<NodeHandle>) {
    NotificationOperations::new(&cluster).watch_jobs().await;
}

async fn watch_devices(cluster: ClusterOperations<NodeHandle>) {
    NotificationOperations::new(&cluster).watch_devices().await;
}
