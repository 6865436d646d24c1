//! Draws runs with dependencies and batches. There are more devices than replicas of a task, so a coordinator may have
//! to ask others for the ends of dependencies.

use super::{brief, put};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::{AttemptPattern, batch_of};
use rc_scheduler::Requirements;
use rc_scheduler::retention::{HOLD_TYPE, RetentionTarget};

pub(super) fn tasks(seed: u64, class: FaultClass, devices: usize, tasks: usize) -> (Scenario, SimRng) {
    let plan = RunPlan { devices: Some(devices), tasks: Some(tasks), ..RunPlan::of_seed(seed).with_class(class) };
    let mut scenario = Scenario::of(&plan);
    let mut rng = SimRng::new(seed ^ 0xf10e);
    for script in scenario.scripts.values_mut() {
        let device = rng.index(devices);
        brief(script, device, &mut rng);
        script.spec.idempotency_key = None;
        script.spec.requirements = Requirements::default();
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
    }
    (scenario, rng)
}

pub(super) fn a_flow(seed: u64) -> Scenario {
    let class = [FaultClass::CrashOne, FaultClass::PowerOne, FaultClass::PairCut][seed as usize % 3];
    let (mut scenario, mut rng) = tasks(seed, class, 5 + seed as usize % 4, 48);
    // Half of them are submitted with one command, the others one after the other.
    let together = 24;
    for (index, script) in &mut scenario.scripts {
        script.at = CALM_BEFORE + index.saturating_sub(together) as u64 * SECOND / 2;
        script.length = rng.between(5 * MS, SECOND);
        script.batch = if *index == 0 { together - 1 } else { 0 };
        if *index > 0 {
            script.after = Some(rng.between(index.saturating_sub(8) as u64, *index as u64 - 1) as usize);
            script.also_after = (0..rng.index(3)).map(|_| rng.index(*index)).collect();
            script.uses = rng.chance(700_000);
        }
    }
    scenario
}

pub(super) fn a_chain(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = tasks(seed, FaultClass::None, 8, 20);
    for (index, script) in &mut scenario.scripts {
        script.at = CALM_BEFORE + *index as u64 * 100 * MS;
        script.length = if *index == 0 { 3 * SECOND } else { rng.between(5 * MS, 20 * MS) };
        script.after = index.checked_sub(1);
        script.uses = true;
    }
    // Each device must learn of an end when it happens, and not only when it asks the next time.
    scenario.told_by = Some(CALM_BEFORE + 10 * SECOND);
    scenario
}

/// Two batches. The device that accepted both dies or is cut off, before or after they have ended, and every device is
/// asked for their reports.
pub(super) fn batch_queries(seed: u64) -> Scenario {
    const EACH: usize = 12;
    const ASKS: usize = 24;
    let devices = 3 + seed as usize % 4;
    let class = [FaultClass::CrashOne, FaultClass::PowerOne, FaultClass::Partition][seed as usize / 4 % 3];
    let (mut scenario, mut rng) = tasks(seed, class, devices, 2 * EACH);
    let mut booted = vec![false; devices];
    scenario
        .faults
        .retain(|(_, fault)| matches!(fault, InjectedFault::Boot(d) if !std::mem::replace(&mut booted[*d], true)));
    let accepts = rng.index(devices);
    for (index, script) in &mut scenario.scripts {
        let first = index / EACH * EACH;
        (script.at, script.device) = (CALM_BEFORE + first as u64 * 200 * MS, accepts);
        script.length = rng.between(50 * MS, 4 * SECOND);
        script.batch = if *index == first { EACH - 1 } else { 0 };
        // Some fail and are retried when their end is already on some disks.
        if rng.chance(300_000) {
            script.plot = AttemptPattern::Final;
            script.again_after = Some(rng.between(SECOND, 25 * SECOND));
        }
        if *index == first {
            script.asks = (0..ASKS).map(|_| (rng.between(0, 45 * SECOND), rng.index(devices))).collect();
        }
    }
    let at = CALM_BEFORE + rng.skewed(10 * MS, 20 * SECOND);
    let back = at + rng.between(SECOND, 30 * SECOND);
    match class {
        FaultClass::CrashOne => put(&mut scenario, at, InjectedFault::Kill(accepts, rng.skewed(0, 40) as u32)),
        FaultClass::PowerOne => put(&mut scenario, at, InjectedFault::PowerOff(accepts, rng.skewed(0, 40) as u32)),
        _ => {
            for other in (0..devices).filter(|other| *other != accepts) {
                for (from, to) in [(accepts, other), (other, accepts)] {
                    put(&mut scenario, at, InjectedFault::Cut(from, to));
                    put(&mut scenario, back, InjectedFault::Mend(from, to));
                }
            }
        }
    }
    if class != FaultClass::Partition {
        put(&mut scenario, back, InjectedFault::Boot(accepts));
    }
    scenario
}

