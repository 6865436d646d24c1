//! Reasons that rule a device out for a task, as values and as text.

use crate::device::{Blocked, Capacity, WhyNot};
use crate::task::{Reason, Role};
use crate::volume::VOLUME_PREFIX;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::{self, Display};

/// The unit `gb` in `min_memory_gb` and `min_storage_gb`: 2^30 bytes, as in system monitors.
pub const GB_BYTES: u64 = 1 << 30;

/// An unmet requirement of the task or rule of the device's owner. An `actual` of `None` is unknown.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "the names are those of the task's requirements, with the unit last")]
pub enum UnmetRequirement {
    /// The placing device does not hear it.
    Unreachable,
    /// It refused this task and has published no new record since, or it has another replica of the task's service.
    Refused,
    /// Its role in the cluster is to submit tasks only.
    MayNotRun,
    /// It accepts no new work.
    Blocked {
        by: Blocked,
        /// Details; may be empty.
        why: String,
    },
    /// Too many leases wait there.
    QueueFull {
        limit: u32,
        queued: u32,
    },
    /// Its owner does not allow this type, or it has no handler for it. `why` according to its own record.
    TaskType {
        needed: String,
        why: Option<WhyNot>,
    },
    /// Its owner does not grant these permissions.
    Permissions {
        missing: Vec<String>,
    },
    /// It cannot enforce these limits of the task's sandbox.
    Sandbox {
        missing: Vec<String>,
        level: u8,
    },
    /// The task excludes this device.
    ExcludeDevices,
    /// The task names other devices only.
    OnlyDevices,
    MinCpuCores {
        needed_milli: u32,
        actual_milli: Option<u32>,
    },
    /// `total_bytes` distinguishes a busy device from one that is too small.
    MinMemory {
        needed_bytes: u64,
        actual_bytes: Option<u64>,
        total_bytes: Option<u64>,
    },
    MinStorage {
        needed_bytes: u64,
        actual_bytes: Option<u64>,
    },
    MinCpuAvailable {
        needed_ppm: u32,
        actual_ppm: Option<u32>,
    },
    RequiredPlatform {
        needed: String,
        actual: Option<String>,
    },
    RequiredArch {
        needed: String,
        actual: Option<String>,
    },
    RequiredRole {
        needed: Role,
        actual: Option<Role>,
    },
    RequiredTags {
        missing: Vec<String>,
    },
    MaxCpuUsage {
        max_ppm: u32,
        actual_ppm: Option<u32>,
    },
    MaxMemoryUsage {
        max_ppm: u32,
        actual_ppm: Option<u32>,
    },
    RequiresGpu {
        actual: Option<bool>,
    },
    RequiresInternet {
        actual: Option<bool>,
    },
    Bandwidth {
        needed_kbps: u64,
        actual_kbps: Option<u64>,
    },
    /// If its sensors are unknown, all required ones count as missing.
    RequiresSensors {
        missing: Vec<String>,
        known: bool,
    },
}

