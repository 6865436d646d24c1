//! Purges tasks that ended long ago (rule 30): the acceptor adds the task's number to its purged numbers, and every
//! device drops the record. A replica waits for that, unless the acceptor has left or the replica needs the space; then
//! it keeps a tombstone. Time is this device's running time over all its starts.

use super::ReplicationState;
use super::purged_numbers::PurgedNumbers;
use super::replica_set::sharers;
use super::sums::{BucketSums, SumUpdater};
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::disk::WriteTracker;
use crate::effect::{DiskEntry, Tombstone};
use crate::handler::AcceptanceLog;
use crate::id::{BatchId, DeviceId, TaskId};
use crate::member::MemberSet;
use crate::message::{PeerMessage, TombstoneList};
use crate::record::Fact;
use crate::retention::RetentionTarget;
use crate::session::PeerSessions;
use crate::store::{self, ColdRecord, RecordStore};
use crate::time::{ClockTimes, MonoTime, TimeSpan};
use crate::timers::TimerKind;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// A device that did not accept a task waits at least this fraction of the retention longer, so that usually the acceptor
/// purges first.
const OTHERS_LATER: u32 = 8;
/// Shortest pause between two searches for records that can make room.
const MAKE_ROOM_PAUSE: TimeSpan = TimeSpan::from_secs(10);
/// Records of other devices' tasks are kept up to this multiple of the limit for own ones; more become tombstones.
const OTHERS_MAX: usize = 8;
/// Tasks of large batches raise the limit for ended tasks by up to this multiple of it, so that a batch does not push out
/// its own first results.
const IN_PARTS_MAX: usize = 10;
/// Tombstones are kept up to this multiple of the limit for own records; beyond that, the oldest are dropped.
const TOMBSTONES_MAX: usize = 16;
/// Once a limit is exceeded by this fraction of it, the excess is purged at once: finding the oldest means examining
/// all.
const AT_ONCE: usize = 16;
/// Stands for the end of a task that has not ended.
const OPEN: u32 = u32::MAX;
/// Most tombstones in one message.
pub(crate) const TOMBSTONES_PER_MESSAGE: usize = 1_024;

/// Whether a device can afford to keep records for acceptors that have not purged them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DiskRoom {
    Enough,
    Short,
}

/// Evicted records with their hashes, by acceptor.
type RecordsByAcceptor = BTreeMap<DeviceId, Vec<(TaskId, u64)>>;

/// The purged tasks, and the peers that have to be told of them.
#[derive(Clone, Debug, Default)]
pub(super) struct PurgeState {
    numbers: PurgedNumbers,
    /// The write after which all peers are told of new purges.
    to_tell: Option<u64>,
    /// Tasks that this device has accepted and purged, and whose numbers did not fit into its set. All peers are sent
    /// their tombstones after the same write.
    unpublished: Vec<TaskId>,
    /// Tombstones of this device's own open tasks that wait until it is synced, with their senders: another device may
    /// still bring the result.
    postponed: BTreeMap<TaskId, (DeviceId, Tombstone)>,
    /// When this device may next search for records that can make room.
    makes_room_from: MonoTime,
    /// Peers that sent facts of a purged task and have to be told so.
    asked_by: BTreeSet<DeviceId>,
    /// Peers that sent facts of a task, or lack a record of it, of which only a tombstone is left here.
    tombstones: BTreeMap<DeviceId, BTreeSet<TaskId>>,
    /// The running time that was last saved, in seconds.
    ran_saved_s: u64,
    /// The evicted tasks that open ones retained at the last count: those accepted here, and the others.
    retained: (usize, usize),
}

impl PurgeState {
    /// Whether every acceptor of a task has purged it.
    fn cover(&self, numbers: &[(DeviceId, u64)]) -> bool {
        !numbers.is_empty() && numbers.iter().all(|(by, number)| self.numbers.covers(*by, *number))
    }

