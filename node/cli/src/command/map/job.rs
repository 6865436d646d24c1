//! Runs the command for one file: sends the files that it names, waits for the task's end, and has the results written.

use super::commit::{CommitOutcome, GivenFile, ResultCommit};
use super::journal::{FileState, JournalEntry, ShortHash};
use super::layout::{JobLayout, NamedFile};
use super::presence::DirectoryMarks;
use super::template::FileAccess;
use super::trees::JobInputs;
use super::turns::CommitTurn;
use super::work::{JobFiles, MapContext};
use crate::client::{ApiClient, TransferError};
use crate::command::result::{CommandOutput, command_output};
use crate::error::{CliError, ExitKind};
use crate::files::{OutputFiles, SentFile, as_data, device_path};
use crate::notices::{NoticeKind, PendingNotice};
use crate::progress::ProgressReporter;
use crate::system::{has_other_names, open_current, path_bytes};
use crate::watch::end_of;
use rc_node_base::file_details::SINGLE_FILES_MAX;
use rc_node_base::text::strip_os_error_code;
use rc_node_model::api::ResultView;
use rc_node_model::command_payload::CommandFile;
use rc_node_model::routes::{SUBMIT, SubmitQuery};
use rc_scheduler::{Status, shell_word};
use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::io::{self, Seek};
use std::path::Path;
use std::time::{Duration, Instant};

/// How often the command runs again, because its results were lost with their device or build on an older file.
const AGAIN_MAX: u32 = 3;
/// Lines of a failed command's standard error that are shown.
const LINES: usize = 8;
/// Time for the node on this device to be started again, and the pause between two looks.
const BACK_TIME_MAX: Duration = Duration::from_secs(60);
const BACK_PAUSE: Duration = Duration::from_millis(500);

/// Why the command did not succeed for a file.
#[derive(Debug)]
pub(super) struct JobFailure {
    pub(super) why: String,
    /// The last lines that the command wrote about it.
    pub(super) lines: String,
}

impl JobFailure {
    pub(super) const fn new(why: String) -> Self {
        Self { why, lines: String::new() }
    }

    /// The failure as text; `name` is the file.
    pub(super) fn of(&self, name: &str) -> String {
        let lines = self.lines.lines().map(|line| format!("\n  {line}")).collect::<String>();
        format!("rc-node: {name} failed: {}{lines}", self.why)
    }
}

/// The outcome for a file.
#[derive(Debug, Default)]
pub(super) struct JobOutcome {
    /// The id of its task.
    pub(super) task: String,
    pub(super) output: Option<CommandOutput>,
    pub(super) failure: Option<JobFailure>,
    pub(super) notices: Vec<PendingNotice>,
    /// The entry for the journal once the output is printed.
    pub(super) when_printed: Option<JournalEntry>,
    /// Its results wait with its task, because their directory is away.
    pub(super) is_postponed: bool,
}

impl JobOutcome {
    pub(super) fn failed(why: String) -> Self {
        Self { failure: Some(JobFailure::new(why)), ..Self::default() }
    }
}

/// The file at `path`, which must be a regular one.
pub(super) fn regular_file(path: &Path) -> Result<Metadata, String> {
    match fs::metadata(path) {
        Ok(about) if about.is_file() => Ok(about),
        Ok(about) if about.is_dir() => Err("is a directory; to send it, add --in '{}'".to_owned()),
        Ok(_) => Err("not a regular file".to_owned()),
        Err(error) => Err(reason(&error)),
    }
}

fn reason(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::NotFound {
        "no such file".to_owned()
    } else {
        strip_os_error_code(error).to_lowercase()
    }
}

/// The end of one run of the command.
enum RunEnd {
    Finished(Box<JobOutcome>),
    /// It has to run again; if it may not, this is the reason for the failure.
    Again(String),
    /// No device has the task or its results any more.
    Lost(String),
}

