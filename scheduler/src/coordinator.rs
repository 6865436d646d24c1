//! Coordinates tasks: leases each to a device, decides how it ended, and commits the decision.
//!
//! Words that the modules below share (`scheduler/protocol/terms.md` has more):
//!
//! - A *credit* is a device's permission to lease it one more task.
//! - A *line* is the part of the queue that holds the tasks of one class. Its *head* is the task whose turn is next.
//! - A *copy* of an attempt runs the same task on a second device at the same time.
//! - A *job* is a group of tasks that were submitted together, such as a batch or the commands of one `map`.
//! - A *round* is the life of a task from its submit, or from the moment at which it is reopened, to its end.
//! - A device's *record* describes its resources and load; a task's *record* is the set of the task's facts.

mod account;
mod borrow;
mod chooser;
mod coordinated;
mod crash;
mod departed;
mod dependencies;
mod faults;
mod jobs;
mod lease;
mod live;
mod locality;
mod mistaken;
mod next_action;
mod offer;
mod overtaken;
mod place;
mod rebalance;
mod reruns;
mod settle;
mod siblings;
mod slow_devices;
mod straggler;
mod suspended;
mod takeover;
mod transfers;

pub(crate) use coordinated::CoordinatedTask;
pub use faults::{DROPPED_FROM_JOB, FAILING_IN_JOB};
pub(crate) use faults::{traits_of, why_avoided};
pub(crate) use live::{handle_live, progress};
pub(crate) use locality::{data_of, is_stored_at};
pub(crate) use rebalance::watch_waiting;
pub(crate) use reruns::were_failures_sandboxed;
pub(crate) use settle::alert;
pub(crate) use suspended::suspension_of;
pub use takeover::{DelayCause, WorkDelay};
pub(crate) use takeover::{may_redo, may_run_twice_on};
pub(crate) use transfers::{FETCH_MIN, is_job_with_data};

use crate::device::DeviceRecord;
use crate::id::{DeviceId, Epoch, TaskId};
use crate::queue::{RunTimes, TaskQueue};
use crate::store::RecordEntry;
use crate::time::{MonoTime, TimeSpan};
use account::{CreditAccount, CreditAccounts};
use alloc::collections::{BTreeMap, BTreeSet};
use borrow::BorrowedSlots;
use dependencies::DependencyTracker;
use faults::{FaultHistory, KnownNeeds};
use jobs::JobLessons;
use locality::{BlobSightings, KnownData};
use siblings::SiblingOutcomes;
use straggler::StragglerQueue;
use takeover::TakeoverLedger;
use transfers::PlannedTransfers;

/// This device's state as a coordinator.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coordinator {
    /// Tasks that may be leased as soon as a device has room.
    queue: TaskQueue,
    /// Something changed that may allow any waiting task to be placed.
    recheck_all: bool,
    /// Devices with news, such as free room: waiting tasks that fit them may be placed.
    changed_devices: BTreeSet<DeviceId>,
    /// How many more of its own leases this device had room for at the last check.
    room_here: u32,
    /// How long tasks run, by type.
    runs: RunTimes,
    accounts: CreditAccounts,
    /// The open leases that the accounts count, with their expected duration.
    leased: BTreeMap<(DeviceId, TaskId), TimeSpan>,
    /// Devices that had no room, and will offer credits as soon as they have some.
    full: BTreeSet<DeviceId>,
    /// The queued commands that will run beside a replica of a service. They share its slot, and so need no credit. A task
    /// that leaves the queue stays in this set until the next placement.
    beside: BTreeSet<TaskId>,
    borrowed: BorrowedSlots,
    /// Counts the rebalancing passes that found an idle device, so that the idle devices can take turns.
    moves: usize,
    /// When it was last reported that the cluster could use another device.
    shortage_reported: Option<MonoTime>,
    /// Devices that could not run some kind of work.
    faults: FaultHistory,
    jobs: JobLessons,
    siblings: SiblingOutcomes,
    transfers: PlannedTransfers,
    /// Until this time, a commit waits only briefly for a second disk, because an earlier commit waited in vain (rule 25).
    copies_late_until: MonoTime,
    /// Where the leases of this device have taken data.
    sightings: BlobSightings,
    /// Stragglers that wait for a device for a copy.
    copies: StragglerQueue,
    /// Work that an idle slot may take over.
    takeovers: TakeoverLedger,
    /// Dependencies of waiting tasks.
    awaits: DependencyTracker,
}

