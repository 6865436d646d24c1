//! Draws runs in which a device cannot run some tasks, although everything about it says that it can, or lacks
//! their data.

use super::{brief, put, stage_with};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::scenario::Scenario;
use rc_scheduler::{Priority, Requirements, TimeSpan};

pub(super) fn a_device_without_the_program(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 4;
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(60), ..RunPlan::of_seed(seed).with_class(FaultClass::None) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    let lacks = rng.index(devices);
    for script in scenario.scripts.values_mut() {
        let accepts = rng.index(devices);
        brief(script, accepts, &mut rng);
        script.spec.requirements = Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.spec.priority, script.spec.retry.max_retries) = (Priority::Normal, 0);
        script.length = rng.between(5 * MS, 100 * MS);
        script.at = CALM_BEFORE + rng.between(0, 4 * SECOND);
        script.spec.timeout = TimeSpan::from_secs(60);
        // Both types run everywhere else.
        script.unable_on = (script.spec.task_type == "sleep").then_some(lacks);
    }
    scenario
}

pub(super) fn cut_off_without_the_program(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 3;
    let plan = RunPlan { devices: Some(devices), tasks: Some(6), seconds: 150, ..RunPlan::of_seed(seed) };
    let (mut scenario, mut rng) = stage_with(seed, plan.with_class(FaultClass::Partition));
    let (lacks, cut) = (rng.index(devices), CALM_BEFORE + 5 * SECOND);
    let back = cut + rng.between(20 * SECOND, 90 * SECOND);
    for script in scenario.scripts.values_mut() {
        brief(script, lacks, &mut rng);
        script.spec.requirements = Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.spec.retry.max_retries, script.unable_on) = (0, Some(lacks));
        script.at = rng.between(cut, back);
    }
    for other in (0..devices).filter(|other| *other != lacks) {
        for (from, to) in [(lacks, other), (other, lacks)] {
            put(&mut scenario, cut, InjectedFault::Cut(from, to));
            put(&mut scenario, back, InjectedFault::Mend(from, to));
        }
    }
    scenario.told_by = Some(back + 50 * SECOND);
    scenario
}

pub(super) fn data_that_is_away(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 3;
    let plan = RunPlan { devices: Some(devices), tasks: Some(6), seconds: 360, ..RunPlan::of_seed(seed) };
    let (mut scenario, mut rng) = stage_with(seed, plan.with_class(FaultClass::CrashOne));
    let source = rng.index(devices);
    for (number, script) in scenario.scripts.values_mut().enumerate() {
        brief(script, (source + 1 + rng.index(devices - 1)) % devices, &mut rng);
        script.spec.requirements = Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.spec.retry.max_retries = 0;
        script.at = CALM_BEFORE + rng.between(10 * SECOND, 20 * SECOND);
        script.data_on = Some(source);
        // Longer than its timeout and the slack on it.
        script.transfer = (number < 2).then(|| rng.between(40 * SECOND, 60 * SECOND));
    }
    let back = CALM_BEFORE + rng.between(60 * SECOND, 200 * SECOND);
    put(&mut scenario, CALM_BEFORE, InjectedFault::PowerOff(source, 0));
    put(&mut scenario, back, InjectedFault::Boot(source));
    scenario.told_by = Some(back + 150 * SECOND);
    scenario
}

pub(super) fn a_full_disk_under_running_tasks(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 3;
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(60), ..RunPlan::of_seed(seed).with_class(FaultClass::SlowDisk) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    let full = rng.index(devices);
    for script in scenario.scripts.values_mut() {
        let accepts = (full + 1 + rng.index(devices - 1)) % devices;
        brief(script, accepts, &mut rng);
        script.spec.requirements = Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.length = rng.between(100 * MS, 3 * SECOND);
        script.at = CALM_BEFORE + rng.between(0, 4 * SECOND);
        // Far longer than anybody should wait.
        script.spec.timeout = TimeSpan::from_secs(3_600);
    }
    let at = CALM_BEFORE + rng.between(SECOND, 4 * SECOND);
    put(&mut scenario, at, InjectedFault::Full(full, true));
    put(&mut scenario, at + 400 * SECOND, InjectedFault::Full(full, false));
    scenario.told_by = Some(at + 70 * SECOND);
    scenario
}

