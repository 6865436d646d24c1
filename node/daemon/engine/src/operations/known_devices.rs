//! Caches the names of the cluster's devices and the task types that they offer.

use super::ClusterOperations;
use crate::handle::NodeApi;
use rc_node_base::suggest::nearest;
use rc_node_model::api::{DeviceNames, distinct, matching};
use rc_node_model::reports::PeerReport;
use rc_scheduler::DeviceId;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Most devices that an error names.
const NAMES_SHOWN_MAX: usize = 8;
/// Device names are cached for this long; they rarely change.
const NAMES_TTL: Duration = Duration::from_secs(2);

/// The cache of [`ClusterOperations::names`].
pub(crate) type DeviceCache = Mutex<CachedDevices>;

#[derive(Default)]
pub(crate) struct CachedDevices {
    /// `None` if the devices have to be read again.
    read_at: Option<Instant>,
    devices: KnownDevices,
}

/// The names of all devices, and the task types that any of them offers.
#[derive(Clone, Default)]
pub struct KnownDevices(Arc<DeviceTable>);

#[derive(Default)]
struct DeviceTable {
    /// The names that the devices' owners chose. Several devices may have the same name.
    given: Vec<(DeviceId, String)>,
    /// A unique name for each device.
    distinct: HashMap<DeviceId, String>,
    /// The task types that any device offers.
    offered: HashSet<String>,
    permissions: HashSet<String>,
    has_windows: bool,
    speeds_permille: HashMap<DeviceId, u32>,
}

impl DeviceTable {
    fn new(peers: Vec<PeerReport>) -> Self {
        let mut table = Self::default();
        for peer in peers {
            let Some(capacity) = peer.record.map(|record| record.capacity) else { continue };
            table.has_windows |= capacity.platform == "windows";
            table.speeds_permille.extend(capacity.speed_permille.map(|speed| (peer.id, speed)));
            table.offered.extend(capacity.task_types);
            table.permissions.extend(capacity.permissions);
            table.given.push((peer.id, capacity.name));
        }

        table.distinct = distinct(table.given.iter().map(|(id, name)| (*id, name.as_str())));
        table
    }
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

    /// The speed of one core of a device; 1 if it is not known.
    pub(crate) fn speed(&self, device: DeviceId) -> f64 {
        self.0.speeds_permille.get(&device).map_or(1.0, |permille| f64::from((*permille).max(1)) / 1e3)
    }

    /// Whether any device runs Windows.
    pub(crate) fn has_windows(&self) -> bool {
        self.0.has_windows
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
                let hint = match nearest(text, self.0.distinct.values().map(String::as_str)) {
                    Some(name) => format!("did you mean {name:?}?"),
                    None => "`rc-node peers` lists the devices".to_owned(),
                };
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
    pub async fn names(&self) -> KnownDevices {
        let mut cached = self.0.devices.lock().await;
        let is_fresh = cached.read_at.is_some_and(|read_at| read_at.elapsed() < NAMES_TTL);
        if !is_fresh && let Ok(peers) = self.0.node.peers().await {
            cached.devices = KnownDevices(Arc::new(DeviceTable::new(peers)));
            cached.read_at = Some(Instant::now());
        }
        cached.devices.clone()
    }

    /// Like [`Self::names`], but bypasses the cache. Use it to look up a name that a user typed: a device that left and
    /// joined again has its old name, but another id.
    pub async fn names_now(&self) -> KnownDevices {
        self.forget_names().await;
        self.names().await
    }

    /// Invalidates the cache, for example because a device was renamed.
    pub(crate) async fn forget_names(&self) {
        self.0.devices.lock().await.read_at = None;
    }
}
