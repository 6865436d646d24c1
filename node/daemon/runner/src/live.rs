//! Live data of attempts: output, progress and resource use while a task runs. Live data is not part of the task's
//! facts. The device that runs the attempt keeps it in memory and sends copies to the coordinator and to the device
//! that accepted the task, so that whatever they received survives the loss of the first device. Anyone in the cluster
//! can follow it.
//!
//! [`journal`] keeps the output of one attempt, [`readers`] knows who reads it, [`log_store`] keeps all journals within
//! their limits, [`wire`] is the protocol between devices, [`serve`] answers requests, and [`copy`] sends copies. The
//! driver, which knows where a task runs, finds the device to read from. Nothing here wakes up while nothing is
//! written.

mod copy;
mod journal;
mod log_store;
mod readers;
mod serve;
mod wire;

#[cfg(test)]
mod tests;

pub use journal::OutputChunk;
use rc_node_base::locks::locked;
use rc_node_model::log_event::AttemptProgress;
pub use wire::{LiveFrame, LiveRequest, fuzz_decode};

use async_trait::async_trait;
use log_store::{AttemptKey, LiveLogSlice, LiveLogStore};
use rc_node_base::boxed;
use rc_node_base::usage::ResourceUsage;
use rc_node_handler::{OutputStream, TaskSink};
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::StreamKind;
use rc_scheduler::{DeviceId, Epoch, TaskId};
use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::runtime::Handle as Runtime;
use tokio::sync::{Notify, Semaphore, watch};

/// Longest wait for a follower that does not read.
pub const FOLLOWER_WAIT_MAX: Duration = Duration::from_secs(30);
/// Followers served at once.
const FOLLOWERS_MAX: usize = 64;
/// Devices that may send copies to this one at once.
const COPYING_MAX: usize = 256;
/// Size of the buffer between the two ends of a stream within this process, in bytes.
const NEAR_BYTES: usize = 64 * 1024;
/// Longest output whose order is told, bytes, and most changes of the stream in it.
const ORDERED_BYTES_MAX: usize = 32 * 1024;
const TURNS_MAX: usize = 64;

/// The parts of a task's record that decide who may send copies of its output and who gets them.
#[async_trait]
pub trait LeaseLookup: Send + Sync {
    /// The device that received a lease, if this device has the task's record with that lease.
    async fn holder(&self, task: TaskId, epoch: Epoch) -> Option<DeviceId>;
    /// The devices that get a copy of an attempt's output; empty if the node is stopping.
    async fn copies(&self, task: TaskId) -> Vec<DeviceId>;
    /// Whether another device may read the output of a task.
    async fn may_follow(&self, peer: DeviceId, task: TaskId) -> bool;
}

/// Wakes the task that sends copies, and names the attempts with new data.
type PendingCopies = (Arc<Notify>, HashSet<AttemptKey>);

struct LiveFeedsInner {
    me: DeviceId,
    runtime: Runtime,
    network: Arc<dyn PeerNetwork>,
    book: Mutex<LiveLogStore>,
    /// Notified when an attempt begins on this device.
    begun: Notify,
    /// For each device, the attempts with data it has not received, and the signal for the task that sends it.
    due: Mutex<HashMap<DeviceId, PendingCopies>>,
    followers: Semaphore,
    copying: Semaphore,
    /// Number of readers so far; gives each one its id.
    readers: AtomicU64,
    leases: OnceLock<Arc<dyn LeaseLookup>>,
}

/// The live data of a node; a cheap clone.
#[derive(Clone)]
pub struct LiveFeeds(Arc<LiveFeedsInner>);

impl std::fmt::Debug for LiveFeeds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("LiveFeeds").field(&self.0.me).finish()
    }
}

impl LiveFeeds {
    /// For the device `me`, within a tokio runtime.
    pub fn new(me: DeviceId, network: Arc<dyn PeerNetwork>) -> Self {
        Self(Arc::new(LiveFeedsInner {
            me,
            runtime: Runtime::current(),
            network,
            book: Mutex::default(),
            begun: Notify::new(),
            due: Mutex::default(),
            followers: Semaphore::new(FOLLOWERS_MAX),
            copying: Semaphore::new(COPYING_MAX),
            readers: AtomicU64::new(0),
            leases: OnceLock::new(),
        }))
    }

    /// This device.
    pub fn me(&self) -> DeviceId {
        self.0.me
    }

    /// Sets who knows the leases; until then no copies are accepted.
    pub fn ask(&self, leases: Arc<dyn LeaseLookup>) {
        // Set once, when the node starts.
        let _ = self.0.leases.set(leases);
    }

    /// An attempt begins on this device. The returned sink receives its output. With `patience`, a follower was
    /// announced, and the output waits that long for it.
    pub fn begin(&self, task: TaskId, epoch: Epoch, patience: Option<Duration>) -> Arc<dyn TaskSink> {
        let key = (task, epoch);
        locked(&self.0.book).begin(key, patience);
        self.0.begun.notify_waiters();
        Arc::new(LiveWriter { live: self.clone(), key })
    }

