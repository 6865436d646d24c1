//! Stores chosen files of this device as one directory, for a command that gets more of them than a task can name.

use crate::error::{TreeError, TreeFailure};
use crate::format::{
    EntryKind, FileContent, RootBuilder, SEGMENT_ENTRIES_MAX, SegmentIndex, StoredTree, TreeEntry, blob_of, check_path,
    path_order,
};
use crate::stamp::{FileStamp, changed_while_read};
use crate::store::{BlobSink, store_file};
use crate::system;
use rc_scheduler::BlobRef;
use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io::{self, Cursor, Read};
use std::path::{Path, PathBuf};

/// A pack ends at this length. Such a directory is never edited, so few blobs matter more than stable cuts.
const PACK_BYTES: usize = 4 << 20;

/// Files, and the directories on the way to them, by their paths in the directory that is stored.
#[derive(Debug, Default)]
pub struct FileList {
    /// Each with its path here.
    files: Vec<(Vec<u8>, PathBuf)>,
    /// Each with its mode.
    directories: BTreeMap<Vec<u8>, u32>,
}

/// The content of each file of a [`FileList`] and its metadata when it was read, in the order in which they were added.
pub type ListedContents = Vec<(BlobRef, Metadata)>;

async fn put<S: BlobSink>(sink: &S, content: Vec<u8>) -> Result<BlobRef, TreeFailure<S::Error>> {
    let bytes = content.len() as u64;
    let stored = sink.put(Box::new(Cursor::new(content)), bytes).await.map_err(TreeFailure::Blobs)?;
    Ok(stored.map_err(TreeError::read(Path::new("the files")))?)
}

/// Opens a regular file, also through a link.
fn open(path: &Path) -> io::Result<(File, Metadata)> {
    // Opening a pipe would wait for its writer.
    if !path.metadata()?.is_file() {
        return Err(changed_while_read());
    }
    let file = File::open(path)?;
    file.metadata().map(|about| (file, about))
}

/// Appends a small file to a pack.
fn append(file: &File, about: &Metadata, pack: &mut Vec<u8>) -> io::Result<BlobRef> {
    let begin = pack.len();
    file.take(about.len()).read_to_end(pack)?;
    FileStamp::of(about).check(file)?;
    Ok(blob_of(&pack[begin..]))
}

impl FileList {
    /// Adds the file at `source` under a new name, with `/` between its parts. The directories above it get the modes of
    /// those above `place`.
    pub fn add(&mut self, name: Vec<u8>, source: PathBuf, place: &Path) {
        let slashes = name.iter().enumerate().rev().filter(|(_, byte)| **byte == b'/');
        for ((end, _), dir) in slashes.zip(place.ancestors().skip(1)) {
            let mode = || dir.metadata().map_or(0o755, |about| system::mode(&about) | 0o700);
            self.directories.entry(name[..end].to_vec()).or_insert_with(mode);
        }
        self.files.push((name, source));
    }

    /// Stores the files, with their modes and dates. `cache_dir` remembers the hashes of large ones.
    ///
    /// # Errors
    /// The sink fails, a name is beyond a limit, or a file cannot be read or is changed while it is read.
    pub async fn store<S: BlobSink>(
        &self,
        sink: &S,
        cache_dir: &Path,
    ) -> Result<(StoredTree, ListedContents), TreeFailure<S::Error>> {
        let entry =
            |path: &[u8], mode| TreeEntry { path: path.to_vec(), mode, modified_ns: None, kind: EntryKind::Directory };
        let mut all = vec![(entry(b"", 0o700), None)];
        all.extend(self.directories.iter().map(|(path, mode)| (entry(path, *mode), None)));
        all.extend(self.files.iter().enumerate().map(|(at, (path, _))| (entry(path, 0), Some(at))));
        all[1..].iter().try_for_each(|(entry, _)| check_path(&entry.path))?;
        all.sort_by(|(one, _), (other, _)| path_order(&one.path, &other.path));

        let mut root = RootBuilder::default();
        let mut contents = BTreeMap::new();
        let mut entries = Vec::new();
        let mut pack = Vec::new();
        let mut all = all.into_iter().peekable();
        while let Some((mut entry, at)) = all.next() {
            if let Some(at) = at {
                let source = &self.files[at].1;
                let (file, about) = open(source).map_err(TreeError::read(source))?;
                let mut content = FileContent::unread(about.len());
                content.blob = match content.is_packed {
                    true => append(&file, &about, &mut pack).map_err(TreeError::read(source))?,
                    false => store_file(sink, cache_dir, source, &file, &about).await?,
                };
                entry.mode = system::mode(&about);
                entry.modified_ns = FileStamp::of(&about).modified_ns;
                contents.insert(at, (content.blob, about));
                entry.kind = EntryKind::File(content);
            }

            entries.push(entry);
            if pack.len() >= PACK_BYTES || entries.len() == SEGMENT_ENTRIES_MAX || all.peek().is_none() {
                let mut index = SegmentIndex { pack: None, entries: std::mem::take(&mut entries) };
                if !pack.is_empty() {
                    index.pack = Some(put(sink, std::mem::take(&mut pack)).await?);
                }
                root.add(put(sink, index.encode()).await?, &index);
            }
        }
        let (content, stored) = root.finish()?;
        put(sink, content).await?;
        Ok((stored, contents.into_values().collect()))
    }
}
