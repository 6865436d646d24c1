//! Enumerates small cases completely: three devices, one or two tasks, and a device that dies, is suspended or stalls
//! after each of its effects in turn. Random runs find common cases; this leaves out no point between two effects. Each
//! run takes a sample of the cases (see [`sampled`]).

use rc_rig::sample::sampled;
use rc_sim::clock::{MS, SECOND, TrueMicros};
use rc_sim::fault::{CALM_BEFORE, InjectedFault, MidStepFault, TimedFault};
use rc_sim::world::SimWorld;
use rc_sim::{FaultClass, RunPlan, stage};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Time from which the device's effects are counted: just before the first submit.
const FROM: TrueMicros = CALM_BEFORE - 10 * MS;

fn plan(seed: u64, class: FaultClass, devices: usize, tasks: usize, seconds: u64) -> RunPlan {
    let plan =
        RunPlan { devices: Some(devices), tasks: Some(tasks), seconds, check_every: 4, ..RunPlan::of_seed(seed) };
    plan.with_class(class)
}

/// Makes everything happen at once and end soon; the other values drawn from the seed make the cases differ.
fn hurry(world: &mut SimWorld) {
    for (index, script) in world.scripts.iter_mut().enumerate() {
        script.at = CALM_BEFORE + index as u64 * 40 * MS;
        script.length = script.length.min(600 * MS);
        script.spec.side_effects = true;
        script.cancel_after = script.cancel_after.map(|after| after.min(SECOND));
    }
}

fn play(plan: &RunPlan, faults: &[TimedFault], prepare: impl FnOnce(&mut SimWorld)) -> SimWorld {
    let faults = faults.to_vec();
    let shown = format!("{faults:?}");
    match stage(plan, faults, prepare) {
        Ok(world) => world,
        Err(failure) => panic!("{plan}, {shown}\n    {}: {}", failure.invariant, failure.text),
    }
}

/// Number of effects of each device while the tasks of `plan` are submitted, run and settled.
fn effects(plan: &RunPlan) -> Vec<u32> {
    let mut world = SimWorld::new(RunPlan { seconds: 10, ..plan.clone() }, rc_sim::TraceDetail::Hash, None);
    hurry(&mut world);
    world.enlist();
    world.restage(Vec::new());
    world.run_until(FROM);
    let before: Vec<u64> = world.devices.iter().map(|device| device.effects).collect();
    world.run_until(CALM_BEFORE + 3 * SECOND);
    world.devices.iter().zip(before).map(|(device, before)| (device.effects - before) as u32).collect()
}

/// Runs a sample of the cases on all CPUs; panics if one of them does.
fn each<T: Sync>(cases: Vec<T>, run: impl Fn(&T) + Sync) {
    let all = cases.len();
    let cases: Vec<T> = sampled(cases).collect();
    println!("{} of {all} cases", cases.len());
    let next = AtomicUsize::new(0);
    let threads = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(case) = cases.get(next.fetch_add(1, Ordering::Relaxed)) {
                    run(case);
                }
            });
        }
    });
}

const fn class_of(fate: MidStepFault) -> FaultClass {
    match fate {
        MidStepFault::Kill => FaultClass::CrashOne,
        MidStepFault::PowerOff => FaultClass::PowerOne,
        MidStepFault::Suspend => FaultClass::Suspend,
        MidStepFault::Freeze => FaultClass::Freeze,
        MidStepFault::Stall => FaultClass::Hang,
    }
}

/// One device fails after each of its effects and returns after each time in `backs`.
fn one(fates: &[MidStepFault], sizes: &[(usize, usize)], seeds: std::ops::Range<u64>, backs: &[TrueMicros]) {
    let mut cases = Vec::new();
    for (devices, tasks) in sizes.iter().copied() {
        for seed in seeds.clone() {
            let counts = effects(&plan(seed, FaultClass::CrashOne, devices, tasks, 10));
            assert!(counts.iter().sum::<u32>() > 5, "something happens: {counts:?}");
            for fate in fates.iter().copied() {
                for back in backs.iter().copied() {
                    for (device, count) in counts.iter().enumerate() {
                        let after = 0..=*count;
                        cases.extend(after.map(|effect| (devices, tasks, seed, fate, back, device, effect)));
                    }
                }
            }
        }
    }
    each(cases, |&(devices, tasks, seed, fate, back, device, effect)| {
        let seconds = 14 + back / SECOND;
        let plan = plan(seed, class_of(fate), devices, tasks, seconds);
        play(&plan, &[(FROM, InjectedFault::Meet(device, effect, fate, back))], hurry);
    });
}

#[test]
fn a_crash_after_every_effect() {
    one(&[MidStepFault::Kill, MidStepFault::PowerOff], &[(3, 1), (3, 2)], 0..3, &[0, SECOND, 10 * SECOND]);
}

#[test]
fn a_sleep_after_every_effect() {
    let backs = [4 * SECOND, 7 * SECOND, 40 * SECOND];
    one(&[MidStepFault::Suspend, MidStepFault::Freeze, MidStepFault::Stall], &[(3, 1), (3, 2)], 0..3, &backs);
}

