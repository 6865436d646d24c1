//! The blobs of a directory. Does not know the disk.
//!
//! The entries are sorted by path, each directory before its content, and cut into segments. A segment has an *index*,
//! a blob with its entries, and a *pack*, a blob with the contents of its small files. A large file is a blob of its
//! own. The cuts follow from hashes of the paths, so a change leaves all other segments as they are.
//!
//! The *root* is a list of all these blobs, the indexes first and in order. After it come [`MARK`] and the numbers of
//! indexes, of entries and of bytes in files. Numbers are big-endian.
//!
//! In version 2, a large file may be cut into *pieces* instead. A tree without such a file has version 1.

use crate::error::TreeError;
use crate::pieces::piece_lengths;
use rc_node_base::file_details::MODE_BITS;
use rc_node_base::units::show_size;
use rc_node_store::blobs::{LIST_MEMBERS_MAX, encode_list, read_list};
use rc_scheduler::{BlobHash, BlobRef};
use std::cmp::Ordering;
use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;
use std::io::Read;
use std::ops::Range;

pub(crate) const MARK: &[u8; 16] = b"\0rc-node tree 1\n";
const PIECES_MARK: &[u8; 16] = b"\0rc-node tree 2\n";
/// Most files, directories and links of a tree.
pub const ENTRIES_MAX: usize = 500_000;
/// Longest path in bytes. The usual limit is 4,096, which includes the path of the copy.
const PATH_BYTES_MAX: usize = 3_000;
/// Longest target of a symbolic link, in bytes.
pub(crate) const TARGET_BYTES_MAX: usize = 4_096;
/// Most parts of a path. Results are searched 64 levels deep.
const DEPTH_MAX: usize = 60;
/// Most bytes of all indexes together, which bounds the memory for names.
pub(crate) const INDEXES_BYTES_MAX: u64 = 128 << 20;
/// Longest index in bytes; the limits of its entries keep it shorter.
pub(crate) const INDEX_BYTES_MAX: u64 = 16 << 20;
/// A file of this length is a blob of its own.
pub(crate) const LARGE_BYTES: u64 = 256 << 10;
/// The mean weights of segments. An edit costs a whole segment, and each segment costs syncs and a round trip. The steps
/// are few, because a tree that grows to the next one is sent anew.
const SEGMENT_WEIGHTS: [u64; 3] = [64 << 10, 256 << 10, 1 << 20];
/// A tree takes the largest of those weights that gives it this many segments.
const SEGMENTS_WANTED: u64 = 32;
/// An entry weighs as much as this many bytes in a pack.
const ENTRY_WEIGHT: u64 = 4_096;
pub(crate) const SEGMENT_ENTRIES_MAX: usize = 2_048;
/// The usual block of a file system.
const BLOCK_BYTES: u64 = 4_096;

/// A file, directory or symbolic link in a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TreeEntry {
    /// Below the tree, with `/` between its parts; empty for the tree's own directory.
    pub path: Vec<u8>,
    /// Its permissions.
    pub mode: u32,
    /// Nanoseconds since 1970; `None` for the time of unpacking.
    pub modified_ns: Option<i64>,
    /// Its kind and content.
    pub kind: EntryKind,
}

/// The kind of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EntryKind {
    /// A directory.
    Directory,
    /// A symbolic link, with its target.
    Symlink(Vec<u8>),
    /// A regular file.
    File(FileContent),
}

/// The content of a file in a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileContent {
    /// Its hash and length. Such a blob exists only if the file is neither packed nor cut.
    pub blob: BlobRef,
    pub(crate) is_packed: bool,
    /// The same number above 0 for hard links of one file. Each has the content, because Android forbids hard links.
    pub(crate) link_group: u64,
    /// Empty unless the file is cut.
    pub(crate) pieces: Vec<BlobRef>,
}

