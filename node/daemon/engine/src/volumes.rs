//! Connects the crate `volumes` to the node: shows it the cluster, puts its words into this device's record, and creates
//! the volumes that tasks name.

mod operations;
pub(crate) mod revision;

pub(crate) use operations::StandingUser;

use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use crate::operations::guests::trust;
use crate::services::driver::ServiceIndex;
use crate::services::driver::records;
use async_trait::async_trait;
use rc_node_driver::hooks::TaskObserver;
use rc_node_driver::report::record_of;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::command::software_notes::software_of;
use rc_node_model::health::of_set_aside;
use rc_node_model::job::JobRef;
use rc_node_model::reports::DriverError;
use rc_node_model::task_types::volume::{VolumeUse, short_hash, volume_settings};
use rc_node_notify::TroubleReport;
use rc_node_streams::network::PeerStream;
use rc_node_volumes::{ClusterPicture, VolumeDemand, VolumeEvent, VolumeHost, VolumeRegistry};
use rc_scheduler::TaskId;
use rc_scheduler::service::{could_run, has_software};
use rc_scheduler::volume::{VOLUME_PREFIX, VolumeSettings, is_full_for, volume_permission, without_volume};
use rc_scheduler::{CommandRefusal, DeviceId, DeviceRecord, ExplanationRow, NewTask, Reason, SchedulerView, TaskSpec};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};

/// The pause before a busy driver is asked again.
const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// Lists, moves, restores and removes volumes.
pub struct VolumeOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> VolumeOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

/// The node, as its volumes see it.
pub(crate) struct VolumeNode {
    node: NodeHandle,
    changes: Mutex<watch::Receiver<()>>,
}

/// The key of a volume's trouble, or of a snapshot that was set aside.
fn trouble_key(volume: &str, snapshot: Option<u64>) -> String {
    snapshot.map_or_else(|| format!("volume/{volume}"), |number| format!("volume/{volume}/{number}"))
}

/// Stays the same for as long as this device is in the same network. Blocks.
fn network_hash() -> u64 {
    let addresses = rc_p2p::lan_addresses().into_iter().flat_map(|ip| ip.octets());
    short_hash(&Vec::from_iter(addresses))
}

/// Whether no device that could run a replica has its software. Moving the volume for such an update would stop the
/// earlier revision before the installation has succeeded.
fn awaits_software(view: SchedulerView<'_>, spec: &TaskSpec) -> bool {
    let needs = without_volume(spec);
    let is_prepared = |record: &DeviceRecord| could_run(&needs, record) && has_software(spec, &record.capacity);
    software_of(spec).is_some() && !records(view).any(is_prepared)
}

#[async_trait]
impl VolumeHost for VolumeNode {
    async fn picture(&self, demands: BTreeMap<String, VolumeDemand>) -> Option<ClusterPicture> {
        let has_volumes = !demands.is_empty();
        let network = if has_volumes { tokio::task::spawn_blocking(network_hash).await.ok()? } else { 0 };
        loop {
            let mut demands = demands.clone();
            let picture = self.node.query(move |driver| {
                // The scheduler notices a sleep only at its next input.
                driver.catch_up(rc_node_base::clock::now().mono);
                let view = driver.core.view();
                // After a failed update, the replica that counts is not that of the latest command.
                for spec in driver.tasks.observers.get::<ServiceIndex>().wanted_replicas(view) {
                    let name = volume_permission(spec).and_then(|name| name.strip_prefix(VOLUME_PREFIX));
                    if let Some(demand) = name.and_then(|name| demands.get_mut(name))
                        && !(demand.is_service && awaits_software(view, spec))
                    {
                        demand.needs = without_volume(spec);
                        demand.is_service = true;
                    }
                }

                let mut picture = ClusterPicture::of(view, &demands, driver.membership.is_leaving());
                picture.network = network;
                picture
            });

            match picture.await {
                Err(DriverError::Busy) => tokio::time::sleep(BUSY_PAUSE).await,
                picture => return picture.ok(),
            }
        }
    }

    async fn devices_changed(&self) {
        // The handle has the sender.
        drop(self.changes.lock().await.changed().await);
    }

    async fn revision(&self, volume: &str, label: &str) -> Option<rc_scheduler::BlobRef> {
        VolumeOperations::new(&crate::operations::ClusterOperations::new(self.node.clone()))
            .store_revision(volume, label)
            .await
    }

