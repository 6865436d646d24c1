//! Segment files: their names, appending to the active one, and reading from any of them.
//!
//! Handles headers and bytes, not frames. The active segment is preallocated in steps, and the zeros count towards its
//! length, so that a commit changes no metadata: on ext4 this reduces the p99 of a commit from 5 ms to 0.25 ms. It also
//! makes a full file system fail before anything is written.

use std::{
    fs::{self, File, OpenOptions},
    hash::{BuildHasher, Hasher, RandomState},
    io,
    path::{Path, PathBuf},
};

use rc_node_base::durable;

use super::frame::{HEADER_LEN, encode_header};

/// Preallocation step in bytes.
const ALLOCATE_BYTES: u64 = 1 << 20;
/// Kept free in the active segment for removals and compaction on a full disk.
pub(super) const RESERVE_BYTES: u64 = 256 << 10;
/// Sealed segments kept open for reading.
const OPEN_FILES_MAX: usize = 16;

pub(super) fn path(dir: &Path, number: u32) -> PathBuf {
    dir.join(format!("{number:010}.log"))
}

/// The number in a file name like `0000000007.log`.
pub(super) fn number_of(name: &str) -> Option<u32> {
    let digits = name.strip_suffix(".log")?;
    (digits.len() == 10).then(|| digits.parse().ok()).flatten()
}

/// The segment that commits are appended to.
#[derive(Debug)]
pub(super) struct ActiveSegment {
    pub(super) number: u32,
    pub(super) salt: u32,
    /// Offset of the next frame.
    pub(super) end: u64,
    /// Length of the file, which has only zeros from `end` on.
    allocated: u64,
    file: File,
    /// The error of the next sync.
    #[cfg(test)]
    pub(super) fault: Option<io::ErrorKind>,
}

impl ActiveSegment {
    /// Creates a segment. It gets its final name once its header is on disk, so that a crash cannot leave a partial
    /// one.
    pub(super) fn create(dir: &Path, number: u32) -> io::Result<ActiveSegment> {
        let salt = RandomState::new().build_hasher().finish() as u32;
        let temporary = dir.join("new");
        let created = ActiveSegment::create_as(&temporary, number, salt)
            .and_then(|active| fs::rename(&temporary, path(dir, number)).map(|()| active));
        if created.is_err() {
            // On a full disk, an unfinished segment would take space that other data needs.
            let _ = fs::remove_file(&temporary);
        }
        let active = created?;
        durable::sync_dir(dir)?;
        Ok(active)
    }

    fn create_as(path: &Path, number: u32, salt: u32) -> io::Result<ActiveSegment> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).open(path)?;
        let mut active = ActiveSegment {
            number,
            salt,
            end: HEADER_LEN as u64,
            allocated: 0,
            file,
            #[cfg(test)]
            fault: None,
        };
        active.allocate(HEADER_LEN as u64 + RESERVE_BYTES)?;
        write_at(&active.file, &encode_header(number, salt), 0)?;
        active.allocated = active.allocated.max(HEADER_LEN as u64);
        active.file.sync_all()?;
        Ok(active)
    }

    /// Continues a segment after its last complete commit. Overwrites the `cut` bytes after `end`; only preallocated
    /// zeros follow them. The file keeps its length, because that space is the reserve on a full disk.
    pub(super) fn resume(dir: &Path, number: u32, salt: u32, end: u64, cut: u64) -> io::Result<ActiveSegment> {
        let file = OpenOptions::new().read(true).write(true).open(path(dir, number))?;
        if cut > 0 {
            let to = (end + cut).min(file.metadata()?.len());
            // On a copy-on-write file system, overwriting may need space that is not available; then the reserve is
            // given up.
            clear(&file, end, to).or_else(|_| file.set_len(end))?;
        }

        file.sync_all()?;
        let allocated = file.metadata()?.len();
        Ok(ActiveSegment {
            number,
            salt,
            end,
            allocated,
            file,
            #[cfg(test)]
            fault: None,
        })
    }

    /// Ensures that the file reaches `to`. Does nothing if the file system does not support it.
    pub(super) fn allocate(&mut self, to: u64) -> io::Result<()> {
        if to <= self.allocated {
            return Ok(());
        }
        let step = to.next_multiple_of(ALLOCATE_BYTES);
        // A nearly full disk may have room for the bytes needed, but not for a whole step.
        if preallocate(&self.file, self.allocated, step)? {
            self.allocated = step;
        } else if preallocate(&self.file, self.allocated, to)? {
            self.allocated = to;
        }
        Ok(())
    }

    /// Appends and syncs. After an error the caller must [`roll_back`](Self::roll_back).
    pub(super) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        write_at(&self.file, bytes, self.end)?;
        #[cfg(test)]
        if let Some(fault) = self.fault.take() {
            return Err(fault.into());
        }
        self.file.sync_data()?;
        self.end += bytes.len() as u64;
        self.allocated = self.allocated.max(self.end);
        Ok(())
    }

    /// Removes the remains of a failed append.
    pub(super) fn roll_back(&mut self) -> io::Result<()> {
        self.file.set_len(self.end)?;
        self.file.sync_all()?;
        self.allocated = self.end;
        Ok(())
    }

    /// Frees the preallocated rest; the segment is complete.
    pub(super) fn seal(self) -> io::Result<()> {
        self.file.set_len(self.end)?;
        self.file.sync_all()
    }
}

