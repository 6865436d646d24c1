//! Batches in requests and answers: progress, counts by status, and failed tasks.

use super::ErrorView;
use crate::job::{JobKind, seconds_left};
use crate::reasons::{CodedReason, ReasonKind};
use crate::states::BatchCount;
use crate::task::request::TaskRequest;
use crate::task::request::head::BatchHead;
use crate::task::request::number::InvalidRequest;
use rc_node_base::calendar::timestamp::known;
use rc_scheduler::{BatchFound, BatchId, BatchPlace, DeviceId, NewTask, Status, TaskId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Tasks of a batch that have no device yet, in its counts by status.
pub const WAITING: &str = BatchCount::Waiting.word();
/// Tasks of a batch whose records were deleted after they had ended, in its counts by status.
pub const FORGOTTEN: &str = BatchCount::Forgotten.word();

/// Most tasks of a batch that comes as JSON lines.
pub const LARGE_BATCH_TASKS_MAX: usize = 1_000_000;
/// Most bytes of all its lines.
pub const BATCH_BYTES_MAX: usize = 512 << 20;
/// The media type of such a batch: a line with its name and description, then a line for each task.
pub const JSON_LINES: &str = "application/jsonl";

/// A request for a batch.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BatchRequest {
    /// A name for people.
    #[serde(default)]
    #[cfg_attr(test, schemars(length(min = 1, max = crate::task::request::WORD_BYTES_MAX)))]
    pub name: Option<String>,
    /// A description for people.
    #[serde(default)]
    #[cfg_attr(test, schemars(length(max = crate::task::request::head::DESCRIPTION_BYTES_MAX)))]
    pub description: Option<String>,
    /// The tasks, accepted as a whole or not at all.
    #[cfg_attr(test, schemars(length(min = 1, max = super::body::TASKS_PER_REQUEST_MAX)))]
    pub tasks: Vec<TaskRequest>,
}

/// The answer to a submitted batch or flow.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[expect(missing_docs, reason = "as for a task")]
pub struct BatchAccepted {
    pub batch_id: String,
    pub name: Option<String>,
    pub total: usize,
    pub status: String,
    pub acks: usize,
    pub ack_devices: Vec<String>,
    /// Number of devices that are online; only given if a single device has stored the batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub devices_up: Option<usize>,
    /// In the order of the request; for a flow, in an order in which the tasks can run. Of more than 10,000, only the
    /// first ones.
    pub task_ids: Vec<String>,
    /// For a flow: the tasks' names, in the same order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// The id of the trace that the tasks belong to.
    #[serde(default)]
    pub trace_id: String,
    /// The value of the `traceresponse` header.
    #[serde(skip)]
    pub traceresponse: String,
    /// Tasks that no device can run now: one for each set of requirements.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unfit: Vec<UnfitView>,
    /// The devices of a task that runs on each of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub devices: Vec<DeviceShareView>,
}

/// Why an offline device has no part in a task that runs on each device.
pub const OFFLINE: &str = "offline";

/// A device's part in a task that runs on each device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeviceShareView {
    /// The device's name.
    pub device: String,
    /// Its task; `None` if it is left out.
    pub task_id: Option<String>,
    /// Why it is left out, or runs the task only later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// The reason with its code, in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
}

impl DeviceShareView {
    /// Whether the device is left out, or runs the task only later, because it is offline.
    #[must_use]
    pub fn is_offline(&self) -> bool {
        self.cause.as_ref().is_some_and(|cause| *cause.kind() == ReasonKind::Offline)
    }
}

/// Accepted tasks with the same requirements, which no device meets now.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnfitView {
    /// The id of one of these tasks.
    pub task_id: String,
    /// The number of these tasks.
    pub tasks: usize,
    /// The requirements that the closest device does not meet.
    pub why: String,
    /// The reason with its code, in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
}

