//! Observes whether a command only appends to the copies of one file. If `a` and `b` are copies of a file with the line `0`,
//! each of these commands leaves `0 1` in both:
//!
//! | command | a single file would have | the node sees |
//! |---|---|---|
//! | `echo 1 >> a; echo 1 >> b` | `0 1 1` | two additions |
//! | `seq 0 1 > a; seq 0 1 > b` | `0 1` | that both were truncated |
//! | `echo 1 >> a; grep -q 1 b \|\| echo 1 >> b` | `0 1` | that `b` was read while it lacked the line of `a` |
//!
//! inotify gives the order of reads and writes, but reports a truncation as a write. So each copy also gets a *marker*: a
//! block that is allocated far behind its end, where no program sees it. A truncation frees that block, even in an empty file.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rc_node_base::file_details::{AppendedInput, BytePath};
use rc_node_sandbox::directory::{FileKind, FileStatus, OpenDirectory};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::fs::{FallocateFlags, fallocate};

use super::tail_at;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::results::search::open_parent;

/// The distance of a marker from the end of its file. A longer addition would cover the marker.
const MARKER_DISTANCE_BYTES: u64 = 1 << 30;
/// Most copies that are watched. Each takes an open file.
const COPIES_MAX: usize = 256;

/// The watched copies of one attempt.
pub(crate) struct AppendWatch {
    events: OwnedFd,
    work: PathBuf,
    /// The copies of each file.
    groups: Vec<Vec<WatchedCopy>>,
}

struct WatchedCopy {
    path: PathBuf,
    /// Is open only for reading, because a program that is open for writing cannot be started.
    file: File,
    watch: i32,
    sent_bytes: u64,
    tail: Option<Vec<u8>>,
}

/// A read or a write of the copy with this watch.
#[derive(Clone, Copy, Debug)]
enum CopyAccess {
    Read(i32),
    Write(i32),
}

impl AppendWatch {
    /// Watches these groups of inputs. `None` if there is nothing to watch, or if the system refuses.
    pub(super) fn begin(inputs: &mut WorkDirSnapshot, groups: Vec<Vec<PathBuf>>) -> Option<Self> {
        if groups.is_empty() {
            return None;
        }
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok()?;

        let mut room = COPIES_MAX;
        let mut watched = Vec::new();
        for paths in groups {
            let Some(left) = room.checked_sub(paths.len()) else { continue };
            room = left;
            // An unwatched copy could be read unnoticed, so a group is watched whole or not at all.
            let copies = paths.into_iter().map(|path| WatchedCopy::begin(inputs, path, &events));
            watched.extend(copies.collect::<io::Result<Vec<_>>>());
        }
        Some(Self { events, work: inputs.dirs.work.clone(), groups: watched })
    }

    /// The copies whose additions a single file would have had, too. Call it before the node reads any result.
    pub(crate) fn finish(self) -> Vec<AppendedInput> {
        let Some(accesses) = self.accesses() else { return Vec::new() };

        let mut appended = Vec::new();
        for copies in &self.groups {
            if !writes_after_stale_read(&accesses, &copies.iter().map(|copy| copy.watch).collect()) {
                let grown = copies.iter().filter(|copy| copy.is_only_appended_to(&self.work).unwrap_or(false));
                appended.extend(
                    grown.map(|copy| AppendedInput { path: BytePath::of(&copy.path), sent_bytes: copy.sent_bytes }),
                );
            }
        }
        appended
    }

    /// All accesses in their order. `None` if the kernel has dropped some.
    fn accesses(&self) -> Option<Vec<CopyAccess>> {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut reader = inotify::Reader::new(&self.events, &mut buffer);

        let mut accesses = Vec::new();
        while let Ok(event) = reader.next() {
            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                return None;
            } else if event.events().contains(ReadFlags::MODIFY) {
                accesses.push(CopyAccess::Write(event.wd()));
            } else if event.events().intersects(ReadFlags::ACCESS | ReadFlags::CLOSE_NOWRITE) {
                accesses.push(CopyAccess::Read(event.wd()));
            }
        }
        Some(accesses)
    }
}

