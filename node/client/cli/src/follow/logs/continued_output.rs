//! Continues the output of a run that was stopped before a missing program with the output of the next run.
//!
//! The next run prints the same lines again, but perhaps with another date or device name. So as many lines are left out as
//! the user has. That is wrong if the run has other lines, or has them in another order, and both are checked: each line
//! must have as many words as before, and no line that was replaced may come later.
//!
//! Python's `_continued.py` is tested against the same cases.

use std::collections::HashSet;

/// Limit on the shown output whose lines are recorded.
const RECORDED_BYTES_MAX: u64 = 16 << 20;
const RECORDED_LINES_MAX: usize = 1 << 20;

const FNV_PRIME: u64 = 0x0100_0000_01b3;

/// A line, or the beginning of one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LineSummary {
    pub(super) hash: u64,
    pub(super) bytes: u32,
    pub(super) words: u16,
    pub(super) is_in_word: bool,
}

impl LineSummary {
    /// Summarises the first line of a text.
    pub(super) fn of(text: &[u8]) -> Self {
        let mut line = Self::default();
        text.iter().find_map(|byte| line.push(*byte)).unwrap_or(line)
    }

    /// Adds a byte. Returns the line if the byte ends it, and begins the next one.
    fn push(&mut self, byte: u8) -> Option<Self> {
        if byte == b'\n' {
            return Some(std::mem::take(self));
        }

        let is_in_word = !byte.is_ascii_whitespace();
        self.hash = (self.hash ^ u64::from(byte)).wrapping_mul(FNV_PRIME).wrapping_add(1);
        self.bytes = self.bytes.saturating_add(1);
        self.words = self.words.wrapping_add(u16::from(is_in_word && !self.is_in_word));
        self.is_in_word = is_in_word;
        None
    }
}

/// The lines that the user has.
#[derive(Clone, Debug, Default)]
pub(super) struct ShownLines {
    pub(super) ended: Vec<LineSummary>,
    pub(super) open: LineSummary,
    bytes: u64,
}

impl ShownLines {
    pub(super) fn add(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        if self.is_complete() {
            self.ended.extend(bytes.iter().filter_map(|byte| self.open.push(*byte)));
        }
    }

    /// Whether all lines are recorded.
    pub(super) const fn is_complete(&self) -> bool {
        self.bytes <= RECORDED_BYTES_MAX && self.ended.len() <= RECORDED_LINES_MAX
    }
}

/// A run whose first lines the user has.
#[derive(Debug)]
pub(super) struct ContinuingRun {
    shown: ShownLines,
    line: LineSummary,
    lines: usize,
    /// The hashes of the shown lines that this run has not had in their place.
    replaced: HashSet<u64>,
    is_different: bool,
}

impl ContinuingRun {
    pub(super) fn new(shown: ShownLines) -> Self {
        Self { shown, line: LineSummary::default(), lines: 0, replaced: HashSet::new(), is_different: false }
    }

    /// Takes the next output, and returns the part that the user lacks; nothing if the run cannot continue the output.
    pub(super) fn unseen<'a>(&mut self, mut bytes: &'a [u8]) -> &'a [u8] {
        while !self.has_caught_up()
            && let Some((byte, rest)) = bytes.split_first()
        {
            self.compare(*byte);
            bytes = rest;
        }

        if !self.replaced.is_empty() {
            for line in bytes.iter().filter_map(|byte| self.line.push(*byte)) {
                self.is_different |= line.words > 0 && self.replaced.contains(&line.hash);
                self.lines += 1;
            }
        }
        if self.is_different { &[] } else { bytes }
    }

    fn compare(&mut self, byte: u8) {
        let Some(line) = self.line.push(byte) else {
            // The halves of two different lines make no line.
            self.is_different |= self.has_caught_up() && self.line != self.shown.open;
            return;
        };

        match self.shown.ended.get(self.lines) {
            Some(shown) if *shown == line => {}
            Some(shown) if shown.words == line.words => _ = self.replaced.insert(shown.hash),
            _ => self.is_different = true,
        }
        self.lines += 1;
    }

    /// Whether the run has printed as much as the user had.
    fn has_caught_up(&self) -> bool {
        (self.lines, self.line.bytes) >= (self.shown.ended.len(), self.shown.open.bytes)
    }

    /// Whether the user has lines that this run has printed differently.
    pub(super) fn has_replaced_lines(&self) -> bool {
        !self.replaced.is_empty()
    }

    /// Whether the user has each line of this run once, or the line that stands for it.
    pub(super) fn fits(&self) -> bool {
        self.has_caught_up() && !self.is_different
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output that is added, which must not depend on the size of the pieces; `None` if the run does not fit.
    fn continued(shown: &str, next: &str) -> Option<String> {
        let [whole, bytewise] = [usize::MAX, 1].map(|size| {
            let mut lines = ShownLines::default();
            lines.add(shown.as_bytes());
            let mut run = ContinuingRun::new(lines);
            let added = Vec::from_iter(next.as_bytes().chunks(size).flat_map(|piece| run.unseen(piece)).copied());
            run.fits().then(|| String::from_utf8(added).unwrap())
        });
        assert_eq!(whole, bytewise);
        whole
    }

    #[test]
    fn output_is_continued_as_the_table_says() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/cases/continued_output.json");
        let cases: Vec<serde_json::Value> = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        for case in cases {
            let added = continued(case["shown"].as_str().unwrap(), case["next"].as_str().unwrap());
            assert_eq!(added.as_deref(), case["added"].as_str(), "{case}");
        }
    }
}