    /// Queues a tombstone for a device, as many as fit into one message; the rest follow when it asks again.
    pub(super) fn owe_tombstone(&mut self, to: DeviceId, task: TaskId) {
        let owed = self.tombstones.entry(to).or_default();
        if owed.len() < TOMBSTONES_PER_MESSAGE {
            owed.insert(task);
        }
    }

    /// Saves the purged numbers of an acceptor with the next write, after which all peers are told.
    fn save(&mut self, by: DeviceId, disk: &mut WriteTracker) {
        disk.stage(DiskEntry::PurgedNumbers(by, self.numbers.row(by)));
        self.to_tell = Some(disk.horizon());
    }

    /// Sends all purged numbers; done at the start of a session, before records are compared.
    pub(super) fn tell_numbers(&self, agenda: &mut PendingWork, to: DeviceId) {
        let all = self.numbers.all();
        if !all.is_empty() {
            agenda.send(to, PeerMessage::PurgedNumbers(all));
        }
    }

    /// Sends new purged numbers to all peers, and purged numbers or tombstones to peers that sent facts of purged
    /// tasks.
    pub(super) fn flush(
        &mut self,
        disk: &WriteTracker,
        peers: &PeerSessions,
        store: &RecordStore,
        agenda: &mut PendingWork,
    ) {
        if self.to_tell.is_some_and(|horizon| disk.is_safe(horizon)) {
            self.to_tell = None;
            peers.in_session().for_each(|device| self.tell_numbers(agenda, device));
            for tasks in core::mem::take(&mut self.unpublished).chunks(TOMBSTONES_PER_MESSAGE) {
                peers.in_session().for_each(|device| send_tombstones(store, agenda, device, tasks.iter().copied()));
            }
        }
        if self.asked_by.is_empty() && self.tombstones.is_empty() {
            return;
        }
        let asked: BTreeSet<_> = core::mem::take(&mut self.asked_by);
        asked.into_iter().for_each(|device| self.tell_numbers(agenda, device));
        for (device, tasks) in core::mem::take(&mut self.tombstones) {
            send_tombstones(store, agenda, device, tasks.into_iter());
        }
    }
}

/// Schedules the next check.
pub(crate) fn plan_purge(env: &LocalContext, agenda: &mut PendingWork) {
    let part = TimeSpan(env.config().retention.0 / 64).min(env.config().clock_save);
    agenda.set(TimerKind::Purge, env.now() + part.max(TimeSpan::from_secs(1)));
}

fn send_tombstones(store: &RecordStore, agenda: &mut PendingWork, to: DeviceId, tasks: impl Iterator<Item = TaskId>) {
    let tasks: Vec<_> = tasks.filter_map(|task| Some((task, tombstone(store, task)?))).collect();
    if !tasks.is_empty() {
        agenda.send(to, PeerMessage::Tombstones(TombstoneList { tasks }));
    }
}

fn tombstone(store: &RecordStore, task: TaskId) -> Option<Tombstone> {
    let cold = store.cold().get(task).filter(|cold| cold.is_tombstone)?;
    Some(Tombstone { hash: cold.hash, ended_s: 0, numbers: store.cold().numbers(task, cold) })
}

/// The evicted tasks that ended before the newest `keep`, without the retained ones, and the number of those. `which`
/// selects, and is told whether this device accepted the task. Tasks that ended in the same second are taken in the order
/// of their numbers, which then form few intervals.
fn surplus(
    store: &RecordStore,
    me: DeviceId,
    keep: usize,
    which: impl Fn(bool, &ColdRecord) -> bool,
) -> (Vec<TaskId>, usize) {
    let mine = |cold: &ColdRecord| store.cold().locations(cold).acceptors.contains(&me);
    let all = store.cold().iter().filter(|(_, cold)| which(mine(cold), cold));
    let ends = retainer_ends(store);
    let is_retained = |task: &TaskId| ends.get(task) == Some(&OPEN) && store.keeps(*task);
    let (retained, mut all): (Vec<_>, Vec<_>) =
        all.map(|(task, cold)| (cold.ended, cold.number, task)).partition(|(.., task)| is_retained(task));

    let count = all.len().saturating_sub(keep);
    if count < all.len() {
        all.select_nth_unstable(count);
    }
    (all.into_iter().take(count).map(|(.., task)| task).collect(), retained.len())
}

