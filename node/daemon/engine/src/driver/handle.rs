//! The interface of the driver for the rest of the node: a cheap clone that sends requests over a bounded channel and
//! waits for the answers. Uses the scheduler's types and knows nothing about HTTP, JSON or terminals.

use super::answer::{ReplySender, answer};
use super::request::DriverRequest;
use super::state::Driver;
use super::weak_handle::WeakHandle;
use crate::aliases::AliasFinder;
use crate::checkpoints::CheckpointCluster;
use crate::events::EventLog;
use crate::health::checkup::Checkup;
use crate::membership::MembershipRegistrar;
use crate::membership::invitations::InvitationIssuer;
use crate::node::subsystems::NodeSubsystems;
use crate::notifications::NodeNotifier;
use crate::schedules::driver::ScheduleSignals;
use crate::software::SoftwareProvisioner;
use crate::stores::StoreExchange;
use crate::telemetry::otlp::SpanExporter;
use rc_node_device::name::DeviceName;
use rc_node_device::policy::{OrderSender, PolicyHandle};
use rc_node_model::reports::DriverError;
use rc_node_model::trace::TraceIds;
use rc_node_notify::Notifier;
use rc_node_runner::live::LiveFeeds;
use rc_node_sandbox::SandboxReport;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::SchedulerEvent;
use std::sync::Arc;
use tokio::sync::{broadcast, mpsc, oneshot};

/// A handle to the driver. Requests wait for room in a bounded queue; when the node stops, they all end with
/// [`DriverError::Stopping`].
#[derive(Clone, Debug)]
pub struct NodeHandle {
    requests: RequestSender,
    news: broadcast::Sender<SchedulerEvent>,
    log: EventLog,
    pub(super) traces: Arc<TraceIds>,
    pub(super) spans: Option<SpanExporter>,
    pub(crate) subsystems: NodeSubsystems,
    schedule_signals: Arc<ScheduleSignals>,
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

impl NodeHandle {
    /// Creates the first handle. Also gives weak handles to the subsystems that send requests to the driver themselves.
    /// Their method `ask` only stores that handle.
    pub(super) fn new(requests: mpsc::Sender<DriverRequest>, driver: &Driver, subsystems: NodeSubsystems) -> Self {
        let weak = WeakHandle(requests.downgrade());
        subsystems.live.ask(Arc::new(weak.clone()));
        subsystems.counter.ask(Arc::new(weak.clone()));
        subsystems.stores.set_records(Box::new(weak.clone()));
        subsystems.checkup.set_driver(Box::new(weak.clone()));

        let cluster = CheckpointCluster {
            driver: weak.clone(),
            registrar: subsystems.registrar.clone(),
            policy: subsystems.policy.clone(),
        };
        let listener = cluster.clone().listener(subsystems.notify.notifier.clone(), subsystems.name.clone());
        subsystems.checkpoints.on_trouble(listener);
        subsystems.checkpoints.set_cluster(Box::new(cluster));

        let registrar = subsystems.registrar.clone();
        subsystems.blobs.set_roles(move || registrar.guest_test());
        let view = driver.core.view();
        subsystems.blobs.set_driver(view.me(), move |tasks, device| weak.share(tasks, device));

        let telemetry = &driver.telemetry;
        Self {
            requests: RequestSender::Strong(requests),
            news: telemetry.news().clone(),
            log: telemetry.events().clone(),
            traces: Arc::new(TraceIds::new(view.me(), view.incarnation())),
            spans: telemetry.spans().cloned(),
            subsystems,
            schedule_signals: Arc::default(),
        }
    }

    /// A handle that does not keep the node running, not even while it waits for an answer.
    pub(crate) fn detached(&self) -> Self {
        Self { requests: RequestSender::Weak(self.requests.downgrade()), ..self.clone() }
    }

    /// Signals for this node's schedule runner.
    pub(crate) const fn schedule_signals(&self) -> &Arc<ScheduleSignals> {
        &self.schedule_signals
    }

