//! Builds reasons from the scheduler's verdicts about devices and attempts.

use super::{AttemptEnd, CodedReason, ReasonKind, ViewObstacle};
use crate::capabilities::{PRIVATE_FILES_CAPABILITY, SECRETS_CAPABILITY, is_capability};
use crate::command::secrets::SECRET_PREFIX;
use crate::command::software_notes::SoftwareNote;
use crate::conventions::granted;
use rc_scheduler::volume::VOLUME_PREFIX;
use rc_scheduler::{
    Blocked, Capacity, DeviceWait, ExplanationRow, FlagChange, PlacementRemedy, Reason, RequirementShortfall,
    UnmetRequirement, WhyNot, nearest, nearest_row, shell_word,
};

impl CodedReason {
    /// The device that comes closest to being suitable, with all that rules it out; `None` if a device is suitable.
    #[must_use]
    pub fn closest_device(rows: &[ExplanationRow]) -> Option<Self> {
        let row = nearest_row(rows)?;
        let device = if row.name.is_empty() { row.device.to_string() } else { row.name.clone() };
        Some(ReasonKind::ClosestDevice { device, unmet: row.unmet.iter().map(Self::from).collect() }.into())
    }

    /// The reasons why a device accepts no work.
    #[must_use]
    pub fn all_blocking(capacity: &Capacity) -> Vec<Self> {
        let detail = |by| capacity.blocked_why.get(by).cloned().unwrap_or_default();
        capacity.blocked.iter().map(|by| blocked(*by, detail(by)).into()).collect()
    }

    /// The reason behind the `outcome` of an attempt; `None` if it has a result or an error, or has not ended.
    #[must_use]
    pub fn of_outcome(outcome: &str) -> Option<Self> {
        AttemptEnd::from_outcome(outcome).map(|how| ReasonKind::AttemptEnded { how }.into())
    }

    /// The changes that would let a task run on a device, except for the passing of time.
    #[must_use]
    pub fn remedies(row: &ExplanationRow) -> Vec<Self> {
        let mut waits = Vec::new();
        let mut allow = Vec::new();
        let mut others = Vec::new();
        for (unmet, remedy) in row.unmet.iter().zip(&row.remedies) {
            match (remedy, unmet) {
                (PlacementRemedy::At(_) | PlacementRemedy::Never, _) => {}
                // The device's own words name the remedy, but the other remedies must not seem to be enough.
                _ if SoftwareNote::of(unmet).is_some_and(|note| note.has_given_up()) => {
                    waits.extend((row.unmet.len() > 1).then_some(ReasonKind::WhenInstalled));
                }
                (PlacementRemedy::Owner(_), _) if let Some((obstacle, _)) = ViewObstacle::attached(unmet) => {
                    let is_old = obstacle == ViewObstacle::Release;
                    others.push(if is_old { ReasonKind::OnceUpgraded } else { ReasonKind::OnceFitForLocal });
                }
                (PlacementRemedy::When(_), _) => waits.push(awaited(unmet)),
                (PlacementRemedy::Ask(flag), _) => others.push(match unmet.flag_change(row.device, &row.name) {
                    Some(FlagChange::Without(flag)) => ReasonKind::WithoutFlag { flag },
                    _ => ReasonKind::WithFlag { flag: flag.clone() },
                }),
                (PlacementRemedy::Owner(_), UnmetRequirement::TaskType { needed, why: None }) => {
                    others.push(ReasonKind::OnceConfigured { task_type: needed.clone() });
                }
                (PlacementRemedy::Owner(_), UnmetRequirement::TaskType { needed, .. }) => allow.push(needed.clone()),
                (PlacementRemedy::Owner(_), UnmetRequirement::Permissions { missing }) => {
                    allow.extend(granted(missing));
                    let is_old = unmet.needs_newer_version() || !capabilities(missing).is_empty();
                    others.extend(is_old.then_some(ReasonKind::OnceUpgraded));
                    if is_worker_only(missing) {
                        others.push(ReasonKind::WithFlag { flag: format!("--only-devices {}", shell_word(&row.name)) });
                    }

                    let share = |name| format!("rc-node secret share {name} --for {}", shell_word(&row.name));
                    let bring = |name| format!("rc-node volume move {name} {}", shell_word(&row.name));
                    let volumes = missing.iter().filter_map(|name| name.strip_prefix(VOLUME_PREFIX));
                    others.extend(volumes.map(|name| ReasonKind::AfterCommand { command: bring(name) }));
                    others
                        .extend(secrets(missing).iter().map(|name| ReasonKind::AfterCommand { command: share(name) }));
                }
                (PlacementRemedy::Owner(_), UnmetRequirement::Bandwidth { needed_kbps, .. }) => {
                    others.push(ReasonKind::OnceBandwidthSet { mbps: needed_kbps.div_ceil(1_000) });
                }
                (PlacementRemedy::Owner(command), _) => {
                    others.push(ReasonKind::AfterCommand { command: command.clone() })
                }
            }
        }

        if row.active_tasks >= row.max_concurrent_tasks {
            waits.push(ReasonKind::WhenSlotIsFree);
        }

        // One command can grant all permissions.
        let allow = (!allow.is_empty()).then_some(ReasonKind::OnceAllowed { allow });
        waits.into_iter().chain(allow).chain(others).map(Self::from).collect()
    }
}

