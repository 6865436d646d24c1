//! Brings secrets to the devices that they name. The crate `secrets` seals them, and decides which version counts.
//!
//! Each version is an entry of the catalog. A device looks for new ones when another device connects or announces one. It
//! lists the permission `secret:NAME` for each value that it has, and tasks require that permission.

mod check;
pub(crate) mod operations;

pub(crate) use check::ApprovalError;

use crate::handle::NodeHandle;
use crate::operations::ClusterOperations;
use crate::operations::guests::trust;
use rc_node_model::capabilities::SECRETS_CAPABILITY;
use rc_node_model::catalog::{CatalogEntry, CatalogKind, SECRET_KEPT_AS};
use rc_node_model::command::secrets::SECRET_PREFIX;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::DriverError;
use rc_node_secrets::{DeviceIdentity, DeviceKey, SecretContent, SecretHead, SecretVault, SecretVersion};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{JsonProtocol, StreamKind};
use rc_scheduler::{Capacity, DeviceId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{Mutex, Notify, watch};

/// Most secrets of a cluster. Each is a word in the records of its devices, which have at most 256.
pub(crate) const SECRETS_MAX: usize = 100;
/// The pauses before the looks that follow a connection. A look is repeated while a connected device has not answered.
const LOOK_PAUSES: [Duration; 3] = [Duration::from_millis(500), Duration::from_secs(2), Duration::from_secs(15)];
const PROTOCOL: JsonProtocol = JsonProtocol::short(StreamKind::Secrets, Duration::from_secs(30));

/// Stores, shares, lists and removes secrets.
pub struct SecretOperations<'a, N> {
    cluster: &'a ClusterOperations<N>,
}

impl<'a, N> SecretOperations<'a, N> {
    /// Creates the operations for the node of `cluster`.
    pub const fn new(cluster: &'a ClusterOperations<N>) -> Self {
        Self { cluster }
    }
}

/// The versions of secrets.
pub(crate) struct SecretKind;

impl CatalogKind for SecretKind {
    const TASK_TYPE: &'static str = SECRET_KEPT_AS;
    const NOUN: &'static str = "secret";
    const LIST_COMMAND: &'static str = "rc-node secret ls";
    type Metadata = SecretHead;
    type Payload = SecretContent;
}

/// A request to another device. The answer is nothing, or the text of an error.
#[derive(Serialize, Deserialize)]
#[serde(tag = "call", rename_all = "snake_case")]
pub(crate) enum SecretCall {
    /// Look for new versions.
    Changed,
    /// Seal a value to further devices, for a caller that may change the secret and does not have its value.
    Share { name: String, devices: Vec<DeviceId>, force: bool },
}

/// The state of a node's work on secrets.
pub(crate) struct SecretDistributor {
    pub(crate) vault: Arc<SecretVault>,
    network: Arc<dyn PeerNetwork>,
    /// The driver starts after the subsystems, and must not keep itself alive through them.
    node: watch::Sender<Weak<NodeHandle>>,
    /// The catalog may have changed since the last look.
    is_stale: AtomicBool,
    /// The last look has found several versions of a secret.
    has_rivals: AtomicBool,
    wake: Notify,
    looking: Mutex<()>,
    /// Held while this device makes a version.
    pub(crate) changing: Mutex<()>,
}

/// The result of a look at the catalog.
pub(crate) struct KnownSecrets {
    /// The version of each name that counts, which may be a removal.
    pub(crate) newest: BTreeMap<String, SecretHead>,
    /// All entries, also forged ones.
    pub(crate) entries: Vec<CatalogEntry<SecretKind>>,
}

impl std::fmt::Debug for SecretDistributor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SecretDistributor")
    }
}

impl SecretDistributor {
    pub(crate) fn new(vault: Arc<SecretVault>, network: Arc<dyn PeerNetwork>) -> Arc<Self> {
        let node = watch::Sender::new(Weak::new());
        let (has_rivals, wake, looking, changing) = Default::default();
        Arc::new(Self { vault, network, node, is_stale: AtomicBool::new(true), has_rivals, wake, looking, changing })
    }

    /// This device's private key.
    pub(crate) fn identity(&self) -> &DeviceIdentity {
        self.vault.identity()
    }

    /// A device has connected, and may know other versions.
    pub(crate) fn peer_up(&self) {
        self.is_stale.store(true, Ordering::Relaxed);
        self.wake.notify_one();
    }

    /// Sends a call to another device; `None` if it does not answer.
    pub(crate) async fn ask(&self, device: DeviceId, call: &SecretCall) -> Option<Result<(), String>> {
        PROTOCOL.ask(&*self.network, device, call).await.ok()
    }
}

/// Replaces the words about secrets in this device's record.
pub(crate) fn offer(vault: &SecretVault, capacity: &mut Capacity) {
    capacity.permissions.retain(|name| !name.starts_with(SECRET_PREFIX));
    capacity.permissions.extend(vault.readable().iter().take(SECRETS_MAX).map(|name| format!("{SECRET_PREFIX}{name}")));
    if !vault.accepts_values() {
        capacity.permissions.remove(SECRETS_CAPABILITY);
    }
}

/// Whether a device only submits or only runs tasks, or waits to be let in. Its versions do not count.
pub(crate) fn guests(node: &NodeHandle) -> impl Fn(DeviceId) -> bool + use<> {
    let roles = node.registrar().roles();
    let is_trusted = trust(node);
    move |device| roles.contains_key(&device) && !is_trusted(device)
}

