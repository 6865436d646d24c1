//! Volumes and their snapshots, as the API shows them.

use serde::{Deserialize, Serialize};

/// The state of a volume.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum VolumeStatus {
    /// A command has it.
    InUse,
    /// A command can get it.
    Idle,
    /// It is on its way to a device.
    Moving,
    /// Its device does not answer.
    Offline,
    /// Its device cannot give it to a command; `problem` says why.
    #[default]
    #[serde(other)]
    Unavailable,
}

/// A directory that follows a service or a schedule.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct VolumeView {
    /// Its name.
    pub name: String,
    /// Its state.
    pub status: VolumeStatus,
    /// The device that answers hears no other one, so it may be the one that is offline.
    pub cut_off: bool,
    /// The name of the device that has it.
    pub device: String,
    /// The id of that device.
    pub device_id: String,
    /// The command that has it, as `service NAME` or `task ID`.
    pub used_by: Option<String>,
    /// The length of its files at the newest snapshot.
    pub bytes: Option<u64>,
    /// When the newest snapshot was made that another device has. An unchanged volume gets no new one.
    pub copied_at: Option<String>,
    /// The other devices that have that snapshot.
    pub copies: Vec<String>,
    /// Why it is unavailable, or why its latest writes have no second copy.
    pub problem: Option<String>,
    /// Seconds between two snapshots.
    pub snapshot_every: f64,
    /// Seconds without its device after which another one takes over.
    pub failover: Option<f64>,
    /// Whether it may move to another architecture by itself.
    pub portable: bool,
    /// The other devices that could run its command now.
    pub successors: Vec<String>,
    /// For how many milliseconds the last snapshot held a command still.
    pub pause_ms: Option<u64>,
    /// The snapshots that were set aside, then the others; the newest first.
    pub snapshots: Vec<SnapshotView>,
    /// After the restore of a snapshot from another revision: whether its service or schedule has returned to that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision_restored: Option<bool>,
}

/// The files of a volume at one moment.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct SnapshotView {
    /// Later ones have higher numbers.
    pub number: u64,
    /// When it was made.
    pub made_at: Option<String>,
    /// The name of the device that made it.
    pub made_on: String,
    /// The length of its files.
    pub bytes: u64,
    /// The hash of its directory.
    pub blob: String,
    /// The devices that have it.
    pub devices: Vec<String>,
    /// It has writes that the volume lacks, and stays until it is removed.
    pub set_aside: bool,
    /// A new command of a service has started from it.
    pub before_update: bool,
    /// A restore has replaced its files.
    pub before_restore: bool,
}

/// A request to replace the files of a volume. It has `snapshot` or `blob`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct VolumeRestoreRequest {
    /// The number of one of its snapshots.
    pub snapshot: Option<u64>,
    /// The hash of a stored directory. The volume is created if it does not exist.
    pub blob: Option<String>,
    /// Whether its service or schedule returns to the revision that it had at the snapshot. By default it does if it keeps
    /// its directory, or names parts or an absolute path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<bool>,
}

/// A request to move a volume.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct VolumeMoveRequest {
    /// The name or id of the device that is to have it.
    pub device: String,
    /// If the volume's device is gone, continue from the newest snapshot.
    #[serde(default)]
    pub force: bool,
}
