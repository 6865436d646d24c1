//! Finds out whether a program has used a mount, without holding any of its calls.
//!
//! A folder is mounted at `~/app`, too, and its files have disappeared. Was that `rm *`, or `rm ~/app/*`? Both mounts show
//! the same inodes, so no notification tells. But Linux can mark a mount as expired, and clears the mark when a path leads
//! into that mount; see `MNT_EXPIRE` in umount(2). A second such call removes the mount only if it still has the mark.
//!
//! So the sandbox covers the mount with a copy of itself, and marks the copy. The program does not notice its removal.

use std::ffi::{CStr, CString};
use std::fs::File;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fs::ResolveFlags;
use rustix::io::retry_on_intr;
use rustix::process::{Pid, WaitOptions, waitpid};

use super::CallingThread;

/// Marks a mount as expired, or removes it if it has the mark. Returns whether it was removed.
pub(crate) fn expire_mount(point: &CStr) -> bool {
    // SAFETY: a NUL-terminated string.
    unsafe { libc::umount2(point.as_ptr(), libc::MNT_EXPIRE | libc::UMOUNT_NOFOLLOW) == 0 }
}

/// One of a program's [`tripwires`](crate::ProgramChannels::tripwires). It keeps the program's mounts alive.
#[derive(Debug)]
pub struct MountTripwire {
    users: File,
    mounts: File,
    /// The directory of the mount point. A path could lead to the mount of the sandbox's next program.
    parent: OwnedFd,
    name: CString,
}

impl MountTripwire {
    /// Finds the tripwire that a thread has at this absolute path, without touching it.
    pub fn of(caller: CallingThread, point: &Path) -> Option<Self> {
        let namespace = |kind: &str| File::open(format!("/proc/{}/ns/{kind}", caller.0)).ok();
        Some(Self {
            users: namespace("user")?,
            mounts: namespace("mnt")?,
            parent: caller.open(point.parent()?, ResolveFlags::NO_SYMLINKS)?,
            name: CString::new(point.file_name()?.as_bytes()).ok()?,
        })
    }

    /// Whether it is certain that no path has led into the mount so far. Blocks for some milliseconds.
    pub fn is_untouched(self) -> bool {
        // Only a process with one thread may enter the namespaces.
        // SAFETY: the child only makes system calls.
        let child = unsafe { libc::fork() };
        if child == 0 {
            // SAFETY: open files; `_exit` ends this process at once.
            unsafe {
                let has_entered = libc::setns(self.users.as_raw_fd(), libc::CLONE_NEWUSER) == 0
                    && libc::setns(self.mounts.as_raw_fd(), libc::CLONE_NEWNS) == 0
                    && libc::fchdir(self.parent.as_raw_fd()) == 0;
                libc::_exit(i32::from(!(has_entered && expire_mount(&self.name))))
            }
        }

        let Some(child) = Pid::from_raw(child.max(0)) else { return false };
        let ended = retry_on_intr(|| waitpid(Some(child), WaitOptions::empty()));
        matches!(ended, Ok(Some((_, status))) if status.exit_status() == Some(0))
    }
}
