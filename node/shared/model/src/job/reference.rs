//! Reads from a task's specification which job the task belongs to.

use super::labels::map_of_detached_batch;
use super::{JobId, JobLabels, WATCH_KEY_PREFIX, job_of_agent};
use crate::capabilities::MAP_CAPABILITY;
use crate::catalog::is_system_task;
use crate::task::metadata::BatchHead;
use rc_node_base::text::mentions;
use rc_scheduler::schedule::RUN_KEY_PREFIX;
use rc_scheduler::service::is_replica;
use rc_scheduler::{BatchId, JobPlace, TaskId, TaskSpec};

/// A task's reference to its job. Creating one costs nothing: each method parses only what it needs.
#[derive(Clone, Copy, Debug)]
pub struct JobRef<'a> {
    spec: &'a TaskSpec,
}

impl<'a> JobRef<'a> {
    /// The reference of the task with this specification.
    #[must_use]
    pub const fn of(spec: &'a TaskSpec) -> Self {
        Self { spec }
    }

    /// The job that users see. `task` is the task's own id.
    #[must_use]
    pub fn id(self, task: TaskId) -> JobId {
        self.map(task).or(self.batch()).map_or(JobId::Task(task), JobId::Batch)
    }

    /// The batch that stores the task. The parts of a large batch count as one batch.
    #[must_use]
    pub fn batch(self) -> Option<BatchId> {
        self.spec.batch.map(|place| place.batch.whole())
    }

    /// The `map` that the task is a command or the agent of.
    #[must_use]
    pub fn map(self, task: TaskId) -> Option<BatchId> {
        let is_agent = self.spec.required_permissions.contains(MAP_CAPABILITY);
        self.labels().map_id().and_then(|id| id.parse().ok()).or(is_agent.then(|| job_of_agent(task)))
    }

    /// The labels that describe the job.
    #[must_use]
    pub fn labels(self) -> JobLabels {
        JobLabels::decode(&self.spec.extra)
    }

    /// The job of the batch that begins with this task; `None` for all other tasks. The numbered parts of a large batch
    /// begin nothing, and the batch of detached commands belongs to its `map`.
    #[must_use]
    pub fn begun_job(self) -> Option<BatchId> {
        let place = self.spec.batch.filter(|place| place.index == 0 && place.batch.whole() == place.batch)?;
        Some(BatchHead::of(self.spec).name.as_deref().and_then(map_of_detached_batch).unwrap_or(place.batch))
    }

    /// Whether the task is a job by itself. A replica of a service is not, nor is a task that only stores something.
    #[must_use]
    pub fn is_single(self, task: TaskId) -> bool {
        self.spec.batch.is_none()
            && !is_system_task(&self.spec.task_type)
            && !is_replica(self.spec)
            && self.map(task).is_none()
    }

    /// Whether the task is a command of `map`.
    #[must_use]
    pub fn is_map_command(self) -> bool {
        mentions(&self.spec.extra, b"\"map\"") && self.labels().map_identity().is_some()
    }

    /// Whether the task is a command of `watch`.
    #[must_use]
    pub fn is_watch_command(self) -> bool {
        let is_hash = |rest: &str| rest.len() == 32 && rest.bytes().all(|byte| byte.is_ascii_hexdigit());
        self.key_after(WATCH_KEY_PREFIX).is_some_and(is_hash)
    }

    /// Whether a schedule has submitted the task. Its key then begins with `schedule/ID/RUN`.
    #[must_use]
    pub fn is_scheduled(self) -> bool {
        self.key_after(RUN_KEY_PREFIX).is_some()
    }

