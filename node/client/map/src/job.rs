//! Runs the command for one file or group: sends the files that it names, waits for the task's end, and has the results
//! written. A command may need several *runs*, each of which is a task. The crate's root explains the other words.

mod differences;
mod handover;
mod hint;
mod missed_program;
mod outcome;
mod sending;
mod slow_results;

pub use outcome::{JobFailure, JobOutcome};

use crate::begun::CommandStep;
use crate::client::ApiClient;
use crate::deliver::{CommitOutcome, GivenFile, ResultCommit};
use crate::error::{CliError, ExitKind};
use crate::layout::JobLayout;
use crate::notices::{NoticeKind, PendingNotice};
use crate::presence::DirectoryMarks;
use crate::sent::SentCommand;
use crate::shown;
use crate::subject::CommandSubject;
use crate::submitter::{SubmitFailure, SubmittedTask};
use crate::system::{has_other_names, id_of};
use crate::trees::JobInputs;
use crate::turns::CommitTurn;
use crate::work::{JobFiles, MapContext};
use futures_util::future::{LocalBoxFuture, OptionFuture};
use rc_node_base::text::strip_os_error_code;
use rc_node_client::deliver::{FetchedFile, ForeignBuilder, OutputFiles, ResultTerms, device_path};
use rc_node_client::describe::DevicePath;
use rc_node_model::api::ResultView;
use rc_node_model::reasons::{PastSuspension, Repetition};
use rc_node_outcome::command_output::{CommandOutput, command_output};
use rc_node_outcome::task_end::{TaskRun, end_of, outlast_restart};
use rc_scheduler::{RerunCause, Status};
use sending::SendError;
use std::collections::{HashMap, HashSet};
use std::ffi::OsString;
use std::fmt;
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tokio::sync::oneshot;

/// Limit on the reruns of a command whose results were lost with their device, or are based on an outdated file.
const RERUNS_MAX: u32 = 3;
/// One `undo` reverts the work that `watch` has done within this time.
const WATCH_RUN_TIME: Duration = Duration::from_hours(1);
/// The number of lines that are shown from the standard error of a failed command.
const STDERR_LINES: usize = 8;

/// The reason why a file cannot be sent with a command.
#[derive(Debug)]
pub(crate) enum UnreadableFile {
    Directory,
    NotRegular,
    /// The file is missing, and its name has the form of a path on another device.
    OnOtherDevice,
    /// The [grant](crate::grant::FileGrant) refuses the path, with this message.
    NotGranted(String),
    Io(io::Error),
}

impl fmt::Display for UnreadableFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory => f.write_str("is a directory; to send it, add --in '{}'"),
            Self::NotRegular => f.write_str("not a regular file"),
            Self::OnOtherDevice => {
                f.write_str("no such file here; name the files of another device on the command line")
            }
            Self::NotGranted(why) => f.write_str(why),
            Self::Io(error) => f.write_str(&io_reason(error)),
        }
    }
}

/// The metadata of the file at `path`, which must be a regular file.
pub(crate) fn regular_file(path: &Path) -> Result<Metadata, UnreadableFile> {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => Ok(metadata),
        Ok(metadata) if metadata.is_dir() => Err(UnreadableFile::Directory),
        Ok(_) => Err(UnreadableFile::NotRegular),
        Err(_) if DevicePath::parse(path.as_os_str()).is_some() => Err(UnreadableFile::OnOtherDevice),
        Err(error) => Err(UnreadableFile::Io(error)),
    }
}

fn io_reason(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::NotFound {
        "no such file".to_owned()
    } else {
        strip_os_error_code(error).to_lowercase()
    }
}

/// The end of one run of the command.
enum RunEnd {
    Finished(Box<JobOutcome>),
    /// The command has to run again. The string explains the cause to the user.
    Again(RerunCause, String),
    /// The job was detached meanwhile. The command's task, if any, was cancelled, and the command goes into the
    /// batch of detached commands.
    AgainDetached,
    /// The command lacked a program, which has now been added to the job's software.
    AgainWithProgram,
}

