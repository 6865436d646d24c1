//! Reads the field `here` of a command, which runs in a copy of the submitter's current directory.

use super::command::{CheckedCommand, InputTree, path_below};
use crate::json::payload_fields::PayloadFields;
use crate::task::error::TaskError;
use rc_node_base::file_details::FolderHints;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The pattern of `out` for all changes.
pub const ALL_CHANGES: &str = "**";
/// Most entries of [`FolderOrigin::left_out`].
pub const LEFT_OUT_MAX: usize = 256;

/// The value of `here`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FolderOrigin {
    /// The caches and virtual environments in the folder that were not sent. Files at these paths are no results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<PathBuf>,
    /// The folder's absolute path on the submitter's device.
    pub path: PathBuf,
}

/// The folder of a checked command.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct CommandFolder {
    /// The folder on the submitter's device.
    pub origin: FolderOrigin,
    /// The first directory of `in`. Without one, the work directory stands for the folder.
    pub tree: Option<InputTree>,
    /// Further details of the folder.
    pub hints: FolderHints,
}

/// The `.git` that a path is or lies in. Some file systems ignore case.
pub fn repository_of(path: &Path) -> Option<&Path> {
    path.ancestors().find(|above| above.file_name().is_some_and(|name| name.eq_ignore_ascii_case(".git")))
}

/// Whether a path is a branch, a tag, the stash or `HEAD` of a repository.
pub fn is_git_reference(path: &Path) -> bool {
    let below = repository_of(path).and_then(|git| path.strip_prefix(git).ok());
    below.is_some_and(|below| {
        below.iter().any(|name| ["refs", "reftable", "packed-refs", "HEAD"].iter().any(|it| name == *it))
    })
}

impl CommandFolder {
    /// The folder's path below the work directory.
    pub fn dir(&self) -> &Path {
        self.tree.as_ref().map_or(Path::new(""), |tree| &tree.path)
    }

    /// The folder's path below the submitter's home directory. The requests of services and those with a key have no
    /// hints, so the usual places of home directories count for them.
    pub fn below_home(&self) -> Option<PathBuf> {
        if let Some(below) = &self.hints.below_home {
            return path_below(&below.0);
        }

        let mut names = self.origin.path.strip_prefix("/").ok()?.iter();
        match names.next()?.to_str()? {
            "home" | "Users" => _ = names.next()?,
            "root" => {}
            _ => return None,
        }
        path_below(names.as_path().as_os_str().as_encoded_bytes())
    }

    /// The directory in the folder because of which a change at this path below the work directory is no result.
    pub fn withholds<'a>(&'a self, path: &'a Path) -> Option<&'a Path> {
        let path = path.strip_prefix(self.dir()).ok()?;
        let mut left_out = self.origin.left_out.iter().map(PathBuf::as_path);
        repository_of(path).or_else(|| left_out.find(|dir| path.starts_with(dir)))
    }
}

pub(super) fn folder_of(
    fields: &PayloadFields<'_>,
    command: &CheckedCommand,
    hints: FolderHints,
) -> Result<Option<CommandFolder>, TaskError> {
    let Some(value) = fields.value("here") else { return Ok(None) };
    let origin = FolderOrigin::deserialize(value).ok().filter(|origin| origin.left_out.len() <= LEFT_OUT_MAX);
    let origin = origin.ok_or_else(|| TaskError::invalid("`here` must be {path, left_out}; --here sets it"))?;
    if command.warm.is_some() {
        return Err(TaskError::invalid("a warm process cannot have `here` (--here)"));
    }

    let mut entries = fields.value("in").and_then(|list| list.as_array()).into_iter().flatten();
    let first = entries.find(|entry| entry["directory"] == true).and_then(|entry| entry["path"].as_str());
    let dir = first.map(|path| Path::new(if path == "." { "" } else { path }));
    let tree = command.input_trees.iter().find(|tree| Some(&*tree.path) == dir).cloned();
    Ok(Some(CommandFolder { origin, tree, hints }))
}

#[cfg(test)]
mod tests;
