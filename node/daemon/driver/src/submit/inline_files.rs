//! Turns the files inside a payload or a result into blobs.

use rc_node_model::command::inline_files::InlineFiles;
use rc_node_store::blobs::{BlobError, BlobRepository};

/// Stores the files on this device, for a reader that fetches them by their hashes.
///
/// # Errors
/// The store has no room, or its disk fails.
pub async fn store_inline_files(files: &InlineFiles, blobs: &BlobRepository) -> Result<(), BlobError> {
    for (hash, content) in files.contents() {
        if blobs.here(&hash).is_none() {
            blobs.put(&content[..], Some(content.len() as u64), u64::MAX).await?;
        }
    }
    Ok(())
}
