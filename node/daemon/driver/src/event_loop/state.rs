//! The state of the driver, which consists of independent parts. Each part keeps its fields private, and the module of a
//! part does not import `Driver`.

use crate::attempts::local_attempts::LocalAttempts;
use crate::capacity::own_capacity::OwnCapacity;
use crate::disk::DiskWriter;
use crate::event_loop::boot_summary::BootSummary;
use crate::event_loop::shutdown::ShutdownState;
use crate::event_loop::timed_scheduler::TimedScheduler;
use crate::handle::pending::PendingRequests;
use crate::network::links::PeerLinks;
use crate::network::own_membership::OwnMembership;
use crate::tasks::task_index::TaskIndex;
use crate::telemetry::DriverTelemetry;
use rc_p2p::PeerId;
use tokio::sync::watch;

/// The scheduler, and the parts that carry out its effects.
pub struct Driver {
    /// Makes all decisions about tasks.
    pub core: TimedScheduler,
    /// Writes the scheduler's log entries, and the cells (small named values) in which the other parts keep their state.
    pub disk: DiskWriter,
    /// The connections to other devices.
    pub links: PeerLinks,
    /// The attempts that run on this device.
    pub attempts: LocalAttempts,
    /// The work that this device offers to do.
    pub capacity: OwnCapacity,
    /// Whether this device belongs to the cluster.
    pub membership: OwnMembership,
    /// Called when a link to a device has come up, before the scheduler learns of it.
    pub on_link_up: Box<dyn Fn(PeerId) + Send>,
    /// Signalled when the record or the liveness of any device has changed.
    pub device_changes: watch::Sender<()>,
    /// Log messages, events, metrics, spans and alerts.
    pub telemetry: DriverTelemetry,
    /// The requests that have no answer yet.
    pub requests: PendingRequests,
    /// Finds tasks by properties that the scheduler does not know.
    pub tasks: TaskIndex,
    /// The start of this node, for reports.
    pub boot: BootSummary,
    /// The stop in progress, if there is one.
    pub shutdown: ShutdownState,
}
