//! Keeps the blobs of checkpoints and volumes in the store, which knows only the claims of tasks.

use rc_node_store::blobs::{BlobRepository, TaskBlobs, TaskStage};
use rc_scheduler::{BlobHash, DeviceId, FactRecord, TaskId};

/// Marks in the first byte of a task's id, which is the top of a date: for the claims of snapshots that are kept, for
/// those of one that is being made, and for a volume in place of a task. The id itself stands for the claims of the task's
/// record, which may be on other devices.
const KEPT: u8 = 0x80;
const ADDED: u8 = 0x40;
const VOLUME: u8 = 0x20;

/// The thing that a snapshot belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SnapshotOwner {
    /// It is a checkpoint of this task.
    Task(TaskId),
    /// It is a snapshot of a volume.
    Volume,
}

impl SnapshotOwner {
    /// The owner of a blob that the store lists with this id, if it is a snapshot.
    #[must_use]
    pub fn of(listed: TaskId) -> Option<Self> {
        match listed.0[0] {
            first if first & KEPT == 0 => None,
            first if first == KEPT | VOLUME => Some(Self::Volume),
            _ => Some(Self::Task(SnapshotClaims(listed).marked(KEPT))),
        }
    }

    /// The word in lists of blobs.
    #[must_use]
    pub const fn word(self) -> &'static str {
        if matches!(self, Self::Volume) { "volume" } else { "checkpoint" }
    }
}

/// The claims of one task or volume.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotClaims(pub(crate) TaskId);

/// Keeps blobs on this disk, without fetching or copying them.
fn claim(blobs: Vec<BlobHash>) -> TaskBlobs {
    TaskBlobs::new(DeviceId::default(), TaskStage::Open, &FactRecord::default(), None, blobs)
}

impl SnapshotClaims {
    /// The claims of the volume with this name.
    #[must_use]
    pub fn of_volume(name: &str) -> Self {
        let mut id = TaskId::default();
        blake3::Hasher::new().update(name.as_bytes()).finalize_xof().fill(&mut id.0);
        id.0[0] = VOLUME;
        Self(id)
    }

    const fn marked(mut self, mark: u8) -> TaskId {
        self.0.0[0] ^= mark;
        self.0
    }

    /// The claim that the store must know at its start, before it removes anything.
    #[must_use]
    pub fn at_start(self, roots: Vec<BlobHash>) -> (TaskId, TaskBlobs) {
        (self.marked(KEPT), claim(roots))
    }

    /// Claims those of the `kept` snapshots that are here. Returns the `earlier` ones that are no longer kept.
    pub fn replace(self, blobs: &BlobRepository, mut earlier: Vec<BlobHash>, kept: &[BlobHash]) -> Vec<BlobHash> {
        blobs.refer(self.marked(KEPT), claim(kept.iter().copied().filter(|root| blobs.is_whole(root)).collect()));
        self.end_waiting(blobs, [&earlier, kept].concat());
        earlier.retain(|root| !kept.contains(root));
        earlier
    }

    /// Lets blobs give way as soon as nothing claims them. One that has just arrived would wait minutes for its task, and
    /// old snapshots and failed copies would fill the store.
    pub(crate) fn end_waiting(self, blobs: &BlobRepository, arrived: Vec<BlobHash>) {
        blobs.refer(self.marked(ADDED), claim(arrived));
        blobs.forget(self.marked(ADDED));
    }
}
