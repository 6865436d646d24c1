//! Answers the requests of other devices: from the disk if this device is the origin, and else from its copy of the record.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rc_node_base::boxed;
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::within;
use rc_scheduler::{BlobHash, DeviceId};
use tokio::time::Instant;

use crate::facts::ViewQuestion;
use crate::hub::ViewHub;
use crate::origin::{OfferedView, blocking};
use crate::wire::{self, MessageRoute, ViewFailure, ViewGreeting, ViewReply, ViewRequest};
use crate::worker;

/// A stream without a request for this time is closed.
const IDLE_TIME_MAX: Duration = Duration::from_secs(60);
/// The lease of the asking device is looked up again after this time.
const LEASE_CHECK_PERIOD: Duration = Duration::from_secs(2);
/// The pause between two replies [`ViewReply::Asking`].
const ASKING_PERIOD: Duration = Duration::from_secs(1);

struct ServedStream {
    hub: ViewHub,
    peer: DeviceId,
    stream: Box<dyn PeerStream>,
    greeting: ViewGreeting,
    /// The last time at which the peer was seen to hold a lease.
    lease_seen_at: Option<Instant>,
}

impl ViewHub {
    /// Answers the requests on a stream, whose first byte has been read.
    pub fn serve_in_background(&self, peer: DeviceId, mut stream: Box<dyn PeerStream>) {
        let hub = self.clone();
        let served = async move {
            let greeting = within(IDLE_TIME_MAX, wire::receive(&mut stream)).await?;
            ServedStream { hub, peer, stream, greeting, lease_seen_at: None }.run().await
        };

        boxed::spawn(async move {
            if let Err(error) = served.await
                && error.kind() != io::ErrorKind::UnexpectedEof
            {
                tracing::debug!(%peer, %error, "a stream for --with local has ended");
            }
        });
    }
}

impl ServedStream {
    async fn run(mut self) -> io::Result<()> {
        loop {
            let request = within(IDLE_TIME_MAX, wire::receive(&mut self.stream)).await?;
            let reply = if !self.may_ask(&request).await {
                ViewReply::Unknown
            } else if self.greeting.view.origin == self.hub.me() {
                match self.hub.offered(self.greeting.view.id).await {
                    Ok(view) => self.reply_as_origin(view, request).await?.unwrap_or_else(ViewReply::Failed),
                    Err(failure) => ViewReply::Failed(failure),
                }
            } else {
                self.reply_as_worker(request).await?
            };
            self.send(&reply).await?;
        }
    }

    async fn send(&mut self, reply: &ViewReply) -> io::Result<()> {
        let route = if self.peer == self.hub.me() { MessageRoute::Memory } else { MessageRoute::Network };
        wire::send(&mut self.stream, reply, route).await
    }

    async fn may_ask(&mut self, request: &ViewRequest) -> bool {
        let is_member = self.hub.is_trusted(self.peer);
        let is_origin = self.greeting.view.origin == self.hub.me();
        match request {
            ViewRequest::Keep { .. } => is_member,
            // The lease has ended by then, and the request gets nothing.
            ViewRequest::Used { .. } if is_member => true,
            // A worker spares the origin also in other jobs. Only a device that was offered the content knows its hash.
            ViewRequest::Fetch(_) if is_member && !is_origin => true,
            _ => self.holds_lease().await,
        }
    }

    async fn holds_lease(&mut self) -> bool {
        if self.lease_seen_at.is_some_and(|seen_at| seen_at.elapsed() < LEASE_CHECK_PERIOD) {
            return true;
        }
        let Some(cluster) = self.hub.cluster() else { return false };

        let standing = cluster.standing(self.greeting.task).await;
        let holds = standing.is_some_and(|standing| {
            standing.view.as_ref() == Some(&self.greeting.view) && standing.holders.contains(&self.peer)
        });
        self.lease_seen_at = holds.then(Instant::now);
        holds
    }

    /// The outer error is that of the stream.
    async fn reply_as_origin(
        &mut self,
        view: Arc<OfferedView>,
        request: ViewRequest,
    ) -> io::Result<Result<ViewReply, ViewFailure>> {
        Ok(match request {
            ViewRequest::Open { program } => {
                let shell = view.shell().clone();
                let workers = self.hub.refer(self.peer);
                blocking(move || view.open(program)).await.map(|facts| ViewReply::Opened { shell, facts, workers })
            }
            ViewRequest::Ask(question) => return self.answer(view, question).await,
            ViewRequest::Fetch(hashes) => {
                for hash in hashes {
                    let view = Arc::clone(&view);
                    match blocking(move || view.content(hash)).await {
                        Ok(content) => self.send_content(content).await?,
                        Err(failure) => return Ok(Err(failure)),
                    }
                }
                Ok(ViewReply::Done)
            }
            ViewRequest::Used { program, questions } => {
                view.note_use(program, questions).await;
                Ok(ViewReply::Done)
            }
            ViewRequest::Keep { .. } => Ok(ViewReply::Done),
        })
    }

    async fn answer(
        &mut self,
        view: Arc<OfferedView>,
        question: ViewQuestion,
    ) -> io::Result<Result<ViewReply, ViewFailure>> {
        let mut answering = std::pin::pin!(view.ask(question));
        let answered = loop {
            match tokio::time::timeout(ASKING_PERIOD, &mut answering).await {
                Ok(answered) => break answered,
                Err(_) if view.is_asking_user() => self.send(&ViewReply::Asking).await?,
                Err(_) => {}
            }
        };

        let answered = match answered {
            Ok(answered) => answered,
            Err(failure) => return Ok(Err(failure)),
        };
        for content in answered.small_content {
            self.send_content(Some(content)).await?;
        }
        Ok(Ok(ViewReply::Facts(answered.facts)))
    }

    async fn reply_as_worker(&mut self, request: ViewRequest) -> io::Result<ViewReply> {
        let copy = self.hub.known_copy(&self.greeting.view);
        Ok(match (request, copy) {
            (ViewRequest::Open { .. }, Some(copy)) => match copy.shell() {
                Some(shell) => {
                    ViewReply::Opened { shell: shell.clone(), facts: copy.record.facts(), workers: vec![self.hub.me()] }
                }
                None => ViewReply::Unknown,
            },
            (ViewRequest::Ask(question), Some(copy)) if copy.record.answer(&question).is_some() => {
                ViewReply::Facts(copy.record.facts())
            }
            (ViewRequest::Fetch(mut hashes), copy) => {
                // A guest gets only the content of the job that it runs.
                if !self.hub.is_trusted(self.peer) {
                    hashes.retain(|hash| copy.as_ref().is_some_and(|copy| copy.record.source_of(*hash).is_some()));
                }
                self.send_stored(hashes).await?;
                ViewReply::Done
            }
            (ViewRequest::Keep { shell, facts }, _) => {
                let is_kept = worker::keep_copy(&self.hub, (self.peer, self.greeting.clone()), shell, facts).await;
                if is_kept { ViewReply::Done } else { ViewReply::Unknown }
            }
            _ => ViewReply::Unknown,
        })
    }

    async fn send_stored(&mut self, hashes: Vec<BlobHash>) -> io::Result<()> {
        for hash in hashes {
            let store = Arc::clone(&self.hub.0.content);
            let content = tokio::task::spawn_blocking(move || store.read(hash)).await?;
            self.send_content(content).await?;
        }
        Ok(())
    }

    async fn send_content(&mut self, content: Option<Vec<u8>>) -> io::Result<()> {
        match content {
            Some(content) => self.send(&ViewReply::Content(content.into())).await,
            None => Ok(()),
        }
    }
}
