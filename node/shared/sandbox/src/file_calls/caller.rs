//! Looks up paths as the thread does that waits in a call: with its root, its mounts and its current directory.

use std::fs;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags, ResolveFlags, fstat, open, openat2, statat, unlinkat};
use rustix::io::Errno;

use super::CallPath;

/// A lookup with `..` fails with `EAGAIN` if any file of the device is renamed meanwhile.
const LOOKUPS_MAX: usize = 16;

/// Tells files apart, on whichever mount they are found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileIdentity {
    device: i128,
    inode: i128,
    is_dir: bool,
}

impl FileIdentity {
    /// The identity of an open file.
    pub fn of(file: impl AsFd) -> Option<Self> {
        fstat(file).ok().as_ref().map(Self::new)
    }

    fn new(status: &rustix::fs::Stat) -> Self {
        let is_dir = FileType::from_raw_mode(status.st_mode) == FileType::Directory;
        Self { device: status.st_dev.into(), inode: status.st_ino.into(), is_dir }
    }

    /// Whether the file is a directory.
    pub const fn is_dir(self) -> bool {
        self.is_dir
    }
}

/// A thread of a program, by its id on the device.
#[derive(Clone, Copy, Debug)]
pub struct CallingThread(pub(crate) u32);

impl CallingThread {
    /// The absolute path of an entry, which need not exist. No directory above the entry is a link or `..`.
    pub fn locate(self, path: &CallPath) -> Option<PathBuf> {
        let whole = self.absolute(path)?;
        let Some((parent, name)) = whole.parent().zip(whole.file_name()) else { return self.real_path(&whole) };

        // The kernel has resolved the directory at which the path starts.
        if path.path.as_os_str() == name {
            return Some(whole);
        }
        Some(self.real_path(parent)?.join(name))
    }

    /// The file to which a path leads.
    pub fn identity(self, path: impl AsRef<Path>) -> Option<FileIdentity> {
        let whole = self.absolute(&CallPath::new(path.as_ref()))?;
        FileIdentity::of(self.open(&whole, ResolveFlags::empty())?)
    }

    /// Whether a path starts at a directory that the thread no longer finds from its root, as after an unmount.
    pub fn is_cut_off(self, path: &CallPath) -> bool {
        if path.path.has_root() {
            return false;
        }

        let link = self.start_link(path);
        let Ok(start) = statat(CWD, &link, AtFlags::empty()) else { return false };
        fs::read_link(link).ok().and_then(|name| self.identity(name)) != Some(FileIdentity::new(&start))
    }

    /// Removes the mount of `source` at `point`, together with the empty file or directory under it. Linux does both when a
    /// process outside of the thread's namespace removes a mount point. Returns whether there was such a mount.
    pub fn unmount(self, point: &Path, source: &Path) -> bool {
        let remove = || {
            let parent = self.open(point.parent()?, ResolveFlags::NO_SYMLINKS)?;
            let name = point.file_name()?;
            let found = FileIdentity::new(&statat(&parent, name, AtFlags::SYMLINK_NOFOLLOW).ok()?);
            if self.identity(source)? != found {
                return None;
            }
            unlinkat(&parent, name, if found.is_dir { AtFlags::REMOVEDIR } else { AtFlags::empty() }).ok()
        };
        remove().is_some()
    }

    fn start_link(self, path: &CallPath) -> String {
        match path.dir {
            Some(number) => format!("/proc/{}/fd/{number}", self.0),
            None => format!("/proc/{}/cwd", self.0),
        }
    }

    fn absolute(self, path: &CallPath) -> Option<PathBuf> {
        if path.path.has_root() {
            return Some(path.path.clone());
        }
        Some(fs::read_link(self.start_link(path)).ok()?.join(&path.path))
    }

    fn real_path(self, path: &Path) -> Option<PathBuf> {
        let file = self.open(path, ResolveFlags::empty())?;
        fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()
    }

    /// No link leads out of the thread's root.
    pub(super) fn open(self, path: &Path, resolve: ResolveFlags) -> Option<OwnedFd> {
        let flags = OFlags::PATH | OFlags::CLOEXEC;
        let root = open(format!("/proc/{}/root", self.0), flags, Mode::empty()).ok()?;

        let mut lookups =
            (0..LOOKUPS_MAX).map(|_| openat2(&root, path, flags, Mode::empty(), resolve | ResolveFlags::IN_ROOT));
        lookups.find(|found| !matches!(found, Err(Errno::AGAIN)))?.ok()
    }
}
