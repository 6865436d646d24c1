//! Dispatches the streams that peers open, by their first byte. Does not know what they carry.

use super::services::NodeServices;
use crate::base::boxed;
use crate::base::clock;
use crate::base::network::device_id;
use crate::device::policy::{EXCHANGE_KIND, serve_order};
use crate::node::checkup;
use crate::node::membership;
use crate::observe::aliases;
use crate::observe::stats;
use crate::running::live;
use rc_p2p::{Incoming, PeerId, Stream};
use std::io::Cursor;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio_util::compat::FuturesAsyncReadCompatExt;

/// Time for the first byte to arrive.
const FIRST_BYTE_TIME_MAX: Duration = Duration::from_secs(60);

/// Passes each stream to its service, until the network ends.
pub(super) async fn serve(mut incoming: Incoming, services: NodeServices) {
    while let Some((peer, stream)) = incoming.next().await {
        boxed::spawn(hand_over(peer, stream, services.clone()));
    }
}

async fn hand_over(peer: PeerId, stream: Stream, services: NodeServices) {
    let NodeServices { blobs, live, policy, counter, registrar, checkup, aliases: finder, .. } = services;
    let mut stream = stream.compat();
    let device = device_id(&peer);
    match tokio::time::timeout(FIRST_BYTE_TIME_MAX, stream.read_u8()).await {
        Ok(Ok(live::SERVICE)) => live.serve_stream(device, Box::new(stream)),
        Ok(Ok(EXCHANGE_KIND)) => serve_order(policy, device, Box::new(stream)).await,
        Ok(Ok(stats::KIND)) => counter.serve(device, Box::new(stream)).await,
        Ok(Ok(aliases::KIND)) => finder.serve(device, Box::new(stream)).await,
        Ok(Ok(membership::KIND)) => membership::serve(registrar, peer, stream).await,
        Ok(Ok(checkup::KIND)) => checkup.serve(peer, stream).await,
        Ok(Ok(clock::KIND)) => clock::serve(Box::new(stream)).await,
        // Streams for blobs start with the version of their protocol.
        Ok(Ok(first)) => {
            let (reader, writer) = tokio::io::split(stream);
            let reader = Cursor::new([first]).chain(reader);
            blobs.serve_stream(device, Box::new(tokio::io::join(reader, writer)));
        }
        Ok(Err(error)) => tracing::debug!(%peer, %error, "a stream failed before its first byte"),
        Err(_) => tracing::debug!(%peer, "a stream sent no first byte in time"),
    }
}
