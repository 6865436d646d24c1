//! Installs software on this device when a [planner](super::planner) asks for it, and says in the device's record how
//! far it is. Never tries again by itself.

use super::jobs::JobProgress;
use super::locks::{LockCatalog, RequestedLock};
use super::planner::InstallOrder;
use super::sources::ask_sources;
use super::wire::{CallOutcome, DeviceSoftware, LockRef, SoftwareAnswer, SoftwareCall, SoftwareFailure};
use super::{LocalSoftware, PLATFORM_NOTE, SoftwareOffer, peers};
use crate::handle::NodeHandle;
use rc_node_base::clock;
use rc_node_base::locks::locked;
use rc_node_base::units::show_size;
use rc_node_model::api::SoftwareActivityView;
use rc_node_model::command::software_notes::{SoftwareNote, software_permission};
use rc_node_software::{EnvironmentStore, InstallError, SoftwarePlatform};
use rc_scheduler::BlobHash;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

/// Most locks and notes in a device's record, which every device gets again and again.
const LISTED_MAX: usize = 64;
const NOTES_MAX: usize = 8;
/// A failure is forgotten when no planner has asked for this long, so no task waits for the software.
const FAILURE_TIME: Duration = super::planner::RETRY_MAX.saturating_mul(2);
/// Time for the first task to arrive after an installation. Until then, the next one does not evict it.
const LEASE_TIME: Duration = Duration::from_secs(3);
/// Time between two looks at the owner's policy, and at the progress of a transfer.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How often a pack is searched again when its device is lost during the transfer.
const FETCHES_MAX: usize = 3;

/// The installations of this device.
pub(super) struct SoftwareInstaller {
    environments: Arc<EnvironmentStore>,
    /// The locks that it was asked for, the latest first.
    asked: Mutex<Vec<InstallState>>,
    changed: Notify,
    turn: tokio::sync::Mutex<()>,
}

struct InstallState {
    id: String,
    with: Vec<String>,
    /// `None` after a success.
    note: Option<SoftwareNote>,
    /// Another try would fail in the same way.
    is_lasting: bool,
    since: Instant,
}

impl InstallState {
    fn has_failed(&self) -> bool {
        self.note.as_ref().is_some_and(SoftwareNote::has_given_up)
    }
}

/// Why an installation has failed.
struct InstallObstacle {
    note: SoftwareNote,
    is_lasting: bool,
}

impl From<SoftwareFailure> for InstallObstacle {
    fn from(failure: SoftwareFailure) -> Self {
        Self { note: SoftwareNote::Failed(failure.message), is_lasting: false }
    }
}

impl From<InstallError> for InstallObstacle {
    fn from(error: InstallError) -> Self {
        let why = error.to_string();
        let is_lasting = !matches!(error, InstallError::NoRoom(_));
        let note =
            if matches!(error, InstallError::Lacks(_)) { SoftwareNote::Lacks(why) } else { SoftwareNote::Failed(why) };
        Self { note, is_lasting }
    }
}

impl SoftwareInstaller {
    pub(super) fn new(environments: Arc<EnvironmentStore>) -> Self {
        Self { environments, asked: Mutex::default(), changed: Notify::new(), turn: tokio::sync::Mutex::default() }
    }

    pub(super) fn offer(&self, platform: &SoftwarePlatform) -> SoftwareOffer {
        let mut ready = self.environments.ready();
        let mut asked = locked(&self.asked);
        asked.retain(|state| !state.has_failed() || state.since.elapsed() < FAILURE_TIME);
        ready.sort_by_key(|id| asked.iter().position(|state| state.id == *id).unwrap_or(usize::MAX));
        let notes =
            asked.iter().filter_map(|state| Some((software_permission(&state.id), state.note.as_ref()?.encode())));
        SoftwareOffer {
            permissions: ready.iter().take(LISTED_MAX).map(|id| software_permission(id)).collect(),
            notes: notes.take(NOTES_MAX).chain([(PLATFORM_NOTE.to_owned(), platform.to_string())]).collect(),
        }
    }

    /// The owner has changed something, so all may be worth another try.
    pub(super) fn forget_failures(&self) {
        locked(&self.asked).retain(|state| !state.has_failed());
    }

