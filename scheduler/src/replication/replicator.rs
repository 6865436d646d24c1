//! Borrows the parts of the core that replicating records takes. Knows neither who coordinates and runs the tasks nor
//! the disk.

use super::ReplicationState;
use super::sums::SumUpdater;
use crate::core::{LocalContext, PendingWork, Scheduler};
use crate::handler::PendingSubmits;
use crate::session::PeerSessions;
use crate::store::RecordStore;

/// Sends records to the devices that should have them, and finds out what those lack.
pub(crate) struct RecordReplicator<'a> {
    pub(super) env: &'a LocalContext,
    pub(super) peers: &'a PeerSessions,
    pub(super) store: &'a mut RecordStore,
    /// Submits wait until other devices have their tasks.
    pub(super) submits: &'a mut PendingSubmits,
    pub(super) replication: &'a mut ReplicationState,
    pub(super) agenda: &'a mut PendingWork,
}

impl Scheduler {
    /// Borrows the parts that replicating records takes.
    pub(crate) const fn replicator(&mut self) -> RecordReplicator<'_> {
        let Self { env, peers, store, commands, replication, agenda, .. } = self;
        RecordReplicator { env, peers, store, submits: commands.submits_mut(), replication, agenda }
    }
}

impl RecordReplicator<'_> {
    /// Borrows the parts that the sums for digests depend on.
    pub(super) const fn summing(&mut self) -> SumUpdater<'_> {
        SumUpdater { env: self.env, members: self.peers.members(), store: self.store, sums: &mut self.replication.sums }
    }
}
