//! Removes here what the command has removed on its device.

use super::super::journal::journal_path;
use super::super::sync::not_synced;
use super::super::work::delete_setting;
use super::ResultCommit;
use crate::error::CliError;
use crate::files::{OutputFiles, device_path, move_to_backup};
use crate::notices::NoticeKind;
use rc_node_base::durable;
use std::fs;
use std::path::Path;

impl ResultCommit<'_> {
    /// Removes what the command has removed, or says that it stays.
    pub(super) fn remove(&mut self, left: &OutputFiles) -> Result<(), CliError> {
        let deletes = self.work.command.deletes && self.has_succeeded && self.problem.is_none();
        let is_blind = self.unseen.is_some() || self.may_use_unnamed_files();
        let is_certain = !self.work.command.backs_up || (self.is_complete && !is_blind);
        let mut removed = Vec::new();
        for name in left.details.iter().flat_map(|details| &details.removed) {
            removed.extend(self.layout.back(&device_path(name)?));
        }
        if deletes && !removed.is_empty() {
            durable::sync_names(self.written()).map_err(|error| not_synced(&error))?;
        }

        // The command has seen a directory in place of a link. Here `rm -r` would have left its files alone.
        let links: Vec<_> = removed.iter().filter(|path| path.is_symlink() && path.is_dir()).cloned().collect();
        for path in removed {
            let is_behind_link = links.iter().any(|link| path.starts_with(link) && path != *link);
            // SQLite removes the log of its copy, but the database here may not have those rows.
            let database =
                path.to_str().and_then(|path| path.strip_suffix("-wal").or_else(|| path.strip_suffix("-shm")));
            if self.inputs.hidden.contains(&path)
                || is_behind_link
                || database.is_some_and(|database| Path::new(database).is_file())
            {
                continue;
            }
            let shown = self.layout.shown(&path);
            let given = self.given_at(&path).filter(|given| given.is_in_place());
            let why = match given.and_then(|given| Some((given.before, given.sent.as_ref()?))) {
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
                Some((before, _)) if self.work.snapshot(&path) != before => "it has changed since",
                Some((_, sent)) => {
                    let unremoved = |error| CliError::file("remove", shown.display(), &error);
                    // The content of a link has another name.
                    if is_certain || sent.details.linked {
                        fs::remove_file(&path).map_err(unremoved)?;
                    } else {
                        let kept = self.layout.shown(&move_to_backup(&path, &sent.blob).map_err(unremoved)?);
                        let text = format!(
                            "removed {}, but kept it as {}, because the command may have acted otherwise here",
                            shown.display(),
                            kept.display()
                        );
                        self.tell(NoticeKind::BackedUp, &text);
                    }
                    if let Some(at) = self.layout.own_index(&path) {
                        (self.members[at].stamp, self.members[at].is_changed) = (None, true);
                    }
                    self.entry.removed.push(journal_path(&self.work.command.here, &path));
                    continue;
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
}
