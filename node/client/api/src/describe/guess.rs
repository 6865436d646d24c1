//! Guesses from a command's words which files it uses, and where it expects them. Lines without `--here` rely on that.
//!
//! Add no guess: each one breaks some other program, and `--here` needs none.

mod line;
mod names;
mod payload;

pub use names::InputNaming;
pub use payload::{appended_files, named_directories, named_files};

/// Programs that put files into a directory if their last argument is one, and otherwise create a file of that name.
const COPIERS: [&str; 4] = ["cp", "mv", "ln", "install"];
