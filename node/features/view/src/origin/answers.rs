//! Answers questions so that a job sees one system, although the origin's files may change while the job runs.
//!
//! Suppose that a job has read `perl`, and that an upgrade then replaces `perl` and its modules:
//!
//! | the job then reads | the origin notices that |
//! |---|---|
//! | `perl` on a second worker, and no worker has kept it | the content lacks the recorded hash |
//! | a module whose directory it has listed | the file differs from its entry |
//! | a module in another directory | that directory is younger than the job, and a file that was read has changed |
//!
//! Each case is a [`ViewFailure::Changed`]. A young file alone is none: the user may install something else meanwhile.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rc_scheduler::BlobHash;

use super::OfferedView;
use super::access::PathAccess;
use super::disk::{OriginDir, entry_of_file};
use super::files::{RecordItem, disk_failure};
use super::observe::{self, DatedListing, Observed};
use crate::content::hash_of;
use crate::facts::{DirEntry, DirListing, EntryKind, PIECE_BYTES, ViewAnswer, ViewFact, ViewQuestion};
use crate::wire::{ViewFailure, decode, encode};

/// Each program in `/snap/bin` is a link to this one.
const SNAP_LAUNCHER: &str = "/usr/bin/snap";

/// The reason for which a question has no answer yet.
pub(super) enum Unanswered {
    /// The user has to agree to `grant`.
    Private {
        grant: Option<PathBuf>,
    },
    Failed(ViewFailure),
}

impl From<ViewFailure> for Unanswered {
    fn from(failure: ViewFailure) -> Self {
        Self::Failed(failure)
    }
}

fn changed(path: &Path) -> ViewFailure {
    ViewFailure::Changed(path.display().to_string())
}

/// A path that was listed and is gone has changed. Any other error is one of the disk.
fn unreadable(path: &Path, error: &io::Error) -> ViewFailure {
    let is_link = error.raw_os_error() == Some(rustix::io::Errno::LOOP.raw_os_error());
    match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory | io::ErrorKind::UnexpectedEof => changed(path),
        _ if is_link => changed(path),
        _ => disk_failure(&format!("read {}", path.display()), error),
    }
}

fn split(path: &Path) -> Option<(&Path, &OsStr)> {
    path.parent().zip(path.file_name())
}

/// The answers to one request. All methods block.
pub(super) struct AnswerBatch<'a> {
    pub(super) view: &'a OfferedView,
    /// The facts that the request has added to the record.
    new_facts: Vec<ViewFact>,
}

impl<'a> AnswerBatch<'a> {
    pub(super) const fn new(view: &'a OfferedView) -> Self {
        Self { view, new_facts: Vec::new() }
    }

    /// Saves the new facts, and returns them.
    pub(super) fn finish(self) -> Result<Vec<ViewFact>, ViewFailure> {
        self.view.files.append(&Vec::from_iter(self.new_facts.iter().cloned().map(RecordItem::Fact)))?;
        Ok(self.new_facts)
    }

    /// Adds a fact to the record, and returns the answer that counts: another request may have been faster.
    pub(super) fn note(&mut self, question: &ViewQuestion, answer: ViewAnswer) -> Result<ViewAnswer, ViewFailure> {
        if self.view.record.note((question.clone(), answer.clone()))? {
            self.new_facts.push((question.clone(), answer.clone()));
        }
        Ok(self.view.record.answer(question).unwrap_or(answer))
    }

    pub(super) fn answer(&mut self, question: &ViewQuestion) -> Result<ViewAnswer, Unanswered> {
        if let Some(answer) = self.view.record.answer(question) {
            return Ok(answer);
        }

        let answer = match question {
            ViewQuestion::Listing(path) => {
                let listed = observe::listing(&self.view.rules(), path);
                match listed.map_err(|error| unreadable(path, &error))? {
                    Some(listed) => self.stored(listed)?,
                    None => ViewAnswer::Absent,
                }
            }
            ViewQuestion::Browse(path) => {
                let listed = observe::browse(&self.view.rules(), path);
                match listed.map_err(|error| unreadable(path, &error))? {
                    Observed::Found(listed) => self.stored(listed)?,
                    Observed::Absent => ViewAnswer::Absent,
                    Observed::Private { grant } => return Err(Unanswered::Private { grant }),
                }
            }
            ViewQuestion::Name(path) => {
                let Some((parent, name)) = split(path) else { return Ok(ViewAnswer::Absent) };
                let observed = observe::name(&self.view.rules(), parent, name);
                match observed {
                    Observed::Found(entry) => ViewAnswer::Entry(entry),
                    Observed::Absent => ViewAnswer::Absent,
                    Observed::Private { grant } => return Err(Unanswered::Private { grant }),
                }
            }
            ViewQuestion::Piece(path, _) if path == Path::new(SNAP_LAUNCHER) => return Err(ViewFailure::Snap.into()),
            ViewQuestion::Piece(path, index) => match self.entry(path)? {
                Some(listed) if listed.kind == EntryKind::File && *index < listed.piece_count() => {
                    let (bytes, entry) = self.view.read_piece(path, *index, &listed)?;
                    self.check_age(entry.changed_ns)?;
                    ViewAnswer::Piece { hash: hash_of(&bytes), bytes: bytes.len() as u64, version: entry.version() }
                }
                _ => ViewAnswer::Absent,
            },
        };
        Ok(self.note(question, answer)?)
    }

