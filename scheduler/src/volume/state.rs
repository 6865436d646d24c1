//! One device's state of a volume, and every change to it. The caller stores a change before it tells anybody of it.

use super::ledger::{HomeNote, NEWEST_KEPT, SnapshotFate, VolumeLedger, VolumeSettings, VolumeSnapshot};
use super::situation::{DeviceCondition, VolumePeer, VolumeSituation, VolumeUser};
use super::split::SplitFacts;
use crate::blob::BlobRef;
use crate::id::DeviceId;
use crate::schedule::ClockHorizon;
use crate::task::TaskSpec;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The standing of a directory on this device.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DirectoryStage {
    /// It is the volume.
    Current,
    /// The volume has gone on without it, and may lack some of its writes.
    Lost,
    /// It has nothing of its own.
    Spent,
}

/// The directory of a volume on this device.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LocalDirectory {
    /// Tells it from the directories that the volume had here before.
    pub id: u64,
    /// See [`DirectoryStage`].
    pub stage: DirectoryStage,
    /// The last term in which it was the volume.
    pub(super) note: HomeNote,
    /// The snapshot that it was filled from, or last copied to.
    pub last: Option<VolumeSnapshot>,
    /// A command has had it since.
    pub is_dirty: bool,
    /// See [`VolumeSnapshot::revision`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<BlobRef>,
}

/// A directory that was stored: its blob, and the length of its files.
pub type StoredContent = (BlobRef, u64);

/// All that a device keeps about a volume.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct VolumeState {
    /// The part that devices exchange.
    pub ledger: VolumeLedger,
    /// See [`LocalDirectory`].
    pub directory: Option<LocalDirectory>,
    /// A directory that is gone with writes that no snapshot has. Its disk may only be mounted late.
    pub missing: Option<LocalDirectory>,
    /// The last term in which a command has had the volume here.
    pub(super) used_in: Option<u64>,
    /// The number of the snapshot that had all of a directory which is gone.
    pub(super) whole_in: Option<u64>,
    /// The id of the directory that this device has deleted last. The next one gets it, and so has the same path.
    pub spent_id: Option<u64>,
    /// See [`SplitFacts`].
    pub(super) own_facts: SplitFacts,
    /// The [network](VolumeSituation::network) in which this device has last heard each other one.
    pub(super) networks: BTreeMap<DeviceId, u64>,
}

impl VolumeState {
    /// Creates the volume unless it exists, and stores the settings of a command that names it.
    pub fn declare(&mut self, mut settings: VolumeSettings, first_home: &VolumePeer, here: &VolumeSituation) {
        let ledger = &mut self.ledger;
        let is_new = ledger.note.is_none();
        if is_new {
            let mut note = HomeNote::default().next(None, here.me.device, here.wall_ms);
            note.born = ledger.next_born(here.wall_ms);
            note.home = first_home.device;
            note.is_automatic = true;
            note.arch.clone_from(&first_home.arch);
            ledger.note = Some(note);
        }

        settings.stamp = ledger.settings.stamp;
        if is_new || settings != ledger.settings && (settings.is_standing || !ledger.settings.is_standing) {
            settings.stamp = here.wall_ms.max(settings.stamp.saturating_add(1));
            ledger.settings = settings;
        }
    }

    /// No service or schedule names the volume, so it suits every device that runs commands.
    pub fn forget_needs(&mut self, here: &VolumeSituation) {
        let settings = &mut self.ledger.settings;
        settings.needs =
            TaskSpec { task_type: core::mem::take(&mut settings.needs.task_type), ..TaskSpec::idempotent() };
        (settings.is_standing, settings.stamp) = (false, here.wall_ms.max(settings.stamp.saturating_add(1)));
    }

