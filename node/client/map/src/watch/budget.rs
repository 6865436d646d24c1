//! Limits the share of time that polling takes, whatever the number of files and the speed of their disk.

use std::time::{Duration, Instant};

/// Work that finds nothing new is followed by a pause this many times as long: it takes a third of a percent of a core.
pub(super) const IDLE_PAUSE: u32 = 300;
/// Limit on the work in one poll. Together with its pause, it fits between two polls.
const SLICE: Duration = Duration::from_micros(1_500);
/// Time spent waiting for a disk or a server counts too, but divided by this factor.
const WAIT_DISCOUNT: u32 = 30;

/// The CPU time that this thread has used.
#[cfg(unix)]
fn thread_cpu_time() -> Option<Duration> {
    rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime).try_into().ok()
}

/// The standard library has no CPU clock for threads.
#[cfg(windows)]
const fn thread_cpu_time() -> Option<Duration> {
    None
}

/// Measures the cost of some work.
pub(super) struct CostMeter {
    started_at: Instant,
    cpu_time_before: Option<Duration>,
}

impl CostMeter {
    pub(super) fn start() -> Self {
        Self { started_at: Instant::now(), cpu_time_before: thread_cpu_time() }
    }

    pub(super) fn cost(&self) -> Duration {
        let elapsed = self.started_at.elapsed();
        let cpu_time =
            thread_cpu_time().zip(self.cpu_time_before).map_or(elapsed, |(now, before)| now.saturating_sub(before));
        cpu_time.max(elapsed / WAIT_DISCOUNT)
    }
}

/// Rate-limits a round of polling.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PollBudget {
    paused_until: Option<Instant>,
}

impl PollBudget {
    /// Calls `step` until it returns `false` or the budget is used up, unless the pause after the last call still lasts.
    /// Returns the budget for the next call.
    pub(super) fn spend(self, mut step: impl FnMut() -> bool) -> Self {
        if self.paused_until.is_some_and(|until| Instant::now() < until) {
            return self;
        }

        let meter = CostMeter::start();
        while step() && meter.cost() < SLICE {}
        Self { paused_until: Some(meter.started_at + meter.cost() * IDLE_PAUSE) }
    }
}
