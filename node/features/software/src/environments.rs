//! The software that is installed on this device: which locks are ready, who uses them, and which ones make room for
//! others. Does not know where packs come from.
//!
//! Each installation gets a directory with a random name, so a process that survives an interrupted one cannot write
//! into the next. An environment counts only with its record, which is written last, after a sync.

mod activation;
mod base_system;
mod builds;
mod directory;
mod error;
mod files;
mod guard;
mod image_layers;
mod installed_image;
mod installer;
mod location;
mod own_software;
mod plan;
mod room;
mod sharing;
mod steps;
mod system_packages;
mod unpacked_size;

use rc_node_base::locks::locked;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Instant, SystemTime};

use rc_node_sandbox::{Sandbox, SandboxTier};
use tokio::sync::watch;

use crate::{SoftwareLock, SoftwarePlatform};
pub use activation::fuzz_activation;
use directory::StoredEnvironment;
pub use error::InstallError;
pub use guard::EnvironmentGuard;
pub use image_layers::fuzz_layer;
pub use installed_image::InstalledImage;
use location::SoftwareRoot;
use plan::{DeviceNeed, OwnSoftware};
use room::RoomNeeded;

/// The locks without an environment that stay ready while no task needs them. Each takes room in the device's record.
const PROVIDED_MAX: usize = 16;

/// The owner's settings for installed software.
#[derive(Clone, Debug)]
pub struct EnvironmentSettings {
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// The most that all environments may take together, bytes.
    pub bytes_max: u64,
    /// The packages that the owner has installed, as requests name them: `ffmpeg`, `pip:numpy`.
    pub provides: Vec<String>,
}

/// An environment on this device.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct InstalledEnvironment {
    /// The [digest](crate::LockSection::digest) of its section; empty if it holds only the device's own Python.
    pub digest: String,
    /// The ids of the locks that share it.
    pub locks: Vec<String>,
    /// Its size on the disk.
    pub bytes: u64,
    /// The start of its last command, or its installation. After a restart it may be an hour early.
    pub last_used: SystemTime,
    /// The number of commands that use it now.
    pub commands: usize,
}

/// An environment that commands may get.
struct ReadyEnvironment {
    /// Each [`EnvironmentGuard`] has a reference.
    stored: Arc<StoredEnvironment>,
    locks: BTreeSet<String>,
    last_used: SystemTime,
    /// The time of use that the disk has.
    saved_use: SystemTime,
    /// The last time that a failed command had its files compared with the record.
    compared: Option<Instant>,
}

#[derive(Default)]
struct EnvironmentTable {
    /// By the digests of their sections.
    ready: BTreeMap<String, ReadyEnvironment>,
    /// Locks for which the owner provides everything.
    provided: BTreeSet<String>,
    /// Locks of waiting tasks.
    needed: BTreeSet<String>,
    /// The room that installations have turned out to need, by digest, so that none is repeated in vain.
    learned: BTreeMap<String, RoomNeeded>,
    /// By lock: how this device's versions differ from those of others, and the last job that was told.
    version_notices: BTreeMap<String, (String, Option<u64>)>,
}

impl EnvironmentTable {
    fn of_lock(&mut self, lock: &str) -> Option<&mut ReadyEnvironment> {
        self.ready.values_mut().find(|environment| environment.locks.contains(lock))
    }
}

/// The programs that commands find on this device without any environment.
#[derive(Debug)]
struct DevicePrograms {
    path: OsString,
    read: Vec<PathBuf>,
}

/// The environments of this device.
pub struct EnvironmentStore {
    root: SoftwareRoot,
    sandbox: Arc<Sandbox>,
    bytes_max: u64,
    own: Mutex<OwnSoftware>,
    programs: OnceLock<DevicePrograms>,
    table: Mutex<EnvironmentTable>,
    /// Held while the environments of earlier runs are checked.
    loading: Arc<tokio::sync::Mutex<()>>,
    /// Held during an installation.
    queue: tokio::sync::Mutex<()>,
    /// For plain files, which take a moment and must not wait for packages.
    file_queue: tokio::sync::Mutex<()>,
    /// Held while an environment is compared with its record.
    comparing: tokio::sync::Mutex<()>,
    changes: watch::Sender<()>,
}

