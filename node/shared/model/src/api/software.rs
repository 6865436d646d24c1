//! The software that tasks name in `with`: its versions, the devices that have it, and what is being done to get it.

use serde::{Deserialize, Serialize};

/// The software of the cluster, as far as the devices that answer know it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SoftwareList {
    /// The resolved requests, the newest first.
    pub software: Vec<SoftwareView>,
    /// The work in progress, and the reasons why devices cannot install something.
    pub activities: Vec<SoftwareActivityView>,
    /// The online devices whose owners allow software.
    pub devices: Vec<SoftwareDeviceView>,
}

/// A request with the versions that were chosen for it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SoftwareView {
    /// The id of these versions.
    pub id: String,
    /// The request in its normal form.
    pub with: Vec<String>,
    /// Whether new tasks get these versions. After an update, only earlier tasks use the old ones.
    pub current: bool,
    /// When the versions were chosen.
    pub resolved_at: Option<String>,
    /// The packages for each platform.
    pub platforms: Vec<SoftwarePlatformView>,
    /// The online devices on which it is ready.
    pub installed: Vec<SoftwareInstallView>,
    /// The online devices from which others can get the packages.
    pub packed_on: Vec<String>,
    /// The ways in which the versions differ from those that pip would choose.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<String>,
}

/// The packages of a request for one platform.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SoftwarePlatformView {
    /// The platform with its oldest version, e.g. `linux-x86_64 2.36`.
    pub platform: String,
    /// Why the request has no solution there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unsolved: Option<String>,
    /// The size of the download.
    pub bytes: u64,
    /// All packages, with their dependencies.
    pub packages: Vec<SoftwarePackageView>,
}

/// A package with its version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SoftwarePackageView {
    /// Its name.
    pub name: String,
    /// Its version.
    pub version: String,
    /// Whether it is a wheel.
    pub pip: bool,
    /// `apt`, `npm`, `program` or `image`; absent for a conda package and a wheel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
}

/// Software that is ready on a device.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SoftwareInstallView {
    /// The device's name.
    pub device: String,
    /// The disk space that it takes there.
    pub bytes: u64,
}

/// A device that resolves, downloads, fetches or installs software, or has failed to.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SoftwareActivityView {
    /// The device's name.
    pub device: String,
    /// The request; empty while the device knows only the id.
    pub with: Vec<String>,
    /// The id of the versions; `null` while they are being chosen.
    pub id: Option<String>,
    /// The step in words, or the reason for the failure.
    pub text: String,
    /// The bytes of this step that are done.
    pub bytes_done: u64,
    /// All bytes of this step; 0 if they are not counted.
    pub bytes_total: u64,
    /// Whether the device has given up for now.
    pub failed: bool,
}

/// A device whose owner allows software.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SoftwareDeviceView {
    /// The device's name.
    pub device: String,
    /// The device's id.
    pub device_id: String,
    /// Its platform, e.g. `linux-x86_64 2.36`.
    pub platform: String,
    /// Whether conda packages exist for it. If not, it has only wheels and what its owner `provides`.
    pub has_packages: bool,
    /// Why it cannot download packages; absent if it has micromamba.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cannot_download: Option<String>,
}

/// A request to choose versions, unless that was done before.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SoftwareResolveRequest {
    /// The software, as in the payload of a command.
    pub with: Vec<String>,
}

/// The outcome of an update. If both have the same id, nothing newer exists.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SoftwareUpdated {
    /// The versions that earlier tasks keep.
    pub before: SoftwareView,
    /// The versions for new tasks.
    pub now: SoftwareView,
}
