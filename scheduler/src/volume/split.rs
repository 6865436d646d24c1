//! The facts that tell after a split which copy of a volume counts (rule 35i). Counting devices cannot tell a laptop that
//! was in a bag from the NAS that stayed at home.

use super::ledger::HomeNote;
use super::situation::{VolumePeer, VolumeSituation};
use super::state::VolumeState;
use crate::id::DeviceId;
use alloc::collections::BTreeSet;
use serde::{Deserialize, Serialize};

/// Two devices that have heard each other for this long have settled their split. It is also longer than a device needs
/// to notice that it has left the others.
pub(super) const REUNION_MS: u64 = 30_000;

/// The events on one device since it has last been with others. Each set names the devices that were offline.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SplitFacts {
    /// A client was connected to its copy.
    used_without: BTreeSet<DeviceId>,
    /// It was awake for the failover time, in the network in which it had last heard them.
    stayed_without: BTreeSet<DeviceId>,
}

impl VolumeState {
    /// The claim of one home against another one. The higher claim keeps the volume.
    pub(super) fn claim(&self, own: &HomeNote, rival: &HomeNote) -> (bool, bool) {
        let Some((_, facts)) = self.ledger.split_facts.get(&own.home) else { return (false, false) };
        // A laptop that has come back may have handed its copy to a device that never left.
        let taker = if rival.takeovers > own.takeovers { rival.taker } else { None };
        let has_rival =
            |devices: &BTreeSet<_>| devices.contains(&rival.home) || taker.is_some_and(|it| devices.contains(&it));
        (has_rival(&facts.used_without), has_rival(&facts.stayed_without))
    }

    /// Whether this device hears no other one, in another network than that in which it last heard the home (rule 35d).
    pub(super) fn is_away_from(&self, home: DeviceId, here: &VolumeSituation) -> bool {
        here.online().next().is_none() && self.networks.get(&home).is_some_and(|known| *known != here.network)
    }

    /// Whether [`Self::note_use`] would change anything.
    #[must_use]
    pub fn is_use_news(&self, here: &VolumeSituation) -> bool {
        self.ledger.settings.failover_ms.is_some()
            && here.offline().any(|device| !self.own_facts.used_without.contains(&device))
    }

    /// A client is connected to the command that has the volume.
    pub fn note_use(&mut self, here: &VolumeSituation) {
        self.own_facts.used_without.extend(here.offline());
        self.tell_facts(here.me.device);
    }

    /// The offline devices that have left this one, as far as it can tell, and that are not noted yet.
    pub(super) fn departed<'a>(&'a self, here: &'a VolumeSituation) -> impl Iterator<Item = DeviceId> + 'a {
        let is_in_place = |device: &DeviceId| self.networks.get(device) == Some(&here.network);
        here.offline().filter(is_in_place).filter(|device| !self.own_facts.stayed_without.contains(device))
    }

    /// This device has stayed where it was for the failover time.
    pub fn note_stay(&mut self, here: &VolumeSituation) {
        let departed = BTreeSet::from_iter(self.departed(here));
        self.own_facts.stayed_without.extend(departed);
        self.tell_facts(here.me.device);
    }

    /// The online devices about which the facts are out of date, each with the time for which it must have been online.
    pub(super) fn returned<'a>(&'a self, here: &'a VolumeSituation) -> impl Iterator<Item = (&'a VolumePeer, u64)> {
        let SplitFacts { used_without, stayed_without } = &self.own_facts;
        here.online().filter(|peer| peer.is_asked).filter_map(|peer| {
            let Some(network) = self.networks.get(&peer.device) else { return Some((peer, 0)) };
            let was_missed = used_without.contains(&peer.device) || stayed_without.contains(&peer.device);
            (was_missed || *network != here.network).then_some((peer, REUNION_MS))
        })
    }

    /// Forgets the splits that are over, and notes the network in which this device hears the others.
    pub fn note_reunion(&mut self, here: &VolumeSituation) {
        let settled = self.returned(here).filter(|(peer, wait_ms)| peer.online_ms >= Some(*wait_ms));
        for device in BTreeSet::from_iter(settled.map(|(peer, _)| peer.device)) {
            self.networks.insert(device, here.network);
            self.own_facts.used_without.remove(&device);
            self.own_facts.stayed_without.remove(&device);
        }
        self.tell_facts(here.me.device);
    }

    /// A new directory has the uses of the copy that it continues.
    pub(super) fn inherit_uses(&mut self, from: Option<DeviceId>, me: DeviceId) {
        let earlier = from.and_then(|device| self.ledger.split_facts.get(&device));
        self.own_facts.used_without = earlier.map(|(_, facts)| facts.used_without.clone()).unwrap_or_default();
        self.own_facts.used_without.remove(&me);
        self.tell_facts(me);
    }

    /// Copies the facts to the ledger. Only a home adds any, or ledgers would grow with the square of the devices.
    pub(super) fn tell_facts(&mut self, me: DeviceId) {
        let (stamp, told) = self.ledger.split_facts.get(&me).cloned().unwrap_or_default();
        let mut facts = self.own_facts.clone();
        if self.ledger.note.as_ref().is_none_or(|note| note.home != me) {
            facts.used_without.retain(|device| told.used_without.contains(device));
            facts.stayed_without.retain(|device| told.stayed_without.contains(device));
        }
        if facts != told {
            self.ledger.split_facts.insert(me, (stamp.saturating_add(1), facts));
        }
    }
}
