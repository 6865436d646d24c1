//! Decides which failed tasks share one notification, and describes their failure.

use crate::notifier::Notifier;
use crate::trouble::{TASK_FAILED, TroubleReport, short_name};
use rc_node_model::api::{DeviceNames, ScheduleTrouble, input};
use rc_node_model::conventions::{NOTIFY_IF_LONG, NOTIFY_LABEL, NOTIFY_OFF, WATCHED_TIME};
use rc_node_model::job::{JobId, JobRef};
use rc_node_model::reports::TaskReport;
use rc_node_model::task::metadata::TaskMetadata;
use rc_node_model::task::trace::TaskTrace;
use rc_scheduler::{BatchId, TaskId, TaskSpec, shell_word};
use serde_json::json;

const TAIL_LINES: usize = 10;
const TAIL_BYTES: usize = 1_000;
/// Output that is kept while reading; most of it may be escape sequences and redrawn lines.
const TAIL_READ_BYTES: usize = 16 << 10;
const ESCAPE: char = '\u{1b}';

/// The trouble that a task's failure counts toward. A job has one trouble, however many of its tasks fail. The runs of a
/// schedule share one, and so do the runs of the same `map` command.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskJob {
    /// The job of the task.
    pub id: JobId,
    /// The key of its trouble.
    pub key: String,
    /// The part of the job that must succeed as a whole: a batch, a `map`, or the task.
    pub(crate) run: String,
    /// The batch or flow.
    pub batch: Option<BatchId>,
    /// The id of the schedule.
    pub schedule: Option<String>,
    /// The label of a `map`, which itself says when it has succeeded.
    pub(crate) map: Option<String>,
    /// The command line of that `map`.
    map_line: Option<String>,
    /// The value of the label `notify`.
    notify_label: Option<String>,
}

impl TaskJob {
    /// The job of a task.
    pub fn of(task: TaskId, spec: &TaskSpec) -> Self {
        let job = JobRef::of(spec);
        let labels = job.labels();
        let batch = job.batch();
        let map = labels.map_identity().filter(|_| batch.is_none());

        let run = match (batch, map) {
            (Some(batch), _) => format!("batch/{batch}"),
            (None, Some(map)) => Self::key_of_map(map),
            (None, None) => format!("task/{task}"),
        };

        Self {
            id: job.id(task),
            key: job.schedule().map_or_else(|| run.clone(), Self::key_of_schedule),
            run,
            batch,
            schedule: job.schedule().map(str::to_owned),
            map: map.map(str::to_owned),
            map_line: map.map(|identity| labels.map_line().unwrap_or(identity).to_owned()),
            notify_label: notify_label(spec),
        }
    }

    /// The key for the failures of a schedule's runs.
    pub fn key_of_schedule(id: &str) -> String {
        format!("schedule/{id}")
    }

    /// The key for the tasks with this label `map`.
    pub(crate) fn key_of_map(label: &str) -> String {
        format!("map/{}", &blake3::hash(label.as_bytes()).to_hex()[..16])
    }

    /// Whether people want to know of a failure that comes this long after the submission.
    pub fn is_reported(&self, age_ms: u64) -> bool {
        match self.notify_label.as_deref() {
            Some(NOTIFY_OFF) => false,
            Some(NOTIFY_IF_LONG) => u128::from(age_ms) >= WATCHED_TIME.as_millis(),
            _ => true,
        }
    }
}

/// The value of a task's label `notify`, if it applies.
fn notify_label(spec: &TaskSpec) -> Option<String> {
    let value = TaskMetadata::mentioning(spec, b"\"labels\"").labels.read()?.remove(NOTIFY_LABEL)?;
    // The later parts of a large batch are submitted when nobody watches any more.
    let is_later_part = spec.batch.is_some_and(|place| place.batch.part().is_some_and(|part| part > 1));
    (!is_later_part || value != NOTIFY_IF_LONG).then_some(value)
}

