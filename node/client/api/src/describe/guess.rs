//! Chooses the files that go along with a command, and their paths. Lines without `--here` rely on that.
//!
//! [`rc_node_guess`] reads the command's words; these modules compare its guesses with the inputs and the disk.

mod names;
mod payload;

pub use names::InputNaming;
pub use payload::{appended_files, named_directories, named_files};
