//! Tells the cluster about the [job](rc_node_model::map_job) of a run, beside the work and without delaying it.

use crate::client::ApiClient;
use crate::detach::job_not_stored;
use crate::error::CliError;
use crate::sent::{jobs_dir, json};
use rc_node_client::LocalNode;
use rc_node_model::map_job::{LOCK_EXTENSION, MapJobRequest, MapProgress, REPORTS_MAX};
use rc_node_model::routes::{BEGIN_MAP_JOB, CANCEL, DISMISS_FAILURES, REPORT_MAP_JOB};
use rc_node_outcome::task_end::end_of;
use rc_scheduler::BatchId;
use std::fs::File;
use std::io::{Seek, Write};
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// Each report is a task on three disks. So the pause between two grows to this share of the job's age, and a job of a
/// week has fewer than 3,000.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_SHARE: u32 = 300;
/// Places that stay free for the end of the job and of its retries, however often its agent starts again.
const LAST_REPORTS_MAX: u32 = 1_000;
/// Failed commands that a report lists while the job runs.
const EARLY_LISTED_MAX: usize = 20;

fn locked_file(node: &LocalNode, job: BatchId) -> std::io::Result<(File, PathBuf)> {
    let path = jobs_dir(node)?.join(format!("{job}.{LOCK_EXTENSION}"));
    let file = File::create(&path)?;
    file.lock().map(|()| (file, path))
}

/// The state of a job in the cluster.
#[derive(Clone, Debug)]
enum RecordState {
    Opening,
    Open,
    Cancelled,
    /// The node has not stored the job.
    Refused(CliError),
}

/// The link between a run and its job.
pub struct JobRecord {
    /// Tells the node that this process lives.
    lock: Option<(File, PathBuf)>,
    progress: watch::Sender<MapProgress>,
    last: oneshot::Sender<MapProgress>,
    state: watch::Receiver<RecordState>,
    reporter: JoinHandle<Result<usize, CliError>>,
}

/// Sends the reports of a job.
struct JobReporter {
    client: ApiClient,
    job: String,
    /// The last report of an earlier attempt of the agent.
    earlier: MapProgress,
    sent: MapProgress,
}

impl JobRecord {
    /// Begins the job, or goes on after its `earlier` report.
    pub fn begin(node: &LocalNode, job: BatchId, request: MapJobRequest, earlier: MapProgress) -> Self {
        let (progress, updates) = watch::channel(MapProgress::default());
        let (tell, state) = watch::channel(RecordState::Opening);
        let (last, end) = oneshot::channel();
        let sent = MapProgress { number: earlier.number, ..MapProgress::default() };
        let reporter = JobReporter { client: ApiClient::new(&node.socket), job: job.to_string(), earlier, sent };
        // Without it, the job of a killed process stays open until it is cancelled.
        let lock = request.agent.is_none().then(|| locked_file(node, job).ok()).flatten();
        Self { lock, progress, last, state, reporter: tokio::spawn(reporter.run(request, tell, updates, end)) }
    }

    /// Waits until the node has stored the job.
    pub async fn begun(&mut self) -> Result<(), CliError> {
        match self.state.wait_for(|state| !matches!(state, RecordState::Opening)).await.as_deref() {
            Ok(RecordState::Refused(error)) => Err(CliError { why: error.in_one_line(), ..job_not_stored() }),
            _ => Ok(()),
        }
    }

    /// Returns when somebody has cancelled the job.
    pub async fn cancelled(record: Option<&mut Self>) {
        if let Some(Self { state, .. }) = record
            && state.wait_for(|state| matches!(state, RecordState::Cancelled)).await.is_ok()
        {
            return;
        }
        std::future::pending().await
    }

    /// Sets the counts for the next report.
    pub fn update(&self, mut progress: MapProgress) {
        progress.commands.truncate(EARLY_LISTED_MAX);
        self.save(&progress);
        self.progress.send_replace(progress);
    }

    /// Leaves the counts for the node, which reports them if this process cannot.
    pub fn save(&self, progress: &MapProgress) {
        if let Some(mut file) = self.lock.as_ref().map(|(file, _)| file) {
            // Without them, the last report counts.
            drop(file.rewind().and_then(|()| file.write_all(&json(progress))));
        }
    }

    /// Sends the last report, and returns the number of disks that have it.
    pub async fn end(self, progress: MapProgress) -> Result<usize, CliError> {
        self.save(&progress);
        drop(self.last.send(MapProgress { is_last: true, eta_seconds: None, ..progress }));
        let disks = self.reporter.await.map_err(|error| CliError::file("end", "the job", &error.into()))?;
        if let Some((_, path)) = self.lock.as_ref()
            && disks.is_ok()
        {
            // The node removes it otherwise.
            drop(std::fs::remove_file(path));
        }
        disks
    }
}

impl JobReporter {
    async fn run(
        mut self,
        request: MapJobRequest,
        state: watch::Sender<RecordState>,
        mut updates: watch::Receiver<MapProgress>,
        mut end: oneshot::Receiver<MapProgress>,
    ) -> Result<usize, CliError> {
        let head = self.store_head(&request).await;
        state.send_replace(
            head.as_ref().map_or_else(|error| RecordState::Refused(error.clone()), |_| RecordState::Open),
        );
        let head = head?;
        let began = Instant::now();
        let mut client = self.client.another();

        let watch_head = async {
            // An agent is cancelled as any task is.
            if request.agent.is_none() {
                while end_of(&mut client, &head).await.is_err() {
                    sleep(PAUSE_MIN).await;
                }
                state.send_replace(RecordState::Cancelled);
            }
            std::future::pending::<()>().await;
        };
        let report = async {
            let mut pause = PAUSE_MIN / 2;
            loop {
                tokio::select! {
                    last = &mut end => return last,
                    () = sleep(pause) => {}
                }
                let progress = updates.borrow_and_update().clone();
                let counts = |it: &MapProgress| (it.total, it.completed, it.failed, it.running);
                if counts(&progress) != counts(&self.sent) && self.sent.number < REPORTS_MAX - LAST_REPORTS_MAX {
                    // A later one takes its place.
                    drop(self.send(progress).await);
                }
                pause = PAUSE_MIN.max(began.elapsed() / PAUSE_SHARE);
            }
        };
        let last = tokio::select! {
            last = report => last,
            () = watch_head => return Ok(0),
        };

        // Without a last report, the agent is started again.
        let Ok(last) = last else { return Ok(0) };
        let disks = self.send(last).await;
        if matches!(*state.borrow(), RecordState::Cancelled) {
            // Commands may have failed since `cancel` dismissed the job's alarms. They also end with time.
            drop(self.client.call(DISMISS_FAILURES.call().body(json(&[&self.job]))).await);
        }
        drop(self.client.call(CANCEL.of(&head)).await);
        disks
    }

    async fn store_head(&mut self, request: &MapJobRequest) -> Result<String, CliError> {
        Ok(self.client.call(BEGIN_MAP_JOB.of(&self.job).body(json(request))).await?)
    }

    async fn send(&mut self, mut progress: MapProgress) -> Result<usize, CliError> {
        for (device, files) in &self.earlier.devices {
            *progress.devices.entry(device.clone()).or_default() += files;
        }
        self.sent = MapProgress { number: self.sent.number + 1, ..progress };
        Ok(self.client.call(REPORT_MAP_JOB.of(&self.job).body(json(&self.sent))).await?)
    }
}
