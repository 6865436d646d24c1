//! Brings the software that tasks name in `with` to the devices that run them. Does not know how packages are resolved,
//! packed or installed, which the crate `software` does.
//!
//! 1. A submit finds the *lock* of its request in the catalog ([`locks`]), or has a *source* make one: a device that
//!    has micromamba and reaches the packages ([`sources`]). The task then requires the permission `software:ID`.
//! 2. While tasks wait for it, the device that accepted them asks others to install ([`planner`]).
//! 3. Such a device gets the *pack* for its platform from a device that has it, or from a source ([`packs`]). It
//!    installs the pack, and lists the permission (`installer`).
//!
//! None of these steps is a task, which would wait behind those that fill a device's slots. Each can be repeated by any
//! device, so the only lasting state is the catalog and the files.

pub(crate) mod added;
pub(crate) mod attachments;
pub(crate) mod driver;
mod guests;
#[cfg(unix)]
mod installer;
mod jobs;
pub(crate) mod locks;
pub mod operations;
mod packs;
pub(crate) mod peers;
pub(crate) mod planner;
mod serve;
pub(crate) mod sources;
pub(crate) mod wire;

pub(crate) use serve::serve;
pub use wire::fuzz_decode;

use crate::operations::ClusterOperations;
use jobs::SoftwareJobs;
use locks::LockCache;
use packs::PackShelf;
use rc_node_base::locks::locked;
use rc_node_config::NodeConfig;
use rc_node_software::{PackageSources, SoftwarePlatform};
use rc_node_store::blobs::BlobRepository;
use rc_node_streams::network::PeerNetwork;
use rc_scheduler::{Capacity, DeviceId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// The name of the note with the platform of a device that installs software.
pub(crate) const PLATFORM_NOTE: &str = "software";
/// The directories in the data directory for the list of packs, and for the files of micromamba and uv.
const PACKS_DIR: &str = "software-packs";
const CACHE_DIR: &str = "software-cache";

/// Resolves, lists, updates and removes software.
pub struct SoftwareOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> SoftwareOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

/// The installed software of a device that runs commands.
#[cfg(unix)]
pub(crate) type LocalEnvironments = Arc<rc_node_software::EnvironmentStore>;
/// This system installs no software.
#[cfg(not(unix))]
pub(crate) type LocalEnvironments = std::convert::Infallible;

/// The state of a node's work on software.
pub(crate) struct SoftwareProvisioner {
    me: DeviceId,
    network: Arc<dyn PeerNetwork>,
    signals: Arc<SoftwareSignals>,
    cache: LockCache,
    jobs: SoftwareJobs,
    pip_files_dir: std::path::PathBuf,
    /// Set when the owner first allows software.
    local: OnceLock<LocalSoftware>,
    is_allowed: watch::Sender<bool>,
}

/// The parts that need the owner's permission.
struct LocalSoftware {
    sources: Mutex<PackageSources>,
    /// Whether the last try reached the package sources.
    has_reached: Mutex<Option<bool>>,
    /// By the ids of the locks that are being changed.
    turns: Mutex<BTreeMap<String, Weak<tokio::sync::Mutex<()>>>>,
    shelf: PackShelf,
    platform: Mutex<SoftwarePlatform>,
    provides: Vec<String>,
    #[cfg(unix)]
    installer: OnceLock<installer::SoftwareInstaller>,
}

impl LocalSoftware {
    fn platform(&self) -> SoftwarePlatform {
        locked(&self.platform).clone()
    }

    fn sources(&self) -> PackageSources {
        locked(&self.sources).clone()
    }

    /// Waits for the right to change a lock. Two changes at once would each lack the work of the other.
    async fn turn_for(&self, id: &str) -> tokio::sync::OwnedMutexGuard<()> {
        let turn = {
            let mut turns = locked(&self.turns);
            turns.retain(|_, turn| turn.strong_count() > 0);
            let turn = turns.get(id).and_then(Weak::upgrade).unwrap_or_default();
            turns.insert(id.to_owned(), Arc::downgrade(&turn));
            turn
        };
        turn.lock_owned().await
    }
}

/// The news that the driver and the service have for each other.
#[derive(Debug, Default)]
pub(crate) struct SoftwareSignals {
    /// A task may wait for software, or a device may be able to help now.
    wake: Notify,
    /// The last time at which the catalog may have changed.
    changed_at: Mutex<Option<Instant>>,
    /// The start and the end of the installations since the node started, by the id of the lock.
    installations: Mutex<BTreeMap<String, [u64; 2]>>,
    /// The software that this device's record lists.
    offer: Mutex<SoftwareOffer>,
}

/// The part of a device's record that is about software.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SoftwareOffer {
    pub(crate) permissions: Vec<String>,
    pub(crate) notes: BTreeMap<String, String>,
}

impl std::fmt::Debug for SoftwareProvisioner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SoftwareProvisioner")
    }
}

impl SoftwareProvisioner {
    pub(crate) fn new(config: &NodeConfig, me: DeviceId, network: Arc<dyn PeerNetwork>) -> Arc<Self> {
        let pip_files_dir = config.data_dir.join(rc_node_packages::pip_files::PIP_FILES_DIR);
        let (signals, cache, jobs, local, is_allowed) = Default::default();
        Arc::new(Self { me, network, signals, cache, jobs, pip_files_dir, local, is_allowed })
    }