impl UnmetRequirement {
    /// Whether the device lacks [`Capacity::DATA_CAPABILITY`], which no owner can grant.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_newer_version(&self) -> bool {
        matches!(self, Self::Permissions { missing } if missing.iter().any(|name| name == Capacity::DATA_CAPABILITY))
    }

    /// The permission that stands for the task's software, if the device lacks only that: it may be installing it.
    #[doc(hidden)]
    #[must_use]
    pub fn awaited_software(&self) -> Option<&str> {
        let Self::Permissions { missing } = self else { return None };
        missing.first().map(String::as_str).filter(|name| name.starts_with(Capacity::SOFTWARE_PREFIX))
    }

    /// How far a device is from fitting, for finding the nearest one: first devices that the task does not exclude,
    /// then those that lack the least, then reachable ones. A device that only has to come back, to be resumed or to
    /// have less to do is nearer than one that lacks something.
    #[must_use]
    pub fn distance(unmet: &[Self]) -> impl Ord + use<> {
        let left_out = unmet.iter().any(|unmet| matches!(unmet, Self::ExcludeDevices | Self::OnlyDevices));
        let lacks = unmet.iter().filter(|unmet| !unmet.passes()).count();
        (left_out, lacks, unmet.contains(&Self::Unreachable), unmet.len())
    }

    /// The name of the task's volume, if the device has every other permission.
    #[doc(hidden)]
    #[must_use]
    pub fn missing_volume(&self) -> Option<&str> {
        let Self::Permissions { missing } = self else { return None };
        if let [only] = &missing[..] { only.strip_prefix(VOLUME_PREFIX) } else { None }
    }

    /// Whether the device may fit later without any change to what it offers.
    pub(super) fn passes(&self) -> bool {
        *self == Self::Unreachable || self.reason() != Reason::NoEligibleDevice
    }

    /// Whether it holds until the device or its configuration is changed, unlike readings and states.
    pub(crate) fn is_lasting(&self) -> bool {
        match self {
            Self::MinMemory { needed_bytes, total_bytes, .. } => total_bytes.is_some_and(|total| total < *needed_bytes),
            Self::Unreachable
            | Self::Refused
            | Self::Blocked { .. }
            | Self::QueueFull { .. }
            | Self::MinStorage { .. }
            | Self::MinCpuAvailable { .. }
            | Self::MaxCpuUsage { .. }
            | Self::MaxMemoryUsage { .. }
            | Self::RequiresInternet { .. }
            | Self::Bandwidth { .. } => false,
            _ => self.awaited_software().is_none(),
        }
    }

    /// The reason shown for a task that waits only for this: [`Reason::Resources`] for what passes when the device is
    /// less busy, [`Reason::NoEligibleDevice`] for what the device is or lacks.
    #[must_use]
    pub fn reason(&self) -> Reason {
        match self {
            _ if self.services_in_the_way().is_some() => Reason::NoEligibleDevice,
            Self::Blocked { by: Blocked::Paused | Blocked::Policy, .. } => Reason::DevicePaused,
            Self::Blocked { by: Blocked::Draining, .. } => Reason::Draining,
            Self::QueueFull { .. } => Reason::QueueFull,
            Self::Refused
            | Self::Blocked { by: Blocked::Busy, .. }
            | Self::MaxCpuUsage { actual_ppm: Some(_), .. }
            | Self::MaxMemoryUsage { actual_ppm: Some(_), .. } => Reason::Resources,
            Self::MinCpuAvailable { needed_ppm, actual_ppm: Some(_) } if *needed_ppm <= super::PPM => Reason::Resources,
            Self::MinMemory { needed_bytes, actual_bytes: Some(_), total_bytes: Some(total) }
                if needed_bytes <= total =>
            {
                Reason::Resources
            }
            _ if self.awaited_software().is_some() => Reason::Resources,
            _ => Reason::NoEligibleDevice,
        }
    }
}

impl Display for UnmetRequirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable => f.write_str("not reachable"),
            Self::Refused => f.write_str("gave this task back"),
            Self::MayNotRun => f.write_str("its role lets it submit tasks, not run them"),
            Self::Blocked { by, why } => match self.occupant() {
                Some(occupant) => occupant.fmt(f),
                None => blocked(f, *by, why),
            },
            Self::QueueFull { limit, queued } => write!(f, "queue full: {queued} of {limit} wait"),
            Self::TaskType { needed, why } => {
                let why = match why {
                    Some(WhyNot::NotBuilt) => "is not in the device's program",
                    Some(WhyNot::NotHere) => "is not possible on the device's system",
                    Some(WhyNot::NotAllowed) => "is not allowed by the device's owner",
                    None => "is unknown to the device",
                };
                write!(f, "task type {} {why}", needed.escape_debug())
            }
            Self::Permissions { .. } if self.needs_newer_version() => f.write_str("needs a newer rc-node"),
            Self::Permissions { .. } if self.awaited_software().is_some() => {
                f.write_str("has not installed the software")
            }
            Self::Permissions { .. } if self.missing_volume().is_some() => f.write_str("does not have the volume"),
            Self::Permissions { missing } => {
                write!(f, "required_permissions {}: not granted by the device's owner", ListDisplay(missing))
            }
            Self::Sandbox { missing, level } => {
                write!(f, "sandbox: cannot enforce {} here (level {level})", ListDisplay(missing))
            }
            Self::ExcludeDevices => f.write_str("exclude_devices names it"),
            Self::OnlyDevices => f.write_str("only_devices does not name it"),
            _ => self.requirement().map_or(Ok(()), |(field, lack)| lack.write(f, field)),
        }
    }
}

/// How a device misses a requirement.
pub(super) enum ShortfallKind<'a> {
    /// It has less than needed.
    Less(AmountUnit, u64, Option<u64>),
    /// It has more than allowed.
    More(AmountUnit, u64, Option<u64>),
    /// It is something else than needed.
    Other(&'a str, Option<&'a str>),
    /// It lacks these words, or is not known to have them.
    Words(&'a [String], bool),
    /// It does not have it, or is not known to have it.
    Thing(bool),
}

