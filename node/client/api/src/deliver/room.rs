//! Makes room for drafts on a full disk, for all commands whose results arrive together in this process.
//!
//! Five results of 3 MB may arrive while 4 MB are free. Each would find room for itself, and four would fail. So a draft
//! first claims its bytes. If they are not free beside the claims of the others, it waits until those have put their results
//! in place. That frees the old files, or turns them into originals. Only then does the draft evict originals, as many as
//! it needs.

use crate::LocalNode;
use crate::client::ApiClient;
use crate::error::FilesError;
use rc_node_base::disks::disk_space::file_system_space;
use rc_node_base::locks::locked;
use rc_node_base::text::strip_os_error_code;
use rc_node_model::routes::{FREE_DISK, FreeDiskQuery};
use rc_node_undo::{OriginalEvictor, RoomNeed, UndoStore};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::{LazyLock, Mutex};
use std::time::Duration;
use tokio::sync::Notify;

/// The room that a file may take beyond its length: a cluster of exFAT, and an entry in its directory.
const FILE_SLACK_BYTES: u64 = 256 << 10;
/// A command may keep its drafts until an earlier one has finished, so no draft waits for it for longer.
const PLACEMENT_PATIENCE: Duration = Duration::from_secs(2);
/// The advice for results that do not fit.
pub const NO_ROOM_HINT: &str = "free some space on this device: `rc-node undo --forget` deletes the originals of a run, and --no-backup keeps none";

/// The drafts of this process.
#[derive(Default)]
struct DraftLedger {
    /// The bytes of the drafts that are being written.
    arriving_bytes: u64,
    /// The commands that have drafts, and do not wait for room.
    holders: usize,
}

static LEDGER: LazyLock<Mutex<DraftLedger>> = LazyLock::new(Mutex::default);
static LEDGER_CHANGED: Notify = Notify::const_new();
static EVICTOR: LazyLock<Mutex<OriginalEvictor>> = LazyLock::new(Mutex::default);

/// Counts a command among those that have drafts, until it is dropped.
#[derive(Debug)]
pub(super) struct DraftHolder(());

impl DraftHolder {
    fn new() -> Self {
        locked(&LEDGER).holders += 1;
        Self(())
    }
}

impl Drop for DraftHolder {
    fn drop(&mut self) {
        locked(&LEDGER).holders -= 1;
        LEDGER_CHANGED.notify_waiters();
    }
}

/// The room for one draft, until that is written.
pub(super) struct RoomClaim(u64);

impl Drop for RoomClaim {
    fn drop(&mut self) {
        locked(&LEDGER).arriving_bytes -= self.0;
        LEDGER_CHANGED.notify_waiters();
    }
}

/// Finds room for the results of one command.
pub(super) struct ResultRoom<'a> {
    node: &'a LocalNode,
    /// The length of the results that have not come up yet.
    remaining_bytes: u64,
    holder: Option<DraftHolder>,
}

fn existing_dir(path: &Path) -> &Path {
    path.ancestors().find(|dir| dir.is_dir()).unwrap_or(Path::new("."))
}

impl<'a> ResultRoom<'a> {
    pub(super) const fn new(node: &'a LocalNode, bytes: u64) -> Self {
        Self { node, remaining_bytes: bytes, holder: None }
    }

    /// Leaves out a result that needs no draft.
    pub(super) const fn skip(&mut self, bytes: u64) {
        self.remaining_bytes = self.remaining_bytes.saturating_sub(bytes);
    }

    /// Waits until the draft for `path` fits, or nothing can be done about it.
    pub(super) async fn claim(&mut self, path: &Path, bytes: u64) -> RoomClaim {
        self.skip(bytes);
        // No disk has that much, and sums of such lengths do not overflow.
        let needed = bytes.min(1 << 50) + FILE_SLACK_BYTES;
        let has_room =
            |claimed: u64| file_system_space(existing_dir(path)).is_none_or(|(_, free)| free >= needed + claimed);

        let mut is_patient = true;
        loop {
            let changed = LEDGER_CHANGED.notified();
            let arriving_bytes = locked(&LEDGER).arriving_bytes;
            if has_room(arriving_bytes) {
                break;
            }

            // Two commands that lack room must not wait for each other.
            if self.holder.take().is_some() {
                continue;
            }
            let has_holders = locked(&LEDGER).holders > 0;
            if arriving_bytes > 0 {
                changed.await;
            } else if has_holders && is_patient {
                is_patient = tokio::time::timeout(PLACEMENT_PATIENCE, changed).await.is_ok();
            } else {
                let claim = self.add_claim(needed);
                self.evict(path, bytes).await;
                return claim;
            }
        }
        self.add_claim(needed)
    }

    fn add_claim(&mut self, bytes: u64) -> RoomClaim {
        self.holder.get_or_insert_with(DraftHolder::new);
        locked(&LEDGER).arriving_bytes += bytes;
        RoomClaim(bytes)
    }

    /// Frees the room for a draft: from the node's caches, and then from the originals. Returns whether any of these has gone.
    pub(super) async fn evict(&self, path: &Path, bytes: u64) -> bool {
        let store = UndoStore::new(&self.node.data_dir);
        let dir = existing_dir(path);
        let mut need = RoomNeed::from(bytes.saturating_add(FILE_SLACK_BYTES));
        need.in_all = bytes.saturating_add(self.remaining_bytes);

        if store.shares_disk_with(dir) {
            let mut query = FreeDiskQuery::default();
            query.bytes = need.now.max(need.in_all);
            let call = FREE_DISK.call().query(&query);
            // If the node frees nothing, `make_room` reports the lack of room.
            drop(ApiClient::new(&self.node.socket).request(call.method, &call.uri, None).await);
        }
        locked(&EVICTOR).make_room(&store, dir, need)
    }

    /// Returns the mark that the drafts have to carry until they are in place.
    pub(super) fn into_holder(self) -> Option<DraftHolder> {
        self.holder
    }
}

/// Whether a file could not be written for lack of room.
pub(super) fn is_lack_of_room(error: &FilesError) -> bool {
    matches!(error, FilesError::File { source, .. }
        if matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded))
}

/// Adds the advice about originals to the error for a result that does not fit.
pub(super) fn with_room_hint(error: FilesError) -> FilesError {
    match &error {
        FilesError::File { verb, name, source } if is_lack_of_room(&error) => FilesError::failed(
            format!("cannot {verb} {name}"),
            strip_os_error_code(source).to_lowercase(),
            NO_ROOM_HINT,
        ),
        _ => error,
    }
}
