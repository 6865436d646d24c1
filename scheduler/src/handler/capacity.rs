//! Maintains this device's own record and those that arrive by gossip.

use crate::coordinator::watch_waiting;
use crate::core::Scheduler;
use crate::device::{Blocked, Capacity, DeviceRecord, GOSSIP_MAX, GOSSIP_MIN};
use crate::effect::{Effect, SchedulerEvent};
use crate::id::DeviceId;
use crate::service::{listed_moves, listed_replicas};
use crate::session::{PeerSession, PeerSessions};
use crate::suspension::{RESTING_NOTE, listed_attempts};
use crate::timers::TimerKind;
use crate::volume::listed_volumes;
use alloc::boxed::Box;
use alloc::vec::Vec;

impl PeerSessions {
    /// Whether a record that a device has not sent itself may count: the device must not be able to say better.
    fn may_pass_on(&self, from: Option<DeviceId>, record: &DeviceRecord) -> bool {
        let peer = self.get(record.device).filter(|peer| peer.is_in_session());
        !peer.is_some_and(|peer| from.is_some() || peer.inc() < Some(record.incarnation))
    }

    /// The median round trip to the peers that are online, in microseconds.
    fn median_round_trip_us(&self) -> u32 {
        let up = self.all().values().filter(|peer| peer.is_up());
        let mut rtts: Vec<_> = up.filter_map(PeerSession::rtt).collect();
        let middle = rtts.len() / 2;
        if rtts.is_empty() {
            return 0;
        }
        u32::try_from(rtts.select_nth_unstable(middle).1.0).unwrap_or(u32::MAX)
    }
}

impl Scheduler {
    /// Handles new measurements of this device.
    pub(crate) fn handle_capacity(&mut self, mut capacity: Capacity) {
        if self.holder.is_overloaded() {
            capacity.blocked.insert(Blocked::Busy);
            capacity.blocked_why.insert(Blocked::Busy, "its own tasks keep its processor busy".into());
        } else {
            capacity.blocked.remove(&Blocked::Busy);
            capacity.blocked_why.remove(&Blocked::Busy);
        }
        self.holder.note_sleep(self.env.now(), &self.store, &capacity);
        self.holder.note_reservations(self.env.now(), &mut capacity);
        self.holder.note_long_commands(&mut capacity);
        self.holder.note_waiting_parents(&mut capacity);
        if self.devices.own().capacity != capacity {
            let was_blocked = self.is_blocked();
            let was = self.devices.set_capacity(capacity);
            let is = &self.devices.own().capacity;
            let blocked = was.blocked != is.blocked;
            let unplugged = was.mains && !is.mains;
            let has_other_replicas = !listed_replicas(&was).eq(listed_replicas(is));
            let has_other_moves = !listed_moves(&was).eq(listed_moves(is));
            let has_other_volumes = !listed_volumes(&was).eq(listed_volumes(is));
            let was_resting = was.notes.contains_key(RESTING_NOTE);
            let is_resting = is.notes.contains_key(RESTING_NOTE);
            if was.max_concurrent_tasks != is.max_concurrent_tasks {
                self.holder.record_changed(is);
            }

            self.follow_suspensions(self.env.me(), &Vec::from_iter(listed_attempts(&was)));
            self.coordinator.record_changed(self.devices.own());
            if has_other_volumes {
                self.stop_without_volume();
            }
            if has_other_replicas || has_other_volumes || has_other_moves {
                // Connections and keepers wait for this news, and gossip may take a second.
                self.send_record_to_all();
            }
            if blocked {
                self.dirty_open();
            }
            if unplugged {
                self.stop_copies();
            }
            if was_blocked != self.is_blocked() {
                self.blocked_changed();
            }
            match (was_resting, is_resting) {
                (false, true) => self.begin_rest(),
                (true, false) => self.end_rest(),
                _ => {}
            }
        }
    }

