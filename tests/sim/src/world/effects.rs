//! Carries out the scheduler's effects, as the node's driver does.

use super::SimWorld;
use super::event::SimEvent;
use super::executor::{AttemptStage, SimAttempt};
use crate::clock::{MS, SECOND, TrueMicros};
use crate::fault::CALM_BEFORE;
use crate::invariants::{self, a_short_silence_costs_no_work::SHORT_SILENCE};
use crate::oracle::{DeviceSet, ObservedCopy, ObservedDecision, ObservedStart};
use crate::workload::HolderBlame;
use crate::workload::{AttemptPattern, DeviceTrouble, SLOWER, TRANSFER_REPORT, script_of};
use rc_membership::CertifiedRights;
use rc_scheduler::{
    AttemptOutcome, DeviceFault, DeviceRecord, DiskEntry, Effect, Epoch, ErrorClass, Fact, FactKey, LeaseEnd,
    LeasedFact, RefusalGrounds, ReleaseReason, SchedulerEvent, SettledFact, StartAttempt, TaskId, TimeSpan,
};

/// Two devices in undisturbed contact for longer than this have no excuse for different decisions: they had time to
/// declare each other offline, to find each other again and to ask.
pub(crate) const SETTLED_CONTACT: TrueMicros = 18 * SECOND;

impl SimWorld {
    pub(crate) fn carry_out(&mut self, device: usize, effect: Effect) {
        invariants::effect(self, device, &effect);
        match effect {
            Effect::Persist { upto, entries } => {
                self.stats.persists += 1;
                self.stats.entries += entries.len() as u64;
                for entry in &entries {
                    match entry {
                        DiskEntry::Fact(task, fact) | DiskEntry::Ended(task, fact, _) => {
                            self.note_fact(device, *task, fact)
                        }
                        DiskEntry::Drop(task) | DiskEntry::Purge(task, _) => {
                            invariants::purged(self, device, *task);
                        }
                        _ => {}
                    }
                }
                self.devices[device].disk.write(upto, entries);
                self.flush(device);
            }
            Effect::Load { task } => self.load(device, task),
            Effect::Send { to, message } => match self.host(device, to) {
                Some(to) if to != device => self.send(device, to, message),
                _ => self.fail("messages_go_to_members", format!("d{device} sends to {to}")),
            },
            Effect::Gossip(record) => self.gossip(device, record),
            Effect::Start(start) => self.start(device, start),
            Effect::Stop { task, epoch, why } => {
                invariants::stopped(self, device, task, epoch, why);
                let epoch = self.devices[device].executor.lease_of(task, epoch);
                self.note_work(device, task, epoch, Some(why));
                self.allow_clean_up(device, task, epoch);
                self.stop(device, task, epoch);
            }
            Effect::Suspend { task, epoch } => {
                invariants::suspended(self, device, task);
                let executor = &mut self.devices[device].executor;
                executor.suspend(self.now, task, executor.lease_of(task, epoch));
            }
            Effect::Resume { task, epoch } => {
                let epoch = self.devices[device].executor.lease_of(task, epoch);
                let stamp = self.stamp();
                if let Some(at) = self.devices[device].executor.resume(self.now, task, epoch, stamp) {
                    self.queue.push(at, SimEvent::Stage { device, task, epoch, stamp });
                }
            }
            Effect::Continue { task, epoch, later } => {
                self.oracle.began.insert((task, later), epoch);
                self.devices[device].executor.continue_as(task, epoch, later);
                if let Some(run) = self.devices[device].executor.runs.get(&(task, later)) {
                    self.queue.push(run.at, SimEvent::Stage { device, task, epoch: later, stamp: run.stamp });
                }
            }
            Effect::Reply { id, reply } => self.reply(device, id, reply),
            Effect::Notify(notice) => match notice {
                SchedulerEvent::PeerLost { device: peer, .. } => {
                    if let Some(peer) = self.host(device, peer) {
                        self.give_up(device, peer);
                    }
                }
                SchedulerEvent::PeerHeard { device: peer, incarnation } => {
                    if let Some(peer) = self.host(device, peer) {
                        let heard = (device, self.devices[device].life, peer, incarnation);
                        self.oracle.greeted.entry(heard).or_insert(self.devices[peer].life);
                    }
                }
                SchedulerEvent::Settled { task } => {
                    invariants::told(self, device, task);
                    self.list_after_end(device);
                }
                SchedulerEvent::Twins { device: peer } => {
                    let text = format!("d{device} reports a duplicate identity of {}", self.names.d(peer));
                    self.fail("one_host_is_not_taken_for_two", text);
                }
                SchedulerEvent::Alarm { task, what } => {
                    let text = format!("d{device} {}: {what}", self.names.t(task));
                    self.fail("a_key_has_one_value", text);
                }
                _ => {}
            },
        }
    }

