//! The ways in which sending or saving the files of a command fails.

use crate::client::{ClientError, TransferError};
use crate::describe::MapError;
use rc_node_base::text::strip_os_error_code;
use rc_node_model::problem::ApiProblem;
use rc_node_tree::{TreeError, TreeFailure};
use std::io;

/// A failure with the files of a command. A `hint` is the next step for the user, and may be empty.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum FilesError {
    /// The user has asked for something that cannot work.
    #[error("{what}")]
    Usage { what: String, hint: String },
    /// A local file cannot be used.
    #[error("cannot {verb} {name}; {}", strip_os_error_code(.source).to_lowercase())]
    File { verb: &'static str, name: String, source: io::Error },
    /// A directory was probably named by accident, and nobody can be asked.
    #[error("{0}")]
    Unconfirmed(String),
    /// Results are missing or were refused.
    #[error("{what}; {why}")]
    Failed { what: String, why: String, hint: String },
    /// The node refused a request, or the connection broke.
    #[error(transparent)]
    Node(#[from] ClientError),
}

impl FilesError {
    pub(crate) fn usage(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Usage { what: what.into(), hint: hint.into() }
    }

    pub(crate) fn failed(what: impl Into<String>, why: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Failed { what: what.into(), why: why.into(), hint: hint.into() }
    }

    /// A file that cannot be read, written or created; `verb` says which.
    pub fn file(verb: &'static str, name: impl std::fmt::Display, error: &io::Error) -> Self {
        Self::File { verb, name: name.to_string(), source: io::Error::new(error.kind(), strip_os_error_code(error)) }
    }

    /// A failed upload or download. `local` explains a file on this side that cannot be read or written.
    pub(crate) fn transfer(error: TransferError, local: impl FnOnce(&io::Error) -> Self) -> Self {
        match error {
            TransferError::Node(error) => error.into(),
            TransferError::Local(error) => local(&error),
        }
    }
}

impl From<ApiProblem> for FilesError {
    fn from(problem: ApiProblem) -> Self {
        Self::Node(ClientError::Problem(Box::new(problem)))
    }
}

impl From<MapError> for FilesError {
    fn from(error: MapError) -> Self {
        match error {
            MapError::Usage { what, why, hint } => Self::failed(what, why, hint),
            MapError::File { verb, name, source } => Self::File { verb, name, source },
        }
    }
}

impl From<TreeError> for FilesError {
    fn from(error: TreeError) -> Self {
        match error {
            TreeError::Read { path, source } => Self::file("read", path.display(), &source),
            TreeError::Write { path, source } => Self::file("write", path.display(), &source),
            TreeError::Limit(what) => Self::usage(what, "leave files out with .rcignore, or pack them with tar"),
            other => Self::usage(other.to_string(), ""),
        }
    }
}

impl<E: Into<Self>> From<TreeFailure<E>> for FilesError {
    fn from(failure: TreeFailure<E>) -> Self {
        match failure {
            TreeFailure::Tree(error) => error.into(),
            TreeFailure::Blobs(error) => error.into(),
        }
    }
}
