//! Finds the tasks that a device queued after it was revoked. They arrive through devices that had not heard of the
//! revocation, and are cancelled instead of dropped: their owner sees them, and can retry one that was honest.

use rc_node_driver::hooks::TaskVeto;
use rc_node_model::catalog::{
    LARGE_BATCH_KEPT_AS, SCHEDULE_KEPT_AS, SCHEDULE_LOG_KEPT_AS, SECRET_KEPT_AS, ScheduleKind, ScheduleSpec,
};
use rc_node_model::job::JobRef;
use rc_node_model::serve::ServiceSpec;
use rc_scheduler::service::ReplicaId;
use rc_scheduler::{BatchId, DeviceId, Fact, SchedulerView, TaskId, TaskSpec};
use std::collections::{BTreeMap, BTreeSet};

/// The cutoffs of revoked devices, and the tasks that have not been compared with them.
#[derive(Debug, Default)]
pub(crate) struct RevokedWork {
    cutoffs: BTreeMap<DeviceId, u64>,
    unchecked: BTreeSet<TaskId>,
    /// The large batches that were barred as a whole.
    batches: BTreeSet<BatchId>,
}

/// Something for which any device submits tasks in its own name.
enum TaskOrigin {
    Schedule(Box<ScheduleSpec>),
    Service(String, u64),
    LargeBatch(BatchId),
}

impl TaskOrigin {
    /// The origin that a task stores.
    fn stored_by(spec: &TaskSpec) -> Option<Self> {
        match spec.task_type.as_str() {
            SCHEDULE_KEPT_AS => ScheduleKind::stored_by(spec).map(|it| Self::Schedule(it.into())),
            LARGE_BATCH_KEPT_AS => spec.batch.map(|place| Self::LargeBatch(place.batch)),
            _ => ServiceSpec::of(spec).map(|(name, service)| Self::Service(name, service.revision)),
        }
    }

    /// Whether a task was submitted for it.
    fn has_caused(&self, spec: &TaskSpec) -> bool {
        match self {
            Self::Schedule(schedule) => {
                let job = JobRef::of(spec);
                // Earlier runs belong to the schedule that this one has replaced.
                let is_later = job.due_seconds().is_some_and(|due_s| due_s >= schedule.after_ms / 1_000);
                job.schedule() == Some(schedule.id.as_str()) && is_later
            }
            Self::Service(name, revision) => {
                ReplicaId::of(spec).is_some_and(|id| id.service == name && id.revision == *revision)
            }
            Self::LargeBatch(batch) => spec.batch.is_some_and(|place| place.batch.whole() == *batch),
        }
    }
}

fn is_open(view: SchedulerView<'_>, task: TaskId) -> bool {
    view.record(task).map(|record| record.resolve()).is_some_and(|it| it.settled.is_none() && !it.cancel_asked)
}

impl TaskVeto for RevokedWork {
    fn set_cutoffs(&mut self, cutoffs: BTreeMap<DeviceId, u64>, view: SchedulerView<'_>) {
        if cutoffs != self.cutoffs {
            self.cutoffs = cutoffs;
            self.unchecked.extend(view.tasks());
        }
    }

    fn note(&mut self, task: TaskId, fact: &Fact) {
        let by = match fact {
            Fact::Submitted(submitted) => submitted.by,
            Fact::Reopened(reopened) => reopened.by,
            _ => return,
        };
        if self.cutoffs.contains_key(&by) {
            self.unchecked.insert(task);
        }
    }

    /// Whether only revoked devices have asked for a task, after their cutoffs. A retry has no number, so a revoked
    /// device's retry of its own task counts as late.
    fn bars(&self, view: SchedulerView<'_>, task: TaskId) -> bool {
        if self.cutoffs.is_empty() {
            return false;
        }
        let (Some(record), Some(spec)) = (view.record(task), view.spec(task)) else { return false };
        // Logs start nothing, and secrets have their own rule. The later parts of a large batch may be anybody's.
        if [SCHEDULE_LOG_KEPT_AS, SECRET_KEPT_AS].contains(&spec.task_type.as_str())
            || spec
                .batch
                .is_some_and(|place| place.batch.part() > Some(1) && !self.batches.contains(&place.batch.whole()))
        {
            return false;
        }

        let round = record.resolve().round;
        record.facts().all(|fact| match fact {
            Fact::Submitted(it) => self.cutoffs.get(&it.by).is_some_and(|last| it.number > *last || round > 0),
            Fact::Reopened(it) => it.round != round || self.cutoffs.contains_key(&it.by),
            _ => true,
        })
    }

    /// Takes out the open tasks that are barred, with those that any device has submitted for a barred schedule,
    /// service or large batch.
    fn take_barred(&mut self, view: SchedulerView<'_>) -> BTreeSet<TaskId> {
        let mut barred = std::mem::take(&mut self.unchecked);
        barred.retain(|task| self.bars(view, *task) && is_open(view, *task));
        let origins: Vec<_> = barred.iter().filter_map(|task| TaskOrigin::stored_by(view.spec(*task)?)).collect();
        self.batches
            .extend(origins.iter().filter_map(|it| if let TaskOrigin::LargeBatch(id) = it { Some(*id) } else { None }));
        if !origins.is_empty() {
            let follows = |task| view.spec(task).is_some_and(|spec| origins.iter().any(|it| it.has_caused(spec)));
            barred.extend(view.tasks().filter(|task| follows(*task) && is_open(view, *task)));
        }
        barred
    }
}
