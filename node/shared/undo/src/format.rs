//! The journal of a run: a [`RunHeader`], and two lines of JSON for each change, one before it and one after it. The Python
//! package writes the same format. Paths are absolute, and have no link above their last part.

use rc_node_base::file_details::{BytePath, to_nanoseconds};
use rc_node_base::file_system::{FileId, file_id, has_other_names, mode};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::BufRead;
use std::path::{Path, PathBuf};

/// FAT rounds dates by up to two seconds, and exFAT to multiples of ten milliseconds.
pub(crate) const DATE_ROUNDING_NS: u64 = 2_000_000_000;
const COARSE_DATE_NS: i64 = 10_000_000;

/// The first line of a journal.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RunHeader {
    /// The directory in which the run was started.
    pub folder: BytePath,
    /// The id of its task, batch or `map`.
    pub job: String,
    /// The id of the `map` whose failures this job has run again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mends: Option<String>,
    /// Its command line.
    pub words: Vec<String>,
    /// It has taken that job's changes back.
    pub is_undo: bool,
    /// The journal from which `--resume` knows the job, and the run's number there.
    pub resumed_from: Option<(BytePath, u32)>,
    /// Recognises the folder at another path.
    pub(crate) folder_id: Option<FolderId>,
    /// The id of the run that `undo` has taken back with this one. That run stays until all of it is taken back.
    pub takes_back: Option<String>,
    /// The ids of all runs that the same call of `undo` was to take back, in that order. Empty if it had only one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub undo_call: Vec<String>,
}

/// Identifies a directory through renames and mounts. The number of its disk would not last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FolderId {
    pub(crate) inode: u64,
    /// `None` if the system does not tell.
    born_ns: Option<i64>,
}

impl FolderId {
    pub(crate) fn of(dir: &Path) -> Option<Self> {
        let found = dir.symlink_metadata().ok().filter(std::fs::Metadata::is_dir)?;
        let born_ns = found.created().ok().and_then(to_nanoseconds).filter(|born| *born > 0);
        Some(Self { inode: file_id(&found)?.1, born_ns })
    }

    /// An inode alone is not enough: a new directory gets that of a removed one, and the tops of all disks share a few.
    pub(crate) fn is_certainly(self, dir: &Path) -> bool {
        self.born_ns.is_some() && Self::of(dir) == Some(self)
    }

    pub(crate) fn is_probably(self, dir: &Path) -> bool {
        Self::of(dir).is_some_and(|found| found == self || (self.born_ns.is_none() && found.inode == self.inode))
    }

    /// FAT numbers its inodes anew at each mount.
    pub(crate) fn has_birth_of(self, dir: &Path) -> bool {
        self.born_ns.is_some() && Self::of(dir).is_some_and(|found| found.born_ns == self.born_ns)
    }
}

/// All that can be seen of a path without reading it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PathState {
    Absent,
    Directory { mode: Option<u32> },
    Link { target: BytePath },
    File { bytes: u64, modified_ns: i64, mode: Option<u32> },
}

impl PathState {
    pub(crate) fn of(path: &Path) -> Self {
        match path.symlink_metadata() {
            Err(_) => Self::Absent,
            Ok(found) if found.is_dir() => Self::Directory { mode: mode(&found) },
            Ok(found) if found.is_symlink() => {
                Self::Link { target: BytePath::of(&path.read_link().unwrap_or_default()) }
            }
            Ok(found) => {
                let modified_ns = found.modified().ok().and_then(to_nanoseconds).unwrap_or(0);
                Self::File { bytes: found.len(), modified_ns, mode: mode(&found) }
            }
        }
    }

    pub(crate) const fn file_bytes(&self) -> Option<u64> {
        if let Self::File { bytes, .. } = self { Some(*bytes) } else { None }
    }

    /// Whether both are files of one length, whose dates differ by at most so much.
    pub(crate) const fn is_same_file(&self, other: &Self, tolerance_ns: u64) -> bool {
        let Self::File { bytes, modified_ns, .. } = *self else { return false };
        let Self::File { bytes: other_bytes, modified_ns: other_ns, .. } = *other else { return false };
        bytes == other_bytes && modified_ns.abs_diff(other_ns) <= tolerance_ns
    }

