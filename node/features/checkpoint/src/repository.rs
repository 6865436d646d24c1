//! Keeps the checkpoints of this device and of others, answers questions about them, and removes those of tasks that
//! will not run again.

use crate::notes::TaskNotes;
use crate::resume::ResumePoint;
use crate::shelf::NoteShelf;
use async_trait::async_trait;
use futures_util::future::join_all;
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_store::blobs::BlobRepository;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{ExchangeError, FrameFormat, JsonProtocol, StreamKind};
use rc_scheduler::{BlobHash, DeviceId, TaskId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

const PROTOCOL: JsonProtocol = JsonProtocol {
    kind: StreamKind::Checkpoints,
    request: FrameFormat::Short,
    answer: FrameFormat::Long { bytes_max: 4 << 20 },
    time_max: Duration::from_secs(30),
};

const GRACE_DEFAULT: Duration = Duration::from_secs(20);
/// Pause between two searches for checkpoints whose task ended or was purged without a word to this device.
const SWEEP_PERIOD: Duration = Duration::from_secs(600);
/// The first search waits for the other devices to connect.
const SWEEP_FIRST: Duration = Duration::from_secs(20);

/// The repository's questions to the rest of the node.
#[async_trait]
pub trait ClusterKnowledge: Send + Sync {
    /// Whether a device may store the tasks of others, as guests may not.
    fn is_trusted(&self, device: DeviceId) -> bool;
    /// The other devices that store copies for a task now, the best first; `None` while the node stops.
    async fn keepers(&self, task: TaskId) -> Option<Vec<DeviceId>>;
    /// Whether all devices that know checkpoints can read files in pieces; `None` while the node stops.
    async fn all_read_pieces(&self) -> Option<bool>;
    /// Whether a device has had a lease of a task.
    async fn has_run(&self, device: DeviceId, task: TaskId) -> bool;
    /// The time in which the owner lets a command save when it is stopped; `None` while the node stops.
    async fn stop_grace(&self) -> Option<Duration>;
    /// Whether it is certain that no attempt will resume the task.
    async fn is_over(&self, task: TaskId) -> bool;
}

/// Is told why a task gets no checkpoints, and `None` when that is over.
pub type TroubleListener = Box<dyn Fn(TaskId, Option<String>) + Send + Sync>;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CheckpointRequest {
    /// Asks for the notes of these tasks.
    Ask(Vec<TaskId>),
    /// Hands over notes. Their blobs follow by the blob store's protocol.
    Keep(TaskId, TaskNotes),
    /// Says that a task is over, which the receiver checks.
    Over(TaskId),
}

/// A device's answer about one task.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HeldNotes {
    pub(crate) task: TaskId,
    pub(crate) notes: TaskNotes,
    /// The checkpoints that the device has on its disk.
    pub(crate) whole: Vec<BlobHash>,
    /// An attempt there is being stopped, and its last checkpoint is still to come.
    pub(crate) is_saving: bool,
}

pub(crate) struct RepositoryState {
    pub(crate) me: DeviceId,
    pub(crate) blobs: BlobRepository,
    pub(crate) network: Arc<dyn PeerNetwork>,
    pub(crate) shelf: NoteShelf,
    /// The checkpoint from which the next attempt of a task starts here, with that attempt's epoch.
    pub(crate) prepared: Mutex<BTreeMap<TaskId, (u64, ResumePoint)>>,
    /// The tasks whose attempts make their last checkpoint.
    pub(crate) saving: Mutex<Vec<TaskId>>,
    pub(crate) cluster: OnceLock<Box<dyn ClusterKnowledge>>,
    listener: OnceLock<TroubleListener>,
    /// The last answer of [`ClusterKnowledge::stop_grace`].
    grace: Mutex<Option<Duration>>,
    is_sweeping: AtomicBool,
}

/// The checkpoints of a node; a cheap clone.
#[derive(Clone)]
pub struct CheckpointRepository(pub(crate) Arc<RepositoryState>);

impl std::fmt::Debug for CheckpointRepository {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("CheckpointRepository").field(&self.0.shelf).finish()
    }
}

impl CheckpointRepository {
    /// `blobs` was opened with the [claims](NoteShelf::claims) of `shelf`.
    #[must_use]
    pub fn new(me: DeviceId, shelf: NoteShelf, blobs: BlobRepository, network: Arc<dyn PeerNetwork>) -> Self {
        let (prepared, saving, cluster, listener, grace, is_sweeping) = Default::default();
        Self(Arc::new(RepositoryState {
            me,
            blobs,
            network,
            shelf,
            prepared,
            saving,
            cluster,
            listener,
            grace,
            is_sweeping,
        }))
    }

    /// Connects the repository to its node, once.
    pub fn set_cluster(&self, cluster: Box<dyn ClusterKnowledge>) {
        drop(self.0.cluster.set(cluster));
        self.sweep_later(SWEEP_FIRST);
    }

    /// Sets the listener, once.
    pub fn on_trouble(&self, listener: TroubleListener) {
        drop(self.0.listener.set(listener));
    }

    pub(crate) fn report_trouble(&self, task: TaskId, cause: Option<String>) {
        if let Some(listener) = self.0.listener.get() {
            listener(task, cause);
        }
    }

    /// Whether a device may say what state a task resumes from. One that has run it could as well have forged its result.
    pub(crate) async fn may_supply(&self, device: DeviceId, task: TaskId) -> bool {
        let Some(cluster) = self.0.cluster.get() else { return false };
        cluster.is_trusted(device) || cluster.has_run(device, task).await
    }

