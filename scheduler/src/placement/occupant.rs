//! The work that keeps a task from running on a device: services that hold its memory (rule 26b), or another user of
//! the task's volume (rule 35a).
//!
//! Programs that use this crate may match all variants of [`UnmetRequirement`], and a new variant would break them. So
//! an occupant is stored as `KIND:NAME` in the details of [`UnmetRequirement::Blocked`], and only this file knows that.

use super::UnmetRequirement;
use crate::device::{Blocked, Capacity};
use crate::service::{ReplicaId, listed_replicas};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::{self, Display};

const SERVICES: &str = "services";
const VOLUME_SERVICE: &str = "volume-service";
const VOLUME_TASK: &str = "volume-task";

/// The work that is in the way of a task.
#[derive(Clone, Copy)]
pub(super) enum DeviceOccupant<'a> {
    /// The names of the services that hold what the task needs.
    Services(&'a str),
    /// The name of the service that has the task's volume.
    VolumeService(&'a str),
    /// The id of the other task that has the volume.
    VolumeTask(&'a str),
}

impl DeviceOccupant<'_> {
    fn into_requirement(self) -> UnmetRequirement {
        let (by, kind, name) = match self {
            Self::Services(names) => (Blocked::Policy, SERVICES, names),
            Self::VolumeService(name) => (Blocked::Busy, VOLUME_SERVICE, name),
            Self::VolumeTask(id) => (Blocked::Busy, VOLUME_TASK, id),
        };
        UnmetRequirement::Blocked { by, why: format!("{kind}:{name}") }
    }

    fn volume_user(self) -> Option<String> {
        match self {
            Self::Services(_) => None,
            Self::VolumeService(name) => Some(format!("the service {name}")),
            Self::VolumeTask(id) => Some(format!("task {id}")),
        }
    }
}

impl Display for DeviceOccupant<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Services(names) = self {
            return write!(f, "no room beside its services: {names}");
        }
        // A peer wrote the name, so it is escaped to keep a terminal from interpreting it.
        write!(f, "too busy: the volume is in use by {}", self.volume_user().unwrap_or_default().escape_debug())
    }
}

impl UnmetRequirement {
    pub(super) fn held_by_services(has: &Capacity) -> Self {
        let mut names: Vec<_> = listed_replicas(has).map(|(replica, _)| replica.service).collect();
        names.dedup();
        DeviceOccupant::Services(&names.join(", ")).into_requirement()
    }

    /// `user` is the key of a replica, or the id of a task.
    pub(super) fn volume_in_use(user: &str) -> Self {
        match ReplicaId::parse(user) {
            Some(replica) => DeviceOccupant::VolumeService(replica.service).into_requirement(),
            None => DeviceOccupant::VolumeTask(user).into_requirement(),
        }
    }

    pub(super) fn occupant(&self) -> Option<DeviceOccupant<'_>> {
        let Self::Blocked { by, why } = self else { return None };
        match (by, why.split_once(':')?) {
            (Blocked::Policy, (SERVICES, names)) => Some(DeviceOccupant::Services(names)),
            (Blocked::Busy, (VOLUME_SERVICE, name)) => Some(DeviceOccupant::VolumeService(name)),
            (Blocked::Busy, (VOLUME_TASK, id)) => Some(DeviceOccupant::VolumeTask(id)),
            _ => None,
        }
    }

    /// The names of the services that hold what the task needs.
    #[must_use]
    pub fn services_in_the_way(&self) -> Option<&str> {
        match self.occupant()? {
            DeviceOccupant::Services(names) => Some(names),
            DeviceOccupant::VolumeService(_) | DeviceOccupant::VolumeTask(_) => None,
        }
    }

    /// The other command that has the task's volume, in words.
    #[must_use]
    pub fn volume_user(&self) -> Option<String> {
        self.occupant()?.volume_user()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn the_words_for_an_occupant_decide_nothing() {
        let services = DeviceOccupant::Services("chat, web").into_requirement();
        assert_eq!(services.to_string(), "no room beside its services: chat, web");
        assert_eq!(services.services_in_the_way(), Some("chat, web"));
        let said = UnmetRequirement::Blocked { by: Blocked::Policy, why: services.to_string() };
        assert_eq!(said.services_in_the_way(), None);

        let volume = UnmetRequirement::volume_in_use("01mb");
        assert_eq!(volume.to_string(), "too busy: the volume is in use by task 01mb");
        assert_eq!(volume.volume_user().as_deref(), Some("task 01mb"));
        let said = UnmetRequirement::Blocked { by: Blocked::Busy, why: "the volume is in use by task 01mb".into() };
        assert_eq!(said.volume_user(), None);
    }
}
