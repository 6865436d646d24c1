//! The ledger that devices exchange about a volume: its home, its snapshots and its settings. Merging is a union, followed by
//! dropping what is no longer kept (rules 35b, 35f and 35g).

use super::removal::RemovalNote;
use super::split::SplitFacts;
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
/// The snapshots that are kept: the newest ones, the last ones of hours and of days, and those from before updates and
/// restores. The present hour and day count, too.
pub(super) const NEWEST_KEPT: usize = 2;
const HOURS_KEPT: usize = 25;
const DAYS_KEPT: usize = 8;
const UPDATES_KEPT: usize = 3;
/// People try one snapshot after the other until they find the right one.
const RESTORES_KEPT: usize = 12;
/// The most that the files of the hourly snapshots add up to: they must leave room for new ones.
const HOURS_BYTES_MAX: u64 = 8 << 30;
/// The removals that are remembered, of snapshots and of the volume.
const REMOVALS_MAX: usize = 32;
/// The devices that should have a snapshot: the home and two others.
pub(super) const HOLDERS_WANTED: usize = 3;
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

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
    /// The device that has taken over last.
    #[serde(default)]
    pub(super) taker: Option<DeviceId>,
    /// The device that has the directory.
    pub home: DeviceId,
    /// The rules have chosen that device, and no user.
    #[serde(default)]
    pub is_automatic: bool,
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
    /// The blob with the definition of the service or schedule that had the files last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<BlobRef>,
    /// The length of all its files.
    pub bytes: u64,
    /// How often each device has stored it or lost it; only that device counts on.
    pub(super) holdings: BTreeMap<DeviceId, u32>,
    /// A new command of a service has started from it.
    pub is_before_update: bool,
    /// A user has replaced its files.
    #[serde(default)]
    pub is_before_restore: bool,
    /// See [`SnapshotFate`].
    pub fate: SnapshotFate,
    /// When it was set aside, the volume had the writes of its term up to the snapshot with this number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) kept_up_to: Option<u64>,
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
    /// The highest revision of a service that has used it, plus one for each return to an earlier command since.
    pub revision: u64,
    /// A hash of the command and the software of the last replica.
    pub(super) command: u64,
    /// The volumes of this name that were removed, by [`HomeNote::born`].
    pub(super) removed: BTreeSet<u64>,
    /// See [`RemovalNote`].
    pub(super) removal_notes: BTreeMap<u64, RemovalNote>,
    /// The facts of each device that has been the home, after a count of their changes.
    pub(super) split_facts: BTreeMap<DeviceId, (u64, SplitFacts)>,
}

impl VolumeLedger {
    /// Adds what another device knows, without dropping any snapshot yet.
    pub(super) fn unite(&mut self, other: Self) {
        self.removed.extend(other.removed);
        self.removal_notes.extend(other.removal_notes);
        // The own note stays if both are equal, because the other one may lack fields.
        let notes = other.note.into_iter().chain(self.note.take());
        self.note = notes.filter(|note| !self.removed.contains(&note.born)).max_by_key(HomeNote::rank);
        if other.settings.stamp > self.settings.stamp {
            self.settings = other.settings;
        }
        (self.revision, self.command) = (self.revision, self.command).max((other.revision, other.command));
        for (device, facts) in other.split_facts {
            if self.split_facts.get(&device).is_none_or(|known| known.0 < facts.0) {
                self.split_facts.insert(device, facts);
            }
        }
        other.snapshots.into_iter().for_each(|snapshot| self.add(snapshot));
    }

    /// The parts that all devices must hear of. Those with copies get the rest with them.
    #[must_use]
    pub fn news(&self) -> impl PartialEq + use<> {
        let decided = self.snapshots.iter().filter(|it| it.fate != SnapshotFate::Usual);
        let facts = self.split_facts.iter().map(|(device, (stamp, _))| (*device, *stamp));
        (
            self.note.as_ref().map(|note| note.term),
            self.settings.stamp,
            Vec::from_iter(decided.map(|it| (it.number, it.fate))),
            Vec::from_iter(facts),
        )
    }

    /// The [creation](HomeNote::born) of a volume that begins now.
    pub(super) fn next_born(&self, wall_ms: u64) -> u64 {
        let known = self.removed.last().copied().max(self.note.as_ref().map(|note| note.born));
        wall_ms.max(known.map_or(0, |born| born.saturating_add(1)))
    }

    pub(super) fn add(&mut self, snapshot: VolumeSnapshot) {
        match self.snapshots.binary_search_by_key(&Reverse(snapshot.key()), |known| Reverse(known.key())) {
            Ok(at) => {
                let known = &mut self.snapshots[at];
                for (device, count) in snapshot.holdings {
                    let own = known.holdings.entry(device).or_default();
                    *own = count.max(*own);
                }
                known.born = known.born.max(snapshot.born);
                known.revision = known.revision.max(snapshot.revision);
                known.is_before_update |= snapshot.is_before_update;
                known.is_before_restore |= snapshot.is_before_restore;
                known.fate = known.fate.max(snapshot.fate);
                known.kept_up_to = known.kept_up_to.into_iter().chain(snapshot.kept_up_to).min();
            }
            Err(at) => self.snapshots.insert(at, snapshot),
        }
    }

