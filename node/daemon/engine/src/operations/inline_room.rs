//! Decides whether clients should put small files inside their tasks.

use super::ClusterOperations;
use crate::node::api::NodeApi;
use rc_node_model::compat;
use rc_node_model::inline_files::InlineRoom;
use std::path::Path;

/// Files in records stay for days on every replica, also on a phone, and nothing can free their room. The log of the
/// device that accepts them has them all, so its length limits what this device adds to any other.
const LOG_BYTES_MAX: u64 = 512 << 20;

fn bytes_in(dir: &Path) -> u64 {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|about| about.len()).sum()
}

impl<N: NodeApi> ClusterOperations<N> {
    /// The room for files inside a new task: none if that would keep the task from a member, or if the log is long.
    #[doc(hidden)]
    pub async fn inline_room(&self) -> InlineRoom {
        let Some(handle) = self.node().driver_handle() else { return InlineRoom::default() };
        let log_dir = handle.log_dir().to_owned();
        let (peers, log_bytes) = tokio::join!(handle.peers(), tokio::task::spawn_blocking(move || bytes_in(&log_dir)));
        let all_take_it = peers.is_ok_and(|peers| peers.iter().all(compat::takes_inline_files));
        let is_short = log_bytes.is_ok_and(|bytes| bytes < LOG_BYTES_MAX);
        if all_take_it && is_short { InlineRoom::WHOLE } else { InlineRoom::default() }
    }
}
