//! `charge_only`: the device works only while external power is connected and charges the battery faster than the tasks
//! drain it.

use crate::capabilities::BatteryState;

/// If the battery falls this many points below its highest level since the charger was connected, the charger is too
/// weak.
const FALL_POINTS: u8 = 3;
/// If it then rises this many points above its lowest level, the charger is strong enough again.
const RISE_POINTS: u8 = 2;

/// The battery level since the charger was connected.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ChargeRule {
    /// The highest level, in percent.
    peak: u8,
    /// The lowest level while the charger is too weak.
    low: Option<u8>,
}

impl ChargeRule {
    /// Returns why the device may not work, or `None`.
    pub(super) fn judge(&mut self, battery: &BatteryState) -> Option<String> {
        match battery.charging {
            None => {
                let how = "on a phone, install the app Termux:API and run `pkg install termux-api`";
                return Some(format!("cannot tell whether the battery is charging (charge_only; {how})"));
            }
            Some(false) => {
                self.reset();
                return Some("runs on battery (charge_only)".to_owned());
            }
            Some(true) => {}
        }

        let level = match battery.level_percent {
            Some(level) if battery.full != Some(true) => level,
            // The charger has stopped, often at 80 %, and the level may vary by a point.
            Some(level) => {
                self.peak = level;
                self.low = None;
                return None;
            }
            // There is no battery that the tasks could drain.
            None if battery.full == Some(true) => {
                self.reset();
                return None;
            }
            None => return self.low.map(|_| "charging too slowly (charge_only)".to_owned()),
        };

        self.peak = self.peak.max(level);
        match &mut self.low {
            None if level.saturating_add(FALL_POINTS) <= self.peak => self.low = Some(level),
            None => {}
            Some(low) if level >= low.saturating_add(RISE_POINTS) => (self.peak, self.low) = (level, None),
            Some(low) => *low = level.min(*low),
        }

        let low = self.low?;
        let peak = self.peak;
        let rises = low.saturating_add(RISE_POINTS);
        Some(format!("charging too slowly: fell from {peak} % to {level} % (charge_only), resumes at {rises} %"))
    }

    /// Returns whether the rule blocks until the level rises.
    pub(super) const fn blocks(&self) -> bool {
        self.low.is_some()
    }

    /// Continues a block from the node's previous run. The battery's lowest level then no longer matters.
    pub(super) const fn restore(&mut self) {
        self.low = Some(u8::MAX);
    }

    /// Resets the rule: it is off, the charger is disconnected, or there is no battery.
    pub(super) const fn reset(&mut self) {
        self.peak = 0;
        self.low = None;
    }
}
