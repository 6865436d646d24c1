//! Waits for tasks, reports their progress, and decides when to give up.

use super::error::{CliError, Exit};
use super::interrupt::Interrupt;
use super::output::plain;
use super::progress::Progress;
use crate::api::Problem;
use crate::api::model::{ResultView, TaskDetail, status_filter};
use crate::base::units::show_duration;
use crate::client::Client;
use crate::model::routes::{NOT_LIVE, RESULT, ResultQuery, TASK, WAIT, WaitRequest};
use rc_scheduler::{Reason, Status};
use serde::Deserialize;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior};

const POLL: Duration = Duration::from_millis(500);
/// Shorter tasks need no second connection for progress reports.
const FIRST_POLL: Duration = Duration::from_millis(50);
/// Length of one waiting request in seconds; it is repeated until the task ends.
const ASK_SECONDS: f64 = 3_600.0;
/// Time for devices to be found and to report their capabilities, before a task counts as one that no device can run.
pub(super) const NO_FIT_AFTER: Duration = Duration::from_secs(5);

/// How long a task waits before that is reported in the middle of a command's output.
const SAY_AFTER: Duration = Duration::from_secs(5);

/// The reason of a pending task that waits for other tasks.
pub(super) const WAITS_FOR_TASKS: &str = Reason::WaitingDependency.word();
/// The reason of a task that no device is suitable for, which rarely changes by itself.
pub(super) const NO_DEVICE: &str = Reason::NoEligibleDevice.word();

/// The reason of a task whose data is on a device that is offline.
pub(super) const NO_DATA: &str = Reason::NotEnoughReplicas.word();

/// Whether no device can take the task now. If a suitable device is merely busy, the task is queued instead.
pub(super) fn fits_nowhere(status: &str, reason: Option<&str>) -> bool {
    status == Status::Pending.word() && reason.is_some_and(|reason| reason != WAITS_FOR_TASKS)
}

/// Limits on waiting.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Limits {
    /// Stop after this long.
    pub(super) timeout: Option<Duration>,
    /// Stop when no device has been suitable for this long.
    pub(super) no_fit_after: Option<Duration>,
}

/// How a wait ended.
#[derive(Debug)]
pub(super) enum Ended {
    /// The task ended.
    Settled(Box<ResultView>),
    /// The time limit passed; holds the task's state in words.
    TimedOut(String),
    /// No device is suitable; holds the reason in words.
    NoFit(String),
    /// Ctrl-C or another signal.
    Interrupted,
}

/// Whether a status is final.
pub(super) fn is_end(status: &str) -> bool {
    status_filter(status).is_some_and(Status::is_terminal)
}

/// Whether a task with this status has no device now.
pub(super) fn waits_for_device(status: &str) -> bool {
    matches!(Status::from_word(status), Some(Status::Pending | Status::Queued | Status::Retrying))
}

/// The error for a task that has not ended within the time limit; `state` is its state in words.
pub(super) fn timed_out(state: String, hint: String) -> CliError {
    let status = state.split([' ', ':', ',']).next().unwrap_or_default();
    let (had, why) = match Status::from_word(status) {
        Some(Status::Pending | Status::Queued | Status::Assigned) => ("had not started", state.as_str()),
        Some(Status::Retrying) => ("was waiting for its next attempt", state.as_str()),
        // Nothing but its progress explains why it still runs.
        _ => ("was still running", state.split_once(", ").map_or("", |(_, progress)| progress)),
    };
    CliError::new(Exit::WaitTimedOut, format!("the task {had} when the wait ended"), why, hint)
}

/// Waits for a task's end, however long that takes.
pub(super) async fn end_of(client: &mut Client, id: &str) -> Result<ResultView, CliError> {
    loop {
        let view = client.call(RESULT.of(id).query(&ResultQuery { wait: Some(ASK_SECONDS) })).await?;
        if is_end(&view.status) {
            return Ok(view);
        }
    }
}

