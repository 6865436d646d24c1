//! Limits the share of time that polling takes, whatever the number of files and the speed of their disk.

use std::time::{Duration, Instant};

/// Work that finds nothing new is followed by a pause this many times as long: it takes a third of a percent of a core.
pub(super) const IDLE_PAUSE: u32 = 300;
/// The work at one look. With its pause, it fits between two looks.
const SLICE: Duration = Duration::from_micros(1_500);
/// Waiting for a disk or a server counts, too, but so many times less than computing.
const WAIT_DISCOUNT: u32 = 30;

/// The CPU time that this thread has used.
#[cfg(unix)]
fn thread_cpu_time() -> Option<Duration> {
    rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime).try_into().ok()
}

/// The standard library does not tell.
#[cfg(windows)]
const fn thread_cpu_time() -> Option<Duration> {
    None
}

/// Measures the cost of some work.
pub(super) struct CostMeter(Instant, Option<Duration>);

impl CostMeter {
    pub(super) fn start() -> Self {
        Self(Instant::now(), thread_cpu_time())
    }

    pub(super) fn cost(&self) -> Duration {
        let passed = self.0.elapsed();
        let computed = thread_cpu_time().zip(self.1).map_or(passed, |(now, before)| now.saturating_sub(before));
        computed.max(passed / WAIT_DISCOUNT)
    }
}

/// The time before which a round of polling does not go on.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PollBudget(Option<Instant>);

impl PollBudget {
    /// Calls `step` until it returns `false` or the budget is used up.
    pub(super) fn spend(self, mut step: impl FnMut() -> bool) -> Self {
        if self.0.is_some_and(|until| Instant::now() < until) {
            return self;
        }
        let meter = CostMeter::start();
        while step() && meter.cost() < SLICE {}
        Self(Some(meter.0 + meter.cost() * IDLE_PAUSE))
    }
}
