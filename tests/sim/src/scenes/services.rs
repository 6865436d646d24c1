//! Draws runs in which the devices keep a service.

use super::{put, stage};
use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::invariants::each_side_runs_the_count_of_the_newest_revision::SETTLES_WITHIN;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::{AttemptPattern, COMMAND, ServiceRole, TaskScript};
use rc_scheduler::service::{BESIDE_CAPABILITY, DEFINITION_TYPE, ReplicaId, SERVE_PERMISSION};
use rc_scheduler::{Backoff, ErrorClass, RetryPolicy, TaskSpec, TimeSpan};

/// Time between two changes, at the end of which the replicas are counted.
const STEP: TrueMicros = SETTLES_WITHIN + 5 * SECOND;
/// The permission that stands for a volume.
pub(crate) const VOLUME: &str = "volume:db";
/// The permission that stands for the software of an update.
pub(crate) const SOFTWARE: &str = "software:2";
pub(crate) const FOR_EVER: TrueMicros = 100_000 * SECOND;

/// The time of the change with this number.
pub(super) const fn step(number: u64) -> TrueMicros {
    CALM_BEFORE + number * STEP
}

fn add(scenario: &mut Scenario, role: ServiceRole, script: TaskScript) -> &mut TaskScript {
    let number = scenario.scripts.len();
    scenario.scripts.entry(number).or_insert(TaskScript { in_service: Some(role), ..script })
}

/// A user stores a definition at a device.
pub(super) fn define(
    scenario: &mut Scenario,
    at: TrueMicros,
    device: usize,
    revision: u64,
    replicas: usize,
) -> &mut TaskScript {
    let spec =
        TaskSpec { task_type: DEFINITION_TYPE.to_owned(), timeout: TimeSpan(FOR_EVER), ..TaskSpec::idempotent() };
    add(
        scenario,
        ServiceRole::Definition { revision, replicas },
        TaskScript { at, device, spec, ..Scenario::nothing() },
    )
}

/// The task of a replica.
pub(crate) fn replica(revision: u64, number: u32) -> TaskSpec {
    TaskSpec {
        task_type: "sleep".to_owned(),
        timeout: TimeSpan(2 * FOR_EVER),
        idempotency_key: Some(ReplicaId { service: "web", revision, number }.to_string()),
        side_effects: true,
        required_permissions: [SERVE_PERMISSION.to_owned()].into(),
        retry: RetryPolicy {
            max_retries: u32::MAX,
            backoff: Backoff::Exponential,
            base_delay: TimeSpan::from_secs(1),
            max_delay: TimeSpan::from_secs(300),
            retry_on: Some(ErrorClass::ALL.iter().copied().collect()),
            crash_limit: 0,
        },
        ..TaskSpec::idempotent()
    }
}

/// Devices with a service of revision 1, and the replicas of the revisions up to 3, of which the last always fails.
pub(super) fn service(seed: u64, class: FaultClass, devices: usize, replicas: usize, steps: u64) -> (Scenario, SimRng) {
    let (mut scenario, mut rng) = stage(seed, class, devices, steps * STEP / SECOND);
    scenario.scripts.clear();
    scenario.devices.iter_mut().for_each(|device| (device.slots, device.knows) = (3, (0..devices).collect()));
    define(&mut scenario, step(0), 0, 1, replicas);
    for (revision, number) in (1..=3).flat_map(|revision| (0..8).map(move |number| (revision, number))) {
        let spec = TaskSpec { side_effects: !seed.is_multiple_of(7), ..replica(revision, number) };
        let fails = (AttemptPattern::Retry(u32::MAX), rng.between(4, 8) * SECOND);
        let (plot, length) = if revision == 3 { fails } else { (AttemptPattern::Ok, FOR_EVER) };
        add(&mut scenario, ServiceRole::Replica, TaskScript { spec, length, plot, ..Scenario::nothing() });
    }
    (scenario, rng)
}

/// Makes one device twice as fast as the others, also for the replicas.
fn make_fast(scenario: &mut Scenario, fast: usize) {
    for (index, device) in scenario.devices.iter_mut().enumerate() {
        device.speed_permille = Some(if index == fast { 2_000 } else { 1_000 });
    }
    // The speed does not count for a task that only waits.
    for script in scenario.scripts.values_mut().filter(|script| script.in_service == Some(ServiceRole::Replica)) {
        script.spec.task_type = COMMAND.to_owned();
    }
}

