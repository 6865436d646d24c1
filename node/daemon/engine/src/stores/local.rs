//! Carries out a request on the store of this device.

use super::{BLOBS_PER_REQUEST, LocalRecords, StoreAnswer, StoreExchange, StoreRequest, TASKS_PER_REQUEST, TaskFiles};
use rc_node_checkpoint::SnapshotOwner;
use rc_node_model::api::{HoldingView, StoreView};
use rc_node_model::reports::DriverError;
use rc_node_model::routes::HOLDINGS_LISTED_MAX;
use rc_node_model::task::removal::removal_fact;
use rc_node_store::blobs::{BlobHolding, BlobUse};
use rc_scheduler::TaskId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// Pause between two looks at a disk that is busy.
const DISK_PAUSE: Duration = Duration::from_millis(10);
/// Most such pauses.
const DISK_PAUSES_MAX: usize = 3000;

impl StoreExchange {
    /// The answer, or an error in words.
    pub(super) async fn answer(&self, request: StoreRequest) -> Result<StoreAnswer, String> {
        let mut answer = StoreAnswer::default();
        match request {
            StoreRequest::List { limit } => answer.store = self.list(limit.min(HOLDINGS_LISTED_MAX)).await,
            StoreRequest::Prune => {
                let kept = self.kept.clone();
                let dirs = spawn_blocking(move || kept.remove_all()).await.unwrap_or(0);
                let freed = Some(self.blobs.prune().await.bytes + dirs);
                answer.store = StoreView { freed, ..self.summary() };
            }
            StoreRequest::Check { tasks } if tasks.len() <= TASKS_PER_REQUEST => {
                let files = self.files(&tasks).await.map_err(|error| error.to_string())?;
                answer.files = files.into_iter().map(|files| (files.task, files.blobs.into_keys().collect())).collect();
                answer.files.extend(tasks.iter().filter(|task| self.kept.has(**task)).map(|task| (*task, Vec::new())));
                answer.needs = async { self.records()?.needs(tasks).await }.await.map_err(|error| error.to_string())?;
            }
            StoreRequest::Remove { tasks } if tasks.len() <= TASKS_PER_REQUEST => {
                let kept = self.kept.clone();
                let meant = tasks.clone();
                spawn_blocking(move || kept.remove(&meant)).await.map_err(|error| error.to_string())?;
                if !self.remove(tasks).await.map_err(|error| error.to_string())? {
                    return Err("its disk has not stored the removal; repeat the command when it has room".to_owned());
                }
            }
            StoreRequest::Drop { blobs } if blobs.len() <= BLOBS_PER_REQUEST => {
                answer.staying_bytes = self.blobs.drop_cached(blobs).await;
            }
            _ => return Err("the request is too long".to_owned()),
        }

        Ok(StoreAnswer { removed_bytes: self.blobs.removed_bytes() + self.kept.removed_bytes(), ..answer })
    }

    fn records(&self) -> Result<&dyn LocalRecords, DriverError> {
        self.records.get().map(|records| &**records).ok_or(DriverError::Busy)
    }

    /// The tasks that have a record here and files anywhere.
    async fn files(&self, tasks: &[TaskId]) -> Result<Vec<TaskFiles>, DriverError> {
        for _ in 0..DISK_PAUSES_MAX {
            match self.records()?.files(tasks.to_vec()).await {
                Err(DriverError::Busy) => sleep(DISK_PAUSE).await,
                read => {
                    return Ok(read?
                        .into_iter()
                        .filter(|files| files.has_work_dir || !files.blobs.is_empty())
                        .collect());
                }
            }
        }
        Err(DriverError::Busy)
    }

    /// Removes the files of those tasks that have ended. Returns whether their records on disk say so.
    async fn remove(&self, tasks: Vec<TaskId>) -> Result<bool, DriverError> {
        let records = self.records()?;
        let files = self.files(&tasks).await?;
        let facts = files.iter().filter_map(|files| Some((files.task, removal_fact(files.ended_round?))));
        records.annotate(facts.collect()).await?;

        let mut is_saved = Some(false);
        for _ in 0..DISK_PAUSES_MAX {
            is_saved = records.are_saved(tasks.clone()).await?;
            if is_saved != Some(false) {
                break;
            }
            sleep(DISK_PAUSE).await;
        }

        // Also if the disk is full: deleting the files makes room for the facts.
        let ended = files.iter().filter(|files| files.ended_round.is_some());
        ended.clone().flat_map(|files| &files.inline).for_each(|hash| _ = self.blobs.release(hash));
        self.blobs.remove_now(ended.map(|files| files.task).collect()).await;
        Ok(is_saved == Some(true) || records.are_saved(tasks).await? == Some(true))
    }

    /// The use of this device's store.
    pub(crate) fn summary(&self) -> StoreView {
        let usage = self.blobs.stats().usage;
        let by_use = self.blobs.bytes_by_use();
        let sum = |counts: fn(BlobUse) -> bool| -> u64 {
            by_use.iter().filter(|(used_as, _)| counts(**used_as)).map(|(_, bytes)| bytes).sum()
        };
        StoreView {
            used: usage.used,
            prunable: sum(BlobUse::gives_way),
            results: sum(|used_as| matches!(used_as, BlobUse::Result | BlobUse::AwaitedResult)),
            max_bytes: usage.bytes_max,
            disk_free_bytes: self.blobs.disk_free_bytes(),
            ..StoreView::default()
        }
    }

    async fn list(&self, limit: usize) -> StoreView {
        if limit == 0 {
            return self.summary();
        }

        let mut holdings = self.blobs.holdings();
        holdings.sort_unstable_by_key(|holding| (Reverse(holding.total_bytes), holding.blob.hash));
        let more = Some(holdings.len().saturating_sub(limit));
        holdings.truncate(limit);

        let tasks: BTreeSet<_> = holdings.iter().filter_map(|holding| holding.tasks.first().copied()).collect();
        let mut by_task = BTreeMap::new();
        for tasks in Vec::from_iter(tasks).chunks(TASKS_PER_REQUEST) {
            // Without the records, only the names of files and batches are missing.
            by_task.extend(self.files(tasks).await.into_iter().flatten().map(|files| (files.task, files)));
        }

        let view = |holding: &BlobHolding| {
            let saved = holding.tasks.first().copied().and_then(SnapshotOwner::of);
            let task = match &saved {
                Some(SnapshotOwner::Task(task)) => Some(task),
                Some(_) => None,
                None => holding.tasks.first(),
            };

            let files = task.and_then(|task| by_task.get(task));
            HoldingView {
                blob: holding.blob.hash.to_string(),
                bytes: holding.total_bytes,
                reason: saved.map_or(holding.used_as.word(), SnapshotOwner::word).to_owned(),
                reason_text: saved.map_or(holding.used_as.words(), SnapshotOwner::word).to_owned(),
                tasks: holding.task_count,
                task_id: task.map(ToString::to_string),
                batch_id: files.and_then(|files| files.batch).map(|batch| batch.to_string()),
                path: files.and_then(|files| files.blobs.get(&holding.blob.hash)?.clone()),
            }
        };
        StoreView { blobs: holdings.iter().map(view).collect(), more, ..self.summary() }
    }
}