    /// The time between SIGTERM and SIGKILL.
    pub(crate) async fn stop_grace(&self) -> Duration {
        let now = async { self.0.cluster.get()?.stop_grace().await }.await;
        let mut grace = locked(&self.0.grace);
        *grace = now.or(*grace);
        grace.unwrap_or(GRACE_DEFAULT)
    }

    pub(crate) async fn ask(&self, to: DeviceId, request: &CheckpointRequest) -> Result<Vec<HeldNotes>, ExchangeError> {
        PROTOCOL.ask(&*self.0.network, to, request).await
    }

    /// Answers one stream of another device.
    pub async fn serve(&self, peer: DeviceId, stream: Box<dyn PeerStream>) {
        let answer = |request: CheckpointRequest| async move {
            match request {
                CheckpointRequest::Ask(tasks) => return Ok(self.offer(peer, &tasks).await),
                CheckpointRequest::Keep(task, notes) if self.may_supply(peer, task).await => {
                    self.merge(task, notes).await?;
                }
                CheckpointRequest::Keep(..) => return Err(io::ErrorKind::PermissionDenied.into()),
                CheckpointRequest::Over(task) => drop(self.remove_if_over(task).await),
            }
            Ok(Vec::new())
        };
        PROTOCOL.serve(peer, stream, answer).await;
    }

    /// The notes of tasks for a peer. A `worker-only` device may then fetch the checkpoints of the tasks that it runs.
    async fn offer(&self, peer: DeviceId, tasks: &[TaskId]) -> Vec<HeldNotes> {
        let all = self.held(tasks);
        for held in &all {
            if self.may_supply(peer, held.task).await {
                held.whole.iter().for_each(|root| self.0.blobs.share_with(peer, *root));
            }
        }
        all
    }

    pub(crate) fn held(&self, tasks: &[TaskId]) -> Vec<HeldNotes> {
        let held = |task: &TaskId| {
            // In this order, an attempt that has just finished is seen with its last note.
            let is_saving = locked(&self.0.saving).contains(task);
            let notes = self.0.shelf.get(*task).or_else(|| is_saving.then(TaskNotes::default))?;
            let whole = notes.roots().filter(|root| self.0.blobs.is_whole(root)).collect();
            Some(HeldNotes { task: *task, notes, whole, is_saving })
        };
        tasks.iter().filter_map(held).collect()
    }

    /// Changes the notes of a task, and deletes the checkpoints that they no longer name. After an error, the change
    /// lasts until the node stops.
    pub(crate) async fn change(
        &self,
        task: TaskId,
        change: impl FnOnce(&mut TaskNotes) + Send + 'static,
    ) -> io::Result<()> {
        let state = Arc::clone(&self.0);
        let changed = tokio::task::spawn_blocking(move || state.shelf.change(&state.blobs, task, change));
        let (dropped, written) = changed.await.map_err(io::Error::other)?;
        if !dropped.is_empty() {
            self.0.blobs.drop_cached(dropped).await;
        }
        self.sweep_later(SWEEP_PERIOD);
        written
    }

    pub(crate) async fn merge(&self, task: TaskId, notes: TaskNotes) -> io::Result<()> {
        self.change(task, |own| own.merge(notes)).await
    }

    /// Removes the checkpoints of a task here and on all connected devices, unless it may run again. Does not wait.
    pub fn task_ended(&self, task: TaskId) {
        let this = self.clone();
        boxed::spawn(async move {
            let Some(cluster) = this.0.cluster.get() else { return };
            if cluster.is_over(task).await {
                this.remove(task).await;
                let request = CheckpointRequest::Over(task);
                join_all(this.0.network.linked().into_iter().map(|peer| this.ask(peer, &request))).await;
            }
        });
    }

    async fn remove_if_over(&self, task: TaskId) -> Option<()> {
        let cluster = self.0.cluster.get()?;
        self.0.shelf.get(task)?;
        cluster.is_over(task).await.then_some(())?;
        self.remove(task).await;
        Some(())
    }

    async fn remove(&self, task: TaskId) {
        locked(&self.0.prepared).remove(&task);
        if let Err(error) = self.change(task, |notes| *notes = TaskNotes::default()).await {
            tracing::warn!(%task, %error, "cannot remove the list of a task's checkpoints");
        }
        self.report_trouble(task, None);
    }

    /// A node without checkpoints has no timer.
    fn sweep_later(&self, pause: Duration) {
        if self.0.shelf.tasks().is_empty() || self.0.is_sweeping.swap(true, Ordering::AcqRel) {
            return;
        }
        let state = Arc::downgrade(&self.0);
        boxed::spawn(async move {
            tokio::time::sleep(pause).await;
            let Some(this) = state.upgrade().map(Self) else { return };
            for task in this.0.shelf.tasks() {
                this.remove_if_over(task).await;
            }
            this.0.is_sweeping.store(false, Ordering::Release);
            this.sweep_later(SWEEP_PERIOD);
        });
    }
}

/// Entry point for the fuzz target: reads bytes as a request and as an answer.
pub fn fuzz_decode(bytes: &[u8]) {
    let mut all = TaskNotes::default();
    if let Ok(CheckpointRequest::Keep(_, notes)) = serde_json::from_slice(bytes) {
        all.merge(notes);
    }
    let answers: Vec<HeldNotes> = serde_json::from_slice(bytes).unwrap_or_default();
    answers.into_iter().for_each(|held| all.merge(held.notes));
    all.prune(|root| root.0[0] % 2 == 0);
    assert!(all.checkpoints.len() <= 3);
}
