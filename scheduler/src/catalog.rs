//! Merges the changes that users make to a named entry of the catalog, on any side of a split (rules 34 to 34c). Knows
//! nothing of what an entry contains.

mod local;

pub use local::LocalCatalog;

use crate::id::TaskId;
use crate::service::{DEFINITION_TYPE, KeeperStep};
use alloc::vec::Vec;

/// The task types that store schedules, services, templates and modules.
pub const ENTRY_TYPES: [&str; 4] = ["task_schedule", DEFINITION_TYPE, "flow_template", "wasm_type"];
/// Most removals of one kind that the catalog keeps: a device lists 1,000 tasks of a type, and 500 may be schedules.
pub const REMOVALS_MAX: usize = 400;

/// When each part of an entry was last changed, in milliseconds since 1970, or later than the change before.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EntryStamps {
    /// When it was added, or removed.
    pub defined: u64,
    /// When it was added or restarted.
    pub revision: u64,
    /// When its setting was changed: the pause of a schedule, or the number of a service's replicas. 0 if never.
    pub set: u64,
}

/// One version of an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EntryVersion {
    /// The open task that stores it.
    pub task: TaskId,
    /// See [`EntryStamps`].
    pub stamps: EntryStamps,
    /// It only says that the entry was removed.
    pub is_removal: bool,
}

/// The parts of an entry that a change names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum EntryEdit {
    /// The definition.
    Define,
    /// The definition and the setting.
    DefineAndSet,
    /// The setting.
    Set,
    /// The revision.
    Restart,
    /// The whole entry, which is removed.
    Remove,
    /// None: a device writes the parts of several versions into one.
    Merge,
}

/// The versions of one name that a device knows.
#[derive(Clone, Debug, Default)]
pub struct EntryHistory(Vec<EntryVersion>);

impl EntryHistory {
    /// Adds a version.
    pub fn add(&mut self, version: EntryVersion) {
        let order = |it: &EntryVersion| (it.stamps.defined, !it.is_removal, it.stamps.revision, it.stamps.set, it.task);
        self.0.insert(self.0.partition_point(|other| order(other) < order(&version)), version);
    }

    /// All versions, the oldest definition first.
    #[must_use]
    pub fn all(&self) -> &[EntryVersion] {
        &self.0
    }

    /// The latest removal.
    #[must_use]
    pub fn removal(&self) -> Option<&EntryVersion> {
        self.0.iter().rfind(|version| version.is_removal)
    }

    /// The versions that were defined after the latest removal. The last one has the definition that counts.
    #[must_use]
    pub fn standing(&self) -> &[EntryVersion] {
        &self.0[self.0.iter().rposition(|version| version.is_removal).map_or(0, |at| at + 1)..]
    }

    /// The version whose setting counts.
    #[must_use]
    pub fn setting(&self) -> Option<&EntryVersion> {
        self.standing().iter().max_by_key(|version| version.stamps.set)
    }

    /// The stamps of the version that a change makes. It counts even if this device's clock is behind.
    #[must_use]
    pub fn stamps_after(&self, edit: EntryEdit, now_ms: u64) -> EntryStamps {
        let known = self.0.iter().flat_map(|it| [it.stamps.defined, it.stamps.revision, it.stamps.set]);
        let now = known.map(|stamp| stamp.saturating_add(1)).fold(now_ms, u64::max);
        let set = self.setting().map_or(0, |version| version.stamps.set);
        let merged = EntryStamps { set, ..self.standing().last().map(|version| version.stamps).unwrap_or_default() };

        match edit {
            EntryEdit::Define | EntryEdit::Remove => EntryStamps { defined: now, revision: now, set },
            EntryEdit::DefineAndSet => EntryStamps { defined: now, revision: now, set: now },
            EntryEdit::Set => EntryStamps { set: now, ..merged },
            EntryEdit::Restart => EntryStamps { revision: now, ..merged },
            EntryEdit::Merge => merged,
        }
    }

    /// Whether the definition and the setting that count are in different versions.
    #[must_use]
    pub fn needs_merge(&self) -> bool {
        self.setting() != self.standing().last()
    }

    /// The steps that leave the latest removal, and one version that has all parts. `task_type` is that of the versions;
    /// the older definitions of a service are left to rule 33e.
    #[must_use]
    pub fn steps(&self, task_type: &str) -> Vec<KeeperStep> {
        let removed = &self.0[..(self.0.len() - self.standing().len()).saturating_sub(1)];
        let mut steps: Vec<_> = removed.iter().map(|version| KeeperStep::Cancel(version.task)).collect();

        match self.standing().split_last() {
            Some((newest, _)) if self.needs_merge() => steps.push(KeeperStep::Merge(newest.task)),
            // The device that has replaced a version cancels it first.
            Some((_, older)) if task_type != DEFINITION_TYPE => {
                steps.extend(older.iter().map(|version| KeeperStep::CancelOrphan(version.task)));
            }
            _ => {}
        }
        steps
    }
}

/// The oldest removals of one kind, beyond those that the catalog keeps.
fn surplus_removals<'a>(histories: impl Iterator<Item = &'a EntryHistory>) -> Vec<TaskId> {
    let mut removals: Vec<_> = histories.filter_map(EntryHistory::removal).collect();
    removals.sort_by_key(|removal| (removal.stamps.defined, removal.task));
    removals.iter().rev().skip(REMOVALS_MAX).map(|removal| removal.task).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn edit(history: &mut EntryHistory, edit: EntryEdit, now_ms: u64) -> EntryVersion {
        let (task, stamps) = (TaskId(u128::from(now_ms).to_be_bytes()), history.stamps_after(edit, now_ms));
        let version = EntryVersion { task, stamps, is_removal: edit == EntryEdit::Remove };
        history.add(version);
        version
    }

    #[test]
    fn a_change_counts_although_the_clock_is_behind() {
        let mut history = EntryHistory::default();
        edit(&mut history, EntryEdit::Define, 900);
        edit(&mut history, EntryEdit::Remove, 800);
        assert_eq!(history.standing(), []);

        let again = edit(&mut history, EntryEdit::Define, 700);
        assert_eq!(history.standing(), [again]);
        let set = edit(&mut history, EntryEdit::Set, 600);
        assert_eq!((history.standing().last(), history.needs_merge()), (Some(&set), false));
    }

    #[test]
    fn only_the_oldest_removals_are_dropped() {
        let removed = |now_ms| {
            let mut history = EntryHistory::default();
            edit(&mut history, EntryEdit::Remove, now_ms);
            history
        };
        let histories: Vec<_> = (1..=REMOVALS_MAX as u64 + 1).rev().map(removed).collect();
        assert_eq!(surplus_removals(histories.iter()), [TaskId(1u128.to_be_bytes())]);
        assert_eq!(surplus_removals(histories[1..].iter()), []);
    }
}
