//! Why a node does not start.

pub(crate) mod allowed;

use rc_node_device::identity::IdentityError;
use rc_node_device::policy::StoreError;
use rc_node_runner::handlers::RegistryError;
use rc_node_store::storage::{CommitError, ReadError, StorageOpenError};
use rc_p2p::StartError;
use rc_scheduler::RestoreError;
use std::io;
use std::path::PathBuf;

/// The node did not start, and nothing is left running.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// Another node uses the data directory.
    #[error("{} is in use by {holder}: stop that node, or choose another data directory", .data_dir.display())]
    InUse {
        /// The data directory.
        data_dir: PathBuf,
        /// `process 1234`, or `another process`.
        holder: String,
    },
    /// The data directory cannot be created.
    #[error("cannot create {}: {source}", .path.display())]
    DataDir {
        /// The data directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A later release has migrated the data directory.
    #[error(
        "a newer rc-node has used {}: its files have format {format}, and this one reads up to {known}; upgrade rc-node, or \
         choose another data directory",
        .data_dir.display()
    )]
    NewerFormat {
        /// The data directory.
        data_dir: PathBuf,
        /// The number of its format.
        format: u32,
        /// The highest number that this release knows.
        known: u32,
    },
    /// The log cannot be opened.
    #[error(transparent)]
    Open(StorageOpenError),
    /// The log cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The saved policy cannot be read.
    #[error("cannot load the owner's policy: {0}")]
    Policy(#[from] StoreError),
    /// The directory of the blobs cannot be used.
    #[error("cannot open the blob store: {0}")]
    Blobs(io::Error),
    /// The start cannot be recorded, and without that the node could be mistaken for its previous incarnation.
    #[error("cannot record the start on disk: {0}")]
    Disk(#[from] CommitError),
    /// See [`IdentityError`].
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The network cannot start.
    #[error(transparent)]
    Network(#[from] StartError),
    /// A task type cannot be offered.
    #[error(transparent)]
    Handlers(#[from] RegistryError),
    /// The owner allows an unknown task type or permission.
    #[error("--allow {word}: this device has no such task type or permission; {}", allowed::like(.word))]
    UnknownType {
        /// The unknown name.
        word: String,
    },
    /// The directory for files of tasks cannot be used.
    #[cfg(all(unix, feature = "files"))]
    #[error(transparent)]
    Files(rc_node_runner::handlers::files::RootsError),
    /// An address for `http_request` is invalid.
    #[cfg(feature = "http")]
    #[error("--http-allow {0}")]
    HttpAllow(rc_node_runner::handlers::http::AllowedError),
    /// The address for alerts cannot be used.
    #[error("--alert-webhook: {why}")]
    AlertWebhook {
        /// The reason.
        why: String,
    },
    /// Worker processes cannot be started.
    #[error("cannot start worker processes: {0}")]
    Workers(io::Error),
    /// The scheduler rejects the stored state.
    #[error(transparent)]
    Restore(#[from] RestoreError),
    /// A thread cannot be started.
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    /// A part of the start failed unexpectedly.
    #[error("a part of the start failed unexpectedly: {0}")]
    Broken(#[from] tokio::task::JoinError),
    /// The system cannot provide randomness.
    #[error("the system provides no random numbers: {0}")]
    Randomness(String),
}
