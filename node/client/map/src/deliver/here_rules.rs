//! The rules of `--here`: each command has seen the folder as it was at the start, so none runs again. Added lines are
//! merged, and removed files are kept aside.

use super::ResultCommit;
use super::facts::ResultPlace;
use crate::error::CliError;
use crate::notices::NoticeKind;
use crate::sync::not_synced;
use rc_node_base::durable;
use rc_node_base::file_details::BytePath;
use rc_node_client::deliver::{
    FetchedFile, LocalContent, OutputFiles, OverwriteBasis, RemovedPaths, device_path, is_database_part,
};
use rc_node_client::system::hash_of;
use rc_node_model::task_types::folder::repository_of;
use std::path::{Path, PathBuf};

/// Reconciles a result with another command's change of the same file. Returns `false` if it brings nothing new. `repeated`
/// gets the path if both have made the same change, as two that count up do.
pub(super) fn merge(place: &mut ResultPlace<'_>, arrival: &mut FetchedFile, repeated: &mut Vec<PathBuf>) -> bool {
    let (LocalContent::Stale, OverwriteBasis::Seen(sent)) = (place.content, place.basis) else { return true };
    if arrival.keep_added_lines(sent) {
        *place = ResultPlace { content: LocalContent::Unsent, basis: OverwriteBasis::Appended };
        return true;
    }

    let is_changed = arrival.content.blob != sent.blob;
    let is_repeated = is_changed && hash_of(&arrival.path).is_ok_and(|here| here == arrival.content.blob);
    repeated.extend(is_repeated.then(|| arrival.path.clone()));
    is_changed && !is_repeated
}

impl ResultCommit<'_> {
    pub(super) fn is_in_repository(&self, path: &Path) -> bool {
        self.layout.has_folder() && repository_of(&self.layout.shown(path)).is_some()
    }

    /// The hash and the length of the lines that a command adds to a file of the folder, before any other command has.
    pub(super) fn first_added_lines(&self, basis: OverwriteBasis<'_>, arrival: &FetchedFile) -> Option<(String, u64)> {
        let OverwriteBasis::Seen(sent) = basis else { return None };
        if !self.layout.has_folder() || self.layout.own_index(&arrival.path).is_some() {
            return None;
        }
        arrival.describe_added_lines(sent)
    }

    pub(super) fn tell_repeated(&mut self, paths: &[PathBuf]) {
        for path in paths {
            let shown = self.layout.shown(path).display().to_string();
            let text = format!(
                "several commands have made the same change to {shown}, because each has seen it as it was at the start"
            );
            self.tell(NoticeKind::Differs, &text);
        }
    }

    /// The paths that the command has removed. `None` without `--here`, and with `--to`, which leaves the folder alone.
    pub(super) fn removed_from_folder(&self, left: &OutputFiles, files: &mut [FetchedFile]) -> Option<RemovedPaths> {
        let details =
            left.details.as_ref().filter(|_| self.layout.has_folder() && self.work.command.mirror.is_none())?;
        let local = |name: &BytePath| self.layout.back(&device_path(name).ok()?);
        let counts = |path: &PathBuf| {
            self.layout.is_wanted(path)
                && !self.is_in_repository(path)
                && !self.inputs.hidden.contains(path)
                && !is_database_part(path)
        };

        let made = details.directories.iter().filter_map(|dir| dir.path.as_ref());
        let made = made.chain(left.links().iter().map(|link| &link.path)).filter_map(local);
        Some(RemovedPaths::new(
            &self.work.command.here,
            details.removed.iter().filter_map(local).filter(counts).collect(),
            files,
            made,
        ))
    }

    /// Removes the paths that are in the way of results, or else the others.
    pub(super) fn keep_aside(&mut self, removed: &RemovedPaths, are_in_the_way: bool) -> Result<(), CliError> {
        let is_complete = !are_in_the_way && self.has_succeeded && self.problem.is_none();
        let writer = &self.work.writer;
        if !self.work.command.backs_up && removed.paths(false).next().is_some() {
            durable::sync_names(self.written()).map_err(|error| not_synced(&error))?;
        }
        if is_complete {
            self.announce_removal(&Vec::from_iter(removed.paths(false).cloned()))?;
        }

        for path in removed.paths(are_in_the_way).filter(|path| path.symlink_metadata().is_ok()) {
            let shown = self.layout.shown(path).display().to_string();
            let unremoved = |error| CliError::file("remove", &shown, &error);
            let stays = |why| format!("the command has removed {shown}, which stays here: {why}");
            let given = self.given_at(path).filter(|given| given.is_in_place());
            let is_seen = |given| self.content_of(given, path) == LocalContent::Sent;

            match given.and_then(|given| given.sent.as_ref()) {
                None if self.has_directory(path) && removed.remove_directory(&mut writer.journal(), path).is_ok() => {}
                None => self.tell(NoticeKind::NotRemoved, &stays("it has not seen all of it")),
                // The state of a link is that of its target, which may be gone by now.
                Some(_) if !path.is_symlink() && !given.is_some_and(is_seen) => {
                    self.tell(NoticeKind::NotRemoved, &stays("it has changed since"))
                }
                Some(sent) => {
                    if let Some(kept) = writer.remove(removed, path, &sent.blob, is_complete).map_err(unremoved)? {
                        let kept = self.layout.shown(&kept);
                        self.tell(NoticeKind::BackedUp, &format!("removed {shown}, and kept it as {}", kept.display()));
                    }
                    self.note_removed(path);
                }
            }
        }
        Ok(())
    }
}
