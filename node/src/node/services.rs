//! The services of a node that work beside its driver. Handles and the streams of other devices share them.

use super::checkup::Checkup;
use super::invitations::Invitations;
use super::membership::Registrar;
use crate::data::blobs::Blobs;
use crate::device::name::DeviceName;
use crate::device::policy::{Orders, PolicyHandle};
use crate::observe::aliases::AliasFinder;
use crate::observe::stats::Counter;
use crate::running::live::Live;
use crate::running::sandbox::SandboxReport;
use std::sync::Arc;

/// The services; a clone does not keep the node running.
#[derive(Clone, Debug)]
pub(crate) struct NodeServices {
    pub(super) blobs: Blobs,
    pub(super) live: Live,
    pub(super) policy: PolicyHandle,
    pub(super) orders: Orders,
    pub(super) counter: Counter,
    pub(super) aliases: AliasFinder,
    pub(super) registrar: Registrar,
    pub(super) invitations: Invitations,
    pub(super) checkup: Checkup,
    pub(super) name: DeviceName,
    pub(super) sandbox: Arc<SandboxReport>,
}
