//! The interface of the driver for the rest of the node: a cheap clone that sends requests over a bounded channel and
//! waits for the answers. Uses the scheduler's types and knows nothing about HTTP, JSON or terminals.

use super::request::{Answer, Request};
use super::waiters::Waiter;
use super::weak_handle::WeakHandle;
use crate::base::boxed;
use crate::data::blobs::Blobs;
use crate::device::name::DeviceName;
use crate::device::policy::{Orders, PolicyHandle};
use crate::node::checkup::Checkup;
use crate::node::invitations::Invitations;
use crate::node::membership::Registrar;
use crate::observe::aliases::AliasFinder;
use crate::observe::events::EventLog;
pub use crate::observe::reports::{
    AttemptReport, DriverError, HistoryRow, Leaving, NodeStatus, PeerReport, TaskReport,
};
use crate::observe::stats::Counter;
use crate::observe::telemetry::otlp::Exporter;
use crate::observe::trace::TraceIds;
use crate::running::live::Live;
use crate::running::sandbox::SandboxReport;
use rc_scheduler::{BatchFound, BatchId, DeviceId, Event, Status, TaskId};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, broadcast, mpsc, oneshot};
use tokio::task::JoinSet;

/// Pause between two queries about a task whose record is only on other devices.
const ELSEWHERE_PAUSE: Duration = Duration::from_millis(300);
/// Number of such queries at once for one caller.
const ELSEWHERE_MAX: usize = 32;
/// Time for the devices of a large cluster to send their readings; a phone's radio may take this long to wake.
const READINGS_TIME: Duration = Duration::from_millis(250);

/// Batches, each with the number of its tasks, and the members that did not answer.
pub type BatchList = (Vec<(BatchId, u32)>, Vec<DeviceId>);

/// The answer to a submit.
#[derive(Clone, Debug)]
pub struct Accepted {
    /// The tasks' ids, in the order submitted.
    pub tasks: Vec<TaskId>,
    /// Devices that have stored all of them, starting with this one.
    pub disks: Vec<DeviceId>,
    /// The lowest number of disks that any of the tasks is on.
    pub least: usize,
}

/// A handle to the driver. Requests wait for room in a bounded queue; when the node stops, they all end with
/// [`DriverError::Stopping`].
#[derive(Clone, Debug)]
pub struct Handle {
    pub(super) requests: mpsc::Sender<Request>,
    pub(super) news: broadcast::Sender<Event>,
    pub(super) log: EventLog,
    pub(super) blobs: Blobs,
    pub(super) live: Live,
    pub(super) policy: PolicyHandle,
    pub(super) orders: Orders,
    pub(super) traces: Arc<TraceIds>,
    pub(super) counter: Counter,
    pub(super) aliases: AliasFinder,
    pub(super) spans: Option<Exporter>,
    pub(super) sandbox: Arc<SandboxReport>,
    pub(super) invitations: Invitations,
    pub(super) registrar: Registrar,
    pub(super) name: DeviceName,
    pub(super) checkup: Checkup,
}

impl Handle {
    pub(super) fn downgrade(&self) -> WeakHandle {
        WeakHandle(self.requests.downgrade())
    }

    /// The live data of attempts.
    pub(crate) const fn live(&self) -> &Live {
        &self.live
    }

    /// Searches the cluster for names and keys.
    pub(crate) const fn aliases(&self) -> &AliasFinder {
        &self.aliases
    }

    /// The devices that should store the task's record, whether they are online or not.
    pub(crate) async fn replica_set(&self, task: TaskId) -> Result<Vec<DeviceId>, DriverError> {
        self.ask(|answer| Request::ReplicaSet { task, answer }).await
    }

    /// The owner's policy of this device.
    #[must_use]
    pub const fn policy(&self) -> &PolicyHandle {
        &self.policy
    }

    /// Sends orders to the other devices of the cluster.
    #[must_use]
    pub const fn orders(&self) -> &Orders {
        &self.orders
    }

    /// Invites other devices to the cluster.
    #[must_use]
    pub const fn invitations(&self) -> &Invitations {
        &self.invitations
    }

    /// Signs who belongs to the cluster.
    #[must_use]
    pub const fn registrar(&self) -> &Registrar {
        &self.registrar
    }

    /// This device's name in the cluster.
    #[must_use]
    pub const fn name(&self) -> &DeviceName {
        &self.name
    }

    /// Asks the other devices how they see this one.
    #[must_use]
    pub const fn checkup(&self) -> &Checkup {
        &self.checkup
    }

    /// How well this device isolates commands.
    #[must_use]
    pub fn sandbox(&self) -> &SandboxReport {
        &self.sandbox
    }

    /// The blobs of this node.
    #[must_use]
    pub const fn blobs(&self) -> &Blobs {
        &self.blobs
    }

    pub(super) async fn ask<T>(&self, request: impl FnOnce(Answer<T>) -> Request) -> Result<T, DriverError> {
        let (answer, answered) = oneshot::channel();
        self.requests.send(request(answer)).await.map_err(|_| DriverError::Stopping)?;
        answered.await.map_err(|_| DriverError::Stopping)?
    }

    /// Requests cancellation of a task. Returns its status after that (`Cancelling` until its device has stopped it).
    pub async fn cancel(&self, task: TaskId) -> Result<Status, DriverError> {
        self.ask(|answer| Request::Cancel { task, answer }).await
    }

    /// Reports a task, on whatever device its record is.
    pub async fn task(&self, task: TaskId) -> Result<TaskReport, DriverError> {
        self.ask(|answer| Request::Task { task, answer }).await
    }

