//! Notes the results of a command in the journal, some of them before they are written.

use super::facts::ComparedResult;
use super::{GivenFile, PlannedResult, ResultCommit};
use crate::error::CliError;
use crate::journal::{FileState, JournalEntry, journal_path};
use crate::sync::not_synced;
use rc_node_base::durable;
use rc_node_client::ShortHash;
use rc_node_client::describe::template::FileAccess;
use std::collections::{HashMap, HashSet};
use std::time::SystemTime;

impl GivenFile {
    /// Whether the file did not exist, and would be sent to this command alone once it does.
    fn is_new_input(&self) -> bool {
        self.before.stamp.is_none() && self.named.access == FileAccess::Any && !self.named.is_common
    }
}

impl ResultCommit<'_> {
    /// Notes the new files that the command line names, before they are written. If this process is killed and the command
    /// runs again, it must not get these files as inputs (see `MapJournal::is_unfinished`).
    pub(super) fn announce_new(&self, results: &[ComparedResult<'_>]) -> Result<(), CliError> {
        let Some(first) = self.members.first() else { return Ok(()) };
        if !self.has_succeeded {
            return Ok(());
        }

        let files = results.iter().map(|result| &result.arrival);
        let new_files = files.filter(|file| self.named_at(&file.path).is_some_and(GivenFile::is_new_input));
        let hashes = new_files.map(|file| (ShortHash::of_path(&file.path), ShortHash::of_blob(&file.content.blob)));
        Ok(self.work.journal.borrow_mut().announce_files(first.file, hashes.collect())?)
    }

    /// Notes the changes to the command's own files before they are made, so that no crash can hide a change. If an
    /// announced change is never made, the file's stamp does not match the entry.
    pub(super) fn announce_own_changes(&self, own: &mut [PlannedResult<'_>]) -> Result<(), CliError> {
        let mut members = self.members.clone();
        let mut has_any = false;
        for PlannedResult { arrival, .. } in own.iter_mut().filter(|result| result.plan.basis().is_some()) {
            // The file's date is fixed now, so that its stamp is known before it is written.
            let modified = *arrival.attributes.modified.get_or_insert_with(SystemTime::now);
            if let Some((index, bytes)) = self.layout.own_index(&arrival.path).zip(arrival.content.bytes()) {
                members[index].stamp = Some(ShortHash::future_stamp(bytes, modified));
                members[index].is_changed = true;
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

    /// Notes the results that have replaced the command's own files, so that a later run recognises them after a rename.
    pub(super) fn note_changed(&self) -> Result<(), CliError> {
        if self.work.command.mirror.is_some() || !self.members.iter().any(|member| member.is_changed) {
            return Ok(());
        }

        let sent_at: HashMap<_, _> = self
            .given
            .iter()
            .filter_map(|given| Some((&given.named.path, ShortHash::of_blob(&given.sent.as_ref()?.blob))))
            .collect();
        let sent: HashSet<_> = sent_at.values().collect();
        // A result whose content was sent is only a moved or copied file, and not a changed one.
        for file in self.entry.wrote.iter().filter(|file| !sent.contains(&file.content)) {
            let path = self.local(&file.path);
            // A result replaces an own file if it lies at or below that file's path, or if the command has removed a file.
            if !self.entry.removed.is_empty() || path.ancestors().any(|above| self.layout.own_index(above).is_some()) {
                self.work.changed.borrow_mut().add(&path, sent_at.get(&path).copied(), file.content)?;
            }
        }
        Ok(())
    }

    pub(super) fn final_entry(&self) -> JournalEntry {
        // If no pattern of `--out` has matched, the user has probably mistyped them. The file is not done then, so that a
        // resumed run repeats the notice. A run with corrected patterns has another journal anyway.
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
