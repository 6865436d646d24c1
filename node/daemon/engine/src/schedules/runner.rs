//! Submits the tasks of schedules when they are due. Each device does this for the schedules that it stores, and the
//! rules in `scheduler/src/schedule.rs` decide which of them acts.

use super::ScheduleOperations;
use super::clocks::horizon;
use super::log::{ScheduleLog, logs};
use super::runs::{make_way, seen_runs, with_ends};
use super::trouble::ScheduleHealth;
use super::work::{is_left_to_others, submit};
use crate::handle::NodeApi;
use crate::handle::local_schedules::ON_STANDBY;
use crate::operations::ClusterOperations;
use rc_node_base::clock;
use rc_node_model::api::ScheduledWork;
use rc_node_model::catalog::{
    CatalogEntries, CatalogKind, DoneMark, ScheduleEntry, ScheduleKind, ScheduleRun, newest_entries,
};
use rc_node_model::problem::{ApiProblem, ErrorCode, SOFTWARE_UNAVAILABLE};
use rc_node_model::states::{SkippedRun, StateWord};
use rc_scheduler::schedule::{RunStanding, SETTLE_MS, ScheduleState, ScheduleStep, TURN_MAX, TURN_MS};
use rc_scheduler::{TaskId, TimeSpan};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

/// Longest pause between two looks at schedules: another device may have changed one, or somebody set the clock.
const PAUSE_MS_MAX: u64 = 10_000;
const PAUSE_MS_MIN: u64 = 5;
/// Pause after an error, and while this device has not learned what the others did.
const PAUSE_MS_AGAIN: u64 = 2_000;
/// A pause that took this much longer means that the device was suspended.
const OVERSLEPT: TimeSpan = TimeSpan::from_secs(5);

/// The runner's knowledge of a schedule, in milliseconds since 1970.
#[derive(Default)]
struct ScheduleProgress {
    /// The latest due time that is done.
    done_ms: u64,
    /// When its last run was last seen going.
    busy_ms: u64,
    /// When to look for trouble again, while the schedule is stored as this task.
    look: (u64, TaskId),
    /// The latest time, of this device or in the log, from which all this follows.
    latest_ms: u64,
}

/// The state of the runner on this device.
#[derive(Default)]
struct ScheduleRunner {
    /// Since when it has known what the others do, in milliseconds since 1970.
    since_ms: u64,
    known: HashMap<String, ScheduleProgress>,
    /// The versions that a clock that was ahead has stored, with the time at which this device has noticed that.
    noticed_ms: HashMap<TaskId, u64>,
}

impl<N: NodeApi> ScheduleOperations<'_, N> {
    /// Submits the tasks of the schedules that this device stores, until the node stops.
    pub(crate) async fn run_schedules(&self) {
        let mut runner = ScheduleRunner::default();
        while let Ok(here) = self.cluster.node().schedules().await {
            let now = clock::now();
            let now_ms = now.wall_ms;
            runner.since_ms = now_ms.saturating_sub(now.mono.since(here.since).as_ms()) + SETTLE_MS;
            // Without a time from any clock that was set, nothing is due; nor by a clock that has just jumped.
            let knows = here.is_synced && clock::known_ms().is_some() && !clock::is_in_doubt();
            let mut next_ms = now_ms + if knows { PAUSE_MS_MAX } else { PAUSE_MS_AGAIN };
            let mut logs = None;
            let mut stored =
                newest_entries::<ScheduleKind>(here.stored.iter().filter(|_| knows).map(|(report, _)| report));
            let on_standby = here.stored.iter().filter(|(_, turn)| *turn == ON_STANDBY);
            on_standby.for_each(|(report, _)| stored.retain(|_, schedule| schedule.stored_as != report.id));
            runner.drop_wrong_times(self.cluster, &mut stored).await;

            for schedule in stored.values() {
                let Some((report, turn)) = here.stored.iter().find(|(report, _)| report.id == schedule.stored_as)
                else {
                    continue;
                };
                let work = || Ok(ScheduleKind::read_payload(&report.payload)?);
                let ticked = runner.tick(self.cluster, schedule, &work, *turn, &mut logs).await;
                next_ms = next_ms.min(ticked.unwrap_or_else(|problem| {
                    tracing::warn!(schedule = schedule.name, error = %problem.detail, "cannot run a schedule now");
                    now_ms + PAUSE_MS_AGAIN
                }));
            }

            next_ms = next_ms.min(runner.look_for_trouble(self.cluster, stored.into_values().collect()).await);
            let pause_ms = next_ms.saturating_sub(clock::now().wall_ms).clamp(PAUSE_MS_MIN, PAUSE_MS_MAX);
            let until = clock::now().mono + TimeSpan::from_ms(pause_ms);
            tokio::select! {
                () = tokio::time::sleep(Duration::from_millis(pause_ms)) => {}
                () = self.cluster.schedule_signals().stored.notified() => {}
            }
            if clock::now().mono.since(until) > OVERSLEPT {
                // Lets the scheduler notice it, too, and begin a new incarnation.
                tokio::time::sleep(Duration::from_millis(PAUSE_MS_AGAIN)).await;
            }
        }
    }
}

