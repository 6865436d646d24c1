//! Reports the scheduler's events: in the log, to listeners, and as metrics, spans and alerts.

pub(crate) mod event_rows;
pub mod log_fields;

use crate::attempts::local_attempts::LocalAttempts;
use crate::disk::DiskWriter;
use crate::hooks::AlertSink;
use crate::telemetry::event_rows::{TWINS, attempt_row, event_row};
use crate::telemetry::log_fields::{name_of, trace_id};
use rc_node_base::clock;
use rc_node_model::event::{EventKind, EventRow};
use rc_node_telemetry::events::EventLog;
use rc_node_telemetry::metrics::MetricCounts;
use rc_node_telemetry::otlp::{self, SpanExporter};
use rc_node_telemetry::terminal::{DEVICE_OFFLINE, DEVICE_ONLINE};
use rc_scheduler::{ClockTimes, DeviceId, Epoch, Fact, MonoTime, SchedulerEvent, SchedulerView, TaskId};
use std::collections::BTreeSet;
use tokio::sync::broadcast;

/// Events buffered for a slow watcher; after that it misses the oldest.
const NEWS_MAX: usize = 1024;

/// The receivers of the scheduler's events.
pub struct DriverTelemetry {
    /// Passes the events unchanged to watchers inside this process.
    news: broadcast::Sender<SchedulerEvent>,
    /// The recent events, for listeners of the API. This is not the program's log, which `tracing` writes.
    log: EventLog,
    counts: MetricCounts,
    spans: Option<SpanExporter>,
    alerts: Box<dyn AlertSink>,
    /// Devices that came online and whose names are not known yet.
    nameless: BTreeSet<DeviceId>,
}

impl DriverTelemetry {
    /// `spans` is set if the owner has configured a receiver for them.
    pub fn new(view: SchedulerView<'_>, spans: Option<SpanExporter>, alerts: Box<dyn AlertSink>) -> Self {
        let news = broadcast::Sender::new(NEWS_MAX);
        let log = EventLog::new(view.incarnation().boots);
        Self { news, log, counts: MetricCounts::default(), spans, alerts, nameless: BTreeSet::new() }
    }

    pub(crate) const fn news(&self) -> &broadcast::Sender<SchedulerEvent> {
        &self.news
    }

    pub(crate) const fn events(&self) -> &EventLog {
        &self.log
    }

    pub(crate) const fn counts(&self) -> &MetricCounts {
        &self.counts
    }

    pub(crate) const fn spans(&self) -> Option<&SpanExporter> {
        self.spans.as_ref()
    }

    pub(crate) fn alerts(&self) -> &dyn AlertSink {
        &*self.alerts
    }

    /// Writes an event to the program's log.
    pub(crate) fn log_event(&mut self, event: &SchedulerEvent, view: SchedulerView<'_>) {
        match event {
            SchedulerEvent::Settled { task } => {
                tracing::debug!(%task, trace_id = %trace_id(view, *task), "settled");
            }
            // Only the device that decided the failure logs it. The line has the level `info`, so that it is shown by
            // default: users need its trace id to investigate the failure.
            SchedulerEvent::Alert { task, class, message, attempts } => {
                let class = class.word();
                let trace_id = trace_id(view, *task);
                tracing::info!(%task, %trace_id, class, attempts, error = message, "task failed");
            }
            // A device that this one has never met sends its name in the next message. `device_named` logs it then.
            SchedulerEvent::PeerHeard { device, .. } if name_of(view, *device).is_empty() => {
                self.nameless.insert(*device);
            }
            SchedulerEvent::PeerHeard { device, .. } => log_online(view, *device),
            SchedulerEvent::PeerLost { device, proven } => {
                self.nameless.remove(device);
                let why = if *proven { "its node has stopped" } else { "it does not answer" };
                match name_of(view, *device) {
                    // The device has not been online since this node started.
                    "" => tracing::debug!(%device, why, "device offline"),
                    name => tracing::warn!(name: DEVICE_OFFLINE, name, %device, why, "device offline"),
                }
            }
            // Only another device can reach this peer. `PeerLinks::connect_through` logs that when it asks for a relay.
            SchedulerEvent::HeardThrough { .. } => {}
            SchedulerEvent::Woke { incarnation } => {
                tracing::info!(
                    %incarnation,
                    "this device may have missed something; asking the others"
                )
            }
            SchedulerEvent::AddDevice { waiting, wait } => {
                let wait_ms = wait.as_ms();
                tracing::warn!(
                    event = "cluster.add_device",
                    waiting,
                    wait_ms,
                    "tasks are waiting and every suitable device is busy: add a device"
                );
            }
            SchedulerEvent::Overloaded { is: is_overloaded } => {
                let change =
                    if *is_overloaded { "use too much of its CPU; it accepts no more" } else { "use less CPU again" };
                tracing::warn!(event = "device.overloaded", "the tasks on this device {change}")
            }
            SchedulerEvent::Twins { device } => {
                tracing::warn!(event = "peer.twins", %device, "duplicate identity: {}", TWINS);
            }
            SchedulerEvent::Alarm { task, what } => {
                tracing::error!(%task, trace_id = %trace_id(view, *task), what, "contradictory records of a task");
            }
            other => tracing::trace!(event = ?other, "event"),
        }
    }

