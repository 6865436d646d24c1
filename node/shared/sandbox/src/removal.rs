//! Removes a directory tree of any depth, without following symbolic links.
//!
//! A task may have built the tree so deep that removing it would overflow the stack or exhaust file descriptors. So
//! deep subdirectories are first moved to the top level, and only a few files are open at a time.

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, chmodat, openat, renameat, statat, unlinkat};
use rustix::io::Errno;
use std::ffi::{CStr, CString};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// Opens a directory itself, not a symbolic link to one.
const DIRECTORY: OFlags = OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);
/// Limits the passes over a directory to which another process keeps adding entries.
const PASSES_MAX: usize = 8;
/// Levels that are removed in place.
const DEPTH_MAX: usize = 4;

/// Removes the directory `name` in `parent`. With `unlock`, also removes directories without write permission, by
/// changing their mode; use that only when no other process works in the tree any more.
///
/// # Errors
/// Something could not be removed; part of the tree may be gone.
pub fn remove_tree(parent: BorrowedFd<'_>, name: &Path, unlock: bool) -> io::Result<()> {
    let name = CString::new(name.as_os_str().as_bytes())?;
    empty_tree(&open(parent, &name, unlock)?, unlock)?;
    Ok(unlinkat(parent, name, AtFlags::REMOVEDIR)?)
}

/// Removes all entries of an open directory as [`remove_tree`] does.
pub fn empty_tree(top: &OwnedFd, unlock: bool) -> io::Result<()> {
    let prefix = format!(".removed-{:016x}-", getrandom::u64().map_err(io::Error::other)?);
    let mut lift = DeepTreeRemover { top, prefix, count: 0, unlock };
    lift.empty(top, 0)?;

    let mut next = 0;
    while next < lift.count {
        let lifted = lift.name(next)?;
        lift.remove(top, &lifted, 0)?;
        next += 1;
    }
    Ok(())
}

fn open(parent: BorrowedFd<'_>, name: &CStr, unlock: bool) -> io::Result<OwnedFd> {
    match openat(parent, name, DIRECTORY, Mode::empty()) {
        Err(Errno::ACCESS) if unlock => {
            chmodat(parent, name, Mode::RWXU, AtFlags::empty())?;
            Ok(openat(parent, name, DIRECTORY, Mode::empty())?)
        }
        opened => Ok(opened?),
    }
}

/// Removes the directory at `path` as [`remove_tree`] does, with `unlock`.
///
/// # Errors
/// As for [`remove_tree`].
pub fn remove_path(path: &Path) -> io::Result<()> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(io::Error::from(io::ErrorKind::InvalidInput));
    };
    remove_tree(File::open(parent)?.as_fd(), Path::new(name), true)
}

struct DeepTreeRemover<'a> {
    /// The directory that subdirectories are moved to.
    top: &'a OwnedFd,
    prefix: String,
    /// Number of directories moved so far.
    count: u64,
    unlock: bool,
}

