//! The framing of the protocols that devices speak beside the scheduler's: each exchange has a stream of its own, whose
//! first byte names the protocol. Lengths are big-endian, and are checked before anything is read. Does not know what a
//! frame means.

use crate::network::{PeerNetwork, PeerStream};
use rc_scheduler::DeviceId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

/// A frame is read in parts of this size, so that a length alone takes little memory.
const PART_BYTES: usize = 64 << 10;

/// The first byte of a stream. A version that does not know a kind closes the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum StreamKind {
    /// Fetches or stores a blob. The byte is also the version of that protocol.
    Blobs = 1,
    /// Follows or copies the output of attempts.
    LiveOutput = 2,
    /// Pauses or drains a device.
    PolicyOrder = 3,
    /// Counts a device's share of the ended tasks.
    Stats = 5,
    /// Asks for the time.
    Clock = 8,
    /// Tells changes to the membership.
    Membership = 9,
    /// Asks how a device sees this one.
    Checkup = 10,
    /// Searches for names and keys.
    Aliases = 12,
    /// Lists or frees a blob store.
    Stores = 13,
    /// Asks for the download of a URL.
    Downloads = 14,
    /// Asks how much of some blobs has arrived.
    Arrival = 15,
    /// Asks for software to be resolved, packed or installed.
    Software = 16,
    /// Stores or finds the checkpoints of a task.
    Checkpoints = 17,
    /// Lists or fetches the work directory of a failed attempt.
    WorkDirs = 18,
    /// Connects a terminal to a running command.
    Terminal = 19,
    /// Hands over a notification, or asks which ones were sent.
    Notifications = 20,
    /// Tells of a changed secret, or asks for one to be shared.
    Secrets = 21,
    /// Carries a connection to a replica of a service. The client may be a stranger.
    Forward = 22,
    /// Asks about other members: their records, and the numbers of their tasks.
    Roster = 25,
    /// Exchanges the ledgers of volumes.
    Volumes = 26,
    /// Asks which of some programs the commands of a device can start.
    Programs = 27,
    /// Asks for all programs of a device and of its user's shell.
    ProgramList = 28,
    /// Asks whether a guest may read a blob.
    BlobReaders = 29,
    /// Carries the connection of a member's own client to a replica of a service.
    MemberForward = 32,
    /// Asks for the newest jobs.
    Jobs = 33,
    /// Asks for the files of `--with local`.
    Views = 34,
}

impl StreamKind {
    const ALL: [Self; 26] = [
        Self::Blobs,
        Self::LiveOutput,
        Self::PolicyOrder,
        Self::Stats,
        Self::Clock,
        Self::Membership,
        Self::Checkup,
        Self::Aliases,
        Self::Stores,
        Self::Downloads,
        Self::Arrival,
        Self::Software,
        Self::Checkpoints,
        Self::WorkDirs,
        Self::Terminal,
        Self::Notifications,
        Self::Secrets,
        Self::Forward,
        Self::Roster,
        Self::Volumes,
        Self::Programs,
        Self::ProgramList,
        Self::BlobReaders,
        Self::MemberForward,
        Self::Jobs,
        Self::Views,
    ];

    /// The byte on the wire.
    pub const fn byte(self) -> u8 {
        self as u8
    }

    /// The kind that a first byte names, if this version knows it.
    pub fn from_byte(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.byte() == byte)
    }

    /// Sends the first byte and the request.
    pub async fn begin<W: AsyncWrite + Unpin + ?Sized>(self, stream: &mut W, request: &[u8]) -> io::Result<()> {
        send(stream, &[&[self.byte()], request].concat()).await
    }
}

/// The format of a frame: its length, then that many bytes.
#[derive(Clone, Copy, Debug)]
pub enum FrameFormat {
    /// A length of two bytes, which is also the limit.
    Short,
    /// A length of four bytes.
    Long {
        /// The longest frame that is read.
        bytes_max: usize,
    },
}

