//! Stores files and directories of this device as blobs. Reads only the files that have changed since the last time,
//! and sends only the blobs that the sink lacks.

use crate::cache::{CacheKey, HashCache};
use crate::error::{TreeError, TreeFailure, blocking};
use crate::format::{
    EntryKind, LARGE_BYTES, MARK, RootBuilder, SegmentIndex, StoredTree, TreeEntry, blob_of, segment_weight, segments,
};
use crate::pieces::{hash_pieces, piece_lengths, read_piece};
use crate::stamp::{FileStamp, changed_while_read};
use crate::system;
use crate::walk::LocalTree;
use futures_util::stream::{self, StreamExt};
use rc_scheduler::{BlobHash, BlobRef};
use std::collections::{BTreeMap, HashSet};
use std::fs::{File, Metadata};
use std::io::{self, Cursor, Read, Seek};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;
use tokio::io::AsyncRead;

/// Segments that are stored at once, so that reading goes on while the sink syncs.
const SEGMENTS_AHEAD: usize = 4;
/// Most hashes in one question to the sink.
const ASKED_MAX: usize = 200;
/// Bytes read from a large file at a time.
const READ_BYTES: usize = 256 * 1024;

static BYTES_HASHED: AtomicU64 = AtomicU64::new(0);

/// The bytes of large files that this process has read just to see whether a sink has them, for progress bars.
#[must_use]
pub fn bytes_hashed() -> u64 {
    BYTES_HASHED.load(Ordering::Relaxed)
}

/// The content of a blob that is being stored.
pub type UploadSource = Box<dyn AsyncRead + Send + Sync + Unpin>;

/// The place where blobs are stored.
pub trait BlobSink {
    /// A failure of that place.
    type Error;

    /// The blobs among these that it lacks. It keeps the others as if they had just been stored.
    fn missing(&self, hashes: &[BlobHash]) -> impl Future<Output = Result<Vec<BlobHash>, Self::Error>>;

    /// Stores the first `bytes` of a source. The inner error is that of the source.
    fn put(&self, source: UploadSource, bytes: u64) -> impl Future<Output = Result<io::Result<BlobRef>, Self::Error>>;
}

/// A sink, with the blobs that it got from one path.
struct CachedSink<'a, S> {
    sink: &'a S,
    cache: HashCache,
    /// Spares the sink a file that it has, at the price of reading a new one twice.
    always_hashes: bool,
}

impl<'a, S: BlobSink> CachedSink<'a, S> {
    fn new(sink: &'a S, cache_dir: &Path, path: &Path) -> Self {
        Self { sink, cache: HashCache::load(cache_dir, path), always_hashes: false }
    }

    /// The blobs that these keys stood for the last time, as far as the sink still has them. It is not asked about
    /// others, because it would then keep outdated ones.
    async fn known(&self, keys: &[Option<CacheKey>]) -> Result<Vec<Option<BlobRef>>, TreeFailure<S::Error>> {
        let earlier: Vec<_> = keys.iter().map(|key| self.cache.get(key.as_ref()?)).collect();
        let missing = self.missing(&Vec::from_iter(earlier.iter().flatten().map(|blob| blob.hash))).await?;
        let kept = |(key, blob): (&Option<CacheKey>, Option<BlobRef>)| {
            blob.filter(|blob| !missing.contains(&blob.hash)).inspect(|blob| self.cache.note(*key, *blob))
        };
        Ok(keys.iter().zip(earlier).map(kept).collect())
    }

    async fn missing(&self, hashes: &[BlobHash]) -> Result<HashSet<BlobHash>, TreeFailure<S::Error>> {
        let mut missing = HashSet::new();
        for hashes in hashes.chunks(ASKED_MAX) {
            missing.extend(self.sink.missing(hashes).await.map_err(TreeFailure::Blobs)?);
        }
        Ok(missing)
    }

    async fn lacks(&self, hash: BlobHash) -> Result<bool, TreeFailure<S::Error>> {
        Ok(!self.sink.missing(&[hash]).await.map_err(TreeFailure::Blobs)?.is_empty())
    }

