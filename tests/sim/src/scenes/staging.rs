//! The steps from which scenes are built.

use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::{AttemptPattern, TaskScript};
use rc_scheduler::TimeSpan;
use std::ops::Range;

/// The devices and tasks that a class draws from a seed, without its faults, and random numbers for the scene.
pub(super) fn stage(seed: u64, class: FaultClass, devices: usize, seconds: u64) -> (Scenario, SimRng) {
    stage_with(seed, RunPlan { devices: Some(devices), seconds, ..RunPlan::of_seed(seed).with_class(class) })
}

/// The same with further settings of the plan.
pub(super) fn stage_with(seed: u64, plan: RunPlan) -> (Scenario, SimRng) {
    let mut scenario = Scenario::of(&plan);
    let devices = scenario.devices.len();
    let mut first = vec![true; devices];
    scenario.faults.retain(|(_, fault)| matches!(fault, InjectedFault::Boot(d) if std::mem::take(&mut first[*d])));
    (scenario, SimRng::new(seed ^ 0x5ce7e))
}

pub(super) fn put(scenario: &mut Scenario, at: TrueMicros, fault: InjectedFault) {
    scenario.faults.push((at, fault));
    scenario.faults.sort_by_key(|(at, _)| *at);
}

/// The wall clock of a device is ahead by minutes to years for a while.
pub(super) fn jump_ahead(scenario: &mut Scenario, device: usize, time: Range<TrueMicros>, rng: &mut SimRng) {
    let right_ms = scenario.devices[device].clock.wall_ms;
    let ahead_ms = rng.pick(&[10, 24 * 60, 30 * 24 * 60, 20 * 365 * 24 * 60]) * 60_000;
    put(scenario, time.start, InjectedFault::Wall(device, right_ms + ahead_ms));
    put(scenario, time.end, InjectedFault::Wall(device, right_ms));
}

/// Moves all submits into the time `within` after the calm beginning.
pub(super) fn crowd(scenario: &mut Scenario, within: TrueMicros, rng: &mut SimRng) {
    for script in scenario.scripts.values_mut() {
        script.at = CALM_BEFORE + rng.between(0, within);
    }
}

/// A short task that every device can run, submitted at this device.
pub(super) fn brief(script: &mut TaskScript, device: usize, rng: &mut SimRng) {
    script.device = device;
    script.length = rng.between(5 * MS, SECOND);
    script.spec.timeout = TimeSpan::from_secs(5);
    script.spec.requirements.only_devices.clear();
    script.plot = AttemptPattern::Ok;
    (script.twice, script.after, script.batch) = (None, None, 0);
}
