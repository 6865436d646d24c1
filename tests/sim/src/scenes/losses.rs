//! Draws runs with losses: links that fail, devices that die when a task ends, disks that are lost with the only
//! record.

use super::{brief, crowd, lengthen, put, stage, stage_with};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::invariants::a_short_silence_costs_no_work::SHORT_SILENCE;
use crate::plan::RunPlan;
use crate::scenario::Scenario;
use crate::workload::AttemptPattern;
use rc_scheduler::{Requirements, TimeSpan};

pub(super) fn failing_link(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::PowerOne, devices, 60);
    let fails = rng.index(devices);
    crowd(&mut scenario, 6 * SECOND, &mut rng);
    for script in scenario.scripts.values_mut() {
        lengthen(script, &mut rng);
        if rng.chance(700_000) {
            (script.device, script.twice, script.spec.idempotency_key) = (fails, None, None);
        }
    }
    for device in (0..devices).filter(|device| *device != fails) {
        put(&mut scenario, CALM_BEFORE, InjectedFault::Disk(device, rng.between(2 * SECOND, 10 * SECOND / 3)));
    }
    let at = CALM_BEFORE + rng.between(SECOND / 4, 6 * SECOND);
    let off = at + rng.skewed(10 * MS, 3 * SECOND);
    for other in (0..devices).filter(|other| *other != fails) {
        if rng.chance(500_000) {
            put(&mut scenario, at, InjectedFault::Cut(fails, other));
            put(&mut scenario, off + 20 * SECOND, InjectedFault::Mend(fails, other));
        }
    }
    put(&mut scenario, off, InjectedFault::PowerOff(fails, 0));
    put(&mut scenario, off + 25 * SECOND, InjectedFault::Boot(fails));
    scenario
}

