//! Learns from `fanotify` that a directory has been listed. Unlike `inotify`, it tells the node's own listings apart.

use std::ffi::CString;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use crate::sys::check;

/// Offsets in `fanotify_event_metadata` of the event's length and of the process id.
const LENGTH_AT: usize = 0;
const PROCESS_AT: usize = 20;

/// Notices that another process than the node lists certain directories. Dropping it blocks for some milliseconds.
#[derive(Debug)]
pub struct ListingWatch(OwnedFd);

impl ListingWatch {
    /// Begins to watch these directories.
    ///
    /// # Errors
    /// The kernel or the file system has no `fanotify` for this user. Ordinary users need Linux 5.13.
    pub fn new(dirs: &[PathBuf]) -> io::Result<Self> {
        let flags = libc::FAN_CLOEXEC | libc::FAN_NONBLOCK | libc::FAN_REPORT_FID;
        // SAFETY: plain integers; nothing else owns the new descriptor.
        let queue = unsafe { OwnedFd::from_raw_fd(check(libc::fanotify_init(flags, 0))?) };

        for dir in dirs {
            let path = CString::new(dir.as_os_str().as_bytes())?;
            let how = libc::FAN_MARK_ADD | libc::FAN_MARK_DONT_FOLLOW;
            let events = libc::FAN_ACCESS | libc::FAN_ONDIR;
            // SAFETY: an open file and a NUL-terminated string.
            check(unsafe { libc::fanotify_mark(queue.as_raw_fd(), how, events, libc::AT_FDCWD, path.as_ptr()) })?;
        }
        Ok(Self(queue))
    }

    /// Whether one of the directories was listed since the last call.
    pub fn take(&self) -> bool {
        let mut has_foreign = false;
        let mut buffer = [0_u8; 4096];
        while let Ok(count @ 1..) = rustix::io::read(&self.0, &mut buffer) {
            let mut events = &buffer[..count];
            while let Some((length, process)) = number_at(events, LENGTH_AT).zip(number_at(events, PROCESS_AT)) {
                has_foreign |= process != std::process::id();
                events = events.get((length as usize).max(PROCESS_AT)..).unwrap_or_default();
            }
        }
        has_foreign
    }
}

fn number_at(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..)?.first_chunk().map(|number| u32::from_ne_bytes(*number))
}
