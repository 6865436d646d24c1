//! A handle to the driver that does not keep the node running, for services that the driver itself uses.

use super::handle::DriverError;
use super::request::Request;
use crate::node::checkup::Identities;
use crate::observe::stats::{EndedPart, EndedTasks};
use crate::running::live::Leases;
use async_trait::async_trait;
use rc_scheduler::{DeviceId, EndedAsk, Epoch, TaskId};
use tokio::sync::{mpsc, oneshot};

/// A [`Handle`](super::Handle) that does not keep the node running.
#[derive(Clone, Debug)]
pub(super) struct WeakHandle(pub(super) mpsc::WeakSender<Request>);

#[async_trait]
impl Identities for WeakHandle {
    async fn is_duplicate(&self, device: DeviceId) -> Option<bool> {
        let (answer, answered) = oneshot::channel();
        self.0.upgrade()?.send(Request::Peers { answer }).await.ok()?;
        Some(answered.await.ok()?.ok()?.iter().any(|peer| peer.id == device && peer.twins))
    }
}

#[async_trait]
impl Leases for WeakHandle {
    async fn holder(&self, task: TaskId, epoch: Epoch) -> Option<DeviceId> {
        let (answer, answered) = oneshot::channel();
        self.0.upgrade()?.send(Request::Holder { task, epoch, answer }).await.ok()?;
        answered.await.ok()?.ok()?
    }

    async fn copies(&self, task: TaskId) -> Vec<DeviceId> {
        let (answer, answered) = oneshot::channel();
        let Some(requests) = self.0.upgrade() else { return Vec::new() };
        if requests.send(Request::Copies { task, answer }).await.is_err() {
            return Vec::new();
        }
        answered.await.ok().and_then(Result::ok).unwrap_or_default()
    }
}

#[async_trait]
impl EndedTasks for WeakHandle {
    async fn ended(&self, ask: EndedAsk) -> Result<EndedPart, DriverError> {
        let (answer, answered) = oneshot::channel();
        let requests = self.0.upgrade().ok_or(DriverError::Stopping)?;
        requests.send(Request::Ended { ask, answer }).await.map_err(|_| DriverError::Stopping)?;
        answered.await.map_err(|_| DriverError::Busy)?
    }
}
