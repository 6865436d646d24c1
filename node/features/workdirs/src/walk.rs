//! Walks a directory that a command has left. Each name is opened relative to its directory and no link is followed, so
//! nothing leads outside, even if a process has survived and changes the tree.

use rustix::fs::{AtFlags, CWD, Dir, FileType, Mode, OFlags, Stat, chmodat, fchmod, fstat, openat, statat, unlinkat};
use rustix::io::Errno;
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// Most directories within each other. Each takes an open file and some stack.
const DEPTH_MAX: usize = 200;
/// Even an empty file costs the disk about this much.
const ENTRY_BYTES_MIN: u64 = 512;

/// A file, directory or link.
pub(crate) struct WalkEntry<'a> {
    parent: BorrowedFd<'a>,
    name: &'a OsStr,
    /// Below the top directory.
    pub(crate) path: &'a Path,
    pub(crate) about: Stat,
    /// It belongs to the owner of the top directory, and so is no hard link to another user's file.
    is_own: bool,
}

impl WalkEntry<'_> {
    pub(crate) fn kind(&self) -> FileType {
        match FileType::from_raw_mode(self.about.st_mode) {
            FileType::RegularFile if !self.is_own => FileType::Unknown,
            kind => kind,
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.about.st_size.try_into().unwrap_or(0)
    }

    fn disk_bytes(&self) -> u64 {
        u64::try_from(i128::from(self.about.st_blocks) * 512).unwrap_or(0).max(ENTRY_BYTES_MIN)
    }

    pub(crate) fn target(&self) -> Option<String> {
        Some(rustix::fs::readlinkat(self.parent, self.name, Vec::new()).ok()?.to_string_lossy().into_owned())
    }

    /// Opens a regular file.
    pub(crate) fn open(&self) -> io::Result<File> {
        // Opening a pipe that has taken its place must not wait.
        let file = open(self.parent, self.name, OFlags::NONBLOCK | OFlags::NOCTTY, Mode::RUSR)?;
        let now = fstat(&file)?;
        if (now.st_dev, now.st_ino) != (self.about.st_dev, self.about.st_ino) {
            return Err(io::Error::other("a file was replaced"));
        }
        Ok(file.into())
    }
}

/// Opens a name itself. If the command has made it unreadable, it gets the mode `unlocked`.
fn open(parent: BorrowedFd<'_>, name: &OsStr, flags: OFlags, unlocked: Mode) -> io::Result<OwnedFd> {
    let open = || openat(parent, name, flags | OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty());
    match open() {
        Err(Errno::ACCESS) => Ok(chmodat(parent, name, unlocked, AtFlags::empty()).and_then(|()| open())?),
        opened => Ok(opened?),
    }
}

/// Opens a directory, in which its owner may then do everything.
fn open_dir(parent: BorrowedFd<'_>, name: &OsStr) -> io::Result<OwnedFd> {
    let dir = open(parent, name, OFlags::DIRECTORY, Mode::RWXU)?;
    let mode = Mode::from_raw_mode(fstat(&dir)?.st_mode);
    if !mode.contains(Mode::RWXU) {
        fchmod(&dir, mode | Mode::RWXU)?;
    }
    Ok(dir)
}

/// Opens the directory in which a path below `top` ends, and returns its last name.
pub(crate) fn open_parent<'a>(top: &Path, path: &'a Path) -> io::Result<(OwnedFd, &'a OsStr)> {
    let mut names = path.iter();
    let last = names.next_back().unwrap_or_default();
    Ok((names.try_fold(open_dir(CWD, top.as_os_str())?, |dir, name| open_dir(dir.as_fd(), name))?, last))
}

type EntryVisitor<'a> = dyn FnMut(&WalkEntry<'_>) -> io::Result<()> + 'a;

/// Visits the entry at the path `only` and all below it, in the order of their names.
pub(crate) fn walk(top: &Path, only: &Path, visit: &mut EntryVisitor<'_>) -> io::Result<()> {
    let top = open_dir(CWD, top.as_os_str())?;
    let owner = fstat(&top)?;
    walk_below(top.as_fd(), Path::new(""), (&owner, only), visit)
}

fn walk_below(dir: BorrowedFd<'_>, above: &Path, of: (&Stat, &Path), visit: &mut EntryVisitor<'_>) -> io::Result<()> {
    let (top, only) = of;
    let depth = above.components().count();
    if depth > DEPTH_MAX {
        return Err(io::Error::other("its directories are nested too deeply"));
    }

    let mut names = Vec::new();
    for entry in Dir::read_from(dir)? {
        let name = OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned();
        if name != "." && name != ".." && only.iter().nth(depth).is_none_or(|wanted| wanted == name) {
            names.push(name);
        }
    }

    names.sort_unstable();
    for name in &names {
        let about = statat(dir, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let path = above.join(name);
        let entry = WalkEntry { parent: dir, name, path: &path, is_own: about.st_uid == top.st_uid, about };
        if path.starts_with(only) {
            visit(&entry)?;
        }
        if entry.kind() == FileType::Directory {
            walk_below(open_dir(dir, name)?.as_fd(), &path, of, visit)?;
        }
    }
    Ok(())
}

/// Deletes the largest files of a directory until it fits the `budget` for its size. Returns the disk space of the rest
/// and the number of deleted files; `None` if nothing would be left.
pub(crate) fn shrink(top: &Path, budget: impl FnOnce(u64) -> u64) -> io::Result<Option<(u64, u64)>> {
    let mut bytes = 0_u64;
    let mut files = Vec::new();
    walk(top, Path::new(""), &mut |entry| {
        bytes = bytes.saturating_add(entry.disk_bytes());
        files.extend((entry.kind() == FileType::RegularFile).then(|| entry.disk_bytes()));
        Ok(())
    })?;

    let bytes_max = budget(bytes);
    let count = files.len();
    if bytes <= bytes_max {
        return Ok(Some((bytes, 0)));
    }

    files.sort_unstable();
    while bytes > bytes_max
        && let Some(largest) = files.pop()
    {
        bytes = bytes.saturating_sub(largest);
    }

    // Several files may have the size of the largest one that stays, and only some of them fit.
    let Some(&limit) = files.last() else { return Ok(None) };
    let mut at_limit = files.iter().filter(|size| **size == limit).count();
    walk(top, Path::new(""), &mut |entry| {
        match entry.disk_bytes() {
            size if entry.kind() != FileType::RegularFile || size < limit => {}
            size if size == limit && at_limit > 0 => at_limit -= 1,
            _ => unlinkat(entry.parent, entry.name, AtFlags::empty())?,
        }
        Ok(())
    })?;
    Ok(Some((bytes, (count - files.len()) as u64)))
}
