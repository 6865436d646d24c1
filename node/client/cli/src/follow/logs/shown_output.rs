//! Shows the standard output of a command once, although the command may start again on another device.
//!
//! A later run is held back until it has written as much as was shown. If both are equal, it continues from there.
//! Otherwise it is shown from its beginning, because no run has made the start of one output with the rest of another.
//! The exception is a run that was stopped before a missing program: its output is [continued](super::continued_output),
//! and never shown again. So is that of a run that was [stopped for a mount](super::repeated_run).

use std::io::{self, BufRead, BufReader, Read, Seek, Write};

use rc_node_model::command::stop_notice::StopCause;
use tempfile::SpooledTempFile;

use super::continued_output::{ContinuingRun, ShownLines};
use super::repeated_run::RepeatedRun;

/// So much output stays in memory. A run that differs within it is shown at once.
const HEAD_BYTES: usize = 1 << 20;

/// The output that the user has.
#[derive(Debug, Default)]
pub(super) struct ShownOutput {
    head: Vec<u8>,
    hash: Box<blake3::Hasher>,
    held: Option<HeldRun>,
    lines: ShownLines,
    continuing: Option<ContinuingRun>,
    repeated: Option<RepeatedRun>,
    /// The current run must continue the output, and is not shown otherwise.
    is_continued: bool,
    /// It has differed from output that is too long for a comparison of lines.
    is_dropped: bool,
}

/// The output of a later run, which may be a repetition.
#[derive(Debug)]
struct HeldRun {
    file: SpooledTempFile,
    hash: Box<blake3::Hasher>,
}

impl ShownOutput {
    /// Begins a run that may repeat the shown output.
    pub(super) fn expect_again(&mut self) {
        self.begin_run(self.is_incomplete());
    }

    /// Begins a run that continues the shown output.
    pub(super) fn expect_continuation(&mut self, cause: StopCause) {
        self.begin_run(cause == StopCause::Program);
        if cause == StopCause::Mounts && self.lines.is_complete() {
            self.held = None;
            self.repeated = Some(RepeatedRun::new(self.lines.clone()));
        }
    }

    fn begin_run(&mut self, is_continued: bool) {
        self.is_continued = is_continued;
        self.is_dropped = false;
        self.continuing = None;
        self.repeated = None;
        self.held = None;

        if is_continued && self.lines.is_complete() {
            self.continuing = Some(ContinuingRun::new(self.lines.clone()));
        } else {
            self.held = Some(HeldRun { file: SpooledTempFile::new(HEAD_BYTES), hash: Box::default() });
        }
    }

    /// Whether the current run should continue the output, and has not done so.
    pub(super) fn is_incomplete(&self) -> bool {
        match &self.continuing {
            Some(run) => !run.fits(),
            None => self.is_continued && (self.is_dropped || self.held.is_some()),
        }
    }

    /// Whether the current run has continued the output, but had printed some of its lines differently.
    pub(super) fn is_mixed(&self) -> bool {
        self.continuing.as_ref().is_some_and(|run| run.fits() && run.has_replaced_lines())
            || self.repeated.as_ref().is_some_and(RepeatedRun::has_differed)
    }

    /// Takes the next output, and prints the part that is due. Fails if held output cannot be read back.
    pub(super) fn add(&mut self, bytes: &[u8], print: &mut impl FnMut(&[u8])) -> io::Result<()> {
        if let Some(run) = &mut self.continuing {
            let unseen = run.unseen(bytes);
            self.show(unseen, print);
            return Ok(());
        }

        if let Some(run) = &mut self.repeated {
            let unseen = run.unseen(bytes);
            self.show(&unseen, print);
            return Ok(());
        }

        let repeated = self.hold(bytes);
        self.is_dropped |= self.is_continued && repeated.is_none();
        if self.is_dropped {
            return Ok(());
        }
        if repeated.is_none() {
            self.release(print)?;
        }

        self.show(&bytes[repeated.unwrap_or(0)..], print);
        Ok(())
    }

    /// Ends the last run. If it was shorter, it is shown unless the user is known to have it.
    pub(super) fn finish(&mut self, print: &mut impl FnMut(&[u8])) -> io::Result<()> {
        if let Some(rest) = self.repeated.as_mut().map(RepeatedRun::finish) {
            self.show(&rest, print);
        }
        if self.is_continued {
            return Ok(());
        }

        self.held.take_if(|held| held.hash.count() <= HEAD_BYTES as u64);
        self.release(print)
    }

    /// Returns how many of these bytes may be a repetition; `None` if the run differs, or the disk is full.
    fn hold(&mut self, bytes: &[u8]) -> Option<usize> {
        let Some(held) = &mut self.held else { return Some(0) };
        let offset = usize::try_from(held.hash.count()).unwrap_or(usize::MAX);
        let uncompared = usize::try_from(self.hash.count() - held.hash.count()).unwrap_or(usize::MAX);
        let repeated = &bytes[..bytes.len().min(uncompared)];

        if repeated.len() == uncompared {
            if held.hash.clone().update(repeated).finalize() != self.hash.finalize() {
                return None;
            }
            self.held = None;
        } else {
            if self.head.iter().skip(offset).zip(repeated).any(|(shown, new)| shown != new) {
                return None;
            }
            held.file.write_all(repeated).ok()?;
            held.hash.update(repeated);
        }
        Some(repeated.len())
    }

    fn release(&mut self, print: &mut impl FnMut(&[u8])) -> io::Result<()> {
        let Some(mut held) = self.held.take() else { return Ok(()) };
        *self = Self::default();

        held.file.rewind()?;
        let mut reader = BufReader::new(held.file.take(held.hash.count()));
        while !reader.fill_buf()?.is_empty() {
            self.show(reader.buffer(), print);
            reader.consume(reader.buffer().len());
        }
        Ok(())
    }

    fn show(&mut self, bytes: &[u8], print: &mut impl FnMut(&[u8])) {
        self.head.extend(bytes.iter().take(HEAD_BYTES - self.head.len()));
        self.hash.update(bytes);
        self.lines.add(bytes);
        print(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each run is cut into other chunks.
    fn printed(runs: &[&[u8]]) -> Vec<u8> {
        let mut all = Vec::new();
        let mut print = |bytes: &[u8]| all.extend_from_slice(bytes);
        let mut shown = ShownOutput::default();
        for (number, run) in runs.iter().enumerate() {
            shown.expect_again();
            for chunk in run.chunks(run.len() / (7 + number) + 1) {
                shown.add(chunk, &mut print).unwrap();
            }
        }
        shown.finish(&mut print).unwrap();
        all
    }

    fn rows(bytes: usize) -> Vec<u8> {
        b"a row\n".repeat(bytes / 6)
    }

    #[test]
    fn equal_output_of_any_length_is_shown_once() {
        for whole in [rows(60), rows(3 * HEAD_BYTES)] {
            let half = &whole[..whole.len() / 2];
            assert!(printed(&[&whole, &whole]) == whole);
            assert!(printed(&[half, &whole[..9], &whole]) == whole);
        }
    }

    #[test]
    fn a_run_that_differs_anywhere_is_shown_whole() {
        let first = rows(2 * HEAD_BYTES);
        for at in [0, HEAD_BYTES / 2, HEAD_BYTES + 5, first.len() - 2] {
            for bytes in [first.len() - 1, first.len() + 1] {
                let mut second = first.clone();
                second.resize(bytes, b'+');
                second[at] = b'!';
                assert!(printed(&[&first, &second]) == [&first[..], &second].concat(), "{at} of {bytes}");
            }
        }
    }
}
