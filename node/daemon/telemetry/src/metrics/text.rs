//! Formats the metrics as Prometheus text (0.0.4). Every metric is always present, even at zero, so that alerting rules
//! can tell "zero" from "unknown".

use super::MetricsReport;
use super::counts::{BOUNDS, DurationBuckets};
use rc_node_model::states::DeviceState;
use rc_node_store::blobs::BlobStats;
use rc_scheduler::{Priority, Status, TimeSpan};
use std::fmt::{Display, Write};

struct PrometheusText(String);

impl PrometheusText {
    fn family(&mut self, name: &str, kind: &str, help: &str) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    fn line(&mut self, name: &str, labels: &[(&str, &str)], value: impl Display) {
        self.0.push_str(name);
        for (at, (label, value)) in labels.iter().enumerate() {
            let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            let _ = write!(self.0, "{}{label}=\"{value}\"", if at == 0 { '{' } else { ',' });
        }
        let _ = writeln!(self.0, "{} {value}", if labels.is_empty() { "" } else { "}" });
    }

    fn one(&mut self, name: &str, kind: &str, help: &str, value: impl Display) {
        self.family(name, kind, help);
        self.line(name, &[], value);
    }

    fn count(&mut self, name: &str, help: &str, value: u64) {
        self.one(name, "counter", help, value);
    }

    fn gauge(&mut self, name: &str, help: &str, value: impl Display) {
        self.one(name, "gauge", help, value);
    }

    fn by_priority(&mut self, name: &str, help: &str, value: impl Fn(&Priority) -> f64) {
        self.family(name, "gauge", help);
        for priority in Priority::ALL {
            self.line(name, &[("priority", priority.word())], value(priority));
        }
    }

    fn histogram(&mut self, name: &str, help: &str, buckets: &DurationBuckets) {
        self.family(name, "histogram", help);
        let bucket = format!("{name}_bucket");
        let mut sum = 0;
        let ends = BOUNDS.iter().map(ToString::to_string).chain(["+Inf".to_owned()]);
        for (end, count) in ends.zip(buckets.counts) {
            sum += count;
            self.line(&bucket, &[("le", &end)], sum);
        }
        self.line(&format!("{name}_sum"), &[], buckets.sum_us as f64 / 1e6);
        self.line(&format!("{name}_count"), &[], sum);
    }
}