    /// An attempt on this device goes on under a later lease, with the output so far.
    pub fn continue_as(&self, task: TaskId, epoch: Epoch, later: Epoch) {
        let copies = locked(&self.0.book).rename((task, epoch), (task, later));
        self.copy((task, later), &copies);
        self.0.begun.notify_waiters();
    }

    /// An attempt on this device has ended. `epoch` is the lease under which it started.
    pub fn end(&self, task: TaskId, epoch: Epoch) {
        let mut book = locked(&self.0.book);
        let key = book.name((task, epoch));
        let copies = book.end(key, true);
        drop(book);
        self.copy(key, &copies);
    }

    /// The order in which an attempt on this device has written: the lengths of its output on stdout, then stderr, then
    /// stdout, and so on. Empty if it has used only one of them, or if its output is long or changes sides often.
    pub fn order(&self, task: TaskId, epoch: Epoch) -> Vec<usize> {
        let book = locked(&self.0.book);
        let key = book.name((task, epoch));
        let is_short = book.read(key, u64::MAX, 0).is_some_and(|all| (1..=ORDERED_BYTES_MAX as u64).contains(&all.end));
        let mut lengths = vec![0];
        for piece in
            is_short.then(|| book.read(key, 0, ORDERED_BYTES_MAX)).flatten().into_iter().flat_map(|all| all.pieces)
        {
            match (lengths.len() % 2 == 1) == (piece.stream == OutputStream::Stdout) {
                true => lengths.last_mut().into_iter().for_each(|last| *last += piece.bytes.len()),
                false => lengths.push(piece.bytes.len()),
            }
        }
        let turns = lengths.iter().filter(|length| **length > 0).count();
        if (2..=TURNS_MAX).contains(&turns) { lengths } else { Vec::new() }
    }

    /// Finds out which devices get a copy of an attempt that has started writing.
    fn find_out(&self, key: AttemptKey) {
        let Some(leases) = self.0.leases.get().cloned() else { return };
        let live = self.clone();
        boxed::spawn_on(&self.0.runtime, async move {
            let devices = leases.copies(key.0).await;
            locked(&live.0.book).copy_to(key, &devices);
            live.copy(key, &devices);
        });
    }

    fn read(&self, key: AttemptKey, from: u64, bytes_max: usize) -> Option<LiveLogSlice> {
        locked(&self.0.book).read(key, from, bytes_max)
    }

    fn signal(&self, key: AttemptKey) -> Option<watch::Receiver<()>> {
        locked(&self.0.book).signal(key)
    }

    /// Serves a stream that a peer opened for live data.
    pub fn serve_stream(&self, peer: DeviceId, stream: Box<dyn PeerStream>) {
        boxed::spawn_on(&self.0.runtime, serve::serve(self.clone(), peer, stream));
    }

    /// Opens a stream to a device, which may be this one, and sends a request.
    pub async fn open(&self, device: DeviceId, request: wire::LiveRequest) -> io::Result<Box<dyn PeerStream>> {
        let mut first = Vec::new();
        let mut stream: Box<dyn PeerStream> = if device == self.0.me {
            let (near, far) = tokio::io::duplex(NEAR_BYTES);
            self.serve_stream(device, Box::new(far));
            Box::new(near)
        } else {
            first.push(StreamKind::LiveOutput.byte());
            self.0.network.open(device).await?
        };
        first.extend(request.encode());
        stream.write_all(&first).await?;
        stream.flush().await?;
        Ok(stream)
    }
}

/// Receives the live data of one attempt.
struct LiveWriter {
    live: LiveFeeds,
    /// As it started: it may have another name by now.
    key: AttemptKey,
}

impl TaskSink for LiveWriter {
    fn progress(&self, percent: u8, text: &str) {
        let change = |state: &mut AttemptProgress| {
            state.percent = Some(percent);
            text.clone_into(&mut state.text);
        };
        let mut book = locked(&self.live.0.book);
        let key = book.name(self.key);
        book.update_state(key, change, true);
    }

    fn waits(&self, text: &str) {
        let mut book = locked(&self.live.0.book);
        let key = book.name(self.key);
        book.update_state(key, |state| text.clone_into(&mut state.text), true);
    }

    fn output(&self, stream: OutputStream, chunk: &[u8]) {
        let mut book = locked(&self.live.0.book);
        let key = book.name(self.key);
        let (copies, ask) = book.write(key, stream, chunk);
        drop(book);
        self.live.copy(key, &copies);
        if ask {
            self.live.find_out(key);
        }
    }

    fn has_room(&self) -> bool {
        let book = locked(&self.live.0.book);
        book.keeps_up(book.name(self.key))
    }

    fn is_output_read(&self) -> bool {
        let book = locked(&self.live.0.book);
        book.is_read(book.name(self.key))
    }

    fn usage(&self, usage: ResourceUsage) {
        let mut book = locked(&self.live.0.book);
        let key = book.name(self.key);
        book.update_state(key, |state| state.uses(usage), false);
    }
}