/// The progress of a batch.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BatchView {
    /// The batch's id.
    pub batch_id: String,
    /// `batch` or `flow`.
    pub kind: String,
    /// A name for people.
    pub name: Option<String>,
    /// A description for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Number of tasks.
    pub total: usize,
    /// Number of completed tasks.
    pub completed: usize,
    /// Number of failed and timed-out tasks.
    pub failed: usize,
    /// Number of cancelled tasks.
    #[serde(default)]
    pub cancelled: usize,
    /// Number of tasks that ended so long ago that their records are deleted: every device has answered, and none has
    /// them.
    #[serde(default)]
    pub forgotten: usize,
    /// completed / total.
    pub progress: f64,
    /// Number of tasks by status. `waiting` tasks have no device yet, so each is `queued` or `pending`; `unknown` tasks
    /// are on none of the devices that answered.
    pub by_status: BTreeMap<String, usize>,
    /// Estimated seconds until all tasks have ended, from the run times so far and the speeds of the devices. Unknown
    /// while too few tasks have completed, while none runs, and for a flow.
    pub eta_seconds: Option<f64>,
    /// Time of submission.
    pub submitted_at: Option<String>,
    /// Devices that did not answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent: Vec<String>,
    /// The requested tasks; by default the failed ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<BatchTaskView>,
    /// Whether there are more tasks than those listed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
}

/// A task of a batch.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BatchTaskView {
    /// Index in the batch, from 0.
    pub index: u32,
    /// The task's id.
    pub task_id: String,
    /// The task's status.
    pub status: String,
    /// The task's name, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The task's command line, or the beginning of its payload: it distinguishes the task from the others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<String>,
    /// The device that runs the task, or ran it last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// Why the task failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorView>,
}

/// The outcome of cancelling or retrying a batch's tasks.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct BatchDone {
    /// The batch's id.
    pub batch_id: String,
    /// A name for people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Number of tasks that are being cancelled or retried.
    pub tasks: usize,
    /// Number of tasks for which the request was refused.
    pub refused: usize,
    /// Why the first of them was refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

/// Whether an end counts as failed. Cancelling is intended, so it does not.
#[must_use]
pub const fn is_bad_end(status: Status) -> bool {
    matches!(status, Status::Failed | Status::Timeout)
}

/// The first task of the latest retry; `None` if no task was retried.
#[must_use]
pub fn began_again(found: &BatchFound) -> Option<TaskId> {
    let latest = found.rounds.iter().max().filter(|latest| **latest > 0)?;
    let place = found.rounds.iter().position(|round| round == latest)?;
    found.tasks.iter().find(|(index, _)| *index as usize == place).map(|(_, task)| *task)
}

/// Estimates the seconds until all tasks have ended, at the pace since `since_wall_ms`, when the latest retry started;
/// see [`BatchView::eta_seconds`]. If `all_answered`, tasks that no device has were deleted after they had ended.
#[must_use]
pub fn eta_seconds(found: &BatchFound, all_answered: bool, since_wall_ms: u64, now_wall_ms: u64) -> Option<f64> {
    let latest = found.rounds.iter().max().copied().unwrap_or(0);
    let has_ended = |status: &Option<Status>| status.map_or(all_answered, Status::is_terminal);
    let open = found.statuses.iter().filter(|status| !has_ended(status)).count();
    let rounds = found.rounds.iter().copied().chain(std::iter::repeat(0));
    // The pace of earlier rounds says nothing about the current one.
    let ended =
        found.statuses.iter().zip(rounds).filter(|(status, round)| has_ended(status) && *round == latest).count();
    if open == 0 || since_wall_ms == 0 {
        return None;
    }

    let elapsed_seconds = now_wall_ms.saturating_sub(since_wall_ms) as f64 / 1_000.0;
    seconds_left(ended as f64, open as f64, elapsed_seconds).map(|seconds| (seconds * 10.0).round() / 10.0)
}