/// The running time at which a task ended here; zero if it is gone.
fn end_of(store: &RecordStore, task: TaskId) -> u32 {
    match store.get(task) {
        Some(entry) if entry.has_ended() => entry.ended(),
        Some(_) => OPEN,
        None => store.cold().record(task).map_or(0, |cold| cold.ended),
    }
}

/// For each retained task, the last end among the tasks that retain it (rule 30a).
fn retainer_ends(store: &RecordStore) -> BTreeMap<TaskId, u32> {
    let mut batches = BTreeMap::new();
    let mut tasks = BTreeMap::new();
    for (retainer, target) in store.retainers() {
        let last = match *target {
            RetentionTarget::Batch(batch) => batches.entry(batch).or_insert(0),
            RetentionTarget::Task(task) => tasks.entry(task).or_insert(0),
        };
        *last = end_of(store, *retainer).max(*last);
    }

    for (id, batch) in store.batches().iter() {
        let Some(&end) = batches.get(&id.whole()) else { continue };
        for (_, task) in &batch.tasks {
            let last = tasks.entry(*task).or_insert(0);
            *last = end.max(*last);
        }
    }
    tasks
}

/// The running time at which the last task of each batch ended here, with [`OPEN`] while one is open. The parts of a
/// large batch count as one.
fn batch_ends(store: &RecordStore) -> BTreeMap<BatchId, u32> {
    let mut ends = BTreeMap::new();
    for (id, batch) in store.batches().iter() {
        let last = ends.entry(id.whole()).or_insert(0);
        *last = batch.tasks.iter().map(|(_, task)| end_of(store, *task)).fold(*last, u32::max);
    }
    ends
}

/// Borrows the parts of the core that purging tasks takes. Reaches neither leases nor attempts: only a record on disk is
/// purged by time.
pub(crate) struct TaskPurger<'a> {
    env: &'a LocalContext,
    members: &'a MemberSet,
    store: &'a mut RecordStore,
    sums: &'a mut BucketSums,
    purges: &'a mut PurgeState,
    disk: &'a mut WriteTracker,
    accepted: &'a mut AcceptanceLog,
}

