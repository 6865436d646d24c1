//! Simulates the daily runs of the schedule in the catalog, with the rules of `scheduler/src/schedule.rs`. A device knows
//! that a due time is done if a device that it reaches has submitted the run.

use super::SimWorld;
use super::catalog::{DAY, SCHEDULE};
use super::schedule::ZERO_MS;
use crate::clock::{MS, SECOND};
use crate::scenario::Scenario;
use crate::scenes::{DUE, LAPTOP, NAS};
use crate::workload::TaskScript;
use rc_scheduler::schedule::{
    Missed, Overlap, RUN_KEY_PREFIX, SETTLE_MS, ScheduleState, ScheduleStep, is_left_to_others, turn,
};
use rc_scheduler::{Liveness, Requirements, Scheduler, TaskSpec, TimeSpan};

fn day_prefix(day: u64) -> String {
    format!("{RUN_KEY_PREFIX}{day}/")
}

impl SimWorld {
    /// The scripts of the runs that were submitted for a day.
    pub(crate) fn runs_of_day(&self, day: u64) -> Vec<usize> {
        let prefix = day_prefix(day);
        let later = self.catalog.keyed.range(prefix.clone()..);
        later.take_while(|(key, _)| key.starts_with(&prefix)).map(|(_, script)| *script).collect()
    }

    /// A device looks whether the run of the day is its to submit.
    pub(super) fn run_daily(&mut self, device: usize) {
        let Some(view) = self.devices[device].core.as_ref().map(Scheduler::view) else { return };
        let now_ms = self.devices[device].clock.read(self.now).wall_ms;
        let known = self.catalog.clerks.get(&device).copied().unwrap_or_default();
        let since_ms = if known.0 == view.incarnation() { known.1 } else { now_ms + SETTLE_MS };
        self.catalog.clerks.insert(device, (view.incarnation(), since_ms, known.2));

        let Some(day) = ((now_ms - ZERO_MS) * MS).checked_sub(DUE).map(|since| since / DAY) else { return };
        let due_ms = ZERO_MS + (day * DAY + DUE) / MS;
        if known.2 >= due_ms || !view.is_synced() {
            return;
        }
        // A due time before the last change does not count.
        let history = self.history_on(device, SCHEDULE);
        let newest = history
            .standing()
            .last()
            .filter(|_| history.all().iter().all(|it| it.stamps.defined.max(it.stamps.set) < due_ms));
        let (Some(newest), Some(entry)) = (newest, self.entry_on(device, SCHEDULE).filter(|it| it.setting > 0)) else {
            return;
        };

        let spec = TaskSpec {
            task_type: "echo".to_owned(),
            timeout: TimeSpan::from_secs(60),
            side_effects: true,
            idempotency_key: Some(format!("{}{}", day_prefix(day), entry.definition)),
            requirements: Requirements { only_devices: [self.devices[NAS].id].into(), ..Requirements::default() },
            ..TaskSpec::idempotent()
        };
        let is_reached = |script: &usize| {
            self.net.is_open(device, self.scripts[*script].device) || self.scripts[*script].device == device
        };
        let online = view.peers().filter(|peer| peer.liveness == Liveness::Online).map(|peer| peer.device);
        let state = ScheduleState {
            now_ms,
            due_ms,
            done_ms: if self.runs_of_day(day).iter().any(is_reached) { due_ms } else { 0 },
            since_ms,
            is_busy: false,
            busy_ms: 0,
            turn: turn(view.me(), online, newest.task),
            missed: Missed::Once,
            overlap: Overlap::Skip,
        };

        match state.step_before(None) {
            ScheduleStep::Wait(_) => return,
            ScheduleStep::Submit if is_left_to_others(view, [&spec].into_iter()) => return,
            ScheduleStep::Submit => {
                let run = TaskScript { device, spec, length: 4 * SECOND, away: Some(LAPTOP), ..Scenario::nothing() };
                let script = self.keyed_script(run, entry.definition);
                self.submit_alone(device, script);
            }
            _ => {}
        }
        self.catalog.clerks.entry(device).and_modify(|clerk| clerk.2 = due_ms);
    }
}
