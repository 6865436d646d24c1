//! Gives each program of a cell an empty `/dev/shm`. It has to be a tmpfs, or glibc 2.31 makes no semaphores there.

use std::ffi::CString;
use std::io;
use std::path::Path;

use super::root;
use super::stamp::{PathStamp, await_later_time};
use super::wire::LaunchMessage;

/// The directory in which the C library keeps semaphores and shared memory.
pub(super) const SHM_DIR: &str = "/dev/shm";

/// The file system at [`SHM_DIR`]. It stays for further programs while none of them touches it.
#[derive(Default)]
pub(super) struct ShmMount {
    /// `None` while nothing is mounted.
    untouched: Option<PathStamp>,
    /// `None` is the kernel's default, half of the memory.
    bytes_max: Option<u64>,
}

impl ShmMount {
    /// Mounts one for this program, unless one of its size is there, or it would cover a granted path.
    pub(super) fn prepare(&mut self, launch: &LaunchMessage) -> io::Result<()> {
        let dir = Path::new(SHM_DIR);
        // A program has this limit unless a control group counts its memory, and with it these files.
        let bytes_max = launch.limits.memory_bytes;
        if std::mem::replace(&mut self.bytes_max, bytes_max) != bytes_max && self.untouched.take().is_some() {
            root::detach(SHM_DIR)?;
        }
        if self.untouched.is_some() || root::granted(launch).any(|(_, seen)| seen.starts_with(dir)) {
            return Ok(());
        }

        let size = bytes_max.map(|bytes| format!(",size={bytes}")).unwrap_or_default();
        let options = CString::new(format!("mode=0700,nr_inodes=16384{size}"))?;
        root::mount(
            c"tmpfs",
            dir,
            Some(c"tmpfs"),
            libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOATIME,
            Some(&options),
        )?;
        self.untouched = Some(PathStamp::of_content(dir));
        await_later_time(dir, self.untouched.as_slice())
    }

    /// Tells the node if the last program has left anything there.
    pub(super) fn mark_leftovers(&self) {
        let is_touched = self.untouched.as_ref().is_some_and(|stamp| !stamp.holds());
        if is_touched && std::fs::read_dir(SHM_DIR).is_ok_and(|mut names| names.next().is_some()) {
            // A warm program has no such directory.
            drop(std::fs::create_dir([crate::NESTED_WORK, crate::TASK_DIRS[2], crate::SHM_MARK].join("/")));
        }
    }

    /// Frees all that the last program has left there.
    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.untouched.take_if(|stamp| !stamp.holds()).map_or(Ok(()), |_| root::detach(SHM_DIR))
    }
}
