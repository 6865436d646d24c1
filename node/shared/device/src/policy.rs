//! The owner's policy for this device: when and in which state it works for the cluster, and when it interrupts
//! running tasks.
//!
//! Each rule has its own file. A rule is a function of the readings, the time and its own previous decision. None reads
//! a clock, a sensor or a disk, so tables can test them. [`OwnerPolicy`] combines the rules; `controller` stores the
//! settings and provides the readings. The policy knows neither tasks nor leases nor other devices. An unknown reading
//! leaves a rule's last decision unchanged; only rules that require proof (that the device is charging, or what time it
//! is) block on an unknown value.

mod api;
mod battery;
mod ceiling;
mod charge;
mod controller;
mod judge;
mod moment;
mod order;
mod remembered;
mod remote;
mod rules;
mod store;
mod temperature;
mod trend;
mod windows;

#[cfg(test)]
mod tests;

pub use api::parse_limits;
pub use controller::{EffectiveLimit, LimitSource, PolicyError, PolicyHandle, PolicyReport};
pub use controller::{PendingPolicyCommand, PolicyController};
pub use judge::{BlockReason, OwnerPolicy, PolicyVerdict};
pub use moment::{PowerSource, SensorReadings};
pub use order::{OwnerOrder, PauseOrder};
pub use remembered::LatchedRules;
pub use remote::{DeviceOrder, OrderError, OrderSender};
pub use remote::{fuzz_decode as fuzz_decode_order, obey, serve as serve_order};
pub use rules::{LimitKey, LimitStrings, PolicyRules, RulesError};
pub use store::StoreError;
pub use windows::WorkingHours;
