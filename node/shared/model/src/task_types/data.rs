//! Reads and checks the field `data` of a command's payload.

use super::command::{InputFile, InputTree, PATH_BYTES_MAX, relative_path};
use super::places::absolute_path;
use crate::command::data_entry::DataEntry;
use crate::task::error::TaskError;
use rc_node_base::file_details::FileLink;
use rc_node_base::parse_error::json_cause;
use rc_scheduler::BlobHash;
use serde::Deserialize;
use serde_json::Value;
use std::path::PathBuf;

/// Most entries: as many as a result lists, so that its files can be passed on.
const ENTRIES_MAX: usize = rc_node_base::file_details::SINGLE_FILES_MAX;

/// Read-only input of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DataInput {
    /// Relative to the work directory, or absolute.
    pub path: PathBuf,
    /// The content; `None` for a URL that the node has not downloaded yet.
    pub blob: Option<BlobHash>,
    /// The kind of content.
    pub kind: DataKind,
    /// The absolute path by which the user has named it. The command finds it there, too, if that path is free.
    pub origin: Option<PathBuf>,
}

/// The way in which a command sees a blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DataKind {
    /// A file.
    File,
    /// A file that may be run.
    Program,
    /// The directory whose root the blob is.
    Directory,
}

/// Checks the entries against each other, and against those of `in`. Data may lie in a directory of `in`.
pub(super) fn data_inputs(
    list: Option<&Value>,
    files: &[InputFile],
    trees: &[InputTree],
    origins: &[FileLink],
) -> Result<Vec<DataInput>, TaskError> {
    let Some(list) = list else { return Ok(Vec::new()) };
    let entries = Vec::<DataEntry>::deserialize(list).map_err(|error| {
        let cause = json_cause(&error, "");
        TaskError::invalid(format!("`data` must be a list of {{path, blob}} or {{path, url}}: {cause}"))
    })?;
    if entries.len() > ENTRIES_MAX {
        let why = format!("more than {ENTRIES_MAX} entries in `data` (--data); put the files into a directory");
        return Err(TaskError::invalid(why));
    }

    let mut inputs: Vec<DataInput> = Vec::with_capacity(entries.len());
    for entry in entries {
        let shown: String = entry.path.chars().take(64).collect();
        let bad = |what: &str| TaskError::invalid(format!("`data`: {shown:?} {what}"));
        let rule =
            || format!("must be absolute or below the work directory, without `..`, of 1 to {PATH_BYTES_MAX} bytes");
        let path = relative_path(&entry.path).or_else(|| absolute_path(&entry.path)).ok_or_else(|| bad(&rule()))?;
        let is_directory = entry.directory == Some(true);

        let blob = match (&entry.blob, &entry.url) {
            (Some(hash), None) => Some(hash.parse().map_err(|_| bad("needs the hash of a blob"))?),
            (None, Some(_)) if is_directory => return Err(bad("has a `url`, which is always a file")),
            (None, Some(_)) => None,
            _ => return Err(bad("needs either `blob` or `url`")),
        };

        #[cfg(feature = "http")]
        if let Some(url) = &entry.url {
            super::http::DataUrl::read(url)
                .map_err(|error| bad(&format!("cannot be downloaded: {}", error.message)))?;
        }

        let mut taken = inputs.iter().map(|other| &other.path).chain(files.iter().map(|file| &file.path));
        if taken.any(|other| other.starts_with(&path) || path.starts_with(other))
            || trees.iter().any(|tree| tree.path.starts_with(&path))
        {
            return Err(bad("is used twice, or one path of `in` or `data` is inside another"));
        }

        let kind = match entry.executable.unwrap_or(blob.is_none()) {
            _ if is_directory => DataKind::Directory,
            true => DataKind::Program,
            false => DataKind::File,
        };

        let origin = origins.iter().find(|origin| origin.path.0 == entry.path.as_bytes());
        let origin = origin.and_then(|origin| absolute_path(str::from_utf8(&origin.target.0).ok()?));
        inputs.push(DataInput { path, blob, kind, origin });
    }
    Ok(inputs)
}

#[cfg(test)]
mod tests {
    use super::super::command::CheckedCommand;
    use serde_json::json;

    #[test]
    fn refusals_name_what_is_wrong() {
        let blob = "ab".repeat(32);
        let url = "https://example.org/a";
        for (data, expected) in [
            (json!("a"), "`data` must be a list"),
            (json!([{"path": "a"}]), "needs either `blob` or `url`"),
            (json!([{"path": "a", "blob": blob, "url": url}]), "needs either `blob` or `url`"),
            (json!([{"path": "a", "blob": "ab"}]), "needs the hash of a blob"),
            (json!([{"path": "../a", "blob": blob}]), "without `..`"),
            (json!([{"path": "/etc/../a", "blob": blob}]), "without `..`"),
            (json!([{"path": "/", "blob": blob, "directory": true}]), "without `..`"),
            (json!([{"path": ".", "blob": blob, "directory": true}]), "without `..`"),
            (json!([{"path": "a", "url": url, "directory": true}]), "always a file"),
            (json!([{"path": "a", "blob": blob}, {"path": "a/b", "blob": blob}]), "inside another"),
            (json!([{"path": "copied", "blob": blob}]), "inside another"),
            (json!(vec![json!({"path": "a", "blob": blob}); 49]), "more than 48 entries"),
            #[cfg(feature = "http")]
            (json!([{"path": "a", "url": "ftp://example.org/a"}]), "must begin with http"),
            #[cfg(feature = "http")]
            (json!([{"path": "a", "url": format!("{url}#sha265={blob}")}]), "#sha256="),
            #[cfg(feature = "http")]
            (json!([{"path": "a", "url": format!("{url}#sha256=abc")}]), "64 hexadecimal"),
        ] {
            let payload = json!({"argv": ["ls"], "in": [{"path": "copied/x", "blob": blob}], "data": data});
            let error = CheckedCommand::read(&payload).unwrap_err();
            assert!(error.message.contains(expected), "{expected}: {}", error.message);
        }
    }
}