impl RunEnd {
    fn finished(outcome: JobOutcome) -> Self {
        Self::Finished(Box::new(outcome))
    }

    fn failed(why: String) -> Self {
        Self::finished(JobOutcome::failed(why))
    }

    fn postponed() -> Self {
        Self::finished(JobOutcome { is_postponed: true, ..JobOutcome::default() })
    }
}

/// The end of an attempt to write the results of a run.
enum WriteEnd {
    Finished(Box<JobOutcome>),
    /// Nothing was written, because another command has changed this file meanwhile.
    Conflict(PathBuf),
}

/// The work on one file or group: one command of the job.
struct MapJob<'a> {
    work: &'a MapContext,
    client: &'a mut ApiClient,
    number: u64,
    /// The files as they were typed.
    names: &'a [OsString],
    /// The same files, formatted for messages.
    name: String,
    subject: &'a CommandSubject,
    /// An earlier process has sent the command.
    was_sent: bool,
    /// The current run is still the run that the earlier process started.
    is_adopted: bool,
    layout: JobLayout,
    /// Tell whether the command's directories have gone away. Only `watch` has any marks.
    marks: DirectoryMarks,
    turn: CommitTurn<'a>,
    /// The files that the command names, as the current run got them.
    given: Vec<GivenFile>,
    inputs: JobInputs,
    /// A copy of the job's `MapContext::software`, taken when this command was last sent.
    sent_software: Option<Vec<String>>,
    /// The blobs that the command still uses.
    held: Vec<String>,
    /// The command's share of the [window](crate::inline_window) for small files.
    inline_bytes: u64,
    notices: Vec<PendingNotice>,
    /// The runs that were discarded and repeated.
    repeated: Vec<Repetition>,
    suspensions: Vec<PastSuspension>,
    /// The task of the current run, until its results are written.
    task: Option<String>,
    /// The device of the latest run.
    device: String,
    began: SystemTime,
}

impl MapContext {
    /// Runs the command for these files. If an earlier process has `sent` the command, follows that task instead. An error
    /// ends the whole job.
    ///
    /// A command takes its place in the commit order when its future is first polled. So the first polls have to come in
    /// the order of the calls.
    #[inline(never)]
    pub fn run<'a>(
        &'a self,
        client: &'a mut ApiClient,
        number: u64,
        names: &'a [OsString],
        subject: &'a CommandSubject,
        sent: Option<Box<SentCommand>>,
    ) -> LocalBoxFuture<'a, Result<JobOutcome, CliError>> {
        Box::pin(self.run_to_end(client, number, names, subject, sent))
    }

    async fn run_to_end(
        &self,
        client: &mut ApiClient,
        number: u64,
        names: &[OsString],
        subject: &CommandSubject,
        sent: Option<Box<SentCommand>>,
    ) -> Result<JobOutcome, CliError> {
        let command = &self.command;
        // With `-N0`, the group size is 0, and the command gets none of its names.
        let typed = &names[..names.len().min(command.template.group_size())];
        let template = subject.template(&command.template);

        let mut layout = match JobLayout::new(&command.here, typed, number, &template, &command.file_flags) {
            Ok(layout) => layout,
            Err(error) => return Ok(self.fail_before_start(number, io_reason(&error))),
        };
        if let Some(sent) = &sent {
            layout.restore(&sent.layout);
        }
        if let Err(error) = self.check_disks(layout.dirs.iter().map(AsRef::as_ref)) {
            return Ok(self.fail_before_start(number, error.in_one_line()));
        }

        let typed_files = if matches!(subject, CommandSubject::Files) { typed } else { &[] };
        let mut job = MapJob::new(self, client, number, names, subject, layout);
        job.was_sent = sent.is_some();
        if sent.is_none() {
            job.note_differences(typed_files);
        }
        let mut outcome = tokio::select! {
            biased;
            () = self.hand_over.hung_up() => return Ok(job.after_hangup()),
            outcome = job.run_with_reruns(typed_files, sent) => outcome?,
        };

        if outcome.failure.is_none() && !outcome.is_detached {
            self.begun.note(names, CommandStep::Done);
        }
        outcome.repeated = job.repeated;
        outcome.suspensions = job.suspensions;
        outcome.notices.splice(..0, job.notices);
        Ok(outcome)
    }

    /// Fails a command that has not started, and frees the turn that may be reserved for it.
    fn fail_before_start(&self, number: u64, why: String) -> JobOutcome {
        drop(self.turns.enter(number, Vec::new()));
        JobOutcome::failed(why)
    }
}