    /// Stores a blob that was made from the directory `shown`.
    async fn put_made(&self, content: Vec<u8>, shown: &Path) -> Result<BlobRef, TreeFailure<S::Error>> {
        let blob = blob_of(&content);
        if self.lacks(blob.hash).await? {
            let stored = self.sink.put(Box::new(Cursor::new(content)), blob.bytes).await.map_err(TreeFailure::Blobs)?;
            stored.map_err(TreeError::read(shown))?;
        }
        Ok(blob)
    }

    /// Stores a large file, which had this stamp when it was opened. `name` is its path in the tree, if any.
    async fn put_large(
        &self,
        name: &[u8],
        shown: &Path,
        file: &File,
        stamp: FileStamp,
    ) -> Result<BlobRef, TreeFailure<S::Error>> {
        let is_settled = stamp.is_settled(SystemTime::now());
        let mut found = None;
        // Any other file is probably new, and hashing it first would read it twice.
        if self.always_hashes || self.cache.has_length(stamp.bytes) {
            let file = file.try_clone().map_err(TreeError::read(shown))?;
            let path = shown.to_owned();
            let hash = blocking(move || hash_of(&file, stamp.bytes).map_err(TreeError::read(&path))).await?;
            found = (!self.lacks(hash).await?).then_some(BlobRef { hash, bytes: stamp.bytes });
        }

        let blob = match found {
            Some(blob) => blob,
            None => put_file(self.sink, shown, file, stamp.bytes).await?,
        };
        let is_same = stamp.check(file).map_err(TreeError::read(shown))?;
        self.cache.note((is_settled && is_same).then(|| file_key(name, &stamp)), blob);
        Ok(blob)
    }

    /// The pieces that a file with this stamp had the last time, if the sink still has them all.
    async fn known_pieces(
        &self,
        name: &[u8],
        stamp: &FileStamp,
    ) -> Result<Option<Vec<BlobRef>>, TreeFailure<S::Error>> {
        let keys: Vec<_> = piece_keys(name, stamp).map(Some).collect();
        Ok(self.known(&keys).await?.into_iter().collect())
    }

    /// Stores the new pieces of a large file. The arguments are those of [`Self::put_large`].
    async fn put_pieces(
        &self,
        name: &[u8],
        shown: &Path,
        file: File,
        stamp: FileStamp,
    ) -> Result<Vec<BlobRef>, TreeFailure<S::Error>> {
        let is_settled = stamp.is_settled(SystemTime::now());
        let file = Arc::new(file);
        let path = Arc::<Path>::from(shown);
        let source = Arc::clone(&file);
        let at = Arc::clone(&path);
        let pieces = blocking(move || hash_pieces(&source, stamp.bytes).map_err(TreeError::read(&at))).await?;
        let mut missing = self.missing(&Vec::from_iter(pieces.iter().map(|piece| piece.hash))).await?;

        let mut offset = 0;
        for piece in pieces.iter().copied() {
            if missing.remove(&piece.hash) {
                let source = Arc::clone(&file);
                let at = Arc::clone(&path);
                let content =
                    blocking(move || read_piece(&source, offset, piece).map_err(TreeError::read(&at))).await?;
                let stored = self.sink.put(Box::new(Cursor::new(content)), piece.bytes).await;
                if stored.map_err(TreeFailure::Blobs)?.map_err(TreeError::read(shown))? != piece {
                    return Err(TreeError::read(shown)(changed_while_read()).into());
                }
            }
            offset += piece.bytes;
        }

        if stamp.check(&file).map_err(TreeError::read(shown))? && is_settled {
            piece_keys(name, &stamp).zip(&pieces).for_each(|(key, piece)| self.cache.note(Some(key), *piece));
        }
        Ok(pieces)
    }
}

async fn put_file<S: BlobSink>(
    sink: &S,
    shown: &Path,
    file: &File,
    bytes: u64,
) -> Result<BlobRef, TreeFailure<S::Error>> {
    let source = tokio::fs::File::from_std(file.try_clone().map_err(TreeError::read(shown))?);
    Ok(sink.put(Box::new(source), bytes).await.map_err(TreeFailure::Blobs)?.map_err(TreeError::read(shown))?)
}

