//! The questions that a worker asks about the origin's files, and their answers.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Component, Path, PathBuf};

use rc_node_model::command::local_view::WantedPath;
use rc_scheduler::BlobHash;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_bytes::ByteBuf;

/// Files travel in pieces of this size, so that a program which maps a large library gets only the parts that it uses.
pub(crate) const PIECE_BYTES: u64 = 512 << 10;
/// Longest path, as on Linux.
const PATH_BYTES_MAX: usize = 4096;

/// A question about a path that is absolute and free of links. The worker's kernel follows links by itself.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum ViewQuestion {
    /// The entries of a directory that the origin offers.
    Listing(#[serde(with = "path_bytes")] PathBuf),
    /// An entry that an incomplete listing lacks.
    Name(#[serde(with = "path_bytes")] PathBuf),
    /// All entries of a directory whose listing is incomplete.
    Browse(#[serde(with = "path_bytes")] PathBuf),
    /// The piece of a file with this index.
    Piece(#[serde(with = "path_bytes")] PathBuf, u64),
}

impl ViewQuestion {
    pub(crate) fn path(&self) -> &Path {
        let (Self::Listing(path) | Self::Name(path) | Self::Browse(path) | Self::Piece(path, _)) = self;
        path
    }

    /// Whether the path is absolute, and has no `..`.
    pub(crate) fn is_valid(&self) -> bool {
        let path = self.path();
        let is_plain = path.components().skip(1).all(|part| matches!(part, Component::Normal(_)));
        path.has_root() && is_plain && path.as_os_str().len() <= PATH_BYTES_MAX
    }
}

/// The answer to a [`ViewQuestion`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ViewAnswer {
    /// The hash of an encoded [`DirListing`].
    Listing(BlobHash),
    /// The hash and the length of a piece, and the [version](DirEntry::version) of its file.
    Piece {
        hash: BlobHash,
        bytes: u64,
        version: u64,
    },
    Entry(DirEntry),
    Absent,
    /// The path is private. `is_told`: a client on the origin tells the user.
    Withheld {
        wanted: WantedPath,
        is_told: bool,
    },
}

impl ViewAnswer {
    /// The hash of the content that it names.
    pub(crate) const fn content(&self) -> Option<BlobHash> {
        match self {
            Self::Listing(hash) | Self::Piece { hash, .. } => Some(*hash),
            Self::Entry(_) | Self::Absent | Self::Withheld { .. } => None,
        }
    }
}

/// A question with its answer.
pub(crate) type ViewFact = (ViewQuestion, ViewAnswer);

/// The kind of a [`DirEntry`]. Devices, sockets and pipes are not offered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum EntryKind {
    File,
    Dir,
    Link(#[serde(with = "path_bytes")] PathBuf),
}

/// The attributes of a file, a directory or a link. Times are nanoseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DirEntry {
    #[serde(rename = "k")]
    pub(crate) kind: EntryKind,
    #[serde(rename = "p")]
    pub(crate) permissions: u16,
    #[serde(rename = "b")]
    pub(crate) bytes: u64,
    #[serde(rename = "m")]
    pub(crate) modified_ns: i64,
    #[serde(rename = "c")]
    pub(crate) changed_ns: i64,
    #[serde(rename = "i")]
    pub(crate) inode: u64,
}

impl DirEntry {
    /// A private directory that commands may pass through. It tells nothing about the real one.
    pub(crate) const PASSAGE: Self =
        Self { kind: EntryKind::Dir, permissions: 0o755, bytes: 0, modified_ns: 0, changed_ns: 0, inode: 0 };

    /// Whether both describe the same content. A new hard link changes only `changed_ns`.
    pub(crate) fn is_same_file(&self, other: &Self) -> bool {
        self.inode == other.inode && self.bytes == other.bytes && self.modified_ns == other.modified_ns
    }

    /// Changes with each change of a file, also if its date is set back.
    pub(crate) fn version(&self) -> u64 {
        let fields = [self.inode, self.bytes, self.modified_ns.cast_unsigned(), self.changed_ns.cast_unsigned()];
        rc_node_model::task_types::volume::short_hash(fields.map(u64::to_be_bytes).as_flattened())
    }

    pub(crate) const fn piece_count(&self) -> u64 {
        self.bytes.div_ceil(PIECE_BYTES)
    }
}

/// The entries of a directory that a command may see.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DirListing {
    /// Sorted by name.
    pub(crate) entries: Vec<(ByteBuf, DirEntry)>,
    /// In a public directory, the names of the private entries.
    pub(crate) private_names: Vec<ByteBuf>,
    /// The directory itself is private, so any other name may exist.
    pub(crate) is_partial: bool,
}

impl DirListing {
    pub(crate) fn entry(&self, name: &OsStr) -> Option<&DirEntry> {
        let index = self.entries.binary_search_by(|(other, _)| other.as_slice().cmp(name.as_bytes())).ok()?;
        Some(&self.entries[index].1)
    }

    /// Whether a name that has no entry needs a [`ViewQuestion::Name`].
    pub(crate) fn may_hide(&self, name: &OsStr) -> bool {
        self.is_partial || self.private_names.iter().any(|private| private.as_slice() == name.as_bytes())
    }
}

/// Encodes a path as bytes, because it need not be UTF-8.
pub(crate) mod path_bytes {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(path: &Path, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(path.as_os_str().as_bytes())
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<PathBuf, D::Error> {
        Ok(OsString::from_vec(ByteBuf::deserialize(from)?.into_vec()).into())
    }
}
