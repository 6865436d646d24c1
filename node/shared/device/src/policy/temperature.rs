//! `temp.max`: above this temperature the device interrupts running tasks, until it has cooled down to `temp.resume`.
//!
//! The limit is meant for the battery: 40 °C is a lot for a battery and little for a CPU. If the battery reports
//! no temperature, the CPU's is used, but only if the owner has set a limit.

use super::moment::{PowerSource, SensorReadings};
use rc_scheduler::{MonoTime, TimeSpan};

/// Nothing stays hot for longer without a sensor that says so: it is broken, or its battery was taken out.
const UNKNOWN_MAX: TimeSpan = TimeSpan::from_secs(30 * 60);

/// The rule's last decision.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TemperatureRule {
    blocks: bool,
    unknown_since: Option<MonoTime>,
}

impl TemperatureRule {
    /// Returns why the device may not work, or `None`. Limits are in °C; `chosen` means that the owner has set them.
    pub(super) fn judge(
        &mut self,
        max: u8,
        resume: u8,
        chosen: bool,
        readings: &SensorReadings,
        now: MonoTime,
    ) -> Option<String> {
        let battery = match readings.power {
            PowerSource::Battery(battery) => battery.temperature_milli_c.map(|milli| ("battery", milli)),
            PowerSource::Mains => None,
        };
        let device = || readings.temperature_milli_c.filter(|_| chosen).map(|milli| ("device", milli));
        let until = format!("(max {max} °C), resumes at {resume} °C");

        let Some((what, milli_c)) = battery.or_else(device) else {
            let since = *self.unknown_since.get_or_insert(now);
            let has_no_battery = matches!(readings.power, PowerSource::Mains) && !chosen;
            self.blocks &= !has_no_battery && now < since + UNKNOWN_MAX;
            return self.blocks.then(|| format!("temperature unknown {until}"));
        };

        self.unknown_since = None;
        let limit = if self.blocks { resume } else { max };
        self.blocks = milli_c > i32::from(limit) * 1000;
        // Rounded up, so that a temperature above the limit is not shown as equal to it.
        self.blocks.then(|| format!("{what} {} °C {until}", milli_c.saturating_add(999).div_euclid(1000)))
    }

    /// Returns whether the rule blocks until the device has cooled down.
    pub(super) const fn blocks(&self) -> bool {
        self.blocks
    }

    /// Continues a block from the node's previous run.
    pub(super) const fn restore(&mut self) {
        self.blocks = true;
    }

    /// Resets the rule, because it is off.
    pub(super) const fn reset(&mut self) {
        self.blocks = false;
    }
}