/// The work on one file.
struct MapJob<'a> {
    work: &'a MapContext,
    client: &'a mut ApiClient,
    number: u64,
    /// The file as it was typed.
    name: String,
    layout: JobLayout,
    marks: DirectoryMarks,
    turn: CommitTurn<'a>,
    given: Vec<GivenFile>,
    inputs: JobInputs,
    /// The blobs that it still uses.
    held: Vec<String>,
    notices: Vec<PendingNotice>,
}

impl MapContext {
    /// Runs the command for a file. Poll these futures first in the order of their numbers. An error concerns all files.
    pub(super) async fn run(&self, client: &mut ApiClient, number: u64, typed: &OsStr) -> Result<JobOutcome, CliError> {
        let command = &self.command;
        let layout = match JobLayout::new(&command.here, typed, number, &command.template, &command.file_flags) {
            Ok(layout) => layout,
            Err(error) => return Ok(JobOutcome::failed(reason(&error))),
        };
        // Lines can be appended in any order.
        let ordered = layout.named.iter().filter(|named| named.access != FileAccess::Appends);
        let ordered = ordered.map(|named| &named.path).chain(layout.trees.iter().map(|tree| &tree.place));
        let (turn, inputs) = (self.turns.enter(number, ordered.cloned().collect()), JobInputs::default());
        let (name, given, notices) = (typed.to_string_lossy().into_owned(), Vec::new(), Vec::new());
        let marks = if command.watches { DirectoryMarks::new(&layout) } else { DirectoryMarks::default() };
        let mut job =
            MapJob { work: self, client, number, name, layout, marks, turn, given, inputs, held: Vec::new(), notices };
        job.note_differences(typed);
        let mut again = 0;
        let mut finished = loop {
            job.turn.wait_to_start(job.layout.file()).await;
            let end = job.run_once().await;
            self.tasks.borrow_mut().remove(&number);
            self.uploads.put_back(job.client, job.held.drain(..)).await;
            job.given.clear();
            match end? {
                RunEnd::Finished(finished) => break *finished,
                // With its key, `watch` would only get the same task again.
                RunEnd::Lost(why) if self.command.watches => break JobOutcome::failed(why),
                RunEnd::Again(why) | RunEnd::Lost(why) if again == AGAIN_MAX => break JobOutcome::failed(why),
                RunEnd::Again(_) | RunEnd::Lost(_) => again += 1,
            }
        };
        finished.notices.splice(..0, job.notices);
        Ok(finished)
    }

    /// Waits for a node that is started again, which continues with its tasks; fails with `error` if none is.
    async fn wait_for_node(&self, client: &mut ApiClient, error: CliError) -> Result<(), CliError> {
        if !self.waits.replace(true) {
            ProgressReporter::stderr()
                .notice("rc-node: the node on this device has stopped; waiting for it to start again");
        }
        let began = Instant::now();
        while began.elapsed() < BACK_TIME_MAX {
            tokio::time::sleep(BACK_PAUSE).await;
            if client.connect().await.is_ok() {
                self.waits.set(false);
                return Ok(());
            }
        }
        Err(error)
    }
}

