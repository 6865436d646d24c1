//! Finds the task or the batch that a text means: an id, `last`, an idempotency key, a name, or the first characters of
//! an id. A request that only reads gets the best of several matches; one that changes something never guesses.

use super::ClusterOperations;
use super::task_list::open_statuses;
use crate::aliases::{AliasMatch, AliasQuery, keep_best};
use crate::handle::NodeApi;
use rc_node_model::catalog::only_stores;
use rc_node_model::map_job::MapHead;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::TaskReport;
use rc_scheduler::{BatchId, FOUND_MAX, ID_CHARS, TaskId};

const LAST: &str = "last";
/// Number of the newest tasks that are searched for the last task of a user.
const NEWEST_SEARCHED: u32 = 100;
/// Most tasks that a list of the cluster has.
const LISTED_MAX: u32 = 1_000;
/// Number of the newest batches that are searched for an id prefix.
const BATCHES_SEARCHED: u32 = 1_000;

/// The kind of thing whose key or name is searched for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NameOf {
    Task,
    Batch,
}

/// The matches of a text.
struct NameMatches<Id> {
    /// The matches by key or name, the best first.
    by_name: Vec<Id>,
    by_id_prefix: Vec<Id>,
}

impl<Id: Copy + PartialEq + ToString> NameMatches<Id> {
    /// Keeps only the best match by key or name. Without such a match, keeps the matches by id prefix.
    fn best(mut self) -> Self {
        if !self.by_name.is_empty() {
            self.by_name.truncate(1);
            self.by_id_prefix.clear();
        }
        self
    }

    /// Returns the only match, if any, and fails if there are several. `plural` is the noun for them in the error.
    fn only(self, text: &str, plural: &str) -> Result<Option<Id>, ApiProblem> {
        let others = self.by_id_prefix.iter().filter(|id| !self.by_name.contains(id));
        let all: Vec<_> = self.by_name.iter().chain(others).copied().collect();

        let (detail, hint) = match all.len() {
            0 | 1 => return Ok(all.first().copied()),
            count if self.by_name.is_empty() => {
                (format!("at least {count} ids start with {text:?}"), "give more characters of the id")
            }
            count => (format!("at least {count} {plural} match {text:?}"), "give the id of the one that you mean"),
        };

        let matches = all.iter().take(FOUND_MAX).map(ToString::to_string).collect();
        Err(ApiProblem { matches, ..ApiProblem::new(ErrorCode::Ambiguous, detail).hint(hint) })
    }
}

/// A batch that has the key or name that is searched for. `retry --fresh` runs a job again as a new batch, so one job can
/// have several runs.
struct BatchRun {
    batch: BatchId,
    /// The batch of the job's first run, if this batch is a later run.
    first_run: Option<BatchId>,
}

fn matching<'a>(query: &'a AliasQuery, reports: &'a [TaskReport]) -> impl Iterator<Item = AliasMatch> + 'a {
    reports.iter().filter_map(|report| query.matches(report.id, report.spec.as_ref()?, report.submitted_wall_ms))
}

fn best_tasks(mut matches: Vec<AliasMatch>) -> Vec<TaskId> {
    keep_best(&mut matches);
    matches.iter().map(|found| found.task).collect()
}

fn no_task(text: &str) -> ApiProblem {
    ApiProblem::new(ErrorCode::NotFound, format!("no task id starts with {text:?}, and no task has this name or key"))
        .hint("`rc-node ps` lists the cluster's tasks, and `rc-node jobs --all` its batches and flows")
}

fn no_batch(text: &str) -> ApiProblem {
    ApiProblem::new(ErrorCode::NoBatch, format!("no batch id starts with {text:?}, and no batch has this name or key"))
        .hint("`rc-node jobs --all` lists the cluster's batches")
}

