//! The public methods of [`NodeHandle`] that the driver answers alone.

use super::NodeHandle;
use rc_node_driver::event_loop::shutdown::StopOutcome;
use rc_node_driver::handle::queries::BatchList;
use rc_node_model::explanation::TaskExplanation;
use rc_node_model::log_event::{AttemptProgress, LogEvent};
use rc_node_model::reports::{DriverError, HistoryRow, NodeStatus, PeerReport, TaskReport};
use rc_node_model::routes::RestartDrainView;
use rc_node_model::task::trace::TraceContext;
use rc_node_store::blobs::BlobRepository;
use rc_node_telemetry::events::EventLog;
use rc_node_telemetry::metrics::MetricsReport;
use rc_scheduler::{BatchFound, BatchId, DeviceId, NewTask, SchedulerEvent, Status, TaskId};
use tokio::sync::{broadcast, mpsc};

impl NodeHandle {
    /// The blobs of this node.
    #[doc(hidden)]
    #[must_use]
    pub const fn blobs(&self) -> &BlobRepository {
        self.driver.blobs()
    }

    /// The last events, also for listeners that reconnect.
    #[doc(hidden)]
    #[must_use]
    pub const fn events(&self) -> &EventLog {
        self.driver.events()
    }

    /// Subscribes to events. A reader that is too slow misses the oldest ones and is told how many.
    #[doc(hidden)]
    #[must_use]
    pub fn watch(&self) -> broadcast::Receiver<SchedulerEvent> {
        self.driver.watch()
    }

    /// Stops the node: informs the peers, stops attempts, writes everything to disk. Returns when that is done.
    ///
    /// If a handler with side effects still blocks after some seconds and the cluster has other members, this returns, but the
    /// node keeps that task and its data directory until the handler returns or the process ends.
    pub async fn shutdown(&self) {
        self.driver.shutdown().await;
    }

    /// Like [`Self::shutdown`]. If a handler that blocks keeps the node from closing, returns a future that waits for that.
    #[doc(hidden)]
    pub async fn shutdown_or_linger(&self) -> Option<impl Future<Output = ()> + use<>> {
        let driver = self.driver.clone();
        (driver.shutdown().await == StopOutcome::Lingering).then_some(async move { driver.closed().await })
    }

    /// Assigns trace ids. With a `context`, all tasks join the submitter's trace. Without one, the tasks of a batch share a
    /// new trace, and every other task gets its own. [`NodeHandle::submit`] assigns ids to tasks that have none.
    #[doc(hidden)]
    pub fn trace(&self, tasks: &mut [NewTask], context: Option<TraceContext>) {
        self.driver.trace(tasks, context);
    }

    /// Requests cancellation of a task. Returns its status after that (`Cancelling` until its device has stopped it).
    pub async fn cancel(&self, task: TaskId) -> Result<Status, DriverError> {
        self.driver.cancel(task).await
    }

    /// Retries a task that ended without a result. Returns its status after that.
    pub async fn reopen(&self, task: TaskId) -> Result<Status, DriverError> {
        self.driver.reopen(task).await
    }

    /// Every fact of a task, in causal order.
    pub async fn history(&self, task: TaskId) -> Result<Vec<HistoryRow>, DriverError> {
        self.driver.history(task).await
    }

    /// Finds at most 16 ids that start with `prefix`. The word `last` finds the last task accepted on this device.
    pub async fn find(&self, prefix: String) -> Result<Vec<TaskId>, DriverError> {
        self.driver.find(prefix).await
    }

    /// Lists the cluster's tasks, newest first, without payloads: those with one of the statuses in `which`, or all if
    /// that is empty. Also returns the members that did not answer.
    pub async fn list(&self, limit: u32, which: Vec<Status>) -> Result<(Vec<TaskReport>, Vec<DeviceId>), DriverError> {
        self.driver.list(limit, which).await
    }

    /// Lists the cluster's open tasks of one type, without payloads; and the members that did not answer.
    #[doc(hidden)]
    pub async fn open_of(&self, task_type: String) -> Result<(Vec<TaskReport>, Vec<DeviceId>), DriverError> {
        self.driver.open_of(task_type).await
    }

