//! Collects the state of a batch from all devices. Joins the parts of a large batch, and sets barriers aside.

use crate::handle::NodeApi;
use crate::jobs::large::parts::{LargeBatchManifest, PartSize};
use crate::operations::ClusterOperations;
use crate::operations::concurrently::each;
use futures_util::{StreamExt, stream};
use rc_node_base::clock;
use rc_node_model::api::{BatchHead, BatchView, DeviceNames, batch_wall_ms, began_again, eta_seconds};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::{DriverError, TaskReport};
use rc_node_model::task::request::head::BarrierMarks;
use rc_scheduler::{BatchFound, BatchId, DeviceId, Status, TaskId};
use std::collections::BTreeSet;

/// Parts that are asked about at the same time. Each answer waits behind the other work of a busy device.
const PARTS_AT_ONCE: usize = 12;

/// The tasks whose ids are needed.
#[derive(Clone, Copy)]
pub(crate) struct TaskFilter<'a> {
    pub(crate) which: &'a [Status],
    /// The index of the first one.
    pub(crate) from: u32,
    pub(crate) limit: usize,
}

impl<'a> TaskFilter<'a> {
    pub(crate) const fn first(limit: usize, which: &'a [Status]) -> Self {
        Self { which, from: 0, limit }
    }
}

/// The state of a batch.
pub(crate) struct BatchState {
    /// The user's tasks.
    pub(crate) found: BatchFound,
    pub(crate) view: BatchView,
    /// The tasks that the filter asks for, by index.
    pub(crate) wanted: Vec<(u32, TaskId)>,
    /// The barriers with one of its statuses.
    pub(crate) barriers: Vec<TaskId>,
    /// The task at its first place.
    pub(in crate::jobs) first: Option<TaskReport>,
    /// The manifest of a large batch, with the task that has it.
    pub(in crate::jobs) manifest: Option<(TaskId, LargeBatchManifest)>,
    pub(in crate::jobs) unsubmitted: Vec<UnsubmittedPart>,
}

/// A part of a large batch that was not submitted in full.
pub(in crate::jobs) struct UnsubmittedPart {
    /// The task that stores it.
    pub(in crate::jobs) system_task: TaskId,
    /// The number of the user's tasks that exist only there.
    pub(in crate::jobs) tasks: usize,
    /// Otherwise it was cancelled.
    pub(in crate::jobs) is_waiting: bool,
}

/// Whether a task is known, has not ended, and is not being cancelled.
pub(in crate::jobs) fn is_open(status: Option<Status>) -> bool {
    status.is_some_and(|status| !status.is_terminal() && status != Status::Cancelling)
}

async fn query<N: NodeApi>(
    cluster: &ClusterOperations<N>,
    batch: BatchId,
    which: &[Status],
) -> Result<(BatchFound, Vec<DeviceId>), ApiProblem> {
    cluster.node().batch(batch, which.to_vec()).await.map_err(|error| match error {
        DriverError::NotFound => ApiProblem::new(ErrorCode::NoBatch, format!("no device has a task of batch {batch}"))
            .hint("`rc-node jobs --all` lists the cluster's batches"),
        error => error.into(),
    })
}

fn id_at(found: &BatchFound, index: u32) -> Option<TaskId> {
    found.tasks.binary_search_by_key(&index, |(index, _)| *index).ok().map(|at| found.tasks[at].1)
}

/// The tasks of the parts so far.
struct JoinedParts<'a> {
    filter: TaskFilter<'a>,
    found: BatchFound,
    matching: usize,
    barriers: Vec<TaskId>,
    silent: BTreeSet<DeviceId>,
}

