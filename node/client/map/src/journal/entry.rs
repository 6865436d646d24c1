//! The lines of a journal. A *stamp* is a hash of a file's length and date.

use rc_node_base::file_details::BytePath;
use rc_node_client::ShortHash;
use rc_node_client::system::{hash_of_content, path_bytes};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;

/// The outcomes for a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileState {
    /// The command has succeeded, and its results are here.
    Done,
    /// The command has failed, or a result is missing.
    #[default]
    Failed,
    /// `watch` found it at its first start.
    Found,
    /// An earlier run has changed it in place, and a run without `--resume` has discarded the rest of that run's journal.
    Superseded,
    /// Adds to the file's last entry that its output is printed.
    Printed,
}

/// A path in a journal: from the current directory, if it is below it.
pub fn journal_path(here: &Path, path: &Path) -> BytePath {
    BytePath(path_bytes(path.strip_prefix(here).unwrap_or(path)))
}

/// A file as a command has read or left it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FileVersion {
    /// See [`journal_path`].
    pub path: BytePath,
    pub(super) stamp: ShortHash,
    /// See [`ShortHash::of_blob`].
    pub content: ShortHash,
}

impl FileVersion {
    /// The file at `path`, whose content is this blob.
    pub fn new(here: &Path, path: &Path, stamp: ShortHash, blob: &str) -> Self {
        Self { path: journal_path(here, path), stamp, content: ShortHash::of_blob(blob) }
    }
}

/// One of the files that a command has run for, with the fields that [`JournalEntry`] has for the first one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the entry explains them")]
pub struct GroupMember {
    pub file: ShortHash,
    pub stamp: Option<ShortHash>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_changed: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<ShortHash>,
}

/// A run, and the number of its entries with results so far. On a line of its own, it confirms that all of these are on
/// the disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncMark(pub(super) u32, pub(super) u64);

/// Announces the new files of a command before they are written. Its entry follows, unless this process is killed.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct AnnouncedFiles {
    /// The command's first file.
    pub(super) of: ShortHash,
    /// The path hash and the content hash of each file.
    pub(super) new: Vec<(ShortHash, ShortHash)>,
}

/// A command has added to a result that others add to as well. Its entry follows, unless this program is killed.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SharedResultAddition {
    /// The command's files, as they were before it.
    pub(super) by: Vec<GroupMember>,
    pub(super) to: FileVersion,
    /// For `>>`, this line is written before the addition, and names the byte range that the content of `to` will get.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) span: Option<Range<u64>>,
}

impl SharedResultAddition {
    /// Whether this addition shows that an `earlier` one was announced, but never made: it begins at a byte that the file
    /// would have had already.
    pub(super) fn replaces(&self, earlier: &Self) -> bool {
        let spans = self.span.as_ref().zip(earlier.span.as_ref());
        self.to.path == earlier.to.path && spans.is_some_and(|(own, other)| own.start < other.end)
    }

    /// Whether the file has the addition. It may have been lost in a power cut.
    pub(super) fn is_in(&self, path: &Path) -> bool {
        let Some(span) = &self.span else { return ShortHash::stamp_at(path) == Some(self.to.stamp) };
        path.is_file() && hash_of_span(path, span).is_ok_and(|hash| ShortHash::of_blob(&hash) == self.to.content)
    }
}

fn hash_of_span(path: &Path, span: &Range<u64>) -> io::Result<String> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(span.start))?;
    hash_of_content(file.take(span.end.saturating_sub(span.start)))
}

/// The work of a command on one file, or on a group. A later entry of a file replaces it for that file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct JournalEntry {
    /// The digest of its path.
    pub file: ShortHash,
    /// Its path, if it is the only file of a command with results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<BytePath>,
    /// Its stamp after the command; `None` if the file is gone.
    pub stamp: Option<ShortHash>,
    /// The outcome.
    pub state: FileState,
    /// The command has changed or removed the file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_changed: bool,
    /// Its content after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content: Option<ShortHash>,
    /// The further files of its group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<GroupMember>,
    /// The variables and the input of the command.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub settings: BTreeMap<String, ShortHash>,
    /// The other files that were sent with the command.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read: Vec<FileVersion>,
    /// The results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub wrote: Vec<FileVersion>,
    /// Files that the command names, and that did not exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<BytePath>,
    /// Directories and symbolic links among the results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub made: Vec<BytePath>,
    /// The files that were removed here because the command has removed them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<BytePath>,
    /// The directories and the data that were sent with the command, which earlier lines describe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inputs: Vec<String>,
    /// A result that the commands for other files add to as well.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub added_to: Option<BytePath>,
    /// The task, if it has output that has to be printed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unprinted: Option<String>,
    /// Identifies the command, if an earlier process has sent it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent_as: Option<ShortHash>,
    /// The names of its results may not be on the disk, unless a later line confirms this mark.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mark: Option<SyncMark>,
    /// When it was written, in milliseconds since 1970. A result with a later date was edited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub noted_at: Option<u128>,
}

impl JournalEntry {
    /// An entry without results.
    pub fn new(path: &Path, stamp: Option<ShortHash>, state: FileState) -> Self {
        Self { file: ShortHash::of_path(path), stamp, state, ..Self::default() }
    }

    /// The same entry for these files.
    #[must_use]
    pub fn with_members(self, members: &[GroupMember]) -> Self {
        let Some((&GroupMember { file, stamp, is_changed, content }, others)) = members.split_first() else {
            return self;
        };
        Self { file, stamp, is_changed, content, others: others.to_vec(), ..self }
    }

    /// Whether the command is done and all is written. A command also writes an entry before it changes or removes its own
    /// files. Such an announcement marks a member as changed, but has neither its new content nor a removed path.
    pub(super) fn is_finished(&self) -> bool {
        let is_only_announced = self.members().any(|member| {
            member.is_changed && member.content.is_none() && (member.stamp.is_some() || self.removed.is_empty())
        });
        self.state == FileState::Done && !is_only_announced
    }

    /// All files that the command has run for.
    pub fn members(&self) -> impl Iterator<Item = GroupMember> {
        let Self { file, stamp, is_changed, content, .. } = *self;
        [GroupMember { file, stamp, is_changed, content }].into_iter().chain(self.others.iter().copied())
    }

    /// As [`Self::new`], if no link leads to the file's directory.
    pub(super) fn of_real_path(path: &Path, stamp: Option<ShortHash>, state: FileState) -> Self {
        Self { file: ShortHash::of_real_path(path), stamp, state, ..Self::default() }
    }

    pub(super) fn of_line(line: &[u8]) -> Option<Self> {
        serde_json::from_slice(line).ok()
    }

    pub(super) fn line(&self) -> Vec<u8> {
        json_line(self)
    }
}

pub(super) fn json_line(value: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(value).expect("all keys in a journal are text");
    line.push(b'\n');
    line
}