impl TaskPurger<'_> {
    /// Restores what the disk knows of purged tasks and of the running time; returns the highest number that this device
    /// has purged.
    pub(crate) fn restore_purges(&mut self, rows: Vec<(DeviceId, Vec<(u64, u64)>)>) -> Option<u64> {
        let purges = &mut *self.purges;
        for (by, row) in rows {
            purges.numbers.learn(by, &row);
        }
        purges.ran_saved_s = self.env.ran_us() / 1_000_000;
        purges.numbers.last(self.env.me())
    }

    /// Purges tasks whose retention is over, and saves the running time. Returns the records about which their acceptors
    /// have to be asked.
    fn purge_old(&mut self, room: DiskRoom) -> RecordsByAcceptor {
        let save = self.env.config().clock_save.0 / 1_000_000;
        if self.env.ran_us() / 1_000_000 >= self.purges.ran_saved_s + save {
            self.save_clock();
        }
        let keep = u32::try_from(self.env.config().retention.0 / 1_000_000).unwrap_or(u32::MAX);
        let mut due = BTreeMap::new();
        for (task, cold) in self.store.cold().iter().filter(|(_, cold)| !cold.is_tombstone) {
            let mine = self.store.cold().locations(cold).acceptors.contains(&self.env.me());
            let keep = if mine { keep } else { keep.saturating_add(keep / OTHERS_LATER) };
            if self.env.ran_s().saturating_sub(cold.ended) >= keep {
                due.insert(task, keep);
            }
        }
        if !due.is_empty() {
            self.spare_recent_batches(&mut due);
            let ends = retainer_ends(self.store);
            due.retain(|task, keep| ends.get(task).is_none_or(|end| self.env.ran_s().saturating_sub(*end) >= *keep));
        }
        // A hold may have ended since they were counted.
        self.purges.retained = (0, 0);

        let (awaited, over): (Vec<_>, Vec<_>) =
            due.into_keys().partition(|task| room == DiskRoom::Enough && self.waits_for_acceptor(*task));
        self.purge(over);
        self.skipped_by_acceptors(&awaited)
    }

    /// The acceptors of an evicted task that are still members and have not published its purge, with its numbers.
    fn owners(&self, task: TaskId) -> impl Iterator<Item = (DeviceId, u64)> {
        let numbers = self.store.cold().get(task).map(|cold| self.store.cold().numbers(task, cold));
        let is_owner =
            |(by, number): &(DeviceId, u64)| !self.members.has_left(*by) && !self.purges.numbers.covers(*by, *number);
        numbers.into_iter().flatten().filter(is_owner)
    }

    /// Whether only other devices decide when an evicted task is purged.
    fn waits_for_acceptor(&self, task: TaskId) -> bool {
        self.owners(task).next().is_some() && self.owners(task).all(|(by, _)| by != self.env.me())
    }

    /// The records among `tasks` that their acceptors may have purged without publishing the numbers.
    fn skipped_by_acceptors(&self, tasks: &[TaskId]) -> RecordsByAcceptor {
        let mut skipped = RecordsByAcceptor::new();
        for task in tasks {
            let Some(cold) = self.store.cold().record(*task) else { continue };
            for (by, _) in self.owners(*task).filter(|(by, number)| self.purges.numbers.skips(*by, *number)) {
                skipped.entry(by).or_default().push((*task, cold.hash));
            }
        }
        skipped
    }

    /// Removes the tasks from `due` whose batch has not been over for their retention, which is given in seconds.
    fn spare_recent_batches(&self, due: &mut BTreeMap<TaskId, u32>) {
        let ends = batch_ends(self.store);
        for (id, batch) in self.store.batches().iter() {
            let over_for = self.env.ran_s().saturating_sub(ends[&id.whole()]);
            for (_, task) in &batch.tasks {
                if due.get(task).is_some_and(|keep| over_for < *keep) {
                    due.remove(task);
                }
            }
        }
    }

    pub(crate) fn save_clock(&mut self) {
        self.purges.ran_saved_s = self.env.ran_us() / 1_000_000;
        self.disk.stage(DiskEntry::Clock { ran_s: self.purges.ran_saved_s, series: self.accepted.series() });
    }

    /// Purges the oldest tasks if there are more than this device keeps.
    pub(crate) fn purge_surplus(&mut self) {
        let usual = self.env.config().ended_tasks_max;
        let keep = usual.saturating_add(self.store.batches().in_parts().min(usual.saturating_mul(IN_PARTS_MAX)));
        let own = self.store.cold().own();
        let others = self.store.cold().len() - self.store.cold().own();
        let tombstones = self.store.cold().tombstones();
        let over = |count: usize, limit: usize| count > limit.saturating_add(limit / AT_ONCE);
        if over(own, keep.saturating_add(self.purges.retained.0)) {
            let (oldest, retained) = surplus(self.store, self.env.me(), keep, |mine, cold| mine && !cold.is_tombstone);
            self.purges.retained.0 = retained;
            self.purge(oldest);
        }
        if over(others, keep.saturating_mul(OTHERS_MAX).saturating_add(self.purges.retained.1)) {
            let (oldest, retained) =
                surplus(self.store, self.env.me(), keep * OTHERS_MAX, |mine, cold| !mine && !cold.is_tombstone);
            self.purges.retained.1 = retained;
            self.purge(oldest);
        }
        if over(tombstones, keep.saturating_mul(TOMBSTONES_MAX)) {
            let (oldest, _) = surplus(self.store, self.env.me(), keep * TOMBSTONES_MAX, |_, cold| cold.is_tombstone);
            oldest.into_iter().for_each(|task| self.drop_cold(task));
        }
    }

    /// Purges evicted tasks: those accepted here for all devices, the others only here.
    fn purge(&mut self, tasks: Vec<TaskId>) {
        let me = self.env.me();
        let mut rest = Vec::new();
        for task in tasks.into_iter().chain(self.own_tombstones()) {
            let Some(cold) = self.store.cold().get(task).copied() else { continue };
            rest.push((task, cold, self.store.cold().numbers(task, &cold)));
        }

        let own = rest.iter().flat_map(|(.., numbers)| numbers).filter(|(by, _)| *by == me);
        if self.purges.numbers.purge(me, own.map(|(_, number)| *number)) {
            // The next start continues the saved series, which must not be below a purged one.
            self.save_clock();
            // Saved before the records are deleted, or their numbers might be given again.
            self.purges.save(me, self.disk);
        }

        for (task, cold, numbers) in rest {
            if self.purges.cover(&numbers) {
                self.drop_cold(task);
            } else if !cold.is_tombstone {
                let is_unpublished =
                    numbers.iter().any(|(by, number)| *by == me && !self.purges.numbers.covers(me, *number));
                self.leave_tombstone(task, Tombstone { hash: cold.hash, ended_s: cold.ended, numbers });
                if is_unpublished {
                    self.purges.unpublished.push(task);
                    self.purges.to_tell = Some(self.disk.horizon());
                }
            }
        }
        self.store.sweep();
    }

    /// The tombstones of tasks that this device has accepted. Their numbers may fit into its set by now.
    fn own_tombstones(&self) -> Vec<TaskId> {
        let table = self.store.cold();
        if table.tombstones() == 0 {
            return Vec::new();
        }
        let is_own = |cold: &ColdRecord| cold.is_tombstone && table.acceptors(cold).any(|by| by == self.env.me());
        table.iter().filter(|(_, cold)| is_own(cold)).map(|(task, _)| task).collect()
    }

    /// Replaces a task's record by a tombstone.
    fn leave_tombstone(&mut self, task: TaskId, tombstone: Tombstone) {
        self.summing().toggle_cold(task);
        let is_buried = self.store.bury(task, &tombstone);
        self.summing().toggle_cold(task);
        if is_buried {
            self.disk.stage(DiskEntry::Purge(task, tombstone));
        }
    }

    fn drop_cold(&mut self, task: TaskId) {
        self.summing().toggle_cold(task);
        self.drop_task(task);
    }

    fn drop_task(&mut self, task: TaskId) {
        if self.store.drop(task) {
            self.disk.stage(DiskEntry::Drop(task));
            self.accepted.forget(task);
        }
    }

    /// Whether a fact belongs to a purged task; the peer that sent it will be told.
    pub(super) fn is_over(&mut self, from: Option<DeviceId>, task: TaskId, fact: &Fact) -> bool {
        let submitted = match fact {
            Fact::Submitted(submitted) => Some((submitted.by, submitted.number)),
            _ => None,
        };

        if let Some(cold) = self.store.cold().get(task).copied().filter(|cold| cold.is_tombstone) {
            let again = submitted.is_some_and(|number| {
                !self.store.cold().numbers(task, &cold).contains(&number)
                    && !self.purges.numbers.covers(number.0, number.1)
            });
            if again {
                // The same idempotency key was submitted again after the earlier task was purged.
                self.drop_cold(task);
                return false;
            }
            if let Some(from) = from {
                self.purges.owe_tombstone(from, task);
            }
            return true;
        }

        let over = !self.store.entries().contains_key(&task)
            && submitted.is_some_and(|(by, number)| self.purges.numbers.covers(by, number));
        if over && let Some(from) = from {
            self.purges.asked_by.insert(from);
        }
        over
    }

    /// Drops the tombstone of a task that is submitted again: it is a new task.
    pub(crate) fn revive(&mut self, task: TaskId) {
        if self.store.cold().get(task).is_some_and(|cold| cold.is_tombstone) {
            self.drop_cold(task);
        }
    }

    /// Learns purged numbers from a peer; returns whether any are new.
    fn learn_numbers(&mut self, rows: Vec<(DeviceId, Vec<(u64, u64)>)>) -> bool {
        let mut news = false;
        for (by, row) in rows {
            // No peer can know more of this device's own numbers than it has given.
            let is_absurd = by == self.env.me() && row.iter().any(|interval| self.accepted.is_ahead(*interval));
            if !is_absurd && self.purges.numbers.learn(by, &row) {
                self.purges.save(by, self.disk);
                news = true;
            }
        }
        // A disk that was restored has forgotten some.
        if let Some(last) = self.purges.numbers.last(self.env.me()) {
            self.accepted.note_number(last);
        }
        news
    }

    /// Drops all records on disk whose acceptors have purged them. Returns the tasks of those in memory.
    fn drop_covered(&mut self) -> Vec<TaskId> {
        let is_covered =
            |(task, cold): &(TaskId, &ColdRecord)| self.purges.cover(&self.store.cold().numbers(*task, cold));
        let cold: Vec<_> = self.store.cold().iter().filter(is_covered).map(|(task, _)| task).collect();
        cold.into_iter().for_each(|task| self.drop_cold(task));
        let entries = self.store.entries().iter();
        let hot = entries.filter(|(_, entry)| self.purges.cover(&store::numbers(entry.record())));
        hot.map(|(task, _)| *task).collect()
    }

    /// Keeps the tombstone of a task without a record here, if this device should have one. The tombstone of an acceptor
    /// also replaces an evicted record.
    fn take_tombstone(&mut self, from: DeviceId, task: TaskId, tombstone: Tombstone) {
        if let Some(cold) = self.store.cold().record(task).copied() {
            let numbers = self.store.cold().numbers(task, &cold);
            let is_of_acceptor = numbers.iter().any(|number| number.0 == from && tombstone.numbers.contains(number));
            // Several acceptors may all be unable to publish their numbers.
            let agrees = |(by, number)| by == from || by != self.env.me() && self.purges.numbers.skips(by, number);
            if is_of_acceptor && self.owners(task).all(agrees) {
                self.leave_tombstone(task, Tombstone { hash: cold.hash, ended_s: cold.ended, numbers });
            }
            return;
        }

        let acceptors = tombstone.numbers.iter().map(|(by, _)| *by);
        let keeps = sharers(self.env, self.members, task, acceptors).contains(&self.env.me());
        if keeps && self.store.cold().get(task).is_none() && !self.purges.cover(&tombstone.numbers) {
            self.leave_tombstone(task, tombstone);
        }
    }

    const fn summing(&mut self) -> SumUpdater<'_> {
        SumUpdater { env: self.env, members: self.members, store: self.store, sums: self.sums }
    }
}

