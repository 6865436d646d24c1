//! Draws runs in which memory, cores, a link or a disk limit a job. The first device accepts all tasks.

use super::{put, stage};
use crate::class::FaultClass;
use crate::clock::{MS, SECOND, TrueMicros};
use crate::fault::{CALM_BEFORE, InjectedFault};
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::{
    AttemptPattern, COMMAND, HolderBlame, LARGE_OF_MAP, OF_MAP, PHOTO, RejectingVersions, TaskScript,
};
use rc_scheduler::reservation::CORES_FIELD;
use rc_scheduler::{OutsideGrant, RerunCause, TaskSpec};

const GIB: u64 = 1 << 30;
pub(super) const BEGIN: TrueMicros = CALM_BEFORE + 2 * SECOND;

/// Equal devices, and commands of a second each that come together.
pub(super) fn job(seed: u64, devices: usize, slots: u32, tasks: usize) -> (Scenario, SimRng) {
    let (mut scenario, rng) = stage(seed, FaultClass::None, devices, 120);
    for device in &mut scenario.devices {
        (device.slots, device.speed_permille, device.knows) = (slots, Some(1_000), (0..devices).collect());
    }
    let spec = TaskSpec { task_type: COMMAND.to_owned(), ..TaskSpec::idempotent() };
    let script = TaskScript { at: BEGIN, spec, length: SECOND, ..TaskScript::default() };
    scenario.scripts = (0..tasks).map(|number| (number, script.clone())).collect();
    (scenario, rng)
}

fn reserve(script: &mut TaskScript, cores: u32, bytes: u64) {
    script.spec.requirements.min_memory_bytes = Some(bytes);
    script.spec.requirements.min_cpu_cores_milli = Some(1_000 * cores);
    script.spec.extra = format!("{CORES_FIELD}{cores}000}}").into_bytes().into();
}

/// Tasks of many sizes on unequal devices end within 1.3 times the time of a central schedule.
pub(super) fn mixed_sizes(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = job(seed, 3, 4, 40);
    let sizes = [2 * GIB, 4 * GIB, 8 * GIB];
    scenario.devices.iter_mut().zip(sizes).for_each(|(device, free)| device.free_bytes = Some(free));
    let mut waiting = Vec::new();
    for script in scenario.scripts.values_mut() {
        let (cores, bytes) = (rng.pick(&[1, 1, 2, 3]), rng.pick(&[GIB / 2, GIB, 2 * GIB, 3 * GIB]));
        reserve(script, cores, bytes);
        script.length = 5 * SECOND;
        waiting.push((cores, bytes));
    }

    // First fit: in each round, every task that has room somewhere starts.
    let mut rounds = 0;
    while !waiting.is_empty() {
        let mut free = sizes.map(|bytes| (4, bytes));
        waiting.retain(|(cores, bytes)| {
            let room = free.iter_mut().find(|room| room.0 >= *cores && room.1 >= *bytes);
            room.map(|room| *room = (room.0 - cores, room.1 - bytes)).is_none()
        });
        rounds += 1;
    }
    scenario.told_by = Some(BEGIN + rounds * 6_500 * MS);
    scenario
}

/// Small tasks keep coming, and one that needs all memory must not wait for the last of them.
pub(super) fn one_large_task(seed: u64) -> Scenario {
    let (mut scenario, _) = job(seed, 1, 4, 40);
    for (number, script) in &mut scenario.scripts {
        let is_large = *number == 2;
        reserve(script, 1, if is_large { 2 * GIB } else { GIB / 2 });
        // The later ones take too long to count for `told_by`.
        (script.at, script.length) =
            (BEGIN + *number as u64 * 200 * MS, if *number <= 2 { SECOND } else { 12 * SECOND });
    }
    scenario.told_by = Some(BEGIN + 6 * SECOND);
    scenario
}

/// The tasks ask for nothing, and one or two of them fill the largest device. Another device may be too small for any.
pub(super) fn hungry(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = job(seed, 1 + seed as usize % 3, 5, 60);
    let (small, hunger) = (rng.index(2), rng.pick(&[GIB * 4 / 5, GIB * 6 / 5]));
    if scenario.devices.len() > 1 {
        scenario.devices[small].free_bytes = Some(GIB / 4);
    }
    scenario.scripts.values_mut().for_each(|script| script.hunger_bytes = Some(hunger));
    scenario
}

