//! The messages on a stream of the kind `Views`. Each is a frame of CBOR, which is deflated if that pays.
//!
//! A stream begins with a [`ViewGreeting`], and then carries any number of requests, one after the other. Each request
//! gets one final reply, which [`ViewReply::Content`] and [`ViewReply::Asking`] may precede.

use std::io;

use rc_node_base::blocking::compute;
use rc_node_base::units::show_limit;
use rc_node_model::command::local_view::{ShellState, ViewRef};
use rc_node_streams::side_protocol::FrameFormat;
use rc_scheduler::{BlobHash, DeviceId, TaskId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::facts::{DirListing, ViewFact, ViewQuestion};
use crate::record::{ANSWERS_MAX, READ_BYTES_MAX};

/// Longest message, before and after deflating. A full record has about half of that.
const MESSAGE_BYTES_MAX: usize = 32 << 20;
const FRAMES: FrameFormat = FrameFormat::Long { bytes_max: MESSAGE_BYTES_MAX };
/// Shorter messages fit into one packet anyway.
const DEFLATED_BYTES_MIN: usize = 1024;
/// The fastest level, which still halves programs.
const DEFLATE_LEVEL: u8 = 1;

/// The first byte of a frame.
const PLAIN: u8 = 0;
const DEFLATED: u8 = 1;

/// Names the task for which a device asks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ViewGreeting {
    pub(crate) view: ViewRef,
    pub(crate) task: TaskId,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum ViewRequest {
    /// Asks for the shell and the whole record. `program` stands for commands that probably read the same files.
    Open {
        program: u64,
    },
    Ask(ViewQuestion),
    /// Asks for content. The device leaves out the content that it lacks.
    Fetch(Vec<BlobHash>),
    /// Tells the origin the questions that a command has needed.
    Used {
        program: u64,
        questions: Vec<ViewQuestion>,
    },
    /// Asks another worker to keep a copy of these facts, and of their content.
    Keep {
        shell: ShellState,
        facts: Vec<ViewFact>,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ViewReply {
    /// A listing or a piece. The receiver computes its hash.
    Content(ByteBuf),
    /// The origin waits for its user.
    Asking,
    /// `workers` have had content of this origin lately.
    Opened {
        shell: ShellState,
        facts: Vec<ViewFact>,
        workers: Vec<DeviceId>,
    },
    /// The answer, and facts that the command will probably need next.
    Facts(Vec<ViewFact>),
    Done,
    /// The device lacks the answer, or does not know yet that the asking device runs the task.
    Unknown,
    Failed(ViewFailure),
}

/// The reason for which a command cannot go on with its view.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ViewFailure {
    /// Old and new files would be mixed.
    #[error("{0} has changed there since the job began, perhaps by an upgrade; run the line again")]
    Changed(String),
    /// The origin has removed the offer.
    #[error("the software is no longer offered; run the line again")]
    Expired,
    /// Another device has copied the view's name into a task of its own.
    #[error("the software is offered only to the job that was typed there")]
    OtherJob,
    /// The command starts a snap.
    #[error("the command starts a snap, which needs that device's snapd; install the program in another way")]
    Snap,
    /// The job reads too much.
    #[error(
        "the job has read more than {} or {ANSWERS_MAX} files and directories there; send large files with --data",
        show_limit(READ_BYTES_MAX)
    )]
    OverLimit,
    /// The origin's disk is full, or fails.
    #[error("that device cannot {action}: {why}")]
    OriginDisk {
        /// Completes the sentence.
        action: String,
        /// The system's error.
        why: String,
    },
    /// The same on the worker.
    #[error("the device that runs the command cannot store the files: {0}")]
    WorkerDisk(String),
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    ciborium::into_writer(value, &mut bytes).expect("a vector takes all bytes, and all paths are bytes or text");
    bytes
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    ciborium::from_reader(bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.to_string()))
}

/// The way that a message takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageRoute {
    Network,
    /// The origin runs the command itself, so deflating would gain nothing.
    Memory,
}

pub(crate) async fn send(
    stream: &mut (impl AsyncWrite + Unpin + ?Sized),
    message: &(impl Serialize + Sync),
    route: MessageRoute,
) -> io::Result<()> {
    let bytes = encode(message);
    if route == MessageRoute::Network && bytes.len() >= DEFLATED_BYTES_MIN {
        let deflated = compute(bytes.len(), || miniz_oxide::deflate::compress_to_vec(&bytes, DEFLATE_LEVEL));
        if deflated.len() < bytes.len() {
            return FRAMES.write(stream, &[&[DEFLATED], &deflated[..]].concat()).await;
        }
    }
    FRAMES.write(stream, &[&[PLAIN], &bytes[..]].concat()).await
}

pub(crate) async fn receive<T: DeserializeOwned>(stream: &mut (impl AsyncRead + Unpin + ?Sized)) -> io::Result<T> {
    let frame = FRAMES.read(stream).await?;
    compute(frame.len(), || read_frame(&frame))
}

fn read_frame<T: DeserializeOwned>(frame: &[u8]) -> io::Result<T> {
    match frame.split_first() {
        Some((&PLAIN, bytes)) => decode(bytes),
        Some((&DEFLATED, deflated)) => {
            let bytes = miniz_oxide::inflate::decompress_to_vec_with_limit(deflated, MESSAGE_BYTES_MAX);
            decode(&bytes.map_err(|_| io::ErrorKind::InvalidData)?)
        }
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Entry point for the fuzz targets: reads each kind of message, and a listing.
pub fn fuzz_decode(bytes: &[u8]) {
    drop(read_frame::<ViewGreeting>(bytes));
    drop(read_frame::<ViewRequest>(bytes));
    drop(read_frame::<ViewReply>(bytes));
    drop(decode::<DirListing>(bytes));
}