    /// Records the author of a fact and the devices it could have asked.
    fn note_fact(&mut self, device: usize, task: TaskId, fact: &Fact) {
        let me = self.devices[device].id;
        if self.plan.class.is_certified() {
            if matches!(fact, Fact::Submitted(f) if f.by == me)
                && !self.has_right(device, device, CertifiedRights::SUBMIT)
            {
                self.certified.void.insert(task);
            }
            invariants::written(self, device, task, fact);
        }
        let silent = DeviceSet::of(self.n(), |peer| self.net.apart_for(device, peer, self.now) >= SHORT_SILENCE);
        let written = ObservedDecision {
            at: self.now,
            device,
            contacts: self.contacts(device),
            silent,
            informed: DeviceSet::default(),
        };
        match fact {
            Fact::Submitted(f) => {
                if let Some(script) = script_of(&f.payload) {
                    self.names.task(task, script);
                    self.tasks.entry(script).or_insert(task);
                }
                if f.by == me {
                    invariants::numbered(self, device, task, f.number);
                }
            }
            // A device that has forgotten its purge gets the record back from one that was away for months.
            Fact::Leased(f)
                if self.oracle.purged.contains_key(&task) && self.oracle.leases.contains_key(&(task, f.epoch)) => {}
            Fact::Leased(f) if f.by == me => {
                self.stats.leases += 1;
                self.oracle.leases.insert((task, f.epoch), written);
                if let Some(first) = f.copy_of {
                    self.oracle.copies.insert((task, f.epoch), ObservedCopy { first, attempt: f.attempt });
                    self.stats.copies += 1;
                    invariants::copied(self, device, task, f.epoch);
                }
                if let Some(to) = self.names.index(f.to) {
                    self.oracle.open.entry(to).or_default().insert((task, f.epoch));
                    self.oracle.held.entry(to).or_default().insert((task, f.epoch), TrueMicros::MAX);
                    if self.devices[to].core.is_none() {
                        // The other devices do not know yet.
                        self.oracle.life_ends(to, self.now);
                    }
                    invariants::leased(self, device, to, task, f.epoch);
                }
            }
            Fact::Closed(f) if f.by == me => {
                self.oracle.open.entry(device).or_default().remove(&(task, f.epoch));
                self.oracle.held.entry(device).or_default().insert((task, f.epoch), self.now);
                let is_moved =
                    matches!(f.close, LeaseEnd::Released(ReleaseReason::Refused { grounds: RefusalGrounds::Busy, .. }));
                self.stats.moved += u64::from(is_moved);
                if let LeaseEnd::Finished(outcome) = &f.close {
                    self.oracle.ends.entry(device).or_default().push(self.now);
                    if !outcome.is_ok() {
                        self.oracle.failed(task, f.epoch, self.devices[device].stepped_at);
                    }
                }
            }
            Fact::Reopened(f) if f.by == me => {
                self.oracle.kills.entry(task).or_default().retain(|epoch| *epoch > f.epoch);
            }
            Fact::Settled(f) if f.by == me => {
                self.stats.settlements += 1;
                // The end reported by the holder counts as decided by the device that granted the lease.
                let granter = f.verdict.epoch().filter(|_| f.term == SettledFact::BY_HOLDER);
                let granted = granter.and_then(|epoch| self.oracle.leases.get(&(task, epoch)));
                let contacts = granted.map_or(written.contacts, |lease| self.contacts(lease.device));
                let written = ObservedDecision { contacts, informed: self.informed_of_end(task), ..written };
                self.oracle.settlements.entry(task).or_default().push((f.clone(), written));
                invariants::settled(self, device, task, f);
            }
            _ => {}
        }
    }

