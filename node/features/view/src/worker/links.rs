//! Sends the requests of one task to other devices. Streams are kept for further requests, because opening one costs a
//! round trip.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rc_node_base::locks::locked;
use rc_node_base::text::strip_os_error_code;
use rc_node_streams::network::PeerStream;
use rc_node_streams::side_protocol::{StreamKind, within};
use rc_scheduler::DeviceId;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::hub::ViewHub;
use crate::wire::{self, MessageRoute, ViewFailure, ViewGreeting, ViewReply, ViewRequest};

/// Limit on the requests of one task that are under way.
const STREAMS_MAX: usize = 8;
/// A stream is not reused after this time, because the other side closes it after a minute.
const REUSE_TIME_MAX: Duration = Duration::from_secs(30);
/// The time for one reply, which may be a piece on a slow link.
const REPLY_TIME_MAX: Duration = Duration::from_secs(120);
/// The pause between two checks that a device is still connected.
pub(super) const LINK_CHECK_PERIOD: Duration = Duration::from_millis(250);
/// The buffer of a stream to this device itself.
const BUFFER_BYTES: usize = 256 << 10;

struct IdleStream {
    device: DeviceId,
    stream: Box<dyn PeerStream>,
    since: Instant,
}

/// The streams of one task.
pub(super) struct DeviceLinks {
    pub(super) hub: ViewHub,
    pub(super) greeting: ViewGreeting,
    idle: Mutex<Vec<IdleStream>>,
    turns: Semaphore,
}

impl DeviceLinks {
    pub(super) const fn new(hub: ViewHub, greeting: ViewGreeting) -> Self {
        Self { hub, greeting, idle: Mutex::new(Vec::new()), turns: Semaphore::const_new(STREAMS_MAX) }
    }

    pub(super) const fn origin(&self) -> DeviceId {
        self.greeting.view.origin
    }

    pub(super) fn is_linked(&self, device: DeviceId) -> bool {
        device == self.hub.me() || self.hub.0.settings.network.linked().contains(&device)
    }

    /// The connected devices that may have a copy of the record.
    pub(super) fn other_members(&self) -> Vec<DeviceId> {
        let mut devices = self.hub.0.settings.network.linked();
        devices.retain(|device| *device != self.origin() && self.hub.is_trusted(*device));
        devices
    }

    /// Sends a request, stores the content that comes back, and returns the final reply. That is [`ViewReply::Unknown`] if
    /// the device does not answer.
    pub(super) async fn request(&self, device: DeviceId, request: &ViewRequest) -> Result<ViewReply, ViewFailure> {
        self.request_with_notice(device, request, &|| ()).await
    }

    /// The same. `on_asking` is called while the origin waits for its user.
    pub(super) async fn request_with_notice(
        &self,
        device: DeviceId,
        request: &ViewRequest,
        on_asking: &(dyn Fn() + Sync),
    ) -> Result<ViewReply, ViewFailure> {
        let _turn = self.turns.acquire().await;
        let until_unlinked = async {
            while self.is_linked(device) {
                tokio::time::sleep(LINK_CHECK_PERIOD).await;
            }
        };

        let exchanged = tokio::select! {
            biased;
            () = until_unlinked => return Ok(ViewReply::Unknown),
            exchanged = self.exchange(device, request, on_asking) => exchanged,
        };
        match exchanged {
            // Another worker cannot end the command.
            Ok(ViewReply::Failed(_)) if device != self.origin() => Ok(ViewReply::Unknown),
            Ok(ViewReply::Failed(failure)) => Err(failure),
            Ok(reply) => Ok(reply),
            Err(ExchangeError::Store(error)) => Err(ViewFailure::WorkerDisk(strip_os_error_code(&error))),
            Err(ExchangeError::Stream(error)) => {
                tracing::debug!(%device, %error, "a request for --with local has no answer");
                Ok(ViewReply::Unknown)
            }
        }
    }

    async fn exchange(
        &self,
        device: DeviceId,
        request: &ViewRequest,
        on_asking: &(dyn Fn() + Sync),
    ) -> Result<ViewReply, ExchangeError> {
        let route = if device == self.hub.me() { MessageRoute::Memory } else { MessageRoute::Network };
        let sent = within(REPLY_TIME_MAX, async {
            let mut stream = self.stream(device, route).await?;
            wire::send(&mut stream, request, route).await.map(|()| stream)
        });
        let mut stream = sent.await?;

        loop {
            match within(REPLY_TIME_MAX, wire::receive(&mut stream)).await? {
                ViewReply::Asking => on_asking(),
                ViewReply::Content(content) => {
                    let store = Arc::clone(&self.hub.0.content);
                    let stored = tokio::task::spawn_blocking(move || store.put(&content)).await;
                    stored.map_err(io::Error::from)?.map_err(ExchangeError::Store)?;
                }
                reply => {
                    locked(&self.idle).push(IdleStream { device, stream, since: Instant::now() });
                    return Ok(reply);
                }
            }
        }
    }

    async fn stream(&self, device: DeviceId, route: MessageRoute) -> io::Result<Box<dyn PeerStream>> {
        {
            let mut idle = locked(&self.idle);
            idle.retain(|idle| idle.since.elapsed() < REUSE_TIME_MAX);
            if let Some(index) = idle.iter().rposition(|idle| idle.device == device) {
                return Ok(idle.remove(index).stream);
            }
        }

        let mut stream: Box<dyn PeerStream> = if route == MessageRoute::Memory {
            let (near, far) = tokio::io::duplex(BUFFER_BYTES);
            self.hub.serve_in_background(device, Box::new(far));
            Box::new(near)
        } else {
            let mut stream = self.hub.0.settings.network.open(device).await?;
            StreamKind::Views.begin(&mut stream, &[]).await?;
            stream
        };
        wire::send(&mut stream, &self.greeting, route).await.map(|()| stream)
    }
}

#[derive(Debug, thiserror::Error)]
enum ExchangeError {
    #[error(transparent)]
    Stream(#[from] io::Error),
    /// This device cannot store the content.
    #[error(transparent)]
    Store(io::Error),
}
