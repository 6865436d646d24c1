//! The records of all devices: the own one, whose sequence grows with every change, and the latest of each other one.
//! Knows neither which devices are online nor how records travel.

use super::readings::DeviceReadings;
use super::{Capacity, DeviceRecord};
use crate::id::{DeviceId, Incarnation};
use crate::message::PROTOCOL_VERSION;
use crate::time::{MonoTime, TimeSpan};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use core::iter;
use core::mem;

/// Shortest interval between gossip of changes in load.
pub(crate) const GOSSIP_MIN: TimeSpan = TimeSpan::from_secs(1);
/// A record is gossiped again after this long even if nothing changed, for devices that missed it; later in a large
/// cluster.
pub(crate) const GOSSIP_MAX: TimeSpan = TimeSpan::from_secs(60);
/// A sequence this far above the previous one is absurd: at one record per second, it would take twelve days.
const SEQUENCE_LEAP_MAX: u64 = 1 << 20;

/// The records, and when the own one was last gossiped.
#[derive(Clone, Debug)]
pub(crate) struct DeviceRecords {
    own: DeviceRecord,
    others: BTreeMap<DeviceId, DeviceRecord>,
    /// When the own record was last gossiped, if it was, and with what.
    gossiped: (MonoTime, GossipFingerprint),
    /// The record that last went to all devices, and when.
    told_all: Option<(MonoTime, DeviceRecord)>,
    /// The readings that single peers were sent since then.
    shown: BTreeMap<DeviceId, DeviceReadings>,
    /// When this device last asked all others for their readings.
    looked: Option<MonoTime>,
}

/// The parts of this device's record that decide whether it is gossiped again: the sequence covers the capacity, the
/// other fields change without it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct GossipFingerprint {
    incarnation: Incarnation,
    sequence: u64,
    active_tasks: u32,
    queued_tasks: u32,
    asks_internet: bool,
}

impl GossipFingerprint {
    fn of(own: &DeviceRecord) -> Self {
        let DeviceRecord { incarnation, sequence, active_tasks, queued_tasks, asks_internet, .. } = *own;
        Self { incarnation, sequence, active_tasks, queued_tasks, asks_internet }
    }
}

impl DeviceRecords {
    /// The record of this device alone. `start` is a random number.
    pub(crate) fn new(device: DeviceId, incarnation: Incarnation, start: u32) -> Self {
        let own = DeviceRecord {
            device,
            incarnation,
            latency_us: Some(0),
            protocol: PROTOCOL_VERSION,
            start,
            ..DeviceRecord::default()
        };
        let gossiped = (MonoTime(0), GossipFingerprint::default());
        Self { own, others: BTreeMap::new(), gossiped, told_all: None, shown: BTreeMap::new(), looked: None }
    }

    /// This device's record.
    pub(crate) const fn own(&self) -> &DeviceRecord {
        &self.own
    }

    /// The latest record of any device.
    pub(crate) fn get(&self, device: DeviceId) -> Option<&DeviceRecord> {
        if device == self.own.device { Some(&self.own) } else { self.others.get(&device) }
    }

    /// The latest records of the other devices, in order of id.
    pub(crate) fn others(&self) -> impl ExactSizeIterator<Item = (DeviceId, &DeviceRecord)> {
        self.others.iter().map(|(device, record)| (*device, record))
    }

    /// The latest records of all devices, this one's first.
    pub(crate) fn all(&self) -> impl Iterator<Item = &DeviceRecord> {
        iter::once(&self.own).chain(self.others.values())
    }

    /// Takes the record of another device if it is credible. What a device says of itself counts; nothing else may make
    /// later records of it be ignored, such as a sequence that it will not reach for years.
    pub(crate) fn learn(&mut self, record: DeviceRecord, is_own_word: bool) -> bool {
        let leap = |from: &DeviceRecord, to: &DeviceRecord| {
            from.incarnation == to.incarnation && to.sequence > from.sequence.saturating_add(SEQUENCE_LEAP_MAX)
        };
        let is_credible = self.others.get(&record.device).is_none_or(|old| {
            if is_own_word {
                // After a restore, another start may have the same incarnation.
                let is_other = old.incarnation > record.incarnation || old.start != record.start;
                record.supersedes(old) || is_other || leap(&record, old)
            } else {
                record.supersedes(old) && !leap(old, &record)
            }
        });
        if is_credible {
            self.others.insert(record.device, record);
        }
        is_credible
    }

