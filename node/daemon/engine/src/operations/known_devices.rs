//! Caches the names of the cluster's devices and the task types that they offer.

use super::ClusterOperations;
use crate::node::api::NodeApi;
use rc_node_base::suggest::nearest;
use rc_node_model::api::{DeviceNames, distinct, matching};
use rc_node_model::capabilities::PROJECTS_CAPABILITY;
use rc_scheduler::{Capacity, DeviceId, TaskSpec};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Most devices that an error names.
const NAMES_SHOWN_MAX: usize = 8;
/// Device names are cached for this long; they rarely change.
const NAMES_TTL: Duration = Duration::from_secs(2);

/// The devices, and when they were read.
pub(super) type DeviceCache = Mutex<(Option<Instant>, KnownDevices)>;

/// The names of all devices, and the task types that any of them offers.
#[derive(Clone, Default)]
pub struct KnownDevices(Arc<DeviceTable>);

#[derive(Default)]
struct DeviceTable {
    /// As the devices' owners chose them; several devices may have the same.
    given: Vec<(DeviceId, String)>,
    distinct: HashMap<DeviceId, String>,
    offered: HashSet<String>,
    permissions: HashSet<String>,
    has_windows: bool,
    versions: HashSet<String>,
    /// The devices with 0.3.0 or later.
    updated: Vec<Capacity>,
}

impl DeviceNames for KnownDevices {
    fn name(&self, device: DeviceId) -> String {
        self.0.distinct.get(&device).cloned().unwrap_or_else(|| device.to_string())
    }
}

impl KnownDevices {
    /// Whether any device offers this task type.
    pub(crate) fn offers(&self, task_type: &str) -> bool {
        self.0.offered.contains(task_type)
    }

    /// Whether the owner of any device grants this permission.
    pub(crate) fn grants(&self, permission: &str) -> bool {
        self.0.permissions.contains(permission)
    }

    /// Whether any device runs Windows.
    pub(crate) fn has_windows(&self) -> bool {
        self.0.has_windows
    }

    /// Whether any member has such a version.
    pub(crate) fn has_version(&self, is_meant: fn(&str) -> bool) -> bool {
        self.0.versions.iter().any(|version| is_meant(version))
    }

    /// Whether the owner of any device with 0.3.0 or later allows this task.
    pub(crate) fn updated_device_allows(&self, spec: &TaskSpec) -> bool {
        self.0.updated.iter().any(|capacity| rc_scheduler::refusal(spec, capacity).is_none())
    }

    /// The task types that any device offers.
    pub(crate) fn types(&self) -> impl Iterator<Item = &str> {
        self.0.offered.iter().map(String::as_str)
    }

    /// Replaces device ids in a text with names.
    pub fn in_text(&self, text: &str) -> String {
        self.0.distinct.iter().fold(text.to_owned(), |text, (id, name)| text.replace(&id.to_string(), name))
    }

    /// Finds a device by its id, its name, or the first characters of its id.
    pub fn find(&self, text: &str) -> Result<DeviceId, String> {
        let given: Vec<_> = self.0.given.iter().map(|(id, name)| (*id, name.as_str())).collect();
        let found = matching(&given, text);
        match found[..] {
            [id] => Ok(id),
            [] => {
                let meant = nearest(text, self.0.distinct.values().map(String::as_str));
                let hint = meant.map_or_else(
                    || "`rc-node peers` lists the devices".to_owned(),
                    |name| format!("did you mean {name:?}?"),
                );
                Err(format!("no device of the cluster is named {text:?}; {hint}"))
            }
            _ => {
                let names: Vec<_> = found.iter().take(NAMES_SHOWN_MAX).map(|device| self.name(*device)).collect();
                Err(format!("{} devices match {text:?}; use {}", found.len(), names.join(" or ")))
            }
        }
    }
}

impl<N: NodeApi> ClusterOperations<N> {
    /// The devices' names. They may be slightly out of date, and are empty if the node does not answer.
    #[doc(hidden)]
    pub async fn names(&self) -> KnownDevices {
        let mut cached = self.0.devices.lock().await;
        let fresh = cached.0.is_some_and(|at| at.elapsed() < NAMES_TTL);
        if !fresh && let Ok(peers) = self.0.node.peers().await {
            let mut known = DeviceTable::default();
            for peer in peers {
                known.versions.extend(peer.version);
                let Some(capacity) = peer.record.map(|record| record.capacity) else { continue };
                known.updated.extend(capacity.permissions.contains(PROJECTS_CAPABILITY).then(|| capacity.clone()));
                known.has_windows |= capacity.platform == "windows";
                known.offered.extend(capacity.task_types);
                known.permissions.extend(capacity.permissions);
                known.given.push((peer.id, capacity.name));
            }

            known.distinct = distinct(known.given.iter().map(|(id, name)| (*id, name.as_str())));
            cached.1 = KnownDevices(Arc::new(known));
            cached.0 = Some(Instant::now());
        }
        cached.1.clone()
    }

    /// The names as they are now, for a name that somebody typed. A device that left and joined again has its old name,
    /// but another id.
    #[doc(hidden)]
    pub async fn names_now(&self) -> KnownDevices {
        self.forget_names().await;
        self.names().await
    }

    /// A device was renamed.
    pub(crate) async fn forget_names(&self) {
        self.0.devices.lock().await.0 = None;
    }
}
