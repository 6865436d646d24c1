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
    /// The device is offline for the placing device.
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
    /// Its owner does not allow this type, or it has no handler for it. `why` comes from the device's record.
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
    #[must_use]
    pub fn needs_newer_version(&self) -> bool {
        matches!(self, Self::Permissions { missing } if missing.iter().any(|name| name == Capacity::DATA_CAPABILITY))
    }

    /// The permission that stands for the task's software, if the device lacks only that: it may be installing it.
    #[must_use]
    pub fn awaited_software(&self) -> Option<&str> {
        let Self::Permissions { missing } = self else { return None };
        // The filter lists software only if nothing else is missing (`missing_permissions`), so the first name tells.
        missing.first().map(String::as_str).filter(|name| name.starts_with(Capacity::SOFTWARE_PREFIX))
    }

    /// A sort key for how far a device is from fitting. The nearest devices are those that the task does not exclude,
    /// then those that lack the fewest things, then reachable ones. A device that only has to come online, be resumed
    /// or become less busy is nearer than a device that lacks something.
    #[must_use]
    pub fn distance(unmet: &[Self]) -> impl Ord + use<> {
        let is_excluded = unmet.iter().any(|unmet| matches!(unmet, Self::ExcludeDevices | Self::OnlyDevices));
        let lacking = unmet.iter().filter(|unmet| !unmet.is_temporary()).count();
        (is_excluded, lacking, unmet.contains(&Self::Unreachable), unmet.len())
    }

    /// The name of the task's volume, if the device has every other permission.
    #[must_use]
    pub fn missing_volume(&self) -> Option<&str> {
        let Self::Permissions { missing } = self else { return None };
        if let [only] = &missing[..] { only.strip_prefix(VOLUME_PREFIX) } else { None }
    }

    /// Whether the device only has to come online, be resumed or become less busy. This is for explanations, and is not
    /// the opposite of [`Self::is_lasting`]: too little free storage, for example, is neither.
    pub(super) fn is_temporary(&self) -> bool {
        *self == Self::Unreachable || self.reason() != Reason::NoEligibleDevice
    }

    /// Whether the requirement stays unmet until the device or its configuration is changed. Readings and states change
    /// by themselves.
    #[must_use]
    pub fn is_lasting(&self) -> bool {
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

    /// The reason shown for a task that waits only for this: [`Reason::Resources`] if the obstacle ends when the device
    /// is less busy, and [`Reason::NoEligibleDevice`] if the device is of the wrong kind or lacks something.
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
            // Waiting helps only if an idle device would have enough: at most its whole CPU, or its total memory.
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
                None => write_blocked(f, *by, why),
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
            _ => self.requirement().map_or(Ok(()), |missed| missed.kind.write(f, missed.field)),
        }
    }
}

/// A field of the request that a device does not satisfy.
pub(super) struct MissedField<'a> {
    /// The name of the field, which is also the name of the flag.
    pub(super) field: &'static str,
    pub(super) kind: ShortfallKind<'a>,
}

/// How a device misses a requirement. An `actual` of `None` is unknown.
pub(super) enum ShortfallKind<'a> {
    /// The device has less than the task needs.
    BelowMinimum { unit: AmountUnit, needed: u64, actual: Option<u64> },
    /// The device uses more than the task allows.
    AboveMaximum { unit: AmountUnit, allowed: u64, actual: Option<u64> },
    /// The device has another platform, architecture or role.
    Mismatch { needed: &'a str, actual: Option<&'a str> },
    /// The device lacks these tags or sensors, or is not known to have them.
    MissingNames { missing: &'a [String], is_known: bool },
    /// The device lacks a feature, or is not known to have it.
    MissingFeature { is_known: bool },
}

/// The unit of an amount.
#[derive(Clone, Copy)]
pub(super) enum AmountUnit {
    /// Thousandths of the unit that the request uses.
    Milli,
    /// Bytes, which the request gives in GB.
    Bytes,
    /// Parts per million, which the request gives in percent.
    Ppm,
}

impl UnmetRequirement {
    /// The field of the request that the device misses. `None` for the task's lists of devices, and for obstacles that
    /// are up to the device and its owner.
    pub(super) fn requirement(&self) -> Option<MissedField<'_>> {
        use AmountUnit::{Bytes, Milli, Ppm};
        use ShortfallKind::{AboveMaximum, BelowMinimum, Mismatch, MissingFeature, MissingNames};

