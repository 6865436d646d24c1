//! Stores local files and directories as blobs on the node, which gets only what it lacks, and reads directories back.

use super::error::{CliError, ExitKind};
use super::progress::ProgressReporter;
use super::session::NodePaths;
use crate::client::{ApiClient, ClientError, TransferError, download, upload};
use crate::notices::{NoticeKind, NoticeLog};
use crate::system;
use rc_node_model::api::{BlobList, BlobView};
use rc_node_model::command_payload::CommandFile;
use rc_node_model::inline_files::InlineInputs;
use rc_node_model::routes::MISSING_BLOBS;
use rc_node_tree::{
    BlobSink, BlobSource, LocalTree, TreeError, TreeFailure, TreeRoot, TreeSelection, UnpackOptions, UploadSource,
    WalkOptions, store_file, unpack,
};
use rc_scheduler::{BlobHash, BlobRef};
use std::fs::{self, File, Metadata};
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use tempfile::{NamedTempFile, TempPath};

/// The directory in the data directory that remembers the hashes of local files.
pub(crate) const HASHES_DIR: &str = "hashes";

/// The blobs of the node on this device.
pub(crate) struct NodeBlobs<'a>(pub(crate) &'a NodePaths);

impl BlobSink for NodeBlobs<'_> {
    type Error = ClientError;

    async fn missing(&self, hashes: &[BlobHash]) -> Result<Vec<BlobHash>, ClientError> {
        let body = serde_json::to_vec(&BlobList { blobs: hashes.to_vec() }).unwrap_or_default();
        match ApiClient::new(&self.0.socket).call(MISSING_BLOBS.call().body(body)).await {
            // An older node lacks the route. Any other problem shows when the blobs are stored.
            Err(ClientError::Problem(_) | ClientError::Nonsense(_)) => Ok(hashes.to_vec()),
            answer => answer.map(|missing| missing.blobs),
        }
    }

    async fn put(&self, source: UploadSource, bytes: u64) -> Result<io::Result<BlobRef>, ClientError> {
        match upload(&self.0.socket, source, Some(bytes)).await {
            Ok(view) => {
                let hash = view.blob.parse().map_err(|_| ClientError::Nonsense(format!("{} is no hash", view.blob)))?;
                Ok(Ok(BlobRef { hash, bytes: view.bytes }))
            }
            Err(TransferError::Local(error)) => Ok(Err(error)),
            Err(TransferError::Node(error)) => Err(error),
        }
    }
}

impl BlobSource for NodeBlobs<'_> {
    type Error = CliError;
    type File = TempPath;

    async fn file(&self, hash: BlobHash) -> Result<TempPath, CliError> {
        let dir = &self.0.data_dir;
        let unwritten = |error: &io::Error| CliError::file("write to", dir.display(), error);
        let (file, path) = NamedTempFile::new_in(dir).map_err(|error| unwritten(&error))?.into_parts();
        let (hash, mut file) = (hash.to_string(), tokio::fs::File::from_std(file));
        download(&self.0.socket, &hash, &mut file).await.map_err(|error| CliError::transfer(error, unwritten))?;
        Ok(path)
    }
}

impl From<TreeError> for CliError {
    fn from(error: TreeError) -> Self {
        match error {
            TreeError::Read { path, source } => Self::file("read", path.display(), &source),
            TreeError::Write { path, source } => Self::file("write", path.display(), &source),
            TreeError::Limit(what) => Self::usage(what, "leave files out with .rcignore, or pack them with tar"),
            other => Self::usage(other.to_string(), ""),
        }
    }
}

impl<E: Into<Self>> From<TreeFailure<E>> for CliError {
    fn from(failure: TreeFailure<E>) -> Self {
        match failure {
            TreeFailure::Tree(error) => error.into(),
            TreeFailure::Blobs(error) => error.into(),
        }
    }
}

/// Uploads the file at `path`, unless the node has it; `metadata` is from when it was opened. Bytes that were appended
/// since then are left out. Any other change is an error, because the blob would mix the old content with the new one.
pub(super) async fn store(
    place: &NodePaths,
    path: &Path,
    file: &File,
    metadata: &Metadata,
) -> Result<BlobView, TransferError> {
    match store_file(&NodeBlobs(place), &place.data_dir.join(HASHES_DIR), path, file, metadata).await {
        Ok(blob) => Ok(blob.into()),
        Err(TreeFailure::Blobs(error)) => Err(TransferError::Node(error)),
        Err(TreeFailure::Tree(TreeError::Read { source, .. })) => Err(TransferError::Local(source)),
        Err(TreeFailure::Tree(other)) => Err(TransferError::Local(io::Error::other(other))),
    }
}

/// The settings for sending a directory.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SendOptions {
    /// `--yes`: it is sent without a question, even if it is huge or the home directory.
    pub(crate) is_confirmed: bool,
    /// Its task has an idempotency key, so `touch` must not change its blob.
    pub(crate) is_keyed: bool,
}

/// A file or directory here that is about to be stored.
pub(crate) enum LocalSource {
    File(PathBuf, File, Metadata),
    Directory(LocalTree),
}

