//! Why a blob is on this disk, and the reports about that.

use rc_scheduler::{BlobRef, TaskId};

/// Most tasks that a report lists for one blob.
pub(super) const TASKS_LISTED_MAX: usize = 8;

/// Why a blob is on this disk, the weakest reason first. Of several reasons the strongest counts, and the members of a
/// list have those of the list, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum BlobUse {
    /// Nothing needs it.
    Cached,
    /// Only tasks that have ended read it.
    EndedInput,
    /// It was uploaded or copied a moment ago, and the task that names it is expected.
    Fresh,
    /// The node is working with it.
    InUse,
    /// A task that does not keep its files left it, and its reader has not fetched it.
    AwaitedResult,
    /// A task left it.
    Result,
    /// An open task needs it.
    OpenTask,
}

impl BlobUse {
    /// Whether such a blob is removed when room is needed.
    #[must_use]
    pub const fn gives_way(self) -> bool {
        matches!(self, Self::Cached | Self::EndedInput)
    }

    /// The stable word for programs.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Cached => "cached",
            Self::EndedInput => "ended_input",
            Self::Fresh => "fresh",
            Self::InUse => "in_use",
            Self::AwaitedResult => "awaited_result",
            Self::Result => "result",
            Self::OpenTask => "open_task",
        }
    }

    /// The words for people.
    #[must_use]
    pub const fn words(self) -> &'static str {
        match self {
            Self::Cached => "cached",
            Self::EndedInput => "input of an ended task",
            Self::Fresh => "new upload",
            Self::InUse => "in use",
            Self::AwaitedResult => "result, not fetched yet",
            Self::Result => "result",
            Self::OpenTask => "input of an open task",
        }
    }
}

/// A blob on this disk, with its members if it is a list.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BlobHolding {
    /// Hash and length.
    pub blob: BlobRef,
    /// Its length, that of its members, and that of its unpacked files. Lists may share members.
    pub total_bytes: u64,
    /// The number of its members.
    pub members: usize,
    /// Whether all members are here.
    pub is_whole: bool,
    /// Why it is here.
    pub used_as: BlobUse,
    /// Up to eight of its tasks, those with the strongest claims first.
    pub tasks: Vec<TaskId>,
    /// The number of its tasks on this device.
    pub task_count: usize,
    /// Its last use, in milliseconds since 1970.
    pub last_used_ms: u64,
}

/// The blobs that were removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FreedSpace {
    /// Their number, with members and unfinished fetches.
    pub blobs: usize,
    /// The bytes that they counted towards the limit.
    pub bytes: u64,
}
