//! The packs on this device: directory blobs, which it protects from eviction so that other devices can install without
//! the package sources. The list is only a cache; a lost pack is downloaded again.

use super::wire::{LockRef, SoftwareFailure};
use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_base::locks::locked;
use rc_node_store::blobs::{BlobError, BlobRepository, PinGuard};
use rc_node_tree::{BlobSink, LocalTree, TreeFailure, TreeSelection, UploadSource, WalkOptions};
use rc_scheduler::{BlobHash, BlobRef};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};
use tokio::task::spawn_blocking;

const LIST_FILE: &str = "packs.json";
/// The directory for packs that are being written or installed.
const SCRATCH_DIR: &str = "scratch";
const PACKS_MAX: usize = 64;

/// A pack, with the lock that it was needed for.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct KeptPack {
    lock: LockRef,
    digest: String,
    root: BlobHash,
}

/// The packs that this device keeps.
pub(super) struct PackShelf {
    dir: PathBuf,
    blobs: BlobRepository,
    bytes_max: u64,
    /// The newest first.
    kept: Mutex<Vec<(KeptPack, PinGuard)>>,
    saving: tokio::sync::Mutex<()>,
    scratch_dirs: AtomicU64,
}

/// A directory that is deleted when this is dropped.
pub(super) struct ScratchDir(PathBuf);

impl ScratchDir {
    /// The empty directory for a pack.
    pub(super) fn pack(&self) -> PathBuf {
        self.0.join("pack")
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        // The next start removes what is left.
        drop(rc_node_base::blocking::compute(usize::MAX, || fs::remove_dir_all(&self.0)));
    }
}

fn failed(failure: TreeFailure<BlobError>) -> SoftwareFailure {
    let why = match failure {
        TreeFailure::Tree(error) => error.to_string(),
        TreeFailure::Blobs(error) => error.to_string(),
    };
    SoftwareFailure::of_device(format!("cannot store the packages: {why}"))
}

impl PackShelf {
    /// Reads the list, and deletes what a crash has left. Packs take at most half of `software_bytes_max`. Blocks.
    pub(super) fn open(dir: PathBuf, blobs: BlobRepository, software_bytes_max: u64) -> Self {
        drop(fs::remove_dir_all(dir.join(SCRATCH_DIR)));
        let listed = fs::read(dir.join(LIST_FILE)).ok().and_then(|json| serde_json::from_slice(&json).ok());
        let listed: Vec<KeptPack> = listed.unwrap_or_default();
        let whole = listed.into_iter().filter(|pack| blobs.is_whole(&pack.root));
        let kept = Mutex::new(whole.map(|pack| pinned(&blobs, pack)).collect());
        let bytes_max = software_bytes_max.min(blobs.bytes_max()) / 2;
        Self { dir, blobs, bytes_max, kept, saving: tokio::sync::Mutex::default(), scratch_dirs: AtomicU64::new(0) }
    }

    /// The digests of the packs that are whole, with their locks.
    pub(super) fn list(&self) -> Vec<(String, LockRef)> {
        let kept = locked(&self.kept);
        let whole = kept.iter().filter(|(pack, _)| self.blobs.is_whole(&pack.root));
        whole.map(|(pack, _)| (pack.digest.clone(), pack.lock.clone())).collect()
    }

    pub(super) fn root_of(&self, digest: &str) -> Option<BlobHash> {
        let kept = locked(&self.kept);
        kept.iter()
            .find(|(pack, _)| pack.digest == digest && self.blobs.is_whole(&pack.root))
            .map(|(pack, _)| pack.root)
    }

    /// Keeps a pack whose blobs are here. The oldest ones give way to it.
    pub(super) async fn keep(&self, lock: LockRef, digest: String, root: BlobHash) {
        {
            let (mut kept, pack) = (locked(&self.kept), pinned(&self.blobs, KeptPack { lock, digest, root }));
            kept.retain(|(other, _)| (&other.lock.id, &other.digest) != (&pack.0.lock.id, &pack.0.digest));
            kept.insert(0, pack);
            let mut bytes = 0;
            let is_beyond = |(pack, _): &(KeptPack, PinGuard)| {
                bytes += self.blobs.total_bytes(&pack.root).unwrap_or(0);
                bytes > self.bytes_max
            };
            let fitting = kept.iter().position(is_beyond).unwrap_or(PACKS_MAX);
            kept.truncate(fitting.clamp(1, PACKS_MAX));
        }
        self.save().await;
    }

    /// Lets the packs of these locks go.
    pub(super) async fn remove(&self, ids: &[String]) {
        let roots: Vec<_> =
            locked(&self.kept).extract_if(.., |(pack, _)| ids.contains(&pack.lock.id)).map(|it| it.0.root).collect();
        roots.iter().for_each(|root| _ = self.blobs.release(root));
        if !roots.is_empty() {
            self.save().await;
        }
    }

