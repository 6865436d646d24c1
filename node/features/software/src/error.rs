//! The ways in which resolving and packing fail, sorted by who can mend them.

use std::io;
use std::path::Path;

use rc_node_base::text::strip_os_error_code;

/// A failure to resolve or pack. Each variant holds the whole message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SoftwareError {
    /// The request is at fault: a package does not exist, has no wheel, or conflicts with another.
    #[error("{0}")]
    Unsolvable(String),
    /// This device reaches no package source. Another device may.
    #[error("{0}")]
    Unreachable(String),
    /// This device's sources of apt answer, but lack an architecture. Those of another device may have it.
    #[error("{0}")]
    NoSystem(String),
    /// apt's sources do not deliver a file of a lock: they have replaced it, or its host wants a login that only root can
    /// read, as with Ubuntu Pro. [`PackageSources::renew`](crate::PackageSources::renew) may help.
    #[error("{why}")]
    Withdrawn {
        /// The message.
        why: String,
        /// The hosts that have refused, each with its port if that is named.
        refusing_hosts: Vec<String>,
    },
    /// This device has no micromamba.
    #[error("{0}")]
    NoMicromamba(String),
    /// This device has no room for the packages.
    #[error("{0}")]
    DiskFull(String),
    /// Anything else, such as a damaged download.
    #[error("{0}")]
    Failed(String),
}

impl SoftwareError {
    /// For `map_err` of an operation on a file.
    pub(crate) fn at(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::disk_full(path),
            _ => Self::Failed(format!("cannot use {}: {}", path.display(), strip_os_error_code(&error))),
        }
    }

    pub(crate) fn disk_full(path: &Path) -> Self {
        Self::DiskFull(format!("no room for the packages: the disk of {} is full", path.display()))
    }
}
