//! The reasons why software is not installed on a device.

use std::io;

use rc_node_base::text::strip_os_error_code;

/// The software is not ready, and nothing of the installation is left. Each text is a whole message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InstallError {
    /// The packages do not exist for this device. That lasts until its owner provides them.
    #[error("{0}")]
    Lacks(String),
    /// The limit or the disk has no room now.
    #[error("{0}")]
    NoRoom(String),
    /// A tool or a package's script failed.
    #[error("{0}")]
    Failed(String),
}

/// The reason why one try at an installation has ended.
#[derive(Debug)]
pub(super) enum InstallStop {
    /// The disk ran short of space, when the installation took at least so many bytes.
    DiskLow(u64),
    /// The environment takes at least so many bytes, which the limit does not allow.
    TooLarge(u64),
    Failed(String),
}

impl From<io::Error> for InstallStop {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::DiskLow(0),
            _ => Self::Failed(strip_os_error_code(&error)),
        }
    }
}