/// Formats the whole page.
#[must_use]
pub fn render(report: &MetricsReport, blobs: Option<BlobStats>) -> String {
    let mut page = PrometheusText(String::with_capacity(16 * 1024));
    let counts = &report.counts;
    let status = &report.status;
    let build = [("version", env!("CARGO_PKG_VERSION"))];
    page.family("rcnode_build_info", "gauge", "Always 1; the label is the running version.");
    page.line("rcnode_build_info", &build, 1);
    page.gauge("rcnode_uptime_seconds", "Time since the node started.", status.uptime_s);

    page.count("rcnode_tasks_accepted_total", "Tasks accepted by this device.", counts.accepted);
    page.family("rcnode_tasks_ended_total", "counter", "Ended tasks that this device accepted, by status.");
    for word in Status::ALL.iter().filter(|status| status.is_terminal()).map(|status| status.word()) {
        page.line("rcnode_tasks_ended_total", &[("status", word)], counts.ended.get(word).copied().unwrap_or(0));
    }
    let help = "For tasks accepted by this device: time from submission to the start of the attempt that counts.";
    page.histogram("rcnode_task_scheduling_delay_seconds", help, &counts.delay);
    let help = "For tasks accepted by this device: scheduling delay plus duration of the attempt that counts.";
    page.histogram("rcnode_task_response_seconds", help, &counts.response);
    page.gauge("rcnode_tasks_open", "Tasks stored on this device that have not ended.", status.tasks_open);
    page.gauge("rcnode_tasks_kept", "Tasks stored on this device.", status.tasks_kept);
    page.gauge(
        "rcnode_tasks_resting",
        "Tasks stored on this device that have ended and are on disk only.",
        status.tasks_resting,
    );

    let waiting = |priority: &Priority| status.waiting.get(priority).copied().unwrap_or_default();
    let seconds = |span: TimeSpan| span.0 as f64 / 1e6;
    let help = "Tasks that wait for a device, by priority. Each task of the cluster waits on one device.";
    page.by_priority("rcnode_queue_tasks", help, |priority| waiting(priority).tasks as f64);
    let help = "The sum of the waiting times of the tasks in rcnode_queue_tasks.";
    page.by_priority("rcnode_queue_wait_seconds", help, |priority| seconds(waiting(priority).total));
    let help = "The time that the first of the tasks of rcnode_queue_tasks has waited.";
    page.by_priority("rcnode_queue_longest_wait_seconds", help, |priority| seconds(waiting(priority).longest));

    page.count("rcnode_leases_granted_total", "Leases that this device granted.", counts.leases);
    page.count("rcnode_attempts_started_total", "Attempts that started on this device.", counts.started);
    let help = "Attempts that ended on this device, by outcome: completed, released, or the class of the error.";
    page.family("rcnode_attempts_ended_total", "counter", help);
    let attempts =
        counts.attempts.iter().flat_map(|(name, of)| of.iter().map(move |(what, count)| (name, what, count)));
    for (task_type, outcome, count) in attempts {
        page.line("rcnode_attempts_ended_total", &[("task_type", task_type), ("outcome", outcome)], count);
    }
    page.histogram("rcnode_attempt_run_seconds", "Duration of attempts on this device.", &counts.run);
    page.gauge("rcnode_attempts_running", "Attempts running on this device.", status.running);
    page.gauge("rcnode_slots", "Maximum number of attempts on this device at once.", report.slots);
    let blocked = u8::from(!status.blocked.is_empty());
    page.gauge("rcnode_blocked", "1 if this device accepts no work now.", blocked);

    page.family("rcnode_peers", "gauge", "Members by state, as seen by this device, including itself.");
    for state in DeviceState::ALL.iter().map(|state| state.word()) {
        page.line("rcnode_peers", &[("state", state)], report.peers.get(state).copied().unwrap_or(0));
    }
    page.gauge("rcnode_members", "Members known to this device, including itself.", status.members);
    page.count("rcnode_peers_heard_total", "How often a device came online.", counts.peers_heard);
    page.count("rcnode_peers_lost_total", "How often a device went offline.", counts.peers_lost);
    page.gauge(
        "rcnode_synced",
        "1 if all other devices were asked for missed changes since this one started or lost contact.",
        u8::from(status.synced),
    );
    let help = "Events `alert`: a task has failed for good, or two records of a task contradict each other.";
    page.family("rcnode_alerts_total", "counter", help);
    page.line("rcnode_alerts_total", &[("about", "task")], counts.tasks_alerted);
    page.line("rcnode_alerts_total", &[("about", "record")], counts.records_alerted);

    let [out, came, lost] = report.gossip;
    page.count("rcnode_gossip_sent_total", "Gossip messages sent.", out);
    page.count("rcnode_gossip_received_total", "Gossip messages received.", came);
    page.count("rcnode_gossip_dropped_total", "Gossip messages dropped by this device.", lost);
    let [strangers, broken] = report.turned_away;
    page.family("rcnode_connections_refused_total", "counter", "Refused connections.");
    page.line("rcnode_connections_refused_total", &[("reason", "not_a_member")], strangers);
    page.line("rcnode_connections_refused_total", &[("reason", "broken")], broken);
    page.family("rcnode_dropped_total", "counter", "Invalid data that was dropped.");
    for (what, count) in [
        ("message", report.bad_messages),
        ("input", report.dropped.dropped),
        ("fact", report.dropped.refused_facts),
        ("conflict", report.dropped.conflicts),
        ("lost_record", report.dropped.lost_records),
    ] {
        page.line("rcnode_dropped_total", &[("what", what)], count);
    }

    page.count("rcnode_spans_dropped_total", "Spans that could not be sent to the collector.", report.spans_dropped);

    let text = "Notifications that were dropped because too many were waiting.";
    page.count("rcnode_alerts_unsent_total", text, report.alerts_unsent);

    let healthy = u8::from(status.storage_healthy);
    page.gauge("rcnode_storage_healthy", "1 if the disk accepts new records.", healthy);
    page.count("rcnode_storage_syncs_total", "Syncs to disk, each for a group of writes.", status.disk_syncs);
    let blobs = blobs.unwrap_or_default();
    page.gauge("rcnode_blobs", "Blobs on this device.", blobs.usage.blobs);
    page.gauge("rcnode_blobs_bytes", "Bytes used by blobs, including those being received.", blobs.usage.used);
    page.gauge("rcnode_blobs_bytes_max", "Maximum bytes for blobs.", blobs.usage.bytes_max);
    page.gauge(
        "rcnode_blobs_missing",
        "Blobs that tasks on this device use and that are not stored here.",
        blobs.missing,
    );
    page.count("rcnode_blobs_fetched_total", "Blobs fetched from other devices.", blobs.fetched);
    page.count("rcnode_blobs_sent_bytes_total", "Bytes of blobs sent to other devices.", status.blob_bytes_out);
    page.count(
        "rcnode_blobs_received_bytes_total",
        "Bytes of blobs received from other devices.",
        status.blob_bytes_in,
    );

    let (memory, cpu) = process();
    if let Some(memory) = memory {
        page.gauge("rcnode_process_resident_memory_bytes", "Resident memory of the node's process.", memory);
    }
    if let Some(cpu) = cpu {
        page.one("rcnode_process_cpu_seconds_total", "counter", "CPU time of the node's process.", cpu);
    }
    page.0
}

/// Resident memory in bytes and CPU time in seconds of this process, if the system reports them.
fn process() -> (Option<u64>, Option<f64>) {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let resident = resident.and_then(|rest| rest.trim().trim_end_matches("kB").trim().parse::<u64>().ok());
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The fields after the process's name, which may contain anything. Times are in ticks of 1/100 s.
    let fields: Vec<_> = stat.rsplit_once(')').map_or_else(Vec::new, |(_, rest)| rest.split_whitespace().collect());
    let tick = |at: usize| fields.get(at).and_then(|text| text.parse::<f64>().ok());
    let cpu = tick(11).zip(tick(12)).map(|(user, system)| (user + system) / 100.0);
    (resident.map(|kib| kib * 1024), cpu)
}
