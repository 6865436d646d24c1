//! Notes the results of a command in the journal, some of them before they are written.

use super::facts::ResultPlace;
use super::{GivenFile, ResultCommit};
use crate::error::CliError;
use crate::journal::{FileState, JournalEntry, journal_path};
use crate::sync::not_synced;
use rc_node_base::durable;
use rc_node_client::ShortHash;
use rc_node_client::deliver::{FetchedFile, FilePlan};
use rc_node_client::describe::template::FileAccess;
use std::collections::{HashMap, HashSet};
use std::time::SystemTime;

impl ResultCommit<'_> {
    /// Notes the new files that would go along if the command ran again.
    pub(super) fn announce_new(&self, results: &[(ResultPlace<'_>, FetchedFile)]) -> Result<(), CliError> {
        let Some(first) = self.members.first() else { return Ok(()) };
        if !self.has_succeeded {
            return Ok(());
        }
        let is_new =
            |it: &GivenFile| it.before.0.is_none() && it.named.access == FileAccess::Any && !it.named.is_common;
        let new = results.iter().filter(|(_, file)| self.named_at(&file.path).is_some_and(is_new));
        let new = new.map(|(_, file)| (ShortHash::of_path(&file.path), ShortHash::of_blob(&file.content.blob)));
        Ok(self.work.journal.borrow_mut().announce_files(first.file, new.collect())?)
    }

    /// Notes the changes of the command's own files ahead of them, so that no crash can hide one. If a change does not
    /// follow, the stamp does not fit.
    pub(super) fn announce(&self, own: &mut [(FilePlan<'_>, FetchedFile)]) -> Result<(), CliError> {
        let mut members = self.members.clone();
        let mut has_any = false;
        for (_, arrival) in own.iter_mut().filter(|(plan, _)| plan.basis().is_some()) {
            let modified = *arrival.attributes.modified.get_or_insert_with(SystemTime::now);
            if let Some((at, bytes)) = self.layout.own_index(&arrival.path).zip(arrival.content.bytes()) {
                members[at].stamp = Some(ShortHash::future_stamp(bytes, modified));
                members[at].is_changed = true;
                has_any = true;
            }
        }

        if has_any {
            durable::sync_names(self.written()).map_err(|error| not_synced(&error))?;
            self.work.journal.borrow_mut().add(self.final_entry().with_members(&members), self.number)?;
            durable::sync(self.work.journal.borrow().path()).map_err(|error| not_synced(&error))?;
        }
        Ok(())
    }

    /// Notes the results that have taken the place of the command's own files, so that no new name hides them.
    pub(super) fn note_changed(&self) -> Result<(), CliError> {
        if self.work.command.mirror.is_some() || !self.members.iter().any(|member| member.is_changed) {
            return Ok(());
        }

        let sent_at =
            self.given.iter().filter_map(|it| Some((&it.named.path, ShortHash::of_blob(&it.sent.as_ref()?.blob))));
        let sent_at: HashMap<_, _> = sent_at.collect();
        let sent: HashSet<_> = sent_at.values().collect();
        for file in self.entry.wrote.iter().filter(|file| !sent.contains(&file.content)) {
            let path = self.local(&file.path);
            if !self.entry.removed.is_empty() || path.ancestors().any(|above| self.layout.own_index(above).is_some()) {
                self.work.changed.borrow_mut().add(&path, sent_at.get(&path).copied(), file.content)?;
            }
        }
        Ok(())
    }

    pub(super) fn final_entry(&self) -> JournalEntry {
        // A run with other patterns is another run, but a user who has mistyped all of them must see that again.
        let is_unmatched = !self.matched.is_empty() && !self.matched.contains(&true);
        let is_done = self.has_succeeded && self.problem.is_none() && !is_unmatched;
        let mut entry = self.entry.clone().with_members(&self.members);
        if self.layout.files().len() == 1 && !entry.wrote.is_empty() && !self.work.command.watches {
            entry.source = self.layout.files().next().map(|file| journal_path(&self.work.command.here, file));
        }
        entry.absent.retain(|path| !entry.made.contains(path) && entry.wrote.iter().all(|file| file.path != *path));
        JournalEntry { state: if is_done { FileState::Done } else { FileState::Failed }, ..entry }
    }
}
