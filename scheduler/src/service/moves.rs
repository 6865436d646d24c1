//! Keeps replicas on the better devices (rule 33l).
//!
//! A language model was started on a Pi while the desktop was off, and would stay there for ever. With `--move`:
//!
//! 1. The Pi sees that the desktop is idle and 16 times faster, and wants a [`ReplicaMove`].
//! 2. When it has wanted that for some minutes, it publishes the move in a note: `1 1 faster`.
//! 3. The keeper now treats the replica as leaving, and submits replica 1. Its coordinator places it like any task.
//! 4. When replica 1 is ready, the Pi refuses new connections, and cancels its replica after the last one.
//!
//! If replica 1 fails, or lands on another Pi, the first Pi withdraws its note, and the keeper cancels the surplus replica.

use super::keeper::{ReplicaState, online};
use super::listed_replicas;
use super::stage::ReplicaStage;
use crate::placement::{DeviceSpeeds, PPM, PlacementCandidate, score, unmet};
use crate::task::TaskSpec;
use crate::volume::volume_permission;
use crate::{Capacity, DeviceId, DeviceRecord, SchedulerView};
use alloc::string::String;
use core::fmt;

/// The permission that a device lists if it follows this rule.
pub const MOVING_CAPABILITY: &str = "moving";
/// The beginning of the name of the note with the [`ReplicaMove`] of a replica.
pub const MOVE_NOTE_PREFIX: &str = "moving/";

/// A device is much better if its class is this many times faster.
const SPEED_FACTOR: u32 = 2;
/// Above this CPU usage, a device is crowded if the replica causes less than half of it.
const CROWDED_PPM: u32 = 850_000;
/// The highest CPU usage of a device to which a replica moves. It is below half of [`CROWDED_PPM`], so the replica's own
/// work cannot make that device crowded.
const CALM_PPM: u32 = 400_000;

/// Why a replica moves.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum MoveCause {
    /// A much faster device is available.
    FasterDevice,
    /// Other work keeps its device busy.
    Crowded,
}

impl MoveCause {
    const fn word(self) -> &'static str {
        match self {
            Self::FasterDevice => "faster",
            Self::Crowded => "crowded",
        }
    }
}

/// The move of a replica to another device.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub struct ReplicaMove {
    /// The number of replicas before the move, and after it.
    pub count: usize,
    /// The number of the replica that takes its place.
    pub successor: u32,
    /// Why it moves.
    pub cause: MoveCause,
}

impl fmt::Display for ReplicaMove {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.count, self.successor, self.cause.word())
    }
}

impl ReplicaMove {
    /// Reads a note. A cause of a later version counts as a faster device.
    pub(super) fn parse(note: &str) -> Option<Self> {
        let mut words = note.split(' ');
        let count = words.next()?.parse().ok()?;
        let successor = words.next()?.parse().ok()?;
        let is_crowded = words.next()? == MoveCause::Crowded.word();
        Some(Self { count, successor, cause: if is_crowded { MoveCause::Crowded } else { MoveCause::FasterDevice } })
    }
}

/// The notes of a device about the moves of its replicas.
pub(crate) fn listed_moves(has: &Capacity) -> impl Iterator<Item = (&String, &String)> {
    has.notes.iter().filter(|(key, _)| key.starts_with(MOVE_NOTE_PREFIX))
}

fn speeds<'a>(view: SchedulerView<'a>) -> &'a DeviceSpeeds {
    view.core().coordinator.runs().speeds()
}

/// The speed of a device in thousandths of an ordinary one. Devices with similar measurements get the same (rule 22e).
#[must_use]
pub fn speed_class(view: SchedulerView<'_>, device: DeviceId) -> u32 {
    speeds(view).class_of(device)
}

/// The score of a device for a replica, with the bonus for its speed.
pub(super) fn total_score(view: SchedulerView<'_>, spec: &TaskSpec, record: &DeviceRecord) -> u32 {
    score(spec, &PlacementCandidate::new(record)).total() + speeds(view).bonus(spec, record.device)
}

/// The move that the holder of `own` wants, or still wants. `all` are the open replicas of its service, and `own_cpu_milli` is
/// the CPU time that its program uses, in thousandths of a core.
#[must_use]
pub fn wanted_move(
    view: SchedulerView<'_>,
    own: &ReplicaState<'_>,
    all: &[ReplicaState<'_>],
    own_cpu_milli: u32,
) -> Option<ReplicaMove> {
    let is_mine = own.holder.is_some_and(|holder| holder.device == view.me());
    let is_steady = all.iter().all(|it| it.id.revision == own.id.revision && !it.is_ending);
    if !is_mine || !is_steady || volume_permission(own.spec).is_some() {
        return None;
    }

    let cause = move_cause(view, own, all, own_cpu_milli);
    let Some(begun) = own.moving else {
        // One replica moves at a time.
        if all.iter().any(|it| !it.is_ready || it.moving.is_some()) {
            return None;
        }
        let successor = (0..).find(|number| all.iter().all(|it| it.id.number != *number))?;
        return Some(ReplicaMove { count: all.len(), successor, cause: cause? });
    };

    let goes_on = match all.iter().find(|it| it.id.number == begun.successor) {
        Some(successor) if successor.failure.is_some() || successor.stage == ReplicaStage::Died => false,
        Some(ReplicaState { holder: Some(holder), .. }) => {
            begun.cause == MoveCause::Crowded || speed_class(view, holder.device) > speed_class(view, view.me())
        }
        _ => cause.is_some(),
    };
    goes_on.then_some(begun)
}

fn move_cause(
    view: SchedulerView<'_>,
    own: &ReplicaState<'_>,
    all: &[ReplicaState<'_>],
    own_cpu_milli: u32,
) -> Option<MoveCause> {
    let is_spare = |record: &&DeviceRecord| {
        view.members().may_serve(record.device)
            && listed_replicas(&record.capacity).all(|(id, _)| id.service != own.id.service)
            && unmet(own.spec, &PlacementCandidate::new(record)).is_empty()
    };
    let target = online(view).filter(is_spare).max_by_key(|record| total_score(view, own.spec, record))?;
    if target.capacity.cpu_usage_ppm.is_some_and(|usage| usage > CALM_PPM) {
        return None;
    }

    let rank = |it: &ReplicaState<'_>| Some((speed_class(view, it.holder?.device), it.id.number));
    let is_slowest = all.iter().filter_map(rank).min() == rank(own);
    if is_slowest && speed_class(view, target.device) >= SPEED_FACTOR * speed_class(view, view.me()) {
        return Some(MoveCause::FasterDevice);
    }

    let is_better = total_score(view, own.spec, target) > total_score(view, own.spec, view.own());
    (is_better && is_crowded(view.own(), own_cpu_milli)).then_some(MoveCause::Crowded)
}

fn is_crowded(record: &DeviceRecord, own_cpu_milli: u32) -> bool {
    let usage_ppm = record.capacity.cpu_usage_ppm.unwrap_or(0);
    let cores_milli = record.capacity.cpu_cores_milli.unwrap_or(1_000).max(1);
    let own_ppm = u64::from(own_cpu_milli) * u64::from(PPM) / u64::from(cores_milli);
    usage_ppm > CROWDED_PPM && 2 * own_ppm < u64::from(usage_ppm)
}