fn file_key(name: &[u8], stamp: &FileStamp) -> CacheKey {
    let mut hasher = blake3::Hasher::new();
    stamp.hash_into(&mut hasher);
    *hasher.update(name).finalize().as_bytes()
}

fn piece_keys(name: &[u8], stamp: &FileStamp) -> impl Iterator<Item = CacheKey> + use<> {
    let file = file_key(name, stamp);
    piece_lengths(stamp.bytes).zip(0_u64..).map(move |(_, at)| *blake3::keyed_hash(&file, &at.to_be_bytes()).as_bytes())
}

/// Hashes the first bytes of a file, and goes back to its beginning.
pub(crate) fn hash_of(mut file: &File, bytes: u64) -> io::Result<BlobHash> {
    let mut hasher = blake3::Hasher::new();
    let mut part = vec![0; READ_BYTES];
    let mut rest = file.take(bytes);
    while let length @ 1.. = rest.read(&mut part)? {
        hasher.update(&part[..length]);
        BYTES_HASHED.fetch_add(length as u64, Ordering::Relaxed);
    }
    file.rewind()?;
    Ok(BlobHash(*hasher.finalize().as_bytes()))
}

/// Stores the regular file at `path`, which was `about` when it was opened. `cache_dir` remembers the hashes of large
/// files. Bytes that were appended since the opening are left out.
///
/// # Errors
/// The sink fails, or the file cannot be read or is changed meanwhile.
pub async fn store_file<S: BlobSink>(
    sink: &S,
    cache_dir: &Path,
    path: &Path,
    file: &File,
    about: &Metadata,
) -> Result<BlobRef, TreeFailure<S::Error>> {
    let stamp = FileStamp::of(about);
    let Some(absolute) = (stamp.bytes >= LARGE_BYTES).then(|| path.canonicalize().ok()).flatten() else {
        let blob = put_file(sink, path, file, stamp.bytes).await?;
        stamp.check(file).map_err(TreeError::read(path))?;
        return Ok(blob);
    };
    let cached = CachedSink::new(sink, cache_dir, &absolute);
    let blob = match cached.known(&[Some(file_key(b"", &stamp))]).await?[0] {
        Some(blob) => blob,
        None => cached.put_large(b"", path, file, stamp).await?,
    };
    cached.cache.save();
    Ok(blob)
}

/// The parts of a [`LocalTree`] that reading its files takes.
struct TreeTop {
    dir: PathBuf,
    followed: Arc<BTreeMap<Vec<u8>, PathBuf>>,
    owner: Option<u32>,
    is_exact: bool,
}

impl TreeTop {
    /// Whether a file was removed since the walk, and the tree is of use without it.
    fn has_lost(&self, error: &io::Error) -> bool {
        error.kind() == io::ErrorKind::NotFound && !self.is_exact && self.dir.is_dir()
    }
}

/// Opens the file of an entry, and brings the entry up to date: the walk may have been minutes ago.
fn open_entry(top: &TreeTop, entry: &mut TreeEntry) -> io::Result<(File, FileStamp)> {
    let path = top.followed.get(&entry.path).cloned().unwrap_or_else(|| top.dir.join(system::path_of(&entry.path)));
    let file = system::open_regular(&path)?;
    let about = file.metadata()?;
    if !about.is_file() {
        return Err(changed_while_read());
    }
    if top.owner.is_some_and(|owner| !system::is_owned_by(&about, owner)) {
        return Err(io::Error::other("it belongs to another user"));
    }
    let stamp = FileStamp::of(&about);
    entry.mode = system::mode(&about);
    entry.modified_ns = entry.modified_ns.and(stamp.modified_ns);
    Ok((file, stamp))
}

fn set_blob(entry: &mut TreeEntry, blob: BlobRef) {
    if let EntryKind::File(content) = &mut entry.kind {
        content.blob = blob;
    }
}

