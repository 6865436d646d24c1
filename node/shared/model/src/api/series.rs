//! Recent values of this device's metrics, for charts.

use serde::{Deserialize, Serialize};

/// The metrics of a period. Lists have one value for each step, the newest last; `null` is unknown.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct SeriesView {
    /// The time from one value to the next.
    pub step_seconds: u64,
    /// The time of the newest value; `None` before there is one.
    pub to: Option<String>,
    /// This device's metrics.
    pub series: Vec<MeasureView>,
    /// The load of all devices, as this one has heard it. Only for the last hour.
    pub devices: Vec<DeviceSeriesView>,
}

/// One metric.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[expect(missing_docs, reason = "the field names are clear")]
pub struct MeasureView {
    pub name: String,
    /// `application network storage device`.
    pub group: String,
    pub unit: String,
    pub values: Vec<Option<f64>>,
}

/// A device's load in percent.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[expect(missing_docs, reason = "the names are those of the device")]
pub struct DeviceSeriesView {
    pub device_id: String,
    pub cpu_usage: Vec<Option<u8>>,
    pub memory_usage: Vec<Option<u8>>,
}