    /// Refutes a forged record of this device with a higher sequence, so that those who believed it do not for long.
    pub(crate) fn refute(&mut self, record: &DeviceRecord) {
        let ahead = record.sequence.checked_sub(self.own.sequence);
        let forged = record.incarnation == self.own.incarnation
            && ahead.is_some_and(|ahead| ahead <= SEQUENCE_LEAP_MAX)
            && record.capacity != self.own.capacity;
        if forged {
            self.own.sequence = record.sequence.saturating_add(1);
        }
    }

    /// Begins the records of a new incarnation.
    pub(crate) const fn begin_incarnation(&mut self, incarnation: Incarnation) {
        self.own.incarnation = incarnation;
        self.own.sequence = 0;
    }

    /// Sets this device's capacity; returns the previous one.
    pub(crate) fn set_capacity(&mut self, capacity: Capacity) -> Capacity {
        self.own.sequence += 1;
        mem::replace(&mut self.own.capacity, capacity)
    }

    /// Sets the task types that this device completed recently.
    pub(crate) fn set_affinity(&mut self, affinity: BTreeSet<String>) {
        if self.own.affinity != affinity {
            self.own.affinity = affinity;
            self.own.sequence += 1;
        }
    }

    /// Sets how busy this device is, and whether it has a task that waits for internet access.
    pub(crate) const fn set_load(&mut self, active_tasks: u32, queued_tasks: u32, asks_internet: bool) {
        self.own.active_tasks = active_tasks;
        self.own.queued_tasks = queued_tasks;
        self.own.asks_internet = asks_internet;
    }

    /// Whether this device's tasks differ from those that all devices last learned of.
    pub(crate) fn has_other_tasks(&self) -> bool {
        let tasks = |record: &DeviceRecord| (record.active_tasks, record.queued_tasks);
        self.told_all
            .as_ref()
            .is_none_or(|(_, told)| tasks(told) != tasks(&self.own) || told.affinity != self.own.affinity)
    }

    /// This device's record, to be sent to one peer.
    pub(crate) fn show(&mut self, to: DeviceId) -> DeviceRecord {
        self.shown.insert(to, DeviceReadings::of(&self.own.capacity));
        self.own.clone()
    }

    /// The readings of this device that a peer was sent last.
    fn readings_at(&self, peer: DeviceId) -> DeviceReadings {
        let told_all = || self.told_all.as_ref().map(|(_, told)| DeviceReadings::of(&told.capacity));
        self.shown.get(&peer).copied().or_else(told_all).unwrap_or_default()
    }

    /// Whether a peer has this device's current readings.
    pub(crate) fn knows_readings(&self, peer: DeviceId) -> bool {
        self.readings_at(peer) == DeviceReadings::of(&self.own.capacity)
    }

    /// Whether this device has clearly more of something than a peer knows.
    pub(crate) fn is_underrated_by(&self, peer: DeviceId) -> bool {
        self.readings_at(peer).underrate(&self.own.capacity)
    }

    /// Notes that this device asks all others for their readings.
    pub(crate) const fn look(&mut self, now: MonoTime) {
        self.looked = Some(now);
    }

    /// When it last did.
    pub(crate) const fn looked(&self) -> Option<MonoTime> {
        self.looked
    }

    /// Before this time, this device's record is not gossiped again, whatever changes.
    pub(crate) fn gossip_earliest(&self) -> MonoTime {
        self.gossiped.0 + GOSSIP_MIN
    }

    /// When this device's record is to be gossiped, as it is now: `again` after the last time if nothing has changed,
    /// and `load_pause` after all devices last got it if only some have the latest.
    pub(crate) fn gossip_due(&self, again: TimeSpan, load_pause: TimeSpan) -> MonoTime {
        let (last, told) = self.gossiped;
        match last {
            MonoTime(0) => last,
            _ if told != GossipFingerprint::of(&self.own) => last + GOSSIP_MIN,
            _ => match self.told_all {
                Some((at, _)) if at < last => (at + load_pause).max(last + GOSSIP_MIN),
                _ => last + again,
            },
        }
    }