/// As [`nearest`], but the scheduler's text gives way where it would name the permission of a view.
pub fn nearest_words(rows: &[ExplanationRow]) -> Option<(Reason, String)> {
    let (reason, words) = nearest(rows)?;
    if nearest_row(rows)?.unmet.iter().any(|unmet| ViewObstacle::attached(unmet).is_some()) {
        return Some((reason, CodedReason::closest_device(rows)?.text().to_owned()));
    }
    Some((reason, words))
}

/// The secrets among missing permissions.
fn secrets(missing: &[String]) -> Vec<String> {
    missing.iter().filter_map(|name| Some(name.strip_prefix(SECRET_PREFIX)?.to_owned())).collect()
}

/// The missing permissions that a newer version would have, except for those with a reason of their own.
fn capabilities(missing: &[String]) -> Vec<String> {
    let has_own_reason =
        |name: &str| [Capacity::DATA_CAPABILITY, SECRETS_CAPABILITY, PRIVATE_FILES_CAPABILITY].contains(&name);
    missing.iter().filter(|name| is_capability(name) && !has_own_reason(name)).cloned().collect()
}

/// Whether a device lacks a permission because of its role, and not of its version.
fn is_worker_only(missing: &[String]) -> bool {
    missing.iter().any(|name| name == PRIVATE_FILES_CAPABILITY) && capabilities(missing).is_empty()
}

/// The event that ends an obstacle which passes by itself.
fn awaited(unmet: &UnmetRequirement) -> ReasonKind {
    match unmet {
        _ if unmet.services_in_the_way().is_some() => ReasonKind::WhenServiceEnds,
        _ if unmet.volume_user().is_some() => ReasonKind::WhenVolumeIsFree,
        UnmetRequirement::Unreachable => ReasonKind::WhenOnline,
        UnmetRequirement::QueueFull { .. } => ReasonKind::WhenQueueHasRoom,
        UnmetRequirement::Blocked { by: Blocked::Draining, .. } => ReasonKind::WhenRestarted,
        UnmetRequirement::Blocked { by: Blocked::Policy, .. } => ReasonKind::WhenPolicyAllows,
        UnmetRequirement::Blocked { by: Blocked::Storage, .. } => ReasonKind::WhenDiskIsHealthy,
        UnmetRequirement::Blocked { by: Blocked::Busy, .. } => ReasonKind::WhenLessBusy,
        _ if unmet.awaited_software().is_some() => ReasonKind::WhenInstalled,
        _ => ReasonKind::WhenStateChanges,
    }
}

fn blocked(by: Blocked, detail: String) -> ReasonKind {
    match by {
        Blocked::Paused => ReasonKind::Paused { detail },
        Blocked::Draining => ReasonKind::Draining { detail },
        Blocked::Policy => ReasonKind::OwnerPolicy { detail },
        Blocked::Storage => ReasonKind::DiskUnhealthy { detail },
        Blocked::Busy => ReasonKind::Overloaded { detail },
    }
}

