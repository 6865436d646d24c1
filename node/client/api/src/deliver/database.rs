//! Keeps results from damaging an SQLite database that has a write-ahead log here. Even a query changes the command's
//! copy, because SQLite moves the log into the database when it closes it.

use crate::system::with_suffix;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The database that a file is or belongs to, if a local program has the database open. The program would not notice a
/// new file in its place, and its further changes would be lost.
pub(crate) fn open_database(path: &Path) -> Option<PathBuf> {
    let stem = path.to_str().and_then(|text| text.strip_suffix("-wal").or_else(|| text.strip_suffix("-shm")));
    let database = stem.map_or(path, Path::new);
    // A program that has the database open holds a lock on the index of the log.
    let index = with_suffix(database, "-shm");
    if !index.is_file() {
        return None;
    }
    is_locked(&File::open(index).ok()?).then(|| database.to_owned())
}

#[cfg(unix)]
fn is_locked(file: &File) -> bool {
    use rustix::process::{FlockType, fcntl_getlk};
    !matches!(fcntl_getlk(file, &FlockType::WriteLock.into()), Ok(None))
}

#[cfg(windows)]
fn is_locked(file: &File) -> bool {
    file.try_lock().is_err()
}

/// Whether a result equals the database with its write-ahead log applied.
pub(crate) fn has_same_rows(database: &Path, result: &Path) -> io::Result<bool> {
    has_same_pages(File::open(database)?, File::open(with_suffix(database, "-wal"))?, File::open(result)?)
}

/// The big-endian number in the first four bytes.
fn leading_u32(bytes: &[u8]) -> u32 {
    bytes.first_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes))
}

/// Whether each page of `result` equals the latest version of that page in `log`, or else the page of `database`.
///
/// A log has a header of 32 bytes, with the page size at offset 8 and a salt at offset 16. Each frame has the page number
/// at offset 0, the salt at offset 8, and the page at offset 24. Frames with another salt are outdated.
fn has_same_pages(mut database: impl Read, mut log: impl Read, mut result: impl Read) -> io::Result<bool> {
    let mut header = [0; 32];
    log.read_exact(&mut header)?;
    let mut page = vec![0; leading_u32(&header[8..]).clamp(512, 65_536) as usize];
    let mut hash_next_page = |source: &mut dyn Read| source.read_exact(&mut page).ok().map(|()| blake3::hash(&page));

    let mut logged = HashMap::new();
    let mut frame = [0; 24];
    while log.read_exact(&mut frame).is_ok() && frame[8..16] == header[16..24] {
        logged.insert(leading_u32(&frame), hash_next_page(&mut log));
    }

    let mut page_number = 0;
    loop {
        page_number += 1;
        let in_log = logged.remove(&page_number).flatten();
        // The database is read even if the log has the page, so that it stays at the same page as the result.
        let in_database = hash_next_page(&mut database);
        let expected = in_log.or(in_database);
        let found = hash_next_page(&mut result);
        if found != expected || found.is_none() {
            return Ok(found == expected);
        }
    }
}

/// The fuzz target: reads the bytes as a database, its log and a result.
pub fn fuzz_database_log(bytes: &[u8]) {
    drop(has_same_pages(bytes, bytes, bytes));
}
