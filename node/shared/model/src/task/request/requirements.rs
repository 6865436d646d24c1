//! A task's requirements as JSON and as flags: parsed from a request, and written again for `show`.

use super::number::{InvalidRequest, count, scaled, scaled_u32, seconds, text, texts, word};
use super::{WORD_BYTES_MAX, or_default};
use crate::conventions::NO_TIMEOUT;
use crate::task::quantity::QuantityKind;
use rc_node_base::suggest::nearest;
use rc_node_base::units::{UnitError, parse_number, parse_percent, parse_size_in};
use rc_scheduler::reservation::Reservation;
use rc_scheduler::{DeviceId, Requirements, Role, TaskSpec, TimeSpan};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Bytes per GB in `min_memory_gb` and `min_storage_gb`: 2^30, as memory is sold and as Retire-Cluster counted.
pub const GB_BYTES: f64 = 1_073_741_824.0;

const CORES_MAX: f64 = 4_096.0;
const GB_MAX: f64 = 1_048_576.0;
pub(crate) const MBPS_MAX: f64 = 1_000_000.0;
const PPM_OF_PERCENT: f64 = 10_000.0;
const LIST_MAX: usize = 64;
const DEVICES_MAX: usize = 1_024;
const HEADING: &str = "Requirements";

/// Words for people about requirements, by field: the property that it asks for, and the words around a device's value;
/// the needed value follows.
pub(crate) const PROPERTY_WORDS: &[(&str, &str, &str, &str)] = &[
    ("min_cpu_cores", "number of CPU cores", "has ", " CPU cores, the task needs "),
    ("min_memory_gb", "free memory", "has ", " GiB of free memory, the task needs "),
    ("min_storage_gb", "free storage", "has ", " GiB of free storage, the task needs "),
    ("min_cpu_available", "idle CPU share", "CPU is ", " idle, the task needs "),
    ("required_platform", "operating system", "runs ", ", the task needs "),
    ("required_arch", "architecture", "has the architecture ", ", the task needs "),
    ("required_role", "role", "has the role ", ", the task needs "),
    ("max_cpu_usage", "CPU usage", "CPU usage is ", ", the limit is "),
    ("max_memory_usage", "memory usage", "memory usage is ", ", the limit is "),
    ("requires_gpu", "GPU", "", ""),
    ("requires_internet", "Internet access", "", ""),
    ("bandwidth_mbps", "bandwidth", "has ", " Mbit/s, the task needs "),
];

/// Words for people about the first twelve requirements: the field, its property, and the words around a device's value.
// The length is part of a public type, so later requirements stay out.
pub const REQUIREMENT_WORDS: [(&str, &str, &str, &str); 12] = match PROPERTY_WORDS.first_chunk() {
    Some(first) => *first,
    None => unreachable!(),
};

/// A field of `requirements`.
pub struct RequirementField {
    /// Its name in JSON.
    pub name: &'static str,
    /// The type of its value.
    pub value: RequirementValue,
    /// Set if `rc-node mcp` offers it to assistants: its description, or nothing if the name says it all.
    pub for_assistants: Option<&'static str>,
}

/// The type of a requirement's value.
#[derive(Clone, Copy)]
pub enum RequirementValue {
    /// A string.
    Text,
    /// A list of strings.
    Texts,
    /// A number or a boolean, which may also be written as text.
    Quantity(QuantityKind),
}

