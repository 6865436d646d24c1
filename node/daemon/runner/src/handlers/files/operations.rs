//! Implements the operations of `file_operation`. All of them block.

use std::ffi::OsString;
use std::io::{self, ErrorKind, Read as _, Seek, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use cap_std::fs::{Dir, DirBuilder, File, FileType, OpenOptions};
use data_encoding::BASE64;
use serde_json::{Value, json};

use super::roots::{ResolvedPath, too_long};
use crate::handlers::removal::remove_tree;
use rc_node_base::durable::sync_file;
use rc_node_handler::TaskContext;

/// Most entries in the list of a directory.
const ENTRIES_MAX: usize = 10_000;

const CHUNK_BYTES: usize = 64 * 1024;

/// The result of reading a file.
pub(super) enum FileReadResult {
    Content {
        content: String,
        size: u64,
        hash: String,
    },
    /// To store as a blob.
    Large {
        file: std::fs::File,
        size: u64,
    },
}

pub(super) fn read(place: &ResolvedPath, content_max: u64, bytes_max: u64, base64: bool) -> io::Result<FileReadResult> {
    let mut file = place.open_read()?;
    let size = file.metadata()?.len();
    if size > bytes_max {
        return Err(too_long(bytes_max, "--max-file-size"));
    }

    let mut bytes = Vec::new();
    (&mut file).take(content_max + 1).read_to_end(&mut bytes)?;
    let small = bytes.len() as u64 <= content_max;
    let hash = blake3::hash(&bytes).to_hex().to_string();
    let size_read = bytes.len() as u64;
    let content = match (small, base64) {
        (false, _) => None,
        (true, true) => Some(BASE64.encode(&bytes)),
        (true, false) => String::from_utf8(bytes).ok(),
    };

    match content {
        Some(content) => Ok(FileReadResult::Content { content, size: size_read, hash }),
        None => {
            file.rewind()?;
            Ok(FileReadResult::Large { file: file.into_std(), size: size.max(size_read) })
        }
    }
}

/// A temporary file that gets its final name once it is complete. If dropped earlier, it is removed.
struct TempFile<'a> {
    dir: &'a Dir,
    name: Option<PathBuf>,
    file: File,
}

impl<'a> TempFile<'a> {
    fn new(dir: &'a Dir) -> io::Result<Self> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        loop {
            let number = NEXT.fetch_add(1, Ordering::Relaxed);
            let name = PathBuf::from(format!(".rc-node-{}-{number}.new", std::process::id()));
            match dir.open_with(&name, OpenOptions::new().write(true).create_new(true)) {
                // Left behind by an earlier process with the same id.
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                file => return file.map(|file| Self { dir, name: Some(name), file }),
            }
        }
    }

    /// Copies `source` to the file, and returns its length and hash.
    fn fill(&mut self, source: &mut dyn io::Read, ctx: &TaskContext) -> io::Result<(u64, String)> {
        let bytes_max = ctx.limits().file_bytes_max;
        let mut hasher = blake3::Hasher::new();
        let mut chunk = vec![0; CHUNK_BYTES];
        let mut total = 0;
        loop {
            let n = source.read(&mut chunk)?;
            if n == 0 {
                return Ok((total, hasher.finalize().to_hex().to_string()));
            }
            total += n as u64;
            if total > bytes_max {
                return Err(too_long(bytes_max, "--max-file-size"));
            }
            go_on(ctx)?;
            hasher.update(&chunk[..n]);
            self.file.write_all(&chunk[..n])?;
        }
    }

    fn keep(mut self, name: &Path) -> io::Result<()> {
        sync_file(&self.file.try_clone()?.into_std())?;
        if let Some(draft) = &self.name {
            self.dir.rename(draft, self.dir, name)?;
            self.name = None;
        }
        sync(self.dir)
    }
}

impl Drop for TempFile<'_> {
    fn drop(&mut self) {
        if let Some(name) = self.name.take() {
            // If this fails, the file stays under its temporary name.
            let _ = self.dir.remove_file(name);
        }
    }
}

/// Ends an operation on a long file if its task was stopped.
fn go_on(ctx: &TaskContext) -> io::Result<()> {
    if ctx.is_cancelled() {
        return Err(io::Error::new(ErrorKind::Interrupted, "stopped before it finished"));
    }
    Ok(())
}

/// Makes a new or changed name in `dir` durable.
fn sync(dir: &Dir) -> io::Result<()> {
    // The handle of `dir` may be a path handle, which cannot be synced.
    sync_file(&dir.open(".")?.into_std())
}

/// Checks that a target is free, or is a regular file that may be replaced.
fn check_target(dir: &Dir, name: &Path, overwrite: bool) -> io::Result<()> {
    match dir.symlink_metadata(name) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(_) if !overwrite => Err(io::Error::new(
            ErrorKind::AlreadyExists,
            "the destination already exists; set `overwrite` to replace a file",
        )),
        Ok(about) if about.is_file() => Ok(()),
        Ok(about) if about.is_dir() => Err(io::Error::new(ErrorKind::IsADirectory, "the destination is a directory")),
        Ok(_) => Err(io::Error::new(ErrorKind::PermissionDenied, "the destination is not a regular file")),
    }
}

/// The directory and the name of a destination. Errors of an operation name its source, so this one says where it was.
fn destination(to: &ResolvedPath) -> io::Result<(Dir, PathBuf)> {
    to.parent().map_err(|error| {
        let why = rc_node_base::text::strip_os_error_code(&error);
        io::Error::new(error.kind(), format!("the directory of the destination: {why}"))
    })
}

