//! Describes a run explicitly: every device, task and fault drawn from a seed, so that they can be changed, saved and
//! run again.

use crate::class::FaultClass;
use crate::clock::{DeviceClock, TrueMicros};
use crate::fault::TimedFault;
use crate::plan::RunPlan;
use crate::rng::SimRng;
use crate::trace::TraceDetail;
use crate::workload::TaskScript;
use crate::world::SimWorld;
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// All parts of a run.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Scenario {
    /// The seed from which it was drawn.
    pub seed: u64,
    /// Determines which promises are checked and which faults are active all the time.
    pub class: FaultClass,
    /// Virtual seconds of work and faults, before everything is healed.
    pub seconds: u64,
    /// Devices exchange heartbeats as in a large cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub large: bool,
    /// The number of steps between two checks of the scheduler's internal invariants.
    pub check_every: u64,
    /// Virtual time by which the end of every accepted task must have been reported, even if some faults are not yet
    /// repaired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub told_by: Option<TrueMicros>,
    /// How long all devices keep ended tasks, if that is not what the class says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<TrueMicros>,
    /// Random streams for the network, disks, attempts, the order of effects, and clients.
    pub dice: [SimRng; 5],
    /// The devices.
    pub devices: Vec<MachineSetup>,
    /// The clients' scripts by number; a missing number stands for a script that does nothing.
    pub scripts: BTreeMap<usize, TaskScript>,
    /// Faults in order of time, including the first start of each device.
    pub faults: Vec<TimedFault>,
}

/// The state of a device at the beginning.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MachineSetup {
    /// Its name.
    pub id: ReadableId,
    /// Its clocks.
    pub clock: DeviceClock,
    /// How many attempts it runs at the same time.
    pub slots: u32,
    /// Its CPU load at the beginning, in parts per million.
    pub cpu_usage_ppm: u32,
    /// It runs on battery at the beginning.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub battery: bool,
    /// It stores schedules and services, but acts on none, like a device that does not know a schedule's time zone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_passive: bool,
    /// Seconds by which its time zone data put the clock ahead of that of other devices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone_ahead_s: Option<i32>,
    /// The speed that it advertises, and at which it runs commands. Without one, it runs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub speed_permille: Option<u32>,
    /// Its sandbox keeps commands from side effects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub confines: bool,
    /// It follows rules 27d to 27f. In a scenario, all devices do, or none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspends: bool,
    /// Its owner has set no number of tasks, so its long commands share their slots.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_default_slots: bool,
    /// It has one core, and follows rule 26c.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub watches_cpu: bool,
    /// The makers of its GPUs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gpus: Vec<String>,
    /// Its free memory, if that is not the usual. It has twice as much in total.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
    /// The devices that it knows as members.
    pub knows: Vec<usize>,
}

impl Scenario {
    /// The scenario drawn from a plan.
    #[must_use]
    pub fn of(plan: &RunPlan) -> Self {
        SimWorld::new(plan.clone(), TraceDetail::Hash, None).into_scenario()
    }

    /// A script that does nothing, for a missing number.
    #[must_use]
    pub(crate) fn nothing() -> TaskScript {
        TaskScript { at: TrueMicros::MAX, ..TaskScript::default() }
    }
}

/// A device's id in readable form.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReadableId(pub DeviceId);

impl Serialize for ReadableId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{:032x}", u128::from_be_bytes(self.0.0)))
    }
}

impl<'de> Deserialize<'de> for ReadableId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let id = u128::from_str_radix(&text, 16).map_err(serde::de::Error::custom)?;
        Ok(Self(DeviceId(id.to_be_bytes())))
    }
}

/// A task's specification in readable form, as far as the simulator's clients use it.
pub(crate) mod wish {
    use super::ReadableId;
    use rc_scheduler::{Backoff, DeviceId, Priority, Requirements, RetryPolicy, TaskSpec, TimeSpan};
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    struct ReadableSpec {
        kind: String,
        priority: String,
        timeout: u64,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        exclusive: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        gpu: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        memory: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cores_milli: Option<u32>,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        extra: String,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        tags: Vec<String>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        side_effects: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        speculative: bool,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        only: Vec<ReadableId>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        never: Vec<ReadableId>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        submitter: Option<String>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        permissions: Vec<String>,
        retries: u32,
        backoff: String,
        delay: u64,
        delay_max: u64,
        /// Missing in traces older than the field.
        #[serde(default)]
        crashes: u32,
    }

    pub(crate) fn serialize<S: Serializer>(spec: &TaskSpec, serializer: S) -> Result<S::Ok, S::Error> {
        let names = |ids: &std::collections::BTreeSet<DeviceId>| ids.iter().copied().map(ReadableId).collect();
        let wish = ReadableSpec {
            kind: spec.task_type.clone(),
            priority: spec.priority.to_string(),
            timeout: spec.timeout.0,
            exclusive: spec.requirements.exclusive,
            gpu: spec.requirements.requires_gpu,
            memory: spec.requirements.min_memory_bytes,
            cores_milli: spec.requirements.min_cpu_cores_milli,
            extra: String::from_utf8_lossy(&spec.extra).into_owned(),
            tags: spec.requirements.required_tags.iter().cloned().collect(),
            side_effects: spec.side_effects,
            speculative: spec.speculative,
            only: names(&spec.requirements.only_devices),
            never: names(&spec.requirements.exclude_devices),
            key: spec.idempotency_key.clone(),
            submitter: spec.submitter.clone(),
            permissions: spec.required_permissions.iter().cloned().collect(),
            retries: spec.retry.max_retries,
            backoff: spec.retry.backoff.to_string(),
            delay: spec.retry.base_delay.0,
            delay_max: spec.retry.max_delay.0,
            crashes: spec.retry.crash_limit,
        };
        wish.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<TaskSpec, D::Error> {
        let wish = ReadableSpec::deserialize(deserializer)?;
        let unknown = |word: &str| D::Error::custom(format!("{word}: unknown word"));
        Ok(TaskSpec {
            priority: Priority::from_word(&wish.priority).ok_or_else(|| unknown(&wish.priority))?,
            timeout: TimeSpan(wish.timeout),
            requirements: Requirements {
                exclusive: wish.exclusive,
                requires_gpu: wish.gpu,
                min_memory_bytes: wish.memory,
                min_cpu_cores_milli: wish.cores_milli,
                required_tags: wish.tags.into_iter().collect(),
                only_devices: wish.only.into_iter().map(|name| name.0).collect(),
                exclude_devices: wish.never.into_iter().map(|name| name.0).collect(),
                ..Requirements::default()
            },
            retry: RetryPolicy {
                max_retries: wish.retries,
                backoff: Backoff::from_word(&wish.backoff).ok_or_else(|| unknown(&wish.backoff))?,
                base_delay: TimeSpan(wish.delay),
                max_delay: TimeSpan(wish.delay_max),
                retry_on: None,
                crash_limit: wish.crashes,
            },
            task_type: wish.kind,
            extra: wish.extra.into_bytes().into(),
            side_effects: wish.side_effects,
            speculative: wish.speculative,
            idempotency_key: wish.key,
            submitter: wish.submitter,
            required_permissions: wish.permissions.into_iter().collect(),
            ..TaskSpec::idempotent()
        })
    }
}
