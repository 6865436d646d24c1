//! Draws runs about the order in which tasks start and the device at which they wait.

use super::slow::kill_one;
use super::{brief, put, stage_with};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use rc_scheduler::TimeSpan;
use std::collections::BTreeSet;

/// Devices with two slots each; short tasks, and long ones submitted after them, all at one device.
fn long_behind_short(seed: u64, class: FaultClass) -> (Scenario, SimRng) {
    let devices = 3 + seed as usize % 3;
    let plan = RunPlan { devices: Some(devices), tasks: Some(130), ..RunPlan::of_seed(seed).with_class(class) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    scenario.devices.iter_mut().for_each(|device| device.slots = 2);
    let accepts = rng.index(devices);
    for (index, script) in &mut scenario.scripts {
        brief(script, accepts, &mut rng);
        script.spec.requirements = rc_scheduler::Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.spec.idempotency_key) = (None, None, None);
        let long = index % 130 >= 110;
        script.length = if long { rng.between(4 * SECOND, 9 * SECOND) } else { rng.between(5 * MS, 20 * MS) };
        script.at = CALM_BEFORE + if long { rng.between(700 * MS, 900 * MS) } else { rng.between(0, 700 * MS) };
        script.spec.timeout = TimeSpan::from_secs(200);
    }
    (scenario, rng)
}

pub(super) fn long_work_behind_short(seed: u64) -> Scenario {
    long_behind_short(seed, FaultClass::None).0
}

/// Adds a fault that is not the subject of the scene: none, one device, or one connection.
fn mishap(scenario: &mut Scenario, rng: &mut SimRng) {
    let devices = scenario.devices.len();
    match scenario.class {
        FaultClass::CrashOne => {
            let device = rng.index(devices);
            kill_one(scenario, device, rng);
        }
        FaultClass::Partition => {
            let (one, other) = (rng.index(devices), 1 + rng.index(devices - 1));
            let other = (one + other) % devices;
            let at = CALM_BEFORE + rng.between(SECOND / 2, 8 * SECOND);
            for (from, to) in [(one, other), (other, one)] {
                put(scenario, at, InjectedFault::Cut(from, to));
                put(scenario, at + rng.between(SECOND, 20 * SECOND), InjectedFault::Mend(from, to));
            }
        }
        _ => {}
    }
}

pub(super) fn two_submitters(seed: u64) -> Scenario {
    let class = [FaultClass::None, FaultClass::CrashOne, FaultClass::Partition][seed as usize % 3];
    let devices = 2 + seed as usize % 4;
    let plan = RunPlan { devices: Some(devices), tasks: Some(120), ..RunPlan::of_seed(seed).with_class(class) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    let accepts = rng.index(devices);
    let few_from = rng.between(80, 110) as usize;
    for (index, script) in &mut scenario.scripts {
        brief(script, accepts, &mut rng);
        script.spec.requirements = rc_scheduler::Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.spec.idempotency_key, script.also_after) = (None, Vec::new());
        let few = *index >= few_from;
        script.spec.submitter = Some(if few { "few" } else { "many" }.to_owned());
        (script.spec.task_type, script.spec.priority) = ("echo".to_owned(), rc_scheduler::Priority::Normal);
        script.length = rng.between(200 * MS, 300 * MS);
        script.at = CALM_BEFORE + if few { rng.between(400 * MS, 600 * MS) } else { rng.between(0, 300 * MS) };
        script.spec.timeout = TimeSpan::from_secs(100);
    }
    mishap(&mut scenario, &mut rng);
    scenario
}

