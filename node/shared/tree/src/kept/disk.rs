//! Reads and changes single entries of a kept folder. Follows no link. All functions block.

use super::EntryVersion;
use crate::error::TreeError;
use crate::system::{self, FileOwner};
use rc_node_base::file_details::BytePath;
use serde::de::DeserializeOwned;
use std::fs;
use std::io::{self, BufReader, ErrorKind, Read};
use std::path::Path;

/// Enough for the record of the largest tree.
const JSON_BYTES_MAX: u64 = 256 << 20;

pub(super) fn unwritten(path: &Path) -> impl Fn(io::Error) -> TreeError {
    move |source| TreeError::Write { path: path.to_owned(), source }
}

/// Reads a record or the fetched files; `None` if there is no such file.
///
/// # Errors
/// The file cannot be read, or is damaged.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, TreeError> {
    let read = |file: fs::File| Ok(serde_json::from_reader(BufReader::new(file.take(JSON_BYTES_MAX)))?);
    match system::open_regular(path).and_then(read) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map_err(TreeError::read(path)),
    }
}

pub(super) fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
}

/// The topmost file or link that stands where `path` needs a directory.
pub(super) fn obstacle<'a>(top: &Path, path: &'a Path) -> Option<&'a Path> {
    let is_other = |above: &&Path| top.join(above).symlink_metadata().is_ok_and(|metadata| !metadata.is_dir());
    path.ancestors().skip(1).filter(is_other).last()
}

fn hash_of(mut file: fs::File) -> io::Result<blake3::Hash> {
    let mut hasher = blake3::Hasher::new();
    let mut chunk = vec![0; 64 << 10];
    while let length @ 1.. = file.read(&mut chunk)? {
        hasher.update(&chunk[..length]);
    }
    Ok(hasher.finalize())
}

pub(super) fn version_at(top: &Path, path: &Path) -> Result<EntryVersion, TreeError> {
    let full = top.join(path);
    let read = || {
        Ok(match full.symlink_metadata() {
            _ if obstacle(top, path).is_some() => EntryVersion::Missing,
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidFilename) => {
                EntryVersion::Missing
            }
            Err(error) => return Err(error),
            Ok(metadata) if metadata.is_dir() => EntryVersion::Directory,
            Ok(metadata) if metadata.is_symlink() => EntryVersion::Link(BytePath(system::bytes_of(&full.read_link()?))),
            Ok(metadata) if metadata.is_file() => {
                let hash = hash_of(system::open_regular(&full)?)?;
                EntryVersion::File(hash.to_string(), system::mode(&metadata) & 0o100 != 0)
            }
            Ok(_) => EntryVersion::Special,
        })
    };
    read().map_err(TreeError::read(path))
}

/// Changes the entry at `path`, although its directory may be read-only.
fn in_parent(path: &Path, change: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let parent = path.parent().unwrap_or(path);
    let mode = system::mode(&parent.metadata()?);
    if mode & 0o200 != 0 {
        return change();
    }
    system::set_mode(parent, mode | 0o200)?;
    change().and(system::set_mode(parent, mode))
}

/// Removes a file, a link or an empty directory. A directory with files stays.
pub(super) fn remove(top: &Path, path: &Path) -> Result<(), TreeError> {
    let full = top.join(path);
    if obstacle(top, path).is_some() {
        return Ok(());
    }
    match in_parent(&full, || if is_directory(&full) { fs::remove_dir(&full) } else { fs::remove_file(&full) }) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty) => Ok(()),
        removed => removed.map_err(unwritten(path)),
    }
}

/// Removes a directory that may have read-only ones in it, if it exists.
pub(super) fn remove_all(dir: &Path) -> io::Result<()> {
    let mut open = vec![dir.to_owned()];
    while let Some(next) = open.pop() {
        if is_directory(&next) {
            drop(system::set_mode(&next, 0o700));
            open.extend(fs::read_dir(next)?.flatten().map(|entry| entry.path()));
        }
    }
    fs::remove_dir_all(dir).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// Makes a directory below `to` and those above it, with the modes that they have below `from`. Fails at a link.
pub(super) fn make_directories(from: &Path, to: &Path, path: &Path, owner: Option<FileOwner>) -> io::Result<()> {
    for dir in Vec::from_iter(path.ancestors()).into_iter().rev().filter(|dir| !is_directory(&to.join(dir))) {
        let made = to.join(dir);
        in_parent(&made, || fs::create_dir(&made))?;
        // Some file systems have no modes.
        drop(from.join(dir).metadata().and_then(|model| system::set_mode(&made, system::mode(&model))));
        owner.map_or(Ok(()), |owner| system::set_owner(&made, owner))?;
    }
    Ok(())
}

/// Gives these paths below `to` the entries that they have below `from`, or none. Each directory comes before its content.
/// After a power cut, each file is the old or the new one.
pub(super) fn transfer(from: &Path, to: &Path, paths: &[&Path], owner: Option<FileOwner>) -> Result<(), TreeError> {
    let exists = |path: &Path| obstacle(from, path).is_none() && from.join(path).symlink_metadata().is_ok();
    let coming = Vec::from_iter(paths.iter().filter(|path| exists(path)));
    let files = coming.iter().map(|path| from.join(path)).filter(|path| !path.is_symlink());
    rc_node_base::durable::sync_group(&files.collect()).map_err(unwritten(to))?;

    for path in paths.iter().rev() {
        if !exists(path) || is_directory(&from.join(path)) != is_directory(&to.join(path)) {
            remove(to, path)?;
        }
    }
    for path in coming {
        let source = from.join(path);
        let target = to.join(path);
        let moved = match path.parent().filter(|_| !is_directory(&source)) {
            None => make_directories(from, to, path, owner),
            Some(parent) => make_directories(from, to, parent, owner)
                .and_then(|()| in_parent(&source, || in_parent(&target, || fs::rename(&source, &target)))),
        };
        moved.map_err(unwritten(path))?;
    }

    let dirs = paths.iter().flat_map(|path| path.ancestors()).map(|dir| to.join(dir)).filter(|dir| is_directory(dir));
    rc_node_base::durable::sync_group(&dirs.collect()).map_err(unwritten(to))
}
