//! Shows the devices of the cluster, gives them orders, and renames this one.

pub mod checkup;

use crate::handle::NodeApi;
use crate::membership::MembershipRegistrar;
use crate::operations::ClusterOperations;
use crate::operations::listed_devices::ListedDevices;
use checkup::{CheckupReport, PeerCheckup};
use rc_node_base::disks::disk_space::BLOB_SPARE_BYTES;
use rc_node_device::name::read_name;
use rc_node_device::policy::{DeviceOrder, OrderError, OrderSender, PolicyHandle, obey};
use rc_node_model::api::{ClusterView, DeviceNames, InvalidRequest, PeerView, PolicyView, ReasonView, distinct};
use rc_node_model::problem::{ApiProblem, ErrorCode};
use rc_node_model::reports::PeerReport;
use rc_node_model::routes::{CheckedView, CheckupView, DeviceNameView, HandlerFingerprints, HeardView, OrderOutcome};
use rc_node_model::task_types::handler_notes;
use rc_node_store::blobs::BlobRepository;
use rc_scheduler::{Blocked, DeviceId};
use std::time::Duration;

/// How often, and how many times, this device looks whether its own lists show a change.
const LOOK_EVERY: Duration = Duration::from_millis(50);
const LOOKS_MAX: u32 = 60;

/// Lists the devices, gives them orders, and renames this one.
pub struct DeviceOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> DeviceOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