/// Asks whether the user means a directory that was probably named by accident. Without a terminal, the answer is no.
fn confirm(dir: &Path, doubt: &str) -> Result<(), CliError> {
    let (what, mut answer) = (format!("{} {doubt}", dir.display()), String::new());
    if !(io::stdin().is_terminal() && io::stderr().is_terminal()) {
        let hint = "name a smaller directory, or leave files out with .rcignore; --yes sends it as it is";
        return Err(CliError::new(ExitKind::Usage, "nothing was sent", what, hint));
    }
    // An error leaves the answer empty.
    drop(
        write!(io::stderr(), "{what}. Send it to other devices? [y/N] ")
            .and_then(|()| io::stdin().read_line(&mut answer)),
    );
    let is_yes = matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes");
    if is_yes { Ok(()) } else { Err(CliError::usage("nothing was sent", "")) }
}

impl SendOptions {
    /// The settings of a walk on a device whose node has this data directory.
    pub(crate) fn walk(self, data_dir: &Path) -> WalkOptions {
        let mut walk = WalkOptions::default();
        (walk.is_confirmed, walk.is_undated) = (self.is_confirmed, self.is_keyed);
        (walk.home, walk.data_dir) = (std::env::home_dir(), Some(data_dir.to_owned()));
        walk
    }
}

/// Lists a directory, and says what stays here unasked. Asks nothing.
pub(crate) fn walk(path: &Path, options: &WalkOptions) -> Result<LocalTree, TreeError> {
    let mut tree = LocalTree::walk(path, options)?;
    let (mut notices, mut progress) = (NoticeLog::default(), ProgressReporter::stderr());
    for text in tree.notices.drain(..) {
        notices.tell(&mut progress, (NoticeKind::Differs, text));
    }
    notices.end(&mut progress);
    Ok(tree)
}

impl LocalSource {
    /// Opens a regular file.
    pub(crate) fn open_file(path: &Path) -> Result<Self, CliError> {
        let opened = File::open(path).and_then(|file| Ok((file.metadata()?, file)));
        let (about, file) = opened.map_err(|error| CliError::file("read", path.display(), &error))?;
        if !about.is_file() {
            let what = format!("{} is neither a regular file nor a directory", path.display());
            return Err(CliError::usage(what, "save its content in a file first, or pass it with --stdin"));
        }
        Ok(Self::File(path.to_owned(), file, about))
    }

    /// Opens a file, or lists a directory, for which it may ask the user. Nothing is read or sent yet.
    pub(crate) fn open(
        place: &NodePaths,
        path: &Path,
        options: SendOptions,
        selection: TreeSelection,
    ) -> Result<Self, CliError> {
        if !path.is_dir() {
            return Self::open_file(path);
        }
        let mut options = options.walk(&place.data_dir);
        options.selection = selection;
        Ok(Self::Directory(match walk(path, &options) {
            Err(TreeError::Unconfirmed(doubt)) => {
                confirm(&std::path::absolute(path).unwrap_or_else(|_| path.to_owned()), &doubt)?;
                options.is_confirmed = true;
                walk(path, &options)?
            }
            tree => tree?,
        }))
    }

    /// The length of its files.
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Self::File(_, _, about) => about.len(),
            Self::Directory(tree) => tree.file_bytes(),
        }
    }

    /// Whether it is a directory, and this path below it goes along.
    pub(crate) fn contains(&self, below: &Path) -> bool {
        matches!(self, Self::Directory(tree) if tree.contains(below))
    }

    /// Adds a small file to `inline` and stores anything else. Returns its entry in a payload under this name.
    pub(crate) async fn send(
        &self,
        place: &NodePaths,
        inline: &mut InlineInputs,
        name: String,
    ) -> Result<CommandFile, CliError> {
        if let Self::File(path, file, about) = self
            && let Some(blob) =
                inline.read(file, about).map_err(|error| CliError::file("read", path.display(), &error))?
        {
            let (bytes, executable) = (Some(about.len()), Some(system::is_executable(about)));
            return Ok(CommandFile { blob, bytes, directory: None, executable, path: name });
        }
        self.store(place, name).await
    }

    /// Stores it, and returns its entry in a payload under this name.
    pub(crate) async fn store(&self, place: &NodePaths, name: String) -> Result<CommandFile, CliError> {
        let (sink, cache_dir) = (NodeBlobs(place), place.data_dir.join(HASHES_DIR));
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

/// Stores a file or a directory, and returns its entry in a payload under this name.
pub(crate) async fn store_path(
    place: &NodePaths,
    path: &Path,
    name: String,
    options: SendOptions,
) -> Result<CommandFile, CliError> {
    LocalSource::open(place, path, options, TreeSelection::default())?.store(place, name).await
}

/// Copies a stored directory to `dir`, which is new or empty.
pub(crate) async fn fetch_directory(place: &NodePaths, hash: &str, dir: &Path) -> Result<(), CliError> {
    let root = hash.parse().map_err(|_| CliError::usage(format!("{hash:?} is not the hash of a blob"), ""))?;
    let source = NodeBlobs(place);
    TreeRoot::fetch(&source, root).await?;
    let unwritten = |error: io::Error| CliError::file("write", dir.display(), &error);
    fs::create_dir_all(dir).map_err(unwritten)?;
    if fs::read_dir(dir).map_err(unwritten)?.next().is_some() {
        return Err(CliError::usage(format!("{} is not empty", dir.display()), "name a new directory"));
    }
    Ok(unpack(&source, root, dir, UnpackOptions::default()).await?)
}
