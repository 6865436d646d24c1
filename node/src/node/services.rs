//! The services of a node that work beside its driver. Handles and the streams of other devices share them.

use super::checkup::Checkup;
use super::invitations::InvitationService;
use super::membership::MembershipRegistrar;
use crate::data::blobs::BlobService;
use crate::device::name::DeviceName;
use crate::device::policy::{OrderSender, PolicyHandle};
use crate::observe::aliases::AliasFinder;
use crate::observe::stats::StatsCollector;
use crate::running::live::LiveService;
use crate::running::sandbox::SandboxReport;
use std::sync::Arc;

/// The services; a clone does not keep the node running.
#[derive(Clone, Debug)]
pub(crate) struct NodeServices {
    pub(super) blobs: BlobService,
    pub(super) live: LiveService,
    pub(super) policy: PolicyHandle,
    pub(super) orders: OrderSender,
    pub(super) counter: StatsCollector,
    pub(super) aliases: AliasFinder,
    pub(super) registrar: MembershipRegistrar,
    pub(super) invitations: InvitationService,
    pub(super) checkup: Checkup,
    pub(super) name: DeviceName,
    pub(super) sandbox: Arc<SandboxReport>,
}
