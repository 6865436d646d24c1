//! Copies the next input of a `map` while the commands before it run, so that its slot does not wait for the copy.
//! The next input is taken to be the oldest [unsynced](super::unsynced) blob that nobody has read.

use super::BlobStore;
use rc_node_base::disk_space::LARGE_COMMAND_SPARE_BYTES;
use rc_node_base::locks::locked;
use rc_scheduler::BlobHash;
use std::fs;
use std::path::PathBuf;

/// A shorter file is copied in a few milliseconds.
const SPARE_BYTES_MIN: u64 = 4 << 20;

impl BlobStore {
    /// The place of a blob's copy, which a start clears.
    pub(in crate::blobs) fn spare_path(&self, hash: &BlobHash) -> PathBuf {
        self.dir.join("new").join(hash.to_string())
    }

    /// Copies the next input, if the disk has plenty of room. Blocks.
    pub(in crate::blobs) fn make_spare(&self) {
        let next = {
            let mut unsynced = locked(&self.unsynced);
            let large = unsynced.iter_mut().filter(|(_, it)| it.unread_since.is_some() && it.bytes >= SPARE_BYTES_MIN);
            large
                .min_by_key(|(_, it)| it.unread_since)
                .and_then(|(hash, it)| it.unread_since.take().map(|_| (*hash, it.bytes)))
        };
        let has_room =
            |(_, bytes): &(_, u64)| self.free_bytes().is_ok_and(|free| free > 8 * bytes + LARGE_COMMAND_SPARE_BYTES);
        let Some((hash, _)) = next.filter(has_room) else { return };

        let (spare, draft) = (self.spare_path(&hash), self.spare_path(&hash).with_extension("draft"));
        let made = fs::copy(self.path(&hash), &draft).and_then(|_| fs::rename(&draft, &spare));
        if made.is_err() || !self.is_unsynced(&hash) {
            drop([draft, spare].map(fs::remove_file));
        }
    }
}
