//! Borrows the parts of the core that choosing a device for a task takes. Only computes: it changes nothing.

use super::Coordinator;
use crate::core::{LocalContext, Scheduler};
use crate::device::DeviceRecords;
use crate::holder::{LeaseHolder, LeaseWindow};
use crate::session::PeerSessions;
use crate::store::RecordStore;

/// Chooses devices for tasks of this coordinator.
pub(crate) struct DeviceChooser<'a> {
    pub(super) env: &'a LocalContext,
    pub(super) store: &'a RecordStore,
    pub(super) peers: &'a PeerSessions,
    pub(super) devices: &'a DeviceRecords,
    pub(super) coordinator: &'a Coordinator,
    pub(super) holder: &'a LeaseHolder,
    /// How many leases this device accepts.
    pub(super) window: LeaseWindow<'a>,
}

impl Scheduler {
    /// Borrows the parts that choosing a device takes.
    pub(crate) fn chooser(&self) -> DeviceChooser<'_> {
        let Self { env, store, peers, devices, coordinator, holder, .. } = self;
        DeviceChooser { env, store, peers, devices, coordinator, holder, window: self.window() }
    }
}
