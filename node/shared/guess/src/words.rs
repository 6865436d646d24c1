//! Guesses from the words of a command and of its scripts.

pub mod paths;
pub mod programs;
