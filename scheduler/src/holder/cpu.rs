//! Starts more commands than the device has cores only while CPU is free (rule 26c).

use super::LeaseHolder;
use crate::coordinator::traits_of;
use crate::core::Scheduler;
use crate::device::Capacity;
use crate::id::TaskId;
use crate::service::is_replica;
use crate::task::{Priority, TaskSpec};
use crate::time::{ClockTimes, MonoTime, TimeSpan};
use alloc::collections::BTreeMap;

const CORE_MILLI: u32 = 1_000;
/// Less than this part of a core does not count as free.
const FREE_MILLI_MIN: u32 = 250;
/// A command that has not been measured counts as one core for this long while its data travels.
const FETCH_COUNTS_FOR: TimeSpan = TimeSpan::from_secs(10);
/// A command that has not been measured counts as one core for this long after its start.
const START_COUNTS_FOR: TimeSpan = TimeSpan::from_secs(1);
/// After this time, a command holds up only the commands of its own job.
const HOLDS_UP_OTHERS_FOR: TimeSpan = TimeSpan::from_secs(5);
/// After a command that has taken less than this, the commands of its job start unchecked for the same time.
const QUICK: TimeSpan = TimeSpan::from_ms(500);

/// The commands here, and the CPU that they want.
#[derive(Clone, Debug, Default)]
pub(super) struct CpuLedger {
    commands: BTreeMap<TaskId, CommandDemand>,
    /// The last command that has ended, if it was quick.
    quick: Option<QuickCommand>,
    /// The measurements show that no CPU is free.
    is_full: bool,
}

/// A command that has taken less than [`QUICK`].
#[derive(Clone, Copy, Debug)]
struct QuickCommand {
    job: Option<u64>,
    ended: MonoTime,
}

#[derive(Clone, Copy, Debug)]
struct CommandDemand {
    job: Option<u64>,
    priority: Priority,
    /// The cores that the command uses or waits for, in thousandths; `None` until it is measured.
    milli: Option<u32>,
}

/// The cores of a device, in thousandths, if it follows rule 26c.
fn watched_cores_milli(capacity: &Capacity) -> Option<u32> {
    if capacity.watches_cpu() { capacity.cpu_cores_milli } else { None }
}

fn is_watched(spec: &TaskSpec, capacity: &Capacity) -> bool {
    spec.task_type == "command" && watched_cores_milli(capacity).is_some() && !is_replica(spec)
}

impl CpuLedger {
    fn is_quick(&self, job: Option<u64>, now: MonoTime) -> bool {
        self.quick.is_some_and(|quick| quick.job == job && now.since(quick.ended) < QUICK)
    }

    pub(super) const fn is_full(&self) -> bool {
        self.is_full
    }

    /// Forgets a command whose program has ended after the time `run`. That is `None` for a command that has failed or
    /// never started, which does not count as quick.
    pub(super) fn note_end(&mut self, task: TaskId, run: Option<TimeSpan>, now: MonoTime) {
        if let Some(command) = self.commands.remove(&task) {
            self.quick = run.is_some_and(|run| run < QUICK).then_some(QuickCommand { job: command.job, ended: now });
        }
    }
}

impl LeaseHolder {
    /// The most leases that a device takes while no CPU is free: one more for each core, so that data can be fetched.
    pub(super) fn window_for_cpu(&self, capacity: &Capacity) -> Option<u32> {
        let cores = watched_cores_milli(capacity)?.div_ceil(CORE_MILLI);
        self.cpu.is_full.then(|| self.busy_slots(capacity.max_concurrent_tasks) + cores)
    }

    /// The CPU that a command is taken to want.
    fn expected_milli(&self, task: TaskId, command: &CommandDemand, now: MonoTime) -> u32 {
        let Some(run) = self.runs.get(task) else { return 0 };
        let counts_until = run.command_started.map_or(run.started + FETCH_COUNTS_FOR, |at| at + START_COUNTS_FOR);
        command.milli.unwrap_or(if now < counts_until { CORE_MILLI } else { 0 })
    }