impl BatchView {
    /// Counts the tasks that were found. `silent` lists the devices that did not answer; `submitted_wall_ms` is 0 if
    /// unknown. If all devices answered, tasks that no device has are gone: a batch is accepted as a whole, and records
    /// are only deleted after the end.
    #[must_use]
    pub fn new(
        found: &BatchFound,
        silent: Vec<String>,
        head: &BatchHead,
        submitted_wall_ms: u64,
        now_wall_ms: u64,
    ) -> Self {
        let all_answered = silent.is_empty();
        let mut by_status = BTreeMap::new();
        let mut completed = 0;
        let mut failed = 0;
        let mut cancelled = 0;
        let mut forgotten = 0;

        for status in &found.statuses {
            let word = match status {
                Some(Status::Pending | Status::Queued) => WAITING,
                Some(status) => status.word(),
                None if all_answered => FORGOTTEN,
                None => BatchCount::Unknown.word(),
            };
            *by_status.entry(word.to_owned()).or_default() += 1;
            completed += usize::from(*status == Some(Status::Completed));
            failed += usize::from(status.is_some_and(is_bad_end));
            cancelled += usize::from(*status == Some(Status::Cancelled));
            forgotten += usize::from(status.is_none() && all_answered);
        }

        let total = found.statuses.len();
        Self {
            batch_id: found.batch.to_string(),
            kind: if head.flow { JobKind::Flow } else { JobKind::Batch }.word().to_owned(),
            name: head.name.clone(),
            description: head.description.clone(),
            total,
            completed,
            failed,
            cancelled,
            forgotten,
            progress: if total == 0 { 0.0 } else { completed as f64 / total as f64 },
            by_status,
            eta_seconds: eta_seconds(found, all_answered, submitted_wall_ms, now_wall_ms),
            submitted_at: known(submitted_wall_ms),
            silent,
            tasks: Vec::new(),
            more: false,
        }
    }

    /// Whether all tasks have ended.
    #[must_use]
    pub const fn is_over(&self) -> bool {
        self.completed + self.failed + self.cancelled + self.forgotten == self.total
    }
}

/// Converts the requests of a batch into tasks; there must be at least one. `device` resolves a device's name.
///
/// # Errors
/// Names the task and the field, and says what is accepted.
pub fn batch_tasks(
    batch: BatchId,
    head: BatchHead,
    mut requests: Vec<TaskRequest>,
    device: &dyn Fn(&str) -> Result<DeviceId, String>,
) -> Result<Vec<NewTask>, InvalidRequest> {
    let of = u32::try_from(requests.len()).unwrap_or(u32::MAX);
    match requests.first_mut() {
        Some(first) => first.set_head(head),
        None => return Err(InvalidRequest::new("tasks", "is empty; a batch has at least one task")),
    }
    let placed = (0..of).zip(requests).map(|(index, request)| {
        let mut task = request.into_task(device).map_err(|error| error.of_tasks(index as usize))?;
        task.spec.batch = Some(BatchPlace { batch, index, of });
        Ok(task)
    });
    placed.collect()
}

/// Creates a batch id. With an idempotency key, the id depends only on the key and the tasks, so that a repeated
/// request names the same batch on every device. Other tasks under the same key get another id: a shared one would mix
/// two batches.
#[must_use]
pub fn new_batch_id(keyed: Option<(&str, &[NewTask])>, wall_ms: u64) -> BatchId {
    let mut id = [0; 16];
    match keyed {
        Some((key, tasks)) => {
            let mut hasher = blake3::Hasher::new();
            hasher.update(b"batch").update(key.as_bytes());
            for task in tasks {
                let spec = serde_json::to_vec(&(&task.spec, &task.after_new)).unwrap_or_default();
                hasher.update(blake3::hash(&spec).as_bytes()).update(blake3::hash(&task.payload).as_bytes());
            }
            id[6..].copy_from_slice(&hasher.finalize().as_bytes()[..10]);
        }
        None => {
            id[..6].copy_from_slice(&wall_ms.to_be_bytes()[2..]);
            // If there is no randomness, the time alone has to make the id unique.
            let _ = getrandom::fill(&mut id[6..]);
        }
    }

    // One id in millions would look like that of a large batch.
    id[11] ^= u8::from(BatchId(id).part().is_some());
    BatchId(id)
}

