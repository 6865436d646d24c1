//! Tests the defects found in earlier drafts of the protocol, each with one scenario. They are numbered as lessons.

mod facts;
mod keeping;

use rc_rig::depth::amount;
use rc_scheduler::{DeviceId, Status};
use rc_sim::clock::{SECOND, TrueMicros};
use rc_sim::fault::{CALM_BEFORE, InjectedFault, TimedFault};
use rc_sim::world::SimWorld;
use rc_sim::{FaultClass, RunPlan, stage};

fn plan(seed: u64, class: FaultClass, devices: usize, tasks: usize) -> RunPlan {
    RunPlan { devices: Some(devices), tasks: Some(tasks), ..RunPlan::of_seed(seed).with_class(class) }
}

fn play(plan: &RunPlan, faults: Vec<TimedFault>, prepare: impl FnOnce(&mut SimWorld)) -> SimWorld {
    let shown = format!("{faults:?}");
    match stage(plan, faults, prepare) {
        Ok(world) => world,
        Err(failure) => panic!("{plan}, {shown}\n    {}: {}", failure.invariant, failure.text),
    }
}

/// Cuts off every device of `left` from all others.
fn apart(n: usize, left: &[usize], at: TrueMicros, mend: TrueMicros) -> Vec<TimedFault> {
    let mut faults = Vec::new();
    for a in left.iter().copied() {
        for b in (0..n).filter(|b| !left.contains(b)) {
            for (from, to) in [(a, b), (b, a)] {
                faults.push((at, InjectedFault::Cut(from, to)));
                faults.push((mend, InjectedFault::Mend(from, to)));
            }
        }
    }
    faults
}

/// 1: a device dies at each of its effects while it works, long enough for others to take over, and returns with facts
/// that it had not sent. Reported ends do not change.
#[test]
fn lesson_1_facts_of_a_returning_device_change_no_reported_end() {
    for device in 0..3 {
        for effects in (0..40).step_by(amount(1, 3)) {
            for power in [false, true] {
                let at = CALM_BEFORE + SECOND / 2;
                let (class, dies) = match power {
                    false => (FaultClass::CrashOne, InjectedFault::Kill(device, effects)),
                    true => (FaultClass::PowerOne, InjectedFault::PowerOff(device, effects)),
                };
                let faults = vec![(at, dies), (at + 40 * SECOND, InjectedFault::Boot(device))];
                play(&plan(u64::from(effects), class, 3, 6), faults, |_| {});
            }
        }
    }
}

/// 3: a task is cancelled while its holder is suspended: nobody is told `cancelled` before the holder has stopped it or
/// is declared offline, and nothing starts after that.
#[test]
fn lesson_3_a_cancel_is_a_request_until_the_holder_has_stopped() {
    let mut cancelled = 0;
    for seed in 0..60 {
        let device = seed as usize % 3;
        let at = CALM_BEFORE + SECOND;
        let faults = vec![(at, InjectedFault::Suspend(device)), (at + 30 * SECOND, InjectedFault::Wake(device))];
        let world = play(&plan(seed, FaultClass::Suspend, 3, 8), faults, |world| {
            for script in &mut world.scripts {
                script.cancel_after = Some(2 * SECOND);
            }
        });
        cancelled += world.oracle.told.values().flatten().filter(|told| told.status == Status::Cancelled).count();
    }
    assert!(cancelled > 20, "the scene is about cancels: {cancelled}");
}

/// 4: all devices lose power while they work, and one of them returns late.
#[test]
fn lesson_4_devices_ask_before_they_act_after_a_power_cut() {
    for seed in 0..60 {
        let late = seed as usize % 4;
        let at = CALM_BEFORE + 2 * SECOND;
        let mut faults = Vec::new();
        for device in 0..4 {
            faults.push((at, InjectedFault::PowerOff(device, 0)));
            let wait = if device == late { seed % 20 * SECOND } else { SECOND };
            faults.push((at + SECOND + wait, InjectedFault::Boot(device)));
        }
        play(&plan(seed, FaultClass::Blackout, 4, 12), faults, |_| {});
    }
}

/// 8: tasks that no device can run wait while a device disconnects and reconnects every few seconds. This causes no
/// disk writes.
#[test]
fn lesson_8_a_takeover_writes_nothing() {
    let entries = |flaps: u64| {
        let faults = (0..flaps)
            .flat_map(|flap| {
                let at = CALM_BEFORE + 15 * SECOND + flap * 9 * SECOND;
                apart(3, &[0], at, at + 6 * SECOND)
            })
            .collect();
        let plan = RunPlan { seconds: 120, ..plan(5, FaultClass::Flap, 3, 30) };
        let world = play(&plan, faults, |world| {
            for script in &mut world.scripts {
                script.at = CALM_BEFORE;
                script.cancel_after = None;
                script.spec.requirements.exclude_devices.clear();
                script.spec.requirements.only_devices = [DeviceId([0xee; 16])].into();
            }
        });
        assert_eq!(world.stats.starts, 0);
        world.stats.entries
    };
    let calm = entries(0);
    assert_eq!(entries(10), calm, "flapping must not cost writes");
}

/// 9: all tasks are submitted at once at one of six devices; no device gets more than it accepts, and no lease is
/// wasted.
#[test]
fn lesson_9_old_gossip_overloads_nobody() {
    for seed in 0..amount(20, 3) {
        let world = play(&plan(seed, FaultClass::None, 6, 76), Vec::new(), |world| {
            world.scripts.iter_mut().for_each(|script| script.cancel_after = None);
        });
        assert!(world.stats.leases <= world.stats.starts * 12 / 10 + 20, "{:?}", world.stats);
    }
}

/// 10: a cluster of one device never waits for another, and the last one of two continues.
#[test]
fn lesson_10_the_last_device_continues() {
    for seed in 0..20 {
        play(&plan(seed, FaultClass::None, 1, 10), Vec::new(), |_| {});
        let faults = vec![(CALM_BEFORE + 3 * SECOND, InjectedFault::Destroy(seed as usize % 2))];
        play(&plan(seed, FaultClass::DiskDeath, 2, 10), faults, |_| {});
    }
}

/// 13: a third of all messages is lost on links that stay up: counters, hashes and acknowledgements reveal what is
/// missing.
#[test]
fn lesson_13_lost_frames_under_a_living_session_are_found() {
    for seed in 0..40 {
        let faults = vec![
            (CALM_BEFORE, InjectedFault::FrameLoss(333_000)),
            (CALM_BEFORE + 30 * SECOND, InjectedFault::FrameLoss(0)),
        ];
        play(&plan(seed, FaultClass::FrameLoss, 4, 15), faults, |_| {});
    }
}

/// 14: a disk that does not answer for half a minute leaves no coordinator that cannot be replaced, and none that acts
/// without its records when it returns.
#[test]
fn lesson_14_a_silent_disk_leaves_no_irreplaceable_coordinator() {
    for seed in 0..60 {
        let device = seed as usize % 3;
        let faults = vec![
            (CALM_BEFORE + SECOND, InjectedFault::Disk(device, 50 * SECOND)),
            (CALM_BEFORE + 3 * SECOND, InjectedFault::Disk(device, 0)),
        ];
        play(&plan(seed, FaultClass::SlowDisk, 3, 12), faults, |_| {});
    }
}
