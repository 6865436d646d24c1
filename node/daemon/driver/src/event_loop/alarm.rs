//! Wakes the driver at the time the scheduler asked for, and not more often.
//!
//! The timers of the async runtime sort deadlines into slots and wake up to move them from a coarse slot to a finer
//! one, which costs two or three wake-ups for each deadline. They also stop while the device is suspended. Linux has
//! timers without these problems; elsewhere, or if the system refuses one, the runtime's timer is used. This module
//! does not know what is due.

use rc_node_base::clock;
use rc_scheduler::MonoTime;
use std::time::Duration;
use tokio::time::{Instant, Sleep};

/// Longest sleep on a timer of the runtime, which does not notice a suspend.
const SLEEP_MAX: Duration = Duration::from_secs(30);

/// Whether the timer is set, and for when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TimerState {
    /// The timer has fired since it was last set, or was never set.
    Unset,
    /// The timer is set, but has no deadline.
    Never,
    At(MonoTime),
}

/// A timer with one deadline.
#[derive(Debug)]
pub(super) struct DeadlineTimer {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    kernel: Option<kernel::KernelTimer>,
    sleep: std::pin::Pin<Box<Sleep>>,
    state: TimerState,
}

impl DeadlineTimer {
    /// A timer without a deadline. Needs a tokio runtime.
    pub(super) fn new() -> Self {
        Self {
            #[cfg(any(target_os = "linux", target_os = "android"))]
            kernel: kernel::KernelTimer::new()
                .inspect_err(|error| tracing::warn!(%error, "no timer that runs during suspend"))
                .ok(),
            sleep: Box::pin(tokio::time::sleep(Duration::ZERO)),
            state: TimerState::Unset,
        }
    }

    /// Sets the deadline, replacing the previous one; `None` means never.
    pub(super) fn set(&mut self, wake: Option<MonoTime>) {
        let wanted = wake.map_or(TimerState::Never, TimerState::At);
        if self.state == wanted {
            return;
        }

        self.state = wanted;
        #[cfg(any(target_os = "linux", target_os = "android"))]
        if let Some(timer) = &self.kernel {
            match timer.set(wake) {
                Ok(()) => return,
                Err(error) => {
                    tracing::warn!(%error, "the timer that runs during suspend failed; using one that does not");
                    self.kernel = None;
                }
            }
        }

        let remaining = wake.map_or(SLEEP_MAX, |wake| Duration::from_micros(wake.since(clock::now().mono).0));
        self.sleep.as_mut().reset(Instant::now() + remaining.min(SLEEP_MAX));
    }

    /// Returns when the deadline is reached, and sometimes earlier. The timer must be set again after that. Cancel
    /// safe.
    pub(super) async fn ring(&mut self) {
        #[cfg(any(target_os = "linux", target_os = "android"))]
        if let Some(timer) = &self.kernel {
            timer.ring().await;
            self.state = TimerState::Unset;
            return;
        }
        self.sleep.as_mut().await;
        self.state = TimerState::Unset;
    }
}

#[cfg(any(target_os = "linux", target_os = "android"))]
mod kernel {
    use rc_scheduler::MonoTime;
    use rustix::time::{
        Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
    };
    use std::io;
    use std::os::fd::OwnedFd;
    use tokio::io::{Interest, unix::AsyncFd};

    /// A timer on the clock that `clock::now` reads.
    #[derive(Debug)]
    pub(super) struct KernelTimer(AsyncFd<OwnedFd>);

    impl KernelTimer {
        pub(super) fn new() -> io::Result<Self> {
            let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
            let timer = timerfd_create(TimerfdClockId::Boottime, flags)?;
            #[expect(
                deprecated,
                reason = "its successor is unsafe; here nothing takes the descriptor out or closes it early"
            )]
            AsyncFd::with_interest(timer, Interest::READABLE).map(Self)
        }

        pub(super) fn set(&self, at: Option<MonoTime>) -> io::Result<()> {
            // Zero switches the timer off, so a deadline must be at least 1.
            let micros = at.map_or(0, |at| at.0.max(1));
            let spec = Itimerspec { it_interval: timespec(0), it_value: timespec(micros) };

            // Setting the timer also resets its count of expirations, which is never read.
            timerfd_settime(self.0.get_ref(), TimerfdTimerFlags::ABSTIME, &spec)?;
            Ok(())
        }

        pub(super) async fn ring(&self) {
            match self.0.readable().await {
                Ok(mut ready) => ready.clear_ready(),
                // The runtime is shutting down.
                Err(_) => std::future::pending().await,
            }
        }
    }

    fn timespec(micros: u64) -> Timespec {
        Timespec {
            tv_sec: i64::try_from(micros / 1_000_000).unwrap_or(i64::MAX),
            tv_nsec: (micros % 1_000_000 * 1_000) as _,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_scheduler::TimeSpan;

    #[tokio::test]
    async fn fires_when_due_each_time_it_is_set() {
        let mut alarm = DeadlineTimer::new();
        let begun = clock::now().mono;
        let mut rings = 0;
        for round in 1..=3 {
            let due = begun + TimeSpan::from_ms(20 * round);
            while clock::now().mono < due {
                alarm.set(Some(due));
                alarm.ring().await;
                rings += 1;
            }
        }
        // A timer that fires early would fire again and again until the deadline.
        assert!(rings <= 6, "{rings} rings for three deadlines");
        alarm.set(Some(MonoTime(1)));
        alarm.ring().await;
    }

    #[tokio::test]
    async fn the_last_deadline_counts() {
        let mut alarm = DeadlineTimer::new();
        alarm.set(Some(MonoTime(1)));
        tokio::task::yield_now().await;
        let later = clock::now().mono + TimeSpan::from_secs(3_600);
        alarm.set(Some(later));
        // An earlier deadline may still fire once.
        let heard = async {
            alarm.ring().await;
            alarm.set(Some(later));
            alarm.ring().await;
        };
        assert!(tokio::time::timeout(Duration::from_millis(50), heard).await.is_err());
        alarm.set(None);
        assert!(tokio::time::timeout(Duration::from_millis(20), alarm.ring()).await.is_err());
    }
}