impl ScheduleRunner {
    /// Forgets what this device has concluded from a clock that was ahead, and lets the schedules that such a clock has
    /// stored begin now (rule 32f).
    async fn drop_wrong_times<N: NodeApi>(
        &mut self,
        cluster: &ClusterOperations<N>,
        stored: &mut CatalogEntries<ScheduleKind>,
    ) {
        let latest_of = |it: &ScheduleEntry| {
            self.known.get(&it.metadata.id).map_or(0, |known| known.latest_ms).max(it.metadata.after_ms)
        };
        let latest_ms = stored.values().map(latest_of).max().unwrap_or(0);
        let horizon = horizon(cluster, latest_ms).await;

        self.known.retain(|_, known| horizon.includes(known.latest_ms));
        self.noticed_ms.retain(|_, noticed_ms| horizon.includes(*noticed_ms));
        for schedule in stored.values_mut().filter(|it| !horizon.includes(it.metadata.after_ms)) {
            let noticed_ms = self.noticed_ms.entry(schedule.stored_as).or_insert_with(|| clock::now().wall_ms);
            schedule.metadata.count_from(*noticed_ms);
        }
    }

    /// Judges the schedules whose state may have changed, and returns when to do so again.
    async fn look_for_trouble<N: NodeApi>(
        &mut self,
        cluster: &ClusterOperations<N>,
        stored: Vec<ScheduleEntry>,
    ) -> u64 {
        let now_ms = clock::now().wall_ms;
        // Until then, a due time that nobody has done may only be waiting for its turn.
        let begin_ms = self.since_ms + TURN_MAX as u64 * TURN_MS;
        let mut logs_now = None;
        let mut next_ms = u64::MAX;
        for schedule @ ScheduleEntry { metadata: spec, name, stored_as, .. } in &stored {
            let known = self.known.entry(spec.id.clone()).or_default();
            let has_acted = known.done_ms >= self.since_ms;
            if (known.look.0 <= now_ms || known.look.1 != *stored_as) && (has_acted || begin_ms <= now_ms) {
                if logs_now.is_none() {
                    let Ok(all) = logs(cluster).await else { return now_ms + PAUSE_MS_AGAIN };
                    logs_now = Some(all);
                }

                let log = logs_now.as_mut().and_then(|logs| logs.remove(&spec.id)).unwrap_or_default();
                let runs = seen_runs(cluster, spec, &log).await;
                let health = ScheduleHealth { spec, log: &log, runs: &runs, now_ms };
                let trouble = health.trouble();
                let is_doubtful =
                    trouble.is_some() && !health.is_running() && ScheduleOperations::new(cluster).hears_nobody().await;
                if !is_doubtful && (trouble.is_some() || health.has_recovered()) {
                    ScheduleOperations::new(cluster).schedule_trouble_seen(name, trouble.as_ref());
                }

                known.latest_ms = known.latest_ms.max(now_ms).max(log.mark.done_ms).max(spec.after_ms);
                known.look = (health.next_look_ms(), *stored_as);
                let is_rare = health.is_rare();
                let runs = with_ends(runs);
                if is_rare && runs.iter().zip(&log.runs).any(|(now, before)| before.may_be_open() && !now.may_be_open())
                {
                    // The next look tries again.
                    _ = log.store(cluster, schedule, runs).await;
                }
            }

            next_ms = next_ms.min(if known.look.0 > now_ms { known.look.0 } else { u64::MAX });
        }
        next_ms
    }

