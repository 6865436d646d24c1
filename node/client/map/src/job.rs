//! Runs the command for one file or group: sends the files that it names, waits for the task's end, and has the results written.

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
use crate::trees::JobInputs;
use crate::turns::CommitTurn;
use crate::work::{JobFiles, MapContext};
use futures_util::future::{LocalBoxFuture, OptionFuture};
use rc_node_base::text::strip_os_error_code;
use rc_node_client::deliver::{ForeignBuilder, OutputFiles, ResultTerms, device_path};
use rc_node_client::describe::DevicePath;
use rc_node_model::api::ResultView;
use rc_node_model::reasons::Repetition;
use rc_node_outcome::command_output::{CommandOutput, command_output};
use rc_node_outcome::task_end::TaskRun;
use rc_node_outcome::task_end::{end_of, outlast_restart};
use rc_scheduler::{RerunCause, Status};
use std::collections::HashSet;
use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};
use tokio::sync::oneshot;

/// How often the command runs again, because its results were lost with their device or build on an older file.
const AGAIN_MAX: u32 = 3;
/// `undo` takes back so much of the work of `watch` at a time.
const WATCH_RUN_TIME: Duration = Duration::from_hours(1);
/// Lines of a failed command's standard error that are shown.
const LINES: usize = 8;

/// The file at `path`, which must be a regular one.
pub(crate) fn regular_file(path: &Path) -> Result<Metadata, String> {
    match fs::metadata(path) {
        Ok(about) if about.is_file() => Ok(about),
        Ok(about) if about.is_dir() => Err("is a directory; to send it, add --in '{}'".to_owned()),
        Ok(_) => Err("not a regular file".to_owned()),
        Err(_) if DevicePath::parse(path.as_os_str()).is_some() => {
            Err("no such file here; name the files of another device on the command line".to_owned())
        }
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
    /// It has to run again, for this cause and in these words.
    Again(RerunCause, String),
    /// Its task was cancelled, and it goes into the batch of detached commands.
    AgainDetached,
    /// It has missed a program, which the job has now.
    AgainWithProgram,
}

/// The work on one file or group.
struct MapJob<'a> {
    work: &'a MapContext,
    client: &'a mut ApiClient,
    number: u64,
    /// The files as they were typed, and for people.
    names: &'a [OsString],
    name: String,
    subject: &'a CommandSubject,
    /// An earlier process has sent it, and this is still the run of that process.
    was_sent: bool,
    is_adopted: bool,
    layout: JobLayout,
    marks: DirectoryMarks,
    turn: CommitTurn<'a>,
    given: Vec<GivenFile>,
    inputs: JobInputs,
    /// The software of its latest run, if programs were added to that of the line.
    software: Option<Vec<String>>,
    /// The blobs that it still uses.
    held: Vec<String>,
    /// Its share of the [window](crate::inline_window) for small files.
    inline_bytes: u64,
    notices: Vec<PendingNotice>,
    /// The runs that do not count, and the device of the latest run.
    repeated: Vec<Repetition>,
    device: String,
    began: SystemTime,
}

