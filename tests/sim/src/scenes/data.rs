//! Draws runs with tasks whose data is large.

use super::{brief, stage_with};
use crate::class::FaultClass;
use crate::clock::SECOND;
use crate::fault::CALM_BEFORE;
use crate::plan::RunPlan;
use crate::scenario::Scenario;
use rc_scheduler::{PreferredDevices, Requirements};

/// One device accepts tasks with large data, one at a time. Every second one may not run there, and the first of these
/// takes their data to a second device. Both are busier than all others.
pub(super) fn large_data(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 3;
    let plan = RunPlan { devices: Some(devices), tasks: Some(8), seconds: 60, ..RunPlan::of_seed(seed) };
    let (mut scenario, mut rng) = stage_with(seed, plan.with_class(FaultClass::None));
    let accepts = rng.index(devices);
    let second = (accepts + 1) % devices;
    for (index, device) in scenario.devices.iter_mut().enumerate() {
        device.cpu_usage_ppm = if [accepts, second].contains(&index) { 500_000 } else { 0 };
    }
    let names: Vec<_> = scenario.devices.iter().map(|device| device.id.0).collect();
    for (number, script) in scenario.scripts.values_mut().enumerate() {
        brief(script, accepts, &mut rng);
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        (script.spec.idempotency_key, script.also_after) = (None, Vec::new());
        script.at = CALM_BEFORE + (1 + number as u64) * 5 * SECOND;
        script.large_blob = Some(number as u8 % 2);
        script.spec.requirements = match number {
            1 => Requirements { only_devices: [names[second]].into(), ..Requirements::default() },
            _ if number % 2 == 1 => {
                Requirements { exclude_devices: [names[accepts]].into(), ..Requirements::default() }
            }
            _ => Requirements::default(),
        };
    }
    scenario
}

/// The same tasks ask for a warm process instead. The first one starts it on a busy device.
pub(super) fn a_warm_process(seed: u64) -> Scenario {
    let mut scenario = large_data(seed);
    scenario.scripts.pop_first();
    for script in scenario.scripts.values_mut() {
        (script.large_blob, script.warm) = (None, true);
        script.spec.requirements.exclude_devices.clear();
    }
    scenario
}

/// The same tasks prefer that busy device by its id, and none is sent there in another way.
pub(super) fn a_preferred_device(seed: u64) -> Scenario {
    let mut scenario = a_warm_process(seed);
    let busy =
        scenario.scripts.pop_first().and_then(|(_, first)| first.spec.requirements.only_devices.first().copied());
    for script in scenario.scripts.values_mut() {
        script.prefers = busy.map(|busy| PreferredDevices::Device(busy).key());
    }
    scenario
}
