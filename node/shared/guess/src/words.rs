//! Guesses from the words of a command and of its scripts what the command will do.

pub mod files;
pub mod input_names;
pub mod links;
pub mod map_line;
pub mod paths;
#[cfg(target_os = "linux")]
pub mod program_intent;
pub mod programs;
pub mod python;
pub mod typed;
pub mod variables;

/// Programs that put files into a directory if their last argument is one, and otherwise create a file of that name.
const COPIERS: [&str; 4] = ["cp", "mv", "ln", "install"];
