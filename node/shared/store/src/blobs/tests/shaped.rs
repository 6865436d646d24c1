//! Stores on simulated links with a rate and a delay, for tests with paused time.

use super::{device, put};
use crate::blobs::{BlobRepository, StoreLimits, encode_list};
use async_trait::async_trait;
use rc_node_base::locks::locked;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_scheduler::{BlobRef, DeviceId};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

/// Bytes that a stream takes before its reader has read any, as with yamux.
const STREAM_WINDOW: usize = 256 << 10;
/// A link catches up by this much, because timers count whole milliseconds.
const BURST: Duration = Duration::from_millis(2);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Health {
    #[default]
    Sound,
    /// Its streams end, and it is not connected.
    Dead,
    /// It is connected, and nothing passes.
    Frozen,
    /// It changes the groups that it sends.
    Lying,
}

/// One device's link.
#[derive(Clone, Debug, Default)]
pub(super) struct ShapedLink {
    /// Bytes per second in each direction; `None` is unlimited.
    pub(super) rate: Option<u64>,
    pub(super) delay: Duration,
    pub(super) health: Health,
    /// Streams that the device has opened.
    pub(super) opened: usize,
    /// When each direction is free again.
    busy: [Option<Instant>; 2],
}

impl ShapedLink {
    /// The time at which these bytes have passed.
    fn pass(&mut self, direction: usize, bytes: usize) -> Instant {
        let Some(rate) = self.rate else { return Instant::now() };
        let earliest = Instant::now() - BURST;
        let begin = self.busy[direction].map_or(earliest, |busy| busy.max(earliest));
        *self.busy[direction].insert(begin + Duration::from_secs_f64(bytes as f64 / rate as f64))
    }
}

#[derive(Default)]
struct Switch {
    links: Vec<ShapedLink>,
    stores: Vec<BlobRepository>,
}

struct SwitchPort(usize, Arc<Mutex<Switch>>);

#[async_trait]
impl PeerNetwork for SwitchPort {
    fn linked(&self) -> Vec<DeviceId> {
        let links = &locked(&self.1).links;
        let is_linked = |n: &usize| *n != self.0 && ![*n, self.0].iter().any(|n| links[*n].health == Health::Dead);
        (0..links.len()).filter(is_linked).map(|n| device(n as u8)).collect()
    }

    async fn open(&self, peer: DeviceId) -> io::Result<Box<dyn PeerStream>> {
        if !self.linked().contains(&peer) {
            return Err(io::ErrorKind::NotConnected.into());
        }
        let (from, to) = (self.0, usize::from(peer.0[0]));
        let (blobs, delay) = {
            let mut switch = locked(&self.1);
            switch.links[from].opened += 1;
            (switch.stores[to].clone(), switch.links[from].delay + switch.links[to].delay)
        };
        // The two ends agree on the stream's protocol first.
        if !delay.is_zero() {
            sleep(2 * delay).await;
        }
        let ((client, near), (far, server)) = (tokio::io::duplex(16 << 10), tokio::io::duplex(STREAM_WINDOW));
        let ((near_in, near_out), (far_in, far_out)) = (tokio::io::split(near), tokio::io::split(far));
        blobs.serve_stream(device(from as u8), Box::new(server));
        tokio::spawn(carry(Arc::clone(&self.1), [from, to], near_in, far_out));
        tokio::spawn(carry(Arc::clone(&self.1), [to, from], far_in, near_out));
        Ok(Box::new(client))
    }
}

