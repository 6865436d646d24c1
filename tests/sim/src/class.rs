//! Classes of faults. Each run has one, so that it can be judged by the strictest invariants that the class allows;
//! only `mixed` has all faults.

use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! classes {
    ($($(#[$meta:meta])* $variant:ident = $word:literal,)+) => {
        /// The kinds of faults in a run.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
        pub enum FaultClass { $($(#[$meta])* $variant,)+ }

        impl FaultClass {
            /// Every class.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// The word for the command line.
            #[must_use]
            pub const fn word(self) -> &'static str {
                match self { $(Self::$variant => $word,)+ }
            }
        }
    };
}

classes! {
    /// Nothing goes wrong.
    None = "none",
    /// Some links are slow at times, up to seconds.
    Latency = "latency",
    /// Frames are lost on links that stay up, or arrive twice.
    FrameLoss = "frame-loss",
    /// Links close for no reason, and can be opened again at once.
    Spurious = "spurious",
    /// Frames of a closed link arrive after the next one is up.
    StaleFrames = "stale-frames",
    /// One direction between two devices fails.
    OneWay = "one-way",
    /// Two devices do not reach each other, and both reach the rest.
    PairCut = "pair-cut",
    /// The devices fall into two groups.
    Partition = "partition",
    /// A pair or a group is cut off and reconnected with a period near the time after which devices are declared dead.
    Flap = "flap",
    /// One process at a time is killed, at any effect, and starts again; the next one only after everything has
    /// settled.
    CrashOne = "crash-one",
    /// One device at a time loses power and all unwritten data, without any sign to the others.
    PowerOne = "power-one",
    /// Any processes are killed at any time, and start again.
    Crash = "crash",
    /// Everything loses power at once.
    Blackout = "blackout",
    /// A disk and its device are gone for good.
    DiskDeath = "disk-death",
    /// Devices are suspended, one at a time: core and attempts stop.
    Suspend = "suspend",
    /// Only the core stops; attempts keep running.
    Freeze = "freeze",
    /// Disks take seconds.
    SlowDisk = "slow-disk",
    /// Disks refuse writes for a while.
    FullDisk = "full-disk",
    /// Wall clocks jump: 1970, 2100, backward.
    WallClock = "wall-clock",
    /// Monotonic clocks run up to 1 % fast or slow.
    Drift = "drift",
    /// Gossip is lost, repeated, reordered or old.
    Gossip = "gossip",
    /// Attempts hang, ignore stop requests, or never end.
    Hang = "hang",
    /// Devices join while work goes on.
    Join = "join",
    /// Some pairs do not reach each other, and one device reaches all.
    Bridge = "bridge",
    /// Each device reaches only its two neighbours.
    Ring = "ring",
    /// A device dies, and a cut divides the others while they take over.
    TakeoverCut = "takeover-cut",
    /// The network splits, and devices restart on both sides, and again after it has healed.
    SplitRestart = "split-restart",
    /// One device at a time loses power or its link, and no core is told that a link is down.
    NoDown = "no-down",
    /// Devices join at the moment when others die.
    JoinDeath = "join-death",
    /// Devices leave for good, are removed, or stop hosting replicas, and not all devices know.
    Leave = "leave",
    /// A disk is restored from an earlier image, with or without its boot counter.
    Rollback = "rollback",
    /// The daemon is killed and its attempts keep running.
    Orphans = "orphans",
    /// Devices are suspended, and their monotonic clocks stop meanwhile.
    StoppedClock = "stopped-clock",
    /// Devices accept few open tasks.
    QueueFull = "queue-full",
    /// Members send absurd values.
    Absurd = "absurd",
    /// Clients use one key for different tasks and read everywhere at once.
    Clients = "clients",
    /// Ended tasks are kept for seconds only, with different limits on each device, while one device at a time is away
    /// for long.
    Retention = "retention",
    /// Owners reclaim their devices at any time, at once or after running attempts, and release them again.
    Owners = "owners",
    /// A device's disk is copied to another host, and both run with the same key until the copy is switched off.
    DuplicateIdentity = "duplicate-identity",
    /// All kinds of faults.
    Mixed = "mixed",
    /// Members of a certified cluster revoke and approve devices, also in a split, and two may revoke each other.
    Revoke = "revoke",
    /// A device of a certified cluster is stolen: it ignores its revocation and lets in and revokes others.
    Theft = "theft",
    /// Disks are restored from backups, some twice, while ended tasks are kept for seconds only.
    Restore = "restore",
}

impl FaultClass {
    /// The class with this name; `twins` is another one for `duplicate-identity`.
    #[must_use]
    pub fn from_word(word: &str) -> Option<Self> {
        let word = if word == "twins" { Self::DuplicateIdentity.word() } else { word };
        Self::ALL.iter().copied().find(|class| class.word() == word)
    }

    /// The classes that a seed may choose. Later ones are run by name, so that old seeds keep their runs.
    pub const OF_SEEDS: &'static [Self] = Self::ALL.split_at(Self::Revoke as usize).0;

    /// Whether signed statements say who belongs to the cluster.
    #[must_use]
    pub const fn is_certified(self) -> bool {
        matches!(self, Self::Revoke | Self::Theft)
    }

    /// Whether nothing is lost, dead or late beyond the protocol's patience: no device may be declared dead at all.
    #[must_use]
    pub const fn is_calm(self) -> bool {
        matches!(
            self,
            Self::None | Self::WallClock | Self::Drift | Self::Gossip | Self::Join | Self::QueueFull | Self::Clients
        )
    }

    /// Whether no network split or double failure can excuse a broken promise.
    #[must_use]
    pub const fn is_strict(self) -> bool {
        !matches!(
            self,
            Self::Partition
                | Self::Flap
                | Self::Mixed
                | Self::Crash
                | Self::Blackout
                | Self::DiskDeath
                | Self::Freeze
                | Self::Latency
                | Self::Ring
                | Self::TakeoverCut
                | Self::SplitRestart
                | Self::JoinDeath
                | Self::Leave
                | Self::Rollback
                | Self::StoppedClock
                | Self::DuplicateIdentity
                | Self::Revoke
                | Self::Theft
                | Self::Restore
        )
    }

    /// Whether a promise applies to runs of this class. Disks that forget acknowledged data, and two hosts with one
    /// identity, leave only the weakest promises: no core fails, nothing on another disk is lost, traffic is bounded,
    /// and in the end all devices agree.
    #[must_use]
    pub fn promises(self, invariant: &str) -> bool {
        let void = [
            "a_key_has_one_value",
            "a_lease_is_started_once",
            "one_host_is_not_taken_for_two",
            "a_reported_end_never_changes_without_a_split",
            "a_task_reported_cancelled_never_starts",
            "reports_name_disks_that_have_the_task",
            "one_fault_at_a_time_never_two_holders_at_once",
            "a_device_that_failed_a_task_gets_it_last",
        ];
        match self {
            // A failure on one host is known to the other only once a peer passes it on.
            Self::DuplicateIdentity if invariant == "a_retry_waits_as_long_as_asked" => false,
            Self::Rollback | Self::Restore | Self::DuplicateIdentity => !void.contains(&invariant),
            _ => true,
        }
    }

    /// Whether two simultaneous attempts of a task with side effects may be unavoidable.
    #[must_use]
    pub const fn may_overlap(self) -> bool {
        !self.is_strict() || matches!(self, Self::Hang | Self::Orphans)
    }
}

impl fmt::Display for FaultClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.word())
    }
}
