//! Draws runs in which free slots could stay unused because of tasks that cannot start.

use super::{brief, crowd, put, stage, stage_with};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::TaskScript;
use rc_scheduler::{Requirements, TimeSpan};
use std::collections::BTreeSet;

/// A task without requirements, submitted at this device.
fn plain(script: &mut TaskScript, device: usize, rng: &mut SimRng) {
    brief(script, device, rng);
    script.spec.requirements = Requirements::default();
    (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
    (script.spec.idempotency_key, script.also_after) = (None, Vec::new());
    script.spec.timeout = TimeSpan::from_secs(60);
}

/// The only device able to run some tasks is lost for good. They wait at a device that also accepts other tasks.
pub(super) fn tasks_that_no_device_can_run(seed: u64) -> Scenario {
    let devices = 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::DiskDeath, devices, 60);
    let gone = rng.index(devices);
    let [wanted, wants] = [1, 2].map(|next| (gone + next) % devices);
    scenario.devices[wanted].slots = rng.between(1, 2) as u32;
    let names: Vec<_> = scenario.devices.iter().map(|device| device.id.0).collect();
    for (index, script) in &mut scenario.scripts {
        let waits = index % 3 == 0;
        plain(script, if waits { wanted } else { wants }, &mut rng);
        script.spec.requirements.only_devices = [names[if waits { gone } else { wanted }]].into();
        script.at = CALM_BEFORE + SECOND + rng.between(0, if waits { SECOND } else { 10 * SECOND });
    }
    put(&mut scenario, CALM_BEFORE, InjectedFault::Destroy(gone));
    scenario
}

/// Exclusive tasks, each submitted at a device where a long task has just started and some slots are free.
pub(super) fn exclusive_tasks(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 2;
    let plan = RunPlan {
        devices: Some(devices),
        tasks: Some(6),
        seconds: 80,
        ..RunPlan::of_seed(seed).with_class(FaultClass::None)
    };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    scenario.devices.iter_mut().for_each(|device| device.slots = rng.between(2, 4) as u32);
    let accepts = rng.index(devices);
    for (index, script) in &mut scenario.scripts {
        plain(script, accepts, &mut rng);
        let round = CALM_BEFORE + (*index as u64 / 2) * 20 * SECOND;
        script.spec.requirements.exclusive = index % 2 == 1;
        script.at = round + if index % 2 == 1 { rng.between(0, 50 * MS) } else { 0 };
        script.length = if index % 2 == 1 { SECOND } else { rng.between(9 * SECOND, 15 * SECOND) };
    }
    scenario
}

/// Many tasks for few GPUs, on devices with more slots than GPUs. Some ask for a maker.
pub(super) fn few_gpus(seed: u64) -> Scenario {
    let plan = RunPlan {
        devices: Some(2),
        tasks: Some(16),
        seconds: 80,
        ..RunPlan::of_seed(seed).with_class(FaultClass::None)
    };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    for device in &mut scenario.devices {
        (device.slots, device.gpus) = (4, vec!["nvidia".to_owned(), "intel".to_owned()]);
    }
    for (index, script) in &mut scenario.scripts {
        plain(script, rng.index(2), &mut rng);
        script.spec.requirements.requires_gpu = index % 4 != 0;
        script.spec.requirements.required_tags.extend((index % 4 == 1).then(|| "gpu:nvidia".to_owned()));
        (script.at, script.length) = (CALM_BEFORE + rng.between(0, SECOND), rng.between(SECOND / 2, 2 * SECOND));
    }
    scenario
}

pub(super) fn the_only_device_leaves(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Leave, devices, 120);
    let (stays, leaves, offline) = (0, 1, 2);
    let names: Vec<_> = scenario.devices.iter().map(|device| device.id.0).collect();
    crowd(&mut scenario, 2 * SECOND, &mut rng);
    for (index, script) in &mut scenario.scripts {
        brief(script, rng.pick(&[stays, leaves]), &mut rng);
        let may: BTreeSet<_> =
            rng.pick(&[&[leaves][..], &[offline], &[leaves, offline]]).iter().map(|at| names[*at]).collect();
        let needs = &mut script.spec.requirements;
        // Half of the tasks name no device, but rule all others out.
        (needs.only_devices, needs.exclude_devices) = match index % 2 {
            0 => (may, BTreeSet::new()),
            _ => (BTreeSet::new(), names.iter().copied().filter(|name| !may.contains(name)).collect()),
        };
    }
    put(&mut scenario, CALM_BEFORE, InjectedFault::PowerOff(offline, 0));
    put(&mut scenario, CALM_BEFORE + rng.between(3 * SECOND, 4 * SECOND), InjectedFault::PowerOff(leaves, 0));
    let revoked = rng.chance(500_000);
    let removal = InjectedFault::Member { at: stays, of: leaves, hosts_replicas: true, retired: !revoked, revoked };
    put(&mut scenario, CALM_BEFORE + rng.between(10 * SECOND, 20 * SECOND), removal);
    put(&mut scenario, CALM_BEFORE + 50 * SECOND, InjectedFault::Boot(offline));
    scenario.told_by = Some(CALM_BEFORE + 110 * SECOND);
    scenario
}