    /// Removes the snapshots of this number that were set aside.
    pub fn remove_set_aside(&mut self, number: u64) {
        let meant = self.ledger.snapshots.iter_mut().filter(|it| it.number == number);
        meant.filter(|it| it.fate == SnapshotFate::SetAside).for_each(|it| it.fate = SnapshotFate::Removed);
        self.ledger.prune();
    }

    /// Adds the ledger of another device. A home that learns of a later term keeps the volume, or gives it up for good.
    pub fn merge(&mut self, other: VolumeLedger, here: &VolumeSituation) {
        self.ledger.unite(other);

        if let Some(mut directory) = self.directory.take() {
            let is_current = directory.stage == DirectoryStage::Current;
            match self.ledger.note.clone() {
                Some(note) if !self.ledger.removed.contains(&directory.note.born) => {
                    if is_current && self.is_outdated(&directory) {
                        directory.stage = DirectoryStage::Lost;
                    } else if is_current && note.term != directory.note.term {
                        match self.keeps(&directory, &note, here) {
                            true => self.renew_above(&mut directory, note.generation, here),
                            false => directory.stage = DirectoryStage::Lost,
                        }
                    }
                }
                _ => self.meet_removal(&mut directory, here),
            }
            self.directory = Some(directory);
        }
        self.ledger.prune();
    }

    /// Whether others have later snapshots of this directory: this disk was restored from a backup.
    fn is_outdated(&self, directory: &LocalDirectory) -> bool {
        let last = directory.last.as_ref().map_or(0, |last| last.number);
        self.ledger.snapshots.iter().any(|it| it.term == directory.note.term && it.number > last)
    }

    /// Whether a home overrules a term that began without its consent (rules 35e and 35i).
    fn keeps(&self, directory: &LocalDirectory, rival: &HomeNote, here: &VolumeSituation) -> bool {
        let own = &directory.note;
        let Some(failover_ms) = self.ledger.settings.failover_ms else { return false };
        let may_contest = rival.born == own.born && rival.forced == own.forced && rival.home != own.home;
        if !may_contest || here.me.condition == DeviceCondition::Failing || self.ledger.revives(own, rival) {
            return false;
        }

        // A note that counts this device, whose home has been away from it since, does not know of the split.
        let with_me = here.company(failover_ms);
        let is_before_split = rival.company.contains(&here.me.device) && !with_me.contains(&rival.home);
        let has_left_rival = |device: &DeviceId| *device == here.me.device || with_me.contains(device);
        let rival_company = rival.company.iter().filter(|device| !(is_before_split && has_left_rival(device))).count();

        let has_written = directory.last.as_ref().is_some_and(|last| !rival.continues(last));
        let wins_tie = has_written && own.takeovers < rival.takeovers;
        let has_stayed = with_me.len() > rival_company || with_me.len() == rival_company && wins_tie;
        let claims = self.claim(own, rival).cmp(&self.claim(rival, own));
        let wins = if claims.is_eq() { here.awake_ms() >= failover_ms && has_stayed } else { claims.is_gt() };
        self.ledger.revives(rival, own) || wins
    }

    /// Begins a further term with the directory as it is.
    pub(super) fn renew_above(&mut self, directory: &mut LocalDirectory, generation: u64, here: &VolumeSituation) {
        directory.note.generation = generation;
        directory.note = self.next_note(&directory.note, directory.last.as_ref(), here);
        self.ledger.note = Some(directory.note.clone());
        self.used_in = Some(directory.note.term);
    }

    fn next_note(&self, note: &HomeNote, start: Option<&VolumeSnapshot>, here: &VolumeSituation) -> HomeNote {
        let mut next = note.next(start, here.me.device, here.wall_ms);
        next.company = here.company(self.ledger.settings.failover_ms.unwrap_or(0));
        next
    }

    /// The directory, if it is the volume.
    #[must_use]
    pub fn current(&self) -> Option<&LocalDirectory> {
        self.directory.as_ref().filter(|directory| directory.stage == DirectoryStage::Current)
    }