/// Two devices fail, each after every `stride`-th of its effects; the second one while the first is down or soon after.
fn two(seeds: std::ops::Range<u64>, stride: usize, pairs: &[(MidStepFault, MidStepFault)]) {
    let backs = [(10 * SECOND, 2 * SECOND), (SECOND, 12 * SECOND)];
    let mut cases = Vec::new();
    for seed in seeds {
        let counts = effects(&plan(seed, FaultClass::Crash, 3, 1, 10));
        for (first, second) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
            for k in (0..=counts[first]).step_by(stride) {
                // The second device's effects are counted for as long as it takes to declare the first one offline and
                // to ask about its tasks.
                for j in (0..=counts[second] + 60).step_by(stride) {
                    for fates in pairs.iter().copied() {
                        cases.extend(backs.map(|backs| (seed, first, k, second, j, fates, backs)));
                    }
                }
            }
        }
    }
    each(cases, |&(seed, first, k, second, j, fates, backs)| {
        let faults = [
            (FROM, InjectedFault::Meet(first, k, fates.0, backs.0)),
            (FROM, InjectedFault::Meet(second, j, fates.1, backs.1)),
        ];
        play(&plan(seed, FaultClass::Crash, 3, 1, 36), &faults, hurry);
    });
}

#[test]
fn two_crashes_after_many_pairs_of_effects() {
    two(0..1, 5, &[(MidStepFault::Kill, MidStepFault::PowerOff), (MidStepFault::PowerOff, MidStepFault::Suspend)]);
}

#[test]
#[ignore = "takes many minutes"]
fn two_fates_after_every_pair_of_effects() {
    let fates = [MidStepFault::Kill, MidStepFault::PowerOff, MidStepFault::Suspend, MidStepFault::Freeze];
    let pairs: Vec<_> = fates.iter().flat_map(|a| fates.iter().map(move |b| (*a, *b))).collect();
    two(0..6, 2, &pairs);
}

/// The sources of events for a device that resumes: two peers, its own clock, its disk, its measurements, gossip, its
/// attempts.
const SOURCES: [usize; 7] = [0, 1, 2, 1_000, 1_001, 1_003, 1_004];

/// All permutations of `items`.
fn orders(items: &[usize]) -> Vec<Vec<usize>> {
    if items.is_empty() {
        return vec![Vec::new()];
    }
    let mut out = Vec::new();
    for (at, first) in items.iter().enumerate() {
        let rest: Vec<usize> = items.iter().enumerate().filter(|(i, _)| *i != at).map(|(_, item)| *item).collect();
        for mut order in orders(&rest) {
            order.insert(0, *first);
            out.push(order);
        }
    }
    out
}

/// A device is suspended after every `stride`-th of its effects, and processes its sources in every order when it
/// resumes.
fn wakes(seeds: std::ops::Range<u64>, stride: usize, sleeps: &[TrueMicros]) {
    let mut cases = Vec::new();
    for seed in seeds {
        let counts = effects(&plan(seed, FaultClass::Suspend, 3, 2, 10));
        for (device, count) in counts.iter().enumerate() {
            let heard: Vec<usize> = SOURCES.into_iter().filter(|source| *source != device).collect();
            let orders = orders(&heard);
            for (number, after) in (0..=*count).step_by(stride).enumerate() {
                for fate in [MidStepFault::Suspend, MidStepFault::Freeze] {
                    for sleep in sleeps.iter().copied() {
                        // All orders for some of the effects, and some of the orders for all effects.
                        let every = if stride == 1 || number % 8 == 0 { 1 } else { 37 };
                        let some = orders.iter().skip(number % every).step_by(every).cloned();
                        cases.extend(some.map(|order| (seed, device, after, fate, sleep, order)));
                    }
                }
            }
        }
    }
    each(cases, |(seed, device, after, fate, sleep, order)| {
        let faults = [(FROM, InjectedFault::Meet(*device, *after, *fate, *sleep))];
        let plan = plan(*seed, class_of(*fate), 3, 2, 14 + sleep / SECOND);
        play(&plan, &faults, |world| {
            hurry(world);
            world.wake_order = Some(order.clone());
        });
    });
}

#[test]
fn a_resuming_device_may_process_its_sources_in_any_order() {
    wakes(0..1, 12, &[7 * SECOND]);
}

#[test]
#[ignore = "takes many minutes"]
fn every_order_of_waking_after_every_effect() {
    wakes(0..3, 1, &[4 * SECOND, 7 * SECOND, 40 * SECOND]);
}

#[test]
#[ignore = "takes minutes"]
fn every_effect_of_clusters_of_all_sizes() {
    let backs = [0, SECOND, 4 * SECOND, 7 * SECOND, 10 * SECOND, 40 * SECOND, 3_600 * SECOND];
    one(&MidStepFault::ALL, &[(1, 2), (2, 2), (3, 2), (4, 2), (8, 2)], 0..12, &backs);
}
