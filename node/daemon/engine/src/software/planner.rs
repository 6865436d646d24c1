//! Asks devices to install the software for which tasks wait: one device for each task, the best first. Does nothing
//! while this device has no open task with software.

use super::locks::{LockCatalog, beside_packs};
use super::peers;
use super::wire::{CallOutcome, LockRef, SoftwareAnswer, SoftwareCall};
use crate::handle::NodeHandle;
use futures_util::future::join_all;
use rc_node_model::command::software_notes::SoftwareNote;
use rc_scheduler::DeviceId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The pause between two looks doubles while nothing is to be done.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// The least pause, in which further submits share one look; with many tasks, a multiple of the time that a look takes.
const REST_MIN: Duration = Duration::from_millis(50);
const REST_FACTOR: u32 = 20;
/// Tasks wait this long for devices that have the software, before more install it.
const PATIENCE: Duration = Duration::from_secs(1);
/// Time for the record of a device to show that it was asked.
const ANSWER_TIME: Duration = Duration::from_secs(3);
/// The pause before devices that have failed are asked again; it doubles.
const RETRY_MIN: Duration = Duration::from_secs(3);
pub(super) const RETRY_MAX: Duration = Duration::from_secs(900);

/// Waiting tasks with the same software and the same requirements.
#[derive(Clone, Debug, Default)]
pub(crate) struct SoftwareDemand {
    pub(crate) id: String,
    /// The tasks that could start; 0 if all wait for other tasks.
    pub(crate) tasks: usize,
    /// A number that grows when a user submits or retries one of them.
    pub(crate) newest: u64,
    /// The devices that could run them with the software, the best first.
    pub(crate) devices: Vec<FittingDevice>,
    /// Each of them may have to take a service over, when no other device has its software any more.
    pub(crate) all_stand_by: bool,
}

/// A device that could run the tasks of a demand.
#[derive(Clone, Debug)]
pub(crate) struct FittingDevice {
    pub(crate) id: DeviceId,
    pub(crate) free_slots: usize,
    pub(crate) is_ready: bool,
    pub(crate) note: Option<SoftwareNote>,
}

/// The memory about a lock for which tasks wait.
struct WantedLock {
    since: Instant,
    newest: u64,
    asked: BTreeMap<DeviceId, Instant>,
    /// The devices that were asked to stand by since the last retry.
    standing_by: BTreeSet<DeviceId>,
    retried_at: Instant,
    retry_pause: Duration,
}

/// The work that a device is asked to do for a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InstallOrder {
    Install,
    /// Install, also after a lasting failure.
    Again,
    /// Be able to run it without any other device.
    StandBy,
}

impl InstallOrder {
    #[cfg(unix)]
    pub(super) const fn of(again: bool, stands_by: bool) -> Self {
        match (again, stands_by) {
            (true, _) => Self::Again,
            (false, true) => Self::StandBy,
            (false, false) => Self::Install,
        }
    }
}

type InstallOrders = Vec<(DeviceId, InstallOrder)>;

impl WantedLock {
    const fn new(now: Instant) -> Self {
        Self {
            since: now,
            newest: 0,
            asked: BTreeMap::new(),
            standing_by: BTreeSet::new(),
            retried_at: now,
            retry_pause: RETRY_MIN,
        }
    }

