//! Decides which replicas of a service are submitted and cancelled, and which device does that (rules 33c to 33f).
//! Reads only the records on this device, and changes nothing.

use super::moves::{MOVE_NOTE_PREFIX, ReplicaMove, speed_class, total_score};
use super::scaling::{self, ReplicaRange};
use super::stage::is_ready_note;
use super::{
    ReplicaId, ReplicaStage, SERVICES_CAPABILITY, could_run, has_software, is_available, is_lack_of_room,
    listed_replicas,
};
use crate::id::{DeviceId, TaskId};
use crate::placement::{PlacementCandidate, unmet};
use crate::schedule::{TURN_MAX, TURN_MS};
use crate::task::{ErrorClass, TaskSpec};
use crate::volume::volume_permission;
use crate::{Blocked, DeviceFault, DeviceRecord, Liveness, PeerSnapshot, SchedulerView};
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// Most devices that check each due time of a schedule. Each of them asks all others.
const ACTING_MAX: usize = 8;

/// A version of a service's definition.
#[derive(Clone, Copy, Debug)]
pub struct StoredService {
    /// The open task that stores it.
    pub task: TaskId,
    /// The revision of its replicas.
    pub revision: u64,
    /// How many of them run.
    pub replicas: ReplicaRange,
}

/// A change to the tasks of a service, or of another entry of the catalog.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum KeeperStep {
    /// Submit the replica with this number of the definition that this task stores; retry it if it has ended.
    Start(TaskId, u32),
    /// Cancel a replica, or remove a definition.
    Cancel(TaskId),
    /// Cancel a replica without a definition, or a replaced version of an entry, unless more is known soon.
    CancelOrphan(TaskId),
    /// Store the definition that this task has again, with the latest setting (rule 34a).
    Merge(TaskId),
    /// The same as `Start`, because of the load.
    Grow(TaskId, u32),
    /// After so many milliseconds, its holder gives a replica no further connections, and cancels it when it has none.
    Shrink(TaskId, u64),
    /// After so many milliseconds, its holder announces that a replica moves, for as long as it wants this step.
    Move(TaskId, u64, ReplicaMove),
}

impl KeeperStep {
    /// How long a step must have been wanted before the device with this turn carries it out, in milliseconds.
    #[must_use]
    pub fn wait_ms(self, turn: usize) -> u64 {
        let turns_ms = turn.min(TURN_MAX) as u64 * TURN_MS;
        match self {
            Self::Start(..) | Self::Cancel(_) | Self::Merge(_) => turns_ms,
            Self::CancelOrphan(_) => turns_ms + 2 * TURN_MS,
            Self::Grow(..) => turns_ms + scaling::BUSY_MS,
            Self::Shrink(_, quiet_ms) => quiet_ms,
            Self::Move(_, delay_ms, _) => delay_ms,
        }
    }
}

/// A replica that has not ended.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ReplicaState<'a> {
    /// Its task.
    pub task: TaskId,
    /// Its name.
    pub id: ReplicaId<'a>,
    /// The online device that holds it.
    pub holder: Option<&'a DeviceRecord>,
    /// It takes connections.
    pub is_ready: bool,
    /// The stage of its program.
    pub stage: ReplicaStage,
    /// It was cancelled, and may still serve its open connections.
    pub is_ending: bool,
    /// The error of its last attempt, until the next one begins.
    pub failure: Option<&'a str>,
    /// The program is to blame for that error, and not its device.
    is_own_failure: bool,
    /// It has lost a device, on which it may have been ready.
    has_moved: bool,
    /// The move that its holder has announced.
    pub(super) moving: Option<ReplicaMove>,
    pub(super) spec: &'a TaskSpec,
}

