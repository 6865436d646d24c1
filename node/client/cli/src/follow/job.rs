//! Shows a `map`, a batch or a flow, and waits for its end.

mod gain;
pub(crate) mod idle_devices;
pub(crate) mod output;
pub(crate) mod pace;
mod stall;
mod usage;

use crate::args::{ResultsFormat, TaskSelection};
use crate::batch::results;
use crate::deliver::aftermath::has_ended;
use crate::dialog::StderrDialog;
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::output::{BatchActionResult, FormatPrinter, OutputFormat, progress_line};
use crate::progress::ProgressReporter;
use crate::session::NodeSession;
use rc_node_client::follow::JobFollower;
use rc_node_client::resolve::{JobIntent, JobTarget};
use rc_node_model::api::{BatchDone, BatchView};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::endpoint::ApiEndpoint;
use rc_node_model::map_job::MapJobView;
use rc_node_model::routes::{
    BATCH, BATCH_REMARKS, BATCH_TASKS_SHOWN_MAX, BatchListQuery, BatchQuery, MAP_JOB, NOT_LIVE, RETRY_BATCH,
    RetryQuery, TASK,
};
use stall::BatchStallDetector;
use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of failed tasks that are listed after a wait.
pub(crate) const LISTED: u32 = 100;
/// Most batches in a list.
pub(crate) const BATCHES_MAX: u32 = 200;

/// Lists batches or flows.
pub(crate) async fn list(
    session: &mut NodeSession,
    route: ApiEndpoint<Vec<BatchView>, BatchListQuery>,
    limit: u32,
    format: OutputFormat,
) -> Result<u8, CliError> {
    // One more tells whether there are more.
    let mut batches =
        session.client.call(route.call().query(&BatchListQuery { limit: Some((limit + 1).min(BATCHES_MAX)) })).await?;
    let more = match batches.len() {
        found if found > limit as usize => "there are more; use --limit to show them".to_owned(),
        found if found == BATCHES_MAX as usize => format!("a list has at most the newest {BATCHES_MAX}"),
        _ => String::new(),
    };

    batches.truncate(limit as usize);
    FormatPrinter::stdout(format).list(&batches)?;
    if !more.is_empty() {
        ProgressReporter::stderr().notice(&more);
    }
    Ok(ExitKind::Ok.code())
}

/// The batch with some of its tasks, which may take several requests.
pub(crate) async fn look(
    session: &mut NodeSession,
    id: &str,
    tasks: TaskSelection,
    limit: u32,
) -> Result<BatchView, CliError> {
    let query = |listed: usize, from| BatchQuery {
        tasks: Some(tasks.word().to_owned()),
        limit: Some(BATCH_TASKS_SHOWN_MAX.min(limit as usize - listed)),
        from,
    };

    let mut view = session.client.call(BATCH.of(id).query(&query(0, None))).await?;
    while let Some(last) = view.tasks.last()
        && view.more
        && view.tasks.len() < limit as usize
    {
        let next = BATCH.of(&view.batch_id).query(&query(view.tasks.len(), Some(last.index + 1)));
        let next = session.client.call(next).await?;
        view.more = next.more && !next.tasks.is_empty();
        view.tasks.extend(next.tasks);
    }
    Ok(view)
}

