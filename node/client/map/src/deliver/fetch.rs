//! Fetches the results of a command that are wanted, and reports the missing results.

use super::{GivenFile, ResultCommit};
use crate::error::CliError;
use crate::notices::NoticeKind;
use crate::system::path_bytes;
use rc_node_base::file_details::{BytePath, is_optional_out};
use rc_node_client::FilesError;
use rc_node_client::deliver::{
    FetchedFile, FileDestination, OutputFiles, device_path, drop_repeated_results, not_requested,
};
use rc_node_client::describe::template::FileAccess;
use std::path::Path;

fn is_below_any(path: &Path, dirs: &[&Path]) -> bool {
    dirs.iter().any(|dir| path.starts_with(dir))
}

impl ResultCommit<'_> {
    /// Fetches the results that are wanted and differ from what was sent. Fails if a result belongs into one of the
    /// directories that are `away`, which have disappeared since the command started.
    pub(crate) async fn fetch(&mut self, returned: &OutputFiles, away: &[&Path]) -> Result<Vec<FetchedFile>, CliError> {
        let work = self.work;

        // The device may leave unchanged files and links out of the results, but they still match `--out`.
        let unchanged = returned.details.iter().flat_map(|details| &details.unchanged);
        for name in unchanged.chain(returned.links().iter().map(|link| &link.path)) {
            if let Some(path) = self.layout.back(&device_path(name)?) {
                self.note_matches(&path);
            }
        }

        let mut router = |name: &Path, blob: Option<&str>| self.destination(name, blob, returned, away);
        let mut arrivals = returned.fetch(&work.place, &mut router).await?;

        let sent = |path: &Path| self.given_at(path).and_then(|given| given.sent.as_ref());
        arrivals.retain(|arrival| !sent(&arrival.path).is_some_and(|sent| arrival.is_as_sent(sent)));
        arrivals.retain(|arrival| self.given_at(&arrival.path).is_some() || !self.inputs.is_as_sent(arrival));

        let is_own = |arrival: &FetchedFile| self.layout.own_index(&arrival.path).is_some();
        drop_repeated_results(&mut arrivals, returned, |arrival| {
            (is_own(arrival), self.named_at(&arrival.path).is_some())
        });

        // If a write fails, the command has to run again. So the writes that cannot be repeated come last: first the
        // additions of `>>`, and then the changes to the command's own files.
        let appends = |arrival: &FetchedFile| self.access_to(arrival) == Some(FileAccess::Appends);
        arrivals.sort_by_key(|arrival| (is_own(arrival), appends(arrival)));
        Ok(arrivals)
    }

    /// Decides where the result with this name on the device is fetched to.
    fn destination(
        &mut self,
        name: &Path,
        blob: Option<&str>,
        returned: &OutputFiles,
        away: &[&Path],
    ) -> Result<FileDestination, FilesError> {
        let path = self.layout.back(name).ok_or_else(|| not_requested(name))?;
        self.note_matches(&path);

        let given = self.given_at(&path);
        let is_same = given.and_then(|given| given.sent.as_ref()).is_some_and(|sent| blob == Some(&sent.blob));
        let is_listed_in = |list: &[BytePath]| list.iter().any(|listed| listed.0 == path_bytes(name));
        let is_unchanged = returned.details.as_ref().is_some_and(|details| is_listed_in(&details.unchanged));
        if is_unchanged || !self.wants(&path) {
            return Ok(FileDestination::Nowhere);
        }
        if is_below_any(&path, away) {
            return Err(FilesError::file("write", path.display(), &std::io::ErrorKind::NotFound.into()));
        }

        let is_replaced = returned.details.as_ref().is_some_and(|details| is_listed_in(&details.replaced));
        let has_local_copy = is_same && !is_replaced && given.is_some_and(GivenFile::is_in_place);
        let target = self.target(&path)?;
        Ok(if has_local_copy && target == path { FileDestination::Known(target) } else { FileDestination::At(target) })
    }

    /// Whether writing the results would change something in one of these directories.
    pub(crate) fn touches(&self, dirs: &[&Path], arrivals: &[FetchedFile], returned: &OutputFiles) -> bool {
        let removed =
            returned.details.iter().flat_map(|details| &details.removed).filter_map(|name| device_path(name).ok());
        let made = returned.directories().into_iter().flatten().map(|(name, _)| name);
        let others = removed.chain(made).filter_map(|name| self.layout.back(&name));
        others.chain(arrivals.iter().map(|arrival| arrival.path.clone())).any(|path| is_below_any(&path, dirs))
    }

    /// Makes the file count as failed, because a result is missing.
    pub(super) fn fail_as_incomplete(&mut self, why: &str) {
        self.problem.get_or_insert_with(|| format!("not all results were fetched: {why}"));
    }

    /// Guesses whether `name`, which the command has left in `~` or `/tmp` on the device, was meant as its result. Call it
    /// only for a command without other results.
    fn is_lost_result(&self, name: &str, returned: &OutputFiles) -> bool {
        let is_own = self.layout.files().any(|file| file.file_prefix() == Path::new(name).file_prefix());
        let has_removed = returned.details.as_ref().is_some_and(|details| !details.removed.is_empty());
        let is_silent_at_home = !self.has_produced_anything && name.starts_with('~');
        let is_meant = self.work.command.template.means_local(name, is_own);
        // If the command line does not name the place, a removed input suggests that the command has moved it there.
        is_silent_at_home || is_meant.unwrap_or(has_removed)
    }

    /// Notes the results that the device has not returned.
    pub(super) fn note_missing(&mut self, returned: &OutputFiles, has_results: bool) {
        // The device's messages begin with a path in its work directory. `root` is stripped to make that a local path.
        let here = String::from_utf8_lossy(&self.layout.there(&self.work.command.here)).into_owned();
        let root = format!("{}/", here.trim_end_matches('/'));
        for why in returned.gaps() {
            self.fail_as_incomplete(why.strip_prefix(&root).unwrap_or(&why));
        }
        for why in returned.stayed() {
            self.tell(NoticeKind::NotFetched, &format!("not fetched: {}", why.strip_prefix(&root).unwrap_or(why)));
        }

        // If `~` and `/tmp` are not the work directory, the device lists their entries separately, in `left_outside`.
        let has_separate_home = returned.details.as_ref().is_some_and(|details| details.left_outside.is_some());
        for name in returned.details.iter().flat_map(|details| details.visible_outside()) {
            // If the command has other results, this is more likely a scratch file.
            if !has_results && self.is_lost_result(&name.to_string(), returned) {
                self.fail_as_incomplete(&format!("{name} was written on the device; name it by a relative path"));
            }
            self.tell(NoticeKind::NotFetched, &format!("not fetched: {name} (it was written to ~ or /tmp)"));
        }

        // `details.left` has the new and changed files that have stayed on the device, because no pattern matches them.
        for name in returned.details.iter().flat_map(|details| &details.left) {
            let text = match device_path(name).ok().and_then(|name| self.layout.back(&name)) {
                Some(path) => format!("not fetched: {} (no --out matches it)", self.layout.shown(&path).display()),
                None if has_separate_home => {
                    let path = self.layout.shown(self.layout.base()).join("..").join(name.to_string());
                    let path = path.strip_prefix(".").unwrap_or(&path).display();
                    self.fail_as_incomplete(&format!(
                        "{path} lies outside of the directories that the command line names"
                    ));
                    continue;
                }
                None => format!("not fetched: {name} (it was written to ~, /tmp or above the current directory)"),
            };
            self.tell(NoticeKind::NotFetched, &text);
        }

        if returned.are_listed() {
            self.note_unmatched_outs();
        }

        let has_others = returned.details.as_ref().is_some_and(|details| !details.left.is_empty());
        let has_required_out = self.layout.outs.iter().any(|(_, out)| !is_optional_out(out));
        if has_others && has_required_out && !self.matched.contains(&true) {
            self.fail_as_incomplete("no --out matches any of them (for an optional result, end its --out with *)");
        }
    }

    /// Adds a notice for each `--out` that has matched no result, for some or all files of the command.
    fn note_unmatched_outs(&mut self) {
        let work = self.work;
        for (flag, out) in work.command.file_flags.outs.iter().enumerate() {
            let patterns = self.layout.outs.iter().zip(&self.matched).filter(|((of_flag, _), _)| *of_flag == flag);
            let unmatched = patterns.clone().filter(|(_, matched)| !**matched).count();
            if unmatched == 0 {
                continue;
            }

            let some =
                if unmatched < patterns.count() { format!(" for {unmatched} of the files") } else { String::new() };
            self.tell(NoticeKind::Unmatched, &format!("no result matches --out '{out}'{some}"));
        }
    }
}
