//! Saves the files of tasks in a directory, for `exec`, `result` and `batch`.

use super::arrival::{FetchedFile, OverwriteBasis};
use super::fetch::{ArrivedDirectory, FileDestination, OutputFiles, not_requested};
use super::hash_of;
use super::{SentFile, input_name, sent_files, sent_in_trees};
use crate::client::ApiClient;
use crate::error::{CliError, ExitKind};
use crate::notices::{NoticeKind, NoticeLog};
use crate::progress::ProgressReporter;
use crate::session::NodePaths;
use crate::stored::SendOptions;
use crate::system::{self, path_bytes};
use rc_node_base::file_details::{BytePath, from_nanoseconds, out_matches};
use rc_node_base::timestamp::parse_rfc3339;
use rc_node_model::api::ResultView;
use rc_node_model::removal::files_removed;
use rc_node_model::routes::{NOT_LIVE, RELEASE_BLOB, TASK};
use rc_node_tree::{EntryKind, LocalTree};
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Most files that an error names.
const NAMED_MAX: usize = 5;

/// Saves the files of one or more tasks.
pub(crate) struct FileSaver<'a> {
    place: &'a NodePaths,
    backup: bool,
    /// If this process has submitted the tasks: their patterns, and the time before it read their files.
    own: Option<(&'a [String], SystemTime)>,
    /// The date of files that the commands have merely written; `None` for now.
    date: Option<SystemTime>,
    state: RefCell<SaveReport>,
}

#[derive(Default)]
struct SaveReport {
    /// The paths here, with the hashes of their contents.
    files: HashMap<PathBuf, String>,
    /// Results that have not taken their place, and the reasons.
    missing: Vec<String>,
    notices: NoticeLog,
}

impl<'a> FileSaver<'a> {
    /// With `backup`, no content is lost that a command has not seen.
    pub(crate) fn new(place: &'a NodePaths, backup: bool) -> Self {
        Self { place, backup, own: None, date: None, state: RefCell::default() }
    }

    /// For tasks with the patterns `outs`, whose files this process has read after `began`.
    pub(crate) const fn of_own(mut self, outs: &'a [String], began: SystemTime) -> Self {
        self.own = Some((outs, began));
        self
    }

    /// Dates the results back to the beginning if a file of `--in` was edited since then. Otherwise `make` would take
    /// them for newer than the edit.
    pub(crate) fn made_from(mut self, ins: &[OsString]) -> Self {
        let began = self.own.filter(|(outs, _)| !outs.is_empty()).map(|(_, began)| began);
        let paths = || ins.iter().filter_map(|text| input_name(text, "--in").ok());
        self.date = began.filter(|began| paths().any(|(path, _)| is_edited_since(self.place, &path, *began)));
        self
    }

    fn tell(&self, kind: NoticeKind, text: String) {
        self.state.borrow_mut().notices.tell(&mut ProgressReporter::stderr(), (kind, text));
    }

