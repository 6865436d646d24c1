//! Measures a warm process over its whole life. Its tasks may each be too short to be measured.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::super::watch::{ExceededLimit, INTERVAL, UsageLimits, UsageSample};
use rc_node_base::usage::ResourceUsage;
use rc_node_sandbox::{SandboxedProcess, TreeUsage};

/// The measurements of one process.
pub(super) struct ProcessMeter {
    take: Arc<dyn Fn() -> UsageSample + Send + Sync>,
    running: Option<JoinHandle<UsageSample>>,
    measured_at: Instant,
    pause: Duration,
    /// The latest measurement.
    pub(super) usage: TreeUsage,
    /// The CPU time that earlier tasks have reported.
    reported_cpu_micros: u64,
}

impl ProcessMeter {
    pub(super) fn new(process: &SandboxedProcess, bounds: UsageLimits) -> Self {
        let sampler = process.usage_sampler();
        let take = Arc::new(move || UsageSample::take(sampler.clone(), &bounds));
        let (measured_at, usage) = (Instant::now(), TreeUsage::default());
        Self { take, running: None, measured_at, pause: INTERVAL, usage, reported_cpu_micros: 0 }
    }

    /// Waits for the next measurement, at least `pause` after the last one. Nothing is lost if the future is dropped.
    pub(super) async fn next(&mut self, pause: Duration) -> Option<ExceededLimit> {
        if self.running.is_none() {
            tokio::time::sleep_until(self.measured_at + pause.max(self.pause)).await;
        }
        let take = Arc::clone(&self.take);
        let sample = self.running.get_or_insert_with(|| tokio::task::spawn_blocking(move || take())).await;
        (self.running, self.measured_at) = (None, Instant::now());
        // An error means that the runtime is shutting down.
        let sample = sample.ok()?;
        (self.pause, self.usage) = (sample.pause, sample.usage.unwrap_or(self.usage));
        sample.excess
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
