//! Models the temperature and the hours of a phone, and the owner's policy that follows from them.

use super::{DAY, HOUR, MINUTE};
use crate::clock::SECOND;
use crate::fault::InjectedFault;
use crate::world::SimWorld;
use std::ops::Range;

/// Seconds between two readings.
pub(super) const READING_EVERY: u64 = 10;
/// The time of day in which a phone with night hours does not work.
const DAYTIME: Range<u64> = 7 * HOUR..22 * HOUR;

const IDLE_CELSIUS: f64 = 28.0;
/// A phone rests above the first temperature, until it is below the second.
const HOT_CELSIUS: f64 = 40.0;
const COOL_CELSIUS: f64 = 37.0;
/// The time constant of warming and cooling.
const INERTIA: u64 = 15 * MINUTE;

/// The sensor and the policy of one phone.
pub(super) struct WarmingPhone {
    device: usize,
    has_night_hours: bool,
    /// The temperature that it approaches while all slots are in use.
    loaded_celsius: f64,
    celsius: f64,
    is_hot: bool,
    /// The last decision of the policy.
    decision: InjectedFault,
}

impl WarmingPhone {
    /// A cool phone that may work at any time of the day.
    pub(super) const fn new(device: usize, loaded_celsius: f64) -> Self {
        let decision = InjectedFault::Resume(device);
        Self { device, has_night_hours: false, loaded_celsius, celsius: IDLE_CELSIUS, is_hot: false, decision }
    }

    pub(super) const fn with_night_hours(self) -> Self {
        Self { has_night_hours: true, ..self }
    }

    /// Takes a reading, and begins or ends a rest.
    pub(super) fn apply_policy(&mut self, world: &mut SimWorld) {
        let phone = &world.devices[self.device];
        let load = phone.executor.runs.len() as f64 / f64::from(phone.capacity.max_concurrent_tasks);
        let target = IDLE_CELSIUS + (self.loaded_celsius - IDLE_CELSIUS) * load;
        self.celsius += (target - self.celsius) * READING_EVERY as f64 / INERTIA as f64;
        self.is_hot = self.celsius > if self.is_hot { COOL_CELSIUS } else { HOT_CELSIUS };

        let second = world.now / SECOND;
        let decision = if self.has_night_hours && DAYTIME.contains(&(second % DAY)) {
            InjectedFault::Rest(self.device, Some((second / DAY * DAY + DAYTIME.end) * SECOND))
        } else if self.is_hot {
            InjectedFault::Rest(self.device, None)
        } else {
            InjectedFault::Resume(self.device)
        };

        if decision != self.decision {
            self.decision = decision.clone();
            world.happen(decision);
        }
    }
}
