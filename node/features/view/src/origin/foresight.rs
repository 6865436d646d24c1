//! Answers questions before a command asks them, because each question costs a round trip. Only facts decide which ones:
//! the libraries that a program names, and the files that an earlier job has read. Nothing private is added, and nobody is
//! asked.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use rc_node_sandbox::own_paths::trace;

use super::answers::AnswerBatch;
use super::libraries::NeededLibraries;
use crate::facts::{DirEntry, EntryKind, ViewAnswer, ViewFact, ViewQuestion};

/// A program or a library with at most so many pieces comes as a whole. Most of a larger one is never read.
const WHOLE_PIECES_MAX: u64 = 16;
/// Limit on the libraries that come with one program.
const LIBRARIES_MAX: usize = 512;
/// The pieces that come ahead of a command which reads a file from front to back.
const READ_AHEAD_PIECES: u64 = 8;

/// An error of these methods only ends the foresight. The command gets it if it asks the same question.
impl AnswerBatch<'_> {
    /// Adds the facts that usually follow an answer.
    pub(super) fn look_ahead(&mut self, question: &ViewQuestion, answer: &ViewAnswer) {
        match (question, answer) {
            (ViewQuestion::Name(dir), ViewAnswer::Entry(DirEntry { kind: EntryKind::Dir, .. })) => {
                drop(self.answer(&ViewQuestion::Listing(dir.clone())));
            }
            (ViewQuestion::Piece(path, 0), ViewAnswer::Piece { .. }) => self.add_program(path),
            (ViewQuestion::Piece(path, index), ViewAnswer::Piece { .. }) => {
                let is_read = |index| self.view.record.answer(&ViewQuestion::Piece(path.clone(), index)).is_some();
                if is_read(index - 1) && is_read(index.saturating_sub(2)) {
                    self.add_pieces(path, index + 1..=index + READ_AHEAD_PIECES);
                }
            }
            _ => {}
        }
    }

    fn add_pieces(&mut self, path: &Path, indexes: impl IntoIterator<Item = u64>) {
        let Ok(Some(entry)) = self.entry(path) else { return };
        for index in indexes.into_iter().filter(|index| *index < entry.piece_count()) {
            drop(self.answer(&ViewQuestion::Piece(path.to_owned(), index)));
        }
    }

    /// If a file is a program or a library, adds its pieces and those of all libraries that it needs.
    fn add_program(&mut self, program: &Path) {
        let library_path = self.view.variable("LD_LIBRARY_PATH").unwrap_or_default();
        let mut seen = BTreeSet::from([program.to_owned()]);
        let mut open = VecDeque::from([program.to_owned()]);
        while let Some(path) = open.pop_front() {
            let Ok(Some(entry)) = self.entry(&path) else { continue };
            let Some(needed) = self.view.open_file(&path, &entry).ok().and_then(NeededLibraries::read) else {
                continue;
            };

            // The loader reads the headers at the start, and the writable data at the end.
            match entry.piece_count() {
                count @ ..=WHOLE_PIECES_MAX => self.add_pieces(&path, 0..count),
                count => self.add_pieces(&path, [0, count - 1]),
            }

            for library in needed.paths(path.parent().unwrap_or(&path), library_path) {
                let real = self.add_way(&library);
                let is_known = self.view.record.answer(&ViewQuestion::Piece(real.clone(), 0)).is_some();
                if !is_known && seen.len() < LIBRARIES_MAX && seen.insert(real.clone()) {
                    open.push_back(real);
                }
            }
        }
    }

    /// Adds the listings that the kernel needs to follow a path, and returns the place to which it leads.
    fn add_way(&mut self, path: &Path) -> PathBuf {
        let (real, way) = trace(path);
        for step in way {
            drop(self.entry(&step));
        }
        real
    }

    /// Answers the questions of an earlier job anew. A file is not read again if it is unchanged, and else is left out.
    pub(super) fn inherit(&mut self, profile: Vec<ViewFact>) {
        for (question, earlier) in profile {
            match (&question, &earlier) {
                (ViewQuestion::Piece(path, _), ViewAnswer::Piece { version, .. }) => {
                    if matches!(self.entry(path), Ok(Some(entry)) if entry.version() == *version) {
                        drop(self.note(&question, earlier));
                    }
                }
                _ => drop(self.answer(&question)),
            }
        }
    }
}