    /// Sends this device's record over all links, for news that cannot wait for gossip.
    pub(crate) fn send_record_to_all(&mut self) {
        for peer in Vec::from_iter(self.peers.in_session()) {
            self.send_record(peer);
        }
    }

    /// Handles the CPU use of this device's own attempts. After several high measurements it accepts no new work
    /// and hands back leases that have not started, like a reclaimed device (rule 27a); running attempts go on. A
    /// device that other programs keep busy scores lower but still gets work: it would be no less busy without.
    pub(crate) fn handle_own_usage(&mut self, cpu_ppm: u32) {
        if let Some(is) = self.holder.note_usage(cpu_ppm) {
            self.handle_capacity(self.devices.own().capacity.clone());
            self.agenda.notify(SchedulerEvent::Overloaded { is });
        }
    }

    /// The last attempt has ended: whatever keeps the CPU busy now is not ours.
    pub(crate) fn all_ended(&mut self) {
        self.handle_own_usage(0);
    }

    /// Handles a device's record, received over the link of `from` or, if `None`, by gossip, which anybody may have
    /// forged.
    pub(crate) fn handle_device(&mut self, from: Option<DeviceId>, record: DeviceRecord) {
        if record.device == self.env.me() {
            self.devices.refute(&record);
            self.agenda.count_dropped();
            return;
        }
        if from == Some(record.device) {
            self.peers.compare_with_last(&self.env, &mut self.agenda, &record);
        }
        let device = record.device;
        let is_own_word = from == Some(record.device);
        let listed_before = self.devices.get(device).map(|old| Vec::from_iter(listed_attempts(&old.capacity)));
        if !record.is_bounded()
            || self.peers.members().get(device).is_none()
            || !(is_own_word || self.peers.may_pass_on(from, &record))
            || !self.devices.learn(record, is_own_word)
        {
            self.agenda.count_dropped();
            return;
        }

        self.follow_suspensions(device, &listed_before.unwrap_or_default());
        if let Some(record) = self.devices.get(device) {
            // If this device no longer fits, tasks may go to devices that were avoided so far.
            self.coordinator.record_changed(record);
            self.holder.record_changed(&record.capacity);
        }
        if self.coordinator.waiting_at(&self.devices, device) > 0 {
            watch_waiting(&self.env, &mut self.agenda);
        }
    }

    /// Gossips this device's record if it changed or is due.
    pub(crate) fn flush_gossip(&mut self) {
        let (active, queued) = self.holder.load(self.devices.own().capacity.max_concurrent_tasks);
        self.devices.set_load(active, queued, self.store.needs_internet());

        let now = self.env.now();
        let earliest = self.devices.gossip_earliest();
        if now < earliest && self.agenda.deadline(TimerKind::Gossip).is_some_and(|at| at <= earliest) {
            return;
        }

        let again = self.peers.rarely(GOSSIP_MAX);
        let can_wait = self.peers.is_large() && !self.devices.has_other_tasks();
        let load_pause = if can_wait { again } else { self.peers.stretched(GOSSIP_MIN) };
        let due = self.devices.gossip_due(again, load_pause);
        if now < due {
            self.agenda.set_earlier(TimerKind::Gossip, due);
            return;
        }

        // Not computed with every input, as there may be many peers.
        let latency_us = self.peers.median_round_trip_us();
        let (record, is_for_all) = self.devices.gossip(now, latency_us, load_pause);
        self.agenda.set(TimerKind::Gossip, self.devices.gossip_due(again, load_pause));
        if !is_for_all {
            let granters: Vec<_> =
                self.peers.in_session().filter(|peer| self.holder.runs().count_of(*peer) > 0).collect();
            granters.into_iter().for_each(|granter| self.send_record(granter));
            // Meanwhile the readings may change again.
            self.agenda.set_earlier(TimerKind::Readings, now + self.peers.rarely(GOSSIP_MIN));
        } else if self.peers.all().values().any(PeerSession::is_linked) {
            self.agenda.emit(Effect::Gossip(Box::new(record)));
        }
    }
}
