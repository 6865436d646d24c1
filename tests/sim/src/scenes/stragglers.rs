//! Draws runs with attempts that take far longer on one device than on the others, and with copies of them.

use super::{brief, put, stage_with};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::AttemptPattern;
use rc_scheduler::TimeSpan;

/// Number of short tasks from which the run times are learned, and of later tasks that are slow on one device.
const KNOWN: usize = 36;
const SLOW: usize = 12;
/// Time by which the first slow tasks have started.
const BEGUN: u64 = CALM_BEFORE + 5 * SECOND;

struct StragglerSetup {
    scenario: Scenario,
    rng: SimRng,
    /// The slow device, and the one that accepts and coordinates all tasks.
    slow: usize,
    accepts: usize,
}

fn stage(seed: u64, class: FaultClass) -> StragglerSetup {
    let devices = 3 + seed as usize % 3;
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(KNOWN + SLOW), ..RunPlan::of_seed(seed).with_class(class) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    let (slow, accepts) = (rng.index(devices), rng.index(devices));
    scenario.scripts.retain(|index, _| *index < KNOWN + SLOW);
    for (index, script) in &mut scenario.scripts {
        brief(script, accepts, &mut rng);
        script.spec.requirements = rc_scheduler::Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.spec.idempotency_key) = (None, None, None);
        (script.again_after, script.spec.side_effects) = (None, false);
        script.spec.task_type = "echo".to_owned();
        script.spec.timeout = TimeSpan::from_secs(200);
        script.length = rng.between(300 * MS, 400 * MS);
        script.at = CALM_BEFORE + rng.between(0, SECOND);
        if *index >= KNOWN {
            script.at += 3 * SECOND;
            script.slow_on = Some(slow);
            script.spec.speculative = true;
        }
    }
    scenario.devices.iter_mut().for_each(|device| device.slots = 4 + rng.between(0, 2) as u32);
    if devices > 3 && rng.chance(500_000) {
        let battery = (slow + 1 + rng.index(devices - 1)) % devices;
        scenario.devices[battery].battery = true;
    }
    StragglerSetup { scenario, rng, slow, accepts }
}

pub(super) fn stragglers(seed: u64) -> Scenario {
    let StragglerSetup { mut scenario, .. } = stage(seed, FaultClass::None);
    // On the slow device they take at least thirty seconds.
    scenario.told_by = Some(CALM_BEFORE + 20 * SECOND);
    scenario
}

pub(super) fn of_all_kinds(seed: u64) -> Scenario {
    let StragglerSetup { mut scenario, mut rng, slow, .. } = stage(seed, FaultClass::None);
    let devices = scenario.devices.len();
    for script in scenario.scripts.values_mut().filter(|script| script.spec.speculative) {
        match rng.index(6) {
            0 => (script.spec.speculative, script.spec.side_effects) = (false, rng.chance(500_000)),
            1 => script.plot = AttemptPattern::Retry(rng.between(1, 3) as u32),
            2 => script.plot = AttemptPattern::Final,
            3 => (script.fails_on, script.spec.retry.max_retries) = (Some(rng.index(devices)), 3),
            4 => script.cancel_after = Some(rng.between(SECOND / 2, 6 * SECOND)),
            _ => {}
        }
    }
    for _ in 0..rng.between(0, 4) {
        let (device, at) = (rng.index(devices), BEGUN + rng.between(0, 6 * SECOND));
        put(&mut scenario, at, InjectedFault::Battery(device, true));
        put(&mut scenario, at + rng.between(SECOND, 20 * SECOND), InjectedFault::Battery(device, false));
    }
    // Some are slow on every device, and so are their copies.
    for script in scenario.scripts.values_mut().filter(|script| script.slow_on == Some(slow)) {
        if rng.chance(150_000) {
            script.length = rng.between(4 * SECOND, 10 * SECOND);
            script.slow_on = None;
        }
    }
    scenario
}

/// The device with a fault: the slow one, the coordinator, or any other, which may run copies.
fn victim(stage: &mut StragglerSetup) -> usize {
    let any = stage.rng.index(stage.scenario.devices.len());
    let (slow, accepts) = (stage.slow, stage.accepts);
    stage.rng.pick(&[slow, accepts, any])
}

fn dies(seed: u64, class: FaultClass, die: fn(usize, u32) -> InjectedFault) -> Scenario {
    let mut stage = stage(seed, class);
    let device = victim(&mut stage);
    let StragglerSetup { mut scenario, mut rng, slow, .. } = stage;
    for script in scenario.scripts.values_mut().filter(|script| script.spec.speculative) {
        if rng.chance(300_000) {
            // The copy takes some time, too.
            (script.length, script.slow_on) = (rng.between(4 * SECOND, 10 * SECOND), None);
        } else if rng.chance(200_000) {
            (script.fails_on, script.spec.retry.max_retries) = (Some(slow), 3);
        }
    }
    let at = BEGUN + rng.between(0, 6 * SECOND);
    put(&mut scenario, at, die(device, rng.skewed(0, 40) as u32));
    put(&mut scenario, at + rng.between(SECOND, 30 * SECOND), InjectedFault::Boot(device));
    scenario
}

pub(super) fn kill(seed: u64) -> Scenario {
    dies(seed, FaultClass::CrashOne, InjectedFault::Kill)
}

pub(super) fn power(seed: u64) -> Scenario {
    dies(seed, FaultClass::PowerOne, InjectedFault::PowerOff)
}

pub(super) fn cut(seed: u64) -> Scenario {
    let mut stage = stage(seed, FaultClass::Partition);
    let device = victim(&mut stage);
    let StragglerSetup { mut scenario, mut rng, .. } = stage;
    let at = BEGUN + rng.between(0, 4 * SECOND);
    let mend = at + rng.between(SECOND, 20 * SECOND);
    for other in (0..scenario.devices.len()).filter(|other| *other != device) {
        if rng.chance(850_000) {
            for (from, to) in [(device, other), (other, device)] {
                put(&mut scenario, at, InjectedFault::Cut(from, to));
                put(&mut scenario, mend, InjectedFault::Mend(from, to));
            }
        }
    }
    scenario
}

pub(super) fn clocks(seed: u64) -> Scenario {
    let class = [FaultClass::WallClock, FaultClass::Drift, FaultClass::Suspend, FaultClass::StoppedClock]
        [seed as usize / 3 % 4];
    let mut stage = stage(seed, class);
    let device = victim(&mut stage);
    let StragglerSetup { mut scenario, mut rng, .. } = stage;
    let at = BEGUN + rng.between(0, 6 * SECOND);
    match class {
        FaultClass::WallClock => {
            for jump in 0..rng.between(1, 6) {
                let to = rng.pick(&[0, 4_102_444_800_000, 1_600_000_000_000]);
                put(&mut scenario, at + jump * SECOND, InjectedFault::Wall(device, to));
            }
        }
        FaultClass::Suspend | FaultClass::StoppedClock => {
            put(&mut scenario, at, InjectedFault::Suspend(device));
            put(&mut scenario, at + rng.between(SECOND, 30 * SECOND), InjectedFault::Wake(device));
        }
        _ => {}
    }
    scenario
}