impl JoinedParts<'_> {
    /// Adds the first `tasks` tasks of a batch or part; the others are barriers.
    fn add(&mut self, mut part: BatchFound, tasks: u32) {
        let first = self.found.statuses.len() as u32;
        for (index, task) in part.tasks {
            let matches = part.statuses[index as usize].is_some_and(|status| self.filter.which.contains(&status));
            if index < tasks {
                self.matching += usize::from(matches && first + index >= self.filter.from);
                self.found.tasks.push((first + index, task));
            } else if matches {
                self.barriers.push(task);
            }
        }
        part.statuses.resize(tasks as usize, None);
        part.rounds.resize(tasks as usize, 0);
        self.found.statuses.extend(part.statuses);
        self.found.rounds.extend(part.rounds);
    }

    /// Adds the parts of a large batch, whose own tasks are `system_tasks`. Returns those that are not submitted in
    /// full.
    async fn add_parts<N: NodeApi>(
        &mut self,
        cluster: &ClusterOperations<N>,
        system_tasks: &BatchFound,
        manifest: &LargeBatchManifest,
    ) -> Vec<UnsubmittedPart> {
        let system_task = |number: u16| system_tasks.statuses.get(usize::from(number)).copied().flatten();
        let ask = |number, which: &[Status]| cluster.node().batch(manifest.batch.with_part(number), which.to_vec());
        // Parts are submitted in order.
        let count = manifest.parts.len() as u16;
        let begun = (1..=count).find(|number| is_open(system_task(*number))).unwrap_or(count);
        let mut counted = stream::iter(1..=begun).map(|number| ask(number, &[])).buffered(PARTS_AT_ONCE);
        let mut unsubmitted = Vec::new();

        for (number, &PartSize(tasks, _)) in (1..).zip(&manifest.parts) {
            let first = self.found.statuses.len();
            let batch = manifest.batch.with_part(number);
            let mut part = counted.next().await.and_then(Result::ok);
            let has_wanted = |(part, _): &(BatchFound, _)| {
                part.statuses.iter().flatten().any(|status| self.filter.which.contains(status))
            };

            if self.matching <= self.filter.limit
                && first as u32 + tasks > self.filter.from
                && part.as_ref().is_some_and(has_wanted)
            {
                part = ask(number, self.filter.which).await.ok();
            }

            let system_task = system_task(number);
            let none =
                || (BatchFound { batch, statuses: Vec::new(), rounds: Vec::new(), tasks: Vec::new() }, Vec::new());
            let (part, silent) = part.unwrap_or_else(none);
            self.silent.extend(silent);
            self.add(part, tasks);

            // The task of a part is purged before the tasks in it, so these have never been submitted.
            let stands_for = match system_task {
                _ if is_open(system_task) => Status::Pending,
                Some(_) if self.silent.is_empty() || !is_open(system_tasks.statuses[0]) => Status::Cancelled,
                _ => continue,
            };

            let missing = self.found.statuses[first..].iter_mut().filter(|status| status.is_none());
            let missing = missing.map(|status| *status = Some(stands_for)).count();
            if missing > 0 || is_open(system_task) {
                let is_waiting = is_open(system_task);
                let part = |system_task| UnsubmittedPart { system_task, tasks: missing, is_waiting };
                unsubmitted.extend(id_at(system_tasks, number.into()).map(part));
            }
        }
        unsubmitted
    }
}

impl BatchState {
    /// The first task of a batch.
    pub(in crate::jobs) async fn first_task<N: NodeApi>(
        cluster: &ClusterOperations<N>,
        batch: BatchId,
    ) -> Result<TaskReport, ApiProblem> {
        let first = id_at(&query(cluster, batch, &[]).await?.0, 0).ok_or(DriverError::NotFound)?;
        Ok(cluster.node().task(first).await?)
    }