/// One task that runs for 20 s. If its attempt began again after the cut, it would be reported too late.
pub(super) fn a_short_silence(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 3;
    let plan =
        RunPlan { tasks: Some(1), devices: Some(devices), ..RunPlan::of_seed(seed).with_class(FaultClass::Partition) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    let alone = rng.index(devices);
    let holder = scenario.devices[alone].id.0;
    let is_unnamed = rng.chance(500_000);
    for script in scenario.scripts.values_mut() {
        brief(script, (alone + 1) % devices, &mut rng);
        (script.at, script.length) = (CALM_BEFORE, 20 * SECOND);
        (script.spec.timeout, script.spec.side_effects) = (TimeSpan::from_secs(60), true);
        (script.cancel_after, script.cancel_at_end, script.spec.idempotency_key) = (None, None, None);
        // No other device may run it. If the task does not name the holder, the holder suspends it, and the silence is
        // too short for others to take over.
        script.spec.requirements = Requirements::default();
        if is_unnamed {
            script.spec.requirements.exclude_devices =
                scenario.devices.iter().map(|device| device.id.0).filter(|device| *device != holder).collect();
        } else {
            script.spec.requirements.only_devices = [holder].into();
        }
    }
    let cut = CALM_BEFORE + rng.between(8 * SECOND, 12 * SECOND);
    let lasts = if is_unnamed { rng.between(3 * SECOND, 4 * SECOND) } else { rng.between(3 * SECOND, 7 * SECOND) };
    cut_off(&mut scenario, alone, cut, lasts);
    scenario.told_by = Some(CALM_BEFORE + 24 * SECOND);
    scenario
}

/// One task that runs for 20 s on the device that is cut off, as the others are busy. All of them may run it.
pub(super) fn a_silence_among_others(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 4;
    let plan =
        RunPlan { tasks: Some(1), devices: Some(devices), ..RunPlan::of_seed(seed).with_class(FaultClass::Partition) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    let alone = rng.index(devices);
    for (index, device) in scenario.devices.iter_mut().enumerate() {
        device.cpu_usage_ppm = if index == alone { 0 } else { 900_000 };
    }
    for script in scenario.scripts.values_mut() {
        brief(script, rng.index(devices), &mut rng);
        (script.at, script.length) = (CALM_BEFORE, 20 * SECOND);
        (script.spec.timeout, script.spec.side_effects) = (TimeSpan::from_secs(60), true);
        (script.cancel_after, script.cancel_at_end, script.spec.idempotency_key) = (None, None, None);
        script.spec.requirements = Requirements::default();
    }
    let cut = CALM_BEFORE + rng.between(2 * SECOND, 12 * SECOND);
    // The transport may take another second to deliver what was sent meanwhile.
    let limit = SHORT_SILENCE - SECOND;
    let is_short = rng.chance(300_000);
    let lasts = if is_short { rng.between(2 * SECOND, limit) } else { rng.between(limit, 14 * SECOND) };
    cut_off(&mut scenario, alone, cut, lasts);
    // A takeover follows within 6 s, and the new attempt takes as long as the first.
    scenario.told_by = Some(if is_short { CALM_BEFORE + 26 * SECOND } else { cut + 28 * SECOND });
    scenario
}

pub(super) fn both_sides_run_it(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 4;
    let plan =
        RunPlan { tasks: Some(8), devices: Some(devices), ..RunPlan::of_seed(seed).with_class(FaultClass::Partition) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    crowd(&mut scenario, SECOND, &mut rng);
    scenario.scripts.values_mut().for_each(|script| lengthen(script, &mut rng));
    let at = CALM_BEFORE + rng.between(SECOND, 5 * SECOND);
    let mend = at + rng.between(8 * SECOND, 50 * SECOND);
    for (left, right) in (0..devices / 2).flat_map(|left| (devices / 2..devices).map(move |right| (left, right))) {
        for (from, to) in [(left, right), (right, left)] {
            put(&mut scenario, at, InjectedFault::Cut(from, to));
            put(&mut scenario, mend, InjectedFault::Mend(from, to));
        }
    }
    scenario
}

/// Cuts a device off from all others.
pub(super) fn cut_off(scenario: &mut Scenario, alone: usize, at: TrueMicros, lasts: TrueMicros) {
    for other in (0..scenario.devices.len()).filter(|other| *other != alone) {
        for (from, to) in [(alone, other), (other, alone)] {
            put(scenario, at, InjectedFault::Cut(from, to));
            put(scenario, at + lasts, InjectedFault::Mend(from, to));
        }
    }
}

pub(super) fn crash_around_the_end(seed: u64) -> Scenario {
    let devices = 3;
    let class = if seed.is_multiple_of(2) { FaultClass::CrashOne } else { FaultClass::PowerOne };
    let (mut scenario, mut rng) = stage(seed, class, devices, 60);
    let dies = rng.index(devices);
    crowd(&mut scenario, 2 * SECOND, &mut rng);
    for script in scenario.scripts.values_mut() {
        script.length = rng.between(200 * MS, 2 * SECOND);
        script.spec.timeout = TimeSpan::from_secs(20);
        script.plot = if rng.chance(300_000) { AttemptPattern::Retry(1) } else { AttemptPattern::Ok };
        script.device = dies;
    }
    let at = CALM_BEFORE + rng.between(SECOND / 2, 4 * SECOND);
    let effects = rng.between(0, 60) as u32;
    let die = if class == FaultClass::CrashOne {
        InjectedFault::Kill(dies, effects)
    } else {
        InjectedFault::PowerOff(dies, effects)
    };
    put(&mut scenario, at, die);
    put(&mut scenario, at + 35 * SECOND, InjectedFault::Boot(dies));
    scenario
}

pub(super) fn asleep_while_others_work(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 2;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Suspend, devices, 60);
    let sleeps = rng.index(devices);
    crowd(&mut scenario, 4 * SECOND, &mut rng);
    for (index, script) in &mut scenario.scripts {
        brief(script, (sleeps + 1) % devices, &mut rng);
        script.spec.idempotency_key = Some(format!("key-{index}"));
    }
    put(&mut scenario, CALM_BEFORE, InjectedFault::Suspend(sleeps));
    put(&mut scenario, CALM_BEFORE + rng.between(14 * SECOND, 30 * SECOND), InjectedFault::Wake(sleeps));
    scenario
}

pub(super) fn a_holder_is_back_soon(seed: u64) -> Scenario {
    let devices = 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::PowerOne, devices, 60);
    let dies = rng.index(devices);
    crowd(&mut scenario, 2 * SECOND, &mut rng);
    for script in scenario.scripts.values_mut() {
        brief(script, (dies + 1) % devices, &mut rng);
        script.length = rng.between(200 * MS, 2 * SECOND);
        script.spec.timeout = TimeSpan::from_secs(20);
        script.spec.idempotency_key = None;
    }
    put(&mut scenario, CALM_BEFORE, InjectedFault::Disk(dies, rng.between(100 * MS, 600 * MS)));
    let at = CALM_BEFORE + rng.between(SECOND / 2, 4 * SECOND);
    put(&mut scenario, at, InjectedFault::PowerOff(dies, 0));
    put(&mut scenario, at + rng.between(SECOND / 2, 3 * SECOND), InjectedFault::Boot(dies));
    scenario
}

pub(super) fn frames_vanish(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::FrameLoss, devices, 60);
    crowd(&mut scenario, 20 * SECOND, &mut rng);
    put(&mut scenario, CALM_BEFORE, InjectedFault::FrameLoss(200_000));
    put(&mut scenario, CALM_BEFORE + 30 * SECOND, InjectedFault::FrameLoss(0));
    scenario
}

