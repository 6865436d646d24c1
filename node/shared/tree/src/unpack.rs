//! Makes a copy of a stored directory, which may be hostile.
//!
//! Nothing is written outside: an entry is created only in a directory that an earlier entry has created or found, and
//! only under a name that is free, so no link is followed. No other process may change the copy meanwhile.

use crate::error::{TreeError, TreeFailure, blocking};
use crate::format::{EntryKind, FileContent, SegmentIndex, TreeEntry, TreeRoot, split_path};
use crate::read::{BlobSource, IndexSequence, TreeListing, open_member};
use crate::system;
use rc_node_base::file_details::to_nanoseconds;
use rc_node_base::windows_names::check_name;
use rc_scheduler::{BlobHash, BlobRef};
use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// How much older an entry without a date is made than it is, so that a change gives it another date.
const OLDER: Duration = Duration::from_secs(1);

/// Puts a large file, which has this blob, mode and date, at a path without copying it. Returns whether it has done so.
pub type LinkHook = Box<dyn Fn(BlobRef, u32, Option<i64>, &Path) -> io::Result<bool> + Send>;

/// The settings of a copy.
#[derive(Default)]
#[non_exhaustive]
pub struct UnpackOptions {
    /// The user and the group that get the files.
    pub owner: Option<(u32, u32)>,
    /// All users may read the copy, and none may write to it.
    pub read_only: bool,
    /// The directory of the copy keeps its own mode and date.
    pub keeps_top: bool,
    /// Gets the first try at each large file.
    pub link: Option<LinkHook>,
}

/// A directory whose entries are being created.
struct OpenDirectory {
    entry: TreeEntry,
    /// The names that it had before, each with whether it is a directory.
    taken: HashMap<Vec<u8>, bool>,
    /// A file has its place, so its entries are left out.
    is_skipped: bool,
}

struct TreeWriter {
    top: PathBuf,
    options: UnpackOptions,
    now_ns: i64,
    /// From the top downwards.
    open: Vec<OpenDirectory>,
    /// The first file of each group of hard links.
    linked: HashMap<u64, PathBuf>,
    /// The file that waits for pieces, with their number.
    unfinished: Option<(TreeEntry, File, usize)>,
}

/// A file with the contents of entries, and the position of one of them.
#[derive(Clone, Copy)]
struct ContentReader<'a> {
    file: &'a File,
    at: u64,
}

/// Copies a stored directory into `dir`, which exists. Files that are there already stay, and directories are merged.
/// The copy takes no more than [`TreeRoot::disk_bytes`], which the caller may check first.
///
/// # Errors
/// The source fails, the blobs are not a directory, or a file cannot be written. A part of the copy may be there.
pub async fn unpack<S: BlobSource>(
    source: &S,
    root: BlobHash,
    dir: &Path,
    options: UnpackOptions,
) -> Result<(), TreeFailure<S::Error>> {
    let root = TreeRoot::fetch(source, root).await?;
    let mut writer = TreeWriter::new(dir, options);
    let mut indexes = IndexSequence::new(&root);
    while let Some(index) = indexes.next(source).await? {
        writer = write_segment(source, writer, &index, &vec![true; index.entries.len()]).await?;
    }
    Ok(blocking(move || writer.close_down_to(0)).await?)
}

impl TreeListing {
    /// As [`unpack`], for the entries whose positions are wanted. The directories above such an entry must be, too.
    ///
    /// # Errors
    /// See [`unpack`].
    pub async fn unpack_some<S: BlobSource>(
        &self,
        source: &S,
        dir: &Path,
        options: UnpackOptions,
        mut wanted: &[bool],
    ) -> Result<(), TreeFailure<S::Error>> {
        let mut writer = TreeWriter::new(dir, options);
        for index in &self.0 {
            if let Some(wanted) = wanted.split_off(..index.entries.len()).filter(|wanted| wanted.contains(&true)) {
                writer = write_segment(source, writer, index, wanted).await?;
            }
        }
        Ok(blocking(move || writer.close_down_to(0)).await?)
    }
}

