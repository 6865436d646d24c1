//! Stores local files and directories as blobs on the node, which gets only what it lacks, and reads directories back.

mod draft;

use super::LocalNode;
use super::error::FilesError;
use crate::client::{ApiClient, ClientError, TransferError, download, upload_as};
use crate::notices::{NoticeKind, NoticeLog};
use crate::system;
use rc_node_model::api::{BlobList, BlobView};
use rc_node_model::command::payload::CommandFile;
use rc_node_model::routes::MISSING_BLOBS;
use rc_node_tree::{
    BlobSink, BlobSource, LocalTree, TreeError, TreeFailure, TreeRoot, TreeSelection, UnpackOptions, UploadSource,
    WalkOptions, store_file, unpack,
};
use rc_scheduler::{BlobHash, BlobRef};
use std::fs::{self, File, Metadata};
use std::io::{self, Seek};
use std::path::{Path, PathBuf};
use tempfile::{NamedTempFile, TempPath};

/// The directory in the data directory that remembers the hashes of local files.
pub const HASHES_DIR: &str = "hashes";

/// The blobs of the node on this device.
#[derive(Debug)]
pub struct NodeBlobs<'a>(pub &'a LocalNode);

impl BlobSink for NodeBlobs<'_> {
    type Error = ClientError;

    async fn missing(&self, hashes: &[BlobHash]) -> Result<Vec<BlobHash>, ClientError> {
        let body = serde_json::to_vec(&BlobList { blobs: hashes.to_vec() }).unwrap_or_default();
        Ok(ApiClient::new(&self.0.socket).call(MISSING_BLOBS.call().body(body)).await?.blobs)
    }

    async fn put(&self, source: UploadSource, bytes: u64) -> Result<io::Result<BlobRef>, ClientError> {
        put(self.0, source, bytes, false).await
    }
}

/// The same for blobs that need not survive a power cut.
struct TransientBlobs<'a>(&'a LocalNode);

impl BlobSink for TransientBlobs<'_> {
    type Error = ClientError;

    async fn missing(&self, hashes: &[BlobHash]) -> Result<Vec<BlobHash>, ClientError> {
        NodeBlobs(self.0).missing(hashes).await
    }

    async fn put(&self, source: UploadSource, bytes: u64) -> Result<io::Result<BlobRef>, ClientError> {
        put(self.0, source, bytes, true).await
    }
}

async fn put(
    node: &LocalNode,
    source: UploadSource,
    bytes: u64,
    is_transient: bool,
) -> Result<io::Result<BlobRef>, ClientError> {
    match upload_as(&node.socket, source, Some(bytes), is_transient).await {
        Ok(view) => {
            let hash = view.blob.parse().map_err(|_| ClientError::Nonsense(format!("{} is no hash", view.blob)))?;
            Ok(Ok(BlobRef { hash, bytes: view.bytes }))
        }
        Err(TransferError::Local(error)) => Ok(Err(error)),
        Err(TransferError::Node(error)) => Err(error),
    }
}

impl BlobSource for NodeBlobs<'_> {
    type Error = FilesError;
    type File = TempPath;

    async fn file(&self, hash: BlobHash) -> Result<TempPath, FilesError> {
        let dir = &self.0.data_dir;
        let unwritten = |error: &io::Error| FilesError::file("write to", dir.display(), error);
        let (file, path) = NamedTempFile::new_in(dir).map_err(|error| unwritten(&error))?.into_parts();
        let hash = hash.to_string();
        let mut file = tokio::fs::File::from_std(file);
        download(&self.0.socket, &hash, &mut file).await.map_err(|error| FilesError::transfer(error, unwritten))?;
        Ok(path)
    }
}

/// Uploads the file at `path`, unless the node has it; `metadata` is from when it was opened. Bytes that were appended
/// since then are left out. Any other change is an error, because the blob would mix the old content with the new one.
pub async fn store(node: &LocalNode, path: &Path, file: &File, metadata: &Metadata) -> Result<BlobView, TransferError> {
    view_of(store_file(&NodeBlobs(node), &node.data_dir.join(HASHES_DIR), path, file, metadata).await)
}

/// The same for a file that one task reads while the caller waits, which then releases the blob.
pub async fn store_transient(
    node: &LocalNode,
    path: &Path,
    file: &File,
    metadata: &Metadata,
) -> Result<BlobView, TransferError> {
    if let Some(view) = draft::store(node, path, file, metadata).await.map_err(TransferError::Local)? {
        return Ok(view);
    }
    view_of(store_file(&TransientBlobs(node), &node.data_dir.join(HASHES_DIR), path, file, metadata).await)
}