    /// Adds the installed software, and the failures with their whole texts.
    pub(super) async fn described(&self, mut status: DeviceSoftware) -> DeviceSoftware {
        // A node that has just started would list nothing.
        self.environments.loaded().await;
        status.offers_system_packages = self.environments.offers_system_packages();
        let all = self.environments.list();
        let bytes = |id: &String| all.iter().find(|known| known.locks.contains(id)).map_or(0, |known| known.bytes);
        status.installed = self.environments.ready().iter().map(|id| (id.clone(), bytes(id))).collect();

        for state in locked(&self.asked).iter() {
            if let Some(SoftwareNote::Failed(why) | SoftwareNote::Lacks(why)) = &state.note {
                let mut view = SoftwareActivityView::default();
                view.id = Some(state.id.clone());
                view.with = state.with.clone();
                view.text = why.clone();
                view.failed = true;
                status.activities.push(view);
            }
        }
        status
    }

    fn set(&self, id: &str, with: Vec<String>, note: Option<SoftwareNote>, is_lasting: bool) {
        let mut asked = locked(&self.asked);
        asked.retain(|state| state.id != id);
        asked.insert(0, InstallState { id: id.to_owned(), with, note, is_lasting, since: Instant::now() });
        asked.truncate(LISTED_MAX);
        self.changed.notify_one();
    }

    /// Protects the software of open tasks from eviction, and that which waits for its first task.
    async fn protect(&self, node: &NodeHandle) {
        let in_use = node.software_in_use().await.unwrap_or_default();
        let asked = locked(&self.asked);
        let new = asked.iter().filter(|state| state.note.is_none() && state.since.elapsed() < LEASE_TIME);
        self.environments.set_needed(in_use.into_keys().chain(new.map(|state| state.id.clone())).collect());
    }
}

/// Keeps this device's record current, until the node stops.
pub(super) async fn publish_changes(node: &NodeHandle) {
    let mut grants = node.software().is_allowed.subscribe();
    let installer = loop {
        match node.software().installer() {
            Some((_, installer)) => break installer,
            None => drop(grants.changed().await),
        }
    };

    let mut changes = installer.environments.changes();
    // The owner may have lowered the limit.
    let own = node.clone();
    rc_node_base::boxed::spawn(async move {
        let Some((_, installer)) = own.software().installer() else { return };
        installer.environments.loaded().await;
        installer.protect(&own).await;
    });
    while node.offer_software(node.software().offer()).await.is_ok() {
        let has_failures = locked(&installer.asked).iter().any(InstallState::has_failed);
        tokio::select! {
            () = sleep(FAILURE_TIME), if has_failures => {}
            () = installer.changed.notified() => {}
            Ok(()) = changes.changed() => {}
            Ok(()) = grants.changed() => {}
        }
    }
}

/// Deletes installed software, and forgets failures to install it.
pub(super) async fn remove(node: &NodeHandle, ids: &[String]) {
    let Some((_, installer)) = node.software().installer() else { return };
    locked(&installer.asked).retain(|state| !ids.contains(&state.id));
    for id in ids {
        installer.environments.remove(id).await;
    }
    installer.changed.notify_one();
}

/// Starts an installation, unless it is running or would fail as before.
pub(super) async fn begin(node: &NodeHandle, id: String, lock: Option<BlobHash>, order: InstallOrder) -> CallOutcome {
    let no_installer = || SoftwareFailure::of_device("it runs no commands with software");
    let (_, installer) = node.software().installer().ok_or_else(no_installer)?;
    if id.len() > 64 || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(SoftwareFailure::of_device("the software's id is not valid"));
    }

    let lasting =
        |state: &InstallState| (state.id == id && state.is_lasting).then(|| (state.with.clone(), state.note.clone()));
    let failure = locked(&installer.asked).iter().find_map(lasting);
    if let Some((with, note)) = failure
        && order != InstallOrder::Again
    {
        // The record has room for the latest notes only.
        installer.set(&id, with, note, true);
    } else if may_work(node).await {
        let own = node.clone();
        let is_standby = order == InstallOrder::StandBy;
        let job = if is_standby { format!("stand by for {id}") } else { software_permission(&id) };
        node.software().jobs.start(job, |progress| async move {
            let (local, installer) = own.software().installer().ok_or_else(no_installer)?;
            // An image is quick to unpack, and large. Packages take minutes on an old device.
            let only_fetches = is_standby && has_image(&own, &id, lock).await;
            Installation { node: &own, local, installer, id: &id, progress, only_fetches }.run(lock).await;
            Ok(SoftwareAnswer::Done)
        });
    }
    Ok(SoftwareAnswer::Done)
}

