//! The troubles of a cluster, as the API shows them.

use serde::{Deserialize, Serialize};

/// How much a trouble matters. The worst comes first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum TroubleSeverity {
    /// Something has failed, or is down.
    Failure,
    /// Something is held up until somebody acts.
    Warning,
    /// It may be meant, or pass by itself.
    #[default]
    Note,
}

/// The part of a cluster that a trouble is about.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum TroubleTopic {
    Schedules,
    Services,
    Volumes,
    Tasks,
    Stores,
    Notifications,
    #[default]
    Devices,
}

impl TroubleTopic {
    /// All topics, in the order in which troubles of one severity are listed.
    pub const ALL: &[Self] = &[
        Self::Schedules,
        Self::Services,
        Self::Volumes,
        Self::Tasks,
        Self::Stores,
        Self::Notifications,
        Self::Devices,
    ];

    /// The word in queries and answers.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Schedules => "schedules",
            Self::Services => "services",
            Self::Volumes => "volumes",
            Self::Tasks => "tasks",
            Self::Stores => "stores",
            Self::Notifications => "notifications",
            Self::Devices => "devices",
        }
    }
}

/// The kinds of trouble.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names explain themselves")]
pub enum TroubleKind {
    RunFailed,
    RunLate,
    RunMissed,
    ServiceFailing,
    ServiceWaiting,
    ServiceStarting,
    UpdateWithdrawn,
    FilesWithoutVolume,
    DefinitionOutdated,
    VolumeUnavailable,
    VolumeUncopied,
    VolumeSetAside,
    VolumeCannotFailOver,
    TaskFailed,
    TaskStuck,
    ResultsWaiting,
    CheckpointFailed,
    StoreFull,
    DiskFull,
    TargetFailing,
    DeviceOffline,
    DiskUnhealthy,
    DuplicateIdentity,
    AwaitsApproval,
    #[default]
    #[serde(other)]
    Unchecked,
}

/// Something that needs attention.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct TroubleView {
    /// Its kind; `unchecked` if its topic could not be checked.
    pub kind: TroubleKind,
    /// The part of the cluster.
    pub topic: TroubleTopic,
    /// How much it matters.
    pub severity: TroubleSeverity,
    /// The name of the schedule, service, volume, job, target or device.
    pub name: String,
    /// The trouble in plain words.
    pub title: String,
    /// Its cause in plain words; may be empty.
    pub cause: String,
    /// The next step on the command line.
    pub advice: String,
    /// For a trouble that somebody may put up with: stays the same until it begins anew.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The number of tasks that it is about, of the replicas that are ready, or of a snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<usize>,
    /// The number of all tasks of the batch, or of the replicas that should run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<usize>,
    /// When it began; for a volume, the time of its snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// The task that shows more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task_id: Option<String>,
    /// The batch that shows more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch_id: Option<String>,
    /// The device that it is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub device_id: Option<String>,
    /// The last lines that the failed program has printed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
    /// For a failed job: a retry would not bring its results to the user now, and `advice` says what does.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub no_retry: bool,
    /// The line that writes the results which wait in the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attach_line: Option<String>,
    /// The device on which to type that line, or on which an unavailable volume can continue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy_device: Option<String>,
    /// The troubles that this one causes. They are not listed by themselves.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<serde_json::Map<String, serde_json::Value>>"))]
    pub effects: Vec<Self>,
}

impl TroubleView {
    /// The title with the cause.
    #[must_use]
    pub fn text(&self) -> String {
        if self.cause.is_empty() { self.title.clone() } else { format!("{}: {}", self.title, self.cause) }
    }
}

/// Something that would stop working, or be lost, after a removal.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
#[non_exhaustive]
pub struct BreakageView {
    /// `schedule`, `service` or `secret`.
    pub kind: String,
    /// Its name.
    pub name: String,
    /// The consequence for it, as a sentence.
    pub text: String,
}
