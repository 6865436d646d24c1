//! Stores the content of a tar archive as a directory. Its entries may come in any order, so small files wait in a
//! temporary file until all are known. The root is the one that a walk of the same directory gives.

mod header;

use crate::error::{TreeError, TreeFailure};
use crate::format::{
    ENTRIES_MAX, EntryKind, FileContent, INDEXES_BYTES_MAX, RootBuilder, SegmentIndex, StoredTree, TARGET_BYTES_MAX,
    TreeEntry, blob_of, check_path, group_links, names_too_long, path_order, segments, split_path, too_many_entries,
};
use futures_util::FutureExt;
use header::{TarHeader, unread};
use rc_node_base::archive::skip_padding;
use rc_node_base::disks::disk_space::{BLOB_SPARE_BYTES, file_system_space};
use rc_node_base::file_details::MODE_BITS;
use rc_node_store::blobs::{BlobError, BlobRepository, PinGuard};
use rc_scheduler::BlobRef;
use std::collections::HashMap;
use std::io::{self, SeekFrom};
use std::path::Path;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeekExt, AsyncWriteExt, BufReader, BufWriter};

/// The mode of a directory that the archive does not list.
const USUAL_MODE: u32 = 0o755;

/// An entry of the archive.
#[derive(Clone)]
struct ListedEntry {
    entry: TreeEntry,
    /// The same for hard links of one file.
    number: usize,
    /// The position of a small file in the temporary file.
    spooled_at: u64,
}

/// The entries so far, by path. A later one replaces an earlier one, as with `tar -x`.
#[derive(Default)]
struct TarListing {
    entries: HashMap<Vec<u8>, ListedEntry>,
    count: usize,
    name_bytes: u64,
}

fn refused(path: &[u8], why: &str) -> TreeError {
    TreeError::Invalid(format!("{:?} in the tar archive {why}", String::from_utf8_lossy(&path[..path.len().min(200)])))
}

/// A path without `.` and further slashes.
fn plain_path(path: &[u8]) -> Result<Vec<u8>, TreeError> {
    if path.starts_with(b"/") {
        return Err(refused(path, "is an absolute path"));
    }
    let parts: Vec<_> = path.split(|byte| *byte == b'/').filter(|part| !matches!(*part, b"" | b".")).collect();
    let path = parts.join(&b'/');
    if path.is_empty() { Ok(path) } else { check_path(&path).map(|()| path) }
}

impl TarListing {
    fn insert(&mut self, listed: ListedEntry) -> Result<(), TreeError> {
        let target = if let EntryKind::Symlink(target) = &listed.entry.kind { target.len() } else { 0 };
        self.name_bytes += (2 * listed.entry.path.len() + target) as u64;
        self.count += 1;
        self.entries.insert(listed.entry.path.clone(), listed);
        if self.count > ENTRIES_MAX + 1 {
            return Err(too_many_entries());
        }
        if self.name_bytes > INDEXES_BYTES_MAX { Err(names_too_long()) } else { Ok(()) }
    }

    /// Adds a directory that the archive does not list, and those above it.
    fn imply(&mut self, mut path: &[u8]) -> Result<(), TreeError> {
        while !self.entries.contains_key(path) {
            let entry =
                TreeEntry { path: path.to_vec(), mode: USUAL_MODE, modified_ns: None, kind: EntryKind::Directory };
            self.insert(ListedEntry { entry, number: self.count, spooled_at: 0 })?;
            path = split_path(path).0;
        }
        Ok(())
    }

    /// Adds an entry; `file` is the content of a regular file, with its place in the temporary file.
    fn add(&mut self, header: TarHeader, file: Option<(FileContent, u64)>) -> Result<(), TreeError> {
        let path = plain_path(&header.path)?;
        self.imply(split_path(&path).0)?;
        let (kind, mode, spooled_at) = match (header.kind, file) {
            (_, Some((content, at))) => (EntryKind::File(content), header.mode, at),
            (b'5', _) => (EntryKind::Directory, header.mode, 0),
            (b'2', _) if (1..=TARGET_BYTES_MAX).contains(&header.target.len()) && !header.target.contains(&0) => {
                (EntryKind::Symlink(header.target), MODE_BITS, 0)
            }
            (b'1', _) => {
                let first = self.entries.get(&plain_path(&header.target)?);
                let first = first.filter(|first| first.entry.kind != EntryKind::Directory);
                let mut listed = first.ok_or_else(|| refused(&path, "is a hard link of no earlier file"))?.clone();
                listed.entry.path = path;
                return self.insert(listed);
            }
            (b'S', _) => return Err(refused(&path, "is a sparse file; pack it without --sparse")),
            _ => return Err(refused(&path, "is not a file, a directory or a link")),
        };

        let entry = TreeEntry { path, mode, modified_ns: header.modified_ns, kind };
        self.insert(ListedEntry { entry, number: self.count, spooled_at })
    }

    /// The entries in order, and their places in the temporary file.
    fn finish(mut self) -> Result<(Vec<TreeEntry>, Vec<u64>), TreeError> {
        self.imply(b"")?;
        let is_dir = |path: &[u8]| self.entries.get(path).is_some_and(|dir| dir.entry.kind == EntryKind::Directory);
        if let Some(path) = self.entries.keys().find(|path| !is_dir(split_path(path).0)) {
            return Err(refused(path, "is below a file or a link"));
        }
        let mut all: Vec<_> = self.entries.into_values().collect();
        all.sort_unstable_by(|one, other| path_order(&one.entry.path, &other.entry.path));
        let (numbers, places): (Vec<_>, _) = all.iter().map(|listed| (listed.number, listed.spooled_at)).unzip();
        let mut entries: Vec<_> = all.into_iter().map(|listed| listed.entry).collect();
        group_links(&mut entries, numbers.into_iter().enumerate());
        Ok((entries, places))
    }
}

