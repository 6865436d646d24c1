//! Orders the commands that name the same file as a loop in the local shell would. A command waits only for commands with
//! lower numbers, so the waits form no cycle.
//!
//! A command with large files may start before earlier ones: it *overtakes* them. If it then has to wait for them, it is
//! *held up*. The caller must not count such a command against its limit, or the overtaken ones might never start.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use tokio::sync::Notify;

/// The order in which the commands in flight write their results.
#[derive(Debug, Default)]
pub struct CommitOrder {
    /// The files that each command names, by its number.
    named: RefCell<BTreeMap<u64, Vec<PathBuf>>>,
    /// Files that more than one command changes.
    contended: RefCell<HashSet<PathBuf>>,
    ended: Notify,
    /// The commands in `named` that were overtaken, and have not started.
    overtaken: RefCell<BTreeSet<u64>>,
    /// The commands that have had to wait since the last command ended, while an earlier command had not started.
    held_up: RefCell<BTreeSet<u64>>,
    more_held_up: Notify,
}

/// A command's place in the order. Dropping it lets later ones go on.
pub struct CommitTurn<'a> {
    turns: &'a CommitOrder,
    number: u64,
}

impl CommitOrder {
    /// Keeps the place of a command that a later one overtakes. It has to [enter](Self::enter) in the end.
    pub fn reserve(&self, number: u64, named: impl FnOnce() -> Vec<PathBuf>) {
        if self.overtaken.borrow_mut().insert(number) {
            self.named.borrow_mut().insert(number, named());
        }
    }

    /// The number of commands that may be waiting for one that has not started.
    pub fn held_up(&self) -> usize {
        self.held_up.borrow().len()
    }

    /// Returns when [`Self::held_up`] has grown.
    pub async fn more_held_up(&self) {
        self.more_held_up.notified().await;
    }

    /// Adds a command. All with lower numbers have entered, or have a reserved place.
    pub fn enter(&self, number: u64, named: Vec<PathBuf>) -> CommitTurn<'_> {
        self.overtaken.borrow_mut().remove(&number);
        self.named.borrow_mut().insert(number, named);
        CommitTurn { turns: self, number }
    }

    /// Whether more than one command changes this file or directory.
    pub fn is_contended(&self, path: &Path) -> bool {
        self.contended.borrow().contains(path)
    }

    /// From now on, a command that names this file starts only after the earlier ones that do.
    pub fn contend(&self, path: &Path) {
        self.contended.borrow_mut().insert(path.to_owned());
    }
}

impl CommitTurn<'_> {
    /// Waits until no earlier command names a file that `matters`.
    pub async fn wait_for(&self, matters: impl Fn(&Path) -> bool) {
        while self.is_named_earlier(&matters) {
            if self.turns.overtaken.borrow().first().is_some_and(|first| *first < self.number) {
                self.turns.held_up.borrow_mut().insert(self.number);
                self.turns.more_held_up.notify_one();
            }
            self.turns.ended.notified().await;
        }
    }

    fn is_named_earlier(&self, matters: impl Fn(&Path) -> bool) -> bool {
        self.turns.named.borrow().range(..self.number).flat_map(|(_, named)| named).any(|path| matters(path))
    }

    /// Waits until the command may start. `is_own` recognises the files that it runs for.
    pub async fn wait_to_start(&self, is_own: impl Fn(&Path) -> bool) {
        let named = self.turns.named.borrow().get(&self.number).cloned().unwrap_or_default();
        let needs_contended = |path: &Path| self.turns.is_contended(path) && named.iter().any(|named| named == path);
        self.wait_for(|path| is_own(path) || needs_contended(path)).await;
    }
}

impl Drop for CommitTurn<'_> {
    fn drop(&mut self) {
        self.turns.named.borrow_mut().remove(&self.number);
        // Every waiting command wakes up, and enters `held_up` again if it still has to wait.
        self.turns.held_up.borrow_mut().clear();
        self.turns.ended.notify_waiters();
    }
}
