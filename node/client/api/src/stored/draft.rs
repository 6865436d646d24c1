//! Hands a large input to the node without a socket: the system copies it into the store, where the node takes it.

use crate::client::ApiClient;
use crate::{LocalNode, ShortHash};
use rc_node_base::blobs::DRAFTS_DIR;
use rc_node_base::disks::disk_space::{BLOB_SPARE_BYTES, file_system_space};
use rc_node_model::api::BlobView;
use rc_node_model::routes::{BlobDraft, PUT_DRAFT};
use std::fs::{File, Metadata};
use std::io::{self, Read, Seek};
use std::path::Path;
use tempfile::TempPath;

/// An upload of a shorter file takes no longer than the further calls.
const BYTES_MIN: u64 = 256 << 10;

/// `None` if the file has to be uploaded, which also explains any failure. The file is then at its start.
pub(super) async fn store(
    node: &LocalNode,
    path: &Path,
    mut file: &File,
    metadata: &Metadata,
) -> io::Result<Option<BlobView>> {
    if metadata.len() < BYTES_MIN {
        return Ok(None);
    }

    let stored = hand_over(node, path, file, metadata).await;
    file.rewind().map(|()| stored)
}

async fn hand_over(node: &LocalNode, path: &Path, file: &File, metadata: &Metadata) -> Option<BlobView> {
    let dir = node.data_dir.join("blobs").join(DRAFTS_DIR);
    let bytes = metadata.len();
    // Only the node can make room.
    let (_, free) = file_system_space(&dir)?;
    if free < 2 * bytes + BLOB_SPARE_BYTES {
        return None;
    }

    let source = file.try_clone().ok()?;
    let copy = tokio::task::spawn_blocking(move || copy_into(&dir, source, bytes)).await.ok()?.ok()?;
    if ShortHash::stamp(&file.metadata().ok()?) != ShortHash::stamp(metadata) {
        return None;
    }

    let mut draft = BlobDraft::default();
    draft.name = copy.file_name()?.to_str()?.to_owned();
    draft.original = std::path::absolute(path).ok()?.to_str()?.to_owned();
    let call = PUT_DRAFT.call().body(serde_json::to_vec(&draft).ok()?);
    ApiClient::new(&node.socket).call(call).await.ok().filter(|view| view.bytes == bytes)
}

fn copy_into(dir: &Path, source: File, bytes: u64) -> io::Result<TempPath> {
    let (mut copy, path) = tempfile::Builder::new().prefix("").rand_bytes(16).tempfile_in(dir)?.into_parts();
    io::copy(&mut source.take(bytes), &mut copy).map(|_| path)
}