async fn write_segment<S: BlobSource>(
    source: &S,
    mut writer: TreeWriter,
    index: &SegmentIndex,
    wanted: &[bool],
) -> Result<TreeWriter, TreeFailure<S::Error>> {
    // Each with its position in the pack.
    let mut entries = Vec::new();
    let mut offset = 0;
    for (entry, is_wanted) in index.entries.iter().zip(wanted) {
        entries.extend(is_wanted.then(|| (entry.clone(), offset)));
        offset += entry.packed_bytes();
    }

    let mut pack = None;
    let mut _pack_file = None;
    if let Some(blob) = index.pack
        && entries.iter().any(|(entry, _)| entry.packed_bytes() > 0)
    {
        let file = source.file(blob.hash).await.map_err(TreeFailure::Blobs)?;
        pack = Some(open_member(file.as_ref(), blob)?);
        _pack_file = Some(file);
    }

    // Only the last entry of a run needs further blobs.
    let needs_more = |(entry, _): &(TreeEntry, u64)| entry.large().is_some() || !entry.pieces().is_empty();
    for run in Vec::from_iter(entries.split_inclusive(needs_more).map(<[_]>::to_vec)) {
        let large = match run.last().and_then(|(entry, _)| entry.large()) {
            Some(blob) => Some((source.file(blob.hash).await.map_err(TreeFailure::Blobs)?, blob)),
            None => None,
        };
        let pieces = run.last().map(|(entry, _)| entry.pieces().to_vec()).unwrap_or_default();
        let write = move || {
            let own = large.as_ref().map(|(file, blob)| open_member(file.as_ref(), *blob)).transpose()?;
            for (entry, at) in run {
                let (file, at) = if entry.large().is_some() { (&own, 0) } else { (&pack, at) };
                writer.add(entry, file.as_ref().map(|file| ContentReader { file, at }))?;
            }
            Ok((writer, pack))
        };
        (writer, pack) = blocking(write).await?;

        for piece in if writer.unfinished.is_some() { pieces } else { Vec::new() } {
            let file = source.file(piece.hash).await.map_err(TreeFailure::Blobs)?;
            writer = blocking(move || writer.append(&open_member(file.as_ref(), piece)?).map(|()| writer)).await?;
        }
    }
    Ok(writer)
}

fn unwritten(entry: &TreeEntry) -> impl Fn(io::Error) -> TreeError {
    let name: &[u8] = if entry.path.is_empty() { b"." } else { &entry.path };
    move |source| TreeError::Write { path: system::path_of(name), source }
}

/// A piece of zeros becomes a hole, so that the image of a disk stays as small as it was.
fn append_sparsely(mut piece: &File, copy: &mut File) -> io::Result<()> {
    let mut content = Vec::new();
    piece.read_to_end(&mut content)?;
    if content.iter().any(|byte| *byte != 0) {
        return io::Write::write_all(copy, &content);
    }
    let end = copy.seek(SeekFrom::Current(content.len() as i64))?;
    copy.set_len(end)
}

impl TreeWriter {
    fn new(dir: &Path, options: UnpackOptions) -> Self {
        let now_ns = to_nanoseconds(SystemTime::now() - OLDER).unwrap_or(0);
        let (open, linked, unfinished) = Default::default();
        Self { top: dir.to_owned(), options, now_ns, open, linked, unfinished }
    }

    fn local(&self, entry: &TreeEntry) -> PathBuf {
        self.top.join(system::path_of(&entry.path))
    }

    fn add(&mut self, entry: TreeEntry, content: Option<ContentReader<'_>>) -> Result<(), TreeError> {
        let (parent, name) = split_path(&entry.path);
        let is_dir = entry.kind == EntryKind::Directory;
        // `Some(true)` if a directory has the place already, `Some(false)` if anything else has.
        let taken = if entry.path.is_empty() && is_dir {
            Some(true)
        } else {
            let depth = self.open.iter().rposition(|dir| dir.entry.path == parent);
            let depth = depth.ok_or_else(|| TreeError::damaged("one of its files is not in a directory"))?;
            self.close_down_to(depth + 1)?;
            let parent = &self.open[depth];
            if parent.is_skipped { Some(false) } else { parent.taken.get(name).copied() }
        };

        check_name(name).map_err(unwritten(&entry))?;
        let local = self.local(&entry);
        let mut names = HashMap::new();
        let written = match (&entry.kind, taken) {
            (EntryKind::Directory, None) => fs::create_dir(&local),
            (EntryKind::Directory, Some(true)) => self.reopen(&entry, &local).map(|found| names = found),
            (EntryKind::Symlink(target), None) => {
                system::symlink(target, &local).and_then(|()| self.finish(&entry, &local))
            }
            (EntryKind::File(file), None) => self.write(&entry, file, &local, content),
            _ => Ok(()),
        };

        written.map_err(unwritten(&entry))?;
        if is_dir {
            self.open.push(OpenDirectory { entry, taken: names, is_skipped: taken == Some(false) });
        }
        Ok(())
    }