impl DeepTreeRemover<'_> {
    fn name(&self, number: u64) -> io::Result<CString> {
        Ok(CString::new(format!("{}{number}", self.prefix))?)
    }

    fn remove(&mut self, parent: &OwnedFd, name: &CStr, depth: usize) -> io::Result<()> {
        self.empty(&open(parent.as_fd(), name, self.unlock)?, depth)?;
        Ok(unlinkat(parent, name, AtFlags::REMOVEDIR)?)
    }

    /// Removes the entries of a directory, and moves those that lie too deep to the top.
    fn empty(&mut self, dir: &OwnedFd, depth: usize) -> io::Result<()> {
        let mut may_be_locked = self.unlock;
        let mut entries = Dir::new(dir.try_clone()?)?;
        for _ in 0..PASSES_MAX {
            let mut left = false;
            // Some file systems skip entries while others are removed, so repeat until the directory is empty.
            for entry in &mut entries {
                let entry = entry?;
                let name = entry.file_name();
                let own = [b".", &b".."[..]].contains(&name.to_bytes())
                    || name.to_bytes().starts_with(self.prefix.as_bytes());
                if !own {
                    left = true;
                    if std::mem::take(&mut may_be_locked) && rustix::fs::fstat(dir)?.st_mode & 0o700 != 0o700 {
                        // If the mode cannot be changed, removing the entry fails.
                        let _ = rustix::fs::fchmod(dir, Mode::RWXU);
                    }
                    self.take(dir, name, entry.file_type(), depth)?;
                }
            }

            if !left {
                return Ok(());
            }
            entries.rewind();
        }

        Err(io::Error::from(io::ErrorKind::DirectoryNotEmpty))
    }

    fn take(&mut self, dir: &OwnedFd, name: &CStr, kind: FileType, depth: usize) -> io::Result<()> {
        let kind = match kind {
            FileType::Unknown => FileType::from_raw_mode(statat(dir, name, AtFlags::SYMLINK_NOFOLLOW)?.st_mode),
            kind => kind,
        };
        if kind != FileType::Directory {
            return Ok(unlinkat(dir, name, AtFlags::empty())?);
        }
        match unlinkat(dir, name, AtFlags::REMOVEDIR) {
            Err(Errno::NOTEMPTY | Errno::EXIST) if depth < DEPTH_MAX => return self.remove(dir, name, depth + 1),
            Err(Errno::NOTEMPTY | Errno::EXIST) => {}
            // A mount point is busy, so the files of its disk stay.
            removed => return Ok(removed?),
        }

        let top = self.top;
        let lifted = self.name(self.count)?;
        match renameat(dir, name, top, &lifted) {
            // Moving a directory changes its `..` entry, which needs write permission on the directory itself.
            Err(Errno::ACCESS | Errno::PERM) if self.unlock => {
                chmodat(dir, name, Mode::RWXU, AtFlags::empty())?;
                renameat(dir, name, top, &lifted)?;
            }
            renamed => renamed?,
        }
        self.count += 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    /// Nests directories one by one, because the whole path would be too long for the system.
    fn nest(at: &Path, depth: usize) {
        let mut dir: OwnedFd = File::open(at).unwrap().into();
        for _ in 0..depth {
            rustix::fs::mkdirat(&dir, "d", Mode::RWXU).unwrap();
            dir = openat(&dir, "d", DIRECTORY, Mode::empty()).unwrap();
        }
        let file = openat(&dir, "file", OFlags::CREATE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::RUSR).unwrap();
        rustix::io::write(file, b"x").unwrap();
    }

    #[test]
    fn a_deep_tree_is_removed_and_nothing_outside() {
        // In memory where possible: some disks take half a minute to make and remove so many directories.
        let place = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let tree = place.path().join("tree");
        let beside = place.path().join("beside");
        fs::create_dir_all(tree.join("a/b/c")).unwrap();
        fs::create_dir_all(&beside).unwrap();
        fs::write(beside.join("kept"), "kept").unwrap();
        symlink(&beside, tree.join("link")).unwrap();
        symlink("../../beside", tree.join("a/link")).unwrap();
        fs::hard_link(beside.join("kept"), tree.join("a/b/second")).unwrap();
        (0..300).for_each(|n| fs::create_dir_all(tree.join(format!("many/{n}/x"))).unwrap());
        nest(&tree.join("a/b/c"), 2_500);
        // Uses as small a stack as the threads that run this.
        let removed = tree.clone();
        std::thread::Builder::new()
            .stack_size(128 << 10)
            .spawn(move || remove_path(&removed))
            .unwrap()
            .join()
            .unwrap()
            .unwrap();
        assert!(!tree.exists());
        assert_eq!(fs::read_to_string(beside.join("kept")).unwrap(), "kept");
        assert!(remove_path(&tree).is_err(), "it is gone");
        symlink(&beside, &tree).unwrap();
        assert!(remove_path(&tree).is_err() && beside.join("kept").exists(), "a link is no directory");
    }

    #[test]
    fn read_only_directories_are_removed() {
        let place = tempfile::tempdir().unwrap();
        let tree = place.path().join("tree");
        fs::create_dir_all(tree.join("a/b/c")).unwrap();
        fs::write(tree.join("a/b/c/file"), "x").unwrap();
        for dir in ["a/b/c", "a/b", "a", ""] {
            fs::set_permissions(tree.join(dir), fs::Permissions::from_mode(0o000)).unwrap();
        }
        remove_path(&tree).unwrap();
        assert!(!tree.exists());
    }
}
