//! Lets the node see what a program is about to do to the names of files, and act before it happens.
//!
//! The program waits in its system call until the watcher has answered. A watcher keeps a program from mistakes, and is no
//! part of its isolation: the program can change a path after the watcher has read it.

mod caller;
mod listings;
mod tripwire;

use std::ffi::OsString;
use std::fmt::Debug;
use std::path::PathBuf;

pub use caller::{CallingThread, FileIdentity};
pub use listings::ListingWatch;
pub use tripwire::MountTripwire;
pub(crate) use tripwire::expire_mount;

/// A path as a program has passed it to the kernel.
#[derive(Clone, Debug)]
pub struct CallPath {
    /// The number of the open directory at which a relative path starts; `None` for the current directory.
    pub(crate) dir: Option<i32>,
    pub(crate) path: PathBuf,
}

impl CallPath {
    /// A path that is absolute, or starts at the program's current directory.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { dir: None, path: path.into() }
    }
}

/// A system call that has not happened yet.
#[derive(Debug)]
#[non_exhaustive]
pub enum FileCall {
    /// `execve`, with the new program's name and arguments.
    Execute(Vec<OsString>),
    /// `unlink`.
    RemoveFile(CallPath),
    /// `rmdir`.
    RemoveDirectory(CallPath),
    /// `open` with `O_TRUNC` or `O_EXCL`.
    Overwrite(CallPath),
    /// `rename`.
    Rename {
        /// The old name.
        from: CallPath,
        /// The new name.
        to: CallPath,
        /// The flags of `renameat2`, such as `RENAME_NOREPLACE`.
        flags: u32,
    },
    /// `link`.
    Link {
        /// The existing name.
        from: CallPath,
        /// The further name.
        to: CallPath,
    },
}

/// The answer to a call.
#[derive(Debug)]
#[non_exhaustive]
pub enum CallVerdict {
    /// The kernel carries it out.
    Proceed,
    /// The kernel does nothing, and the program gets this result.
    Return(rustix::io::Result<()>),
}

/// Answers the calls of all processes of a program.
pub trait FileCallWatcher: Debug + Send + Sync {
    /// Whether it gets [`FileCall::RemoveFile`], [`FileCall::Rename`] and [`FileCall::Link`]. A signal can make a call that
    /// waits for the watcher fail with `EINTR`, which programs do not expect of these.
    fn wants_names(&self) -> bool;

    /// Whether it gets [`FileCall::Overwrite`], which programs make far more often than the others.
    fn wants_overwrites(&self) -> bool;

    /// Whether it gets [`FileCall::Execute`] for the program with this file name.
    fn wants_program(&self, name: &str) -> bool;

    /// Gets the thread that is about to start the program. Its sandbox is complete.
    fn begin(&self, first: CallingThread);

    /// Answers one call.
    fn answer(&self, caller: CallingThread, call: &FileCall) -> CallVerdict;
}

/// Whether this node can watch its programs. `of_other_user`: they run as another user than the node.
pub fn can_watch(of_other_user: bool) -> bool {
    crate::platform::can_hold_calls() && crate::platform::can_read_callers(of_other_user)
}
