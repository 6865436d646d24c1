//! Collects the entries and replicas whose records are on a device, and decides all steps for them.

use super::{ENTRY_TYPES, EntryHistory, EntryVersion, surplus_removals};
use crate::SchedulerView;
use crate::id::TaskId;
use crate::service::{DEFINITION_TYPE, KeeperStep, ReplicaRange, ReplicaState, StoredService, keeper_steps};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The catalog as one device knows it.
#[derive(Debug, Default)]
pub struct LocalCatalog<'a> {
    /// By task type and name.
    histories: BTreeMap<(&'a str, &'a str), EntryHistory>,
    /// By the name of the service, also for those without any.
    replicas: BTreeMap<&'a str, Vec<ReplicaState<'a>>>,
}

impl<'a> LocalCatalog<'a> {
    /// Adds a version of the entry with this name, unless it was cancelled.
    pub fn add_version(&mut self, view: SchedulerView<'a>, name: &'a str, version: EntryVersion) {
        let Some(record) = view.record(version.task) else { return };
        let Some(spec) = view.spec(version.task) else { return };
        if record.resolve().cancel_asked || record.resolve().settled.is_some() {
            return;
        }

        self.histories.entry((&spec.task_type, name)).or_default().add(version);
        if spec.task_type == DEFINITION_TYPE && !version.is_removal {
            self.replicas.entry(name).or_default();
        }
    }

    /// Adds a task if it is an open replica.
    pub fn add_replica(&mut self, view: SchedulerView<'a>, task: TaskId) {
        if let Some(replica) = ReplicaState::of(view, task) {
            self.replicas.entry(replica.id.service).or_default().push(replica);
        }
    }

    /// The versions of the entry with this task type and name.
    #[must_use]
    pub fn history(&self, task_type: &'a str, name: &'a str) -> Option<&EntryHistory> {
        self.histories.get(&(task_type, name))
    }

    /// The services that have a definition or a replica, with their replicas.
    pub fn services(&self) -> impl Iterator<Item = (&'a str, &[ReplicaState<'a>])> {
        self.replicas.iter().map(|(name, replicas)| (*name, &replicas[..]))
    }

    /// The next steps. `count_of` reads the number of replicas from the task of a definition.
    pub fn steps(&self, view: SchedulerView<'_>, count_of: impl Fn(TaskId) -> Option<ReplicaRange>) -> Vec<KeeperStep> {
        let mut steps: Vec<_> = self.histories.iter().flat_map(|((task_type, _), it)| it.steps(task_type)).collect();
        for task_type in ENTRY_TYPES {
            let of_type = self.histories.iter().filter(|((other, _), _)| *other == task_type).map(|(_, it)| it);
            steps.extend(surplus_removals(of_type).into_iter().map(KeeperStep::Cancel));
        }

        let none = EntryHistory::default();
        for (name, replicas) in self.services() {
            let history = self.history(DEFINITION_TYPE, name).unwrap_or(&none);
            if !history.needs_merge() {
                steps.extend(service_steps(view, history, replicas, &count_of));
            }
        }
        steps
    }
}

fn service_steps(
    view: SchedulerView<'_>,
    history: &EntryHistory,
    replicas: &[ReplicaState<'_>],
    count_of: impl Fn(TaskId) -> Option<ReplicaRange>,
) -> Vec<KeeperStep> {
    let stored = |it: &EntryVersion| {
        Some(StoredService { task: it.task, revision: it.stamps.revision, replicas: count_of(it.task)? })
    };
    let versions: Vec<_> = history.standing().iter().filter_map(stored).collect();

    // No definition can arrive for a replica from before the removal.
    let removed_at = history.removal().map_or(0, |removal| removal.stamps.defined);
    let is_removed = |task| replicas.iter().any(|it| it.task == task && it.id.revision < removed_at);
    let hasten = |step| match step {
        KeeperStep::CancelOrphan(task) if is_removed(task) => KeeperStep::Cancel(task),
        step => step,
    };
    keeper_steps(view, &versions, replicas).into_iter().map(hasten).collect()
}
