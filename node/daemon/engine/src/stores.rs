//! Shows and frees the blob store of this device on behalf of any member, over a protocol of its own. Does not decide
//! which tasks are removed.
//!
//! A request is a [`StoreRequest`], and the answer a [`StoreAnswer`] or the text of an error.

mod driver;
mod files;
mod local;
mod operations;
mod removal;

pub(crate) use files::{OpenNeeds, TaskFiles, used_tasks};

use crate::operations::ClusterOperations;
use async_trait::async_trait;
use rc_node_model::api::{StoreView, UnreachedReason};
use rc_node_model::reports::DriverError;
use rc_node_store::blobs::BlobRepository;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{ExchangeError, FrameFormat, JsonProtocol, StreamKind};
use rc_node_workdirs::KeptDirs;
use rc_scheduler::{BlobHash, DeviceId, Fact, TaskId};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::AsyncRead;

/// Most tasks in a request. Their records are read from disk, and each may name some hundred blobs.
pub(crate) const TASKS_PER_REQUEST: usize = 256;
/// Most hashes in a request.
pub(crate) const BLOBS_PER_REQUEST: usize = 4096;

/// Deleting the files of large directories takes minutes on a memory card.
const PROTOCOL: JsonProtocol = JsonProtocol {
    kind: StreamKind::Stores,
    request: FrameFormat::Long { bytes_max: 512 << 10 },
    answer: FrameFormat::Long { bytes_max: 16 << 20 },
    time_max: Duration::from_secs(300),
};
/// The time for a request that changes nothing.
const READ_TIME_MAX: Duration = Duration::from_secs(10);

/// Lists and prunes the blob stores, and removes the files of tasks.
pub struct StoreOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> StoreOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

/// A request to a store.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "snake_case")]
pub(crate) enum StoreRequest {
    /// Describe the store and its largest blobs.
    List { limit: usize },
    /// Drop cached data and the inputs of ended tasks.
    Prune,
    /// Name the files of these tasks, and the open tasks that may need them.
    Check { tasks: Vec<TaskId> },
    /// Note in the records of these tasks that their files are removed, which deletes those.
    Remove { tasks: Vec<TaskId> },
    /// Delete cached copies of these blobs.
    Drop { blobs: Vec<BlobHash> },
}

/// The answer of a store. Each request fills some of the fields.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoreAnswer {
    /// For `List` and `Prune`.
    pub(crate) store: StoreView,
    /// For `Check`: the tasks that have files.
    pub(crate) files: Vec<(TaskId, Vec<BlobHash>)>,
    /// For `Check`.
    pub(crate) needs: OpenNeeds,
    /// For `Drop`: bytes of the blobs that stay.
    pub(crate) staying_bytes: u64,
    /// Bytes that removals have freed since the device started. A removal may arrive with a record before its request,
    /// so only the difference between two answers tells what it has freed.
    pub(crate) removed_bytes: u64,
}

/// Why a store has not answered, with the error in words.
pub(crate) type StoreFailure = (UnreachedReason, String);

/// The task records of this device.
#[async_trait]
pub(crate) trait LocalRecords: Send + Sync {
    /// The files of those tasks that have a record here.
    async fn files(&self, tasks: Vec<TaskId>) -> Result<Vec<TaskFiles>, DriverError>;
    /// The needs of open tasks that removing the files of these tasks could break.
    async fn needs(&self, tasks: Vec<TaskId>) -> Result<OpenNeeds, DriverError>;
    /// Adds facts to records.
    async fn annotate(&self, facts: Vec<(TaskId, Fact)>) -> Result<(), DriverError>;
    /// Whether all facts of these tasks are on disk; `None` while the disk accepts no writes.
    async fn are_saved(&self, tasks: Vec<TaskId>) -> Result<Option<bool>, DriverError>;
}

/// Sends requests to the stores of the cluster, and answers them; cheap to clone.
#[derive(Clone)]
pub(crate) struct StoreExchange {
    me: DeviceId,
    blobs: BlobRepository,
    kept: KeptDirs,
    network: Arc<dyn PeerNetwork>,
    records: Arc<OnceLock<Box<dyn LocalRecords>>>,
}

impl std::fmt::Debug for StoreExchange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StoreExchange")
    }
}

impl StoreExchange {
    pub(crate) fn new(me: DeviceId, blobs: BlobRepository, kept: KeptDirs, network: Arc<dyn PeerNetwork>) -> Self {
        Self { me, blobs, kept, network, records: Arc::default() }
    }

    /// Connects the driver, which starts after the subsystems.
    pub(crate) fn set_records(&self, records: Box<dyn LocalRecords>) {
        self.records.get_or_init(|| records);
    }

    /// Sends a request to a device, which may be this one.
    pub(crate) async fn ask(&self, device: DeviceId, request: &StoreRequest) -> Result<StoreAnswer, StoreFailure> {
        let only_reads = matches!(request, StoreRequest::List { .. } | StoreRequest::Check { .. });
        let protocol = if only_reads { JsonProtocol { time_max: READ_TIME_MAX, ..PROTOCOL } } else { PROTOCOL };
        let answer = if device == self.me {
            Ok(self.answer(request.clone()).await)
        } else {
            protocol.ask(&*self.network, device, request).await
        };
        match answer {
            Ok(answer) => answer.map_err(|error| (UnreachedReason::Failed, error)),
            Err(ExchangeError::Unreachable(error)) => Err((UnreachedReason::Offline, error.to_string())),
            Err(ExchangeError::Broken(error)) => Err((UnreachedReason::Failed, error.to_string())),
        }
    }

    /// Answers one request of another member, whose kind was already read.
    pub(crate) async fn serve(self, peer: DeviceId, stream: Box<dyn PeerStream>, is_guest: bool) {
        let answer = |request| async move {
            let mut answer = self.answer(request).await;
            if let (Ok(answer), true) = (&mut answer, is_guest) {
                // A guest can read the tasks, but learns no other hashes, such as those of a volume's snapshots.
                answer.store.blobs.retain(|holding| holding.task_id.is_some());
            }
            Ok(answer)
        };
        PROTOCOL.serve(peer, stream, answer).await;
    }
}

/// Entry point for the fuzz targets: reads a request and an answer.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    PROTOCOL.request.read_json::<StoreRequest, _>(stream).await?;
    let answer: Result<StoreAnswer, String> = PROTOCOL.answer.read_json(stream).await?;
    let _ = answer.map(|answer| (answer.store.is_full(), answer.store.is_disk_full()));
    Ok(())
}
