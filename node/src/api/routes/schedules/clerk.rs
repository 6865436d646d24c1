//! Submits the tasks of schedules when they are due. Each device does this for the schedules that it stores, and the rules
//! in `scheduler/src/schedule.rs` decide which of them acts.

use super::stored::{Log, Run, Schedule, logs, newest, read_work};
use super::work::submit;
use crate::api::model::ScheduledWork;
use crate::api::problem::{Code, Problem};
use crate::api::routes::batches::{cancel_all, look};
use crate::api::state::App;
use crate::base::clock;
use crate::node::api::NodeApi;
use rc_scheduler::schedule::{SETTLE_MS, Sight, Step};
use rc_scheduler::{Span, TaskId};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

/// Longest pause between two looks at schedules: another device may have changed one, or somebody set the clock.
const PAUSE_MS_MAX: u64 = 10_000;
const PAUSE_MS_MIN: u64 = 5;
/// Pause after an error, and while this device has not learned what the others did.
const PAUSE_MS_AGAIN: u64 = 2_000;
/// A pause that took this much longer means that the device was suspended.
const OVERSLEPT: Span = Span::from_secs(5);

/// The memory of a schedule, in milliseconds since 1970.
#[derive(Default)]
struct Known {
    /// The latest due time that is done.
    done_ms: u64,
    /// When its last run was last seen going.
    busy_ms: u64,
}

/// The memory of this device.
#[derive(Default)]
struct Clerk {
    /// Since when it has known what the others do, in milliseconds since 1970.
    since_ms: u64,
    known: HashMap<String, Known>,
}

impl<N: NodeApi> App<N> {
    /// Submits the tasks of the schedules that this device stores, until the node stops.
    pub async fn run_schedules(self) {
        let mut clerk = Clerk::default();
        while let Ok(here) = self.node().schedules().await {
            let now = clock::now();
            let now_ms = now.wall_ms;
            clerk.since_ms = now_ms.saturating_sub(now.mono.since(here.since).as_ms()) + SETTLE_MS;
            // Without a time from any clock that was set, nothing is due.
            let knows = here.is_synced && clock::known_ms().is_some();
            let mut next_ms = now_ms + if knows { PAUSE_MS_MAX } else { PAUSE_MS_AGAIN };
            let mut logs = None;
            for schedule in newest(here.stored.iter().map(|(report, _)| report).filter(|_| knows)).into_values() {
                let Some((report, turn)) = here.stored.iter().find(|(report, _)| report.id == schedule.stored_as)
                else {
                    continue;
                };
                let work = || read_work(report);
                let attended = clerk.attend(&self, &schedule, &work, *turn, &mut logs).await;
                next_ms = next_ms.min(attended.unwrap_or_else(|problem| {
                    tracing::warn!(schedule = schedule.name, error = %problem.detail, "cannot run a schedule now");
                    now_ms + PAUSE_MS_AGAIN
                }));
            }
            let pause_ms = next_ms.saturating_sub(clock::now().wall_ms).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX);
            let until = clock::now().mono + Span::from_ms(pause_ms);
            tokio::select! {
                () = tokio::time::sleep(Duration::from_millis(pause_ms)) => {}
                () = self.schedules_changed().notified() => {}
            }
            if clock::now().mono.since(until) > OVERSLEPT {
                // Lets the scheduler notice it, too, and begin a new incarnation.
                tokio::time::sleep(Duration::from_millis(PAUSE_MS_AGAIN)).await;
            }
        }
    }
}