impl Coordinator {
    /// The tasks that wait for a device.
    pub(crate) const fn queue(&self) -> &TaskQueue {
        &self.queue
    }

    /// How long tasks run, by type.
    pub(crate) const fn runs(&self) -> &RunTimes {
        &self.runs
    }

    /// Learns how long an attempt ran.
    pub(crate) fn learn_run(&mut self, entry: &RecordEntry, device: DeviceId, run: TimeSpan, is_ok: bool) {
        self.runs.sample_sized(&entry.spec().task_type, entry.coordinated().size(), device, run, is_ok);
    }

    /// The expected duration of a task on a device of usual speed.
    fn usual_time(&self, entry: &RecordEntry, now: MonoTime) -> Option<TimeSpan> {
        self.runs.usual_for(&entry.spec().task_type, entry.coordinated().size(), now)
    }

    /// Notes a change that may allow any waiting task to be placed.
    pub(crate) const fn recheck_all(&mut self) {
        self.recheck_all = true;
    }

    /// Notes that a device has news that may allow waiting tasks to be placed there.
    pub(crate) fn device_changed(&mut self, device: DeviceId) {
        self.changed_devices.insert(device);
    }

    /// Handles a new record of a device.
    pub(crate) fn record_changed(&mut self, record: &DeviceRecord) {
        self.runs.note_speed(record);
        self.device_changed(record.device);
    }

    /// The dependencies of waiting tasks.
    pub(crate) const fn awaits_mut(&mut self) -> &mut DependencyTracker {
        &mut self.awaits
    }

    /// Notes a change that may allow a copy of a straggler to start.
    pub(crate) const fn recheck_copies(&mut self) {
        self.copies.look_again();
        self.takeovers.look_again();
    }

    /// Forgets the credits of a device, because a session with it ends or begins.
    pub(crate) fn restart(&mut self, device: DeviceId) {
        self.account_mut(device).restart();
    }

    /// The number and hash of this device's open leases to a device.
    pub(crate) fn counted_at(&self, device: DeviceId) -> (u32, u64) {
        self.account(device).counted()
    }

    /// The number of this device's open leases to a device.
    pub(crate) fn open_leases_at(&self, device: DeviceId) -> u32 {
        self.account(device).leases
    }

    /// The number of open leases to a device that have a slot or wait for one. A lease whose results are being
    /// transferred needs no slot (rule 28f), nor does one that waits for subtasks (rule 26d). The device's record does not
    /// say whose leases wait, so all may be this coordinator's.
    fn slots_used(&self, record: &DeviceRecord) -> u32 {
        let delivering = self.takeovers.deliveries_from(record.device).min(record.capacity.max_concurrent_tasks);
        let open = self.open_leases_at(record.device).saturating_sub(delivering);
        open.saturating_sub(crate::holder::waiting_parents(&record.capacity))
    }

    /// The number of open leases.
    pub(crate) fn open_leases(&self) -> u32 {
        self.accounts.values().map(|account| account.leases).sum()
    }

    fn account(&self, device: DeviceId) -> CreditAccount {
        self.accounts.get(&device).copied().unwrap_or_default()
    }

    fn account_mut(&mut self, device: DeviceId) -> &mut CreditAccount {
        self.accounts.entry(device).or_default()
    }
}

/// A lease's hash, for comparing the leases held with a peer (rule 19).
pub(crate) fn lease_hash(task: TaskId, epoch: Epoch) -> u64 {
    // Folds the id and the epoch into 64 bits, and scrambles them with the first steps of SplitMix64.
    let id = u128::from_le_bytes(task.0);
    let mut z = (id as u64) ^ ((id >> 64) as u64).rotate_left(31) ^ epoch.0.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z ^ (z >> 27)
}