    /// Adds a snapshot that the volume has left behind.
    pub(super) fn add_left_behind(&mut self, snapshot: VolumeSnapshot, fate: SnapshotFate) {
        let kept_up_to = self.note.as_ref().map(|note| note.reach(snapshot.term)).filter(|it| *it < snapshot.number);
        self.add(VolumeSnapshot { fate, kept_up_to, ..snapshot });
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
        decided.any(|it| note.reach(it.term).min(it.number) > other.reach(it.term).max(it.kept_up_to.unwrap_or(0)))
    }

    /// Drops the snapshots that are no longer kept.
    pub(super) fn prune(&mut self) {
        self.snapshots.retain(|it| !self.removed.contains(&it.born));
        while self.removed.len() > REMOVALS_MAX {
            self.removed.pop_first();
        }
        self.removal_notes.retain(|born, _| self.removed.contains(born));

        let history: Vec<_> = self.history().collect();
        let last_of_each = |span_ms: u64| {
            history.chunk_by(move |one, other| one.made_ms / span_ms == other.made_ms / span_ms).map(|span| &span[0])
        };
        let hours = last_of_each(HOUR_MS).take(HOURS_KEPT).scan(HOURS_BYTES_MAX, |left, it| {
            *left = left.checked_sub(it.bytes)?;
            Some(it)
        });
        let best_copied =
            (2..=HOLDERS_WANTED).filter_map(|count| history.iter().find(|it| it.holders().count() >= count));
        let kept: BTreeSet<_> = (history.iter().take(NEWEST_KEPT))
            .chain(best_copied)
            .chain(hours)
            .chain(last_of_each(DAY_MS).take(DAYS_KEPT))
            .chain(history.iter().filter(|it| it.is_before_restore).take(RESTORES_KEPT * NEWEST_KEPT))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volume::{VolumeSituation, VolumeState, VolumeUser};

    /// The ages in hours of the snapshots that stay, of one every 20 minutes for ten days.
    fn kept_hours(bytes: u64) -> Vec<u64> {
        let mut ledger = VolumeLedger { note: Some(HomeNote::default()), ..VolumeLedger::default() };
        let last = 10 * 72 - 36;
        for number in 1..=last {
            ledger.add(VolumeSnapshot {
                number,
                term: 0,
                born: 0,
                by: DeviceId::default(),
                made_ms: number * HOUR_MS / 3,
                root: BlobRef { hash: crate::BlobHash([0; 32]), bytes: 1 },
                bytes,
                revision: None,
                holdings: BTreeMap::new(),
                is_before_update: false,
                is_before_restore: false,
                fate: SnapshotFate::Usual,
                kept_up_to: None,
            });
            ledger.prune();
        }

        assert!(ledger.history().skip(1).all(|it| it.number % 3 == 2), "each is the last of its hour");
        ledger.history().map(|it| last / 3 - it.number / 3).collect()
    }

    #[test]
    fn each_try_of_an_update_marks_a_snapshot_but_no_restart_or_rollback() {
        let here = VolumeSituation::default();
        let mut state = VolumeState::default();
        state.declare(VolumeSettings::default(), &here.me, &here);
        state.filled(1, state.ledger.note.clone().unwrap(), None);

        // The first start, a restart, an update, its rollback, and the same update again.
        for (run, (revision, command)) in (1..).zip([(100, 1), (200, 1), (300, 2), (200, 1), (400, 2)]) {
            let ledger_of_peer = state.ledger.clone();
            state.begin_use(VolumeUser::Replica(revision, command));
            state.merge(ledger_of_peer, &here);
            state.snapshot_made((BlobRef { hash: crate::BlobHash([run; 32]), bytes: 1 }, 1), true, &here);
        }

        let marked = state.ledger.history().filter(|it| it.is_before_update).map(|it| it.number);
        assert_eq!(Vec::from_iter(marked), [4, 2]);
    }

    #[test]
    fn an_update_marks_a_snapshot_after_a_service_of_a_clock_that_was_ahead() {
        let here = VolumeSituation::default();
        let mut state = VolumeState::default();
        state.declare(VolumeSettings::default(), &here.me, &here);
        state.filled(1, state.ledger.note.clone().unwrap(), None);

        // The first service, a service of another name, its restart, and its update.
        for (run, (revision, command)) in (1..).zip([(u64::MAX / 2, 1), (100, 1), (200, 1), (300, 2)]) {
            state.begin_use_at(VolumeUser::Replica(revision, command), 1_000);
            state.snapshot_made((BlobRef { hash: crate::BlobHash([run; 32]), bytes: 1 }, 1), true, &here);
        }

        let marked = state.ledger.history().filter(|it| it.is_before_update).map(|it| it.number);
        assert_eq!(Vec::from_iter(marked), [3]);
    }

    #[test]
    fn the_last_snapshots_of_hours_and_days_stay() {
        let days = [37, 61, 85, 109, 133, 157];
        assert_eq!(kept_hours(1), Vec::from_iter((0..=24).chain(days)));
        assert_eq!(kept_hours(2 << 30), Vec::from_iter([0, 1, 2, 3, 13].into_iter().chain(days)));
    }
}
