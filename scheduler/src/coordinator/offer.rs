//! Turns the known devices into candidates for a task: their records, whether they are online, and whether they have
//! room for another lease of this device.

use super::chooser::DeviceChooser;
use super::crash::died_with;
use super::dependencies::waits_for;
use super::faults::{DevicePenalties, UNNAMED, is_fault};
use super::jobs::{is_too_small, memory_needs};
use crate::core::LocalContext;
use crate::device::DeviceRecord;
use crate::id::{DeviceId, Epoch, Incarnation, TaskId};
use crate::placement::{PlacementCandidate, explain, fits, fits_soon, nearest};
use crate::record::{Fact, FactRecord, LeaseEnd, ReleaseReason};
use crate::session::{PeerSession, PeerSessions};
use crate::task::{Priority, Reason, TaskSpec};
use crate::why::why_it_waits;
use alloc::collections::{BTreeMap, BTreeSet, btree_map};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::iter::Peekable;

/// Whether a device has room for another lease of this coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LeaseRoom {
    /// This coordinator has a credit.
    Yes,
    /// The device was asked a moment ago.
    Asked,
    /// The device has not been asked.
    Unknown,
    /// The device answered that it is full.
    Full,
    /// The device accepts no leases, or does not answer.
    No,
}

impl LeaseRoom {
    /// Whether the device has room or may have.
    pub(super) const fn may_be(self) -> bool {
        matches!(self, Self::Yes | Self::Asked | Self::Unknown)
    }
}

/// A device that could get the task.
#[derive(Clone, Copy)]
pub(super) struct DeviceOffer<'a> {
    /// The candidate for placement.
    pub(super) candidate: PlacementCandidate<'a>,
    /// The objections to the device; see [`DevicePenalties`].
    pub(super) against: u16,
    /// Whether to avoid the device. [`DeviceChooser::offers`] sets this for every device with objections. Placement then
    /// narrows it to the devices that have worse objections than the best device that fits.
    pub(super) avoid: bool,
    /// Whether the device has room.
    pub(super) room: LeaseRoom,
}

/// How devices have dealt with a task so far.
pub(crate) struct PlacementHistory {
    /// Devices that failed it or crashed with it.
    pub(crate) blamed: BTreeSet<DeviceId>,
    refused: Vec<Refusal>,
}

/// A device's refusal of a task, with the version of the device's record on which it was based.
struct Refusal {
    device: DeviceId,
    incarnation: Incarnation,
    record_sequence: u64,
}

impl PlacementHistory {
    /// The devices that are blamed or have refused the task. A device that did both appears twice.
    pub(super) fn devices(&self) -> Vec<DeviceId> {
        self.blamed.iter().copied().chain(self.refused.iter().map(|refusal| refusal.device)).collect()
    }

    /// Whether the device refused the task and has published no new record since.
    pub(crate) fn is_refused_by(&self, record: &DeviceRecord) -> bool {
        self.refused.iter().any(|refusal| {
            refusal.device == record.device
                && refusal.incarnation == record.incarnation
                && record.sequence <= refusal.record_sequence
        })
    }
}

/// Looks up devices in a map in ascending order. With a thousand devices, a search for each would cost more than the
/// rest of a placement.
struct SortedLookup<'a, V>(Peekable<btree_map::Iter<'a, DeviceId, V>>);

impl<'a, V> SortedLookup<'a, V> {
    fn new(map: &'a BTreeMap<DeviceId, V>) -> Self {
        Self(map.iter().peekable())
    }

    /// The value for a device. Skips all smaller ids for good, so the calls must come in ascending order.
    fn next(&mut self, device: DeviceId) -> Option<&'a V> {
        while self.0.next_if(|(other, _)| **other < device).is_some() {}
        self.0.next_if(|(other, _)| **other == device).map(|(_, value)| value)
    }
}

/// How devices have dealt with a task. Silence, sleep, shutdown and reclaiming are not held against a device.
pub(super) fn past(env: &LocalContext, peers: &PeerSessions, record: &FactRecord) -> PlacementHistory {
    let died = died_with(env, peers, record, Epoch::default());
    let mut past =
        PlacementHistory { blamed: died.into_iter().map(|(device, _)| device).collect(), refused: Vec::new() };
    for fact in record.facts() {
        let Fact::Closed(closed) = fact else { continue };
        match &closed.close {
            // The device is not to blame if the task's data was out of reach, or if it only passed the task on.
            LeaseEnd::Finished(outcome) if outcome.waits_for_data() || !outcome.cause().is_none_or(is_fault) => {}
            LeaseEnd::Finished(outcome) if !outcome.is_ok() => _ = past.blamed.insert(closed.by),
            LeaseEnd::Released(ReleaseReason::Refused { record_sequence, .. }) => {
                past.refused.push(Refusal {
                    device: closed.by,
                    incarnation: closed.by_inc,
                    record_sequence: *record_sequence,
                });
            }
            _ => {}
        }
    }
    past
}

/// Marks the devices with serious objections as having no room, if a better device is online and will soon fit. The task
/// then waits for that device.
fn wait_for_better_device(spec: &TaskSpec, objections: &DevicePenalties<'_>, offers: &mut [DeviceOffer<'_>]) {
    if !offers.iter().any(|offer| objections.are_worth_waiting(offer.against)) {
        return;
    }

    let awaitable = offers.iter().filter(|offer| {
        offer.candidate.reachable && fits_soon(spec, &PlacementCandidate { refused: false, ..offer.candidate })
    });
    let least = awaitable.map(|offer| offer.against).min().unwrap_or(u16::MAX);
    for offer in offers {
        if offer.against > least && objections.are_worth_waiting(offer.against) {
            offer.room = LeaseRoom::No;
        }
    }
}