/// The unit of an amount.
#[derive(Clone, Copy)]
pub(super) enum AmountUnit {
    /// Thousandths of what the request counts in.
    Milli,
    /// Bytes, which the request gives in GB.
    Bytes,
    /// Parts per million, which the request gives in percent.
    Ppm,
}

impl UnmetRequirement {
    /// The field of the request, which is also the name of the flag, and how the device misses it. `None` for devices
    /// that the task names, and for what is up to the device and its owner.
    pub(super) fn requirement(&self) -> Option<(&'static str, ShortfallKind<'_>)> {
        let wide = |actual: &Option<u32>| actual.map(u64::from);
        Some(match self {
            Self::MinCpuCores { needed_milli: needed, actual_milli: actual } => {
                ("min_cpu_cores", ShortfallKind::Less(AmountUnit::Milli, u64::from(*needed), wide(actual)))
            }
            Self::MinMemory { needed_bytes, actual_bytes, .. } => {
                ("min_memory_gb", ShortfallKind::Less(AmountUnit::Bytes, *needed_bytes, *actual_bytes))
            }
            Self::MinStorage { needed_bytes, actual_bytes } => {
                ("min_storage_gb", ShortfallKind::Less(AmountUnit::Bytes, *needed_bytes, *actual_bytes))
            }
            Self::MinCpuAvailable { needed_ppm: needed, actual_ppm: actual } => {
                ("min_cpu_available", ShortfallKind::Less(AmountUnit::Ppm, u64::from(*needed), wide(actual)))
            }
            Self::RequiredPlatform { needed, actual } => {
                ("required_platform", ShortfallKind::Other(needed, actual.as_deref()))
            }
            Self::RequiredArch { needed, actual } => ("required_arch", ShortfallKind::Other(needed, actual.as_deref())),
            Self::RequiredRole { needed, actual } => {
                ("required_role", ShortfallKind::Other(needed.word(), actual.map(Role::word)))
            }
            Self::RequiredTags { missing } => ("required_tags", ShortfallKind::Words(missing, true)),
            Self::MaxCpuUsage { max_ppm, actual_ppm } => {
                ("max_cpu_usage", ShortfallKind::More(AmountUnit::Ppm, u64::from(*max_ppm), wide(actual_ppm)))
            }
            Self::MaxMemoryUsage { max_ppm, actual_ppm } => {
                ("max_memory_usage", ShortfallKind::More(AmountUnit::Ppm, u64::from(*max_ppm), wide(actual_ppm)))
            }
            Self::RequiresGpu { actual } => ("requires_gpu", ShortfallKind::Thing(actual.is_some())),
            Self::RequiresInternet { actual } => ("requires_internet", ShortfallKind::Thing(actual.is_some())),
            Self::Bandwidth { needed_kbps, actual_kbps } => {
                ("bandwidth_mbps", ShortfallKind::Less(AmountUnit::Milli, *needed_kbps, *actual_kbps))
            }
            Self::RequiresSensors { missing, known } => ("requires_sensors", ShortfallKind::Words(missing, *known)),
            Self::Unreachable
            | Self::Refused
            | Self::MayNotRun
            | Self::Blocked { .. }
            | Self::QueueFull { .. }
            | Self::TaskType { .. }
            | Self::Permissions { .. }
            | Self::Sandbox { .. }
            | Self::ExcludeDevices
            | Self::OnlyDevices => return None,
        })
    }
}

/// The two values of a requirement that a device misses, as text in the units of the request.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RequirementShortfall {
    /// The field of the request.
    pub field: &'static str,
    /// The task's value.
    pub needed: String,
    /// The device's value, if it is known.
    pub actual: Option<String>,
}

impl UnmetRequirement {
    /// The values of an unmet requirement that asks for an amount or a name.
    #[must_use]
    pub fn shortfall(&self) -> Option<RequirementShortfall> {
        let (field, lack) = self.requirement()?;
        let (needed, actual) = lack.values()?;
        Some(RequirementShortfall { field, needed, actual })
    }

    /// The field of an unmet requirement that is a switch, and whether the device is known to lack the feature.
    #[must_use]
    pub fn missing_feature(&self) -> Option<(&'static str, bool)> {
        let (field, ShortfallKind::Thing(is_known)) = self.requirement()? else { return None };
        Some((field, is_known))
    }
}

