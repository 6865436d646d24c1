//! Exchanges: short-lived streams beside the link, one for each transfer, so that large data never delays a frame.
//! Each has its own flow control, so a slow reader delays only its own stream.
//!
//! Matches requests for streams with the streams that open, and passes on what peers open. Does not know what the
//! streams carry.

use crate::locks::locked;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Mutex,
    time::Duration,
};

use libp2p::{PeerId, Stream, swarm::ConnectionId};
use tokio::sync::{mpsc, oneshot};

use crate::error::OpenStreamError;

/// Streams of one connection that may be waiting for the network task: as many as both sides open.
pub(crate) const WAITING_MAX: usize = 512;
/// Time for an exchange to open. Long, because a request waits while too many streams are open; callers that cannot
/// wait set their own limit.
pub(crate) const OPEN_TIME_MAX: Duration = Duration::from_secs(60);
/// Streams that peers have opened and the caller has not accepted; more are refused. Enough for a burst from several
/// peers while the caller is busy.
const INCOMING_MAX: usize = 1024;

pub(crate) type StreamReplySender = oneshot::Sender<Result<Stream, OpenStreamError>>;

/// The streams that peers open, in order of arrival.
pub struct IncomingStreams(mpsc::Receiver<(PeerId, Stream)>);

impl IncomingStreams {
    /// The next stream and the peer that opened it; `None` once the network has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<(PeerId, Stream)> {
        self.0.recv().await
    }
}

/// Holds the receiving end until the caller takes it.
pub(crate) struct IncomingSlot(Mutex<Option<IncomingStreams>>);

impl IncomingSlot {
    pub(crate) fn take(&self) -> Option<IncomingStreams> {
        locked(&self.0).take()
    }
}

/// The channel from the network task to the caller.
pub(crate) fn channel() -> (mpsc::Sender<(PeerId, Stream)>, IncomingSlot) {
    let (sender, receiver) = mpsc::channel(INCOMING_MAX);
    (sender, IncomingSlot(Mutex::new(Some(IncomingStreams(receiver)))))
}

/// Requests waiting for a stream, by connection. Any stream of a connection serves any of its requests.
#[derive(Default)]
pub(crate) struct PendingOpens(BTreeMap<(PeerId, ConnectionId), VecDeque<StreamReplySender>>);

impl PendingOpens {
    pub(crate) fn wait(&mut self, peer: PeerId, connection: ConnectionId, answer: StreamReplySender) {
        self.0.entry((peer, connection)).or_default().push_back(answer);
    }

    /// Passes a new stream, or the failure to open one, to the oldest waiting request.
    pub(crate) fn done(&mut self, peer: PeerId, connection: ConnectionId, mut result: Result<Stream, OpenStreamError>) {
        let Some(waiting) = self.0.get_mut(&(peer, connection)) else { return };
        while let Some(answer) = waiting.pop_front() {
            match answer.send(result) {
                Ok(()) => break,
                // The requester is gone: a stream serves the next request; a failure concerned only this one.
                Err(unused) if unused.is_ok() => result = unused,
                Err(_) => break,
            }
        }
        if waiting.is_empty() {
            self.0.remove(&(peer, connection));
        }
    }

    /// Drops the waiting requests, whose callers then see a closed channel.
    pub(crate) fn closed(&mut self, peer: PeerId, connection: ConnectionId) {
        self.0.remove(&(peer, connection));
    }
}