impl EnvironmentStore {
    /// Opens the directory of the environments. In the background, it then checks those of earlier runs, and removes the
    /// damaged and unfinished ones.
    ///
    /// # Errors
    /// No directory can be created.
    pub async fn open(settings: EnvironmentSettings, sandbox: Arc<Sandbox>) -> io::Result<Arc<Self>> {
        let data_dir = settings.data_dir;
        let seen_by = Arc::clone(&sandbox);
        let root = blocking(move || SoftwareRoot::choose(&data_dir, &seen_by)).await?;
        let own = OwnSoftware::new(&settings.provides, sandbox.tier() == SandboxTier::Namespaces);
        let this = Arc::new(Self {
            root,
            sandbox,
            bytes_max: settings.bytes_max,
            comparing: tokio::sync::Mutex::default(),
            own: Mutex::new(own),
            programs: OnceLock::new(),
            table: Mutex::default(),
            loading: Arc::default(),
            queue: tokio::sync::Mutex::default(),
            file_queue: tokio::sync::Mutex::default(),
            changes: watch::Sender::new(()),
        });

        let loader = Arc::clone(&this);
        let loading = Arc::clone(&this.loading).lock_owned().await;
        tokio::task::spawn_blocking(move || {
            loader.load();
            drop((loader, loading));
        });
        Ok(this)
    }

    fn load(&self) {
        let fits = |stored: &StoredEnvironment| {
            // The sandbox may have another level than at the installation.
            stored.record.prefix == self.sandbox.read_seen(stored.dir.path()).join(directory::PREFIX)
                && stored.record.provides.as_ref().is_none_or(|provides| *provides == locked(&self.own).names)
        };
        for (stored, locks, last_used) in directory::load(self.root.path(), fits) {
            self.add(stored, locks, last_used);
        }
        self.root.remove_alternatives();
    }

    fn add(&self, stored: StoredEnvironment, locks: BTreeSet<String>, last_used: SystemTime) {
        let digest = stored.record.digest.clone();
        let stored = Arc::new(stored);
        stored.dir.set_kept(true);
        let environment = ReadyEnvironment { stored, locks, last_used, saved_use: last_used, compared: None };
        if let Some(replaced) = self.table().ready.insert(digest, environment) {
            replaced.stored.dir.set_kept(false);
        }
        self.changes.send_replace(());
    }

    /// Completes when the environments of earlier runs are checked. Until then, lists may lack them.
    pub async fn loaded(&self) {
        drop(self.loading.lock().await);
    }

    /// Sets the `PATH` of commands, and the owner's directories that they may read. The device's own Python is among
    /// these programs. Only the first call counts.
    pub fn set_device_programs(&self, path: OsString, read: Vec<PathBuf>) {
        self.programs.get_or_init(|| DevicePrograms { path, read });
    }

    /// The directory that holds the environments.
    pub fn directory(&self) -> &Path {
        self.root.path()
    }

    /// The ids of the locks whose commands can start.
    pub fn ready(&self) -> Vec<String> {
        let table = self.table();
        let installed = table.ready.values().flat_map(|environment| &environment.locks);
        installed.chain(&table.provided).cloned().collect()
    }

    /// Reports each change of [`ready`](Self::ready).
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// All environments.
    pub fn list(&self) -> Vec<InstalledEnvironment> {
        let view = |(digest, environment): (&String, &ReadyEnvironment)| InstalledEnvironment {
            digest: digest.clone(),
            locks: environment.locks.iter().cloned().collect(),
            bytes: environment.stored.record.files.bytes,
            last_used: environment.last_used,
            commands: Arc::strong_count(&environment.stored) - 1,
        };
        self.table().ready.iter().map(view).collect()
    }

