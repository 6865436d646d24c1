//! The ways in which an attempt ends without a result or an error. Reports, events and logs hold them as fixed strings,
//! which are written and read through this table alone.

use rc_scheduler::{RefusalGrounds, ReleaseReason};
use serde::{Deserialize, Serialize};

macro_rules! attempt_ends {
    ($($name:ident $outcome:literal => $words:literal,)+) => {
        /// How an attempt ended that has neither a result nor an error.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(rename_all = "snake_case")]
        #[non_exhaustive]
        pub enum AttemptEnd { $(#[doc = $words] $name,)+ }

        impl AttemptEnd {
            /// Every end.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// The fixed text in the field `outcome`.
            #[must_use]
            pub const fn outcome(self) -> &'static str {
                match self { $(Self::$name => $outcome,)+ }
            }

            /// The end in plain words.
            #[must_use]
            pub const fn words(self) -> &'static str {
                match self { $(Self::$name => $words,)+ }
            }
        }
    };
}

attempt_ends! {
    Superseded "released superseded" => "stopped: the task had ended, or was cancelled",
    Stale "released stale" => "given back: the device had been away",
    Busy "released refused" => "given back: the device was busy",
    Isolated "released isolated" => "given back: the device had lost contact with the others",
    NoData "released without data" => "given back: no online device had its data",
    Preempted "preempted" => "given back: the device stopped accepting work",
    TaskType "refused: task type not allowed there" => "refused: task type not allowed there",
    Permissions "refused: permission not granted there" => "refused: permission not granted there",
    Sandbox "refused: limit not enforceable there" => "refused: limit not enforceable there",
    Crashed "crashed" => "the device crashed",
    Lost "lost" => "lost with its device",
}

impl AttemptEnd {
    /// The end that is written as `outcome`.
    #[must_use]
    pub fn from_outcome(outcome: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|end| end.outcome() == outcome)
    }
}

impl From<ReleaseReason> for AttemptEnd {
    fn from(why: ReleaseReason) -> Self {
        match why {
            ReleaseReason::Superseded => Self::Superseded,
            ReleaseReason::Stale => Self::Stale,
            ReleaseReason::Refused { grounds: RefusalGrounds::Busy, .. } => Self::Busy,
            ReleaseReason::Refused { grounds: RefusalGrounds::TaskType, .. } => Self::TaskType,
            ReleaseReason::Refused { grounds: RefusalGrounds::Permissions, .. } => Self::Permissions,
            ReleaseReason::Refused { grounds: RefusalGrounds::Sandbox, .. } => Self::Sandbox,
            ReleaseReason::Isolated => Self::Isolated,
            ReleaseReason::Drained => Self::Preempted,
            ReleaseReason::Died => Self::Crashed,
        }
    }
}