/// Describes a failed task. `group` is the name of its schedule, batch or flow.
pub fn failure_report(
    task: &TaskReport,
    job: &TaskJob,
    group: Option<String>,
    output: &OutputTail,
    devices: &impl DeviceNames,
) -> TroubleReport {
    let id = task.id.to_string();
    let spec = task.spec.as_ref();
    let name = spec.and_then(|spec| TaskMetadata::of(spec).name.read());
    let line = || {
        let task_type = &spec?.task_type;
        let line = input(spec, &task.payload, 1).unwrap_or_default();
        Some(if task_type == "command" { line } else { format!("{task_type} {line}").trim_end().to_owned() })
    };

    let own = short_name(&name.clone().or_else(line).unwrap_or_else(|| id.clone()));
    let schedule = job.schedule.as_ref().and(group.clone());
    let group = group.or_else(|| job.map_line.as_ref().map(|line| format!("map {line}")));
    let group = short_name(&group.or_else(|| job.batch.map(|batch| format!("batch {batch}"))).unwrap_or(own.clone()));
    let device = task.device.map(|device| devices.name(device));
    let title = device.as_ref().map_or(format!("{group} failed"), |device| format!("{group} failed on {device}"));
    let class = task.error.as_ref().map_or(task.status.word(), |(class, _)| class.word());
    let message = task.error.as_ref().map_or("", |(_, message)| message);
    let cause = if message.is_empty() { class } else { message };
    let cause = if own == group { cause.to_owned() } else { format!("{own}: {cause}") };
    let batch = job.id.batch();
    let hint = batch.map_or(format!("rc-node show {id}"), |batch| format!("rc-node show {batch}"));
    let report = TroubleReport { device, output: output.lines(), ..TroubleReport::new(TASK_FAILED, &title, &cause) };

    report
        .job(&group)
        .hint(&hint)
        .field("task_id", id)
        .field("task_name", name)
        .field("trace_id", TaskTrace::of(task.id, spec).id.to_string())
        .field("batch_id", batch.map(|batch| batch.to_string()))
        .field("schedule", schedule)
        .field("device_id", task.device.map(|device| device.to_string()))
        .field("error", json!({"class": class, "message": message}))
        .field("attempts", task.attempts.last().map_or(0, |attempt| attempt.attempt))
}

impl Notifier {
    /// Raises or ends the trouble of a schedule whose run is late or was missed. A failed run is that of its task.
    pub fn schedule_seen(&self, name: &str, trouble: Option<&ScheduleTrouble>) {
        let key = format!("late/{name}");
        let Some(trouble) = trouble else { return self.end(&key, &format!("{name} is no longer behind its schedule")) };
        if trouble.kind == ScheduleTrouble::FAILED {
            return;
        }

        let state = if trouble.kind == ScheduleTrouble::MISSED { "has missed a run" } else { "is late" };
        let report = TroubleReport::new(&format!("run_{}", trouble.kind), &format!("{name} {state}"), &trouble.detail);
        let report = TroubleReport { device: trouble.device.clone(), ..report }
            .job(name)
            .hint(&format!("rc-node schedule history {}", shell_word(name)))
            .field("schedule", name)
            .field("due_at", trouble.due_at.clone())
            .field("task_id", trouble.task_id.clone())
            .field("batch_id", trouble.batch_id.clone());

        let now_ms = rc_node_base::clock::now().wall_ms;
        self.change(|state| state.ledger.change_trouble(&key, |known| known.renew(now_ms, report.clone())));
        self.raise(&key, report);
    }
}

/// The end of a task's output.
#[derive(Debug, Default)]
pub struct OutputTail(Vec<u8>);

impl OutputTail {
    /// Appends output.
    pub fn push(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(&bytes[bytes.len().saturating_sub(TAIL_READ_BYTES)..]);
        self.0.drain(..self.0.len().saturating_sub(TAIL_READ_BYTES));
    }

    /// The last lines as a terminal shows them, without colours and with the last state of a progress bar.
    pub fn lines(&self) -> String {
        let text = String::from_utf8_lossy(&self.0);
        let mut parts = text.split(ESCAPE);
        let mut plain = parts.next().unwrap_or_default().to_owned();
        plain.extend(parts.map(|part| match part.strip_prefix('[') {
            Some(rest) => rest.split_once(|c| matches!(c, '@'..='~')).map_or("", |(_, text)| text),
            None => part,
        }));
        let lines = plain.trim_end().lines().rev().take(TAIL_LINES);
        let mut lines: Vec<_> = lines.filter_map(|line| line.trim_end().rsplit('\r').next()).collect();
        lines.reverse();
        let lines = lines.join("\n");
        lines[lines.ceil_char_boundary(lines.len().saturating_sub(TAIL_BYTES))..].to_owned()
    }
}
