//! Applies the changes of one command to the local files, and notes them in the journal. A result is written only
//! if the file that it replaces is still the one that the command got.
//!
//! The command's *own* files are the files that it runs for; the journal calls them *members*. An *arrival* is a result
//! that is fetched, but not yet written. The *folder* is the directory of `--here`. The *writer* changes the disk, and has
//! a second journal, for `undo`.

mod entries;
mod facts;
mod fetch;
mod links;
mod removal;

use crate::error::CliError;
use crate::journal::{FileState, FileVersion, GroupMember, JournalEntry, ResultOwner, journal_path};
use crate::layout::{JobLayout, NamedFile};
use crate::notices::{NoticeKind, PendingNotice};
use crate::resume::PARTLY_DONE;
use crate::trees::JobInputs;
use crate::uploads::FileSnapshot;
use crate::work::MapContext;
use facts::ComparedResult;
use rc_node_base::file_details::BytePath;
use rc_node_client::FilesError;
use rc_node_client::ShortHash;
use rc_node_client::deliver::{
    ArrivedDirectory, FetchedFile, OutputFiles, OverwriteBasis, backup_notice, device_path, not_requested,
};
use rc_node_client::deliver::{FilePlan, LocalContent, RemovedPaths};
use rc_node_client::describe::SentFile;
use rc_node_client::describe::template::FileAccess;
use rc_node_model::task_types::folder::repository_of;
use removal::RemovalStage;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// A file that the command names, as it was when the command started.
#[derive(Debug)]
pub(crate) struct GivenFile {
    pub(crate) named: NamedFile,
    pub(crate) before: FileSnapshot,
    pub(crate) sent: Option<SentFile>,
    /// The file was sent inside a directory that was packed for this command.
    pub(crate) is_packed: bool,
}

impl GivenFile {
    /// Whether the command got the local file at this path, and not another file under its name.
    fn is_in_place(&self) -> bool {
        self.named.source.as_ref().is_none_or(|source| *source == self.named.path)
    }

    /// The version that the command has read, if the file was sent.
    fn sent_version(&self, here: &Path) -> Option<FileVersion> {
        Some(FileVersion::new(here, self.named.local_path(), self.before.stamp?, &self.sent.as_ref()?.blob))
    }

    /// Whether the command could have read the file, but it did not exist. A word that looks like an option is no file.
    fn is_absent(&self) -> bool {
        let is_option = self.named.path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"-"));
        self.before.stamp.is_none() && self.named.access == FileAccess::Any && !is_option
    }
}

/// A fetched result, and the writer's decision about it.
struct PlannedResult<'a> {
    plan: FilePlan<'a>,
    arrival: FetchedFile,
}

/// The end of a commit.
pub(crate) enum CommitOutcome {
    /// Nothing is written: the command for another file has changed this one meanwhile.
    Stale(PathBuf),
    /// `problem` makes the file count as failed. With `has_unfetched`, the cluster has the only copy of a result.
    Ended { notices: Vec<PendingNotice>, problem: Option<String>, has_unfetched: bool },
}

/// Fetches and writes the results of one command.
pub(crate) struct ResultCommit<'a> {
    work: &'a MapContext,
    number: u64,
    name: &'a str,
    pub(crate) task: &'a str,
    layout: &'a JobLayout,
    /// In the order of the layout.
    given: &'a [GivenFile],
    inputs: &'a JobInputs,
    /// The changed and removed files that were sent inside a directory.
    in_trees: Option<&'a HashMap<PathBuf, GivenFile>>,
    has_succeeded: bool,
    /// The command has produced something that may be its result: standard output, or a file that was fetched.
    pub(crate) has_produced_anything: bool,
    /// For each pattern of `--out`, whether it has matched.
    matched: Vec<bool>,
    has_unfetched: bool,
    /// An earlier process has written some of these very results.
    is_repeated: bool,
    notices: Vec<PendingNotice>,
    /// The first reason why the command counts as failed, even if its task has succeeded.
    problem: Option<String>,
    entry: JournalEntry,
    /// The files that the command has run for, or the stand-in for its values or its block.
    pub(crate) members: Vec<GroupMember>,
}

