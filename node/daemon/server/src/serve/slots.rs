//! Limits the number of connections. When all slots are taken, a new connection evicts the one that has been idle the
//! longest, i.e. has not sent a complete request since. So silent connections cannot keep others out, and a connection
//! that is being answered is never evicted.

use axum::body::{Body, Bytes};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use rc_node_base::locks::locked;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

/// The connection slots of a listener.
#[derive(Clone)]
pub(super) struct ConnectionSlots(Arc<ConnectionSlotsInner>);

struct ConnectionSlotsInner {
    permits: Arc<Semaphore>,
    idle: Mutex<IdleConnections>,
    /// Notified when a connection becomes idle.
    became_idle: Notify,
}

/// Idle connections, ordered by when they became idle.
#[derive(Default)]
struct IdleConnections {
    /// The last number used; 0 means none.
    last: u64,
    waiting: BTreeMap<u64, Arc<Notify>>,
}

impl ConnectionSlotsInner {
    /// No code that can panic runs under this lock.
    fn idle(&self) -> MutexGuard<'_, IdleConnections> {
        locked(&self.idle)
    }

    fn mark_idle(&self, evict: &Arc<Notify>) -> u64 {
        let mut idle = self.idle();
        idle.last += 1;
        let since = idle.last;
        idle.waiting.insert(since, Arc::clone(evict));
        drop(idle);
        self.became_idle.notify_waiters();
        since
    }

    fn evict_oldest(&self) {
        if let Some((_, evict)) = self.idle().waiting.pop_first() {
            evict.notify_one();
        }
    }
}

impl ConnectionSlots {
    pub(super) fn new(most: usize) -> Self {
        let permits = Arc::new(Semaphore::new(most));
        Self(Arc::new(ConnectionSlotsInner { permits, idle: Mutex::default(), became_idle: Notify::new() }))
    }

    /// Acquires a slot; waits while every connection is being answered.
    pub(super) async fn enter(&self) -> Option<ConnectionSlot> {
        let inner = &self.0;
        let permit = loop {
            if let Ok(permit) = Arc::clone(&inner.permits).try_acquire_owned() {
                break permit;
            }

            let became_idle = inner.became_idle.notified();
            tokio::pin!(became_idle);
            // Listen from here on, so that no connection becomes idle unnoticed between the check and the wait.
            became_idle.as_mut().enable();
            inner.evict_oldest();
            tokio::select! {
                permit = Arc::clone(&inner.permits).acquire_owned() => break permit.ok()?,
                () = became_idle => {}
            }
        };

        let evict = Arc::new(Notify::new());
        let since = AtomicU64::new(inner.mark_idle(&evict));
        Some(ConnectionSlot { slots: self.clone(), evict, since, _permit: permit })
    }
}

/// One connection's slot, held until it is dropped.
pub(super) struct ConnectionSlot {
    slots: ConnectionSlots,
    evict: Arc<Notify>,
    /// Its number among the idle connections; 0 while it is being answered.
    since: AtomicU64,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionSlot {
    /// Returns when the connection has to make room.
    pub(super) async fn evicted(&self) {
        self.evict.notified().await;
    }

    /// Whether a request is being answered.
    pub(super) fn is_busy(&self) -> bool {
        self.since.load(Ordering::Relaxed) == 0
    }

    /// Marks the connection as busy with a request.
    pub(super) fn begin(slot: &Arc<Self>) -> ActiveRequest {
        let since = slot.since.swap(0, Ordering::Relaxed);
        slot.slots.0.idle().waiting.remove(&since);
        ActiveRequest(Arc::clone(slot))
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.slots.0.idle().waiting.remove(self.since.get_mut());
    }
}

/// A request that is being answered, until the whole answer is sent.
pub(super) struct ActiveRequest(Arc<ConnectionSlot>);

impl ActiveRequest {
    /// Attaches this to the answer's body, which then ends the busy state.
    pub(super) const fn until_sent(self, body: Body) -> TrackedBody {
        TrackedBody { body, _busy: self }
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        let since = self.0.slots.0.mark_idle(&self.0.evict);
        self.0.since.store(since, Ordering::Relaxed);
    }
}

/// A body that is being sent.
pub(super) struct TrackedBody {
    body: Body,
    _busy: ActiveRequest,
}

impl HttpBody for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[tokio::test]
    async fn the_longest_idle_connection_is_evicted_and_none_that_is_being_answered() {
        let slots = ConnectionSlots::new(3);
        let first = Arc::new(slots.enter().await.unwrap());
        let second = slots.enter().await.unwrap();
        let third = Arc::new(slots.enter().await.unwrap());
        let answered = ConnectionSlot::begin(&first);
        let waits = slots.enter();
        tokio::pin!(waits);
        assert!(waits.as_mut().now_or_never().is_none(), "the second was evicted, but has not left yet");
        assert!(second.evicted().now_or_never().is_some() && third.evicted().now_or_never().is_none());
        drop(second);
        let fourth = waits.await.unwrap();
        // The first was answered last, so the third has been idle for longer.
        drop(answered);
        assert!(!first.is_busy() && slots.enter().now_or_never().is_none());
        assert!(third.evicted().now_or_never().is_some() && first.evicted().now_or_never().is_none());
        let answered = ConnectionSlot::begin(&first);
        let again = ConnectionSlot::begin(&third);
        drop(fourth);
        let fifth = Arc::new(slots.enter().await.unwrap());
        let busy = ConnectionSlot::begin(&fifth);
        let waits = slots.enter();
        tokio::pin!(waits);
        assert!(waits.as_mut().now_or_never().is_none(), "all connections are being answered");
        drop(busy.until_sent(Body::empty()));
        assert!(waits.as_mut().now_or_never().is_none());
        assert!(fifth.evicted().now_or_never().is_some(), "an answered connection can be evicted");
        drop((answered, again));
    }
}
