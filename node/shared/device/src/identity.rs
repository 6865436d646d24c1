//! The device's identity and its cluster's secret: two small, private files in the data directory.
//!
//! Knows nothing about tasks. [`join`] reads the log only to see whether the cluster has other members.

mod leave;
#[doc(hidden)]
pub mod pending;
mod private;
pub mod statements;

pub use leave::{LeaveError, leave};
pub use private::{make_dir, read as read_private, write as write_private};

use rc_node_store::storage::{self, CommitError, LimitError, LogStore, StorageOpenError, WriteBatch};
use rc_p2p::statements::StatementSet;
use rc_p2p::{ClusterSecret, JoinTicket, Keypair};
use std::io;
use std::path::{Path, PathBuf};

/// The device's key pair, in libp2p's protobuf form.
pub const IDENTITY_FILE: &str = "identity";
/// The cluster's secret, 32 bytes.
pub const CLUSTER_FILE: &str = "cluster";
/// The targets of notifications and the recent troubles, sealed to the device's key.
pub const NOTIFICATIONS_FILE: &str = "notifications";
/// The open invitation, with its words.
pub const INVITATION_FILE: &str = "invitation";
/// The directory of the log.
pub const LOG_DIR: &str = "log";
/// The directory of the blobs.
pub const BLOBS_DIR: &str = "blobs";
/// The directory of the sealed secrets that name this device.
pub const SECRETS_DIR: &str = "secrets";
/// The directory with the state of each volume, as a file of JSON, and with their files.
pub const VOLUMES_DIR: &str = "volumes";

/// Cell with the addresses of a joined cluster's members, one per line, until this device has met one of them.
pub const SEEDS_CELL: &str = "seeds";
/// Prefix of the names of cells that hold members.
pub const MEMBER_CELL: &str = "member/";

/// Longest identity or secret file that is read; real ones are far shorter.
const FILE_BYTES_MAX: u64 = 4096;

/// The identity or secret file cannot be used. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The file system refused.
    #[error("cannot {what} {}: {source}", .path.display())]
    Io {
        /// A verb that completes "cannot …".
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The content is not what this program writes.
    #[error("{} is damaged: {why}; restore it from a backup, or move it away to start with a new one", .path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The problem.
        why: String,
    },
}

/// The device did not join the ticket's cluster. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The device belongs to another cluster that has other members.
    #[error(
        "this device already belongs to another cluster, of {members} devices: to join anyway, use a new data directory"
    )]
    AlreadyMember {
        /// Known members, including this device.
        members: usize,
    },
    /// A node is running with this data directory.
    #[error("{} is in use by {holder}: stop that node before joining another cluster", .data_dir.display())]
    InUse {
        /// The data directory.
        data_dir: PathBuf,
        /// `process 1234`, or `another process`.
        holder: String,
    },
    /// See [`IdentityError`].
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The log cannot be opened.
    #[error(transparent)]
    Open(StorageOpenError),
    /// The cluster has more devices than this one can store.
    #[error("the statements about the cluster's devices are too long: {0}")]
    TooMany(LimitError),
    /// The ticket's addresses could not be saved.
    #[error(transparent)]
    Disk(#[from] CommitError),
}

/// Returns the device's key pair, and creates it if necessary.
///
/// # Errors
/// See [`IdentityError`].
pub fn load_or_create(data_dir: &Path) -> Result<Keypair, IdentityError> {
    let path = data_dir.join(IDENTITY_FILE);
    let damaged =
        |why: rc_p2p::identity::InvalidKeypair| IdentityError::Damaged { path: path.clone(), why: why.to_string() };
    if let Some(bytes) = read(&path)? {
        return rc_p2p::identity::decode(&bytes).map_err(damaged);
    }
    let keypair = rc_p2p::identity::generate();
    write(&path, &rc_p2p::identity::encode(&keypair).map_err(damaged)?)?;
    Ok(keypair)
}

/// Returns the cluster's secret. A device without one starts a new cluster.
///
/// # Errors
/// See [`IdentityError`].
pub fn load_or_create_cluster(data_dir: &Path) -> Result<ClusterSecret, IdentityError> {
    let path = data_dir.join(CLUSTER_FILE);
    if let Some(secret) = cluster(data_dir)? {
        return Ok(secret);
    }
    let secret =
        ClusterSecret::generate().map_err(|source| IdentityError::Io { what: "create", path: path.clone(), source })?;
    write(&path, secret.as_bytes())?;
    Ok(secret)
}