/// All commands of a `map` fail at once on one device, and some fail everywhere. Others may not be repeated.
pub(super) fn spoiling_device(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = job(seed, 2 + seed as usize % 3, 2, 60);
    let spoiler = rng.index(scenario.devices.len());
    for (number, script) in &mut scenario.scripts {
        script.at = BEGIN + number.saturating_sub(10) as u64 * 300 * MS;
        script.spoilt_on = Some(spoiler);
        script.spec.extra = OF_MAP.into();
        script.spec.side_effects = false;
        match (*number as u64 + seed) % 10 {
            0 => script.plot = AttemptPattern::Final,
            1 => script.spec.retry.max_retries = 0,
            2 => script.spec.submitter = Some("with network".to_owned()),
            _ => {}
        }
    }
    scenario
}

/// The commands of a `map` may not be repeated. They fail at once on one device, long before the first success.
pub(super) fn fast_failures(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = job(seed, 2 + seed as usize % 3, 2, 40);
    let spoiler = rng.index(scenario.devices.len());
    for script in scenario.scripts.values_mut() {
        script.length = 3 * SECOND;
        script.spoilt_on = Some(spoiler);
        script.spec.extra = OF_MAP.into();
        script.spec.side_effects = true;
        script.spec.retry.max_retries = 0;
    }
    scenario
}

/// Only the last device has the program of the commands, so it is busy while the others are idle.
pub(super) fn awaited_program(seed: u64) -> Scenario {
    let (mut scenario, _) = job(seed, 2 + seed as usize % 3, 2, 20);
    for script in scenario.scripts.values_mut() {
        script.blames = Some(HolderBlame { cause: Some(RerunCause::AwaitsProgram), names_device: true });
        script.spec.submitter = Some("with network".to_owned());
        script.spec.side_effects = false;
    }
    scenario
}

/// Only the last device has the new version of a handler. In every other run, the job also has old and wrong payloads.
pub(super) fn outdated_handler(seed: u64) -> Scenario {
    use RejectingVersions::{Both, New, Old};
    let (mut scenario, mut rng) = job(seed, 2 + seed as usize % 3, 2, 40);
    let kinds: &[RejectingVersions] = if seed.is_multiple_of(2) { &[Old, Old, New, Both] } else { &[Old] };
    for script in scenario.scripts.values_mut() {
        script.rejected_by = Some(rng.pick(kinds));
        script.spec.side_effects = true;
        script.spec.retry.max_retries = 0;
    }
    scenario
}

/// Commands with and without grants fail on all devices but the last, for every cause that is no kill and no loss.
pub(super) fn effects(seed: u64) -> Scenario {
    use RerunCause::{MissingInPipeline, MissingProgram, Placeholder, SuspectedDevice, SuspectedKill};
    let (mut scenario, mut rng) = job(seed, 2 + seed as usize % 2, 2, 30);
    scenario.devices.iter_mut().for_each(|device| device.confines = rng.index(3) > 0);
    for (number, script) in &mut scenario.scripts {
        let cause = rng.pick(&[MissingProgram, MissingInPipeline, Placeholder, SuspectedDevice, SuspectedKill]);
        script.blames =
            Some(HolderBlame { cause: (rng.index(4) > 0).then_some(cause), names_device: rng.index(2) > 0 });
        script.at = BEGIN + *number as u64 * 100 * MS;
        script.spec.extra = OF_MAP.into();
        script.spec.side_effects = rng.index(4) > 0;
        script.spec.retry.max_retries = rng.pick(&[0, 3]);
        let grant = match rng.pick(OutsideGrant::ALL) {
            // Such a command is tied to the device of a replica, and needs no credits (rule 33j).
            OutsideGrant::Beside => OutsideGrant::Network,
            grant => grant,
        };
        script.spec.required_permissions.extend((rng.index(2) > 0).then(|| grant.word().to_owned()));
    }
    scenario
}

/// Each of 24 commands reads a file of its own from the first device, which has two slots.
fn with_files(seed: u64, devices: usize, first_blob: u8, transfer: TrueMicros) -> Scenario {
    let (mut scenario, _) = job(seed, devices, 2, 24);
    for (number, script) in &mut scenario.scripts {
        (script.large_blob, script.data_on, script.transfer) =
            (Some(first_blob + *number as u8), Some(0), Some(transfer));
        // Without a sandbox, such a command gets no backup, and can only be recalled.
        script.spec.side_effects = seed.is_multiple_of(2);
    }
    // The first device alone takes up to 12 s.
    scenario.told_by = Some(BEGIN + 13_800 * MS);
    scenario
}

