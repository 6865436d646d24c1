//! Orders the commands that name the same file as a loop in the local shell would. A command waits only for earlier ones,
//! so none waits for ever.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use tokio::sync::Notify;

/// The commands under way.
#[derive(Debug, Default)]
pub struct CommitOrder {
    /// The files that each one names, by its number.
    named: RefCell<BTreeMap<u64, Vec<PathBuf>>>,
    /// Files that more than one command changes.
    contended: RefCell<HashSet<PathBuf>>,
    ended: Notify,
}

/// A command's place in the order. Dropping it lets later ones go on.
pub struct CommitTurn<'a> {
    turns: &'a CommitOrder,
    number: u64,
}

impl CommitOrder {
    /// Adds a command. Call it in the order of the numbers.
    pub fn enter(&self, number: u64, named: Vec<PathBuf>) -> CommitTurn<'_> {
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
        let must_wait =
            || self.turns.named.borrow().range(..self.number).flat_map(|(_, named)| named).any(|path| matters(path));
        while must_wait() {
            self.turns.ended.notified().await;
        }
    }

    /// Waits until the command may start. `is_own` tells the files that it runs for.
    pub async fn wait_to_start(&self, is_own: impl Fn(&Path) -> bool) {
        let own = self.turns.named.borrow().get(&self.number).cloned().unwrap_or_default();
        let is_contended =
            |path: &Path| self.turns.contended.borrow().contains(path) && own.iter().any(|own| own == path);
        self.wait_for(|path| is_own(path) || is_contended(path)).await;
    }
}

impl Drop for CommitTurn<'_> {
    fn drop(&mut self) {
        self.turns.named.borrow_mut().remove(&self.number);
        self.turns.ended.notify_waiters();
    }
}