    /// Whether a command still holds up the commands of other jobs, and single commands.
    fn holds_up_others(&self, task: TaskId, now: MonoTime) -> bool {
        self.runs
            .get(task)
            .is_some_and(|run| now.since(run.command_started.unwrap_or(run.started)) < HOLDS_UP_OTHERS_FOR)
    }

    /// Whether the commands that are not suspended leave no CPU, if each wants as much as `milli` says.
    fn lacks_cpu(&self, capacity: &Capacity, milli: impl Fn(TaskId, &CommandDemand) -> u32) -> bool {
        let Some(cores_milli) = watched_cores_milli(capacity) else { return false };
        let running = self.cpu.commands.iter().filter(|(task, _)| !self.suspended.contains_key(task));
        let wanted = running.fold(0, |sum: u32, (task, command)| sum.saturating_add(milli(*task, command)));
        wanted > 0 && wanted.saturating_add(FREE_MILLI_MIN) > cores_milli
    }

    /// Whether the commands leave no CPU, assuming that a command which is not measured yet uses a core.
    pub(super) fn may_lack_cpu(&self, capacity: &Capacity, now: MonoTime) -> bool {
        self.lacks_cpu(capacity, |task, command| self.expected_milli(task, command, now))
    }
}

impl Scheduler {
    /// Takes the cores that a command here uses or waits for, in thousandths; an input like any other.
    pub fn note_cpu_demand(&mut self, now: ClockTimes, task: TaskId, milli: u32) {
        self.advance(now);
        if let Some(command) = self.holder.cpu.commands.get_mut(&task) {
            command.milli = Some(milli);
        }
        self.finish();
    }

    /// Whether a waiting lease must not start, because commands that are at least as urgent take the CPU.
    pub(super) fn awaits_cpu(&self, task: TaskId) -> bool {
        let entry = &self.store.entries()[&task];
        let capacity = &self.devices.own().capacity;
        let now = self.env.now();
        if !is_watched(entry.spec(), capacity) {
            return false;
        }
        let job = traits_of(&self.env, entry).job;
        if self.holder.cpu.is_quick(job, now) {
            return false;
        }

        self.holder.lacks_cpu(capacity, |other, command| {
            let is_of_job = job.is_some() && command.job == job;
            let counts =
                command.priority >= entry.spec().priority && (is_of_job || self.holder.holds_up_others(other, now));
            if counts { self.holder.expected_milli(other, command, now) } else { 0 }
        })
    }

    /// Begins to count an attempt that starts.
    pub(super) fn watch_cpu_of(&mut self, task: TaskId) {
        let Some(entry) = self.store.get(task) else { return };
        if is_watched(entry.spec(), &self.devices.own().capacity) {
            let job = traits_of(&self.env, entry).job;
            // A command of a quick job counts as measured at zero, so that it holds up no other.
            let milli = self.holder.cpu.is_quick(job, self.env.now()).then_some(0);
            self.holder.cpu.commands.insert(task, CommandDemand { job, priority: entry.spec().priority, milli });
        }
    }

    /// Updates whether the CPU is full. Only measurements make a device full. Once it is full, a command that has not
    /// been measured counts as a core, or the device would seem free each time that one command replaces another.
    pub(crate) fn review_cpu(&mut self) {
        let capacity = &self.devices.own().capacity;
        let now = self.env.now();
        let holder = &self.holder;

        self.holder.cpu.is_full = holder.lacks_cpu(capacity, |task, command| {
            if command.job.is_none() && !holder.holds_up_others(task, now) {
                // A long single command holds up nobody, and so does not make the device full.
                0
            } else if holder.cpu.is_full {
                holder.expected_milli(task, command, now)
            } else {
                command.milli.unwrap_or(0)
            }
        });
    }
}
