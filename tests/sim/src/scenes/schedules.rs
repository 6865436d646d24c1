//! Draws runs in which the devices submit tasks of a schedule when they are due.

use super::{stage, stage_with};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::TaskScript;
use crate::world::LOG;
use rc_scheduler::{DeviceId, Requirements, TaskSpec, TimeSpan};

/// Time between two due times.
const EVERY: u64 = 120 * SECOND;
const RUNS: u64 = 3;

/// Due times of a schedule, each followed by its log.
fn due_times(scenario: &mut Scenario, rng: &mut SimRng) {
    scenario.scripts.clear();
    // Logs are no work for any device.
    let nowhere = Requirements { only_devices: [DeviceId([0xee; 16])].into(), ..Requirements::default() };
    for run in 0..RUNS {
        let key = |what: &str| Some(format!("{what}-{run}"));
        let spec = TaskSpec { task_type: "echo".to_owned(), timeout: TimeSpan::from_secs(60), ..TaskSpec::default() };
        let log = TaskSpec {
            task_type: LOG.to_owned(),
            requirements: nowhere.clone(),
            idempotency_key: key("log"),
            ..spec.clone()
        };
        let due = Some(CALM_BEFORE + (run + 1) * EVERY - rng.between(0, 5 * SECOND) / SECOND * SECOND);
        let length = rng.between(5 * MS, 2 * SECOND);
        let run_spec = TaskSpec { idempotency_key: key("due"), ..spec };
        let number = run as usize * 2;
        scenario.scripts.insert(number, TaskScript { due, length, spec: run_spec, ..Scenario::nothing() });
        scenario.scripts.insert(number + 1, TaskScript { spec: log, ..Scenario::nothing() });
    }
}

/// One device after the other is away for long, while ended tasks are kept for seconds only.
pub(super) fn a_schedule(seed: u64) -> Scenario {
    let seconds = (RUNS + 1) * EVERY / SECOND;
    let devices = 2 + seed as usize % 4;
    let plan = RunPlan { devices: Some(devices), seconds, ..RunPlan::of_seed(seed).with_class(FaultClass::Retention) };
    let mut scenario = Scenario::of(&plan);
    due_times(&mut scenario, &mut SimRng::new(seed ^ 0xd0e));
    scenario
}

/// All devices are off when something is due and for more than a minute, or the disk of one is full.
pub(super) fn a_schedule_and_no_device(seed: u64) -> Scenario {
    let seconds = (RUNS + 1) * EVERY / SECOND;
    let devices = 1 + seed as usize % 4;
    let class = if seed.is_multiple_of(2) { FaultClass::Blackout } else { FaultClass::FullDisk };
    let plan = RunPlan { devices: Some(devices), seconds, ..RunPlan::of_seed(seed).with_class(class) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    due_times(&mut scenario, &mut rng);
    for run in 0..RUNS {
        let due = CALM_BEFORE + (run + 1) * EVERY - 5 * SECOND;
        let ill = rng.index(devices);
        for device in 0..devices {
            let (begin, end) = (due - rng.between(SECOND, 8 * SECOND), due + rng.between(6 * SECOND, 12 * SECOND));
            let (fault, over) = match class {
                FaultClass::Blackout => (InjectedFault::PowerOff(device, 0), InjectedFault::Boot(device)),
                _ if device == ill => (InjectedFault::Full(device, true), InjectedFault::Full(device, false)),
                _ => continue,
            };
            super::put(&mut scenario, begin, fault);
            super::put(&mut scenario, end + 60 * SECOND, over);
        }
    }
    scenario
}

/// Due times follow each other closely, and only one device has a version that acts on them.
pub(super) fn a_schedule_among_older(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = stage(seed, FaultClass::None, 3 + seed as usize % 5, 130);
    due_times(&mut scenario, &mut rng);
    let every = rng.between(10, 30) * SECOND;
    for (run, due) in (0..).zip(scenario.scripts.values_mut().filter_map(|script| script.due.as_mut())) {
        *due = 30 * SECOND + run * every;
    }
    scenario.devices.iter_mut().skip(1).for_each(|device| device.older = true);
    scenario
}
