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

/// The pieces of the first bytes of a file. Blocks.
pub(crate) fn hash_pieces(mut file: &File, bytes: u64) -> io::Result<Vec<BlobRef>> {
    let mut content = Vec::new();
    let next = |length: u64| {
        content.resize(length as usize, 0);
        file.read_exact(&mut content).map(|()| blob_of(&content))
    };
    piece_lengths(bytes).map(next).collect()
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