    /// The record to gossip now, with the median round trip to the peers, and whether it is for all devices. It is
    /// not, if they got one less than `load_pause` ago that differs only in its load (rule 19b).
    pub(crate) fn gossip(&mut self, now: MonoTime, latency_us: u32, load_pause: TimeSpan) -> (DeviceRecord, bool) {
        self.own.sequence += 1;
        self.own.latency_us = Some(latency_us);
        self.gossiped = (now, GossipFingerprint::of(&self.own));
        let is_news =
            |(at, told): &(MonoTime, _)| now >= *at + load_pause || without_load(told) != without_load(&self.own);
        let is_for_all = self.told_all.as_ref().is_none_or(is_news);
        if is_for_all {
            self.told_all = Some((now, self.own.clone()));
            self.shown.clear();
        }
        (self.own.clone(), is_for_all)
    }
}

/// The parts of a record that do not change with every task.
fn without_load(record: &DeviceRecord) -> (Incarnation, bool, Capacity) {
    (record.incarnation, record.asks_internet, DeviceReadings::removed_from(&record.capacity))
}

#[cfg(test)]
mod tests {
    use super::*;

    const INC: Incarnation = Incarnation { boots: 1, wakes: 0 };

    fn record(sequence: u64) -> DeviceRecord {
        DeviceRecord { device: DeviceId([2; 16]), incarnation: INC, sequence, ..DeviceRecord::default() }
    }

    #[test]
    fn only_a_device_itself_can_take_back_its_sequence() {
        let mut devices = DeviceRecords::new(DeviceId([1; 16]), INC, 0);
        assert!(devices.learn(record(5), false) && !devices.learn(record(5), false));
        assert!(!devices.learn(record(6 + SEQUENCE_LEAP_MAX), false), "it will not get there for days");
        assert!(devices.learn(record(6 + SEQUENCE_LEAP_MAX), true));
        assert!(!devices.learn(record(7), false) && devices.learn(record(4), true));
        assert_eq!(devices.get(DeviceId([2; 16])), Some(&record(4)));
        let restored = DeviceRecord { start: 1, ..record(1) };
        assert!(!devices.learn(restored.clone(), false) && devices.learn(restored, true));
    }

    #[test]
    fn every_change_of_the_capacity_has_a_sequence_of_its_own() {
        let mut devices = DeviceRecords::new(DeviceId([1; 16]), INC, 0);
        let was = devices.set_capacity(Capacity { max_concurrent_tasks: 3, ..Capacity::default() });
        assert_eq!((was, devices.own().sequence), (Capacity::default(), 1));
        let forged = DeviceRecord { sequence: 9, capacity: Capacity::default(), ..devices.own().clone() };
        devices.refute(&forged);
        assert_eq!(devices.own().sequence, 10);
        devices.set_affinity(BTreeSet::new());
        assert_eq!(devices.own().sequence, 10, "nothing has changed");
    }

    #[test]
    fn a_change_is_gossiped_within_a_second_and_an_old_record_within_a_minute() {
        let (mut devices, now) = (DeviceRecords::new(DeviceId([1; 16]), INC, 0), MonoTime(7));
        assert_eq!(devices.gossip_due(GOSSIP_MAX, GOSSIP_MIN), MonoTime(0), "at once after a start");
        devices.gossip(now, 1, GOSSIP_MIN);
        assert_eq!(devices.gossip_due(GOSSIP_MAX, GOSSIP_MIN), now + GOSSIP_MAX);
        devices.set_load(1, 0, false);
        assert_eq!(devices.gossip_due(GOSSIP_MAX, GOSSIP_MIN), now + GOSSIP_MIN);
    }

    #[test]
    fn all_devices_learn_of_load_after_a_pause_and_of_other_changes_at_once() {
        let (mut devices, pause) = (DeviceRecords::new(DeviceId([1; 16]), INC, 0), TimeSpan::from_secs(12));
        let at = |seconds| MonoTime(7) + TimeSpan::from_secs(seconds);
        assert!(devices.gossip(at(0), 1, pause).1);
        devices.set_load(1, 0, false);
        assert!(!devices.gossip(at(1), 1, pause).1);
        assert_eq!(devices.gossip_due(GOSSIP_MAX, pause), at(12));
        assert!(devices.gossip(at(12), 1, pause).1);
        assert_eq!(devices.gossip_due(GOSSIP_MAX, pause), at(12) + GOSSIP_MAX);
        devices.set_capacity(Capacity { max_concurrent_tasks: 3, ..Capacity::default() });
        assert!(devices.gossip(at(13), 1, pause).1);
    }
}