/// The service is updated, a device is drained, and then a revision fails. For every second seed, two revisions must not
/// share a device, and no device is spare.
pub(super) fn updates(seed: u64) -> Scenario {
    let (replicas, writes) = (1 + seed as usize / 2 % 3, seed.is_multiple_of(2));
    let devices = replicas + usize::from(!writes);
    let (mut scenario, mut rng) = service(seed, FaultClass::None, devices, replicas, 4);
    define(&mut scenario, step(1), rng.index(devices), 2, replicas);
    define(&mut scenario, step(3), rng.index(devices), 3, replicas);
    if writes {
        let replicas = scenario.scripts.values_mut().filter(|script| script.in_service == Some(ServiceRole::Replica));
        replicas.for_each(|script| _ = script.spec.required_permissions.insert("write_files".to_owned()));
    } else {
        add(
            &mut scenario,
            ServiceRole::Drain(step(2)),
            TaskScript { device: rng.index(devices), ..Scenario::nothing() },
        );
    }
    scenario
}

/// A service on a fixed port is updated, with or without a spare device.
pub(super) fn fixed_port(seed: u64) -> Scenario {
    let replicas = 1 + seed as usize / 2 % 3;
    let (mut scenario, mut rng) = service(seed, FaultClass::None, replicas + seed as usize % 2, replicas, 2);
    define(&mut scenario, step(1), rng.index(replicas), 2, replicas);
    add(&mut scenario, ServiceRole::FixedPort, Scenario::nothing());
    scenario
}

/// A service on a fixed port of every device is updated to software that takes a while to install.
pub(super) fn slow_installation(seed: u64) -> Scenario {
    let devices = 1 + seed as usize % 3;
    let (mut scenario, mut rng) = service(seed, FaultClass::None, devices, devices, 2);
    add(&mut scenario, ServiceRole::FixedPort, Scenario::nothing());
    define(&mut scenario, step(1), rng.index(devices), 2, devices);

    for script in scenario.scripts.values_mut() {
        if ReplicaId::of(&script.spec).is_some_and(|id| id.revision == 2) {
            script.spec.required_permissions.insert(SOFTWARE.to_owned());
        }
    }
    for device in 0..devices {
        let installed = ServiceRole::Installed(step(1) + rng.between(5, 30) * SECOND);
        add(&mut scenario, installed, TaskScript { device, ..Scenario::nothing() });
    }
    scenario
}

/// A service with a volume is updated, its volume moves, and a revision fails. For every second seed, several tasks want
/// the volume instead.
pub(super) fn with_volume(seed: u64) -> Scenario {
    let replicas = seed as usize % 2;
    let (mut scenario, mut rng) = service(seed, FaultClass::Gossip, 3, replicas, 4);
    for (number, revision) in [(1, 2), (2, 2), (3, 3)] {
        define(&mut scenario, step(number), rng.index(3), revision, replicas);
    }
    for _ in 0..6 * (1 - replicas) {
        let spec = TaskSpec { idempotency_key: None, required_permissions: [].into(), ..replica(0, 0) };
        let (at, device) = (step(2) - rng.between(5, 20) * SECOND, rng.index(3));
        let task = TaskScript { at, device, spec, length: 8 * SECOND, ..Scenario::nothing() };
        scenario.scripts.insert(scenario.scripts.len(), task);
    }

    let commands = scenario.scripts.values_mut().filter(|script| script.spec.task_type == "sleep");
    commands.for_each(|script| _ = script.spec.required_permissions.insert(VOLUME.to_owned()));
    for (device, from, until) in [(0, 0, step(2)), (1, step(2) + 10 * SECOND, FOR_EVER)] {
        add(&mut scenario, ServiceRole::VolumeHome(from, until), TaskScript { device, ..Scenario::nothing() });
    }
    scenario
}

/// An update works on all devices but one, which is then alone for a while.
pub(super) fn one_device_cannot_update(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = service(seed, FaultClass::Blackout, 3, 3, 4);
    let unable = rng.index(3);
    let is_new = |script: &&mut TaskScript| ReplicaId::of(&script.spec).is_some_and(|id| id.revision == 2);
    scenario.scripts.values_mut().filter(is_new).for_each(|script| script.fails_on = Some(unable));
    define(&mut scenario, step(1), rng.index(3), 2, 3);
    for device in (0..3).filter(|device| *device != unable) {
        put(&mut scenario, step(2), InjectedFault::PowerOff(device, 0));
        put(&mut scenario, step(2) + 40 * SECOND, InjectedFault::Boot(device));
    }
    scenario
}

/// The service grows beyond the devices, shrinks, and is removed. One device takes no part in services.
pub(super) fn scaling(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = service(seed, FaultClass::Gossip, 4, 2, 4);
    scenario.devices[3].is_passive = true;
    for (number, replicas) in [(1, 5), (2, 1)] {
        define(&mut scenario, step(number), rng.index(3), 1, replicas);
    }
    for script in scenario.scripts.values_mut().filter(|script| script.at <= step(2)) {
        script.cancel_after = Some(step(3) - script.at);
    }
    scenario
}