impl MapContext {
    pub(crate) fn snapshot(&self, path: &Path) -> FileSnapshot {
        let stamp = ShortHash::stamp_at(path);
        let owner = stamp.and_then(|_| self.journal.borrow().owner(ShortHash::of_path(path)));
        FileSnapshot { stamp, writer: owner.map(|owner| owner.number) }
    }
}

impl<'a> ResultCommit<'a> {
    pub(crate) fn new(
        work: &'a MapContext,
        number: u64,
        name: &'a str,
        layout: &'a JobLayout,
        given: &'a [GivenFile],
        inputs: &'a JobInputs,
        has_succeeded: bool,
    ) -> Self {
        let here = &work.command.here;
        let absent = given.iter().filter(|given| given.is_absent());
        let entry = JournalEntry {
            settings: work.command.settings(),
            absent: absent.map(|given| journal_path(here, &given.named.path)).collect(),
            // The own files come first in `given`. They become the members, and only the others count as read.
            read: given.iter().skip(layout.files().len()).filter_map(|given| given.sent_version(here)).collect(),
            // The first member replaces this key. It stays only for a command without members.
            file: ShortHash::of_number(number),
            ..JournalEntry::default()
        };
        let members = layout.files().zip(given).map(|(path, given)| GroupMember {
            file: ShortHash::of_path(path),
            stamp: given.before.stamp,
            ..GroupMember::default()
        });

        Self {
            work,
            number,
            name,
            task: "",
            layout,
            given,
            inputs,
            in_trees: None,
            has_succeeded,
            has_produced_anything: false,
            matched: vec![false; layout.outs.len()],
            has_unfetched: false,
            is_repeated: false,
            notices: Vec::new(),
            problem: None,
            entry,
            members: members.collect(),
        }
    }

    /// Notes that an earlier process has sent the command. `is_adopted`: these are the results of that run.
    pub(crate) fn mark_as_sent(&mut self, is_adopted: bool) {
        let sent_as = self.work.sent_as(self.number);
        self.entry.sent_as = Some(sent_as);

        let file = self.members.first().map_or(self.entry.file, |member| member.file);
        self.is_repeated = is_adopted && self.work.journal.borrow().collected(file, sent_as).is_some();
        if let Some(settings) = self.work.command.sent_settings.as_ref()
            && is_adopted
        {
            self.entry.settings.clone_from(settings);
        }
    }

    /// The local path for a result that the command has written to `path`. Fails if that path must not be changed.
    fn target(&self, path: &Path) -> Result<PathBuf, FilesError> {
        let target = self.work.command.target(self.layout, path);
        if self.is_in_repository(path) {
            return Err(not_requested(path));
        }

        if let Err(why) = self.work.command.check_write(&target) {
            return Err(FilesError::file("write", self.layout.shown(&target).display(), &std::io::Error::other(why)));
        }
        self.work
            .check_disks(target.parent())
            .map_err(|error| FilesError::Usage { what: error.what, hint: error.hint })?;
        Ok(target)
    }

    fn is_in_repository(&self, path: &Path) -> bool {
        self.layout.has_folder() && repository_of(&self.layout.shown(path)).is_some()
    }

    /// How the command line uses the path at which the command wrote this result.
    fn access_to(&self, arrival: &FetchedFile) -> Option<FileAccess> {
        let given = self.given_at(&self.layout.back(&device_path(&arrival.name).ok()?)?)?;
        given.is_in_place().then_some(given.named.access)
    }

    /// The entry for the journal once the output is printed.
    pub(crate) fn printed_entry(&self) -> JournalEntry {
        let members = self.members.iter().map(|member| GroupMember { file: member.file, ..GroupMember::default() });
        let entry = JournalEntry { file: self.entry.file, state: FileState::Printed, ..JournalEntry::default() };
        entry.with_members(&members.collect::<Vec<_>>())
    }

    /// The last writer of a result.
    fn owner(&self, path: &Path) -> Option<ResultOwner> {
        self.work.journal.borrow().owner(ShortHash::of_path(path))
    }

    /// Whether a result was written for other files than this command's.
    fn is_foreign(&self, owner: ResultOwner) -> bool {
        let journal = self.work.journal.borrow();
        owner.file != self.entry.file && !self.members.iter().any(|member| journal.is_result_of(owner, member.file))
    }

