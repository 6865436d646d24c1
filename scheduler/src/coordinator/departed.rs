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

/// The members must be unchanged for this long. A newcomer counts as shut out until its certificate has arrived, and
/// results of a device that left may still be on their way.
const GRACE: TimeSpan = TimeSpan::from_secs(3);
/// Most devices named in the message.
const NAMED_MAX: usize = 8;

impl DecisionInputs<'_> {
    /// The next step in place of a lease, if all devices that could run the task have left.
    pub(super) fn after_departures(&self) -> Option<NextAction> {
        let (members, only) = (self.peers.members(), &self.entry.spec().requirements.only_devices);
        // A task that names no devices and was submitted after the departure waits for a new device.
        let since = self.peers.departed_since(self.entry.seen().record()).filter(|_| only.is_empty());
        let fitted = since.filter(|device| self.devices.get(*device).is_some_and(|record| self.could_fit(record)));
        let gone: Vec<_> = only.iter().copied().chain(fitted).filter(|device| self.is_gone(*device)).collect();
        let unnamed = members.iter().map(|member| member.device).filter(|_| only.is_empty());
        if gone.is_empty() || only.iter().copied().chain(unnamed).any(|device| self.may_still_run(device)) {
            return None;
        }
        let due = self.peers.members_changed() + GRACE;
        if self.env.now() < due {
            return Some(NextAction::Wait(due));
        }
        Some(NextAction::Settle(TaskVerdict::Failed {
            class: ErrorClass::DeviceLost,
            message: self.who_left(&gone),
            epoch: None,
        }))
    }

    /// Whether a device has left or was removed. One that was only forgotten works as long as it is online.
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

    /// Whether a device is and has what the task needs, whatever its load and state.
    fn could_fit(&self, record: &DeviceRecord) -> bool {
        !unmet(self.entry.spec(), &PlacementCandidate::new(record)).iter().any(UnmetRequirement::is_lasting)
    }

    fn who_left(&self, gone: &[DeviceId]) -> String {
        let name = |device: &DeviceId| {
            let name = self.devices.get(*device).map(|record| &record.capacity.name).filter(|name| !name.is_empty());
            name.map_or_else(|| device.to_string(), String::clone)
        };
        let names = gone.iter().take(NAMED_MAX).map(name).collect::<Vec<_>>().join(", ");
        let is_revoked = gone.iter().any(|device| self.peers.members().is_refused(*device));
        let removed = if is_revoked { "revoked" } else { "forgotten" };
        match gone {
            [_] => format!("the only device that could run it has left the cluster or was {removed}: {names}"),
            _ => format!("all devices that could run it have left the cluster or were {removed}: {names}"),
        }
    }
}