/// Overwrites part of a file with zeros.
fn clear(file: &File, from: u64, to: u64) -> io::Result<()> {
    const ZEROS: [u8; 4096] = [0; 4096];
    let mut at = from;
    while at < to {
        let step = (to - at).min(ZEROS.len() as u64);
        write_at(file, &ZEROS[..step as usize], at)?;
        at += step;
    }
    Ok(())
}

#[cfg(any(target_os = "linux", target_os = "android"))]
fn preallocate(file: &File, from: u64, to: u64) -> io::Result<bool> {
    use rustix::{fs::FallocateFlags, io::Errno};
    loop {
        match rustix::fs::fallocate(file, FallocateFlags::empty(), from, to - from) {
            Ok(()) => return Ok(true),
            Err(Errno::INTR) => {}
            Err(error @ (Errno::NOSPC | Errno::DQUOT | Errno::FBIG | Errno::IO)) => {
                return Err(error.into());
            }
            // File systems and sandboxes report missing support with various errors; appending works without it.
            Err(_) => return Ok(false),
        }
    }
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn preallocate(_file: &File, _from: u64, _to: u64) -> io::Result<bool> {
    Ok(false)
}

#[cfg(unix)]
pub(super) fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    std::os::unix::fs::FileExt::write_all_at(file, bytes, offset)
}

#[cfg(unix)]
fn read_some(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    std::os::unix::fs::FileExt::read_at(file, buffer, offset)
}

#[cfg(windows)]
pub(super) fn write_at(file: &File, mut bytes: &[u8], mut offset: u64) -> io::Result<()> {
    while !bytes.is_empty() {
        let written = std::os::windows::fs::FileExt::seek_write(file, bytes, offset)?;
        bytes = &bytes[written..];
        offset += written as u64;
    }
    Ok(())
}

#[cfg(windows)]
fn read_some(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    std::os::windows::fs::FileExt::seek_read(file, buffer, offset)
}

/// Fills `buffer` from `offset` on, as far as the file reaches.
pub(super) fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match read_some(file, &mut buffer[filled..], offset + filled as u64) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Reads from any segment, and keeps a few files open.
#[derive(Debug)]
pub(super) struct SegmentFiles {
    dir: PathBuf,
    /// Most recently used last.
    open: Vec<(u32, File)>,
}

impl SegmentFiles {
    pub(super) fn new(dir: &Path) -> SegmentFiles {
        SegmentFiles { dir: dir.to_owned(), open: Vec::new() }
    }

    pub(super) fn read(&mut self, number: u32, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        match self.open.iter().position(|(open, _)| *open == number) {
            Some(at) => self.open[at..].rotate_left(1),
            None => {
                if self.open.len() == OPEN_FILES_MAX {
                    self.open.remove(0);
                }
                self.open.push((number, File::open(path(&self.dir, number))?));
            }
        }
        match self.open.last() {
            Some((_, file)) => read_at(file, buffer, offset),
            None => Ok(0),
        }
    }

    pub(super) fn close(&mut self, number: u32) {
        self.open.retain(|(open, _)| *open != number);
    }
}
