//! The environment in which inputs are handled: this device, the constants, the time, and the incarnation. Everything
//! may read it; only the state machine moves the time.

use crate::config::SchedulerConfig;
use crate::id::{DeviceId, Incarnation};
use crate::task::{DataReader, TaskSpec, TaskTraits};
use crate::time::{ClockTimes, MonoTime};

/// This device, its constants and its clocks.
#[derive(Clone, Debug)]
pub(crate) struct LocalContext {
    me: DeviceId,
    config: SchedulerConfig,
    data_reader: DataReader,
    /// See [`Scheduler::recognise_bulk_commands_with`](super::Scheduler::recognise_bulk_commands_with).
    is_bulk_command: fn(&TaskSpec) -> bool,
    now: ClockTimes,
    inc: Incarnation,
    /// How long this device has run over all its starts, in microseconds.
    ran_us: u64,
    /// How often it has slept since it started.
    sleeps: u32,
}

impl LocalContext {
    /// The environment of a device that starts now, and has run for `ran_s` seconds before.
    pub(crate) fn new(me: DeviceId, config: SchedulerConfig, inc: Incarnation, now: ClockTimes, ran_s: u64) -> Self {
        let data_reader = DataReader::default();
        let ran_us = ran_s.saturating_mul(1_000_000);
        Self { me, config, data_reader, is_bulk_command: |_| false, now, inc, ran_us, sleeps: 0 }
    }

    /// The environment of a device with the usual constants, for tests of single parts.
    #[cfg(test)]
    pub(crate) fn of_test(me: DeviceId, mono: MonoTime) -> Self {
        Self::new(
            me,
            SchedulerConfig::default(),
            Incarnation { boots: 1, wakes: 0 },
            ClockTimes { mono, wall_ms: 0 },
            0,
        )
    }

    /// This device.
    pub(crate) const fn me(&self) -> DeviceId {
        self.me
    }

    /// The constants of the protocol.
    pub(crate) const fn config(&self) -> &SchedulerConfig {
        &self.config
    }

    /// Finds the blobs of tasks and results.
    pub(crate) const fn data_reader(&self) -> &DataReader {
        &self.data_reader
    }

    /// Replaces the default reader, which finds only the blobs that a specification names.
    pub(super) const fn set_data_reader(&mut self, reader: DataReader) {
        self.data_reader = reader;
    }

    /// Reads the traits of a task, with its job.
    pub(crate) fn read_traits(&self, spec: &TaskSpec) -> TaskTraits {
        TaskTraits::in_job(spec, (self.data_reader.job)(spec), (self.is_bulk_command)(spec))
    }

    /// Replaces the default test for bulk commands, which no task passes.
    pub(super) const fn set_bulk_command_test(&mut self, test: fn(&TaskSpec) -> bool) {
        self.is_bulk_command = test;
    }

    /// The time of the input being handled. Never goes back.
    pub(crate) const fn now(&self) -> MonoTime {
        self.now.mono
    }

    /// The time for people, milliseconds since 1970.
    pub(crate) const fn wall_ms(&self) -> u64 {
        self.now.wall_ms
    }

    /// This device's incarnation.
    pub(crate) const fn inc(&self) -> Incarnation {
        self.inc
    }

    /// How long this device has run over all its starts, in microseconds; sleep does not count.
    pub(crate) const fn ran_us(&self) -> u64 {
        self.ran_us
    }

    /// [`Self::ran_us`] in seconds.
    pub(crate) fn ran_s(&self) -> u32 {
        u32::try_from(self.ran_us / 1_000_000).unwrap_or(u32::MAX)
    }

    /// Sets the clocks at the end of a start, which does not count as running time.
    pub(crate) const fn start_at(&mut self, now: ClockTimes) {
        self.now = now;
    }

    /// Moves the clocks on. The device was awake until `awake_until`.
    pub(super) fn advance(&mut self, now: ClockTimes, awake_until: MonoTime) {
        self.ran_us += awake_until.since(self.now.mono).0;
        self.sleeps += u32::from(awake_until < now.mono);
        self.now = ClockTimes { mono: self.now.mono.max(now.mono), wall_ms: now.wall_ms };
    }

    /// How often this device has slept since it started.
    pub(crate) const fn sleeps(&self) -> u32 {
        self.sleeps
    }

    /// Sets the incarnation to one that peers know, but that this device has forgotten because its disk was restored.
    /// That incarnation has been used before, so the caller must call [`Self::begin_incarnation`] next (rule 1).
    pub(crate) const fn remember_incarnation(&mut self, inc: Incarnation) {
        self.inc = inc;
    }

    /// Begins the next incarnation (rule 1).
    pub(crate) fn begin_incarnation(&mut self) {
        self.inc = Incarnation { boots: self.inc.boots, wakes: self.inc.wakes + 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::TimeSpan;

    fn at(s: u64) -> ClockTimes {
        ClockTimes { mono: MonoTime(s * 1_000_000), wall_ms: s }
    }

    #[test]
    fn time_never_goes_back_and_sleep_is_no_running_time() {
        let inc = Incarnation { boots: 1, wakes: 0 };
        let mut env = LocalContext::new(DeviceId([1; 16]), SchedulerConfig::default(), inc, at(100), 1_000);
        env.advance(at(110), at(110).mono);
        assert_eq!(env.ran_s(), 1_010);
        env.advance(at(90), at(90).mono);
        assert_eq!((env.now(), env.wall_ms(), env.ran_s()), (at(110).mono, 90, 1_010), "the wall clock may go back");
        env.advance(at(500), at(112).mono);
        assert_eq!((env.now().since(at(500).mono), env.ran_s()), (TimeSpan::ZERO, 1_012), "it slept from 112 on");
    }
}
