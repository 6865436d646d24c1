//! Notices that files have changed, so that a view of them is not used for another program.

use std::fs;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::fs::{Mode, OFlags};

/// The longest step of the clock for files, where dates have fractions of a second and where they have none.
const FINE_STEP: Duration = Duration::from_millis(20);
const COARSE_STEP: Duration = Duration::from_secs(2);

/// The file behind a path at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PathStamp {
    path: PathBuf,
    /// Device and inode; `None` if there is no such file.
    identity: Option<(u64, u64)>,
    /// The time of its last change in seconds and nanoseconds, if changes count.
    changed: Option<(i64, i64)>,
}

impl PathStamp {
    /// A stamp that holds while the path leads to the same file, whatever its content.
    pub(super) fn of_identity(path: &Path) -> Self {
        Self { changed: None, ..Self::of_content(path) }
    }

    /// A stamp that holds while nothing about the file changes; for a directory, that includes its list of names.
    pub(super) fn of_content(path: &Path) -> Self {
        let file = fs::metadata(path).ok();
        let identity = file.as_ref().map(|file| (file.dev(), file.ino()));
        Self { path: path.to_owned(), identity, changed: file.map(|file| (file.ctime(), file.ctime_nsec())) }
    }

    /// Whether the file is as it was.
    pub(super) fn holds(&self) -> bool {
        let now = Self::of_content(&self.path);
        now.identity == self.identity && (self.changed.is_none() || now.changed == self.changed)
    }

    /// Whether the file changed so recently that another change could leave the same time.
    pub(super) fn is_recent(&self) -> bool {
        let Some((seconds, nanoseconds)) = self.changed else { return false };
        let changed = Duration::new(seconds.try_into().unwrap_or(0), nanoseconds.try_into().unwrap_or(0));
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        now.abs_diff(changed) < if nanoseconds == 0 { COARSE_STEP } else { FINE_STEP }
    }

    /// Whether the file changed after the other one.
    fn is_later_than(&self, other: &Self) -> bool {
        self.changed > other.changed
    }
}

/// Waits until a change would show in stamps of the file system of `dir`. For that, the clock for files must have moved
/// on, which a file without a name tells.
pub(super) fn await_later_time(dir: &Path, stamps: &[PathStamp]) -> io::Result<()> {
    let probe = rustix::fs::open(dir, OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
    let probe_path = PathBuf::from(format!("/proc/self/fd/{}", probe.as_raw_fd()));
    for pause_ms in [0, 0, 1, 1, 2, 4, 8] {
        std::thread::sleep(Duration::from_millis(pause_ms));
        rustix::fs::fchmod(&probe, Mode::empty())?;
        let now = PathStamp::of_content(&probe_path);
        if stamps.iter().all(|stamp| now.is_later_than(stamp)) {
            break;
        }
    }
    Ok(())
}
