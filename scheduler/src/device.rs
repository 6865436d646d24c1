//! The record with which a device describes itself and the work it accepts. Records are gossiped and may be stale or
//! lost, so nothing that must be correct depends on them.

mod readings;
mod records;

pub(crate) use records::{DeviceRecords, GOSSIP_MAX, GOSSIP_MIN};

use crate::id::{DeviceId, Incarnation};
use crate::task::Role;
use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// Longest text in a device record that is accepted from a peer, bytes.
pub const TEXT_BYTES_MAX: usize = 256;
/// Most entries of a list in a device record that are accepted from a peer.
pub const LIST_MAX: usize = 256;

/// Most blobs that a device lists in its record; each adds five bytes to it.
pub const LISTED_BLOBS_MAX: usize = 32;

/// A device accepts no new work after its own attempts have used more of its CPU than this, in parts per million,
/// in [`OVERLOAD_LOOKS`] consecutive measurements.
pub const OVERLOAD_PPM: u32 = 850_000;
/// Consecutive measurements above [`OVERLOAD_PPM`] that make a device overloaded.
pub const OVERLOAD_LOOKS: u8 = 3;

/// The detail of [`Blocked::Draining`] while a node stops. Unlike an order to drain, this ends with the next start.
pub const STOPPING: &str = "its node is stopping";

/// The hardware and settings of a device, measured by the driver. `None` is unknown.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[expect(missing_docs, reason = "the fields are named for what they are, with the unit last")]
pub struct Capacity {
    #[serde(rename = "n")]
    pub name: String,
    #[serde(rename = "r")]
    pub role: Option<Role>,
    #[serde(rename = "t")]
    pub tags: BTreeSet<String>,
    #[serde(rename = "p")]
    pub platform: String,
    #[serde(rename = "a")]
    pub arch: String,
    #[serde(rename = "o")]
    pub os_version: String,
    #[serde(rename = "c")]
    pub cpu_cores_milli: Option<u32>,
    /// The speed of its fastest core, in thousandths of that of an ordinary one (rule 22e).
    #[serde(rename = "C", skip_serializing_if = "Option::is_none")]
    pub speed_permille: Option<u32>,
    #[serde(rename = "u")]
    pub cpu_usage_ppm: Option<u32>,
    #[serde(rename = "l")]
    pub load_milli: Option<u32>,
    #[serde(rename = "m")]
    pub memory_total_bytes: Option<u64>,
    #[serde(rename = "f")]
    pub memory_available_bytes: Option<u64>,
    #[serde(rename = "s")]
    pub storage_total_bytes: Option<u64>,
    #[serde(rename = "d")]
    pub storage_available_bytes: Option<u64>,
    #[serde(rename = "g")]
    pub gpu: Option<bool>,
    /// The makers of the GPUs that its owner lets commands use, one entry for each GPU (rule 26a).
    #[serde(rename = "X", skip_serializing_if = "Vec::is_empty")]
    pub gpus: Vec<String>,
    #[serde(rename = "e")]
    pub sensors: Option<BTreeSet<String>>,
    #[serde(rename = "b")]
    pub battery_ppm: Option<u32>,
    #[serde(rename = "h")]
    pub charging: Option<bool>,
    /// Known to run on mains power: it has no battery, or is plugged in. `false` if unknown.
    #[serde(rename = "P", skip_serializing_if = "core::ops::Not::not")]
    pub mains: bool,
    #[serde(rename = "k")]
    pub temperature_milli_c: Option<i32>,
    #[serde(rename = "i")]
    pub internet: Option<bool>,
    #[serde(rename = "w")]
    pub bandwidth_kbps: Option<u64>,
    /// The rate at which it has lately received blobs, bytes a second.
    #[serde(rename = "I", skip_serializing_if = "Option::is_none")]
    pub receive_rate: Option<u64>,
    /// The highest rate at which its owner lets it send blobs, bytes a second.
    #[serde(rename = "O", skip_serializing_if = "Option::is_none")]
    pub upload_rate_max: Option<u64>,
    /// The first four bytes of the hashes of some large blobs that it has (rule 22d).
    #[serde(rename = "H", skip_serializing_if = "BTreeSet::is_empty")]
    pub blobs: BTreeSet<u32>,
    /// Tasks that it runs at the same time.
    #[serde(rename = "x")]
    pub max_concurrent_tasks: u32,
    /// Task types that its owner allows.
    #[serde(rename = "y")]
    pub task_types: BTreeSet<String>,
    /// Task types known to its program that it does not run, and why.
    #[serde(rename = "G", skip_serializing_if = "BTreeMap::is_empty")]
    pub lacks: BTreeMap<String, WhyNot>,
    /// Permissions that its owner grants to tasks.
    #[serde(rename = "q")]
    pub permissions: BTreeSet<String>,
    /// Files and directories that its owner grants to tasks, if they may use any; `None` is unknown.
    #[serde(rename = "A", skip_serializing_if = "Option::is_none")]
    pub paths: Option<BTreeSet<String>>,
    /// The strongest sandbox that it can enforce on a task: 0 resource limits only, 1 system-call and path filters, 2
    /// namespaces.
    #[serde(rename = "z")]
    pub sandbox_level: u8,
    /// Sandbox limits that it can enforce on programs it did not write itself: `network filesystem file_size memory
    /// cpu`.
    #[serde(rename = "j", skip_serializing_if = "BTreeSet::is_empty")]
    pub enforces: BTreeSet<String>,
    /// Why it accepts no new work now; empty if it does.
    #[serde(rename = "v")]
    pub blocked: BTreeSet<Blocked>,
    /// Details for people, where there are any: which rule, and until when.
    #[serde(rename = "W", skip_serializing_if = "BTreeMap::is_empty")]
    pub blocked_why: BTreeMap<Blocked, String>,
    /// When each reason ends by itself, milliseconds since 1970, if that is known.
    #[serde(rename = "U", skip_serializing_if = "BTreeMap::is_empty")]
    pub blocked_until_wall_ms: BTreeMap<Blocked, u64>,
    /// Texts by which its node informs other nodes. The scheduler passes them on, and does not read them.
    #[serde(rename = "M", skip_serializing_if = "BTreeMap::is_empty")]
    pub notes: BTreeMap<String, String>,
}

