//! The folder that a service or a schedule keeps in a volume. The user changes it at home, and the program on its device;
//! each side gets the other's changes file by file. Does not know how volumes are lent or copied.
//!
//! The volume has the folder in [`FILES_DIR`], and beside it a [`FolderRecord`] of the files that the user has sent.

mod disk;
mod homeward;
mod repositories;
mod stored_forms;
mod update;
mod view;

pub use disk::read_json;
pub use homeward::{HomewardReport, bring_home};
pub use stored_forms::keeps_home;
pub use update::{FolderUpdate, find_conflicts, provide_links};
pub use view::{close_view, flatten, make_part, open_view, provide_home, unflatten};

use crate::system;
use rc_node_base::file_details::BytePath;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

/// The directory of the volume that has the folder. A command with `here` keeps its folder if its volume has this path.
pub const FILES_DIR: &str = ".rc-node-folder";
/// The directory of the volume that is the home of the program.
pub const HOME_DIR: &str = ".rc-node-home";
/// The file of the volume that has the record.
pub const RECORD_FILE: &str = ".rc-node-sent";
/// The input of the command that has the [`FetchedFiles`].
pub const FETCHED_FILE: &str = ".rc-node-fetched";
/// Most paths that a message names.
const NAMED_MAX: usize = 10;

/// A path below the folder. JSON has a character for each byte, so that any name can be a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct FolderPath(PathBuf);

impl From<FolderPath> for String {
    fn from(path: FolderPath) -> Self {
        system::bytes_of(&path.0).into_iter().map(char::from).collect()
    }
}

impl TryFrom<String> for FolderPath {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let path = system::path_of(&Vec::from_iter(text.chars().map(|byte| byte as u8)));
        let is_below = !text.is_empty() && path.components().all(|part| matches!(part, Component::Normal(_)));
        // With a slash at its end, the system would follow a link.
        is_below.then(|| Self(path.components().collect())).ok_or("a path leads out of the directory")
    }
}

impl FolderPath {
    /// The log of a database, or the database of a log. One side's log would damage the other side's database.
    fn partner(&self) -> Self {
        let path = system::bytes_of(&self.0);
        let database = path.strip_suffix(b"-wal").filter(|name| name.last().is_some_and(|last| !b"/.".contains(last)));
        Self(system::path_of(database.unwrap_or(&[&path[..], b"-wal"].concat())))
    }

    /// The `.git` that it is or lies in.
    fn repository(&self) -> Option<&Path> {
        self.0.ancestors().find(|above| above.file_name().is_some_and(|name| name.eq_ignore_ascii_case(".git")))
    }
}

/// The thing at a path. Dates do not count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
enum EntryVersion {
    #[default]
    Missing,
    Directory,
    Link(BytePath),
    /// The hash, and whether it is executable.
    File(String, bool),
    /// A socket, a pipe or a device.
    Special,
}

/// The state of the user's folder when it last reached the volume.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct FolderRecord {
    /// The hashes of the last trees, the newest last. Empty until the folder is filled.
    trees: Vec<String>,
    sent: BTreeMap<FolderPath, EntryVersion>,
    /// The files among `sent` that have had content of the program.
    written: BTreeSet<FolderPath>,
    /// The links to the command's other inputs.
    links: BTreeSet<FolderPath>,
    #[serde(flatten)]
    form: stored_forms::FolderForm,
}

/// The program's files that were brought to one directory of the user: for each, the version that was sent, and the one
/// that was fetched.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FetchedFiles(BTreeMap<FolderPath, (EntryVersion, EntryVersion)>);

impl FolderRecord {
    fn sent(&self, path: &FolderPath) -> &EntryVersion {
        self.sent.get(path).unwrap_or(&EntryVersion::Missing)
    }

    /// The last version that both sides have had. A fetched one counts until the user sends another.
    fn shared<'a>(&'a self, path: &FolderPath, fetched: &'a FetchedFiles) -> &'a EntryVersion {
        let sent = self.sent(path);
        fetched.0.get(path).filter(|(sent_then, _)| sent_then == sent).map_or(sent, |(_, version)| version)
    }
}

/// The first of these paths, for a message.
pub fn named(paths: &[PathBuf]) -> String {
    let first = Vec::from_iter(paths.iter().take(NAMED_MAX).map(|path| path.to_string_lossy())).join(", ");
    if paths.len() > NAMED_MAX { format!("{first} and {} more", paths.len() - NAMED_MAX) } else { first }
}

/// The fuzz target. A command can change the record, whose paths must stay in the folder.
pub fn fuzz_record(bytes: &[u8]) {
    for path in serde_json::from_slice::<FolderRecord>(bytes).unwrap_or_default().sent.keys() {
        assert!(path.0.components().chain(path.partner().0.components()).all(|it| matches!(it, Component::Normal(_))));
    }
}