/// Reads the catalog, and accepts the new versions that concern this device.
pub(crate) async fn look(node: &NodeHandle) -> Result<KnownSecrets, ApiProblem> {
    let secrets = node.secrets();
    let cluster = ClusterOperations::new(node.detached());
    let _looking = secrets.looking.lock().await;
    secrets.is_stale.store(false, Ordering::Relaxed);

    let listed = node.open_of(SECRET_KEPT_AS.to_owned()).await;
    let linked = secrets.network.linked();
    let mut is_complete = listed.as_ref().is_ok_and(|(_, silent)| !silent.iter().any(|it| linked.contains(it)));
    secrets.is_stale.fetch_or(!is_complete, Ordering::Relaxed);

    let entries: Vec<CatalogEntry<SecretKind>> = listed?.0.iter().filter_map(CatalogEntry::of).collect();
    let is_guest = guests(node);
    let mut newest = BTreeMap::new();
    let mut named: BTreeMap<_, Vec<_>> = secrets.vault.heads().into_iter().map(|it| (it.name, Vec::new())).collect();
    for entry in entries.iter().filter(|entry| !is_guest(entry.metadata.author.id())) {
        named.entry(entry.metadata.name.clone()).or_default().push(entry);
    }

    secrets.has_rivals.store(named.values().any(|versions| versions.len() > 1), Ordering::Relaxed);
    for (name, versions) in named {
        // The key of an accepted version may vouch for a still later one.
        while let Some(head) = secrets.vault.newest(&name, versions.iter().map(|entry| &entry.metadata)) {
            let mut is_adopted = false;
            for entry in versions.iter().filter(|entry| entry.metadata == head && secrets.vault.wants(&head)) {
                match cluster.catalog().payload(entry).await {
                    Ok(content) => is_adopted |= adopt(node, SecretVersion { head: head.clone(), content }).await?,
                    Err(_) => is_complete = false,
                }
            }
            newest.insert(name.clone(), head);
            if !is_adopted {
                break;
            }
        }
    }

    secrets.is_stale.fetch_or(!is_complete, Ordering::Relaxed);
    Ok(KnownSecrets { newest, entries })
}

/// Looks at the catalog unless this device is up to date. Without an answer, the versions that it has count.
pub(crate) async fn catch_up(node: &NodeHandle) {
    drop(node.secrets().looking.lock().await);
    if node.secrets().is_stale.load(Ordering::Relaxed) {
        drop(look(node).await);
    }
}

/// Accepts a version that counts; `false` if it is damaged or no news.
pub(crate) async fn adopt(node: &NodeHandle, version: SecretVersion) -> Result<bool, ApiProblem> {
    let vault = Arc::clone(&node.secrets().vault);
    let is_adopted = tokio::task::spawn_blocking(move || vault.adopt(&version)).await.unwrap_or(false);
    if is_adopted {
        node.driver().publish_capacity().await?;
    }
    Ok(is_adopted)
}

/// Follows the catalog until it is dropped.
pub(crate) async fn run(node: NodeHandle) {
    let node = Arc::new(node);
    node.secrets().node.send_replace(Arc::downgrade(&node));
    loop {
        node.secrets().wake.notified().await;
        for pause in LOOK_PAUSES {
            // Each look asks all devices, and all of them look when one connects.
            let devices = u32::try_from(node.secrets().network.linked().len()).unwrap_or(u32::MAX);
            tokio::time::sleep(pause.saturating_mul(1 + devices / 4)).await;
            catch_up(&node).await;
            if !node.secrets().is_stale.load(Ordering::Relaxed) {
                break;
            }
        }

        if node.secrets().has_rivals.load(Ordering::Relaxed)
            && let Err(problem) = merge_rivals(&node).await
        {
            tracing::warn!(error = %problem.detail, "cannot merge the devices of a secret now");
        }
    }
}

/// Keeps the changes of devices from the versions that have lost to another one.
async fn merge_rivals(node: &NodeHandle) -> Result<(), ApiProblem> {
    let known = look(node).await?;
    let cluster = ClusterOperations::new(node.detached());
    let is_guest = guests(node);
    for entry in &known.entries {
        let head = &entry.metadata;
        let held = node.secrets().vault.head(&entry.metadata.name);
        if held.is_some_and(|held| held != *head) && !is_guest(head.author.id()) {
            let content = cluster.catalog().payload(entry).await?;
            SecretOperations::new(&cluster).merge_secret(&SecretVersion { head: head.clone(), content }).await?;
        }
    }
    Ok(())
}

/// Entry point for the fuzz targets: reads a call or a version.
pub fn fuzz_decode(bytes: &[u8]) {
    drop(serde_json::from_slice::<SecretCall>(bytes));
    SecretVault::open(std::path::PathBuf::new(), DeviceIdentity::new(&[7; 32]), true).fuzz_open(bytes);
}

/// Answers one call of another member.
pub(crate) async fn serve(node: NodeHandle, peer: DeviceId, stream: Box<dyn PeerStream>) {
    let answer = |call| async move {
        let done = match call {
            SecretCall::Changed => look(&node).await.map(drop),
            SecretCall::Share { name, devices, force } => SecretOperations::new(&ClusterOperations::new(node))
                .share_for(peer, &name, &devices, force)
                .await
                .map(drop),
        };
        Ok(done.map_err(|problem| problem.detail))
    };
    PROTOCOL.serve(peer, stream, answer).await;
}

impl NodeHandle {
    /// The public keys of this device and of all devices that it has met, including offline devices and former members.
    pub(crate) async fn device_keys(&self) -> Result<BTreeMap<DeviceId, DeviceKey>, DriverError> {
        let met = self.query(|driver| Vec::from_iter(driver.links.peers().identities().filter_map(DeviceKey::of_peer)));
        let mut keys = met.await?;
        keys.push(self.secrets().identity().key());
        Ok(keys.into_iter().map(|key| (key.id(), key)).collect())
    }
}