/// One device after the other is killed or loses power, and returns, far more often than a task may be lost.
pub(super) fn losses(seed: u64) -> Scenario {
    const PAUSE: TrueMicros = 100 * SECOND;
    let (class, rounds) = if seed.is_multiple_of(2) { (FaultClass::CrashOne, 24) } else { (FaultClass::PowerOne, 9) };
    let devices = 3 - seed as usize / 2 % 2;
    let (mut scenario, mut rng) = service(seed, class, devices, devices - 1, rounds * PAUSE / STEP + 2);
    for round in 0..rounds {
        let (device, at) = (round as usize % devices, step(1) + round * PAUSE + rng.between(0, SECOND));
        let fault = if class == FaultClass::CrashOne { InjectedFault::Kill } else { InjectedFault::PowerOff };
        put(&mut scenario, at, fault(device, 0));
        put(&mut scenario, at + 20 * SECOND, InjectedFault::Boot(device));
    }
    scenario
}

/// All devices but one lose power at once, and return later.
pub(super) fn the_last_device(seed: u64) -> Scenario {
    let devices = 4 + seed as usize % 4;
    let (mut scenario, mut rng) = service(seed, FaultClass::Blackout, devices, 2, 3);
    let last = rng.index(devices);
    for device in (0..devices).filter(|device| *device != last) {
        put(&mut scenario, step(1), InjectedFault::PowerOff(device, 0));
        put(&mut scenario, step(2), InjectedFault::Boot(device));
    }
    scenario
}

/// The network splits. For most seeds the service is changed on one side or on both before it heals.
pub(super) fn a_split(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 5;
    let (mut scenario, mut rng) = service(seed, FaultClass::Partition, devices, 1 + seed as usize / 5 % 3, 4);
    let border = 1 + rng.index(devices - 1);
    for (left, right) in (0..border).flat_map(|left| (border..devices).map(move |right| (left, right))) {
        for (from, to) in [(left, right), (right, left)] {
            put(&mut scenario, step(1), InjectedFault::Cut(from, to));
            put(&mut scenario, step(3), InjectedFault::Mend(from, to));
        }
    }
    for (device, revision) in [(0, 1), (border, 2)] {
        if rng.chance(600_000) {
            define(&mut scenario, step(2) + revision * SECOND / 2, device, revision, 1 + rng.index(3));
        }
    }
    scenario
}

/// The only device has a service with most of its memory, which is updated while tasks wait that cannot run beside it.
pub(super) fn large(seed: u64) -> Scenario {
    const MOST: Option<u64> = Some(1_200 << 20);
    let (mut scenario, _) = service(seed, FaultClass::None, 1, 1, 3);
    let replicas = scenario.scripts.values_mut().filter(|script| script.in_service == Some(ServiceRole::Replica));
    replicas.for_each(|script| script.spec.requirements.min_memory_bytes = MOST);
    define(&mut scenario, step(1), 0, 2, 1);

    let mut task =
        TaskScript { at: step(1) - 3 * SECOND, length: SECOND, cancel_after: Some(STEP), ..TaskScript::default() };
    "sleep".clone_into(&mut task.spec.task_type);
    let needs = &mut task.spec.requirements;
    (needs.exclusive, needs.min_memory_bytes) = if seed.is_multiple_of(2) { (true, None) } else { (false, MOST) };
    scenario.scripts.insert(scenario.scripts.len(), task);
    scenario
}

/// The program of an update is ready at once, and dies on trial.
pub(super) fn dying_update(seed: u64) -> Scenario {
    let replicas = 1 + seed as usize % 3;
    let devices = replicas + seed as usize / 3 % 2;
    let (mut scenario, mut rng) = service(seed, FaultClass::Gossip, devices, replicas, 3);
    let dies = ServiceRole::DyingReplica(rng.between(2, 25) * SECOND);
    let is_new = |script: &&mut TaskScript| ReplicaId::of(&script.spec).is_some_and(|id| id.revision == 2);
    scenario.scripts.values_mut().filter(is_new).for_each(|script| script.in_service = Some(dies));
    define(&mut scenario, step(1), rng.index(devices), 2, replicas);
    scenario
}

