//! Holds the views that this device offers, and its copies of the records of other devices' views.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_model::command::local_view::{VIEWS_DIR, ViewId, ViewRef};
use rc_node_sandbox::own_paths::OwnPaths;
use rc_node_streams::network::PeerNetwork;
use rc_scheduler::{DeviceId, TaskId};
use tokio::time::Instant;

use crate::content::ContentStore;
use crate::origin::OfferedView;
use crate::wire::ViewFailure;
use crate::worker::RecordCopy;

/// A view that nothing has used for this time leaves the memory.
const IDLE_TIME: Duration = Duration::from_secs(600);
/// The same for the copy of a job that nobody waits for, whose origin may be offline for days.
const KEPT_TIME: Duration = Duration::from_secs(7 * 24 * 3600);
/// Limit on the unused copies in memory. The oldest one is dropped.
const IDLE_COPIES_MAX: usize = 32;
/// The number of workers to which the origin refers a further one.
const REFERRED_MAX: usize = 3;

/// The facts about a task that decide who gets its view.
#[derive(Clone, Debug)]
pub struct TaskStanding {
    /// The view that the task names, if the task belongs to a job of that view's origin.
    pub view: Option<ViewRef>,
    /// The devices that hold a lease of it.
    pub holders: Vec<DeviceId>,
    /// Nobody waits for it, so its inputs are replicated.
    pub is_detached: bool,
}

/// The cluster, as views see it.
#[async_trait]
pub trait ViewCluster: Send + Sync {
    /// Looks a task up; `None` if no device that answers has it.
    async fn standing(&self, task: TaskId) -> Option<TaskStanding>;
    /// Whether a device is no guest.
    fn is_trusted(&self, device: DeviceId) -> bool;
    /// The name of a device.
    async fn name(&self, device: DeviceId) -> String;
}

/// The surroundings of a [`ViewHub`].
pub struct ViewSettings {
    /// This device.
    pub me: DeviceId,
    /// The other devices.
    pub network: Arc<dyn PeerNetwork>,
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// Limit on the stored content.
    pub content_bytes_max: u64,
    /// The node's own files, which no view shows. They change with the owner's settings.
    pub own_paths: Arc<Mutex<Arc<OwnPaths>>>,
}

#[derive(Default)]
struct LoadedViews {
    offered: BTreeMap<ViewId, (Arc<OfferedView>, Instant)>,
    copies: BTreeMap<ViewRef, (Arc<RecordCopy>, Instant)>,
    is_swept: bool,
}

pub(crate) struct HubState {
    pub(crate) settings: ViewSettings,
    pub(crate) content: Arc<ContentStore>,
    cluster: OnceLock<Weak<dyn ViewCluster>>,
    loaded: Mutex<LoadedViews>,
    /// Held while an offer is read, so that it is read once.
    loading: tokio::sync::Mutex<()>,
    /// The trusted devices that have opened a view of this device, the latest first.
    workers: Mutex<VecDeque<DeviceId>>,
}

/// The views of one node; a cheap clone.
#[derive(Clone)]
pub struct ViewHub(pub(crate) Arc<HubState>);

impl std::fmt::Debug for ViewHub {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("ViewHub")
    }
}

impl ViewHub {
    /// A hub that has read nothing yet.
    pub fn new(settings: ViewSettings) -> Self {
        let content_dir = settings.data_dir.join(VIEWS_DIR).join("content");
        Self(Arc::new(HubState {
            content: Arc::new(ContentStore::new(content_dir, settings.content_bytes_max)),
            settings,
            cluster: OnceLock::new(),
            loaded: Mutex::default(),
            loading: tokio::sync::Mutex::default(),
            workers: Mutex::default(),
        }))
    }

    /// Connects the hub with its node, which it does not keep running.
    pub fn set_cluster(&self, cluster: Weak<dyn ViewCluster>) {
        self.0.cluster.get_or_init(|| cluster);
    }

    /// `None` while the node starts or stops.
    pub(crate) fn cluster(&self) -> Option<Arc<dyn ViewCluster>> {
        self.0.cluster.get()?.upgrade()
    }

