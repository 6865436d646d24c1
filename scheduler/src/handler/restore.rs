//! Rebuilds a core from what is on disk.

use crate::config::SchedulerConfig;
use crate::core::{LocalContext, Scheduler};
use crate::effect::Tombstone;
use crate::id::{DeviceId, Incarnation, TaskId};
use crate::input::DurableState;
use crate::member::ClusterMember;
use crate::record::{self, Fact, FactRecord};
use crate::replication::plan_purge;
use crate::time::ClockTimes;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

/// The core cannot start. Nothing was changed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RestoreError {
    /// The incarnation must have been raised and saved before (rule 1).
    NoIncarnation,
}

impl fmt::Display for RestoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the boot counter must be on disk, and at least 1, before the core starts")
    }
}

impl core::error::Error for RestoreError {}

/// A core being restored: it is given the records one by one, so that they need never all be in memory at once.
#[derive(Debug)]
pub struct SchedulerRestore {
    core: Scheduler,
    /// The latest incarnation of each device that appears in facts.
    seen: BTreeMap<DeviceId, Incarnation>,
}

impl SchedulerRestore {
    /// Starts with everything but the records, and with those in `durable`.
    ///
    /// # Errors
    /// [`RestoreError::NoIncarnation`] if `durable.incarnation` has no boots.
    pub fn new(
        me: DeviceId,
        config: SchedulerConfig,
        seed: [u8; 32],
        durable: DurableState,
        now: ClockTimes,
    ) -> Result<Self, RestoreError> {
        if durable.incarnation.boots == 0 {
            return Err(RestoreError::NoIncarnation);
        }

        let env = LocalContext::new(me, config, durable.incarnation, now, durable.ran_s);
        let mut core = Scheduler::empty(env, seed, durable.series);
        durable.members.into_iter().for_each(|member| core.peers.restore_member(member));
        if let Some(devices) = durable.belongs {
            core.peers.certify(devices);
        }

        let last_purged = core.purger().restore_purges(durable.purged_numbers);
        if durable.series.is_none() {
            core.purger().save_clock();
        }
        if let Some(last) = last_purged {
            core.commands.accepted.note_number(last);
        }

        // Before the records: what they show of a device is added to its peer.
        core.peers.restore_peers(&core.env, &mut core.replication);
        durable.devices.into_iter().for_each(|record| core.handle_device(None, record));

        let mut this = Self { core, seen: BTreeMap::new() };
        let mut ended: BTreeMap<TaskId, u32> = durable.ended.into_iter().collect();
        let mut tasks: BTreeMap<TaskId, Vec<Fact>> = BTreeMap::new();
        for (task, fact) in durable.facts {
            tasks.entry(task).or_default().push(fact);
        }
        for (task, facts) in tasks {
            this.task(task, facts, ended.remove(&task));
        }
        for (task, tombstone) in durable.tombstones {
            this.tombstone(task, &tombstone);
        }
        Ok(this)
    }

    /// Adds a tombstone.
    pub fn tombstone(&mut self, task: TaskId, tombstone: &Tombstone) {
        self.core.store.restore_tombstone(task, tombstone);
    }

    /// Adds a record: all its facts in any order, and when its end became known here, in seconds of running time.
    pub fn task(&mut self, task: TaskId, facts: Vec<Fact>, ended: Option<u32>) {
        for fact in &facts {
            self.note(task, fact);
        }
        self.core.restore_task(task, facts, ended);
    }

    /// Notes the incarnations and terms that a fact shows.
    fn note(&mut self, task: TaskId, fact: &Fact) {
        let mut note = |device: DeviceId, inc: Incarnation| {
            let latest = self.seen.entry(device).or_default();
            *latest = inc.max(*latest);
        };

        let core = &mut self.core;
        match fact {
            Fact::Submitted(f) => {
                note(f.by, f.by_inc);
                if f.by == core.env.me() {
                    core.commands.accepted.note_task(f.number, task);
                }
            }
            Fact::Leased(f) => {
                note(f.to, f.to_inc);
                note(f.by, f.by_inc);
                core.peers.note_term(f.epoch.term(), f.by);
            }
            Fact::Settled(f) => {
                note(f.by, f.by_inc);
                core.peers.note_term(f.term, f.by);
            }
            Fact::Closed(_)
            | Fact::CancelAsked(_)
            | Fact::Reopened(_)
            | Fact::DepDone(_)
            | Fact::Committed(_)
            | Fact::Unknown { .. } => {}
        }
    }

    /// Starts the core. It does not know yet which peers are alive, and acts for others only after it has asked them.
    #[must_use]
    pub fn finish(self, now: ClockTimes) -> Scheduler {
        let Self { mut core, seen } = self;
        let me = core.env.me();
        core.env.start_at(now);
        core.peers.restore_incarnations(&seen);
        core.learn_member(
            me,
            ClusterMember { device: me, version: 0, hosts_replicas: true, retired: false, revoked: false },
        );
        core.start_sync();
        core.drop_covered();
        plan_purge(&core.env, &mut core.agenda);
        core.agenda.recheck_all(core.store.entries().keys().copied());
        core.finish();
        core
    }
}

impl Scheduler {
    /// Starts a core with what the device had on disk; see [`SchedulerRestore`].
    ///
    /// # Errors
    /// [`RestoreError::NoIncarnation`] if `durable.incarnation` has no boots.
    pub fn restore(
        me: DeviceId,
        config: SchedulerConfig,
        seed: [u8; 32],
        durable: DurableState,
        now: ClockTimes,
    ) -> Result<Self, RestoreError> {
        Ok(SchedulerRestore::new(me, config, seed, durable, now)?.finish(now))
    }

    fn restore_task(&mut self, task: TaskId, mut facts: Vec<Fact>, ended: Option<u32>) {
        let ended = ended.unwrap_or(self.env.ran_s()).min(self.env.ran_s());
        // `Submitted` first, because every frame about a record begins with it.
        facts.sort_by_key(|fact| !matches!(fact, Fact::Submitted(_)));
        let spec = facts.iter().find_map(|fact| match fact {
            Fact::Submitted(submitted) => Some((record::verify(task, submitted)?, submitted.by, submitted.number)),
            _ => None,
        });
        let Some((spec, by, number)) = spec else {
            self.agenda.count_refused(facts.len() as u64);
            return;
        };
        if let Some(place) = spec.batch
            && by == self.env.me()
        {
            self.commands.accepted.note_batch(number, place.batch);
        }
        let record = FactRecord::from_facts(facts);
        if record.resolve().is_reportable() && self.store.add_evicted(task, &spec, &record, ended) {
            return;
        }
        self.store.restore(task, Arc::new(spec), record, ended, self.env.now());
    }
}
