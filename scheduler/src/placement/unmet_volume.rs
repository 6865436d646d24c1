//! The ways in which a volume keeps a task from a device (rule 35a).

use super::UnmetRequirement;
use crate::device::Blocked;
use crate::service::ReplicaId;
use crate::volume::VOLUME_PREFIX;
use alloc::format;

const VOLUME_IN_USE: &str = "the volume is in use by ";

impl UnmetRequirement {
    /// `user` is the key of a replica, or the id of a task.
    pub(super) fn volume_in_use(user: &str) -> Self {
        let why = match ReplicaId::parse(user) {
            Some(replica) => format!("{VOLUME_IN_USE}the service {}", replica.service),
            None => format!("{VOLUME_IN_USE}task {user}"),
        };
        Self::Blocked { by: Blocked::Busy, why }
    }

    /// The other command that has the task's volume, in words.
    #[doc(hidden)]
    #[must_use]
    pub fn volume_user(&self) -> Option<&str> {
        if let Self::Blocked { why, .. } = self { why.strip_prefix(VOLUME_IN_USE) } else { None }
    }

    /// The name of the task's volume, if the device has every other permission.
    #[doc(hidden)]
    #[must_use]
    pub fn missing_volume(&self) -> Option<&str> {
        let Self::Permissions { missing } = self else { return None };
        if let [only] = &missing[..] { only.strip_prefix(VOLUME_PREFIX) } else { None }
    }
}
