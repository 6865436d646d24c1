//! How busy the machine is while something is measured: the baseline for times that the product promises.

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Pause between two samples.
const PAUSE: Duration = Duration::from_millis(50);

/// A promised time covers a chain of steps: a process notices something, asks others, writes to disk, answers. Each
/// step waits for the CPU at most as long as starting a whole process takes at that moment, and no chain that is
/// measured here is longer than this.
const STEPS: u32 = 10;

/// Starts a short process again and again, and remembers the slowest.
pub struct Pace {
    over: Arc<AtomicBool>,
    slowest: JoinHandle<Duration>,
}

impl Pace {
    /// Takes samples from now on. `command` must end by itself at once, e.g. `rc-node --version`.
    pub fn watch(mut command: Command) -> Self {
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let over = Arc::new(AtomicBool::new(false));
        let is_over = Arc::clone(&over);
        let slowest = std::thread::spawn(move || {
            let mut slowest = Duration::ZERO;
            loop {
                // The pause is measured, too: a machine that stands still for a second does so at any moment.
                let began = Instant::now();
                command.status().expect("the process starts");
                let last = is_over.load(Ordering::Relaxed);
                if !last {
                    std::thread::sleep(PAUSE);
                }
                slowest = slowest.max(began.elapsed().saturating_sub(if last { Duration::ZERO } else { PAUSE }));
                if last {
                    return slowest;
                }
            }
        });
        Self { over, slowest }
    }

    /// Ends the samples and returns the longest time in which the product has kept a promise of `promised`:
    ///
    /// `promised` + [`STEPS`] × the slowest start of a process in the same period
    ///
    /// An idle machine starts `rc-node` in 10 to 20 ms, so that a test is 0.1 to 0.2 s more patient than the promise.
    /// On a machine that takes ten times as long for everything it is 1 to 2 s.
    pub fn allows(self, promised: Duration) -> Duration {
        self.over.store(true, Ordering::Relaxed);
        promised + STEPS * self.slowest.join().expect("the samples end")
    }
}