/// Every field of [`RequirementsRequest`].
pub const REQUIREMENT_FIELDS: &[RequirementField] = {
    use QuantityKind::{Gigabytes, Number, Percent, Seconds, Switch};
    use RequirementValue::{Quantity, Text, Texts};
    const fn field(
        name: &'static str,
        value: RequirementValue,
        for_assistants: Option<&'static str>,
    ) -> RequirementField {
        RequirementField { name, value, for_assistants }
    }
    &[
        field("min_cpu_cores", Quantity(Number), Some("")),
        field("cores", Quantity(Number), Some("CPU cores to reserve")),
        field("min_memory_gb", Quantity(Gigabytes), Some("")),
        field("min_storage_gb", Quantity(Gigabytes), Some("")),
        field("min_cpu_available", Quantity(Percent), None),
        field("required_platform", Text, Some("linux, android, macos or windows")),
        field("required_arch", Text, Some("e.g. x86_64 or aarch64")),
        field("required_role", Text, None),
        field("required_tags", Texts, Some("Tags that the owner gave the device")),
        field("max_cpu_usage", Quantity(Percent), None),
        field("max_memory_usage", Quantity(Percent), None),
        field("requires_gpu", Quantity(Switch), Some("")),
        field("gpu_maker", Text, None),
        field("requires_internet", Quantity(Switch), Some("")),
        field("gpu_required", Quantity(Switch), None),
        field("internet_required", Quantity(Switch), None),
        field("bandwidth_mbps", Quantity(Number), None),
        field("requires_sensors", Texts, None),
        field("exclusive", Quantity(Switch), None),
        field("exclude_devices", Texts, None),
        field("only_devices", Texts, Some("Names of devices")),
        field("timeout_seconds", Quantity(Seconds), None),
        field("max_retries", Quantity(Number), None),
    ]
};

