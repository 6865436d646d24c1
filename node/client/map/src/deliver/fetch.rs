//! Fetches the results of a command that are wanted, and names those that are missing.

use super::{GivenFile, ResultCommit};
use crate::error::CliError;
use crate::notices::NoticeKind;
use crate::system::path_bytes;
use rc_node_base::file_details::{BytePath, is_optional_out};
use rc_node_client::deliver::{FetchedFile, FileDestination, OutputFiles, device_path, not_requested};
use rc_node_client::describe::template::FileAccess;
use std::path::Path;

fn is_below_any(path: &Path, dirs: &[&Path]) -> bool {
    dirs.iter().any(|dir| path.starts_with(dir))
}

impl ResultCommit<'_> {
    /// Fetches the results that are wanted and differ from what was sent. Fails if one is for a directory that is `away`.
    pub(crate) async fn fetch(&mut self, left: &OutputFiles, away: &[&Path]) -> Result<Vec<FetchedFile>, CliError> {
        let work = self.work;
        for name in
            left.details.iter().flat_map(|details| &details.unchanged).chain(left.links().iter().map(|link| &link.path))
        {
            // The device may leave it out of the results.
            self.layout.back(&device_path(name)?).inspect(|path| self.note_matches(path));
        }

        let mut router = |name: &Path, blob: Option<&str>| {
            let path = self.layout.back(name).ok_or_else(|| not_requested(name))?;
            self.note_matches(&path);
            let given = self.given_at(&path);
            let is_same = given.and_then(|given| given.sent.as_ref()).is_some_and(|sent| blob == Some(&sent.blob));
            let is_in = |list: &[BytePath]| list.iter().any(|listed| listed.0 == path_bytes(name));
            let (is_unchanged, is_replaced) = match &left.details {
                Some(details) => (is_in(&details.unchanged), is_in(&details.replaced)),
                None => (is_same && !(self.has_succeeded && self.layout.is_wanted(&path)), false),
            };

            Ok(match is_same && !is_replaced && given.is_some_and(GivenFile::is_in_place) {
                _ if is_unchanged || !self.wants(&path) => FileDestination::Nowhere,
                _ if is_below_any(&path, away) => {
                    return Err(rc_node_client::FilesError::file(
                        "write",
                        path.display(),
                        &std::io::ErrorKind::NotFound.into(),
                    ));
                }
                is_here => match self.target(&path)? {
                    target if is_here && target == path => FileDestination::Known(target),
                    target => FileDestination::At(target),
                },
            })
        };

        let mut arrivals = left.fetch(&work.place, &mut router).await?;
        let sent = |path: &Path| self.given_at(path).and_then(|given| given.sent.as_ref());
        arrivals.retain(|arrival| !sent(&arrival.path).is_some_and(|sent| arrival.is_as_sent(sent)));
        arrivals.retain(|arrival| self.given_at(&arrival.path).is_some() || !self.inputs.is_as_sent(arrival));

        // If a write fails, the command runs again. So appending comes late, and changing the file itself last.
        let appends = |arrival: &FetchedFile| self.access_to(arrival) == Some(FileAccess::Appends);
        arrivals.sort_by_key(|arrival| (self.layout.own_index(&arrival.path).is_some(), appends(arrival)));
        Ok(arrivals)
    }

    /// Whether writing the results would change something in one of these directories.
    pub(crate) fn touches(&self, dirs: &[&Path], arrivals: &[FetchedFile], left: &OutputFiles) -> bool {
        let removed =
            left.details.iter().flat_map(|details| &details.removed).filter_map(|name| device_path(name).ok());
        let made = left.directories().into_iter().flatten().map(|(name, _)| name);
        let others = removed.chain(made).filter_map(|name| self.layout.back(&name));
        others.chain(arrivals.iter().map(|arrival| arrival.path.clone())).any(|path| is_below_any(&path, dirs))
    }

    /// Makes the file count as failed, because a result is missing.
    pub(super) fn lacks(&mut self, why: &str) {
        self.problem.get_or_insert_with(|| format!("not all results were fetched: {why}"));
    }

    /// Whether an entry in the home or temporary directory of a command without other results is its result.
    fn is_lost_result(&self, place: &str, left: &OutputFiles) -> bool {
        let stem = |path: &'_ Path| path.file_prefix().map(ToOwned::to_owned);
        let is_own = self.layout.files().any(|file| stem(file) == stem(place.as_ref()));
        let has_removed = left.details.as_ref().is_some_and(|details| !details.removed.is_empty());
        let is_silent_at_home = !self.has_stdout && place.starts_with('~');
        let is_meant = self.work.command.template.means_local(place, is_own);
        is_silent_at_home || is_meant.unwrap_or(has_removed)
    }

    /// Notes the results that the device has not returned.
    pub(super) fn note_missing(&mut self, left: &OutputFiles, has_results: bool) {
        let here = String::from_utf8_lossy(&self.layout.there(&self.work.command.here)).into_owned();
        let root = format!("{}/", here.trim_end_matches('/'));
        left.gaps().for_each(|why| self.lacks(why.strip_prefix(&root).unwrap_or(&why)));
        for why in left.stayed() {
            self.tell(NoticeKind::NotFetched, &format!("not fetched: {}", why.strip_prefix(&root).unwrap_or(why)));
        }

        let outside = left.details.as_ref().and_then(|details| details.left_outside.as_ref());
        for name in left.details.iter().flat_map(|details| details.visible_outside()) {
            // Beside other results, it is more likely a scratch file.
            if !has_results && self.is_lost_result(&name.to_string(), left) {
                self.lacks(&format!("{name} was written on the device; name it by a relative path"));
            }
            self.tell(NoticeKind::NotFetched, &format!("not fetched: {name} (it was written to ~ or /tmp)"));
        }
        for name in left.details.iter().flat_map(|details| &details.left) {
            let text = match device_path(name).ok().and_then(|name| self.layout.back(&name)) {
                Some(path) => format!("not fetched: {} (no --out matches it)", self.layout.shown(&path).display()),
                None if outside.is_some() => {
                    let path = self.layout.shown(self.layout.base()).join("..").join(name.to_string());
                    let path = path.strip_prefix(".").unwrap_or(&path).display();
                    self.lacks(&format!("{path} lies outside of the directories that the command line names"));
                    continue;
                }
                None => format!("not fetched: {name} (it was written to ~, /tmp or above the current directory)"),
            };
            self.tell(NoticeKind::NotFetched, &text);
        }

        let work = self.work;
        for (flag, out) in work.command.file_flags.outs.iter().enumerate().filter(|_| left.are_listed()) {
            let own = self.layout.outs.iter().zip(&self.matched).filter(|((of, _), _)| *of == flag);
            let some = match (own.clone().filter(|(_, matched)| !**matched).count(), own.count()) {
                (0, _) => continue,
                (unmatched, all) if unmatched < all => format!(" for {unmatched} of the files"),
                _ => String::new(),
            };
            self.tell(NoticeKind::Unmatched, &format!("no result matches --out '{out}'{some}"));
        }
        let has_others = left.details.as_ref().is_some_and(|details| !details.left.is_empty());
        let names_file = self.layout.outs.iter().any(|(_, out)| !is_optional_out(out));
        if has_others && names_file && !self.matched.contains(&true) {
            self.lacks("no --out matches any of them (for an optional result, end its --out with *)");
        }
    }
}
