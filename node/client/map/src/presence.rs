//! Notices that the directories of a command have gone away while it ran. Writing its results then would create them
//! anew, or hide the results below a mount point.

use super::layout::JobLayout;
use rc_node_client::system::{FileId, file_id};
use std::path::{Path, PathBuf};

/// The directories of a command as they were at its start; that of its file comes first.
#[derive(Debug, Default)]
pub struct DirectoryMarks(Vec<(PathBuf, Option<FileId>)>);

impl DirectoryMarks {
    /// Looks at the directories now.
    pub fn new(layout: &JobLayout) -> Self {
        let dirs = layout.files().filter_map(Path::parent).chain(layout.dirs.iter().map(PathBuf::as_path));
        Self(dirs.map(|dir| (dir.to_owned(), dir.metadata().ok().and_then(|about| file_id(&about)))).collect())
    }

    /// The directories that are missing, or have an empty one in their place. None, if that of the file is there.
    pub fn away(&self) -> Vec<&Path> {
        let is_away = |(dir, id): &&(PathBuf, Option<FileId>)| {
            // A share gets another id each time that it is mounted.
            let is_same = dir.metadata().is_ok_and(|about| file_id(&about) == *id);
            !is_same && !dir.read_dir().is_ok_and(|mut names| names.next().is_some())
        };
        if self.0.first().is_none_or(|own| !is_away(&own)) {
            return Vec::new();
        }
        self.0.iter().filter(is_away).map(|(dir, _)| dir.as_path()).collect()
    }
}
