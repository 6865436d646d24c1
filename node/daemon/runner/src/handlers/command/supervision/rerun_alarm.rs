//! Stops a command as soon as its output shows that it has to run again, so that no reader gets output of a spoiled run.

use std::fmt;
use std::sync::Arc;

use rc_node_handler::OutputStream;
use tokio_util::sync::CancellationToken;

/// Says whether the output that a run has written so far may leave.
#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux has mounts that spoil a run"))]
pub(crate) enum RunVerdict {
    Sound,
    /// Standard output is held back, and the judge is asked again.
    Undecided,
    /// The command has to run again.
    Spoiled,
}

/// Judges the run before each piece of its output.
pub(crate) trait RunJudge: Send + Sync {
    /// Judges the run after this piece, which may be empty. With `is_urgent`, the verdict is not `Undecided`.
    fn judge(&self, stream: OutputStream, piece: &str, is_urgent: bool) -> RunVerdict;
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

    /// See [`RunJudge::judge`].
    pub(super) fn judge(&self, stream: OutputStream, chunk: &[u8], is_urgent: bool) -> RunVerdict {
        if self.raised.is_cancelled() {
            return RunVerdict::Spoiled;
        }

        let verdict = self.judge.judge(stream, &String::from_utf8_lossy(chunk), is_urgent);
        if verdict == RunVerdict::Spoiled {
            self.raised.cancel();
        }
        verdict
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
