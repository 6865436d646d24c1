//! On every evening with the laptop at home, each device has the entries that one machine would have after the users'
//! commands, in the order in which they were given. The replicas of the service run, and the schedule has had its run.

use crate::clock::TrueMicros;
use crate::invariants::CheckResult;
use crate::scenes::{DUE, EVENING, LAPTOP, NAS};
use crate::workload::CatalogVerb;
use crate::world::{DAY, SCHEDULE, SERVICE, SimEntry, SimWorld};
use rc_scheduler::catalog::ENTRY_TYPES;

/// An entry as the users want it.
#[derive(Clone, Copy, Default, Debug)]
struct WishedEntry {
    /// The change that has last added it, unless it was removed since.
    definition: Option<usize>,
    /// `None` if no user has chosen one for the entry since its last removal.
    setting: Option<usize>,
    /// The change that has last removed it.
    removal: usize,
    changed_at: TrueMicros,
}

/// The model: it knows neither devices nor stamps.
#[derive(Clone, Default, Debug)]
pub struct UserWishes {
    entries: [WishedEntry; ENTRY_TYPES.len()],
    /// The schedule on the last evening that was checked, and the time of that check.
    checked: (WishedEntry, TrueMicros),
}

impl UserWishes {
    /// Notes a command, by its number and kind, for an entry that its user saw like this.
    pub fn note(&mut self, now: TrueMicros, (number, kind, verb): (usize, usize, CatalogVerb), seen: Option<SimEntry>) {
        let wish = &mut self.entries[kind];
        wish.changed_at = now;
        match verb {
            CatalogVerb::Add(setting) => (wish.definition, wish.setting) = (Some(number), setting.or(wish.setting)),
            // A setting for what was removed meanwhile is void, unless its device adds the entry again.
            CatalogVerb::Set(setting) => {
                wish.setting = seen.filter(|it| it.definition >= wish.removal).map(|_| setting)
            }
            CatalogVerb::Restart => {}
            CatalogVerb::Remove => (wish.definition, wish.setting, wish.removal) = (None, None, number),
        }
    }
}

/// Checks whenever a device has looked at the catalog.
pub fn check(world: &mut SimWorld) -> CheckResult {
    let (day, (before, checked_at)) = (world.now / DAY, world.catalog.wishes.checked);
    if world.now % DAY < EVENING || checked_at / DAY == day && checked_at > 0 || !world.net.is_open(LAPTOP, NAS) {
        return Ok(());
    }
    let wishes = world.catalog.wishes.entries;
    world.catalog.wishes.checked = (wishes[SCHEDULE], world.now);

    for device in (0..world.n()).filter(|device| world.devices[*device].is_awake()) {
        for (kind, wish) in wishes.iter().enumerate() {
            let found = world.entry_on(device, kind);
            let has_setting = found.zip(wish.setting).is_none_or(|(found, wished)| found.setting == wished);
            if found.map(|it| it.definition) != wish.definition || !has_setting {
                return Err(format!("on day {day}, d{device} has the {} {found:?}, not {wish:?}", ENTRY_TYPES[kind]));
            }
        }
    }
    replicas_run(world)
        .and_then(|()| schedule_has_run(world, before, checked_at))
        .map_err(|text| format!("on day {day}, {text}"))
}

fn replicas_run(world: &SimWorld) -> CheckResult {
    let wanted = world.entry_on(NAS, SERVICE).map_or_else(Vec::new, |it| vec![it.definition; it.setting]);
    let runs = world.devices.iter().flat_map(|device| device.executor.runs.values());
    let running: Vec<_> =
        runs.filter(|run| world.replica_of(run).is_some()).map(|run| world.catalog.definitions[&run.script]).collect();
    if running == wanted { Ok(()) } else { Err(format!("the replicas of {running:?} run, not those of {wanted:?}")) }
}

/// Checks the due time after the last check, at which all devices knew the schedule as `before`.
fn schedule_has_run(world: &SimWorld, before: WishedEntry, checked_at: TrueMicros) -> CheckResult {
    let day = checked_at / DAY + 1;
    let has_started =
        |script: &usize| world.tasks.get(script).is_some_and(|task| world.oracle.starts.contains_key(task));
    let started: Vec<_> =
        world.runs_of_day(day).into_iter().filter(has_started).map(|it| world.catalog.definitions[&it]).collect();

    let wanted = Vec::from_iter(before.definition.filter(|_| before.setting != Some(0)));
    let is_certain = before.setting.is_some() && world.catalog.wishes.entries[SCHEDULE].changed_at < day * DAY + DUE;
    if started == wanted || started.is_empty() && !is_certain || checked_at == 0 {
        return Ok(());
    }
    Err(format!("the runs of day {day} were those of {started:?}, not of {wanted:?}"))
}