impl FileContent {
    /// A file of this length, whose hash is not known yet.
    pub(crate) const fn unread(bytes: u64) -> Self {
        let blob = BlobRef { hash: BlobHash([0; 32]), bytes };
        Self { blob, is_packed: bytes < LARGE_BYTES, link_group: 0, pieces: Vec::new() }
    }
}

impl TreeEntry {
    pub(crate) const fn file(&self) -> Option<&FileContent> {
        if let EntryKind::File(content) = &self.kind { Some(content) } else { None }
    }

    /// The blob of a file that is one by itself.
    #[must_use]
    pub fn large(&self) -> Option<BlobRef> {
        self.file().filter(|content| !content.is_packed && content.pieces.is_empty()).map(|content| content.blob)
    }

    /// Whether it is a file with further names in the tree.
    #[must_use]
    pub fn is_hard_link(&self) -> bool {
        self.file().is_some_and(|content| content.link_group > 0)
    }

    /// Its share of [`TreeRoot::disk_bytes`].
    #[must_use]
    pub fn disk_bytes(&self) -> u64 {
        self.file().map_or(0, |content| content.blob.bytes).saturating_add(BLOCK_BYTES)
    }

    pub(crate) fn packed_bytes(&self) -> u64 {
        self.file().filter(|content| content.is_packed).map_or(0, |content| content.blob.bytes)
    }
}

/// The order of entries. A slash comes before all other bytes, so the content of a directory follows it directly.
pub(crate) fn path_order(one: &[u8], other: &[u8]) -> Ordering {
    let rank = |byte: &u8| if *byte == b'/' { 0 } else { *byte };
    one.iter().map(rank).cmp(other.iter().map(rank))
}

/// The path of the directory that an entry is in, and its name there.
pub(crate) fn split_path(path: &[u8]) -> (&[u8], &[u8]) {
    path.iter().rposition(|byte| *byte == b'/').map_or((&[], path), |slash| (&path[..slash], &path[slash + 1..]))
}

/// Refuses a path that leads outside of the tree, or is beyond a limit.
pub(crate) fn check_path(path: &[u8]) -> Result<(), TreeError> {
    let shown = || String::from_utf8_lossy(&path[..path.len().min(200)]);
    let parts = || path.split(|byte| *byte == b'/');
    if path.len() > PATH_BYTES_MAX || parts().count() > DEPTH_MAX {
        let limits = format!("more than {PATH_BYTES_MAX} bytes or {DEPTH_MAX} levels");
        return Err(TreeError::Limit(format!("the path {:?} has {limits}", shown())));
    }
    if path.contains(&0) || parts().any(|part| matches!(part, b"" | b"." | b"..")) {
        return Err(TreeError::Invalid(format!("{:?} is not a path inside the directory", shown())));
    }
    Ok(())
}

pub(crate) fn too_many_entries() -> TreeError {
    TreeError::Limit(format!("the directory has more than {ENTRIES_MAX} files and subdirectories"))
}

pub(crate) fn names_too_long() -> TreeError {
    TreeError::Limit(format!("the names in the directory take more than {}", show_size(INDEXES_BYTES_MAX)))
}

fn path_number(path: &[u8]) -> u64 {
    blake3::hash(path).as_bytes().first_chunk().map_or(0, |first| u64::from_be_bytes(*first))
}

/// Marks the entries that are one file. `files` has positions in `entries`, in order, each with its file's identity.
pub(crate) fn group_links<Id: Hash + Eq>(entries: &mut [TreeEntry], files: impl IntoIterator<Item = (usize, Id)>) {
    let mut firsts = HashMap::new();
    for (at, id) in files {
        let first = *firsts.entry(id).or_insert(at);
        if first != at {
            let group = path_number(&entries[first].path).max(1);
            for at in [first, at] {
                if let EntryKind::File(content) = &mut entries[at].kind {
                    content.link_group = group;
                }
            }
        }
    }
}

