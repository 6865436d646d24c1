//! The client of the node on this device: the connection, the payload of a command with its files, and the writing of
//! its results. Every verb uses these rules. Knows neither flags nor terminals.

#![forbid(unsafe_code)]

pub mod client;
mod error;
pub mod files;
pub mod notices;
pub mod software_lists;
pub mod stored;
pub mod system;

pub use error::FilesError;

use std::path::PathBuf;

/// The way to the person who has asked for the work.
pub trait UserDialog: std::fmt::Debug {
    /// Shows a line.
    fn notice(&self, text: &str);

    /// Asks a question that takes yes or no; `None` if nobody can answer.
    fn confirm(&self, _question: &str) -> Option<bool> {
        None
    }
}

/// The node on this device, and its user.
#[derive(Clone, Debug)]
pub struct LocalNode {
    /// Its data directory.
    pub data_dir: PathBuf,
    /// Its socket.
    pub socket: PathBuf,
    /// Gets notices and questions.
    pub user: &'static (dyn UserDialog + Sync),
}
