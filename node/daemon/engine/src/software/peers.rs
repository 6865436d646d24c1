//! The members of the cluster as far as software is concerned, and calls to one or all of them.

use super::wire::{self, CallOutcome, DeviceSoftware, SoftwareAnswer, SoftwareCall};
use super::{PLATFORM_NOTE, serve};
use crate::handle::NodeHandle;
use futures_util::future::join_all;
use rc_node_model::api::{DeviceState, distinct};
use rc_node_model::command::software_request::SoftwareRequest;
use rc_node_model::member_role::MembershipRole;
use rc_node_model::reports::DriverError;
use rc_node_packages::package_manager::SYSTEM_PACKAGES_PERMISSION;
use rc_node_software::SoftwarePlatform;
use rc_scheduler::{Blocked, Capacity, DeviceId, UnmetRequirement};
use std::time::Duration;
use tokio::time::timeout;

/// Time for a device to tell its state, and to delete software.
const STATUS_TIME_MAX: Duration = Duration::from_secs(3);
const CHANGE_TIME_MAX: Duration = Duration::from_secs(20);

/// A member of the cluster.
#[derive(Clone, Debug)]
pub(crate) struct SoftwarePeer {
    pub(crate) id: DeviceId,
    pub(crate) name: String,
    /// It answers, and its record is known.
    pub(crate) is_online: bool,
    /// Its owner allows software.
    pub(crate) allows: bool,
    /// `None` unless it installs software.
    pub(crate) platform: Option<SoftwarePlatform>,
    /// Why it accepts no work, apart from its load.
    pub(super) blocked: Option<String>,
    /// Its sandbox can give a command a system of its own.
    mounts_systems: bool,
    offers_system_packages: bool,
}

impl SoftwarePeer {
    /// Whether its sandbox and its owner's permissions suit a request.
    pub(super) fn could_use(&self, request: &SoftwareRequest) -> bool {
        let further = request.further();
        let has_stand_ins = self.offers_system_packages || further.apt.iter().all(|it| further.fallback(it).is_some());
        self.mounts_systems || has_stand_ins && !request.has_image()
    }
}

/// The members, starting with this device.
pub(crate) async fn members(node: &NodeHandle) -> Result<Vec<SoftwarePeer>, DriverError> {
    let peers = node.peers().await?;
    let names = distinct(peers.iter().map(|peer| (peer.id, peer.name())));
    let member = |peer: rc_node_model::reports::PeerReport| {
        let is_online = peer.me || (peer.record.is_some() && DeviceState::answers(peer.state));
        let has = peer.record.map(|record| record.capacity).unwrap_or_default();
        let blocked = |by: &Blocked| {
            UnmetRequirement::Blocked { by: *by, why: has.blocked_why.get(by).cloned().unwrap_or_default() }.to_string()
        };
        SoftwarePeer {
            id: peer.id,
            name: names.get(&peer.id).filter(|name| !name.is_empty()).cloned().unwrap_or_else(|| peer.id.to_string()),
            is_online,
            allows: has.permissions.contains(Capacity::SOFTWARE_PERMISSION),
            platform: has.notes.get(PLATFORM_NOTE).and_then(|text| text.parse().ok()),
            blocked: has.blocked.iter().find(|by| **by != Blocked::Busy).map(blocked),
            mounts_systems: has.sandbox_level >= 2,
            offers_system_packages: has.permissions.contains(SYSTEM_PACKAGES_PERMISSION),
        }
    };
    Ok(peers.into_iter().map(member).collect())
}

/// This device.
pub(super) async fn own(node: &NodeHandle) -> Result<SoftwarePeer, DriverError> {
    members(node).await?.into_iter().next().ok_or(DriverError::Stopping)
}

/// Whether a device may submit tasks, and so ask for versions to be chosen.
pub(crate) fn may_submit(node: &NodeHandle, device: DeviceId) -> bool {
    !matches!(node.registrar().roles().get(&device), Some((None | Some(MembershipRole::WorkerOnly), _)))
}

/// Sends a call to any device, also to this one.
pub(super) async fn ask(node: &NodeHandle, device: DeviceId, call: &SoftwareCall) -> CallOutcome {
    if device == node.software().me {
        return serve::answer(node.detached(), device, call.clone()).await;
    }
    wire::ask(&*node.software().network, device, call).await
}

/// The online devices that allow software, each with its state if it has answered.
pub(crate) async fn survey(node: &NodeHandle, members: &[SoftwarePeer]) -> Vec<(SoftwarePeer, Option<DeviceSoftware>)> {
    let mut asked = Vec::new();
    for peer in members.iter().filter(|peer| peer.is_online && peer.allows) {
        asked.push(async move {
            match timeout(STATUS_TIME_MAX, ask(node, peer.id, &SoftwareCall::Status)).await {
                Ok(Ok(SoftwareAnswer::Status(status))) => (peer.clone(), Some(*status)),
                _ => (peer.clone(), None),
            }
        });
    }
    join_all(asked).await
}

/// Tells all online devices that the catalog has changed. The others look again when they connect.
pub(crate) async fn announce(node: &NodeHandle, removed: Vec<String>) -> Result<(), DriverError> {
    let limit = if removed.is_empty() { STATUS_TIME_MAX } else { CHANGE_TIME_MAX };
    let call = SoftwareCall::Changed { removed };
    let mut told = Vec::new();
    for peer in members(node).await? {
        told.extend(peer.is_online.then(|| timeout(limit, ask(node, peer.id, &call))));
    }
    join_all(told).await;
    Ok(())
}

/// Names a device whose owner could allow software, and the line for that.
pub(super) fn how_to_allow<'a>(mut members: impl Iterator<Item = &'a SoftwarePeer>) -> String {
    let device = members.find(|peer| peer.is_online).map_or("a device", |peer| &peer.name);
    format!("on {device}, run: rc-node allow command,software")
}