fn weight(entry: &TreeEntry) -> u64 {
    ENTRY_WEIGHT + entry.packed_bytes()
}

/// The mean weight of a tree's segments. In a tree that `changes_often`, they stay as short as pieces.
pub(crate) fn segment_weight<'a>(entries: impl Iterator<Item = &'a TreeEntry>, changes_often: bool) -> u64 {
    let wanted = entries.map(weight).sum::<u64>() / SEGMENTS_WANTED;
    let wanted = if changes_often { wanted.min(LARGE_BYTES) } else { wanted };
    SEGMENT_WEIGHTS.into_iter().rfind(|mean| *mean <= wanted).unwrap_or(SEGMENT_WEIGHTS[0])
}

/// Cuts sorted entries into segments. The chance of a cut after an entry is in proportion to its weight.
pub(crate) fn segments(entries: &[TreeEntry], changes_often: bool) -> Vec<Range<usize>> {
    let mean = segment_weight(entries.iter(), changes_often);
    let mut all = Vec::new();
    let mut begin = 0;
    let mut packed = 0;
    for (at, entry) in entries.iter().enumerate() {
        packed += entry.packed_bytes();
        let is_full = packed >= 4 * mean || at + 1 - begin == SEGMENT_ENTRIES_MAX || at + 1 == entries.len();
        if is_full || path_number(&entry.path) % mean < weight(entry) {
            all.push(begin..at + 1);
            begin = at + 1;
            packed = 0;
        }
    }
    all
}

pub(crate) fn blob_of(content: &[u8]) -> BlobRef {
    BlobRef { hash: BlobHash(*blake3::hash(content).as_bytes()), bytes: content.len() as u64 }
}

/// The entries of a segment, and its pack unless that would be empty.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SegmentIndex {
    pub(crate) pack: Option<BlobRef>,
    pub(crate) entries: Vec<TreeEntry>,
}

fn put_blob(out: &mut Vec<u8>, blob: BlobRef) {
    out.extend_from_slice(&blob.hash.0);
    out.extend_from_slice(&blob.bytes.to_be_bytes());
}

fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    out.extend_from_slice(&u16::try_from(text.len()).unwrap_or(u16::MAX).to_be_bytes());
    out.extend_from_slice(text);
}

fn put_optional(out: &mut Vec<u8>, number: Option<[u8; 8]>) {
    out.push(number.is_some().into());
    out.extend(number.into_iter().flatten());
}

/// The rest of an index.
struct IndexReader<'a>(&'a [u8]);

impl IndexReader<'_> {
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    fn flag(&mut self) -> Option<bool> {
        self.array().filter(|[flag]| *flag < 2).map(|[flag]| flag == 1)
    }

    fn blob(&mut self) -> Option<BlobRef> {
        Some(BlobRef { hash: BlobHash(self.array()?), bytes: u64::from_be_bytes(self.array()?) })
    }

    fn text(&mut self) -> Option<Vec<u8>> {
        let length = usize::from(u16::from_be_bytes(self.array()?));
        self.0.split_off(..length).map(<[u8]>::to_vec)
    }

    fn entry(&mut self) -> Option<TreeEntry> {
        let path = self.text()?;
        let mode = Some(u32::from_be_bytes(self.array()?)).filter(|mode| mode & !MODE_BITS == 0)?;
        let modified_ns = if self.flag()? { Some(i64::from_be_bytes(self.array()?)) } else { None };
        let kind = match self.array()? {
            [b'd'] => EntryKind::Directory,
            [b'l'] => EntryKind::Symlink(self.text().filter(|target| target.len() <= TARGET_BYTES_MAX)?),
            [kind @ (b'p' | b'f')] => {
                let blob = self.blob()?;
                let link_group = if self.flag()? { u64::from_be_bytes(self.array()?) } else { 0 };
                EntryKind::File(FileContent { blob, is_packed: kind == b'p', link_group, pieces: Vec::new() })
            }
            [b'c'] => {
                let lengths = piece_lengths(Some(u64::from_be_bytes(self.array()?)).filter(|bytes| *bytes > 0)?);
                let pieces = lengths.map(|bytes| Some(BlobRef { hash: BlobHash(self.array()?), bytes }));
                let pieces = pieces.collect::<Option<_>>()?;
                let link_group = if self.flag()? { u64::from_be_bytes(self.array()?) } else { 0 };
                EntryKind::File(FileContent::of_pieces(pieces, link_group))
            }
            _ => return None,
        };
        Some(TreeEntry { path, mode, modified_ns, kind })
    }

    fn index(&mut self) -> Option<SegmentIndex> {
        let pack = if self.flag()? { Some(self.blob()?) } else { None };
        let mut entries = Vec::new();
        while !self.0.is_empty() && entries.len() < SEGMENT_ENTRIES_MAX {
            entries.push(self.entry()?);
        }
        self.0.is_empty().then_some(SegmentIndex { pack, entries })
    }
}

