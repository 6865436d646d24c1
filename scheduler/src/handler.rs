//! Handles commands of this device's users and reports of the device itself, one file for each.

mod accepted;
mod annotate;
mod batch;
mod capacity;
mod query;
mod readings;
mod reopen;
mod restore;
mod submit;
mod withdraw;

pub(crate) use accepted::AcceptanceLog;
pub use query::FOUND_MAX;
pub use restore::{RestoreError, SchedulerRestore};
pub(crate) use submit::PendingSubmits;

use crate::core::{LocalContext, PendingWork};
use crate::id::{DeviceId, TaskId};
use crate::message::ProgressUpdate;
use crate::session::PeerSessions;
use crate::store::RecordStore;
use crate::time::MonoTime;
use batch::BatchQueries;
use query::OpenQueries;

/// The commands of this device's users that wait for their answer, and the tasks that it has accepted.
#[derive(Clone, Debug)]
pub(crate) struct PendingCommands {
    accepted: AcceptanceLog,
    submits: PendingSubmits,
    queries: OpenQueries,
    batch_queries: BatchQueries,
}

/// Until when a command waits for answers of other devices.
fn patience(env: &LocalContext) -> MonoTime {
    env.now() + env.config().ack_timeout
}

impl PendingCommands {
    /// Nothing waits. `series` is the upper half of the numbers of accepted tasks, if the disk knows it.
    pub(crate) fn new(seed: [u8; 32], series: Option<u32>) -> Self {
        Self {
            accepted: AcceptanceLog::new(seed, series),
            submits: PendingSubmits::default(),
            queries: OpenQueries::default(),
            batch_queries: BatchQueries::default(),
        }
    }

    /// The tasks that this device has accepted.
    pub(crate) const fn accepted(&self) -> &AcceptanceLog {
        &self.accepted
    }

    /// The same, to change them.
    pub(crate) const fn accepted_mut(&mut self) -> &mut AcceptanceLog {
        &mut self.accepted
    }

    /// The unanswered submits.
    pub(crate) const fn submits_mut(&mut self) -> &mut PendingSubmits {
        &mut self.submits
    }

    /// Something happened to a task: submits that wait for it are examined.
    pub(crate) fn touch(&mut self, task: TaskId) {
        self.submits.touch(task);
    }

    /// Adds the progress of an attempt to the queries that its holder has yet to answer.
    pub(crate) fn add_live(&mut self, from: DeviceId, live: &ProgressUpdate) {
        self.queries.add_live(from, live);
    }

    /// Answers the submits that are ready.
    pub(crate) fn flush_submits(
        &mut self,
        env: &LocalContext,
        peers: &PeerSessions,
        store: &RecordStore,
        agenda: &mut PendingWork,
    ) {
        self.submits.flush(env, peers, store, agenda);
    }

    /// Submits whose time is up are examined.
    pub(crate) fn touch_late(&mut self, now: MonoTime) {
        self.submits.touch_late(now);
    }
}