    /// Whether `watch` has written this result for an earlier file, as when a scanner uses a name again.
    fn is_earlier_result(&self, path: &Path) -> bool {
        let is_shared = self.given_at(path).is_some_and(|given| given.named.is_common);
        self.work.command.watches && !is_shared && self.layout.own_index(path).is_none() && self.owner(path).is_some()
    }

    fn local(&self, path: &BytePath) -> PathBuf {
        self.work.command.here.join(crate::system::file_name(path.0.clone()))
    }

    /// The files, links and directories that were written so far.
    fn written(&self) -> impl Iterator<Item = PathBuf> {
        self.entry.wrote.iter().map(|file| &file.path).chain(&self.entry.made).map(|path| self.local(path))
    }

    fn named_at(&self, path: &Path) -> Option<&'a GivenFile> {
        self.given.get(self.layout.index_of(path)?)
    }

    /// Adds the files of directories that the command has changed or removed.
    pub(crate) fn with_tree_files(self, in_trees: &'a HashMap<PathBuf, GivenFile>) -> Self {
        Self { in_trees: Some(in_trees), ..self }
    }

    fn has_directory(&self, path: &Path) -> bool {
        self.layout.has_directory(path) || self.inputs.has_directory(path)
    }

    fn tell(&mut self, kind: NoticeKind, text: &str) {
        self.notices.push((kind, format!("{}: {text}", self.name)));
    }

    fn given_at(&self, path: &Path) -> Option<&'a GivenFile> {
        self.named_at(path).or_else(|| self.in_trees?.get(path))
    }

    fn note_matches(&mut self, path: &Path) {
        for (matches, matched) in self.layout.matches(path).zip(&mut self.matched) {
            *matched |= matches;
        }
    }

    /// Whether a new or changed file or directory is fetched. If it is not, adds a notice, and may make the command fail.
    fn wants(&mut self, path: &Path) -> bool {
        let has_outs = !self.layout.outs.is_empty();
        let is_wanted = self.layout.is_wanted(path) || (!has_outs && self.inputs.has_file(path));
        // A failed command delivers its results only with `--out` or `--here`.
        if is_wanted && (self.has_succeeded || has_outs || self.layout.has_folder()) {
            return true;
        }

        // Without `--out`, the user has not chosen to leave this result behind, so the cluster has to keep it.
        self.has_unfetched |= self.has_succeeded && !has_outs;
        if self.has_succeeded && !has_outs && !path.ancestors().any(|above| self.has_directory(above)) {
            self.fail_as_incomplete(&format!(
                "{} lies outside of the directories that the command names",
                self.layout.shown(path).display()
            ));
        }

        let why = if has_outs {
            "no --out matches it"
        } else if is_wanted {
            &format!("`rc-node workdir get {}` fetches it", self.task)
        } else {
            "--out fetches it when the command runs again"
        };
        self.tell(NoticeKind::NotFetched, &format!("not fetched: {} ({why})", self.layout.shown(path).display()));
        false
    }

    /// Writes the results. `unprinted` is the task, if it has output. An error ends the whole job.
    pub(crate) fn write(
        mut self,
        mut arrivals: Vec<FetchedFile>,
        returned: &OutputFiles,
        unprinted: Option<String>,
    ) -> Result<CommitOutcome, CliError> {
        if let Some(outcome) = self.yield_to_concurrent_run()? {
            return Ok(outcome);
        }

        let has_folder = self.layout.has_folder();
        let removed = self.removed_from_folder(returned, &mut arrivals);
        // An error is handled further down, so that the journal still gets the command's entry.
        let cleared = match &removed {
            Some(removed) => self.remove_from_folder(removed, RemovalStage::BeforeResults),
            None => Ok(()),
        };

        let mut results: Vec<_> = arrivals.into_iter().map(|arrival| self.compare(arrival)).collect();
        if let Some(stale) = results.iter().find(|result| result.target.content == LocalContent::Stale)
            && !has_folder
            && self.work.command.may_rerun_anywhere(rc_scheduler::RerunCause::Conflict)
        {
            return Ok(CommitOutcome::Stale(stale.arrival.path.clone()));
        }
        let has_conflict = !has_folder && results.iter().any(ComparedResult::is_in_conflict);
        if has_conflict {
            // The command will have to run again, and must then find the local files as this run did. So all results are
            // dropped except those in conflict, which the writer normally sets aside.
            results.retain(ComparedResult::is_in_conflict);
        }

        self.note_unseen(&results, returned);
        self.entry.unprinted = unprinted;
        self.record_inputs()?;

        let written = cleared.and_then(|()| self.apply_changes(results, returned, removed.as_ref(), has_conflict));
        if let Err(error) = &written {
            self.problem = Some(self.work.unwritten(error));
        }

        let Self { work, number, .. } = self;
        let entry = self.final_entry();
        work.unsynced.add(self.written().chain(entry.removed.iter().map(|path| self.local(path))), []);
        if written.is_err() && entry.wrote.is_empty() {
            // The command is not to blame for an error such as a full disk. The failure is kept only in memory, so that the
            // next start of `watch` tries the file again.
            work.journal.borrow_mut().remember(entry, number);
        } else {
            work.journal.borrow_mut().add(entry, number)?;
        }
        self.note_changed()?;

        Ok(CommitOutcome::Ended {
            notices: self.notices,
            problem: self.problem,
            has_unfetched: self.has_unfetched || written.is_err(),
        })
    }

    /// Ends a resumed command without writing its results if another run has just changed its files in place.
    fn yield_to_concurrent_run(&self) -> Result<Option<CommitOutcome>, CliError> {
        if !self.work.resumes || self.work.command.mirror.is_some() {
            return Ok(None);
        }

        let mut done = 0;
        for file in self.layout.files() {
            done += usize::from(self.work.changed.borrow_mut().is_done_concurrently(file)?);
        }
        if done == 0 {
            return Ok(None);
        }

        let problem = (done < self.layout.files().len()).then(|| PARTLY_DONE.to_owned());
        let text = format!("{} is skipped, because another run of the command has changed it in place", self.name);
        let notices = if problem.is_none() { vec![(NoticeKind::Resumed, text)] } else { Vec::new() };
        Ok(Some(CommitOutcome::Ended { notices, problem, has_unfetched: false }))
    }

    /// Adds a notice if one of several results replaces a local file that the command did not get.
    fn note_unseen(&mut self, results: &[ComparedResult<'_>], returned: &OutputFiles) {
        if self.layout.has_folder() {
            return;
        }

        let Some(unseen) = results.iter().find(|result| result.replaces_unseen_file()) else { return };
        let has_directories = returned.details.as_ref().is_some_and(|details| !details.directories.is_empty());
        if results.len() > 1 || has_directories {
            let path = self.layout.shown(&unseen.arrival.path);
            self.tell(NoticeKind::Differs, &format!("the command has not seen that {} exists", path.display()));
        }
    }

    /// Describes the directories and data of the command in the journal.
    fn record_inputs(&mut self) -> Result<(), CliError> {
        // `watch` records no directories, because they differ for each file. Only a directory has `listed` entries.
        for input in self.inputs.all().filter(|input| !self.work.command.watches || input.listed.is_empty()) {
            self.work.journal.borrow_mut().add_input(&input.version)?;
            self.entry.inputs.push(input.version.input.clone());
        }
        Ok(())
    }

    /// Writes the files, links and directories, and then removes what the command has removed.
    fn apply_changes(
        &mut self,
        results: Vec<ComparedResult<'_>>,
        returned: &OutputFiles,
        removed: Option<&RemovedPaths>,
        has_conflict: bool,
    ) -> Result<(), CliError> {
        let directories = self.wanted_directories(returned, has_conflict)?;
        self.has_produced_anything |= !results.is_empty();
        let has_results = self.layout.has_folder() || !results.iter().all(ComparedResult::is_log);
        self.note_missing(returned, has_results);

        let (own, others): (Vec<_>, Vec<_>) =
            results.into_iter().partition(|result| self.layout.own_index(&result.arrival.path).is_some());
        self.write_other_files(others)?;
        self.write_own_files(own)?;
        self.write_links(returned, has_conflict)?;
        for directory in &directories {
            directory.make(&mut self.work.writer.journal())?;
        }

        match removed {
            Some(removed) => self.remove_from_folder(removed, RemovalStage::AfterResults),
            None => self.remove_without_folder(returned),
        }
    }

    /// Writes the results that do not replace a file that the command runs for. Returns the first error.
    fn write_other_files(&mut self, results: Vec<ComparedResult<'_>>) -> Result<(), CliError> {
        self.announce_new(&results)?;

        let mut results = results.into_iter();
        let Err(error) = results.try_for_each(|result| self.carry_out(self.plan(result))) else { return Ok(()) };

        // This disk may refuse a single name. With `--here`, the remaining results are still written.
        if self.layout.has_folder() && !error.is_disk_full() {
            for result in results {
                drop(self.carry_out(self.plan(result)));
            }
        }
        Err(error)
    }

    /// Writes the results that replace a file that the command runs for.
    fn write_own_files(&mut self, results: Vec<ComparedResult<'_>>) -> Result<(), CliError> {
        let mut planned = Vec::from_iter(results.into_iter().map(|result| self.plan(result)));
        self.announce_own_changes(&mut planned)?;
        planned.into_iter().try_for_each(|result| self.carry_out(result))
    }

    /// The directories among the results that have to be made. After a conflict, there are none.
    fn wanted_directories(
        &mut self,
        returned: &OutputFiles,
        has_conflict: bool,
    ) -> Result<Vec<ArrivedDirectory>, CliError> {
        let mut directories = Vec::new();
        for (name, attributes) in returned.directories()? {
            let path = self.layout.back(&name).ok_or_else(|| not_requested(&name))?;
            self.note_matches(&path);
            if !has_conflict && self.wants(&path) {
                let is_seen = self.has_directory(&path);
                let path = self.target(&path)?;
                self.entry.made.push(journal_path(&self.work.command.here, &path));
                directories.push(ArrivedDirectory::new(path, attributes, is_seen));
            }
        }
        Ok(directories)
    }

    /// The files under which the journal notes what this command adds to a shared result. With `-N0`, the command has no
    /// files, and the hash of its number stands in.
    fn adders(&self) -> Vec<GroupMember> {
        if self.members.is_empty() { self.entry.members().collect() } else { self.members.clone() }
    }

    /// Whether an interrupted run has made this command's addition to a result. Fails if it has made only a part of it.
    fn has_added_before(&self, path: &Path) -> Result<bool, CliError> {
        let added = self.work.journal.borrow().added_before(&self.adders(), path);
        let is_partial = (1..self.members.len()).contains(&added);
        if is_partial {
            let what = format!(
                "an interrupted run has added to {} for some of these files",
                self.layout.shown(path).display()
            );
            return Err(CliError::usage(what, "resume with -N 1"));
        }
        Ok(added > 0)
    }

    fn carry_out(&mut self, result: PlannedResult<'_>) -> Result<(), CliError> {
        let PlannedResult { plan, arrival } = self.keep_lines_of_other_name(result);

        // Only a plan that changes the local file has a basis. The others set the result aside, or drop it.
        if let Some(basis) = plan.basis() {
            return self.put(basis, arrival, plan);
        }

        let shown = self.layout.shown(&arrival.path);
        let kept = self.work.writer.carry_out(arrival, plan)?;
        if let FilePlan::SetAside(content) = plan {
            self.note_set_aside(content, &shown, kept);
        } else if let FilePlan::Leave(reason) = plan
            && let Some((kind, text)) = reason.notice(&shown)
        {
            self.tell(kind, &text);
        }
        Ok(())
    }

    /// The hash and the length of the lines that the command has added to a file of the folder. `None` if the result is no
    /// longer than the local file, as when other commands have added their lines already.
    fn first_added_lines(&self, basis: OverwriteBasis<'_>, arrival: &FetchedFile) -> Option<(String, u64)> {
        let OverwriteBasis::Seen(sent) = basis else { return None };
        if !self.layout.has_folder() || self.layout.own_index(&arrival.path).is_some() {
            return None;
        }
        arrival.describe_added_lines(sent)
    }

    /// Changes a local file. The journal lines before and after the change let an interrupted run resume.
    fn put(&mut self, basis: OverwriteBasis<'_>, arrival: FetchedFile, plan: FilePlan<'_>) -> Result<(), CliError> {
        let path = arrival.path.clone();
        let blob = arrival.content.blob.clone();
        let shown = self.layout.shown(&path);

        // Another command has created the same new file in a sent directory. In a local loop, this command would have found
        // that file, and might have added to it.
        if self.given_at(&path).is_none()
            && self.inputs.trees.iter().any(|tree| path.starts_with(&tree.place))
            && self.owner(&path).is_some_and(|writer| self.is_foreign(writer))
        {
            let text = format!("several commands have created {}, each without seeing the others", shown.display());
            self.notices.push((NoticeKind::Differs, text));
        }

        // A command can add to a file in three ways: with `>>`, by changing a file that all commands name (such as an
        // archive), or by adding lines to a file of the folder. A resumed run must not repeat any of these additions.
        let is_shared = self.named_at(&path).is_some_and(|given| given.named.is_common);
        let appends = matches!(basis, OverwriteBasis::Appended);
        let changes_shared = is_shared && matches!(basis, OverwriteBasis::Seen(_));
        let adds = appends || changes_shared;
        let new_tail = if appends {
            arrival.content.bytes().map(|bytes| (blob.clone(), bytes))
        } else {
            self.first_added_lines(basis, &arrival)
        };
        let was_added_before = (adds || new_tail.is_some()) && self.has_added_before(&path)?;

        if let Some((hash, bytes)) = new_tail
            && !was_added_before
            && self.has_succeeded
        {
            self.work.journal.borrow_mut().announce_append(&self.adders(), &path, &hash, bytes)?;
        }
        let backup = if was_added_before { None } else { self.work.writer.carry_out(arrival, plan)? };
        if let Some(backup) = backup {
            self.tell(NoticeKind::BackedUp, &backup_notice(&shown, &self.layout.shown(&backup), basis));
        }

        // The command runs for a directory, and has changed a file in it.
        for index in path.ancestors().filter_map(|above| self.layout.own_index(above)) {
            self.members[index].is_changed |= matches!(basis, OverwriteBasis::Seen(_));
        }
        if adds {
            self.entry.added_to = Some(journal_path(&self.work.command.here, &path));
        }

        let stamp = ShortHash::stamp_at(&path);
        let version = stamp.map(|stamp| FileVersion::new(&self.work.command.here, &path, stamp, &blob));
        if let Some(to) = version.clone()
            && changes_shared
            && self.has_succeeded
        {
            self.work.journal.borrow_mut().note_addition(&self.adders(), to)?;
        }
        self.entry.wrote.extend(version);
        if let Some(index) = self.layout.own_index(&path) {
            let content = Some(ShortHash::of_blob(&blob));
            self.members[index] = GroupMember { stamp, is_changed: true, content, ..self.members[index] };
        }
        Ok(())
    }

    fn note_set_aside(&mut self, content: LocalContent, shown: &Path, kept: Option<PathBuf>) {
        let why = match content {
            LocalContent::OtherResult if self.layout.has_folder() && self.work.command.mirror.is_none() => {
                "was also created by another command (if they add lines to it, create it first)"
            }
            LocalContent::Stale if self.layout.has_folder() => {
                "was also changed by another command (to change it in turn, run a loop with exec --here)"
            }
            LocalContent::OtherResult => "is already the result of another file",
            LocalContent::NewerResult => "is the result of a newer file",
            LocalContent::Stale => "was changed by the command for another file meanwhile (--jobs 1 prevents that)",
            _ => content.objection().unwrap_or("was changed here while the command ran"),
        };

        let kept = kept.map(|kept| format!("; this result is in {}", self.layout.shown(&kept).display()));
        let text = format!("{} {why}{}", shown.display(), kept.unwrap_or_default());
        // Only the first problem of a successful task becomes the reason of the failure. Any other text is a notice.
        if !content.is_conflict() || self.problem.is_some() || !self.has_succeeded {
            self.tell(NoticeKind::BackedUp, &text);
        }
        if content.is_conflict() {
            self.problem.get_or_insert(text);
        }
    }
}
