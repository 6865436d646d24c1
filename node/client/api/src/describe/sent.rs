//! Describes in a command's payload the files and directories that are sent with it.
//!
//! The payload's field `in` lists them. Their modes, dates and other *details* go into a variable in `env`.

use crate::system;
use rc_node_base::file_details::{BytePath, FileDetails, FileLink, InputDetails, MODE_BITS, to_nanoseconds};
use rc_node_model::command::payload::{CommandFile, CommandPayload};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::path::Path;

/// Placeholder for a blob's hash until the blob is uploaded.
pub const NO_HASH: &str = "0000000000000000000000000000000000000000000000000000000000000000";
/// Longest path in `in`, in bytes.
const PATH_BYTES_MAX: usize = 1_000;

/// A file or a directory that is sent with a command.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SentFile {
    /// Its path on the device.
    pub name: BytePath,
    /// The hash of its content.
    pub blob: String,
    /// Whether it is a program.
    pub executable: bool,
    /// Its mode and date.
    pub details: FileDetails,
    /// For a directory, the total length of its blobs. `None` marks a single file.
    pub tree_bytes: Option<u64>,
    /// The command gets the same local file under another name, too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_twin: bool,
}

impl SentFile {
    /// The file at `path`, which has this `metadata`, before it is uploaded.
    pub fn new(name: Vec<u8>, path: &Path, metadata: &Metadata) -> Self {
        let details = FileDetails {
            path: None,
            mode: system::mode(metadata).map(|mode| mode & MODE_BITS),
            modified_ns: metadata.modified().ok().and_then(to_nanoseconds),
            linked: path.is_symlink() || system::has_other_names(metadata),
        };
        let executable = system::is_executable(metadata);
        Self { name: BytePath(name), blob: NO_HASH.to_owned(), executable, details, tree_bytes: None, has_twin: false }
    }

    /// A directory before it is uploaded.
    pub fn directory(name: Vec<u8>) -> Self {
        let blob = NO_HASH.to_owned();
        let details = FileDetails::default();
        Self { name: BytePath(name), blob, executable: false, details, tree_bytes: Some(0), has_twin: false }
    }

    /// Whether it has kept the name of this local file.
    pub(super) fn has_name_of(&self, local: &Path) -> bool {
        self.listed_name().is_some_and(|name| Path::new(name).file_name() == local.file_name())
    }

    /// Its path, if `in` can hold it.
    pub fn listed_name(&self) -> Option<&str> {
        std::str::from_utf8(&self.name.0).ok().filter(|name| name.len() <= PATH_BYTES_MAX)
    }
}

/// Finds the sent files whose local paths lead to one file. Marks them, and returns the value of [`InputDetails::twins`].
/// A path that is sent under two names gives two copies, so it has no twins.
///
/// Pass only the files that may come back under their own names. Others stay copies, because a hard link has effects of its
/// own: `sort orig > a` empties both names.
pub fn find_twins(mut files: Vec<(&Path, &mut SentFile)>) -> Vec<FileLink> {
    let mut by_file = BTreeMap::<_, Vec<usize>>::new();
    for (at, (path, sent)) in files.iter().enumerate().filter(|_| files.len() > 1) {
        if let Some(id) = system::id_of(path).filter(|_| sent.tree_bytes.is_none()) {
            by_file.entry((id, sent.blob.clone())).or_default().push(at);
        }
    }

    let mut twins = Vec::new();
    for names in by_file.into_values().filter(|names| names.len() > 1) {
        if BTreeSet::from_iter(names.iter().map(|at| files[*at].0)).len() < names.len() {
            continue;
        }

        let first = files[names[0]].1.name.clone();
        for at in names {
            let sent = &mut *files[at].1;
            sent.has_twin = true;
            if sent.name != first {
                twins.push(FileLink { path: sent.name.clone(), target: first.clone(), hard: true });
            }
        }
    }
    // The order of inodes must not change the request.
    twins.sort_unstable_by(|one, other| one.path.cmp(&other.path));
    twins
}

/// A substitute name for the file at this index of `in`, if `in` cannot hold its path. The real path is in the details.
fn stand_in(at: usize) -> String {
    format!("rc-input-{at}")
}

/// The files that a payload lists.
pub(crate) fn sent_files(payload: &RawValue) -> Vec<SentFile> {
    let payload = CommandPayload::decode(payload.get().as_bytes());
    // In a flow, an entry may be a placeholder.
    let entries: Vec<serde_json::Value> = payload.files.read_as().unwrap_or_default();
    let InputDetails { files: details, twins, .. } = payload.details();
    let details = details.into_iter().chain(std::iter::repeat_with(FileDetails::default));

    let mut sent = Vec::new();
    for (entry, details) in entries.into_iter().zip(details) {
        let Ok(CommandFile { path, blob, executable, directory, bytes }) = serde_json::from_value(entry) else {
            continue;
        };
        let name = details.path.clone().unwrap_or(BytePath(path.into_bytes()));
        sent.push(SentFile {
            tree_bytes: (directory == Some(true)).then(|| bytes.unwrap_or(0)),
            has_twin: twins.iter().any(|twin| twin.path == name || twin.target == name),
            name,
            blob,
            executable: executable.unwrap_or(false),
            details,
        });
    }
    sent
}

/// The details that a payload with an idempotency key may have: only the mode of a private file.
///
/// A repeated key must come with the same payload, even after `touch` or under another umask, so dates and modes are
/// left out. The exception is a mode without rights for group and others, because keeping a file private matters more.
fn keyed_details(file: &FileDetails) -> FileDetails {
    FileDetails { mode: file.mode.filter(|mode| mode & 0o077 == 0), ..FileDetails::default() }
}

/// Lists files and directories in a payload. Set the payload's `env` first, because the details are added to it.
pub fn list_files(payload: &mut CommandPayload<'_>, files: &[SentFile], directories: Vec<FileDetails>, is_keyed: bool) {
    let mut details = InputDetails { umask: Some(system::umask()), directories, ..InputDetails::default() };
    let mut listed = Vec::new();
    for (at, file) in files.iter().enumerate() {
        let first_directory = || file.name.to_string().split_inclusive('/').next().unwrap_or_default().to_owned();
        let path = file.listed_name().map_or_else(|| first_directory() + &stand_in(at), str::to_owned);
        let bytes = file.tree_bytes;
        let directory = file.tree_bytes.map(|_| true);
        let executable = directory.is_none().then_some(file.executable);
        listed.push(CommandFile { blob: file.blob.clone(), bytes, directory, executable, path });

        let path = file.listed_name().is_none().then(|| file.name.clone());
        details.files.push(FileDetails { path, ..file.details.clone() });
    }

    if !listed.is_empty() {
        payload.files.set(listed);
    }

    if is_keyed {
        details = InputDetails { files: details.files.iter().map(keyed_details).collect(), ..InputDetails::default() };
        if details.files.iter().all(|file| file.mode.is_none()) {
            return;
        }
    }

    payload.set_details(&details);
}
