//! Long work on software. All who ask for the same work share one job, which goes on when they stop waiting,
//! unless it [watches for that](JobProgress::abandoned).

use super::wire::{CallOutcome, SoftwareFailure};
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_model::api::SoftwareActivityView;
use rc_node_software::SoftwareProgress;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Time for a caller that has lost its connection to ask again.
const RETURN_TIME: Duration = Duration::from_secs(2);

/// The running jobs, by key.
#[derive(Default)]
pub(super) struct SoftwareJobs {
    running: Arc<Mutex<BTreeMap<String, JobProgress>>>,
    stopped: CancellationToken,
}

/// The state of a job for people, and for the callers that wait for it.
#[derive(Clone, Default)]
pub(super) struct JobProgress {
    view: Arc<Mutex<SoftwareActivityView>>,
    outcome: watch::Sender<Option<CallOutcome>>,
}

/// The outcome of a job, once it has ended.
#[derive(Clone)]
pub(super) struct JobEnd(watch::Receiver<Option<CallOutcome>>);

impl SoftwareJobs {
    /// Starts a job, unless one with this key is running.
    pub(super) fn start<F>(&self, key: String, work: impl FnOnce(JobProgress) -> F) -> JobEnd
    where
        F: Future<Output = CallOutcome> + Send + 'static,
    {
        let mut running = locked(&self.running);
        if let Some(progress) = running.get(&key) {
            return JobEnd(progress.outcome.subscribe());
        }

        let progress = JobProgress::default();
        let tell = progress.outcome.clone();
        let end = tell.subscribe();
        running.insert(key.clone(), progress.clone());
        let work = work(progress);
        let running = Arc::clone(&self.running);
        let stopped = self.stopped.clone();
        boxed::spawn(async move {
            let outcome = stopped.run_until_cancelled(work).await;
            locked(&running).remove(&key);
            tell.send_replace(outcome);
        });
        JobEnd(end)
    }

    pub(super) fn keys(&self) -> Vec<String> {
        locked(&self.running).keys().cloned().collect()
    }

    /// The jobs that have reported a step.
    pub(super) fn activities(&self) -> Vec<SoftwareActivityView> {
        let running = locked(&self.running);
        running.values().map(JobProgress::view).filter(|view| !view.text.is_empty()).collect()
    }

    /// Ends all jobs when the result is dropped.
    pub(super) fn stop_on_drop(&self) -> DropGuard {
        self.stopped.clone().drop_guard()
    }
}

impl JobEnd {
    pub(super) async fn wait(mut self) -> CallOutcome {
        let ended = self.0.wait_for(Option::is_some).await.ok().and_then(|outcome| outcome.clone());
        ended.unwrap_or_else(|| Err(SoftwareFailure::stopping()))
    }
}

impl JobProgress {
    /// Completes when nobody waits for the job any more.
    pub(super) async fn abandoned(&self) {
        loop {
            self.outcome.closed().await;
            tokio::time::sleep(RETURN_TIME).await;
            if self.outcome.is_closed() {
                return;
            }
        }
    }

    /// Names the software that the job is about.
    pub(super) fn name(&self, with: Vec<String>, id: Option<&str>) {
        let mut view = locked(&self.view);
        view.with = with;
        view.id = id.map(str::to_owned);
    }

    pub(super) fn step(&self, text: String, bytes_done: u64, bytes_total: u64) {
        let mut view = locked(&self.view);
        view.text = text;
        view.bytes_done = bytes_done;
        view.bytes_total = bytes_total;
    }

    pub(super) fn report(&self, progress: SoftwareProgress) {
        self.step(progress.to_string(), progress.bytes_done, progress.bytes_total);
    }

    pub(super) fn view(&self) -> SoftwareActivityView {
        locked(&self.view).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::super::wire::SoftwareAnswer;
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_job_is_abandoned_when_its_last_caller_stays_away() {
        let jobs = SoftwareJobs::default();
        let ask = || {
            jobs.start("a".to_owned(), |progress| async move {
                progress.abandoned().await;
                Ok(SoftwareAnswer::Done)
            })
        };

        drop(ask());
        tokio::time::sleep(RETURN_TIME / 2).await;
        let second = ask();
        tokio::time::sleep(3 * RETURN_TIME).await;
        assert_eq!(jobs.keys(), ["a"]);

        drop(second);
        tokio::time::sleep(2 * RETURN_TIME).await;
        assert!(jobs.keys().is_empty());
    }
}