    /// The live data of attempts.
    pub(crate) const fn live(&self) -> &LiveFeeds {
        &self.subsystems.live
    }

    /// Searches the cluster for names and keys.
    pub(crate) const fn aliases(&self) -> &AliasFinder {
        &self.subsystems.aliases
    }

    /// Sends requests to the blob stores of the cluster.
    pub(crate) const fn stores(&self) -> &StoreExchange {
        &self.subsystems.stores
    }

    /// The connections of the agents that run here.
    #[doc(hidden)]
    pub const fn tunnels(&self) -> &rc_node_streams::tunnel::TunnelHub {
        &self.subsystems.commands.tunnels
    }

    /// The kept work directories and the terminals.
    pub(crate) const fn commands(&self) -> &crate::examine::CommandAccess {
        &self.subsystems.commands
    }

    /// Forwards the connections of services.
    pub(crate) const fn forwarder(&self) -> &rc_node_serve::ServiceForwarder {
        &self.subsystems.forwarder
    }

    /// Provides the software that tasks name.
    pub(crate) fn software(&self) -> &SoftwareProvisioner {
        &self.subsystems.software
    }

    /// The secrets of this device, and its private key.
    pub(crate) fn secrets(&self) -> &crate::secrets::SecretDistributor {
        &self.subsystems.secrets
    }

    /// Raises and clears alerts, and keeps the targets that are notified of them.
    #[doc(hidden)]
    pub const fn notifier(&self) -> &Notifier {
        &self.subsystems.notify.notifier
    }

    /// The notifier with its file.
    pub(crate) const fn node_notifier(&self) -> &NodeNotifier {
        &self.subsystems.notify
    }

    /// The owner's policy of this device.
    #[must_use]
    pub const fn policy(&self) -> &PolicyHandle {
        &self.subsystems.policy
    }

    /// Sends orders to the other devices of the cluster.
    #[must_use]
    pub const fn orders(&self) -> &OrderSender {
        &self.subsystems.orders
    }

    /// Invites other devices to the cluster.
    #[must_use]
    pub const fn invitations(&self) -> &InvitationIssuer {
        &self.subsystems.invitations
    }

    /// Signs the statements about the cluster's membership.
    #[must_use]
    pub const fn registrar(&self) -> &MembershipRegistrar {
        &self.subsystems.registrar
    }

    /// This device's name in the cluster.
    #[must_use]
    pub const fn name(&self) -> &DeviceName {
        &self.subsystems.name
    }

    /// Asks the other devices how they see this one.
    #[must_use]
    pub const fn checkup(&self) -> &Checkup {
        &self.subsystems.checkup
    }

    /// How well this device isolates commands.
    #[must_use]
    pub fn sandbox(&self) -> &SandboxReport {
        self.subsystems.permissions.sandbox()
    }

    /// The blobs of this node.
    #[must_use]
    pub const fn blobs(&self) -> &BlobRepository {
        &self.subsystems.blobs
    }

    /// The directory of the log.
    pub(crate) fn log_dir(&self) -> &std::path::Path {
        &self.subsystems.log_dir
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
    pub(crate) async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut Driver) -> T + Send + 'static,
    ) -> Result<T, DriverError> {
        self.call(move |driver, reply| answer(reply, Ok(query(driver)))).await
    }

    /// Runs a closure in the driver. The closure sends the answer itself, and may do so later.
    pub(super) async fn call<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Driver, ReplySender<T>) + Send + 'static,
    ) -> Result<T, DriverError> {
        self.ask(|answer| DriverRequest::call(answer, call)).await
    }

    /// Stops the node: informs the peers, stops attempts, writes everything to disk. Returns when that is done.
    pub async fn shutdown(&self) {
        // `Stopping` means that the node has already stopped.
        let _: Result<(), DriverError> = self.ask(|answer| DriverRequest::Shutdown { answer }).await;
    }
}