impl MapContext {
    /// Runs the command for these files, unless it was `sent` before. Poll these futures first in the order in
    /// which they were made. An error concerns all files.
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
        mut sent: Option<Box<SentCommand>>,
    ) -> Result<JobOutcome, CliError> {
        let command = &self.command;
        let typed = &names[..names.len().min(command.template.group_size())];
        let template = subject.template(&command.template);
        let failed = |why| {
            // Its place may be reserved.
            drop(self.turns.enter(number, Vec::new()));
            Ok(JobOutcome::failed(why))
        };
        let mut layout = match JobLayout::new(&command.here, typed, number, &template, &command.file_flags) {
            Ok(layout) => layout,
            Err(error) => return failed(reason(&error)),
        };
        let typed = if matches!(subject, CommandSubject::Files) { typed } else { &[] };
        sent.iter().for_each(|sent| layout.restore(&sent.layout));
        if let Err(error) = self.check_disks(layout.dirs.iter().map(AsRef::as_ref)) {
            return failed(error.in_one_line());
        }

        let turn = self.turns.enter(number, self.ordered_paths(&layout));
        let inputs = JobInputs::default();
        let name = shown(names);
        let given = Vec::new();
        let notices = Vec::new();
        let marks = if command.watches { DirectoryMarks::new(&layout) } else { DirectoryMarks::default() };
        let mut job = MapJob {
            work: self,
            client,
            number,
            names,
            name,
            subject,
            was_sent: sent.is_some(),
            is_adopted: false,
            layout,
            marks,
            turn,
            given,
            inputs,
            software: None,
            held: Vec::new(),
            inline_bytes: 0,
            notices,
            repeated: Vec::new(),
            device: String::new(),
            began: SystemTime::now(),
        };
        if sent.is_none() {
            job.note_differences(typed);
        }

        let sent_stamps: Option<HashSet<_>> = sent.as_ref().map(|sent| sent.given.iter().map(|it| it.0).collect());
        let mut again = 0;
        let mut finished = loop {
            job.turn.wait_to_start(|path| job.layout.own_index(path).is_some()).await;
            let end = match sent.take() {
                Some(sent) => Box::pin(job.adopt(*sent)).await,
                None => job.run_once().await,
            };
            self.tasks.borrow_mut().remove(&number);
            self.inline.borrow_mut().release(std::mem::take(&mut job.inline_bytes));
            self.uploads.put_back(job.client, job.held.drain(..)).await;
            job.given.clear();

            let (cause, why) = match end? {
                RunEnd::Finished(finished) => break *finished,
                RunEnd::AgainDetached | RunEnd::AgainWithProgram => continue,
                RunEnd::Again(cause, why) => (cause, why),
            };

            // With its key, `watch` would only get the same task again.
            let is_futile = again == AGAIN_MAX || command.watches && cause == RerunCause::LostDevice;
            if let Some(done) = sent_stamps.as_ref().and_then(|sent| crate::resume::done_since(self, typed, sent)) {
                break done;
            } else if is_futile {
                break JobOutcome::failed(why);
            }

            again += 1;
            job.repeated.push(Repetition::new(cause, &std::mem::take(&mut job.device), &why));
        };
        if finished.failure.is_none() && !finished.is_detached {
            self.begun.note(names, CommandStep::Done);
        }
        finished.repeated = job.repeated;
        finished.notices.splice(..0, job.notices);
        Ok(finished)
    }
}

