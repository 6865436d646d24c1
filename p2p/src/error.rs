//! The errors of the public interface: one enum per operation; each variant says what happened to the state.

use std::io;

use libp2p::Multiaddr;

/// [`crate::start`] failed; nothing is running.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Another program (or another node) listens on this address.
    #[error("{0} is already in use by another program")]
    AddressInUse(Multiaddr),
    /// None of the listen addresses works.
    #[error("cannot listen on {address}: {reason}")]
    Listen {
        /// The first address that was tried.
        address: Multiaddr,
        /// The system's error.
        reason: io::Error,
    },
    /// `NetworkConfig::listen` is empty.
    #[error("no address to listen on")]
    NoListenAddress,
    /// The identity cannot be used for the encrypted transport.
    #[error("the device's identity key cannot be used: {0}")]
    Identity(#[from] libp2p::noise::Error),
    /// The values in `NetworkConfig::limits` are invalid.
    #[error("invalid network limits: {0}")]
    Limits(String),
}

/// [`crate::NetworkClient::send`] did not queue the frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// There is no link to that peer now.
    #[error("not connected")]
    NotConnected,
    /// The peer reads too slowly. Frames that are already queued are still sent.
    #[error("the queue to this peer is full")]
    Full,
    /// The frame exceeds `NetworkLimits::frame_bytes_max`.
    #[error("the frame is too large")]
    TooLarge,
}

/// [`crate::NetworkClient::open`] could not open a stream.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenStreamError {
    /// There is no link to that peer, or it went down during the call.
    #[error("not connected")]
    NotConnected,
    /// The peer refused: it has too many streams open, or does not answer.
    #[error("refused: {0}")]
    Refused(String),
    /// Never returned: the call waits while the network is busy.
    #[error("the network is busy")]
    Busy,
    /// The network task has ended.
    #[error("the network is closed")]
    Closed,
}

/// [`crate::NetworkClient::gossip`] did not queue the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum GossipError {
    /// Messages are published faster than they can be sent.
    #[error("too many messages are waiting")]
    Full,
    /// The message exceeds `NetworkLimits::gossip_bytes_max`.
    #[error("the message is too large")]
    TooLarge,
    /// The network task has ended.
    #[error("the network is closed")]
    Closed,
}

/// A command was not accepted; nothing was done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// Too many commands are waiting.
    #[error("too many commands are waiting")]
    Full,
    /// The network task has ended.
    #[error("the network is closed")]
    Closed,
}
