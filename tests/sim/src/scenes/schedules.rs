//! Draws runs in which the devices submit tasks of a schedule when they are due.

use super::{jump_ahead, stage, stage_with};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::{ScheduleRole, TaskScript};
use crate::world::LOG;
use rc_scheduler::{DeviceId, Requirements, TaskSpec, TimeSpan};

/// Time between two due times.
const EVERY: u64 = 120 * SECOND;
const RUNS: u64 = 3;

/// Due times of a schedule, each followed by its log.
pub(super) fn due_times(scenario: &mut Scenario, rng: &mut SimRng) {
    scenario.scripts.clear();
    // Logs are no work for any device.
    let nowhere = Requirements { only_devices: [DeviceId([0xee; 16])].into(), ..Requirements::default() };
    for run in 0..RUNS {
        let key = |what: &str| Some(format!("{what}-{run}"));
        let spec =
            TaskSpec { task_type: "echo".to_owned(), timeout: TimeSpan::from_secs(60), ..TaskSpec::idempotent() };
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

/// Due times follow each other closely, and only one device knows their time zone.
pub(super) fn a_schedule_that_one_can_read(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = stage(seed, FaultClass::None, 3 + seed as usize % 5, 130);
    due_times(&mut scenario, &mut rng);
    let every = rng.between(10, 30) * SECOND;
    for (run, due) in (0..).zip(scenario.scripts.values_mut().filter_map(|script| script.due.as_mut())) {
        *due = 30 * SECOND + run * every;
    }
    scenario.devices.iter_mut().skip(1).for_each(|device| device.is_passive = true);
    scenario
}

/// Three devices, each of which stores every task, and due times.
fn three_devices(seed: u64, class: FaultClass) -> (Scenario, SimRng) {
    let (mut scenario, mut rng) = stage(seed, class, 3, (RUNS + 1) * EVERY / SECOND);
    due_times(&mut scenario, &mut rng);
    (scenario, rng)
}

pub(super) fn due_of(scenario: &Scenario, run: usize) -> u64 {
    scenario.scripts[&(2 * run)].due.unwrap_or_default()
}

fn add(scenario: &mut Scenario, role: ScheduleRole, script: TaskScript) {
    scenario.scripts.insert(scenario.scripts.len(), TaskScript { in_schedule: Some(role), ..script });
}

/// The device that the first run needs goes off for good, before the run or during it. The second run needs it, too, and
/// the schedule is corrected for the third. For every second seed, runs have a task on each device.
pub(super) fn stranded_runs(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = three_devices(seed, FaultClass::PowerOne);
    let (gone, ids) = (rng.index(3), Vec::from_iter(scenario.devices.iter().map(|device| device.id.0)));
    for run in [0, 2] {
        let on = |device: usize| {
            let mut script = TaskScript { length: 20 * SECOND, ..scenario.scripts[&run].clone() };
            script.spec.requirements.only_devices = [ids[device % 3]].into();
            script.spec.idempotency_key = Some(format!("due-{run}-{device}"));
            script
        };
        let [first, others @ ..] = [gone, gone + 1, gone + 2].map(on);
        scenario.scripts.insert(run, first);
        for script in others.into_iter().filter(|_| seed.is_multiple_of(2)) {
            add(&mut scenario, ScheduleRole::Beside(run), TaskScript { due: None, ..script });
        }
    }
    let (off, corrected) = (due_of(&scenario, 0) + rng.between(0, 30 * SECOND), due_of(&scenario, 1) + 60 * SECOND);
    super::put(&mut scenario, off - 15 * SECOND, InjectedFault::PowerOff(gone, 0));
    add(&mut scenario, ScheduleRole::Replace(corrected), Scenario::nothing());
    scenario
}

/// The first run outlasts the second due time. A user starts one run during it, and one that outlasts the third.
pub(super) fn runs_by_hand(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = three_devices(seed, FaultClass::None);
    for script in scenario.scripts.values_mut().filter(|script| script.due.is_some()) {
        (script.length, script.spec.timeout) = (EVERY + 30 * SECOND, TimeSpan::from_secs(600));
    }
    for at in [due_of(&scenario, 0) + rng.between(20, 90) * SECOND, due_of(&scenario, 1) + 80 * SECOND] {
        let mut script = TaskScript { due: None, device: rng.index(3), ..scenario.scripts[&0].clone() };
        (script.length, script.spec.idempotency_key) = (90 * SECOND, None);
        add(&mut scenario, ScheduleRole::ByHand(at), script);
    }
    scenario
}

/// The schedule is paused and added again before the second due time, and resumed before the third.
pub(super) fn a_paused_schedule(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = three_devices(seed, FaultClass::None);
    let paused = due_of(&scenario, 0) + rng.between(50, 70) * SECOND;
    let resumed = due_of(&scenario, 1) + rng.between(50, 100) * SECOND;
    for role in
        [ScheduleRole::Pause(paused), ScheduleRole::Replace(paused + 20 * SECOND), ScheduleRole::Resume(resumed)]
    {
        add(&mut scenario, role, Scenario::nothing());
    }
    scenario
}

/// Before the first or the second due time, the clock of one of two to four devices is ahead for long enough to act.
pub(super) fn a_clock_ahead(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::WallClock, devices, (RUNS + 1) * EVERY / SECOND);
    due_times(&mut scenario, &mut rng);

    let begin = due_of(&scenario, rng.index(2)) - rng.between(40, 60) * SECOND;
    let end = begin + rng.between(15, 30) * SECOND;
    jump_ahead(&mut scenario, rng.index(devices), begin..end, &mut rng);
    scenario
}

/// By the time zone data of one device, each due time comes so much earlier that its run is purged before the others act.
pub(super) fn other_zone_data(seed: u64) -> Scenario {
    let mut scenario = a_schedule(seed);
    let odd = seed as usize / 4 % scenario.devices.len();
    scenario.devices[odd].zone_ahead_s = Some(55);
    scenario
}
