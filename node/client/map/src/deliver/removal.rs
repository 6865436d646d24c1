//! Removes the local copies of the files that the command has removed on its device.

use super::ResultCommit;
use crate::error::CliError;
use crate::journal::journal_path;
use crate::notices::NoticeKind;
use crate::sync::not_synced;
use crate::work::delete_setting;
use rc_node_base::durable;
use rc_node_base::file_details::BytePath;
use rc_node_client::ClientPolicy;
use rc_node_client::ShortHash;
use rc_node_client::deliver::{FetchedFile, PathAliases, RemovalOutcome, RemovalRecord, RemovedPaths, removal_notice};
use rc_node_client::deliver::{LocalContent, OutputFiles, RemainingFiles, device_path, is_database_part, move_rights};
use rc_node_sandbox::has_writer;
use std::collections::HashSet;
use std::path::{Path, PathBuf};

/// The argument of [`RemovedPaths::paths`] for the paths that are removed after the results are written.
const NOT_IN_THE_WAY: bool = false;

/// The two passes in which paths are removed from the folder of `--here`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RemovalStage {
    /// Removes the paths that are in the way of results.
    BeforeResults,
    /// Removes the other paths.
    AfterResults,
}

impl ResultCommit<'_> {
    /// The paths that the command has removed. `None` without `--here`, and with `--to`, which leaves the folder alone.
    pub(super) fn removed_from_folder(
        &self,
        returned: &OutputFiles,
        files: &mut [FetchedFile],
    ) -> Option<RemovedPaths> {
        if !self.layout.has_folder() || self.work.command.mirror.is_some() {
            return None;
        }

        let details = returned.details.as_ref()?;
        let local = |name: &BytePath| self.layout.back(&device_path(name).ok()?);
        let removed = details.removed.iter().filter_map(local).filter(|path| {
            self.layout.is_wanted(path) && !self.is_in_repository(path) && !self.inputs.hidden.contains(path)
        });
        let made = details.directories.iter().filter_map(|dir| dir.path.as_ref());
        let made = made.chain(returned.links().iter().map(|link| &link.path)).filter_map(local);
        Some(RemovedPaths::new(&self.work.command.here, removed.collect(), files, made))
    }

    /// Has the writer remove the paths that belong to this stage.
    pub(super) fn remove_from_folder(&mut self, removed: &RemovedPaths, stage: RemovalStage) -> Result<(), CliError> {
        let are_in_the_way = stage == RemovalStage::BeforeResults;
        let is_complete = !are_in_the_way && self.has_succeeded && self.problem.is_none();
        // Without backups, the results have to be on the disk before the files that they were made from are removed.
        if !self.work.command.backs_up && removed.paths(NOT_IN_THE_WAY).next().is_some() {
            durable::sync_names(self.written()).map_err(|error| not_synced(&error))?;
        }
        if is_complete {
            self.announce_removal(&Vec::from_iter(removed.paths(NOT_IN_THE_WAY).cloned()))?;
        }

        for path in removed.paths(are_in_the_way) {
            let given = self.given_at(path).filter(|given| given.is_in_place());
            let record = RemovalRecord {
                sent: given.and_then(|given| Some(given.sent.as_ref()?.blob.as_str())),
                is_directory: self.has_directory(path),
                has_changed: given.is_some_and(|given| self.work.snapshot(path) != given.before),
            };

            let shown = self.layout.shown(path);
            let outcome = self.work.writer.remove(removed, path, record, is_complete);
            match outcome.map_err(|error| CliError::file("remove", shown.display(), &error))? {
                RemovalOutcome::NoFile => {}
                RemovalOutcome::Removed(kept) => {
                    if let Some(kept) = kept {
                        self.tell(NoticeKind::BackedUp, &removal_notice(&shown, &self.layout.shown(&kept)));
                    }
                    self.note_removed(path);
                }
                RemovalOutcome::Refused(why) if why.fails(ClientPolicy::MAP) => {
                    self.fail_as_incomplete(&why.notice(&shown))
                }
                RemovalOutcome::Refused(why) => self.tell(NoticeKind::NotRemoved, &why.notice(&shown)),
            }
        }
        Ok(())
    }

    /// Without `--here`: removes what the command has removed if `--delete` allows that, or says that it stays.
    pub(super) fn remove_without_folder(&mut self, returned: &OutputFiles) -> Result<(), CliError> {
        let may_delete = self.work.command.deletes && self.has_succeeded && self.problem.is_none();
        let mut removed = Vec::new();
        for name in returned.details.iter().flat_map(|details| &details.removed) {
            removed.extend(self.layout.back(&device_path(name)?));
        }
        if removed.is_empty() {
            return Ok(());
        }
        if may_delete {
            durable::sync_names(self.written()).map_err(|error| not_synced(&error))?;
            self.announce_removal(&removed)?;
        }

        // The command has seen a directory in place of a link. A local `rm -r` would have left the files behind it alone.
        let links: Vec<_> = removed.iter().filter(|path| path.is_symlink() && path.is_dir()).cloned().collect();
        let results = PathAliases::new(self.written());
        let remaining = self.remaining_files(&removed);
        for path in removed {
            let is_behind_link = links.iter().any(|link| path.starts_with(link) && path != *link);
            if self.inputs.hidden.contains(&path) || is_behind_link || is_database_part(&path) {
                continue;
            }

            let shown = self.layout.shown(&path);
            let given = self.given_at(&path).filter(|given| given.is_in_place());
            // The arms that `continue` need no notice. The others give the reason why the path stays.
            let why = match given.and_then(|given| Some((given, given.sent.as_ref()?))) {
                _ if !self.work.command.deletes => {
                    // With this setting in the entry, a resumed run with `--delete` does not count the file as done.
                    self.entry.settings.extend([delete_setting(false)]);
                    // The user of `--to` expects the files to stay.
                    if self.work.command.mirror.is_some() {
                        continue;
                    }
                    "--delete removes it"
                }
                _ if !may_delete => "the command has failed",
                _ if self.work.command.check_write(&path).is_err() => "the device's owner does not allow that",
                // The path is a result under another spelling: on a disk that ignores case, `a.JPG` is `a.jpg`.
                Some(_) if results.contains(&path) => continue,
                // The command has moved the file to another mount point of its own directory.
                Some(_) if remaining.has_second_path(&path) => continue,
                Some(_) if has_writer(&path) == Some(true) && !path.is_symlink() => "a program has it open for writing",
                Some((given, sent)) if self.content_of(given, &path) == LocalContent::Sent => {
                    self.remove_file(&path, &sent.blob)?;
                    continue;
                }
                Some(_) => "it has changed since",
                // This guard removes the directory, which succeeds only if it is empty.
                None if self.has_directory(&path)
                    && path.is_dir()
                    && self.work.writer.journal().remove(&path).is_ok() =>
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

    /// The results, and the named files that the command has not removed. `rsync --remove-source-files` writes no result
    /// if it finds the file at its destination.
    fn remaining_files(&self, removed: &[PathBuf]) -> RemainingFiles {
        let removed: HashSet<_> = removed.iter().collect();
        let sent = self.given.iter().filter(|given| given.is_in_place() && given.sent.is_some());
        let kept = sent.map(|given| &given.named.path).filter(|path| !removed.contains(path));
        RemainingFiles::new(self.written().chain(kept.cloned()))
    }

    /// Notes the command as done before its own files are removed, so that a later run does not fail on the missing
    /// files. If a file stays after all, its stamp does not match the entry.
    fn announce_removal(&self, removed: &[PathBuf]) -> Result<(), CliError> {
        let mut members = self.members.clone();
        for index in removed.iter().filter(|path| path.is_file()).filter_map(|path| self.layout.own_index(path)) {
            members[index].stamp = None;
            members[index].is_changed = true;
        }
        if members != self.members {
            self.work.journal.borrow_mut().add(self.final_entry().with_members(&members), self.number)?;
        }
        Ok(())
    }

    /// Removes a file that was sent as this blob. If the command has moved the file, the new file gets its access rights.
    fn remove_file(&mut self, path: &Path, blob: &str) -> Result<(), CliError> {
        if let Some(moved) = self.entry.wrote.iter().find(|file| file.content == ShortHash::of_blob(blob)) {
            // Another disk may not support access control lists.
            drop(move_rights(path, &self.local(&moved.path)));
        }

        let removed = self.work.writer.journal().remove(path);
        removed.map_err(|error| CliError::file("remove", self.layout.shown(path).display(), &error))?;
        self.note_removed(path);
        Ok(())
    }

    fn note_removed(&mut self, path: &Path) {
        if let Some(index) = self.layout.own_index(path) {
            self.members[index].stamp = None;
            self.members[index].is_changed = true;
        }
        self.entry.removed.push(journal_path(&self.work.command.here, path));
    }
}
