//! The facts about a task by which it is placed and run again. They follow from its specification alone.

use super::status::words;
use super::{JobPlace, TaskSpec};

words! {
    /// A way for a command to change something outside its directory. The word is the permission that it requires.
    #[non_exhaustive]
    OutsideGrant {
        /// `--allow-network`.
        Network = 0 "network_access",
        /// `--connect`.
        Service = 1 "connect",
        /// `--allowed-path` with `write_files`.
        WritablePath = 2 "write_files",
        /// `--volume`.
        Volume = 3 "volume",
        /// `serve exec`.
        Beside = 4 "beside",
    }
}

/// The facts about a task.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct TaskTraits {
    /// The first of its grants.
    pub grant: Option<OutsideGrant>,
    /// Running it twice does no harm.
    pub is_idempotent: bool,
    /// Its `max_retries` is not 0.
    pub may_retry: bool,
    /// Identifies its batch or its `map`.
    pub job: Option<u64>,
    /// Its place in a job that its client submits bit by bit, and waits for.
    pub(crate) awaited: Option<JobPlace>,
    /// It is one of many commands, of which only the last one's end counts (rule 22c).
    pub(crate) is_job_command: bool,
    /// It is one of many commands, and nobody would see the output of a copy (rule 28e).
    pub(crate) is_bulk: bool,
    /// Its client leaves second tries to the coordinator (rule 24j).
    pub(crate) wants_second_try: bool,
}

impl TaskTraits {
    /// The traits of a task, apart from its job.
    #[must_use]
    pub fn of(spec: &TaskSpec) -> Self {
        Self {
            grant: OutsideGrant::ALL.iter().copied().find(|grant| spec.required_permissions.contains(grant.word())),
            is_idempotent: !spec.side_effects,
            may_retry: spec.retry.max_retries > 0,
            ..Self::default()
        }
    }

    /// Whether a second run could repeat an effect even in a sandbox.
    #[must_use]
    pub const fn has_outside_effects(&self) -> bool {
        self.grant.is_some() && !self.is_idempotent
    }

    /// The traits with the task's job, as the driver reads that from the parts that the core does not interpret.
    #[must_use]
    pub fn in_job(spec: &TaskSpec, place: Option<JobPlace>, is_bulk: bool) -> Self {
        let batch = spec.batch.map(|it| u128::from_le_bytes(it.batch.whole().0)).map(|id| (id ^ id >> 64) as u64);
        let awaited = place.filter(|place| !place.is_endless);
        Self {
            job: batch.or(place.map(|place| place.job)),
            awaited,
            is_job_command: spec.task_type == "command" && (batch.is_some() || awaited.is_some() || is_bulk),
            is_bulk: is_bulk || awaited.is_some_and(|place| place.calls > 0),
            wants_second_try: is_bulk || place.is_some_and(|place| place.may_repeat),
            ..Self::of(spec)
        }
    }
}