impl Clerk {
    /// Does what is to be done for a schedule now, and returns when to look again, in milliseconds since 1970.
    async fn attend<N: NodeApi>(
        &mut self,
        app: &App<N>,
        schedule: &Schedule,
        work: &(dyn Fn() -> Result<ScheduledWork, Problem> + Sync),
        turn: usize,
        logs_now: &mut Option<BTreeMap<String, Log>>,
    ) -> Result<u64, Problem> {
        let now_ms = clock::now().wall_ms;
        let terms = &schedule.terms;
        // A later version may have stored it, or this device does not know the time zone. Others do.
        let Ok(times) = terms.due_times() else { return Ok(now_ms + PAUSE_MS_MAX) };
        let known = self.known.entry(terms.id.clone()).or_default();
        let done_ms = known.done_ms.max(terms.after_ms);
        let next = times.next(done_ms).filter(|_| !terms.paused);
        let Some(next_ms) = next else { return Ok(now_ms + PAUSE_MS_MAX) };
        if next_ms > now_ms {
            return Ok(next_ms);
        }
        let mut sight = Sight {
            now_ms,
            due_ms: times.last(now_ms).unwrap_or(next_ms).max(next_ms),
            done_ms,
            since_ms: self.since_ms,
            is_busy: false,
            busy_ms: known.busy_ms,
            turn,
            missed: terms.missed(),
            overlap: terms.overlap(),
        };
        let following_ms = times.next(sight.due_ms);
        if let Step::Wait(until_ms) = sight.step_before(following_ms) {
            return Ok(until_ms);
        }
        // Only now is it worth asking the other devices.
        if logs_now.is_none() {
            *logs_now = Some(logs(app).await?);
        }
        let log = logs_now.as_mut().and_then(|logs| logs.remove(&terms.id)).unwrap_or_default();
        known.done_ms = known.done_ms.max(log.done_ms);
        sight.done_ms = sight.done_ms.max(log.done_ms);
        let before = log.runs.iter().rev().find(|run| run.none.is_none()).cloned();
        if sight.done_ms < sight.due_ms
            && let Some(run) = &before
            && is_open(app, run).await
        {
            (sight.is_busy, known.busy_ms) = (true, now_ms);
        }
        let step = sight.step_before(following_ms);
        let due_ms = sight.due_ms;
        let none = |status: &str, why: &str| Run {
            due_ms: Some(due_ms),
            at_ms: now_ms,
            task: None,
            batch: None,
            none: Some((status.to_owned(), why.to_owned())),
        };
        let run = match step {
            Step::Done => return Ok(now_ms),
            Step::Wait(until_ms) => return Ok(until_ms),
            Step::SkipMissed => none("missed", "no device was online"),
            Step::SkipBusy => none("skipped", "the previous run was still going"),
            Step::Submit | Step::Replace => {
                if let Some(before) = before.filter(|_| step == Step::Replace) {
                    stop(app, &before).await?;
                }
                let key = format!("schedule/{}/{}", terms.id, due_ms / 1_000);
                match submit(app, &schedule.name, &work()?, Some(&key)).await {
                    Ok(submitted) => submitted.run(Some(due_ms)),
                    // No device would accept it, and trying again would not help.
                    Err(problem) if Code::from_word(&problem.code) == Some(Code::InvalidRequest) => {
                        none("refused", &problem.detail)
                    }
                    Err(problem) => return Err(problem),
                }
            }
        };
        tracing::info!(schedule = schedule.name, due = times.show(due_ms), run = ?step, "a schedule was due");
        log.add(app, schedule, run).await?;
        known.done_ms = due_ms;
        Ok(following_ms.unwrap_or(now_ms + PAUSE_MS_MAX))
    }
}

/// Whether a run has not ended, as far as the devices that answer know.
async fn is_open<N: NodeApi>(app: &App<N>, run: &Run) -> bool {
    if let Some(Ok(task)) = run.task.as_ref().map(|task| task.parse::<TaskId>()) {
        return app.node().task(task).await.is_ok_and(|report| !report.status.is_terminal());
    }
    match run.batch.as_ref().map(|batch| batch.parse()) {
        Some(Ok(batch)) => look(app, batch).await.is_ok_and(|view| !view.is_over()),
        _ => false,
    }
}

async fn stop<N: NodeApi>(app: &App<N>, run: &Run) -> Result<(), Problem> {
    if let Some(Ok(task)) = run.task.as_ref().map(|task| task.parse()) {
        app.node().cancel(task).await?;
    } else if let Some(Ok(batch)) = run.batch.as_ref().map(|batch| batch.parse()) {
        cancel_all(app, batch).await?;
    }
    Ok(())
}
