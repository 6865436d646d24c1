//! Turns the known devices into candidates for a task: their records, whether they are online, and whether they have
//! room for another lease of this device.

use super::account::CreditAccount;
use super::chooser::DeviceChooser;
use super::crash::died_with;
use super::dependencies::waits_for;
use super::faults::{UNNAMED, is_fault};
use super::jobs::{is_too_small, memory_needs};
use crate::core::LocalContext;
use crate::device::DeviceRecord;
use crate::id::{DeviceId, Epoch, Incarnation, TaskId};
use crate::placement::{PlacementCandidate, explain, fits, fits_soon, nearest};
use crate::record::{Fact, FactRecord, LeaseEnd, ReleaseReason};
use crate::session::{PeerSession, PeerSessions};
use crate::task::{Priority, Reason};
use crate::why::why_it_waits;
use alloc::collections::{BTreeMap, BTreeSet, btree_map};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::iter::Peekable;

/// Whether a device has room for another lease of this coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LeaseRoom {
    /// There is a credit.
    Yes,
    /// It was asked a moment ago.
    Asked,
    /// It has not been asked.
    Unknown,
    /// It answered that it is full.
    Full,
    /// It accepts no leases, or does not answer.
    No,
}

impl LeaseRoom {
    /// Whether it has room or may have.
    pub(super) const fn may_be(self) -> bool {
        matches!(self, Self::Yes | Self::Asked | Self::Unknown)
    }
}

/// A device that could get the task.
#[derive(Clone, Copy)]
pub(super) struct DeviceOffer<'a> {
    /// The candidate for placement.
    pub(super) candidate: PlacementCandidate<'a>,
    /// The objections to it; see [`super::faults::DevicePenalties`].
    pub(super) against: u16,
    /// Whether it is to be avoided: something speaks against it, or, once a device is being chosen, more than against
    /// another one that fits.
    pub(super) avoid: bool,
    /// Whether it has room.
    pub(super) room: LeaseRoom,
}

/// How devices have dealt with a task so far.
pub(crate) struct PlacementHistory {
    /// Devices that failed it or crashed with it.
    pub(crate) blamed: BTreeSet<DeviceId>,
    /// Devices that refused it, with the incarnation and record sequence on which the refusal was based.
    refused: Vec<(DeviceId, Incarnation, u64)>,
}

impl PlacementHistory {
    /// All these devices; one that did both appears twice.
    pub(super) fn devices(&self) -> Vec<DeviceId> {
        self.blamed.iter().copied().chain(self.refused.iter().map(|(device, ..)| *device)).collect()
    }

    /// Whether the device refused the task and has published no new record since.
    pub(crate) fn is_refused_by(&self, record: &DeviceRecord) -> bool {
        self.refused.iter().any(|(by, inc, sequence)| {
            *by == record.device && *inc == record.incarnation && record.sequence <= *sequence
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
            LeaseEnd::Finished(outcome) if outcome.waits_for_data() || !outcome.cause().is_none_or(is_fault) => {}
            LeaseEnd::Finished(outcome) if !outcome.is_ok() => _ = past.blamed.insert(closed.by),
            LeaseEnd::Released(ReleaseReason::Refused { record_sequence, .. }) => {
                past.refused.push((closed.by, closed.by_inc, *record_sequence));
            }
            _ => {}
        }
    }
    past
}

impl<'a> DeviceChooser<'a> {
    /// Every known device as a candidate, this one first.
    pub(super) fn offers(&self, task: TaskId) -> Vec<DeviceOffer<'a>> {
        let Some(entry) = self.store.get(task) else { return Vec::new() };
        let (me, now, members) = (self.env.me(), self.env.now(), self.peers.members());
        let objections = self.coordinator.objections(self.env, self.peers, self.devices, entry);
        let wanted = self.coordinator.reservation(self.env, entry);
        let memory_needs = Vec::from_iter(memory_needs(entry.record()));
        let (mut peers, mut accounts) =
            (SortedLookup::new(self.peers.all()), SortedLookup::new(&self.coordinator.accounts));
        let mine = core::iter::once((self.devices.own(), None, self.coordinator.account(me)));
        let others = self
            .devices
            .others()
            .map(|(device, record)| (record, peers.next(device), accounts.next(device).copied().unwrap_or_default()));
        let offer = |(record, peer, account): (_, Option<&PeerSession>, CreditAccount)| {
            let record: &DeviceRecord = record;
            let device = record.device;
            let shown = record.active_tasks.saturating_add(record.queued_tasks);
            let candidate = PlacementCandidate {
                record,
                leased_unseen: if account.leases > shown {
                    self.coordinator.slots_used(record).saturating_sub(shown)
                } else {
                    0
                },
                reachable: device == me || peer.is_some_and(PeerSession::is_up),
                refused: objections.past().is_refused_by(record)
                    || objections.bars(record)
                    || is_too_small(record, &memory_needs),
                may_run: members.may_run(device),
            };
            let room = match peer {
                _ if self.is_booked(wanted, record) => LeaseRoom::No,
                _ if device == me => self.room_here(),
                Some(peer) => account.room_at(peer, now),
                None => LeaseRoom::No,
            };
            let against = objections.against(record);
            DeviceOffer { candidate, against, avoid: against > 0, room }
        };
        let mut offers = Vec::with_capacity(1 + self.devices.others().len());
        offers.extend(mine.chain(others).map(offer));