/// All fields are optional.
// Doc comments go into the description of the API, `help` into that of the flags.
#[derive(Debug, Clone, Default, Deserialize, Serialize, clap::Args)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the names explain themselves")]
pub struct RequirementsRequest {
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "N", value_parser = parse_number)]
    #[arg(help_heading = HEADING, help = "Minimum number of CPU cores")]
    #[cfg_attr(test, schemars(range(min = 0, max = CORES_MAX)))]
    min_cpu_cores: Option<f64>,
    /// CPU cores that are reserved for the task.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "N", value_parser = parse_number)]
    #[arg(help_heading = HEADING, help = "Reserve N CPU cores; RC_CORES and OMP_NUM_THREADS tell the command")]
    #[cfg_attr(test, schemars(range(min = 0, max = CORES_MAX)))]
    cores: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long = "memory", aliases = ["min-memory-gb", "min-memory"], value_name = "SIZE", value_parser = gigabytes)]
    #[arg(help_heading = HEADING, help = "Reserve this much of the free memory, e.g. 512MiB; a number without a unit is in GiB (2^30 bytes), 1GB is 10^9 bytes")]
    #[cfg_attr(test, schemars(range(min = 0, max = GB_MAX)))]
    min_memory_gb: Option<f64>,
    /// Free storage, in GiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long = "min-storage", aliases = ["min-storage-gb"], value_name = "SIZE", value_parser = gigabytes)]
    #[arg(help_heading = HEADING, help = "Minimum free storage, e.g. 20GB; a number without a unit is in GiB")]
    #[cfg_attr(test, schemars(range(min = 0, max = GB_MAX)))]
    pub min_storage_gb: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent)]
    #[arg(help_heading = HEADING, help = "Minimum idle share of the CPU, e.g. 50%")]
    #[cfg_attr(test, schemars(range(min = 0, max = 100)))]
    min_cpu_available: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long = "platform", aliases = ["required-platform"], value_name = "NAME")]
    #[arg(help_heading = HEADING, help = "The operating system: linux, android, windows or macos")]
    required_platform: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long = "arch", aliases = ["required-arch"], value_name = "NAME")]
    #[arg(help_heading = HEADING, help = "The CPU architecture: x86_64, aarch64, armv7, … or what `uname -m` prints on the device")]
    #[cfg_attr(test, schemars(length(min = 1, max = WORD_BYTES_MAX)))]
    required_arch: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long = "role", aliases = ["required-role"], value_name = "ROLE")]
    #[arg(help_heading = HEADING, help = "The device's role: worker, compute, storage or mobile")]
    required_role: Option<String>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    #[arg(long = "tag", aliases = ["required-tags", "required-tag"], value_name = "TAG", value_delimiter = ',')]
    #[arg(help_heading = HEADING, help = "Tags that the device must have, all of them, separated by commas")]
    #[cfg_attr(test, schemars(length(max = LIST_MAX), inner(length(min = 1, max = WORD_BYTES_MAX))))]
    required_tags: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent)]
    #[arg(help_heading = HEADING, help = "Maximum CPU usage of the device when the task is placed")]
    #[cfg_attr(test, schemars(range(min = 0, max = 100)))]
    max_cpu_usage: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent)]
    #[arg(help_heading = HEADING, help = "Maximum memory usage of the device when the task is placed")]
    #[cfg_attr(test, schemars(range(min = 0, max = 100)))]
    max_memory_usage: Option<f64>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    #[arg(long = "gpu", aliases = ["requires-gpu"])]
    #[arg(help_heading = HEADING, help = "Require a GPU")]
    requires_gpu: bool,
    /// Requires a GPU of this maker. It is shown as the tag `gpu:MAKER`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "NAME")]
    #[arg(help_heading = HEADING, help = "Require a GPU of this maker: nvidia, amd, intel, apple, or a driver such as v3d")]
    #[cfg_attr(test, schemars(length(min = 1, max = WORD_BYTES_MAX - rc_scheduler::Capacity::GPU_MAKER_TAG.len())))]
    gpu_maker: Option<String>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    #[arg(long = "internet", aliases = ["requires-internet"])]
    #[arg(help_heading = HEADING, help = "Require Internet access")]
    requires_internet: bool,
    /// Retire-Cluster's other name of `requires_gpu`. No alias, because programs send both.
    #[serde(skip_serializing)]
    #[arg(skip)]
    gpu_required: Option<bool>,
    /// Retire-Cluster's other name of `requires_internet`.
    #[serde(skip_serializing)]
    #[arg(skip)]
    internet_required: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(long, value_name = "MBPS", value_parser = parse_number)]
    #[arg(help_heading = HEADING, help = "Minimum network bandwidth")]
    #[cfg_attr(test, schemars(range(min = 0, max = MBPS_MAX)))]
    bandwidth_mbps: Option<f64>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    #[arg(long = "sensor", aliases = ["requires-sensors"], value_name = "NAME", value_delimiter = ',')]
    #[arg(help_heading = HEADING, help = "Sensors that the device must have, all of them, e.g. gps,camera")]
    #[cfg_attr(test, schemars(length(max = LIST_MAX), inner(length(min = 1, max = WORD_BYTES_MAX))))]
    requires_sensors: Vec<String>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    #[arg(long)]
    #[arg(help_heading = HEADING, help = "Run alone: the device finishes its other tasks first and starts no others meanwhile")]
    exclusive: bool,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    #[arg(long, aliases = ["exclude-device"], value_name = "DEVICE", value_delimiter = ',')]
    #[arg(help_heading = HEADING, help = "Never run on these devices: names or ids, separated by commas")]
    #[cfg_attr(test, schemars(length(max = DEVICES_MAX)))]
    pub exclude_devices: Vec<String>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    #[arg(long, aliases = ["only-device", "device"], value_name = "DEVICE", value_delimiter = ',')]
    #[arg(help_heading = HEADING, help = "Run only on these devices: names or ids, separated by commas")]
    #[cfg_attr(test, schemars(length(max = DEVICES_MAX)))]
    pub only_devices: Vec<String>,
    /// Longest run of one attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(skip)]
    #[cfg_attr(test, schemars(range(min = 0.001, max = crate::conventions::SECONDS_MAX)))]
    pub timeout_seconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[arg(skip)]
    #[cfg_attr(test, schemars(range(max = super::retry::RETRIES_MAX)))]
    #[doc(hidden)]
    pub max_retries: Option<u32>,
}

impl RequirementsRequest {
    /// Whether the flags ask for a GPU.
    pub const fn has_gpu_flag(&self) -> bool {
        self.requires_gpu || self.gpu_maker.is_some()
    }

    /// The fields that are lists of names.
    pub fn name_lists(&mut self) -> Vec<&mut Vec<String>> {
        vec![&mut self.only_devices, &mut self.exclude_devices, &mut self.required_tags, &mut self.requires_sensors]
    }

    /// The time limit of one attempt.
    pub(crate) fn timeout(&self) -> Result<TimeSpan, InvalidRequest> {
        let given = seconds("requirements.timeout_seconds", self.timeout_seconds, true)?;
        Ok(given.unwrap_or(NO_TIMEOUT))
    }

    /// The cores that the task reserves, in thousandths.
    pub(crate) fn cores_milli(&self) -> Result<Option<u32>, InvalidRequest> {
        Ok(scaled_u32("requirements.cores", self.cores, CORES_MAX, 1_000.0)?.filter(|milli| *milli > 0))
    }