/// Prints the batch and the requested tasks.
pub(crate) async fn print<W: std::io::Write>(
    session: &mut NodeSession,
    output: &mut FormatPrinter<W>,
    view: &BatchView,
) -> Result<(), CliError> {
    if view.more {
        ProgressReporter::stderr().notice("there are more tasks; use --limit to show them");
    } else if view.total > BATCH_TASKS_SHOWN_MAX && !view.tasks.is_empty() && view.completed + view.failed < view.total
    {
        ProgressReporter::stderr().notice("the tasks of parts that were not submitted have no ids, and are not listed");
    }

    if output.format() == OutputFormat::Id {
        let ids: String = view
            .tasks
            .iter()
            .filter(|task| !task.task_id.is_empty())
            .map(|task| format!("{}\n", task.task_id))
            .collect();
        return output.text(&ids);
    }

    let is_for_people = matches!(output.format(), OutputFormat::Table | OutputFormat::Wide);
    let job = delivery_of(session, view).await?;
    let has_ends = is_for_people && view.completed + view.failed > 0;
    let usage = if has_ends && job.is_none() { usage::total(session, view).await } else { None };
    let batch = job.as_ref().map_or(Some(&view.batch_id), |job| job.progress.detached.as_ref().map(|it| &it.batch_id));
    let mut remarks = match batch.filter(|_| has_ends) {
        // The job is shown without its remarks rather than not at all.
        Some(batch) => session.client.call(BATCH_REMARKS.of(batch)).await.unwrap_or_default(),
        None => Default::default(),
    };

    if let Some(job) = &job {
        remarks.add(&job.progress.repeated, None);
        remarks.add_suspensions(&job.progress.suspensions);
        tell_of_results(job);
    }
    let (device, devices) = job.map(|job| (job.device, job.devices)).unzip();
    output.one(&usage::BatchSummary { view, device: device.flatten(), devices, usage, remarks })?;
    if is_for_people && !view.tasks.is_empty() {
        output.text("\n")?;
        output.list(&view.tasks)?;
    }
    Ok(())
}

/// The device that gets the results of a job, and the results that wait for it; `None` if the user fetches the results.
async fn delivery_of(session: &mut NodeSession, view: &BatchView) -> Result<Option<MapJobView>, CliError> {
    if !view.job_kind().writes_own_results() {
        return Ok(None);
    }
    Ok(Some(session.client.call(MAP_JOB.of(&view.batch_id)).await?))
}

/// Prints the remarks about a job whose details are not shown.
async fn tell_remarks(session: &mut NodeSession, view: &BatchView) {
    // The job is shown without its remarks rather than not at all.
    let remarks = session.client.call(BATCH_REMARKS.of(&view.batch_id)).await.unwrap_or_default();
    for text in remarks.lines() {
        let text = crate::software::remark_for_shell(text, view.failed > 0);
        ProgressReporter::stderr().notice(&format!("rc-node: {text}"));
    }
    if let Ok(Some(job)) = delivery_of(session, view).await {
        tell_of_results(&job);
    }
}

/// When a terminal gets the details of a job after a wait. Pipes always get them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobDetails {
    Always,
    /// For a caller that goes on with a [`JobEnding`].
    AfterFailure,
}

impl JobDetails {
    pub(crate) fn are_shown<W: std::io::Write>(self, view: &BatchView, output: &FormatPrinter<W>) -> bool {
        self == Self::Always || !output.is_for_terminal() || over_code(view) != ExitKind::Ok.code()
    }
}

/// Waits until all tasks have ended, then prints the batch and the requested tasks.
pub(crate) async fn wait_for<W: std::io::Write>(
    session: &mut NodeSession,
    id: &str,
    timeout: Option<Duration>,
    (tasks, limit): (TaskSelection, u32),
    details: JobDetails,
    output: &mut FormatPrinter<W>,
) -> Result<u8, CliError> {
    match wait_over(session, id, timeout, "batch").await? {
        BatchWaitOutcome::Code(code) => Ok(code),
        BatchWaitOutcome::Over(view) => {
            let has_outputs = !view.job_kind().writes_own_results();
            let shows_outputs = output.is_for_terminal() && has_outputs;
            if shows_outputs {
                // The batch's outcome counts, also if an output is missing.
                match results::print(session, &view.batch_id, ResultsFormat::Table, LISTED).await {
                    Err(error) if error.exit == ExitKind::Failed => error.print(),
                    printed => printed?,
                }
            }
            if !details.are_shown(&view, output) {
                tell_remarks(session, &view).await;
                return Ok(over_code(&view));
            }

            if shows_outputs {
                output.text("\n")?;
            }
            let view = look(session, &view.batch_id, tasks, limit).await?;
            output.look_at_the_clock();
            print(session, output, &view).await?;
            if output.format() == OutputFormat::Table && !shows_outputs && has_outputs {
                ProgressReporter::stderr().notice(&format!("the outputs: rc-node batch results {}", view.batch_id));
            }
            Ok(over_code(&view))
        }
    }
}

