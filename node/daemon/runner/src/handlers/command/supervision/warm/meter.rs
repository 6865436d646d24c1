//! Measures a warm process over its whole life. Its tasks may each be too short to be measured.

use std::time::Duration;

use tokio::time::Instant;

use rc_node_base::usage::ResourceUsage;
use rc_node_sandbox::{ProcessExit, SandboxedProcess, TreeUsage};

use crate::handlers::command::diagnosis::kill_watch::KillFinding;
use crate::handlers::command::supervision::watch::{UsageLimits, UsageMeter, UsageSample};

/// The measurements of one process.
pub(super) struct ProcessMeter {
    meter: UsageMeter,
    looked_at: Instant,
    /// The time between that look and the next one.
    pause: Duration,
    /// The latest measurement.
    pub(super) usage: TreeUsage,
    /// The CPU time that earlier tasks have reported.
    reported_cpu_micros: u64,
}

impl ProcessMeter {
    pub(super) fn new(process: &SandboxedProcess, bounds: UsageLimits) -> Self {
        let meter = UsageMeter::new(process, bounds);
        let pause = meter.until_next_look();
        Self { meter, looked_at: Instant::now(), pause, usage: TreeUsage::default(), reported_cpu_micros: 0 }
    }

    /// Makes the next look a measurement.
    pub(super) const fn hurry(&mut self) {
        self.meter.hurry();
    }

    /// Waits for the next measurement, with at least `pause` between two looks. Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self, pause: Duration) -> UsageSample {
        loop {
            tokio::time::sleep_until(self.looked_at + pause.max(self.pause)).await;
            let sample = self.meter.look().await;
            self.looked_at = Instant::now();
            self.pause = self.meter.until_next_look();

            if let Some(sample) = sample {
                self.usage = sample.usage.unwrap_or(self.usage);
                return sample;
            }
        }
    }

    /// See [`UsageMeter::kill_finding`].
    pub(super) async fn kill_finding(&mut self) -> KillFinding {
        self.meter.kill_finding().await
    }

    /// See [`UsageMeter::last_kill_finding`].
    pub(super) fn last_kill_finding(&mut self, own_exit: Option<ProcessExit>) -> KillFinding {
        self.meter.last_kill_finding(own_exit, self.usage.memory_bytes)
    }

    /// The memory of the process, and the CPU time that no task has reported yet. A short task may have none.
    pub(super) fn unreported(&self) -> ResourceUsage {
        let cpu_micros = Some(self.usage.cpu_micros.saturating_sub(self.reported_cpu_micros)).filter(|used| *used > 0);
        ResourceUsage { cpu_micros, memory_bytes_max: Some(self.usage.memory_bytes).filter(|bytes| *bytes > 0) }
    }

    /// Returns the usage for a task that has ended.
    pub(super) fn report(&mut self) -> ResourceUsage {
        let usage = self.unreported();
        self.reported_cpu_micros = self.reported_cpu_micros.max(self.usage.cpu_micros);
        usage
    }
}
