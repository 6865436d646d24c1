//! Events and their kinds.

use crate::task::trace::TraceId;
use rc_scheduler::{DeviceId, Epoch, ErrorClass, Status, TaskId};
use std::fmt;
use std::str::FromStr;

macro_rules! kinds {
    ($($(#[$meta:meta])* $variant:ident $word:literal,)+) => {
        /// The kind of an event.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum EventKind { $($(#[$meta])* $variant,)+ }

        impl EventKind {
            /// All kinds.
            pub const ALL: &[Self] = &[$(Self::$variant,)+];

            /// The word in the API.
            #[must_use]
            pub const fn word(self) -> &'static str {
                match self { $(Self::$variant => $word,)+ }
            }

            /// The kind for a word.
            #[must_use]
            pub fn from_word(word: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|kind| kind.word() == word)
            }
        }
    };
}

kinds! {
    /// A task was accepted.
    Submit "on_submit",
    /// A device was chosen for an attempt.
    Schedule "on_schedule",
    /// An attempt started.
    Start "on_start",
    /// An attempt reported its progress.
    Progress "on_progress",
    /// A task completed, and its result is recorded.
    Complete "on_complete",
    /// A task ended without a result.
    Error "on_error",
    /// A copy was started on another device, because an attempt takes far longer than others of its type.
    Speculated "task.speculated",
    /// An attempt failed or was given back; a retry or the end of the task follows.
    Attempt "attempt.over",
    /// A device came online.
    PeerUp "peer.up",
    /// A device is considered offline.
    PeerLost "peer.lost",
    /// A device has a duplicate identity: two hosts use its data directory, or an older copy of it was restored.
    Twins "peer.twins",
    /// This device was suspended, or others had declared it offline, and continues as a new incarnation.
    Woke "device.woke",
    /// This device's CPU became overloaded, or is no longer.
    Overloaded "device.overloaded",
    /// Tasks wait because all suitable devices are busy.
    AddDevice "cluster.add_device",
    /// A device was let into the certified cluster.
    Joined "member.joined",
    /// A device was removed from the certified cluster.
    Removed "member.revoked",
    /// A device waits for approval, because the device that had let it in was removed.
    Waits "member.waits",
    /// A problem that needs attention.
    Alert "alert",
    /// An event that this version has no word for.
    Other "other",
}

/// Identifies an event by the run of the node and its number in that run, from 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct EventId {
    /// Number of starts of the node.
    pub boots: u32,
    /// Grows by one with every event, whether it was stored or not.
    pub number: u64,
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.boots, self.number)
    }
}

impl FromStr for EventId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let numbers =
            text.split_once('.').and_then(|(boots, number)| Some((boots.parse().ok()?, number.parse().ok()?)));
        let (boots, number) = numbers.ok_or("an event id is two numbers separated by a dot")?;
        Ok(Self { boots, number })
    }
}

/// One event.
#[derive(Clone, PartialEq, Debug)]
pub struct EventRow {
    /// The event's kind.
    pub kind: EventKind,
    /// When this device learned of it, in milliseconds since 1970.
    pub at_wall_ms: u64,
    /// The task, if the event is about one.
    pub task: Option<TaskId>,
    /// The task's type.
    pub task_type: Option<String>,
    /// The task's trace.
    pub trace: Option<TraceId>,
    /// The device that accepted, was chosen for, or runs the task; or the device that the event is about.
    pub device: Option<DeviceId>,
    /// The epoch of the attempt's lease.
    pub epoch: Option<Epoch>,
    /// The number of the attempt, from 1.
    pub attempt: Option<u32>,
    /// Progress in percent.
    pub progress: Option<u8>,
    /// The task's status, if it has ended.
    pub status: Option<Status>,
    /// Why the task or the attempt failed.
    pub error: Option<(ErrorClass, String)>,
    /// Duration of the attempt that counts, in milliseconds.
    pub run_ms: Option<u64>,
    /// Details as text.
    pub text: String,
}

impl EventRow {
    /// Creates an event without details.
    #[must_use]
    pub const fn new(kind: EventKind, at_wall_ms: u64) -> Self {
        Self {
            kind,
            at_wall_ms,
            task: None,
            task_type: None,
            trace: None,
            device: None,
            epoch: None,
            attempt: None,
            progress: None,
            status: None,
            error: None,
            run_ms: None,
            text: String::new(),
        }
    }
}
