//! The subsystems of a node that work beside its driver. Handles and the streams of other devices share them.

use crate::aliases::AliasFinder;
use crate::devices::checkup::Checkup;
use crate::downloads::UrlDownloader;
use crate::membership::MembershipRegistrar;
use crate::membership::invitations::InvitationIssuer;
use crate::notifications::NodeNotifier;
use crate::software::SoftwareProvisioner;
use crate::stats::StatsCollector;
use crate::stores::StoreExchange;
use rc_node_checkpoint::CheckpointRepository;
use rc_node_device::name::DeviceName;
use rc_node_device::policy::{OrderSender, PolicyHandle};
use rc_node_runner::live::LiveFeeds;
use rc_node_store::blobs::BlobRepository;
use std::path::Path;
use std::sync::Arc;

/// The subsystems; a clone does not keep the node running.
#[derive(Clone, Debug)]
pub(crate) struct NodeSubsystems {
    pub(crate) blobs: BlobRepository,
    pub(crate) checkpoints: CheckpointRepository,
    pub(crate) volumes: rc_node_volumes::VolumeRegistry,
    #[cfg(target_os = "linux")]
    pub(crate) views: rc_node_view::ViewHub,
    pub(crate) downloads: UrlDownloader,
    pub(crate) software: Arc<SoftwareProvisioner>,
    pub(crate) secrets: Arc<crate::secrets::SecretDistributor>,
    pub(crate) stores: StoreExchange,
    pub(crate) commands: crate::examine::CommandAccess,
    pub(crate) forwarder: rc_node_serve::ServiceForwarder,
    pub(crate) live: LiveFeeds,
    pub(crate) policy: PolicyHandle,
    pub(crate) orders: OrderSender,
    pub(crate) counter: StatsCollector,
    pub(crate) aliases: AliasFinder,
    pub(crate) notify: NodeNotifier,
    pub(crate) registrar: MembershipRegistrar,
    pub(crate) invitations: InvitationIssuer,
    pub(crate) checkup: Checkup,
    pub(crate) name: DeviceName,
    pub(crate) log_dir: Arc<Path>,
    pub(crate) permissions: Arc<crate::permissions::LivePermissions>,
}
