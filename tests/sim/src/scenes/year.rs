//! Draws the life of a household: a laptop commutes and restarts every day, users change a schedule, a service and a
//! template at home and on the road, an old phone lies in a drawer for months, and devices are replaced.
//!
//! A [`DAY`] has only the seconds in which something happens, and ended tasks are kept for seven such days.

use super::away::{LAPTOP, leave};
use super::{jump_ahead, put, stage};
use crate::class::FaultClass;
use crate::clock::{SECOND, TrueMicros};
use crate::fault::InjectedFault;
use crate::rng::SimRng;
use crate::scenario::Scenario;
use crate::workload::{CatalogChange, CatalogVerb, TaskScript};
use crate::world::{DAY, SCHEDULE, SERVICE};
use rc_scheduler::{TaskSpec, TimeSpan};

/// The only device that can do the runs of the schedule.
pub(crate) const NAS: usize = 1;
const PHONE: usize = 2;
/// Each of the devices from this one on replaces the one before.
const FIRST_PI: usize = 3;
/// Days between two replacements.
const PI_DAYS: u64 = 130;

/// The times of a day at which the laptop leaves, the schedule is due, and the laptop returns.
const MORNING: TrueMicros = 2 * SECOND;
pub(crate) const DUE: TrueMicros = 14 * SECOND;
const RETURN: TrueMicros = 32 * SECOND;
/// By this time of a day, the devices at home have settled.
pub(crate) const EVENING: TrueMicros = DAY - 2 * SECOND;

/// So many days, of which the first is for starting.
pub(super) fn days(seed: u64, days: u64) -> Scenario {
    let devices = FIRST_PI + 1 + (days / PI_DAYS) as usize;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Partition, devices, (days + 1) * DAY / SECOND);
    scenario.scripts.clear();
    scenario.retention = Some(7 * DAY);
    scenario.faults.retain(|(_, fault)| !matches!(fault, InjectedFault::Boot(device) if *device > FIRST_PI));
    for (number, device) in scenario.devices.iter_mut().enumerate() {
        (device.slots, device.knows) = (4, (0..=number.max(FIRST_PI)).collect());
    }
    for kind in 0..3 {
        change(&mut scenario, NAS, CatalogChange { at: DAY / 4, kind, verb: CatalogVerb::Add(None) });
    }

    // Longer than the laptop remembers what it has purged.
    let drawer = days / 10..days * 2 / 3;
    put(&mut scenario, drawer.start * DAY, InjectedFault::PowerOff(PHONE, 0));
    put(&mut scenario, drawer.end * DAY + RETURN, InjectedFault::Boot(PHONE));

    let mut back_on = 0;
    for day in 1..=days {
        let (begin, pi) = (day * DAY, FIRST_PI + (day / PI_DAYS) as usize);
        if day % PI_DAYS == 0 {
            put(&mut scenario, begin, InjectedFault::Destroy(pi - 1));
            let gone =
                InjectedFault::Member { at: NAS, of: pi - 1, hosts_replicas: true, retired: true, revoked: false };
            put(&mut scenario, begin + SECOND, gone);
            put(&mut scenario, begin + SECOND, InjectedFault::Boot(pi));
        }
        if day > back_on && day % 7 < 5 {
            back_on = days.min(day + if rng.chance(50_000) { rng.between(1, 10) } else { 0 });
            leave(&mut scenario, LAPTOP, begin + MORNING..back_on * DAY + RETURN);
        }
        restart_laptop(&mut scenario, begin);

        // Changes are further apart than the clocks differ.
        for at in [17, 21, 25, 29].map(|seconds| begin + seconds * SECOND) {
            let device = [LAPTOP, LAPTOP, NAS, pi][rng.index(4)];
            if rng.chance(400_000) {
                change(&mut scenario, device, any_change(at, &mut rng));
            }
        }
    }
    scenario
}

/// Two or three devices stay at home for a week. Each day, a user changes the service or the template on a device whose
/// clock is ahead, and then on any device.
pub(super) fn wrong_clocks(seed: u64) -> Scenario {
    const DAYS: u64 = 7;
    let devices = 2 + seed as usize % 2;
    let (mut scenario, mut rng) = stage(seed, FaultClass::Partition, devices, DAYS * DAY / SECOND);
    scenario.scripts.clear();
    scenario.devices.iter_mut().for_each(|device| (device.slots, device.knows) = (4, (0..devices).collect()));
    for kind in [SERVICE, 2] {
        change(&mut scenario, NAS, CatalogChange { at: DAY / 4, kind, verb: CatalogVerb::Add(None) });
    }

    for begin in (1..DAYS).map(|day| day * DAY) {
        let wrong = rng.index(devices);
        jump_ahead(&mut scenario, wrong, begin + 5 * SECOND..begin + 20 * SECOND, &mut rng);
        for (device, at) in [(wrong, begin + 10 * SECOND), (rng.index(devices), begin + 25 * SECOND)] {
            let changes = std::iter::repeat_with(|| any_change(at, &mut rng));
            changes.filter(|it| it.kind != SCHEDULE).take(1).for_each(|it| change(&mut scenario, device, it));
        }
    }
    scenario
}

/// Each start with a task begins a new series of numbers (rule 30).
fn restart_laptop(scenario: &mut Scenario, begin: TrueMicros) {
    put(scenario, begin - SECOND, InjectedFault::Kill(LAPTOP, 0));
    put(scenario, begin, InjectedFault::Boot(LAPTOP));

    let spec = TaskSpec { task_type: "echo".to_owned(), timeout: TimeSpan::from_secs(5), ..TaskSpec::idempotent() };
    let task =
        TaskScript { at: begin + 15 * SECOND, device: LAPTOP, spec, length: SECOND / 10, ..TaskScript::default() };
    scenario.scripts.insert(scenario.scripts.len(), task);
}

fn any_change(at: TrueMicros, rng: &mut SimRng) -> CatalogChange {
    let kind = [SCHEDULE, SCHEDULE, SERVICE, SERVICE, 2][rng.index(5)];
    let setting = rng.index(2) + usize::from(kind == SERVICE);
    let verb = match (rng.index(8), kind) {
        (0, _) => CatalogVerb::Remove,
        (1, SERVICE) => CatalogVerb::Restart,
        (2, SERVICE) => CatalogVerb::Add(Some(setting)),
        (3..=5, SCHEDULE | SERVICE) => CatalogVerb::Set(setting),
        _ => CatalogVerb::Add(None),
    };
    CatalogChange { at, kind, verb }
}

fn change(scenario: &mut Scenario, device: usize, change: CatalogChange) {
    scenario.scripts.insert(scenario.scripts.len(), TaskScript { device, change: Some(change), ..Scenario::nothing() });
}