/// Whether one of these copies was written after a copy had been read that lacked the writes to another.
fn writes_after_stale_read(accesses: &[CopyAccess], copies: &BTreeSet<i32>) -> bool {
    let mut written = BTreeSet::new();
    let mut has_stale_read = false;
    for access in accesses {
        match access {
            CopyAccess::Read(copy) if copies.contains(copy) => {
                has_stale_read |= written.iter().any(|other| other != copy)
            }
            CopyAccess::Write(copy) if copies.contains(copy) && has_stale_read => return true,
            CopyAccess::Write(copy) if copies.contains(copy) => _ = written.insert(*copy),
            CopyAccess::Read(_) | CopyAccess::Write(_) => {}
        }
    }
    false
}

/// The path that leads to an open file, whatever the command has done with its name.
fn path_of(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// Allocates the marker of a file that was sent with this length. Returns whether the file has lacked it.
fn allocate_marker(file: &File, sent_bytes: u64) -> io::Result<bool> {
    let before = file.metadata()?;
    let writable = File::options().write(true).open(path_of(file))?;

    fallocate(&writable, FallocateFlags::KEEP_SIZE, sent_bytes + MARKER_DISTANCE_BYTES, 1)?;
    writable.set_modified(before.modified()?)?;
    Ok(file.metadata()?.blocks() > before.blocks())
}

impl WatchedCopy {
    fn begin(inputs: &mut WorkDirSnapshot, path: PathBuf, events: &OwnedFd) -> io::Result<Self> {
        let work = OpenDirectory::open(&inputs.dirs.work)?;
        let file = open_parent(&work, &path)?.unwrap_or(work).file(path.file_name().unwrap_or_default())?;
        let status = FileStatus::of(&file)?;
        let input = inputs.files.get_mut(&path).filter(|input| input.is_unchanged(&status));
        let input = input.filter(|_| status.kind == FileKind::Regular).ok_or(io::ErrorKind::NotFound)?;

        let is_marked = allocate_marker(&file, status.bytes);
        // The marker is no change by the command.
        input.mark = FileStatus::of(&file)?;
        if !is_marked? {
            return Err(io::ErrorKind::Unsupported.into());
        }

        let tail = tail_at(&path_of(&file), status.bytes);
        // Reading an empty file or a mapping gives no `ACCESS`.
        let wanted = WatchFlags::MODIFY | WatchFlags::ACCESS | WatchFlags::CLOSE_NOWRITE;
        let watch = inotify::add_watch(events, path_of(&file), wanted)?;
        Ok(Self { path, file, watch, sent_bytes: status.bytes, tail })
    }

    fn is_only_appended_to(&self, work: &Path) -> io::Result<bool> {
        let now = FileStatus::of(&self.file)?;
        let has_name = FileStatus::at(&work.join(&self.path))?.inode == now.inode;
        let has_grown = (self.sent_bytes + 1..self.sent_bytes + MARKER_DISTANCE_BYTES / 2).contains(&now.bytes);
        if !has_name || !has_grown || tail_at(&path_of(&self.file), self.sent_bytes) != self.tail {
            return Ok(false);
        }

        let was_truncated = allocate_marker(&self.file, self.sent_bytes)?;
        Ok(!was_truncated)
    }
}

#[cfg(test)]
mod tests {
    use super::CopyAccess::{Read, Write};
    use super::*;

    #[test]
    fn only_a_write_after_a_stale_read_may_differ_from_one_to_a_single_file() {
        for (accesses, may_differ) in [
            (&[Write(1), Write(2)][..], false),
            (&[Read(1), Read(2), Write(1), Write(2)], false),
            (&[Write(1), Read(1), Write(2)], false),
            (&[Write(1), Write(2), Read(1)], false),
            (&[Write(3), Read(1), Write(1), Read(3), Write(2)], false),
            (&[Write(1), Read(2), Write(2)], true),
            (&[Write(1), Write(2), Read(1), Write(1)], true),
        ] {
            assert_eq!(writes_after_stale_read(accesses, &[1, 2].into()), may_differ, "{accesses:?}");
        }
    }
}
