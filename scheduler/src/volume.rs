//! Volumes: directories that follow a service or a schedule (rules 35 to 35k). Knows nothing of files and streams.
//!
//! Each device has a [`VolumeState`] for each volume, and devices exchange its [`VolumeLedger`]. A [`VolumeKeeper`] says
//! what the device does next. To the rules for tasks, a volume is a permission that only its home lists.

mod keeper;
mod ledger;
mod removal;
mod situation;
mod split;
mod state;

pub use keeper::{VolumeKeeper, VolumePlan, VolumeStep, VolumeWish};
pub use ledger::{HomeNote, SnapshotFate, VolumeLedger, VolumeSettings, VolumeSnapshot};
pub use situation::{DeviceCondition, VolumePeer, VolumeSituation, VolumeUser};
pub use state::{DirectoryStage, LocalDirectory, StoredContent, VolumeState};

use crate::device::Capacity;
use crate::reservation::is_crowded_out;
use crate::service::{ReplicaId, listed_replicas};
use crate::task::TaskSpec;
use alloc::string::{String, ToString};

/// The beginning of the permission that stands for a volume. While a command uses the volume, its home also has a note of
/// that name, with the key of the replica or the id of the task.
pub const VOLUME_PREFIX: &str = "volume:";

/// The permission for the volume that a task uses.
#[must_use]
pub fn volume_permission(spec: &TaskSpec) -> Option<&String> {
    spec.required_permissions.iter().find(|name| name.starts_with(VOLUME_PREFIX))
}

/// A task as it would be placed if every device had its volume.
#[must_use]
pub fn without_volume(spec: &TaskSpec) -> TaskSpec {
    let mut spec = spec.clone();
    spec.required_permissions.retain(|name| !name.starts_with(VOLUME_PREFIX));
    spec
}

/// Whether the services on a device, and `coming` more of them, leave no room for a command. Tasks end, so they do not count.
#[must_use]
pub fn is_full_for(spec: &TaskSpec, has: &Capacity, coming: usize) -> bool {
    listed_replicas(has).count() + coming >= has.max_concurrent_tasks.max(1) as usize || is_crowded_out(spec, has)
}

/// The volumes that a device lists, each with its user.
pub(crate) fn listed_volumes(has: &Capacity) -> impl Iterator<Item = (&String, Option<&String>)> {
    has.permissions.iter().filter(|name| name.starts_with(VOLUME_PREFIX)).map(|name| (name, has.notes.get(name)))
}

/// The other command that has a task's volume on a device.
pub(crate) fn other_user<'a>(spec: &TaskSpec, has: &'a Capacity) -> Option<&'a String> {
    let user = has.notes.get(volume_permission(spec)?)?;
    ReplicaId::of(spec).is_none_or(|own| own.to_string() != *user).then_some(user)
}
