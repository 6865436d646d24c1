//! The attempts of a task or a job that may have run without counting, each with its cause.

use super::{CodedReason, ReasonKind};
use rc_scheduler::RerunCause;
use serde::{Deserialize, Serialize};

/// A job's report has to fit into a task.
const KINDS_MAX: usize = 16;
const MESSAGE_CHARS_MAX: usize = 240;

/// The attempts on one device that were repeated for one cause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Repetition {
    /// The code of the cause, as in the manual's table.
    pub cause: String,
    /// The name of the device; empty if it is unknown, or if there were several.
    pub device: String,
    /// The end of the first of these attempts, in words.
    pub message: String,
    /// The number of attempts.
    pub count: u32,
}

impl Repetition {
    /// One attempt.
    #[must_use]
    pub fn new(cause: RerunCause, device: &str, message: &str) -> Self {
        let message = message.chars().take(MESSAGE_CHARS_MAX).collect();
        Self { cause: cause.word().to_owned(), device: device.to_owned(), message, count: 1 }
    }

    /// The attempts that the `cause` of a task lists.
    pub fn listed(cause: Option<&CodedReason>) -> &[Self] {
        match cause.map(CodedReason::kind) {
            Some(ReasonKind::RanAgain { attempts } | ReasonKind::LackedMemory { attempts }) => attempts,
            _ => &[],
        }
    }

    /// Adds these attempts to a list.
    pub fn add_to(self, list: &mut Vec<Self>) {
        let is_full = list.len() >= KINDS_MAX;
        match list.iter_mut().find(|known| known.cause == self.cause && (is_full || known.device == self.device)) {
            Some(known) => {
                known.count = known.count.saturating_add(self.count);
                known.device.retain(|_| !is_full);
            }
            None => list.push(self),
        }
    }

    /// The attempts in plain words.
    #[must_use]
    pub fn words(&self) -> String {
        let Self { device, message, count, .. } = self;
        let attempts = if *count == 1 { "an attempt".to_owned() } else { format!("{count} attempts") };
        let on = if device.is_empty() { "" } else { " on " };
        format!("repeated {attempts}{on}{device}: {message}").replace(char::is_control, " ")
    }
}
