//! Lets handlers read blobs and store output that is too long for a result.

use super::context::TaskContext;
use async_trait::async_trait;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_store::blobs::{BlobError, BlobRepository};
use rc_scheduler::{BLOBS_PER_TASK_MAX, BlobHash, BlobRef};
use std::path::PathBuf;
use tokio::io::AsyncRead;

/// Access to a node's blobs.
#[async_trait]
pub trait BlobAccess: Send + Sync {
    /// Returns a read-only file with the blob's bytes, fetching the blob from another device if needed.
    async fn file(&self, hash: BlobHash) -> Result<PathBuf, BlobError>;
    /// Stores everything that `source` yields.
    async fn put(&self, source: &mut (dyn AsyncRead + Send + Unpin)) -> Result<BlobRef, BlobError>;
    /// Whether there is plenty of room, so that data may be stored for which nobody asked.
    fn has_plenty(&self) -> bool {
        true
    }
    /// The store itself, if these are the blobs of a node.
    #[doc(hidden)]
    fn repository(&self) -> Option<&BlobRepository> {
        None
    }
}

#[async_trait]
impl BlobAccess for BlobRepository {
    fn repository(&self) -> Option<&BlobRepository> {
        Some(self)
    }

    async fn file(&self, hash: BlobHash) -> Result<PathBuf, BlobError> {
        Self::file(self, hash).await
    }

    async fn put(&self, source: &mut (dyn AsyncRead + Send + Unpin)) -> Result<BlobRef, BlobError> {
        Self::put(self, source, None, u64::MAX).await
    }

    fn has_plenty(&self) -> bool {
        let usage = self.stats().usage;
        usage.used < usage.bytes_max / 2
    }
}

fn failed(error: BlobError) -> TaskError {
    let class = match error {
        _ if error.is_full() => ErrorClass::ResourceExhausted,
        BlobError::Missing { .. } => ErrorClass::NetworkError,
        _ => ErrorClass::ResourceExhausted,
    };
    TaskError::new(class, error.to_string())
}

impl TaskContext {
    /// Returns the file of a blob, checked against its hash and fetched from another device if needed. Only read it.
    /// The file stays as long as a task names the blob, so list it in the task's `blobs`.
    ///
    /// # Errors
    /// No reachable device has the blob, or there is no room for it: both retryable. A context without a node has no
    /// blobs.
    pub async fn blob(&self, hash: BlobHash) -> Result<PathBuf, TaskError> {
        self.check_readable(hash).await?;
        self.access()?.file(hash).await.map_err(failed)
    }

    /// Refuses the private blobs of others to the task of a guest.
    #[doc(hidden)]
    pub async fn check_readable(&self, hash: BlobHash) -> Result<(), TaskError> {
        let Some(blobs) = self.blobs().and_then(|blobs| blobs.repository()) else { return Ok(()) };
        let scope = &self.settings().scope;

        // A stored task that a member has submitted for a guest may lack the guest's mark. No such task has a volume.
        if scope.is_for_guest && scope.volume.is_none() && blobs.is_withheld(&hash) {
            let why =
                format!("{hash} is the snapshot of a volume, and a guest may have asked for this task; use --volume");
            return Err(TaskError::new(ErrorClass::PermissionDenied, why));
        }

        let Some(guest) = scope.guest else { return Ok(()) };
        let (class, why) = match Box::pin(blobs.may_read_for(guest, hash)).await {
            Ok(true) => return Ok(()),
            Ok(false) => (ErrorClass::PermissionDenied, "it is a private file of another device".to_owned()),
            Err(error) => (ErrorClass::NetworkError, format!("a device has not said whose file it is: {error}")),
        };
        Err(TaskError::new(class, format!("the task of a guest cannot read {hash}: {why}")))
    }

    /// Stores a blob of any length, in little memory, by reading `source` to its end. The blob is kept with the task
    /// and copied to another device before the end of the attempt is reported. Put its hash into the result so that
    /// users can find it.
    ///
    /// # Errors
    /// There is no room, the source fails, or the attempt has already stored the maximum number of blobs.
    pub async fn put_blob(&self, mut source: impl AsyncRead + Send + Unpin) -> Result<BlobRef, TaskError> {
        self.check_room()?;
        let access = self.access()?;
        let stored = match access.repository() {
            Some(blobs) if self.settings().scope.has_transient_results => blobs.put_transient_result(source).await,
            _ => access.put(&mut source).await,
        };

        let blob = stored.map_err(failed)?;
        self.made().push(blob);
        Ok(blob)
    }

    /// Leaves a blob that this device has already, as [`put_blob`](Self::put_blob) does with a new one.
    #[doc(hidden)]
    pub fn leave_blob(&self, blob: BlobRef) -> Result<BlobRef, TaskError> {
        self.check_room()?;
        self.made().push(blob);
        Ok(blob)
    }

    fn check_room(&self) -> Result<(), TaskError> {
        if self.made().len() < BLOBS_PER_TASK_MAX {
            return Ok(());
        }
        let message = format!("an attempt can store at most {BLOBS_PER_TASK_MAX} blobs");
        Err(TaskError::new(ErrorClass::ResourceExhausted, message))
    }

    fn access(&self) -> Result<&std::sync::Arc<dyn BlobAccess>, TaskError> {
        let none = || TaskError::new(ErrorClass::UnsupportedOperation, "this task runs without access to blobs");
        self.blobs().ok_or_else(none)
    }
}
