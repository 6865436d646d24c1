//! Recognises a path that drops large packets without a report (an MTU black hole: a tunnel or `PPPoE` behind a router
//! that blocks ICMP, or jumbo frames on a switch without them). Connections open there, and then hang.
//!
//! A probe is a TCP connection of its own to the peer's port, which sends [`MARKER`] and padding. The peer echoes it.
//! A path is narrow if probes hang while one with small segments is answered. Later connections to that host use such
//! segments.

use crate::locks::locked;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::future::join_all;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{sleep, timeout},
};

use super::{LocalPaths, open};

const MARKER: &[u8; 8] = b"\x07rcpath\n";
/// A probe is larger than a jumbo frame.
const PROBE_BYTES: usize = 10_000;
/// The segment sizes to try: one that fits IPv6's minimum MTU, and one that every IPv4 host must accept.
const SEGMENT_BYTES: [u32; 2] = [1200, 536];
/// The segment size of a probe that sets no limit, and so sends packets as large as the interface allows.
const FULL_SIZE: Option<u32> = None;
/// The timeout for connecting, and again for the answer's first byte. TCP retransmits a lost packet twice within it.
const PROBE_TIME: Duration = Duration::from_millis(1500);
/// Limit on the hosts that are probed at one time after a connection has hung.
const SUSPECTS_MAX: usize = 4;
/// After its probe, a host still counts against [`SUSPECTS_MAX`] for this long, and is not probed again.
const SUSPECT_PAUSE: Duration = Duration::from_secs(2);
/// Further narrow paths are not remembered.
const NARROW_MAX: usize = 1024;

#[derive(Clone, Copy, PartialEq, Eq)]
enum ProbeOutcome {
    /// The peer echoed the probe or closed the connection.
    Answered,
    /// The connection opened, and then nothing arrived.
    Hung,
    NotConnected,
}

/// The hosts to which large packets are lost.
#[derive(Default)]
pub(crate) struct NarrowPaths {
    segments: Mutex<BTreeMap<IpAddr, u32>>,
    suspects: Mutex<BTreeSet<IpAddr>>,
}

impl NarrowPaths {
    /// The size of segments that reach this host, if larger ones do not.
    pub(crate) fn segment_bytes(&self, host: IpAddr) -> Option<u32> {
        locked(&self.segments).get(&host).copied()
    }

    pub(crate) fn hosts(&self) -> BTreeSet<IpAddr> {
        locked(&self.segments).keys().copied().collect()
    }

    /// Probes the path to a peer's port.
    pub(crate) async fn check(&self, to: SocketAddr) {
        let host = to.ip();
        match probe(to, FULL_SIZE).await {
            // The path may be narrow. The probes below find out.
            ProbeOutcome::Hung => {}
            ProbeOutcome::NotConnected => return,
            ProbeOutcome::Answered => {
                if locked(&self.segments).remove(&host).is_some() {
                    tracing::info!(%host, "the path to this device carries large packets again");
                }
                return;
            }
        }

        // The probes run in parallel, so that an outage or a busy peer affects all of them alike. Two have the full
        // size, because packets are also lost by chance.
        let full_sizes = [FULL_SIZE, FULL_SIZE];
        let sizes = full_sizes.into_iter().chain(SEGMENT_BYTES.map(Some));
        let outcomes = join_all(sizes.map(|size| probe(to, size))).await;

        let (full_outcomes, small_outcomes) = outcomes.split_at(full_sizes.len());
        if full_outcomes.iter().any(|outcome| *outcome != ProbeOutcome::Hung) {
            return;
        }
        let Some(index) = small_outcomes.iter().position(|outcome| *outcome == ProbeOutcome::Answered) else { return };
        let bytes = SEGMENT_BYTES[index];

        let mut segments = locked(&self.segments);
        if segments.len() >= NARROW_MAX {
            return;
        }
        let is_new = segments.insert(host, bytes).is_none();
        if is_new {
            tracing::warn!(
                %host,
                segment_bytes = bytes,
                "the path to this device drops large packets, so smaller ones are sent: lower the MTU of the VPN or \
                 the interface, or let the router pass ICMP"
            );
        }
    }
}

impl LocalPaths {
    /// Probes a path in the background after a connection on it has hung. Does nothing if too many probes run.
    pub(crate) fn probe_in_background(self: &Arc<Self>, to: SocketAddr) {
        let mut suspects = locked(&self.narrow.suspects);
        if to.ip().is_loopback() || suspects.len() >= SUSPECTS_MAX {
            return;
        }

        let is_new = suspects.insert(to.ip());
        if is_new {
            let paths = Arc::clone(self);
            tokio::spawn(async move {
                paths.narrow.check(to).await;
                sleep(SUSPECT_PAUSE).await;
                locked(&paths.narrow.suspects).remove(&to.ip());
            });
        }
    }
}

/// Sends one probe on a connection of its own.
async fn probe(to: SocketAddr, segment_bytes: Option<u32>) -> ProbeOutcome {
    let Ok(Ok(mut stream)) = timeout(PROBE_TIME, open(to, None, segment_bytes)).await else {
        return ProbeOutcome::NotConnected;
    };

    let mut payload = MARKER.to_vec();
    payload.resize(PROBE_BYTES, 0);
    let exchange = async {
        stream.write_all(&payload).await?;
        stream.read_u8().await
    };
    // An I/O error counts as an answer, too: a connection that the peer closes has not hung.
    if timeout(PROBE_TIME, exchange).await.is_ok() { ProbeOutcome::Answered } else { ProbeOutcome::Hung }
}

/// Echoes a probe, and then returns an error, so that no handshake starts on the probe's connection. Any other incoming
/// connection is returned untouched.
pub(crate) async fn answer(mut stream: TcpStream) -> io::Result<TcpStream> {
    let mut first = [0; MARKER.len()];
    stream.peek(&mut first).await?;
    if first != *MARKER {
        return Ok(stream);
    }

    let (reader, mut writer) = stream.split();
    tokio::io::copy(&mut reader.take(PROBE_BYTES as u64), &mut writer).await?;
    Err(io::Error::other("it was a probe of the path"))
}