    pub(crate) fn me(&self) -> DeviceId {
        self.0.settings.me
    }

    pub(crate) fn is_trusted(&self, device: DeviceId) -> bool {
        self.cluster().is_some_and(|cluster| cluster.is_trusted(device))
    }

    /// A view of this device.
    pub(crate) async fn offered(&self, id: ViewId) -> Result<Arc<OfferedView>, ViewFailure> {
        let _turn = self.0.loading.lock().await;
        if let Some((view, used_at)) = locked(&self.0.loaded).offered.get_mut(&id) {
            *used_at = Instant::now();
            return Ok(Arc::clone(view));
        }

        let hub = self.clone();
        let view = Arc::new(crate::origin::blocking(move || OfferedView::load(&hub.0, id)).await?);
        let mut loaded = locked(&self.0.loaded);
        loaded.offered.insert(id, (Arc::clone(&view), Instant::now()));
        self.start_sweeping(&mut loaded);
        Ok(view)
    }

    /// This device's copy of a record, if it has one.
    pub(crate) fn known_copy(&self, view: &ViewRef) -> Option<Arc<RecordCopy>> {
        locked(&self.0.loaded).copies.get(view).map(|(copy, _)| Arc::clone(copy))
    }

    /// The same, or a new and empty copy.
    pub(crate) fn copy(&self, view: &ViewRef) -> Arc<RecordCopy> {
        let mut loaded = locked(&self.0.loaded);
        let (copy, used_at) = loaded.copies.entry(view.clone()).or_insert_with(|| (Arc::default(), Instant::now()));
        *used_at = Instant::now();
        let copy = Arc::clone(copy);

        loaded.drop_surplus_copy();
        self.start_sweeping(&mut loaded);
        copy
    }

    /// Notes that a device has opened a view. Returns the others that have done so before.
    pub(crate) fn refer(&self, worker: DeviceId) -> Vec<DeviceId> {
        let mut workers = locked(&self.0.workers);
        workers.retain(|other| *other != worker);
        let others = Vec::from_iter(workers.iter().copied().take(REFERRED_MAX));

        if worker != self.me() && self.is_trusted(worker) {
            workers.push_front(worker);
            workers.truncate(REFERRED_MAX + 1);
        }
        others
    }

    /// Starts a timer that runs only while a view is in memory, so that an idle node does not wake.
    fn start_sweeping(&self, loaded: &mut LoadedViews) {
        if std::mem::replace(&mut loaded.is_swept, true) {
            return;
        }
        let hub = Arc::downgrade(&self.0);
        boxed::spawn(async move {
            loop {
                tokio::time::sleep(IDLE_TIME).await;
                if !hub.upgrade().is_some_and(|hub| locked(&hub.loaded).sweep()) {
                    return;
                }
            }
        });
    }
}

impl LoadedViews {
    /// Drops the idle views, and returns whether any view is left.
    fn sweep(&mut self) -> bool {
        self.offered.retain(|_, (view, used_at)| Arc::strong_count(view) > 1 || used_at.elapsed() < IDLE_TIME);
        self.copies.retain(|_, (copy, used_at)| {
            if Arc::strong_count(copy) > 1 {
                *used_at = Instant::now();
            } else {
                copy.record.drop_listings();
            }
            used_at.elapsed() < if copy.is_kept() { KEPT_TIME } else { IDLE_TIME }
        });

        self.is_swept = !self.offered.is_empty() || !self.copies.is_empty();
        self.is_swept
    }

    /// Drops the oldest idle copy if there are too many, and that of a detached job only if no other one is left.
    fn drop_surplus_copy(&mut self) {
        let idle = self.copies.iter().filter(|(_, (copy, _))| Arc::strong_count(copy) == 1);
        if idle.clone().count() > IDLE_COPIES_MAX
            && let Some((view, _)) = idle.min_by_key(|(_, (copy, used_at))| (copy.is_kept(), *used_at))
        {
            self.copies.remove(&view.clone());
        }
    }
}
