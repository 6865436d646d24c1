//! Removes the membership of a device that has left its cluster, with everything that it stored there.

use super::{
    BLOBS_DIR, CLUSTER_FILE, IDENTITY_FILE, INVITATION_FILE, IdentityError, LOG_DIR, NOTIFICATIONS_FILE, SECRETS_DIR,
    VOLUMES_DIR,
};
use rc_node_model::command::local_view::VIEWS_DIR;
use rc_node_store::storage::{LogStore, StorageOpenError, StorageOptions};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The membership was not removed, or only in part; trying again continues.
#[derive(Debug, thiserror::Error)]
pub enum LeaveError {
    /// A node is running with this data directory.
    #[error("{} is in use by {holder}", .data_dir.display())]
    InUse {
        /// The data directory.
        data_dir: PathBuf,
        /// `process 1234`, or `another process`.
        holder: String,
    },
    /// The log cannot be opened.
    #[error(transparent)]
    Open(StorageOpenError),
    /// A file cannot be removed.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

/// Deletes the cluster's secret, the device's key, its tasks, secrets and blobs, so that it can join another cluster or start
/// a new one. Settings, the HTTP token and files of the owner stay.
///
/// # Errors
/// See [`LeaveError`].
pub fn leave(data_dir: &Path) -> Result<(), LeaveError> {
    let log_dir = data_dir.join(LOG_DIR);
    if log_dir.exists() {
        // Held while the rest is removed, so that no node can start with a part of it.
        let (log, _) = LogStore::open(&log_dir, StorageOptions::default()).map_err(|error| match error {
            StorageOpenError::InUse { holder, .. } => LeaveError::InUse { data_dir: data_dir.to_owned(), holder },
            error => LeaveError::Open(error),
        })?;
        remove_files(data_dir)?;
        drop(log);
        return Ok(remove(log_dir, |path| fs::remove_dir_all(path))?);
    }
    Ok(remove_files(data_dir)?)
}

fn remove_files(data_dir: &Path) -> Result<(), IdentityError> {
    // The secret first: without it, a device that was interrupted here does not come back to the cluster.
    for file in [super::pending::FILE, CLUSTER_FILE, IDENTITY_FILE, INVITATION_FILE, NOTIFICATIONS_FILE] {
        remove(data_dir.join(file), |path| fs::remove_file(path))?;
    }
    // The files of a volume that no other device has taken stay.
    let volumes = fs::read_dir(data_dir.join(VOLUMES_DIR)).into_iter().flatten().flatten().map(|entry| entry.path());
    volumes.filter(|path| path.is_file()).try_for_each(|state| remove(state, |path| fs::remove_file(path)))?;
    [SECRETS_DIR, BLOBS_DIR, VIEWS_DIR]
        .iter()
        .try_for_each(|dir| remove(data_dir.join(dir), |path| fs::remove_dir_all(path)))
}

fn remove(path: PathBuf, how: impl Fn(&Path) -> io::Result<()>) -> Result<(), IdentityError> {
    match how(&path) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(IdentityError::Io { what: "remove", path, source })
        }
        _ => Ok(()),
    }
}