    /// `changed_at` is the last time that a device connected, which may have the pack.
    fn choose(&mut self, demands: &[&SoftwareDemand], now: Instant, changed_at: Option<Instant>) -> InstallOrders {
        let newest = demands.iter().map(|demand| demand.newest).fold(self.newest, u64::max);
        let is_new = std::mem::replace(&mut self.newest, newest) < newest;
        if changed_at.is_some_and(|at| at > self.retried_at) {
            self.retry_pause = RETRY_MIN;
        }
        let is_retry_due = now >= self.retried_at + self.retry_pause;
        let mut orders = Vec::new();
        self.asked.retain(|_, at| now < *at + ANSWER_TIME);
        if is_retry_due {
            self.standing_by.clear();
        }

        for demand in demands {
            let mut covered = 0;
            let mut has_ready = false;
            let mut fresh = Vec::new();
            let mut failed = Vec::new();
            for device in &demand.devices {
                match &device.note {
                    _ if device.is_ready => (covered, has_ready) = (covered + device.free_slots, true),
                    Some(note) if note.has_given_up() => failed.push(device.id),
                    None if !self.asked.contains_key(&device.id) => fresh.push(device),
                    _ => covered += 1,
                }
            }

            if has_ready && now < self.since + PATIENCE {
                continue;
            }

            // Installing takes a while, so one device prepares for tasks that still wait for others.
            let wanted = demand.tasks.max(usize::from(!has_ready)).saturating_sub(covered);
            fresh.retain(|device| device.free_slots > 0 || !has_ready);
            let spare = fresh.split_off(wanted.min(fresh.len()));
            let again = is_new && !has_ready && covered + fresh.len() == 0;
            if fresh.len() < wanted && (again || is_retry_due) {
                let order = if again { InstallOrder::Again } else { InstallOrder::Install };
                orders.extend(failed.into_iter().map(|device| (device, order)));
            } else if demand.all_stand_by && is_retry_due {
                orders.extend(failed.into_iter().map(|device| (device, InstallOrder::StandBy)));
            }

            for device in fresh {
                self.asked.insert(device.id, now);
                orders.push((device.id, InstallOrder::Install));
            }

            for device in spare {
                if demand.all_stand_by && self.standing_by.insert(device.id) {
                    orders.push((device.id, InstallOrder::StandBy));
                }
            }
        }
        if is_retry_due {
            (self.retried_at, self.retry_pause) = (now, (2 * self.retry_pause).min(RETRY_MAX));
        }
        orders
    }
}

/// Runs until the node stops.
pub(super) async fn run(node: &NodeHandle) {
    let software = node.software();
    let mut wanted = BTreeMap::<String, WantedLock>::new();
    let mut pause = PAUSE_MIN;
    loop {
        let Ok(looked) = node.software_demands().await else { return };
        let Some((demands, look_time)) = looked else {
            wanted.clear();
            software.signals.wake.notified().await;
            pause = PAUSE_MIN;
            continue;
        };

        let now = Instant::now();
        let mut by_lock = BTreeMap::<&str, Vec<&SoftwareDemand>>::new();
        for demand in &demands {
            by_lock.entry(&demand.id).or_default().push(demand);
        }

        wanted.retain(|id, _| by_lock.contains_key(id.as_str()));
        for (id, demands) in by_lock {
            let lock = wanted.entry(id.to_owned()).or_insert_with(|| WantedLock::new(now));
            let orders = lock.choose(&demands, now, software.signals.changed_at());
            if !orders.is_empty() {
                pause = PAUSE_MIN;
                let key = format!("order {id} {orders:?}");
                software.jobs.start(key, |_| order(node.clone(), id.to_owned(), orders));
            }
        }

        sleep(REST_MIN.max(look_time * REST_FACTOR)).await;
        let is_woken = timeout(pause, software.signals.wake.notified()).await.is_ok();
        pause = if is_woken { PAUSE_MIN } else { (2 * pause).min(PAUSE_MAX) };
    }
}

