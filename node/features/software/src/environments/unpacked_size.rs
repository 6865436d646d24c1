//! Reads the size that a package states for its files, without unpacking it. Wheels and `.conda` files are zip archives
//! (APPNOTE.TXT, section 4.3); the latter have their files in one frame of zstd (RFC 8878, section 3.1.1.1).

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// The lengths of zip's records, without their names.
const END_BYTES: u64 = 22;
const ENTRY_BYTES: usize = 46;
const LOCAL_HEADER_BYTES: u64 = 30;
const DIRECTORY_BYTES_MAX: u64 = 16 << 20;
/// A file takes whole blocks of the disk.
const BLOCK_BYTES: u64 = 4096;

fn part(file: &File, at: u64, bytes: u64) -> Option<Vec<u8>> {
    let mut part = vec![0; bytes as usize];
    file.read_exact_at(&mut part, at).ok().map(|()| part)
}

fn number(record: &[u8], at: usize, bytes: usize) -> Option<u64> {
    Some(record.get(at..at + bytes)?.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
}

/// `None` if the package does not tell, as a `.tar.bz2` does not. Blocks.
pub(super) fn unpacked_bytes(package: &Path) -> Option<u64> {
    let file = File::open(package).ok()?;
    let end = part(&file, file.metadata().ok()?.len().checked_sub(END_BYTES)?, END_BYTES)?;
    let directory_bytes =
        number(&end, 12, 4).filter(|bytes| end.starts_with(b"PK\x05\x06") && *bytes <= DIRECTORY_BYTES_MAX)?;
    let directory = part(&file, number(&end, 16, 4)?, directory_bytes)?;

    let is_conda = package.extension()? == "conda";
    let mut entry = &directory[..];
    let mut sum = 0;
    while !entry.is_empty() {
        if is_conda && entry.get(ENTRY_BYTES..)?.starts_with(b"pkg-") {
            return frame_content_bytes(&file, number(entry, 42, 4)?);
        }
        sum += number(entry, 24, 4)?.next_multiple_of(BLOCK_BYTES);
        let texts = number(entry, 28, 2)? + number(entry, 30, 2)? + number(entry, 32, 2)?;
        entry = entry.get(ENTRY_BYTES + texts as usize..)?;
    }
    (!is_conda).then_some(sum)
}

/// The size in the zstd frame that follows the local header at `at`.
fn frame_content_bytes(file: &File, at: u64) -> Option<u64> {
    let local = part(file, at, LOCAL_HEADER_BYTES)?;
    let frame = part(file, at + LOCAL_HEADER_BYTES + number(&local, 26, 2)? + number(&local, 28, 2)?, 14)?;
    let flags = *frame.strip_prefix(b"\x28\xb5\x2f\xfd")?.first()?;
    let has_window = flags & 0x20 == 0;
    let size_bytes = [None, Some(2), Some(4), Some(8)][usize::from(flags >> 6)]?;
    number(&frame, 5 + usize::from(has_window), size_bytes)
}