impl<'a> MapJob<'a> {
    /// Enters the command into the commit order.
    fn new(
        work: &'a MapContext,
        client: &'a mut ApiClient,
        number: u64,
        names: &'a [OsString],
        subject: &'a CommandSubject,
        layout: JobLayout,
    ) -> Self {
        let turn = work.turns.enter(number, work.ordered_paths(&layout));
        let marks = if work.command.watches { DirectoryMarks::new(&layout) } else { DirectoryMarks::default() };
        Self {
            work,
            client,
            number,
            names,
            name: shown(names),
            subject,
            was_sent: false,
            is_adopted: false,
            layout,
            marks,
            turn,
            given: Vec::new(),
            inputs: JobInputs::default(),
            sent_software: None,
            held: Vec::new(),
            inline_bytes: 0,
            notices: Vec::new(),
            repeated: Vec::new(),
            suspensions: Vec::new(),
            task: None,
            device: String::new(),
            began: SystemTime::now(),
        }
    }

    /// Runs the command until a run counts, or a further run would be futile.
    async fn run_with_reruns(
        &mut self,
        typed_files: &[OsString],
        mut sent: Option<Box<SentCommand>>,
    ) -> Result<JobOutcome, CliError> {
        let work = self.work;
        let sent_stamps: Option<HashSet<_>> =
            sent.as_ref().map(|sent| sent.given.iter().map(|(stamp, ..)| *stamp).collect());

        let mut reruns = 0;
        loop {
            self.wait_to_start().await;
            let end = match sent.take() {
                Some(sent) => Box::pin(self.adopt(*sent)).await,
                None => self.run_once().await,
            };

            self.task = None;
            work.tasks.borrow_mut().remove(&self.number);
            work.inline.borrow_mut().release(std::mem::take(&mut self.inline_bytes));
            work.uploads.put_back(self.client, self.held.drain(..)).await;
            self.given.clear();

            let (cause, why) = match end? {
                RunEnd::Finished(outcome) => return Ok(*outcome),
                RunEnd::AgainDetached | RunEnd::AgainWithProgram => continue,
                RunEnd::Again(cause, why) => (cause, why),
            };
            // If another run has changed the files in place since they were sent, a rerun would change them twice.
            if let Some(stamps) = &sent_stamps
                && let Some(outcome) = crate::resume::done_since(work, typed_files, stamps)
            {
                return Ok(outcome);
            }
            // Because of its idempotency key, `watch` would only get the same task again.
            if reruns == RERUNS_MAX || (work.command.watches && cause == RerunCause::LostDevice) {
                return Ok(JobOutcome::failed(why));
            }

            reruns += 1;
            self.repeated.push(Repetition::new(cause, &std::mem::take(&mut self.device), &why));
        }
    }

    /// Waits for the earlier commands that name one of the command's own files, also by another hard link.
    async fn wait_to_start(&self) {
        let has_links = |file: &&Path| file.metadata().is_ok_and(|found| found.is_file() && has_other_names(&found));
        let linked = Vec::from_iter(self.layout.files().filter(has_links).filter_map(id_of));
        let is_linked = |path: &Path| !linked.is_empty() && id_of(path).is_some_and(|id| linked.contains(&id));
        self.turn.wait_to_start(|path| self.layout.own_index(path).is_some() || is_linked(path)).await;
    }

