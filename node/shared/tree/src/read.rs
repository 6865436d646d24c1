//! Reads a stored directory segment by segment, and checks that it is what its root says.

use crate::error::{TreeError, TreeFailure, blocking};
use crate::format::{INDEX_BYTES_MAX, SegmentIndex, TreeEntry, TreeRoot, path_order};
use rc_scheduler::{BlobHash, BlobRef};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Read};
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
        if blob.bytes > INDEX_BYTES_MAX {
            return Err(TreeError::damaged("its list of files is too long").into());
        }
        let file = source.file(blob.hash).await.map_err(TreeFailure::Blobs)?;
        let read = move || {
            let mut content = Vec::new();
            open_member(file.as_ref(), blob)?.read_to_end(&mut content).map_err(unread)?;
            SegmentIndex::decode(&content)
        };
        let index = blocking(read).await?;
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
    let (mut indexes, mut found) = (IndexSequence::new(&root), Vec::new());
    while let Some(index) = indexes.next(source).await? {
        found.extend(index.entries.into_iter().filter(|entry| is_wanted(&entry.path)));
    }
    Ok(found)
}
