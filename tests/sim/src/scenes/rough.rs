//! Draws jobs on four equal devices, of which the last one becomes unreliable (rule 28e).

use super::jobs::{BEGIN, add_sleeper, job};
use super::losses::cut_off;
use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::{DeviceTrouble, OF_MAP, PHOTO};
use rc_scheduler::OutsideGrant;

const COMMANDS: u64 = 60;

/// A `map` in sandboxes, whose commands take up to `length`.
fn map(seed: u64, length: TrueMicros) -> (Scenario, SimRng) {
    let (mut scenario, rng) = job(seed, 4, 2, COMMANDS as usize);
    scenario.devices.iter_mut().for_each(|device| (device.confines, device.battery) = (true, false));
    for script in scenario.scripts.values_mut() {
        (script.length, script.spec.extra, script.spec.side_effects) = (length, OF_MAP.into(), true);
    }
    (scenario, rng)
}

/// The job has to end within 1.25 times the time that the six healthy slots need. Also returns when the trouble begins.
fn troubled(seed: u64) -> (Scenario, TrueMicros) {
    let length = (1 + seed % 3) * SECOND;
    let (mut scenario, mut rng) = map(seed, length);
    // A command takes nine tenths of its length on average.
    let without_it = COMMANDS / 6 * (length * 9 / 10 + 100 * MS);
    scenario.told_by = Some(BEGIN + without_it * 5 / 4);
    (scenario, BEGIN + rng.between(0, 7 * length))
}

fn slow_step(seed: u64, step: fn(TrueMicros) -> DeviceTrouble) -> Scenario {
    let (mut scenario, from) = troubled(seed);
    scenario.scripts.values_mut().for_each(|script| script.trouble = Some(step(from)));
    scenario
}

pub(super) fn throttled(seed: u64) -> Scenario {
    slow_step(seed, DeviceTrouble::Run)
}

pub(super) fn late_results(seed: u64) -> Scenario {
    slow_step(seed, DeviceTrouble::Results)
}

/// The first device has the inputs and runs nothing, so it cannot call a command back.
pub(super) fn late_inputs(seed: u64) -> Scenario {
    let mut scenario = slow_step(seed, DeviceTrouble::Input);
    let first = scenario.devices[0].id.0;
    scenario.devices[1].slots = 4;
    for script in scenario.scripts.values_mut() {
        (script.large_blob, script.spec.requirements.exclude_devices) = (Some(PHOTO), [first].into());
    }
    scenario
}

/// The last device watches its CPU, and runs a long command of another job that needs none.
pub(super) fn late_inputs_beside_a_sleeper(seed: u64) -> Scenario {
    let mut scenario = late_inputs(seed);
    scenario.scripts.values_mut().for_each(|script| script.transfer = Some(10 * MS));

    let last = &mut scenario.devices[3];
    last.watches_cpu = true;
    last.slots = 3;
    add_sleeper(&mut scenario, 3);
    scenario
}

/// The last device is cut off for good, or for four of every five seconds.
pub(super) fn silent(seed: u64) -> Scenario {
    let (mut scenario, from) = troubled(seed);
    scenario.class = FaultClass::Partition;
    if seed.is_multiple_of(2) {
        cut_off(&mut scenario, 3, from, 60 * SECOND);
    } else {
        (0..10).for_each(|round| cut_off(&mut scenario, 3, from + round * 5 * SECOND, 4 * SECOND));
    }
    scenario
}

/// Some devices have no sandbox, and some commands have a grant.
pub(super) fn with_effects(seed: u64) -> Scenario {
    let mut rng = SimRng::new(seed);
    let mut scenario = slow_step(seed * 3, rng.pick(&[DeviceTrouble::Run, DeviceTrouble::Results]));
    scenario.devices.iter_mut().for_each(|device| device.confines = rng.index(2) > 0);
    for script in scenario.scripts.values_mut() {
        script.spec.required_permissions.extend((rng.index(2) > 0).then(|| OutsideGrant::Network.word().to_owned()));
    }
    scenario.told_by = None;
    scenario
}

/// Nothing goes wrong. The lengths differ a hundredfold, or a few commands take up to thirty times as long as the rest.
pub(super) fn unequal_lengths(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = map(seed, SECOND);
    for script in scenario.scripts.values_mut() {
        script.length = match seed % 3 {
            0 => rng.between(100 * MS, 200 * MS) << rng.index(7),
            1 => 30 * SECOND / rng.between(1, 100),
            _ if rng.index(15) == 0 => rng.between(3 * SECOND, 30 * SECOND),
            _ => SECOND,
        };
    }
    scenario
}
