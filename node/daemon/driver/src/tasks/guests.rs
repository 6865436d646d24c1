//! Decides which output a guest may read. A guest is a device of a certified cluster that is neither a full member nor a
//! worker; those two roles are *trusted*.

use crate::handle::DriverHandle;
use rc_node_model::reports::TaskReport;
use rc_node_model::task::guest_mark::marked_guest;
use rc_node_model::task::privacy::is_private;
use rc_node_store::blobs::GuestTest;
use rc_scheduler::DeviceId;
use std::sync::Arc;

/// Returns a test for the current guests; `None` unless the cluster is certified.
#[derive(Clone)]
pub struct GuestLookup(pub Arc<dyn Fn() -> Option<GuestTest> + Send + Sync>);

/// Whether a guest may read the output and the work directory of a task.
pub fn is_open_to_guest(report: &TaskReport, guest: DeviceId, is_trusted: impl Fn(DeviceId) -> bool) -> bool {
    let TaskReport { spec: Some(spec), acceptor: Some(acceptor), .. } = report else { return false };
    // A member that submits a task on behalf of a guest marks it with that guest. A mark from a guest is not believed.
    let author = if is_trusted(*acceptor) { marked_guest(spec) } else { Some(*acceptor) };
    author == Some(guest) || !is_private(spec)
}

impl DriverHandle {
    /// Whether this device has the output of a task, or may fetch it from other devices.
    #[must_use]
    pub fn gets_output_of(&self, report: &TaskReport) -> bool {
        let Some(is_guest) = (self.device.guests.0)() else { return true };
        let me = self.live().me();
        !is_guest(me) || report.device == Some(me) || is_open_to_guest(report, me, |device| !is_guest(device))
    }
}