    /// Follows the owner's permissions. Reads the list of packs when they first allow software.
    pub(crate) async fn regrant(
        &self,
        config: &NodeConfig,
        blobs: &BlobRepository,
        environments: Option<LocalEnvironments>,
    ) -> Result<(), tokio::task::JoinError> {
        let is_allowed = config.allow.contains(Capacity::SOFTWARE_PERMISSION);
        if let Some(local) = self.local.get() {
            // `setup` may have installed Python.
            let platform = tokio::task::spawn_blocking(SoftwarePlatform::detect).await?;
            *locked(&local.platform) = platform;
        } else if is_allowed {
            let settings = config.packages.clone();
            let data_dir = config.data_dir.clone();
            let blobs = blobs.clone();
            let open = move || LocalSoftware {
                sources: PackageSources::new(data_dir.join(CACHE_DIR), settings.micromamba).into(),
                has_reached: Mutex::default(),
                turns: Mutex::default(),
                shelf: PackShelf::open(data_dir.join(PACKS_DIR), blobs, settings.bytes_max),
                platform: SoftwarePlatform::detect().into(),
                provides: settings.provides,
                #[cfg(unix)]
                installer: OnceLock::new(),
            };

            let opened = tokio::task::spawn_blocking(open).await?;
            self.local.get_or_init(|| opened);
        }

        #[cfg(not(unix))]
        let None = environments;
        #[cfg(unix)]
        if let Some(local) = self.local.get() {
            let sources = local.sources().with_builder(environments.clone());
            *locked(&local.sources) = sources;
            if let Some(environments) = environments {
                let is_offered = config.allow.contains(rc_node_packages::package_manager::SYSTEM_PACKAGES_PERMISSION);
                environments.offer_system_packages(is_offered, &local.platform());
                local.installer.get_or_init(|| installer::SoftwareInstaller::new(environments)).forget_failures();
            }
        }
        self.is_allowed.send_replace(is_allowed);
        Ok(())
    }

    /// `None` unless the owner allows software.
    fn local(&self) -> Option<&LocalSoftware> {
        self.local.get().filter(|_| *self.is_allowed.borrow())
    }

    /// `None` unless the owner allows commands, too.
    #[cfg(unix)]
    fn installer(&self) -> Option<(&LocalSoftware, &installer::SoftwareInstaller)> {
        let local = self.local().filter(|local| locked(&local.sources).can_build())?;
        Some((local, local.installer.get()?))
    }

    pub(crate) const fn me(&self) -> DeviceId {
        self.me
    }

    pub(crate) const fn signals(&self) -> &Arc<SoftwareSignals> {
        &self.signals
    }

    /// The software that this device has, and its notes about other software.
    pub(crate) fn offer(&self) -> SoftwareOffer {
        #[cfg(unix)]
        if let Some((local, installer)) = self.installer() {
            return installer.offer(&local.platform());
        }
        SoftwareOffer::default()
    }
}

/// Has software installed for waiting tasks, and keeps this device's record current. Dropping it ends all jobs.
pub(crate) async fn run(node: crate::handle::NodeHandle) {
    let _jobs = node.software().jobs.stop_on_drop();
    #[cfg(unix)]
    tokio::select! {
        () = planner::run(&node) => {}
        () = installer::publish_changes(&node) => {}
    }
    #[cfg(not(unix))]
    planner::run(&node).await;
}

impl SoftwareSignals {
    /// When this device has installed a lock, in milliseconds since 1970.
    pub(crate) fn installation(&self, id: &str) -> Option<[u64; 2]> {
        locked(&self.installations).get(id).copied()
    }

    /// Replaces the software that the next record lists. Returns whether the offer has changed.
    pub(crate) fn set_offer(&self, offer: SoftwareOffer) -> bool {
        let mut current = locked(&self.offer);
        let has_changed = *current != offer;
        *current = offer;
        has_changed
    }

    /// Writes the offer into this device's record.
    pub(crate) fn apply_offer(&self, capacity: &mut Capacity) {
        locked(&self.offer).apply(capacity);
    }

    /// A task that names software was submitted or retried.
    pub(crate) fn task_arrived(&self) {
        self.wake.notify_one();
    }

    /// A device has connected, or has changed the catalog.
    pub(crate) fn cluster_changed(&self) {
        *locked(&self.changed_at) = Some(Instant::now());
        self.wake.notify_one();
    }

    fn changed_at(&self) -> Option<Instant> {
        *locked(&self.changed_at)
    }
}

impl SoftwareOffer {
    /// Replaces the words about software in a record. A device that has withdrawn the permission offers nothing.
    fn apply(&self, capacity: &mut Capacity) {
        capacity.permissions.retain(|name| !name.starts_with(Capacity::SOFTWARE_PREFIX));
        capacity.notes.retain(|name, _| name != PLATFORM_NOTE && !name.starts_with(Capacity::SOFTWARE_PREFIX));
        if capacity.permissions.contains(Capacity::SOFTWARE_PERMISSION) {
            capacity.permissions.extend(self.permissions.iter().cloned());
            capacity.notes.extend(self.notes.clone());
        }
    }
}