/// The only device has a service with most of its memory, which sleeps. A task takes its room, and then a connection comes.
pub(super) fn sleeping(seed: u64) -> Scenario {
    const MOST: Option<u64> = Some(1_200 << 20);
    let (mut scenario, _) = service(seed, FaultClass::None, 1, 1, 3);
    for script in scenario.scripts.values_mut().filter(|script| script.in_service == Some(ServiceRole::Replica)) {
        script.spec.requirements.min_memory_bytes = MOST;
        script.in_service = Some(ServiceRole::SleepingReplica(step(1), step(1) + 20 * SECOND));
    }

    let mut task = TaskScript { at: step(1) + SECOND, length: 30 * SECOND, ..TaskScript::default() };
    "sleep".clone_into(&mut task.spec.task_type);
    task.spec.timeout = TimeSpan(STEP);
    let needs = &mut task.spec.requirements;
    (needs.exclusive, needs.min_memory_bytes) = if seed.is_multiple_of(2) { (true, None) } else { (false, MOST) };
    scenario.scripts.insert(scenario.scripts.len(), task);
    scenario
}

/// Two revisions share the memory of the only device during an update. For every second seed, the earlier one sleeps.
pub(super) fn sharing_memory(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = service(seed, FaultClass::None, 1, 1, 3);
    scenario.devices[0].free_bytes = Some(2_000 << 20);
    for script in scenario.scripts.values_mut().filter(|script| script.in_service == Some(ServiceRole::Replica)) {
        script.spec.requirements.min_memory_bytes = Some(rng.between(200, 1_000) << 20);
        if seed.is_multiple_of(2) && ReplicaId::of(&script.spec).is_some_and(|id| id.revision == 1) {
            script.in_service = Some(ServiceRole::SleepingReplica(step(1) - 5 * SECOND, FOR_EVER));
        }
    }
    define(&mut scenario, step(1), 0, 2, 1);
    scenario
}

/// Replicas have all slots, and a command runs beside one of them.
pub(super) fn beside(seed: u64) -> Scenario {
    let devices = 1 + seed as usize % 3;
    let (mut scenario, mut rng) = service(seed, FaultClass::None, devices, devices, 2);
    scenario.devices.iter_mut().for_each(|device| device.slots = 1);

    let mut task = TaskScript { at: step(1), device: rng.index(devices), length: 20 * SECOND, ..TaskScript::default() };
    task.spec.task_type = "sleep".to_owned();
    task.spec.required_permissions.insert(BESIDE_CAPABILITY.to_owned());
    scenario.scripts.insert(scenario.scripts.len(), task);
    scenario
}

/// The demand for a service with a range of replicas changes three times.
pub(super) fn load(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = service(seed, FaultClass::None, 2 + seed as usize % 3, 1, 7);
    for (at, percent) in [(1, rng.between(60, 320)), (3, rng.between(0, 160)), (5, rng.between(0, 80))] {
        add(&mut scenario, ServiceRole::Demand(step(at), percent), Scenario::nothing());
    }
    scenario
}

/// A service grows to three replicas, of which the last gets the fast device. It shrinks to one or two, and is updated.
pub(super) fn update_after_load(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = service(seed, FaultClass::None, 3, 1, 8);
    let fast = rng.index(3);
    make_fast(&mut scenario, fast);
    put(&mut scenario, step(0) - SECOND, InjectedFault::Pause(fast, true));
    put(&mut scenario, step(1) + 25 * SECOND, InjectedFault::Resume(fast));

    for (at, percent) in [(1, 200), (3, if seed.is_multiple_of(2) { 20 } else { 60 })] {
        add(&mut scenario, ServiceRole::Demand(step(at), percent), Scenario::nothing());
    }
    define(&mut scenario, step(6), rng.index(3), 2, 1);
    scenario
}

/// A service scales ahead. Its demand rises for even seeds, and is steady but noisy for odd ones.
pub(super) fn forecast(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = service(seed, FaultClass::None, 3, 1, 6);
    let demand = if seed.is_multiple_of(2) {
        ServiceRole::ForecastDemand { percent: rng.between(0, 10), rise: 30, noise: 2 }
    } else {
        ServiceRole::ForecastDemand { percent: 44, rise: 0, noise: 30 }
    };
    add(&mut scenario, demand, Scenario::nothing());
    scenario
}

/// Other work keeps the fast device busy at first, then for a moment, and at the end. In between, the service grows and
/// shrinks.
pub(super) fn moves(seed: u64) -> Scenario {
    let devices = 2 + seed as usize % 3;
    let (mut scenario, mut rng) = service(seed, FaultClass::None, devices, 1, 8);
    let fast = rng.index(devices);
    make_fast(&mut scenario, fast);

    define(&mut scenario, step(3), rng.index(devices), 1, 2);
    define(&mut scenario, step(4), rng.index(devices), 1, 1);
    for (from, until) in [(0, step(1)), (step(5), step(5) + 20 * SECOND), (step(6), FOR_EVER)] {
        add(&mut scenario, ServiceRole::OtherWork(from, until), TaskScript { device: fast, ..Scenario::nothing() });
    }
    scenario
}