async fn has_image(node: &NodeHandle, id: &str, lock: Option<BlobHash>) -> bool {
    let Some(blob) = lock else { return false };
    let loaded = RequestedLock::load(node.blobs(), &LockRef { id: id.to_owned(), blob }).await;
    loaded.is_ok_and(|loaded| loaded.with.has_image())
}

async fn may_work(node: &NodeHandle) -> bool {
    peers::own(node).await.is_ok_and(|own| own.allows && own.blocked.is_none())
}

/// One try to install a lock.
struct Installation<'a> {
    node: &'a NodeHandle,
    local: &'a LocalSoftware,
    installer: &'a SoftwareInstaller,
    id: &'a str,
    progress: JobProgress,
    /// The pack stays packed.
    only_fetches: bool,
}

impl Installation<'_> {
    async fn run(&self, lock: Option<BlobHash>) {
        let paused = async {
            while may_work(self.node).await {
                sleep(LOOK_EVERY).await;
                // Tasks arrive while it installs.
                self.installer.protect(self.node).await;
            }
        };

        let outcome = tokio::select! {
            outcome = self.install(lock) => outcome,
            // The record says why the device does nothing.
            () = paused => Ok(()),
        };

        let with = self.progress.view().with;
        match outcome {
            Ok(()) if self.only_fetches => {}
            Ok(()) => self.installer.set(self.id, with, None, false),
            Err(InstallObstacle { note, is_lasting }) => {
                tracing::warn!(software = self.id, ?note, "cannot install software");
                // The owner may install what is missing at any time.
                let may_pass =
                    matches!(note, SoftwareNote::Lacks(_)) && self.installer.environments.offers_system_packages();
                self.installer.set(self.id, with, Some(note), is_lasting && !may_pass);
            }
        }
    }

    /// Tells all devices of a step.
    fn step(&self, step: String) {
        // Tasks would wait for this device.
        if !self.only_fetches {
            self.installer.set(self.id, Vec::new(), Some(SoftwareNote::Preparing(step)), false);
        }
    }

    /// A source that cannot download the packages of a lock may have chosen others meanwhile.
    async fn install(&self, lock: Option<BlobHash>) -> Result<(), InstallObstacle> {
        let outcome = self.install_version(lock).await;
        if outcome.as_ref().is_err_and(|obstacle| !obstacle.is_lasting)
            && let Ok(catalog) = LockCatalog::list(self.node).await
            && let Some(newer) = catalog.by_id(self.id).filter(|stored| Some(stored.blob) != lock)
        {
            return self.install_version(Some(newer.blob)).await;
        }
        outcome
    }

    /// Prefers the versions that all devices of this kind get. Where those lack a wheel, an installed project may help.
    async fn install_version(&self, lock: Option<BlobHash>) -> Result<(), InstallObstacle> {
        let platform = self.local.platform();
        match Box::pin(self.install_for(lock, &platform)).await {
            Err(InstallObstacle { note: SoftwareNote::Lacks(_), .. })
                if let Some(own) = self.installer.environments.with_own_projects(&platform).await =>
            {
                Box::pin(self.install_for(lock, &own)).await
            }
            outcome => outcome,
        }
    }

    async fn install_for(&self, lock: Option<BlobHash>, platform: &SoftwarePlatform) -> Result<(), InstallObstacle> {
        let environments = &self.installer.environments;
        let blobs = self.node.blobs();
        if environments.ready().iter().any(|id| id == self.id) {
            return Ok(());
        }
        let began_ms = clock::now().wall_ms;
        self.step("fetching the software".to_owned());
        let gone =
            "no device that is online has the software's list of versions; to choose new ones, submit the task again";
        let mut from = LockRef { id: self.id.to_owned(), blob: lock.ok_or_else(|| SoftwareFailure::of_device(gone))? };
        let RequestedLock { with, mut lock, .. } = RequestedLock::load(blobs, &from).await?;
        self.progress.name(with.entries(), Some(self.id));
        self.installer.protect(self.node).await;
        if environments.prepare(&lock, platform).await? {
            return Ok(());
        }
        if lock.section(platform).is_none() {
            from = self.extended(platform).await?;
            lock = RequestedLock::load(blobs, &from).await?.lock;
            if environments.prepare(&lock, platform).await? {
                return Ok(());
            }
        }
        let _lock = blobs.pin([from.blob]);
        let too_old =
            || SoftwareFailure::of_device("the device that downloads software needs a newer rc-node for this one");
        let section = lock.section(platform).ok_or_else(too_old)?;
        let digest = section.digest();
        let (root, _pack) = self.fetch(&from, platform, &digest).await?;
        self.local.shelf.keep(from, digest, root).await;
        if self.only_fetches {
            return Ok(());
        }

        self.step("installing the software".to_owned());
        self.progress.step("installing".to_owned(), 0, 0);
        let _turn = if section.has_only_programs() { None } else { Some(self.installer.turn.lock().await) };
        let dir = self.local.shelf.unpack(root).await?;
        self.installer.protect(self.node).await;
        environments.install(&lock, platform, &dir.pack(), &|step| self.progress.report(step)).await?;
        tracing::info!(software = self.id, "installed software");
        locked(&self.node.software().signals().installations)
            .insert(self.id.to_owned(), [began_ms, clock::now().wall_ms]);
        // Before the next installation takes its turn, and looks for something to evict.
        self.installer.set(self.id, Vec::new(), None, false);
        Ok(())
    }

    /// A version of the lock that has this device's platform.
    async fn extended(&self, platform: &SoftwarePlatform) -> Result<LockRef, SoftwareFailure> {
        let call = SoftwareCall::Extend { id: self.id.to_owned(), platform: platform.clone() };
        let asking = |source: &str| self.step(format!("waiting for {source} to choose versions of the software"));
        match ask_sources(self.node, self.id, &call, &asking).await? {
            SoftwareAnswer::Lock(lock) if lock.id == self.id => Ok(lock),
            _ => Err(SoftwareFailure::wrong_answer()),
        }
    }

    /// Gets the blobs of the pack.
    async fn fetch(
        &self,
        lock: &LockRef,
        platform: &SoftwarePlatform,
        digest: &str,
    ) -> Result<(BlobHash, rc_node_store::blobs::PinGuard), SoftwareFailure> {
        let blobs = self.node.blobs();
        let mut tries = 0;
        let call = SoftwareCall::Pack { lock: lock.clone(), platform: platform.clone() };
        let asking = |source: &str| self.step(format!("waiting for {source} to download the software"));
        loop {
            let root = match self.local.shelf.root_of(digest) {
                Some(root) => return Ok((root, blobs.pin([root]))),
                None => match ask_sources(self.node, digest, &call, &asking).await? {
                    SoftwareAnswer::Pack(root) => root,
                    _ => return Err(SoftwareFailure::wrong_answer()),
                },
            };

            self.step("fetching the software".to_owned());
            let (pin, mut fetch) = (blobs.pin([root]), Box::pin(blobs.ensure_with_members(root, None)));
            let fetched = loop {
                if let Ok(fetched) = timeout(LOOK_EVERY, &mut fetch).await {
                    break fetched;
                }
                let arrival = blobs.arrival(&[root]).await;
                let text = format!("fetching {} of {}", show_size(arrival.bytes_done), show_size(arrival.bytes));
                self.progress.step(text, arrival.bytes_done, arrival.bytes);
            };

            tries += 1;
            match fetched {
                Ok(_) => return Ok((root, pin)),
                Err(failed) if failed.error.is_full() || tries == FETCHES_MAX => {
                    return Err(SoftwareFailure::of_device(format!("cannot fetch the packages: {}", failed.error)));
                }
                Err(_) => self.progress.step(String::new(), 0, 0),
            }
        }
    }
}
