//! The protocol for kept directories. A [`WorkDirRequest`] is answered with a description or a [`WorkDirRefusal`], as
//! JSON. Content follows in frames, and an empty frame says that it is complete.

use crate::KeptDirs;
use rc_node_model::api::WorkDirView;
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::{FrameFormat, within};
use rc_scheduler::TaskId;
use serde::{Deserialize, Serialize};
use std::io;
use std::time::Duration;
use tokio::io::AsyncRead;

pub(crate) const ANSWER: FrameFormat = FrameFormat::Long { bytes_max: 64 << 20 };
/// Longest wait for a request, an answer or a frame. A phone takes some seconds to walk a large directory.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// A request for a kept directory.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WorkDirRequest {
    /// The task that has left it.
    pub task: TaskId,
    /// A path below it, without `.` and `..`; empty for all of it.
    pub path: String,
    /// The wanted part.
    pub part: WorkDirPart,
}

/// The part of a directory that a request asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkDirPart {
    /// A list of at most so many entries.
    List(u64),
    /// The content of one regular file.
    File,
    /// The regular files as a tar archive.
    Archive,
}

/// Why a device does not answer a request.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkDirRefusal {
    /// It has no directory of the task.
    NotKept,
    /// The directory lacks the path. So many files were deleted to make it fit.
    NoSuchPath(u64),
    /// The path is of this kind, and no regular file.
    NotAFile(String),
    /// The directory cannot be read.
    Failed(String),
}

/// The content that follows an answer.
pub struct WorkDirContent(Box<dyn PeerStream>);

impl WorkDirContent {
    /// The next bytes; `None` after the last ones.
    ///
    /// # Errors
    /// The content is incomplete.
    pub async fn next(&mut self) -> io::Result<Option<Vec<u8>>> {
        let bytes = within(PAUSE_MAX, FrameFormat::Short.read(&mut self.0)).await?;
        Ok(Some(bytes).filter(|bytes| !bytes.is_empty()))
    }
}

/// Sends a request over a stream whose first byte has been sent.
///
/// # Errors
/// The device does not answer.
pub async fn ask(
    mut stream: Box<dyn PeerStream>,
    request: &WorkDirRequest,
) -> io::Result<Result<(WorkDirView, WorkDirContent), WorkDirRefusal>> {
    let exchange = async {
        FrameFormat::Short.write(&mut stream, &serde_json::to_vec(request)?).await?;
        ANSWER.read_json::<Result<WorkDirView, WorkDirRefusal>, _>(&mut stream).await
    };
    Ok(within(PAUSE_MAX, exchange).await?.map(|view| (view, WorkDirContent(stream))))
}

/// Answers one request, whose first byte has been read.
pub async fn serve<F: Future<Output = bool>>(
    dirs: KeptDirs,
    may_read: impl FnOnce(TaskId) -> F,
    mut stream: Box<dyn PeerStream>,
) {
    let served = async {
        let request: WorkDirRequest = within(PAUSE_MAX, FrameFormat::Short.read_json(&mut stream)).await?;
        if dirs.has(request.task) && !may_read(request.task).await {
            let refusal = WorkDirRefusal::Failed("it has the files of another device, and this one is a guest".into());
            return ANSWER.write(&mut stream, &serde_json::to_vec(&Err::<(), _>(refusal))?).await;
        }
        #[cfg(unix)]
        if let Some(entry) = dirs.find(request.task) {
            return crate::answer::answer((dirs, entry), request, &mut stream).await;
        }
        ANSWER.write(&mut stream, &serde_json::to_vec(&Err::<(), _>(WorkDirRefusal::NotKept))?).await
    };
    if let Err(error) = served.await {
        tracing::debug!(%error, "could not answer a request for a work directory");
    }
}

/// Entry point for the fuzz targets: reads a request and an answer.
pub async fn fuzz_decode<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<()> {
    FrameFormat::Short.read_json::<WorkDirRequest, _>(stream).await?;
    ANSWER.read_json::<Result<WorkDirView, WorkDirRefusal>, _>(stream).await.map(drop)
}
