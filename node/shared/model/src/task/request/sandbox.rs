//! Validates the sandbox settings of a request. The device that runs the task applies them.

use super::number::{InvalidRequest, count, scaled, text};
use super::or_default;
use crate::conventions::SECONDS_MAX;
use crate::task::limits::{NETWORK, SandboxOptions};
use crate::task_types::{PayloadNeeds, built_in};
use rc_node_base::units;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const PATHS_MAX: usize = 64;
const PATH_BYTES_MAX: usize = 4_096;
/// A lower limit is a forgotten unit.
const MEMORY_BYTES_MIN: u64 = 1_000_000;
/// A lower limit on files is a forgotten unit, too; 0 allows only empty files.
const FILE_BYTES_MIN: u64 = 1_000;
/// The least that the kernel enforces.
const CPU_PERCENT_MIN: f64 = 1.0;
/// Percent of one core; more than 100 means several cores.
const CPU_PERCENT_MAX: f64 = 409_600.0;

/// A size: a number of bytes, or a text such as `100MB`.
#[derive(Debug, Clone, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Size"))]
#[serde(untagged, expecting = "write a number of bytes, or a size such as \"100MB\"")]
pub enum SizeRequest {
    /// In bytes.
    Bytes(u64),
    /// With a unit.
    Text(String),
}

/// The sandbox settings of a request.
#[derive(Debug, Clone, Default, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct SandboxRequest {
    /// Whether the task may reach the network.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_network: Option<bool>,
    /// Whether the task may reach files outside its work directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allow_filesystem: Option<bool>,
    /// The files and directories that it asks for, as absolute paths.
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(length(max = PATHS_MAX), inner(length(min = 1, max = PATH_BYTES_MAX))))]
    pub allowed_paths: Vec<String>,
    /// Largest file that it may write.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("not" = {"type": "integer", "minimum": 1, "maximum": FILE_BYTES_MIN - 1})))]
    pub max_file_size: Option<SizeRequest>,
    /// Longest run, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = 0, max = SECONDS_MAX)))]
    pub max_execution_time: Option<f64>,
    /// Memory of all its processes together.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("minimum" = MEMORY_BYTES_MIN)))]
    pub memory_limit: Option<SizeRequest>,
    /// CPU time, in percent of one core.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(range(min = CPU_PERCENT_MIN, max = CPU_PERCENT_MAX)))]
    pub cpu_limit: Option<f64>,
}

impl SandboxRequest {
    /// Validates the settings and converts sizes to bytes.
    pub(crate) fn checked(self) -> Result<SandboxOptions, InvalidRequest> {
        count("sandbox.allowed_paths", self.allowed_paths.len(), PATHS_MAX)?;
        for path in &self.allowed_paths {
            text("sandbox.allowed_paths", path.clone(), PATH_BYTES_MAX)?;
        }

        scaled("sandbox.max_execution_time", self.max_execution_time, SECONDS_MAX, 1.0)?;
        scaled("sandbox.cpu_limit", self.cpu_limit, CPU_PERCENT_MAX, 1.0)?;
        if let Some(percent) = self.cpu_limit.filter(|percent| *percent < CPU_PERCENT_MIN) {
            let why = format!("{percent} % of one core is too little for any program; 50 is half a core");
            return Err(InvalidRequest::new("sandbox.cpu_limit", why));
        }

        if self.allow_filesystem == Some(false) && !self.allowed_paths.is_empty() {
            return Err(InvalidRequest::new(
                "sandbox.allowed_paths",
                "lists paths, but `allow_filesystem` is false; remove one of them",
            ));
        }

        if let Some(path) = self.allowed_paths.iter().find(|path| !path.starts_with('/')) {
            return Err(InvalidRequest::new("sandbox.allowed_paths", format!("{path:?} is not an absolute path")));
        }

        let file_bytes = bytes("sandbox.max_file_size", self.max_file_size)?;
        if let Some(bytes @ 1..FILE_BYTES_MIN) = file_bytes {
            let why = format!("{bytes} bytes are too few for most files; did you mean {bytes}MB?");
            return Err(InvalidRequest::new("sandbox.max_file_size", why));
        }

        let memory_bytes = bytes("sandbox.memory_limit", self.memory_limit)?;
        if let Some(bytes @ ..MEMORY_BYTES_MIN) = memory_bytes {
            let why = match bytes {
                0 => "no program can run without memory; leave the limit out to have none".to_owned(),
                _ => format!("{bytes} bytes are too few for any program; did you mean {bytes}MB?"),
            };
            return Err(InvalidRequest::new("sandbox.memory_limit", why));
        }

        Ok(SandboxOptions {
            allow_network: self.allow_network,
            allow_filesystem: self.allow_filesystem,
            allowed_paths: self.allowed_paths.into_iter().map(Into::into).collect(),
            file_bytes,
            seconds: self.max_execution_time,
            memory_bytes,
            cpu_percent: self.cpu_limit,
            writes: false,
        })
    }

    /// The permissions that these settings imply, in addition to those that the task names.
    pub(crate) fn permissions(&self) -> impl Iterator<Item = &'static str> {
        let network = self.allow_network == Some(true);
        let files = self.allow_filesystem == Some(true) || !self.allowed_paths.is_empty();
        [("network_access", network), ("read_files", files)]
            .into_iter()
            .filter(|(_, asked)| *asked)
            .map(|(name, _)| name)
    }
}

/// The limits that a device must be able to enforce for a task of this type. Built-in interpreters and clients enforce
/// their own limits on every device, so they need none; a ban on the network that they need is refused.
pub(crate) fn enforced(task_type: &str, needs: &[&str]) -> Result<BTreeSet<String>, InvalidRequest> {
    let Some(known) = built_in(task_type).filter(|known| known.own_limits) else {
        return Ok(needs.iter().copied().map(str::to_owned).collect());
    };
    if matches!(known.needs, PayloadNeeds::Host) && needs.contains(&NETWORK) {
        let why = format!("is false, but `{task_type}` needs the network");
        return Err(InvalidRequest::new("sandbox.allow_network", why));
    }
    Ok(BTreeSet::new())
}

fn bytes(field: &str, size: Option<SizeRequest>) -> Result<Option<u64>, InvalidRequest> {
    size.map(|size| match size {
        SizeRequest::Bytes(bytes) => Ok(bytes),
        SizeRequest::Text(text) => {
            units::parse_size(&text).map_err(|error| InvalidRequest::new(field, error.to_string()))
        }
    })
    .transpose()
}
