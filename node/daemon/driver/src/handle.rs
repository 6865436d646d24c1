//! The interface of the driver for the rest of the node: a cheap clone that sends requests over a bounded channel and
//! waits for the answers. Uses the scheduler's types and knows nothing about HTTP, JSON or terminals.

pub mod answer;
pub mod ended_tasks;
pub mod pending;
pub mod queries;
pub(crate) mod request;
pub mod restart_drain;
pub(crate) mod status;
pub(crate) mod waiters;
pub(crate) mod waits;
pub mod weak_handle;

use crate::event_loop::shutdown::StopOutcome;
use crate::event_loop::state::Driver;
use crate::handle::answer::{ReplySender, answer};
use crate::handle::request::DriverRequest;
use crate::handle::weak_handle::WeakHandle;
use crate::tasks::guests::GuestLookup;
use rc_node_device::name::DeviceName;
use rc_node_model::reports::DriverError;
use rc_node_model::task::trace::TraceIds;
use rc_node_runner::live::LiveFeeds;
use rc_node_runner::programs::ProgramSurvey;
use rc_node_store::blobs::BlobRepository;
use rc_node_telemetry::events::EventLog;
use rc_node_telemetry::otlp::SpanExporter;
use rc_scheduler::SchedulerEvent;
use std::sync::Arc;
use tokio::sync::{broadcast, mpsc, oneshot};

/// A handle to the driver. Requests wait for room in a bounded queue; when the node stops, they all end with
/// [`DriverError::Stopping`].
#[derive(Clone, Debug)]
pub struct DriverHandle {
    requests: RequestSender,
    news: broadcast::Sender<SchedulerEvent>,
    log: EventLog,
    pub(crate) traces: Arc<TraceIds>,
    pub(crate) spans: Option<SpanExporter>,
    blobs: BlobRepository,
    live: LiveFeeds,
    pub(crate) device: Arc<DeviceAccess>,
}

/// The facts about this device that a [`DriverHandle`] looks up outside the driver's loop.
pub struct DeviceAccess {
    /// The name in status reports.
    pub name: DeviceName,
    /// Tells whether this device is a guest, which may not read private output.
    pub guests: GuestLookup,
    /// Tells which jobs need a program of this device, so that a restart waits for them.
    pub programs: Arc<ProgramSurvey>,
}

impl std::fmt::Debug for DeviceAccess {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DeviceAccess")
    }
}

/// The sender of requests to the driver. The driver stops when no strong sender is left.
#[derive(Clone, Debug)]
enum RequestSender {
    Strong(mpsc::Sender<DriverRequest>),
    Weak(mpsc::WeakSender<DriverRequest>),
}

impl RequestSender {
    fn downgrade(&self) -> mpsc::WeakSender<DriverRequest> {
        match self {
            Self::Strong(sender) => sender.downgrade(),
            Self::Weak(sender) => sender.clone(),
        }
    }

    async fn send(&self, request: DriverRequest) -> Result<(), DriverError> {
        let sent = match self {
            Self::Strong(sender) => sender.send(request).await,
            Self::Weak(sender) => sender.upgrade().ok_or(DriverError::Stopping)?.send(request).await,
        };
        sent.map_err(|_| DriverError::Stopping)
    }
}

impl DriverHandle {
    /// Creates the first handle. Also connects the live output and the blob store, which send requests themselves.
    pub(crate) fn new(requests: mpsc::Sender<DriverRequest>, driver: &Driver, device: DeviceAccess) -> Self {
        let view = driver.core.view();
        let weak = WeakHandle(requests.downgrade());
        let live = driver.attempts.live().clone();
        live.ask(Arc::new(weak.clone()));

        let blobs = driver.attempts.blobs().clone();
        let guests = device.guests.clone();
        blobs.set_roles(move || (guests.0)());
        blobs.set_driver(view.me(), move |tasks, device| weak.share(tasks, device));

        let telemetry = &driver.telemetry;
        Self {
            requests: RequestSender::Strong(requests),
            news: telemetry.news().clone(),
            log: telemetry.events().clone(),
            traces: Arc::new(TraceIds::new(view.me(), view.incarnation())),
            spans: telemetry.spans().cloned(),
            blobs,
            live,
            device: Arc::new(device),
        }
    }

    /// A handle that does not keep the node running, not even while it waits for an answer.
    pub fn detached(&self) -> Self {
        Self { requests: RequestSender::Weak(self.requests.downgrade()), ..self.clone() }
    }

    /// A handle for a subsystem that the driver itself uses.
    #[must_use]
    pub fn weak(&self) -> WeakHandle {
        WeakHandle(self.requests.downgrade())
    }

    /// The live data of attempts.
    pub(crate) const fn live(&self) -> &LiveFeeds {
        &self.live
    }

    /// The blobs of this node.
    #[must_use]
    pub const fn blobs(&self) -> &BlobRepository {
        &self.blobs
    }

    /// The last events, also for listeners that reconnect.
    #[must_use]
    pub const fn events(&self) -> &EventLog {
        &self.log
    }

    /// Subscribes to events. A reader that is too slow misses the oldest ones and is told how many.
    #[must_use]
    pub fn watch(&self) -> broadcast::Receiver<SchedulerEvent> {
        self.news.subscribe()
    }

    /// Sends a request to the driver, and waits for its answer.
    pub(crate) async fn ask<T>(&self, request: impl FnOnce(ReplySender<T>) -> DriverRequest) -> Result<T, DriverError> {
        let (answer, answered) = oneshot::channel();
        self.requests.send(request(answer)).await?;
        answered.await.map_err(|_| DriverError::Stopping)?
    }

    /// Runs a closure in the driver and returns its result.
    pub async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut Driver) -> T + Send + 'static,
    ) -> Result<T, DriverError> {
        self.call(move |driver, reply| answer(reply, Ok(query(driver)))).await
    }

    /// Runs a closure in the driver. The closure sends the answer itself, and may do so later.
    pub async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Driver, ReplySender<T>) + Send + 'static,
    ) -> Result<T, DriverError> {
        self.ask(|answer| DriverRequest::call(answer, call)).await
    }

    /// Stops the node: informs the peers, stops attempts, writes everything to disk. Returns when that is done.
    pub async fn shutdown(&self) -> StopOutcome {
        // `Stopping` means that the node has already stopped.
        self.ask(|answer| DriverRequest::Shutdown { answer }).await.unwrap_or(StopOutcome::Closed)
    }

    /// Waits until the driver has ended.
    pub async fn closed(&self) {
        if let Some(sender) = self.requests.downgrade().upgrade() {
            sender.closed().await;
        }
    }
}
