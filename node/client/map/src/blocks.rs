//! `--pipe`: cuts a stream into blocks of whole records, at the bytes at which GNU parallel cuts it.

use memchr::memmem;
use std::io::{self, Read};

/// Limit on the length of a block, because a block is cut in memory.
pub const BLOCK_BYTES_MAX: usize = 1 << 30;

/// The places at which a stream is cut.
#[derive(Clone, Debug)]
pub struct BlockRule {
    /// The length that a block should not exceed. It grows if a record is longer.
    bytes: usize,
    /// The number of records in a block, which then has any length.
    records: Option<usize>,
    /// The end of a record, followed by the start of the next one.
    boundary: Vec<u8>,
    /// The length of the part of `boundary` that ends a record.
    end_bytes: usize,
}

/// Replaces escapes such as `\n`. The text is split at each `\\` first, so that `\\n` becomes a backslash and an `n`.
fn unescaped(text: &str) -> String {
    let escapes = [("\\n", "\n"), ("\\r", "\r"), ("\\t", "\t"), ("\\0", "\0"), ("\\'", "'"), ("\\\"", "\"")];
    let mut parts = Vec::from_iter(text.split("\\\\").map(str::to_owned));
    for part in &mut parts {
        for (escape, meant) in escapes {
            *part = part.replace(escape, meant);
        }
    }
    parts.join("\\")
}

impl BlockRule {
    /// Takes the values of `--block`, `-N`, `--recstart` and `--recend`. Without the last two, a record is a line.
    pub fn new(bytes: usize, records: Option<usize>, start: Option<&str>, end: Option<&str>) -> Self {
        let end = unescaped(end.unwrap_or(if start.is_some() { "" } else { "\n" }));
        let start = unescaped(start.unwrap_or_default());
        Self { bytes: bytes.max(1), records, end_bytes: end.len(), boundary: (end + &start).into_bytes() }
    }

    /// The blocks of a stream. None is empty.
    pub fn cut(self, input: impl Read) -> impl Iterator<Item = io::Result<Vec<u8>>> {
        let mut cutter = BlockCutter { rule: self, input, buffer: Vec::new(), taken: 0, has_ended: false };
        std::iter::from_fn(move || cutter.next_block().transpose())
    }
}

struct BlockCutter<R> {
    rule: BlockRule,
    input: R,
    buffer: Vec<u8>,
    /// The bytes at the start of `buffer` that earlier blocks have.
    taken: usize,
    has_ended: bool,
}

impl<R: Read> BlockCutter<R> {
    fn next_block(&mut self) -> io::Result<Option<Vec<u8>>> {
        // With a number of records, the buffer may hold further blocks. Otherwise the last block took all whole records.
        let mut length = if self.rule.records.is_some() { self.next_length() } else { None };
        while length.is_none() && !self.has_ended {
            self.fill()?;
            length = self.next_length();
            if length.is_none() {
                // No block ends within this length, so the length grows by 30%.
                self.rule.bytes = BLOCK_BYTES_MAX.min((self.rule.bytes as f64 * 1.3 + 1.0).ceil() as usize);
            }
        }

        let rest = &self.buffer[self.taken..];
        // At the end of the stream, the last block is all that is left.
        let block = &rest[..length.unwrap_or(rest.len())];
        self.taken += block.len();
        Ok((!block.is_empty()).then(|| block.to_vec()))
    }

    /// Drops the bytes of earlier blocks, and reads until the buffer's length is the next multiple of the block's length.
    fn fill(&mut self) -> io::Result<()> {
        self.buffer.drain(..std::mem::take(&mut self.taken));
        let room = BLOCK_BYTES_MAX - self.buffer.len();
        if room == 0 {
            return Err(io::Error::other("no block ends within 1 GiB; check --recstart and --recend"));
        }

        let wanted = room.min(self.rule.bytes - self.buffer.len() % self.rule.bytes);
        self.has_ended = self.input.by_ref().take(wanted as u64).read_to_end(&mut self.buffer)? < wanted;
        Ok(())
    }

    /// The length of the next block, if the buffer has its end.
    fn next_length(&self) -> Option<usize> {
        let rest = &self.buffer[self.taken..];
        let boundary = match self.rule.records {
            Some(records) => {
                let mut offset = 0;
                // Each search begins one byte further on, so that it skips the boundary at which its record starts.
                for _ in 0..records.max(1) {
                    offset += 1 + memmem::find(rest.get(offset + 1..)?, &self.rule.boundary)?;
                }
                offset
            }
            None if self.has_ended => return None,
            None => memmem::rfind(rest, &self.rule.boundary)?,
        };
        Some(boundary + self.rule.end_bytes).filter(|length| *length > 0)
    }
}

/// The fuzz target: the first bytes choose the rule. The blocks must add up to the input.
pub fn fuzz_blocks(bytes: &[u8]) {
    let Some(([length, records, marks @ ..], input)) = bytes.split_first_chunk::<6>() else { return };
    let [start, end] = [&marks[..2], &marks[2..]].map(|mark| str::from_utf8(mark).ok().map(str::trim));
    let rule = BlockRule::new((*length).into(), (*records < 8).then_some((*records).into()), start, end);
    assert_eq!(Vec::from_iter(rule.cut(input).flatten().flatten()), input);
}