impl<N: NodeApi> ClusterOperations<N> {
    /// Finds a task to read. `last` is the newest one accepted on this device, else in the cluster.
    pub async fn resolve(&self, text: &str) -> Result<TaskId, ApiProblem> {
        if let Ok(id) = text.parse() {
            return Ok(id);
        }
        if !text.eq_ignore_ascii_case(LAST) {
            return self.task_matches(text).await?.best().only(text, "tasks")?.ok_or_else(|| no_task(text));
        }

        if let Some(id) = self.last_accepted_here().await? {
            return Ok(id);
        }
        let (newest, _) = self.node().list(NEWEST_SEARCHED, Vec::new()).await?;
        newest.iter().find(|report| !only_stores(report)).map(|report| report.id).ok_or_else(|| {
            ApiProblem::new(ErrorCode::NotFound, "no task was submitted yet")
                .hint("to submit one: `rc-node submit echo -p message=hi`")
        })
    }

    /// Finds a task to change: the only match. `last` is only a task that this device accepted.
    pub async fn resolve_own(&self, text: &str) -> Result<TaskId, ApiProblem> {
        if let Ok(id) = text.parse() {
            return Ok(id);
        }
        if !text.eq_ignore_ascii_case(LAST) {
            return self.task_matches(text).await?.only(text, "tasks")?.ok_or_else(|| no_task(text));
        }

        self.last_accepted_here().await?.ok_or_else(|| {
            ApiProblem::new(ErrorCode::NotFound, "no task was submitted on this device")
                .hint("`rc-node ps` lists the cluster's tasks")
        })
    }

    /// Like [`Self::resolve_own`], but ignores ended tasks if several tasks have the same name.
    pub async fn resolve_open(&self, text: &str) -> Result<TaskId, ApiProblem> {
        let ambiguity = match self.resolve_own(text).await {
            Err(problem) if ErrorCode::from_word(&problem.code) == Some(ErrorCode::Ambiguous) => problem,
            resolved => return resolved,
        };

        let query = AliasQuery { text: text.to_owned(), of_batch: false };
        let open = self.open_tasks().await?;
        let by_name = best_tasks(matching(&query, &open).collect());
        // A list that has reached its limit may lack another match.
        if open.len() >= LISTED_MAX as usize {
            return Err(ambiguity);
        }

        let matches = NameMatches { by_name, by_id_prefix: self.tasks_by_id_prefix(text).await? };
        matches.only(text, "tasks that have not ended")?.ok_or(ambiguity)
    }

    /// Finds a batch to read. `last` is the newest one submitted on this device, else in the cluster.
    pub(crate) async fn resolve_batch(&self, text: &str) -> Result<BatchId, ApiProblem> {
        if let Ok(id) = text.to_ascii_lowercase().parse() {
            return Ok(BatchId::whole(id));
        }

        let found = if !text.eq_ignore_ascii_case(LAST) {
            self.batch_matches(text).await?.best().only(text, "batches")?
        } else if let Some(batch) = self.node().status().await?.last_batch {
            Some(batch)
        } else {
            self.newest_batches().await?.first().copied()
        };
        found.ok_or_else(|| no_batch(text))
    }

    /// Finds a batch to change: the only match. `last` is only a batch that this device accepted.
    pub(crate) async fn resolve_own_batch(&self, text: &str) -> Result<BatchId, ApiProblem> {
        if let Ok(id) = text.to_ascii_lowercase().parse() {
            return Ok(BatchId::whole(id));
        }
        if !text.eq_ignore_ascii_case(LAST) {
            return self.batch_matches(text).await?.only(text, "batches")?.ok_or_else(|| no_batch(text));
        }

        self.node().status().await?.last_batch.ok_or_else(|| {
            ApiProblem::new(ErrorCode::NoBatch, "this device has accepted no batch")
                .hint("`rc-node jobs --all` lists the cluster's batches")
        })
    }

    /// The cluster's batches, newest first, without the parts of large ones.
    pub(crate) async fn newest_batches(&self) -> Result<Vec<BatchId>, ApiProblem> {
        let (batches, _) = self.node().batches(BATCHES_SEARCHED).await?;
        Ok(batches.into_iter().map(|(batch, _)| batch).filter(|batch| batch.whole() == *batch).collect())
    }

