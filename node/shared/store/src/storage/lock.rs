//! Allows one process per data directory, with an advisory lock that the system releases when the process ends.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::Write,
    path::Path,
};

use super::error::StorageOpenError;

/// Held for the lifetime of the value. The file is not deleted, because that would race with the next process.
#[derive(Debug)]
pub(super) struct DirectoryLock {
    file: File,
}

impl DirectoryLock {
    pub(super) fn take(dir: &Path) -> Result<DirectoryLock, StorageOpenError> {
        let path = dir.join("lock");
        let io = |source| StorageOpenError::Io { what: "lock", path: path.clone(), source };
        let mut file =
            OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path).map_err(io)?;
        match try_lock(&file) {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                // The pid only makes the error message clearer; on some systems a locked file cannot be read.
                let holder = match fs::read_to_string(&path) {
                    Ok(text) if text.trim().parse::<u32>().is_ok() => {
                        format!("process {}", text.trim())
                    }
                    _ => "another process".to_owned(),
                };
                return Err(StorageOpenError::InUse { dir: dir.to_owned(), holder });
            }
            Err(TryLockError::Error(source)) => return Err(io(source)),
        }
        // Existing data must be served even on a full disk, so a missing pid is accepted.
        let _ = file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id()));
        Ok(DirectoryLock { file })
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Closing the file is not enough: a child between fork and exec shares the descriptor and would keep the lock.
        #[cfg(unix)]
        let _ = rustix::fs::flock(&self.file, rustix::fs::FlockOperation::Unlock);
        #[cfg(not(unix))]
        let _ = self.file.unlock();
    }
}

/// Asks the system itself, because the standard library never supports locks on Android before Rust 1.98.
#[cfg(unix)]
fn try_lock(file: &File) -> Result<(), TryLockError> {
    use rustix::{fs::FlockOperation, io::Errno};
    rustix::fs::flock(file, FlockOperation::NonBlockingLockExclusive).map_err(|error| match error {
        Errno::WOULDBLOCK => TryLockError::WouldBlock,
        error => TryLockError::Error(error.into()),
    })
}

#[cfg(not(unix))]
fn try_lock(file: &File) -> Result<(), TryLockError> {
    file.try_lock()
}
