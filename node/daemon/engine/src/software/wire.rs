//! The questions about software that devices ask each other. Each has a stream of its own, with one [`SoftwareCall`]
//! and one answer as JSON. Until the answer is ready, the asked device sends signs of life.

use rc_node_model::api::SoftwareActivityView;
use rc_node_model::command::software_request::SoftwareRequest;
use rc_node_model::problem::ApiProblem;
use rc_node_model::reports::DriverError;
use rc_node_software::{SoftwareError, SoftwarePlatform};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{FrameFormat, StreamKind, within};
use rc_scheduler::{BlobHash, DeviceId};
use serde::{Deserialize, Serialize};
use std::io;
use std::time::Duration;
use tokio::io::AsyncRead;

const CALL: FrameFormat = FrameFormat::Long { bytes_max: 128 << 10 };
const ANSWER: FrameFormat = FrameFormat::Long { bytes_max: 4 << 20 };
/// Time between two signs of life, and the silence after which a device counts as lost.
const PULSE: Duration = Duration::from_secs(2);
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// A lock, by its id and the blob of one of its versions. Later versions have more platforms.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LockRef {
    pub(crate) id: String,
    pub(crate) blob: BlobHash,
}

/// A request to another device.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SoftwareCall {
    /// Tell what you have and do.
    Status,
    /// Store a lock for a request, unless the catalog has a current one other than `replaces`.
    Resolve {
        with: SoftwareRequest,
        replaces: Option<String>,
        /// The plain names that conda-forge has turned out to lack.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        from_debian: Vec<String>,
    },
    /// Add a platform to a lock, unless it has that.
    Extend { id: String, platform: SoftwarePlatform },
    /// Name the pack for a platform; download it if you lack it.
    Pack { lock: LockRef, platform: SoftwarePlatform },
    /// Begin to install. With `again`, also if that has failed in a way that does not pass. With `stands_by`, no task
    /// needs it yet.
    Install {
        id: String,
        lock: Option<BlobHash>,
        again: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        stands_by: bool,
    },
    /// The catalog has changed; delete the files of these locks.
    Changed { removed: Vec<String> },
}

/// The answer to a [`SoftwareCall`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SoftwareAnswer {
    Status(Box<DeviceSoftware>),
    Lock(LockRef),
    Pack(BlobHash),
    Done,
}

/// The software of one device.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DeviceSoftware {
    pub(crate) platform: Option<SoftwarePlatform>,
    /// Why it cannot be a source.
    pub(crate) cannot_download: Option<String>,
    /// Whether it builds source packages.
    pub(crate) builds: bool,
    pub(crate) has_apt: bool,
    /// Whether its last try reached the package sources.
    pub(crate) has_reached: Option<bool>,
    pub(crate) provides: Vec<String>,
    pub(crate) offers_system_packages: bool,
    /// The ids of the locks that are ready, with their bytes on disk.
    pub(crate) installed: Vec<(String, u64)>,
    /// Its packs, each with its digest.
    pub(crate) packs: Vec<(String, LockRef)>,
    /// The keys of its running jobs.
    pub(crate) jobs: Vec<String>,
    pub(crate) activities: Vec<SoftwareActivityView>,
}

/// Why a call has failed, the most telling reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FailureKind {
    /// The request is at fault, so no other device would do better.
    Mistake,
    /// The device has tried, or may not.
    Device,
    /// The device has not answered, or is stopping.
    Lost,
    NoMicromamba,
}

/// A call that has failed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SoftwareFailure {
    pub(crate) kind: FailureKind,
    pub(crate) message: String,
}

pub(crate) type CallOutcome = Result<SoftwareAnswer, SoftwareFailure>;

impl SoftwareFailure {
    pub(crate) fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    pub(crate) fn of_device(message: impl std::fmt::Display) -> Self {
        Self::new(FailureKind::Device, message.to_string())
    }

    pub(crate) fn stopping() -> Self {
        Self::new(FailureKind::Lost, "its node is stopping")
    }

    pub(crate) fn wrong_answer() -> Self {
        Self::of_device("a device gave an answer that does not fit the question")
    }
}

impl From<SoftwareError> for SoftwareFailure {
    fn from(error: SoftwareError) -> Self {
        let kind = match error {
            SoftwareError::Unsolvable(_) => FailureKind::Mistake,
            SoftwareError::NoMicromamba(_) => FailureKind::NoMicromamba,
            _ => FailureKind::Device,
        };
        Self::new(kind, error.to_string())
    }
}

impl From<DriverError> for SoftwareFailure {
    fn from(error: DriverError) -> Self {
        if matches!(error, DriverError::Stopping) { Self::stopping() } else { Self::of_device(error) }
    }
}

impl From<ApiProblem> for SoftwareFailure {
    fn from(problem: ApiProblem) -> Self {
        Self::of_device(problem)
    }
}

/// Sends a call to a connected device, and waits as long as that shows signs of life.
pub(super) async fn ask(network: &dyn PeerNetwork, device: DeviceId, call: &SoftwareCall) -> CallOutcome {
    let exchange = async {
        let mut frame = Vec::new();
        CALL.append(&mut frame, &serde_json::to_vec(call)?)?;
        let mut stream = within(SILENCE_MAX, network.open(device)).await?;
        within(SILENCE_MAX, StreamKind::Software.begin(&mut stream, &frame)).await?;
        loop {
            if let Some(outcome) = within(SILENCE_MAX, ANSWER.read_json::<Option<CallOutcome>, _>(&mut stream)).await? {
                return Ok::<_, io::Error>(outcome);
            }
        }
    };
    exchange.await.unwrap_or_else(|_| Err(SoftwareFailure::new(FailureKind::Lost, "it has stopped answering")))
}

/// Answers one call, whose first byte has been read.
pub(super) async fn answer<F: Future<Output = CallOutcome>>(
    mut stream: Box<dyn PeerStream>,
    work: impl FnOnce(SoftwareCall) -> F,
) -> io::Result<()> {
    let call = within(SILENCE_MAX, CALL.read_json(&mut stream)).await?;
    let mut work = std::pin::pin!(work(call));
    loop {
        let outcome = tokio::time::timeout(PULSE, &mut work).await.ok();
        within(SILENCE_MAX, ANSWER.write(&mut stream, &serde_json::to_vec(&outcome)?)).await?;
        if outcome.is_some() {
            return Ok(());
        }
    }
}

/// Entry point for the fuzz targets: reads a call and an answer.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    CALL.read_json::<SoftwareCall, _>(stream).await?;
    ANSWER.read_json::<Option<CallOutcome>, _>(stream).await.map(drop)
}
