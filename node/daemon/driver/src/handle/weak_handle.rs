//! A handle to the driver that does not keep the node running, for subsystems that the driver itself uses.

use crate::attempts::attempt_settings::guest_of;
use crate::event_loop::state::Driver;
use crate::handle::answer::{ReplySender, answer};
use crate::handle::ended_tasks::ended_part;
use crate::handle::request::DriverRequest;
use crate::report;
use crate::tasks::guests::is_open_to_guest;
use async_trait::async_trait;
use rc_node_base::boxed;
use rc_node_model::reports::{DriverError, TaskReport};
use rc_node_model::stats::row::EndedPart;
use rc_node_model::task::privacy::is_private;
use rc_node_runner::live::LeaseLookup;
use rc_scheduler::{DeviceId, EndedAsk, Epoch, SchedulerView, TaskId};
use tokio::sync::{mpsc, oneshot};

/// A [`DriverHandle`](crate::handle::DriverHandle) that does not keep the node running.
#[derive(Clone, Debug)]
pub struct WeakHandle(pub(crate) mpsc::WeakSender<DriverRequest>);

impl WeakHandle {
    /// Lists a part of the ended tasks that this device reports.
    pub async fn ended_part(&self, ask: EndedAsk) -> Result<EndedPart, DriverError> {
        self.call(move |driver, to| {
            let view = driver.core.view();
            ended_part(view, &driver.disk, driver.boot.ran(view), &ask, to);
        })
        .await
    }

    /// Runs a closure in the driver that answers by itself. No answer counts as [`DriverError::Busy`].
    pub async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Driver, ReplySender<T>) + Send + 'static,
    ) -> Result<T, DriverError> {
        let (answer, answered) = oneshot::channel();
        let requests = self.0.upgrade().ok_or(DriverError::Stopping)?;
        requests.send(DriverRequest::call(answer, call)).await.map_err(|_| DriverError::Stopping)?;
        answered.await.map_err(|_| DriverError::Busy)?
    }

    /// Looks up a task in the cluster.
    pub async fn task(&self, task: TaskId) -> Result<TaskReport, DriverError> {
        let (answer, answered) = oneshot::channel();
        let requests = self.0.upgrade().ok_or(DriverError::Stopping)?;
        requests.send(DriverRequest::Task { task, answer }).await.map_err(|_| DriverError::Stopping)?;
        // A strong sender would keep the node running while the answer is awaited.
        drop(requests);
        answered.await.map_err(|_| DriverError::Stopping)?
    }

    /// Sends records to a device that has their blobs, without waiting.
    pub(crate) fn share(&self, tasks: Vec<TaskId>, device: DeviceId) {
        let this = self.clone();
        let share = move |driver: &mut Driver, to| {
            driver.share(&tasks, device);
            answer(to, Ok(()));
        };
        // An error means that the node is stopping.
        boxed::spawn(async move { drop(this.call(share).await) });
    }

    /// Reads the scheduler's state; `None` if the node is stopping.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(SchedulerView<'_>) -> T + Send + 'static,
    ) -> Option<T> {
        self.call(move |driver, to| answer(to, Ok(read(driver.core.view())))).await.ok()
    }
}

#[async_trait]
impl LeaseLookup for WeakHandle {
    async fn holder(&self, task: TaskId, epoch: Epoch) -> Option<DeviceId> {
        self.read(move |view| report::holder(view.record(task)?, epoch)).await?
    }

    async fn copies(&self, task: TaskId) -> Vec<DeviceId> {
        self.read(move |view| copies(view, task)).await.unwrap_or_default()
    }

    async fn may_follow(&self, peer: DeviceId, task: TaskId) -> bool {
        // A device that may store the tasks of others may follow any of them. Every other device is a guest.
        if self.read(move |view| view.members().may_serve(peer)).await == Some(true) {
            return true;
        }

        let Ok(report) = self.task(task).await else { return false };
        let is_open = self.read(move |view| is_open_to_guest(&report, peer, |device| view.members().may_serve(device)));
        is_open.await == Some(true)
    }
}

/// The devices that get copies of an attempt's live output: the devices that granted the lease and accepted the task,
/// or otherwise one that stores the task's record.
fn copies(view: SchedulerView<'_>, task: TaskId) -> Vec<DeviceId> {
    let Some(state) = view.record(task).map(rc_scheduler::FactRecord::resolve) else { return Vec::new() };
    let mut devices: Vec<_> = state.lease.iter().map(|lease| lease.by).collect();
    devices.extend(state.submitted.iter().map(|submitted| submitted.by));
    devices.retain(|device| may_get_copy(view, task, *device));
    devices.dedup();

    if devices.is_empty() {
        devices.extend(view.replica_set(task).into_iter().find(|device| may_get_copy(view, task, *device)));
    }
    devices
}

/// Whether another device may get a copy of a task's live output. In a certified cluster, the output of a private task must
/// not reach any guest other than the one that submitted it.
fn may_get_copy(view: SchedulerView<'_>, task: TaskId, device: DeviceId) -> bool {
    if device == view.me() {
        return false;
    }
    if !view.members().is_certified() || !view.spec(task).is_some_and(is_private) {
        return true;
    }

    view.members().may_serve(device) || guest_of(task, view) == Some(device)
}
