//! Draws runs with commands on devices that advertise different speeds.

use super::{brief, losses, put, stage_with};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::{AttemptPattern, COMMAND};
use rc_scheduler::{Requirements, TimeSpan};

/// The number of long commands at the beginning of a batch.
const LONG: usize = 4;
/// Time at which the fast device begins to take work.
const RESUMED: TrueMicros = CALM_BEFORE + 3 * SECOND;

/// One device is 16 times as fast as the others, and one accepts all commands. Returns the fast one.
fn stage(seed: u64, class: FaultClass, tasks: usize) -> (Scenario, SimRng, usize) {
    let devices = 3 + seed as usize % 2;
    let plan = RunPlan { devices: Some(devices), tasks: Some(tasks), seconds: 60, ..RunPlan::of_seed(seed) };
    let (mut scenario, mut rng) = stage_with(seed, plan.with_class(class));
    let (fast, accepts) = (rng.index(devices), rng.index(devices));
    for (index, device) in scenario.devices.iter_mut().enumerate() {
        (device.speed_permille, device.slots) = if index == fast { (Some(4_000), 4) } else { (Some(250), 2) };
    }
    scenario.scripts.retain(|index, _| *index < tasks);
    for script in scenario.scripts.values_mut() {
        brief(script, accepts, &mut rng);
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.spec.idempotency_key, script.spec.submitter, script.also_after) = (None, None, Vec::new());
        (script.spec.task_type, script.spec.side_effects) = (COMMAND.to_owned(), true);
        (script.spec.requirements, script.spec.timeout) = (Requirements::default(), TimeSpan::from_secs(200));
        script.spec.priority = rc_scheduler::Priority::Normal;
    }
    (scenario, rng, fast)
}

/// Commands come one at a time, and other programs use half of the fast device.
pub(super) fn single_commands(seed: u64) -> Scenario {
    let (mut scenario, _, fast) = stage(seed, FaultClass::None, 8);
    for (index, device) in scenario.devices.iter_mut().enumerate() {
        device.cpu_usage_ppm = if index == fast { 500_000 } else { 0 };
    }
    for (index, script) in &mut scenario.scripts {
        script.at = CALM_BEFORE + (1 + *index as u64) * 5 * SECOND;
        script.spec.submitter = Some("anna".to_owned());
    }
    scenario
}

/// The fast device completes five commands in three rounds of two seconds. On a slow one, each takes half a minute.
pub(super) fn five_encodes(seed: u64) -> Scenario {
    let (mut scenario, mut rng, fast) = stage(seed, FaultClass::None, 5);
    scenario.devices[fast].slots = 2;
    for script in scenario.scripts.values_mut() {
        (script.at, script.length) = (CALM_BEFORE + 2 * SECOND + rng.between(0, 50 * MS), 8 * SECOND);
    }
    scenario.told_by = Some(CALM_BEFORE + 15 * SECOND);
    scenario
}

/// Long commands start on slow devices while the fast one is paused, and many short ones follow.
fn batch(seed: u64, class: FaultClass) -> (Scenario, SimRng, usize) {
    let (mut scenario, mut rng, fast) = stage(seed, class, 80);
    scenario.devices.iter_mut().for_each(|device| device.confines = true);
    put(&mut scenario, CALM_BEFORE, InjectedFault::Pause(fast, false));
    put(&mut scenario, RESUMED, InjectedFault::Resume(fast));
    for (index, script) in &mut scenario.scripts {
        (script.at, script.length) = match *index < LONG {
            true => (RESUMED - SECOND, 16 * SECOND),
            false => (RESUMED + rng.between(SECOND, 2 * SECOND), SECOND),
        };
    }
    (scenario, rng, fast)
}

pub(super) fn end_of_a_batch(seed: u64) -> Scenario {
    let (mut scenario, ..) = batch(seed, FaultClass::Owners);
    // On a slow device the long ones take at least fifty seconds.
    scenario.told_by = Some(RESUMED + 25 * SECOND);
    scenario
}

pub(super) fn of_all_kinds(seed: u64) -> Scenario {
    let classes = [FaultClass::Owners, FaultClass::CrashOne, FaultClass::Partition, FaultClass::Suspend];
    let class = classes[seed as usize / 2 % classes.len()];
    let (mut scenario, mut rng, fast) = batch(seed, class);
    for device in &mut scenario.devices {
        (device.confines, device.battery) = (rng.chance(750_000), rng.chance(150_000));
        device.gpus = vec!["intel".to_owned(); 2];
    }
    for script in scenario.scripts.values_mut().take(LONG) {
        script.length = rng.between(2 * SECOND, 16 * SECOND);
        match rng.index(10) {
            0 => script.spec.side_effects = false,
            1 => script.spec.submitter = Some("anna".to_owned()),
            2 => script.spec.requirements.requires_gpu = true,
            3 => script.plot = AttemptPattern::Retry(1),
            4 => (script.fails_on, script.spec.retry.max_retries) = (Some(fast), 3),
            5 => script.cancel_after = Some(rng.between(5 * SECOND, 12 * SECOND)),
            _ => {}
        }
    }
    let (device, at) = (rng.index(scenario.devices.len()), RESUMED + rng.between(5 * SECOND, 10 * SECOND));
    let lasts = rng.between(SECOND, 20 * SECOND);
    let (fault, repair) = match class {
        FaultClass::CrashOne => (InjectedFault::Kill(device, 0), InjectedFault::Boot(device)),
        FaultClass::Suspend => (InjectedFault::Suspend(device), InjectedFault::Wake(device)),
        FaultClass::Partition => {
            losses::cut_off(&mut scenario, device, at, lasts);
            return scenario;
        }
        _ => (InjectedFault::Battery(device, true), InjectedFault::Battery(device, false)),
    };
    put(&mut scenario, at, fault);
    put(&mut scenario, at + lasts, repair);
    scenario
}
