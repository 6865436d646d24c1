//! Answers questions before a command asks them, because each question costs a round trip. Only facts decide which ones:
//! the libraries that a program names, the files that an earlier job has read, and the directory that is being read.
//! Nothing private is added, and nobody is asked.

use std::collections::{BTreeSet, VecDeque};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rc_node_sandbox::SYSTEM_DIRS;
use rc_node_sandbox::own_paths::trace;

use super::answers::AnswerBatch;
use super::libraries::NeededLibraries;
use crate::facts::{DirEntry, DirListing, EntryKind, ViewAnswer, ViewFact, ViewQuestion};

/// A program or a library with at most so many pieces comes as a whole. Most of a larger one is never read.
const WHOLE_PIECES_MAX: u64 = 16;
/// Limit on the libraries that come with one program.
const LIBRARIES_MAX: usize = 512;
/// The pieces that come ahead of a command which reads a file from front to back.
const READ_AHEAD_PIECES: u64 = 8;
/// A larger file takes longer to send than to ask for.
const SIBLING_BYTES_MAX: u64 = 64 << 10;
/// Limit on the siblings that come with one file. Deflated, they take about two round trips on Wi-Fi.
const SIBLINGS_BYTES_MAX: u64 = 768 << 10;
/// Limit on their number, because each has a place in the job's record.
const SIBLINGS_MAX: usize = 64;
/// The permission bit that lets every user read a file.
const OTHERS_READ: u16 = 0o004;

/// An error of these methods only ends the foresight. The command gets it if it asks the same question.
impl AnswerBatch<'_> {
    /// Adds the facts that usually follow an answer.
    pub(super) fn look_ahead(&mut self, question: &ViewQuestion, answer: &ViewAnswer) {
        match (question, answer) {
            (ViewQuestion::Name(dir), ViewAnswer::Entry(DirEntry { kind: EntryKind::Dir, .. })) => {
                drop(self.answer(&ViewQuestion::Listing(dir.clone())));
            }
            (ViewQuestion::Piece(path, 0), ViewAnswer::Piece { .. }) => {
                self.add_program(path);
                self.add_siblings(path);
            }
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

    /// A command that reads a second small module or header in a directory usually reads more of them. Only the system's
    /// software is sent on such a guess: the user's directories may have files that no command is meant to read.
    fn add_siblings(&mut self, path: &Path) {
        let Some((dir, name)) = path.parent().zip(path.file_name()) else { return };
        let is_system = SYSTEM_DIRS.iter().any(|system| dir.starts_with(system));
        if !is_system || dir.starts_with(self.view.rules().home()) {
            return;
        }

        let record = &self.view.record;
        let Some(ViewAnswer::Listing(hash)) = record.answer(&ViewQuestion::Listing(dir.to_owned())) else { return };
        let Some(listing) = record.listing(hash) else { return };
        let is_read = |name: &OsStr| record.answer(&ViewQuestion::Piece(dir.join(name), 0)).is_some();
        for sibling in likely_siblings(&listing, name, is_read) {
            self.add_pieces(&dir.join(sibling), [0]);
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

/// The unread, small and public files with the extension of the file `name`, the smallest first. None unless that file is
/// small, too, and another one has been read.
fn likely_siblings<'a>(listing: &'a DirListing, name: &OsStr, is_read: impl Fn(&OsStr) -> bool) -> Vec<&'a OsStr> {
    let is_small_and_public = |entry: &DirEntry| {
        entry.kind == EntryKind::File && entry.bytes <= SIBLING_BYTES_MAX && entry.permissions & OTHERS_READ != 0
    };
    let extension = Path::new(name).extension();
    if extension.is_none() || !listing.entry(name).is_some_and(is_small_and_public) {
        return Vec::new();
    }

    let mut unread = Vec::new();
    let mut has_read_another = false;
    for (other, entry) in &listing.entries {
        let other = OsStr::from_bytes(other);
        if other == name || Path::new(other).extension() != extension || !is_small_and_public(entry) {
            continue;
        }
        if is_read(other) {
            has_read_another = true;
        } else if entry.bytes > 0 {
            unread.push((entry.bytes, other));
        }
    }
    if !has_read_another {
        return Vec::new();
    }

    unread.sort_unstable();
    let mut all_bytes = 0;
    let fitting = unread.into_iter().take(SIBLINGS_MAX).take_while(|(bytes, _)| {
        all_bytes += bytes;
        all_bytes <= SIBLINGS_BYTES_MAX
    });
    fitting.map(|(_, name)| name).collect()
}

#[test]
fn small_public_siblings_come_with_the_second_file_of_a_kind() {
    let file = |name: &str, bytes, permissions| {
        (name.as_bytes().to_vec().into(), DirEntry { kind: EntryKind::File, bytes, permissions, ..DirEntry::PASSAGE })
    };
    let entries = vec![
        file("a.h", 9, 0o644),
        file("b.h", 9, 0o644),
        file("c.h", 9, 0o644),
        file("d.h", 5, 0o644),
        file("large.h", 1 << 20, 0o644),
        file("other.txt", 9, 0o644),
        file("private.h", 9, 0o640),
    ];
    let listing = DirListing { entries, ..DirListing::default() };

    assert!(likely_siblings(&listing, "a.h".as_ref(), |name| name == "a.h").is_empty());
    assert_eq!(likely_siblings(&listing, "b.h".as_ref(), |name| name == "a.h"), ["d.h", "c.h"]);
}
