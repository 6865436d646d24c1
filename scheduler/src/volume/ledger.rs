//! The ledger that devices exchange about a volume: its home, its snapshots and its settings. Merging is a union, followed by
//! dropping what is no longer kept (rules 35b, 35f and 35g).

use crate::blob::BlobRef;
use crate::id::DeviceId;
use crate::task::TaskSpec;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use serde::{Deserialize, Serialize};

/// The terms that a note remembers.
const ANCESTORS_MAX: usize = 100;
/// The snapshots that are kept: the newest ones, the first ones of days, and those from before updates.
const NEWEST_KEPT: usize = 2;
const DAYS_KEPT: usize = 7;
const UPDATES_KEPT: usize = 3;
/// The removals that are remembered, of snapshots and of the volume.
const REMOVALS_MAX: usize = 32;
/// The devices that should have a snapshot: the home and two others.
pub(super) const HOLDERS_WANTED: usize = 3;
const DAY_MS: u64 = 86_400_000;

/// Names the home of a volume for one *term*, and the history from which it continues.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HomeNote {
    /// The id of the term.
    pub term: u64,
    /// When the volume was created, in milliseconds since 1970. Tells it from others of its name.
    pub born: u64,
    /// Grows with each term.
    pub generation: u64,
    /// The takeovers so far, and those among them that a user has forced.
    pub takeovers: u64,
    /// See `takeovers`.
    pub forced: u64,
    /// The device that has the directory.
    pub home: DeviceId,
    /// The other devices that the note's author had been hearing for the failover time.
    pub company: BTreeSet<DeviceId>,
    /// The architecture for which the files were written.
    pub arch: String,
    /// Earlier terms, the latest first, each with the number of its last snapshot that this one continues.
    ancestors: Vec<(u64, u64)>,
    /// Snapshots up to this number are from terms that `ancestors` no longer has.
    forgotten: u64,
}

impl HomeNote {
    /// The highest one counts. Of two volumes that were created on both sides of a split, that is the older one.
    pub(super) const fn rank(&self) -> (Reverse<u64>, u64, u64, DeviceId, u64) {
        (Reverse(self.born), self.forced, self.generation, self.home, self.term)
    }

    /// The number up to which this term continues the snapshots of another one.
    pub(super) fn reach(&self, term: u64) -> u64 {
        let earlier = self.ancestors.iter().find(|(ancestor, _)| *ancestor == term);
        if term == self.term { u64::MAX } else { earlier.map_or(0, |(_, number)| *number) }
    }

    /// Whether the directory of this term comes from a snapshot, or has made it.
    #[must_use]
    pub fn continues(&self, snapshot: &VolumeSnapshot) -> bool {
        snapshot.number <= self.reach(snapshot.term)
    }

    /// Whether the term begins with an empty directory.
    pub(super) const fn starts_empty(&self) -> bool {
        self.ancestors.is_empty()
    }

    /// Whether the term begins with this snapshot.
    pub(super) fn starts_from(&self, snapshot: &VolumeSnapshot) -> bool {
        self.ancestors.first() == Some(&(snapshot.term, snapshot.number))
    }

    /// The next term, which begins with a snapshot that this one continues.
    pub(super) fn next(&self, start: Option<&VolumeSnapshot>, author: DeviceId, wall_ms: u64) -> Self {
        let mut next = Self { generation: self.generation.saturating_add(1), ..self.clone() };
        if let Some(start) = start {
            let later = next.ancestors.iter().position(|(term, _)| *term == start.term);
            next.ancestors.splice(..later.map_or(0, |at| at + 1), [(start.term, start.number)]);
        }
        if next.ancestors.len() > ANCESTORS_MAX {
            next.forgotten = next.ancestors.pop().map_or(0, |(_, number)| number);
        }

        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.term.to_be_bytes()).update(&author.0).update(&wall_ms.to_be_bytes());
        next.term = hasher.finalize().as_bytes().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
        next
    }
}

/// The fate of a snapshot. It only moves down this list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SnapshotFate {
    /// It goes when newer ones have replaced it.
    Usual,
    /// It has writes that the volume lacks, and stays until a user removes it.
    SetAside,
    /// Its files are gone.
    Removed,
}

/// The files of a volume at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VolumeSnapshot {
    /// Above all that its maker knew.
    pub number: u64,
    /// See [`HomeNote`].
    pub term: u64,
    /// See [`HomeNote`].
    pub born: u64,
    /// The device that made it.
    pub by: DeviceId,
    /// When it was made, in milliseconds since 1970.
    pub made_ms: u64,
    /// The blob of the directory.
    pub root: BlobRef,
    /// The length of all its files.
    pub bytes: u64,
    /// How often each device has stored it or lost it; only that device counts on.
    pub(super) holdings: BTreeMap<DeviceId, u32>,
    /// A new revision of a service has started from it.
    pub is_before_update: bool,
    /// See [`SnapshotFate`].
    pub fate: SnapshotFate,
}

impl VolumeSnapshot {
    /// The devices that have it on their disks.
    pub fn holders(&self) -> impl Iterator<Item = DeviceId> {
        self.holdings.iter().filter(|(_, count)| *count % 2 == 1).map(|(device, _)| *device)
    }

    /// Whether a device is one of them.
    #[must_use]
    pub fn is_on(&self, device: DeviceId) -> bool {
        self.holdings.get(&device).is_some_and(|count| count % 2 == 1)
    }

