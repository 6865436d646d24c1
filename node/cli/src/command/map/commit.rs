//! Carries over what the command has done to the files of one job, and notes it in the journal. A result is written only
//! if the file that it replaces is still the one that the command got.

mod removal;

use super::journal::{FileState, FileVersion, JournalEntry, ShortHash, journal_path};
use super::layout::{JobLayout, NamedFile};
use super::template::FileAccess;
use super::trees::JobInputs;
use super::uploads::FileSnapshot;
use super::work::MapContext;
use crate::error::CliError;
use crate::files::{
    ArrivedDirectory, FetchedFile, FileDestination, OutputFiles, OverwriteBasis, SentFile, backup_notice, device_path,
    not_requested,
};
use crate::notices::{NoticeKind, PendingNotice};
use crate::system::path_bytes;
use rc_node_base::file_details::BytePath;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// A file that the command names, as it was when the command started.
#[derive(Debug)]
pub(super) struct GivenFile {
    pub(super) named: NamedFile,
    pub(super) before: FileSnapshot,
    pub(super) sent: Option<SentFile>,
}

impl GivenFile {
    /// Whether the command got the file that is here at this path, and not another one under its name.
    fn is_in_place(&self) -> bool {
        self.named.source.as_ref().is_none_or(|source| *source == self.named.path)
    }
}

/// The end of a commit.
pub(super) enum CommitOutcome {
    /// Nothing is written: the command for another file has changed this one meanwhile.
    Stale(PathBuf),
    /// `problem` makes the file count as failed.
    Ended { notices: Vec<PendingNotice>, problem: Option<String> },
}

/// The decision about one result.
#[derive(Clone, Copy)]
enum ResultDecision<'a> {
    Write(OverwriteBasis<'a>),
    /// Another file of `map` has a different result with this name.
    Taken,
    /// A later file of `watch` has a result with this name.
    Overtaken,
    /// The command for another file has changed it meanwhile.
    Stale,
    /// Somebody else has.
    Edited,
}

/// The results of one command on their way into their places.
pub(super) struct ResultCommit<'a> {
    work: &'a MapContext,
    number: u64,
    name: &'a str,
    layout: &'a JobLayout,
    given: &'a [GivenFile],
    inputs: &'a JobInputs,
    /// The changed and removed files that went along in a directory.
    in_trees: Option<&'a HashMap<PathBuf, GivenFile>>,
    has_succeeded: bool,
    /// For each pattern of `--out`, whether it has matched.
    matched: Vec<bool>,
    /// All that the command has written is here. Otherwise a file that it has removed may have been moved elsewhere.
    is_complete: bool,
    /// A result exists here already, and the command has not seen it. Here it might have stopped at that, and left other
    /// files alone.
    unseen: Option<PathBuf>,
    notices: Vec<PendingNotice>,
    problem: Option<String>,
    entry: JournalEntry,
}

fn is_below_any(path: &Path, dirs: &[&Path]) -> bool {
    dirs.iter().any(|dir| path.starts_with(dir))
}

impl MapContext {
    pub(super) fn snapshot(&self, path: &Path) -> FileSnapshot {
        let stamp = ShortHash::stamp_at(path);
        (stamp, stamp.and_then(|_| self.journal.borrow().owner(ShortHash::of_path(path))).map(|owner| owner.number))
    }
}

