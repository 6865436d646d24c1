//! Stores a local file as a blob, and notices if somebody changes it meanwhile.

use super::session::NodePaths;
use crate::client::{TransferError, upload};
use rc_node_model::api::BlobView;
use std::fs::{File, Metadata};
use std::io;

/// Uploads a file; `metadata` is from when it was opened. Bytes that were appended since then are left out. Any other
/// change is an error, because the blob would mix the old content with the new one.
pub(super) async fn store(place: &NodePaths, file: &File, metadata: &Metadata) -> Result<BlobView, TransferError> {
    let source = tokio::fs::File::from_std(file.try_clone().map_err(TransferError::Local)?);
    let view = upload(&place.socket, source, Some(metadata.len())).await?;
    let now = file.metadata().map_err(TransferError::Local)?;
    if now.len() == metadata.len() && now.modified().ok() != metadata.modified().ok() {
        return Err(TransferError::Local(io::Error::other("it was changed while it was read; try again")));
    }
    Ok(view)
}