    pub(super) const fn key(&self) -> (u64, u64, BlobRef) {
        (self.number, self.term, self.root)
    }
}

/// The settings of the latest command that was stored with a volume.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct VolumeSettings {
    /// The highest one counts.
    pub stamp: u64,
    /// They are those of a service or a schedule, which a single command does not replace.
    pub is_standing: bool,
    /// The time between two snapshots.
    pub every_ms: u64,
    /// The time without the home after which another device takes over.
    pub failover_ms: Option<u64>,
    /// The files may be used on any architecture.
    pub is_portable: bool,
    /// The requirements of the command.
    pub needs: TaskSpec,
}

/// All that a device knows about a volume, and tells others.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct VolumeLedger {
    /// `None` if the volume was removed.
    pub note: Option<HomeNote>,
    /// The highest number first.
    pub snapshots: Vec<VolumeSnapshot>,
    /// See [`VolumeSettings`].
    pub settings: VolumeSettings,
    /// The highest revision of a service that has used it.
    pub revision: u64,
    /// The volumes of this name that were removed, by [`HomeNote::born`].
    pub(super) removed: BTreeSet<u64>,
}

impl VolumeLedger {
    /// Adds what another device knows, without dropping any snapshot yet.
    pub(super) fn unite(&mut self, other: Self) {
        self.removed.extend(other.removed);
        let notes = self.note.take().into_iter().chain(other.note);
        self.note = notes.filter(|note| !self.removed.contains(&note.born)).max_by_key(HomeNote::rank);
        if other.settings.stamp > self.settings.stamp {
            self.settings = other.settings;
        }
        self.revision = self.revision.max(other.revision);
        other.snapshots.into_iter().for_each(|snapshot| self.add(snapshot));
    }

    pub(super) fn add(&mut self, snapshot: VolumeSnapshot) {
        match self.snapshots.binary_search_by_key(&Reverse(snapshot.key()), |known| Reverse(known.key())) {
            Ok(at) => {
                let known = &mut self.snapshots[at];
                for (device, count) in snapshot.holdings {
                    let own = known.holdings.entry(device).or_default();
                    *own = count.max(*own);
                }
                known.is_before_update |= snapshot.is_before_update;
                known.fate = known.fate.max(snapshot.fate);
            }
            Err(at) => self.snapshots.insert(at, snapshot),
        }
    }

    /// The snapshots of the history that counts, the newest first.
    pub fn history(&self) -> impl Iterator<Item = &VolumeSnapshot> {
        self.snapshots.iter().filter(|it| it.fate == SnapshotFate::Usual && self.is_continued(it))
    }

    /// The snapshots that were set aside, the newest first.
    pub fn set_aside(&self) -> impl Iterator<Item = &VolumeSnapshot> {
        self.snapshots.iter().filter(|it| it.fate == SnapshotFate::SetAside)
    }

    /// The snapshots that the volume has left behind, and that no later one of their term stands for yet.
    pub(super) fn stranded(&self) -> impl Iterator<Item = &VolumeSnapshot> {
        let is_covered = |it: &VolumeSnapshot| {
            let mut decided = self.snapshots.iter().filter(|other| other.fate != SnapshotFate::Usual);
            decided.any(|other| other.term == it.term && other.number >= it.number)
        };
        let is_forgotten = |it: &VolumeSnapshot| {
            self.note.as_ref().is_some_and(|note| it.born == note.born && it.number <= note.forgotten)
        };
        self.snapshots.iter().filter(move |it| !self.is_continued(it) && !is_covered(it) && !is_forgotten(it))
    }

    fn is_continued(&self, snapshot: &VolumeSnapshot) -> bool {
        self.note.as_ref().is_some_and(|note| note.continues(snapshot))
    }

    /// Whether one note continues writes that were set aside, and another one does not.
    pub(super) fn revives(&self, note: &HomeNote, other: &HomeNote) -> bool {
        let mut decided = self.snapshots.iter().filter(|it| it.fate != SnapshotFate::Usual);
        decided.any(|it| note.reach(it.term).min(it.number) > other.reach(it.term))
    }

    /// Drops the snapshots that are no longer kept.
    pub(super) fn prune(&mut self) {
        self.snapshots.retain(|it| !self.removed.contains(&it.born));
        while self.removed.len() > REMOVALS_MAX {
            self.removed.pop_first();
        }

        let history: Vec<_> = self.history().collect();
        let days = history.chunk_by(|one, other| one.made_ms / DAY_MS == other.made_ms / DAY_MS);
        let best_copied =
            (2..=HOLDERS_WANTED).filter_map(|count| history.iter().find(|it| it.holders().count() >= count));
        let kept: BTreeSet<_> = (history.iter().take(NEWEST_KEPT))
            .chain(best_copied)
            .chain(days.filter_map(<[_]>::last).take(DAYS_KEPT))
            .chain(history.iter().filter(|it| it.is_before_update).take(UPDATES_KEPT))
            .copied()
            .chain(self.stranded())
            .chain(self.set_aside())
            .chain(self.snapshots.iter().filter(|it| it.fate == SnapshotFate::Removed).take(REMOVALS_MAX))
            .map(VolumeSnapshot::key)
            .collect();
        self.snapshots.retain(|it| kept.contains(&it.key()));
    }
}
