//! Stores a local file as a blob.

use crate::client::upload;
use crate::error::CliError;
use crate::session::NodePaths;
use crate::stored::store;
use rc_node_model::api::BlobView;
use std::io;
use std::path::Path;
use tokio::fs::File;

pub(crate) async fn put(paths: &NodePaths, path: &Path) -> Result<BlobView, CliError> {
    let unread = |error: &io::Error| CliError::file("read", path.display(), error);
    if path.as_os_str() == "-" {
        let unread = |error: &io::Error| CliError::file("read", "standard input", error);
        return upload(&paths.socket, tokio::io::stdin(), None)
            .await
            .map_err(|error| CliError::transfer(error, unread));
    }

    let file = File::open(path).await.map_err(|error| unread(&error))?;
    let meta = file.metadata().await.map_err(|error| unread(&error))?;
    // Only a regular file has a known length.
    let stored = if meta.is_file() {
        store(paths, path, &file.into_std().await, &meta).await
    } else {
        upload(&paths.socket, file, None).await
    };
    stored.map_err(|error| CliError::transfer(error, unread))
}
