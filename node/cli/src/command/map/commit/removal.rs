//! Removes here what the command has removed on its device.

use super::super::journal::journal_path;
use super::super::work::delete_setting;
use super::ResultCommit;
use crate::error::CliError;
use crate::files::{OutputFiles, device_path, move_to_backup};
use crate::notices::NoticeKind;
use std::fs;

impl ResultCommit<'_> {
    /// Removes what the command has removed, or says that it stays.
    pub(super) fn remove(&mut self, left: &OutputFiles) -> Result<(), CliError> {
        let deletes = self.work.command.deletes && self.has_succeeded && self.problem.is_none();
        let is_blind = self.unseen.is_some() || self.may_use_unnamed_files();
        let is_certain = !self.work.command.backs_up || (self.is_complete && !is_blind);
        for name in left.details.iter().flat_map(|details| &details.removed) {
            let Some(path) = self.layout.back(&device_path(name)?) else { continue };
            if self.inputs.hidden.contains(&path) {
                continue;
            }
            let shown = self.layout.shown(&path);
            let given = self.given_at(&path).filter(|given| given.is_in_place());
            let why = match given.and_then(|given| Some((given.before, given.sent.as_ref()?))) {
                _ if !self.work.command.deletes => {
                    self.entry.settings.extend([delete_setting(false)]);
                    "--delete removes it"
                }
                _ if !deletes => "the command has failed",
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
                None if self.has_directory(&path) && fs::remove_dir(&path).is_ok() => continue,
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
