//! The files of a view, as one command sees them. Turns lookups and reads into questions.

use std::ffi::OsStr;
use std::path::Path;
use std::sync::Arc;

use rc_node_base::locks::locked;

use super::CommandState;
use crate::facts::{DirEntry, DirListing, PIECE_BYTES, ViewAnswer, ViewQuestion};
use crate::wire::{ViewFailure, decode};

impl CommandState {
    /// The entry with this name in a directory, if the command may see it.
    pub(super) async fn entry(self: &Arc<Self>, dir: &Path, name: &OsStr) -> Result<Option<DirEntry>, ViewFailure> {
        let Some(listing) = self.listing(&ViewQuestion::Listing(dir.to_owned())).await? else { return Ok(None) };
        if listing.entry(name).is_some() || !listing.may_hide(name) {
            return Ok(listing.entry(name).cloned());
        }

        let question = ViewQuestion::Name(dir.join(name));
        let answer = self.answer(&question).await?;
        self.note_use(&question, &answer);
        Ok(if let ViewAnswer::Entry(entry) = answer { Some(entry) } else { None })
    }

    /// All entries of a directory that the command may see.
    pub(super) async fn entries(self: &Arc<Self>, dir: &Path) -> Result<Arc<DirListing>, ViewFailure> {
        let listing = self.listing(&ViewQuestion::Listing(dir.to_owned())).await?.unwrap_or_default();
        if !listing.is_partial {
            return Ok(listing);
        }
        Ok(self.listing(&ViewQuestion::Browse(dir.to_owned())).await?.unwrap_or(listing))
    }

    async fn listing(self: &Arc<Self>, question: &ViewQuestion) -> Result<Option<Arc<DirListing>>, ViewFailure> {
        let answer = self.answer(question).await?;
        let mut listing = None;
        if let ViewAnswer::Listing(hash) = answer {
            let read = || {
                let record = &self.copy.record;
                let stored = || Some(record.keep_listing(hash, decode(&self.store().read(hash)?).unwrap_or_default()));
                record.listing(hash).or_else(stored)
            };
            listing = Some(self.with_content(hash, question.path(), read).await?);
        }

        self.note_use(question, &answer);
        Ok(listing)
    }

    /// Reads a part of a file, which must lie within its length.
    pub(super) async fn read(self: &Arc<Self>, path: &Path, start: u64, length: usize) -> Result<Vec<u8>, ViewFailure> {
        let mut bytes = vec![0; length];
        let mut filled = 0;
        while filled < length {
            let offset = start + filled as u64;
            let offset_in_piece = offset % PIECE_BYTES;
            let end = length.min(filled + (PIECE_BYTES - offset_in_piece) as usize);

            let question = ViewQuestion::Piece(path.to_owned(), offset / PIECE_BYTES);
            let answer = self.answer(&question).await?;
            let ViewAnswer::Piece { hash, .. } = answer else {
                return Err(ViewFailure::Changed(path.display().to_string()));
            };
            let read = || self.store().read_at(hash, offset_in_piece, &mut bytes[filled..end]).then_some(());
            self.with_content(hash, path, read).await?;

            self.note_use(&question, &answer);
            filled = end;
        }
        Ok(bytes)
    }

    /// Call it only when the content of the answer is here, because a second worker then fetches it from this one.
    fn note_use(&self, question: &ViewQuestion, answer: &ViewAnswer) {
        self.copy.note_use(question);
        if let ViewAnswer::Withheld { wanted, is_told: false } = answer {
            locked(&self.untold).entry(wanted.grant_word.clone()).or_insert_with(|| wanted.notice());
        }
    }
}
