//! Records the events of a run: always as a hash that shows whether two runs were equal, and on request as readable
//! lines.

use crate::clock::{SECOND, TrueMicros};
use std::collections::VecDeque;

/// Maximum number of lines kept in memory.
const TAIL_LINES_MAX: usize = 400;

/// The destination of readable lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TraceDetail {
    /// No lines, only the hash.
    #[default]
    Hash,
    /// The last lines are kept in memory.
    Tail,
    /// Lines are printed immediately.
    Print,
}

/// The trace of a run.
#[derive(Debug)]
pub struct RunTrace {
    hash: u64,
    detail: TraceDetail,
    filter: Option<String>,
    tail: VecDeque<String>,
}

impl RunTrace {
    /// An empty trace. With `filter`, only lines that contain it are kept or printed.
    #[must_use]
    pub fn new(detail: TraceDetail, filter: Option<String>) -> Self {
        Self { hash: 0xcbf2_9ce4_8422_2325, detail, filter, tail: VecDeque::new() }
    }

    /// Adds a word to the hash: FNV-1a, one word at a time.
    pub fn word(&mut self, word: u64) {
        self.hash = (self.hash ^ word).wrapping_mul(0x0000_0100_0000_01b3);
        self.hash ^= self.hash >> 29;
    }

    /// The hash; equal for equal runs.
    #[must_use]
    pub const fn hash(&self) -> u64 {
        self.hash
    }

    /// Whether readable lines are recorded.
    #[must_use]
    pub fn is_read(&self) -> bool {
        self.detail != TraceDetail::Hash
    }

    /// Adds a line; `text` is only called when lines are recorded.
    pub fn line(&mut self, at: TrueMicros, text: impl FnOnce() -> String) {
        if self.detail == TraceDetail::Hash {
            return;
        }
        let line = format!("{:>4}.{:06} {}", at / SECOND, at % SECOND, text());
        if self.filter.as_ref().is_some_and(|part| !line.contains(part.as_str())) {
            return;
        }
        if self.detail == TraceDetail::Print {
            println!("{line}");
            return;
        }
        if self.tail.len() == TAIL_LINES_MAX {
            self.tail.pop_front();
        }
        self.tail.push_back(line);
    }

    /// The lines kept in memory.
    pub fn tail(&self) -> impl Iterator<Item = &str> {
        self.tail.iter().map(String::as_str)
    }
}