/// The reason for a requirement that has no code of its own.
fn by_field(unmet: &UnmetRequirement) -> ReasonKind {
    match (unmet.shortfall(), unmet.missing_feature()) {
        (Some(RequirementShortfall { field, needed, actual: Some(actual), .. }), _) => {
            ReasonKind::ValueUnsuitable { field: field.to_owned(), needed, actual }
        }
        (Some(RequirementShortfall { field, .. }), _) | (_, Some((field, false))) => {
            ReasonKind::ValueUnknown { field: field.to_owned() }
        }
        (_, Some((field, true))) => ReasonKind::LacksFeature { field: field.to_owned() },
        (None, None) => ReasonKind::OtherRequirement { message: unmet.to_string() },
    }
}

impl From<&UnmetRequirement> for CodedReason {
    fn from(unmet: &UnmetRequirement) -> Self {
        if let Some(user) = unmet.volume_user() {
            return ReasonKind::VolumeInUse { user }.into();
        } else if let Some(volume) = unmet.missing_volume() {
            return ReasonKind::LacksVolume { volume: volume.to_owned() }.into();
        } else if let Some((obstacle, actual)) = ViewObstacle::attached(unmet) {
            return ReasonKind::UnfitForLocal { obstacle, actual }.into();
        }
        Self::from(match unmet.clone() {
            UnmetRequirement::Unreachable => ReasonKind::Offline,
            UnmetRequirement::Refused => ReasonKind::GaveTaskBack,
            UnmetRequirement::MayNotRun => ReasonKind::SubmitOnly,
            UnmetRequirement::Blocked { by, why } => match unmet.services_in_the_way() {
                Some(services) => ReasonKind::HeldByServices { services: services.to_owned() },
                None => blocked(by, why),
            },
            UnmetRequirement::QueueFull { limit, queued } => ReasonKind::QueueFull { queued, limit },
            UnmetRequirement::TaskType { needed: task_type, why } => match why {
                None => ReasonKind::TypeUnknown { task_type },
                Some(WhyNot::NotAllowed) => ReasonKind::TypeNotAllowed { task_type },
                Some(WhyNot::NotBuilt) => ReasonKind::TypeNotBuilt { task_type },
                Some(WhyNot::NotHere) => ReasonKind::TypeNotPossible { task_type },
            },
            UnmetRequirement::Permissions { missing } if !secrets(&missing).is_empty() => {
                ReasonKind::LacksSecrets { secrets: secrets(&missing) }
            }
            UnmetRequirement::Permissions { missing } if !capabilities(&missing).is_empty() => {
                ReasonKind::LacksCapabilities { features: capabilities(&missing) }
            }
            UnmetRequirement::Permissions { missing } if is_worker_only(&missing) => ReasonKind::WorkerOnly,
            UnmetRequirement::Permissions { .. } if unmet.needs_newer_version() => ReasonKind::NeedsNewerVersion,
            UnmetRequirement::Permissions { .. } if unmet.awaited_software().is_some() => {
                SoftwareNote::reason(SoftwareNote::of(unmet))
            }
            UnmetRequirement::Permissions { mut missing } => {
                missing.retain(|name| !name.starts_with(VOLUME_PREFIX));
                match missing.iter().find_map(|name| name.strip_prefix(rc_scheduler::service::BESIDE_PREFIX)) {
                    Some(name) => ReasonKind::OtherRequirement { message: format!("runs no replica of {name:?}") },
                    None => ReasonKind::LacksPermissions { permissions: missing },
                }
            }
            UnmetRequirement::Sandbox { missing, .. } => ReasonKind::LacksSandbox { limits: missing },
            UnmetRequirement::ExcludeDevices => ReasonKind::Excluded,
            UnmetRequirement::OnlyDevices => ReasonKind::NotIncluded,
            UnmetRequirement::RequiredTags { missing } => ReasonKind::LacksTags { tags: missing },
            UnmetRequirement::RequiresSensors { missing, known: true } => ReasonKind::LacksSensors { sensors: missing },
            _ => by_field(unmet),
        })
    }
}

impl From<DeviceWait> for CodedReason {
    fn from(wait: DeviceWait) -> Self {
        Self::from(match wait {
            DeviceWait::AllBusy => ReasonKind::AllBusy,
            DeviceWait::BusyMayBeSooner => ReasonKind::BusyMayBeSooner,
            _ => ReasonKind::NotAcceptedYet,
        })
    }
}