    /// Whether it is an earlier state, whose date a disk may have rounded since.
    pub(crate) fn is_still(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::File { modified_ns, mode, .. }, Self::File { mode: earlier_mode, .. })
                if modified_ns % COARSE_DATE_NS == 0 =>
            {
                mode == earlier_mode && self.is_same_file(earlier, DATE_ROUNDING_NS)
            }
            _ => self == earlier,
        }
    }

    pub(crate) const fn is_directory(&self) -> bool {
        matches!(self, Self::Directory { .. })
    }
}

/// The id of a file that has other names.
pub(crate) fn linked_id(path: &Path) -> Option<FileId> {
    file_id(&path.symlink_metadata().ok().filter(|found| found.is_file() && has_other_names(found))?)
}

pub(crate) fn inode_of(path: &Path) -> Option<u64> {
    file_id(&path.symlink_metadata().ok()?).map(|(_, inode)| inode)
}

/// A path before the run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct OriginalPath {
    pub(crate) state: PathState,
    /// The file with its content, which may be gone. `None` if the content is still at the beginning of the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kept: Option<BytePath>,
    /// The file's id, if it had other names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) linked: Option<FileId>,
    /// The file's inode, which tells the file itself from a copy of it. A stored run may lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) inode: Option<u64>,
    /// The run has written into the file, so that those names have changed, too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_in_place: bool,
}

impl OriginalPath {
    pub(crate) fn kept_path(&self) -> Option<PathBuf> {
        self.kept.as_ref().map(BytePath::to_path)
    }

    /// Takes over the state of a kept file whose length has changed: a program that had the file open has gone on writing
    /// to it. A shorter copy does not count, because a crash has cut it.
    pub(crate) fn follow_kept_file(&mut self) {
        let Some((kept, recorded_bytes)) = self.kept_path().zip(self.state.file_bytes()) else { return };
        let now = PathState::of(&kept);
        let Some(bytes) = now.file_bytes().filter(|bytes| *bytes != recorded_bytes) else { return };

        if bytes > recorded_bytes || (self.inode.is_some() && inode_of(&kept) == self.inode) {
            self.state = now;
        }
    }

    /// The file with its content, if that is there and whole.
    pub(crate) fn intact_copy(&self) -> Option<PathBuf> {
        self.kept_path().filter(|kept| PathState::of(kept).file_bytes() == self.state.file_bytes())
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum JournalLine {
    Before {
        path: BytePath,
        /// `None` if an earlier line has it.
        original: Option<OriginalPath>,
        /// The hash of the new content.
        blob: Option<String>,
    },
    /// The state of the path of the line before, if the change has succeeded.
    After(PathState),
}

/// All that a run has done to one path since anybody else has changed it.
#[derive(Debug)]
pub(crate) struct PathHistory {
    pub(crate) original: OriginalPath,
    /// The state after the last finished change.
    pub(crate) left: Option<PathState>,
    /// The hash of the last change, and whether that change was finished.
    pub(crate) blob: Option<String>,
    pub(crate) is_finished: bool,
}

/// The lines after the header. A crash may have cut any of them.
pub(crate) fn lines(journal: impl BufRead) -> impl Iterator<Item = JournalLine> {
    journal.split(b'\n').map_while(Result::ok).filter_map(|line| serde_json::from_slice(&line).ok())
}

pub(crate) fn histories(lines: impl Iterator<Item = JournalLine>) -> BTreeMap<PathBuf, PathHistory> {
    let mut all = BTreeMap::<_, PathHistory>::new();
    let mut last = PathBuf::new();
    for line in lines {
        match line {
            JournalLine::Before { path, original, blob } => {
                last = path.to_path();
                if let Some(original) = original {
                    let left = all.remove(&last).and_then(|earlier| earlier.left);
                    all.insert(last.clone(), PathHistory { original, left, blob, is_finished: false });
                } else if let Some(history) = all.get_mut(&last) {
                    history.blob = blob;
                    history.is_finished = false;
                }
            }
            JournalLine::After(state) => {
                if let Some(history) = all.get_mut(&std::mem::take(&mut last)) {
                    history.left = Some(state);
                    history.is_finished = true;
                }
            }
        }
    }
    all
}

/// The fuzz target: reads bytes as a journal.
pub fn fuzz_journal(bytes: &[u8]) {
    drop(histories(lines(bytes)));
}
