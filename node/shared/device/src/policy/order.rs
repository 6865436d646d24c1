//! The owner's orders in addition to the rules: pause the device, or drain it.

use rc_node_base::clock::PolicyTime;
use rc_scheduler::{MonoTime, TimeSpan};
use serde::{Deserialize, Serialize};

/// The owner has paused the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PauseOrder {
    /// End of the pause by the device's clock, in milliseconds since 1970; `None` if it lasts until resumed.
    pub until_wall_ms: Option<u64>,
    /// Remaining time in milliseconds when the pause was saved. It limits the pause if the clock is set back.
    pub left_ms: Option<u64>,
}

/// The owner's order, which holds until it is changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OwnerOrder {
    /// The pause, if there is one.
    pub pause: Option<PauseOrder>,
    /// Running tasks may finish, and no new ones are accepted.
    pub drain: bool,
}

/// A pause in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ActivePause {
    pub(super) pause: PauseOrder,
    /// End of the pause by the monotonic clock.
    until: Option<MonoTime>,
}

impl PauseOrder {
    /// A pause of this length, or until resumed.
    #[must_use]
    pub fn new(span: Option<TimeSpan>, now: PolicyTime) -> Self {
        let left_ms = span.map(TimeSpan::as_ms);
        Self { until_wall_ms: left_ms.map(|ms| now.wall_ms.saturating_add(ms)), left_ms }
    }
}

impl ActivePause {
    pub(super) fn new(pause: PauseOrder, now: PolicyTime) -> Self {
        let by_wall = pause.until_wall_ms.map(|until| until.saturating_sub(now.wall_ms));
        let left_ms = by_wall.into_iter().chain(pause.left_ms).min();
        Self { pause, until: left_ms.map(|ms| now.mono + TimeSpan::from_ms(ms)) }
    }

    /// Returns whether the pause is over by either clock, so that it never lasts longer than requested.
    pub(super) fn is_over(&self, now: PolicyTime) -> bool {
        self.until.is_some_and(|until| now.mono >= until)
            || self.pause.until_wall_ms.is_some_and(|until| now.wall_ms >= until)
    }

    pub(super) const fn until(&self) -> Option<MonoTime> {
        self.until
    }
}
