//! Continues the output of a run that was stopped for a mount with the output of the next run.
//!
//! Both runs have the same device and programs, and no output has left since the mount was in the way. So their first lines
//! differ only by chance, as those of `uptime` or `xargs -P` do, and the command must not fail for that. Each line that the
//! user has stands for the line in its place. If the new run prints it later, the line from that place is shown instead.
//!
//! Python's `_continued.py` is tested against the same cases.

use std::collections::HashMap;

use super::continued_output::{LineSummary, ShownLines};

/// A longer line is not collected to its end.
const LINE_BYTES_MAX: usize = 16 << 20;

/// A run for whose first lines the user has those of another run.
#[derive(Debug)]
pub(super) struct RepeatedRun {
    shown: ShownLines,
    /// The number of shown lines that this run has passed. An unfinished one counts, too.
    passed: usize,
    line: Vec<u8>,
    /// The lines that were left out, each with its position, by the hash of the different line that stands for it.
    left_out: HashMap<u64, Vec<(usize, Vec<u8>)>>,
    has_differed: bool,
}

impl RepeatedRun {
    pub(super) fn new(shown: ShownLines) -> Self {
        Self { shown, passed: 0, line: Vec::new(), left_out: HashMap::new(), has_differed: false }
    }

    /// Takes the next output, and returns the part that the user lacks.
    pub(super) fn unseen(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut unseen = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(piece);
            if self.has_caught_up() && self.left_out.is_empty() {
                unseen.append(&mut self.line);
            } else if piece.ends_with(b"\n") || self.line.len() > LINE_BYTES_MAX {
                unseen.extend(self.end_line());
            }
        }
        unseen
    }

    /// Ends the run, and returns the output that is still due.
    pub(super) fn finish(&mut self) -> Vec<u8> {
        let rest = if self.line.is_empty() { Vec::new() } else { self.end_line() };
        if self.has_caught_up() {
            return rest;
        }

        // The run had fewer first lines, so those that were left out may be its results.
        let mut lines = Vec::from_iter(self.left_out.drain().flat_map(|(_, lines)| lines));
        lines.sort_unstable();
        self.has_differed = true;
        lines.into_iter().flat_map(|(_, line)| line).chain(rest).collect()
    }

    /// Whether the user has lines that this run has printed differently.
    pub(super) const fn has_differed(&self) -> bool {
        self.has_differed
    }

    fn has_caught_up(&self) -> bool {
        self.passed >= self.shown.ended.len() + usize::from(self.shown.open.bytes > 0)
    }

    /// Returns the part of the collected line that the user lacks.
    fn end_line(&mut self) -> Vec<u8> {
        let line = std::mem::take(&mut self.line);
        if self.shown.ended.get(self.passed) == Some(&LineSummary::of(&line)) {
            self.passed += 1;
            return Vec::new();
        }

        let line = self.take_left_out(LineSummary::of(&line)).unwrap_or(line);
        let summary = LineSummary::of(&line);
        self.pass_longer_series(summary);
        if self.has_caught_up() {
            return line;
        }

        let position = self.passed;
        self.passed += 1;
        let Some(shown) = self.shown.ended.get(position) else { return self.rest_of_open_line(&line).to_vec() };
        if *shown != summary {
            self.has_differed = true;
            self.left_out.entry(shown.hash).or_default().push((position, line));
        }
        Vec::new()
    }

    /// The line that was left out for this one, which the user has from an earlier place.
    fn take_left_out(&mut self, shown: LineSummary) -> Option<Vec<u8>> {
        let lines = self.left_out.get_mut(&shown.hash).filter(|_| shown.words > 0)?;
        lines.pop().map(|(_, line)| line)
    }

    /// Passes the rest of a series of similar lines, such as reports of progress, which has ended sooner in this run.
    fn pass_longer_series(&mut self, line: LineSummary) {
        let Some([last, rest @ ..]) = self.passed.checked_sub(1).and_then(|last| self.shown.ended.get(last..)) else {
            return;
        };
        if line.words != last.words {
            let surplus = rest.iter().take_while(|shown| shown.words == last.words).count();
            self.passed += surplus;
            self.has_differed |= surplus > 0;
        }
    }

    /// The part of a line after the beginning that the user has, or else after as many words.
    fn rest_of_open_line<'a>(&mut self, line: &'a [u8]) -> &'a [u8] {
        let open = self.shown.open;
        if let Some((start, rest)) = line.split_at_checked(open.bytes as usize)
            && LineSummary::of(start) == open
        {
            return rest;
        }

        self.has_differed = true;
        let mut rest = line.strip_suffix(b"\n").unwrap_or(line);
        let text_bytes = rest.len();
        for _ in 0..open.words {
            rest = rest.trim_ascii_start();
            rest = &rest[rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len())..];
        }
        if !open.is_in_word {
            rest = rest.trim_ascii_start();
        }
        &line[text_bytes - rest.len()..]
    }
}

#[test]
fn output_is_continued_as_the_table_says() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/cases/repeated_output.json");
    let cases: Vec<serde_json::Value> = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    for (case, size) in cases.iter().flat_map(|case| [(case, 1), (case, usize::MAX)]) {
        let [shown, next, expected] = ["shown", "next", "added"].map(|field| case[field].as_str().unwrap());
        let mut lines = ShownLines::default();
        lines.add(shown.as_bytes());

        let mut run = RepeatedRun::new(lines);
        let mut added = Vec::from_iter(next.as_bytes().chunks(size).flat_map(|piece| run.unseen(piece)));
        added.extend(run.finish());
        assert_eq!(String::from_utf8(added).unwrap(), expected, "{case}");
    }
}
