//! Counts events for the metrics, and gives access to metrics and events.

use super::handle::{DriverError, Handle};
use super::report;
use super::request::Request;
use super::run::Driver;
use crate::base::clock;
use crate::observe::alerts::{Alert, Outbox};
use crate::observe::events::EventLog;
use crate::observe::metrics::{MetricCounts, MetricsReport};
use crate::observe::stats::{StatsAsk, StatsReport};
use crate::observe::telemetry::otlp::{self, Exporter};
use rc_scheduler::{Event, Fact};
use std::collections::BTreeMap;

/// Prefix of the cells with alerts that have not been sent yet.
pub(crate) const ALERT_CELL: &str = "alert/";

impl Driver {
    /// Each event is counted by one device only: the one that accepted, granted or ran the task.
    pub(super) fn meter(&mut self, event: &Event) {
        let view = self.core.view();
        let me = view.me();
        let counts = &mut self.counts;
        match event {
            Event::Submitted { task } => {
                let by = view.record(*task).and_then(|record| record.resolve().submitted.map(|submitted| submitted.by));
                counts.accepted += u64::from(by == Some(me));
            }
            Event::Leased { task, epoch, .. } | Event::Speculated { task, epoch, .. } => {
                let mut facts = view.record(*task).into_iter().flat_map(|record| record.facts());
                let own = |fact: &Fact| matches!(fact, Fact::Leased(lease) if lease.epoch == *epoch && lease.by == me);
                counts.leases += u64::from(facts.any(own));
            }
            Event::Started { task, epoch } => {
                counts.started += u64::from(self.attempts.contains_key(&(*task, *epoch)));
            }
            Event::Closed { task, epoch } => {
                let closed = view.record(*task).and_then(|record| MetricCounts::close_of(record, *epoch));
                if let (Some(closed), Some(spec)) = (closed.filter(|closed| closed.by == me), view.spec(*task)) {
                    counts.attempt_over(&spec.task_type, &closed.close);
                }
            }
            Event::Settled { task } => {
                let record = view.record(*task);
                let accepted = |by| by == me;
                if let Some(record) =
                    record.filter(|record| record.resolve().submitted.is_some_and(|submitted| accepted(submitted.by)))
                {
                    counts.task_ended(record);
                }
            }
            Event::PeerHeard { .. } => counts.peers_heard += 1,
            Event::PeerLost { .. } => counts.peers_lost += 1,
            Event::Alert { .. } => counts.tasks_alerted += 1,
            Event::Alarm { .. } => counts.records_alerted += 1,
            _ => {}
        }
    }

    /// Sends the trace spans of an ended task to the collector, if there is one.
    pub(super) fn trace_end(&self, event: &Event) {
        let (Some(spans), Event::Settled { task }) = (&self.spans, event) else { return };
        let view = self.core.view();
        if let Some(record) = view.record(*task) {
            spans.take(otlp::of_task(view.me(), *task, record, view.spec(*task), clock::now().wall_ms));
        }
    }

    /// Queues an alert for a task that has failed for good, if alerts are configured. It is saved before the task's
    /// end, so that a restart between the two cannot lose it.
    pub(super) fn raise(&mut self, event: &Event) {
        let Some(outbox) = &self.alerts else { return };
        if let Some(alert) = Alert::of(event, clock::now().wall_ms) {
            let (name, value) = (format!("{ALERT_CELL}{}", alert.name()), alert.to_bytes());
            if outbox.take(alert) {
                self.disk.put_cell(&name, &value);
            }
        }
    }

    pub(super) fn metrics(&self) -> MetricsReport {
        let view = self.core.view();
        let mut peers = BTreeMap::new();
        for peer in report::peers(view, clock::now().mono, &self.peers, |_| false) {
            *peers.entry(peer.state).or_default() += 1;
        }
        let network = self.client.stats();
        MetricsReport {
            counts: self.counts.clone(),
            status: self.status(),
            peers,
            slots: self.capacity.max_concurrent_tasks,
            dropped: view.counters(),
            bad_messages: self.bad_messages,
            spans_dropped: self.spans.as_ref().map_or(0, Exporter::dropped),
            alerts_unsent: self.alerts.as_ref().map_or(0, Outbox::unsent),
            gossip: [network.gossip_out, network.gossip_in, network.gossip_dropped],
            turned_away: [network.not_members, network.handshakes_failed],
        }
    }
}

impl Handle {
    /// An alert was sent, or given up.
    pub(crate) async fn alert_over(&self, name: String) {
        // If the node stops now, the alert is sent again after the next start.
        let _ = self.ask(|answer| Request::AlertOver { name, answer }).await;
    }

    /// The last events, also for listeners that reconnect.
    #[must_use]
    pub const fn events(&self) -> &EventLog {
        &self.log
    }

    /// Summarises the cluster's tasks of a period, as far as devices that answer still store their records.
    pub async fn stats(&self, ask: StatsAsk) -> Result<StatsReport, DriverError> {
        self.counter.ask_all(ask, self.peers().await?).await
    }

    /// The metrics of this device.
    pub async fn metrics(&self) -> Result<Box<MetricsReport>, DriverError> {
        self.ask(|answer| Request::Metrics { answer }).await
    }
}
