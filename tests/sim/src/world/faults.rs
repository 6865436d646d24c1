//! Applies faults and repairs them.

use super::event::SimEvent;
use super::{PlannedFault, SimWorld};
use crate::clock::SECOND;
use crate::fault::{InjectedFault, MidStepFault, TimedFault, absurd};
use rc_scheduler::{ClusterMember, PeerMessage, SchedulerInput};

impl SimWorld {
    /// Applies a fault now.
    pub fn happen(&mut self, fault: InjectedFault) {
        self.fault(fault);
    }

    pub(crate) fn fault(&mut self, fault: InjectedFault) {
        self.trace.line(self.now, || format!("** {fault:?}"));
        self.faults += 1;
        match fault {
            InjectedFault::Cut(from, to) => {
                self.net.path(from, to).cuts += 1;
                self.touch(from);
                self.probe_later(from, to);
                self.probe_later(to, from);
            }
            InjectedFault::Mend(from, to) => self.mend(from, to),
            InjectedFault::Close(a, b) => {
                for (device, peer) in [(a, b), (b, a)] {
                    if let Some(link) = self.net.conn(device, peer) {
                        self.queue.push(self.now, SimEvent::Down { device, peer, link });
                    }
                }
            }
            InjectedFault::Kill(device, effects) => {
                self.doom(device, PlannedFault { left: effects, fate: MidStepFault::Kill, back: None })
            }
            InjectedFault::PowerOff(device, effects) => {
                self.doom(device, PlannedFault { left: effects, fate: MidStepFault::PowerOff, back: None });
            }
            InjectedFault::Meet(device, left, fate, back) => {
                self.doom(device, PlannedFault { left, fate, back: Some(back) })
            }
            InjectedFault::Boot(device) => self.boot(device),
            InjectedFault::Destroy(device) => {
                self.die(device, true);
                self.devices[device].disk.destroyed = true;
                self.devices[device].disk.records.clear();
            }
            InjectedFault::Suspend(device) => self.sleep(device, true),
            InjectedFault::Freeze(device) => self.sleep(device, false),
            InjectedFault::Stall(device) => self.stall(device),
            InjectedFault::Wake(device) => self.wake(device),
            InjectedFault::Disk(device, slow) => self.devices[device].disk.slow = slow,
            InjectedFault::Full(device, _) if self.devices[device].asleep_since.is_some() => {
                // A suspended device learns of it when it wakes.
                self.devices[device].inbox.push((1_005, SimEvent::Fault(fault)));
            }
            InjectedFault::Full(device, full) => {
                if self.devices[device].disk.full != full {
                    if full {
                        self.devices[device].disk.fill_up();
                    } else {
                        self.devices[device].disk.full = false;
                    }
                    if self.devices[device].is_awake() {
                        self.feed(device, SchedulerInput::Storage { healthy: !full });
                        self.flush(device);
                    }
                }
            }
            InjectedFault::Wall(device, wall_ms) => self.devices[device].clock.wall_ms = wall_ms,
            InjectedFault::Latency(from, to, slow) => {
                self.net.path(from, to).slow = slow;
                self.touch(from);
            }
            InjectedFault::FrameLoss(ppm) => self.weather.frame_loss = ppm,
            InjectedFault::GossipLoss(ppm) => self.weather.gossip_loss = ppm,
            InjectedFault::GossipReplay(device) => {
                for record in self.devices[device].gossiped.clone() {
                    for to in (0..self.n()).filter(|to| *to != device) {
                        let at = self.now + self.dice.net.between(0, SECOND);
                        self.queue.push(at, SimEvent::Gossip { to, record: Box::new(record.clone()) });
                    }
                }
            }
            InjectedFault::Hang(hang) => self.weather.hang = hang,
            InjectedFault::Pause(device, _)
            | InjectedFault::Rest(device, _)
            | InjectedFault::Resume(device)
            | InjectedFault::FreeMemory(device, _)
            | InjectedFault::Slots(device, _)
            | InjectedFault::Load(device, _)
            | InjectedFault::Work(device, _)
            | InjectedFault::Battery(device, _)
                if self.devices[device].asleep_since.is_some() =>
            {
                self.devices[device].inbox.push((1_005, SimEvent::Fault(fault)));
            }
            InjectedFault::Pause(device, at_once) => self.pause(device, at_once),
            InjectedFault::Rest(device, until) => self.rest(device, until),
            InjectedFault::Resume(device) => self.resume(device),
            InjectedFault::FreeMemory(device, bytes) => {
                self.devices[device].capacity.memory_available_bytes = Some(bytes);
                self.tell_capacity(device);
            }
            InjectedFault::Slots(device, slots) => {
                self.devices[device].capacity.max_concurrent_tasks = slots;
                self.tell_capacity(device);
            }
            InjectedFault::Battery(device, on) => {
                self.devices[device].capacity.mains = !on;
                let capacity = self.devices[device].capacity.clone();
                if self.devices[device].is_awake() {
                    self.feed(device, SchedulerInput::Capacity(Box::new(capacity)));
                }
            }
            InjectedFault::Load(device, ppm) => self.heat_up(device, ppm),
            InjectedFault::Work(device, ppm) => self.measure_own_usage(device, ppm),
            InjectedFault::Orphan(device) => self.orphan(device),
            InjectedFault::Snapshot(device) => self.devices[device].disk.snapshot(),
            InjectedFault::Rollback(device, boots_too) => {
                self.die(device, true);
                self.devices[device].disk.roll_back(boots_too);
                self.forgetful[device] = true;
                // The device has lost what it acknowledged since the snapshot, and no device knows that.
                for accepted in self.oracle.accepted.values_mut() {
                    accepted.disks.0 &= !(1 << device);
                }
            }
            InjectedFault::Copy(original, copy) => {
                self.devices[copy].id = self.devices[original].id;
                self.devices[copy].disk = self.devices[original].disk.clone();
                self.duplicates = Some((original, copy));
                self.forgetful[original] = true;
                self.boot(copy);
            }
            InjectedFault::Absurd(to, from, kind) => self.absurd(to, from, kind),
            InjectedFault::Certify(by, of) => self.certify(by, of),
            InjectedFault::Revoke(by, of, keeps) => self.revoke(by, of, keeps),
            InjectedFault::LastWord(by, of) => self.have_the_last_word(by, of),
            InjectedFault::Steal(device) => self.certified.stolen[device] = true,
            InjectedFault::Member { at, of, hosts_replicas, retired, revoked } => {
                let (from, device) = (self.devices[of].id, self.devices[of].id);
                let member =
                    ClusterMember { device, version: u32::from(!hosts_replicas), hosts_replicas, retired, revoked };
                if self.devices[at].is_awake() {
                    self.left[of] |= retired || revoked;
                    self.feed(at, SchedulerInput::Message { from, message: PeerMessage::Members(vec![member]) });
                }
            }
        }
    }

