//! Draws runs in which ended tasks wait for a device that is off, or leave in another order than they came.

use super::flows::tasks;
use super::put;
use crate::class::FaultClass;
use crate::clock::{MS, SECOND};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::rng::SimRng;
use crate::scenario::Scenario;
use rc_scheduler::DeviceId;

/// Short tasks that the first device accepts at the beginning, and no faults.
fn burst(seed: u64, class: FaultClass, devices: usize, count: usize) -> (Scenario, SimRng) {
    let (mut scenario, rng) = tasks(seed, class, devices, count);
    scenario.faults = (0..devices).map(|device| (0, InjectedFault::Boot(device))).collect();
    scenario.devices.iter_mut().for_each(|device| device.knows = (0..devices).collect());
    scenario.check_every = 1_000;
    for (index, script) in &mut scenario.scripts {
        (script.at, script.device, script.length) = (CALM_BEFORE + *index as u64 * 10 * MS, 0, 5 * MS);
    }
    (scenario, rng)
}

/// The acceptor goes off while its tasks run, for several retentions.
pub(super) fn an_owner_on_holiday(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = burst(seed, FaultClass::Retention, 2 + seed as usize % 4, 4);
    (scenario.retention, scenario.seconds) = (Some(8 * SECOND), 90);
    scenario.scripts.values_mut().for_each(|script| script.length = rng.between(5 * MS, 3 * SECOND));

    put(&mut scenario, CALM_BEFORE + SECOND, InjectedFault::PowerOff(0, 0));
    put(&mut scenario, CALM_BEFORE + rng.between(40, 80) * SECOND, InjectedFault::Boot(0));
    scenario
}

/// Every second task ends long after its neighbours, which leaves more gaps than an acceptor publishes.
pub(super) fn purges_out_of_order(seed: u64) -> Scenario {
    let (mut scenario, _) = burst(seed, FaultClass::Retention, 2, 540);
    (scenario.retention, scenario.seconds) = (Some(8 * SECOND), 50);
    for script in scenario.scripts.values_mut().step_by(2) {
        script.spec.requirements.only_devices = [DeviceId([0xee; 16])].into();
        script.cancel_after = Some(30 * SECOND);
    }
    scenario
}

/// The last device is off while hundreds of tasks run. For every second seed, their acceptor goes off when it returns.
pub(super) fn a_device_returns(seed: u64) -> Scenario {
    let devices = 3 + seed as usize / 2 % 3;
    let (mut scenario, mut rng) = burst(seed, FaultClass::PowerOne, devices, 400);
    scenario.seconds = 120;

    let back = CALM_BEFORE + rng.between(45, 55) * SECOND;
    put(&mut scenario, CALM_BEFORE - SECOND, InjectedFault::Kill(devices - 1, 0));
    put(&mut scenario, back, InjectedFault::Boot(devices - 1));
    if seed.is_multiple_of(2) {
        put(&mut scenario, back + rng.between(0, 100 * MS), InjectedFault::PowerOff(0, 0));
    }
    scenario
}
