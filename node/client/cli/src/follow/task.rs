//! Waits for tasks, reports their progress, and decides when to give up.

use crate::client::{ApiClient, ClientError};
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::progress::{OpenQuestion, ProgressReporter, transfers};
use crate::software::SoftwareProgress;
use rc_node_base::units::show_duration;
use rc_node_client::follow::{InterruptionNotices, NoFitTimer, suspension_words};
pub(crate) use rc_node_client::follow::{NoFitReason, WaitLimits, fits_nowhere};
use rc_node_model::api::{ArrivalQuery, ResultView, TaskDetail};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reasons::{CodedReason, ReasonKind, failed_attempt, optional_words};
use rc_node_model::routes::{NOT_LIVE, TASK, WAIT, WaitRequest};
pub(crate) use rc_node_outcome::task_end::{end_of, is_end, outlast_restart};
use rc_scheduler::Status;
use serde::Deserialize;
use std::cell::RefCell;
use std::collections::HashSet;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior};

const POLL: Duration = Duration::from_millis(500);
/// Shorter tasks need no second connection for progress reports.
const FIRST_POLL: Duration = Duration::from_millis(50);

/// How long a task waits before that is reported in the middle of a command's output.
const SAY_AFTER: Duration = Duration::from_secs(5);

/// How a wait ended.
#[derive(Debug)]
pub(crate) enum WaitOutcome {
    /// The task ended.
    Settled(Box<ResultView>),
    /// The time limit passed; holds the task's last known state.
    TimedOut(WatchedState),
    /// No device is suitable.
    NoFit(NoFitReason),
    /// Ctrl-C or another signal.
    Interrupted,
}

/// The state of a task that has not ended, for messages.
#[derive(Debug, Default)]
pub(crate) struct WatchedState {
    status: Option<Status>,
    /// Status, device, progress and reason.
    pub(crate) words: String,
    /// The words from the progress on; empty if the task reports none.
    progress: String,
    /// The reason, if the task is pending and nothing else is known.
    only_reason: Option<String>,
    /// The words without the time until the next attempt, and that time in seconds.
    retry: Option<(String, u64)>,
}

impl WatchedState {
    fn new(task: &TaskDetail) -> Self {
        let status = task.status();
        let on = task.device.as_ref().map_or_else(String::new, |device| format!(" on {device}"));
        let done = task.progress.map(|percent| format!("{percent} % done"));
        let after_comma = done.as_ref().map_or_else(String::new, |done| format!(", {done}"));
        let said = task.progress_text.as_ref().map_or_else(String::new, |said| format!(" ({said})"));
        let head = format!("{}{on}{after_comma}{said}", task.status);
        let reason = optional_words(task.cause.as_ref(), task.detail.as_ref().or(task.reason.as_ref()));
        let why = reason.map_or_else(String::new, |why| format!(": {why}"));

        Self {
            status,
            words: suspension_words(task).unwrap_or_else(|| format!("{head}{why}")),
            progress: done
                .map(|done| format!("{done}{said}{why}"))
                .or_else(|| suspension_words(task))
                .unwrap_or_default(),
            only_reason: reason.filter(|_| status == Some(Status::Pending) && head == task.status).map(str::to_owned),
            retry: match task.cause.as_ref().map(CodedReason::kind) {
                Some(ReasonKind::RetryIn { attempt, error, seconds }) => {
                    Some((format!("{head}: {}", failed_attempt(*attempt, error.as_deref())), *seconds))
                }
                _ => None,
            },
        }
    }

    /// The state of a task for which no device is suitable.
    pub(crate) fn pending(why: &NoFitReason) -> Self {
        Self { status: Some(Status::Pending), words: format!("{}: {}", Status::Pending, why.words), ..Self::default() }
    }

    /// Separates the state from what changes with every look at it: the time until the next attempt, or else the time
    /// that has passed.
    fn countdown(&self, passed: Duration) -> (&str, String) {
        match &self.retry {
            Some((words, seconds)) => (words, format!("(next attempt in {seconds} s)")),
            None => (&self.words, format!("({})", show_duration(passed))),
        }
    }
}

/// Whether a task with this status has no device now.
pub(crate) const fn waits_for_device(status: Option<Status>) -> bool {
    matches!(status, Some(Status::Pending | Status::Queued | Status::Retrying))
}

/// The error for a task that has not ended within the time limit.
pub(crate) fn timed_out(state: &WatchedState, hint: String) -> CliError {
    let (had, why) = match state.status {
        Some(Status::Pending | Status::Queued | Status::Assigned) => ("had not started", state.words.as_str()),
        Some(Status::Retrying) => ("was waiting for its next attempt", state.words.as_str()),
        // Nothing but its progress explains why it still runs.
        _ => ("was still running", state.progress.as_str()),
    };
    CliError::new(ExitKind::WaitTimedOut, format!("the task {had} when the wait ended"), why, hint)
}

