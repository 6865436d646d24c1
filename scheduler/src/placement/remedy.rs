//! Finds the remedy for an unmet requirement: the smallest change to the task, the time or condition at which the
//! obstacle ends, or an action of the device's owner.

use super::filter::canonical_platform;
use super::score::PPM;
use super::unmet::{AmountUnit, GB_BYTES, ShortfallKind, UnmetRequirement};
use crate::device::{Blocked, DeviceRecord, STOPPING, WhyNot};
use crate::id::DeviceId;
use crate::shell::shell_word;
use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};

/// A way to remove one obstacle.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PlacementRemedy {
    /// Change the task: flags of `submit`, or `without` one of them.
    Ask(String),
    /// The obstacle ends by itself at this time on the device's clock, milliseconds since 1970.
    At(u64),
    /// The obstacle ends by itself at an unknown time. The text names the condition.
    When(&'static str),
    /// The device's owner has to act. The text says how.
    Owner(String),
    /// Nothing removes the obstacle.
    Never,
}

/// A change to the flags of `submit`. Each holds a flag with its value.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum FlagChange {
    /// Add the flag, or give it this value.
    With(String),
    /// Leave the flag out.
    Without(String),
}

impl From<FlagChange> for PlacementRemedy {
    fn from(change: FlagChange) -> Self {
        Self::Ask(match change {
            FlagChange::With(flag) => flag,
            FlagChange::Without(flag) => format!("without {flag}"),
        })
    }
}

impl PlacementRemedy {
    /// A task that reserves cores with `--cores` also gets them as its minimum. The remedy then names `--cores`, the
    /// flag that the user gave, in place of `--min-cpu-cores`.
    pub(super) fn for_task(self, spec: &crate::task::TaskSpec) -> Self {
        let reserved_milli = crate::reservation::Reservation::of(spec).cores_milli;
        match self {
            Self::Ask(flag) if spec.requirements.min_cpu_cores_milli.map(u64::from) == Some(reserved_milli) => {
                Self::Ask(flag.replace("--min-cpu-cores", "--cores"))
            }
            other => other,
        }
    }
}

impl UnmetRequirement {
    /// The change that would remove this obstacle on the device of `record`.
    #[must_use]
    pub fn remedy(&self, record: &DeviceRecord) -> PlacementRemedy {
        self.remedy_as(record, &record.capacity.name)
    }

    /// Like [`Self::remedy`], but calls the device `name` in commands, because its own name may not be unique.
    pub(super) fn remedy_as(&self, record: &DeviceRecord, name: &str) -> PlacementRemedy {
        let device = || device_word(record.device, name);
        match self {
            Self::Unreachable => PlacementRemedy::When("it is heard again"),
            Self::Refused => PlacementRemedy::When("it says something new of itself"),
            Self::MayNotRun => PlacementRemedy::Owner(format!("rc-node peers role {} worker", device())),
            Self::QueueFull { .. } => PlacementRemedy::When("its queue is shorter"),
            _ if self.services_in_the_way().is_some() => PlacementRemedy::When("a service there has ended"),
            Self::Blocked { by, why } => match (record.capacity.blocked_until_wall_ms.get(by), by) {
                (Some(until), _) => PlacementRemedy::At(*until),
                (None, Blocked::Paused) => PlacementRemedy::Owner(format!("rc-node peers resume {}", device())),
                (None, Blocked::Draining) if *why == STOPPING => PlacementRemedy::When("its node runs again"),
                (None, Blocked::Draining) => PlacementRemedy::Owner(format!("rc-node peers undrain {}", device())),
                (None, Blocked::Policy) => PlacementRemedy::When("its owner's policy lets it work"),
                (None, Blocked::Storage) => PlacementRemedy::When("its disk takes something new"),
                (None, Blocked::Busy) => PlacementRemedy::When("its processor has less to do"),
            },
            Self::TaskType { why: Some(WhyNot::NotBuilt | WhyNot::NotHere), .. } => PlacementRemedy::Never,
            Self::TaskType { needed, why: None } => {
                PlacementRemedy::Owner(format!("[handlers.{}] in its configuration", needed.escape_debug()))
            }
            Self::TaskType { needed, .. } => PlacementRemedy::Owner(format!("--allow {} there", needed.escape_debug())),
            Self::Permissions { .. } if self.needs_newer_version() => {
                PlacementRemedy::Owner("a newer rc-node there".into())
            }
            Self::Permissions { .. } if self.awaited_software().is_some() => {
                PlacementRemedy::When("it has the software")
            }
            Self::Permissions { missing } => {
                PlacementRemedy::Owner(format!("--allow {} there", comma_separated(missing)))
            }
            // Most Wi-Fi does not report its speed, but the owner may know it.
            Self::Bandwidth { needed_kbps, actual_kbps: None } => {
                PlacementRemedy::Owner(format!("--bandwidth {} there", needed_kbps.div_ceil(1_000)))
            }
            _ => self.flag_change(record.device, name).map_or(PlacementRemedy::Never, PlacementRemedy::from),
        }
    }

