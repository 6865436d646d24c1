//! The state that all request handlers share: the node, the devices' names, and a stop signal.

use super::model::{DeviceNames, distinct, is_keeper, matching};
use super::modules::Lookup;
use super::page::Page;
use super::problem::Problem;
use super::series::Series;
use crate::base::near::nearest;
use crate::config::PageReach;
use crate::data::blobs::{Blobs, StoreLimits};
use crate::node::api::NodeApi;
use crate::observe::reports::TaskReport;
use rc_scheduler::{BatchId, DeviceId};
use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::Instant;

/// Number of batches, from the newest, that are searched for the beginning of an id.
const BATCHES_SOUGHT: u32 = 1_000;
/// Most devices that an error names.
const NAMES_SHOWN_MAX: usize = 8;
/// Device names are cached for this long; they rarely change.
const NAMES_TTL: Duration = Duration::from_secs(2);

/// The shared state; cheap to clone.
#[derive(Clone)]
pub struct App<N>(Arc<Shared<N>>);

struct Shared<N> {
    node: N,
    names: Mutex<(Option<Instant>, Names)>,
    stop: watch::Sender<bool>,
    lookup: Lookup,
    page: Arc<Page>,
    series: Series,
    schedules_changed: Notify,
}

/// The names of all devices, and the task types that any of them offers.
#[derive(Clone, Default)]
pub(super) struct Names(Arc<Known>);

#[derive(Default)]
struct Known {
    /// As the devices' owners chose them; several devices may have the same.
    given: Vec<(DeviceId, String)>,
    distinct: HashMap<DeviceId, String>,
    offered: HashSet<String>,
}

impl DeviceNames for Names {
    fn name(&self, device: DeviceId) -> String {
        self.0.distinct.get(&device).cloned().unwrap_or_else(|| device.to_string())
    }
}

impl Names {
    /// Whether any device offers this task type.
    pub(super) fn offers(&self, task_type: &str) -> bool {
        self.0.offered.contains(task_type)
    }

    /// The task types that any device offers.
    pub(super) fn types(&self) -> impl Iterator<Item = &str> {
        self.0.offered.iter().map(String::as_str)
    }

    /// Replaces device ids in a text with names.
    pub(super) fn in_text(&self, text: &str) -> String {
        self.0.distinct.iter().fold(text.to_owned(), |text, (id, name)| text.replace(&id.to_string(), name))
    }

    /// Finds a device by its id, its name, or the first characters of its id.
    pub(super) fn find(&self, text: &str) -> Result<DeviceId, String> {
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

/// Whether the task only stores something, such as a template, and was not submitted by a user.
pub(super) fn only_stores(report: &TaskReport) -> bool {
    report.spec.as_ref().is_some_and(|spec| is_keeper(&spec.task_type))
}

impl<N: NodeApi> App<N> {
    /// Creates the state for `node`. The receiver reports a request to stop.
    #[must_use]
    pub fn new(node: N) -> (Self, watch::Receiver<bool>) {
        let (stop, stopped) = watch::channel(false);
        let shared = Shared {
            node,
            names: Mutex::default(),
            stop,
            lookup: Lookup::default(),
            page: Arc::default(),
            series: Series::default(),
            schedules_changed: Notify::new(),
        };
        (Self(Arc::new(shared)), stopped)
    }

    /// Opens the web page on the HTTP port `address`.
    pub fn open_page(&self, reach: PageReach, address: SocketAddr, is_encrypted: bool, data_dir: &Path) {
        self.0.page.open(reach, address, is_encrypted, data_dir);
    }

    pub(super) fn page(&self) -> &Arc<Page> {
        &self.0.page
    }

    pub(super) fn series(&self) -> &Series {
        &self.0.series
    }

    /// Notified when a schedule is stored on this device.
    pub(super) fn schedules_changed(&self) -> &Notify {
        &self.0.schedules_changed
    }

    pub(super) fn lookup(&self) -> &Lookup {
        &self.0.lookup
    }

    pub(super) fn node(&self) -> &N {
        &self.0.node
    }

    /// Longest payload that the node accepts, in bytes.
    pub(super) fn payload_bytes_max(&self) -> u64 {
        let default = || StoreLimits::default().payload_bytes_max;
        self.0.node.blobs().map_or_else(default, Blobs::payload_bytes_max)
    }

    pub(super) fn stop(&self) {
        self.0.stop.send_replace(true);
    }

    /// The devices' names. They may be slightly out of date, and are empty if the node does not answer.
    pub(super) async fn names(&self) -> Names {
        let mut cached = self.0.names.lock().await;
        let fresh = cached.0.is_some_and(|at| at.elapsed() < NAMES_TTL);
        if !fresh && let Ok(peers) = self.0.node.peers().await {
            let mut known = Known::default();
            for peer in peers {
                let Some(capacity) = peer.record.map(|record| record.capacity) else { continue };
                known.offered.extend(capacity.task_types);
                known.given.push((peer.id, capacity.name));
            }
            known.distinct = distinct(known.given.iter().map(|(id, name)| (*id, name.as_str())));
            cached.1 = Names(Arc::new(known));
            cached.0 = Some(Instant::now());
        }
        cached.1.clone()
    }

    /// The names as they are now, for a name that somebody typed. A device that left and joined again has its old name,
    /// but another id.
    pub(super) async fn names_now(&self) -> Names {
        self.forget_names().await;
        self.names().await
    }

    /// A device was renamed.
    pub(super) async fn forget_names(&self) {
        self.0.names.lock().await.0 = None;
    }

    /// The cluster's batches, newest first, without the parts of large ones.
    pub(super) async fn newest_batches(&self) -> Result<Vec<BatchId>, Problem> {
        let (batches, _) = self.0.node.batches(BATCHES_SOUGHT).await?;
        Ok(batches.into_iter().map(|(batch, _)| batch).filter(|batch| batch.whole() == *batch).collect())
    }
}