/// The other devices are faster, so nothing would be recalled from them.
pub(super) fn large_files(seed: u64) -> Scenario {
    let mut scenario = with_files(seed, 3, 0, 200 * SECOND);
    scenario.devices.iter_mut().skip(1).for_each(|device| device.speed_permille = Some(2_000));
    scenario
}

/// Commands of a second with small inputs, and one or two of ten seconds with large ones, on devices that take 1, 2 and 6
/// times as long. No command is copied.
pub(super) fn unequal_inputs(seed: u64) -> Scenario {
    let (mut scenario, mut rng) = job(seed, 3, 2, 36);
    for (device, speed) in scenario.devices.iter_mut().zip([1_000, 500, 166]) {
        device.speed_permille = Some(speed);
    }
    let large = [35, 18 + rng.index(18)];
    for (number, script) in &mut scenario.scripts {
        script.spec.submitter = Some("with network".to_owned());
        script.length = if large.contains(number) { 10 * SECOND } else { SECOND };
        script.spec.extra = if large.contains(number) { LARGE_OF_MAP } else { OF_MAP }.into();
    }
    scenario
}

pub(super) fn slow_link(seed: u64) -> Scenario {
    with_files(seed, 3, PHOTO, 60 * SECOND)
}

/// The transfers fill the link, so a recall takes longer than a command. The first device alone takes up to 3.6 s.
pub(super) fn short_commands_on_a_slow_link(seed: u64) -> Scenario {
    let mut scenario = slow_link(seed);
    scenario.scripts.values_mut().for_each(|script| (script.length, script.spec.extra) = (300 * MS, OF_MAP.into()));
    for other in 1..3 {
        put(&mut scenario, BEGIN + SECOND, InjectedFault::Latency(0, other, 800 * MS));
    }
    (scenario.class, scenario.told_by) = (FaultClass::Latency, Some(BEGIN + 4_800 * MS));
    scenario
}

/// Commands come back while the first device still has a queue. One that left again would take a minute.
pub(super) fn early_recall(seed: u64) -> Scenario {
    let mut scenario = slow_link(seed);
    let length = (200 + seed % 7 * 100) * MS;
    scenario.scripts.values_mut().for_each(|script| (script.length, script.spec.extra) = (length, OF_MAP.into()));
    for other in 1..3 {
        put(&mut scenario, BEGIN + SECOND, InjectedFault::Latency(0, other, seed % 5 * 100 * MS));
    }
    (scenario.class, scenario.told_by) = (FaultClass::Latency, Some(BEGIN + 12 * length + 1_200 * MS));
    scenario
}

/// Two commands come back from behind a slow link. By their end, the only other disk is busy.
pub(super) fn recall_before_a_busy_card(seed: u64) -> Scenario {
    let mut scenario = with_files(seed, 2, PHOTO, 60 * SECOND);
    scenario.scripts.retain(|number, _| *number < 4);
    for script in scenario.scripts.values_mut() {
        script.length = 4 * SECOND;
        script.spec.extra = OF_MAP.into();
    }

    scenario.class = FaultClass::SlowDisk;
    put(&mut scenario, BEGIN + 6 * SECOND, InjectedFault::Disk(1, 9 * SECOND));
    scenario.told_by = Some(BEGIN + 10 * SECOND);
    scenario
}

/// The first device runs nothing. Without overlap, the other one would take 12 times 2.6 s.
pub(super) fn fetch_ahead(seed: u64) -> Scenario {
    let mut scenario = with_files(seed, 2, PHOTO, 800 * MS);
    let first = scenario.devices[0].id.0;
    for script in scenario.scripts.values_mut() {
        (script.length, script.spec.requirements.exclude_devices) = (2 * SECOND, [first].into());
    }
    scenario.told_by = Some(BEGIN + 28 * SECOND);
    scenario
}

