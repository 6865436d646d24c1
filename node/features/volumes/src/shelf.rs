//! The states of volumes on this disk, a file of JSON for each. All functions block.

use rc_node_base::durable;
use rc_node_checkpoint::SnapshotClaims;
use rc_node_store::blobs::TaskBlobs;
use rc_scheduler::TaskId;
use rc_scheduler::volume::VolumeState;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The content of a file.
#[derive(Debug, Serialize, Deserialize)]
struct StoredVolume<S> {
    version: u32,
    name: String,
    state: S,
}

const VERSION: u32 = 1;

/// The volumes that a node finds at its start.
#[derive(Debug)]
pub struct VolumeShelf {
    pub(crate) dir: PathBuf,
    pub(crate) states: Vec<(String, VolumeState)>,
}

impl VolumeShelf {
    /// Reads the files in a directory, which need not exist. One that cannot be read stays, and other devices tell what
    /// they know of its volume.
    #[must_use]
    pub fn open(dir: &Path) -> Self {
        let files = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
        let mut states = Vec::new();
        for path in files.filter(|path| path.extension().is_some_and(|ending| ending == "json")) {
            match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
                Ok(StoredVolume { version: VERSION, name, state }) => states.push((name, state)),
                Ok(StoredVolume { name, .. }) => tracing::warn!(name, "a newer rc-node has stored this volume"),
                Err(error) => tracing::warn!(path = %path.display(), %error, "cannot read the state of a volume"),
            }
        }
        Self { dir: dir.to_owned(), states }
    }

    /// The claims that the blob store must know before it removes anything.
    #[must_use]
    pub fn claims(&self) -> Vec<(TaskId, TaskBlobs)> {
        let claim = |(name, state): &(String, VolumeState)| {
            SnapshotClaims::of_volume(name).at_start(state.kept_roots().map(|root| root.hash).collect())
        };
        self.states.iter().map(claim).collect()
    }
}

/// A volume's name for files. The hash keeps names apart on a file system that ignores case.
pub(crate) fn file_stem(name: &str) -> String {
    format!("{name}-{}", &blake3::hash(name.as_bytes()).to_hex()[..8])
}

pub(crate) fn write(dir: &Path, name: &str, state: &VolumeState) -> io::Result<()> {
    let content = serde_json::to_vec(&StoredVolume { version: VERSION, name: name.to_owned(), state })?;
    fs::create_dir_all(dir)?;
    durable::replace(
        &dir.join(format!("{}.json", file_stem(name))),
        &content,
        durable::PRIVATE,
        durable::Survives::PowerCut,
    )
}