/// The note of a device whose driver measures the CPU that each command wants (rule 26c).
pub const CPU_WATCH_NOTE: &str = "watches-cpu";
/// The note of a device whose owner has set no number of tasks. Its replicas need no slots, and its long commands share
/// theirs (rule 27f). Other devices read this text, so it cannot change.
pub const DEFAULT_SLOTS_NOTE: &str = "services-by-memory";

impl Capacity {
    /// The entry of `permissions` by which a device says that its version knows directories and read-only data. It is
    /// a permission because coordinators compare those.
    pub const DATA_CAPABILITY: &'static str = "data";
    /// A task that requires this only takes turns with its dependencies: it starts when they have ended in any way.
    pub const LANES_CAPABILITY: &'static str = "lanes";

    /// The entry of `permissions` by which the owner of a device lets tasks install software.
    pub const SOFTWARE_PERMISSION: &'static str = "software";

    /// The beginning of the entries of `permissions` that name installed software. No owner grants these: a device lists
    /// one when it is ready.
    pub const SOFTWARE_PREFIX: &'static str = "software:";

    /// The beginning of the tags that name the makers of a device's GPUs.
    pub const GPU_MAKER_TAG: &'static str = "gpu:";

    /// The beginning of a device's note about software that it is installing.
    pub const INSTALLING_NOTE: &'static str = "preparing";

    /// Whether the device is installing the software of this permission.
    pub(crate) fn installs(&self, permission: &str) -> bool {
        self.notes.get(permission).is_some_and(|note| note.split(' ').next() == Some(Self::INSTALLING_NOTE))
    }

    /// Whether the device's sandbox keeps a command without grants inside its directory.
    #[must_use]
    pub fn confines(&self) -> bool {
        ["network", "filesystem"].iter().all(|limit| self.enforces.contains(*limit))
    }

    /// Whether the device's owner has set a number of tasks, which the device must never exceed.
    #[must_use]
    pub fn has_task_limit(&self) -> bool {
        !self.notes.contains_key(DEFAULT_SLOTS_NOTE)
    }

    /// Whether the device starts a command only while CPU is free (rule 26c).
    pub(crate) fn watches_cpu(&self) -> bool {
        self.notes.contains_key(CPU_WATCH_NOTE)
    }

