//! The journal of one attempt: the latest part of its output, in the order it was written, up to a limit. A position is
//! the number of bytes written before it to both streams together, so that a reader can continue on another device.

use rc_node_handler::OutputStream;
use std::collections::VecDeque;

/// Longest piece; consecutive small writes to one stream are joined up to this size.
pub(crate) const PIECE_BYTES_MAX: usize = 8 * 1024;
/// Memory used by a piece in addition to its bytes.
const PIECE_COST: usize = 64;

/// Consecutive bytes of one stream.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct OutputChunk {
    /// Bytes of both streams before it.
    pub at: u64,
    pub stream: OutputStream,
    /// Bytes of this stream before it.
    pub offset: u64,
    pub bytes: Vec<u8>,
}

impl OutputChunk {
    fn end(&self) -> u64 {
        self.at + self.bytes.len() as u64
    }

    const fn cost(&self) -> usize {
        self.bytes.len() + PIECE_COST
    }

    /// The part from a position on.
    #[must_use]
    pub fn rest_from(&self, place: u64) -> Self {
        let skip = place.saturating_sub(self.at);
        // Limited to its length; the caller has checked the position.
        let bytes = self.bytes[usize::try_from(skip).unwrap_or(usize::MAX).min(self.bytes.len())..].to_vec();
        Self { at: self.at + skip, stream: self.stream, offset: self.offset + skip, bytes }
    }
}

/// The latest output.
#[derive(Debug, Default)]
pub(crate) struct OutputBuffer {
    pieces: VecDeque<OutputChunk>,
    cost: usize,
    end: u64,
    written: [u64; 2],
}

const fn index(stream: OutputStream) -> usize {
    match stream {
        OutputStream::Stdout => 0,
        OutputStream::Stderr => 1,
    }
}

impl OutputBuffer {
    /// Memory used, in bytes.
    pub(crate) const fn cost(&self) -> usize {
        self.cost
    }

    /// The memory that the output from a position on needs, in bytes.
    pub(crate) fn cost_from(&self, place: u64) -> u64 {
        let pieces = self.pieces.len() - self.pieces.partition_point(|piece| piece.end() <= place);
        self.end.saturating_sub(place) + (pieces * PIECE_COST) as u64
    }

    /// The position after the last byte.
    pub(crate) const fn end(&self) -> u64 {
        self.end
    }

    /// Adds new output.
    pub(crate) fn write(&mut self, stream: OutputStream, chunk: &[u8]) {
        for part in chunk.chunks(PIECE_BYTES_MAX) {
            let at = self.end;
            let offset = self.written[index(stream)];
            self.append(OutputChunk { at, stream, offset, bytes: part.to_vec() });
        }
    }

    /// Adds output copied from another device. Skips bytes that are already here; there may be a gap before it.
    pub(crate) fn take(&mut self, piece: OutputChunk) {
        // Rejects impossible positions, which would make later output look old.
        let absurd = piece.at.max(piece.offset) > 1 << 60 || piece.bytes.len() > PIECE_BYTES_MAX;
        if !absurd && piece.end() > self.end {
            let place = self.end;
            self.append(if piece.at < place { piece.rest_from(place) } else { piece });
        }
    }

    fn append(&mut self, piece: OutputChunk) {
        self.end = piece.end();
        self.written[index(piece.stream)] = piece.offset + piece.bytes.len() as u64;
        if let Some(last) = self.pieces.back_mut()
            && last.stream == piece.stream
            && last.end() == piece.at
            && last.bytes.len() + piece.bytes.len() <= PIECE_BYTES_MAX
        {
            self.cost += piece.bytes.len();
            last.bytes.extend_from_slice(&piece.bytes);
            return;
        }
        self.cost += piece.cost();
        self.pieces.push_back(piece);
    }

    /// Drops the oldest pieces until at most `cost_max` bytes of memory are used.
    pub(crate) fn trim(&mut self, cost_max: usize) {
        while self.cost > cost_max
            && let Some(piece) = self.pieces.pop_front()
        {
            self.cost -= piece.cost();
        }
    }

    /// The output from a position on, up to about `bytes_max` bytes. Starts later if that part is gone.
    pub(crate) fn read(&self, from: u64, bytes_max: usize) -> Vec<OutputChunk> {
        let first = self.pieces.partition_point(|piece| piece.end() <= from);
        let mut bytes = 0;
        let mut found = Vec::new();
        for piece in self.pieces.iter().skip(first) {
            if bytes >= bytes_max {
                break;
            }
            bytes += piece.bytes.len();
            found.push(if piece.at < from { piece.rest_from(from) } else { piece.clone() });
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use OutputStream::{Stderr, Stdout};

    fn text(pieces: &[OutputChunk]) -> String {
        pieces.iter().map(|piece| String::from_utf8_lossy(&piece.bytes).into_owned()).collect()
    }

    #[test]
    fn reading_continues_at_any_position_in_order() {
        let mut journal = OutputBuffer::default();
        for (stream, chunk) in [(Stdout, "ab"), (Stdout, "cd"), (Stderr, "ef"), (Stdout, "gh")] {
            journal.write(stream, chunk.as_bytes());
        }
        let all = journal.read(0, 100);
        assert_eq!((text(&all), all.len(), journal.end()), ("abcdefgh".to_owned(), 3, 8));
        for from in 0..=8 {
            let rest = journal.read(from, 100);
            assert_eq!(text(&rest), "abcdefgh"[usize::try_from(from).unwrap()..]);
            assert!(rest.first().is_none_or(|piece| piece.at == from));
        }
        assert_eq!(all[2], OutputChunk { at: 6, stream: Stdout, offset: 4, bytes: b"gh".to_vec() });
        assert_eq!(text(&journal.read(3, 1)), "d");
    }

    #[test]
    fn the_oldest_output_is_dropped_and_positions_stay() {
        let mut journal = OutputBuffer::default();
        for n in 0..1000_u32 {
            journal.write(if n % 2 == 0 { Stdout } else { Stderr }, format!("{n:04}").as_bytes());
            journal.trim(10 * (4 + PIECE_COST));
            assert!(journal.cost() <= 10 * (4 + PIECE_COST));
        }
        let rest = journal.read(0, 1 << 20);
        assert_eq!((rest[0].at, rest[0].offset, rest.len()), (4 * 990, 4 * 495, 10));
        assert_eq!(text(&rest[9..]), "0999");
        let mut long = OutputBuffer::default();
        long.write(Stdout, &vec![b'x'; 3 * PIECE_BYTES_MAX + 1]);
        assert_eq!(long.read(0, usize::MAX).len(), 4);
    }

    #[test]
    fn a_copy_takes_each_byte_once_and_shows_gaps() {
        let mut journal = OutputBuffer::default();
        let piece =
            |at, offset, text: &str| OutputChunk { at, stream: Stdout, offset, bytes: text.as_bytes().to_vec() };
        for taken in [piece(0, 0, "abc"), piece(0, 0, "abcde"), piece(1, 1, "bc"), piece(9, 7, "xyz")] {
            journal.take(taken);
        }
        let read = journal.read(0, 100);
        assert_eq!((text(&read), journal.end()), ("abcdexyz".to_owned(), 12));
        assert_eq!(read[1].at, 9);
        journal.take(piece(u64::MAX - 2, 0, "z"));
        journal.take(piece(u64::MAX - 2, 0, "beyond every number"));
        journal.take(piece(0, u64::MAX, "beyond every number"));
        journal.take(piece(20, 20, &"z".repeat(PIECE_BYTES_MAX + 1)));
        assert_eq!(journal.end(), 12);
    }
}