    /// The devices that have written or stored a settlement of a task.
    fn informed_of_end(&self, task: TaskId) -> DeviceSet {
        DeviceSet::of(self.n(), |device| {
            self.oracle.settlements.get(&task).into_iter().flatten().any(|(settled, written)| {
                let key = FactKey::Settled(settled.round, settled.term, settled.by, settled.by_inc);
                written.device == device || self.devices[device].disk.has(task, &key)
            })
        })
    }

    /// The device itself and those with which it has been in contact for a long time.
    pub(crate) fn contacts(&self, device: usize) -> DeviceSet {
        DeviceSet::of(self.n(), |peer| {
            peer == device
                || self
                    .net
                    .contact(device, peer)
                    .is_some_and(|since| since < SECOND * 4 || self.now - since >= SETTLED_CONTACT)
        })
    }

    pub(crate) fn flush(&mut self, device: usize) {
        let it = &mut self.devices[device];
        if it.disk.begin() {
            let usual = self.dice.disk.skewed(200, 12 * MS);
            let slow = it.disk.slow;
            let takes = if slow > 0 { self.dice.disk.between(slow / 2, slow) } else { usual };
            self.queue.push(self.now + takes, SimEvent::Flushed { device, life: it.life });
        }
    }

    fn load(&mut self, device: usize, task: TaskId) {
        let slow = self.devices[device].disk.slow;
        let usual = self.dice.disk.skewed(50, 4 * MS);
        let takes = if slow > 0 { self.dice.disk.between(slow / 2, slow) } else { usual };
        let life = self.devices[device].life;
        self.queue.push(self.now + takes, SimEvent::Loaded { device, life, task });
    }

    fn gossip(&mut self, device: usize, record: Box<DeviceRecord>) {
        self.stats.gossip += 1;
        if self.devices[device].gossiped.len() < 16 {
            self.devices[device].gossiped.push((*record).clone());
        }
        for to in 0..self.n() {
            let relayed = || (0..self.n()).any(|via| self.net.is_open(device, via) && self.net.is_open(via, to));
            let reaches = to != device && (self.net.is_open(device, to) || relayed());
            if !reaches || self.dice.net.chance(self.weather.gossip_loss) {
                continue;
            }
            let late = if self.weather.gossip_late && self.dice.net.chance(100_000) { 10 * SECOND } else { 0 };
            let copies = if self.weather.gossip_late && self.dice.net.chance(50_000) { 2 } else { 1 };
            for _ in 0..copies {
                let at = self.now + self.dice.net.skewed(2 * MS, 300 * MS + late);
                self.queue.push(at, SimEvent::Gossip { to, record: record.clone() });
            }
        }
    }

