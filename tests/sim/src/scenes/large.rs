//! Draws runs of a large cluster, in which most devices do not exchange heartbeats with each other.

use super::{brief, put, stage_with};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use rc_scheduler::Requirements;

const DEVICES: usize = 10;
/// Loads of a CPU, parts per million.
const IDLE: u32 = 10_000;
const BUSY: u32 = 800_000;

/// One task, accepted by the first of these devices and leased to the second one, after the devices have rested. The third
/// one may run it, too.
fn one_task(seed: u64, devices: usize, class: FaultClass, length: TrueMicros) -> (Scenario, [usize; 3], SimRng) {
    let plan =
        RunPlan { tasks: Some(1), devices: Some(devices), large: true, ..RunPlan::of_seed(seed).with_class(class) };
    let (mut scenario, mut rng) = stage_with(seed, plan);
    let accepts = rng.index(devices);
    let [holds, other] = [1, 2 + rng.index(devices - 2)].map(|next| (accepts + next) % devices);
    for (index, device) in scenario.devices.iter_mut().enumerate() {
        device.cpu_usage_ppm = if index == holds { 0 } else { BUSY };
        device.battery = false;
    }
    let names = [holds, other].map(|device| scenario.devices[device].id.0);
    for script in scenario.scripts.values_mut() {
        brief(script, accepts, &mut rng);
        (script.at, script.length) = (CALM_BEFORE + 10 * SECOND, length);
        (script.cancel_after, script.cancel_at_end, script.again_after) = (None, None, None);
        script.spec.idempotency_key = None;
        script.spec.timeout = rc_scheduler::TimeSpan::from_secs(60);
        script.spec.requirements = Requirements { only_devices: names.into(), ..Requirements::default() };
    }
    (scenario, [accepts, holds, other], rng)
}

/// The holder loses power, and no link shows it. Its task must run elsewhere within little more than 6 s.
pub(super) fn a_silent_loss(seed: u64) -> Scenario {
    let (mut scenario, [_, holds, _], mut rng) = one_task(seed, DEVICES, FaultClass::PowerOne, 2 * SECOND);
    let off = CALM_BEFORE + 10 * SECOND + rng.between(300 * MS, 1_400 * MS);
    put(&mut scenario, off, InjectedFault::PowerOff(holds, 0));
    put(&mut scenario, off + 40 * SECOND, InjectedFault::Boot(holds));
    scenario.told_by = Some(off + 9 * SECOND);
    scenario
}

/// The acceptor and the holder lose each other, and the others hear both. The work must go on.
pub(super) fn a_cut_pair(seed: u64) -> Scenario {
    let (mut scenario, [accepts, holds, _], mut rng) = one_task(seed, DEVICES, FaultClass::PairCut, 14 * SECOND);
    let cut = CALM_BEFORE + 10 * SECOND + rng.between(500 * MS, 4 * SECOND);
    for (from, to) in [(accepts, holds), (holds, accepts)] {
        put(&mut scenario, cut, InjectedFault::Cut(from, to));
        put(&mut scenario, cut + 30 * SECOND, InjectedFault::Mend(from, to));
    }
    scenario.told_by = Some(CALM_BEFORE + 27 * SECOND);
    scenario
}

/// A task begins and ends, which changes the load of its holder twice; that of all CPUs changes by itself. Then a
/// device stops storing tasks of others.
pub(super) fn news(seed: u64) -> Scenario {
    let (mut scenario, [at, _, of], _) = one_task(seed, DEVICES, FaultClass::None, 2 * SECOND);
    let change = InjectedFault::Member { at, of, hosts_replicas: false, retired: false, revoked: false };
    put(&mut scenario, CALM_BEFORE + 20 * SECOND, change);
    scenario
}

/// Fixes the load of a device: the first value from its start, the second from some seconds before the submit.
fn load_changes(scenario: &mut Scenario, device: usize, [first, then]: [u32; 2]) {
    scenario.devices[device].cpu_usage_ppm = first;
    put(scenario, 0, InjectedFault::Load(device, first));
    put(scenario, CALM_BEFORE + 6 * SECOND, InjectedFault::Load(device, then));
}

