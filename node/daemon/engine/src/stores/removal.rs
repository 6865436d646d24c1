//! Removes the files of ended tasks from all devices (rule 31k): first asks whether an open task needs them, then lets
//! each device note the removal in its records, and last deletes cached copies.

use super::StoreOperations;
use super::operations::StoreRounds;
use super::{BLOBS_PER_REQUEST, OpenNeeds, StoreRequest, TASKS_PER_REQUEST, used_tasks};
use crate::handle::NodeApi;
use crate::jobs::{JobOperations, JobRemoval, refusal, still_open};
use rc_node_model::api::{InvalidRequest, RemovedView, StoreView};
use rc_node_model::problem::ApiProblem;
use rc_scheduler::{BlobHash, DeviceId, TaskId};
use std::collections::{BTreeMap, BTreeSet};

/// Most tasks and batches that one request names.
const IDS_MAX: usize = 50_000;

/// The findings of the devices about the tasks to remove.
#[derive(Default)]
struct RemovalPlan {
    /// The tasks that have files.
    tasks: BTreeSet<TaskId>,
    /// Their files, each with one of its tasks.
    files: BTreeMap<BlobHash, TaskId>,
    needs: OpenNeeds,
    /// Each device's count of removed bytes before the removal.
    removed_before: BTreeMap<DeviceId, u64>,
}

impl RemovalPlan {
    async fn of(rounds: &mut StoreRounds<'_>, tasks: &BTreeSet<TaskId>) -> Self {
        let mut plan = Self::default();
        for tasks in Vec::from_iter(tasks.iter().copied()).chunks(TASKS_PER_REQUEST) {
            for (device, answer) in rounds.ask(&StoreRequest::Check { tasks: tasks.to_vec() }).await {
                plan.removed_before.entry(device).or_insert(answer.removed_bytes);
                for (task, files) in answer.files.into_iter().filter(|(task, _)| tasks.binary_search(task).is_ok()) {
                    plan.tasks.insert(task);
                    plan.files.extend(files.into_iter().map(|hash| (hash, task)));
                }
                plan.needs.retried = plan.needs.retried.or(answer.needs.retried);
                plan.needs.used.extend(answer.needs.used);
                plan.needs.borrowed.extend(answer.needs.borrowed);
            }
        }
        plan
    }

    /// Fails if an open task needs one of the files.
    fn check(&self) -> Result<(), ApiProblem> {
        if let Some(task) = self.needs.retried {
            return Err(still_open(task));
        }
        let used = self.needs.used.iter().filter(|(task, _)| self.tasks.contains(task));
        let borrowed = self.needs.borrowed.iter().filter_map(|(hash, by)| Some((self.files.get(hash)?, by)));
        // A device may not have heard yet that such a task has ended, too.
        let Some((task, by)) = used.chain(borrowed).find(|(_, by)| !self.tasks.contains(by)) else { return Ok(()) };
        Err(refusal(format!("task {by} has not ended, and needs the files of task {task}"), &format!("cancel {by}")))
    }
}

impl<N: NodeApi> StoreOperations<'_, N> {
    /// Removes the files of the tasks and batches that `ids` name: of all, or of none if one of them is still needed.
    pub async fn remove_files(&self, ids: &[String]) -> Result<RemovedView, ApiProblem> {
        if !(1..=IDS_MAX).contains(&ids.len()) {
            return Err(InvalidRequest::new("ids", format!("must have 1 to {IDS_MAX} entries")).into());
        }

        let mut rounds = StoreRounds::begin(self.cluster).await?;
        let mut view = RemovedView::default();
        let mut removal = JobRemoval::default();
        for text in ids {
            view.ids.push(JobOperations::new(self.cluster).add_to_removal(text, &mut removal).await?.to_string());
        }
        view.unknown_tasks = removal.unknown_tasks;

        let mut plan = RemovalPlan::of(&mut rounds, &(&removal.tasks | &removal.internal)).await;
        if !rounds.is_complete() {
            // A device that has failed to answer may have an open task that needs the files.
            for open in self.cluster.open_tasks().await? {
                plan.needs.used.extend(open.spec.iter().flat_map(used_tasks).map(|used| (used, open.id)));
            }
        }

        plan.check()?;
        view.tasks = plan.tasks.intersection(&removal.tasks).count();
        for tasks in Vec::from_iter(plan.tasks).chunks(TASKS_PER_REQUEST) {
            rounds.ask(&StoreRequest::Remove { tasks: tasks.to_vec() }).await;
        }

        removal.release_holds(self.cluster).await;

        let mut shared = BTreeMap::<_, u64>::new();
        for blobs in Vec::from_iter(plan.files.into_keys()).chunks(BLOBS_PER_REQUEST) {
            for (device, answer) in rounds.ask(&StoreRequest::Drop { blobs: blobs.to_vec() }).await {
                let sum = shared.entry(device).or_default();
                *sum = sum.saturating_add(answer.staying_bytes);
            }
        }

        let answers = rounds.ask(&StoreRequest::List { limit: 0 }).await;
        view.stores = rounds.view(answers, |device, answer| {
            let freed =
                plan.removed_before.get(&device).map_or(0, |before| answer.removed_bytes.saturating_sub(*before));
            StoreView { freed: Some(freed), shared: shared.get(&device).copied().or(Some(0)), ..answer.store }
        });
        Ok(view)
    }
}
