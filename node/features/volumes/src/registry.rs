//! All volumes that this device knows. Keeps their picture of the cluster current, sends their news, and runs their steps.

use crate::cluster::{ClusterMemory, VolumeDemand, VolumeHost};
use crate::shelf::VolumeShelf;
use crate::volume::Volume;
use rc_node_base::locks::locked;
use rc_node_store::blobs::BlobRepository;
use rc_node_streams::network::PeerNetwork;
use rc_scheduler::volume::{VOLUME_PREFIX, VolumeKeeper, VolumeState};
use rc_scheduler::{BlobRef, Capacity, DeviceId, TaskId};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// The parts of the node that all volumes share.
pub(crate) struct NodeContext {
    pub(crate) me: DeviceId,
    /// The directory with the states.
    pub(crate) dir: PathBuf,
    pub(crate) blobs: BlobRepository,
    pub(crate) network: Arc<dyn PeerNetwork>,
    pub(crate) cluster: Mutex<ClusterMemory>,
    /// There is a new volume, or news for others.
    pub(crate) wake: Notify,
    /// The part of this device's record that is about volumes has changed.
    pub(crate) offer_changed: Notify,
    pub(crate) began: Instant,
}

impl std::fmt::Debug for NodeContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.dir.fmt(f)
    }
}

impl NodeContext {
    /// The time of the keepers.
    pub(crate) fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }
}

/// The volumes of a node; a cheap clone.
#[derive(Clone, Debug)]
pub struct VolumeRegistry {
    pub(crate) node: Arc<NodeContext>,
    volumes: Arc<Mutex<BTreeMap<String, Arc<Volume>>>>,
    /// Held while a picture is taken, so that an older one never replaces a newer one.
    looking: Arc<tokio::sync::Mutex<()>>,
    /// For commands, which do not know the node. Set by [`Self::run`].
    pub(crate) host: Arc<OnceLock<Weak<dyn VolumeHost>>>,
}

impl VolumeRegistry {
    /// `blobs` was opened with the [claims](VolumeShelf::claims) of `shelf`.
    #[must_use]
    pub fn new(me: DeviceId, shelf: VolumeShelf, blobs: BlobRepository, network: Arc<dyn PeerNetwork>) -> Self {
        let (cluster, wake, offer_changed) = Default::default();
        let began = Instant::now();
        let node = Arc::new(NodeContext { me, dir: shelf.dir, blobs, network, cluster, wake, offer_changed, began });
        let open = |(name, state): (String, _)| (name.clone(), Arc::new(Volume::new(name, state, Arc::clone(&node))));
        let volumes = Arc::new(Mutex::new(shelf.states.into_iter().map(open).collect()));
        Self { node, volumes, looking: Arc::default(), host: Arc::default() }
    }

    /// All volumes, also those that were removed.
    pub(crate) fn all(&self) -> Vec<Arc<Volume>> {
        locked(&self.volumes).values().cloned().collect()
    }

    /// The revisions that the snapshots of all volumes name.
    #[must_use]
    pub fn revisions(&self) -> BTreeSet<BlobRef> {
        let mut revisions = BTreeSet::new();
        for volume in self.all() {
            let ledger = &volume.data().state.ledger;
            revisions.extend(ledger.history().chain(ledger.set_aside()).filter_map(|snapshot| snapshot.revision));
        }
        revisions
    }

    /// The volume of this name, unless it was removed.
    pub(crate) fn get(&self, name: &str) -> Option<Arc<Volume>> {
        let volume = locked(&self.volumes).get(name).cloned()?;
        let exists = volume.data().state.ledger.note.is_some();
        exists.then_some(volume)
    }

    /// The volume of this name, or an empty place for it.
    pub(crate) fn place_for(&self, name: &str) -> Arc<Volume> {
        let new = || {
            self.node.wake.notify_one();
            Arc::new(Volume::new(name.to_owned(), VolumeState::default(), Arc::clone(&self.node)))
        };
        Arc::clone(locked(&self.volumes).entry(name.to_owned()).or_insert_with(new))
    }

    /// Replaces the words about volumes in this device's record.
    pub fn apply(&self, capacity: &mut Capacity) {
        capacity.permissions.retain(|name| !name.starts_with(VOLUME_PREFIX));
        capacity.notes.retain(|name, _| !name.starts_with(VOLUME_PREFIX));
        let is_listed = |volume: &Arc<Volume>| {
            let serves = volume.plan.borrow().serves;
            serves || volume.data().open_task.is_some()
        };
        for volume in self.all().into_iter().filter(is_listed) {
            let permission = format!("{VOLUME_PREFIX}{}", volume.name);
            capacity.notes.extend(volume.data().user.as_ref().map(|user| (permission.clone(), user.label.clone())));
            capacity.permissions.insert(permission);
        }
    }

    /// The scheduler is told of the end of this task's attempt.
    pub fn attempt_ended(&self, task: TaskId) {
        if self.all().iter().any(|volume| volume.data().open_task.take_if(|open| *open == task).is_some()) {
            self.node.offer_changed.notify_one();
        }
    }

    /// Waits until those words have changed. For one caller.
    pub async fn offer_changed(&self) {
        self.node.offer_changed.notified().await;
    }

    /// Takes a new picture of the cluster.
    pub(crate) async fn look(&self, host: &dyn VolumeHost) {
        let _looking = self.looking.lock().await;
        let volumes = self.all();
        let demand = |volume: &Arc<Volume>| {
            let needs = volume.data().state.ledger.settings.needs.clone();
            (volume.name.clone(), VolumeDemand { needs, is_service: false, home: volume.home() })
        };
        let picture = host.picture(volumes.iter().map(demand).collect()).await;

        let has_slept = locked(&self.node.cluster).update(picture);
        for volume in volumes {
            if has_slept {
                volume.data().keeper = VolumeKeeper::default();
            }
            volume.replan();
        }
    }

    /// Works for the volumes until it is dropped. Without any, it sleeps.
    pub async fn run(self, host: Arc<dyn VolumeHost>) {
        self.host.get_or_init(|| Arc::downgrade(&host));
        let mut tasks = JoinSet::new();
        let mut started = BTreeSet::new();
        while self.all().is_empty() {
            self.node.wake.notified().await;
        }

        loop {
            for volume in self.all().into_iter().filter(|volume| started.insert(volume.name.clone())) {
                #[cfg(unix)]
                tasks.spawn(crate::steps::keep(self.clone(), volume, Arc::clone(&host)));
                #[cfg(not(unix))]
                drop(volume);
            }
            self.look(&*host).await;

            let (due, next) = locked(&self.node.cluster).take_due();
            for device in due {
                let this = self.clone();
                let host = Arc::clone(&host);
                tasks.spawn(async move { drop(this.exchange_all(&*host, device).await) });
            }
            tokio::select! {
                () = host.devices_changed() => {}
                () = self.node.wake.notified() => {}
                Some(_) = tasks.join_next() => {}
                () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
            }
        }
    }
}