/// Waits for one task and reports its progress.
pub(crate) async fn one(
    client: &mut ApiClient,
    id: &str,
    limits: WaitLimits,
    interrupt: &mut InterruptListener,
    progress: &mut ProgressReporter,
) -> Result<WaitOutcome, CliError> {
    let start = Instant::now();
    let mut poll = client.another();
    let bars = progress.share();
    let fetching = RefCell::new(None);
    let asked = transfers::running(&bars, client.another(), &fetching, end_of(client, id));
    tokio::pin!(asked);

    let mut tick = tokio::time::interval_at(start + FIRST_POLL, POLL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut state = WatchedState { words: "its state is unknown".to_owned(), ..WatchedState::default() };
    let mut no_fit = NoFitTimer::default();
    let mut unfit = None;
    let mut waiting = WaitReasonReporter::default();
    let mut software = SoftwareProgress::new(progress.share());
    // One look at least: on a busy machine the time may be over before the first one.
    let mut looked = false;
    let mut absence: Option<ClientError> = None;

    loop {
        let deadline = sleep_until(limits.timeout.map(|timeout| start + timeout));
        tokio::select! {
            biased;
            view = &mut asked => {
                progress.clear();
                return Ok(WaitOutcome::Settled(Box::new(view?)));
            }
            () = interrupt.hit() => return Ok(WaitOutcome::Interrupted),
            () = deadline, if looked => {
                progress.clear();
                if let Some(error) = absence {
                    return Err(error.into());
                }
                return Ok(unfit.map_or(WaitOutcome::TimedOut(state), WaitOutcome::NoFit));
            }
            _ = tick.tick() => {}
        }

        looked = true;
        absence = None;
        let task = match poll.call(TASK.of(id).query(&NOT_LIVE)).await {
            // The request for the end waits for the node.
            Err(error) if error.is_node_away() => {
                absence = Some(error);
                no_fit = NoFitTimer::default();
                continue;
            }
            task => task?,
        };
        if is_end(task.status()) {
            // The end is not final yet: it is stored on one disk only.
            continue;
        }

        state = WatchedState::new(&task);
        fetching.replace(fetched_blobs(&task, &bars));

        // The node asks other devices about software, and one of them may be slow to answer.
        let is_preparing = tokio::select! {
            biased;
            is_preparing = software.of_task(&mut poll, &task) => is_preparing,
            view = &mut asked => return Ok(WaitOutcome::Settled(Box::new(view?))),
            () = interrupt.hit() => return Ok(WaitOutcome::Interrupted),
        };
        if is_preparing {
            (no_fit, unfit) = Default::default();
            continue;
        }

        waiting.note(&task, &state, progress);
        let (now, ticking) = state.countdown(start.elapsed());
        progress.tell(&format!("{} {now}", task.task_id), &ticking);

        unfit = NoFitReason::of(&task);
        if let Some(why) = no_fit.verdict(&task)
            && limits.needs_device
        {
            progress.clear();
            return Ok(WaitOutcome::NoFit(why));
        }
    }
}

/// The blobs that the task's device has to fetch, if the task has a device.
fn fetched_blobs(task: &TaskDetail, bars: &ProgressReporter) -> Option<ArrivalQuery> {
    if waits_for_device(task.status()) {
        return None;
    }
    let holder = task.device_id.clone()?;
    Some(transfers::blobs_of(bars, task.payload.as_ref()?.get().as_bytes(), Some(holder)))
}

/// Reports why a task waits where no status line does: output that goes to a file, or a command that owns the terminal.
#[derive(Default)]
struct WaitReasonReporter {
    since: Option<Instant>,
    /// The reason that was reported last.
    said: Option<String>,
    interruptions: InterruptionNotices,
}

impl WaitReasonReporter {
    fn note(&mut self, task: &TaskDetail, state: &WatchedState, progress: &mut ProgressReporter) {
        if let Some(notice) = self.interruptions.of_lost_work(task) {
            progress.notice(&notice);
        }
        // A command may wait for the answer to an open question, which says enough.
        if progress.is_mute()
            && OpenQuestion::count() == 0
            && let Some(notice) = self.interruptions.of_rest(task).or_else(|| self.interruptions.of_origin(task))
        {
            progress.notice(&notice);
        }

        if !waits_for_device(task.status()) {
            self.since = None;
            self.said = None;
            return;
        }
        let since = *self.since.get_or_insert_with(Instant::now);
        if progress.is_mute() && since.elapsed() >= SAY_AFTER && self.said != task.reason {
            let why = state.only_reason.as_ref().unwrap_or(&state.words);
            progress.notice(&format!("rc-node: waiting: {why}"));
            self.said.clone_from(&task.reason);
        }
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// A task whose end the node could not report.
#[derive(Debug, Deserialize)]
pub(crate) struct UnreportedEnd {
    /// The task's id.
    pub(crate) task_id: String,
    /// The reason.
    pub(crate) problem: ApiProblem,
}

/// How a wait for many tasks ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ManyEnded {
    /// The end of every task was reported.
    All,
    /// The time limit passed.
    TimedOut,
    /// Ctrl-C or another signal.
    Interrupted,
}

/// Waits for many tasks and calls `settled` for each as it ends.
pub(crate) async fn many(
    client: &mut ApiClient,
    ids: &[String],
    timeout: Option<Duration>,
    interrupt: &mut InterruptListener,
    progress: &mut ProgressReporter,
    mut settled: impl FnMut(Result<ResultView, UnreportedEnd>),
) -> Result<ManyEnded, CliError> {
    let start = Instant::now();
    let total = ids.len();
    let mut done = 0;
    let report = |end| {
        settled(end);
        done += 1;
        if done == total || done % 100 == 0 {
            progress.tell(&format!("{done} of {total} done"), &format!("({})", show_duration(start.elapsed())));
        }
    };

    let ended = tokio::select! {
        ended = report_ends(client, ids, report) => ended.map(|()| ManyEnded::All),
        () = interrupt.hit() => Ok(ManyEnded::Interrupted),
        () = sleep_until(timeout.map(|timeout| start + timeout)) => Ok(ManyEnded::TimedOut),
    };
    progress.clear();

    if ended == Ok(ManyEnded::TimedOut) {
        // The wait has failed if the node is away.
        client.another().connect().await?;
    }
    ended
}

/// Reports the end of each task once, also if the node restarts meanwhile.
async fn report_ends(
    client: &mut ApiClient,
    ids: &[String],
    mut report: impl FnMut(Result<ResultView, UnreportedEnd>),
) -> Result<(), CliError> {
    let mut open = ids.to_vec();
    loop {
        let mut ended = Vec::new();
        let mut invalid = None;
        let body = crate::describe::request::to_json(&WaitRequest { ids: open.clone() });
        let read = client
            .post_lines(&WAIT.call().uri, body, |line| {
                match parse_end(line) {
                    Ok(Err(end)) if *end.problem.code == *ErrorCode::Stopping.word() => {}
                    Ok(end) => {
                        ended.push(end.as_ref().map_or_else(|end| &end.task_id, |view| &view.task_id).clone());
                        report(end);
                    }
                    Err(error) => invalid = Some(error.to_string()),
                }
                invalid.is_none()
            })
            .await;

        if let Some(why) = invalid {
            return Err(CliError::new(ExitKind::Failed, "cannot understand the node's answer", why, ""));
        }
        if ended.len() >= open.len() {
            return Ok(());
        }

        let ended: HashSet<_> = ended.into_iter().collect();
        open.retain(|id| !ended.contains(id));
        let cut = ClientError::Broken(format!("{} of {} results had arrived", ids.len() - open.len(), ids.len()));
        outlast_restart(client, read.err().unwrap_or(cut).into()).await?;
    }
}

fn parse_end(line: &[u8]) -> serde_json::Result<Result<ResultView, UnreportedEnd>> {
    serde_json::from_slice(line).map(Ok).or_else(|_| serde_json::from_slice(line).map(Err))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn state(status: &str, progress: Option<u8>, cause: Option<ReasonKind>) -> WatchedState {
        let task = json!({
            "task_id": "t", "status": status, "device": "pixel", "progress": progress, "attempts": [], "disks": 0,
            "cause": cause.map(CodedReason::from), "trace_id": "", "requirements": null, "retry": null,
            "required_permissions": [],
        });
        WatchedState::new(&serde_json::from_str(&task.to_string()).unwrap())
    }

    #[test]
    fn a_state_stays_the_same_while_its_countdown_runs() {
        let retry = |seconds| ReasonKind::RetryIn { attempt: 1, error: Some("task_error: x".to_owned()), seconds };
        let long = state("retrying", None, Some(retry(3)));
        let short = state("retrying", None, Some(retry(1)));
        let first = long.countdown(Duration::ZERO);
        let second = short.countdown(Duration::ZERO);
        assert_eq!(first.0, second.0);
        assert_eq!(
            (first.0, &*first.1),
            ("retrying on pixel: attempt 1 failed (task_error: x)", "(next attempt in 3 s)")
        );
        let running = state("running", None, None);
        assert_eq!(running.countdown(Duration::from_secs(20)), ("running on pixel", "(20 s)".to_owned()));
    }

    #[test]
    fn only_progress_explains_a_task_that_still_runs() {
        let why = |progress, cause| timed_out(&state("running", progress, cause), String::new()).why;
        assert_eq!(why(Some(40), None), "40 % done");
        assert_eq!(why(None, Some(ReasonKind::LongRun { hours: 2 })), "");
    }
}
