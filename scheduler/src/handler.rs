//! Handles commands of this device's users and reports of the device itself, one file for each.

mod accepted;
mod batch;
mod capacity;
mod query;
mod readings;
mod reopen;
mod restore;
mod submit;

pub(crate) use accepted::Accepted;
pub use query::FOUND_MAX;
pub use restore::{Restore, RestoreError};
pub(crate) use submit::Submits;

use crate::core::{Agenda, Environment};
use crate::id::{DeviceId, TaskId};
use crate::message::Live;
use crate::session::Peers;
use crate::store::Store;
use crate::time::Mono;
use batch::BatchQueries;
use query::Queries;

/// The commands of this device's users that wait for their answer, and the tasks that it has accepted.
#[derive(Clone, Debug)]
pub(crate) struct Commands {
    accepted: Accepted,
    submits: Submits,
    queries: Queries,
    batch_queries: BatchQueries,
}

/// Until when a command waits for answers of other devices.
fn patience(env: &Environment) -> Mono {
    env.now() + env.config().ack_timeout
}

impl Commands {
    /// Nothing waits. `series` is the upper half of the numbers of accepted tasks, if the disk knows it.
    pub(crate) fn new(seed: [u8; 32], series: Option<u32>) -> Self {
        Self {
            accepted: Accepted::new(seed, series),
            submits: Submits::default(),
            queries: Queries::default(),
            batch_queries: BatchQueries::default(),
        }
    }

    /// The tasks that this device has accepted.
    pub(crate) const fn accepted(&self) -> &Accepted {
        &self.accepted
    }

    /// The same, to change them.
    pub(crate) const fn accepted_mut(&mut self) -> &mut Accepted {
        &mut self.accepted
    }

    /// The unanswered submits.
    pub(crate) const fn submits_mut(&mut self) -> &mut Submits {
        &mut self.submits
    }

    /// Something happened to a task: submits that wait for it are examined.
    pub(crate) fn touch(&mut self, task: TaskId) {
        self.submits.touch(task);
    }

    /// Adds the progress of an attempt to the queries that its holder has yet to answer.
    pub(crate) fn add_live(&mut self, from: DeviceId, live: &Live) {
        self.queries.add_live(from, live);
    }

    /// Answers the submits that are ready.
    pub(crate) fn flush_submits(&mut self, env: &Environment, peers: &Peers, store: &Store, agenda: &mut Agenda) {
        self.submits.flush(env, peers, store, agenda);
    }

    /// Submits whose time is up are examined.
    pub(crate) fn touch_late(&mut self, now: Mono) {
        self.submits.touch_late(now);
    }
}
