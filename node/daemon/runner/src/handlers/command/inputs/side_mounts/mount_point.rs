//! Makes and removes the empty file or directory under a mount. A command controls the directories above it, so no link in
//! them is followed.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use rc_node_sandbox::TaskUser;
use rc_node_sandbox::directory::{FileKind, OpenDirectory};
use rustix::fs::{AtFlags, Gid, Mode, OFlags, Uid, chownat, mkdirat, openat, symlinkat, unlinkat};

use crate::handlers::command::results::search::open_parent;

enum PointKind {
    File,
    Directory,
    /// A symbolic link with this target.
    Link(PathBuf),
}

/// An empty file or directory, or a link. Dropping it removes it, and the directories that were made for it and have stayed
/// empty.
pub(crate) struct MountPoint {
    top: OpenDirectory,
    /// Below `top`.
    path: PathBuf,
    kind: PointKind,
    user: Option<TaskUser>,
    /// The number of directories above it that were made for it.
    made_dirs: usize,
    is_removed: bool,
}

/// Makes a directory that belongs to the command.
fn make_directory(parent: &OpenDirectory, name: &OsStr, user: Option<TaskUser>) -> io::Result<()> {
    mkdirat(parent, name, Mode::RWXU)?;
    let owner = user.map(|user| Uid::from_raw(user.uid));
    Ok(chownat(parent, name, owner, user.map(|user| Gid::from_raw(user.gid)), AtFlags::SYMLINK_NOFOLLOW)?)
}

impl MountPoint {
    pub(crate) fn directory(top: &Path, path: &Path, user: Option<TaskUser>) -> io::Result<Self> {
        Self::make(top, path, PointKind::Directory, user)
    }

    pub(crate) fn file(top: &Path, path: &Path, user: Option<TaskUser>) -> io::Result<Self> {
        Self::make(top, path, PointKind::File, user)
    }

    pub(crate) fn link(top: &Path, path: &Path, target: &Path, user: Option<TaskUser>) -> io::Result<Self> {
        Self::make(top, path, PointKind::Link(target.to_owned()), user)
    }

    /// Fails if the path is taken, unless by the empty directory that a kept home has after a crash.
    fn make(top: &Path, path: &Path, kind: PointKind, user: Option<TaskUser>) -> io::Result<Self> {
        let mut dir = OpenDirectory::open(top)?;
        let mut made_dirs = 0;
        for name in path.parent().unwrap_or(path) {
            made_dirs += usize::from(make_directory(&dir, name, user).is_ok());
            dir = dir.directory(name)?;
        }

        let name = path.file_name().unwrap_or_default();
        match &kind {
            PointKind::File => drop(openat(&dir, name, OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC, Mode::RUSR)?),
            PointKind::Directory => {
                let _ = unlinkat(&dir, name, AtFlags::REMOVEDIR);
                mkdirat(&dir, name, Mode::RWXU)?;
            }
            PointKind::Link(target) => symlinkat(target, &dir, name)?,
        }
        Ok(Self { top: OpenDirectory::open(top)?, path: path.to_owned(), kind, user, made_dirs, is_removed: false })
    }

    /// Its path below the command's home or temporary directory.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Removes it, and so many of the directories above it. That ends the mount in the command's namespace, too.
    pub(super) fn remove(&mut self, dirs_above: usize) {
        // Afterwards, the command may have a file of its own there.
        if !std::mem::replace(&mut self.is_removed, true) {
            let _ = self.remove_entry(&self.path, &self.kind);
        }
        for dir in self.path.ancestors().skip(1).take(dirs_above.min(self.made_dirs)) {
            let _ = self.remove_entry(dir, &PointKind::Directory);
        }
    }

    fn remove_entry(&self, path: &Path, kind: &PointKind) -> io::Result<()> {
        let parent = open_parent(&self.top, path)?;
        let dir = parent.as_ref().unwrap_or(&self.top);
        let name = path.file_name().unwrap_or_default();

        match kind {
            PointKind::Directory => Ok(unlinkat(dir, name, AtFlags::REMOVEDIR)?),
            // The command has put a file in its place.
            PointKind::Link(_) if dir.status(name)?.kind != FileKind::Link => Ok(()),
            PointKind::File | PointKind::Link(_) => dir.remove(name),
        }
    }

    /// Gives the command an ordinary directory at another such path, and those above it.
    pub(super) fn make_plain_directory(&self, path: &Path) -> io::Result<()> {
        let mut dir = None;
        for name in path {
            let parent = dir.as_ref().unwrap_or(&self.top);
            // It may exist.
            let _ = make_directory(parent, name, self.user);
            dir = Some(parent.directory(name)?);
        }
        Ok(())
    }
}

impl Drop for MountPoint {
    fn drop(&mut self) {
        self.remove(self.made_dirs);
    }
}

#[test]
fn only_what_the_command_has_written_stays() {
    let home = tempfile::tempdir().unwrap();
    let make = |path: &str| MountPoint::directory(home.path(), path.as_ref(), None);
    let point = make("go/src/app").unwrap();
    assert!(home.path().join("go/src/app").is_dir());
    std::fs::write(home.path().join("go/cache"), "").unwrap();
    drop(point);
    assert!(home.path().join("go/cache").exists() && !home.path().join("go/src").exists());

    let outside = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(outside.path(), home.path().join("out")).unwrap();
    assert!(make("out/app").is_err() && make("out").is_err() && make("go").is_err() && make("go/cache").is_err());
    assert!(outside.path().read_dir().unwrap().next().is_none() && home.path().join("go/cache").is_file());
}
