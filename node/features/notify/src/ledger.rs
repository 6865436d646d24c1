//! The targets, the troubles, and the recent deliveries. Copies on different devices merge in any order. Reads no clock;
//! times are milliseconds since 1970.

use crate::trouble::Trouble;
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Most troubles that a device remembers. Those that were told go first.
pub(crate) const TROUBLES_MAX: usize = 256;
/// Most targets that a device takes from others, with the removed ones.
const TARGETS_STORED_MAX: usize = 1_024;
/// Troubles that have ended, or whose tasks were purged, are forgotten after eight days.
const REMEMBERED_MS: u64 = 8 * 24 * 3_600_000;

/// A target. Of two entries with one name, the greater counts.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TargetEntry {
    pub(crate) changed_ms: u64,
    /// The secret address; `None` after the removal.
    pub(crate) url: Option<String>,
    pub(crate) format: String,
    pub(crate) added_ms: u64,
    pub(crate) added_by: DeviceId,
    pub(crate) offline_after_ms: Option<u64>,
}

/// The latest deliveries to a target. One device sends at a time, so the higher version has all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DeliveryLog {
    pub(crate) version: u64,
    /// Oldest first.
    pub(crate) sent_ms: Vec<u64>,
    /// The reason why the last attempt failed.
    pub(crate) error: Option<String>,
}

/// A ledger or a part of it, as it is stored and sent.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LedgerEntries {
    targets: BTreeMap<String, TargetEntry>,
    logs: BTreeMap<String, DeliveryLog>,
    troubles: BTreeMap<String, Trouble>,
}

/// Entries by name, each with the revision of its last change on this device.
#[derive(Default)]
pub(crate) struct EntryTable<T>(BTreeMap<String, (u64, T)>);

impl<T: Clone + Default + PartialEq> EntryTable<T> {
    pub(crate) fn get(&self, name: &str) -> Option<&T> {
        self.0.get(name).map(|(_, entry)| entry)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&String, &T)> {
        self.0.iter().map(|(name, (_, entry))| (name, entry))
    }

    fn change(&mut self, revision: &mut u64, name: &str, change: impl FnOnce(&mut T)) {
        let before = self.get(name).cloned().unwrap_or_default();
        let mut entry = before.clone();
        change(&mut entry);
        if entry != before {
            *revision += 1;
            self.0.insert(name.to_owned(), (*revision, entry));
        }
    }

    fn since(&self, revision: u64) -> BTreeMap<String, T> {
        let newer = self.0.iter().filter(|(_, (changed, _))| *changed > revision);
        newer.map(|(name, (_, entry))| (name.clone(), entry.clone())).collect()
    }
}

/// The copy of this device.
#[derive(Default)]
pub(crate) struct NotifyLedger {
    pub(crate) targets: EntryTable<TargetEntry>,
    pub(crate) logs: EntryTable<DeliveryLog>,
    pub(crate) troubles: EntryTable<Trouble>,
    /// The number of changes since the node started.
    pub(crate) revision: u64,
    /// The latest observation among the forgotten troubles. Unknown ones up to that time may have been told.
    pub(crate) forgotten_ms: u64,
}

/// Whether a trouble must be remembered however old it is. That of a single task or batch mostly never ends.
fn lasts(key: &str, trouble: &Trouble) -> bool {
    trouble.is_open() && !key.starts_with("task/") && !key.starts_with("batch/")
}

impl NotifyLedger {
    pub(crate) fn change_target(&mut self, name: &str, change: impl FnOnce(&mut TargetEntry)) {
        self.targets.change(&mut self.revision, name, change);
    }

    /// Changes the log of a target, and counts its version up if that made a difference.
    pub(crate) fn change_log(&mut self, name: &str, change: impl FnOnce(&mut DeliveryLog)) {
        self.logs.change(&mut self.revision, name, |log| {
            let before = log.clone();
            change(log);
            log.version = log.version.saturating_add((*log != before).into());
        });
    }

    pub(crate) fn change_trouble(&mut self, key: &str, change: impl FnOnce(&mut Trouble)) {
        self.troubles.change(&mut self.revision, key, change);
    }

    /// The targets that were not removed.
    pub(crate) fn live_targets(&self) -> impl Iterator<Item = (&String, &TargetEntry)> {
        self.targets.iter().filter(|(_, target)| target.url.is_some())
    }

    /// The entries that have changed after a revision.
    pub(crate) fn since(&self, revision: u64) -> LedgerEntries {
        let targets = self.targets.since(revision);
        let logs = self.logs.since(revision);
        LedgerEntries { targets, logs, troubles: self.troubles.since(revision) }
    }

    pub(crate) fn merge(&mut self, other: LedgerEntries) {
        for (name, target) in other.targets {
            if self.targets.0.len() < TARGETS_STORED_MAX || self.targets.get(&name).is_some() {
                self.change_target(&name, |own| *own = target.max(own.clone()));
            }
        }
        for (name, log) in other.logs {
            if self.logs.0.len() < TARGETS_STORED_MAX || self.logs.get(&name).is_some() {
                self.logs.change(&mut self.revision, &name, |own| *own = log.max(own.clone()));
            }
        }
        for (key, trouble) in other.troubles {
            if trouble.seen_ms > self.forgotten_ms || lasts(&key, &trouble) || self.troubles.get(&key).is_some() {
                self.change_trouble(&key, |own| own.merge(trouble));
            }
        }
    }

    /// Forgets old and surplus troubles. Returns how many of them a target was still waiting for.
    pub(crate) fn prune(&mut self, now_ms: u64, is_unsent: impl Fn(&Trouble) -> bool) -> u64 {
        let rank = |(key, trouble): (&String, &Trouble)| {
            let lasts = lasts(key, trouble);
            let is_recent = lasts || trouble.seen_ms.saturating_add(REMEMBERED_MS) > now_ms;
            (is_recent, is_unsent(trouble), lasts, trouble.seen_ms, key.clone())
        };

        let mut ranked: Vec<_> = self.troubles.iter().map(rank).collect();
        ranked.sort_unstable();
        let old = ranked.partition_point(|(is_recent, ..)| !is_recent);
        ranked.truncate(old.max(ranked.len().saturating_sub(TROUBLES_MAX)));

        let mut unsent = 0;
        for (_, is_unsent, _, seen_ms, key) in ranked {
            self.troubles.0.remove(&key);
            self.forgotten_ms = self.forgotten_ms.max(seen_ms.min(now_ms));
            unsent += u64::from(is_unsent);
        }
        unsent
    }
}
