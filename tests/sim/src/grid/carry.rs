//! Delivers events to cores and carries out their effects.

use super::due::GridEvent;
use super::machine::length_of;
use super::{DISK, GOSSIP, GridAttempt, GridCluster, LINK, STOPS, WARM_MAX};
use crate::clock::TrueMicros;
use rc_scheduler::{
    AttemptEvent, AttemptOutcome, DeviceRecord, Effect, Epoch, ErrorClass, PeerMessage, SchedulerEvent, SchedulerInput,
    StartAttempt, TaskId, TimeSpan, wire,
};
use std::sync::Arc;

impl GridCluster {
    pub(super) fn happen(&mut self, device: usize, happens: GridEvent) {
        match happens {
            GridEvent::Tick(stamp) if stamp == self.ticks[device].1 => {
                self.ticks[device].0 = None;
                self.feed(device, SchedulerInput::Tick);
            }
            GridEvent::Tick(_) => {}
            GridEvent::Persisted(upto) => self.feed(device, SchedulerInput::Persisted { upto }),
            GridEvent::Loaded(task) => {
                let facts =
                    self.disks[device].records.get(&task).map_or_else(Vec::new, |r| r.values().cloned().collect());
                self.feed(device, SchedulerInput::Loaded { task, facts });
            }
            GridEvent::Frame(from, message) => {
                self.feed(device, SchedulerInput::Message { from: self.ids[from], message: *message });
            }
            GridEvent::Up(peer) => self.feed(device, SchedulerInput::PeerUp(self.ids[peer])),
            GridEvent::Gossip(record) => self.feed(device, SchedulerInput::Device(Box::new((*record).clone()))),
            GridEvent::Started(task, epoch) => {
                self.feed(device, SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Started });
            }
            GridEvent::End(task, epoch) => self.end(task, epoch, false),
            GridEvent::Stopped(task, epoch) => self.end(task, epoch, true),
        }
    }

    fn begin(&mut self, device: usize, start: &StartAttempt) {
        let task_type = start.spec.task_type.clone();
        let mut takes = self.machines[device].takes(length_of(&start.payload));
        if !self.warm[device].contains(&task_type) {
            takes += self.machines[device].takes(self.cold);
        }
        self.running.insert((start.task, start.epoch), (device, self.ran.len()));
        let (task, priority, started) = (start.task, start.spec.priority, self.now);
        self.ran.push(GridAttempt {
            task,
            task_type,
            priority,
            device,
            started,
            ended: TrueMicros::MAX,
            stopped: false,
        });
        if start.spec.speculative || start.spec.task_type == crate::workload::COMMAND {
            // Its run time matters before it ends.
            self.put(0, device, GridEvent::Started(task, start.epoch));
        }
        self.put(takes, device, GridEvent::End(task, start.epoch));
    }

    fn end(&mut self, task: TaskId, epoch: Epoch, stopped: bool) {
        let Some((device, index)) = self.running.remove(&(task, epoch)) else { return };
        let ran = &mut self.ran[index];
        (ran.ended, ran.stopped) = (self.now, stopped);
        let (run, task_type) = (TimeSpan(ran.ended - ran.started), ran.task_type.clone());
        if !stopped && self.warm[device].back() != Some(&task_type) {
            self.warm[device].retain(|old| *old != task_type);
            self.warm[device].push_back(task_type);
            if self.warm[device].len() > WARM_MAX {
                self.warm[device].pop_front();
            }
        }
        self.feed(device, SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Started });
        let outcome = AttemptOutcome {
            error: stopped.then(|| (ErrorClass::Preempted, "stopped".to_owned())),
            body: b"{\"result\":{\"message\":\"hi\"}}".to_vec().into(),
            started_wall_ms: 0,
            finished_wall_ms: 0,
            run,
        };
        self.feed(device, SchedulerInput::Attempt { task, epoch, event: AttemptEvent::Ended(outcome) });
    }

    pub(super) fn carry_out(&mut self, device: usize, effect: Effect) {
        match effect {
            Effect::Persist { upto, entries } => {
                // Applied at once, because no device fails in between.
                let disk = &mut self.disks[device];
                disk.write(upto, entries);
                disk.begin();
                disk.finish();
                self.put(DISK, device, GridEvent::Persisted(upto));
            }
            Effect::Load { task } => self.put(DISK, device, GridEvent::Loaded(task)),
            Effect::Send { to, message } => {
                let sum = match &message {
                    PeerMessage::Beat(_) => &mut self.count.beats,
                    PeerMessage::Facts(_)
                    | PeerMessage::Stored(_)
                    | PeerMessage::Announce(_)
                    | PeerMessage::Live(_) => &mut self.count.facts,
                    PeerMessage::Want(_) | PeerMessage::Grant(_) | PeerMessage::Move(_) => &mut self.count.credit,
                    _ => &mut self.count.talk,
                };
                sum.messages += 1;
                sum.bytes += wire::encode(&message).len() as u64;
                if let Some(to) = self.index.get(&to).copied() {
                    self.put(LINK, to, GridEvent::Frame(device, Box::new(message)));
                }
            }
            Effect::Gossip(mut record) => {
                if self.hides_affinity {
                    record.affinity.clear();
                }
                let (bytes, record) = (wire::encode_record(&record).len() as u64, Arc::<DeviceRecord>::from(record));
                for to in (0..self.cores.len()).filter(|to| *to != device) {
                    self.count.gossip.messages += 1;
                    self.count.gossip.bytes += bytes;
                    self.put(GOSSIP, to, GridEvent::Gossip(Arc::clone(&record)));
                }
            }
            Effect::Start(start) => self.begin(device, &start),
            Effect::Stop { task, epoch, .. } => self.put(STOPS, device, GridEvent::Stopped(task, epoch)),
            Effect::Notify(SchedulerEvent::Submitted { task }) if device == self.submitting => {
                self.open.entry(task).or_insert((device, self.now));
            }
            Effect::Notify(SchedulerEvent::Settled { task }) => {
                if let Some((_, begun)) = self.open.get(&task).copied().filter(|(acceptor, _)| *acceptor == device) {
                    self.open.remove(&task);
                    self.ended += 1;
                    self.task_micros += self.now - begun;
                    self.told.insert(task, (begun, self.now));
                }
            }
            Effect::Notify(notice @ (SchedulerEvent::AddDevice { .. } | SchedulerEvent::Overloaded { .. })) => {
                self.notices.push((self.now, device, notice))
            }
            // No device of a grid is ever cut off.
            Effect::Suspend { .. } | Effect::Resume { .. } | Effect::Continue { .. } => {}
            Effect::Reply { .. } | Effect::Notify(_) => {}
        }
    }
}
