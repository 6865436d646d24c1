//! The services of a node that work beside its driver. Handles and the streams of other devices share them.

use super::checkup::Checkup;
use super::invitations::InvitationService;
use super::membership::MembershipRegistrar;
use crate::aliases::AliasFinder;
use crate::downloads::DownloadService;
use crate::notifications::NotifyService;
use crate::software::SoftwareService;
use crate::stats::StatsCollector;
use crate::stores::StoreExchange;
use rc_node_checkpoint::CheckpointService;
use rc_node_device::name::DeviceName;
use rc_node_device::policy::{OrderSender, PolicyHandle};
use rc_node_runner::live::LiveService;
use rc_node_sandbox::SandboxReport;
use rc_node_store::blobs::BlobService;
use std::path::Path;
use std::sync::Arc;

/// The services; a clone does not keep the node running.
#[derive(Clone, Debug)]
pub(crate) struct NodeServices {
    pub(crate) blobs: BlobService,
    pub(crate) checkpoints: CheckpointService,
    pub(crate) downloads: DownloadService,
    pub(crate) software: Arc<SoftwareService>,
    pub(crate) secrets: Arc<crate::secrets::SecretService>,
    pub(crate) stores: StoreExchange,
    pub(crate) commands: crate::service::examine::CommandAccess,
    pub(crate) forwarder: rc_node_serve::ServiceForwarder,
    pub(crate) live: LiveService,
    pub(crate) policy: PolicyHandle,
    pub(crate) orders: OrderSender,
    pub(crate) counter: StatsCollector,
    pub(crate) aliases: AliasFinder,
    pub(crate) notify: NotifyService,
    pub(crate) registrar: MembershipRegistrar,
    pub(crate) invitations: InvitationService,
    pub(crate) checkup: Checkup,
    pub(crate) name: DeviceName,
    pub(crate) log_dir: Arc<Path>,
    pub(crate) sandbox: Arc<SandboxReport>,
}
