//! Filters devices by a task's requirements and by the rules of their owners.
//!
//! One implementation serves two purposes: [`fits`] stops at the first unmet requirement and allocates nothing,
//! [`unmet`] collects all of them. An unknown value never satisfies a requirement. A device without free slots still
//! fits: that lowers its score, and leases wait for its credits.
//!
//! Throughout, `needs` is what the task requires, and `has` is what the device offers.

use super::candidate::PlacementCandidate;
use super::score::{PPM, share_ppm};
use super::unmet::UnmetRequirement;
use crate::device::{Blocked, Capacity};
use crate::id::DeviceId;
use crate::reservation::{is_crowded_out, memory_budget};
use crate::service::{has_rival, is_beside};
use crate::task::{Role, TaskSpec};
use crate::volume::other_user;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::ControlFlow;
use serde::{Deserialize, Serialize};

/// The number of waiting leases at which a device counts as full.
pub const QUEUE_MAX: u32 = 1_000_000;

/// A task's requirements for a device. Every device meets empty requirements.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Requirements {
    /// CPU cores, in thousandths.
    #[serde(rename = "c", skip_serializing_if = "Option::is_none")]
    pub min_cpu_cores_milli: Option<u32>,
    /// Free memory, bytes.
    #[serde(rename = "m", skip_serializing_if = "Option::is_none")]
    pub min_memory_bytes: Option<u64>,
    /// Free storage, bytes.
    #[serde(rename = "s", skip_serializing_if = "Option::is_none")]
    pub min_storage_bytes: Option<u64>,
    /// Idle CPU share, parts per million.
    #[serde(rename = "i", skip_serializing_if = "Option::is_none")]
    pub min_cpu_available_ppm: Option<u32>,
    /// `linux android windows macos`.
    #[serde(rename = "p", skip_serializing_if = "Option::is_none")]
    pub required_platform: Option<String>,
    /// `x86_64 aarch64 armv7 …`.
    #[serde(rename = "a", skip_serializing_if = "Option::is_none")]
    pub required_arch: Option<String>,
    /// The device's role.
    #[serde(rename = "r", skip_serializing_if = "Option::is_none")]
    pub required_role: Option<Role>,
    /// Tags the device must all have.
    #[serde(rename = "t", skip_serializing_if = "BTreeSet::is_empty")]
    pub required_tags: BTreeSet<String>,
    /// CPU use at placement, parts per million, at most.
    #[serde(rename = "u", skip_serializing_if = "Option::is_none")]
    pub max_cpu_usage_ppm: Option<u32>,
    /// Memory use at placement, parts per million, at most.
    #[serde(rename = "v", skip_serializing_if = "Option::is_none")]
    pub max_memory_usage_ppm: Option<u32>,
    /// A GPU.
    #[serde(rename = "g", skip_serializing_if = "core::ops::Not::not")]
    pub requires_gpu: bool,
    /// Internet access.
    #[serde(rename = "n", skip_serializing_if = "core::ops::Not::not")]
    pub requires_internet: bool,
    /// Bandwidth, kilobits per second.
    #[serde(rename = "b", skip_serializing_if = "Option::is_none")]
    pub bandwidth_kbps: Option<u64>,
    /// Sensors the device must all have.
    #[serde(rename = "e", skip_serializing_if = "BTreeSet::is_empty")]
    pub requires_sensors: BTreeSet<String>,
    /// Limits of the task's sandbox that a device must be able to enforce.
    #[serde(rename = "j", skip_serializing_if = "BTreeSet::is_empty")]
    pub enforced: BTreeSet<String>,
    /// No other task may run at the same time.
    #[serde(rename = "x", skip_serializing_if = "core::ops::Not::not")]
    pub exclusive: bool,
    /// Excluded devices.
    #[serde(rename = "d", skip_serializing_if = "BTreeSet::is_empty")]
    pub exclude_devices: BTreeSet<DeviceId>,
    /// The only devices allowed; empty for any.
    #[serde(rename = "o", skip_serializing_if = "BTreeSet::is_empty")]
    pub only_devices: BTreeSet<DeviceId>,
}

