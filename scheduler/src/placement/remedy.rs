//! For each unmet requirement, what would remove it: the smallest change to the task, or when or by whom the device's
//! reason ends.

use super::filter::one_name;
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
    /// It passes by itself at this time by the device's clock, milliseconds since 1970.
    At(u64),
    /// It passes by itself at an unknown time, with the condition in words.
    When(&'static str),
    /// The device's owner has to act, in words.
    Owner(String),
    /// Nothing.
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
    /// The same with the flag that the task has used.
    pub(super) fn for_task(self, spec: &crate::task::TaskSpec) -> Self {
        let reserved = crate::reservation::Reservation::of(spec).cores_milli;
        match self {
            Self::Ask(flag) if spec.requirements.min_cpu_cores_milli.map(u64::from) == Some(reserved) => {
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

    /// Like [`Self::remedy`], for a device whose name in commands is `name`, because another one has the same.
    pub(super) fn remedy_as(&self, record: &DeviceRecord, name: &str) -> PlacementRemedy {
        let word = || device_word(record.device, name);
        match self {
            Self::Unreachable => PlacementRemedy::When("it is heard again"),
            Self::Refused => PlacementRemedy::When("it says something new of itself"),
            Self::MayNotRun => PlacementRemedy::Owner(format!("rc-node peers role {} worker", word())),
            Self::QueueFull { .. } => PlacementRemedy::When("its queue is shorter"),
            _ if self.services_in_the_way().is_some() => PlacementRemedy::When("a service there has ended"),
            Self::Blocked { by, why } => match (record.capacity.blocked_until_wall_ms.get(by), by) {
                (Some(until), _) => PlacementRemedy::At(*until),
                (None, Blocked::Paused) => PlacementRemedy::Owner(format!("rc-node peers resume {}", word())),
                (None, Blocked::Draining) if *why == STOPPING => PlacementRemedy::When("its node runs again"),
                (None, Blocked::Draining) => PlacementRemedy::Owner(format!("rc-node peers undrain {}", word())),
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
            Self::Permissions { missing } => PlacementRemedy::Owner(format!("--allow {} there", list(missing))),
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
            Self::Sandbox { missing, .. } => (missing == &["cpu"]).then(|| FlagChange::Without("--cpu-limit".into())),
            Self::ExcludeDevices => {
                Some(FlagChange::Without(format!("--exclude-devices {}", device_word(device, name))))
            }
            Self::OnlyDevices => Some(FlagChange::With(format!("--only-devices {}", device_word(device, name)))),
            _ => self.requirement().map(|(field, lack)| lack.flag_change(field)),
        }
    }
}

/// A device as a word of a command.
fn device_word(device: DeviceId, name: &str) -> String {
    // Written by a peer: a name that is not printable could control a terminal.
    let is_printable = |c: char| "'\"\\".contains(c) || c.escape_debug().count() == 1;
    if !name.is_empty() && name.chars().all(is_printable) { shell_word(name) } else { device.to_string() }
}

impl ShortfallKind<'_> {
    /// Asks for less: for what the device has, or not for this at all.
    fn flag_change(&self, field: &str) -> FlagChange {
        let flag = format!("--{}", field.replace('_', "-"));
        let instead = match self {
            Self::Less(unit, _, actual) => {
                actual.map(|actual| unit.on_flag(actual, false)).filter(|milli| *milli > 0).map(thousandths)
            }
            Self::More(unit, _, actual) => actual.map(|actual| thousandths(unit.on_flag(actual, true))),
            Self::Other(_, actual) => actual.map(|actual| one_name(actual).escape_debug().to_string()),
            Self::Words(missing, _) => return FlagChange::Without(format!("{flag} {}", list(missing))),
            Self::Thing(_) => None,
        };
        match instead {
            Some(instead) => FlagChange::With(format!("{flag} {instead}")),
            None => FlagChange::Without(flag),
        }
    }
}

/// Parts per million in one percent.
const PERCENT: u64 = PPM as u64 / 100;

impl AmountUnit {
    /// An amount in thousandths of what its flag counts in. Rounded down, because it must be available; a limit is
    /// rounded up, because it must suffice.
    fn on_flag(self, amount: u64, is_limit: bool) -> u64 {
        let divided = |amount: u128, by: u64| match is_limit {
            true => amount.div_ceil(by.into()),
            false => amount / u128::from(by),
        };
        let milli = match self {
            Self::Milli => amount.into(),
            Self::Bytes => divided(u128::from(amount) * 1_000, GB_BYTES),
            // Fractions of a percent would not help.
            Self::Ppm => divided(amount.into(), PERCENT) * 1_000,
        };
        u64::try_from(milli).unwrap_or(u64::MAX)
    }
}

/// As a decimal number without trailing zeros.
fn thousandths(milli: u64) -> String {
    let text = format!("{}.{:03}", milli / 1_000, milli % 1_000);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn list(words: &[String]) -> String {
    let words: alloc::vec::Vec<_> = words.iter().map(|word| word.escape_debug().to_string()).collect();
    words.join(",")
}
