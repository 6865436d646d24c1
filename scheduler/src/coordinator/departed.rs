//! Fails tasks that only devices which have left the cluster could run (rule 24e).

use super::next_action::{DecisionInputs, NextAction};
use crate::device::DeviceRecord;
use crate::id::DeviceId;
use crate::placement::{PlacementCandidate, UnmetRequirement, unmet};
use crate::record::TaskVerdict;
use crate::session::PeerLiveness;
use crate::task::ErrorClass;
use crate::time::TimeSpan;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// A task fails only after the list of members has been unchanged for this long. A new member looks like a removed one
/// until its certificate has arrived, and the results of a device that left may still be on their way.
const GRACE: TimeSpan = TimeSpan::from_secs(3);
/// Most devices named in the message.
const NAMED_MAX: usize = 8;

impl DecisionInputs<'_> {
    /// The next step in place of a lease, if all devices that could run the task have left.
    pub(super) fn after_departures(&self) -> Option<NextAction> {
        let gone = self.departed_candidates();
        if gone.is_empty() || self.has_remaining_candidate() {
            return None;
        }

        let due = self.peers.members_changed() + GRACE;
        if self.env.now() < due {
            return Some(NextAction::Wait(due));
        }
        Some(NextAction::Settle(TaskVerdict::Failed {
            class: ErrorClass::DeviceLost,
            message: self.departure_message(&gone),
            epoch: None,
        }))
    }

    /// The devices that could have run the task, and have left.
    fn departed_candidates(&self) -> Vec<DeviceId> {
        let named = &self.entry.spec().requirements.only_devices;
        if !named.is_empty() {
            return named.iter().copied().filter(|device| self.is_gone(*device)).collect();
        }

        // A task that names no devices and was submitted after the departure waits for a new device.
        self.peers
            .departed_since(self.entry.seen().record())
            .filter(|device| self.devices.get(*device).is_some_and(|record| self.could_fit(record)))
            .filter(|device| self.is_gone(*device))
            .collect()
    }

    /// Whether any device may still run the task.
    fn has_remaining_candidate(&self) -> bool {
        let named = &self.entry.spec().requirements.only_devices;
        if named.is_empty() {
            self.peers.members().iter().any(|member| self.may_still_run(member.device))
        } else {
            named.iter().any(|device| self.may_still_run(*device))
        }
    }

    /// Whether a device will run no more tasks. A revoked device is gone at once. A device that has left or was forgotten
    /// is not locked out and may still work, so it is gone only once it is also offline.
    fn is_gone(&self, device: DeviceId) -> bool {
        let members = self.peers.members();
        let is_lost = || self.peers.get(device).is_some_and(|peer| matches!(peer.life(), PeerLiveness::Lost { .. }));
        members.get(device).is_some() && members.has_left(device) && (members.is_refused(device) || is_lost())
    }

    /// Whether a device may run the task now or later, for all that is known of it.
    fn may_still_run(&self, device: DeviceId) -> bool {
        let members = self.peers.members();
        let has_right = members.may_run(device) || members.get(device).is_none();
        has_right && !self.is_gone(device) && self.devices.get(device).is_none_or(|record| self.could_fit(record))
    }

    /// Whether a device meets the task's lasting requirements, whatever its load and state.
    fn could_fit(&self, record: &DeviceRecord) -> bool {
        !unmet(self.entry.spec(), &PlacementCandidate::new(record)).iter().any(UnmetRequirement::is_lasting)
    }

    /// The name of a device, or its id if no name is known.
    fn device_name(&self, device: DeviceId) -> String {
        match self.devices.get(device) {
            Some(record) if !record.capacity.name.is_empty() => record.capacity.name.clone(),
            _ => device.to_string(),
        }
    }

    fn departure_message(&self, gone: &[DeviceId]) -> String {
        let names = gone.iter().take(NAMED_MAX).map(|device| self.device_name(*device)).collect::<Vec<_>>().join(", ");
        let is_revoked = gone.iter().any(|device| self.peers.members().is_refused(*device));
        let removed = if is_revoked { "revoked" } else { "forgotten" };
        match gone {
            [_] => format!("the only device that could run it has left the cluster or was {removed}: {names}"),
            _ => format!("all devices that could run it have left the cluster or were {removed}: {names}"),
        }
    }
}
