//! The state of the driver, which consists of independent parts. Each part keeps its fields private, and the module of a
//! part does not import `Driver`.

use super::boot_summary::BootSummary;
use super::disk::DiskWriter;
use super::links::PeerLinks;
use super::local_attempts::LocalAttempts;
use super::own_capacity::OwnCapacity;
use super::pending::PendingRequests;
use super::shutdown::ShutdownState;
use super::task_index::TaskIndex;
use super::telemetry::DriverTelemetry;
use super::timed_scheduler::TimedScheduler;
use crate::health::checkup::Checkup;
use crate::membership::driver::OwnMembership;

/// The scheduler, and the parts that carry out its effects.
pub(crate) struct Driver {
    /// Makes all decisions about tasks.
    pub(crate) core: TimedScheduler,
    /// Writes the scheduler's log entries, and the cells (small named values) in which the other parts keep their state.
    pub(crate) disk: DiskWriter,
    /// The connections to other devices.
    pub(crate) links: PeerLinks,
    /// The attempts that run on this device.
    pub(crate) attempts: LocalAttempts,
    /// The work that this device offers to do.
    pub(crate) capacity: OwnCapacity,
    /// Whether this device belongs to the cluster.
    pub(crate) membership: OwnMembership,
    /// Asks how the other devices see this one.
    pub(crate) checkup: Checkup,
    /// Log messages, events, metrics, spans and alerts.
    pub(crate) telemetry: DriverTelemetry,
    /// The requests that have no answer yet.
    pub(crate) requests: PendingRequests,
    /// Finds tasks by properties that the scheduler does not know.
    pub(crate) tasks: TaskIndex,
    /// The start of this node, for reports.
    pub(crate) boot: BootSummary,
    /// The stop in progress, if there is one.
    pub(crate) shutdown: ShutdownState,
}