    async fn run_once(&mut self) -> Result<RunEnd, CliError> {
        let work = self.work;
        let is_detached = work.hand_over.has_begun();
        let files = match self.give_all(is_detached).await {
            // The job was detached during the upload, so the files were prepared for the wrong kind of task.
            Ok(_) if is_detached != work.hand_over.has_begun() => return Ok(RunEnd::AgainDetached),
            Ok(files) if is_detached => JobFiles { is_detached, following: Default::default(), ..files },
            Ok(files) => files,
            Err(SendError::CommandFails(why)) => return Ok(RunEnd::failed(why)),
            Err(SendError::JobFails(error)) => return Err(error),
        };

        work.begun.warn_of_earlier_run(self.client, &work.place, self.names).await;
        let body = match work.command.request(&self.layout, &self.name, &files) {
            Ok(task) if is_detached => return Ok(self.detached(None, Some(task))),
            Ok(task) => work.command.tasks.encode(task),
            Err(error) => return Ok(RunEnd::failed(error.in_one_line())),
        };
        // The body has a copy of the inlined files, so they need not stay in memory while the task runs.
        drop(files);

        // An agent that was started again may have submitted this task already.
        if let Some(task) = work.earlier_tasks.take(self.client, &body).await {
            work.tasks.borrow_mut().insert(self.number, task.clone());
            return self.follow_to_end(&task, None).await;
        }

        work.begun.note(self.names, CommandStep::Sent);
        let SubmittedTask { id: task, end } = self.submit(&body).await?;
        work.tasks.borrow_mut().insert(self.number, task.clone());
        work.earlier_tasks.add(&body, &task);
        self.follow_to_end(&task, Some(end)).await
    }

    /// Submits the task. If the node restarts, submits it again, unless that could repeat the command's effects.
    async fn submit(&mut self, body: &[u8]) -> Result<SubmittedTask, CliError> {
        let work = self.work;
        loop {
            let SubmitFailure { error, may_be_accepted } = match work.submitter.submit(body.to_vec()).await {
                Ok(task) => return Ok(task),
                Err(failure) => failure,
            };

            // `watch` finds its task again by the idempotency key.
            let may_run_twice = may_be_accepted && !work.command.watches;
            let cause = RerunCause::Unconfirmed;
            if error.exit != ExitKind::NoDaemon || (may_run_twice && !work.command.may_rerun_anywhere(cause)) {
                return Err(error);
            }

            if may_run_twice {
                let unknown_device = "";
                self.repeated.push(Repetition::new(cause, unknown_device, "the node stopped before it confirmed it"));
            }
            outlast_restart(self.client, error).await?;
        }
    }

    /// Waits for the end of the task, and writes its results. The submitter may pass the end on through `streamed`;
    /// otherwise the node is asked for it.
    async fn follow_to_end(
        &mut self,
        task: &str,
        mut streamed: Option<oneshot::Receiver<ResultView>>,
    ) -> Result<RunEnd, CliError> {
        let work = self.work;
        work.begun.note(self.names, CommandStep::Accepted(task));
        self.task = Some(task.to_owned());
        loop {
            let end = async {
                match OptionFuture::from(streamed.take()).await {
                    Some(Ok(view)) => Ok(view),
                    _ => end_of(self.client, task).await,
                }
            };

            let view = tokio::select! {
                view = end => view,
                () = work.hand_over.begun() => {
                    // The request of `end` may still be in flight on the old client, so a new client takes its place.
                    *self.client = work.client();
                    match Box::pin(self.hand_over(task)).await? {
                        Some(end) => return Ok(end),
                        None => end_of(self.client, task).await,
                    }
                }
            };

            let ended = match view {
                Ok(view) => self.finish(&view).await,
                Err(error) if error.exit == ExitKind::NotFound => {
                    Ok(RunEnd::Again(RerunCause::LostDevice, error.in_one_line()))
                }
                Err(error) => Err(error),
            };

            match ended {
                Err(error) if error.exit == ExitKind::NoDaemon => outlast_restart(self.client, error).await?,
                ended => return ended,
            }
        }
    }