impl MapJob<'_> {
    /// Notes what looks different to the command than it does here.
    fn note_differences(&mut self, typed: &OsStr) {
        let (layout, flags) = (&self.layout, &self.work.command.task_flags);
        let mut all = Vec::new();
        if layout.word != path_bytes(Path::new(typed)) {
            all.push(
                "the command gets each file by its path from the current directory, not as it was typed".to_owned(),
            );
        }
        if layout.word.starts_with(b"-") {
            all.push("the command gets ./ before a name that begins with -".to_owned());
        }
        let is_link = |about: Metadata| about.is_file() && (layout.file().is_symlink() || has_other_names(&about));
        if layout.file().metadata().is_ok_and(is_link) {
            all.push(format!("{} is a link; the command sees a plain file", self.name));
        }
        if flags.allowed_paths.is_empty() && flags.allow_filesystem != Some(true) {
            let paths = layout.misleading.iter().map(|path| path.display());
            all.extend(paths.map(|path| format!("{path} leads to another place on the device than here")));
        }
        self.notices.extend(all.into_iter().map(|text| (NoticeKind::Differs, text)));
    }

    /// Stores a file that the command names, if it has to go along. The inner error concerns only this file.
    async fn give(&mut self, named: NamedFile) -> Result<Result<u64, String>, CliError> {
        let work = self.work;
        let source = named.source.clone().unwrap_or_else(|| named.path.clone());
        let (is_needed, goes) = (named.source.is_some(), named.access == FileAccess::Any);
        // A directory from elsewhere may have a file of this name.
        let is_foreign = !is_needed && self.inputs.has_file(&named.path) && self.inputs.tree_of(&named.path).is_none();
        let is_there = is_foreign || self.layout.is_data(&named.path) || self.inputs.has_directory(&named.path);
        let before = work.snapshot(&source);
        let mut given = GivenFile { named, before, sent: None };
        let is_full = self.given.iter().filter(|given| given.sent.is_some()).count() + self.inputs.trees.len()
            >= SINGLE_FILES_MAX;
        // Opening a pipe would wait for its writer.
        let open = || regular_file(&source).and_then(|_| open_current(&source).map_err(|error| reason(&error)));
        let shown = self.layout.shown(&source);
        let unread =
            |why: String| if self.given.is_empty() { why } else { format!("cannot read {}: {why}", shown.display()) };
        let (file, about) = match (goes && !is_there && (is_needed || before.0.is_some())).then(open) {
            Some(Ok(opened)) if is_needed || !is_full => opened,
            Some(Err(why)) if is_needed => return Ok(Err(unread(why))),
            unsent => {
                let too_many = || format!("at most {SINGLE_FILES_MAX} files do");
                let why = unsent.map(|opened| opened.err().unwrap_or_else(too_many));
                self.notices.extend(
                    why.map(|why| (NoticeKind::Differs, format!("{} does not go along: {why}", shown.display()))),
                );
                self.given.push(given);
                return Ok(Ok(0));
            }
        };
        given.before.0 = Some(ShortHash::stamp(&about));
        let blob = loop {
            let stored = match (&file).rewind() {
                Err(error) => Err(TransferError::Local(error)),
                Ok(()) if given.named.is_common => {
                    work.uploads.store_common((&work.place, self.client), (&source, given.before), &file, &about).await
                }
                Ok(()) => work.uploads.store(&work.place, &source, &file, &about).await,
            };
            match stored {
                Ok(blob) => break blob,
                Err(TransferError::Local(error)) => {
                    return Ok(Err(format!("cannot read {}: {}", shown.display(), reason(&error))));
                }
                Err(TransferError::Node(error)) => match CliError::from(error) {
                    error if error.exit == ExitKind::NoDaemon => work.wait_for_node(self.client, error).await?,
                    // The node has no room for this one.
                    error => return Ok(Err(error.in_one_line())),
                },
            }
        };
        self.held.push(blob.clone());
        given.sent = Some(SentFile { blob, ..SentFile::new(self.layout.there(&given.named.path), &source, &about) });
        self.given.push(given);
        Ok(Ok(about.len()))
    }

    /// Stores the directories and the data. The inner error concerns only this file.
    async fn give_inputs(&mut self) -> Result<Result<JobFiles, String>, CliError> {
        let (work, layout) = (self.work, &self.layout);
        let mut files = JobFiles { data: layout.downloads(), ..JobFiles::default() };
        self.inputs = JobInputs::default();
        for (at, input) in layout.trees.iter().chain(&layout.data).enumerate() {
            let Ok(path) = String::from_utf8(layout.there(&input.place)) else {
                return Ok(Err(format!("the name of {} is not UTF-8 text", layout.shown(&input.place).display())));
            };
            let stored = loop {
                match work.inputs.get(&work.place, input, work.turns.is_contended(&input.place)).await {
                    Ok(stored) => break stored,
                    Err(error) if error.exit == ExitKind::NoDaemon => work.wait_for_node(self.client, error).await?,
                    Err(error) => return Ok(Err(error.in_one_line())),
                }
            };
            let CommandFile { blob, bytes, .. } = stored.entry.clone();
            if at < layout.trees.len() {
                files.sent.push(SentFile { blob, tree_bytes: bytes, ..SentFile::directory(path.into_bytes()) });
                files.bytes += bytes.unwrap_or(0);
                self.inputs.trees.push((input.place.clone(), stored));
            } else {
                // It is never put back: a file or a result with the same content must not release it.
                work.uploads.hold(&blob);
                files.data.push(as_data(CommandFile { path, ..stored.entry.clone() }));
                self.inputs.data.push(stored);
            }
        }
        for dir in layout.incomplete_directories().filter(|dir| !self.inputs.has_directory(dir) && !layout.is_data(dir))
        {
            let dir = layout.shown(dir);
            let advice = format!("to send all of it, add --in {}", shell_word(&dir.to_string_lossy()));
            let text =
                format!("in the directory {}, the command sees only files that it names; {advice}", dir.display());
            self.notices.push((NoticeKind::Differs, text));
        }
        Ok(Ok(files))
    }

    async fn run_once(&mut self) -> Result<RunEnd, CliError> {
        let failed = |why| Ok(RunEnd::Finished(Box::new(JobOutcome::failed(why))));
        let mut files = match self.give_inputs().await? {
            Ok(files) => files,
            Err(why) => return failed(why),
        };
        for named in self.layout.named.clone() {
            match self.give(named).await? {
                Ok(more) => files.bytes += more,
                Err(why) => return failed(why),
            }
        }
        files.sent.extend(self.given.iter().filter_map(|given| given.sent.clone()));
        // A file after `>>` has to be empty, and a link to a directory that stays here must not be in the way.
        let is_unsent = |given: &&GivenFile| {
            let is_gone = |path| self.inputs.tree_of(path).is_some() && Path::symlink_metadata(path).is_err();
            given.named.access != FileAccess::Any || is_gone(&given.named.path)
        };
        let unsent = self.given.iter().filter(is_unsent).map(|given| given.named.path.as_path());
        let hidden = self.layout.dirs.iter().flat_map(|dir| dir.ancestors()).chain(unsent);
        files.hidden = hidden.filter(|path| self.inputs.has_file(path)).map(Path::to_owned).collect();
        self.inputs.hidden.clone_from(&files.hidden);
        let body = match self.work.command.request(&self.layout, self.number, &self.name, &files) {
            Ok(body) => body.bytes,
            Err(error) => return failed(error.in_one_line()),
        };
        let work = self.work;
        // If this device fails, so does this program: waiting for more copies of the task would help nobody.
        let query = SubmitQuery { disks: Some(1), wait: None };
        let task = self.client.call(SUBMIT.call().query(&query).body(body)).await?.task_id;
        work.tasks.borrow_mut().insert(self.number, task.clone());
        loop {
            let ended = match end_of(self.client, &task).await {
                Ok(view) => self.finish(&view).await,
                Err(error) if error.exit == ExitKind::NotFound => Ok(RunEnd::Lost(error.in_one_line())),
                Err(error) => Err(error),
            };
            match ended {
                Err(error) if error.exit == ExitKind::NoDaemon => work.wait_for_node(self.client, error).await?,
                ended => return ended,
            }
        }
    }

    /// Fetches and writes the results of a task that has ended.
    async fn finish(&mut self, view: &ResultView) -> Result<RunEnd, CliError> {
        let (work, task) = (self.work, view.task_id.clone());
        let mut output = match command_output(view) {
            Some(output) => Some(output.complete(self.client).await),
            None => None,
        };
        let mut failure = (view.status() != Some(Status::Completed)).then(|| {
            let lines = output.as_mut().map_or_else(String::new, |output| output.take_last_lines(LINES));
            JobFailure { why: why(view), lines }
        });
        let left = OutputFiles::of(view.result.as_deref());
        self.notices.extend(left.older_device(view.device.as_deref()));
        let mut commit = ResultCommit::new(
            work,
            (self.number, &self.name),
            &self.layout,
            (&self.given, &self.inputs),
            failure.is_none(),
        );
        let away = self.marks.away();
        let fetched = commit.fetch(&left, &away).await;
        match &fetched {
            Err(error) if error.exit == ExitKind::NotFound => return Ok(RunEnd::Lost(error.in_one_line())),
            Err(error) if error.exit == ExitKind::NoDaemon => return Err(error.clone()),
            _ => {}
        }
        work.uploads.put_back(self.client, self.held.drain(..)).await;
        let streams = command_output(view).into_iter().flat_map(CommandOutput::blobs);
        for blob in left.blobs().map(str::to_owned).chain(streams).collect::<HashSet<_>>() {
            work.uploads.release(self.client, &blob).await;
        }
        let postponed = || Ok(RunEnd::Finished(Box::new(JobOutcome { is_postponed: true, ..JobOutcome::default() })));
        let arrivals = match fetched {
            Ok(arrivals) => arrivals,
            Err(_) if !self.marks.away().is_empty() || !away.is_empty() => return postponed(),
            Err(error) => {
                return Ok(RunEnd::Finished(Box::new(JobOutcome {
                    task,
                    output,
                    ..JobOutcome::failed(error.in_one_line())
                })));
            }
        };
        let written: HashSet<_> = arrivals.iter().map(|arrival| arrival.path.as_path()).collect();
        self.turn.wait_for(|path| written.contains(path)).await;
        if commit.touches(&self.marks.away(), &arrivals, &left) {
            return postponed();
        }
        let has_output = output.as_ref().is_some_and(|output| output.bytes() > 0) && !work.command.watches;
        // Nothing is awaited from here on, so no signal and no other file comes between results, journal and notices.
        let removed = left.details.iter().flat_map(|details| &details.removed);
        let removed = removed.filter_map(|name| self.layout.back(&device_path(name).ok()?));
        let in_trees = self.inputs.given(work, arrivals.iter().map(|arrival| arrival.path.clone()).chain(removed));
        let notices = match commit.seeing(&in_trees).write(arrivals, &left, has_output.then(|| task.clone()))? {
            CommitOutcome::Stale(path) => {
                let is_named = self.layout.named.iter().any(|named| named.path == path);
                work.turns.contend(self.inputs.tree_of(&path).filter(|_| !is_named).unwrap_or(&path));
                let path = self.layout.shown(&path);
                let text = format!("several commands change {}, so they run one after the other", path.display());
                self.notices.push((NoticeKind::Differs, text));
                return Ok(RunEnd::Again(format!("other commands kept changing {}", path.display())));
            }
            CommitOutcome::Ended { notices, problem } => {
                failure = failure.or(problem.map(JobFailure::new));
                notices
            }
        };
        let missing = output.as_ref().and_then(|output| output.missing(&task));
        let failure = failure.or(missing.map(|missing| JobFailure::new(missing.in_one_line())));
        let printed = JournalEntry::new(self.layout.file(), None, FileState::Printed);
        let when_printed = (has_output && failure.is_none()).then_some(printed);
        Ok(RunEnd::Finished(Box::new(JobOutcome { task, output, failure, notices, when_printed, is_postponed: false })))
    }
}

/// Why a task did not complete.
fn why(view: &ResultView) -> String {
    let on = view.device.as_ref().map_or_else(String::new, |device| format!(" on {device}"));
    let why =
        view.error.as_ref().map_or_else(|| view.status.clone(), |error| crate::software::error_words(&error.message));
    format!("{why}{on}")
}