    fn start(&mut self, device: usize, start: StartAttempt) {
        self.stats.starts += 1;
        let Some(script) = script_of(&start.payload) else {
            self.fail("an_attempt_is_of_a_task", format!("d{device} starts {} without its payload", start.task));
            return;
        };
        let started = ObservedStart { at: self.now, device, epoch: start.epoch, contacts: self.contacts(device) };
        // A device may start an attempt that it leased to itself before the lease is on its disk.
        let record = self.devices[device].core.as_ref().and_then(|core| core.view().record(start.task));
        let lease = record.into_iter().flat_map(|record| record.facts()).find_map(|fact| match fact {
            Fact::Leased(lease) if lease.epoch == start.epoch => Some(*lease),
            _ => None,
        });
        if let Some(LeasedFact { copy_of: Some(first), attempt, .. }) = lease {
            self.oracle.copies.insert((start.task, start.epoch), ObservedCopy { first, attempt });
        }
        // A process can be suspended between checking a lease and starting the attempt; the scheduler stops such an
        // attempt at once.
        if !self.devices[device].waking {
            invariants::before_start(self, &start, started);
        }
        let numbers = invariants::only_reported_tasks_are_purged::accepted_as(self, device, start.task);
        self.oracle.started_as.insert((start.task, start.epoch), numbers);
        self.oracle.starts.entry(start.task).or_default().push(started);
        let orphans = self.devices.iter().flat_map(|d| &d.executor.orphans);
        let runs_beside_orphan = orphans.into_iter().any(|(t, until)| *t == start.task && *until > self.now);
        self.stats.beside_orphans += u64::from(runs_beside_orphan);
        let mut error = self.scripts[script].error(start.attempt);
        if self.scripts[script].fails_on == Some(device) {
            // A program that lacks its network fails by itself.
            let is_away = self.scripts[script].away == Some(device);
            error = error.or(Some(if is_away { ErrorClass::Task } else { ErrorClass::Network }));
        }
        let is_unable = self.scripts[script].unable_on == Some(device);
        let is_spoilt = self.scripts[script].spoilt_on == Some(device);
        let last = self.devices.len() - 1;
        let blame = self.scripts[script].blames.filter(|_| device != last);
        if is_unable || is_spoilt || blame.is_some() {
            error = Some(ErrorClass::Task);
        }
        let is_rejected = self.scripts[script].rejected_by.is_some_and(|versions| versions.include(device == last));
        if is_rejected {
            error = Some(ErrorClass::InvalidPayload);
        }
        let source = self.scripts[script].data_on.filter(|source| *source != device);
        let away = source.filter(|source| self.devices[*source].core.is_none());
        if away.is_some() {
            error = Some(ErrorClass::Network);
        }
        let wants = self.scripts[script].length;
        let mut length = self.dice.exec.between(wants / 10 * 8, wants);
        if self.scripts[script].slow_on == Some(device) {
            length *= SLOWER;
        }
        if let Some(speed) = self.devices[device].capacity.speed_permille {
            length = length * 1_000 / u64::from(speed);
        }
        // A replica never ends otherwise, and a device that is away lacks the network.
        let fails_at_once = self.scripts[script].in_service.is_some() || self.scripts[script].away.is_some();
        let cannot_start = fails_at_once && self.scripts[script].fails_on == Some(device);
        let neighbours = self.devices[device].executor.runs.values().filter(|run| run.outcome.is_ok());
        let used: u64 = neighbours.filter_map(|run| self.scripts[run.script].hunger_bytes).sum();
        let is_starved = self.scripts[script].hunger_bytes.map(|own| own + used)
            > self.devices[device].capacity.memory_available_bytes;
        if is_unable || is_spoilt || is_rejected || away.is_some() || cannot_start || is_starved {
            length = MS;
        }
        let overrun = self.scripts[script].plot == AttemptPattern::Overrun;
        if overrun {
            length = start.timeout.0;
        }
        let mut deaf = 0;
        if self.weather.hang && self.dice.exec.chance(300_000) {
            // Some orphans run until long after all other faults are repaired.
            let never = self.dice.exec.chance(100_000);
            let after = (CALM_BEFORE + (self.plan.seconds + 200) * SECOND).saturating_sub(self.now);
            deaf = if never { after } else { self.dice.exec.skewed(SECOND, 90 * SECOND) };
            length += deaf;
        }
        let stamp = self.stamp();
        let mut at = self.now + self.dice.exec.skewed(100, 30 * MS);
        if let Some(transfer) = self.scripts[script].transfer.filter(|_| source.is_some() && away.is_none()) {
            // The data of a command travels while its lease waits.
            let leased = self
                .oracle
                .leases
                .get(&(start.task, start.epoch))
                .filter(|_| crate::workload::is_bulk_command(&start.spec));
            at += transfer.saturating_sub(leased.map_or(0, |lease| self.now - lease.at));
            let report = SimEvent::Progress { device, task: start.task, epoch: start.epoch, stamp };
            self.queue.push(self.now + TRANSFER_REPORT, report);
        }
        let mut delivery = None;
        match self.scripts[script].trouble.filter(|_| device == last) {
            Some(DeviceTrouble::Input(from)) if self.now >= from => at += wants * SLOWER,
            Some(DeviceTrouble::Run(from)) if self.now >= from => length *= SLOWER,
            Some(DeviceTrouble::Results(from)) => {
                delivery = Some(if self.now < from { wants / 2 } else { wants * SLOWER })
            }
            _ => {}
        }
        let body = format!("{{\"on\":{device},\"epoch\":\"{}\"}}", start.epoch);
        let outcome = AttemptOutcome {
            error: error.map(|class| (class, "as the script says".to_owned())),
            body: body.into_bytes().into(),
            started_wall_ms: self.devices[device].clock.read(self.now).wall_ms,
            finished_wall_ms: 0,
            run: TimeSpan::ZERO,
        };
        let run = SimAttempt {
            script,
            stage: AttemptStage::Starting,
            at,
            stamp,
            started: self.now,
            length,
            delivery,
            is_delivering: false,
            outcome: match away {
                Some(source) => outcome.with_data_on(&[self.devices[source].id]),
                None if is_unable => outcome.with_device_fault(DeviceFault::Unable),
                None if is_starved => {
                    let error = Some((ErrorClass::Task, AttemptOutcome::OUT_OF_MEMORY.to_owned()));
                    AttemptOutcome { error, ..outcome }.with_device_fault(DeviceFault::Killed)
                }
                None if let Some(HolderBlame { cause: Some(cause), names_device }) = blame => {
                    let named = Vec::from_iter(names_device.then_some(self.devices[last].id));
                    outcome.with_rerun_mark(&rc_scheduler::RerunMark::new(cause, named))
                }
                None if is_rejected => self.rejection(outcome, device, start.task),
                None => outcome,
            },
            exclusive: start.spec.requirements.exclusive,
            side_effects: start.spec.side_effects,
            deaf,
            suspended_at: None,
            resumed_at: None,
            is_cleaning_up: false,
            is_waiting: false,
        };
        self.devices[device].executor.runs.insert((start.task, start.epoch), run);
        self.queue.push(at, SimEvent::Stage { device, task: start.task, epoch: start.epoch, stamp });
        invariants::after_attempt(self, device);
    }

