//! Removes here what the command has removed on its device.

use super::ResultCommit;
use super::decision::{FileChange, FileVerdict, LocalContent};
use crate::error::CliError;
use crate::files::{OutputFiles, device_path, is_database_part, move_rights, move_to_backup};
use crate::journal::{ShortHash, journal_path};
use crate::notices::NoticeKind;
use crate::sync::not_synced;
use crate::system::has_other_names;
use crate::work::delete_setting;
use rc_node_base::durable;
use rc_node_map::aliases::PathAliases;
use std::fs;
use std::path::Path;

impl ResultCommit<'_> {
    /// Removes what the command has removed, or says that it stays.
    pub(super) fn remove(&mut self, left: &OutputFiles) -> Result<(), CliError> {
        let deletes = self.work.command.deletes && self.has_succeeded && self.problem.is_none();
        let mut removed = Vec::new();
        for name in left.details.iter().flat_map(|details| &details.removed) {
            removed.extend(self.layout.back(&device_path(name)?));
        }
        if removed.is_empty() {
            return Ok(());
        }
        if deletes {
            durable::sync_names(self.written()).map_err(|error| not_synced(&error))?;
        }

        // The command has seen a directory in place of a link. Here `rm -r` would have left its files alone.
        let links: Vec<_> = removed.iter().filter(|path| path.is_symlink() && path.is_dir()).cloned().collect();
        let results = PathAliases::new(self.written());
        for path in removed {
            let is_behind_link = links.iter().any(|link| path.starts_with(link) && path != *link);
            if self.inputs.hidden.contains(&path) || is_behind_link || is_database_part(&path) {
                continue;
            }
            let shown = self.layout.shown(&path);
            let given = self.given_at(&path).filter(|given| given.is_in_place());
            let why = match given.and_then(|given| Some((given, given.sent.as_ref()?))) {
                _ if !self.work.command.deletes => {
                    self.entry.settings.extend([delete_setting(false)]);
                    // The user of `--to` expects the files to stay.
                    if self.work.command.mirror.is_some() {
                        continue;
                    }
                    "--delete removes it"
                }
                _ if !deletes => "the command has failed",
                _ if self.work.command.check_write(&path).is_err() => "the device's owner does not allow that",
                Some((given, sent)) => {
                    let content =
                        if results.contains(&path) { LocalContent::OwnResult } else { self.content_of(given, &path) };
                    if self.remove_file(&path, content, &sent.blob)? || content == LocalContent::OwnResult {
                        continue;
                    }
                    "it has changed since"
                }
                None if self.has_directory(&path)
                    && (fs::remove_dir(&path).is_ok() || links.contains(&path) && fs::remove_file(&path).is_ok()) =>
                {
                    continue;
                }
                None => "the command has not seen all of it",
            };
            if path.exists() {
                self.tell(
                    NoticeKind::NotRemoved,
                    &format!("the command has removed or moved {}, which stays here: {why}", shown.display()),
                );
            }
        }
        Ok(())
    }

    /// Removes a file that went along as this blob. Returns `false` if it stays.
    fn remove_file(&mut self, path: &Path, content: LocalContent, blob: &str) -> Result<bool, CliError> {
        let shown = self.layout.shown(path);
        let unremoved = |error| CliError::file("remove", shown.display(), &error);
        // The command may have moved the file to a place of its device.
        let is_doubtful =
            self.may_use_unnamed_files() || (self.entry.wrote.is_empty() && !self.layout.misleading.is_empty());
        // The content of a link has another name.
        let is_link = path.symlink_metadata().is_ok_and(|about| about.is_symlink() || has_other_names(&about));

        let hash = ShortHash::of_blob(blob);
        if let Some(moved) = self.entry.wrote.iter().find(|file| file.content == hash && content == LocalContent::Sent)
        {
            // Another disk may have no such lists.
            drop(move_rights(path, &self.local(&moved.path)));
        }
        match self.verdict(FileChange::Removed, content, is_doubtful) {
            FileVerdict::Leave => return Ok(false),
            FileVerdict::BackUp if !is_link => {
                let kept = self.layout.shown(&move_to_backup(path, blob).map_err(unremoved)?);
                let why = "because the command may have acted otherwise here";
                self.tell(
                    NoticeKind::BackedUp,
                    &format!("removed {}, but kept it as {}, {why}", shown.display(), kept.display()),
                );
            }
            FileVerdict::BackUp | FileVerdict::Apply => fs::remove_file(path).map_err(unremoved)?,
        }

        self.note_removed(path);
        Ok(true)
    }

    pub(super) fn note_removed(&mut self, path: &Path) {
        if let Some(at) = self.layout.own_index(path) {
            (self.members[at].stamp, self.members[at].is_changed) = (None, true);
        }
        self.entry.removed.push(journal_path(&self.work.command.here, path));
    }
}