    /// The id of the schedule that has submitted the task.
    #[must_use]
    pub fn schedule(self) -> Option<&'a str> {
        Some(self.key_after(RUN_KEY_PREFIX)?.split_once('/')?.0)
    }

    /// The time at which that run was due, in seconds since 1970; `None` for a run that a user has started.
    #[must_use]
    pub fn due_seconds(self) -> Option<u64> {
        self.key_after(RUN_KEY_PREFIX)?.split('/').nth(1)?.parse().ok()
    }

    /// For the scheduler, the place of a command in a job that its client submits command by command.
    #[must_use]
    pub fn placement(self) -> Option<JobPlace> {
        if self.spec.task_type != "command" {
            return None;
        }
        if !self.is_watch_command() {
            return self.labels().placement();
        }

        // A label would change the ids of its tasks, so all runs of `watch` count as one job.
        let mut place = JobPlace::default();
        place.is_endless = true;
        place.may_repeat = true;
        Some(place)
    }

    /// The rest of the task's idempotency key.
    fn key_after(self, prefix: &str) -> Option<&'a str> {
        self.spec.idempotency_key.as_deref()?.strip_prefix(prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::detached_batch_name;
    use rc_scheduler::BatchPlace;
    use serde_json::{Value, json};

    const TASK: TaskId = TaskId([1; 16]);
    const BATCH: BatchId = BatchId([2; 16]);
    const MAP: BatchId = BatchId([3; 16]);

    fn command(extra: &Value) -> TaskSpec {
        TaskSpec {
            task_type: "command".to_owned(),
            extra: extra.to_string().into_bytes().into(),
            ..TaskSpec::idempotent()
        }
    }

    fn in_batch(index: u32, spec: TaskSpec) -> TaskSpec {
        TaskSpec { batch: Some(BatchPlace { batch: BATCH, index, of: 2 }), ..spec }
    }

    #[test]
    fn all_tasks_of_a_map_have_its_id() {
        let labels = json!({ "map": "gzip #1f", "map-job": MAP.to_string() });
        let attached = command(&json!({ "labels": labels }));
        assert_eq!(JobRef::of(&attached).id(TASK), JobId::Batch(MAP));
        assert_eq!(JobRef::of(&attached).labels().map_line(), Some("gzip"));
        assert!(!JobRef::of(&attached).is_single(TASK));

        let detached =
            in_batch(0, command(&json!({ "labels": labels, "batch": { "name": detached_batch_name(MAP) } })));
        let job = JobRef::of(&detached);
        assert_eq!((job.id(TASK), job.batch(), job.begun_job()), (JobId::Batch(MAP), Some(BATCH), Some(MAP)));

        let agent = TaskSpec { required_permissions: [MAP_CAPABILITY.to_owned()].into(), ..command(&json!({})) };
        assert_eq!(JobRef::of(&agent).id(TASK), JobId::Batch(job_of_agent(TASK)));
    }

    #[test]
    fn any_other_task_belongs_to_its_batch_or_stands_alone() {
        let single = command(&json!({ "labels": { "map-job": "no id" } }));
        assert_eq!(JobRef::of(&single).id(TASK), JobId::Task(TASK));
        assert!(JobRef::of(&single).is_single(TASK));

        let [first, second] = [0, 1].map(|index| in_batch(index, command(&json!({}))));
        assert_eq!(JobRef::of(&second).id(TASK), JobId::Batch(BATCH));
        assert_eq!((JobRef::of(&first).begun_job(), JobRef::of(&second).begun_job()), (Some(BATCH), None));
    }

    #[test]
    fn a_key_names_the_schedule_and_its_run() {
        let read = |key: &str| {
            let spec = TaskSpec { idempotency_key: Some(key.to_owned()), ..TaskSpec::idempotent() };
            let job = JobRef::of(&spec);
            (job.schedule().map(str::to_owned), job.due_seconds())
        };
        assert_eq!(read("schedule/7/1700000000/3"), (Some("7".to_owned()), Some(1_700_000_000)));
        assert_eq!(read("schedule/7/by-hand"), (Some("7".to_owned()), None));
        assert_eq!(read("backup/7/1"), (None, None));
    }
}