    async fn task_matches(&self, text: &str) -> Result<NameMatches<TaskId>, ApiProblem> {
        Ok(NameMatches {
            by_name: self.tasks_by_name(text, NameOf::Task).await?,
            by_id_prefix: self.tasks_by_id_prefix(text).await?,
        })
    }

    async fn batch_matches(&self, text: &str) -> Result<NameMatches<BatchId>, ApiProblem> {
        let mut runs = Vec::new();
        for head in self.tasks_by_name(text, NameOf::Batch).await? {
            let head = self.node().task(head).await?;
            if let Some(position) = head.spec.as_ref().and_then(|spec| spec.batch) {
                runs.push(BatchRun { batch: position.batch.whole(), first_run: MapHead::first_run_of(&head) });
            }
        }

        // All runs of a job count as one match, with the id of the first run. If that run is not among the matches, for
        // example because it was purged, each later run counts by itself.
        let mut by_name = Vec::new();
        for run in &runs {
            let job = run.first_run.filter(|job| runs.iter().any(|other| other.batch == *job)).unwrap_or(run.batch);
            if !by_name.contains(&job) {
                by_name.push(job);
            }
        }

        let prefix = text.to_ascii_lowercase();
        let mut by_id_prefix = self.newest_batches().await?;
        by_id_prefix.retain(|batch| !prefix.is_empty() && batch.to_string().starts_with(&prefix));
        Ok(NameMatches { by_name, by_id_prefix })
    }

    pub(crate) async fn open_tasks(&self) -> Result<Vec<TaskReport>, ApiProblem> {
        let (reports, _) = self.node().list(LISTED_MAX, open_statuses()).await?;
        Ok(reports)
    }

    /// The tasks with this key or name, or the first tasks of such batches; the best first.
    async fn tasks_by_name(&self, text: &str, kind: NameOf) -> Result<Vec<TaskId>, ApiProblem> {
        let query = AliasQuery { text: text.to_owned(), of_batch: kind == NameOf::Batch };
        let (mut matches, is_complete) = match self.node().driver_handle() {
            Some(handle) => handle.aliases().search(&query).await,
            None => (Vec::new(), false),
        };

        if !is_complete {
            // The stream to a device may have broken, and a missing match would make another one look unique.
            let (newest, _) = self.node().list(LISTED_MAX, Vec::new()).await?;
            matches.extend(matching(&query, &newest));
            matches.extend(matching(&query, &self.open_tasks().await?));
        }
        Ok(best_tasks(matches))
    }

    /// The last task that this device has accepted. The node's search by id prefix takes the word `last` as a query for it.
    async fn last_accepted_here(&self) -> Result<Option<TaskId>, ApiProblem> {
        Ok(self.tasks_by_id_prefix(LAST).await?.pop())
    }

    /// Finds tasks by the first characters of their ids. Leaves out system tasks, which only store something.
    async fn tasks_by_id_prefix(&self, text: &str) -> Result<Vec<TaskId>, ApiProblem> {
        if !(1..ID_CHARS).contains(&text.len()) || !text.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Ok(Vec::new());
        }

        let all = self.node().find(text.to_ascii_lowercase()).await?;
        let mut found = Vec::new();
        for task in &all {
            let is_system_task = match self.node().task(*task).await {
                Ok(report) => only_stores(&report),
                // A task that cannot be read now may be the one that is meant.
                Err(_) => false,
            };
            if !is_system_task {
                found.push(*task);
            }
        }

        let may_have_missed = all.len() >= FOUND_MAX;
        let looks_unambiguous = found.len() < 2;
        if may_have_missed && looks_unambiguous {
            // The search has stopped at its limit, so further tasks may match. The caller reports a text as ambiguous only
            // if it gets several tasks, so the system tasks stay in the list.
            return Ok(all);
        }
        Ok(found)
    }
}
