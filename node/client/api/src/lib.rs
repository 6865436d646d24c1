//! The client of the node on this device. A command takes the same path in every verb: [`describe`], [`prepare`], submit
//! through [`client`], [`follow`], [`deliver`]. Knows neither flags nor terminals.

#![forbid(unsafe_code)]

pub mod client;
pub mod deliver;
pub mod describe;
mod error;
pub mod follow;
pub mod notices;
mod policy;
pub mod prepare;
pub mod resolve;
mod short_hash;
pub mod stored;
pub mod system;

pub use error::FilesError;
pub use policy::{ClientPolicy, InlineScope};
pub use short_hash::ShortHash;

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

impl LocalNode {
    /// The directory that a walk from `top` leaves out. An agent, which has no socket, keeps the inputs of all members
    /// beside its data directory.
    pub fn private_dir(&self, top: &std::path::Path) -> &std::path::Path {
        let is_agent = self.socket.as_os_str().is_empty();
        let is_input = |dir: &std::path::Path| dir.canonicalize().is_ok_and(|dir| top.starts_with(dir));
        self.data_dir.parent().filter(|dir| is_agent && !is_input(dir)).unwrap_or(&self.data_dir)
    }
}
