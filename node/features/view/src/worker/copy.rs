//! A worker's copy of a job's record, which all commands of that job share. It is only in memory, because it has the user's
//! variables.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};

use rc_node_base::locks::locked;
use rc_node_model::command::local_view::ShellState;
use rc_scheduler::{BlobHash, DeviceId};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::facts::{ViewFact, ViewQuestion};
use crate::record::JobRecord;
use crate::wire::ViewFailure;

/// The questions that the commands on this device have needed, in order.
#[derive(Default)]
pub(super) struct UsedQuestions {
    pub(super) order: Vec<ViewQuestion>,
    known: HashSet<ViewQuestion>,
    /// The origin has heard of so many.
    pub(super) reported: usize,
    /// The device that keeps a copy, and how many it has.
    pub(super) replica: Option<(DeviceId, usize)>,
}

#[derive(Default)]
pub(crate) struct RecordCopy {
    pub(crate) record: JobRecord,
    shell: OnceLock<ShellState>,
    /// The job is detached, so the copy stays for days.
    is_kept: AtomicBool,
    /// Other workers that may have content.
    pub(super) workers: Mutex<Vec<DeviceId>>,
    pub(super) used: Mutex<UsedQuestions>,
    /// The content that is being fetched, each with a token that is cancelled when that ends.
    fetches: Mutex<HashMap<BlobHash, CancellationToken>>,
}

impl RecordCopy {
    pub(crate) fn shell(&self) -> Option<&ShellState> {
        self.shell.get()
    }

    pub(super) fn set_shell(&self, shell: ShellState) {
        self.shell.get_or_init(|| shell);
    }

    pub(crate) fn is_kept(&self) -> bool {
        self.is_kept.load(Ordering::Relaxed)
    }

    pub(super) fn keep(&self) {
        self.is_kept.store(true, Ordering::Relaxed);
    }

    /// Adds facts, and returns the new ones.
    pub(super) fn merge(&self, facts: Vec<ViewFact>) -> Result<Vec<ViewFact>, ViewFailure> {
        let mut new_facts = Vec::new();
        for fact in facts {
            if self.record.note(fact.clone())? {
                new_facts.push(fact);
            }
        }
        Ok(new_facts)
    }

    pub(super) fn note_use(&self, question: &ViewQuestion) {
        let mut used = locked(&self.used);
        if !used.known.contains(question) {
            used.known.insert(question.clone());
            used.order.push(question.clone());
        }
    }

    /// Claims the fetch of some content until the guard is dropped. The error completes when another fetch of it has ended.
    pub(super) fn claim(&self, hash: BlobHash) -> Result<DropGuard, CancellationToken> {
        let mut fetches = locked(&self.fetches);
        fetches.retain(|_, ended| !ended.is_cancelled());
        if let Some(ended) = fetches.get(&hash) {
            return Err(ended.clone());
        }
        Ok(fetches.entry(hash).or_default().clone().drop_guard())
    }
}