async fn order(node: NodeHandle, id: String, orders: InstallOrders) -> CallOutcome {
    let lock = match LockCatalog::list(&node).await?.by_id(&id) {
        Some(stored) => Some(stored.blob),
        // The entry is gone, or on devices that are offline.
        None => beside_packs(&node).await.into_iter().find(|lock| lock.id == id).map(|lock| lock.blob),
    };
    let mut sent = Vec::new();
    for (device, order) in orders {
        let node = &node;
        let again = order == InstallOrder::Again;
        let call = SoftwareCall::Install { id: id.clone(), lock, again, stands_by: order == InstallOrder::StandBy };
        let stored = lock.map(|blob| LockRef { id: id.clone(), blob });
        sent.push(async move {
            if let Some(stored) = stored {
                super::guests::lend_programs(node, device, stored).await;
            }
            peers::ask(node, device, &call).await
        });
    }
    // The records of the devices tell the outcomes.
    join_all(sent).await;
    Ok(SoftwareAnswer::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A device for each letter: `-` lacks the software, `i` installs it, `f` has failed, `r` is ready with one free
    /// slot, `b` is ready and busy, and `x` is busy without the software.
    fn demand(tasks: usize, newest: u64, devices: &str) -> SoftwareDemand {
        let device = |(number, state): (u8, char)| FittingDevice {
            id: DeviceId([number; 16]),
            free_slots: usize::from(!"bx".contains(state)),
            is_ready: "rb".contains(state),
            note: match state {
                'i' => Some(SoftwareNote::Preparing(String::new())),
                'f' => Some(SoftwareNote::Failed(String::new())),
                _ => None,
            },
        };
        let devices = (0..).zip(devices.chars()).map(device).collect();
        SoftwareDemand { tasks, newest, devices, ..SoftwareDemand::default() }
    }

    /// The numbers of the devices that are asked, with `!` for "again" and `?` for "stand by".
    fn asked(lock: &mut WantedLock, demand: &SoftwareDemand, ms: u64) -> String {
        let orders = lock.choose(&[demand], lock.since + Duration::from_millis(ms), None);
        let mark = |order| match order {
            InstallOrder::Install => "",
            InstallOrder::Again => "!",
            InstallOrder::StandBy => "?",
        };
        orders.iter().map(|(device, order)| format!("{}{}", device.0[0], mark(*order))).collect()
    }

    #[test]
    fn the_further_devices_of_a_service_stand_by_until_they_are_needed() {
        let service = |devices| SoftwareDemand { all_stand_by: true, ..demand(2, 1, devices) };
        let mut lock = WantedLock::new(Instant::now());
        assert_eq!(asked(&mut lock, &service("----"), 0), "012?3?");
        assert_eq!(asked(&mut lock, &service("rr--"), 1_500), "");
        assert_eq!(asked(&mut lock, &service("rf--"), 2_000), "2");
    }

    #[test]
    fn one_device_installs_for_each_waiting_task() {
        for (tasks, devices, ms, expected) in [
            (1, "---", 0, "0"),
            (2, "---", 0, "01"),
            (9, "-i-", 0, "02"),
            (1, "-i-", 0, ""),
            (0, "---", 0, "0"),
            (0, "-b-", 2_000, ""),
            (1, "f--", 0, "1"),
            (1, "-r-", 2_000, ""),
            (1, "-b-", 500, ""),
            (1, "xb-", 2_000, "2"),
            (1, "x", 0, "0"),
            (1, "ff", 0, "0!1!"),
        ] {
            let found = asked(&mut WantedLock::new(Instant::now()), &demand(tasks, 1, devices), ms);
            assert_eq!(found, expected, "{tasks} tasks, {devices}, after {ms} ms");
        }
    }

    #[test]
    fn a_device_that_was_asked_counts_until_its_record_could_show_it() {
        let mut lock = WantedLock::new(Instant::now());
        let demand = demand(1, 1, "--");
        assert_eq!([0, 1_000, 3_000].map(|ms| asked(&mut lock, &demand, ms)), ["0", "", "0"]);
    }

    #[test]
    fn failed_devices_are_asked_ever_more_rarely_and_again_for_a_new_task() {
        let mut lock = WantedLock::new(Instant::now());
        assert_eq!(asked(&mut lock, &demand(1, 1, "-"), 0), "0");
        let retries = (1..100).filter(|seconds| asked(&mut lock, &demand(1, 1, "f"), seconds * 1_000) == "0");
        assert_eq!(Vec::from_iter(retries), [3, 9, 21, 45, 93]);
        assert_eq!(asked(&mut lock, &demand(2, 2, "f"), 100_000), "0!");
    }
}