impl<'a> ReplicaState<'a> {
    /// The state of a task, if it is an open replica.
    #[must_use]
    pub fn of(view: SchedulerView<'a>, task: TaskId) -> Option<Self> {
        let spec = view.spec(task)?;
        let state = view.record(task)?.resolve();
        let id = ReplicaId::of(spec)?;
        if state.is_reportable() {
            return None;
        }

        let lease = if state.closed.is_none() { state.lease } else { None };
        let holder = lease.and_then(|lease| online(view).find(|record| record.device == lease.to));
        let note = holder.and_then(|record| listed_replicas(&record.capacity).find(|(other, _)| *other == id));
        let is_ready = note.is_some_and(|(_, note)| is_ready_note(note));
        let stage = note.map_or(ReplicaStage::Trial, |(_, note)| ReplicaStage::of_note(note));
        // In the first attempt, a device that lacks the program only hands the task on.
        let is_first = state.lease.is_none_or(|lease| lease.attempt == 1);
        let failure = state.failure().filter(|(_, end)| !is_first || end.device_fault() != Some(DeviceFault::Unable));
        let is_own_failure = failure
            .is_some_and(|(_, end)| end.device_fault().is_none() && matches!(end.error, Some((ErrorClass::Task, _))));
        let is_unheld = holder.is_none() && state.failure().is_none();
        let has_moved = state.lease.is_some_and(|lease| lease.losses > 0 || is_unheld);
        let failure = failure.and_then(|(_, end)| Some(end.error.as_ref()?.1.as_str()));
        let is_ending = state.cancel_asked || state.settled.is_some();
        let move_note = holder.and_then(|at| at.capacity.notes.get(&alloc::format!("{MOVE_NOTE_PREFIX}{id}")));
        let moving = move_note.and_then(|note| ReplicaMove::parse(note));
        Some(Self { task, id, holder, is_ready, stage, is_ending, failure, is_own_failure, has_moved, moving, spec })
    }

    /// A replica with a volume follows that instead (rule 35c).
    fn is_draining(&self) -> bool {
        let is_free = volume_permission(self.spec).is_none();
        is_free && self.holder.is_some_and(|record| record.capacity.blocked.contains(&Blocked::Draining))
    }

    /// Whether this replica cannot start on a device until one of the replicas there has ended.
    fn is_kept_from(&self, record: &DeviceRecord) -> bool {
        let has = &record.capacity;
        let needs = &self.spec.requirements;
        let held = listed_replicas(has).filter(|(other, _)| *other != self.id).count();
        let is_full = held >= has.max_concurrent_tasks as usize || needs.exclusive || needs.requires_gpu;
        let has_own = listed_replicas(has).any(|(other, _)| other != self.id && other.service == self.id.service);
        let has_started = held < listed_replicas(has).count();
        has_own
            && !has_started
            && (is_full || unmet(self.spec, &PlacementCandidate::new(record)).iter().any(is_lack_of_room))
    }
}

pub(super) fn online(view: SchedulerView<'_>) -> impl Iterator<Item = &DeviceRecord> {
    let peers = view.peers().filter(|peer| matches!(peer.liveness, Liveness::Online | Liveness::NotResponding));
    peers.filter_map(|peer| peer.record).chain([view.own()])
}

/// The online devices that keep services.
pub(super) fn keepers(view: SchedulerView<'_>) -> impl Iterator<Item = DeviceId> {
    let knows = |record: &&DeviceRecord| record.capacity.permissions.contains(SERVICES_CAPABILITY);
    let stores = move |device: &DeviceId| view.members().replica_hosts().any(|host| host == *device);
    online(view).filter(knows).map(|record| record.device).filter(stores)
}

/// Sorts the replicas of the newest revision so that the last one is the first to go (rule 33d). The replicas come sorted by
/// readiness and number, which decides among equals.
fn sort_by_device(view: SchedulerView<'_>, replicas: &mut [&ReplicaState<'_>], has_surplus: bool) {
    replicas.sort_by_key(|it| {
        let works = it.is_ready && it.stage != ReplicaStage::Died;
        // The speed comes first, because a fast device gets most connections, and they lower its score.
        let speed = it.holder.map(|at| speed_class(view, at.device));
        // The score changes all the time, so it is of no use to a step that has to be wanted for minutes.
        let score = if has_surplus { it.holder.map(|at| total_score(view, it.spec, at)) } else { None };
        Reverse((works, it.is_ready, speed, score))
    });
}

