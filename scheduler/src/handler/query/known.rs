//! Selects the records of this device that a query is about. Knows nothing of other devices' answers.

use super::{FOUND_MAX, TASKS_MAX};
use crate::handler::batch::{bit, stands};
use crate::holder::LeaseHolder;
use crate::id::TaskId;
use crate::message::QuerySubject;
use crate::record::{ClosedFact, Fact, FactRecord, LeaseEnd};
use crate::store::{RecordStore, StatusByte};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

/// Longest payload or result that a list includes, in bytes: enough for long command lines, by which people recognise a
/// task. All tasks of a list must fit into one frame.
const LISTED_BYTES_MAX: usize = 1_024;

/// This device's own answer to a query.
#[derive(Clone, Debug, Default)]
pub(super) struct LocalAnswer {
    pub(super) found: BTreeMap<TaskId, FactRecord>,
    /// Records on disk only, to be read.
    pub(super) resting: BTreeSet<TaskId>,
    pub(super) more: bool,
}

/// When a task was accepted by its acceptor's clock, milliseconds since 1970.
fn came(record: &FactRecord) -> u64 {
    record.resolve().submitted.map_or(0, |submitted| submitted.wall_ms)
}

pub(super) fn newest_first(found: &BTreeMap<TaskId, FactRecord>) -> Vec<TaskId> {
    let mut tasks: Vec<_> = found.keys().copied().collect();
    tasks.sort_by_cached_key(|task| Reverse((came(&found[task]), *task)));
    tasks
}

pub(super) fn short(record: &FactRecord) -> FactRecord {
    FactRecord::from_facts(record.facts().map(without_long_parts))
}

fn without_long_parts(fact: &Fact) -> Fact {
    let mut short = fact.clone();
    match &mut short {
        Fact::Submitted(submitted) if submitted.payload.len() > LISTED_BYTES_MAX => {
            submitted.payload = crate::bytes::Bytes::default();
        }
        Fact::Closed(ClosedFact { close: LeaseEnd::Finished(outcome), .. })
            if outcome.body.len() > LISTED_BYTES_MAX =>
        {
            *outcome = outcome.without_body();
        }
        _ => {}
    }
    short
}

/// The tasks of this device that a query is about. Lists by status leave out those that are `outdated`.
pub(super) fn matching(
    store: &RecordStore,
    holder: &LeaseHolder,
    about: &QuerySubject,
    outdated: impl Fn(TaskId) -> bool,
) -> LocalAnswer {
    let mut known = LocalAnswer::default();
    let tasks: Vec<TaskId> = match about {
        QuerySubject::Task(task) => Vec::from([*task]),
        QuerySubject::Prefix(prefix) => {
            let Some((first, last)) = TaskId::with_prefix(prefix) else { return known };
            let resting = store.cold().range(first..=last).filter(|(_, cold)| !cold.is_tombstone).map(|(task, _)| task);
            store
                .entries()
                .range(first..=last)
                .map(|(task, _)| *task)
                .take(FOUND_MAX)
                .chain(resting.take(FOUND_MAX))
                .collect()
        }
        QuerySubject::OpenOf(task_type) => {
            let spec = |task: &TaskId| store.get(*task).map(|entry| entry.spec());
            let is_of = |task: &&TaskId| spec(task).is_some_and(|spec| spec.task_type == *task_type);
            let mut some: Vec<_> = store.open().iter().filter(is_of).take(TASKS_MAX + 1).copied().collect();
            known.more = some.len() > TASKS_MAX;
            some.truncate(TASKS_MAX);
            some
        }
        // Answered from the index of batches.
        QuerySubject::Batch(..) | QuerySubject::Batches(_) => Vec::new(),
        QuerySubject::List(limit, which) => {
            let limit = usize::from(*limit).min(TASKS_MAX);
            let is_wanted = |status_byte: StatusByte| *which == 0 || which & bit(status_byte.status()) != 0;
            let resting =
                store.cold().iter().rev().filter(|(_, cold)| !cold.is_tombstone && is_wanted(cold.status_byte));
            let is_current = |task| stands(store, holder, task).is_some_and(is_wanted) && !outdated(task);
            let here = |task: &&TaskId| *which == 0 || is_current(**task);

            // The id of a keyed task does not contain its time, so those in memory are examined first.
            let keyed = store.entries().range(..TaskId::FIRST_TIMED).map(|(task, _)| task).filter(here).take(TASKS_MAX);
            let accepted_ms = |task: TaskId| store.get(task).map_or(0, |entry| came(entry.record()));
            let timed = store.entries().keys().rev().filter(here).take(limit + 1);
            let mut newest: BTreeSet<_> = keyed.chain(timed).map(|task| (accepted_ms(*task), *task)).collect();
            newest.extend(resting.take(limit + 1).map(|(task, _)| (task.wall_ms(), task)));
            known.more = newest.len() > limit;
            newest.into_iter().rev().take(limit).map(|(_, task)| task).collect()
        }
    };

    let whole = matches!(about, QuerySubject::Task(_));
    for task in tasks {
        if let Some(entry) = store.get(task) {
            known.found.insert(task, if whole { entry.record().clone() } else { short(entry.record()) });
        } else if store.cold().has(task) {
            known.resting.insert(task);
        }
    }
    known
}