impl Scheduler {
    /// Borrows the parts that purging tasks takes.
    pub(crate) const fn purger(&mut self) -> TaskPurger<'_> {
        let Self { env, peers, store, replication, disk, commands, .. } = self;
        let ReplicationState { sums, purges, .. } = replication;
        TaskPurger { env, members: peers.members(), store, sums, purges, disk, accepted: commands.accepted_mut() }
    }

    /// Purges tasks whose retention is over, and schedules the next check.
    pub(crate) fn purge_due(&mut self) {
        for (acceptor, records) in self.purger().purge_old(DiskRoom::Enough) {
            self.replicator().ask_acceptor(acceptor, records);
        }
        plan_purge(&self.env, &mut self.agenda);
    }

    /// Tells the core that this device is short of space. It purges the tasks that it has kept beyond its own retention
    /// for their acceptors (rule 30). `poll` must be drained as after an input.
    pub fn make_room(&mut self, now: ClockTimes) {
        self.advance(now);
        if self.env.now() >= self.replication.purges.makes_room_from {
            self.replication.purges.makes_room_from = self.env.now() + MAKE_ROOM_PAUSE;
            self.purger().purge_old(DiskRoom::Short);
        }
        self.finish();
    }

    /// Drops a record in memory: the task is purged or was never accepted. A running attempt is stopped.
    pub(crate) fn drop_hot(&mut self, task: TaskId) {
        self.holder.drop_run(&mut self.agenda, task);
        self.coordinator.forget(&self.env, &mut self.store, task);
        self.replicator().summing().remove(task);
        self.agenda.clear(TimerKind::Task(task));
        self.disk.forget(task);
        self.purger().drop_task(task);
    }

    /// Drops all records whose acceptors have purged them.
    pub(crate) fn drop_covered(&mut self) {
        for task in self.purger().drop_covered() {
            self.drop_hot(task);
        }
        self.store.sweep();
    }

    /// Handles purged numbers that a peer knows.
    pub(crate) fn handle_purged_numbers(&mut self, from: Option<DeviceId>, rows: Vec<(DeviceId, Vec<(u64, u64)>)>) {
        if self.purger().learn_numbers(rows) {
            self.drop_covered();
        }
        if let Some(from) = from {
            self.replication.purges.asked_by.remove(&from);
        }
    }

    /// Handles the tombstones that have waited until this device is synced.
    pub(crate) fn handle_postponed_tombstones(&mut self) {
        if !self.peers.is_synced() || self.replication.purges.postponed.is_empty() {
            return;
        }
        let mut by_sender = BTreeMap::<_, Vec<_>>::new();
        for (task, (from, tombstone)) in core::mem::take(&mut self.replication.purges.postponed) {
            by_sender.entry(from).or_default().push((task, tombstone));
        }
        for (from, tasks) in by_sender {
            self.handle_tombstones(from, TombstoneList { tasks });
        }
    }

    /// Handles tombstones of a peer.
    pub(crate) fn handle_tombstones(&mut self, from: DeviceId, tombstones: TombstoneList) {
        let me = self.env.me();
        let ended_s = self.env.ran_s();
        let mut mine = false;
        for (task, tombstone) in tombstones.tasks {
            let Some(numbers) = self.store.get(task).map(|entry| store::numbers(entry.record())) else {
                self.purger().take_tombstone(from, task, Tombstone { ended_s, ..tombstone });
                continue;
            };

            // A complete record of the end is better than a tombstone; a tombstone of an earlier task with the same id
            // does not concern this one.
            let same = numbers.iter().all(|number| tombstone.numbers.contains(number));
            if !same || !self.store.open().contains(&task) {
                continue;
            }

            if !self.peers.is_synced() && numbers.iter().all(|(by, _)| *by == me) {
                self.replication.purges.postponed.insert(task, (from, tombstone));
                continue;
            }

            let own = numbers.iter().filter(|(by, _)| *by == me).map(|(_, number)| *number);
            mine |= self.replication.purges.numbers.purge(me, own);
            self.drop_hot(task);
            if !self.replication.purges.cover(&tombstone.numbers) {
                self.purger().leave_tombstone(task, Tombstone { ended_s, ..tombstone });
            }
        }

        if mine {
            self.replication.purges.save(me, &mut self.disk);
            self.drop_covered();
        }
        self.store.sweep();
    }
}