/// The cluster's secret, if the device has one.
///
/// # Errors
/// See [`IdentityError`].
pub fn cluster(data_dir: &Path) -> Result<Option<ClusterSecret>, IdentityError> {
    let path = data_dir.join(CLUSTER_FILE);
    let Some(bytes) = read(&path)? else { return Ok(None) };
    let bytes: [u8; 32] = bytes.as_slice().try_into().map_err(|_| IdentityError::Damaged {
        path,
        why: format!("it has {} bytes, a cluster's secret has 32", bytes.len()),
    })?;
    Ok(Some(ClusterSecret::from(bytes)))
}

/// Whether the device is a member of a cluster, be it the only one.
#[must_use]
pub fn has_cluster(data_dir: &Path) -> bool {
    data_dir.join(CLUSTER_FILE).exists()
}

/// Whether this device can join another cluster now.
///
/// # Errors
/// See [`JoinError`].
pub fn may_join(data_dir: &Path) -> Result<(), JoinError> {
    let log = open_log(data_dir)?;
    let members = known_members(&log);
    if cluster(data_dir)?.is_some() && members > 1 { Err(JoinError::AlreadyMember { members }) } else { Ok(()) }
}

fn open_log(data_dir: &Path) -> Result<LogStore, JoinError> {
    let io = |source| IdentityError::Io { what: "create", path: data_dir.to_owned(), source };
    make_dir(data_dir).map_err(io)?;
    let opened = LogStore::open(&data_dir.join(LOG_DIR), storage::StorageOptions::default());
    opened.map(|(log, _)| log).map_err(|error| match error {
        StorageOpenError::InUse { holder, .. } => JoinError::InUse { data_dir: data_dir.to_owned(), holder },
        error => JoinError::Open(error),
    })
}

fn known_members(log: &LogStore) -> usize {
    log.cells().filter(|(name, _)| name.starts_with(MEMBER_CELL)).count()
}

/// Makes this device a member of the ticket's cluster from its next start on. A cluster in which it never met another
/// device is left without loss; joining the same cluster again only updates the addresses.
///
/// # Errors
/// See [`JoinError`].
pub fn join(data_dir: &Path, ticket: &JoinTicket) -> Result<(), JoinError> {
    join_certified(data_dir, ticket, None)
}

/// The same for a certified cluster, with its statements.
///
/// # Errors
/// See [`JoinError`].
pub fn join_certified(data_dir: &Path, ticket: &JoinTicket, certified: Option<&StatementSet>) -> Result<(), JoinError> {
    let mut log = open_log(data_dir)?;
    let current = cluster(data_dir)?;
    let is_new = current.as_ref() != Some(ticket.secret());
    let members = known_members(&log);
    if current.is_some() && is_new && members > 1 {
        return Err(JoinError::AlreadyMember { members });
    }

    let seeds: Vec<_> = ticket.addresses().iter().map(ToString::to_string).collect();
    let mut batch = WriteBatch::new();
    // A ticket has few addresses of bounded length, so they fit; without them, mDNS still finds the cluster.
    let fits = batch.put_cell(SEEDS_CELL, seeds.join("\n").as_bytes());
    debug_assert!(fits.is_ok(), "a ticket has four short addresses");
    if is_new || certified.is_some() {
        statements::clear(&log, &mut batch).map_err(JoinError::TooMany)?;
    }

    if let Some(certified) = certified {
        statements::write(&mut batch, None, certified).map_err(JoinError::TooMany)?;
    }

    log.commit(&batch)?;
    if is_new {
        write(&data_dir.join(CLUSTER_FILE), ticket.secret().as_bytes())?;
    }

    pending::discard(data_dir);
    Ok(())
}

fn read(path: &Path) -> Result<Option<Vec<u8>>, IdentityError> {
    private::read(path, FILE_BYTES_MAX).map_err(|source| IdentityError::Io {
        what: "read",
        path: path.to_owned(),
        source,
    })
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), IdentityError> {
    private::write(path, bytes).map_err(|source| IdentityError::Io { what: "write", path: path.to_owned(), source })
}

#[cfg(test)]
mod tests;