    /// Waits until the task has ended and reports it. Drop the future to stop waiting.
    pub async fn wait(&self, task: TaskId) -> Result<TaskReport, DriverError> {
        loop {
            let here = self.ask(|answer| Request::Wait { task, waiter: Waiter::One(answer) }).await;
            match here {
                // The record is only on other devices, so this one must ask repeatedly.
                Err(DriverError::NotFound) => {}
                here => return here,
            }
            let report = self.task(task).await?;
            if report.status.is_terminal() {
                return Ok(report);
            }
            tokio::time::sleep(ELSEWHERE_PAUSE).await;
        }
    }

    /// Waits for many tasks at once and reports each one when it has ended. Drop the receiver to stop waiting.
    pub async fn wait_many(
        &self,
        tasks: Vec<TaskId>,
    ) -> Result<mpsc::Receiver<(TaskId, Result<TaskReport, DriverError>)>, DriverError> {
        let (ended, ends) = mpsc::channel(tasks.len().max(1));
        let elsewhere = self.ask(|answer| Request::WaitMany { tasks, ended: ended.clone(), answer }).await?;
        if !elsewhere.is_empty() {
            let handle = self.clone();
            boxed::spawn(async move { handle.wait_elsewhere(elsewhere, ended).await });
        }
        Ok(ends)
    }

    /// Waits for tasks whose records are not on this device, a limited number at a time.
    async fn wait_elsewhere(self, tasks: Vec<TaskId>, ended: mpsc::Sender<(TaskId, Result<TaskReport, DriverError>)>) {
        let turns = Arc::new(Semaphore::new(ELSEWHERE_MAX));
        let mut open = tasks;
        while !open.is_empty() && !ended.is_closed() {
            let mut round = JoinSet::new();
            for task in open.drain(..) {
                let (handle, turns) = (self.clone(), Arc::clone(&turns));
                round.spawn(async move {
                    let _turn = turns.acquire().await;
                    (task, handle.task(task).await)
                });
            }
            while let Some(Ok((task, report))) = round.join_next().await {
                match report {
                    Ok(report) if !report.status.is_terminal() => open.push(task),
                    // An error means that the caller no longer waits.
                    report => drop(ended.send((task, report)).await),
                }
            }
            tokio::time::sleep(ELSEWHERE_PAUSE).await;
        }
    }

    /// Every fact of a task, in causal order.
    pub async fn history(&self, task: TaskId) -> Result<Vec<HistoryRow>, DriverError> {
        self.ask(|answer| Request::History { task, answer }).await
    }

    /// Finds at most 16 ids that start with `prefix`; `last` is the last task accepted on this device.
    pub async fn find(&self, prefix: String) -> Result<Vec<TaskId>, DriverError> {
        self.ask(|answer| Request::Find { prefix, answer }).await
    }

    /// Lists the cluster's tasks, newest first, without payloads: those with one of the statuses in `which`, or all if
    /// that is empty. Also returns the members that did not answer.
    pub async fn list(&self, limit: u32, which: Vec<Status>) -> Result<(Vec<TaskReport>, Vec<DeviceId>), DriverError> {
        self.ask(|answer| Request::List { limit, which, answer }).await
    }

    /// Lists the cluster's open tasks of one type, without payloads; and the members that did not answer.
    pub async fn open_of(&self, task_type: String) -> Result<(Vec<TaskReport>, Vec<DeviceId>), DriverError> {
        self.ask(|answer| Request::OpenOf { task_type, answer }).await
    }

    /// Retries a task that ended without a result. Returns its status after that.
    pub async fn reopen(&self, task: TaskId) -> Result<Status, DriverError> {
        self.ask(|answer| Request::Reopen { task, answer }).await
    }

    /// The state of a batch's tasks, with the ids of those that have one of the statuses in `which` and of the first
    /// one; and the members that did not answer.
    pub async fn batch(&self, batch: BatchId, which: Vec<Status>) -> Result<(BatchFound, Vec<DeviceId>), DriverError> {
        self.ask(|answer| Request::Batch { batch, which, answer }).await
    }

    /// The cluster's batches, newest first, each with the number of its tasks; and the members that did not answer.
    pub async fn batches(&self, limit: u32) -> Result<BatchList, DriverError> {
        self.ask(|answer| Request::Batches { limit, answer }).await
    }

    /// The members of the cluster, starting with this device.
    pub async fn peers(&self) -> Result<Vec<PeerReport>, DriverError> {
        self.ask(|answer| Request::Peers { answer }).await
    }

    /// Whether processor, memory and other readings of the other devices are current: in a large cluster, only while
    /// somebody looks.
    pub(crate) async fn has_readings(&self) -> bool {
        self.ask(|answer| Request::Readings { look: false, answer }).await.unwrap_or(false)
    }

    /// Keeps the readings of the other devices current for a while. If they were not, gives the devices time to send
    /// them.
    pub(crate) async fn look(&self) {
        if matches!(self.ask(|answer| Request::Readings { look: true, answer }).await, Ok(false)) {
            tokio::time::sleep(READINGS_TIME).await;
        }
    }

    /// The state of this node.
    pub async fn status(&self) -> Result<NodeStatus, DriverError> {
        self.ask(|answer| Request::Status { answer }).await
    }

    /// The text of a ticket for this cluster, with this node's addresses.
    pub async fn invite(&self) -> Result<String, DriverError> {
        self.ask(|answer| Request::Invite { answer }).await
    }

    /// Subscribes to events. A reader that is too slow misses the oldest ones and is told how many.
    #[must_use]
    pub fn watch(&self) -> broadcast::Receiver<Event> {
        self.news.subscribe()
    }

    /// Stops the node: informs the peers, stops attempts, writes everything to disk. Returns when that is done.
    pub async fn shutdown(&self) {
        // `Stopping` means that the node has already stopped.
        let _: Result<(), DriverError> = self.ask(|answer| Request::Shutdown { answer }).await;
    }
}
