//! For each unmet requirement, what would remove it: the smallest change to the task, or when or by whom the device's
//! reason ends.

use super::filter::one_name;
use super::score::PPM;
use super::unmet::{AmountUnit, GB_BYTES, ShortfallKind, UnmetRequirement};
use crate::device::{Blocked, DeviceRecord, STOPPING, WhyNot};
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

/// Begins a [`PlacementRemedy::Ask`] that leaves a flag out.
const WITHOUT: &str = "without ";

impl PlacementRemedy {
    fn without(flag: &str) -> Self {
        Self::Ask(format!("{WITHOUT}{flag}"))
    }

    /// The flag that the task has to leave out, with its value, if that is the remedy.
    #[must_use]
    pub fn dropped_flag(&self) -> Option<&str> {
        let Self::Ask(change) = self else { return None };
        change.strip_prefix(WITHOUT)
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
        // Written by a peer: a name that is not printable could control a terminal.
        let is_printable = |c: char| "'\"\\".contains(c) || c.escape_debug().count() == 1;
        let has_name = !name.is_empty() && name.chars().all(is_printable);
        let name = || if has_name { shell_word(name) } else { record.device.to_string() };
        match self {
            Self::Unreachable => PlacementRemedy::When("it is heard again"),
            Self::Refused => PlacementRemedy::When("it says something new of itself"),
            Self::MayNotRun => PlacementRemedy::Owner(format!("rc-node peers role {} worker", name())),
            Self::QueueFull { .. } => PlacementRemedy::When("its queue is shorter"),
            Self::Blocked { by, why } => match (record.capacity.blocked_until_wall_ms.get(by), by) {
                (Some(until), _) => PlacementRemedy::At(*until),
                (None, Blocked::Paused) => PlacementRemedy::Owner(format!("rc-node peers resume {}", name())),
                (None, Blocked::Draining) if *why == STOPPING => PlacementRemedy::When("its node runs again"),
                (None, Blocked::Draining) => PlacementRemedy::Owner(format!("rc-node peers undrain {}", name())),
                (None, Blocked::Policy) => PlacementRemedy::When("its owner's policy lets it work"),
                (None, Blocked::Storage) => PlacementRemedy::When("its disk takes something new"),
                (None, Blocked::Busy) => PlacementRemedy::When("its processor has less to do"),
            },
            Self::TaskType { why: Some(WhyNot::NotBuilt | WhyNot::NotHere), .. } => PlacementRemedy::Never,
            Self::TaskType { needed, why: None } => {
                PlacementRemedy::Owner(format!("[handlers.{}] in its configuration", needed.escape_debug()))
            }
            Self::TaskType { needed, .. } => PlacementRemedy::Owner(format!("--allow {} there", needed.escape_debug())),
            Self::Permissions { missing } => PlacementRemedy::Owner(format!("--allow {} there", list(missing))),
            Self::Sandbox { missing, .. } => match missing.as_slice() {
                [only] if only == "cpu" => PlacementRemedy::without("--cpu-limit"),
                _ => PlacementRemedy::Never,
            },
            Self::ExcludeDevices => PlacementRemedy::without(&format!("--exclude-devices {}", name())),
            Self::OnlyDevices => PlacementRemedy::Ask(format!("--only-devices {}", name())),
            // Most Wi-Fi does not report its speed, but the owner may know it.
            Self::Bandwidth { needed_kbps, actual_kbps: None } => {
                PlacementRemedy::Owner(format!("--bandwidth {} there", needed_kbps.div_ceil(1_000)))
            }
            _ => self.requirement().map_or(PlacementRemedy::Never, |(field, lack)| lack.remedy(field)),
        }
    }
}

impl ShortfallKind<'_> {
    /// Asks for less: for what the device has, or not for this at all.
    fn remedy(&self, field: &str) -> PlacementRemedy {
        let flag = format!("--{}", field.replace('_', "-"));
        let instead = match self {
            Self::Less(unit, _, actual) => {
                actual.map(|actual| unit.on_flag(actual, false)).filter(|milli| *milli > 0).map(thousandths)
            }
            Self::More(unit, _, actual) => actual.map(|actual| thousandths(unit.on_flag(actual, true))),
            Self::Other(_, actual) => actual.map(|actual| one_name(actual).escape_debug().to_string()),
            Self::Words(missing, _) => return PlacementRemedy::without(&format!("{flag} {}", list(missing))),
            Self::Thing(_) => None,
        };
        instead.map_or_else(
            || PlacementRemedy::without(&flag),
            |instead| PlacementRemedy::Ask(format!("{flag} {instead}")),
        )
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
