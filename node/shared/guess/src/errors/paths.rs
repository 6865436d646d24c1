//! Reads the errors that name a path: a file is missing, read-only or in the way.

use super::{contains_any, last_lines_with};
use crate::words::paths::mentions;
use std::path::Path;

const QUOTES: &str = "'\"`‘’“”«»";

/// Words with which programs report that they cannot rename a mount point, or a file from one mount to another.
const MOUNT_ERRORS: [&str; 2] = ["Device or resource busy", "cross-device link"];
/// The words with which git refuses a path that reaches its work tree through another mount.
const OUTSIDE_REPOSITORY: &str = "is outside repository";

/// Words with which programs report that they cannot create a file or directory, because something is in its place.
const TAKEN_WORDS: [&str; 5] =
    ["File exists", "already exists", "are the same file", "Read-only file system", "Device or resource busy"];
/// `make` and shells add their own lines to such a report.
const TAKEN_LINES: usize = 3;

/// The line in which a failed program has reported that a path is taken.
pub fn report_of_taken_path(stderr: &str) -> Option<&str> {
    stderr.lines().rev().take(TAKEN_LINES).find(|line| TAKEN_WORDS.iter().any(|words| line.contains(words)))
}

/// A kind of error about a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathError {
    /// The file or its directory does not exist.
    Missing,
    /// The file cannot be changed, moved or removed.
    ReadOnly,
}

impl PathError {
    /// Whether one of the last lines of the output has such an error and this path.
    pub fn is_reported_in(self, stderr: &str, path: &Path) -> bool {
        let phrases: &[&str] = match self {
            Self::Missing => &["No such file", "Directory nonexistent"],
            Self::ReadOnly => &["Read-only file system", "resource busy", "Permission denied", "not permitted"],
        };
        last_lines_with(stderr, phrases).any(|line| mentions(line, &path.to_string_lossy()).next().is_some())
    }
}

/// Whether a program could not rename a mount point, or a file from one mount to another.
pub fn reports_mount_error(stderr: &str) -> bool {
    contains_any(stderr, &MOUNT_ERRORS)
}

/// The beginnings of the lines in which git refuses a path as outside its repository. Each contains the path.
pub fn refused_by_git(stderr: &str) -> impl Iterator<Item = &str> {
    stderr.lines().filter_map(|line| Some(line.split_once(OUTSIDE_REPOSITORY)?.0))
}

/// Whether a report names this very path, and not only a path below it.
pub fn names_path_itself(report: &str, path: &str) -> bool {
    let is_inside = |at: usize| report[at + path.len()..].strip_prefix('/').is_some_and(starts_with_name);
    mentions(report, path).any(|at| !is_inside(at))
}

fn starts_with_name(text: &str) -> bool {
    text.starts_with(|first: char| !"'\"’: ".contains(first))
}

/// Whether a report says that a file, or a module of Python or Node.js, is missing.
pub fn reports_missing_file_or_module(report: &str) -> bool {
    contains_any(report, &["No such file", "ModuleNotFoundError", "Cannot find module"])
}

/// Whether a report names an argument of the command that is not an option.
pub fn names_argument(report: &str, argv: &[String]) -> bool {
    argv.iter().skip(1).any(|word| !word.starts_with('-') && report.contains(word))
}

/// The last absolute path in a line that reports a missing file.
pub fn missing_absolute_path(line: &str) -> Option<&Path> {
    if !line.contains("No such file") {
        return None;
    }

    let mut words = line.split(|c: char| c.is_whitespace() || c == ':' || QUOTES.contains(c));
    words.rfind(|word| word.starts_with('/')).map(Path::new)
}

/// The parts of a line between colons and quotes, without the first part, which usually names the reporting program.
pub fn fields_of(line: &str) -> impl Iterator<Item = &str> {
    line.split(|c| c == ':' || QUOTES.contains(c)).skip(1)
}

/// The words of a line, without the quotes and the punctuation around a path.
pub fn words_of(line: &str) -> impl Iterator<Item = &str> {
    line.split(|c: char| c.is_whitespace() || QUOTES.contains(c) || ":;,=()[]<>".contains(c))
}
