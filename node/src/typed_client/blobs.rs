//! Stores and fetches blobs, for data that is too large for a payload or a result.

use super::{CallError, Client};
use rc_node_client::client::{TransferError, download, upload};
use rc_scheduler::BlobHash;
use std::io::Cursor;
use std::path::Path;
use tokio::io::{AsyncRead, AsyncWrite};

impl Client {
    /// Stores bytes as a blob. Name the blob in [`TaskBuilder::blobs`](super::TaskBuilder::blobs) to keep it for as long
    /// as that task.
    ///
    /// # Errors
    /// The node has no room, or does not answer.
    pub async fn put_blob(&self, bytes: impl Into<Vec<u8>>) -> Result<BlobHash, CallError> {
        let bytes = bytes.into();
        let length = bytes.len() as u64;
        self.upload(Cursor::new(bytes), Some(length)).await
    }

    /// Like [`put_blob`](Self::put_blob), for a file of any size.
    ///
    /// # Errors
    /// The file cannot be read, or the node has no room or does not answer.
    pub async fn put_file(&self, path: impl AsRef<Path>) -> Result<BlobHash, CallError> {
        let path = path.as_ref();
        let file = tokio::fs::File::open(path).await.map_err(|error| {
            let why = format!("cannot read {}: {error}", path.display());
            CallError::Io(std::io::Error::new(error.kind(), why))
        })?;
        self.upload(file, None).await
    }

    /// Returns the bytes of a blob, from whichever device has it.
    ///
    /// # Errors
    /// No reachable device has the blob, or the node does not answer.
    pub async fn blob(&self, hash: BlobHash) -> Result<Vec<u8>, CallError> {
        let mut bytes = Vec::new();
        self.copy_blob(hash, &mut bytes).await?;
        Ok(bytes)
    }

    /// Like [`blob`](Self::blob), for a blob of any size: writes it to `target`, such as a `tokio::fs::File`.
    ///
    /// # Errors
    /// As [`blob`](Self::blob), or `target` fails. Part of the blob may have been written.
    pub async fn copy_blob(&self, hash: BlobHash, target: &mut (impl AsyncWrite + Unpin)) -> Result<(), CallError> {
        download(&self.socket, &hash.to_string(), target).await.map_err(call_error)
    }

    async fn upload(
        &self,
        source: impl AsyncRead + Send + Sync + 'static,
        length: Option<u64>,
    ) -> Result<BlobHash, CallError> {
        let stored = upload(&self.socket, source, length).await.map_err(call_error)?;
        stored.blob.parse().map_err(|error| CallError::Connection(format!("the node's answer is wrong: {error}")))
    }
}

fn call_error(error: TransferError) -> CallError {
    match error {
        TransferError::Node(error) => error.into(),
        TransferError::Local(error) => CallError::Io(error),
    }
}
