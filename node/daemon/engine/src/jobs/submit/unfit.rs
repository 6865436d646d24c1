//! Finds tasks of a new batch that no device can run now. Tasks with the same requirements are checked once, so that
//! ten thousand equal tasks cost one check.

use crate::handle::NodeApi;
use crate::operations::ClusterOperations;
use rc_node_driver::handle::restart_drain::fits_after_restart;
use rc_node_model::api::UnfitView;
use rc_node_model::command::software_notes::software_wait;
use rc_node_model::reasons::{CodedReason, ReasonKind, nearest_words};
use rc_scheduler::{NewTask, Status, TaskId, TaskSpec};

/// Maximum number of different requirements that are checked.
const KINDS_MAX: usize = 64;

/// The tasks of a batch, grouped by requirements.
#[derive(Default)]
pub(in crate::jobs) struct RequirementGroups {
    kinds: Vec<UnfitGroup>,
    tasks: usize,
}

/// Tasks with the same requirements.
struct UnfitGroup {
    /// The first of them, and its index.
    spec: TaskSpec,
    first: usize,
    tasks: usize,
}

impl RequirementGroups {
    pub(in crate::jobs) fn add(&mut self, NewTask { spec, .. }: &NewTask) {
        let is_alike = |kind: &UnfitGroup| {
            (&kind.spec.task_type, &kind.spec.requirements, &kind.spec.required_permissions)
                == (&spec.task_type, &spec.requirements, &spec.required_permissions)
        };
        match self.kinds.iter().position(is_alike) {
            Some(known) => self.kinds[known].tasks += 1,
            None if self.kinds.len() < KINDS_MAX => {
                self.kinds.push(UnfitGroup { spec: spec.clone(), first: self.tasks, tasks: 1 })
            }
            None => {}
        }
        self.tasks += 1;
    }

    /// The number of all tasks.
    pub(in crate::jobs) const fn tasks(&self) -> usize {
        self.tasks
    }
}

/// The groups that no device can run; `tasks` are the ids of the accepted tasks. Includes tasks that wait for others,
/// because they would wait in vain.
pub(in crate::jobs) async fn unfit<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    kinds: &RequirementGroups,
    tasks: &[TaskId],
) -> Vec<UnfitView> {
    let mut unfit = Vec::new();
    for kind in &kinds.kinds {
        // The tasks are accepted, whatever this check returns.
        let Some(task) = tasks.get(kind.first) else { continue };
        let Ok(found) = cluster.node().explain(*task).await else { continue };
        let is_prepared = matches!(software_wait(&found.rows), Some(ReasonKind::PreparingSoftware { .. }));
        let waits = matches!(found.status, Status::Pending | Status::Queued)
            && !is_prepared
            && !fits_after_restart(&found.rows);

        if let Some((_, why)) = nearest_words(&found.rows)
            && waits
        {
            let (why, cause) = match found.cause {
                Some(cause) if matches!(cause.kind(), ReasonKind::WorkerStopped { .. }) => {
                    (cause.text().to_owned(), Some(cause))
                }
                _ => (why, CodedReason::closest_device(&found.rows)),
            };
            unfit.push(UnfitView { task_id: task.to_string(), tasks: kind.tasks, why, cause });
        }
    }
    unfit
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_with_equal_requirements_are_grouped() {
        let task = |task_type: &str, tag: Option<&str>| {
            let mut spec = TaskSpec { task_type: task_type.to_owned(), ..TaskSpec::idempotent() };
            spec.requirements.required_tags.extend(tag.map(str::to_owned));
            NewTask::new(spec, b"{}".as_slice().into())
        };
        let tasks = [("echo", None), ("echo", Some("gpu")), ("echo", None), ("wasm", None), ("echo", Some("gpu"))];
        let mut kinds = RequirementGroups::default();
        tasks.into_iter().for_each(|(kind, tag)| kinds.add(&task(kind, tag)));
        let found: Vec<_> = kinds.kinds.iter().map(|kind| (kind.first, kind.tasks)).collect();
        assert_eq!(found, [(0, 2), (1, 2), (3, 1)]);
    }
}