    fn report(&self, volume: &str, event: VolumeEvent) {
        let notifier = self.node.notifier();
        let device = self.node.name();
        let (key, report) = match event {
            VolumeEvent::Failing(None) => {
                return notifier.end(&trouble_key(volume, None), &format!("the volume {volume} is well again"));
            }
            VolumeEvent::Failing(Some(cause)) => {
                let report = TroubleReport::new(
                    "volume_failing",
                    &format!("the volume {volume} has a problem on {device}"),
                    &cause,
                );
                (trouble_key(volume, None), report.hint("rc-node volume ls"))
            }
            VolumeEvent::SetAside(number) => {
                let trouble = of_set_aside(volume, number, "its earlier device");
                let report =
                    TroubleReport::new("volume_set_aside", &trouble.title, &trouble.cause).field("snapshot", number);
                (
                    trouble_key(volume, Some(number)),
                    report.hint(&format!("rc-node volume get {volume} DIR --snapshot {number}")),
                )
            }
        };
        notifier.raise(&key, report.job(volume).device(&device.to_string()).field("volume", volume));
    }
}

/// Works for the volumes until it is dropped.
pub(crate) async fn run(node: NodeHandle) {
    let publish = async {
        loop {
            node.volumes().offer_changed().await;
            while matches!(
                node.query(|driver| driver.update_capacity(driver.capacity.current().clone())).await,
                Err(DriverError::Busy)
            ) {
                tokio::time::sleep(BUSY_PAUSE).await;
            }
        }
    };
    tokio::join!(node.volumes().clone().run(Arc::new(node.volume_host())), publish);
}

/// Answers a stream, unless it is a guest's.
pub(crate) async fn serve(node: NodeHandle, peer: DeviceId, stream: Box<dyn PeerStream>) {
    if [peer, node.software().me()].into_iter().all(trust(&node)) {
        node.volumes().serve(&node.volume_host(), peer, stream).await;
    }
}

/// Tells the registry when an attempt has ended, which may have used a volume.
pub(crate) struct VolumeObserver(pub(crate) VolumeRegistry);

impl TaskObserver for VolumeObserver {
    fn attempt_ended(&mut self, task: TaskId) {
        self.0.attempt_ended(task);
    }
}

impl NodeHandle {
    pub(crate) const fn volumes(&self) -> &VolumeRegistry {
        &self.subsystems.volumes
    }

    pub(crate) fn volume_host(&self) -> VolumeNode {
        VolumeNode { node: self.detached(), changes: Mutex::new(self.forwarder().changes().subscribe()) }
    }

    /// Creates the volumes that single tasks name, and stores their settings.
    pub(crate) async fn declare_volumes(&self, tasks: &[NewTask]) -> Result<(), DriverError> {
        for (name, task) in named_volumes(tasks) {
            self.declare_volume(&name, task, VolumeAuthor::Task).await?;
        }
        Ok(())
    }

    async fn declare_volume(&self, name: &str, task: &NewTask, author: VolumeAuthor) -> Result<(), DriverError> {
        let needs = without_volume(&task.spec);
        let best = self.query(move |driver| best_homes(driver.core.view(), &needs)).await?;
        let settings = |earlier: Option<&VolumeSettings>| {
            let earlier = if author != VolumeAuthor::OnlyUser { earlier } else { None };
            let mut settings = volume_settings(&task.spec, &CommandPayload::decode(&task.payload), earlier);
            settings.is_standing = author != VolumeAuthor::Task;
            settings
        };

        self.volumes().declare(&self.volume_host(), name, settings, &best).await.map_err(|cause| {
            tracing::warn!(volume = name, cause, "cannot create a volume");
            DriverError::Refused(CommandRefusal::Storage)
        })
    }
}

/// The kind of command that gives a volume its settings.
#[derive(Clone, Copy, PartialEq)]
enum VolumeAuthor {
    Task,
    /// A service or a schedule.
    Standing,
    /// The only service or schedule that names the volume is added again. Its line is complete, so it can also drop a setting.
    OnlyUser,
}

/// Each volume with the first of these tasks that names it. The run of a schedule creates none.
fn named_volumes(tasks: &[NewTask]) -> BTreeMap<String, &NewTask> {
    let is_run = |task: &NewTask| JobRef::of(&task.spec).is_scheduled();
    let users = tasks.iter().rev().filter(|task| volume_permission(&task.spec).is_some() && !is_run(task));
    users.filter_map(|task| Some((VolumeUse::of(&CommandPayload::decode(&task.payload))?.name, task))).collect()
}

/// The devices that have room for a command, or will when their tasks end; the best first.
fn best_homes(view: SchedulerView<'_>, needs: &TaskSpec) -> Vec<DeviceId> {
    let has_room = |row: &ExplanationRow| {
        row.unmet.iter().all(|unmet| unmet.reason() == Reason::Resources)
            && record_of(view, row.device).is_some_and(|record| !is_full_for(needs, &record.capacity, 0))
    };
    view.plan(needs).rows.into_iter().filter(has_room).map(|row| row.device).collect()
}
