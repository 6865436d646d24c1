//! Builds a connection: TCP or a stream through a relay, Noise, membership proof, yamux and the check of the peer's
//! release, all within a deadline. Other transports would be added here.
//!
//! Knows neither peers' addresses nor what runs on the connection.

use std::sync::Arc;

use libp2p::{
    PeerId, Transport as _,
    core::{muxing::StreamMuxerBox, transport::Boxed, upgrade::Version},
    identity::Keypair,
    noise,
};

use crate::config::NetworkLimits;
use crate::membership::{AdmissionUpgrade, LocalMembership};
use crate::paths::LocalPaths;
use crate::relay::transport::RelayTransport;

mod base;
mod closing;
pub(crate) mod deadline;
mod multiplexer;
pub(crate) mod release_check;
mod send_queue;
mod sockets;

pub(crate) fn build(
    keypair: &Keypair,
    membership: Arc<LocalMembership>,
    limits: &NetworkLimits,
    relays: RelayTransport,
    paths: Arc<LocalPaths>,
) -> Result<Boxed<(PeerId, StreamMuxerBox)>, noise::Error> {
    let tcp = sockets::TcpTransport::new(Arc::clone(&paths), limits.dial_timeout);
    let check = release_check::ReleaseCheck::new();
    let inner = base::BaseTransport::new(tcp, relays)
        .upgrade(Version::V1)
        .authenticate(AdmissionUpgrade::new(noise::Config::new(keypair)?, membership))
        .multiplex(multiplexer::MuxerUpgrade::new())
        .and_then(move |(peer, muxer), endpoint| async move {
            let is_recent = muxer.is_peer_recent();
            let muxer = StreamMuxerBox::new(closing::TimedClose::new(muxer));
            let admitted = if is_recent { Ok(muxer) } else { check.admit(peer, muxer, endpoint).await };
            admitted.map(|muxer| (peer, muxer))
        })
        .boxed();
    Ok(deadline::HandshakeDeadline { inner, limits: limits.clone(), paths }.boxed())
}
