//! The request and the answer of a simulation.

use super::DeviceNames;
use crate::forecast::{AddedDevice, ClusterForecast, EstimateBasis, ForecastChanges};
use crate::reasons::{CodedReason, ReasonKind};
use crate::task::request::number::{InvalidRequest, scaled, scaled_u32, seconds, text, texts, word};
use crate::task::request::requirements::{GB_BYTES, MBPS_MAX, arch, platform};
use crate::task::request::{WORD_BYTES_MAX, or_default};
use crate::task_types::offered;
use rc_scheduler::{Capacity, DeviceId, Role};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const CHANGES_MAX: usize = 64;
const SLOTS_MAX: u32 = 1_024;

/// A simulation: devices to add or remove, and the tasks to run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct SimulateRequest {
    /// Devices to leave out: names or ids.
    #[serde(deserialize_with = "or_default")]
    #[cfg_attr(test, schemars(length(max = CHANGES_MAX)))]
    pub without: Vec<String>,
    /// Devices to add.
    #[serde(deserialize_with = "or_default")]
    #[cfg_attr(test, schemars(length(max = CHANGES_MAX)))]
    pub add: Vec<ExtraRequest>,
    /// Replay tasks that were submitted within this many seconds and have ended, instead of running the open ones.
    #[cfg_attr(test, schemars(range(min = 0, max = crate::conventions::SECONDS_MAX)))]
    pub replay: Option<f64>,
}

/// A hypothetical device.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the names are those of a device's own record")]
pub struct ExtraRequest {
    /// Copy this device's properties and speed; other fields override them.
    pub like: Option<String>,
    #[cfg_attr(test, schemars(length(min = 1, max = WORD_BYTES_MAX)))]
    pub name: Option<String>,
    #[cfg_attr(test, schemars(range(min = 0, max = 4_096)))]
    pub cpu_cores: Option<f64>,
    #[cfg_attr(test, schemars(range(min = 0, max = 1_048_576)))]
    pub memory_gb: Option<f64>,
    #[cfg_attr(test, schemars(range(min = 0, max = 1_048_576)))]
    pub storage_gb: Option<f64>,
    #[cfg_attr(test, schemars(range(min = 1, max = SLOTS_MAX)))]
    pub max_concurrent_tasks: Option<u32>,
    pub platform: Option<String>,
    #[cfg_attr(test, schemars(length(min = 1, max = WORD_BYTES_MAX)))]
    pub arch: Option<String>,
    pub role: Option<String>,
    #[cfg_attr(test, schemars(length(max = CHANGES_MAX), inner(length(min = 1, max = WORD_BYTES_MAX))))]
    pub tags: Option<Vec<String>>,
    #[cfg_attr(test, schemars(length(max = CHANGES_MAX), inner(length(min = 1, max = WORD_BYTES_MAX))))]
    pub sensors: Option<Vec<String>>,
    pub gpu: Option<bool>,
    pub internet: Option<bool>,
    #[cfg_attr(test, schemars(range(min = 0, max = MBPS_MAX)))]
    pub bandwidth_mbps: Option<f64>,
    #[cfg_attr(test, schemars(length(max = CHANGES_MAX), inner(length(min = 1, max = WORD_BYTES_MAX))))]
    pub task_types: Option<Vec<String>>,
    #[cfg_attr(test, schemars(length(max = CHANGES_MAX), inner(length(min = 1, max = WORD_BYTES_MAX))))]
    pub permissions: Option<Vec<String>>,
}

impl SimulateRequest {
    /// Resolves names of devices; `device` finds a device by name, `capacity` returns its properties.
    ///
    /// # Errors
    /// Names the invalid field.
    pub fn resolve(
        self,
        device: &dyn Fn(&str) -> Result<DeviceId, String>,
        capacity: &dyn Fn(DeviceId) -> Option<Capacity>,
    ) -> Result<ForecastChanges, InvalidRequest> {
        if self.without.len() > CHANGES_MAX || self.add.len() > CHANGES_MAX {
            return Err(InvalidRequest::new("add", format!("at most {CHANGES_MAX} devices can be added or removed")));
        }
        let find = |field: &str, name: &str| device(name.trim()).map_err(|why| InvalidRequest::new(field, why));
        let without = self.without.iter().map(|name| find("without", name)).collect::<Result<_, _>>()?;
        let add = self.add.into_iter().map(|extra| extra.resolve(&find, capacity)).collect::<Result<_, _>>()?;
        Ok(ForecastChanges { without, add, replay: seconds("replay", self.replay, false)? })
    }
}