    /// Logs a nameless device as online when its record arrives. The name stays unknown if the scheduler has ignored
    /// the record.
    pub(crate) fn device_named(&mut self, device: DeviceId, view: SchedulerView<'_>) {
        if !name_of(view, device).is_empty() && self.nameless.remove(&device) {
            log_online(view, device);
        }
    }

    /// Passes an event to alerts, metrics, traces and listeners.
    pub(crate) fn publish(
        &mut self,
        event: SchedulerEvent,
        at: ClockTimes,
        view: SchedulerView<'_>,
        attempts: &LocalAttempts,
        disk: &mut DiskWriter,
    ) {
        self.alerts.note(&event, view, disk);
        self.count_event(&event, view, attempts);
        self.trace_end(&event, view);
        self.log.offer(at.mono, || event_row(view, &event, at.wall_ms));
        // An error means that there are no watchers.
        let _ = self.news.send(event);
    }

    /// Reports an attempt that has run for long.
    pub(crate) fn notice_long_run(&self, task: TaskId, epoch: Epoch, now: MonoTime, view: SchedulerView<'_>) {
        let text = format!("has run for an hour and has no timeout; if it hangs: rc-node cancel {task}");
        tracing::warn!(%task, trace_id = %trace_id(view, task), "{text}");
        self.log.offer(now, || {
            let row = attempt_row(view, EventKind::Alert, task, epoch, clock::now().wall_ms);
            Some(EventRow { device: Some(view.me()), text, ..row })
        });
    }

    /// Updates the metrics. Each event is counted by one device only: the one that accepted, granted or ran the task.
    fn count_event(&mut self, event: &SchedulerEvent, view: SchedulerView<'_>, attempts: &LocalAttempts) {
        let me = view.me();
        let counts = &mut self.counts;
        match event {
            SchedulerEvent::Submitted { task } => {
                let by = view.record(*task).and_then(|record| record.resolve().submitted.map(|submitted| submitted.by));
                counts.accepted += u64::from(by == Some(me));
            }
            SchedulerEvent::Leased { task, epoch, .. } | SchedulerEvent::Speculated { task, epoch, .. } => {
                let mut facts = view.record(*task).into_iter().flat_map(|record| record.facts());
                let is_granted_here =
                    facts.any(|fact| matches!(fact, Fact::Leased(lease) if lease.epoch == *epoch && lease.by == me));
                counts.leases += u64::from(is_granted_here);
            }
            SchedulerEvent::Started { task, epoch } => {
                counts.started += u64::from(attempts.contains(*task, *epoch));
            }
            SchedulerEvent::Closed { task, epoch } => {
                let closed = view.record(*task).and_then(|record| MetricCounts::close_of(record, *epoch));
                if let Some(closed) = closed
                    && closed.by == me
                    && let Some(spec) = view.spec(*task)
                {
                    counts.attempt_over(&spec.task_type, &closed.close);
                }
            }
            SchedulerEvent::Settled { task } => {
                if let Some(record) = view.record(*task)
                    && record.resolve().submitted.is_some_and(|submitted| submitted.by == me)
                {
                    counts.task_ended(record);
                }
            }
            SchedulerEvent::PeerHeard { .. } => counts.peers_heard += 1,
            SchedulerEvent::PeerLost { .. } => counts.peers_lost += 1,
            SchedulerEvent::Alert { .. } => counts.tasks_alerted += 1,
            SchedulerEvent::Alarm { .. } => counts.records_alerted += 1,
            _ => {}
        }
    }

    /// Sends the trace spans of an ended task to the collector, if there is one.
    fn trace_end(&self, event: &SchedulerEvent, view: SchedulerView<'_>) {
        let (Some(spans), SchedulerEvent::Settled { task }) = (&self.spans, event) else { return };
        if let Some(record) = view.record(*task) {
            spans.take(otlp::of_task(view.me(), *task, record, view.spec(*task), clock::now().wall_ms));
        }
    }
}

fn log_online(view: SchedulerView<'_>, device: DeviceId) {
    tracing::info!(name: DEVICE_ONLINE, name = name_of(view, device), %device, "device online");
}