    /// Names the locks of waiting tasks, whose environments must stay. Others go now if the owner has lowered the limit.
    pub fn set_needed(&self, locks: BTreeSet<String>) {
        let mut table = self.table();
        if table.provided.len() > PROVIDED_MAX && !table.provided.is_subset(&locks) {
            table.provided.retain(|lock| locks.contains(lock));
            self.changes.send_replace(());
        }
        table.needed = locks;
        drop(table);
        while self.exceeds_limit() && self.evict().is_some() {}
    }

    /// Forgets a lock. Unless another lock shares its environment, the files go when the last command has ended.
    pub async fn remove(&self, lock: &str) {
        self.loaded().await;
        let unshared = {
            let mut table = self.table();
            table.version_notices.remove(lock);
            let was_provided = table.provided.remove(lock);
            let Some(environment) = table.of_lock(lock) else {
                if was_provided {
                    self.changes.send_replace(());
                }
                return;
            };

            environment.locks.remove(lock);
            let digest = environment.locks.is_empty().then(|| environment.stored.record.digest.clone());
            let mut unshared = Vec::from_iter(digest.and_then(|digest| self.withdraw(&mut table, &digest)));
            for base in table.spare_bases() {
                unshared.extend(self.withdraw(&mut table, &base));
            }
            unshared
        };

        directory::unlink(self.root.path(), lock);
        self.changes.send_replace(());
        for stored in unshared {
            stored.delete_if_unused().await;
        }
    }

    /// Takes an environment out of use. Its files go with the last reference.
    fn withdraw(&self, table: &mut EnvironmentTable, digest: &str) -> Option<Arc<StoredEnvironment>> {
        let stored = table.ready.remove(digest)?.stored;
        stored.dir.set_kept(false);
        self.changes.send_replace(());
        Some(stored)
    }

    /// Makes a lock ready if that takes no pack. Returns `false` if it takes one, or if the lock has no section for this
    /// device yet.
    ///
    /// # Errors
    /// This device cannot have the software, so the pack need not be fetched.
    pub async fn prepare(&self, lock: &SoftwareLock, device: &SoftwarePlatform) -> Result<bool, InstallError> {
        self.loaded().await;
        let need = self.need(lock, device).await?;
        if lock.further.image.is_some() {
            self.check_overlay().await?;
        }

        let notice = locked(&self.own).version_notice(lock, &need);
        match notice {
            Some(notice) => drop(self.table().version_notices.insert(lock.id.clone(), (notice, None))),
            None => drop(self.table().version_notices.remove(&lock.id)),
        }

        match need {
            DeviceNeed::Nothing => {
                if self.table().provided.insert(lock.id.clone()) {
                    self.changes.send_replace(());
                }
                Ok(true)
            }
            DeviceNeed::Section => Ok(false),
            DeviceNeed::Environment(plan) if self.share(&lock.id, &plan.digest) => Ok(true),
            DeviceNeed::Environment(plan) if plan.has_pack() => self.check_room(&plan).map(|_| false),
            DeviceNeed::Environment(plan) => {
                self.install_plan(&lock.id, &plan, self.root.path(), &|_| ()).await.map(|()| true)
            }
        }
    }

    /// Says how this device's versions of a lock differ from those of other devices, once for the commands of a `job`.
    pub fn version_notice(&self, lock: &str, job: Option<u64>) -> Option<String> {
        let mut table = self.table();
        let (notice, told) = table.version_notices.get_mut(lock)?;
        let is_told = job.is_some() && std::mem::replace(told, job) == job;
        (!is_told).then(|| notice.clone())
    }

    /// Lets a lock use the environment of a section, if that is installed.
    fn share(&self, lock: &str, digest: &str) -> bool {
        let mut table = self.table();
        if table.of_lock(lock).is_some() {
            return true;
        }
        let Some(environment) = table.ready.get_mut(digest) else { return false };
        environment.locks.insert(lock.to_owned());
        environment.stored.link(lock);
        self.changes.send_replace(());
        true
    }

    /// No change of the table can stop halfway, so a poisoned lock is still usable.
    fn table(&self) -> MutexGuard<'_, EnvironmentTable> {
        locked(&self.table)
    }
}

impl std::fmt::Debug for EnvironmentStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EnvironmentStore").field("root", &self.root.path()).finish_non_exhaustive()
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}