    fn absurd(&mut self, to: usize, from: usize, kind: u8) {
        let (Some(core), Some(other)) = (&self.devices[to].core, &self.devices[from].core) else { return };
        let Some(task) = core.view().tasks().next_back() else { return };
        let (mine, theirs) = (core.view().incarnation(), other.view().incarnation());
        let (me, from) = (self.devices[to].id, self.devices[from].id);
        let message = absurd::say(kind, me, mine, from, theirs, task);
        self.feed(to, SchedulerInput::Message { from, message });
    }

    /// Replaces the drawn faults; the first start of each device stays.
    pub fn restage(&mut self, faults: Vec<TimedFault>) {
        let mut first = vec![true; self.n()];
        let begun = self.queue.take_faults();
        for (at, fault) in begun {
            if let InjectedFault::Boot(device) = fault
                && std::mem::take(&mut first[device])
            {
                self.queue.push(at, SimEvent::Fault(fault));
            }
        }
        faults.into_iter().for_each(|(at, fault)| self.queue.push(at, SimEvent::Fault(fault)));
    }

    fn doom(&mut self, device: usize, doom: PlannedFault) {
        if self.devices[device].core.is_none() {
            return;
        }
        self.devices[device].doom = Some(doom);
        if self.devices[device].asleep_since.is_some() {
            self.meet_doom(device);
        }
    }