/// Waits until all tasks have ended and reports the outcome by exit code only.
pub(crate) async fn wait_silently(
    session: &mut NodeSession,
    id: &str,
    timeout: Option<Duration>,
    what: &str,
) -> Result<u8, CliError> {
    Ok(match wait_over(session, id, timeout, what).await? {
        BatchWaitOutcome::Code(code) => code,
        BatchWaitOutcome::Over(view) => over_code(&view),
    })
}

/// How a wait ended.
pub(crate) enum BatchWaitOutcome {
    /// All tasks have ended.
    Over(Box<BatchView>),
    /// The wait ended early; holds the exit code.
    Code(u8),
}

/// The exit code for a batch whose tasks have all ended.
pub(crate) const fn over_code(view: &BatchView) -> u8 {
    match (view.completed, view.failed + view.cancelled + view.forgotten) {
        (_, 0) => ExitKind::Ok.code(),
        (0, _) => ExitKind::Failed.code(),
        _ => ExitKind::SomeFailed.code(),
    }
}

/// Time for the look at the end of a wait with a time limit.
const LAST_LOOK_TIME: Duration = Duration::from_secs(2);

/// Waits until all tasks of a batch have ended; shows a progress bar on a terminal.
pub(crate) async fn wait_over(
    session: &mut NodeSession,
    id: &str,
    timeout: Option<Duration>,
    what: &str,
) -> Result<BatchWaitOutcome, CliError> {
    let mut interrupt = InterruptListener::arm()?;
    let mut progress = ProgressReporter::stderr();
    let began = Instant::now();
    let mut stuck = BatchStallDetector::default();
    let mut job = JobFollower::begin(&mut session.client, id).await?;
    let id = job.view.batch_id.clone();
    let later = format!("rc-node wait {id} (the {what} continues)");

    while !job.view.is_over() {
        let view = &job.view;
        let next = job.pause;
        if progress.is_terminal() {
            progress.tell(&progress_line(view, stuck.delays.for_progress_line().as_deref()), "");
        }

        if timeout.is_some_and(|timeout| began.elapsed() >= timeout) {
            progress.clear();
            return Err(CliError::new(
                ExitKind::WaitTimedOut,
                format!("{what} {id} was still running when the wait ended"),
                format!("{} of {} tasks completed, {} failed", view.completed, view.total, view.failed),
                later,
            ));
        }

        stuck.check(&mut session.client, &job, &mut progress).await;
        let left = timeout.map_or(next, |timeout| timeout.saturating_sub(began.elapsed()).min(next));
        let look = async {
            tokio::time::sleep(left).await;
            let limit = timeout.map_or(Duration::MAX, |timeout| timeout.saturating_sub(began.elapsed()));
            match tokio::time::timeout(limit.max(LAST_LOOK_TIME), job.look(&mut session.client)).await {
                Ok(looked) => looked,
                // The wait is over. It has failed if the node is still away.
                Err(_) => session.client.another().connect().await,
            }
        };

        tokio::select! {
            looked = look => looked?,
            () = interrupt.hit() => {
                progress.notice(&later);
                return Ok(BatchWaitOutcome::Code(interrupt.code()));
            }
        }
    }

    progress.clear();
    Ok(BatchWaitOutcome::Over(Box::new(job.view)))
}

pub(crate) fn print_done<W: std::io::Write>(
    output: &mut FormatPrinter<W>,
    done: &BatchDone,
    word: &'static str,
) -> Result<u8, CliError> {
    output.one(&BatchActionResult { done, word })?;
    Ok(match (done.tasks, done.refused) {
        (_, 0) => ExitKind::Ok,
        (0, _) => ExitKind::Failed,
        _ => ExitKind::SomeFailed,
    }
    .code())
}

/// Finds what a text means, and tells the user if a job is also meant.
pub(crate) async fn resolve(session: &mut NodeSession, text: &str, intent: JobIntent) -> Result<JobTarget, CliError> {
    Ok(rc_node_client::resolve::resolve(&mut session.client, text, intent, &StderrDialog).await?)
}

