//! Long work on software. All who ask for the same work share one job, which goes on when they stop waiting.

use super::wire::{CallOutcome, SoftwareFailure};
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_model::api::SoftwareActivityView;
use rc_node_software::SoftwareProgress;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The running jobs, by key.
#[derive(Default)]
pub(super) struct SoftwareJobs {
    running: Arc<Mutex<BTreeMap<String, (JobProgress, JobEnd)>>>,
    stopped: CancellationToken,
}

/// The state of a job for people.
#[derive(Clone, Default)]
pub(super) struct JobProgress(Arc<Mutex<SoftwareActivityView>>);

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
        if let Some((_, end)) = running.get(&key) {
            return end.clone();
        }
        let (progress, (tell, end)) = (JobProgress::default(), watch::channel(None));
        running.insert(key.clone(), (progress.clone(), JobEnd(end.clone())));
        let (work, running, stopped) = (work(progress), Arc::clone(&self.running), self.stopped.clone());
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
        running.values().map(|(progress, _)| progress.view()).filter(|view| !view.text.is_empty()).collect()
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
    /// Names the software that the job is about.
    pub(super) fn name(&self, with: Vec<String>, id: Option<&str>) {
        let mut view = locked(&self.0);
        (view.with, view.id) = (with, id.map(str::to_owned));
    }

    pub(super) fn step(&self, text: String, bytes_done: u64, bytes_total: u64) {
        let mut view = locked(&self.0);
        (view.text, view.bytes_done, view.bytes_total) = (text, bytes_done, bytes_total);
    }

    pub(super) fn report(&self, progress: SoftwareProgress) {
        self.step(progress.to_string(), progress.bytes_done, progress.bytes_total);
    }

    pub(super) fn view(&self) -> SoftwareActivityView {
        locked(&self.0).clone()
    }
}