    /// Does what is to be done for a schedule now, and returns when to look again, in milliseconds since 1970.
    async fn tick<N: NodeApi>(
        &mut self,
        cluster: &ClusterOperations<N>,
        schedule: &ScheduleEntry,
        work: &(dyn Fn() -> Result<ScheduledWork, ApiProblem> + Sync),
        turn: usize,
        logs_now: &mut Option<BTreeMap<String, ScheduleLog>>,
    ) -> Result<u64, ApiProblem> {
        let now_ms = clock::now().wall_ms;
        let spec = &schedule.metadata;
        // A later version may have stored it, or this device does not know the time zone. Others do.
        let Ok(times) = spec.due_times() else { return Ok(now_ms + PAUSE_MS_MAX) };
        let known = self.known.entry(spec.id.clone()).or_default();

        let done_ms = known.done_ms.max(spec.after_ms);
        let next = times.next(done_ms).filter(|_| !spec.paused);
        let Some(next_ms) = next else { return Ok(now_ms + PAUSE_MS_MAX) };
        if next_ms > now_ms {
            return Ok(next_ms);
        }

        let mut sight = ScheduleState {
            now_ms,
            due_ms: times.last(now_ms).unwrap_or(next_ms).max(next_ms),
            done_ms,
            since_ms: self.since_ms,
            is_busy: false,
            busy_ms: known.busy_ms,
            turn,
            missed: spec.missed(),
            overlap: spec.overlap(),
        };

        let following_ms = times.next(sight.due_ms);
        if let ScheduleStep::Wait(until_ms) = sight.step_before(following_ms) {
            return Ok(until_ms);
        }

        // Only now is it worth asking the other devices.
        if logs_now.is_none() {
            *logs_now = Some(logs(cluster).await?);
        }

        let mut log = logs_now.as_mut().and_then(|logs| logs.remove(&spec.id)).unwrap_or_default();
        known.latest_ms = known.latest_ms.max(now_ms).max(log.mark.done_ms);
        known.done_ms = known.done_ms.max(log.done_ms(spec, &times));
        sight.done_ms = known.done_ms;
        if sight.done_ms < sight.due_ms && is_left_to_others(cluster, schedule, &work()?).await {
            return Ok(now_ms + PAUSE_MS_MAX);
        }

        let mut runs = if sight.done_ms < sight.due_ms { seen_runs(cluster, spec, &log).await } else { Vec::new() };
        let going = runs.iter().map(|seen| seen.standing).filter(|standing| standing.is_going()).max();
        if going.is_some() {
            sight.is_busy = true;
            known.busy_ms = now_ms;
        }

        let step = sight.step_before(following_ms);
        let due_ms = sight.due_ms;
        let skipped = |status: SkippedRun, why: &str| ScheduleRun {
            due_ms: Some(due_ms),
            at_ms: now_ms,
            skipped: Some((StateWord::Known(status), why.to_owned())),
            ..ScheduleRun::default()
        };

        if !matches!(step, ScheduleStep::Wait(_)) {
            known.look.0 = known.look.0.min(now_ms + PAUSE_MS_AGAIN);
        }

        let run = match step {
            ScheduleStep::Done => return Ok(now_ms),
            ScheduleStep::Wait(until_ms) => return Ok(until_ms),
            ScheduleStep::SkipMissed => skipped(SkippedRun::Missed, "no device was online"),
            ScheduleStep::SkipBusy if going == Some(RunStanding::Waiting) => {
                skipped(SkippedRun::Busy, "the previous run was still waiting for its turn")
            }
            ScheduleStep::SkipBusy => skipped(SkippedRun::Busy, "the previous run was still going"),
            ScheduleStep::Submit | ScheduleStep::Replace => {
                make_way(cluster, &mut runs, spec.overlap()).await?;
                let key = format!("schedule/{}/{}", spec.id, due_ms / 1_000);
                match submit(cluster, schedule, &work()?, Some(&key)).await {
                    Ok(submitted) => submitted.run(Some(due_ms)),
                    // No device would accept it, and trying again would not help.
                    Err(problem) if ErrorCode::from_word(&problem.code) == Some(ErrorCode::InvalidRequest) => {
                        skipped(SkippedRun::Refused, &problem.detail)
                    }
                    // Its software was removed. Further tries could take minutes, in which no other schedule runs.
                    Err(problem) if &*problem.code == SOFTWARE_UNAVAILABLE => {
                        skipped(SkippedRun::Refused, &problem.detail)
                    }
                    Err(problem) => return Err(problem),
                }
            }
        };

        tracing::info!(schedule = schedule.name, due = times.show(due_ms), run = ?step, "a schedule was due");
        log.mark = DoneMark { done_ms: due_ms, offset_s: times.offset_s(due_ms), next_ms: following_ms };
        log.store(cluster, schedule, [with_ends(runs), vec![run]].concat()).await?;
        known.done_ms = due_ms;
        Ok(following_ms.unwrap_or(now_ms + PAUSE_MS_MAX))
    }
}
