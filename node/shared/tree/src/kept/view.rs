//! Shows a volume with a kept folder to every verb in the same way: the folder's files at the top, and among them
//! [`HOME_DIR`] if the home has a file. No process may use the volume meanwhile. All functions block.

use super::disk::{self, is_directory, unwritten};
use super::stored_forms::open_gathered;
use super::update::unpack_where;
use super::{FILES_DIR, HOME_DIR, RECORD_FILE};
use crate::error::{TreeError, TreeFailure};
use crate::system;
use crate::{BlobSource, EntryKind, TreeListing, UnpackOptions};
use rc_scheduler::BlobHash;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

pub(super) fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

fn names_in(dir: &Path) -> io::Result<Vec<OsString>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name())).collect()
}

/// The entries beside the folder that are not the node's.
pub(super) fn strays(volume: &Path) -> io::Result<Vec<OsString>> {
    let is_stray = |name: &OsString| [FILES_DIR, HOME_DIR, RECORD_FILE].iter().all(|own| name != own);
    Ok(names_in(volume)?.into_iter().filter(is_stray).collect())
}

/// Whether the home has a file. Links do not count, because those to secrets are not the program's.
pub(super) fn has_home(volume: &Path) -> bool {
    let mut paths = vec![volume.join(HOME_DIR)];
    paths.retain(|home| is_directory(home));
    while let Some(path) = paths.pop() {
        if is_directory(&path) {
            paths.extend(names_in(&path).into_iter().flatten().map(|name| path.join(name)));
        } else if !path.is_symlink() {
            return true;
        }
    }
    false
}

/// Prepares the folder of a volume for a command that does not keep it; `None` if there is none. Returns the entries of
/// the volume that the command finds in the folder, too.
///
/// The path [`FILES_DIR`] leads to the folder as well, but only for a command that `names_inner_path` or may know it.
/// Otherwise each backup would have all files twice.
///
/// # Errors
/// The disk fails.
pub fn open_view(
    volume: &Path,
    names_inner_path: bool,
    owner: Option<(u32, u32)>,
) -> Result<Option<Vec<&'static str>>, TreeError> {
    let top = volume.join(FILES_DIR);
    if !exists(&volume.join(RECORD_FILE)) || !is_directory(&top) {
        return Ok(None);
    }

    let record = open_gathered(volume, owner)?;
    let shown = [(HOME_DIR, has_home(volume)), (FILES_DIR, names_inner_path || record.form.is_known_by_inner_path())];
    Ok(Some(shown.into_iter().filter(|(name, is)| *is && !exists(&top.join(name))).map(|(name, _)| name).collect()))
}

/// Removes the links or mount points for the entries that [`open_view`] has returned.
///
/// # Errors
/// The disk fails.
pub fn close_view(volume: &Path) -> Result<(), TreeError> {
    [HOME_DIR, FILES_DIR].iter().try_for_each(|name| disk::remove(volume, &Path::new(FILES_DIR).join(name)))
}

/// Turns the copy of a volume into the view, if it has a folder. Returns how many paths each file has now.
///
/// # Errors
/// The disk fails.
pub fn flatten(copy: &Path, names_inner_path: bool, owner: Option<(u32, u32)>) -> Result<u64, TreeError> {
    let Some(shown) = open_view(copy, names_inner_path, owner)? else { return Ok(1) };
    let top = copy.join(FILES_DIR);
    let rearrange = || {
        let hidden_home = (!shown.contains(&HOME_DIR)).then(|| HOME_DIR.into());
        for path in strays(copy)?.into_iter().chain(hidden_home).map(|name| copy.join(name)).filter(|it| exists(it)) {
            if is_directory(&path) { disk::remove_all(&path) } else { fs::remove_file(path) }?;
        }

        for name in names_in(&top)?.into_iter().filter(|name| !exists(&copy.join(name))) {
            link_all(&top.join(&name), &copy.join(name), owner)?;
        }

        if shown.contains(&FILES_DIR) {
            Ok(2)
        } else {
            disk::remove_all(&top).and(fs::remove_file(copy.join(RECORD_FILE))).map(|()| 1)
        }
    };
    rearrange().map_err(unwritten(copy))
}

