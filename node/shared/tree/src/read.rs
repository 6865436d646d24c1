//! Reads a stored directory segment by segment, and checks that it is what its root says.

use crate::error::{TreeError, TreeFailure, blocking};
use crate::format::{INDEX_BYTES_MAX, SegmentIndex, TreeEntry, TreeRoot, path_order};
use rc_scheduler::{BlobHash, BlobRef};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

/// The place from which blobs come.
pub trait BlobSource: Sync {
    /// A failure of that place.
    type Error: Send;
    /// A file that stays at least until this is dropped.
    type File: AsRef<Path> + Send + 'static;

    /// A file with the content of a blob.
    fn file(&self, hash: BlobHash) -> impl Future<Output = Result<Self::File, Self::Error>> + Send;
}

fn unread(error: io::Error) -> TreeError {
    TreeError::read(Path::new("the stored directory"))(error)
}

/// Opens the file of a blob, which must have the length that the tree names.
pub(crate) fn open_member(file: &Path, blob: BlobRef) -> Result<File, TreeError> {
    let file = File::open(file).map_err(unread)?;
    if file.metadata().map_err(unread)?.len() != blob.bytes {
        return Err(TreeError::damaged("one of its blobs has another length than it says"));
    }
    Ok(file)
}

impl TreeRoot {
    /// Reads the root with this hash.
    ///
    /// # Errors
    /// The source fails, or the blob is not a directory.
    pub async fn fetch<S: BlobSource>(source: &S, hash: BlobHash) -> Result<Self, TreeFailure<S::Error>> {
        let file = source.file(hash).await.map_err(TreeFailure::Blobs)?;
        let root = blocking(move || Self::read(&mut BufReader::new(File::open(&file).map_err(unread)?))).await?;
        let other = || format!("blob {hash} is not a directory; `rc-node blob put DIR` stores one");
        Ok(root.ok_or_else(|| TreeError::Invalid(other()))?)
    }
}

async fn read_index<S: BlobSource>(source: &S, blob: BlobRef) -> Result<SegmentIndex, TreeFailure<S::Error>> {
    if blob.bytes > INDEX_BYTES_MAX {
        return Err(TreeError::damaged("its list of files is too long").into());
    }
    let file = source.file(blob.hash).await.map_err(TreeFailure::Blobs)?;
    let read = move || {
        let mut content = Vec::new();
        open_member(file.as_ref(), blob)?.read_to_end(&mut content).map_err(unread)?;
        SegmentIndex::decode(&content)
    };
    Ok(blocking(read).await?)
}

/// Hands out the indexes of a tree. Their paths ascend, and they stay within the totals of the root.
pub(crate) struct IndexSequence {
    indexes: std::vec::IntoIter<BlobRef>,
    members: BTreeSet<BlobRef>,
    entries_left: u64,
    bytes_left: u64,
    last: Option<Vec<u8>>,
}

impl IndexSequence {
    pub(crate) fn new(root: &TreeRoot) -> Self {
        Self {
            indexes: Vec::from(&root.members[..root.indexes]).into_iter(),
            members: root.members.iter().copied().collect(),
            entries_left: root.entries,
            bytes_left: root.file_bytes,
            last: None,
        }
    }

    pub(crate) async fn next<S: BlobSource>(
        &mut self,
        source: &S,
    ) -> Result<Option<SegmentIndex>, TreeFailure<S::Error>> {
        let Some(blob) = self.indexes.next() else { return Ok(None) };
        let index = read_index(source, blob).await?;
        self.check(&index)?;
        Ok(Some(index))
    }

    fn check(&mut self, index: &SegmentIndex) -> Result<(), TreeError> {
        let beyond = || TreeError::damaged("it has more files or bytes than it says");
        self.entries_left = self.entries_left.checked_sub(index.entries.len() as u64).ok_or_else(beyond)?;
        self.bytes_left = self.bytes_left.checked_sub(index.file_bytes()).ok_or_else(beyond)?;
        if !index.contents().all(|blob| self.members.contains(&blob)) {
            return Err(TreeError::damaged("it uses a blob that it does not list"));
        }
        let paths = self.last.iter().chain(index.entries.iter().map(|entry| &entry.path));
        if index.entries.is_empty() || !paths.is_sorted_by(|one, next| path_order(one, next).is_lt()) {
            return Err(TreeError::damaged("a path is used twice, or is out of order"));
        }
        self.last = index.entries.last().map(|entry| entry.path.clone());
        Ok(())
    }
}