impl SegmentIndex {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = vec![self.pack.is_some().into()];
        if let Some(pack) = self.pack {
            put_blob(&mut out, pack);
        }

        for entry in &self.entries {
            put_text(&mut out, &entry.path);
            out.extend_from_slice(&entry.mode.to_be_bytes());
            put_optional(&mut out, entry.modified_ns.map(i64::to_be_bytes));
            match &entry.kind {
                EntryKind::Directory => out.push(b'd'),
                EntryKind::Symlink(target) => {
                    out.push(b'l');
                    put_text(&mut out, target);
                }
                EntryKind::File(FileContent { blob, is_packed, link_group, pieces }) => {
                    if pieces.is_empty() {
                        out.push(if *is_packed { b'p' } else { b'f' });
                        put_blob(&mut out, *blob);
                    } else {
                        out.push(b'c');
                        out.extend_from_slice(&blob.bytes.to_be_bytes());
                        out.extend(pieces.iter().flat_map(|piece| piece.hash.0));
                    }
                    put_optional(&mut out, (*link_group > 0).then(|| link_group.to_be_bytes()));
                }
            }
        }
        out
    }

    /// Reads an index, and checks each path by itself.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, TreeError> {
        let index = IndexReader(bytes).index().ok_or_else(|| TreeError::damaged("its list of files cannot be read"))?;
        index.entries.iter().filter(|entry| !entry.path.is_empty()).try_for_each(|entry| check_path(&entry.path))?;
        let packed = index.entries.iter().map(TreeEntry::packed_bytes).try_fold(0, u64::checked_add);
        if packed != Some(index.pack.map_or(0, |pack| pack.bytes)) {
            return Err(TreeError::damaged("the lengths of its files do not add up"));
        }
        Ok(index)
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.entries.iter().filter_map(TreeEntry::file).map(|file| file.blob.bytes).fold(0, u64::saturating_add)
    }

    /// The blobs with the contents of its files.
    pub(crate) fn contents(&self) -> impl Iterator<Item = BlobRef> {
        let pieces = self.entries.iter().flat_map(TreeEntry::pieces).copied();
        self.pack.into_iter().chain(self.entries.iter().filter_map(TreeEntry::large)).chain(pieces)
    }
}

/// A directory whose blobs are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredTree {
    /// The blob that stands for it.
    pub root: BlobRef,
    /// The length of all members together.
    pub bytes: u64,
    /// The blobs that the root lists.
    pub members: Vec<BlobRef>,
}

/// The content of the blob that stands for a directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TreeRoot {
    /// All other blobs of the directory, each once.
    pub members: Vec<BlobRef>,
    /// The first so many members are the indexes.
    pub(crate) indexes: usize,
    /// The number of files, directories and links.
    pub entries: u64,
    /// The length of all files together.
    pub file_bytes: u64,
}