/// Uploads bytes from memory. `is_transient`: as in [`store_transient`].
pub async fn store_bytes(node: &LocalNode, content: Vec<u8>, is_transient: bool) -> Result<BlobView, TransferError> {
    let bytes = content.len() as u64;
    upload_as(&node.socket, Box::new(io::Cursor::new(content)), Some(bytes), is_transient).await
}

fn view_of(stored: Result<BlobRef, TreeFailure<ClientError>>) -> Result<BlobView, TransferError> {
    match stored {
        Ok(blob) => Ok(blob.into()),
        Err(TreeFailure::Blobs(error)) => Err(TransferError::Node(error)),
        Err(TreeFailure::Tree(TreeError::Read { source, .. })) => Err(TransferError::Local(source)),
        Err(TreeFailure::Tree(other)) => Err(TransferError::Local(io::Error::other(other))),
    }
}

/// The settings for sending a directory.
#[derive(Clone, Copy, Debug, Default)]
pub struct SendOptions {
    /// `--yes`: it is sent without a question, even if it is huge or the home directory.
    pub is_confirmed: bool,
    /// Its task has an idempotency key, so `touch` must not change its blob.
    pub is_keyed: bool,
    /// Symbolic links stay links, so that they bring nothing from outside.
    pub keeps_links: bool,
}

/// A file or directory here that is about to be stored.
#[derive(Debug)]
pub enum LocalSource {
    /// An open file.
    File(PathBuf, File, Metadata),
    /// A listed directory.
    Directory(LocalTree),
}

/// Asks whether the user means a directory that was probably named by accident.
fn confirm(node: &LocalNode, dir: &Path, doubt: &str) -> Result<(), FilesError> {
    let what = format!("{} {doubt}", dir.display());
    match node.user.confirm(&format!("{what}. Send it to other devices?")) {
        Some(true) => Ok(()),
        Some(false) => Err(FilesError::usage("nothing was sent", "")),
        None => Err(FilesError::Unconfirmed(what)),
    }
}

impl SendOptions {
    /// The settings of a walk on a device whose node has this data directory.
    pub fn walk(self, data_dir: &Path) -> WalkOptions {
        let mut walk = WalkOptions::default();
        walk.is_confirmed = self.is_confirmed;
        walk.is_undated = self.is_keyed;
        walk.home = std::env::home_dir();
        walk.data_dir = Some(data_dir.to_owned());
        walk.follows_links = !self.keeps_links;
        walk
    }
}

/// Lists a directory without the targets of its links, if only those have caused this error.
pub fn walk_without_targets(
    node: &LocalNode,
    path: &Path,
    options: &WalkOptions,
    error: TreeError,
) -> Result<LocalTree, TreeError> {
    let mut options = options.clone();
    let had_targets = std::mem::take(&mut options.follows_links);
    let Some(Ok(tree)) = had_targets.then(|| walk(node, path, &options)) else { return Err(error) };

    let why = match error {
        TreeError::Unconfirmed(doubt) => format!("with their targets it {doubt}; --yes sends them"),
        error => error.to_string(),
    };
    node.user.notice(&format!("rc-node: the links of {} stay links: {why}", path.display()));
    Ok(tree)
}

/// Lists a directory, and says what stays here or goes along unasked. Asks nothing.
pub fn walk(node: &LocalNode, path: &Path, options: &WalkOptions) -> Result<LocalTree, TreeError> {
    let mut tree = match LocalTree::walk(path, options) {
        Err(error @ (TreeError::Read { .. } | TreeError::Limit(_))) => {
            return walk_without_targets(node, path, options, error);
        }
        tree => tree?,
    };
    let mut notices = NoticeLog::default();
    for text in tree.notices.drain(..) {
        notices.tell(node.user, (NoticeKind::Differs, text));
    }
    notices.end(node.user);
    Ok(tree)
}

impl LocalSource {
    /// Opens a regular file.
    pub fn open_file(path: &Path) -> Result<Self, FilesError> {
        let unread = |error| FilesError::file("read", path.display(), &error);
        // Opening a pipe would wait for its writer.
        if !path.metadata().map_err(unread)?.is_file() {
            let what = format!("{} is neither a regular file nor a directory", path.display());
            return Err(FilesError::usage(what, "save its content in a file first, or pass it with --stdin"));
        }

        let (file, metadata) = system::open_current(path).map_err(unread)?;
        Ok(Self::File(path.to_owned(), file, metadata))
    }