    async fn save(&self) {
        let _turn = self.saving.lock().await;
        let dir = self.dir.clone();
        let listed = Vec::from_iter(locked(&self.kept).iter().map(|it| it.0.clone()));
        let write = move || {
            fs::create_dir_all(&dir)?;
            durable::replace(&dir.join(LIST_FILE), &serde_json::to_vec(&listed)?, PRIVATE, Survives::Crash)
        };
        if let Ok(Err(error)) = spawn_blocking(write).await {
            tracing::warn!(%error, "cannot save the list of downloaded software");
        }
    }

    pub(super) async fn scratch(&self) -> Result<ScratchDir, SoftwareFailure> {
        let number = self.scratch_dirs.fetch_add(1, Ordering::Relaxed);
        let dir = ScratchDir(self.dir.join(SCRATCH_DIR).join(number.to_string()));
        let made = tokio::fs::create_dir_all(dir.pack()).await;
        made.map(|()| dir).map_err(|error| SoftwareFailure::of_device(format!("no place for the packages: {error}")))
    }

    /// Stores and keeps the pack in a directory.
    pub(super) async fn store(
        &self,
        dir: &ScratchDir,
        lock: LockRef,
        digest: String,
    ) -> Result<BlobHash, SoftwareFailure> {
        let mut options = WalkOptions::default();
        let path = dir.pack();
        options.is_confirmed = true;
        options.is_undated = true;
        options.selection = TreeSelection::Data;
        let walked = spawn_blocking(move || LocalTree::walk(&path, &options)).await;
        let tree = walked.map_err(SoftwareFailure::of_device)?.map_err(|error| failed(error.into()))?;
        let sink = PinningSink { blobs: &self.blobs, pins: Mutex::default() };
        let root = tree.store(&sink, Path::new(&dir.0)).await.map_err(failed)?.root.hash;
        self.keep(lock, digest, root).await;
        Ok(root)
    }

    /// Makes a directory of a pack whose blobs are here. Packages are links to their blobs.
    #[cfg(unix)]
    pub(super) async fn unpack(&self, root: BlobHash) -> Result<ScratchDir, SoftwareFailure> {
        let dir = self.scratch().await?;
        let source = CheckedFiles { blobs: &self.blobs, last: Default::default() };
        let mut options = rc_node_tree::UnpackOptions::default();
        let last = std::sync::Arc::clone(&source.last);
        options.keeps_top = true;
        options.link = Some(Box::new(move |blob: BlobRef, mode: u32, _, path: &Path| {
            let file = locked(&last).take().filter(|(hash, _)| *hash == blob.hash && mode & 0o100 == 0);
            Ok(file.is_some_and(|(_, file)| fs::hard_link(file, path).is_ok()))
        }));
        rc_node_tree::unpack(&source, root, &dir.pack(), options).await.map_err(failed)?;
        Ok(dir)
    }
}

fn pinned(blobs: &BlobRepository, pack: KeptPack) -> (KeptPack, PinGuard) {
    let pin = blobs.pin([pack.root, pack.lock.blob]);
    (pack, pin)
}

/// Protects the blobs of a pack until its list does.
struct PinningSink<'a> {
    blobs: &'a BlobRepository,
    pins: Mutex<Vec<PinGuard>>,
}

impl BlobSink for PinningSink<'_> {
    type Error = BlobError;

    async fn missing(&self, hashes: &[BlobHash]) -> Result<Vec<BlobHash>, BlobError> {
        locked(&self.pins).push(self.blobs.pin(hashes.iter().copied()));
        Ok(hashes.iter().copied().filter(|hash| self.blobs.here(hash).is_none()).collect())
    }

    async fn put(&self, source: UploadSource, bytes: u64) -> Result<io::Result<BlobRef>, BlobError> {
        let blob = self.blobs.put(source, Some(bytes), u64::MAX).await?;
        locked(&self.pins).push(self.blobs.pin([blob.hash]));
        Ok(Ok(blob))
    }
}

/// The files of blobs, each checked against its hash.
#[cfg(unix)]
struct CheckedFiles<'a> {
    blobs: &'a BlobRepository,
    /// A large file is asked for just before it is linked.
    last: std::sync::Arc<Mutex<Option<(BlobHash, PathBuf)>>>,
}

#[cfg(unix)]
impl rc_node_tree::BlobSource for CheckedFiles<'_> {
    type Error = BlobError;
    type File = PathBuf;

    async fn file(&self, hash: BlobHash) -> Result<PathBuf, BlobError> {
        let file = self.blobs.file(hash).await?;
        *locked(&self.last) = Some((hash, file.clone()));
        Ok(file)
    }
}