/// A task needs an idle CPU. The device that had one has become busy, and another one idle.
pub(super) fn readings(seed: u64) -> Scenario {
    let (mut scenario, [_, was_idle, is_idle], _) = one_task(seed, 4, FaultClass::None, SECOND);
    load_changes(&mut scenario, was_idle, [IDLE, BUSY]);
    load_changes(&mut scenario, is_idle, [BUSY, IDLE]);
    for script in scenario.scripts.values_mut() {
        script.spec.requirements.max_cpu_usage_ppm = Some(BUSY / 2);
    }
    scenario.told_by = Some(CALM_BEFORE + 20 * SECOND);
    scenario
}

/// All devices have become busy, so each one that the coordinator has not asked looks better than those that it has.
pub(super) fn all_look_idle(seed: u64) -> Scenario {
    let (mut scenario, _, _) = one_task(seed, 22, FaultClass::None, SECOND);
    (0..scenario.devices.len()).for_each(|device| load_changes(&mut scenario, device, [IDLE, BUSY]));
    scenario.scripts.values_mut().for_each(|script| script.spec.requirements.only_devices.clear());
    scenario
}

/// All devices lose power. The first two come back long before the next, and the rest follow within half a minute.
pub(super) fn power_returns(seed: u64) -> Scenario {
    let (mut scenario, _, mut rng) = one_task(seed, 20, FaultClass::Blackout, SECOND);
    let mut back = CALM_BEFORE + 6 * SECOND;
    for device in 0..scenario.devices.len() {
        put(&mut scenario, CALM_BEFORE + SECOND, InjectedFault::PowerOff(device, 0));
        put(&mut scenario, back, InjectedFault::Boot(device));
        back += if device < 2 { rng.between(12 * SECOND, 20 * SECOND) } else { rng.between(700 * MS, 1_500 * MS) };
    }
    scenario.scripts.values_mut().for_each(|script| script.at = back);
    scenario.seconds = back / SECOND + 10;
    scenario
}

/// The delay of every link doubles again and again, up to more than the time after which a silent device is lost. One
/// device also stalls for some seconds.
pub(super) fn overload(seed: u64) -> Scenario {
    let (mut scenario, ..) = one_task(seed, 18, FaultClass::Latency, SECOND);
    put(&mut scenario, CALM_BEFORE + 26 * SECOND, InjectedFault::Freeze(0));
    put(&mut scenario, CALM_BEFORE + 31 * SECOND, InjectedFault::Wake(0));

    let mut at = CALM_BEFORE;
    for delay in [1, 2, 4, 8, 8, 0] {
        delay_all(&mut scenario, at, delay * SECOND);
        at += 8 * SECOND;
    }
    scenario.scripts.values_mut().for_each(|script| script.at = at + 10 * SECOND);
    scenario.seconds = at / SECOND + 20;
    scenario
}

/// Every link is slower than the time after which a silent device is lost, already when the devices first meet. Two
/// devices meet long before the rest, so they may not know how large the cluster is.
pub(super) fn overloaded_start(seed: u64) -> Scenario {
    let (mut scenario, ..) = one_task(seed, 18, FaultClass::Latency, SECOND);
    for (at, fault) in &mut scenario.faults {
        if matches!(fault, InjectedFault::Boot(2..)) {
            *at += 20 * SECOND;
        }
    }

    let end = CALM_BEFORE + 40 * SECOND;
    delay_all(&mut scenario, 0, 6 * SECOND);
    delay_all(&mut scenario, end, 0);

    scenario.scripts.values_mut().for_each(|script| script.at = end + 15 * SECOND);
    scenario.seconds = end / SECOND + 20;
    scenario
}

fn delay_all(scenario: &mut Scenario, at: TrueMicros, delay: TrueMicros) {
    let count = scenario.devices.len();
    for (from, to) in (0..count * count).map(|pair| (pair / count, pair % count)).filter(|(from, to)| from != to) {
        put(scenario, at, InjectedFault::Latency(from, to, delay));
    }
}