    fn stored(&mut self, (listing, changed_ns): DatedListing) -> Result<ViewAnswer, ViewFailure> {
        self.check_age(changed_ns)?;
        let hash = self.view.store.put(&encode(&listing)).map_err(|error| disk_failure("store a listing", &error))?;
        self.view.record.keep_listing(hash, listing);
        Ok(ViewAnswer::Listing(hash))
    }

    fn listing(&mut self, dir: &Path) -> Result<Option<Arc<DirListing>>, Unanswered> {
        let ViewAnswer::Listing(hash) = self.answer(&ViewQuestion::Listing(dir.to_owned()))? else { return Ok(None) };
        if let Some(listing) = self.view.record.listing(hash) {
            return Ok(Some(listing));
        }

        let bytes = self.view.content(hash)?.ok_or_else(|| changed(dir))?;
        let listing = decode(&bytes).map_err(|error| disk_failure("read a listing", &error))?;
        Ok(Some(self.view.record.keep_listing(hash, listing)))
    }

    /// The attributes of a path as the job knows them.
    pub(super) fn entry(&mut self, path: &Path) -> Result<Option<DirEntry>, Unanswered> {
        let Some((parent, name)) = split(path) else { return Ok(None) };
        let Some(listing) = self.listing(parent)? else { return Ok(None) };
        if listing.entry(name).is_some() || !listing.may_hide(name) {
            return Ok(listing.entry(name).cloned());
        }

        match self.answer(&ViewQuestion::Name(path.to_owned()))? {
            ViewAnswer::Entry(entry) => Ok(Some(entry)),
            _ => Ok(None),
        }
    }

    /// Accepts something that has changed since the job began only if all files that the job has read are unchanged.
    fn check_age(&mut self, changed_ns: i64) -> Result<(), ViewFailure> {
        if changed_ns <= self.view.unchanged_until_ns.load(Ordering::Relaxed) {
            return Ok(());
        }

        let mut read_files = BTreeSet::new();
        for (question, _) in self.view.record.facts() {
            if let ViewQuestion::Piece(path, _) = question {
                read_files.insert(path);
            }
        }
        for path in read_files {
            if let Ok(Some(listed)) = self.entry(&path) {
                self.view.open_file(&path, &listed)?;
            }
        }

        self.view.unchanged_until_ns.fetch_max(changed_ns, Ordering::Relaxed);
        Ok(())
    }
}

impl OfferedView {
    /// Opens a file that is still offered, and still as it was listed.
    pub(super) fn open_file(&self, path: &Path, listed: &DirEntry) -> Result<File, ViewFailure> {
        let (parent, name) = split(path).ok_or_else(|| changed(path))?;
        let open = || {
            let dir = OriginDir::open(parent)?;
            let file = dir.file(name)?;
            io::Result::Ok((entry_of_file(&file)?, dir, file))
        };
        let (entry, dir, file) = open().map_err(|error| unreadable(path, &error))?;

        let access = self.rules().access(path, dir.has_public(&entry));
        if access == PathAccess::Offered && entry.is_same_file(listed) { Ok(file) } else { Err(changed(path)) }
    }

    /// Reads a piece, and returns it with the attributes of its file.
    fn read_piece(&self, path: &Path, index: u64, listed: &DirEntry) -> Result<(Vec<u8>, DirEntry), ViewFailure> {
        let file = self.open_file(path, listed)?;
        let start = index * PIECE_BYTES;
        let mut bytes = vec![0; listed.bytes.saturating_sub(start).min(PIECE_BYTES) as usize];

        // A program may have written to the file meanwhile.
        let entry = file.read_exact_at(&mut bytes, start).and_then(|()| entry_of_file(&file));
        let entry = entry.map_err(|error| unreadable(path, &error))?;
        if entry.is_same_file(listed) { Ok((bytes, entry)) } else { Err(changed(path)) }
    }

    /// The content that the record names by this hash, if it does. Blocks.
    pub(crate) fn content(&self, hash: BlobHash) -> Result<Option<Vec<u8>>, ViewFailure> {
        let Some(question) = self.record.source_of(hash) else { return Ok(None) };
        if let Some(bytes) = self.store.read(hash) {
            return Ok(Some(bytes));
        }

        let path = question.path();
        let bytes = if let ViewQuestion::Piece(_, index) = question {
            let listed = AnswerBatch::new(self).entry(path).ok().flatten().ok_or_else(|| changed(path))?;
            self.read_piece(path, index, &listed)?.0
        } else {
            let listed = observe::listing(&self.rules(), path).map_err(|error| unreadable(path, &error))?;
            encode(&listed.ok_or_else(|| changed(path))?.0)
        };
        if hash_of(&bytes) == hash { Ok(Some(bytes)) } else { Err(changed(path)) }
    }
}
