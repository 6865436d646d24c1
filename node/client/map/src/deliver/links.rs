//! Makes the links among the results of a command.

use super::ResultCommit;
use crate::error::CliError;
use crate::journal::journal_path;
use crate::notices::NoticeKind;
use rc_node_client::deliver::{OutputFiles, OverwriteBasis, backup_notice, device_path, not_requested, write_link};
use std::collections::HashSet;
use std::path::Path;

/// Makes [`backup_notice`] leave out "which the command has not seen". Any basis but `Unseen` does that.
const PLAIN_WORDING: OverwriteBasis<'static> = OverwriteBasis::Truncated;

impl ResultCommit<'_> {
    /// Makes the links. Call it after the files are written. After a conflict it makes none, because the command has to run
    /// again, and must then find the local files as this run did.
    pub(super) fn write_links(&mut self, returned: &OutputFiles, has_conflict: bool) -> Result<(), CliError> {
        if has_conflict || returned.links().is_empty() {
            return Ok(());
        }

        let layout = self.layout;
        let files: HashSet<_> = self.written().collect();
        let command = &self.work.command;
        let top = command.mirror.as_ref().map_or(layout.base(), |mirror| &mirror.to);
        // The local path of a name on the device, if a result was written there. This is only a lookup, so it needs none of
        // the checks that `self.target` adds for a path that is to be written.
        let written_path = |name: &Path| {
            let path = command.target(layout, &layout.back(name)?);
            files.contains(&path).then_some(path)
        };

        for link in returned.links() {
            let name = device_path(&link.path)?;
            let path = layout.back(&name).ok_or_else(|| not_requested(&name))?;
            // A hard link only joins files that were written as results, so `wants` has judged them already.
            if !link.hard && !self.wants(&path) {
                continue;
            }

            let path = self.target(&path)?;
            match write_link(&self.work.writer, link, &path, top, written_path) {
                Err(error) => self.fail_as_incomplete(&error.to_string()),
                Ok(Some(backup)) => {
                    let text = backup_notice(&layout.shown(&path), &layout.shown(&backup), PLAIN_WORDING);
                    self.tell(NoticeKind::BackedUp, &text);
                }
                Ok(None) => {}
            }

            if !link.hard {
                self.entry.made.push(journal_path(&self.work.command.here, &path));
            }
        }
        Ok(())
    }
}