pub(super) fn the_last_replica(seed: u64) -> Scenario {
    let devices = 6;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Partition, devices, 60);
    let accepts = rng.index(devices);
    let keeps = (accepts + 1) % devices;
    let runs = scenario.devices[(accepts + 2) % devices].id.0;
    for script in scenario.scripts.values_mut() {
        brief(script, accepts, &mut rng);
        script.at = CALM_BEFORE + rng.between(8 * SECOND, 12 * SECOND);
        // They wait until every fault is repaired.
        script.spec.requirements.only_devices = [runs].into();
        script.spec.requirements.exclude_devices.clear();
    }
    let (dies, mend) = (CALM_BEFORE + 20 * SECOND, CALM_BEFORE + 30 * SECOND);
    for other in (0..devices).filter(|other| ![accepts, keeps].contains(other)) {
        for (from, to) in [(accepts, other), (other, accepts), (keeps, other), (other, keeps)] {
            put(&mut scenario, CALM_BEFORE, InjectedFault::Cut(from, to));
            put(&mut scenario, mend, InjectedFault::Mend(from, to));
        }
    }
    put(&mut scenario, dies, InjectedFault::Destroy(accepts));
    scenario
}

pub(super) fn an_old_disk_image(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 2;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Rollback, devices, 60);
    let forgets = rng.index(devices);
    crowd(&mut scenario, 30 * SECOND, &mut rng);
    put(&mut scenario, CALM_BEFORE, InjectedFault::Snapshot(forgets));
    let mut at = CALM_BEFORE + rng.between(SECOND, 3 * SECOND);
    for _ in 0..rng.between(1, 3) {
        put(&mut scenario, at, InjectedFault::Kill(forgets, 0));
        put(&mut scenario, at + SECOND, InjectedFault::Boot(forgets));
        at += rng.between(2 * SECOND, 4 * SECOND);
    }
    put(&mut scenario, at, InjectedFault::Rollback(forgets, true));
    put(&mut scenario, at + rng.between(SECOND, 15 * SECOND), InjectedFault::Boot(forgets));
    scenario
}

pub(super) fn a_restored_backup(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 3;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Restore, devices, 240);
    let restored = rng.index(devices);
    // Each period is longer than the longest retention.
    let period = |n: usize| CALM_BEFORE + 2 * SECOND + n as u64 * 110 * SECOND;
    for (index, script) in &mut scenario.scripts {
        brief(script, restored, &mut rng);
        script.at = period(index % 3) + rng.between(MS, 6 * SECOND);
    }
    put(&mut scenario, CALM_BEFORE, InjectedFault::Snapshot(restored));
    put(&mut scenario, CALM_BEFORE, InjectedFault::Kill(restored, 0));
    put(&mut scenario, period(0), InjectedFault::Boot(restored));
    for at in [period(1), period(2)] {
        put(&mut scenario, at - SECOND, InjectedFault::Rollback(restored, true));
        put(&mut scenario, at, InjectedFault::Wall(restored, 0));
        put(&mut scenario, at, InjectedFault::Boot(restored));
        if rng.chance(500_000) {
            cut_off(&mut scenario, restored, at - SECOND, rng.between(2 * SECOND, 15 * SECOND));
        }
    }
    scenario
}