    fn is_kept(&self, entry: &TreeEntry) -> bool {
        entry.path.is_empty() && self.options.keeps_top
    }

    /// Makes a directory that exists writable, and returns its names. They are compared exactly, so two entries that
    /// the file system takes for one are an error.
    fn reopen(&self, entry: &TreeEntry, local: &Path) -> io::Result<HashMap<Vec<u8>, bool>> {
        if !self.is_kept(entry) {
            // If this matters, creating the entries fails.
            drop(system::set_mode(local, 0o700));
        }
        let named = |found: io::Result<fs::DirEntry>| {
            let found = found?;
            Ok((system::bytes_of(found.file_name().as_ref()), found.file_type()?.is_dir()))
        };
        fs::read_dir(local)?.map(named).collect()
    }

    fn write(
        &mut self,
        entry: &TreeEntry,
        file: &FileContent,
        local: &Path,
        content: Option<ContentReader<'_>>,
    ) -> io::Result<()> {
        if self.linked.get(&file.link_group).is_some_and(|first| fs::hard_link(first, local).is_ok()) {
            return Ok(());
        }

        if let Some(link) = self.options.link.as_ref()
            && entry.large().is_some()
            && link(file.blob, self.mode(entry), entry.modified_ns, local)?
        {
            return Ok(());
        }

        let mut copy = system::create_private(local)?;
        if let Some(mut content) = content
            && file.blob.bytes > 0
            && file.pieces.is_empty()
        {
            content.file.seek(SeekFrom::Start(content.at))?;
            if io::copy(&mut content.file.take(file.blob.bytes), &mut copy)? != file.blob.bytes {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }

        if file.link_group > 0 {
            self.linked.insert(file.link_group, local.to_owned());
        }

        if !file.pieces.is_empty() {
            self.unfinished = Some((entry.clone(), copy, file.pieces.len()));
            return Ok(());
        }

        drop(copy);
        self.finish(entry, local)
    }

    /// Adds the next piece to the file that waits for it.
    fn append(&mut self, piece: &File) -> Result<(), TreeError> {
        let Some((entry, mut copy, left)) = self.unfinished.take() else { return Ok(()) };
        append_sparsely(piece, &mut copy).map_err(unwritten(&entry))?;
        if left > 1 {
            self.unfinished = Some((entry, copy, left - 1));
            return Ok(());
        }
        drop(copy);
        self.finish(&entry, &self.local(&entry)).map_err(unwritten(&entry))
    }

    /// The node has to read the copy afterwards.
    fn mode(&self, entry: &TreeEntry) -> u32 {
        let mode = entry.mode | if entry.kind == EntryKind::Directory { 0o500 } else { 0o400 };
        match (self.options.read_only, mode & 0o100 != 0) {
            (false, _) => mode,
            (true, true) => 0o555,
            (true, false) => 0o444,
        }
    }

    /// Gives an entry its date, mode and owner.
    fn finish(&self, entry: &TreeEntry, local: &Path) -> io::Result<()> {
        // Some file systems keep no dates.
        drop(system::set_modified(local, entry.modified_ns.unwrap_or(self.now_ns)));
        if !matches!(entry.kind, EntryKind::Symlink(_)) {
            system::set_mode(local, self.mode(entry))?;
        }
        self.options.owner.map_or(Ok(()), |owner| system::set_owner(local, owner))
    }

    /// Finishes all but the first so many open directories. Their entries would change their dates, and their modes
    /// may forbid entries.
    fn close_down_to(&mut self, count: usize) -> Result<(), TreeError> {
        for dir in self.open.split_off(count).into_iter().rev() {
            if !dir.is_skipped && !self.is_kept(&dir.entry) {
                self.finish(&dir.entry, &self.local(&dir.entry)).map_err(unwritten(&dir.entry))?;
            }
        }
        Ok(())
    }
}