impl<'a> DeviceChooser<'a> {
    /// Every known device as a candidate, this one first.
    pub(super) fn offers(&self, task: TaskId) -> Vec<DeviceOffer<'a>> {
        let Some(entry) = self.store.get(task) else { return Vec::new() };
        let me = self.env.me();
        let objections = self.coordinator.objections(self.env, self.peers, self.devices, entry);
        let wanted = self.coordinator.reservation(self.env, entry);
        let memory_needs = Vec::from_iter(memory_needs(entry.record()));

        let mut peers = SortedLookup::new(self.peers.all());
        let mut accounts = SortedLookup::new(&self.coordinator.accounts);
        let own = core::iter::once((self.devices.own(), None, self.coordinator.account(me)));
        let others = self
            .devices
            .others()
            .map(|(device, record)| (record, peers.next(device), accounts.next(device).copied().unwrap_or_default()));

        let mut offers = Vec::with_capacity(1 + self.devices.others().len());
        for (record, peer, account) in own.chain(others) {
            let device = record.device;
            let candidate = PlacementCandidate {
                record,
                leased_unseen: self.leases_missing_from(record, account.leases),
                reachable: device == me || peer.is_some_and(PeerSession::is_up),
                refused: objections.past().is_refused_by(record)
                    || objections.bars(record)
                    || is_too_small(record, &memory_needs),
                may_run: self.peers.members().may_run(device),
            };
            let room = match peer {
                _ if self.is_booked(wanted, record) => LeaseRoom::No,
                _ if device == me => self.room_here(),
                Some(peer) => account.room_at(peer, self.env.now()),
                None => LeaseRoom::No,
            };
            let against = objections.against(record);
            offers.push(DeviceOffer { candidate, against, avoid: against > 0, room });
        }

        if objections.is_passed_on() {
            self.admit_unnamed_devices(entry.spec(), &mut offers);
        }
        wait_for_better_device(entry.spec(), &objections, &mut offers);
        offers
    }

    /// How many of this coordinator's leases to a device the device's record does not show yet.
    fn leases_missing_from(&self, record: &DeviceRecord, open_leases: u32) -> u32 {
        let shown = record.active_tasks.saturating_add(record.queued_tasks);
        if open_leases > shown { self.coordinator.slots_used(record).saturating_sub(shown) } else { 0 }
    }

    /// The last holder has passed the task on, and named the devices that suit it better. If none of them can start the
    /// task now, this drops the objection to all other devices.
    fn admit_unnamed_devices(&self, spec: &TaskSpec, offers: &mut [DeviceOffer<'_>]) {
        let named_can_start = offers.iter().any(|offer| {
            let has_slot = offer.room.may_be() && self.idle_slots(offer.candidate.record.device) > 0;
            offer.against & UNNAMED == 0 && has_slot && fits(spec, &offer.candidate)
        });
        if named_can_start {
            return;
        }

        for offer in offers {
            offer.against &= !UNNAMED;
            offer.avoid = offer.against > 0;
        }
    }

    /// The best room that any device has for a task of this priority, found without looking at more devices than
    /// needed.
    pub(super) fn any_room(&self, priority: Priority) -> LeaseRoom {
        if self.room_here() == LeaseRoom::Yes {
            return LeaseRoom::Yes;
        }

        let mut accounts = SortedLookup::new(&self.coordinator.accounts);
        let mut best = LeaseRoom::No;
        for (device, peer) in self.peers.all() {
            let account = accounts.next(*device).copied().unwrap_or_default();
            match account.room_at(peer, self.env.now()) {
                room @ (LeaseRoom::Yes | LeaseRoom::Unknown) => return room,
                // The device does not know yet that a more urgent task waits.
                LeaseRoom::Full if account.was_asked_below(priority) => return LeaseRoom::Unknown,
                LeaseRoom::Asked => best = LeaseRoom::Asked,
                LeaseRoom::Full | LeaseRoom::No => {}
            }
        }
        best
    }

    fn room_here(&self) -> LeaseRoom {
        if self.window.local_room() > 0 { LeaseRoom::Yes } else { LeaseRoom::No }
    }

    /// Why a task waits for a device, as far as this device knows, with a sentence for people.
    pub(crate) fn waiting_reason(&self, task: TaskId) -> Option<(Reason, String)> {
        let entry = self.store.get(task)?;
        if entry.record().resolve().lease.is_none()
            && let Some(text) = waits_for(entry)
        {
            return Some((Reason::WaitingDependency, text));
        }

        let candidates: Vec<_> = self.offers(task).into_iter().map(|offer| offer.candidate).collect();
        let fit: Vec<_> = candidates.iter().filter(|candidate| fits(entry.spec(), candidate)).collect();
        if !fit.is_empty() {
            let free = fit.iter().filter(|it| it.active_tasks() < it.record.capacity.max_concurrent_tasks).count();
            return Some((Reason::Resources, why_it_waits(fit.len(), free).to_string()));
        }
        nearest(&explain(task, entry.spec(), candidates, &BTreeSet::new()))
    }
}
