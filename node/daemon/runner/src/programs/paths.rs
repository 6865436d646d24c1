//! Finds out whether the user of this device has a program at a path such as `~/bin/tool`, which no list of names has.

use std::path::PathBuf;

/// Marks a path among the names that a device is asked for.
const PREFIX: &str = "path:";

pub(super) fn name_for(path: &str) -> String {
    [PREFIX, path].concat()
}

pub(super) fn is_path(name: &str) -> bool {
    name.starts_with(PREFIX)
}

/// Blocks. Files that are no programs stay secret.
pub(super) fn is_found(name: &str) -> bool {
    let file = name.strip_prefix(PREFIX).and_then(expand).and_then(|path| path.metadata().ok());
    file.is_some_and(|file| file.is_file() && is_executable(&file))
}

fn expand(path: &str) -> Option<PathBuf> {
    match path.strip_prefix("~/") {
        Some(below) => Some(std::env::home_dir()?.join(below)),
        None => path.starts_with('/').then(|| path.into()),
    }
}

#[cfg(unix)]
fn is_executable(file: &std::fs::Metadata) -> bool {
    std::os::unix::fs::MetadataExt::mode(file) & 0o111 != 0
}

/// A shell on this system has other paths than a command.
#[cfg(not(unix))]
const fn is_executable(_: &std::fs::Metadata) -> bool {
    false
}
