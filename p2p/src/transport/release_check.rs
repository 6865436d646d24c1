//! The last step of a handshake: refuses a member whose release is before [`RELEASE_MIN`](crate::RELEASE_MIN).
//!
//! The swarm gets a connection only after this step, so no protocol ever runs with an outdated peer. The step asks the
//! peer by Identify, which takes one round trip. Streams that the peer opens meanwhile wait in the multiplexer.
//!
//! Two nodes that both ask would wait for each other, because only the swarm answers. They recognise each other by the
//! name of the multiplexer instead, and neither asks.

use std::{future::poll_fn, io, sync::Arc, time::Duration};

use futures::{AsyncRead, AsyncReadExt};
use libp2p::{
    PeerId,
    core::{
        ConnectedPoint,
        muxing::{StreamMuxerBox, StreamMuxerExt},
        upgrade::Version,
    },
    identify,
};
use tokio::sync::Semaphore;

use crate::release::{self, OutdatedPeer};

#[cfg(test)]
mod tests;

/// A refused incoming connection stays open and unread for this long. If it closed at once, the peer would dial again
/// within a second.
const HOLD_TIME: Duration = Duration::from_secs(30);
/// Refused connections that stay open at one time; further ones close at once.
const HELD_MAX: usize = 64;

const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// The number of `agentVersion` in the Protobuf schema of Identify.
const AGENT_FIELD: usize = 6;
/// Protobuf's wire type for a length followed by bytes. All fields of Identify have it.
const LENGTH_DELIMITED: usize = 2;

/// Why a connection was refused.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReleaseError {
    #[error("the peer has not told its release: {0}")]
    Unknown(#[from] io::Error),
    #[error("{0}")]
    Outdated(#[from] OutdatedPeer),
}

#[derive(Clone)]
pub(super) struct ReleaseCheck {
    held: Arc<Semaphore>,
}

impl ReleaseCheck {
    pub(super) fn new() -> Self {
        Self { held: Arc::new(Semaphore::new(HELD_MAX)) }
    }

    /// Asks the peer for its release, and returns the connection if the release is recent enough.
    pub(super) async fn admit(
        self,
        peer: PeerId,
        mut muxer: StreamMuxerBox,
        endpoint: ConnectedPoint,
    ) -> Result<StreamMuxerBox, ReleaseError> {
        let version = ask_version(&mut muxer).await?;
        if !release::is_outdated(&version) {
            return Ok(muxer);
        }

        if endpoint.is_listener()
            && let Ok(permit) = self.held.try_acquire_owned()
        {
            tokio::spawn(async move {
                tokio::time::sleep(HOLD_TIME).await;
                drop((muxer, permit));
            });
        }
        Err(OutdatedPeer { peer, version }.into())
    }
}

async fn ask_version(muxer: &mut StreamMuxerBox) -> io::Result<String> {
    let stream = poll_fn(|cx| muxer.poll_outbound_unpin(cx)).await?;
    let answer = async {
        let negotiation = multistream_select::dialer_select_proto(stream, [identify::PROTOCOL_NAME], Version::V1);
        let (_, mut stream) = negotiation.await.map_err(io::Error::other)?;
        read_version(&mut stream).await
    };

    tokio::select! {
        biased;
        version = answer => version,
        // A stream makes progress only while its multiplexer is polled.
        _ = poll_fn(|cx| muxer.poll_unpin(cx)) => Err(io::ErrorKind::ConnectionAborted.into()),
    }
}

/// Reads an Identify message, and returns the version in it.
async fn read_version(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<String> {
    let message = read_bytes(stream).await?;

    let mut fields = message.as_slice();
    loop {
        let key = read_varint(&mut fields).await?;
        if key & 7 != LENGTH_DELIMITED {
            return Err(invalid("a field of Identify has an unknown type"));
        }

        let value = read_bytes(&mut fields).await?;
        if key >> 3 == AGENT_FIELD {
            let version = str::from_utf8(&value).ok().and_then(release::version_of);
            return version.map(str::to_owned).ok_or_else(|| invalid("Identify names no version of rc-node"));
        }
    }
}

/// Reads a length and that many bytes.
async fn read_bytes(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = read_varint(stream).await?;
    if length > MESSAGE_BYTES_MAX {
        return Err(invalid("the Identify message is too long"));
    }

    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

/// Reads a Protobuf varint of up to three bytes, which is enough for [`MESSAGE_BYTES_MAX`].
async fn read_varint(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<usize> {
    let mut number = 0;
    for shift in [0, 7, 14] {
        let mut byte = [0];
        stream.read_exact(&mut byte).await?;
        number |= usize::from(byte[0] & 0x7f) << shift;
        if byte[0] < 0x80 {
            return Ok(number);
        }
    }
    Err(invalid("a number in the Identify message is too large"))
}

fn invalid(reason: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

/// Fuzz target: reads an Identify message.
pub(crate) fn fuzz(mut bytes: &[u8]) {
    drop(crate::parsers::finish_now(read_version(&mut bytes)));
}