/// With two devices, none is absent.
pub(super) fn a_full_disk_and_an_absent_device(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 5;
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(60), ..RunPlan::of_seed(seed).with_class(FaultClass::SlowDisk) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    let full = rng.index(devices);
    let absent = (devices > 2).then_some((full + 1) % devices);
    let healthy: Vec<_> = (0..devices).filter(|device| *device != full && Some(*device) != absent).collect();
    for script in scenario.scripts.values_mut() {
        brief(script, rng.pick(&healthy), &mut rng);
        script.spec.requirements = Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.at = CALM_BEFORE + rng.between(SECOND, 10 * SECOND);
    }
    put(&mut scenario, CALM_BEFORE, InjectedFault::Full(full, true));
    absent.into_iter().for_each(|absent| put(&mut scenario, CALM_BEFORE, InjectedFault::PowerOff(absent, 0)));
    scenario.told_by = Some(CALM_BEFORE + 45 * SECOND);
    scenario
}

pub(super) fn a_disk_fills_up_under_submits(seed: u64) -> Scenario {
    let devices = 1 + seed as usize % 4;
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(60), ..RunPlan::of_seed(seed).with_class(FaultClass::FullDisk) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    let fills = rng.index(devices);
    let at = CALM_BEFORE + SECOND;
    for script in scenario.scripts.values_mut() {
        brief(script, fills, &mut rng);
        script.spec.requirements = Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.at = at + rng.between(0, 40 * MS);
    }
    put(&mut scenario, at + rng.between(5 * MS, 40 * MS), InjectedFault::Full(fills, true));
    put(&mut scenario, at + 10 * SECOND, InjectedFault::PowerOff(fills, 0));
    put(&mut scenario, at + 20 * SECOND, InjectedFault::Boot(fills));
    scenario
}

/// The acceptor gives each record to another device: at once, after which it is lost, or when the record may have been
/// evicted.
pub(super) fn records_follow_their_blobs(seed: u64) -> Scenario {
    let (devices, is_lost) = (6, seed % 2 == 1);
    let class = FaultClass::PowerOne;
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(8), seconds: 60, ..RunPlan::of_seed(seed).with_class(class) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    for script in scenario.scripts.values_mut() {
        brief(script, 0, &mut rng);
        script.at = CALM_BEFORE + rng.between(0, SECOND);
        script.spec.requirements = Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.spec.idempotency_key = None;
        script.shared_with = Some((1 + rng.index(devices - 1), if is_lost { 0 } else { rng.between(0, 20 * SECOND) }));
        if is_lost {
            (script.length, script.spec.timeout) = (rng.between(SECOND, 4 * SECOND), TimeSpan::from_secs(60));
        }
    }
    if is_lost {
        put(&mut scenario, CALM_BEFORE + 3 * SECOND, InjectedFault::PowerOff(0, 0));
        put(&mut scenario, CALM_BEFORE + 55 * SECOND, InjectedFault::Boot(0));
    }
    scenario.told_by = Some(CALM_BEFORE + 50 * SECOND);
    scenario
}

/// The device that is off also has records outside their replica sets: of tasks that it has accepted or run.
pub(super) fn files_are_removed_while_a_device_is_off(seed: u64) -> Scenario {
    let plan = RunPlan { devices: Some(5), tasks: Some(8), seconds: 150, ..RunPlan::of_seed(seed) };
    let (mut scenario, mut rng) = stage_with(seed, plan.with_class(FaultClass::Crash));
    for script in scenario.scripts.values_mut() {
        brief(script, rng.index(5), &mut rng);
        script.at = CALM_BEFORE + rng.between(0, SECOND);
        script.spec.requirements = Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.annotated_after = Some(45 * SECOND);
    }
    let off = rng.index(5);
    put(&mut scenario, CALM_BEFORE + 40 * SECOND, InjectedFault::Kill(off, 0));
    put(&mut scenario, CALM_BEFORE + 70 * SECOND, InjectedFault::Boot(off));
    scenario.told_by = Some(CALM_BEFORE + 140 * SECOND);
    scenario
}