/// Appends a small file to a pack. Returns its stamp, unless it has changed meanwhile.
fn pack_file(top: &TreeTop, entry: &mut TreeEntry, pack: &mut Vec<u8>) -> io::Result<Option<FileStamp>> {
    let (file, stamp) = open_entry(top, entry)?;
    let begin = pack.len();
    // The limit keeps a file that has grown since the walk from filling the memory.
    if stamp.bytes > 4 * LARGE_BYTES {
        return Err(changed_while_read());
    }
    (&file).take(stamp.bytes).read_to_end(pack)?;
    set_blob(entry, blob_of(&pack[begin..]));
    Ok(stamp.check(&file)?.then_some(stamp))
}

fn is_packed(entry: &TreeEntry) -> bool {
    entry.file().is_some_and(|content| content.is_packed)
}

/// The keys of a segment's index and pack, from the index without the hashes of its small files. `None` if one of those
/// files has just been changed.
fn segment_keys(index: &SegmentIndex, stamps: &[Option<FileStamp>]) -> Option<[CacheKey; 2]> {
    let mut hasher = blake3::Hasher::new();
    hasher.update(MARK).update(&index.encode());
    for (_, stamp) in index.entries.iter().zip(stamps).filter(|(entry, _)| is_packed(entry)) {
        stamp.as_ref()?.hash_into(&mut hasher);
    }
    Some([*hasher.finalize().as_bytes(), *hasher.update(b"pack").finalize().as_bytes()])
}

impl LocalTree {
    /// Stores the directory. `cache_dir` remembers its hashes.
    ///
    /// # Errors
    /// The sink fails, or a file cannot be read or is changed while it is read.
    pub async fn store<S: BlobSink>(&self, sink: &S, cache_dir: &Path) -> Result<StoredTree, TreeFailure<S::Error>> {
        let cached = CachedSink { always_hashes: self.is_exact, ..CachedSink::new(sink, cache_dir, &self.top) };
        let mut root = RootBuilder::default();
        let all =
            stream::iter(segments(&self.entries, self.cuts_files)).map(|range| self.store_segment(&cached, range));
        let mut all = all.buffered(SEGMENTS_AHEAD);
        while let Some(stored) = all.next().await {
            let (blob, index) = stored?;
            if !index.entries.is_empty() {
                root.add(blob, &index);
            }
        }

        drop(all);
        let (content, stored) = root.finish()?;
        cached.put_made(content, &self.shown).await?;
        cached.cache.save();
        Ok(stored)
    }

    /// Stores only the blobs with the contents of some files, and all packs if the `earlier` version was cut otherwise.
    ///
    /// # Errors
    /// See [`Self::store`].
    pub async fn store_contents<S: BlobSink>(
        &self,
        sink: &S,
        earlier: &crate::TreeListing,
        is_wanted: impl Fn(&Path) -> bool,
    ) -> Result<(), TreeFailure<S::Error>> {
        let cached = CachedSink { sink, cache: HashCache::default(), always_hashes: true };
        let is_cut_anew =
            segment_weight(earlier.entries(), self.cuts_files) != segment_weight(self.entries.iter(), self.cuts_files);
        for range in segments(&self.entries, self.cuts_files) {
            let top = self.top_for_reading();
            let mut entries = self.entries[range.clone()].to_vec();
            let mut has_packed = false;
            for entry in &mut entries {
                let is_wanted = is_wanted(&system::path_of(&entry.path));
                has_packed |= (is_wanted || is_cut_anew) && entry.packed_bytes() > 0;
                if is_wanted && entry.large().is_some() {
                    let (file, stamp) = open_entry(&top, entry).map_err(TreeError::read(&self.shown))?;
                    cached.put_large(&entry.path, &self.shown, &file, stamp).await?;
                }
            }

            if has_packed {
                let index = SegmentIndex { pack: None, entries };
                let stamps = self.stamps[range].to_vec();
                let (_, pack, _) = blocking(move || read_pack(&top, &top.dir, index, &stamps, HashSet::new())).await?;
                cached.put_made(pack, &self.shown).await?;
            }
        }
        Ok(())
    }

    fn top_for_reading(&self) -> TreeTop {
        TreeTop {
            dir: self.top.clone(),
            followed: Arc::clone(&self.followed),
            owner: self.owner,
            is_exact: self.is_exact,
        }
    }