    /// Counts one effect and returns whether the planned fault is due instead of it.
    pub(crate) fn is_doomed_now(&mut self, device: usize) -> bool {
        let Some(doom) = &mut self.devices[device].doom else { return false };
        if doom.left == 0 {
            return true;
        }
        doom.left -= 1;
        false
    }

    pub(crate) fn meet_doom(&mut self, device: usize) {
        let Some(PlannedFault { fate, back, .. }) = self.devices[device].doom.take() else { return };
        let returns = match fate {
            MidStepFault::Kill | MidStepFault::PowerOff => {
                self.die(device, fate == MidStepFault::PowerOff);
                InjectedFault::Boot(device)
            }
            MidStepFault::Suspend | MidStepFault::Freeze => {
                self.sleep(device, fate == MidStepFault::Suspend);
                InjectedFault::Wake(device)
            }
            MidStepFault::Stall => {
                // The scheduler does not notice and continues.
                self.stall(device);
                for effect in std::mem::take(&mut self.devices[device].unfinished) {
                    self.take_effect(device, effect);
                }
                InjectedFault::Wake(device)
            }
        };
        if let Some(back) = back.filter(|_| !self.healed) {
            self.queue.push(self.now + back, SimEvent::Fault(returns));
        }
    }

    fn mend(&mut self, from: usize, to: usize) {
        self.net.mend(from, to, self.now);
        if self.net.is_open(from, to) {
            // The transport sends again, in order, what was sent during the cut, if the link still exists.
            let late = self.now + self.dice.net.skewed(1_000, SECOND);
            let path = self.net.path(from, to);
            path.last_arrival = path.last_arrival.max(late);
            for event in std::mem::take(&mut self.net.path(from, to).stuck) {
                self.travel(from, to, event);
            }
        }
        self.touch(from);
    }

    /// Repairs all faults that can be repaired; no more will come.
    pub fn heal(&mut self) {
        self.trace.line(self.now, || "** HEAL".to_owned());
        self.healed = true;
        self.queue.retain(|event| !matches!(event, SimEvent::Fault(_)));
        self.weather.frame_loss = 0;
        self.weather.gossip_loss = 0;
        self.weather.gossip_late = false;
        self.weather.hang = false;
        self.weather.stale_frames = false;
        // A disk that did not answer completes its pending writes.
        self.queue.hurry_disks(self.now + SECOND);
        let n = self.n();
        if let Some((_, copy)) = self.duplicates {
            self.fault(InjectedFault::Destroy(copy));
        }
        for from in 0..n {
            for to in (0..n).filter(|to| *to != from) {
                self.net.path(from, to).slow = 0;
                if self.net.path(from, to).cuts > 0 {
                    self.net.path(from, to).cuts = 1;
                    self.mend(from, to);
                }
            }
        }
        // Nobody gets a stolen device back.
        (0..self.certified.stolen.len()).for_each(|device| self.left[device] |= self.certified.stolen[device]);
        for device in 0..n {
            if self.left[device] && self.plan.class.is_certified() {
                self.die(device, true);
                continue;
            }
            self.devices[device].disk.slow = 0;
            self.devices[device].doom = None;
            self.devices[device].inbox.retain(|(_, event)| !matches!(event, SimEvent::Fault(_)));
            self.wake(device);
            self.fault(InjectedFault::Full(device, false));
            self.resume(device);
            if self.devices[device].load.is_some() {
                self.heat_up(device, 0);
            }
            self.measure_own_usage(device, 0);
            if self.left[device] {
                self.die(device, true);
            } else {
                self.boot(device);
            }
        }
    }
}
