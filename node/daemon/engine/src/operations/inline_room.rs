//! Decides whether clients should put small files inside their tasks.

use super::ClusterOperations;
use crate::handle::NodeApi;
use rc_node_model::command::inline_files::InlineRoom;
use std::path::Path;

/// No more files are inlined once this device's log of task records is this long.
///
/// An inlined file is part of its task's record. It stays for days on every device that stores the record, which may be a
/// phone, and cannot be evicted like a blob. This device stores every task that it accepts, so a limit on its own log also
/// limits the inlined bytes that it sends to any other device.
const LOG_BYTES_MAX: u64 = 512 << 20;

fn bytes_in(dir: &Path) -> u64 {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
}

impl<N: NodeApi> ClusterOperations<N> {
    /// The room for files inside a new task. There is none, which is the default value, if the log is long.
    pub async fn inline_room(&self) -> InlineRoom {
        let Some(handle) = self.node().driver_handle() else { return InlineRoom::default() };
        let log_dir = handle.log_dir().to_owned();
        let log_bytes = tokio::task::spawn_blocking(move || bytes_in(&log_dir)).await;
        if log_bytes.is_ok_and(|bytes| bytes < LOG_BYTES_MAX) { InlineRoom::WHOLE } else { InlineRoom::default() }
    }
}
