//! Knows the lists that guests must not read. A list is the only way to the hashes of its members, so the members need no
//! protection, and may be the files of tasks as well.

use super::repository::BlobRepository;
use rc_node_base::locks::locked;
use rc_scheduler::BlobHash;

impl BlobRepository {
    /// Replaces the withheld lists of one owner. An earlier one stays withheld while it is on this disk.
    #[doc(hidden)]
    pub fn withhold(&self, owner: &str, lists: Vec<BlobHash>) {
        let mut all = locked(&self.inner().withheld);
        let own = all.entry(owner.to_owned()).or_default();
        own.retain(|list| self.total_bytes(list).is_some());
        own.extend(lists);
    }

    /// Withholds the folders of services and schedules, which may reach this disk only later. No volume has an empty name.
    pub(super) fn withhold_folders(&self, lists: impl IntoIterator<Item = BlobHash>) {
        for list in lists {
            locked(&self.inner().withheld).entry(String::new()).or_default().insert(list);
        }
    }

    /// Whether guests must not read a blob.
    #[doc(hidden)]
    #[must_use]
    pub fn is_withheld(&self, hash: &BlobHash) -> bool {
        locked(&self.inner().withheld).values().any(|lists| lists.contains(hash))
    }
}