    /// Names the devices with the other version of a handler, unless that version has rejected the task, too.
    fn rejection(&self, outcome: AttemptOutcome, device: usize, task: TaskId) -> AttemptOutcome {
        let last = self.devices.len() - 1;
        let others = if device == last { 0..last } else { last..last + 1 };
        let mut starts = self.oracle.starts.get(&task).into_iter().flatten();
        if starts.any(|start| others.contains(&start.device)) {
            return outcome;
        }

        let named = others.map(|other| self.devices[other].id).collect();
        outcome.with_rerun_mark(&rc_scheduler::RerunMark::new(rc_scheduler::RerunCause::RejectedPayload, named))
    }

    fn stop(&mut self, device: usize, task: TaskId, epoch: Epoch) {
        let stamp = self.stamp();
        let takes = self.dice.exec.skewed(100, 60 * MS);
        let now = self.now;
        let executor = &mut self.devices[device].executor;
        if let Some(run) = executor.suspended.remove(&(task, epoch)) {
            executor.runs.insert((task, epoch), SimAttempt { at: TrueMicros::MAX, ..run });
        }
        let Some(run) = executor.runs.get_mut(&(task, epoch)) else {
            return;
        };
        run.delivery = None;
        let at = now + takes + run.deaf;
        if run.stage == AttemptStage::Stopping || (run.stage == AttemptStage::Running && run.at <= at) {
            return;
        }
        run.stage = AttemptStage::Stopping;
        run.at = at;
        run.stamp = stamp;
        self.queue.push(at, SimEvent::Stage { device, task, epoch, stamp });
    }
}
