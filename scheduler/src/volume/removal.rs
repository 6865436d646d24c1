//! Removes a volume, but not the writes that the user could not know of (rule 35j). A laptop that is cut off sees a volume
//! that nobody uses, while the household goes on writing to it.

use super::ledger::VolumeLedger;
use super::situation::VolumeSituation;
use super::state::{DirectoryStage, LocalDirectory, VolumeState};
use crate::blob::BlobRef;
use crate::id::DeviceId;
use alloc::collections::BTreeSet;
use serde::{Deserialize, Serialize};

/// The knowledge of the device that has removed a volume.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RemovalNote {
    /// The devices that were offline.
    unasked: BTreeSet<DeviceId>,
    /// The content of its newest snapshot.
    newest: Option<BlobRef>,
}

impl VolumeState {
    /// Removes the volume with all its snapshots.
    pub fn remove(&mut self, here: &VolumeSituation) {
        let note =
            RemovalNote { unasked: here.offline().collect(), newest: self.ledger.history().next().map(|it| it.root) };
        let mut removal = VolumeLedger::default();
        removal.removed.extend(self.ledger.note.iter().map(|note| note.born));
        removal.removed.extend(self.ledger.snapshots.iter().map(|snapshot| snapshot.born));
        removal.removal_notes.extend(self.ledger.note.iter().map(|home| (home.born, note.clone())));
        self.merge(removal, here);
    }

    /// Decides about a directory whose volume was removed.
    pub(super) fn meet_removal(&mut self, directory: &mut LocalDirectory, here: &VolumeSituation) {
        let note = self.ledger.removal_notes.get(&directory.note.born);
        let has_unknown_writes = note.is_some_and(|note| {
            let is_known =
                !directory.is_dirty && directory.last.as_ref().is_none_or(|last| Some(last.root) == note.newest);
            note.unasked.contains(&here.me.device) && !is_known
        });
        if directory.stage != DirectoryStage::Current || here.user.is_none() && !has_unknown_writes {
            directory.stage = DirectoryStage::Spent;
            return;
        }

        // A removal is for good, so the directory goes on as a new volume with the same snapshots.
        let removed = directory.note.born;
        directory.note.born = self.ledger.next_born(here.wall_ms);
        let own = self.ledger.snapshots.iter_mut().filter(|it| it.born == removed).chain(&mut directory.last);
        own.for_each(|snapshot| snapshot.born = directory.note.born);

        if self.ledger.note.is_some() {
            directory.stage = DirectoryStage::Lost;
        } else {
            self.renew_above(directory, directory.note.generation, here);
        }
    }
}