/// The lowest number for a replica of the newest revision, if the load sets their count (rule 33e). An update skips as many
/// numbers as are missing among the old replicas: 0 and 3 are replaced by 2 and 3. The count is then the distance from
/// the first new number to the highest old one, also after some old replicas have gone.
fn first_number(all: &[ReplicaState<'_>], revision: u64) -> u32 {
    let open = || all.iter().filter(|it| !it.is_ending).map(|it| it.id);
    let old = BTreeSet::from_iter(open().filter(|id| id.revision < revision).map(|id| id.number));
    let Some(highest) = old.last() else { return 0 };

    let missing = highest - (old.len() as u32 - 1);
    open().filter(|id| id.revision == revision).map(|id| id.number).fold(missing, u32::min)
}

/// The step that ends a replica which another one replaces. Only the holder ends a moving replica, after its last connection.
fn retirement(view: SchedulerView<'_>, replica: &ReplicaState<'_>) -> Option<KeeperStep> {
    if replica.moving.is_none() {
        return Some(KeeperStep::Cancel(replica.task));
    }
    replica.holder.is_some_and(|at| at.device == view.me()).then_some(KeeperStep::Shrink(replica.task, 0))
}

/// The number of devices that act on services before this one.
#[must_use]
pub fn keeper_turn(view: SchedulerView<'_>) -> usize {
    crate::schedule::turn(view.me(), keepers(view), TaskId::default())
}

/// The pairs of a task and a device to which this one sends its record: for replicas, and for the versions of entries
/// (rule 33c).
pub fn lacking_devices(view: SchedulerView<'_>, tasks: impl Iterator<Item = TaskId>) -> Vec<(TaskId, DeviceId)> {
    let all: Vec<_> = keepers(view).collect();
    let first = all.iter().copied().max_by_key(|device| crate::replication::rendezvous(*device, TaskId::default()));
    // An acceptor sends its own records to all, so that they do not depend on the first device.
    let is_accepted =
        |task| view.record(task).and_then(|it| it.resolve().submitted).is_some_and(|it| it.by == view.me());
    let is_concerned = |task, device| first == Some(view.me()) || first == Some(device) || is_accepted(task);

    let pairs = tasks.flat_map(|task| all.iter().map(move |to| (task, *to)));
    pairs.filter(|(task, to)| *to != view.me() && is_concerned(*task, *to) && !view.is_stored_by(*task, *to)).collect()
}

/// Whether so many devices that act on schedules are before this one in line that it need not look (rule 32).
#[must_use]
pub fn is_on_standby(view: SchedulerView<'_>, stored_as: TaskId) -> bool {
    view.peers().nth(ACTING_MAX - 1).is_some()
        && crate::schedule::turn(view.me(), keepers(view), stored_as) >= ACTING_MAX
}

/// Whether this device hears nobody, and an offline device may run a replica of the service: it had a ready one when it
/// was last heard, or has not been heard since the start. Then a failure here says nothing about the service (rule 33i).
#[must_use]
pub fn may_be_well_elsewhere(view: SchedulerView<'_>, replicas: &[ReplicaState<'_>]) -> bool {
    let may_have = |peer: &PeerSnapshot<'_>, it: &ReplicaState<'_>| {
        let is_ready = |(id, note): (ReplicaId<'_>, &String)| id.service == it.id.service && is_ready_note(note);
        peer.record.is_some_and(|record| {
            listed_replicas(&record.capacity).any(is_ready) || peer.rtt.is_none() && could_run(it.spec, record)
        })
    };
    let mut others = view.peers().filter(|peer| !view.members().has_left(peer.device));
    view.hears_nobody() && others.any(|peer| replicas.iter().any(|it| may_have(&peer, it)))
}

/// The next steps for one service. `versions` are its definitions, the newest last.
#[must_use]
pub fn keeper_steps(view: SchedulerView<'_>, versions: &[StoredService], all: &[ReplicaState<'_>]) -> Vec<KeeperStep> {
    let is_known = |it: &&ReplicaState<'_>| versions.last().is_some_and(|newest| it.id.revision <= newest.revision);
    let (known, orphans): (Vec<&ReplicaState<'_>>, Vec<_>) = all.iter().filter(|it| !it.is_ending).partition(is_known);
    let mut steps: Vec<_> = orphans.iter().map(|it| KeeperStep::CancelOrphan(it.task)).collect();
    let Some((newest, older)) = versions.split_last() else { return steps };
    let is_new = |it: &ReplicaState<'_>| it.id.revision == newest.revision;
    let (mut staying, mut leaving): (Vec<&ReplicaState<'_>>, Vec<_>) =
        known.into_iter().partition(|it| is_new(it) && !it.is_draining() && it.moving.is_none());
    for replicas in [&mut staying, &mut leaving] {
        replicas.sort_by_key(|it| (Reverse((it.is_ready, !it.is_draining())), it.holder.is_none(), it.id.number));
    }
    // During an update, the highest number of an old replica tells how many the load has asked for. So it goes last.
    let ReplicaRange { min, max, .. } = newest.replicas;
    if min < max {
        leaving.sort_by_key(|it| Reverse((it.is_ready, it.id.number)));
    }
    let first_number = if min < max { first_number(all, newest.revision) } else { 0 };
    let old_numbers = leaving.iter().filter(|it| !is_new(it)).map(|it| it.id.number);
    let earlier = old_numbers.map(|number| number.saturating_sub(first_number) as usize + 1);
    let before_moves = leaving.iter().filter_map(|it| Some(it.moving?.count));
    let count = earlier.chain(before_moves).fold(staying.len(), usize::max).min(max).max(min);
    let has_surplus = staying.len() > count;
    sort_by_device(view, &mut staying, has_surplus);

    let has_died = |it: &ReplicaState<'_>| it.stage == ReplicaStage::Died;
    let ready = staying.iter().filter(|it| it.is_ready && !has_died(it)).count();

    let before = older.iter().rfind(|version| version.revision != newest.revision);
    let before = before.filter(|_| !may_be_well_elsewhere(view, all));
    let is_short = before.is_some_and(|before| leaving.len() < before.replicas.min.min(count));
    let has_moved = staying.iter().any(|it| it.has_moved);
    let fails = |it: &&ReplicaState<'_>| has_died(it) || it.is_own_failure || it.failure.is_some() && !has_moved;
    if is_short && ready == 0 && staying.iter().any(fails) {
        // A replica has made room for a revision that fails, so the one before counts again.
        let withdrawn = versions.iter().filter(|version| version.revision == newest.revision);
        return withdrawn.map(|it| it.task).chain(staying.iter().map(|it| it.task)).map(KeeperStep::Cancel).collect();
    }
    let has_passed = staying.iter().any(|it| it.is_ready && !it.stage.is_on_trial());
    if has_passed && leaving.iter().all(|it| is_new(it)) {
        steps.extend(older.iter().map(|version| KeeperStep::Cancel(version.task)));
    }

    let wanted = count.min((ready + 1).max(count.saturating_sub(leaving.len())));
    let free = (first_number..).filter(|number| !all.iter().any(|it| is_new(it) && it.id.number == *number));
    steps.extend(
        free.clone().take(wanted.saturating_sub(staying.len())).map(|number| KeeperStep::Start(newest.task, number)),
    );
    let surplus = staying.iter().skip(count).chain(leaving.iter().skip(count.saturating_sub(ready)));
    steps.extend(surplus.filter_map(|it| retirement(view, it)));

    // A device lists a replica for a moment after its end, and then only seems to lack room.
    let has_ended = |id: ReplicaId<'_>| {
        all.first().is_some_and(|it| it.id.service == id.service) && all.iter().all(|it| it.id != id)
    };
    let is_outdated = online(view).any(|record| listed_replicas(&record.capacity).any(|(id, _)| has_ended(id)));
    let is_calm = steps.is_empty() && !is_outdated && !all.iter().any(|it| it.is_ending);
    if is_calm && leaving.is_empty() {
        steps.extend(free.take(1).filter_map(|free| scaling::step(view, *newest, &staying, free)));
    }
    let (waiting, others): (Vec<&ReplicaState<'_>>, Vec<_>) = staying.iter().partition(|it| !it.is_ready);
    let is_blocked = |it: &&ReplicaState<'_>| it.failure.is_none() && it.holder.is_none_or(|at| it.is_kept_from(at));
    if let Some(next) = waiting.first()
        && is_calm
        && leaving.iter().all(|it| it.moving.is_none())
        && waiting.iter().all(is_blocked)
    {
        let may_run = |record: &&DeviceRecord| view.members().may_run(record.device) && is_available(&record.capacity);
        let fitting: Vec<_> = online(view).filter(may_run).filter(|record| could_run(next.spec, record)).collect();
        if fitting.iter().all(|record| next.is_kept_from(record)) {
            let is_in_the_way = |it: &&&ReplicaState<'_>| it.holder.is_some_and(|at| fitting.contains(&at));
            let in_the_way = Vec::from_iter(leaving.iter().filter(is_in_the_way));
            let retired = if in_the_way.is_empty() && !others.is_empty() {
                // There are fewer devices than replicas.
                leaving.last()
            } else {
                in_the_way.into_iter().rfind(|it| it.holder.is_some_and(|at| has_software(next.spec, &at.capacity)))
            };
            steps.extend(retired.map(|it| KeeperStep::Cancel(it.task)));
        }
    }
    steps
}
