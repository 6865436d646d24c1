//! Draws runs in which devices crash, because of a task or for other reasons.

use super::{brief, crowd, put, stage};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::scenario::Scenario;
use crate::workload::AttemptPattern;
use rc_scheduler::TimeSpan;

pub(super) fn a_task_that_crashes_devices(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 4;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Crash, devices, 300);
    crowd(&mut scenario, 3 * SECOND, &mut rng);
    scenario.scripts.retain(|index, _| *index < 6);
    for (index, script) in &mut scenario.scripts {
        brief(script, rng.index(devices), &mut rng);
        script.spec.requirements.exclude_devices.clear();
        script.spec.timeout = TimeSpan::from_secs(60);
        script.length = rng.between(100 * MS, 6 * SECOND);
        script.spec.retry.crash_limit = 3;
        if *index == 0 {
            script.plot = AttemptPattern::Kills;
            script.length = rng.skewed(10 * MS, 4 * SECOND);
            script.spec.retry.crash_limit = rng.between(1, 5) as u32;
            (script.cancel_after, script.cancel_at_end) = (None, None);
        }
    }
    scenario.told_by = Some(CALM_BEFORE + 280 * SECOND);
    scenario
}

pub(super) fn tasks_that_fail_on_one_device(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Crash, devices, 120);
    crowd(&mut scenario, 4 * SECOND, &mut rng);
    scenario.scripts.retain(|index, _| *index < 24);
    for (index, script) in &mut scenario.scripts {
        brief(script, rng.index(devices), &mut rng);
        script.spec.requirements = rc_scheduler::Requirements::default();
        script.spec.timeout = TimeSpan::from_secs(60);
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.spec.retry.max_retries, script.spec.retry.crash_limit) = (3, 3);
        match index % 4 {
            _ if *index == 0 => script.plot = AttemptPattern::Kills,
            0 | 1 => script.fails_on = Some(rng.index(devices)),
            _ => script.length = rng.between(SECOND, 8 * SECOND),
        }
    }
    scenario.told_by = Some(CALM_BEFORE + 110 * SECOND);
    scenario
}

pub(super) fn a_holder_that_keeps_crashing(seed: u64) -> Scenario {
    let devices = 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Crash, devices, 200);
    let dies = rng.index(devices);
    let name = scenario.devices[dies].id.0;
    crowd(&mut scenario, 2 * SECOND, &mut rng);
    for script in scenario.scripts.values_mut() {
        brief(script, (dies + 1) % devices, &mut rng);
        script.spec.requirements.only_devices = [name].into();
        script.spec.requirements.exclude_devices.clear();
        script.length = 12 * SECOND;
        script.spec.timeout = TimeSpan::from_secs(60);
        script.spec.retry.crash_limit = 0;
    }
    scenario.scripts.retain(|index, _| *index < 3);
    let times = rng.between(4, 28);
    let mut at = CALM_BEFORE + 4 * SECOND;
    for _ in 0..times {
        put(&mut scenario, at, InjectedFault::Kill(dies, 0));
        put(&mut scenario, at + SECOND, InjectedFault::Boot(dies));
        at += rng.between(5 * SECOND, 8 * SECOND);
    }
    scenario
}

pub(super) fn holders_out_of_reach(seed: u64) -> Scenario {
    let devices = 5;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Partition, devices, 120);
    crowd(&mut scenario, SECOND, &mut rng);
    scenario.scripts.retain(|index, _| *index < 3);
    let may: Vec<_> = (2..5).collect();
    let names: Vec<_> = may.iter().map(|device| scenario.devices[*device].id.0).collect();
    for script in scenario.scripts.values_mut() {
        brief(script, rng.index(2), &mut rng);
        script.spec.requirements.only_devices = names.iter().copied().collect();
        script.spec.requirements.exclude_devices.clear();
        script.spec.requirements.exclusive = false;
        script.spec.side_effects = false;
        script.length = 60 * SECOND;
        script.spec.timeout = TimeSpan::from_secs(200);
        script.spec.retry.crash_limit = rng.between(1, 3) as u32;
        (script.cancel_after, script.cancel_at_end) = (None, None);
    }
    let mut at = CALM_BEFORE + 5 * SECOND;
    for device in may {
        for other in (0..devices).filter(|other| *other != device) {
            for (from, to) in [(device, other), (other, device)] {
                put(&mut scenario, at, InjectedFault::Cut(from, to));
                put(&mut scenario, CALM_BEFORE + 70 * SECOND, InjectedFault::Mend(from, to));
            }
        }
        at += rng.between(14 * SECOND, 18 * SECOND);
    }
    scenario
}