    /// Writes the files of a task below `dir`.
    pub(crate) async fn save(&self, mut client: ApiClient, view: &ResultView, dir: &Path) -> Result<(), CliError> {
        let left = OutputFiles::of(view.result.as_deref());
        if view.are_files_removed() && left.blobs().next().is_some() {
            return Err(files_removed(&view.task_id).into());
        }
        let here = |name: &Path| if dir == Path::new(".") { name.to_owned() } else { dir.join(name) };
        let mut router = |name: &Path, _: Option<&str>| {
            let is_asked = |outs: &[String]| outs.iter().any(|out| out_matches(out.as_bytes(), &path_bytes(name)));
            let is_asked = self.own.is_none_or(|(outs, _)| is_asked(outs));
            if is_asked { Ok(FileDestination::At(here(name))) } else { Err(not_requested(name)) }
        };
        // A task that keeps its files names them.
        let is_awaited = view.blobs.is_empty();
        let arrivals = left.fetch(self.place, &mut router).await.map_err(|mut error| {
            if is_awaited && error.exit == ExitKind::NotFound {
                "exec and map keep files only until they are written; run the command again, or wait for its device if \
                 that is offline"
                    .clone_into(&mut error.hint);
            }
            error
        })?;
        let (mut sent, mut began) = (Vec::new(), SystemTime::UNIX_EPOCH);
        let directories = left.directories()?;
        let mut existing: BTreeSet<_> =
            arrivals.iter().filter(|arrival| arrival.path.exists()).map(|arrival| arrival.name.clone()).collect();
        let names = directories.iter().map(|(name, _)| name);
        existing.extend(names.filter(|name| here(name).is_dir()).map(|name| BytePath(path_bytes(name))));
        if !existing.is_empty() {
            let task = client.call(TASK.of(&view.task_id).query(&NOT_LIVE)).await?;
            sent = task.payload.map(|payload| sent_files(&payload)).unwrap_or_default();
            began += Duration::from_millis(task.submitted_at.as_deref().and_then(parse_rfc3339).unwrap_or(0));
        }
        existing.retain(|name| sent.iter().all(|file| file.name != *name || file.tree_bytes.is_some()));
        let mut seen = sent_in_trees(self.place, &sent, &existing, dir).await;
        seen.extend(sent.into_iter().map(|file| (file.name.clone(), file)));
        let arrived = |(name, with): (PathBuf, _)| {
            ArrivedDirectory::new(here(&name), with, seen.contains_key(&BytePath(path_bytes(&name))))
        };
        let directories: Vec<_> = directories.into_iter().map(arrived).collect();
        let sent = |arrival: &FetchedFile| seen.get(&arrival.name);
        // Here the command might have stopped at an existing result, and left its other files alone.
        let has_unseen = arrivals.iter().any(|arrival| sent(arrival).is_none() && arrival.path.is_file());
        let missing_before = self.state.borrow().missing.len();
        for mut arrival in arrivals {
            arrival.attributes.modified = arrival.attributes.modified.or(self.date);
            let sent = sent(&arrival);
            // The other files are written nevertheless.
            if let Err(why) = self.write(arrival, sent, self.own.map_or(began, |(_, began)| began), has_unseen) {
                self.state.borrow_mut().missing.push(why);
            }
        }
        directories.iter().try_for_each(ArrivedDirectory::make)?;
        let is_written = self.state.borrow().missing.len() == missing_before;
        self.tell_differences(&left, view);
        for blob in left.stored_blobs().filter(|_| is_awaited && is_written).collect::<BTreeSet<_>>() {
            // If this fails, the blob stays as long as its task.
            let call = RELEASE_BLOB.of(blob);
            drop(client.request(call.method, &call.uri, None).await);
        }
        Ok(())
    }

    /// Writes a file, unless a better one is there. `sent` went with the command under the same name, after `began`.
    fn write(
        &self,
        arrival: FetchedFile,
        sent: Option<&SentFile>,
        began: SystemTime,
        has_unseen: bool,
    ) -> Result<(), String> {
        let (path, blob) = (arrival.path.clone(), arrival.content.blob.clone());
        let set_aside = |arrival: FetchedFile, why: &str| {
            let kept = arrival.set_aside().map_err(|error| error.in_one_line())?.unwrap_or_default();
            Err(format!("{} {why}, so the result is in {}", path.display(), kept.display()))
        };
        match self.state.borrow().files.get(&path) {
            Some(first) if *first == blob => return Ok(()),
            Some(_) => return set_aside(arrival, "is already the result of another task"),
            None => {}
        }
        let mut basis = OverwriteBasis::Unseen;
        if let Some(sent) = sent
            && let Some(about) = fs::metadata(&path).ok().filter(fs::Metadata::is_file)
            && let Ok(here) = hash_of(&path)
        {
            if here == sent.blob {
                basis = OverwriteBasis::Seen(sent);
            } else if blob == sent.blob {
                let text = format!(
                    "{} stays: it differs from what was sent, which the command has not changed",
                    path.display()
                );
                self.tell(NoticeKind::NotFetched, text);
                return Ok(());
            } else if here != blob && system::changed_at(&about) > began {
                return set_aside(arrival, "was changed here after it was sent");
            }
        }
        let backs_up = self.backup && (has_unseen || matches!(basis, OverwriteBasis::Unseen));
        if let Some(backup) = arrival.write(basis, backs_up).map_err(|error| error.in_one_line())? {
            self.tell(NoticeKind::BackedUp, backup_notice(&path, &backup, basis));
        }
        self.state.borrow_mut().files.insert(path, blob);
        Ok(())
    }

