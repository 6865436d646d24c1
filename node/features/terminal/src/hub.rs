//! The terminals of a node: those that its commands offer, and those that it relays for its clients.
//!
//! A stream begins with an [`AttachRequest`]. The device answers one byte if it has that terminal, and the link follows.

use crate::key_hash;
use crate::link::{LinkEnd, LinkSide, ResumableLink};
use async_trait::async_trait;
use rc_node_base::boxed;
use rc_node_streams::network::{PeerNetwork, PeerStream};
use rc_node_streams::side_protocol::{FrameFormat, StreamKind, within};
use rc_scheduler::DeviceId;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};

/// How long both sides of a terminal wait for each other, at first and after a broken connection.
pub const RESUME_TIME: Duration = Duration::from_secs(30);
/// How long a request waits for a command that is being prepared.
const OFFER_TIME_MAX: Duration = Duration::from_secs(2);
/// Time limit for a request and its answer.
const ASK_TIME_MAX: Duration = Duration::from_secs(10);
/// The first and the longest pause between two looks at a task.
const PAUSES: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(500));
/// The buffer of a stream within this process, in bytes.
const NEAR_BYTES: usize = 16 * 1024;

const ACCEPTED: u8 = 1;
const REFUSED: u8 = 0;

#[derive(Serialize, Deserialize)]
struct AttachRequest {
    task: String,
    key: String,
    /// The client was connected before, so a command that has not started must not start.
    is_resumed: bool,
}

/// Where a task is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskPlace {
    /// It has no device, or that is unknown.
    Waiting,
    /// This device has its lease.
    On(DeviceId),
    /// It has ended.
    Ended,
}

/// The task of a terminal.
#[async_trait]
pub trait TaskLocator: Send + Sync {
    /// Where it is now.
    async fn place(&self) -> TaskPlace;
    /// Cancels it.
    async fn cancel(&self);
}

/// A terminal that a command offers.
#[derive(Debug)]
struct TerminalOffer {
    streams: mpsc::Sender<Box<dyn PeerStream>>,
    is_taken: bool,
    /// A client has been heard. A new one is meant for the next attempt.
    is_used: bool,
}

/// The terminals of a node; a cheap clone. An offer is found by its task and the hash of its key, because any member can
/// copy that hash into a task of its own.
#[derive(Debug, Clone, Default)]
pub struct TerminalHub(Arc<watch::Sender<HashMap<(String, String), TerminalOffer>>>);

impl TerminalHub {
    /// Offers a terminal. Returns the stream to its client, and the task of the link, which ends when the client is gone.
    #[cfg(any(unix, test))]
    pub(crate) fn offer(&self, task: &str, hash: &str) -> (tokio::io::DuplexStream, tokio::task::JoinHandle<()>) {
        let (near, far) = tokio::io::duplex(NEAR_BYTES);
        let (sender, mut streams) = mpsc::channel(1);
        let offer = TerminalOffer { streams: sender, is_taken: false, is_used: false };
        self.0.send_modify(|offers| drop(offers.insert((task.to_owned(), hash.to_owned()), offer)));

        let hub = self.clone();
        let link = boxed::spawn(async move {
            let mut link = ResumableLink::new(LinkSide::Command, Box::new(far));
            while let Ok(Some(mut stream)) = timeout(RESUME_TIME, streams.recv()).await {
                // The client's node may notice first that a stream is broken.
                while let Some(next) = tokio::select! { _ = link.run(stream) => None, next = streams.recv() => next } {
                    stream = next;
                }
            }
            drop(streams);
            hub.0.send_modify(|offers| offers.retain(|_, offer| !offer.streams.is_closed()));
        });
        (near, link)
    }

    /// Keeps new clients from a terminal whose client has been heard.
    #[cfg(any(unix, test))]
    pub(crate) fn mark_used(&self, task: &str, hash: &str) {
        let name = (task.to_owned(), hash.to_owned());
        self.0.send_modify(|offers| offers.get_mut(&name).into_iter().for_each(|offer| offer.is_used = true));
    }