    /// Converts the requirements for the scheduler; `device` finds a device by name.
    pub(crate) fn resolve(
        self,
        device: &dyn Fn(&str) -> Result<DeviceId, String>,
    ) -> Result<Requirements, InvalidRequest> {
        let cores = self.cores_milli()?;
        let gb = |field, value| scaled(field, value, GB_MAX, GB_BYTES);
        let percent = |field, value| scaled_u32(field, value, 100.0, PPM_OF_PERCENT);
        let role = |role: String| {
            let field = "requirements.required_role";
            word(field, &role, Role::ALL, Role::from_word, Role::word)
        };
        let words = |field, values| texts::<BTreeSet<_>>(field, values, LIST_MAX);
        let exclude_devices = devices("requirements.exclude_devices", &self.exclude_devices, device)?;
        let only_devices = devices("requirements.only_devices", &self.only_devices, device)?;
        if !only_devices.is_empty() && only_devices.is_subset(&exclude_devices) {
            let why = "lists only devices that `exclude_devices` excludes, so the task could never run";
            return Err(InvalidRequest::new("requirements.only_devices", why));
        }

        let platform = |name| platform("requirements.required_platform", name);
        let arch = |name| arch("requirements.required_arch", name);
        let maker =
            self.gpu_maker.map(|maker| text("requirements.gpu_maker", maker.trim().to_lowercase(), WORD_BYTES_MAX));
        let maker = maker.transpose()?.map(|maker| format!("{}{maker}", rc_scheduler::Capacity::GPU_MAKER_TAG));
        let requires_gpu = self.requires_gpu || self.gpu_required == Some(true) || maker.is_some();

        Ok(Requirements {
            min_cpu_cores_milli: scaled_u32("requirements.min_cpu_cores", self.min_cpu_cores, CORES_MAX, 1_000.0)?
                .max(cores),
            min_memory_bytes: gb("requirements.min_memory_gb", self.min_memory_gb)?,
            min_storage_bytes: gb("requirements.min_storage_gb", self.min_storage_gb)?,
            min_cpu_available_ppm: percent("requirements.min_cpu_available", self.min_cpu_available)?,
            required_platform: self.required_platform.map(platform).transpose()?,
            required_arch: self.required_arch.map(arch).transpose()?,
            required_role: self.required_role.map(role).transpose()?,
            required_tags: words("requirements.required_tags", self.required_tags.into_iter().chain(maker).collect())?,
            max_cpu_usage_ppm: percent("requirements.max_cpu_usage", self.max_cpu_usage)?,
            max_memory_usage_ppm: percent("requirements.max_memory_usage", self.max_memory_usage)?,
            requires_gpu,
            requires_internet: self.requires_internet || self.internet_required == Some(true),
            bandwidth_kbps: scaled("requirements.bandwidth_mbps", self.bandwidth_mbps, MBPS_MAX, 1_000.0)?,
            requires_sensors: words("requirements.requires_sensors", self.requires_sensors)?,
            enforced: BTreeSet::new(),
            exclusive: self.exclusive,
            exclude_devices,
            only_devices,
        })
    }