        let can_start = |offer: &DeviceOffer<'_>| {
            let has_slot = offer.room.may_be() && self.idle_slots(offer.candidate.record.device) > 0;
            offer.against & UNNAMED == 0 && has_slot && fits(entry.spec(), &offer.candidate)
        };
        if objections.is_passed_on() && !offers.iter().any(can_start) {
            for offer in &mut offers {
                offer.against &= !UNNAMED;
                offer.avoid = offer.against > 0;
            }
        }

        if offers.iter().any(|offer| objections.are_worth_waiting(offer.against)) {
            let awaitable = offers.iter().filter(|offer| {
                offer.candidate.reachable
                    && fits_soon(entry.spec(), &PlacementCandidate { refused: false, ..offer.candidate })
            });
            let least = awaitable.map(|offer| offer.against).min().unwrap_or(u16::MAX);
            for offer in &mut offers {
                if offer.against > least && objections.are_worth_waiting(offer.against) {
                    offer.room = LeaseRoom::No;
                }
            }
        }
        offers
    }

    /// The best room that any device has for a task of this priority, found without looking at more devices than
    /// needed.
    pub(super) fn any_room(&self, priority: Priority) -> LeaseRoom {
        let (now, mut accounts) = (self.env.now(), SortedLookup::new(&self.coordinator.accounts));
        let rooms = core::iter::once(self.room_here()).chain(self.peers.all().iter().map(|(device, peer)| {
            let account = accounts.next(*device).copied().unwrap_or_default();
            match account.room_at(peer, now) {
                // It does not know yet that a more urgent task waits.
                LeaseRoom::Full if account.was_asked_below(priority) => LeaseRoom::Unknown,
                room => room,
            }
        }));
        let mut any = LeaseRoom::No;
        for room in rooms {
            match room {
                LeaseRoom::Yes | LeaseRoom::Unknown => return room,
                LeaseRoom::Asked => any = LeaseRoom::Asked,
                LeaseRoom::Full | LeaseRoom::No => {}
            }
        }
        any
    }

    fn room_here(&self) -> LeaseRoom {
        if self.window.local_room() > 0 { LeaseRoom::Yes } else { LeaseRoom::No }
    }

    /// Why a task waits for a device, as far as this device knows, with a sentence for people.
    pub(crate) fn waiting_reason(&self, task: TaskId) -> Option<(Reason, String)> {
        let entry = self.store.get(task)?;
        if let Some(text) = waits_for(entry).filter(|_| entry.record().resolve().lease.is_none()) {
            return Some((Reason::WaitingDependency, text));
        }
        let candidates: Vec<_> = self.offers(task).into_iter().map(|offer| offer.candidate).collect();
        let fit: Vec<_> = candidates.iter().filter(|candidate| fits(entry.spec(), candidate)).collect();
        if !fit.is_empty() {
            let has_slot = |c: &&&PlacementCandidate<'_>| c.active_tasks() < c.record.capacity.max_concurrent_tasks;
            let free = fit.iter().filter(has_slot).count();
            return Some((Reason::Resources, why_it_waits(fit.len(), free).to_string()));
        }
        nearest(&explain(task, entry.spec(), candidates, &BTreeSet::new()))
    }
}
