//! Connects the crate `volumes` to the node: shows it the cluster, puts its words into this device's record, and creates
//! the volumes that tasks name.

mod operations;

use crate::driver::NodeHandle;
use crate::software::peers::trust;
use async_trait::async_trait;
use rc_node_base::network::PeerStream;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::health::of_set_aside;
use rc_node_model::reports::DriverError;
use rc_node_model::task_types::volume::{VolumeUse, volume_settings};
use rc_node_notify::TroubleReport;
use rc_node_volumes::{ClusterPicture, VolumeEvent, VolumeHost, VolumeRegistry};
use rc_scheduler::schedule::RUN_KEY_PREFIX;
use rc_scheduler::volume::{VOLUME_PREFIX, volume_permission, without_volume};
use rc_scheduler::{CommandRefusal, DeviceId, NewTask, TaskSpec};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};

/// The pause before a busy driver is asked again.
const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// The node, as its volumes see it.
pub(crate) struct VolumeNode {
    node: NodeHandle,
    changes: Mutex<watch::Receiver<()>>,
}

/// The key of a volume's trouble, or of a snapshot that was set aside.
fn trouble_key(volume: &str, snapshot: Option<u64>) -> String {
    snapshot.map_or_else(|| format!("volume/{volume}"), |number| format!("volume/{volume}/{number}"))
}

#[async_trait]
impl VolumeHost for VolumeNode {
    async fn picture(&self, needs: BTreeMap<String, TaskSpec>) -> Option<ClusterPicture> {
        loop {
            let mut needs = needs.clone();
            let picture = self.node.query(move |driver| {
                // The scheduler notices a sleep only at its next input.
                driver.catch_up(rc_node_base::clock::now().mono);
                let view = driver.core.view();
                // After a failed update, the replica that counts is not that of the latest command.
                for spec in driver.tasks.services.wanted_replicas(view) {
                    let name = volume_permission(spec).and_then(|name| name.strip_prefix(VOLUME_PREFIX));
                    needs.extend(name.map(|name| (name.to_owned(), without_volume(spec))));
                }
                ClusterPicture::of(view, &needs, driver.membership.is_leaving())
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

    fn report(&self, volume: &str, event: VolumeEvent) {
        let (notifier, device) = (self.node.notifier(), self.node.name());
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

impl NodeHandle {
    pub(crate) const fn volumes(&self) -> &VolumeRegistry {
        &self.subsystems.volumes
    }

    pub(crate) fn volume_host(&self) -> VolumeNode {
        VolumeNode { node: self.detached(), changes: Mutex::new(self.forwarder().changes().subscribe()) }
    }

    /// Creates the volumes that tasks name, and stores their settings. `is_standing`: they are those of a service or a
    /// schedule that a user adds.
    pub(crate) async fn declare_volumes(&self, tasks: &[NewTask], is_standing: bool) -> Result<(), DriverError> {
        let is_run =
            |task: &NewTask| task.spec.idempotency_key.as_ref().is_some_and(|key| key.starts_with(RUN_KEY_PREFIX));
        let mut seen = BTreeSet::new();
        for task in tasks
            .iter()
            .filter(|task| volume_permission(&task.spec).is_some_and(|name| !is_run(task) && seen.insert(name)))
        {
            let payload = CommandPayload::decode(&task.payload);
            let Some(VolumeUse { name, .. }) = VolumeUse::of(&payload) else { continue };
            let settings = volume_settings(&task.spec, &payload, is_standing);

            let needs = without_volume(&task.spec);
            let rows = self.query(move |driver| driver.core.view().plan(&needs).rows).await?;
            let can_run = |row: &&rc_scheduler::ExplanationRow| {
                row.unmet.iter().all(|unmet| unmet.reason() == rc_scheduler::Reason::Resources)
            };
            let best: Vec<_> = rows.iter().filter(can_run).map(|row| row.device).collect();
            if let Err(cause) = self.volumes().declare(&self.volume_host(), &name, settings, &best).await {
                tracing::warn!(volume = name, cause, "cannot create a volume");
                return Err(DriverError::Refused(CommandRefusal::Storage));
            }
        }
        Ok(())
    }
}