/// The text for the routes of tasks. A job means its first task that is among the `preferred`, or else its first
/// failed one, or its first.
pub(crate) async fn one_task(
    session: &mut NodeSession,
    text: &str,
    preferred: TaskSelection,
) -> Result<String, CliError> {
    let Some(job) = resolve(session, text, JobIntent::Inspect).await?.job else { return Ok(text.to_owned()) };
    for which in [preferred, TaskSelection::Failed, TaskSelection::All] {
        if let Some(task) =
            look(session, &job.batch_id, which, 5).await?.tasks.into_iter().find(|it| !it.task_id.is_empty())
        {
            let notice = format!(
                "rc-node: this is task {} of the {} ({}): {}",
                task.index + 1,
                job.kind,
                task.status,
                task.task_id
            );
            ProgressReporter::stderr().notice(&notice);
            return Ok(task.task_id);
        }
    }
    Ok(text.to_owned())
}

/// The exit code for a task that has ended with `code`. A newer job with the task's name must not seem to have succeeded.
pub(crate) fn with_namesake(code: u8, namesake: Option<&BatchView>) -> u8 {
    match namesake {
        Some(job) if code == ExitKind::Ok.code() && job.failed > 0 => over_code(job),
        _ => code,
    }
}

/// Sorts texts into jobs and the ids of tasks.
pub(crate) async fn resolve_all(
    session: &mut NodeSession,
    texts: &[String],
    intent: JobIntent,
) -> Result<(Vec<JobTarget>, Vec<String>), CliError> {
    let mut jobs = Vec::new();
    let mut tasks = Vec::new();
    for text in texts {
        let target = resolve(session, text, intent).await?;
        if target.job.is_some() { jobs.push(target) } else { tasks.push(target.id) }
    }
    Ok((jobs, tasks))
}

/// Prints the errors of several parts of one command, and returns the exit code for all.
pub(crate) fn joint_code(ends: Vec<Result<u8, CliError>>) -> u8 {
    let code_of =
        |end: Result<u8, CliError>| end.inspect_err(CliError::print).unwrap_or_else(|error| error.exit.code());
    let is_early =
        |code: u8| !has_ended(code) && ![ExitKind::NotFound, ExitKind::Ambiguous].map(ExitKind::code).contains(&code);
    let join = |all, next| if all == next || is_early(next) { next } else { ExitKind::SomeFailed.code() };
    ends.into_iter().map(code_of).reduce(join).unwrap_or(ExitKind::Ok.code())
}

/// Names the line that writes the results of a `map`, while the cluster keeps them.
pub(crate) fn tell_of_results(job: &MapJobView) {
    if let Some((line, device)) = job.attach_line.as_ref().zip(job.device.as_ref()) {
        ProgressReporter::stderr().notice(&format!("rc-node: `{line}` on {device} writes the results"));
    }
}

/// Whether files went along with the first failed task of a batch or a flow.
async fn has_failed_with_files(session: &mut NodeSession, id: &str) -> Option<bool> {
    let view =
        look(session, id, TaskSelection::Failed, 1).await.ok().filter(|view| !view.job_kind().writes_own_results())?;
    let payload = session.client.call(TASK.of(&view.tasks.first()?.task_id).query(&NOT_LIVE)).await.ok()?.payload?;
    Some(!CommandPayload::decode(payload.get().as_bytes()).files.is_unset())
}

/// Retries the failed tasks of a job, and on request the `cancelled` ones.
pub(crate) async fn retry(session: &mut NodeSession, id: &str, cancelled: bool) -> Result<BatchDone, CliError> {
    if has_failed_with_files(session, id).await == Some(true) {
        ProgressReporter::stderr()
            .notice("rc-node: a retry has the files as they were sent; for the present ones, submit the tasks again");
    }
    let done = session.client.call(RETRY_BATCH.of(id).query(&RetryQuery { cancelled })).await?;
    // Other batches have no such job.
    session.client.call(MAP_JOB.of(&done.batch_id)).await.iter().for_each(tell_of_results);
    Ok(done)
}