/// The time of submission in a batch's id; 0 for an id made from a key.
#[must_use]
pub fn batch_wall_ms(batch: BatchId) -> u64 {
    batch.0[..6].iter().fold(0, |ms, byte| ms << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::TaskSpec;

    #[test]
    fn tasks_are_counted_by_status_and_the_time_left_is_estimated() {
        let done = Some(Status::Completed);
        let failed = Some(Status::Timeout);
        let open = Some(Status::Running);
        let batch = new_batch_id(None, 1_700_000_000_000);
        assert_eq!(batch_wall_ms(batch), 1_700_000_000_000);
        let found =
            BatchFound { batch, statuses: vec![done, done, done, failed, open, None], rounds: vec![], tasks: vec![] };
        let view = BatchView::new(&found, vec!["attic".to_owned()], &BatchHead::default(), 1_000, 9_000);
        assert_eq!((view.total, view.completed, view.failed, view.progress), (6, 3, 1, 0.5));
        assert_eq!(view.eta_seconds, Some(4.0), "four in eight seconds, two are left");
        assert_eq!((view.by_status["completed"], view.by_status["unknown"], view.is_over()), (3, 1, false));
        let gone = BatchView::new(&found, vec![], &BatchHead::default(), 1_000, 9_000);
        assert_eq!((gone.forgotten, gone.is_over(), gone.eta_seconds), (1, false, Some(1.6)), "five, and one is left");
        let ended = BatchFound { statuses: vec![done, None], ..found.clone() };
        let ended = BatchView::new(&ended, vec![], &BatchHead::default(), 1_000, 9_000);
        assert_eq!((ended.forgotten, ended.is_over(), ended.eta_seconds), (1, true, None), "all say that it is gone");
        let waits = [Status::Pending, Status::Queued].map(Some).to_vec();
        let waits =
            BatchView::new(&BatchFound { statuses: waits, ..found.clone() }, vec![], &BatchHead::default(), 1, 2);
        assert_eq!(
            waits.by_status,
            [("waiting".to_owned(), 2)].into(),
            "which of the two is not known from facts alone"
        );
        let none = BatchFound { statuses: vec![open], ..found.clone() };
        assert_eq!(BatchView::new(&none, vec![], &BatchHead::default(), 1_000, 9_000).eta_seconds, None);
        let all = BatchFound { statuses: vec![done, failed, Some(Status::Cancelled)], ..found };
        let all = BatchView::new(&all, vec![], &BatchHead::default(), 1_000, 9_000);
        assert_eq!((all.failed, all.cancelled, all.eta_seconds, all.is_over()), (1, 1, None, true));
    }

    #[test]
    fn only_retried_tasks_set_the_pace_of_a_retry() {
        let done = Some(Status::Completed);
        let open = Some(Status::Running);
        let tasks = vec![(0, TaskId([1; 16])), (2, TaskId([3; 16]))];
        let statuses = vec![done, done, done, open, open];
        let found = BatchFound { batch: BatchId([1; 16]), statuses, rounds: vec![0, 0, 1, 1, 1], tasks };
        assert_eq!(began_again(&found), Some(TaskId([3; 16])));
        // The retry started a day after the submission: one task took two seconds, and two are left.
        assert_eq!(eta_seconds(&found, true, 86_400_000, 86_402_000), Some(4.0));
        let none = BatchFound { statuses: vec![done, done, open, open, open], ..found };
        assert_eq!(eta_seconds(&none, true, 86_400_000, 86_402_000), None, "none of them has ended");
        assert_eq!(began_again(&BatchFound { rounds: vec![0; 5], ..none }), None);
    }

    #[test]
    fn the_same_key_and_tasks_give_the_same_id() {
        let id = |key: &str, payload: &str, wall_ms| {
            let task = NewTask::new(TaskSpec::idempotent(), payload.as_bytes().to_vec().into());
            new_batch_id(Some((key, &[task])), wall_ms)
        };
        assert_eq!(id("a", "1", 1), id("a", "1", 2));
        assert_ne!(id("a", "1", 1), id("b", "1", 1));
        assert_ne!(id("a", "1", 1), id("a", "2", 1));
        let urgent = TaskSpec { priority: rc_scheduler::Priority::Urgent, ..TaskSpec::idempotent() };
        let urgent = NewTask::new(urgent, b"1".to_vec().into());
        assert_ne!(id("a", "1", 1), new_batch_id(Some(("a", &[urgent])), 1));
        assert_ne!(new_batch_id(None, 1), new_batch_id(None, 1));
    }
}