/// Gives all files below a path a second name, or a copy where hard links are refused, as on Android.
fn link_all(from: &Path, to: &Path, owner: Option<(u32, u32)>) -> io::Result<()> {
    let metadata = from.symlink_metadata()?;
    if metadata.is_symlink() {
        return system::symlink(&system::bytes_of(&from.read_link()?), to);
    } else if metadata.is_dir() {
        fs::create_dir(to)?;
        names_in(from)?.into_iter().try_for_each(|name| link_all(&from.join(&name), &to.join(name), owner))?;
    } else if fs::hard_link(from, to).is_ok() {
        return Ok(());
    } else {
        fs::copy(from, to)?;
    }

    fs::File::open(to)?.set_modified(metadata.modified()?)?;
    system::set_mode(to, system::mode(&metadata))?;
    owner.map_or(Ok(()), |owner| system::set_owner(to, owner))
}

/// Makes a volume in the empty directory `into` whose view is the tree `files`. The record comes from a `snapshot`, and so
/// does the home directory unless the tree has one.
///
/// # Errors
/// The source or the disk fails.
pub async fn unflatten<S: BlobSource>(
    source: &S,
    files: BlobHash,
    snapshot: BlobHash,
    into: &Path,
) -> Result<(), TreeFailure<S::Error>> {
    let [top, home] = [FILES_DIR, HOME_DIR].map(|name| into.join(name));
    let listing = TreeListing::fetch(source, files).await?;
    let has_own_home = listing.entries().any(|it| it.path == HOME_DIR.as_bytes() && it.kind == EntryKind::Directory);
    let stays = |path: &Path| path == Path::new(RECORD_FILE) || !has_own_home && path.starts_with(HOME_DIR);
    unpack_where(source, &TreeListing::fetch(source, snapshot).await?, into, None, stays).await?;

    disk::remove_all(&top).and_then(|()| fs::create_dir(&top)).map_err(unwritten(&top))?;
    crate::unpack(source, files, &top, UnpackOptions::default()).await?;
    if has_own_home {
        disk::remove_all(&home).and_then(|()| fs::rename(top.join(HOME_DIR), &home)).map_err(unwritten(&home))?;
    }
    Ok(())
}

/// Makes the home directory of a folder's program, with links to these `secrets` below `work`. A folder that comes from a
/// view brings its home along.
///
/// # Errors
/// The disk fails.
pub fn provide_home(
    volume: &Path,
    work: &Path,
    secrets: &[PathBuf],
    owner: Option<(u32, u32)>,
) -> Result<(), TreeError> {
    let home = volume.join(HOME_DIR);
    let brought = volume.join(FILES_DIR).join(HOME_DIR);
    if !exists(&home) && is_directory(&brought) {
        fs::rename(brought, &home).map_err(unwritten(&home))?;
    }
    make_part(volume, HOME_DIR.as_ref(), owner).map_err(unwritten(&home))?;

    for path in secrets.iter().filter(|path| disk::obstacle(&home, path).is_none()) {
        disk::remove(&home, path)?;
        make_part(&home, path.parent().unwrap_or(path), owner).map_err(unwritten(path))?;
        system::symlink(&system::bytes_of(&work.join(path)), &home.join(path)).map_err(unwritten(path))?;
    }
    Ok(())
}

/// Makes a directory below that of a volume, unless it exists. Follows no link.
///
/// # Errors
/// The disk fails, or a file is in the way.
pub fn make_part(volume: &Path, path: &Path, owner: Option<(u32, u32)>) -> io::Result<()> {
    disk::make_directories(volume, volume, path, owner)
}
