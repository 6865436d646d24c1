//! Ends the job of a `map` whose process was killed. That process holds the lock of a file, and removes it at its end.

use super::MapJob;
use crate::handle::NodeHandle;
use crate::jobs::JobOperations;
use crate::jobs::batch::state::BatchState;
use crate::operations::ClusterOperations;
use rc_node_model::map_job::{JOBS_DIR, LOCK_EXTENSION, MapProgress};
use rc_scheduler::BatchId;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

fn map_jobs_dir(cluster: &ClusterOperations<NodeHandle>) -> PathBuf {
    cluster.node().log_dir().with_file_name(JOBS_DIR)
}

/// Waits for the processes that an earlier run of the node has known.
pub(crate) async fn watch_map_processes(cluster: ClusterOperations<NodeHandle>) {
    let files = fs::read_dir(map_jobs_dir(&cluster)).into_iter().flatten().flatten().map(|file| file.path());
    let locks = files.filter(|path| path.extension().is_some_and(|extension| extension == LOCK_EXTENSION));
    let jobs: Vec<BatchId> = locks.filter_map(|path| path.file_stem()?.to_str()?.parse().ok()).collect();
    futures_util::future::join_all(jobs.into_iter().map(|job| watch_map_process(cluster.clone(), job))).await;
}

/// Stores the counts that the process has left in its file, which are newer than its last report.
async fn report_last_counts(cluster: &ClusterOperations<NodeHandle>, job: BatchId, path: &Path) -> Option<usize> {
    // The rest of a longer, earlier text may follow.
    let left: MapProgress = serde_json::Deserializer::from_slice(&fs::read(path).ok()?).into_iter().next()?.ok()?;
    let reported = MapJob::with_batch(cluster, job).await.ok()?.filter(|job| !job.progress.is_last)?.progress;
    let last = MapProgress { number: reported.number + 1, is_last: true, eta_seconds: None, ..left };
    JobOperations::new(cluster).report_map_job(&job.to_string(), last).await.ok()
}

pub(super) async fn watch_map_process(cluster: ClusterOperations<NodeHandle>, job: BatchId) {
    let path = map_jobs_dir(&cluster).join(format!("{job}.{LOCK_EXTENSION}"));
    let Ok(file) = File::options().write(true).open(&path) else { return };
    let (tell, unlocked) = tokio::sync::oneshot::channel();
    // The runtime would wait for one of its own threads when it stops.
    let waiting = std::thread::Builder::new().spawn(move || tell.send(file.lock().is_ok()));

    if waiting.is_ok() && unlocked.await == Ok(true) && path.exists() {
        report_last_counts(&cluster, job, &path).await;
        let head = BatchState::first_task(&cluster, job).await;
        if let Ok(head) = &head {
            // It may be cancelled already.
            drop(cluster.node().cancel(head.id).await);
        }
        drop(fs::remove_file(path));
    }
}