/// Everything that rules this device out for the task, in a fixed order; empty if it fits.
#[must_use]
pub fn unmet(spec: &TaskSpec, candidate: &PlacementCandidate<'_>) -> Vec<UnmetRequirement> {
    let mut all = Vec::new();
    // A vector never stops the checks, so the result says nothing.
    let _: ControlFlow<()> = check(spec, candidate, &mut all);
    all
}

/// Whether nothing rules this device out for the task.
#[must_use]
pub fn fits(spec: &TaskSpec, candidate: &PlacementCandidate<'_>) -> bool {
    check(spec, candidate, &mut StopAtFirst).is_continue()
}

/// Whether the task fits this device, or will once its overload has passed and it has installed the software.
#[must_use]
pub fn fits_soon(spec: &TaskSpec, candidate: &PlacementCandidate<'_>) -> bool {
    unmet(spec, candidate).iter().all(|unmet| match unmet.awaited_software() {
        Some(permission) => candidate.record.capacity.installs(permission),
        None => matches!(unmet, UnmetRequirement::Blocked { by: Blocked::Busy, .. }),
    })
}

/// The first reason, if any, for a device to refuse a task because of what its owner grants or what it can enforce. A
/// device checks this itself right before it starts an attempt, whatever the coordinator believed.
#[must_use]
pub fn refusal(spec: &TaskSpec, has: &Capacity) -> Option<UnmetRequirement> {
    let mut all = Vec::new();
    let _: ControlFlow<()> = check_owner_grants(spec, has, &mut all);
    let _: ControlFlow<()> = check_sandbox(spec, has, &mut all);
    all.into_iter().next()
}

/// Collects unmet requirements. Takes a closure, so that no strings are built for a caller that only asks whether the
/// device fits.
trait UnmetSink {
    fn add(&mut self, unmet: impl FnOnce() -> UnmetRequirement) -> ControlFlow<()>;
}

struct StopAtFirst;

impl UnmetSink for StopAtFirst {
    fn add(&mut self, _: impl FnOnce() -> UnmetRequirement) -> ControlFlow<()> {
        ControlFlow::Break(())
    }
}

impl UnmetSink for Vec<UnmetRequirement> {
    fn add(&mut self, unmet: impl FnOnce() -> UnmetRequirement) -> ControlFlow<()> {
        self.push(unmet());
        ControlFlow::Continue(())
    }
}

/// Runs all checks, until the sink stops them.
fn check(spec: &TaskSpec, candidate: &PlacementCandidate<'_>, sink: &mut impl UnmetSink) -> ControlFlow<()> {
    let has = &candidate.record.capacity;

    check_state(spec, candidate, sink)?;
    // Some replicas of a service must not share a device (rule 33b). A device that runs such a rival would refuse this
    // task. If it has refused the task already, `check_state` has reported that.
    if !candidate.refused && has_rival(spec, has) {
        sink.add(|| UnmetRequirement::Refused)?;
    }
    if let Some(user) = other_user(spec, has) {
        sink.add(|| UnmetRequirement::volume_in_use(user))?;
    }

    check_owner_grants(spec, has, sink)?;
    check_sandbox(spec, has, sink)?;
    check_named_devices(spec, candidate, sink)?;
    check_minimums(spec, has, sink)?;
    check_device_kind(spec, has, sink)?;
    check_usage(spec, has, sink)?;
    check_features(spec, has, sink)
}

/// Checks that the device accepts work at all now.
fn check_state(spec: &TaskSpec, candidate: &PlacementCandidate<'_>, sink: &mut impl UnmetSink) -> ControlFlow<()> {
    if !candidate.reachable {
        sink.add(|| UnmetRequirement::Unreachable)?;
    }
    if candidate.refused {
        sink.add(|| UnmetRequirement::Refused)?;
    }
    if !candidate.may_run {
        sink.add(|| UnmetRequirement::MayNotRun)?;
    }

    let has = &candidate.record.capacity;
    for by in &has.blocked {
        // A command that shares the slot of a service's replica starts even on an overloaded device (rule 33j).
        let is_exempt = *by == Blocked::Busy && is_beside(spec);
        // The record of an offline device is old. Only its owner's orders will still hold when it returns.
        let still_holds = candidate.reachable || has.stays_blocked(*by);
        if !is_exempt && still_holds {
            sink.add(|| UnmetRequirement::Blocked {
                by: *by,
                why: has.blocked_why.get(by).cloned().unwrap_or_default(),
            })?;
        }
    }

    let queued = candidate.record.queued_tasks;
    if queued >= QUEUE_MAX {
        sink.add(|| UnmetRequirement::QueueFull { limit: QUEUE_MAX, queued })?;
    }
    ControlFlow::Continue(())
}