/// One part of a large batch, with more tasks than some devices keep of ordinary ones.
pub(super) fn a_large_batch(seed: u64) -> Scenario {
    const TASKS: usize = 5;
    let (mut scenario, mut rng) = tasks(seed, FaultClass::Retention, 3, TASKS);
    let mut booted = [false; 3];
    scenario
        .faults
        .retain(|(_, fault)| matches!(fault, InjectedFault::Boot(d) if !std::mem::replace(&mut booted[*d], true)));
    for (index, script) in &mut scenario.scripts {
        (script.at, script.device, script.length) = (CALM_BEFORE, 0, rng.between(5 * MS, SECOND));
        script.batch = if *index == 0 { TASKS - 1 } else { 0 };
        script.asks.extend((*index == 0).then_some((SECOND, 1)));
    }
    scenario
}

/// A batch whose last task runs for longer than some devices keep ended tasks.
pub(super) fn a_long_batch(seed: u64) -> Scenario {
    let mut scenario = a_large_batch(seed);
    if let Some(last) = scenario.scripts.values_mut().last() {
        last.length = 30 * SECOND;
        last.spec.timeout = rc_scheduler::TimeSpan::from_secs(60);
    }
    scenario
}

/// A hold retains a batch for several retentions, while its acceptor is away and another device restarts.
pub(super) fn a_held_batch(seed: u64) -> Scenario {
    const TASKS: usize = 24;
    let (mut scenario, mut rng) = tasks(seed, FaultClass::Retention, 5, TASKS + 1);
    scenario.retention = Some(8 * SECOND);
    scenario.faults = (0..5).map(|device| (0, InjectedFault::Boot(device))).collect();
    for device in [0, 1 + rng.index(4)] {
        let at = CALM_BEFORE + rng.between(3 * SECOND, 15 * SECOND);
        put(&mut scenario, at, InjectedFault::Kill(device, 0));
        put(&mut scenario, at + rng.between(SECOND, 20 * SECOND), InjectedFault::Boot(device));
    }

    for (index, script) in &mut scenario.scripts {
        (script.at, script.device) = (CALM_BEFORE, 0);
        if *index == 0 {
            (script.batch, script.asks) = (TASKS - 1, vec![(SECOND, 1)]);
        } else if *index == TASKS {
            script.spec.task_type = HOLD_TYPE.to_owned();
            RetentionTarget::Batch(batch_of(0)).add_to(&mut script.spec);
            script.cancel_after = Some(50 * SECOND);
        }
    }
    scenario
}

/// The same without restarts, but the acceptor leaves the cluster, so that the replicas apply their own retention.
pub(super) fn a_held_batch_without_its_owner(seed: u64) -> Scenario {
    let mut scenario = a_held_batch(seed);
    scenario.faults.retain(|(at, _)| *at == 0);
    let leaves = InjectedFault::Member { at: 0, of: 0, hosts_replicas: true, retired: true, revoked: false };
    put(&mut scenario, CALM_BEFORE + 20 * SECOND, leaves);
    scenario
}

/// Three lanes in which every fourth task fails, while devices crash.
pub(super) fn lanes(seed: u64) -> Scenario {
    const TASKS: usize = 12;
    let (mut scenario, _) = tasks(seed, FaultClass::CrashOne, 3 + seed as usize % 3, TASKS);
    for (index, script) in &mut scenario.scripts {
        script.at = CALM_BEFORE;
        script.batch = if *index == 0 { TASKS - 1 } else { 0 };
        script.after = index.checked_sub(3);
        script.also_after.clear();
        script.uses = false;
        script.plot = if index % 4 == 0 { AttemptPattern::Final } else { AttemptPattern::Ok };
        script.spec.required_permissions.insert(rc_scheduler::Capacity::LANES_CAPABILITY.to_owned());
    }
    scenario
}
