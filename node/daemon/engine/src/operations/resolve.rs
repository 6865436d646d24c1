//! Finds the task or the batch that a text means: an id, `last`, an idempotency key, a name, or the first characters of
//! an id. A request that only reads gets the best of several matches; one that changes something never guesses.

use super::ClusterOperations;
use super::task_list::open_statuses;
use crate::aliases::{AliasMatch, AliasQuery, keep_best};
use crate::batches::first_run_of;
use crate::node::api::NodeApi;
use rc_node_model::catalog::only_stores;
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::TaskReport;
use rc_scheduler::{BatchId, FOUND_MAX, ID_CHARS, TaskId};

const LAST: &str = "last";
/// Number of tasks, from the newest, among which the last one of a user is searched.
const NEWEST_SOUGHT: u32 = 100;
/// Most tasks that a list of the cluster has.
const LISTED_MAX: u32 = 1_000;
/// Number of batches, from the newest, that are searched for the beginning of an id.
const BATCHES_SOUGHT: u32 = 1_000;

/// The matches of a text.
struct NameMatches<Id> {
    /// By key or name, the best first.
    named: Vec<Id>,
    /// By the first characters of the id.
    begun: Vec<Id>,
}

impl<Id: Copy + PartialEq + ToString> NameMatches<Id> {
    /// The best match by key or name; otherwise the only id.
    fn best(mut self) -> Self {
        if !self.named.is_empty() {
            self.named.truncate(1);
            self.begun.clear();
        }
        self
    }

    /// The match, if there is no other. `plural` says what they are.
    fn only(self, text: &str, plural: &str) -> Result<Option<Id>, ApiProblem> {
        let others = self.begun.iter().filter(|id| !self.named.contains(id));
        let all: Vec<_> = self.named.iter().chain(others).copied().collect();
        let (detail, hint) = match all.len() {
            0 | 1 => return Ok(all.first().copied()),
            count if self.named.is_empty() => {
                (format!("at least {count} ids start with {text:?}"), "give more characters of the id")
            }
            count => (format!("at least {count} {plural} match {text:?}"), "give the id of the one that you mean"),
        };
        let matches = all.iter().take(FOUND_MAX).map(ToString::to_string).collect();
        Err(ApiProblem { matches, ..ApiProblem::new(ErrorCode::Ambiguous, detail).hint(hint) })
    }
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
    #[doc(hidden)]
    pub async fn resolve(&self, text: &str) -> Result<TaskId, ApiProblem> {
        if let Ok(id) = text.parse() {
            return Ok(id);
        }
        if !text.eq_ignore_ascii_case(LAST) {
            return self.tasks(text).await?.best().only(text, "tasks")?.ok_or_else(|| no_task(text));
        }
        if let Some(id) = self.found(LAST).await?.pop() {
            return Ok(id);
        }
        let (newest, _) = self.node().list(NEWEST_SOUGHT, Vec::new()).await?;
        newest.iter().find(|report| !only_stores(report)).map(|report| report.id).ok_or_else(|| {
            ApiProblem::new(ErrorCode::NotFound, "no task was submitted yet")
                .hint("to submit one: `rc-node submit echo -p message=hi`")
        })
    }

    /// Finds a task to change: the only match. `last` is only a task that this device accepted.
    #[doc(hidden)]
    pub async fn resolve_own(&self, text: &str) -> Result<TaskId, ApiProblem> {
        if let Ok(id) = text.parse() {
            return Ok(id);
        }
        if !text.eq_ignore_ascii_case(LAST) {
            return self.tasks(text).await?.only(text, "tasks")?.ok_or_else(|| no_task(text));
        }
        self.found(LAST).await?.pop().ok_or_else(|| {
            ApiProblem::new(ErrorCode::NotFound, "no task was submitted on this device")
                .hint("`rc-node ps` lists the cluster's tasks")
        })
    }

    /// Like [`Self::resolve_own`], but of several tasks with one name, those that have ended do not count.
    #[doc(hidden)]
    pub async fn resolve_open(&self, text: &str) -> Result<TaskId, ApiProblem> {
        let several = match self.resolve_own(text).await {
            Err(problem) if ErrorCode::from_word(&problem.code) == Some(ErrorCode::Ambiguous) => problem,
            resolved => return resolved,
        };
        let query = AliasQuery { text: text.to_owned(), of_batch: false };
        let open = self.open_tasks().await?;
        let named = best_tasks(matching(&query, &open).collect());
        // A full list may lack another one.
        if open.len() >= LISTED_MAX as usize {
            return Err(several);
        }
        NameMatches { named, begun: self.found(text).await? }.only(text, "tasks that have not ended")?.ok_or(several)
    }