/// Carries one direction of a stream.
async fn carry(
    switch: Arc<Mutex<Switch>>,
    [from, to]: [usize; 2],
    mut source: ReadHalf<DuplexStream>,
    mut sink: WriteHalf<DuplexStream>,
) {
    let (sender, mut receiver) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    let send = async move {
        let mut buffer = vec![0; 16 << 10];
        while let Ok(read @ 1..) = source.read(&mut buffer).await {
            let mut bytes = buffer[..read].to_vec();
            let (health, passed, delay) = {
                let links = &mut locked(&switch).links;
                // Requests take no time of the link, so that they do not queue behind a whole piece of another stream.
                let length = if read < 1024 { 0 } else { read };
                let passed = links[from].pass(0, length).max(links[to].pass(1, length));
                ([links[from].health, links[to].health], passed, links[from].delay + links[to].delay)
            };
            match health {
                [Health::Dead, _] | [_, Health::Dead] => return,
                [Health::Frozen, _] | [_, Health::Frozen] => return std::future::pending().await,
                [Health::Lying, _] if read > 10_000 => bytes[9_999] ^= 1,
                _ => {}
            }
            if passed > Instant::now() {
                sleep_until(passed).await;
            }
            if sender.send((Instant::now() + delay, bytes)).is_err() {
                return;
            }
        }
    };
    let deliver = async move {
        while let Some((at, bytes)) = receiver.recv().await {
            if at > Instant::now() {
                sleep_until(at).await;
            }
            if sink.write_all(&bytes).await.is_err() {
                return;
            }
        }
        drop(sink.shutdown().await);
    };
    tokio::join!(send, deliver);
}

/// Stores whose links a test changes.
pub(super) struct ShapedLan {
    switch: Arc<Mutex<Switch>>,
    pub(super) stores: Vec<BlobRepository>,
    dir: TempDir,
}

impl ShapedLan {
    /// One device for each rate; 0 is unlimited.
    pub(super) fn new(rates: &[u64]) -> Self {
        let link = |rate: &u64| ShapedLink { rate: Some(*rate).filter(|rate| *rate > 0), ..ShapedLink::default() };
        let switch = Switch { links: rates.iter().map(link).collect(), stores: Vec::new() };
        let dir = tempfile::tempdir().unwrap();
        let mut lan = Self { switch: Arc::new(Mutex::new(switch)), stores: Vec::new(), dir };
        lan.stores = (0..rates.len()).map(|n| lan.open(n, 1 << 30)).collect();
        locked(&lan.switch).stores.clone_from(&lan.stores);
        lan
    }

    fn open(&self, n: usize, bytes_max: u64) -> BlobRepository {
        let (limits, port) = (StoreLimits { bytes_max, ..StoreLimits::default() }, SwitchPort(n, self.switch.clone()));
        BlobRepository::open(&self.dir.path().join(n.to_string()), limits, Arc::new(port)).unwrap()
    }

    /// Opens a store anew: it forgets all but its files.
    pub(super) fn restart(&mut self, n: usize, bytes_max: u64) {
        self.stores[n] = self.open(n, bytes_max);
        locked(&self.switch).stores.clone_from(&self.stores);
    }

    pub(super) fn link<T>(&self, n: usize, act: impl FnOnce(&mut ShapedLink) -> T) -> T {
        act(&mut locked(&self.switch).links[n])
    }

    /// Stores a blob whose content depends on its length and the seed.
    pub(super) async fn put(&self, n: usize, bytes: u64, seed: u64) -> BlobRef {
        let mut data = vec![0; bytes as usize];
        blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut data);
        put(&self.stores[n], &data).await
    }

    /// Stores a list with its members. Returns the list, and the bytes of both.
    pub(super) async fn put_list(&self, n: usize, lengths: impl IntoIterator<Item = u64>) -> (BlobRef, u64) {
        let mut members = Vec::new();
        for (seed, bytes) in (0..).zip(lengths) {
            members.push(self.put(n, bytes, seed).await);
        }
        let list = put(&self.stores[n], &encode_list(&members)).await;
        (list, list.bytes + members.iter().map(|member| member.bytes).sum::<u64>())
    }

    /// Has these devices fetch a blob or list at the same moment. Returns the simulated seconds.
    pub(super) async fn fetch(&self, devices: impl IntoIterator<Item = usize>, blob: BlobRef) -> f64 {
        let began = Instant::now();
        let fetch = |n: usize| async move { self.stores[n].ensure_with_members(blob.hash, None).await.unwrap() };
        futures_util::future::join_all(devices.into_iter().map(fetch)).await;
        began.elapsed().as_secs_f64()
    }

    /// The bytes that each device has sent, as multiples of `bytes`.
    pub(super) fn copies(&self, bytes: u64) -> Vec<f64> {
        self.stores.iter().map(|store| store.bytes_out() as f64 / bytes as f64).collect()
    }
}

impl Drop for ShapedLan {
    fn drop(&mut self) {
        locked(&self.switch).stores.clear();
    }
}
