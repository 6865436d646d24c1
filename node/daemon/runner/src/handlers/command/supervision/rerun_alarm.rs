//! Stops a command as soon as its output shows that it has to run again, so that no reader gets output of a spoiled run.

use std::fmt;
use std::sync::Arc;

use rc_node_handler::OutputStream;
use tokio_util::sync::CancellationToken;

/// Judges the run before each piece of its output.
pub(crate) trait RunJudge: Send + Sync {
    /// Whether the command has to run again. `stderr` is the piece if it belongs to that stream, and empty otherwise.
    fn is_spoiled(&self, stderr: &str) -> bool;
}

/// Asks a judge until it has found the run spoiled.
#[derive(Clone)]
pub(crate) struct RerunAlarm {
    judge: Arc<dyn RunJudge>,
    raised: CancellationToken,
}

impl RerunAlarm {
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux has mounts that spoil a run"))]
    pub(crate) fn new(judge: Arc<dyn RunJudge>) -> Self {
        Self { judge, raised: CancellationToken::new() }
    }

    /// Whether a piece may be passed on. Errors always may, because they explain the repetition.
    pub(super) fn admits(&self, stream: OutputStream, chunk: &[u8]) -> bool {
        let is_error = stream == OutputStream::Stderr;
        let stderr = String::from_utf8_lossy(if is_error { chunk } else { &[] });
        if !self.raised.is_cancelled() && self.judge.is_spoiled(&stderr) {
            self.raised.cancel();
        }
        is_error || !self.raised.is_cancelled()
    }

    /// Never completes without an alarm.
    pub(super) async fn until_raised(alarm: Option<&Self>) {
        match alarm {
            Some(alarm) => alarm.raised.cancelled().await,
            None => std::future::pending().await,
        }
    }
}

impl fmt::Debug for RerunAlarm {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("RerunAlarm")
    }
}