    /// Opens a file, or lists a directory, for which it may ask the user. Nothing is read or sent yet.
    pub fn open(
        node: &LocalNode,
        path: &Path,
        options: SendOptions,
        selection: TreeSelection,
    ) -> Result<Self, FilesError> {
        if !path.is_dir() {
            return Self::open_file(path);
        }

        let mut options = options.walk(node.private_dir(path));
        options.selection = selection;
        Ok(Self::Directory(match walk(node, path, &options) {
            Err(TreeError::Unconfirmed(doubt)) => {
                match confirm(node, &std::path::absolute(path).unwrap_or_else(|_| path.to_owned()), &doubt) {
                    Err(unasked @ FilesError::Unconfirmed(_)) => {
                        walk_without_targets(node, path, &options, TreeError::Unconfirmed(doubt)).or(Err(unasked))?
                    }
                    answer => {
                        answer?;
                        options.is_confirmed = true;
                        walk(node, path, &options)?
                    }
                }
            }
            tree => tree?,
        }))
    }

    /// The length of its files.
    pub fn bytes(&self) -> u64 {
        match self {
            Self::File(_, _, about) => about.len(),
            Self::Directory(tree) => tree.file_bytes(),
        }
    }

    /// Whether it is a directory, and this path below it goes along.
    pub fn contains(&self, below: &Path) -> bool {
        matches!(self, Self::Directory(tree) if tree.contains(below))
    }

    /// Stores it, and returns its entry in a payload under this name.
    pub async fn store(&self, node: &LocalNode, name: String) -> Result<CommandFile, FilesError> {
        let stored = self.store_once(node, name.clone()).await;
        let is_node_away = matches!(&stored, Err(FilesError::Node(error)) if error.is_node_away());
        if !is_node_away || !ApiClient::new(&node.socket).wait_for_restart().await {
            return stored;
        }

        if let Self::File(path, file, _) = self {
            (&*file).rewind().map_err(|error| FilesError::file("read", path.display(), &error))?;
        }
        self.store_once(node, name).await
    }

    async fn store_once(&self, node: &LocalNode, name: String) -> Result<CommandFile, FilesError> {
        let sink = NodeBlobs(node);
        let cache_dir = node.data_dir.join(HASHES_DIR);
        let (blob, bytes, directory, executable) = match self {
            Self::File(path, file, about) => {
                let blob = store_file(&sink, &cache_dir, path, file, about).await?;
                (blob.hash, blob.bytes, None, Some(system::is_executable(about)))
            }
            Self::Directory(tree) => {
                let stored = tree.store(&sink, &cache_dir).await?;
                (stored.root.hash, stored.bytes, Some(true), None)
            }
        };
        Ok(CommandFile { blob: blob.to_string(), bytes: Some(bytes), directory, executable, path: name })
    }
}

/// A directory with a part of a copy, which would be in the way of the next try.
struct EmptiedOnDrop<'a>(&'a Path);

impl Drop for EmptiedOnDrop<'_> {
    fn drop(&mut self) {
        for path in fs::read_dir(self.0).into_iter().flatten().flatten().map(|entry| entry.path()) {
            drop(fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)));
        }
    }
}

/// Copies a stored directory to `dir`, which is new or empty.
pub async fn fetch_directory(node: &LocalNode, hash: &str, dir: &Path) -> Result<(), FilesError> {
    let root = hash.parse().map_err(|_| FilesError::usage(format!("{hash:?} is not the hash of a blob"), ""))?;
    let source = NodeBlobs(node);
    TreeRoot::fetch(&source, root).await?;
    let unwritten = |error: io::Error| FilesError::file("write", dir.display(), &error);
    fs::create_dir_all(dir).map_err(unwritten)?;
    if fs::read_dir(dir).map_err(unwritten)?.next().is_some() {
        return Err(FilesError::usage(format!("{} is not empty", dir.display()), "name a new directory"));
    }
    let unfinished = EmptiedOnDrop(dir);
    unpack(&source, root, dir, UnpackOptions::default()).await?;
    std::mem::forget(unfinished);

    let entries = rc_node_tree::find_entries(&source, root, |_| true).await?;
    rc_node_base::durable::sync_names(entries.into_iter().map(|entry| dir.join(system::file_name(entry.path))))
        .map_err(unwritten)
}