impl<N: NodeApi> DeviceOperations<'_, N> {
    /// The members with current readings, and their roles if the cluster is certified.
    pub async fn list_peers(&self) -> Result<Vec<PeerView>, ApiProblem> {
        self.cluster.node().look().await;
        let peers = self.cluster.node().peers().await?;
        let mut views = PeerView::all(&peers);
        let roles = self.cluster.node().registrar().map(MembershipRegistrar::roles).unwrap_or_default();
        for (peer, view) in peers.iter().zip(&mut views) {
            let Some((role, by)) = roles.get(&peer.id) else { continue };
            view.set_membership(*role);
            view.let_in_by = by.map(|by| by.to_string());
        }
        Ok(views)
    }

    /// The versions of the handlers on the devices that state any.
    pub async fn handler_fingerprints(&self) -> Result<HandlerFingerprints, ApiProblem> {
        let peers = self.cluster.node().peers().await?;
        let records = peers.iter().filter_map(|peer| Some((peer.id, peer.record.as_ref()?)));
        let versions = records.map(|(id, record)| (id.to_string(), handler_notes::fingerprints(&record.capacity)));
        Ok(versions.filter(|(_, of_device)| !of_device.is_empty()).collect())
    }

    /// The state of the cluster, as this device sees it.
    pub async fn cluster_status(&self) -> Result<ClusterView, ApiProblem> {
        let status = self.cluster.node().status().await?;
        // Not from the remembered names: whoever asks for the state may be waiting for a device to appear.
        let peers = self.cluster.node().peers().await?;
        let mut names = distinct(peers.iter().map(|peer| (peer.id, peer.name())));
        let distinct_name = names.remove(&status.id).filter(|shown| *shown != status.name);
        let free = self.cluster.node().blobs().and_then(BlobRepository::disk_free_bytes);
        // Counting what the store would drop takes longer.
        let disk_full = free.is_some_and(|free| free < BLOB_SPARE_BYTES)
            && self.cluster.node().driver_handle().is_none_or(|node| node.stores().summary().is_disk_full());
        let view = ClusterView { distinct_name, disk_full, ..status.into() };
        Ok(match self.cluster.node().sandbox() {
            Some(sandbox) => view.with_sandbox(sandbox),
            None => view,
        })
    }

    /// Asks the other devices how they see this one.
    pub async fn check_up(&self) -> Result<CheckupView, ApiProblem> {
        let checkup = self
            .cluster
            .node()
            .checkup()
            .ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node has no network"))?;
        let (report, drops_large_packets) = tokio::join!(checkup.run(), checkup.probe_paths());
        let CheckupReport {
            multicast,
            multicast_problem,
            heard,
            rejected_by,
            outsiders,
            accepting,
            failed_dials,
            unreached,
            twins,
            relayed,
            silent,
            checked,
        } = report;

        let names = self.cluster.names().await;
        let device = |device: DeviceId| CheckedView {
            device: names.name(device),
            device_id: device.to_string(),
            relayed: relayed.contains(&device),
            ..CheckedView::default()
        };

        let answered = |PeerCheckup {
                            device: id,
                            version,
                            clock_ahead_ms,
                            hears,
                            ports,
                            seen_as,
                            translated,
                            twins,
                        }: PeerCheckup| CheckedView {
            version: Some(version),
            clock_ahead_seconds: clock_ahead_ms.map(|ms| ms as f64 / 1_000.0),
            hears,
            ports,
            seen_as: seen_as.map(|ip| ip.to_string()),
            translated,
            twins,
            ..device(id)
        };

        let heard = heard.into_iter().map(|(id, addresses)| HeardView { device_id: id.to_string(), addresses });
        Ok(CheckupView {
            multicast,
            multicast_problem,
            heard: heard.collect(),
            rejected_by,
            drops_large_packets,
            failed_dials,
            accepting: accepting.iter().map(ToString::to_string).collect(),
            outsiders: outsiders.iter().map(ToString::to_string).collect(),
            unreached,
            twins,
            devices: checked.into_iter().map(answered).chain(silent.iter().map(|id| device(*id))).collect(),
        })
    }

    /// The owner's policy of this device, and the way to send orders to others.
    pub fn policy(&self) -> Result<(&PolicyHandle, &OrderSender), ApiProblem> {
        self.cluster.node().policy().ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node has no policy"))
    }

    /// Pauses or drains any device, or ends that.
    pub async fn order_device(&self, device: &str, order: DeviceOrder) -> Result<OrderOutcome, ApiProblem> {
        let (here, orders) = self.policy()?;
        let devices = ListedDevices::of(self.cluster).await?;
        let &PeerReport { id, me, .. } = devices.find(device)?;
        let name = devices.name(id);
        let reasons: Vec<_> = if me {
            PolicyView::from(obey(here, order).await?).reasons
        } else {
            let blocked = orders.give(id, order).await.map_err(|error| {
                let hint = match error {
                    OrderError::Unreachable => {
                        "start its node or wake it, and try again when `rc-node peers` shows it online"
                    }
                    _ => "check the device with `rc-node peers`",
                };
                ApiProblem::new(ErrorCode::NoAnswer, format!("{name}: {error}")).hint(hint)
            })?;
            blocked.into_iter().map(|(by, text)| ReasonView { by, text }).collect()
        };

        self.wait_until_listed(|peer| {
            let blocked = peer.record.as_ref().map(|record| &record.capacity.blocked);
            let is_reason = |by: Blocked| reasons.iter().any(|reason| reason.by == by.word());
            let agrees = |by: Blocked| blocked.is_none_or(|blocked| blocked.contains(&by) == is_reason(by));
            peer.id != id || agrees(Blocked::Paused) && agrees(Blocked::Draining)
        })
        .await;
        Ok(OrderOutcome { id: id.to_string(), name, reasons })
    }

    /// Renames this device.
    pub async fn rename_device(&self, name: &str) -> Result<DeviceNameView, ApiProblem> {
        let own = self
            .cluster
            .node()
            .name()
            .ok_or_else(|| ApiProblem::new(ErrorCode::NoRoute, "this node cannot be renamed"))?;
        let name = read_name(name).map_err(|error| InvalidRequest::new("name", error.to_string()))?;
        let saved = own.clone();
        let new = name.clone();
        let saved = tokio::task::spawn_blocking(move || saved.change(&new)).await.map_err(std::io::Error::other);
        saved.and_then(|saved| saved).map_err(|error| {
            let problem = ApiProblem::new(ErrorCode::Storage, format!("cannot save the name: {error}"));
            problem.hint("free some space on this device, and check that the node may write to its data directory")
        })?;
        self.wait_until_listed(|peer| !peer.me || peer.name() == name).await;
        self.cluster.forget_names().await;
        let (name_at_next_start, decided_by) = own.returns_to().unzip();
        Ok(DeviceNameView { name, name_at_next_start, decided_by })
    }

    /// Waits until this device has heard of a change, so that the next command here does not find the old state.
    async fn wait_until_listed(&self, is_current: impl Fn(&PeerReport) -> bool) {
        for _ in 0..LOOKS_MAX {
            match self.cluster.node().peers().await {
                Ok(peers) if !peers.iter().all(&is_current) => tokio::time::sleep(LOOK_EVERY).await,
                _ => return,
            }
        }
    }
}