pub(super) fn write(place: &ResolvedPath, source: &mut dyn io::Read, ctx: &TaskContext) -> io::Result<Value> {
    let (dir, name) = place.parent()?;
    check_target(&dir, &name, true)?;
    let mut draft = TempFile::new(&dir)?;
    let (bytes, hash) = draft.fill(source, ctx)?;
    draft.keep(&name)?;
    Ok(json!({"bytes_written": bytes, "hash": hash}))
}

/// Appends `bytes` of the source. Checks the limit first: what is written may stand before another task's lines.
pub(super) fn append(
    place: &ResolvedPath,
    source: &mut dyn io::Read,
    bytes: u64,
    ctx: &TaskContext,
) -> io::Result<Value> {
    let bytes_max = ctx.limits().file_bytes_max;
    place.parent()?;
    let mut file = place.open(OpenOptions::new().append(true).create(true))?;
    let before = file.metadata()?.len();
    if before.saturating_add(bytes) > bytes_max {
        return Err(too_long(bytes_max, "--max-file-size"));
    }
    let written = io::copy(&mut source.take(bytes), &mut file)?;
    sync_file(&file.into_std())?;
    Ok(json!({"bytes_written": written, "size": before + written}))
}

fn kind(of: FileType) -> &'static str {
    match of {
        _ if of.is_file() => "file",
        _ if of.is_dir() => "directory",
        _ if of.is_symlink() => "symlink",
        _ => "other",
    }
}

pub(super) fn list(place: &ResolvedPath) -> io::Result<Value> {
    let mut entries = Vec::new();
    let mut truncated = false;
    for entry in place.root.read_dir(&place.path)? {
        if entries.len() == ENTRIES_MAX {
            truncated = true;
            break;
        }
        let entry = entry?;
        // The entry was removed while the directory was being read.
        let Ok(about) = entry.metadata() else { continue };
        let size = about.is_file().then(|| about.len());
        entries.push((entry.file_name(), kind(about.file_type()), size));
    }

    entries.sort();
    let entry = |(name, kind, size): (OsString, _, _)| {
        let mut entry = json!({"name": name.to_string_lossy(), "type": kind, "size": size});
        if name.to_str().is_none() {
            // JSON cannot hold a name that is not UTF-8.
            entry["name_base64"] = BASE64.encode(name.as_encoded_bytes()).into();
        }
        entry
    };

    let shown: Vec<_> = entries.into_iter().map(entry).collect();
    Ok(json!({"entries": shown, "truncated": truncated}))
}

pub(super) fn stat(place: &ResolvedPath) -> io::Result<Value> {
    let about = place.root.symlink_metadata(&place.path)?;
    let modified = about.modified().ok().and_then(|time| {
        let since = time.into_std().duration_since(std::time::UNIX_EPOCH).ok()?;
        Some(since.as_secs())
    });
    let size = about.is_file().then(|| about.len());
    Ok(json!({"type": kind(about.file_type()), "size": size, "modified": modified}))
}

pub(super) fn exists(place: &ResolvedPath) -> io::Result<Value> {
    match place.root.symlink_metadata(&place.path) {
        Ok(_) => Ok(json!({"exists": true})),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(json!({"exists": false}))
        }
        Err(error) => Err(error),
    }
}

pub(super) fn mkdir(place: &ResolvedPath, recursive: bool) -> io::Result<Value> {
    if recursive {
        let created = place.root.symlink_metadata(&place.path).is_err();
        place.root.create_dir_with(&place.path, DirBuilder::new().recursive(true))?;
        return Ok(json!({"created": created}));
    }
    place.root.create_dir(&place.path)?;
    Ok(json!({"created": true}))
}

pub(super) fn copy(from: &ResolvedPath, to: &ResolvedPath, overwrite: bool, ctx: &TaskContext) -> io::Result<Value> {
    let mut source = from.open_read()?;
    let (dir, name) = destination(to)?;
    check_target(&dir, &name, overwrite)?;
    let mut draft = TempFile::new(&dir)?;
    let (bytes, hash) = draft.fill(&mut source, ctx)?;
    draft.keep(&name)?;
    Ok(json!({"bytes": bytes, "hash": hash}))
}

pub(super) fn rename(from: &ResolvedPath, to: &ResolvedPath, overwrite: bool, ctx: &TaskContext) -> io::Result<Value> {
    let (old, old_name) = from.parent()?;
    let (new, new_name) = destination(to)?;
    check_target(&new, &new_name, overwrite)?;
    match old.rename(&old_name, &new, &new_name) {
        // Across file systems, copy the file and remove the original once the copy is on disk.
        Err(error) if error.kind() == ErrorKind::CrossesDevices => {
            let done = copy(from, to, overwrite, ctx)?;
            old.remove_file(&old_name)?;
            Ok(done)
        }
        Err(error) => Err(error),
        Ok(()) => {
            sync(&new)?;
            Ok(json!({}))
        }
    }
}

pub(super) fn delete(place: &ResolvedPath, recursive: bool) -> io::Result<Value> {
    let (dir, name) = place.parent()?;
    // `symlink_metadata`, so that a symbolic link is removed and not its target.
    if !dir.symlink_metadata(&name)?.is_dir() {
        dir.remove_file(&name)?;
    } else if recursive {
        remove_tree(dir.as_fd(), &name, false)?;
    } else {
        dir.remove_dir(&name)?;
    }
    Ok(json!({"deleted": true}))
}

pub(super) fn hash(place: &ResolvedPath, ctx: &TaskContext) -> io::Result<Value> {
    let mut file = place.open_read()?;
    let mut hasher = blake3::Hasher::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut total = 0_u64;
    loop {
        let n = file.read(&mut chunk)?;
        if n == 0 {
            return Ok(json!({"hash": hasher.finalize().to_hex().to_string(), "size": total}));
        }
        go_on(ctx)?;
        hasher.update(&chunk[..n]);
        total += n as u64;
    }
}
