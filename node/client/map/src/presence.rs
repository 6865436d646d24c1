//! Notices that the directories of a command have gone away while it ran. Writing its results then would create them
//! anew, or hide the results below a mount point.

use super::layout::JobLayout;
use rc_node_client::system::{FileId, file_id};
use std::path::{Path, PathBuf};

/// A directory as it was when the command started.
#[derive(Debug)]
struct DirectoryMark {
    path: PathBuf,
    id: Option<FileId>,
}

impl DirectoryMark {
    fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), id: path.metadata().ok().and_then(|metadata| file_id(&metadata)) }
    }

    /// Whether the directory is missing, or an empty one is in its place.
    fn is_away(&self) -> bool {
        let is_same = self.path.metadata().is_ok_and(|metadata| file_id(&metadata) == self.id);
        // Another id alone proves nothing, because a share gets a new id each time that it is mounted.
        !is_same && !self.path.read_dir().is_ok_and(|mut names| names.next().is_some())
    }
}

/// The directories of a command as they were at its start. The directory of its file comes first.
#[derive(Debug, Default)]
pub struct DirectoryMarks(Vec<DirectoryMark>);

impl DirectoryMarks {
    /// Looks at the directories now.
    pub fn new(layout: &JobLayout) -> Self {
        let dirs = layout.files().filter_map(Path::parent).chain(layout.dirs.iter().map(PathBuf::as_path));
        Self(dirs.map(DirectoryMark::new).collect())
    }

    /// The directories that are missing, or have an empty one in their place. Empty while the file's directory is there.
    pub fn away(&self) -> Vec<&Path> {
        if !self.0.first().is_some_and(DirectoryMark::is_away) {
            return Vec::new();
        }
        self.0.iter().filter(|mark| mark.is_away()).map(|mark| mark.path.as_path()).collect()
    }
}