    /// Converts the scheduler's requirements back into the form of a request.
    pub(crate) fn describe(spec: &TaskSpec, name: &dyn Fn(DeviceId) -> String) -> Self {
        let requirements = &spec.requirements;
        let timeout = spec.timeout;
        let reserved = Reservation::of(spec).cores_milli;
        let percent = |ppm: u32| f64::from(ppm) / PPM_OF_PERCENT;
        let gb = |bytes: u64| bytes as f64 / GB_BYTES;
        let list = |words: &BTreeSet<String>| words.iter().cloned().collect();
        let devices = |ids: &BTreeSet<DeviceId>| ids.iter().map(|id| name(*id)).collect();

        Self {
            cores: (reserved > 0).then(|| reserved as f64 / 1_000.0),
            min_cpu_cores: requirements
                .min_cpu_cores_milli
                .filter(|milli| reserved == 0 || u64::from(*milli) > reserved)
                .map(|milli| f64::from(milli) / 1_000.0),
            min_memory_gb: requirements.min_memory_bytes.map(gb),
            min_storage_gb: requirements.min_storage_bytes.map(gb),
            min_cpu_available: requirements.min_cpu_available_ppm.map(percent),
            required_platform: requirements.required_platform.clone(),
            required_arch: requirements.required_arch.clone(),
            required_role: requirements.required_role.map(|role| role.word().to_owned()),
            required_tags: list(&requirements.required_tags),
            max_cpu_usage: requirements.max_cpu_usage_ppm.map(percent),
            max_memory_usage: requirements.max_memory_usage_ppm.map(percent),
            requires_gpu: requirements.requires_gpu,
            requires_internet: requirements.requires_internet,
            gpu_maker: None,
            gpu_required: None,
            internet_required: None,
            bandwidth_mbps: requirements.bandwidth_kbps.map(|kbps| kbps as f64 / 1_000.0),
            requires_sensors: list(&requirements.requires_sensors),
            exclusive: requirements.exclusive,
            exclude_devices: devices(&requirements.exclude_devices),
            only_devices: devices(&requirements.only_devices),
            timeout_seconds: Some(timeout.0 as f64 / 1_000_000.0),
            max_retries: None,
        }
    }
}

/// Parses a size into GiB (2^30 bytes), the unit of the request; a number without a unit is in GiB.
fn gigabytes(text: &str) -> Result<f64, UnitError> {
    // Below 2^53, so the quotient by a power of two is exact.
    parse_size_in(text, GB_BYTES).map(|bytes| bytes as f64 / GB_BYTES)
}

/// Normalises a platform's name to the one that devices report.
pub(crate) fn platform(field: &str, value: String) -> Result<String, InvalidRequest> {
    const KNOWN: [&str; 4] = ["linux", "android", "windows", "macos"];
    let lower = value.trim().to_ascii_lowercase();
    let canonical = if lower == "darwin" { "macos" } else { &lower };
    word(field, canonical, &KNOWN, |text| KNOWN.into_iter().find(|known| *known == text), |known| known)
        .map(str::to_owned)
}

/// Normalises an architecture's name, also from `uname -m` or package names, to the one that devices report.
pub(crate) fn arch(field: &str, value: String) -> Result<String, InvalidRequest> {
    let lower = text(field, value.trim().to_ascii_lowercase(), WORD_BYTES_MAX)?;
    Ok(match lower.as_str() {
        "arm64" => "aarch64".into(),
        "amd64" | "x64" | "x86-64" => "x86_64".into(),
        // `armv8l` is what a 64-bit kernel reports to 32-bit programs.
        "armv7l" | "armv7a" | "armhf" | "armv8l" => "armv7".into(),
        "armv6l" => "armv6".into(),
        "i386" | "i586" | "x86" => "i686".into(),
        _ => match nearest(&lower, ["x86_64", "aarch64", "armv7", "armv6", "i686", "riscv64", "arm64", "amd64"]) {
            Some(meant) => {
                return Err(InvalidRequest::new(field, format!("{value:?} is unknown; did you mean {meant:?}?")));
            }
            None => lower,
        },
    })
}

/// Returns a made-up id for a device's name, where a request is only validated and no node can resolve names. Equal
/// names get equal ids.
///
/// # Errors
/// Never fails.
pub fn unseen_device(name: &str) -> Result<DeviceId, String> {
    let mut id = [0; 16];
    id.copy_from_slice(&blake3::hash(name.as_bytes()).as_bytes()[..16]);
    Ok(DeviceId(id))
}

fn devices(
    field: &str,
    names: &[String],
    device: &dyn Fn(&str) -> Result<DeviceId, String>,
) -> Result<BTreeSet<DeviceId>, InvalidRequest> {
    count(field, names.len(), DEVICES_MAX)?;
    names.iter().map(|name| device(name.trim()).map_err(|why| InvalidRequest::new(field, why))).collect()
}

#[cfg(test)]
mod tests {
    use super::super::fields::fields_of;
    use super::*;

    #[test]
    fn the_table_has_every_field() {
        let names: Vec<_> = REQUIREMENT_FIELDS.iter().map(|field| field.name).collect();
        assert_eq!(names, fields_of::<RequirementsRequest>());
    }
}