    /// Whether the current directory may have anything that the newest snapshot lacks.
    #[must_use]
    pub fn needs_snapshot(&self) -> bool {
        let newest = self.ledger.history().next();
        let is_copied = |it: &LocalDirectory| {
            it.last.as_ref().map(VolumeSnapshot::key) == newest.map(VolumeSnapshot::key)
                && newest.is_none_or(|newest| newest.is_on(it.note.home))
        };
        self.current().is_some_and(|it| it.is_dirty || !is_copied(it))
    }

    /// Whether a device could run the volume's command on its files.
    #[must_use]
    pub fn suits(&self, peer: &VolumePeer) -> bool {
        peer.could_run && self.is_readable_on(peer)
    }

    pub(super) fn is_readable_on(&self, peer: &VolumePeer) -> bool {
        let is_native = self.ledger.note.as_ref().is_some_and(|note| note.arch == peer.arch);
        is_native || self.ledger.settings.is_portable || self.ledger.history().next().is_none()
    }

    /// The snapshots whose blobs must stay on this disk, if they are there.
    pub fn kept_roots(&self) -> impl Iterator<Item = BlobRef> {
        let listed = self.ledger.snapshots.iter().filter(|it| it.fate != SnapshotFate::Removed);
        let own = self.directory.iter().filter(|it| it.stage != DirectoryStage::Spent).flat_map(|it| &it.last);
        let roots = listed.chain(own).flat_map(|snapshot| snapshot.revision.into_iter().chain([snapshot.root]));
        roots.chain(self.current().and_then(|directory| directory.revision))
    }

    /// Notes which snapshots this device has.
    pub fn note_holdings(&mut self, me: DeviceId, has: impl Fn(BlobRef) -> bool) {
        let listed = self.ledger.snapshots.iter_mut().filter(|it| it.fate != SnapshotFate::Removed);
        for snapshot in listed.filter(|it| it.is_on(me) != has(it.root)) {
            let count = snapshot.holdings.entry(me).or_default();
            *count = count.saturating_add(1);
        }
    }

    /// Like [`Self::begin_use`], at this time. A revision from a clock that was ahead does not make later ones look old.
    pub fn begin_use_at(&mut self, user: VolumeUser, wall_ms: u64) {
        let horizon = ClockHorizon::new(wall_ms, &[]);
        self.begin_use(match user {
            VolumeUser::Replica(revision, command)
                if horizon.includes(revision) && !horizon.includes(self.ledger.revision) =>
            {
                VolumeUser::Replica(self.ledger.revision.saturating_add(1), command)
            }
            user => user,
        });
    }

    /// A command is about to get the current directory.
    pub fn begin_use(&mut self, user: VolumeUser) {
        if let VolumeUser::Replica(revision, command) = user
            && revision > self.ledger.revision
        {
            // A restart is a new revision, too, and must not push out the snapshot from before an update.
            let newest = self.ledger.history().next().cloned();
            if let Some(newest) = newest
                && command != self.ledger.command
            {
                self.ledger.add(VolumeSnapshot { is_before_update: true, ..newest });
            }
            self.ledger.revision = revision;
            self.ledger.command = command;
        } else if let VolumeUser::Replica(_, command) = user
            && command != self.ledger.command
        {
            // An update was withdrawn, so its next try is an update again. The higher number wins when ledgers merge.
            self.ledger.revision = self.ledger.revision.saturating_add(1);
            self.ledger.command = command;
        }

        if let Some(directory) = &mut self.directory {
            directory.is_dirty = true;
            self.used_in = Some(directory.note.term);
        }
    }

