//! The advice for a Python module that a command did not find.

use super::split_name;

/// Longest name of a module that gets advice, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// The advice for a program of a virtual environment.
pub const VIRTUAL_ENVIRONMENT_ADVICE: &str = "a virtual environment works only where it was made; activate it, add \
    --with local:python, and call its programs by name";

/// A Python module that a command did not find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissingModule<'a>(&'a str);

impl<'a> MissingModule<'a> {
    /// The module that a line of Python's or pytest's output reports.
    pub fn reported(line: &'a str) -> Option<Self> {
        let (before, name) = line.trim_end().split_once(": No module named ")?;
        let reporter = before.rsplit([' ', '/', '(']).next()?;
        let name = name.trim_end_matches(')').trim_matches('\'');
        let is_python = ["ModuleNotFoundError", "ImportError"].contains(&reporter) || reporter.starts_with("python");
        let is_name = (1..=NAME_BYTES_MAX).contains(&name.len()) && split_name(name).1.is_empty();
        (is_python && is_name).then_some(Self(name))
    }

    /// The module with this name.
    pub const fn new(name: &'a str) -> Self {
        Self(name)
    }

    /// Its name, with those of the packages above it.
    pub const fn name(self) -> &'a str {
        self.0
    }

    /// Says that it is missing, with this advice.
    pub fn message_with(self, advice: &str) -> String {
        format!("Python cannot find the module `{}` ({advice})", self.0)
    }

    /// The error of the command. A device cannot know whether the module is the user's own.
    pub fn message(self) -> String {
        self.message_with(
            "if it is your own, send it with --in; if your shell's Python has it, add --with local:python3; otherwise \
             name its package with --with pip:NAME",
        )
    }
}
