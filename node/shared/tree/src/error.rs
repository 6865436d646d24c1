//! Errors of walking, storing and unpacking a directory, worded for users.

use rc_node_base::text::strip_os_error_code;
use std::io;
use std::path::{Path, PathBuf};

/// A directory was not stored, or not unpacked completely.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TreeError {
    /// A file or directory cannot be read.
    #[error("cannot read {}: {}", path.display(), strip_os_error_code(source))]
    Read {
        /// Its path.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A file or directory of the copy cannot be written.
    #[error("cannot write {}: {}", path.display(), strip_os_error_code(source))]
    Write {
        /// Its path in the copy.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The directory was probably named by accident. The text continues a sentence that begins with its name.
    #[error("the directory {0}")]
    Unconfirmed(String),
    /// The directory is beyond a limit.
    #[error("{0}")]
    Limit(String),
    /// The blobs or the archive do not describe a directory.
    #[error("{0}")]
    Invalid(String),
}

impl TreeError {
    pub(crate) fn read(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::Read { path: path.to_owned(), source }
    }

    pub(crate) fn damaged(why: &str) -> Self {
        Self::Invalid(format!("the stored directory is not valid: {why}"))
    }
}

/// An error of the directory, or of the place where its blobs are.
#[derive(Debug)]
pub enum TreeFailure<E> {
    /// The directory is at fault.
    Tree(TreeError),
    /// A blob cannot be stored or fetched.
    Blobs(E),
}

impl<E> From<TreeError> for TreeFailure<E> {
    fn from(error: TreeError) -> Self {
        Self::Tree(error)
    }
}

/// Does work with files on another thread.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, TreeError> + Send + 'static,
) -> Result<T, TreeError> {
    let ended = tokio::task::spawn_blocking(work).await;
    ended.map_err(|error| TreeError::read(Path::new("the directory"))(io::Error::other(error)))?
}