    /// Tells the window for small files whether the link keeps up.
    fn update_inline_window(&self, view: &ResultView, returned: &OutputFiles) {
        let mut window = self.work.inline.borrow_mut();
        window.note_results(returned.bytes());
        // The window takes a result on a single disk as a sign of a slow link. A result with blobs always counts as stored
        // on one disk, so it says nothing about the link.
        if returned.stored_blobs().next().is_none() {
            window.note_end(self.inline_bytes, view.disks);
        }
    }

    /// The reason to fail if the results would recreate the folder of their file. `watch` waits for such a folder instead.
    fn lost_folder(&self) -> Option<String> {
        if self.work.command.watches || self.work.command.mirror.is_some() {
            return None;
        }

        let dir = self.layout.files().filter_map(Path::parent).find(|dir| !dir.exists())?;
        Some(match self.work.check_disks([dir]) {
            Ok(()) => format!("its directory {} was renamed or removed meanwhile", self.layout.shown(dir).display()),
            Err(error) => error.in_one_line(),
        })
    }

    /// Handles a task that has ended: judges its output, and delivers its results unless the command has to run again.
    async fn finish(&mut self, view: &ResultView) -> Result<RunEnd, CliError> {
        self.repeated.extend_from_slice(Repetition::listed(view.cause.as_ref()));
        self.suspensions.extend_from_slice(PastSuspension::listed(view.cause.as_ref()));
        self.device = view.device.clone().unwrap_or_default();
        if let Some(why) = self.lost_folder() {
            return Ok(RunEnd::finished(JobOutcome { task: view.task_id.clone(), ..JobOutcome::failed(why) }));
        }

        let mut output = match command_output(view) {
            Some(output) => Some(output.complete(self.client).await),
            None => None,
        };
        if let Some(output) = &output
            && Box::pin(self.gets_missed_program(view, output)).await
        {
            // The earlier attempts have lacked the program, too.
            self.repeated.clear();
            return Ok(RunEnd::AgainWithProgram);
        }

        let failure = self.task_failure(view, output.as_mut());
        let returned = OutputFiles::of(view.result.as_deref());
        self.update_inline_window(view, &returned);
        self.notices.extend(returned.withheld_notices().map(|(_, text)| (NoticeKind::Differs, text)));

        self.deliver(view, &returned, output, failure).await
    }

    /// The failure of a task that did not complete. Takes the last lines out of its output.
    fn task_failure(&self, view: &ResultView, output: Option<&mut CommandOutput>) -> Option<JobFailure> {
        let hint = output.as_deref().and_then(|output| self.hint(view, output));
        if view.status() == Some(Status::Completed) {
            return None;
        }

        let stderr = output.map_or_else(String::new, |output| output.take_last_lines(STDERR_LINES));
        // A program that could not start has written nothing itself, so its output only repeats the task's error.
        let repeats_error =
            view.error.as_ref().is_some_and(|error| stderr.trim().strip_prefix("rc-node: ") == Some(&error.message));
        let mut lines = if repeats_error { Vec::new() } else { Vec::from_iter(stderr.lines()) };
        lines.extend(hint.as_deref());

        Some(JobFailure { why: failure_reason(self.work, view), lines: lines.join("\n"), has_failed_task: true })
    }

