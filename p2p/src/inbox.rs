//! The bounded queue from the links and the network task to the caller.
//!
//! Bounded by number (the channel) and by bytes of frames (a semaphore whose permits travel with the frames), so that
//! a slow caller pauses the readers instead of filling the memory.

use std::sync::Arc;

use libp2p::PeerId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::event::NetworkEvent;

struct InboxItem {
    event: NetworkEvent,
    /// Returns the bytes to the budget when the caller takes the frame.
    _budget: Option<OwnedSemaphorePermit>,
}

/// The caller's end: all events of the network, in order.
pub struct EventReceiver {
    items: mpsc::Receiver<InboxItem>,
}

impl EventReceiver {
    /// The next event; `None` once the network has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<NetworkEvent> {
        self.items.recv().await.map(|item| item.event)
    }

    /// The next event if one is waiting.
    pub fn try_next(&mut self) -> Option<NetworkEvent> {
        self.items.try_recv().ok().map(|item| item.event)
    }
}

/// The caller has dropped its [`EventReceiver`].
#[derive(Debug)]
pub(crate) struct ReceiverDropped;

/// The network's end; cheap to clone.
#[derive(Clone)]
pub(crate) struct EventSender {
    items: mpsc::Sender<InboxItem>,
    bytes: Arc<Semaphore>,
    bytes_max: usize,
}

/// A reserved slot for one event.
pub(crate) struct EventPermit<'a>(mpsc::Permit<'a, InboxItem>);

impl EventPermit<'_> {
    pub(crate) fn send(self, event: NetworkEvent) {
        self.0.send(InboxItem { event, _budget: None });
    }
}

/// Reserved bytes for one frame.
pub(crate) struct BytePermit(OwnedSemaphorePermit);

impl EventSender {
    pub(crate) fn new(events_max: usize, bytes_max: usize) -> (Self, EventReceiver) {
        let (sender, items) = mpsc::channel(events_max.max(1));
        let bytes_max = bytes_max.min(Semaphore::MAX_PERMITS).min(u32::MAX as usize);
        let inbox = Self { items: sender, bytes: Arc::new(Semaphore::new(bytes_max)), bytes_max };
        (inbox, EventReceiver { items })
    }

    /// Waits until `bytes` more fit. A frame larger than the whole budget takes all of it.
    pub(crate) async fn reserve_bytes(&self, bytes: usize) -> Result<BytePermit, ReceiverDropped> {
        let permits = u32::try_from(bytes.min(self.bytes_max)).unwrap_or(u32::MAX);
        Arc::clone(&self.bytes).acquire_many_owned(permits).await.map(BytePermit).map_err(|_| ReceiverDropped)
    }

    pub(crate) async fn send_frame(
        &self,
        from: PeerId,
        bytes: Vec<u8>,
        permit: BytePermit,
    ) -> Result<(), ReceiverDropped> {
        let item = InboxItem { event: NetworkEvent::Frame { from, bytes }, _budget: Some(permit.0) };
        self.items.send(item).await.map_err(|_| ReceiverDropped)
    }

    pub(crate) async fn send_event(&self, event: NetworkEvent) -> Result<(), ReceiverDropped> {
        self.items.send(InboxItem { event, _budget: None }).await.map_err(|_| ReceiverDropped)
    }

    pub(crate) async fn reserve_slot(&self) -> Result<EventPermit<'_>, ReceiverDropped> {
        self.items.reserve().await.map(EventPermit).map_err(|_| ReceiverDropped)
    }

    pub(crate) async fn closed(&self) {
        self.items.closed().await;
    }
}
