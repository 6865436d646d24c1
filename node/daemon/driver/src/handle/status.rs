//! Collects the state and the metrics of this node from the parts of the driver.

use crate::event_loop::state::Driver;
use crate::handle::DriverHandle;
use crate::report;
use rc_node_base::clock;
use rc_node_model::catalog::is_system_task;
use rc_node_model::reasons::CodedReason;
use rc_node_model::reports::{DriverError, NodeStatus};
use rc_node_telemetry::metrics::MetricsReport;
use rc_node_telemetry::otlp::SpanExporter;
use rc_scheduler::{Capacity, DeviceId, Liveness, UnmetRequirement};
use std::collections::BTreeMap;

impl DriverHandle {
    /// The state of this node.
    pub async fn status(&self) -> Result<NodeStatus, DriverError> {
        let name = self.device.name.to_string();
        self.query(move |driver| status(driver, name)).await
    }

    /// The metrics of this device.
    pub async fn metrics(&self) -> Result<Box<MetricsReport>, DriverError> {
        let name = self.device.name.to_string();
        self.query(move |driver| Box::new(metrics(driver, name))).await
    }
}

fn status(driver: &Driver, name: String) -> NodeStatus {
    let view = driver.core.view();
    let links = driver.links.client().stats().peers;
    let system_tasks = driver.tasks.system_task_counts(view);
    let online = || view.peers().filter(|peer| peer.liveness == Liveness::Online);
    // A device that was removed from the cluster ("forgotten") may come back. It runs tasks as long as it is online, so it
    // counts as a member for that time.
    let forgotten_online = online().filter(|peer| view.members().has_left(peer.device)).count();

    NodeStatus {
        id: view.me(),
        name,
        incarnation: view.incarnation(),
        synced: view.is_synced(),
        listening: driver.links.listening(),
        // The count includes this device.
        peers_up: 1 + online().count(),
        members: view.members().present().count() + forgotten_online,
        tasks_open: view.open_tasks().saturating_sub(system_tasks.open),
        tasks_kept: view.kept_tasks().saturating_sub(system_tasks.kept),
        tasks_resting: view.evicted_tasks().saturating_sub(system_tasks.resting),
        running: view.running().count(),
        waiting: view.waiting(clock::now().mono, |task_type| !is_system_task(task_type)),
        storage_healthy: view.is_storage_healthy(),
        storage_found: driver.boot.disk_found().to_vec(),
        blocked: blocked(driver.capacity.current()),
        blocked_causes: CodedReason::all_blocking(driver.capacity.current()),
        last_batch: driver.tasks.last_job(view),
        uptime_s: driver.boot.uptime_s(),
        disk_syncs: driver.disk.syncs(),
        frames_out: links.values().map(|link| link.frames_out).sum(),
        frame_bytes_out: links.values().map(|link| link.bytes_out).sum(),
        frame_bytes_in: links.values().map(|link| link.bytes_in).sum(),
        blob_bytes_out: driver.attempts.blobs().bytes_out(),
        blob_bytes_in: driver.attempts.blobs().bytes_in(),
    }
}

fn metrics(driver: &Driver, name: String) -> MetricsReport {
    let view = driver.core.view();
    let mut peers = BTreeMap::new();
    // `report::peers` omits a device that has left and is offline, unless it waits for approval to join again. The metrics
    // make no such exception.
    let no_exception = |_: DeviceId| false;
    for peer in report::peers(view, clock::now().mono, driver.links.peers(), no_exception) {
        *peers.entry(peer.state).or_default() += 1;
    }

    let network = driver.links.client().stats();
    MetricsReport {
        counts: driver.telemetry.counts().clone(),
        status: status(driver, name),
        peers,
        slots: driver.capacity.current().max_concurrent_tasks,
        dropped: view.counters(),
        bad_messages: driver.links.bad_messages(),
        spans_dropped: driver.telemetry.spans().map_or(0, SpanExporter::dropped),
        alerts_unsent: driver.telemetry.alerts().dropped(),
        gossip: [network.gossip_out, network.gossip_in, network.gossip_dropped],
        turned_away: [network.not_members, network.handshakes_failed],
    }
}

/// Why this device accepts no work, in the same words as `explain`.
fn blocked(capacity: &Capacity) -> Vec<String> {
    let why = |by| capacity.blocked_why.get(by).cloned().unwrap_or_default();
    capacity.blocked.iter().map(|by| UnmetRequirement::Blocked { by: *by, why: why(by) }.to_string()).collect()
}
