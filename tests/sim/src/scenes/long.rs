//! Draws runs with attempts that are long enough to overlap faults.

use super::{crowd, losses, stage};
use crate::class::FaultClass;
use crate::clock::SECOND;
use crate::fault::CALM_BEFORE;
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::{AttemptPattern, TaskScript};
use rc_scheduler::TimeSpan;

pub(super) fn cut_off(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Partition, devices, 60);
    let alone = rng.index(devices);
    crowd(&mut scenario, 5 * SECOND, &mut rng);
    for script in scenario.scripts.values_mut() {
        lengthen(script, &mut rng);
        script.device = (alone + 1) % devices;
        (script.spec.idempotency_key, script.twice) = (None, None);
    }
    let at = CALM_BEFORE + rng.between(3 * SECOND, 8 * SECOND);
    let mend = at + rng.between(5 * SECOND, 9 * SECOND);
    losses::cut_off(&mut scenario, alone, at, mend - at);
    scenario
}

/// Makes the task long and gives it side effects, so that it must not run twice at the same time.
pub(super) fn lengthen(script: &mut TaskScript, rng: &mut SimRng) {
    script.length = rng.between(6 * SECOND, 15 * SECOND);
    script.spec.timeout = TimeSpan(script.length + 20 * SECOND);
    script.spec.side_effects = true;
    if script.plot == AttemptPattern::Overrun {
        script.plot = AttemptPattern::Ok;
    }
}

/// A run of the class with attempts long enough to overlap the faults.
pub(super) fn in_class(seed: u64, class: FaultClass) -> Scenario {
    let plan = RunPlan { devices: Some(2 + seed as usize % 4), ..RunPlan::of_seed(seed).with_class(class) };
    let mut scenario = Scenario::of(&plan);
    let mut rng = SimRng::new(seed ^ 0x10f6);
    scenario.scripts.values_mut().for_each(|script| lengthen(script, &mut rng));
    scenario
}