/// Long tasks for several rounds on all slots; a few tasks outside the batch come before it and while it runs.
pub(super) fn a_batch_of_long_and_short(seed: u64) -> Scenario {
    const ALONE: usize = 6;
    let class = [FaultClass::None, FaultClass::None, FaultClass::CrashOne, FaultClass::Partition][seed as usize % 4];
    let devices = 3 + seed as usize % 3;
    let plan = RunPlan { devices: Some(devices), tasks: Some(90), ..RunPlan::of_seed(seed).with_class(class) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    scenario.devices.iter_mut().for_each(|device| device.slots = 2);
    let accepts = rng.index(devices);
    let of_batch = scenario.scripts.len() - ALONE;
    for (index, script) in &mut scenario.scripts {
        brief(script, accepts, &mut rng);
        script.spec.requirements = rc_scheduler::Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.spec.idempotency_key, script.also_after) = (None, Vec::new());
        script.spec.priority = rc_scheduler::Priority::Normal;
        let long = rng.chance(500_000);
        script.spec.task_type = if long { "sleep" } else { "echo" }.to_owned();
        script.length = if long { rng.between(600 * MS, 900 * MS) } else { rng.between(20 * MS, 60 * MS) };
        script.spec.timeout = TimeSpan::from_secs(60);
        script.at = CALM_BEFORE;
        if *index == 0 {
            script.batch = of_batch - 1;
            script.asks = vec![(20 * SECOND, rng.index(devices))];
        } else if *index >= of_batch {
            script.at += rng.between(0, 8 * SECOND);
        }
    }
    mishap(&mut scenario, &mut rng);
    scenario
}

/// When the batch comes, the run times of its types and the speed of that device are known. The other devices finish
/// all of it soon.
pub(super) fn a_batch_beside_a_slow_device(seed: u64) -> Scenario {
    const BATCH: usize = 14;
    let devices = 3 + seed as usize % 3;
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(60), ..RunPlan::of_seed(seed).with_class(FaultClass::None) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    scenario.devices.iter_mut().for_each(|device| device.slots = 2);
    let (accepts, slow) = (rng.index(devices), rng.index(devices));
    let names = scenario.devices.iter().enumerate().filter(|(device, _)| *device != slow);
    let others: BTreeSet<_> = names.map(|(_, device)| device.id.0).collect();
    let own = scenario.devices[slow].id.0;
    let before = scenario.scripts.len() - BATCH;
    for (index, script) in &mut scenario.scripts {
        brief(script, accepts, &mut rng);
        script.spec.requirements = rc_scheduler::Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.spec.idempotency_key = None;
        (script.spec.priority, script.spec.timeout) = (rc_scheduler::Priority::Normal, TimeSpan::from_secs(200));
        script.slow_on = Some(slow);
        let long = *index >= before || index % 4 == 0;
        script.spec.task_type = if long { "sleep" } else { "echo" }.to_owned();
        script.length = if long { rng.between(300 * MS, 400 * MS) } else { rng.between(20 * MS, 40 * MS) };
        script.at = CALM_BEFORE + rng.between(0, SECOND);
        if *index >= before {
            script.at = CALM_BEFORE + 12 * SECOND;
        } else if long {
            script.spec.requirements.only_devices.clone_from(&others);
        } else if *index < 3 {
            script.spec.requirements.only_devices = [own].into();
        }
        if *index == before {
            script.batch = BATCH - 1;
            script.asks = vec![(20 * SECOND, rng.index(devices))];
        }
    }
    // On that device each of them takes half a minute.
    scenario.told_by = Some(CALM_BEFORE + 20 * SECOND);
    scenario
}