pub(super) fn a_cloned_disk_starts(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = stage(seed, FaultClass::DuplicateIdentity, 3, 60);
    let (original, copy) = (rng.index(2), 2);
    crowd(&mut scenario, 16 * SECOND, &mut rng);
    let mut at = CALM_BEFORE;
    put(&mut scenario, at, InjectedFault::Kill(original, 0));
    put(&mut scenario, at + SECOND / 2, InjectedFault::Copy(original, copy));
    put(&mut scenario, at + SECOND, InjectedFault::Boot(original));
    for _ in 0..rng.between(0, 2) {
        at += rng.between(2 * SECOND, 10 * SECOND);
        put(&mut scenario, at, InjectedFault::Kill(original, rng.between(0, 20) as u32));
        put(&mut scenario, at + SECOND, InjectedFault::Boot(original));
    }
    put(&mut scenario, at + rng.between(2 * SECOND, 30 * SECOND), InjectedFault::Boot(copy));
    scenario
}

pub(super) fn reconnected_through_one(seed: u64) -> Scenario {
    let devices = 3 + seed as usize % 2;
    let (mut scenario, mut rng) = stage(seed, FaultClass::PairCut, devices, 60);
    let alone = rng.index(devices);
    let mut at = CALM_BEFORE;
    let others: Vec<_> = (0..devices).filter(|other| *other != alone).collect();
    for other in &others {
        at += rng.between(0, 8 * SECOND);
        for (from, to) in [(alone, *other), (*other, alone)] {
            put(&mut scenario, at, InjectedFault::Cut(from, to));
        }
    }
    // By then it has given up the last device and asked all others.
    let back = at + rng.between(8 * SECOND, 14 * SECOND);
    let through = rng.pick(&others);
    for (from, to) in [(alone, through), (through, alone)] {
        put(&mut scenario, back, InjectedFault::Mend(from, to));
    }
    for script in scenario.scripts.values_mut() {
        lengthen(script, &mut rng);
        script.at = back + rng.between(3 * SECOND, 12 * SECOND);
        script.device = rng.pick(&others);
    }
    scenario
}

/// Two pairs of devices are split, and meet again except for one link. Then short tasks with keys are submitted at the
/// devices that reach all others.
pub(super) fn a_split_ends_link_by_link(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = stage(seed, FaultClass::Partition, 4, 60);
    let back = CALM_BEFORE + 12 * SECOND;
    for (left, right, later) in [(0, 2, 0), (1, 2, 0), (1, 3, 0), (0, 3, 9 * SECOND)] {
        for (from, to) in [(left, right), (right, left)] {
            put(&mut scenario, CALM_BEFORE, InjectedFault::Cut(from, to));
            put(&mut scenario, back + later, InjectedFault::Mend(from, to));
        }
    }
    for (index, script) in &mut scenario.scripts {
        brief(script, 1 + rng.index(2), &mut rng);
        (script.at, script.length) = (back + rng.between(2 * SECOND, 6 * SECOND), rng.between(MS, 10 * MS));
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.spec.idempotency_key = Some(format!("key-{index}"));
    }
    scenario
}

pub(super) fn two_lose_power_at_once(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = stage(seed, FaultClass::Crash, 4, 60);
    let (one, next) = (rng.index(4), 1 + rng.index(3));
    crowd(&mut scenario, SECOND / 2, &mut rng);
    for script in scenario.scripts.values_mut() {
        let device = rng.index(4);
        brief(script, device, &mut rng);
    }
    let at = CALM_BEFORE + rng.between(6 * SECOND / 10, SECOND);
    for device in [one, (one + next) % 4] {
        put(&mut scenario, at, InjectedFault::PowerOff(device, 0));
        put(&mut scenario, at + 40 * SECOND, InjectedFault::Boot(device));
    }
    // Five seconds to detect the loss, and some more to run the tasks again.
    scenario.told_by = Some(at + 25 * SECOND);
    scenario
}
