//! Remembers the device that has had a folder of `--here` last, so that the next command finds the folder's caches there.

use crate::LocalNode;
use crate::client::ApiClient;
use crate::deliver::{NativePlatform, platform_of};
use crate::system::{file_name, host_name};
use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_base::file_details::{ClockLag, FolderHints};
use rc_node_model::api::PeerView;
use rc_node_model::routes::PEERS;
use rc_node_tree::{EntryKind, LocalTree, TreeEntry};
use rc_scheduler::PreferredDevices;
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};

/// Limit on the files of a folder whose headers are read.
const CANDIDATES_MAX: usize = 200;
const NATIVE_ENDINGS: [&str; 9] = ["o", "a", "so", "dylib", "node", "exe", "dll", "obj", "lib"];

/// The device that has run the last command of a folder. It is stored under the folder's name from `add_folder_hints`.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct LastVisit {
    pub(crate) device: String,
    /// Set if the clock of that device is behind the local one.
    pub(crate) lag: Option<ClockLag>,
}

impl LastVisit {
    fn file(node: &LocalNode, folder: &str) -> PathBuf {
        node.data_dir.join("visits").join(&blake3::hash(folder.as_bytes()).to_hex()[..32])
    }

    fn read(node: &LocalNode, folder: &str) -> Self {
        fs::read(Self::file(node, folder)).ok().and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
    }

    /// Stores the visit. Errors are ignored: the next command then only lacks its preference for the device.
    pub(crate) fn write(&self, node: &LocalNode, folder: &str) {
        if *self != Self::read(node, folder) {
            let file = Self::file(node, folder);
            drop(fs::create_dir(file.with_file_name("")));
            drop(durable::replace(&file, &serde_json::to_vec(self).unwrap_or_default(), PRIVATE, Survives::Crash));
        }
    }
}

/// The path of a file whose ending or mode suggests machine code.
fn native_candidate(dir: &Path, entry: &TreeEntry) -> Option<PathBuf> {
    let path = PathBuf::from(file_name(entry.path.clone()));
    let may_be_code = match path.extension() {
        Some(ending) => ending == "out" || NATIVE_ENDINGS.iter().any(|native| ending == *native),
        None => entry.mode & 0o100 != 0 && cfg!(unix),
    };
    (may_be_code && matches!(entry.kind, EntryKind::File(_))).then(|| dir.join(path))
}

/// The platforms of the machine code in a folder, as far as the first candidates show them.
fn native_platforms(dir: &Path, tree: &LocalTree) -> Vec<NativePlatform> {
    let candidates = tree.entries().iter().filter_map(|entry| native_candidate(dir, entry));
    candidates.take(CANDIDATES_MAX).filter_map(|path| NativePlatform::of(&path)).collect()
}

/// The key of the [`PreferredDevices`] that can run the machine code in a folder. Returns `None` if the folder has no
/// machine code that suits a device. `instead` is the id of a device that the caller would prefer otherwise. The result
/// is also `None` if that device has the platform and is available.
pub async fn preferred_platform(
    client: &mut ApiClient,
    dir: &Path,
    tree: &LocalTree,
    instead: Option<&str>,
) -> Option<u32> {
    let built = native_platforms(dir, tree);
    if built.is_empty() {
        return None;
    }

    let peers = client.call(PEERS.call()).await.ok()?;
    let suits = |peer: &&PeerView| built.iter().any(|platform| platform.suits(peer));
    // If this device suits the code, too, its platform wins.
    let (system, arch) = platform_of(peers.iter().filter(suits).max_by_key(|peer| peer.me)?);

    let is_available = |peer: &&PeerView| Some(&*peer.id) == instead && peer.answers() && peer.blocked.is_empty();
    let is_needed = peers.iter().find(is_available).is_none_or(|peer| platform_of(peer) != (system, arch));
    is_needed.then(|| PreferredDevices::Platform(system, arch).key())
}

/// Adds the hints for a command that is one of a series in the folder at the absolute path `dir`.
pub async fn add_folder_hints(
    hints: &mut FolderHints,
    node: &LocalNode,
    client: &mut ApiClient,
    dir: &Path,
    tree: &LocalTree,
) {
    // The name identifies the folder among those of all hosts and nodes.
    let name = blake3::hash(format!("{:?}", (host_name(), &node.data_dir, dir)).as_bytes()).to_hex()[..32].to_owned();
    let last = LastVisit::read(node, &name);
    let last_device = last.device.parse().ok().map(|device| PreferredDevices::Device(device).key());

    hints.prefers = preferred_platform(client, dir, tree, Some(&last.device)).await.or(last_device);
    hints.returns_as = Some(name);
    hints.lag = last.lag;
}
