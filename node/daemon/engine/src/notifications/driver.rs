//! Shows the notifier the ends of tasks, and which devices are there.

use crate::handle::NodeHandle;
use rc_node_driver::disk::DiskWriter;
use rc_node_driver::hooks::AlertSink;
use rc_node_model::reports::DriverError;
use rc_node_notify::{DevicePresence, Notifier, TaskEnd, WatchedDevice};
use rc_scheduler::{
    DeviceId, DeviceRecord, ErrorClass, Fact, Incarnation, Liveness, Role, SchedulerEvent, SchedulerView, TaskId,
    TaskVerdict,
};
use std::collections::BTreeMap;

/// Prefix of the cells with the ends of tasks that the notifier has not dealt with.
pub(crate) const ALERT_CELL: &str = "alert/";

/// The notifier, as the driver sees it.
pub(crate) struct NotifierSink(pub(crate) Notifier);

impl AlertSink for NotifierSink {
    fn note(&self, event: &SchedulerEvent, view: SchedulerView<'_>, disk: &mut DiskWriter) {
        note(&self.0, event, view, disk);
    }

    fn tick(&self) {
        self.0.tick();
    }

    fn dropped(&self) -> u64 {
        self.0.dropped()
    }
}

/// Passes an event on. An end is stored with the task's own, so that a restart between the two cannot lose it.
fn note(notifier: &Notifier, event: &SchedulerEvent, view: SchedulerView<'_>, disk: &mut DiskWriter) {
    let end = match *event {
        SchedulerEvent::Settled { task } | SchedulerEvent::Alert { task, .. } if may_be_well_elsewhere(task, view) => {
            None
        }
        SchedulerEvent::Settled { task } if notifier.has_targets() => settled(notifier, task, view),
        SchedulerEvent::Alert { task, .. } => {
            notifier.task_alerted(task, view.record(task).map_or(0, |record| record.resolve().round))
        }
        SchedulerEvent::PeerHeard { .. } | SchedulerEvent::PeerLost { .. } => return notifier.peers_changed(),
        _ => None,
    };
    if let Some(end) = end {
        disk.put_cell(&format!("{ALERT_CELL}{}", end.name), &serde_json::to_vec(&end).unwrap_or_default());
    }
}

/// Whether this device hears nobody, and has ended a task without a result that another device may still be running.
fn may_be_well_elsewhere(task: TaskId, view: SchedulerView<'_>) -> bool {
    let Some(record) = view.record(task) else { return false };
    if !view.hears_nobody() {
        return false;
    }
    let is_closed = |epoch| record.facts().any(|fact| matches!(fact, Fact::Closed(closed) if closed.epoch == epoch));
    let is_held = |fact: &Fact| matches!(fact, Fact::Leased(it) if it.to != view.me() && it.epoch > record.resolve().floor && !is_closed(it.epoch));
    record.resolve().good.is_none() && record.facts().any(is_held)
}

fn settled(notifier: &Notifier, task: TaskId, view: SchedulerView<'_>) -> Option<TaskEnd> {
    let settled = view.record(task)?.resolve().settled?;
    let spec = view.spec(task)?;
    match settled.verdict {
        TaskVerdict::Result(_) => notifier.task_completed(task, spec, settled.round > 0),
        // The task that it depends on was reported.
        TaskVerdict::Cancelled | TaskVerdict::Failed { class: ErrorClass::DependencyFailed, .. } => None,
        TaskVerdict::Failed { .. } | TaskVerdict::Timeout(_) => {
            notifier.task_failed(task, spec, settled.by == view.me())
        }
    }
}

fn watched(id: DeviceId, record: Option<&DeviceRecord>, presence: DevicePresence) -> WatchedDevice {
    let capacity = record.map(|record| &record.capacity);
    let name = capacity.map(|capacity| capacity.name.clone()).filter(|name| !name.is_empty());
    let is_portable = capacity.is_some_and(|it| it.battery_ppm.is_some() || it.role == Some(Role::Mobile));
    WatchedDevice { id, name: name.unwrap_or_else(|| id.to_string()), is_portable, presence }
}

impl NodeHandle {
    /// This device with its incarnation, and the others but for guests that only submit.
    pub(crate) async fn watched_devices(
        &self,
    ) -> Result<(Incarnation, WatchedDevice, Vec<WatchedDevice>), DriverError> {
        self.query(|driver| {
            let view = driver.core.view();
            let liveness: BTreeMap<_, _> = view.peers().map(|peer| (peer.device, peer.liveness)).collect();
            let other = |device| {
                let presence = match liveness.get(&device) {
                    _ if view.members().has_left(device) => DevicePresence::Left,
                    _ if !view.members().may_run(device) => return None,
                    Some(Liveness::Online) => DevicePresence::Online,
                    Some(Liveness::Offline) => DevicePresence::Offline,
                    _ => DevicePresence::Unclear,
                };
                Some(watched(device, view.device(device), presence))
            };

            let others = view.members().iter().map(|member| member.device).filter(|device| *device != view.me());
            let me = watched(view.me(), Some(view.own()), DevicePresence::Online);
            (view.incarnation(), me, others.filter_map(other).collect())
        })
        .await
    }

    /// Deletes a stored end. If the node stops now, it is looked at again after the next start.
    pub(crate) async fn delete_task_end(&self, name: String) {
        let _ = self.query(move |driver| driver.disk.delete_cell(&format!("{ALERT_CELL}{name}"))).await;
    }
}
