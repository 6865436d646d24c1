//! Serves one HTTP/1.1 connection.

use super::slots::{ConnectionSlot, ConnectionSlots};
use crate::middleware::ApiFrontend;
use axum::body::Body;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rc_node_base::boxed::DuplexIo;
use rc_node_base::clock;
use rc_node_engine::handle::NodeApi;
use rc_node_model::headers::TIME_HEADER;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Time limit for a request's headers; also for an idle connection.
const HEAD_TIME_MAX: Duration = Duration::from_secs(30);
const HEADERS_MAX: usize = 64;
const HEAD_BYTES_MAX: usize = 64 * 1024;
/// Pause after a failed accept, e.g. without free file descriptors, so that the listener does not spin.
pub(super) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The state that a listener's connections share.
#[derive(Clone)]
pub(super) struct ListenerContext<N> {
    api: Arc<ApiFrontend<N>>,
    slots: ConnectionSlots,
    stopped: watch::Receiver<bool>,
    is_near: bool,
}

/// Marks requests over TCP from programs on this device.
#[derive(Clone, Copy)]
pub(crate) struct FromLoopback;

impl<N: NodeApi> ListenerContext<N> {
    /// Allows at most `most` connections at once.
    pub(super) fn new(api: ApiFrontend<N>, stopped: watch::Receiver<bool>, most: usize) -> Self {
        Self { api: Arc::new(api), slots: ConnectionSlots::new(most), stopped, is_near: false }
    }

    /// The same, for a connection from this device or another one.
    pub(super) fn reached_from(&self, is_near: bool) -> Self {
        Self { is_near, ..self.clone() }
    }

    /// Acquires a slot for a new connection; waits until there is one.
    pub(super) async fn enter(&self) -> Option<ConnectionSlot> {
        self.slots.enter().await
    }

    /// Serves until the client leaves, until an idle connection is evicted for a new one, or, when the node stops,
    /// until the current answer is sent.
    pub(super) async fn serve(mut self, stream: Box<dyn DuplexIo>, slot: ConnectionSlot) {
        let api = self.api;
        let slot = Arc::new(slot);
        let is_near = self.is_near;
        let owner = Arc::clone(&slot);
        let service = service_fn(move |request: Request<Incoming>| {
            let busy = ConnectionSlot::begin(&owner);
            let api = Arc::clone(&api);
            async move {
                let mut request = request.map(Body::new);
                if is_near {
                    request.extensions_mut().insert(FromLoopback);
                }
                let mut answer = api.answer(request).await;
                if let Some(wall_ms) = clock::corrected_ms() {
                    answer.headers_mut().insert(TIME_HEADER, wall_ms.into());
                }
                Ok::<_, Infallible>(answer.map(|body| busy.until_sent(body)))
            }
        });

        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_TIME_MAX)
            .max_headers(HEADERS_MAX)
            .max_buf_size(HEAD_BYTES_MAX)
            .serve_connection(TokioIo::new(stream), service);

        tokio::pin!(connection);
        let mut last = false;
        let ended = loop {
            tokio::select! {
                // First, so that a request that has just arrived is answered before its connection counts as idle.
                biased;
                ended = connection.as_mut() => break ended,
                () = stop(&mut self.stopped), if !last => {
                    last = true;
                    connection.as_mut().graceful_shutdown();
                }
                () = slot.evicted() => {
                    if !slot.is_busy() {
                        tracing::debug!("closed an idle connection to make room for a new one");
                        return;
                    }
                    last = true;
                    connection.as_mut().graceful_shutdown();
                }
            }
        };

        if let Err(error) = ended {
            tracing::debug!(%error, "a client's connection ended early");
        }
    }
}

/// Returns when the node stops, or when the stop signal's sender is gone.
async fn stop(stopped: &mut watch::Receiver<bool>) {
    let _ = stopped.wait_for(|stopped| *stopped).await;
}