        let (field, kind) = match self {
            Self::MinCpuCores { needed_milli, actual_milli } => {
                let actual = actual_milli.map(u64::from);
                ("min_cpu_cores", BelowMinimum { unit: Milli, needed: u64::from(*needed_milli), actual })
            }
            Self::MinMemory { needed_bytes, actual_bytes, .. } => {
                ("min_memory_gb", BelowMinimum { unit: Bytes, needed: *needed_bytes, actual: *actual_bytes })
            }
            Self::MinStorage { needed_bytes, actual_bytes } => {
                ("min_storage_gb", BelowMinimum { unit: Bytes, needed: *needed_bytes, actual: *actual_bytes })
            }
            Self::MinCpuAvailable { needed_ppm, actual_ppm } => {
                let actual = actual_ppm.map(u64::from);
                ("min_cpu_available", BelowMinimum { unit: Ppm, needed: u64::from(*needed_ppm), actual })
            }
            Self::RequiredPlatform { needed, actual } => {
                ("required_platform", Mismatch { needed, actual: actual.as_deref() })
            }
            Self::RequiredArch { needed, actual } => ("required_arch", Mismatch { needed, actual: actual.as_deref() }),
            Self::RequiredRole { needed, actual } => {
                ("required_role", Mismatch { needed: needed.word(), actual: actual.map(Role::word) })
            }
            Self::RequiredTags { missing } => ("required_tags", MissingNames { missing, is_known: true }),
            Self::MaxCpuUsage { max_ppm, actual_ppm } => {
                let actual = actual_ppm.map(u64::from);
                ("max_cpu_usage", AboveMaximum { unit: Ppm, allowed: u64::from(*max_ppm), actual })
            }
            Self::MaxMemoryUsage { max_ppm, actual_ppm } => {
                let actual = actual_ppm.map(u64::from);
                ("max_memory_usage", AboveMaximum { unit: Ppm, allowed: u64::from(*max_ppm), actual })
            }
            Self::RequiresGpu { actual } => ("requires_gpu", MissingFeature { is_known: actual.is_some() }),
            Self::RequiresInternet { actual } => ("requires_internet", MissingFeature { is_known: actual.is_some() }),
            Self::Bandwidth { needed_kbps, actual_kbps } => {
                ("bandwidth_mbps", BelowMinimum { unit: Milli, needed: *needed_kbps, actual: *actual_kbps })
            }
            Self::RequiresSensors { missing, known } => {
                ("requires_sensors", MissingNames { missing, is_known: *known })
            }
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
        };
        Some(MissedField { field, kind })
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
        let MissedField { field, kind } = self.requirement()?;
        let ValueTexts { needed, actual } = kind.values()?;
        Some(RequirementShortfall { field, needed, actual })
    }

    /// The field of an unmet requirement that is a switch, and whether the device is known to lack the feature.
    #[must_use]
    pub fn missing_feature(&self) -> Option<(&'static str, bool)> {
        let MissedField { field, kind } = self.requirement()?;
        let ShortfallKind::MissingFeature { is_known } = kind else { return None };
        Some((field, is_known))
    }
}

/// The task's value and the device's value, as text.
struct ValueTexts {
    needed: String,
    actual: Option<String>,
}

impl ValueTexts {
    fn new<T: Display>(needed: T, actual: Option<T>) -> Self {
        Self { needed: needed.to_string(), actual: actual.as_ref().map(T::to_string) }
    }
}

impl ShortfallKind<'_> {
    /// The needed and the actual value, if the requirement asks for an amount or a name.
    fn values(&self) -> Option<ValueTexts> {
        match self {
            Self::BelowMinimum { unit, needed, actual } => Some(unit.values(*needed, *actual)),
            Self::AboveMaximum { unit, allowed, actual } => Some(unit.values(*allowed, *actual)),
            // Peers and users wrote these names, so they are escaped to keep a terminal from interpreting them.
            Self::Mismatch { needed, actual } => {
                Some(ValueTexts::new(needed.escape_debug(), actual.map(str::escape_debug)))
            }
            Self::MissingNames { .. } | Self::MissingFeature { .. } => None,
        }
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, field: &str) -> fmt::Result {
        let no_or_unknown = |is_known: bool| if is_known { "no" } else { "unknown" };
        let (sign, suffix) = match self {
            Self::BelowMinimum { unit: AmountUnit::Bytes, .. } => (">", " available"),
            Self::BelowMinimum { .. } => (">", ""),
            Self::AboveMaximum { .. } => ("<", ""),
            Self::Mismatch { .. } => ("≠", ""),
            Self::MissingNames { missing, is_known } => {
                return write!(f, "{field} {}: {}", ListDisplay(missing), no_or_unknown(*is_known));
            }
            Self::MissingFeature { is_known } => return write!(f, "{field}: {}", no_or_unknown(*is_known)),
        };

        let Some(ValueTexts { needed, actual }) = self.values() else { return Ok(()) };
        match actual {
            Some(actual) => write!(f, "{field} {needed} {sign} {actual}{suffix}"),
            None => write!(f, "{field} {needed}: unknown"),
        }
    }
}

impl AmountUnit {
    fn values(self, needed: u64, actual: Option<u64>) -> ValueTexts {
        match self {
            Self::Milli => ValueTexts::new(milli(needed), actual.map(milli)),
            Self::Ppm => ValueTexts::new(PercentDisplay(needed), actual.map(PercentDisplay)),
            Self::Bytes => {
                // Three decimals are enough to read, unless they make a shortage of a few bytes look like none; ten
                // distinguish any two amounts.
                let digits = if actual.is_some_and(|actual| gb(actual, 3) == gb(needed, 3)) { 10 } else { 3 };
                ValueTexts::new(gb(needed, digits), actual.map(|actual| gb(actual, digits)))
            }
        }
    }
}

fn write_blocked(f: &mut fmt::Formatter<'_>, by: Blocked, why: &str) -> fmt::Result {
    f.write_str(match by {
        Blocked::Paused => "paused by its owner",
        Blocked::Draining => "draining",
        Blocked::Policy if why.is_empty() => "held back by its owner's policy",
        Blocked::Policy => "paused",
        Blocked::Storage => "its disk takes nothing new",
        Blocked::Busy => "too busy",
    })?;

    // A peer wrote the details, so they are escaped to keep a terminal from interpreting them.
    match by {
        _ if why.is_empty() => Ok(()),
        Blocked::Paused => write!(f, " {}", why.escape_debug()),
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

/// Converts bytes to GB with this many decimals, rounded down.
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

/// Strings, printed escaped and separated by commas.
struct ListDisplay<'a>(&'a [String]);

impl Display for ListDisplay<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, text) in self.0.iter().enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            write!(f, "{comma}{}", text.escape_debug())?;
        }
        Ok(())
    }
}