/// Three devices with one core and five slots each. Commands that compute take turns and end evenly; the others overlap.
pub(super) fn few_cores(seed: u64) -> Scenario {
    let (mut scenario, _) = job(seed, 3, 5, 15);
    scenario.devices.iter_mut().for_each(|device| device.watches_cpu = true);

    let computes = seed.is_multiple_of(2);
    for script in scenario.scripts.values_mut() {
        script.length = 4 * SECOND;
        script.cpu_milli = Some(if computes { 1_000 } else { 0 });
    }
    scenario.told_by = Some(BEGIN + if computes { 26 * SECOND } else { 11 * SECOND });
    scenario
}

/// More parents than slots wait for subtasks that arrive later. Some subtasks leave abandoned handlers behind.
pub(super) fn parents_and_subtasks(seed: u64) -> Scenario {
    const PARENTS: usize = 12;
    let (mut scenario, mut rng) = job(seed, 1 + (seed % 3) as usize, 2, 2 * PARENTS);

    for (number, script) in &mut scenario.scripts {
        script.length = rng.between(100 * MS, SECOND);
        if *number < PARENTS {
            script.waits_for = Some(number + PARENTS);
        } else {
            script.at = BEGIN + rng.between(SECOND, 3 * SECOND);
            script.abandoned_for = number.is_multiple_of(3).then_some(2 * SECOND);
        }
    }
    scenario.told_by = Some(BEGIN + 30 * SECOND);
    scenario
}

/// A `map` computes on four slow devices with one core each. Most leases wait for that core long after their files have
/// arrived. Without any pause, the job takes up to 37.5 s.
pub(super) fn few_cores_with_files(seed: u64) -> Scenario {
    let (mut scenario, _) = job(seed, 4, 5, 48);
    for device in &mut scenario.devices {
        device.watches_cpu = true;
        device.speed_permille = Some(400);
    }

    for (number, script) in &mut scenario.scripts {
        script.spec.extra = OF_MAP.into();
        script.length = 1_250 * MS;
        script.cpu_milli = Some(1_000);
        script.large_blob = Some(PHOTO + *number as u8);
        script.data_on = Some(0);
        script.transfer = Some(100 * MS);
    }
    // The device with the files is never idle, so every command may start where its lease has waited.
    add_sleeper(&mut scenario, 0);
    scenario.told_by = Some(BEGIN + 45 * SECOND);
    scenario
}

/// Gives a device a command of another job, which needs no CPU and outlasts all others.
pub(super) fn add_sleeper(scenario: &mut Scenario, device: usize) {
    let mut spec = TaskSpec { task_type: COMMAND.to_owned(), ..TaskSpec::idempotent() };
    spec.requirements.only_devices = [scenario.devices[device].id.0].into();

    let length = 60 * SECOND;
    let sleeper = TaskScript { at: BEGIN - SECOND, spec, length, cpu_milli: Some(0), ..TaskScript::default() };
    scenario.scripts.insert(scenario.scripts.len(), sleeper);
}

/// A short command arrives while a long one computes on the only core. It waits for seconds, not for the other's end.
pub(super) fn behind_a_long_command(seed: u64) -> Scenario {
    let (mut scenario, _) = job(seed, 1, 5, 2);
    scenario.devices[0].watches_cpu = true;

    for (number, script) in &mut scenario.scripts {
        script.cpu_milli = Some(1_000);
        if *number == 0 {
            script.length = 60 * SECOND;
        } else {
            script.at = BEGIN + 2 * SECOND;
        }
    }
    scenario.told_by = Some(BEGIN + 10 * SECOND);
    scenario
}

/// The disk of the second device takes many seconds, but too few to count as broken.
pub(super) fn busy_card(seed: u64) -> Scenario {
    let (mut scenario, _) = job(seed, 2, 2, 2);
    (scenario.class, scenario.devices[1].speed_permille) = (FaultClass::SlowDisk, None);
    put(&mut scenario, CALM_BEFORE, InjectedFault::Disk(1, 9 * SECOND));
    scenario.told_by = Some(BEGIN + 3_500 * MS);
    scenario
}

/// The end is there as soon as the submit, which waits 2 s for that disk, is answered.
pub(super) fn map_beside_a_busy_card(seed: u64) -> Scenario {
    let mut scenario = busy_card(seed);
    scenario.scripts.values_mut().for_each(|script| script.spec.extra = OF_MAP.into());
    scenario.told_by = Some(BEGIN + 2_900 * MS);
    scenario
}