/// Waits for one task and reports its progress.
pub(super) async fn one(
    client: &mut Client,
    id: &str,
    limits: Limits,
    interrupt: &mut Interrupt,
    progress: &mut Progress,
) -> Result<Ended, CliError> {
    let start = Instant::now();
    let mut poll = client.another();
    let asked = end_of(client, id);
    tokio::pin!(asked);
    let mut tick = tokio::time::interval_at(start + FIRST_POLL, POLL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut no_fit_since = None;
    let mut state = String::from("its state is unknown");
    let mut no_fit = None;
    let mut waiting = Waiting::default();
    // One look at least: on a busy machine the time may be over before the first one.
    let mut looked = false;
    loop {
        let deadline = sleep_until(limits.timeout.map(|timeout| start + timeout));
        tokio::select! {
            biased;
            view = &mut asked => {
                progress.clear();
                return Ok(Ended::Settled(Box::new(view?)));
            }
            () = interrupt.hit() => return Ok(Ended::Interrupted),
            () = deadline, if looked => {
                progress.clear();
                return Ok(no_fit.map_or(Ended::TimedOut(state), Ended::NoFit));
            }
            _ = tick.tick() => {}
        }
        let task = poll.call(TASK.of(id).query(&NOT_LIVE)).await?;
        looked = true;
        if is_end(&task.status) {
            // The end is not final yet: it is stored on one disk only.
            continue;
        }
        state = describe(&task);
        waiting.note(&task, &state, progress);
        let (now, ticking) = countdown(&state, start.elapsed());
        progress.tell(&format!("{} {now}", task.task_id), &ticking);
        let reason = task.reason.as_deref();
        let no_device = reason == Some(NO_DEVICE);
        no_fit = (no_device || fits_nowhere(&task.status, reason))
            .then(|| task.detail.map_or_else(|| "no device meets its requirements".to_owned(), |why| plain(&why)));
        // Only this reason has a time limit; a busy or paused device becomes available again. So may the device that
        // went offline with the task.
        let no_device = no_device && task.attempts.is_empty();
        no_fit_since = no_fit_since.filter(|_| no_device).or_else(|| no_device.then(Instant::now));
        let too_long = |since: Instant| limits.no_fit_after.is_some_and(|after| since.elapsed() >= after);
        if no_fit_since.is_some_and(too_long) {
            progress.clear();
            return Ok(Ended::NoFit(no_fit.unwrap_or_default()));
        }
    }
}

/// Reports why a task waits where no status line does: output that goes to a file, or a command that owns the terminal.
#[derive(Default)]
struct Waiting {
    since: Option<Instant>,
    /// The reason that was reported last.
    said: Option<String>,
}

impl Waiting {
    fn note(&mut self, task: &TaskDetail, state: &str, progress: &mut Progress) {
        if !waits_for_device(&task.status) {
            *self = Self::default();
            return;
        }
        let since = *self.since.get_or_insert_with(Instant::now);
        if progress.is_mute() && since.elapsed() >= SAY_AFTER && self.said != task.reason {
            let why = state.strip_prefix("pending: ").unwrap_or(state);
            progress.notice(&format!("rc-node: waiting: {why}"));
            self.said.clone_from(&task.reason);
        }
    }
}

/// Separates a state from what changes with every look at it: the time until the next attempt, or else the time that has
/// passed.
fn countdown(state: &str, passed: Duration) -> (&str, String) {
    match state.rsplit_once("; the next one begins in ") {
        Some((state, left)) => (state, format!("(next attempt in {left})")),
        None => (state, format!("({})", show_duration(passed))),
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

fn describe(task: &TaskDetail) -> String {
    let mut text = task.status.clone();
    if let Some(device) = &task.device {
        text.push_str(&format!(" on {device}"));
    }
    if let Some(progress) = task.progress {
        text.push_str(&format!(", {progress} % done"));
    }
    if let Some(said) = &task.progress_text {
        text.push_str(&format!(" ({said})"));
    }
    match (&task.detail, &task.reason) {
        (Some(why), _) | (None, Some(why)) => text.push_str(&format!(": {}", plain(why))),
        (None, None) => {}
    }
    text
}

/// A task whose end the node could not report.
#[derive(Debug, Deserialize)]
pub(super) struct Unreported {
    /// The task's id.
    pub(super) task_id: String,
    /// The reason.
    pub(super) problem: Problem,
}

/// How a wait for many tasks ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ManyEnded {
    /// The end of every task was reported.
    All,
    /// The time limit passed.
    TimedOut,
    /// Ctrl-C or another signal.
    Interrupted,
}

/// Waits for many tasks and calls `settled` for each as it ends.
pub(super) async fn many(
    client: &mut Client,
    ids: &[String],
    timeout: Option<Duration>,
    interrupt: &mut Interrupt,
    progress: &mut Progress,
    mut settled: impl FnMut(Result<ResultView, Unreported>),
) -> Result<ManyEnded, CliError> {
    let body = serde_json::to_vec(&WaitRequest { ids: ids.to_vec() })
        .map_err(|error| CliError::new(Exit::Failed, "cannot send the request", error.to_string(), ""))?;
    let start = Instant::now();
    let total = ids.len();
    let mut done = 0;
    let mut invalid = None;
    let call = WAIT.call();
    let stream = client.post_lines(&call.uri, body, |line| {
        let view = serde_json::from_slice(line).map(Ok);
        match view.or_else(|_| serde_json::from_slice(line).map(Err)) {
            Ok(view) => settled(view),
            Err(error) => invalid = Some(error.to_string()),
        }
        done += 1;
        let elapsed = format!("({})", show_duration(start.elapsed()));
        if done == total || done % 100 == 0 {
            progress.tell(&format!("{done} of {total} done"), &elapsed);
        }
        invalid.is_none()
    });
    let ended = tokio::select! {
        ended = stream => ended.map(|()| ManyEnded::All)?,
        () = interrupt.hit() => ManyEnded::Interrupted,
        () = sleep_until(timeout.map(|timeout| start + timeout)) => ManyEnded::TimedOut,
    };
    progress.clear();
    if let Some(why) = invalid {
        return Err(CliError::new(Exit::Failed, "cannot understand the node's answer", why, ""));
    }
    if ended == ManyEnded::All && done < total {
        return Err(CliError::new(
            Exit::NoDaemon,
            "lost the connection to the node",
            format!("{done} of {total} results had arrived"),
            "check `rc-node status`, then wait again; accepted tasks are not lost",
        ));
    }
    Ok(ended)
}

#[cfg(test)]
mod tests {
    use super::countdown;
    use std::time::Duration;

    #[test]
    fn a_state_stays_the_same_while_its_countdown_runs() {
        let told =
            |left| format!("retrying on pixel: attempt 1 failed (task_error: x); the next one begins in {left} s");
        let (long, short) = (told(3), told(1));
        let (first, second) = (countdown(&long, Duration::ZERO), countdown(&short, Duration::ZERO));
        assert_eq!(first.0, second.0);
        assert_eq!(
            (first.0, &*first.1),
            ("retrying on pixel: attempt 1 failed (task_error: x)", "(next attempt in 3 s)")
        );
        assert_eq!(countdown("running on pixel", Duration::from_secs(20)), ("running on pixel", "(20 s)".to_owned()));
    }
}
