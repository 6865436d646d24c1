//! The handle of a running node: the driver's handle, and the state of each feature.
//!
//! [`NodeHandle`] and [`NodeApi`] are public, and return types of several features. So this is the only module below the
//! features that may name them. It holds their state and passes calls on; the logic stays in each feature's folder.

mod api;
mod driver_calls;
pub(crate) mod local_schedules;
mod subsystems;

pub use api::NodeApi;
pub use local_schedules::LocalSchedules;
pub(crate) use subsystems::NodeSubsystems;

use crate::aliases::AliasFinder;
use crate::devices::checkup::Checkup;
use crate::membership::MembershipRegistrar;
use crate::membership::invitations::InvitationIssuer;
use crate::notifications::NodeNotifier;
use crate::operations::keys::submit_once;
use crate::software::SoftwareProvisioner;
use crate::stores::StoreExchange;
use local_schedules::ScheduleSignals;
use rc_node_base::clock;
use rc_node_device::name::DeviceName;
use rc_node_device::policy::{OrderSender, PolicyHandle};
use rc_node_driver::event_loop::state::Driver;
use rc_node_driver::handle::DriverHandle;
use rc_node_driver::handle::pending::AcceptedTasks;
use rc_node_model::reports::DriverError;
use rc_node_model::stats::report::{StatsAsk, StatsReport};
use rc_node_notify::Notifier;
use rc_node_sandbox::SandboxReport;
use rc_scheduler::{BatchId, NewTask};
use std::sync::Arc;

/// A handle to the driver. Requests wait for room in a bounded queue; when the node stops, they all end with
/// [`DriverError::Stopping`].
#[derive(Clone, Debug)]
pub struct NodeHandle {
    driver: DriverHandle,
    pub(crate) subsystems: NodeSubsystems,
    schedule_signals: Arc<ScheduleSignals>,
}

impl NodeHandle {
    pub(crate) fn new(driver: DriverHandle, subsystems: NodeSubsystems) -> Self {
        Self { driver, subsystems, schedule_signals: Arc::default() }
    }

    pub(crate) const fn driver(&self) -> &DriverHandle {
        &self.driver
    }

    /// Runs a closure in the driver and returns its result.
    pub(crate) fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&mut Driver) -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, DriverError>> + Send {
        self.driver.query(query)
    }

    /// A handle that does not keep the node running, not even while it waits for an answer.
    pub(crate) fn detached(&self) -> Self {
        Self {
            driver: self.driver.detached(),
            subsystems: self.subsystems.clone(),
            schedule_signals: Arc::clone(&self.schedule_signals),
        }
    }

    /// Accepts all tasks or none. Answers when `disks` devices (`None`: the default) have stored them, or after 2 s
    /// with the number reached.
    ///
    /// A payload above [`PAYLOAD_BYTES_MAX`](rc_scheduler::PAYLOAD_BYTES_MAX) becomes a blob. Blobs are copied first, for as long as that makes
    /// progress, and the answer counts only the disks that have them.
    ///
    /// A task whose idempotency key a connected device already stores is not submitted again.
    ///
    /// # Errors
    /// See [`DriverError`]; no task was accepted then.
    pub async fn submit(&self, tasks: Vec<NewTask>, disks: Option<usize>) -> Result<AcceptedTasks, DriverError> {
        submit_once(self, tasks, disks, None).await
    }

    /// Submits tasks without asking other devices about their keys. `awaited` is their batch if its client waits for the end.
    pub(crate) async fn submit_unchecked(
        &self,
        tasks: Vec<NewTask>,
        disks: Option<usize>,
        awaited: Option<BatchId>,
    ) -> Result<AcceptedTasks, DriverError> {
        // Shortly after the node's start, other members may still correct its clock.
        clock::confirmed().await;
        self.declare_volumes(&tasks).await?;
        self.driver.submit(tasks, disks, awaited).await
    }

    /// Summarises the cluster's tasks of a period, as far as devices that answer still store their records.
    #[doc(hidden)]
    pub async fn stats(&self, ask: StatsAsk) -> Result<StatsReport, DriverError> {
        self.subsystems.counter.ask_all(ask, self.peers().await?).await
    }

    /// The text of a ticket for this cluster, with this node's addresses.
    pub async fn invite(&self) -> Result<String, DriverError> {
        let invitations = self.invitations().clone();
        self.query(move |_| invitations.ticket().to_string()).await
    }

    /// Signals for this node's schedule runner.
    pub(crate) const fn schedule_signals(&self) -> &Arc<ScheduleSignals> {
        &self.schedule_signals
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
    #[doc(hidden)]
    #[must_use]
    pub const fn policy(&self) -> &PolicyHandle {
        &self.subsystems.policy
    }

    /// Sends orders to the other devices of the cluster.
    #[doc(hidden)]
    #[must_use]
    pub const fn orders(&self) -> &OrderSender {
        &self.subsystems.orders
    }

    /// Invites other devices to the cluster.
    #[doc(hidden)]
    #[must_use]
    pub const fn invitations(&self) -> &InvitationIssuer {
        &self.subsystems.invitations
    }

    /// Signs the statements about the cluster's membership.
    #[doc(hidden)]
    #[must_use]
    pub const fn registrar(&self) -> &MembershipRegistrar {
        &self.subsystems.registrar
    }

    /// This device's name in the cluster.
    #[doc(hidden)]
    #[must_use]
    pub const fn name(&self) -> &DeviceName {
        &self.subsystems.name
    }

    /// Asks the other devices how they see this one.
    #[doc(hidden)]
    #[must_use]
    pub const fn checkup(&self) -> &Checkup {
        &self.subsystems.checkup
    }

    /// How well this device isolates commands.
    #[doc(hidden)]
    #[must_use]
    pub fn sandbox(&self) -> &SandboxReport {
        self.subsystems.permissions.sandbox()
    }

    /// The directory of the log.
    pub(crate) fn log_dir(&self) -> &std::path::Path {
        &self.subsystems.log_dir
    }
}