/// Stores blobs, and protects them until the root lists them.
struct PinningStore<'a> {
    blobs: &'a BlobRepository,
    pins: Vec<PinGuard>,
}

impl PinningStore<'_> {
    async fn put(
        &mut self,
        source: impl AsyncRead + Unpin + Send,
        bytes: u64,
    ) -> Result<BlobRef, TreeFailure<BlobError>> {
        let blob = self.blobs.put(source, Some(bytes), self.blobs.bytes_max()).await.map_err(TreeFailure::Blobs)?;
        self.pins.push(self.blobs.pin([blob.hash]));
        if blob.bytes == bytes { Ok(blob) } else { Err(unread(io::ErrorKind::UnexpectedEof.into()).into()) }
    }

    async fn put_made(&mut self, content: &[u8]) -> Result<BlobRef, TreeFailure<BlobError>> {
        let blob = blob_of(content);
        self.pins.push(self.blobs.pin([blob.hash]));
        if self.blobs.expect_task(&blob.hash).is_some() { Ok(blob) } else { self.put(content, blob.bytes).await }
    }
}

fn spool_failed(error: io::Error) -> TreeFailure<BlobError> {
    TreeFailure::Blobs(error.into())
}

const fn is_regular(header: &TarHeader) -> bool {
    matches!(header.kind, b'0' | b'7' | 0)
}

/// Stores a tar archive as a directory; nothing in it is left out. `spool_dir` takes a temporary file without a name.
///
/// # Errors
/// The archive is not valid or is beyond a limit, or there is no room.
pub async fn store_tar(
    blobs: &BlobRepository,
    tar: impl AsyncRead + Unpin + Send,
    spool_dir: &Path,
) -> Result<StoredTree, TreeFailure<BlobError>> {
    let mut tar = BufReader::new(tar);
    let mut listing = TarListing::default();
    let mut store = PinningStore { blobs, pins: Vec::new() };
    let mut spool = BufWriter::new(tokio::fs::File::from_std(tempfile::tempfile_in(spool_dir).map_err(spool_failed)?));
    let free = file_system_space(spool_dir).map_or(u64::MAX, |(_, free)| free);
    let mut spooled = 0;

    while let Some(header) = TarHeader::read(&mut tar).await? {
        if !is_regular(&header) {
            listing.add(header, None)?;
            continue;
        }

        let mut content = FileContent::unread(header.bytes);
        let at = spooled;
        if content.is_packed {
            let mut bytes = vec![0; usize::try_from(header.bytes).unwrap_or(0)];
            tar.read_exact(&mut bytes).await.map_err(unread)?;
            spooled += header.bytes;
            if spooled > blobs.bytes_max() {
                return Err(TreeFailure::Blobs(BlobError::TooLong { limit: blobs.bytes_max() }));
            } else if spooled.saturating_add(BLOB_SPARE_BYTES) > free {
                return Err(TreeFailure::Blobs(BlobError::NoSpace { free, asked: spooled }));
            }
            spool.write_all(&bytes).await.map_err(spool_failed)?;
            content.blob = blob_of(&bytes);
        } else {
            content.blob = store.put((&mut tar).take(header.bytes), header.bytes).await?;
        }

        skip_padding(&mut tar, header.bytes).await.map_err(unread)?;
        listing.add(header, Some((content, at)))?;
    }

    spool.flush().await.map_err(spool_failed)?;
    let (entries, places) = listing.finish()?;
    let mut spool = spool.into_inner();
    let mut root = RootBuilder::default();
    for range in segments(&entries, false) {
        let mut index = SegmentIndex { pack: None, entries: entries[range.clone()].to_vec() };
        let mut pack = Vec::new();
        for at in range {
            if let bytes @ 1.. = entries[at].packed_bytes() {
                spool.seek(SeekFrom::Start(places[at])).await.map_err(spool_failed)?;
                (&mut spool).take(bytes).read_to_end(&mut pack).await.map_err(spool_failed)?;
            }
        }

        if !pack.is_empty() {
            index.pack = Some(store.put_made(&pack).await?);
        }

        let blob = store.put_made(&index.encode()).await?;
        root.add(blob, &index);
    }

    let (content, stored) = root.finish()?;
    store.put_made(&content).await?;
    Ok(stored)
}

/// Entry point for the fuzz target: lists an archive.
pub fn fuzz_tar(mut bytes: &[u8]) {
    let mut listing = TarListing::default();
    while let Some(Ok(Some(header))) = TarHeader::read(&mut bytes).now_or_never() {
        let file = is_regular(&header).then(|| (FileContent::unread(header.bytes), 0));
        let blocks = usize::try_from(header.bytes.div_ceil(512)).unwrap_or(usize::MAX);
        bytes = bytes.get(blocks.saturating_mul(512)..).unwrap_or_default();
        if listing.add(header, file).is_err() {
            return;
        }
    }
    if let Ok((entries, _)) = listing.finish() {
        assert!(entries[0].path.is_empty() && entries[1..].iter().all(|entry| check_path(&entry.path).is_ok()));
    }
}
