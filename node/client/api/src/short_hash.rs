//! A hash that is short enough for the lines of a journal and for names of files.

use crate::system::path_bytes;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs::Metadata;
use std::path::Path;
use std::time::SystemTime;

/// A short hash: of a path, of a content, or of a file's length and date, which is called its stamp.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ShortHash([u8; 16]);

impl From<ShortHash> for String {
    fn from(digest: ShortHash) -> Self {
        format!("{:032x}", u128::from_be_bytes(digest.0))
    }
}

impl TryFrom<String> for ShortHash {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::of_hex(text.as_bytes()).ok_or("not a digest")
    }
}

impl ShortHash {
    /// The hash of any bytes.
    pub fn of(bytes: &[u8]) -> Self {
        Self(blake3::hash(bytes).as_bytes().first_chunk().copied().unwrap_or_default())
    }

    /// Reads the form in which a hash is stored.
    pub fn of_hex(text: &[u8]) -> Option<Self> {
        let text = str::from_utf8(text).ok().filter(|text| text.len() == 32)?;
        Some(Self(u128::from_str_radix(text, 16).ok()?.to_be_bytes()))
    }

    /// The same for all ways to a file's directory.
    pub fn of_path(path: &Path) -> Self {
        let real =
            path.parent().zip(path.file_name()).and_then(|(dir, name)| Some(dir.canonicalize().ok()?.join(name)));
        Self::of_real_path(real.as_deref().unwrap_or(path))
    }

    /// As [`Self::of_path`], if no link leads to the file's directory.
    pub fn of_real_path(path: &Path) -> Self {
        Self::of(&path_bytes(path))
    }

    /// Stands for the file of the command with this number, if commands get none.
    pub fn of_number(number: u64) -> Self {
        Self::of(&number.to_le_bytes())
    }

    /// The same for the same files in the same order; `None` for a single file.
    pub fn of_group(files: impl Iterator<Item = Self>) -> Option<Self> {
        let mut seen = HashSet::new();
        let all: Vec<_> = files.filter(|file| seen.insert(*file)).flat_map(|file| file.0).collect();
        (seen.len() > 1).then(|| Self::of(&all))
    }

    /// The content of the blob with this hash.
    pub fn of_blob(hash: &str) -> Self {
        Self::of(hash.as_bytes())
    }

    fn of_state(name: &OsStr, bytes: u64, modified: Option<SystemTime>) -> Self {
        let modified = modified.and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok()).unwrap_or_default();
        Self::of(&[&bytes.to_le_bytes()[..], &modified.as_nanos().to_le_bytes(), name.as_encoded_bytes()].concat())
    }

    /// The hash of a name, and of the length and date of its file.
    pub fn named_stamp(name: &OsStr, about: &Metadata) -> Self {
        Self::of_state(name, about.len(), about.modified().ok())
    }

    /// The stamp of a file.
    pub fn stamp(about: &Metadata) -> Self {
        Self::named_stamp(OsStr::new(""), about)
    }

    /// The stamp that a file of this length and date will have.
    pub fn future_stamp(bytes: u64, modified: SystemTime) -> Self {
        Self::of_state(OsStr::new(""), bytes, Some(modified))
    }

    /// The stamp of a regular file.
    pub fn stamp_at(path: &Path) -> Option<Self> {
        path.metadata().ok().filter(Metadata::is_file).map(|about| Self::stamp(&about))
    }
}