    /// Returns the blob of the index, and the index; that may lack the hashes of small files.
    async fn store_segment<S: BlobSink>(
        &self,
        cached: &CachedSink<'_, S>,
        range: Range<usize>,
    ) -> Result<(BlobRef, SegmentIndex), TreeFailure<S::Error>> {
        let top = self.top_for_reading();
        let mut lost = HashSet::new();
        let stamps = self.stamps[range.clone()].to_vec();
        let mut index = SegmentIndex { pack: None, entries: self.entries[range].to_vec() };
        let key = |(entry, walked): (&TreeEntry, &Option<FileStamp>)| {
            entry.large().and(walked.as_ref()).map(|stamp| file_key(&entry.path, stamp))
        };
        let keys: Vec<_> = index.entries.iter().zip(&stamps).map(key).collect();
        let known = if self.cuts_files { vec![None; keys.len()] } else { cached.known(&keys).await? };

        for ((entry, known), walked) in index.entries.iter_mut().zip(known).zip(&stamps) {
            if let Some(blob) = known {
                set_blob(entry, blob);
            } else if let Some(stamp) = walked
                && self.cuts_files
                && entry.large().is_some()
                && let Some(pieces) = cached.known_pieces(&entry.path, stamp).await?
            {
                entry.set_pieces(pieces);
            } else if entry.large().is_some() {
                let shown = self.shown(&entry.path);
                let (file, stamp) = match open_entry(&top, entry) {
                    Err(error) if top.has_lost(&error) => {
                        lost.insert(entry.path.clone());
                        continue;
                    }
                    opened => opened.map_err(TreeError::read(&shown))?,
                };

                if self.cuts_files && stamp.bytes > 0 {
                    let pieces = cached.put_pieces(&entry.path, &shown, file, stamp).await?;
                    entry.set_pieces(pieces);
                } else {
                    let blob = cached.put_large(&entry.path, &shown, &file, stamp).await?;
                    set_blob(entry, blob);
                }
            }
        }

        let keys = segment_keys(&index, &stamps).map_or([None; 2], |keys| keys.map(Some));
        let needs_pack = index.entries.iter().any(|entry| entry.packed_bytes() > 0);
        if let [Some(blob), pack] = cached.known(&keys).await?[..]
            && pack.is_some() == needs_pack
        {
            return Ok((blob, SegmentIndex { pack, ..index }));
        }

        let shown = self.shown.clone();
        let (mut index, pack, is_as_walked) = blocking(move || read_pack(&top, &shown, index, &stamps, lost)).await?;
        if !pack.is_empty() {
            index.pack = Some(cached.put_made(pack, &self.shown).await?);
        }

        let blob = cached.put_made(index.encode(), &self.shown).await?;
        for (key, blob) in keys.into_iter().flatten().zip([blob].into_iter().chain(index.pack)).filter(|_| is_as_walked)
        {
            cached.cache.note(Some(key), blob);
        }
        Ok((blob, index))
    }
}

/// Reads the small files of a segment. Returns the index with their hashes, the pack, and whether all have these stamps.
/// The index lacks the paths in `lost`, and further files that were removed since the walk.
fn read_pack(
    top: &TreeTop,
    shown: &Path,
    mut index: SegmentIndex,
    stamps: &[Option<FileStamp>],
    mut lost: HashSet<Vec<u8>>,
) -> Result<(SegmentIndex, Vec<u8>, bool), TreeError> {
    let mut pack = Vec::new();
    let mut is_as_walked = true;
    for (entry, walked) in index.entries.iter_mut().zip(stamps).filter(|(entry, _)| is_packed(entry)) {
        let read = pack_file(top, entry, &mut pack);
        if read.as_ref().is_err_and(|error| top.has_lost(error)) {
            lost.insert(entry.path.clone());
            continue;
        }
        let path = || -> PathBuf { shown.join(system::path_of(&entry.path)) };
        is_as_walked &= read.map_err(|source| TreeError::Read { path: path(), source })? == *walked;
    }

    index.entries.retain(|entry| !lost.contains(&entry.path));
    Ok((index, pack, is_as_walked && lost.is_empty()))
}