impl ShortfallKind<'_> {
    /// The needed and the actual value.
    fn values(&self) -> Option<(String, Option<String>)> {
        match self {
            Self::Less(unit, needed, actual) | Self::More(unit, needed, actual) => Some(unit.values(*needed, *actual)),
            // Written by peers and users: escaped, so that a terminal does not interpret them.
            Self::Other(needed, actual) => Some(texts(needed.escape_debug(), actual.map(str::escape_debug))),
            Self::Words(..) | Self::Thing(_) => None,
        }
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, field: &str) -> fmt::Result {
        let no = |known: &bool| if *known { "no" } else { "unknown" };
        let (sign, noun) = match self {
            Self::Less(AmountUnit::Bytes, ..) => (">", " available"),
            Self::Less(..) => (">", ""),
            Self::More(..) => ("<", ""),
            Self::Other(..) => ("≠", ""),
            Self::Words(missing, known) => return write!(f, "{field} {}: {}", ListDisplay(missing), no(known)),
            Self::Thing(known) => return write!(f, "{field}: {}", no(known)),
        };
        self.values().map_or(Ok(()), |(needed, actual)| match actual {
            Some(actual) => write!(f, "{field} {needed} {sign} {actual}{noun}"),
            None => write!(f, "{field} {needed}: unknown"),
        })
    }
}

impl AmountUnit {
    fn values(self, needed: u64, actual: Option<u64>) -> (String, Option<String>) {
        match self {
            Self::Milli => texts(milli(needed), actual.map(milli)),
            Self::Ppm => texts(PercentDisplay(needed), actual.map(PercentDisplay)),
            Self::Bytes => {
                // Three decimals are enough to read, unless they make a shortage of a few bytes look like none; ten
                // distinguish any two amounts.
                let digits = if actual.is_some_and(|actual| gb(actual, 3) == gb(needed, 3)) { 10 } else { 3 };
                texts(gb(needed, digits), actual.map(|actual| gb(actual, digits)))
            }
        }
    }
}

fn texts<T: Display>(needed: T, actual: Option<T>) -> (String, Option<String>) {
    (needed.to_string(), actual.as_ref().map(T::to_string))
}

fn blocked(f: &mut fmt::Formatter<'_>, by: Blocked, why: &str) -> fmt::Result {
    f.write_str(match by {
        Blocked::Paused => "paused by its owner",
        Blocked::Draining => "draining",
        Blocked::Policy if why.is_empty() => "held back by its owner's policy",
        Blocked::Policy => "paused",
        Blocked::Storage => "its disk takes nothing new",
        Blocked::Busy => "too busy",
    })?;
    match (by, why.is_empty()) {
        (_, true) => Ok(()),
        // Written by a peer: escaped, so that a terminal does not interpret it.
        (Blocked::Paused, _) => write!(f, " {}", why.escape_debug()),
        _ => write!(f, ": {}", why.escape_debug()),
    }
}

/// A number with a fixed count of decimals; trailing zeros are not printed.
#[derive(Clone, Copy, PartialEq)]
struct FixedDecimal {
    value: u128,
    digits: u32,
}

fn milli(value: u64) -> FixedDecimal {
    FixedDecimal { value: value.into(), digits: 3 }
}

/// Rounded down.
fn gb(bytes: u64, digits: u32) -> FixedDecimal {
    FixedDecimal { value: u128::from(bytes) * 10_u128.pow(digits) / u128::from(GB_BYTES), digits }
}

impl Display for FixedDecimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = 10_u128.pow(self.digits);
        write!(f, "{}", self.value / unit)?;
        let mut fraction = self.value % unit;
        if fraction == 0 {
            return Ok(());
        }
        let mut width = self.digits as usize;
        while fraction.is_multiple_of(10) {
            fraction /= 10;
            width -= 1;
        }
        write!(f, ".{fraction:0width$}")
    }
}

/// Parts per million, printed in percent.
struct PercentDisplay(u64);

impl Display for PercentDisplay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = FixedDecimal { value: self.0.into(), digits: 4 };
        write!(f, "{value} %")
    }
}

struct ListDisplay<'a>(&'a [String]);

impl Display for ListDisplay<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, text) in self.0.iter().enumerate() {
            let comma = if place == 0 { "" } else { ", " };
            write!(f, "{comma}{}", text.escape_debug())?;
        }
        Ok(())
    }
}