impl ExtraRequest {
    fn resolve(
        self,
        find: &dyn Fn(&str, &str) -> Result<DeviceId, InvalidRequest>,
        capacity: &dyn Fn(DeviceId) -> Option<Capacity>,
    ) -> Result<AddedDevice, InvalidRequest> {
        let like = self.like.as_deref().map(|name| find("add.like", name)).transpose()?;
        let mut has = like.and_then(capacity).unwrap_or_else(|| Capacity {
            platform: "linux".to_owned(),
            role: Some(Role::Worker),
            max_concurrent_tasks: 5,
            task_types: offered(true).map(str::to_owned).collect(),
            ..Capacity::default()
        });

        has.cpu_usage_ppm = Some(0);
        has.blocked.clear();
        has.blocked_until_wall_ms.clear();
        has.name = match self.name {
            Some(name) => text("add.name", name, WORD_BYTES_MAX)?,
            None if has.name.is_empty() => "another".to_owned(),
            None => format!("{}+", has.name),
        };

        let words = |field: &str, values: Vec<String>| texts::<BTreeSet<_>>(field, values, CHANGES_MAX);
        if let Some(cores) = scaled_u32("add.cpu_cores", self.cpu_cores, 4_096.0, 1_000.0)? {
            has.cpu_cores_milli = Some(cores);
        }

        if let Some(bytes) = scaled("add.memory_gb", self.memory_gb, 1_048_576.0, GB_BYTES)? {
            has.memory_total_bytes = Some(bytes);
            has.memory_available_bytes = Some(bytes);
        }

        if let Some(bytes) = scaled("add.storage_gb", self.storage_gb, 1_048_576.0, GB_BYTES)? {
            has.storage_total_bytes = Some(bytes);
            has.storage_available_bytes = Some(bytes);
        }

        if let Some(slots) = self.max_concurrent_tasks {
            if !(1..=SLOTS_MAX).contains(&slots) {
                return Err(InvalidRequest::new("add.max_concurrent_tasks", format!("must be 1 to {SLOTS_MAX}")));
            }
            has.max_concurrent_tasks = slots;
        }

        if let Some(role) = self.role {
            has.role = Some(word("add.role", &role, Role::ALL, Role::from_word, Role::word)?);
        }

        if let Some(name) = self.platform {
            has.platform = platform("add.platform", name)?;
        }

        if let Some(name) = self.arch {
            has.arch = arch("add.arch", name)?;
        }

        has.gpu = self.gpu.or(has.gpu);
        has.internet = self.internet.or(has.internet);
        if let Some(kbps) = scaled("add.bandwidth_mbps", self.bandwidth_mbps, MBPS_MAX, 1_000.0)? {
            has.bandwidth_kbps = Some(kbps);
        }

        if let Some(sensors) = self.sensors {
            has.sensors = Some(words("add.sensors", sensors)?);
        }

        if let Some(tags) = self.tags {
            has.tags = words("add.tags", tags)?;
        }

        if let Some(types) = self.task_types {
            has.task_types = words("add.task_types", types)?;
        }

        if let Some(permissions) = self.permissions {
            has.permissions = words("add.permissions", permissions)?;
            has.permissions.extend(crate::capabilities::all().map(str::to_owned));
        }

        Ok(AddedDevice { capacity: has, like })
    }
}

/// The forecast for today's devices and with the changes.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SimulateView {
    /// With today's devices.
    pub as_it_is: ForecastView,
    /// With the changes; `null` if none were requested.
    pub changed: Option<ForecastView>,
    /// For a replay: the seconds from the first submission to the last end, as recorded.
    pub recorded_makespan: Option<f64>,
    /// Whether the cluster has more tasks than were simulated.
    pub more: bool,
}

/// One simulated run.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ForecastView {
    /// Seconds until the last task has ended.
    pub makespan: f64,
    /// Average seconds that a task waits.
    pub wait_mean: f64,
    /// Number of tasks that would run.
    pub fit: usize,
    /// The forecast for each task.
    pub tasks: Vec<TaskForecastView>,
}

/// The forecast for a task.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TaskForecastView {
    /// The task's id.
    pub task_id: String,
    /// The task's type.
    pub task_type: String,
    /// The device that would run it.
    pub device: Option<String>,
    /// Seconds from now; in a replay, from the first submission. Open tasks count as submitted now.
    pub submitted: f64,
    /// Start, in the same seconds.
    pub starts: Option<f64>,
    /// End, in the same seconds.
    pub ends: Option<f64>,
    /// Why it would never run.
    pub misfit: Option<String>,
    /// The reason with its code, in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<CodedReason>,
    /// The source of its running time.
    pub run_time_from: String,
    /// The same with its code, in plain words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_time_basis: Option<CodedReason>,
}

impl ForecastView {
    /// Converts a forecast, with the devices' names.
    #[must_use]
    pub fn new(forecast: &ClusterForecast, names: &dyn DeviceNames) -> Self {
        let seconds = |ms: u64| ms as f64 / 1_000.0;
        let tasks: Vec<_> = forecast
            .tasks
            .iter()
            .map(|task| TaskForecastView {
                task_id: task.task.to_string(),
                task_type: task.task_type.clone(),
                device: task.runs.map(|(device, ..)| names.name(device)),
                submitted: seconds(task.submitted_ms),
                starts: task.runs.map(|(_, from, _)| seconds(from)),
                ends: task.runs.map(|(.., until)| seconds(until)),
                misfit: task.misfit.clone(),
                cause: task.cause.clone(),
                run_time_basis: task.runs.map(|_| run_time_basis(task.basis).into()),
                run_time_from: match task.basis {
                    _ if task.runs.is_none() => String::new(),
                    EstimateBasis::Own => "its own run".to_owned(),
                    EstimateBasis::There(runs) => format!("{runs} run{} there", plural(runs)),
                    EstimateBasis::Elsewhere(runs) => format!("{runs} run{} elsewhere", plural(runs)),
                    EstimateBasis::Timeout => "no record: its timeout".to_owned(),
                },
            })
            .collect();

        let waits: Vec<_> = tasks.iter().filter_map(|task| Some((task.starts? - task.submitted).max(0.0))).collect();
        let wait_mean = if waits.is_empty() { 0.0 } else { waits.iter().sum::<f64>() / waits.len() as f64 };
        Self { makespan: seconds(forecast.makespan_ms), wait_mean, fit: waits.len(), tasks }
    }
}

const fn run_time_basis(basis: EstimateBasis) -> ReasonKind {
    match basis {
        EstimateBasis::Own => ReasonKind::OwnRun,
        EstimateBasis::There(runs) => ReasonKind::RunsThere { runs },
        EstimateBasis::Elsewhere(runs) => ReasonKind::RunsElsewhere { runs },
        EstimateBasis::Timeout => ReasonKind::NoRuns,
    }
}

const fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}
