//! The messages about downloads. A stream carries one request, and one or more states as its answer; each is a short
//! frame of JSON.

use rc_node_driver::attempts::preparation::DownloadProgress;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{FrameFormat, StreamKind, within};
use rc_scheduler::{BlobRef, DeviceId};
use serde::{Deserialize, Serialize};
use std::io;
use std::time::Duration;
use tokio::io::AsyncRead;

const FRAME: FrameFormat = FrameFormat::Short;
/// Longest wait for a frame. It is longer than it takes to notice a dead link, so a busy device is not overlooked.
const FRAME_TIME_MAX: Duration = Duration::from_secs(15);

/// The thing that a device asks of another.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum DownloadAction {
    /// One state.
    Look,
    /// All states until the end; none if the device does not look for the URL.
    Follow,
    /// The same, after starting to look for it.
    Start,
}

#[derive(Serialize, Deserialize)]
struct DownloadRequest {
    #[serde(flatten)]
    wanted: WantedUrl,
    action: DownloadAction,
}

/// A time by this device's monotonic clock, in milliseconds. It travels as its age, so no two clocks are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "u64", into = "u64")]
pub(super) struct PastInstant(i128);

impl From<u64> for PastInstant {
    fn from(age_ms: u64) -> Self {
        Self(i128::from(rc_node_base::clock::now().mono.0 / 1_000) - i128::from(age_ms))
    }
}

impl From<PastInstant> for u64 {
    fn from(time: PastInstant) -> Self {
        Self::try_from(PastInstant::now().0 - time.0).unwrap_or(Self::MAX)
    }
}

impl PastInstant {
    pub(super) fn now() -> Self {
        Self::from(0)
    }
}

/// A URL whose content somebody needs.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct WantedUrl {
    pub(crate) url: String,
    /// The server must have confirmed the content since this time; `None` if any copy does.
    pub(super) since: Option<PastInstant>,
    /// The value of its secret, which stays on this device.
    #[serde(skip)]
    pub(crate) token: Option<Vec<u8>>,
}

/// The content that a URL has had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UrlContent {
    #[serde(flatten)]
    pub(crate) blob: BlobRef,
    /// When the server last sent or confirmed it.
    pub(super) checked: Option<PastInstant>,
    pub(super) validator: Option<String>,
    /// The URL has had other content before, or its server forbids using a copy unasked.
    #[serde(default)]
    pub(super) is_volatile: bool,
}

impl WantedUrl {
    pub(super) fn accepts(&self, content: &UrlContent) -> bool {
        content.checked >= self.since
    }
}

/// The state of one URL on one device.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum DownloadState {
    /// The device does nothing that others have to heed.
    Idle,
    /// It will download the URL unless another device does.
    Claiming,
    /// It is downloading.
    Running(DownloadProgress),
    /// It waits for the download of another device.
    Following(DownloadProgress),
    Ended(Result<UrlContent, DownloadError>),
}

impl DownloadState {
    pub(super) const fn progress(&self) -> Option<DownloadProgress> {
        match self {
            Self::Running(progress) | Self::Following(progress) => Some(*progress),
            _ => None,
        }
    }
}

/// Why a URL was not downloaded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DownloadError {
    pub(crate) class: ErrorClass,
    pub(crate) message: String,
    /// The server has begun to send, so an earlier copy is likely to be outdated.
    #[serde(default)]
    pub(crate) has_begun: bool,
}

impl DownloadError {
    pub(crate) const fn new(class: ErrorClass, message: String) -> Self {
        Self { class, message, has_begun: false }
    }

    pub(super) fn of(error: &TaskError) -> Self {
        Self::new(error.class, error.message.clone())
    }

    pub(super) fn not_permitted() -> Self {
        let message = "no device that is online and works now may download for this task; \
                       on one with the Internet, run: rc-node allow command,network_access";
        Self::new(ErrorClass::PermissionDenied, message.to_owned())
    }

    /// Whether nobody could ask the server.
    pub(crate) const fn is_unanswered(&self) -> bool {
        !self.has_begun && matches!(self.class, ErrorClass::NetworkError | ErrorClass::PermissionDenied)
    }

    /// Whether the device is the cause, so that another one may succeed.
    pub(crate) const fn is_of_device(&self) -> bool {
        matches!(
            self.class,
            ErrorClass::PermissionDenied
                | ErrorClass::ResourceExhausted
                | ErrorClass::Preempted
                | ErrorClass::UnsupportedOperation
        )
    }
}

/// A stream whose request has been sent or read.
pub(super) struct StateStream(Box<dyn PeerStream>);

impl StateStream {
    pub(super) async fn ask(
        network: &dyn PeerNetwork,
        peer: DeviceId,
        wanted: &WantedUrl,
        action: DownloadAction,
    ) -> io::Result<Self> {
        let mut request = Vec::new();
        FRAME.append(&mut request, &serde_json::to_vec(&DownloadRequest { wanted: wanted.clone(), action })?)?;
        within(FRAME_TIME_MAX, async {
            let mut stream = network.open(peer).await?;
            StreamKind::Downloads.begin(&mut stream, &request).await?;
            Ok(Self(stream))
        })
        .await
    }

    pub(super) async fn accept(mut stream: Box<dyn PeerStream>) -> io::Result<(Self, WantedUrl, DownloadAction)> {
        let DownloadRequest { wanted, action } = within(FRAME_TIME_MAX, FRAME.read_json(&mut stream)).await?;
        Ok((Self(stream), wanted, action))
    }

    pub(super) async fn next(&mut self) -> io::Result<DownloadState> {
        within(FRAME_TIME_MAX, FRAME.read_json(&mut self.0)).await
    }

    pub(super) async fn send(&mut self, state: &DownloadState) -> io::Result<()> {
        let json = serde_json::to_vec(state)?;
        within(FRAME_TIME_MAX, FRAME.write(&mut self.0, &json)).await
    }
}

/// Entry point for the fuzz targets: reads a request and a state.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    let request: DownloadRequest = FRAME.read_json(stream).await?;
    drop(rc_node_model::command::data_entry::DataEntry::of_url(&request.wanted.url));
    FRAME.read_json::<DownloadState, _>(stream).await.map(drop)
}