/// Collects the segments of a tree, in order.
#[derive(Debug, Default)]
pub(crate) struct RootBuilder {
    root: TreeRoot,
    contents: BTreeSet<BlobRef>,
    has_pieces: bool,
}

impl RootBuilder {
    pub(crate) fn add(&mut self, blob: BlobRef, index: &SegmentIndex) {
        self.root.members.push(blob);
        self.root.indexes += 1;
        self.root.entries += index.entries.len() as u64;
        self.root.file_bytes = self.root.file_bytes.saturating_add(index.file_bytes());
        self.contents.extend(index.contents());
        self.has_pieces |= index.entries.iter().any(|entry| !entry.pieces().is_empty());
    }

    /// The root's content, and the tree once that is stored.
    pub(crate) fn finish(self) -> Result<(Vec<u8>, StoredTree), TreeError> {
        let Self { mut root, mut contents, has_pieces } = self;
        for index in &root.members {
            contents.remove(index);
        }
        root.members.extend(contents);
        root.check()?;
        if root.members.len() > LIST_MEMBERS_MAX
            || root.members[..root.indexes].iter().any(|it| it.bytes > INDEX_BYTES_MAX)
        {
            return Err(TreeError::Limit(format!("{} of files are too much for one copy", show_size(root.file_bytes))));
        }

        let mut content = encode_list(&root.members);
        content.extend_from_slice(if has_pieces { PIECES_MARK } else { MARK });
        content.extend([root.indexes as u64, root.entries, root.file_bytes].into_iter().flat_map(u64::to_be_bytes));
        let bytes = root.members.iter().map(|member| member.bytes).sum();
        let stored = StoredTree { root: blob_of(&content), bytes, members: root.members };
        Ok((content, stored))
    }
}

impl TreeRoot {
    /// Reads a root; `None` if the bytes are something else.
    ///
    /// # Errors
    /// The source fails, or the tree is beyond a limit.
    pub fn read(source: &mut impl Read) -> Result<Option<Self>, TreeError> {
        let unread = TreeError::read("the stored directory".as_ref());
        let Some(members) = read_list(source).map_err(&unread)? else { return Ok(None) };
        let mut rest = Vec::new();
        source.take(64).read_to_end(&mut rest).map_err(&unread)?;
        let numbers = rest.strip_prefix(MARK).or(rest.strip_prefix(PIECES_MARK));
        let Some(([indexes, entries, file_bytes], [])) = numbers.map(<[u8]>::as_chunks::<8>) else {
            return Ok(None);
        };
        let [indexes, entries, file_bytes] = [*indexes, *entries, *file_bytes].map(u64::from_be_bytes);
        let indexes = usize::try_from(indexes).ok().filter(|count| (1..=members.len()).contains(count));
        let Some(indexes) = indexes else { return Ok(None) };
        let root = Self { members, indexes, entries, file_bytes };
        root.check().map(|()| Some(root))
    }

    fn check(&self) -> Result<(), TreeError> {
        // The tree's own directory is an entry, too.
        if self.entries > ENTRIES_MAX as u64 + 1 {
            return Err(too_many_entries());
        }
        let bytes = self.members[..self.indexes].iter().map(|index| index.bytes).fold(0, u64::saturating_add);
        if bytes > INDEXES_BYTES_MAX { Err(names_too_long()) } else { Ok(()) }
    }

    /// The most space in bytes that a copy takes on a usual file system.
    #[must_use]
    pub const fn disk_bytes(&self) -> u64 {
        self.file_bytes.saturating_add(self.entries.saturating_mul(BLOCK_BYTES))
    }
}

/// Entry point for the fuzz target: reads bytes as a root and as an index.
pub fn fuzz_decode(bytes: &[u8]) {
    drop(TreeRoot::read(&mut &*bytes));
    if let Ok(index) = SegmentIndex::decode(bytes) {
        assert_eq!(SegmentIndex::decode(&index.encode()).ok(), Some(index));
    }
}