impl FrameFormat {
    /// Appends a frame; fails if its length does not fit.
    pub fn append(self, out: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Short => out.extend(u16::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes()),
            Self::Long { .. } => out.extend(u32::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes()),
        }
        out.extend_from_slice(bytes);
        Ok(())
    }

    /// Sends a frame.
    pub async fn write<W: AsyncWrite + Unpin + ?Sized>(self, stream: &mut W, bytes: &[u8]) -> io::Result<()> {
        let mut frame = Vec::new();
        self.append(&mut frame, bytes)?;
        send(stream, &frame).await
    }

    /// Reads a frame.
    pub async fn read<R: AsyncRead + Unpin + ?Sized>(self, stream: &mut R) -> io::Result<Vec<u8>> {
        let length = match self {
            Self::Short => usize::from(stream.read_u16().await?),
            Self::Long { bytes_max } => usize::try_from(stream.read_u32().await?)
                .ok()
                .filter(|length| *length <= bytes_max)
                .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "the data is longer than allowed"))?,
        };
        let mut bytes = Vec::new();
        while bytes.len() < length {
            let read = bytes.len();
            bytes.resize(length.min(read + PART_BYTES), 0);
            stream.read_exact(&mut bytes[read..]).await?;
        }
        Ok(bytes)
    }

    /// Reads a frame that holds JSON.
    pub async fn read_json<T: DeserializeOwned, R: AsyncRead + Unpin + ?Sized>(self, stream: &mut R) -> io::Result<T> {
        Ok(serde_json::from_slice(&self.read(stream).await?)?)
    }
}

/// Why a request has no answer.
#[derive(Debug, thiserror::Error)]
pub enum ExchangeError {
    /// No stream could be opened, so the request was not sent.
    #[error(transparent)]
    Unreachable(io::Error),
    /// The device may have acted on the request.
    #[error(transparent)]
    Broken(#[from] io::Error),
}

/// A protocol of one request and one answer, each a frame of JSON.
#[derive(Debug)]
pub struct JsonProtocol {
    /// The first byte of a request.
    pub kind: StreamKind,
    /// The frame that follows it.
    pub request: FrameFormat,
    /// The frame that comes back.
    pub answer: FrameFormat,
    /// Time limit for the whole exchange, on either side.
    pub time_max: Duration,
}

impl JsonProtocol {
    /// A protocol whose frames have at most 64 KiB.
    pub const fn short(kind: StreamKind, time_max: Duration) -> Self {
        Self { kind, request: FrameFormat::Short, answer: FrameFormat::Short, time_max }
    }

    /// Sends a request to a connected device, and reads its answer.
    pub async fn ask<Q: Serialize + Sync, A: DeserializeOwned>(
        &self,
        network: &dyn PeerNetwork,
        device: DeviceId,
        request: &Q,
    ) -> Result<A, ExchangeError> {
        within(self.time_max, async {
            let mut stream = network.open(device).await.map_err(ExchangeError::Unreachable)?;
            let mut frame = Vec::new();
            self.request.append(&mut frame, &serde_json::to_vec(request).map_err(io::Error::from)?)?;
            self.kind.begin(&mut stream, &frame).await?;
            Ok(self.answer.read_json(&mut stream).await?)
        })
        .await
    }