    /// Fetches the results, waits for the command's turn, and writes them.
    async fn deliver(
        &mut self,
        view: &ResultView,
        returned: &OutputFiles,
        output: Option<CommandOutput>,
        failure: Option<JobFailure>,
    ) -> Result<RunEnd, CliError> {
        let work = self.work;
        let task = view.task_id.clone();
        let run = task_run(view);
        let mut commit = ResultCommit::new(
            work,
            self.number,
            &self.name,
            &self.layout,
            &self.given,
            &self.inputs,
            failure.is_none(),
        );
        commit.task = &view.task_id;
        commit.members.extend(self.subject.member(self.number));
        if self.was_sent {
            commit.mark_as_sent(self.is_adopted);
        }

        let away = self.marks.away();
        let fetched = tokio::select! {
            biased;
            fetched = commit.fetch(returned, &away) => fetched,
            never = Box::pin(work.notice_slow_results(&self.name, view)) => match never {},
        };
        match &fetched {
            Err(error) if error.exit == ExitKind::NotFound => {
                return Ok(handover::without_files(work, self.client, &task, error).await);
            }
            Err(error) if error.exit == ExitKind::NoDaemon => return Err(error.clone()),
            _ => {}
        }

        // The user may retry a failed task of the job later. That needs the input blobs, so they are forgotten without
        // being released. The node still evicts them when it needs their room.
        let may_be_retried = failure.is_some() && work.command.job.is_some() && work.command.grant.is_none();
        let sent = may_be_retried.then(|| self.as_sent(Some(&task)));
        if may_be_retried {
            self.held.clear();
        } else {
            work.uploads.put_back(self.client, self.held.drain(..)).await;
        }
        for blob in command_output(view).into_iter().flat_map(CommandOutput::blobs) {
            work.uploads.release(self.client, &blob).await;
        }
        let blobs = self.new_blobs(returned);

        let mut arrivals = match fetched {
            Ok(arrivals) => arrivals,
            // A directory is away now, or was before the fetch. The results stay with the task until it is back.
            Err(_) if !self.marks.away().is_empty() || !away.is_empty() => return Ok(RunEnd::postponed()),
            Err(error) => {
                return Ok(RunEnd::finished(JobOutcome { task, output, ..JobOutcome::failed(work.unwritten(&error)) }));
            }
        };
        let mut terms = self.result_terms();
        if self.layout.has_folder() {
            let time = self.began..SystemTime::now();
            work.input_state(&self.inputs).date_results(&mut arrivals, |results| returned.date(results, time, None));
            terms.builder = ForeignBuilder::of(self.client, view, &arrivals).await;
        }

        let targets: HashSet<_> = arrivals.iter().map(|arrival| arrival.path.as_path()).collect();
        // An earlier command may be waiting in `wait_for_room` until a task leaves `tasks`. This task has to leave before
        // its command waits for the earlier commands, or they would wait for each other.
        work.tasks.borrow_mut().remove(&self.number);
        self.turn.wait_for(|path| targets.contains(path)).await;
        if commit.touches(&self.marks.away(), &arrivals, returned) {
            return Ok(RunEnd::postponed());
        }
        if let Err(error) = work.check_disks(targets.iter().filter_map(|path| path.parent())) {
            return Ok(RunEnd::failed(error.in_one_line()));
        }

        let outcome =
            JobOutcome { task, output, failure, run, device: view.device.clone(), sent, ..JobOutcome::default() };
        Ok(match self.write_results(commit, arrivals, returned, terms, blobs, outcome)? {
            WriteEnd::Finished(outcome) => RunEnd::Finished(outcome),
            WriteEnd::Conflict(path) => self.rerun_after_conflict(&path),
        })
    }