/// The load is measured every second, so three measurements in a row take three seconds.
pub(super) fn overload(seed: u64) -> Scenario {
    let class = [FaultClass::Owners, FaultClass::CrashOne, FaultClass::Partition][seed as usize % 3];
    let devices = 3 + seed as usize % 3;
    let plan = RunPlan::of_seed(seed).with_class(class);
    let (mut scenario, mut rng) =
        stage_with(seed, RunPlan { devices: Some(devices), tasks: Some(24), seconds: 100, ..plan });
    let hot = rng.index(devices);
    let busy = (hot + 1 + rng.index(devices - 1)) % devices;
    let names = [hot, busy].map(|device| scenario.devices[device].id.0);
    for (index, script) in &mut scenario.scripts {
        let accepts = rng.index(devices);
        brief(script, accepts, &mut rng);
        script.spec.requirements = rc_scheduler::Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        let (only, length, within) = match index % 4 {
            0 => (Some(0), rng.between(3 * SECOND, 9 * SECOND), 3 * SECOND),
            1 => (Some(1), rng.between(50 * MS, 400 * MS), 20 * SECOND),
            _ => (None, rng.between(200 * MS, 2 * SECOND), 12 * SECOND),
        };
        script.spec.requirements.only_devices.extend(only.map(|place: usize| names[place]));
        script.length = length;
        script.at = CALM_BEFORE + rng.between(0, within);
        script.spec.timeout = TimeSpan::from_secs(60);
    }
    // A long task that uses almost no CPU time must not keep all others away.
    scenario.devices[busy].slots = scenario.devices[busy].slots.max(2);
    if let Some(idles) = scenario.scripts.get_mut(&1) {
        (idles.length, idles.at) = (100 * SECOND, CALM_BEFORE);
        idles.spec.timeout = TimeSpan::from_secs(200);
    }
    let from = CALM_BEFORE + rng.between(0, 2 * SECOND);
    let looks = rng.between(4, 14);
    for look in 0..looks {
        put(&mut scenario, from + look * SECOND, InjectedFault::Work(hot, 900_000));
    }
    put(&mut scenario, from + looks * SECOND, InjectedFault::Work(hot, 0));
    for look in 0..30 {
        put(&mut scenario, SECOND + look * SECOND, InjectedFault::Load(busy, 950_000));
    }
    mishap(&mut scenario, &mut rng);
    scenario.told_by = (class == FaultClass::Owners).then_some(CALM_BEFORE + 70 * SECOND);
    scenario
}

pub(super) fn urgent_among_others(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 3;
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(90), ..RunPlan::of_seed(seed).with_class(FaultClass::None) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    scenario.devices.iter_mut().for_each(|device| device.slots = 1);
    let names: Vec<_> = scenario.devices.iter().map(|device| device.id.0).collect();
    for script in scenario.scripts.values_mut() {
        let accepts = rng.index(2);
        brief(script, accepts, &mut rng);
        script.spec.requirements = rc_scheduler::Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.spec.idempotency_key, script.also_after) = (None, Vec::new());
        script.spec.priority = rc_scheduler::Priority::Urgent;
        script.length = rng.between(5 * MS, 300 * MS);
        if rng.chance(400_000) {
            script.spec.priority = rc_scheduler::Priority::Background;
            script.spec.requirements.only_devices = [rng.pick(&names)].into();
            script.length = rng.between(SECOND, 2 * SECOND);
        }
        script.at = CALM_BEFORE + rng.between(0, 40) * 500 * MS;
        script.spec.timeout = TimeSpan::from_secs(100);
    }
    scenario
}

pub(super) fn urgent_behind_work_taken_ahead(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 2;
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(120), ..RunPlan::of_seed(seed).with_class(FaultClass::None) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    scenario.devices.iter_mut().for_each(|device| device.slots = 1);
    let names: Vec<_> = scenario.devices.iter().map(|device| device.id.0).collect();
    for (index, script) in &mut scenario.scripts {
        let on = index % devices;
        brief(script, rng.index(devices), &mut rng);
        script.spec.requirements = rc_scheduler::Requirements::default();
        script.spec.requirements.only_devices = [names[on]].into();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.spec.idempotency_key, script.also_after) = (None, Vec::new());
        (script.spec.priority, script.spec.task_type) = (rc_scheduler::Priority::Background, "echo".to_owned());
        (script.length, script.at) = match index % 120 {
            0..100 => (rng.between(5 * MS, 15 * MS), rng.between(0, 700 * MS)),
            100..114 => (rng.between(5 * SECOND, 6 * SECOND), rng.between(700 * MS, 800 * MS)),
            _ => (rng.between(5 * MS, SECOND), rng.between(SECOND, 10 * SECOND)),
        };
        if index % 120 >= 114 {
            script.spec.priority = rc_scheduler::Priority::Urgent;
        }
        script.at += CALM_BEFORE;
        script.spec.timeout = TimeSpan::from_secs(200);
    }
    scenario
}
