//! Borrows the parts of the core that are needed to choose a device for a task. Changes nothing.

use super::Coordinator;
use crate::core::{LocalContext, Scheduler};
use crate::device::DeviceRecords;
use crate::holder::{LeaseHolder, LeaseWindow};
use crate::placement::{FetchEstimates, ScoreAdjustments};
use crate::session::PeerSessions;
use crate::store::RecordStore;
use crate::task::TaskSpec;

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

impl<'a> DeviceChooser<'a> {
    /// The bonuses and costs of devices for a task.
    pub(super) const fn adjustments(&self, spec: &'a TaskSpec, fetches: &'a FetchEstimates) -> ScoreAdjustments<'a> {
        ScoreAdjustments { spec, speeds: self.coordinator.runs.speeds(), fetches }
    }
}

impl Scheduler {
    /// Borrows the parts that are needed to choose a device.
    pub(crate) fn chooser(&self) -> DeviceChooser<'_> {
        let Self { env, store, peers, devices, coordinator, holder, .. } = self;
        DeviceChooser { env, store, peers, devices, coordinator, holder, window: self.window() }
    }
}
