//! Draws runs in which disks or links are slow while a device fails.

use super::{brief, crowd, put, stage};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::rng::SimRng;
use crate::scenario::Scenario;

pub(super) fn kill_one(scenario: &mut Scenario, device: usize, rng: &mut SimRng) {
    let at = CALM_BEFORE + rng.between(SECOND / 2, 8 * SECOND);
    put(scenario, at, InjectedFault::Kill(device, rng.skewed(0, 40) as u32));
    put(scenario, at + rng.between(12 * SECOND, 30 * SECOND), InjectedFault::Boot(device));
}

pub(super) fn disks_and_a_kill(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::CrashOne, devices, 60);
    crowd(&mut scenario, 8 * SECOND, &mut rng);
    let slow = rng.between(0, devices as u64 - 1) as usize;
    for device in (0..devices).filter(|d| *d == slow || rng.chance(600_000)).collect::<Vec<_>>() {
        put(&mut scenario, CALM_BEFORE, InjectedFault::Disk(device, rng.between(200 * MS, 4 * SECOND)));
    }
    let dies = (slow + 1 + rng.index(devices - 1)) % devices;
    kill_one(&mut scenario, dies, &mut rng);
    scenario
}

pub(super) fn links_and_a_kill(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::CrashOne, devices, 60);
    crowd(&mut scenario, 8 * SECOND, &mut rng);
    for from in 0..devices {
        for to in (0..devices).filter(|to| *to != from) {
            if rng.chance(600_000) {
                put(&mut scenario, CALM_BEFORE, InjectedFault::Latency(from, to, rng.between(20 * MS, 240 * MS)));
            }
        }
    }
    let dies = rng.index(devices);
    kill_one(&mut scenario, dies, &mut rng);
    scenario
}

pub(super) fn a_disk_stops_answering(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 2;
    let (mut scenario, mut rng) = stage(seed, FaultClass::SlowDisk, devices, 100);
    let silent = rng.index(devices);
    crowd(&mut scenario, SECOND / 2, &mut rng);
    for script in scenario.scripts.values_mut() {
        brief(script, silent, &mut rng);
    }
    put(&mut scenario, CALM_BEFORE + rng.between(SECOND / 2, 2 * SECOND), InjectedFault::Disk(silent, 400 * SECOND));
    scenario.told_by = Some(CALM_BEFORE + 80 * SECOND);
    scenario
}

pub(super) fn several_take_over_at_once(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 4;
    let (mut scenario, mut rng) = stage(seed, FaultClass::SlowDisk, devices, 60);
    let slow = rng.index(devices);
    crowd(&mut scenario, 10 * SECOND, &mut rng);
    for script in scenario.scripts.values_mut() {
        script.device = slow;
        script.twice = None;
        script.spec.side_effects = true;
        script.spec.idempotency_key = None;
    }
    put(&mut scenario, CALM_BEFORE, InjectedFault::Disk(slow, rng.between(14 * SECOND, 30 * SECOND)));
    put(&mut scenario, CALM_BEFORE + rng.between(12 * SECOND, 20 * SECOND), InjectedFault::Disk(slow, 0));
    scenario
}

/// An overloaded device: tasks without side effects start before their leases are on its disk, and then its core stalls.
pub(super) fn unwritten_leases(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = stage(seed, FaultClass::SlowDisk, 1 + seed as usize % 3, 40);
    crowd(&mut scenario, 4 * SECOND, &mut rng);
    for script in scenario.scripts.values_mut() {
        brief(script, 0, &mut rng);
        script.spec.side_effects = false;
    }

    let at = CALM_BEFORE + rng.between(SECOND, 4 * SECOND);
    put(&mut scenario, CALM_BEFORE, InjectedFault::Disk(0, SECOND));
    put(&mut scenario, at, InjectedFault::Freeze(0));
    put(&mut scenario, at + rng.between(5 * SECOND, 10 * SECOND), InjectedFault::Wake(0));
    scenario
}