/// The entries of a stored directory whose paths are wanted. Fetches no content of files.
///
/// # Errors
/// The source fails, or the blobs are not a directory.
pub async fn find_entries<S: BlobSource>(
    source: &S,
    root: BlobHash,
    is_wanted: impl Fn(&[u8]) -> bool,
) -> Result<Vec<TreeEntry>, TreeFailure<S::Error>> {
    let root = TreeRoot::fetch(source, root).await?;
    let mut indexes = IndexSequence::new(&root);
    let mut found = Vec::new();
    while let Some(index) = indexes.next(source).await? {
        found.extend(index.entries.into_iter().filter(|entry| is_wanted(&entry.path)));
    }
    Ok(found)
}

/// The contents of the first `count` wanted files among those that are packed and not empty.
///
/// # Errors
/// The source fails, or the blobs are not a directory.
pub async fn read_small_files<S: BlobSource>(
    source: &S,
    root: BlobHash,
    is_wanted: impl Fn(&[u8]) -> bool,
    count: usize,
) -> Result<Vec<Vec<u8>>, TreeFailure<S::Error>> {
    let root = TreeRoot::fetch(source, root).await?;
    let mut indexes = IndexSequence::new(&root);
    let mut found = Vec::new();
    while let Some(index) = indexes.next(source).await? {
        let mut at = 0;
        for entry in &index.entries {
            let bytes = entry.packed_bytes();
            if let Some(pack) = index.pack
                && bytes > 0
                && found.len() < count
                && is_wanted(&entry.path)
            {
                let file = source.file(pack.hash).await.map_err(TreeFailure::Blobs)?;
                let read = move || {
                    let mut pack = open_member(file.as_ref(), pack)?;
                    let mut content = Vec::new();
                    pack.seek(SeekFrom::Start(at)).map_err(unread)?;
                    pack.take(bytes).read_to_end(&mut content).map(|_| content).map_err(unread)
                };
                found.push(blocking(read).await?);
            }
            at += bytes;
        }
    }
    Ok(found)
}

/// The entries of a stored directory at these paths. Bisects the indexes, so a few paths take few of them.
///
/// # Errors
/// The source fails, or the blobs are not a directory.
pub async fn find_paths<S: BlobSource>(
    source: &S,
    root: BlobHash,
    mut paths: Vec<&[u8]>,
) -> Result<Vec<TreeEntry>, TreeFailure<S::Error>> {
    let root = TreeRoot::fetch(source, root).await?;
    paths.sort_unstable_by(|one, other| path_order(one, other));

    let mut found = Vec::new();
    let mut open = vec![(&root.members[..root.indexes], &paths[..])];
    while let Some((indexes, paths)) = open.pop() {
        let (before, [middle, after @ ..]) = indexes.split_at(indexes.len() / 2) else { continue };
        let entries = read_index(source, *middle).await?.entries;
        let Some((first, last)) = entries.first().zip(entries.last()) else { continue };
        let (lower, rest) = paths.split_at(paths.partition_point(|path| path_order(path, &first.path).is_lt()));
        let (inside, higher) = rest.split_at(rest.partition_point(|path| path_order(path, &last.path).is_le()));
        open.extend([(before, lower), (after, higher)].into_iter().filter(|(_, paths)| !paths.is_empty()));
        found.extend(
            entries.into_iter().filter(|it| inside.binary_search_by(|path| path_order(path, &it.path)).is_ok()),
        );
    }
    Ok(found)
}

/// All indexes of a stored directory, from which a copy can be [repaired](Self::unpack_some).
#[derive(Debug, Default)]
pub struct TreeListing(pub(crate) Vec<SegmentIndex>);

impl TreeListing {
    /// Reads the indexes.
    ///
    /// # Errors
    /// The source fails, or the blobs are not a directory.
    pub async fn fetch<S: BlobSource>(source: &S, root: BlobHash) -> Result<Self, TreeFailure<S::Error>> {
        let mut indexes = IndexSequence::new(&TreeRoot::fetch(source, root).await?);
        let mut all = Vec::new();
        while let Some(index) = indexes.next(source).await? {
            all.push(index);
        }
        Ok(Self(all))
    }

    /// Changes the dates of all entries.
    pub fn map_dates(&mut self, change: impl Fn(i64) -> i64) {
        let entries = self.0.iter_mut().flat_map(|index| &mut index.entries);
        entries.for_each(|entry| entry.modified_ns = entry.modified_ns.map(&change));
    }

    /// The entries in order, each directory right before its content.
    pub fn entries(&self) -> impl Iterator<Item = &TreeEntry> {
        self.0.iter().flat_map(|index| &index.entries)
    }
}