    /// The change to the task behind a [`PlacementRemedy::Ask`], for `device`, whose name in commands is `name`.
    #[must_use]
    pub fn flag_change(&self, device: DeviceId, name: &str) -> Option<FlagChange> {
        match self {
            // A flag is suggested only if the CPU limit is all that the device cannot enforce.
            Self::Sandbox { missing, .. } => (missing == &["cpu"]).then(|| FlagChange::Without("--cpu-limit".into())),
            Self::ExcludeDevices => {
                Some(FlagChange::Without(format!("--exclude-devices {}", device_word(device, name))))
            }
            Self::OnlyDevices => Some(FlagChange::With(format!("--only-devices {}", device_word(device, name)))),
            _ => self.requirement().map(|missed| missed.kind.flag_change(missed.field)),
        }
    }
}

/// Names a device in a shell command: by its quoted name if that is printable, else by its id.
fn device_word(device: DeviceId, name: &str) -> String {
    // A peer wrote the name, and unprintable characters could control a terminal. `escape_debug` expands those, but
    // also quotes and backslashes, which are printable.
    let is_printable = |c: char| "'\"\\".contains(c) || c.escape_debug().count() == 1;
    if !name.is_empty() && name.chars().all(is_printable) { shell_word(name) } else { device.to_string() }
}

impl ShortfallKind<'_> {
    /// Relaxes the requirement to the device's value, or removes the flag if there is no such value.
    fn flag_change(&self, field: &str) -> FlagChange {
        let flag = format!("--{}", field.replace('_', "-"));
        let relaxed_value = match self {
            Self::BelowMinimum { unit, actual, .. } => {
                let milli = actual.map(|actual| unit.to_flag_milli(actual, Rounding::Down));
                milli.filter(|milli| *milli > 0).map(thousandths)
            }
            Self::AboveMaximum { unit, actual, .. } => {
                actual.map(|actual| thousandths(unit.to_flag_milli(actual, Rounding::Up)))
            }
            Self::Mismatch { actual, .. } => actual.map(|actual| canonical_platform(actual).escape_debug().to_string()),
            Self::MissingNames { missing, .. } => {
                return FlagChange::Without(format!("{flag} {}", comma_separated(missing)));
            }
            Self::MissingFeature { .. } => None,
        };

        match relaxed_value {
            Some(value) => FlagChange::With(format!("{flag} {value}")),
            None => FlagChange::Without(flag),
        }
    }
}

/// Parts per million in one percent.
const PERCENT: u64 = PPM as u64 / 100;

/// The direction in which a device's value is rounded, so that the device still meets the relaxed requirement.
#[derive(Clone, Copy)]
enum Rounding {
    /// For a minimum.
    Down,
    /// For a maximum.
    Up,
}

impl Rounding {
    fn divide(self, amount: u128, divisor: u64) -> u128 {
        match self {
            Self::Down => amount / u128::from(divisor),
            Self::Up => amount.div_ceil(divisor.into()),
        }
    }
}

impl AmountUnit {
    /// Converts an amount to thousandths of the unit that its flag uses.
    fn to_flag_milli(self, amount: u64, rounding: Rounding) -> u64 {
        let milli = match self {
            Self::Milli => amount.into(),
            Self::Bytes => rounding.divide(u128::from(amount) * 1_000, GB_BYTES),
            // Fractions of a percent would not help.
            Self::Ppm => rounding.divide(amount.into(), PERCENT) * 1_000,
        };
        u64::try_from(milli).unwrap_or(u64::MAX)
    }
}

/// Formats thousandths as a decimal number without trailing zeros.
fn thousandths(milli: u64) -> String {
    let text = format!("{}.{:03}", milli / 1_000, milli % 1_000);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn comma_separated(words: &[String]) -> String {
    let words: alloc::vec::Vec<_> = words.iter().map(|word| word.escape_debug().to_string()).collect();
    words.join(",")
}
