//! Passes the emptied directories of a short command on to the next one. Making and removing four directories costs more
//! than a small program, and wears flash. Directories in which a command has left any trace are not used again.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_sandbox::TASK_DIRS;
use rc_node_sandbox::removal::empty_tree;
use rustix::fs::{
    IFlags, Mode, OFlags, Timespec, Timestamps, UTIME_NOW, fgetxattr, flistxattr, futimens, ioctl_getflags, openat,
};
use std::os::unix::fs::MetadataExt;

use super::workdir::WorkDir;

/// Spare directories go after this time without a new command.
const IDLE_TIME: Duration = Duration::from_secs(1);
/// They are kept once so many commands have come without such a pause.
const STREAK_MIN: u32 = 16;

/// All that a command can change of a directory, except for its entries and dates.
#[derive(Debug, PartialEq)]
pub(crate) struct DirectoryTraits {
    status: (u64, u32, u32, u32, u64),
    flags: Option<IFlags>,
    /// The names and values of its extended attributes, which include access lists.
    attributes: Vec<u8>,
}

fn traits_of(dir: OwnedFd) -> io::Result<DirectoryTraits> {
    let mut names = [0_u8; 256];
    let mut value = [0_u8; 256];
    let length = flistxattr(&dir, &mut names[..])?;
    let mut attributes = names[..length].to_vec();
    for name in names[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        let length = fgetxattr(&dir, name, &mut value[..])?;
        attributes.extend(&value[..length]);
    }

    let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
    futimens(&dir, &Timestamps { last_access: now, last_modification: now })?;
    let flags = ioctl_getflags(&dir).ok();
    let it = File::from(dir).metadata()?;
    Ok(DirectoryTraits { status: (it.ino(), it.mode(), it.uid(), it.gid(), it.size()), flags, attributes })
}

/// Empties the directories of a command, renews their dates, and returns their traits. Follows no link. Blocks.
pub(crate) fn reset(dir: &WorkDir) -> io::Result<Vec<DirectoryTraits>> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let top = rustix::fs::open(&dir.dirs.top, flags, Mode::empty())?;
    if dir.dirs.top.read_dir()?.nth(TASK_DIRS.len()).is_some() {
        return Err(io::ErrorKind::DirectoryNotEmpty.into());
    }

    let mut all = Vec::new();
    for name in TASK_DIRS {
        let inner = openat(&top, name, flags, Mode::empty())?;
        empty_tree(&inner, true)?;
        all.push(traits_of(inner)?);
    }
    all.push(traits_of(top)?);
    Ok(all)
}

/// The directories that wait for a command.
#[derive(Clone, Debug, Default)]
pub(crate) struct SpareDirs(Arc<Mutex<SpareState>>);

#[derive(Debug, Default)]
struct SpareState {
    dirs: Vec<WorkDir>,
    last_start: Option<Instant>,
    streak: u32,
}

impl SpareState {
    fn is_idle(&self) -> bool {
        self.last_start.is_none_or(|last| last.elapsed() >= IDLE_TIME)
    }
}

impl SpareDirs {
    /// Notes the start of a command. Returns whether commands come fast enough for spare directories.
    pub(crate) fn note_start(&self) -> bool {
        let mut state = locked(&self.0);
        state.streak = if state.is_idle() { 0 } else { state.streak.saturating_add(1) };
        state.last_start = Some(Instant::now());
        if state.streak == STREAK_MIN {
            boxed::spawn(self.clone().clear_when_idle());
        }
        state.streak >= STREAK_MIN
    }

    pub(crate) fn take(&self) -> Option<WorkDir> {
        locked(&self.0).dirs.pop()
    }

    /// Keeps the directories of a command whose processes have all ended, or removes them. Blocks.
    pub(crate) fn put(&self, dir: WorkDir) {
        if dir.as_new.is_some() && reset(&dir).ok() == dir.as_new {
            let mut state = locked(&self.0);
            if state.streak >= STREAK_MIN {
                state.dirs.push(dir);
            }
        }
    }

    async fn clear_when_idle(self) {
        loop {
            tokio::time::sleep(IDLE_TIME).await;
            let mut state = locked(&self.0);
            if state.is_idle() || state.streak < STREAK_MIN {
                let dirs = std::mem::take(&mut *state).dirs;
                return drop(tokio::task::spawn_blocking(move || drop(dirs)));
            }
        }
    }
}
