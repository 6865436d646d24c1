//! Services: commands that the cluster keeps running (rule 33). A replica is a task with the permission
//! [`SERVE_PERMISSION`] whose idempotency key is a [`ReplicaId`]. Knows nothing of ports and connections.

mod forecast;
mod keeper;
mod moves;
mod scaling;
mod stage;

pub use forecast::DemandForecast;
pub use keeper::{
    KeeperStep, ReplicaState, StoredService, is_on_standby, keeper_steps, keeper_turn, lacking_devices,
    may_be_well_elsewhere,
};
pub(crate) use moves::listed_moves;
pub use moves::{MOVE_NOTE_PREFIX, MOVING_CAPABILITY, MoveCause, ReplicaMove, speed_class, wanted_move};
pub use scaling::{LOAD_NOTE_PREFIX, LOAD_WINDOW_MS, ReplicaLoad, ReplicaRange, SCALING_CAPABILITY};
pub use stage::{ReplicaStage, TRIAL_MS};

use crate::device::Capacity;
use crate::placement::{PlacementCandidate, UnmetRequirement, unmet};
use crate::task::TaskSpec;
use crate::volume::volume_permission;
use crate::{Blocked, DeviceRecord};
use alloc::string::String;
use core::fmt;
use core::ops::Bound;

/// The permission by which an owner lets replicas run on a device.
pub const SERVE_PERMISSION: &str = "serve";
/// The permission that every device lists whose version knows services.
pub const SERVICES_CAPABILITY: &str = "services";
/// The permission that a command beside a replica requires.
pub const BESIDE_CAPABILITY: &str = "beside";
/// The beginning of the permission that a device lists for each service of which it has a replica.
pub const BESIDE_PREFIX: &str = "replica:";
/// The task type that stores definitions.
pub const DEFINITION_TYPE: &str = "service_definition";
/// The beginning of the keys of replicas. Its holder lists each one under that key in its `notes`.
pub const REPLICA_PREFIX: &str = "service/";
/// The beginning of the name of a second note, which says that a replica listens on a fixed port of its device.
pub const PORT_NOTE_PREFIX: &str = "port/";
/// The first words of the notes of replicas that take connections.
pub const READY_WORDS: [&str; 2] = ["ready", "idle"];

/// The name of a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicaId<'a> {
    /// The name of its service.
    pub service: &'a str,
    /// Grows with each change of the command.
    pub revision: u64,
    /// Tells the replicas of a revision apart.
    pub number: u32,
}

impl<'a> ReplicaId<'a> {
    /// Reads a key.
    #[must_use]
    pub fn parse(key: &'a str) -> Option<Self> {
        let (service, rest) = key.strip_prefix(REPLICA_PREFIX)?.split_once('/')?;
        let (revision, number) = rest.split_once('/')?;
        Some(Self { service, revision: revision.parse().ok()?, number: number.parse().ok()? })
    }

    /// The name of a task, if it is a replica.
    #[must_use]
    pub fn of(spec: &'a TaskSpec) -> Option<Self> {
        let id = Self::parse(spec.idempotency_key.as_deref()?)?;
        spec.required_permissions.contains(SERVE_PERMISSION).then_some(id)
    }

    /// Whether this replica, which has the specification `spec`, must not join `other` on a device (rule 33b).
    pub(crate) fn excludes(self, spec: &TaskSpec, other: ReplicaId<'_>) -> bool {
        let shares_files = spec.required_permissions.contains("write_files") || volume_permission(spec).is_some();
        self != other && self.service == other.service && (self.revision == other.revision || shares_files)
    }
}

impl fmt::Display for ReplicaId<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{REPLICA_PREFIX}{}/{}/{}", self.service, self.revision, self.number)
    }
}

/// Whether a task is a replica.
#[must_use]
pub fn is_replica(spec: &TaskSpec) -> bool {
    ReplicaId::of(spec).is_some()
}

/// Whether a task runs beside a replica, and needs no slot (rule 33j).
#[must_use]
pub fn is_beside(spec: &TaskSpec) -> bool {
    spec.required_permissions.contains(BESIDE_CAPABILITY)
}

/// The replicas that a device lists, each with its note.
pub fn listed_replicas(has: &Capacity) -> impl Iterator<Item = (ReplicaId<'_>, &String)> {
    let notes = has.notes.range::<str, _>((Bound::Included(REPLICA_PREFIX), Bound::Unbounded));
    notes.map_while(|(key, note)| Some((ReplicaId::parse(key)?, note)))
}

/// The replicas of a device whose programs sleep (rule 33h).
pub fn sleeping_replicas(has: &Capacity) -> impl Iterator<Item = ReplicaId<'_>> {
    listed_replicas(has).filter(|(_, note)| ReplicaStage::of_note(note) == ReplicaStage::Asleep).map(|(id, _)| id)
}

/// Whether a device lists a replica that keeps this task away.
pub(crate) fn has_rival(spec: &TaskSpec, has: &Capacity) -> bool {
    let Some(id) = ReplicaId::of(spec) else { return false };
    let has_port = |other| has.notes.contains_key(&alloc::format!("{PORT_NOTE_PREFIX}{other}"));
    let mut others = listed_replicas(has).filter(|(other, _)| *other != id && other.service == id.service);
    others.any(|(other, _)| id.excludes(spec, other) || has_port(other))
}

/// Whether a device could run a task once its state and its readings allow that.
#[must_use]
pub fn could_run(spec: &TaskSpec, record: &DeviceRecord) -> bool {
    !unmet(spec, &PlacementCandidate::new(record)).iter().any(UnmetRequirement::is_lasting)
}

/// Whether a device has installed the software that a task requires, if it requires any.
#[must_use]
pub fn has_software(spec: &TaskSpec, has: &Capacity) -> bool {
    let mut software = spec.required_permissions.iter().filter(|name| name.starts_with(Capacity::SOFTWARE_PREFIX));
    software.all(|name| has.permissions.contains(name))
}

/// Whether a replica that has to make room for its successor may be the cause of an unmet requirement (rule 33f).
#[must_use]
pub fn is_lack_of_room(unmet: &UnmetRequirement) -> bool {
    matches!(unmet, UnmetRequirement::Refused | UnmetRequirement::MinMemory { .. })
        || unmet.services_in_the_way().is_some()
}

/// Whether a device takes work, or will when its own tasks use less of its CPU.
pub(crate) fn is_available(has: &Capacity) -> bool {
    has.blocked.iter().all(|by| *by == Blocked::Busy)
}
