//! Allows one process per data directory, with an advisory lock that the system releases when the process ends.

use std::fs::TryLockError;
use std::{
    fs::{self, File, OpenOptions},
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
        match file.try_lock() {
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
        let _ = self.file.unlock();
    }
}