    /// Answers a stream of another node, whose first byte has been read.
    pub async fn serve(self, mut stream: Box<dyn PeerStream>) {
        let answer = async {
            let request: AttachRequest = FrameFormat::Short.read_json(&mut stream).await?;
            let name = (request.task, key_hash(&request.key));
            let fits = |offer: &TerminalOffer| if request.is_resumed { offer.is_taken } else { !offer.is_used };
            if !request.is_resumed {
                let mut offers = self.0.subscribe();
                drop(timeout(OFFER_TIME_MAX, offers.wait_for(|offers| offers.get(&name).is_some_and(fits))).await);
            }

            let mut streams = None;
            self.0.send_modify(|offers| {
                if let Some(offer) = offers.get_mut(&name).filter(|offer| fits(offer)) {
                    (offer.is_taken, streams) = (true, Some(offer.streams.clone()));
                }
            });

            stream.write_u8(if streams.is_some() { ACCEPTED } else { REFUSED }).await?;
            stream.flush().await.map(|()| streams)
        };
        match within::<_, io::Error>(ASK_TIME_MAX, answer).await {
            // An error means that the link has just ended, which the other node notices.
            Ok(Some(streams)) => drop(streams.send(stream).await),
            Ok(None) => {}
            Err(error) => tracing::debug!(%error, "a request for a terminal failed"),
        }
    }

    /// Connects a client of the device `me` to the terminal of a task, wherever it starts. Cancels the task if the client
    /// leaves, or if the connection to the command is lost for good. The caller has checked the key.
    pub async fn relay(
        &self,
        (me, network): (DeviceId, &dyn PeerNetwork),
        (task, key): (String, String),
        locator: &dyn TaskLocator,
        client: Box<dyn PeerStream>,
    ) {
        let mut link = ResumableLink::new(LinkSide::Client, client);
        let mut request = AttachRequest { task, key, is_resumed: false };
        let mut holder = None;
        loop {
            let found = tokio::select! {
                found = self.find((me, network), &request, locator, holder) => found,
                () = link.until_local_end() => None,
            };
            let Some((device, stream)) = found else { break };
            request.is_resumed = true;
            holder = Some(device);

            match link.run(stream).await {
                Ok(LinkEnd::Complete) => return,
                Err(error) if error.kind() != io::ErrorKind::InvalidData => sleep(PAUSES.0).await,
                Ok(LinkEnd::ClientLeft) | Err(_) => break,
            }
        }
        locator.cancel().await;
    }

    /// Waits for a device that accepts the request. After a first connection, only its `holder` may.
    async fn find(
        &self,
        via: (DeviceId, &dyn PeerNetwork),
        request: &AttachRequest,
        locator: &dyn TaskLocator,
        holder: Option<DeviceId>,
    ) -> Option<(DeviceId, Box<dyn PeerStream>)> {
        let began = Instant::now();
        let mut pause = PAUSES.0;
        loop {
            let place = locator.place().await;
            let leased = if let TaskPlace::On(device) = place { Some(device) } else { None };
            // The holder may have the last output of a task that has ended.
            if let Some(device) = holder.or(leased) {
                match within(ASK_TIME_MAX, self.attach(via, device, request)).await {
                    Ok(Some(stream)) => return Some((device, stream)),
                    Ok(None) if holder.is_some() => return None,
                    Ok(None) | Err(_) => {}
                }
            }

            let is_lost = |holder| leased.is_some_and(|device| device != holder) || began.elapsed() > RESUME_TIME;
            if place == TaskPlace::Ended || holder.is_some_and(is_lost) {
                return None;
            }

            sleep(pause).await;
            pause = PAUSES.1.min(pause * 2);
        }
    }

    /// `None` if the device does not have the terminal.
    async fn attach(
        &self,
        (me, network): (DeviceId, &dyn PeerNetwork),
        device: DeviceId,
        request: &AttachRequest,
    ) -> io::Result<Option<Box<dyn PeerStream>>> {
        let mut stream: Box<dyn PeerStream> = if device == me {
            let (near, far) = tokio::io::duplex(NEAR_BYTES);
            boxed::spawn(self.clone().serve(Box::new(far)));
            Box::new(near)
        } else {
            let mut stream = network.open(device).await?;
            stream.write_u8(StreamKind::Terminal.byte()).await?;
            stream
        };
        FrameFormat::Short.write(&mut stream, &serde_json::to_vec(request)?).await?;
        Ok((stream.read_u8().await? == ACCEPTED).then_some(stream))
    }
}