    /// Finds a batch to read. `last` is the newest one submitted on this device, else in the cluster.
    pub(crate) async fn resolve_batch(&self, text: &str) -> Result<BatchId, ApiProblem> {
        if let Ok(id) = text.to_ascii_lowercase().parse() {
            return Ok(BatchId::whole(id));
        }
        let found = if !text.eq_ignore_ascii_case(LAST) {
            self.batches(text).await?.best().only(text, "batches")?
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
            return self.batches(text).await?.only(text, "batches")?.ok_or_else(|| no_batch(text));
        }
        self.node().status().await?.last_batch.ok_or_else(|| {
            ApiProblem::new(ErrorCode::NoBatch, "this device has accepted no batch")
                .hint("`rc-node jobs --all` lists the cluster's batches")
        })
    }

    /// The cluster's batches, newest first, without the parts of large ones.
    pub(crate) async fn newest_batches(&self) -> Result<Vec<BatchId>, ApiProblem> {
        let (batches, _) = self.node().batches(BATCHES_SOUGHT).await?;
        Ok(batches.into_iter().map(|(batch, _)| batch).filter(|batch| batch.whole() == *batch).collect())
    }

    async fn tasks(&self, text: &str) -> Result<NameMatches<TaskId>, ApiProblem> {
        Ok(NameMatches { named: self.named(text, false).await?, begun: self.found(text).await? })
    }

    async fn batches(&self, text: &str) -> Result<NameMatches<BatchId>, ApiProblem> {
        let mut runs = Vec::new();
        for first in self.named(text, true).await? {
            let first = self.node().task(first).await?;
            let batch = first.spec.as_ref().and_then(|spec| spec.batch).map(|place| place.batch.whole());
            runs.extend(batch.map(|batch| (batch, first_run_of(&first))));
        }

        // A run of `retry --fresh` stands for its job, as long as the cluster knows that.
        let mut named = Vec::new();
        for (batch, first_run) in &runs {
            let job = first_run.filter(|job| runs.iter().any(|(known, _)| known == job)).unwrap_or(*batch);
            if !named.contains(&job) {
                named.push(job);
            }
        }

        let lower = text.to_ascii_lowercase();
        let all = self.newest_batches().await?;
        let begins = |batch: &BatchId| !lower.is_empty() && batch.to_string().starts_with(&lower);
        Ok(NameMatches { named, begun: all.into_iter().filter(begins).collect() })
    }

    pub(crate) async fn open_tasks(&self) -> Result<Vec<TaskReport>, ApiProblem> {
        Ok(self.node().list(LISTED_MAX, open_statuses()).await?.0)
    }

    /// The tasks with this key or name, or the first tasks of such batches; the best first.
    async fn named(&self, text: &str, of_batch: bool) -> Result<Vec<TaskId>, ApiProblem> {
        let query = AliasQuery { text: text.to_owned(), of_batch };
        let (mut matches, is_complete) = match self.node().driver_handle() {
            Some(handle) => handle.aliases().search(&query).await,
            None => (Vec::new(), false),
        };
        if !is_complete {
            // Devices with an older version can only list their tasks.
            matches.extend(matching(&query, &self.node().list(LISTED_MAX, Vec::new()).await?.0));
            matches.extend(matching(&query, &self.open_tasks().await?));
        }
        Ok(best_tasks(matches))
    }

    /// Finds tasks by the first characters of their ids, or `last`, without those that only store something.
    async fn found(&self, text: &str) -> Result<Vec<TaskId>, ApiProblem> {
        if !(1..ID_CHARS).contains(&text.len()) || !text.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Ok(Vec::new());
        }
        let all = self.node().find(text.to_ascii_lowercase()).await?;
        let mut found = Vec::new();
        for task in &all {
            // A task that cannot be read now may be the one that is meant.
            if !self.node().task(*task).await.is_ok_and(|report| only_stores(&report)) {
                found.push(*task);
            }
        }
        // There may be more tasks than a search returns, so the only one here may not be the one that is meant.
        Ok(if all.len() >= FOUND_MAX && found.len() < 2 { all } else { found })
    }
}
