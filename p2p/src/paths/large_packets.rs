//! Recognises a path that drops large packets without a report (an MTU black hole: a tunnel or `PPPoE` behind a router
//! that blocks ICMP, or jumbo frames on a switch without them). Connections open there, and then hang.
//!
//! A probe is a TCP connection of its own to the peer's port, which sends [`MARKER`] and filling. The peer echoes it; an
//! older version closes the connection, which proves as well that the first packet has arrived. A path is narrow if
//! probes hang while one with small segments is answered. Later connections to that host use such segments.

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
/// More than a jumbo frame.
const PROBE_BYTES: usize = 10_000;
/// Segments to try: those that fit the least MTU of IPv6, and those that every IPv4 host must accept.
const SEGMENT_BYTES: [u32; 2] = [1200, 536];
/// Time for each of the connection and the first byte of the answer. TCP repeats a lost packet twice within it.
const PROBE_TIME: Duration = Duration::from_millis(1500);
/// Hosts that are probed at one time because of a suspicion, and the pause after each.
const SUSPECTS_MAX: usize = 4;
const SUSPECT_PAUSE: Duration = Duration::from_secs(2);
/// Further narrow paths are not remembered.
const NARROW_MAX: usize = 1024;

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
        match is_answered(to, None).await {
            Some(false) => {}
            Some(true) if locked(&self.segments).remove(&host).is_some() => {
                return tracing::info!(%host, "the path to this device carries large packets again");
            }
            Some(true) | None => return,
        }

        // Side by side, so that an outage or a busy peer affects all alike. Twice in full size, because packets are
        // also lost by chance.
        let sizes = [None, None].into_iter().chain(SEGMENT_BYTES.map(Some));
        let answers = join_all(sizes.map(|size| is_answered(to, size))).await;
        let [Some(false), Some(false), small @ ..] = &answers[..] else { return };
        let Some(bytes) = small.iter().position(|answer| *answer == Some(true)).map(|at| SEGMENT_BYTES[at]) else {
            return;
        };

        let mut segments = locked(&self.segments);
        if segments.len() < NARROW_MAX && segments.insert(host, bytes).is_none() {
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
    /// A connection to this port has hung: probes the path in the background, unless too many probes run.
    pub(crate) fn suspect(self: &Arc<Self>, to: SocketAddr) {
        let mut suspects = locked(&self.narrow.suspects);
        if !to.ip().is_loopback() && suspects.len() < SUSPECTS_MAX && suspects.insert(to.ip()) {
            let paths = Arc::clone(self);
            tokio::spawn(async move {
                paths.narrow.check(to).await;
                sleep(SUSPECT_PAUSE).await;
                locked(&paths.narrow.suspects).remove(&to.ip());
            });
        }
    }
}

/// Sends one probe; `None` if it cannot connect.
async fn is_answered(to: SocketAddr, segment_bytes: Option<u32>) -> Option<bool> {
    let mut stream = timeout(PROBE_TIME, open(to, None, segment_bytes)).await.ok()?.ok()?;
    let mut probe = MARKER.to_vec();
    probe.resize(PROBE_BYTES, 0);
    let exchange = async {
        stream.write_all(&probe).await?;
        stream.read_u8().await
    };
    Some(timeout(PROBE_TIME, exchange).await.is_ok())
}

/// Echoes a probe, and then fails. Any other incoming connection is returned untouched.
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