impl<'a> ResultCommit<'a> {
    pub(super) fn new(
        work: &'a MapContext,
        (number, name): (u64, &'a str),
        layout: &'a JobLayout,
        (given, inputs): (&'a [GivenFile], &'a JobInputs),
        has_succeeded: bool,
    ) -> Self {
        let version = |given: &GivenFile| {
            let source = given.named.source.as_ref().unwrap_or(&given.named.path);
            Some(FileVersion::new(&work.command.here, source, given.before.0?, &given.sent.as_ref()?.blob))
        };
        let is_option = |given: &GivenFile| {
            given.named.path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"-"))
        };
        let is_absent =
            |given: &&GivenFile| given.before.0.is_none() && given.named.access == FileAccess::Any && !is_option(given);
        let entry = JournalEntry {
            settings: work.command.settings(),
            absent: given
                .iter()
                .filter(is_absent)
                .map(|given| journal_path(&work.command.here, &given.named.path))
                .collect(),
            read: given.iter().skip(1).filter_map(version).collect(),
            ..JournalEntry::new(layout.file(), given.first().and_then(|file| file.before.0), FileState::Failed)
        };
        let (matched, notices) = (vec![false; layout.outs.len()], Vec::new());
        Self {
            work,
            number,
            name,
            layout,
            given,
            inputs,
            in_trees: None,
            has_succeeded,
            matched,
            is_complete: true,
            unseen: None,
            notices,
            problem: None,
            entry,
        }
    }

    /// Adds the files of directories that the command has changed or removed.
    pub(super) fn seeing(self, in_trees: &'a HashMap<PathBuf, GivenFile>) -> Self {
        Self { in_trees: Some(in_trees), ..self }
    }

    fn has_directory(&self, path: &Path) -> bool {
        self.layout.has_directory(path) || self.inputs.has_directory(path)
    }

    fn tell(&mut self, kind: NoticeKind, text: &str) {
        self.notices.push((kind, format!("{}: {text}", self.name)));
    }

    fn given_at(&self, path: &Path) -> Option<&'a GivenFile> {
        self.given.iter().find(|given| given.named.path == path).or_else(|| self.in_trees?.get(path))
    }

    /// Whether the command may have looked for a file that only exists here: by a script, a pattern or a computed name.
    fn may_use_unnamed_files(&self) -> bool {
        let has_script = self.given.iter().any(|given| given.named.is_common && given.sent.is_some());
        has_script || !self.inputs.trees.is_empty() || self.work.command.template.has_unknown_paths()
    }

    fn note_matches(&mut self, path: &Path) {
        for (out, matched) in self.layout.outs.iter().zip(&mut self.matched) {
            *matched |= self.layout.matches(out, path);
        }
    }

    /// Whether a new or changed file or directory comes back; says so if not.
    fn wants(&mut self, path: &Path) -> bool {
        let is_chosen = !self.layout.outs.is_empty();
        let is_wanted = self.layout.is_wanted(path) || (!is_chosen && self.inputs.has_file(path));
        if is_wanted && (self.has_succeeded || is_chosen) {
            return true;
        }
        self.is_complete = false;
        let why = if is_chosen { "no --out matches it" } else { "--out fetches it when the command runs again" };
        self.tell(NoticeKind::NotFetched, &format!("not fetched: {} ({why})", self.layout.shown(path).display()));
        false
    }

    /// Fetches the results that are wanted and differ from what was sent. Fails if one is for a directory that is `away`.
    pub(super) async fn fetch(&mut self, left: &OutputFiles, away: &[&Path]) -> Result<Vec<FetchedFile>, CliError> {
        let work = self.work;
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
                    return Err(CliError::file("write", path.display(), &std::io::ErrorKind::NotFound.into()));
                }
                true => FileDestination::Known(path),
                false => FileDestination::At(path),
            })
        };
        let mut arrivals = left.fetch(&work.place, &mut router).await?;
        let sent = |path: &Path| self.given_at(path).and_then(|given| given.sent.as_ref());
        arrivals.retain(|arrival| !sent(&arrival.path).is_some_and(|sent| arrival.is_as_sent(sent)));
        arrivals.retain(|arrival| self.given_at(&arrival.path).is_some() || !self.inputs.is_as_sent(arrival));
        // If a write fails, the command runs again. So appending comes late, and changing the file itself last.
        let appends = |path: &Path| self.given_at(path).is_some_and(|given| given.named.access == FileAccess::Appends);
        arrivals.sort_by_key(|arrival| (arrival.path == self.layout.file(), appends(&arrival.path)));
        Ok(arrivals)
    }

    /// Whether writing the results would change something in one of these directories.
    pub(super) fn touches(&self, dirs: &[&Path], arrivals: &[FetchedFile], left: &OutputFiles) -> bool {
        let removed =
            left.details.iter().flat_map(|details| &details.removed).filter_map(|name| device_path(name).ok());
        let made = left.directories().into_iter().flatten().map(|(name, _)| name);
        let others = removed.chain(made).filter_map(|name| self.layout.back(&name));
        others.chain(arrivals.iter().map(|arrival| arrival.path.clone())).any(|path| is_below_any(&path, dirs))
    }

    fn decide(&self, arrival: &FetchedFile) -> ResultDecision<'a> {
        let (path, watches) = (&arrival.path, self.work.command.watches);
        let unseen = ResultDecision::Write(OverwriteBasis::Unseen);
        let given = self.given_at(path).filter(|given| given.is_in_place());
        let access = given.map(|given| given.named.access);
        if access == Some(FileAccess::Appends) {
            return ResultDecision::Write(OverwriteBasis::Appended);
        }
        let now = self.work.snapshot(path);
        let owner = now.0.and_then(|_| self.work.journal.borrow().owner(ShortHash::of_path(path)));
        let is_own = path == self.layout.file();
        // Such as the archive that each command adds to.
        let is_shared = given.is_some_and(|given| given.named.is_common && given.named.access == FileAccess::Any);
        match owner.filter(|owner| owner.file != self.entry.file && !is_own && !is_shared) {
            Some(owner) if owner.content == ShortHash::of_blob(&arrival.content.blob) => return unseen,
            Some(_) if !watches => return ResultDecision::Taken,
            Some(owner) if owner.number > self.number => return ResultDecision::Overtaken,
            _ => {}
        }
        let Some(given) = given else { return unseen };
        let is_ours = owner.is_some_and(|owner| Some(owner.stamp) == now.0);
        match &given.sent {
            _ if now.0.is_none() && !is_own => unseen,
            Some(sent) if now == given.before => ResultDecision::Write(OverwriteBasis::Seen(sent)),
            None if given.named.access == FileAccess::Truncates && (now == given.before || is_ours) => {
                ResultDecision::Write(OverwriteBasis::Truncated)
            }
            None if now == given.before => unseen,
            _ if is_ours => ResultDecision::Stale,
            _ => ResultDecision::Edited,
        }
    }

    /// Writes the results. `unprinted` is the task, if it has output. An error concerns all files.
    pub(super) fn write(
        mut self,
        arrivals: Vec<FetchedFile>,
        left: &OutputFiles,
        unprinted: Option<String>,
    ) -> Result<CommitOutcome, CliError> {
        let mut decided: Vec<_> = arrivals.into_iter().map(|arrival| (self.decide(&arrival), arrival)).collect();
        let is_stale = |decision: &ResultDecision<'_>| matches!(decision, ResultDecision::Stale);
        if let Some((_, arrival)) =
            decided.iter().find(|(decision, _)| is_stale(decision) && self.work.command.may_repeat())
        {
            return Ok(CommitOutcome::Stale(arrival.path.clone()));
        }
        let is_in_conflict =
            |decision: &ResultDecision<'_>| is_stale(decision) || matches!(decision, ResultDecision::Edited);
        let has_conflict = decided.iter().any(|(decision, _)| is_in_conflict(decision));
        if has_conflict {
            // The next run has to find the files as this one did.
            decided.retain(|(decision, _)| is_in_conflict(decision));
        }
        let is_unseen = |(decision, arrival): &&(ResultDecision<'_>, FetchedFile)| {
            matches!(decision, ResultDecision::Write(OverwriteBasis::Unseen)) && arrival.path.is_file()
        };
        self.unseen = decided.iter().find(is_unseen).map(|(_, arrival)| self.layout.shown(&arrival.path));
        let has_more =
            decided.len() > 1 || left.details.as_ref().is_some_and(|details| !details.directories.is_empty());
        if let Some(unseen) = self.unseen.clone().filter(|_| has_more) {
            self.tell(NoticeKind::Differs, &format!("the command has not seen that {} exists", unseen.display()));
        }
        self.entry.unprinted = unprinted;
        // For `watch`, a directory differs with each file.
        for input in self.inputs.all().filter(|input| !self.work.command.watches || input.listed.is_empty()) {
            self.work.journal.borrow_mut().add_input(&input.version)?;
            self.entry.inputs.push(input.version.input.clone());
        }
        let mut directories = Vec::new();
        let written = self.directories(left, has_conflict, &mut directories).and_then(|()| {
            self.note_missing(left);
            decided.into_iter().try_for_each(|(decision, arrival)| self.carry_out(decision, arrival))
        });
        let written = written.and_then(|()| directories.iter().try_for_each(ArrivedDirectory::make));
        let written = written.and_then(|()| self.remove(left));
        self.problem = written.as_ref().err().map(CliError::in_one_line).or(self.problem);
        let Self { work, number, .. } = self;
        let entry = self.final_entry();
        if written.is_err() && entry.wrote.is_empty() {
            // Such as a full disk: the command is not to blame, so the next start of `watch` tries again.
            work.journal.borrow_mut().remember(entry, number);
        } else {
            work.journal.borrow_mut().add(entry, number)?;
        }
        Ok(CommitOutcome::Ended { notices: self.notices, problem: self.problem })
    }

    fn final_entry(&self) -> JournalEntry {
        // A run with other patterns is another run, but a user who has mistyped all of them must see that again.
        let is_unmatched = !self.matched.is_empty() && !self.matched.contains(&true);
        let is_done = self.has_succeeded && self.problem.is_none() && !is_unmatched;
        let mut entry = self.entry.clone();
        entry.absent.retain(|path| !entry.made.contains(path) && entry.wrote.iter().all(|file| file.path != *path));
        JournalEntry { state: if is_done { FileState::Done } else { FileState::Failed }, ..entry }
    }

    fn directories(
        &mut self,
        left: &OutputFiles,
        skips: bool,
        all: &mut Vec<ArrivedDirectory>,
    ) -> Result<(), CliError> {
        for (name, attributes) in left.directories()? {
            let path = self.layout.back(&name).ok_or_else(|| not_requested(&name))?;
            self.note_matches(&path);
            if !skips && self.wants(&path) {
                self.entry.made.push(journal_path(&self.work.command.here, &path));
                let is_seen = self.has_directory(&path);
                all.push(ArrivedDirectory::new(path, attributes, is_seen));
            }
        }
        Ok(())
    }

    /// Notes the results that the device has not returned.
    fn note_missing(&mut self, left: &OutputFiles) {
        let here = String::from_utf8_lossy(&self.layout.there(&self.work.command.here)).into_owned();
        let root = format!("{}/", here.trim_end_matches('/'));
        for why in &left.skipped {
            self.tell(NoticeKind::NotFetched, &format!("not fetched: {}", why.strip_prefix(&root).unwrap_or(why)));
        }
        for name in left.details.iter().flat_map(|details| &details.left) {
            let text = match device_path(name).ok().and_then(|name| self.layout.back(&name)) {
                Some(path) => format!("not fetched: {} (no --out matches it)", self.layout.shown(&path).display()),
                None => format!("not fetched: {name} (it was written to ~, /tmp or above the current directory)"),
            };
            self.tell(NoticeKind::NotFetched, &text);
        }
        self.is_complete &=
            left.skipped.is_empty() && left.details.as_ref().is_some_and(|details| details.left_count == 0);
        self.problem = left.limit().map(|limit| format!("not all results were fetched: {limit}"));
        let outs = self.work.command.file_flags.outs.iter().zip(self.matched.clone());
        for (out, _) in outs.filter(|(_, matched)| !matched && left.are_listed()) {
            self.tell(NoticeKind::Unmatched, &format!("no result matches --out '{out}'"));
        }
    }

    fn carry_out(&mut self, decision: ResultDecision<'_>, mut arrival: FetchedFile) -> Result<(), CliError> {
        let (path, blob) = (arrival.path.clone(), arrival.content.blob.clone());
        let shown = self.layout.shown(&path);
        let why = match decision {
            ResultDecision::Write(basis) => {
                let is_own = path == self.layout.file();
                if is_own {
                    // Ahead of the change, so that no crash can hide it. If the change does not follow, the stamp does
                    // not fit.
                    let modified = *arrival.attributes.modified.get_or_insert_with(SystemTime::now);
                    let stamp = arrival.content.bytes().map(|bytes| ShortHash::future_stamp(bytes, modified));
                    let entry = JournalEntry { stamp, is_changed: true, ..self.final_entry() };
                    stamp.map(|_| self.work.journal.borrow_mut().add(entry, self.number)).transpose()?;
                }
                // A script that adds to a new file of a directory would have found the first result here.
                let writer = self.work.journal.borrow().owner(ShortHash::of_path(&path));
                if self.given_at(&path).is_none()
                    && writer.is_some_and(|writer| writer.file != self.entry.file)
                    && self.inputs.trees.iter().any(|(place, _)| path.starts_with(place))
                {
                    let text =
                        format!("several commands have created {}, each without seeing the others", shown.display());
                    self.notices.push((NoticeKind::Differs, text));
                }
                // Here a script might have moved the file away before `>` empties it.
                let is_at_risk = self.unseen.is_some()
                    || (matches!(basis, OverwriteBasis::Truncated) && self.may_use_unnamed_files());
                if let Some(backup) = arrival.write(basis, self.work.command.backs_up && is_at_risk)? {
                    self.tell(NoticeKind::BackedUp, &backup_notice(&shown, &self.layout.shown(&backup), basis));
                }
                let is_shared = self.given.iter().any(|given| given.named.path == path && given.named.is_common);
                // The command runs for a directory, and has changed a file in it.
                self.entry.is_changed |=
                    matches!(basis, OverwriteBasis::Seen(_)) && path.starts_with(self.layout.file());
                if matches!(basis, OverwriteBasis::Appended) || (is_shared && matches!(basis, OverwriteBasis::Seen(_)))
                {
                    self.entry.added_to = Some(journal_path(&self.work.command.here, &path));
                }
                let stamp = ShortHash::stamp_at(&path);
                self.entry
                    .wrote
                    .extend(stamp.map(|stamp| FileVersion::new(&self.work.command.here, &path, stamp, &blob)));
                if is_own {
                    (self.entry.stamp, self.entry.is_changed) = (stamp, true);
                    self.entry.content = Some(ShortHash::of_blob(&blob));
                }
                return Ok(());
            }
            ResultDecision::Taken => "is already the result of another file",
            ResultDecision::Overtaken => "is the result of a newer file",
            ResultDecision::Stale => "was changed by the command for another file meanwhile (--jobs 1 prevents that)",
            ResultDecision::Edited => "was changed here while the command ran",
        };
        self.is_complete = false;
        let kept =
            arrival.set_aside()?.map(|kept| format!("; this result is in {}", self.layout.shown(&kept).display()));
        let text = format!("{} {why}{}", shown.display(), kept.unwrap_or_default());
        if matches!(decision, ResultDecision::Overtaken) || self.problem.is_some() || !self.has_succeeded {
            self.tell(NoticeKind::BackedUp, &text);
        }
        if !matches!(decision, ResultDecision::Overtaken) {
            self.problem.get_or_insert(text);
        }
        Ok(())
    }
}