    /// The state of a batch's tasks, with the ids of those that have one of the statuses in `which` and of the first
    /// one; and the members that did not answer.
    #[doc(hidden)]
    pub async fn batch(&self, batch: BatchId, which: Vec<Status>) -> Result<(BatchFound, Vec<DeviceId>), DriverError> {
        self.driver.batch(batch, which).await
    }

    /// The cluster's batches, newest first, each with the number of its tasks; and the members that did not answer.
    #[doc(hidden)]
    pub async fn batches(&self, limit: u32) -> Result<BatchList, DriverError> {
        self.driver.batches(limit).await
    }

    /// Explains the placement of a task.
    ///
    /// # Errors
    /// See [`DriverError`].
    #[doc(hidden)]
    pub async fn explain(&self, task: TaskId) -> Result<TaskExplanation, DriverError> {
        self.driver.explain(task).await
    }

    /// Explains where tasks would go if they were submitted now. Each is planned on its own: it does not occupy slots
    /// for the next.
    ///
    /// # Errors
    /// See [`DriverError`]: [`NodeHandle::submit`] would refuse the tasks as well. Does not check for blobs.
    #[doc(hidden)]
    pub async fn plan(&self, tasks: Vec<NewTask>) -> Result<Vec<TaskExplanation>, DriverError> {
        self.driver.plan(tasks).await
    }

    /// The members of the cluster, starting with this device.
    pub async fn peers(&self) -> Result<Vec<PeerReport>, DriverError> {
        self.driver.peers().await
    }

    /// Reports a task, on whatever device its record is.
    pub async fn task(&self, task: TaskId) -> Result<TaskReport, DriverError> {
        self.driver.task(task).await
    }

    /// Waits until the task has ended and reports it. Drop the future to stop waiting.
    pub async fn wait(&self, task: TaskId) -> Result<TaskReport, DriverError> {
        self.driver.wait(task).await
    }

    /// Waits for many tasks at once and reports each one when it has ended. Drop the receiver to stop waiting.
    pub async fn wait_many(
        &self,
        tasks: Vec<TaskId>,
    ) -> Result<mpsc::Receiver<(TaskId, Result<TaskReport, DriverError>)>, DriverError> {
        self.driver.wait_many(tasks).await
    }

    /// The state of this node.
    pub async fn status(&self) -> Result<NodeStatus, DriverError> {
        self.driver.status().await
    }

    /// The metrics of this device.
    #[doc(hidden)]
    pub async fn metrics(&self) -> Result<Box<MetricsReport>, DriverError> {
        self.driver.metrics().await
    }

    /// Makes the device accept no new tasks for some seconds. The device keeps accepting tasks if a running job needs it:
    /// the job would otherwise hang, or fail on devices that lack one of its programs.
    ///
    /// Returns the tasks that a restart would interrupt.
    #[doc(hidden)]
    pub async fn drain_for_restart(&self) -> Result<RestartDrainView, DriverError> {
        self.driver.drain_for_restart().await
    }

    /// Like [`Self::drain_for_restart`], but the device stays drained only if it has no task left after a few seconds.
    #[doc(hidden)]
    pub async fn drain_if_idle(&self) -> Result<RestartDrainView, DriverError> {
        self.driver.drain_if_idle().await
    }

    /// Reports the output of a task so far and, with `stay`, until the task has ended. Drop the receiver to stop.
    ///
    /// # Errors
    /// As [`NodeHandle::task`].
    #[doc(hidden)]
    pub async fn logs(&self, task: TaskId, stay: bool) -> Result<mpsc::Receiver<LogEvent>, DriverError> {
        self.driver.logs(task, stay).await
    }

    /// The state of a task's running attempt, as its device reports it; `None` if that device does not answer at once.
    ///
    /// # Errors
    /// As [`NodeHandle::task`].
    #[doc(hidden)]
    pub async fn live_state(&self, task: TaskId) -> Result<Option<AttemptProgress>, DriverError> {
        self.driver.live_state(task).await
    }

    /// Whether this device has the output of a task, or may fetch it from other devices.
    #[must_use]
    #[doc(hidden)]
    pub fn gets_output_of(&self, report: &TaskReport) -> bool {
        self.driver.gets_output_of(report)
    }
}
