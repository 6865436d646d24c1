//! Stores the files of the commands under way as blobs, and releases each blob when no command needs it any more.

use crate::client::{ApiClient, TransferError};
use crate::stored::{NodeBlobs, store, store_bytes, store_transient};
use crate::subject::InputBlock;
use crate::window::JOBS_MIN;
use rc_node_base::blocking::COMMAND_START_TIME;
use rc_node_client::LocalNode;
use rc_node_client::ShortHash;
use rc_node_model::routes::RELEASE_BLOB;
use rc_node_tree::BlobSink;
use std::cell::RefCell;
use std::collections::HashMap;
use std::fs::{File, Metadata};
use std::path::{Path, PathBuf};
use tokio::sync::Mutex;

/// From this length on, storing a file takes longer than the requests around it.
const LARGE_BYTES: u64 = 1 << 20;
/// From this length on, storing a file takes longer than the start of a command.
const HEAVY_BYTES: u64 = 16 << 20;

/// The state of a local file at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileSnapshot {
    /// `None` if the file does not exist.
    pub(crate) stamp: Option<ShortHash>,
    /// The number of the last command that wrote the file. Timestamps alone are too coarse to tell two writers apart.
    pub(crate) writer: Option<u64>,
}

/// The stored version of a file that all commands name.
#[derive(Debug)]
struct CommonUpload {
    snapshot: FileSnapshot,
    blob: String,
}

/// The blobs in use.
#[derive(Debug, Default)]
pub struct UploadTracker {
    /// The number of users of each blob. Two files may have the same content.
    users: RefCell<HashMap<String, usize>>,
    /// The files that all commands name. Each counts as a user of its blob.
    common: Mutex<HashMap<PathBuf, CommonUpload>>,
    /// Lets only one large file or block upload at a time.
    turn: Mutex<()>,
}

impl UploadTracker {
    /// Keeps a blob from being released until it is put back.
    pub(crate) fn hold(&self, blob: &str) -> String {
        *self.users.borrow_mut().entry(blob.to_owned()).or_default() += 1;
        blob.to_owned()
    }

    /// Stores a file for one command, and returns its blob.
    pub(crate) async fn store(
        &self,
        node: &LocalNode,
        path: &Path,
        file: &File,
        metadata: &Metadata,
    ) -> Result<String, TransferError> {
        Ok(self.hold(&store(node, path, file, metadata).await?.blob))
    }

    /// Stores a file for a task that ends with this process. Large files take turns, so that the first commands start early.
    pub(crate) async fn store_transient(
        &self,
        node: &LocalNode,
        path: &Path,
        file: &File,
        metadata: &Metadata,
    ) -> Result<String, TransferError> {
        // With this many blobs in use, other commands are ready to run, and this upload begins because one has just ended.
        // The delay lets the next of them start before the upload competes with it.
        if metadata.len() >= HEAVY_BYTES && self.users.borrow().len() > JOBS_MIN {
            tokio::time::sleep(COMMAND_START_TIME).await;
        }

        let _turn = if metadata.len() >= LARGE_BYTES { Some(self.turn.lock().await) } else { None };
        Ok(self.hold(&store_transient(node, path, file, metadata).await?.blob))
    }

    /// Stores a file that all commands name, once for each of its states.
    pub(crate) async fn store_common(
        &self,
        node: &LocalNode,
        client: &mut ApiClient,
        path: &Path,
        snapshot: FileSnapshot,
        file: &File,
        metadata: &Metadata,
    ) -> Result<String, TransferError> {
        let mut common = self.common.lock().await;
        // The node may evict the blob whenever no command is open.
        if let Some(CommonUpload { blob, .. }) = common.get(path).filter(|upload| upload.snapshot == snapshot)
            && let Ok(hash) = blob.parse()
            && NodeBlobs(node).missing(&[hash]).await.is_ok_and(|missing| missing.is_empty())
        {
            return Ok(self.hold(blob));
        }

        let blob = self.store(node, path, file, metadata).await?;
        // `store` has counted the command as a user of the blob, and the entry in `common` is a second user.
        let upload = CommonUpload { snapshot, blob: self.hold(&blob) };
        if let Some(older) = common.insert(path.to_owned(), upload) {
            self.put_back(client, [older.blob]).await;
        }
        Ok(blob)
    }

    /// Stores a block for one command. Blocks take turns, so that only one is in memory.
    pub(crate) async fn store_block(
        &self,
        node: &LocalNode,
        block: &InputBlock,
        is_transient: bool,
    ) -> Result<String, TransferError> {
        let _turn = self.turn.lock().await;
        Ok(self.hold(&store_bytes(node, block.read().map_err(TransferError::Local)?, is_transient).await?.blob))
    }

    /// Ends the use of the files that all commands name.
    pub async fn release_common(&self, client: &mut ApiClient) {
        let common = std::mem::take(&mut *self.common.lock().await);
        self.put_back(client, common.into_values().map(|upload| upload.blob)).await;
    }

    /// Ends one use of each blob.
    pub(crate) async fn put_back(&self, client: &mut ApiClient, blobs: impl IntoIterator<Item = String>) {
        for blob in blobs {
            let count = self.users.borrow_mut().remove(&blob);
            match count {
                Some(count @ 2..) => drop(self.users.borrow_mut().insert(blob, count - 1)),
                _ => self.release(client, &blob).await,
            }
        }
    }

    /// Tells the node that a blob is not needed, unless it is in use. If the request fails, the node drops the blob later.
    pub(crate) async fn release(&self, client: &mut ApiClient, blob: &str) {
        if !self.users.borrow().contains_key(blob) {
            let call = RELEASE_BLOB.of(blob);
            drop(client.request(call.method, &call.uri, None).await);
        }
    }
}
