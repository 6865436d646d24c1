//! Walking, storing and unpacking directories, with git, `cp -a` and tar as oracles.

#![cfg(unix)]

mod changes;
mod generated;
mod hostile;
mod ignores;
#[cfg(target_os = "linux")]
mod tar;

use rc_node_tree::{
    BlobSink, BlobSource, LocalTree, StoredTree, TreeError, TreeFailure, UnpackOptions, UploadSource, WalkOptions,
    unpack,
};
use rc_scheduler::{BlobHash, BlobRef};
use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::{fs, io};
use tempfile::TempDir;
use tokio::io::AsyncReadExt;

/// A directory `top` to work on, and a store for its blobs.
struct TestPlace {
    dir: TempDir,
    top: PathBuf,
    stored: Mutex<Vec<BlobRef>>,
}

impl TestPlace {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        sh(dir.path(), "mkdir top blobs");
        Self { top: dir.path().join("top"), dir, stored: Mutex::default() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn add(&self, content: &[u8]) -> BlobRef {
        let blob = BlobRef { hash: BlobHash(*blake3::hash(content).as_bytes()), bytes: content.len() as u64 };
        fs::write(self.path(&format!("blobs/{}", blob.hash)), content).expect("room");
        self.stored.lock().expect("no panic").push(blob);
        blob
    }

    /// The blobs that were stored since the last call.
    fn take_stored(&self) -> Vec<BlobRef> {
        std::mem::take(&mut self.stored.lock().expect("no panic"))
    }

    fn walk(&self) -> LocalTree {
        LocalTree::walk(&self.top, &WalkOptions::default()).expect("a readable directory")
    }

    async fn store(&self) -> StoredTree {
        self.walk().store(self, &self.path("hashes")).await.expect("readable files")
    }

    async fn unpack(&self, root: BlobRef, name: &str, options: UnpackOptions) -> Result<PathBuf, TreeError> {
        let copy = self.path(name);
        fs::create_dir_all(&copy).expect("room");
        match unpack(self, root.hash, &copy, options).await {
            Ok(()) => Ok(copy),
            Err(TreeFailure::Tree(error)) => Err(error),
        }
    }
}

impl Drop for TestPlace {
    fn drop(&mut self) {
        // Read-only directories could not be removed.
        drop(Command::new("chmod").args(["-R", "u+w"]).arg(self.dir.path()).output());
    }
}

impl BlobSink for TestPlace {
    type Error = Infallible;

    async fn missing(&self, hashes: &[BlobHash]) -> Result<Vec<BlobHash>, Infallible> {
        Ok(hashes.iter().copied().filter(|hash| !self.path(&format!("blobs/{hash}")).exists()).collect())
    }

    async fn put(&self, source: UploadSource, bytes: u64) -> Result<io::Result<BlobRef>, Infallible> {
        let mut content = Vec::new();
        Ok(source.take(bytes).read_to_end(&mut content).await.map(|_| self.add(&content)))
    }
}

impl BlobSource for TestPlace {
    type Error = Infallible;
    type File = PathBuf;

    async fn file(&self, hash: BlobHash) -> Result<PathBuf, Infallible> {
        Ok(self.path(&format!("blobs/{hash}")))
    }
}

/// Runs a line in a directory, and returns its output.
fn sh(dir: &Path, line: &str) -> Vec<u8> {
    let mut command = Command::new("sh");
    command.args(["-ec", line]).current_dir(dir).env("HOME", dir).env("XDG_CONFIG_HOME", dir);
    let said = command.env("GIT_CONFIG_NOSYSTEM", "1").output().expect("a shell");
    assert!(said.status.success(), "{line}: {}", String::from_utf8_lossy(&said.stderr));
    said.stdout
}

/// All that a copy must keep of a directory: kinds, modes, dates, contents, targets and hard links.
fn described(top: &Path) -> BTreeMap<PathBuf, String> {
    let (mut all, mut open) = (BTreeMap::new(), vec![PathBuf::new()]);
    while let Some(path) = open.pop() {
        let about = fs::symlink_metadata(top.join(&path)).expect("an entry");
        if about.is_dir() {
            let names = fs::read_dir(top.join(&path)).expect("a directory");
            open.extend(names.map(|entry| path.join(entry.expect("an entry").file_name())));
        }
        all.insert(path, about);
    }
    let mut firsts = HashMap::new();
    let describe = |(path, about): (PathBuf, fs::Metadata)| {
        let content = about.is_file().then(|| blake3::hash(&fs::read(top.join(&path)).expect("a file")));
        let (target, first) = (fs::read_link(top.join(&path)).ok(), firsts.entry(about.ino()).or_insert(path.clone()));
        let text =
            format!("{:o} {}.{} {content:?} {target:?} {first:?}", about.mode(), about.mtime(), about.mtime_nsec());
        (path, text)
    };
    all.into_iter().map(describe).collect()
}
