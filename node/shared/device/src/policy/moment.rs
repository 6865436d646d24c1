//! The input of the rules: the readings of the device's sensors.

use crate::capabilities::{BatteryState, DeviceCapabilities};

/// The power supply of the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PowerSource {
    /// There is no battery, so the battery rules do not apply.
    #[default]
    Mains,
    /// There is a battery. Values that cannot be read are `None`.
    Battery(BatteryState),
}

/// The readings of the sensors. `None` means unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SensorReadings {
    /// Battery and charger.
    pub power: PowerSource,
    /// The highest temperature of CPU and board, in 1/1000 °C.
    pub temperature_milli_c: Option<i32>,
    /// Use of all cores, in 1/1000.
    pub cpu_permille: Option<u32>,
    /// Use of the memory, in 1/1000.
    pub memory_permille: Option<u32>,
}

impl SensorReadings {
    /// Takes the readings from a sample. A phone always counts as having a battery, even if it cannot be read.
    #[must_use]
    pub fn of(now: &DeviceCapabilities) -> Self {
        let power = match now.battery {
            Some(battery) => PowerSource::Battery(battery),
            None if now.platform == "android" => PowerSource::Battery(BatteryState::default()),
            None => PowerSource::Mains,
        };

        let used = |total: u64, available: u64| {
            let used = u128::from(total.saturating_sub(available)) * 1000;
            u32::try_from(used.checked_div(u128::from(total))?).ok()
        };
        let memory = now.memory_total_bytes.zip(now.memory_available_bytes);
        Self {
            power,
            temperature_milli_c: now.temperature_milli_c,
            cpu_permille: now.cpu_usage_permille,
            memory_permille: memory.and_then(|(total, available)| used(total, available)),
        }
    }
}