    /// Writes the fetched results, and completes `outcome`. The `blobs` are released once the results are on the disk.
    ///
    /// This function awaits nothing, so neither a signal nor another command can interrupt it: the results, the journal
    /// and the notices always agree.
    fn write_results(
        &self,
        mut commit: ResultCommit<'_>,
        arrivals: Vec<FetchedFile>,
        returned: &OutputFiles,
        terms: ResultTerms,
        blobs: HashSet<String>,
        mut outcome: JobOutcome,
    ) -> Result<WriteEnd, CliError> {
        let work = self.work;
        let task = &outcome.task;
        let output = outcome.output.as_ref();
        let has_output = output.is_some_and(|output| output.bytes() > 0) && !work.command.watches;
        commit.has_produced_anything = output.is_some_and(|output| !output.stdout().is_empty());
        let printed = commit.printed_entry();

        if work.command.watches {
            work.writer.split_after(WATCH_RUN_TIME);
        }
        let _writer_lock = work.writer.begin(returned, terms);
        let in_trees = self.touched_in_trees(&arrivals, returned);
        match commit.with_tree_files(&in_trees).write(arrivals, returned, has_output.then(|| task.clone()))? {
            CommitOutcome::Stale(path) => {
                work.unsynced.add([], blobs);
                return Ok(WriteEnd::Conflict(path));
            }
            CommitOutcome::Ended { mut notices, problem, has_unfetched } => {
                if has_unfetched {
                    let text = format!("{}: to get all results: rc-node result {task} --out DIR", self.name);
                    notices.push((NoticeKind::NotFetched, text));
                } else {
                    work.unsynced.add([], blobs);
                }
                outcome.failure = outcome.failure.or(problem.map(|why| JobFailure::new(why + &returned.rescue(task))));
                outcome.notices = notices;
            }
        }

        let missing = output.and_then(|output| output.missing(task));
        outcome.failure = outcome.failure.or(missing.map(|missing| JobFailure::new(missing.in_one_line())));
        outcome.when_printed = (has_output && outcome.failure.is_none()).then_some(printed);
        Ok(WriteEnd::Finished(Box::new(outcome)))
    }

    /// The result blobs that have to be released. Leaves out the files that come back as they were sent: their blobs are
    /// released with the inputs, and an inlined file had no blob.
    fn new_blobs(&self, returned: &OutputFiles) -> HashSet<String> {
        let sent: HashSet<_> = self.given.iter().filter_map(|given| Some(given.sent.as_ref()?.blob.as_str())).collect();
        returned.stored_blobs().filter(|blob| !sent.contains(blob)).map(str::to_owned).collect()
    }

    fn result_terms(&self) -> ResultTerms {
        let command = &self.work.command;
        ResultTerms {
            are_named: !self.layout.outs.is_empty(),
            links: self.inputs.folder_hints().links,
            folder: (self.layout.has_folder() && command.mirror.is_none()).then(|| command.here.clone()),
            ..ResultTerms::default()
        }
    }

    /// The files that were sent inside a directory, and that the command has changed or removed.
    fn touched_in_trees(&self, arrivals: &[FetchedFile], returned: &OutputFiles) -> HashMap<PathBuf, GivenFile> {
        let changed = arrivals.iter().map(|arrival| arrival.path.clone());
        let removed_names = returned.details.iter().flat_map(|details| &details.removed);
        let removed = removed_names.filter_map(|name| self.layout.back(&device_path(name).ok()?));
        self.inputs.given(self.work, changed.chain(removed))
    }

    /// Ends a run because another command has changed `path` meanwhile. From now on, the commands that use it run in order.
    fn rerun_after_conflict(&mut self, path: &Path) -> RunEnd {
        let is_named = self.layout.index_of(path).is_some();
        let contended = if is_named { path } else { self.inputs.tree_of(path).unwrap_or(path) };
        self.work.turns.contend(contended);

        let path = self.layout.shown(path);
        let text = format!("several commands change {}, so they run one after the other", path.display());
        self.notices.push((NoticeKind::Differs, text));
        RunEnd::Again(RerunCause::Conflict, format!("other commands kept changing {}", path.display()))
    }
}

/// Where and when a task ran.
fn task_run(view: &ResultView) -> Option<TaskRun> {
    let times = [view.started_at.as_ref(), view.finished_at.as_ref()];
    TaskRun::new(&view.task_id, view.device_id.as_ref()?, times, view.resource_usage.clone())
}

/// Why a task did not complete.
fn failure_reason(work: &MapContext, view: &ResultView) -> String {
    let on = view.device.as_ref().map_or_else(String::new, |device| format!(" on {device}"));
    let why = view
        .error
        .as_ref()
        .map_or_else(|| view.status.clone(), |error| work.command.tasks.error_words(view, &error.message));
    format!("{why}{on}")
}