    fn tell_differences(&self, left: &OutputFiles, view: &ResultView) {
        for skipped in &left.skipped {
            self.tell(NoticeKind::NotFetched, format!("not fetched: {skipped}"));
        }
        if let Some((kind, text)) = left.older_device(view.device.as_deref()) {
            self.tell(kind, text);
        }
        self.state.borrow_mut().missing.extend(left.limit().map(str::to_owned));
        let outs = self.own.map_or(&[][..], |(outs, _)| outs);
        let Some(details) = &left.details else {
            if !outs.is_empty() && left.blobs().next().is_none() {
                self.tell(NoticeKind::Unmatched, format!("{}: {}", outs.join(", "), why_none(left)));
            }
            return;
        };
        for out in &details.unmatched {
            self.tell(NoticeKind::Unmatched, format!("no file of the command matches --out '{out}'"));
        }
        for name in &details.removed {
            self.tell(NoticeKind::NotRemoved, format!("the command has removed its copy of {name}; yours stays"));
        }
        if !details.left.is_empty() {
            let names: Vec<_> = details.left.iter().map(ToString::to_string).collect();
            let more = details.left_count.saturating_sub(names.len());
            let more = if more > 0 { format!(" and {more} more") } else { String::new() };
            self.tell(
                NoticeKind::NotFetched,
                format!("not fetched, because no --out matches: {}{more}", names.join(", ")),
            );
        }
    }

    /// Returns the number of files, unless some are missing.
    pub(crate) fn end(self) -> Result<usize, CliError> {
        let SaveReport { files, mut missing, mut notices } = self.state.into_inner();
        notices.end(&mut ProgressReporter::stderr());
        if missing.len() > NAMED_MAX {
            let more = missing.split_off(NAMED_MAX).len();
            missing.push(format!("and {more} more"));
        }
        let what = format!("some files were not written ({} were)", files.len());
        if missing.is_empty() {
            Ok(files.len())
        } else {
            Err(CliError::new(ExitKind::Failed, what, missing.join("\n"), ""))
        }
    }
}

/// Whether a file, or one that goes along with a directory, has a date between `began` and now.
fn is_edited_since(place: &NodePaths, path: &Path, began: SystemTime) -> bool {
    let is_new = |date: SystemTime| (began..=SystemTime::now()).contains(&date);
    if !path.is_dir() {
        return path.metadata().and_then(|about| about.modified()).is_ok_and(is_new);
    }
    let options = SendOptions { is_confirmed: true, is_keyed: false }.walk(&place.data_dir);
    LocalTree::walk(path, &options).is_ok_and(|tree| {
        let files = tree.entries().iter().filter(|entry| entry.kind != EntryKind::Directory);
        files.filter_map(|entry| entry.modified_ns).map(from_nanoseconds).any(is_new)
    })
}

/// The notice for a backup.
pub(crate) fn backup_notice(path: &Path, backup: &Path, basis: OverwriteBasis<'_>) -> String {
    let why = if matches!(basis, OverwriteBasis::Unseen) { ", which the command has not seen" } else { "" };
    format!("replaced {}{why}; the old one is {}", path.display(), backup.display())
}

/// Explains why a command has left no files.
pub(crate) const fn why_none(left: &OutputFiles) -> &'static str {
    if left.are_listed() {
        "no file of the command matches --out"
    } else {
        "no files came back: they do so only if --out named them and the command ended by itself"
    }
}
