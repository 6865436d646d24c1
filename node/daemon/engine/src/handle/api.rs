//! The functions of a node that the API needs. Implemented by the driver's handle, and by fakes in tests.

use crate::devices::checkup::Checkup;
use crate::handle::LocalSchedules;
use crate::handle::NodeHandle;
use crate::membership::MembershipRegistrar;
use crate::membership::invitations::InvitationIssuer;
use rc_node_device::name::DeviceName;
use rc_node_device::policy::{OrderSender, PolicyHandle};
use rc_node_driver::handle::pending::AcceptedTasks;
use rc_node_model::explanation::TaskExplanation;
use rc_node_model::log_event::{AttemptProgress, LogEvent};
use rc_node_model::reports::{DriverError, HistoryRow, LeaveProgress, NodeStatus, PeerReport, TaskReport};
use rc_node_model::stats::report::{StatsAsk, StatsReport};
use rc_node_model::task::trace::{TaskTrace, TraceContext, stamp};
use rc_node_sandbox::SandboxReport;
use rc_node_store::blobs::BlobRepository;
use rc_node_telemetry::events::EventLog;
use rc_node_telemetry::metrics::MetricsReport;
use rc_scheduler::{BatchFound, BatchId, DeviceId, NewTask, Status, TaskId};
use std::future::Future;
use tokio::sync::mpsc;

