//! Tracks whether the battery level is falling, because the level alone does not show whether the charger is strong
//! enough.

use rc_scheduler::{MonoTime, TimeSpan};

/// A level that has not changed for this long is no longer falling.
const STEADY: TimeSpan = TimeSpan::from_secs(30 * 60);

/// The last level and its direction.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct BatteryTrend {
    last: Option<(u8, MonoTime)>,
    falling: bool,
}

impl BatteryTrend {
    /// Records a level in percent. An unknown level changes nothing.
    pub(super) fn note(&mut self, level: Option<u8>, now: MonoTime) {
        let Some(level) = level else { return };
        match self.last {
            Some((before, since)) if before == level => {
                if now.since(since) >= STEADY {
                    self.falling = false;
                }
                return;
            }
            Some((before, _)) => self.falling = level < before,
            None => {}
        }
        self.last = Some((level, now));
    }

    /// Returns whether the level has not changed for half an hour.
    pub(super) fn is_steady(&self, now: MonoTime) -> bool {
        self.last.is_some_and(|(_, since)| now.since(since) >= STEADY)
    }

    /// Returns whether the last change was downward and recent.
    pub(super) const fn is_falling(&self) -> bool {
        self.falling
    }
}
