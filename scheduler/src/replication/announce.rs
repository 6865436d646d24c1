//! Announces record hashes instead of resending facts: of two devices that both get a record from its writer, one tells
//! the other only the hash of what it has (rule 14a).

use super::RecordReplicator;
use crate::id::DeviceId;
use crate::message::{PeerMessage, RecordAnnouncement, SUMMARY_MAX};
use alloc::vec::Vec;

impl RecordReplicator<'_> {
    /// Announces the batched records to a device.
    pub(super) fn announce(&mut self, device: DeviceId) {
        if !self.peers.is_in_session(device) {
            return;
        }
        let mut entries = Vec::new();
        for task in self.replication.deliveries.take_gathered(device) {
            // Records that are not completely on disk yet are examined again when they are.
            if let Some(entry) = self.store.get(task)
                && entry.is_saved()
            {
                entries.push((task, entry.record().hash()));
            }
        }
        self.replication.deliveries.announced(device, &entries, self.env.now());
        for entries in entries.chunks(SUMMARY_MAX) {
            self.agenda
                .send(device, PeerMessage::Announce(RecordAnnouncement { entries: entries.to_vec(), reply: true }));
        }
    }

    /// Handles a peer's announcement: answers with the hashes of this device's records, once the write `horizon` is on
    /// disk, or sends the facts that the peer turns out to lack.
    pub(crate) fn handle_announce(&mut self, from: DeviceId, announce: RecordAnnouncement, horizon: u64) {
        let mut mine = Vec::new();
        for (task, theirs) in announce.entries {
            let cold = || self.store.cold().record(task).map(|cold| cold.hash);
            let (hash, all) = match self.store.get(task) {
                Some(entry) => (entry.record().hash(), entry.record().all()),
                None => (cold().unwrap_or(0), 0),
            };

            if all != 0 && hash == theirs {
                self.see_copy(task, from, all);
            } else if hash == theirs {
                // The record is evicted here. If the other side of a split changes its end, the peer must be told.
                self.store.note_stored(task, from);
            }

            if announce.reply {
                mine.push((task, hash));
                continue;
            }
            let announced = self.replication.deliveries.answered(from, task, self.env.now());
            if announced.is_some_and(|announced| announced != theirs) && hash != theirs {
                self.replication.deliveries.queue(from, task);
            }
        }

        if announce.reply {
            self.replication.deliveries.owe_answer(from, mine, horizon);
        }
    }
}
