//! The events that the network reports to its caller.

use libp2p::{Multiaddr, PeerId};

/// An event. For each peer, events come in the order in which they happened.
///
/// For one peer: `Up`, frames, `Down`, perhaps `Refused` or `Unreachable`, `Up` again. Frames between an `Up` and its
/// `Down` arrive in the order they were sent and without gaps; none of them arrives after that `Down`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkEvent {
    /// Peers can reach this node at this address.
    Listening(Multiaddr),
    /// This address does not work, or has stopped working. A configured address is retried automatically.
    NotListening {
        /// The address.
        address: Multiaddr,
        /// The system's error.
        reason: String,
    },
    /// Multicast DNS does not work on this system; all other ways to find members do.
    NoMdns {
        /// The system's error.
        reason: String,
    },
    /// A link to this member is usable, both ways.
    Up {
        /// The member.
        peer: PeerId,
        /// The remote address: the one that was dialled, or the one it connected from.
        address: Multiaddr,
    },
    /// The link is gone. Attempts to reach the peer again go on until it is `Up`.
    Down {
        /// The member.
        peer: PeerId,
    },
    /// Proof that the peer's process is gone: every host where it was reachable answers, and refuses the connection.
    /// Follows a `Down` within milliseconds of a crash; also possible as the first result for a peer of
    /// `NetworkConfig::known`.
    Refused {
        /// The member.
        peer: PeerId,
    },
    /// An attempt to reach the peer failed, which does not prove that it is gone.
    Unreachable {
        /// The member.
        peer: PeerId,
    },
    /// One frame from a member's link.
    Frame {
        /// The sender.
        from: PeerId,
        /// The bytes given to [`crate::NetworkClient::send`].
        bytes: Vec<u8>,
    },
    /// One gossip message. Its author is some member; only the member that forwarded it is known.
    Gossip {
        /// The member that forwarded it.
        via: PeerId,
        /// The bytes given to [`crate::NetworkClient::gossip`].
        bytes: Vec<u8>,
    },
    /// A member's addresses, most useful first: worth saving for `NetworkConfig::known`. Also comes when
    /// [its version](crate::NetworkClient::version) is new.
    Addresses {
        /// The member.
        peer: PeerId,
        /// Replaces the addresses reported before.
        addresses: Vec<Multiaddr>,
    },
    /// A member runs a release before [`RELEASE_MIN`](crate::RELEASE_MIN), so its connection was refused. Comes for each
    /// such connection, which is at least once a minute while the member runs and can be reached.
    Outdated {
        /// The member.
        peer: PeerId,
        /// Its release, such as `0.5.0`.
        version: String,
        /// The remote address: the one that was dialled, or the one it connected from.
        address: Multiaddr,
    },
    /// This node refused the peer at this address, or was refused by it.
    Rejected {
        /// The remote address.
        address: Multiaddr,
        /// The reason.
        reason: RejectReason,
    },
}

/// Why a peer was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RejectReason {
    /// An address of `NetworkConfig::peers` belongs to another cluster, or that node has revoked this one.
    NotAMember,
    /// A member announced a frame larger than `NetworkLimits::frame_bytes_max` and lost its link.
    FrameTooLarge,
}