    /// Answers one request, whose first byte has been read. After an error, the stream ends without an answer.
    pub async fn serve<Q: DeserializeOwned, A: Serialize, F: Future<Output = io::Result<A>>>(
        &self,
        peer: DeviceId,
        mut stream: Box<dyn PeerStream>,
        answer: impl FnOnce(Q) -> F,
    ) {
        let exchange = async {
            let request = self.request.read_json(&mut stream).await?;
            let bytes = serde_json::to_vec(&answer(request).await?)?;
            self.answer.write(&mut stream, &bytes).await
        };
        if let Err(error) = within(self.time_max, exchange).await {
            tracing::debug!(%peer, kind = ?self.kind, %error, "could not answer another device");
        }
    }
}

/// Runs an exchange, which fails if it takes too long.
pub async fn within<T, E: From<io::Error>>(
    time_max: Duration,
    exchange: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let late = |_| Err(io::Error::new(io::ErrorKind::TimedOut, "no answer in time").into());
    timeout(time_max, exchange).await.unwrap_or_else(late)
}

async fn send<W: AsyncWrite + Unpin + ?Sized>(stream: &mut W, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use async_trait::async_trait;
    use std::sync::Mutex;
    use tokio::io::DuplexStream;

    const PEER: DeviceId = DeviceId([1; 16]);
    const LONG: FrameFormat = FrameFormat::Long { bytes_max: 3 * PART_BYTES };
    const PATIENCE: Duration = Duration::from_secs(60);

    /// A network with one stream.
    struct OneStream(Mutex<Option<DuplexStream>>);

    #[async_trait]
    impl PeerNetwork for OneStream {
        fn linked(&self) -> Vec<DeviceId> {
            vec![PEER]
        }

        async fn open(&self, _: DeviceId) -> io::Result<Box<dyn PeerStream>> {
            let stream = self.0.lock().unwrap().take().ok_or(io::ErrorKind::NotConnected)?;
            Ok(Box::new(stream))
        }
    }

    /// Devices of different versions form one cluster: a changed byte breaks compatibility.
    #[test]
    fn the_first_bytes_never_change() {
        let known = (0..=u8::MAX).filter_map(|byte| Some(format!("{byte} {:?}", StreamKind::from_byte(byte)?)));
        assert_eq!(
            Vec::from_iter(known).join(", "),
            "1 Blobs, 2 LiveOutput, 3 PolicyOrder, 5 Stats, 8 Clock, 9 Membership, 10 Checkup, 12 Aliases, \
             13 Stores, 14 Downloads, 15 Arrival, 16 Software, 17 Checkpoints, 18 WorkDirs, \
             19 Terminal, 20 Notifications, 21 Secrets, 22 Forward, 25 Roster, 26 Volumes, 27 Programs, \
             28 ProgramList, 29 BlobReaders, 32 MemberForward, 33 Jobs, 34 Views"
        );
    }

    #[tokio::test]
    async fn the_bytes_of_an_exchange_never_change() {
        let short = JsonProtocol::short(StreamKind::Checkup, PATIENCE);
        let long = JsonProtocol { kind: StreamKind::Stats, request: LONG, answer: LONG, time_max: PATIENCE };
        let cases: [(_, &[u8], &[u8]); 2] =
            [(short, b"\x0a\0\x05[1,2]", b"\0\x013"), (long, b"\x05\0\0\0\x05[1,2]", b"\0\0\0\x013")];
        for (protocol, request, answer) in cases {
            let (near, mut far) = tokio::io::duplex(64);
            far.write_all(answer).await.unwrap();
            let sum: u8 = protocol.ask(&OneStream(Mutex::new(Some(near))), PEER, &[1, 2]).await.unwrap();
            let mut sent = Vec::new();
            far.read_to_end(&mut sent).await.unwrap();
            assert_eq!((sum, &sent[..]), (3, request));

            let (near, mut far) = tokio::io::duplex(64);
            far.write_all(&request[1..]).await.unwrap();
            protocol.serve(PEER, Box::new(near), |[a, b]: [u8; 2]| async move { Ok(a + b) }).await;
            sent.clear();
            far.read_to_end(&mut sent).await.unwrap();
            assert_eq!(sent, answer);
        }
    }

    #[tokio::test]
    async fn a_frame_must_be_complete_and_within_its_limit() {
        let bytes: Vec<u8> = (0..=250).cycle().take(3 * PART_BYTES).collect();
        let mut frame = Vec::new();
        LONG.append(&mut frame, &bytes).unwrap();
        assert_eq!(LONG.read(&mut &frame[..]).await.unwrap(), bytes);
        assert_eq!(LONG.read(&mut &frame[..frame.len() - 1]).await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        frame[3] += 1;
        assert_eq!(LONG.read(&mut &frame[..]).await.unwrap_err().kind(), io::ErrorKind::InvalidData);
        assert!(FrameFormat::Short.append(&mut Vec::new(), &bytes).is_err());
    }

    #[tokio::test]
    async fn a_silent_device_is_told_from_an_unreachable_one() {
        let protocol = JsonProtocol::short(StreamKind::PolicyOrder, Duration::from_millis(10));
        let (near, _far) = tokio::io::duplex(64);
        let network = OneStream(Mutex::new(Some(near)));
        let silent = protocol.ask::<_, u8>(&network, PEER, &0).await;
        assert!(matches!(silent, Err(ExchangeError::Broken(error)) if error.kind() == io::ErrorKind::TimedOut));
        assert!(matches!(protocol.ask::<_, u8>(&network, PEER, &0).await, Err(ExchangeError::Unreachable(_))));
    }
}