    /// Whether a device that accepted no work for this reason before it went offline will accept none when it returns.
    /// True for its owner's orders; everything else was measured and may have changed.
    pub(crate) fn stays_blocked(&self, by: Blocked) -> bool {
        match by {
            Blocked::Paused => true,
            Blocked::Draining => self.blocked_why.get(&by).is_none_or(|why| why != STOPPING),
            Blocked::Policy | Blocked::Storage | Blocked::Busy => false,
        }
    }

    /// Marks the device as one whose node is stopping.
    pub fn stops(&mut self) {
        if self.blocked.insert(Blocked::Draining) {
            self.blocked_why.insert(Blocked::Draining, STOPPING.to_owned());
        }
    }
}

crate::task::words! {
    /// Why a device does not run a task type that others have.
    WhyNot {
        /// Possible, but its owner does not allow it.
        NotAllowed = 0 "not allowed by its owner",
        /// Its program was built without this type.
        NotBuilt = 1 "not in its program",
        /// Not possible on its operating system.
        NotHere = 2 "not possible on its system",
    }
}

crate::task::words! {
    /// Why a device accepts no new work.
    Blocked {
        /// Paused by its owner or by one of the owner's rules.
        Paused = 0 "paused",
        /// Being drained.
        Draining = 1 "draining",
        /// The owner's policy: too hot, battery too low, in use by its owner.
        Policy = 2 "policy",
        /// Its disk accepts no new facts.
        Storage = 3 "storage",
        /// Overloaded by the attempts that run on it: see [`OVERLOAD_PPM`].
        Busy = 4 "busy",
    }
}

/// A device's record as others receive it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DeviceRecord {
    /// The device.
    #[serde(rename = "D")]
    pub device: DeviceId,
    /// Its incarnation.
    #[serde(rename = "I")]
    pub incarnation: Incarnation,
    /// Grows with every record of an incarnation; the highest wins.
    #[serde(rename = "S")]
    pub sequence: u64,
    /// Its hardware and settings.
    #[serde(rename = "C")]
    pub capacity: Capacity,
    /// Running attempts.
    #[serde(rename = "A")]
    pub active_tasks: u32,
    /// Leases waiting for a slot.
    #[serde(rename = "Q")]
    pub queued_tasks: u32,
    /// Median round trip to its peers, microseconds.
    #[serde(rename = "L")]
    pub latency_us: Option<u32>,
    /// Task types that it completed recently.
    #[serde(rename = "F")]
    pub affinity: BTreeSet<String>,
    /// The protocol version it speaks.
    #[serde(rename = "V")]
    pub protocol: u16,
    /// It has a task that waits for a device with internet access: a reason for all others to probe whether they have
    /// it.
    #[serde(rename = "N", skip_serializing_if = "core::ops::Not::not")]
    pub asks_internet: bool,
    /// Random number drawn when the process started. Two hosts that run with the same key may count their starts alike,
    /// but differ here.
    #[serde(rename = "R", skip_serializing_if = "is_zero")]
    pub start: u32,
}

/// Versions that draw no number send none.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde's signature")]
const fn is_zero(start: &u32) -> bool {
    *start == 0
}

impl DeviceRecord {
    /// Whether this record is newer than `other`, another record of the same device.
    #[must_use]
    pub fn supersedes(&self, other: &Self) -> bool {
        (self.incarnation, self.sequence) > (other.incarnation, other.sequence)
    }

    /// Whether strings and lists are within the limits for records from peers.
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        let c = &self.capacity;
        let texts = [&c.name, &c.platform, &c.arch, &c.os_version];
        let lists = [&c.tags, &c.task_types, &c.permissions, &c.enforces, &self.affinity];
        let sensors = c.sensors.as_ref();
        texts.into_iter().chain(c.blocked_why.values()).all(|text| text.len() <= TEXT_BYTES_MAX)
            && [c.lacks.len(), c.blobs.len(), c.gpus.len(), c.notes.len()].iter().all(|len| *len <= LIST_MAX)
            && c.lacks
                .keys()
                .chain(&c.gpus)
                .chain(c.notes.keys())
                .chain(c.notes.values())
                .all(|text| text.len() <= TEXT_BYTES_MAX)
            && lists
                .into_iter()
                .chain(sensors)
                .chain(&c.paths)
                .all(|list| list.len() <= LIST_MAX && list.iter().all(|text| text.len() <= TEXT_BYTES_MAX))
    }
}