macro_rules! node_api {
    ($($(#[$meta:meta])* fn $name:ident($($arg:ident: $type:ty),*) -> $out:ty;)+) => {
        /// A node, as the API sees it; see [`NodeHandle`] for what each call does.
        pub trait NodeApi: Clone + Send + Sync + 'static {
            $($(#[$meta])* fn $name(&self, $($arg: $type),*) -> impl Future<Output = Result<$out, DriverError>> + Send;)+
            /// Accepts tasks, all or none.
            fn submit(
                &self,
                tasks: Vec<NewTask>,
                disks: Option<usize>,
            ) -> impl Future<Output = Result<AcceptedTasks, DriverError>> + Send;
            /// Stops the node.
            fn shutdown(&self) -> impl Future<Output = ()> + Send;
            /// The handle of a real node, for everything that has no function here; `None` for an imitation. The
            /// functions below use it.
            fn driver_handle(&self) -> Option<&NodeHandle> {
                None
            }
            /// Storage for large data; `None` if the node has none.
            fn blobs(&self) -> Option<&BlobRepository> {
                self.driver_handle().map(NodeHandle::blobs)
            }
            /// Puts tasks into a trace. Without `context`, each task gets a trace of its own, if the node creates
            /// traces.
            fn trace(&self, tasks: &mut [NewTask], context: Option<TraceContext>) {
                if let Some(handle) = self.driver_handle() {
                    handle.trace(tasks, context);
                } else if let Some(context) = context {
                    for task in tasks {
                        stamp(task, || TaskTrace::from(context));
                    }
                }
            }
            /// The schedules that this device stores, as soon as there is one. An error if there will never be one.
            fn schedules(&self) -> impl Future<Output = Result<LocalSchedules, DriverError>> + Send {
                async { self.driver_handle().ok_or(DriverError::Stopping)?.schedules().await }
            }
            /// Whether the readings in [`Self::peers`] are current.
            fn has_readings(&self) -> impl Future<Output = bool> + Send {
                async {
                    let Some(handle) = self.driver_handle() else { return true };
                    handle.driver().has_readings().await
                }
            }
            /// Makes them current, because somebody looks at them.
            fn look(&self) -> impl Future<Output = ()> + Send {
                async {
                    if let Some(handle) = self.driver_handle() {
                        handle.driver().look().await;
                    }
                }
            }
            /// Recent events; `None` if the node records none.
            fn events(&self) -> Option<&EventLog> {
                self.driver_handle().map(NodeHandle::events)
            }
            /// How well this device isolates commands; `None` if that is unknown.
            fn sandbox(&self) -> Option<&SandboxReport> {
                self.driver_handle().map(NodeHandle::sandbox)
            }
            /// The owner policy, and a way to send orders to other devices; `None` if the node has no policy.
            fn policy(&self) -> Option<(&PolicyHandle, &OrderSender)> {
                self.driver_handle().map(|handle| (handle.policy(), handle.orders()))
            }
            /// This device's name; `None` if it cannot be changed.
            fn name(&self) -> Option<&DeviceName> {
                self.driver_handle().map(NodeHandle::name)
            }
            /// Asks the other devices how they see this one; `None` if the node cannot.
            fn checkup(&self) -> Option<&Checkup> {
                self.driver_handle().map(NodeHandle::checkup)
            }
            /// Signs who belongs to the cluster; `None` if the node cannot.
            fn registrar(&self) -> Option<&MembershipRegistrar> {
                self.driver_handle().map(NodeHandle::registrar)
            }
            /// Invites other devices; `None` if the node cannot.
            fn invitations(&self) -> Option<&InvitationIssuer> {
                self.driver_handle().map(NodeHandle::invitations)
            }
        }

        impl NodeApi for NodeHandle {
            $(fn $name(&self, $($arg: $type),*) -> impl Future<Output = Result<$out, DriverError>> + Send {
                NodeHandle::$name(self, $($arg),*)
            })+
            fn submit(
                &self,
                tasks: Vec<NewTask>,
                disks: Option<usize>,
            ) -> impl Future<Output = Result<AcceptedTasks, DriverError>> + Send {
                self.submit_unchecked(tasks, disks, None)
            }
            fn shutdown(&self) -> impl Future<Output = ()> + Send {
                NodeHandle::shutdown(self)
            }
            fn driver_handle(&self) -> Option<&NodeHandle> {
                Some(self)
            }
        }
    };
}

node_api! {
    /// Cancels a task.
    fn cancel(task: TaskId) -> Status;
    /// Retries a task that ended without a result.
    fn reopen(task: TaskId) -> Status;
    /// A task's current state.
    fn task(task: TaskId) -> TaskReport;
    /// Waits until a task's end may be reported.
    fn wait(task: TaskId) -> TaskReport;
    /// Waits for many tasks; each end arrives as soon as it may be reported.
    fn wait_many(tasks: Vec<TaskId>) -> mpsc::Receiver<(TaskId, Result<TaskReport, DriverError>)>;
    /// Every fact of a task.
    fn history(task: TaskId) -> Vec<HistoryRow>;
    /// Ids that start with `prefix`; or the newest task of this device, for `last`.
    fn find(prefix: String) -> Vec<TaskId>;
    /// The cluster's tasks with one of these statuses (empty: any), newest first, and the members that did not answer.
    fn list(limit: u32, which: Vec<Status>) -> (Vec<TaskReport>, Vec<DeviceId>);
    /// The tasks of one type that have not ended, and the members that did not answer.
    fn open_of(task_type: String) -> (Vec<TaskReport>, Vec<DeviceId>);
    /// The state of a batch's tasks, the ids of those with one of these statuses, and the members that did not answer.
    fn batch(batch: BatchId, which: Vec<Status>) -> (BatchFound, Vec<DeviceId>);
    /// The cluster's batches, newest first, and the members that did not answer.
    fn batches(limit: u32) -> (Vec<(BatchId, u32)>, Vec<DeviceId>);
    /// The members, this device first.
    fn peers() -> Vec<PeerReport>;
    /// Explains a task's placement.
    fn explain(task: TaskId) -> TaskExplanation;
    /// Shows where tasks would be placed, without submitting them.
    fn plan(tasks: Vec<NewTask>) -> Vec<TaskExplanation>;
    /// The state of this node.
    fn status() -> NodeStatus;
    /// Task statistics of a period.
    fn stats(ask: StatsAsk) -> StatsReport;
    /// This device's metrics.
    fn metrics() -> Box<MetricsReport>;
    /// A ticket for another device.
    fn invite() -> String;
    /// Removes a device that is gone for good from the members.
    fn forget(device: DeviceId) -> ();
    /// Prepares this device for leaving the cluster, and reports what is still missing.
    fn leave(force: bool) -> LeaveProgress;
    /// A task's output so far and, with `stay`, until the task ends.
    fn logs(task: TaskId, stay: bool) -> mpsc::Receiver<LogEvent>;
    /// The progress of the running attempt.
    fn live_state(task: TaskId) -> Option<AttemptProgress>;
}