    /// The directory was stored. `is_final`: no command had it meanwhile, or has it now.
    pub fn snapshot_made(&mut self, (root, bytes): StoredContent, is_final: bool, here: &VolumeSituation) {
        let Some(mut directory) = self.directory.take() else { return };
        let newest = self.ledger.history().next();
        let is_known = directory.last.as_ref().is_some_and(|last| {
            (last.root, last.revision) == (root, directory.revision)
                && (directory.stage != DirectoryStage::Current || newest.map(VolumeSnapshot::key) == Some(last.key()))
        });

        if !is_known {
            let snapshot = self.new_snapshot(&directory, (root, bytes), here);
            if directory.stage == DirectoryStage::Current {
                self.ledger.add(snapshot.clone());
            }
            directory.last = Some(snapshot);
        }
        directory.is_dirty &= !is_final;
        self.directory = Some(directory);
        self.ledger.prune();
    }

    fn new_snapshot(
        &self,
        directory: &LocalDirectory,
        (root, bytes): StoredContent,
        here: &VolumeSituation,
    ) -> VolumeSnapshot {
        let highest = self.ledger.snapshots.first().into_iter().chain(&directory.last).map(|it| it.number).max();
        VolumeSnapshot {
            number: highest.unwrap_or(0).saturating_add(1),
            term: directory.note.term,
            born: directory.note.born,
            by: here.me.device,
            made_ms: here.wall_ms,
            root,
            bytes,
            revision: directory.revision,
            holdings: [(here.me.device, 1)].into(),
            is_before_update: false,
            is_before_restore: false,
            fate: SnapshotFate::Usual,
            kept_up_to: None,
        }
    }

    /// Sets the last snapshot of a lost directory aside, unless the volume has all of it (rule 35f).
    pub fn give_up(&mut self, here: &VolumeSituation) {
        let Some(mut directory) = self.directory.take() else { return };
        let is_in_volume = |last: &VolumeSnapshot| {
            let is_older = |note: &HomeNote| note.term != last.term && note.continues(last);
            self.ledger.note.as_ref().is_some_and(is_older) || self.ledger.history().any(|it| it.root == last.root)
        };

        if let Some(last) = directory.last.as_ref().filter(|last| !is_in_volume(last)) {
            let mut kept = self.new_snapshot(&directory, (last.root, last.bytes), here);
            kept.made_ms = last.made_ms;
            // It stands for the earlier terms of this directory, too.
            let earlier: Vec<_> = self.ledger.stranded().filter(|it| directory.note.continues(it)).cloned().collect();
            let is_reported =
                self.ledger.snapshots.iter().any(|it| it.root == kept.root && it.fate != SnapshotFate::Usual);
            for snapshot in earlier.into_iter().filter(|it| it.term != kept.term) {
                self.ledger.add_left_behind(snapshot, SnapshotFate::Removed);
            }
            if !is_reported {
                self.ledger.add_left_behind(kept, SnapshotFate::SetAside);
            }
        }
        directory.stage = DirectoryStage::Spent;
        self.directory = Some(directory);
        self.ledger.prune();
    }

    /// Sets aside the stranded snapshot with this number and term, whose maker has not done so.
    pub fn set_aside(&mut self, number: u64, term: u64) {
        let stranded = self.ledger.stranded().find(|it| (it.number, it.term) == (number, term)).cloned();
        stranded.into_iter().for_each(|it| self.ledger.add_left_behind(it, SnapshotFate::SetAside));
        self.ledger.prune();
    }

    /// The directory is no longer on the disk.
    pub fn directory_gone(&mut self) {
        self.spent_id = self.directory.take_if(|it| it.stage == DirectoryStage::Spent).map(|it| it.id);
        let gone = self.directory.take();
        let at_rest = gone.as_ref().filter(|it| it.stage == DirectoryStage::Current && !it.is_dirty);
        self.whole_in = at_rest.and_then(|it| Some(it.last.as_ref()?.number));
        self.missing = gone.filter(|it| it.is_dirty).or(self.missing.take());
    }

    /// The missing directory is on the disk again. It has counted as offline, so it contests no later term (rule 35h).
    pub fn directory_back(&mut self, here: &VolumeSituation) {
        let Some(mut directory) = self.missing.take_if(|_| self.directory.is_none()) else { return };
        if !self.is_current_term(&directory.note) {
            directory.stage = DirectoryStage::Lost;
        }
        self.directory = Some(directory);
        self.merge(VolumeLedger::default(), here);
    }

