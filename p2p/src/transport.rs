//! Builds a connection: TCP or a stream through a relay, Noise, membership proof and yamux, all within a deadline.
//! Other transports would be added here.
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
mod multiplexer;
mod send_queue;
mod sockets;

pub(crate) fn build(
    keypair: &Keypair,
    membership: Arc<LocalMembership>,
    limits: &NetworkLimits,
    relays: RelayTransport,
    paths: Arc<LocalPaths>,
) -> Result<Boxed<(PeerId, StreamMuxerBox)>, noise::Error> {
    Ok(base::BaseTransport::new(sockets::TcpTransport::new(paths), relays)
        .upgrade(Version::V1)
        .authenticate(AdmissionUpgrade::new(noise::Config::new(keypair)?, membership))
        .multiplex(multiplexer::MuxerUpgrade::new())
        .inbound_timeout(limits.handshake_timeout)
        .outbound_timeout(limits.dial_timeout)
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(closing::TimedClose::new(muxer))))
        .boxed())
}