/// Checks the task types and permissions that the owner grants.
fn check_owner_grants(spec: &TaskSpec, has: &Capacity, sink: &mut impl UnmetSink) -> ControlFlow<()> {
    if !has.task_types.contains(&spec.task_type) {
        sink.add(|| {
            let why = has.lacks.get(&spec.task_type).copied();
            UnmetRequirement::TaskType { needed: spec.task_type.clone(), why }
        })?;
    }
    if !spec.required_permissions.is_subset(&has.permissions) {
        sink.add(|| missing_permissions(spec, has))?;
    }
    ControlFlow::Continue(())
}

/// Names the permissions that the device lacks. Missing software is named only if nothing else is missing, because a
/// device installs software only for tasks that its owner allows.
fn missing_permissions(spec: &TaskSpec, has: &Capacity) -> UnmetRequirement {
    let (software, grants): (Vec<_>, Vec<_>) = missing(&spec.required_permissions, &has.permissions)
        .into_iter()
        .partition(|name| name.starts_with(Capacity::SOFTWARE_PREFIX));
    UnmetRequirement::Permissions { missing: if grants.is_empty() { software } else { grants } }
}

/// Checks that the device can enforce the task's sandbox limits.
fn check_sandbox(spec: &TaskSpec, has: &Capacity, sink: &mut impl UnmetSink) -> ControlFlow<()> {
    let needs = &spec.requirements.enforced;
    if !needs.is_subset(&has.enforces) {
        sink.add(|| UnmetRequirement::Sandbox { missing: missing(needs, &has.enforces), level: has.sandbox_level })?;
    }
    ControlFlow::Continue(())
}

/// Checks the devices that the task names or excludes.
fn check_named_devices(
    spec: &TaskSpec,
    candidate: &PlacementCandidate<'_>,
    sink: &mut impl UnmetSink,
) -> ControlFlow<()> {
    let needs = &spec.requirements;
    let device = &candidate.record.device;
    if needs.exclude_devices.contains(device) {
        sink.add(|| UnmetRequirement::ExcludeDevices)?;
    }
    if !needs.only_devices.is_empty() && !needs.only_devices.contains(device) {
        sink.add(|| UnmetRequirement::OnlyDevices)?;
    }
    ControlFlow::Continue(())
}

/// Checks the minimum amounts of resources.
fn check_minimums(spec: &TaskSpec, has: &Capacity, sink: &mut impl UnmetSink) -> ControlFlow<()> {
    let needs = &spec.requirements;
    if let Some(needed_milli) = below(needs.min_cpu_cores_milli, has.cpu_cores_milli) {
        sink.add(|| UnmetRequirement::MinCpuCores { needed_milli, actual_milli: has.cpu_cores_milli })?;
    }

    // The task's minimum is compared with the device's budget: the memory that would be free if no task had reserved any
    // (rule 26b).
    let budget = if needs.min_memory_bytes.is_some() { memory_budget(has) } else { None };
    if let Some(needed_bytes) = below(needs.min_memory_bytes, budget) {
        sink.add(|| UnmetRequirement::MinMemory {
            needed_bytes,
            actual_bytes: budget,
            total_bytes: has.memory_total_bytes,
        })?;
    } else if is_crowded_out(spec, has) {
        sink.add(|| UnmetRequirement::held_by_services(has))?;
    }

    if let Some(needed_bytes) = below(needs.min_storage_bytes, has.storage_available_bytes) {
        sink.add(|| UnmetRequirement::MinStorage { needed_bytes, actual_bytes: has.storage_available_bytes })?;
    }

    let idle = has.cpu_usage_ppm.map(|usage| PPM.saturating_sub(usage));
    if let Some(needed_ppm) = below(needs.min_cpu_available_ppm, idle) {
        sink.add(|| UnmetRequirement::MinCpuAvailable { needed_ppm, actual_ppm: idle })?;
    }
    ControlFlow::Continue(())
}

