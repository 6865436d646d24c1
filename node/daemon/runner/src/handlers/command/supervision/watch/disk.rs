//! Keeps a command within its limits on the disk. Counting its files costs a call for each, so that is done when the disk
//! has lost enough room for a limit to be exceeded, and otherwise rarely.

use std::path::Path;
use std::time::Duration;

use tokio::time::Instant;

use rc_node_base::disks::disk_space::{COMMAND_LARGE_BYTES, COMMAND_SPARE_BYTES, FreeRoom, LARGE_COMMAND_SPARE_BYTES};

use super::{ExceededLimit, FILES_MAX, UsageLimits};
use crate::handlers::command::system::MetadataExt;

/// Without a reason, a count follows after this time for each file. Hard links take no room, and other programs may free
/// as much as the command takes.
const PAUSE_FOR_FILE: Duration = Duration::from_millis(20);

/// The most that a command can have on the disk now.
#[derive(Clone, Copy, Debug)]
pub(super) struct DiskWatch {
    bytes: u64,
    files: u64,
    room: Option<FreeRoom>,
    is_in_doubt: bool,
    /// The next count without a reason.
    next_count: Instant,
    /// The command's CPU time at the last count. `None` before the first count, and if that time is unknown.
    cpu_micros: Option<u64>,
}

/// The result of counting a command's files.
pub(super) struct DiskCount {
    bytes: u64,
    files: u64,
    room: Option<FreeRoom>,
    cpu_micros: Option<u64>,
    excess: Option<ExceededLimit>,
}

/// The space that a command with so many bytes must leave free.
const fn spare_bytes(bytes: u64) -> u64 {
    if bytes > COMMAND_LARGE_BYTES { LARGE_COMMAND_SPARE_BYTES } else { COMMAND_SPARE_BYTES }
}

fn next_count(files: u64) -> Instant {
    Instant::now() + PAUSE_FOR_FILE * u32::try_from(files).unwrap_or(u32::MAX)
}

impl DiskWatch {
    pub(super) fn new(bounds: &UsageLimits) -> Self {
        Self {
            bytes: bounds.bytes_given,
            files: bounds.files_given,
            room: FreeRoom::at(&bounds.work),
            is_in_doubt: false,
            next_count: next_count(bounds.files_given),
            cpu_micros: None,
        }
    }

    /// Takes all room that the disk has lost for the command's.
    pub(super) fn look(&mut self, bounds: &UsageLimits) {
        let now = FreeRoom::at(&bounds.work);
        let Some((before, now)) = std::mem::replace(&mut self.room, now).zip(now) else {
            self.is_in_doubt = true;
            return;
        };

        self.bytes = self.bytes.saturating_add(before.bytes.saturating_sub(now.bytes));
        self.files = self.files.saturating_add(before.files.saturating_sub(now.files));
        self.is_in_doubt = self.bytes > bounds.disk_bytes
            || self.files > FILES_MAX + bounds.files_given
            || now.bytes < spare_bytes(self.bytes);
    }

    /// Whether a limit may be exceeded.
    pub(super) const fn is_in_doubt(&self) -> bool {
        self.is_in_doubt
    }

    /// A command that has used no CPU time since the last count has written next to nothing. The first count is never
    /// skipped: the system counts that time in ticks, and a short command writes megabytes within one.
    pub(super) fn is_walk_due(&self, cpu_micros: Option<u64>) -> bool {
        let may_have_written = cpu_micros.is_none() || cpu_micros != self.cpu_micros;
        self.is_in_doubt || (may_have_written && Instant::now() >= self.next_count)
    }

    /// Goes on from a count, and returns the limit that this has found exceeded.
    pub(super) fn note(&mut self, count: DiskCount) -> Option<ExceededLimit> {
        let DiskCount { bytes, files, room, cpu_micros, excess } = count;
        *self = Self { bytes, files, room, is_in_doubt: false, next_count: next_count(files), cpu_micros };
        excess
    }
}

impl DiskCount {
    /// Blocks.
    pub(super) fn take(bounds: &UsageLimits, cpu_micros: Option<u64>) -> Self {
        // Before the walk, which may miss what is written meanwhile.
        let room = FreeRoom::at(&bounds.work);
        let mut count = Self { bytes: 0, files: 0, room, cpu_micros, excess: None };
        count.excess = count.add_up(&bounds.work, bounds).or_else(|| count.lack_of_room(bounds));
        count
    }

    /// Adds up the files below a directory, until a limit is exceeded. Symbolic links are not followed. Directories that
    /// cannot be read are skipped: the program cannot write to them either.
    fn add_up(&mut self, top: &Path, bounds: &UsageLimits) -> Option<ExceededLimit> {
        let mut open = vec![top.to_owned()];
        while let Some(dir) = open.pop() {
            let entries = std::fs::read_dir(dir);
            if entries.as_ref().is_err_and(|error| error.kind() == std::io::ErrorKind::InvalidFilename) {
                return Some(ExceededLimit::Depth);
            }

            for entry in entries.into_iter().flatten().flatten() {
                let Ok(seen) = entry.metadata() else { continue };
                self.files += 1;
                self.bytes = self.bytes.saturating_add(seen.blocks().saturating_mul(512));
                if self.bytes > bounds.disk_bytes {
                    return Some(ExceededLimit::DiskSpace(bounds.disk_bytes));
                }
                if self.files > FILES_MAX + bounds.files_given {
                    return Some(ExceededLimit::FileCount);
                }

                if seen.is_dir() {
                    open.push(entry.path());
                }
            }
        }
        None
    }

    /// Checks the free space too, because deleted files that are still open do not show up in the directory.
    fn lack_of_room(&self, bounds: &UsageLimits) -> Option<ExceededLimit> {
        let spare = spare_bytes(self.bytes);
        if self.room?.bytes >= spare {
            return None;
        }

        if self.bytes == 0 {
            bounds.kept.make_room(spare);
            return None;
        }

        bounds.kept.make_room_for(bounds.room_user, spare);
        (FreeRoom::at(&bounds.work)?.bytes < spare).then_some(ExceededLimit::FreeSpace(self.bytes))
    }
}