impl MapJob<'_> {
    async fn run_once(&mut self) -> Result<RunEnd, CliError> {
        let work = self.work;
        let failed = |why| Ok(RunEnd::Finished(Box::new(JobOutcome::failed(why))));
        let is_detached = work.hand_over.has_begun();
        let files = match self.give_all(is_detached).await? {
            Ok(_) if is_detached != work.hand_over.has_begun() => return Ok(RunEnd::AgainDetached),
            Ok(files) if is_detached => JobFiles { is_detached, following: Default::default(), ..files },
            Ok(files) => files,
            Err(why) => return failed(why),
        };
        work.begun.name_earlier_run(self.client, &work.place, self.names).await;
        let body = match work.command.request(&self.layout, &self.name, &files) {
            Ok(task) if is_detached => return Ok(self.detached(None, Some(task))),
            Ok(task) => work.command.tasks.encode(task),
            Err(error) => return failed(error.in_one_line()),
        };
        drop(files);

        if let Some(task) = work.earlier_tasks.take(self.client, &body).await {
            work.tasks.borrow_mut().insert(self.number, task.clone());
            return self.follow_to_end(&task, None).await;
        }
        work.begun.note(self.names, CommandStep::Sent);
        let SubmittedTask { id: task, end } = loop {
            let SubmitFailure { error, may_be_accepted } = match work.submitter.submit(body.clone()).await {
                Ok(task) => break task,
                Err(failure) => failure,
            };
            // With its key, `watch` finds its task again.
            let may_run_twice = may_be_accepted && !work.command.watches;
            let cause = RerunCause::Unconfirmed;
            if error.exit != ExitKind::NoDaemon || may_run_twice && !work.command.may_rerun_anywhere(cause) {
                return Err(error);
            }

            self.repeated
                .extend(may_run_twice.then(|| Repetition::new(cause, "", "the node stopped before it confirmed it")));
            outlast_restart(self.client, error).await?;
        };
        work.tasks.borrow_mut().insert(self.number, task.clone());
        work.earlier_tasks.add(&body, &task);
        self.follow_to_end(&task, Some(end)).await
    }

    /// Waits for the end of the task, which may be `streamed`, and writes its results.
    async fn follow_to_end(
        &mut self,
        task: &str,
        mut streamed: Option<oneshot::Receiver<ResultView>>,
    ) -> Result<RunEnd, CliError> {
        let work = self.work;
        work.begun.note(self.names, CommandStep::Accepted(task));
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
                    // Its request is still under way.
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
    fn note_copies(&self, view: &ResultView, left: &OutputFiles) {
        let mut window = self.work.inline.borrow_mut();
        window.note_results(left.bytes());
        // A result with blobs counts as stored on one disk, however fast the link is.
        if left.stored_blobs().next().is_none() {
            window.note_end(self.inline_bytes, view.disks);
        }
    }

    /// Says so if the results would create the folder of their file again. `watch` waits for such a folder.
    fn lost_folder(&self) -> Option<String> {
        let is_beside = !self.work.command.watches && self.work.command.mirror.is_none();
        let dir = self.layout.files().filter_map(Path::parent).find(|dir| is_beside && !dir.exists())?;
        Some(match self.work.check_disks([dir]) {
            Ok(()) => format!("its folder {} was renamed or removed meanwhile", self.layout.shown(dir).display()),
            Err(error) => error.in_one_line(),
        })
    }

    /// Fetches and writes the results of a task that has ended.
    async fn finish(&mut self, view: &ResultView) -> Result<RunEnd, CliError> {
        let work = self.work;
        let task = view.task_id.clone();
        self.repeated.extend_from_slice(Repetition::listed(view.cause.as_ref()));
        self.device = view.device.clone().unwrap_or_default();
        if let Some(why) = self.lost_folder() {
            return Ok(RunEnd::Finished(Box::new(JobOutcome { task, ..JobOutcome::failed(why) })));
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

        let hint = output.as_ref().and_then(|output| self.hint(view, output));
        let mut failure = (view.status() != Some(Status::Completed)).then(|| {
            let lines = output.as_mut().map_or_else(String::new, |output| output.take_last_lines(LINES));
            // A program that could not start has written nothing itself.
            let repeats = |line: &str| view.error.as_ref().is_some_and(|error| error.message == line);
            let is_repeated = lines.trim().strip_prefix("rc-node: ").is_some_and(repeats);
            JobFailure {
                why: why(work, view),
                lines: Vec::from_iter(lines.lines().filter(|_| !is_repeated).chain(hint.as_deref())).join("\n"),
                has_failed_task: true,
            }
        });
        let left = OutputFiles::of(view.result.as_deref());
        self.note_copies(view, &left);
        self.notices.extend(left.older_device(view.device.as_deref()));
        self.notices.extend(left.withheld_notices().map(|(_, text)| (NoticeKind::Differs, text)));
        let mut commit = ResultCommit::new(
            work,
            (self.number, &self.name),
            &self.layout,
            (&self.given, &self.inputs),
            failure.is_none(),
        );
        commit.task = &view.task_id;
        commit.members.extend(self.subject.member(self.number));
        if self.was_sent {
            commit.mark_as_sent(self.is_adopted);
        }
        let away = self.marks.away();
        let times = [view.started_at.as_ref(), view.finished_at.as_ref()];
        let run =
            view.device_id.as_ref().and_then(|device| TaskRun::new(&task, device, times, view.resource_usage.clone()));
        let fetched = tokio::select! {
            biased;
            fetched = commit.fetch(&left, &away) => fetched,
            never = Box::pin(work.notice_slow_results(&self.name, view)) => match never {},
        };
        match &fetched {
            Err(error) if error.exit == ExitKind::NotFound => {
                return Ok(handover::without_files(work, self.client, &task, error).await);
            }
            Err(error) if error.exit == ExitKind::NoDaemon => return Err(error.clone()),
            _ => {}
        }
        // A retry needs the files, which give way when their room is needed.
        let may_be_retried = failure.is_some() && work.command.job.is_some() && work.command.grant.is_none();
        let as_sent = may_be_retried.then(|| self.as_sent(Some(&task)));
        work.uploads.put_back(self.client, self.held.drain(..).filter(|_| !may_be_retried)).await;
        // Files that come back as they were sent are released already, or had no blob.
        let sent: HashSet<_> = self.given.iter().filter_map(|given| Some(given.sent.as_ref()?.blob.as_str())).collect();
        let streams = command_output(view).into_iter().flat_map(CommandOutput::blobs);
        for blob in streams {
            work.uploads.release(self.client, &blob).await;
        }
        let blobs: HashSet<_> = left.stored_blobs().filter(|blob| !sent.contains(blob)).map(str::to_owned).collect();
        let postponed = || Ok(RunEnd::Finished(Box::new(JobOutcome { is_postponed: true, ..JobOutcome::default() })));
        let mut arrivals = match fetched {
            Ok(arrivals) => arrivals,
            Err(_) if !self.marks.away().is_empty() || !away.is_empty() => return postponed(),
            Err(error) => {
                return Ok(RunEnd::Finished(Box::new(JobOutcome {
                    task,
                    output,
                    ..JobOutcome::failed(work.unwritten(&error))
                })));
            }
        };
        let mut terms = ResultTerms {
            are_named: !self.layout.outs.is_empty(),
            links: self.inputs.folder_hints().links,
            ..ResultTerms::default()
        };
        if self.layout.has_folder() {
            let time = self.began..SystemTime::now();
            work.input_state(&self.inputs).date_results(&mut arrivals, |results| left.date(results, time, None));
            terms.folder = work.command.mirror.is_none().then(|| work.command.here.clone());
            terms.builder = ForeignBuilder::of(self.client, view, &arrivals).await;
        }
        let written: HashSet<_> = arrivals.iter().map(|arrival| arrival.path.as_path()).collect();
        // An earlier command may be waiting for the end of this one.
        work.tasks.borrow_mut().remove(&self.number);
        self.turn.wait_for(|path| written.contains(path)).await;
        if commit.touches(&self.marks.away(), &arrivals, &left) {
            return postponed();
        }
        if let Err(error) = work.check_disks(written.iter().filter_map(|path| path.parent())) {
            return Ok(RunEnd::Finished(Box::new(JobOutcome::failed(error.in_one_line()))));
        }
        let has_output = output.as_ref().is_some_and(|output| output.bytes() > 0) && !work.command.watches;
        commit.has_stdout = output.as_ref().is_some_and(|output| !output.stdout().is_empty());
        let printed = commit.printed_entry();
        // Nothing is awaited from here on, so no signal and no other file comes between results, journal and notices.
        if work.command.watches {
            work.writer.split_after(WATCH_RUN_TIME);
        }
        let _turn = work.writer.begin(&left, terms);
        let removed = left.details.iter().flat_map(|details| &details.removed);
        let removed = removed.filter_map(|name| self.layout.back(&device_path(name).ok()?));
        let in_trees = self.inputs.given(work, arrivals.iter().map(|arrival| arrival.path.clone()).chain(removed));
        let notices = match commit.seeing(&in_trees).write(arrivals, &left, has_output.then(|| task.clone()))? {
            CommitOutcome::Stale(path) => {
                work.unsynced.add([], blobs);
                let is_named = self.layout.index_of(&path).is_some();
                work.turns.contend(self.inputs.tree_of(&path).filter(|_| !is_named).unwrap_or(&path));
                let path = self.layout.shown(&path);
                let text = format!("several commands change {}, so they run one after the other", path.display());
                self.notices.push((NoticeKind::Differs, text));
                return Ok(RunEnd::Again(
                    RerunCause::Conflict,
                    format!("other commands kept changing {}", path.display()),
                ));
            }
            CommitOutcome::Ended { mut notices, problem, has_unfetched } => {
                if has_unfetched {
                    notices.push((
                        NoticeKind::NotFetched,
                        format!("{}: to get all results: rc-node result {task} --out DIR", self.name),
                    ));
                } else {
                    work.unsynced.add([], blobs);
                }
                failure = failure.or(problem.map(|why| JobFailure::new(why + &left.rescue(&task))));
                notices
            }
        };
        let missing = output.as_ref().and_then(|output| output.missing(&task));
        let failure = failure.or(missing.map(|missing| JobFailure::new(missing.in_one_line())));
        let when_printed = (has_output && failure.is_none()).then_some(printed);
        let device = view.device.clone();
        let sent = as_sent;
        let outcome =
            JobOutcome { task, output, failure, notices, when_printed, run, device, sent, ..JobOutcome::default() };
        Ok(RunEnd::Finished(Box::new(outcome)))
    }
}

/// Why a task did not complete.
fn why(work: &MapContext, view: &ResultView) -> String {
    let on = view.device.as_ref().map_or_else(String::new, |device| format!(" on {device}"));
    let why = view
        .error
        .as_ref()
        .map_or_else(|| view.status.clone(), |error| work.command.tasks.error_words(view, &error.message));
    format!("{why}{on}")
}