/// Checks platform, architecture, role and tags.
fn check_device_kind(spec: &TaskSpec, has: &Capacity, sink: &mut impl UnmetSink) -> ControlFlow<()> {
    let needs = &spec.requirements;
    if let Some(needed) = &needs.required_platform
        && (has.platform.is_empty() || canonical_platform(needed) != canonical_platform(&has.platform))
    {
        sink.add(|| UnmetRequirement::RequiredPlatform { needed: needed.clone(), actual: non_empty(&has.platform) })?;
    }
    if let Some(needed) = &needs.required_arch
        && (has.arch.is_empty() || *needed != has.arch)
    {
        sink.add(|| UnmetRequirement::RequiredArch { needed: needed.clone(), actual: non_empty(&has.arch) })?;
    }
    if let Some(needed) = needs.required_role
        && has.role != Some(needed)
    {
        sink.add(|| UnmetRequirement::RequiredRole { needed, actual: has.role })?;
    }
    if !needs.required_tags.is_subset(&has.tags) {
        sink.add(|| UnmetRequirement::RequiredTags { missing: missing(&needs.required_tags, &has.tags) })?;
    }
    ControlFlow::Continue(())
}

/// Checks the limits on current usage.
fn check_usage(spec: &TaskSpec, has: &Capacity, sink: &mut impl UnmetSink) -> ControlFlow<()> {
    let needs = &spec.requirements;
    let cpu = has.cpu_usage_ppm.map(|usage| usage.min(PPM));
    if let Some(max_ppm) = above(needs.max_cpu_usage_ppm, cpu) {
        sink.add(|| UnmetRequirement::MaxCpuUsage { max_ppm, actual_ppm: cpu })?;
    }

    if needs.max_memory_usage_ppm.is_some() {
        let memory = memory_usage_ppm(has);
        if let Some(max_ppm) = above(needs.max_memory_usage_ppm, memory) {
            sink.add(|| UnmetRequirement::MaxMemoryUsage { max_ppm, actual_ppm: memory })?;
        }
    }
    ControlFlow::Continue(())
}

/// Checks GPU, internet, bandwidth and sensors.
fn check_features(spec: &TaskSpec, has: &Capacity, sink: &mut impl UnmetSink) -> ControlFlow<()> {
    let needs = &spec.requirements;
    if needs.requires_gpu && has.gpu != Some(true) {
        sink.add(|| UnmetRequirement::RequiresGpu { actual: has.gpu })?;
    }
    if needs.requires_internet && has.internet != Some(true) {
        sink.add(|| UnmetRequirement::RequiresInternet { actual: has.internet })?;
    }
    if let Some(needed_kbps) = below(needs.bandwidth_kbps, has.bandwidth_kbps) {
        sink.add(|| UnmetRequirement::Bandwidth { needed_kbps, actual_kbps: has.bandwidth_kbps })?;
    }

    let sensors = &needs.requires_sensors;
    match &has.sensors {
        Some(present) if sensors.is_subset(present) => {}
        None if sensors.is_empty() => {}
        Some(present) => {
            sink.add(|| UnmetRequirement::RequiresSensors { missing: missing(sensors, present), known: true })?
        }
        None => {
            sink.add(|| UnmetRequirement::RequiresSensors { missing: sensors.iter().cloned().collect(), known: false })?
        }
    }
    ControlFlow::Continue(())
}

/// The minimum, if the actual value does not reach it.
fn below<T: Ord + Copy>(min: Option<T>, actual: Option<T>) -> Option<T> {
    min.filter(|min| actual.is_none_or(|actual| actual < *min))
}

/// The maximum, if the actual value may exceed it.
fn above<T: Ord + Copy>(max: Option<T>, actual: Option<T>) -> Option<T> {
    max.filter(|max| actual.is_none_or(|actual| actual > *max))
}

/// The used share of the memory, rounded up.
fn memory_usage_ppm(has: &Capacity) -> Option<u32> {
    let total = has.memory_total_bytes.filter(|bytes| *bytes > 0)?;
    Some(PPM - share_ppm(has.memory_available_bytes?, total))
}

/// Maps both names of Apple's system to `macos`.
pub(super) fn canonical_platform(platform: &str) -> &str {
    match platform {
        "darwin" => "macos",
        other => other,
    }
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.into())
}

fn missing(needed: &BTreeSet<String>, has: &BTreeSet<String>) -> Vec<String> {
    needed.difference(has).cloned().collect()
}
