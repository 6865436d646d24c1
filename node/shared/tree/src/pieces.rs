//! Cuts large files into pieces of a fixed length, each a blob, so that a small change makes few new blobs. Databases change
//! pages in place, so cuts by content would gain nothing.

use crate::format::{EntryKind, FileContent, TreeEntry, blob_of};
use rc_scheduler::{BlobHash, BlobRef};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};

/// The length of a piece. Above [`HUGE_FILE_BYTES`], the list of such pieces would cost more than a change.
const PIECE_BYTES: u64 = 256 << 10;
const HUGE_PIECE_BYTES: u64 = 4 << 20;
const HUGE_FILE_BYTES: u64 = 4 << 30;

/// The lengths of the pieces of a file.
pub(crate) fn piece_lengths(file_bytes: u64) -> impl Iterator<Item = u64> {
    let piece = if file_bytes > HUGE_FILE_BYTES { HUGE_PIECE_BYTES } else { PIECE_BYTES };
    (0..file_bytes.div_ceil(piece)).map(move |at| piece.min(file_bytes - at * piece))
}

/// The pieces of the first bytes of a file. Does not read those that are holes. Blocks.
pub(crate) fn hash_pieces(mut file: &File, bytes: u64) -> io::Result<Vec<BlobRef>> {
    let mut pieces = Vec::new();
    let mut content = Vec::new();
    let mut offset = 0;
    let mut hole = None::<BlobRef>;
    for length in piece_lengths(bytes) {
        if next_data(file, offset) >= offset + length {
            let known = hole.filter(|hole| hole.bytes == length);
            pieces.push(*hole.insert(known.unwrap_or_else(|| blob_of(&vec![0; length as usize]))));
        } else {
            content.resize(length as usize, 0);
            file.seek(SeekFrom::Start(offset))?;
            file.read_exact(&mut content)?;
            pieces.push(blob_of(&content));
        }
        offset += length;
    }
    Ok(pieces)
}

/// The first offset from this one on that is in no hole, as far as the system tells. Moves the file's position.
#[cfg(any(target_os = "linux", target_os = "android", target_os = "macos"))]
fn next_data(file: &File, offset: u64) -> u64 {
    match rustix::fs::seek(file, rustix::fs::SeekFrom::Data(offset)) {
        // Only a hole follows, unless the file has shrunk.
        Err(rustix::io::Errno::NXIO) => file.metadata().map_or(offset, |metadata| metadata.len()),
        found => found.unwrap_or(offset),
    }
}

#[cfg(not(any(target_os = "linux", target_os = "android", target_os = "macos")))]
const fn next_data(_: &File, offset: u64) -> u64 {
    offset
}

/// Blocks.
pub(crate) fn read_piece(mut file: &File, offset: u64, piece: BlobRef) -> io::Result<Vec<u8>> {
    let mut content = vec![0; piece.bytes as usize];
    file.seek(SeekFrom::Start(offset))?;
    file.read_exact(&mut content).map(|()| content)
}

impl FileContent {
    /// A file with these pieces. Its hash is that of their hashes.
    pub(crate) fn of_pieces(pieces: Vec<BlobRef>, link_group: u64) -> Self {
        let mut hasher = blake3::Hasher::new();
        pieces.iter().for_each(|piece| _ = hasher.update(&piece.hash.0));
        let bytes = pieces.iter().map(|piece| piece.bytes).sum();
        let blob = BlobRef { hash: BlobHash(*hasher.finalize().as_bytes()), bytes };
        Self { blob, is_packed: false, link_group, pieces }
    }
}

impl TreeEntry {
    pub(crate) fn pieces(&self) -> &[BlobRef] {
        self.file().map_or(&[], |content| &content.pieces)
    }

    pub(crate) fn set_pieces(&mut self, pieces: Vec<BlobRef>) {
        if let EntryKind::File(content) = &mut self.kind {
            *content = FileContent::of_pieces(pieces, content.link_group);
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

    fn bytes_read() -> u64 {
        let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap();
        counters.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
    }

    #[test]
    fn holes_have_the_hashes_of_zeros_and_are_not_read() {
        let file = tempfile::tempfile().unwrap();
        let mut content = vec![0; 40 * PIECE_BYTES as usize + 5];
        file.set_len(content.len() as u64).unwrap();
        for at in [PIECE_BYTES - 1, 20 * PIECE_BYTES] {
            file.write_all_at(b"x", at).unwrap();
            content[at as usize] = b'x';
        }

        let before = bytes_read();
        let pieces = hash_pieces(&file, content.len() as u64).unwrap();
        assert!(bytes_read() - before < 10 * PIECE_BYTES);
        assert_eq!(pieces, Vec::from_iter(content.chunks(PIECE_BYTES as usize).map(blob_of)));
        assert!(hash_pieces(&file, 50 * PIECE_BYTES).is_err(), "a file that has shrunk has no zeros at its end");
    }
}
