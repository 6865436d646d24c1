//! Draws runs in which a laptop leaves the house, works on, and returns.

use super::{brief, put, schedules, services, stage, stage_with};
use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::scenario::Scenario;
use rc_scheduler::{Requirements, TimeSpan};
use std::ops::Range;

/// The device that leaves.
pub(crate) const LAPTOP: usize = 0;

/// The devices up to `last` reach none of the others for a while.
pub(super) fn leave(scenario: &mut Scenario, last: usize, time: Range<TrueMicros>) {
    let devices = scenario.devices.len();
    for (left, right) in (0..=last).flat_map(|left| (last + 1..devices).map(move |right| (left, right))) {
        for (from, to) in [(left, right), (right, left)] {
            put(scenario, time.start, InjectedFault::Cut(from, to));
            put(scenario, time.end, InjectedFault::Mend(from, to));
        }
    }
}

/// The laptop takes no work until this time.
fn rest_until(scenario: &mut Scenario, at: TrueMicros) {
    put(scenario, 2 * SECOND, InjectedFault::Pause(LAPTOP, false));
    put(scenario, at, InjectedFault::Resume(LAPTOP));
}

/// The laptop takes over the tasks of the others, and fails them for lack of the network or the program. At its return,
/// some have completed, some run, and some wait for those.
pub(super) fn with_tasks(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 2;
    let plan = RunPlan { devices: Some(devices), tasks: Some(6), seconds: 420, ..RunPlan::of_seed(seed) };
    let (mut scenario, mut rng) = stage_with(seed, plan.with_class(FaultClass::Partition));
    scenario.devices.iter_mut().for_each(|device| (device.slots, device.knows) = (6, (0..devices).collect()));

    for (number, script) in &mut scenario.scripts {
        brief(script, 1, &mut rng);
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.at, script.away) = (CALM_BEFORE + *number as u64 * SECOND, Some(LAPTOP));
        (script.length, script.spec.timeout) = (rng.between(30, 330) * SECOND, TimeSpan::from_secs(600));
        (script.spec.requirements, script.spec.retry.max_retries) = (Requirements::default(), 0);
        match number % 3 {
            0 => script.unable_on = Some(LAPTOP),
            1 => script.fails_on = Some(LAPTOP),
            _ => (script.after, script.length) = (Some(number - 1 - rng.index(2)), SECOND),
        }
    }

    let gone = CALM_BEFORE + 10 * SECOND;
    rest_until(&mut scenario, gone + SECOND);
    leave(&mut scenario, LAPTOP, gone..gone + rng.between(70, 240) * SECOND);
    scenario
}

/// The laptop loses its link for seconds, while the two others run tasks that outlast that.
pub(super) fn for_seconds(seed: u64) -> Scenario {
    let plan = RunPlan { devices: Some(3), tasks: Some(4), seconds: 120, ..RunPlan::of_seed(seed) };
    let (mut scenario, mut rng) = stage_with(seed, plan.with_class(FaultClass::Partition));
    scenario.devices.iter_mut().for_each(|device| (device.slots, device.knows) = (4, (0..3).collect()));

    for script in scenario.scripts.values_mut() {
        brief(script, 1, &mut rng);
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.at, script.away) = (CALM_BEFORE, Some(LAPTOP));
        (script.length, script.spec.timeout) = (60 * SECOND, TimeSpan::from_secs(600));
        script.spec.requirements = Requirements::default();
    }

    let gone = CALM_BEFORE + 10 * SECOND;
    rest_until(&mut scenario, gone + SECOND);
    leave(&mut scenario, LAPTOP, gone..gone + rng.between(8, 40) * SECOND);
    scenario
}

/// Only one device can do the runs of a schedule, and the first run may outlast two due times. The laptop leaves during
/// it, for every second seed together with another device.
pub(super) fn with_a_schedule(seed: u64) -> Scenario {
    let (devices, company) = if seed.is_multiple_of(2) { (2 + seed as usize / 2 % 2, 0) } else { (4, 1) };
    let (mut scenario, mut rng) = stage(seed, FaultClass::Partition, devices, 480);
    schedules::due_times(&mut scenario, &mut rng);
    scenario.devices.iter_mut().for_each(|device| (device.slots, device.knows) = (3, (0..devices).collect()));

    let nas = scenario.devices[devices - 1].id.0;
    for (number, script) in scenario.scripts.iter_mut().filter(|(_, script)| script.due.is_some()) {
        script.spec.requirements.only_devices = [nas].into();
        // Two devices submit the later runs themselves, and may lease one twice while the split ends.
        script.away = (company == 0 || *number == 0).then_some(LAPTOP);
        if *number == 0 {
            (script.length, script.spec.timeout) = (rng.between(60, 400) * SECOND, TimeSpan::from_secs(600));
        }
    }

    let gone = schedules::due_of(&scenario, 0) + 30 * SECOND;
    leave(&mut scenario, company, gone..gone + rng.between(130, 280) * SECOND);
    scenario
}

/// The laptop leaves twice, for seconds or for minutes. In a cluster of more than two it may have a replica, and for every
/// third seed the program fails there.
pub(super) fn with_a_service(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 4;
    let replicas = 1 + seed as usize / 4 % (devices - 1);
    let (mut scenario, mut rng) = services::service(seed, FaultClass::Partition, devices, replicas, 12);
    let fails = seed.is_multiple_of(3);
    for script in scenario.scripts.values_mut() {
        (script.away, script.fails_on) = (Some(LAPTOP), fails.then_some(LAPTOP));
    }

    if devices == 2 || fails {
        rest_until(&mut scenario, services::step(1) - SECOND);
    }
    for gone in [services::step(1), services::step(7)] {
        leave(&mut scenario, LAPTOP, gone..gone + rng.skewed(8 * SECOND, 300 * SECOND));
    }
    scenario
}

/// An update works at home. The laptop leaves before the old definition is removed, and cannot run the new one.
pub(super) fn during_an_update(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = services::service(seed, FaultClass::Partition, 4, 3, 4);
    for script in scenario.scripts.values_mut() {
        let is_new = rc_scheduler::service::ReplicaId::of(&script.spec).is_some_and(|id| id.revision == 2);
        (script.away, script.fails_on) = (Some(LAPTOP), is_new.then_some(LAPTOP));
    }
    services::define(&mut scenario, services::step(1), 1, 2, 3);

    let gone = services::step(1) + rng.between(SECOND, 4 * SECOND);
    rest_until(&mut scenario, gone + SECOND);
    leave(&mut scenario, LAPTOP, gone..gone + 40 * SECOND);
    scenario
}