    pub(crate) async fn of<N: NodeApi>(
        cluster: &ClusterOperations<N>,
        batch: BatchId,
        filter: TaskFilter<'_>,
    ) -> Result<Self, ApiProblem> {
        let is_large = batch.part().is_some();
        let (own, silent) = query(cluster, batch, if is_large { Status::ALL } else { filter.which }).await?;
        let first = match id_at(&own, 0) {
            Some(first) => cluster.node().task(first).await.ok(),
            None => None,
        };
        let spec = first.as_ref().and_then(|first| first.spec.as_ref());
        let manifest = first.as_ref().and_then(|first| Some((first.id, LargeBatchManifest::of(first)?)));
        let found = BatchFound { batch, statuses: Vec::new(), rounds: Vec::new(), tasks: Vec::new() };
        let mut joined =
            JoinedParts { filter, found, matching: 0, barriers: Vec::new(), silent: silent.into_iter().collect() };
        let mut unsubmitted = Vec::new();

        match &manifest {
            Some((_, manifest)) => unsubmitted = joined.add_parts(cluster, &own, manifest).await,
            None if is_large && !joined.silent.is_empty() => {
                return Err(DriverError::Unknown(Vec::from_iter(joined.silent)).into());
            }
            None => {
                let barriers = spec.and_then(|spec| BarrierMarks::of(spec).barriers).unwrap_or(0);
                let tasks = (own.statuses.len() as u32).saturating_sub(barriers);
                joined.add(own, tasks);
            }
        }

        let JoinedParts { mut found, matching, barriers, silent, .. } = joined;
        // A few retried tasks do not set the pace while others have yet to run for the first time.
        if found.statuses.iter().zip(&found.rounds).any(|(status, round)| *round == 0 && is_open(*status)) {
            found.rounds.clear();
        }

        let now_ms = clock::now().wall_ms;
        // The device that accepted the batch may not have known the time.
        let by_id = Some(batch_wall_ms(batch)).filter(|by_id| clock::are_comparable(*by_id, now_ms)).unwrap_or(0);
        let submitted = first.as_ref().map_or(by_id, |first| first.submitted_wall_ms);
        let names = cluster.names().await;
        let silent_names = silent.iter().map(|device| names.name(*device)).collect();
        let mut view =
            BatchView::new(&found, silent_names, &spec.map(BatchHead::of).unwrap_or_default(), submitted, now_ms);
        if let Some(task) = began_again(&found) {
            let since = round_began(cluster, task).await;
            view.eta_seconds = since.and_then(|since| eta_seconds(&found, silent.is_empty(), since, now_ms));
        }

        view.more = matching > filter.limit;
        let matches = |index: u32| found.statuses[index as usize].is_some_and(|status| filter.which.contains(&status));
        let wanted = found.tasks.iter().copied().filter(|(index, _)| *index >= filter.from && matches(*index));
        let wanted = wanted.take(filter.limit).collect();
        Ok(Self { found, view, wanted, barriers, first, manifest, unsubmitted })
    }

    /// The wanted tasks with their barriers, each after those that it waits for. A task counts as 1, a barrier as 0.
    pub(in crate::jobs) async fn in_order<N: NodeApi>(&self, cluster: &ClusterOperations<N>) -> Vec<(TaskId, usize)> {
        let before = |barrier: TaskId| async move {
            let report = cluster.node().task(barrier).await.ok()?;
            let spec = report.spec?;
            Some((
                (BarrierMarks::of(&spec).barrier?, false, spec.batch.map(|place| (place.batch, place.index))),
                barrier,
            ))
        };

        let mut all: Vec<_> = each(self.barriers.iter().copied(), before).await.into_iter().flatten().collect();
        if let Some((last, _)) = self.wanted.last()
            && self.view.more
        {
            all.retain(|((before, ..), _)| before <= last);
        }

        all.extend(self.wanted.iter().map(|(index, task)| ((*index, true, None), *task)));
        all.sort_unstable();
        all.into_iter().map(|((_, is_users, _), task)| (task, usize::from(is_users))).collect()
    }
}

/// When a task's latest retry started, by the clock of the device that ran it first; `None` before that.
async fn round_began<N: NodeApi>(cluster: &ClusterOperations<N>, task: TaskId) -> Option<u64> {
    let facts = cluster.node().history(task).await.ok()?;
    let again = facts.iter().rposition(|row| row.fact == "reopened")?;
    let epoch = facts[again..].iter().find(|row| row.fact == "leased")?.epoch?;
    let report = cluster.node().task(task).await.ok()?;
    report.attempts.iter().find(|attempt| attempt.epoch == epoch)?.started_wall_ms
}