    /// A directory with this id was filled from this snapshot, for this term.
    pub fn filled(&mut self, id: u64, note: HomeNote, last: Option<VolumeSnapshot>) {
        let stage = if self.is_current_term(&note) { DirectoryStage::Current } else { DirectoryStage::Spent };
        self.whole_in = None;
        self.inherit_uses(last.as_ref().map(|last| last.by), note.home);
        let revision = last.as_ref().and_then(|last| last.revision);
        self.directory = Some(LocalDirectory { id, stage, note, last, is_dirty: false, revision });
    }

    fn is_current_term(&self, note: &HomeNote) -> bool {
        self.ledger.note.as_ref().is_some_and(|current| current.term == note.term)
    }

    /// Begins a term with other files, which are in the store. The directory must be in the newest snapshot (rule 35k).
    pub fn restore(&mut self, content: StoredContent, here: &VolumeSituation) {
        let Some(directory) = self.current().cloned() else { return };
        // The new snapshot must not push out the one that the user has meant.
        let newest = Vec::from_iter(self.ledger.history().take(NEWEST_KEPT).cloned());
        newest.into_iter().for_each(|it| self.ledger.add(VolumeSnapshot { is_before_restore: true, ..it }));

        let mut start = self.new_snapshot(&directory, content, here);
        start.revision = self.ledger.snapshots.iter().find(|it| it.root == start.root).unwrap_or(&start).revision;
        self.ledger.note = Some(self.next_note(&directory.note, Some(&start), here));
        self.ledger.add(start);
        self.directory.iter_mut().for_each(|directory| directory.stage = DirectoryStage::Spent);
        self.ledger.prune();
    }

    /// Gives the volume to a device that has its last snapshot (rule 35c). `is_told`: a user has named that device.
    pub fn hand_over(&mut self, to: &VolumePeer, is_told: bool, here: &VolumeSituation) {
        let Some(directory) = self.current() else { return };
        let mut note = self.next_note(&directory.note, directory.last.as_ref(), here);
        note.home = to.device;
        note.is_automatic = !is_told;
        if is_told || self.is_readable_on(to) {
            note.arch.clone_from(&to.arch);
        }

        self.ledger.note = Some(note);
        self.directory.iter_mut().for_each(|directory| directory.stage = DirectoryStage::Spent);
    }

    /// The newest snapshot that this device has or can fetch.
    #[must_use]
    pub fn best_copy(&self, here: &VolumeSituation) -> Option<&VolumeSnapshot> {
        self.ledger.history().find(|it| here.can_fetch(it))
    }

    /// Makes this device the home, without the consent of the present one (rule 35d).
    pub fn take_over(&mut self, is_forced: bool, here: &VolumeSituation) {
        let Some(note) = &self.ledger.note else { return };
        let Some(start) = self.best_copy(here) else { return };

        let mut note = self.next_note(note, Some(start), here);
        note.home = here.me.device;
        note.arch.clone_from(&here.me.arch);
        note.takeovers = note.takeovers.saturating_add(1);
        note.forced = note.forced.saturating_add(is_forced.into());
        note.taker = Some(here.me.device);
        note.is_automatic = !is_forced;
        self.ledger.note = Some(note);
        self.tell_facts(here.me.device);
    }

    /// Notes that the home has more company than when it took over (rule 35e), or that a user has chosen it (`is_told`).
    pub fn renew(&mut self, is_told: bool, here: &VolumeSituation) {
        let Some(mut directory) = self.current().cloned() else { return };
        directory.note.is_automatic &= !is_told;
        let generation = directory.note.generation;
        self.renew_above(&mut directory, generation, here);
        self.directory = Some(directory);
    }
}
