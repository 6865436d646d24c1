//! Deprecated aliases, so that code written for earlier releases still compiles.
#![expect(missing_docs, reason = "each note names the item that has the documentation")]

// A type alias would not do for these: it cannot build a tuple struct or import variants.
#[doc(hidden)]
pub use crate::{
    ClusterSecret as Secret, IncomingStreams as Incoming, JoinRequests as Guests, NetworkEvent as Event,
    OpenStreamError as OpenError, RecoveryPhrase as Phrase,
};

#[deprecated(since = "0.2.0", note = "use `NetworkClient`")]
pub type Client = crate::NetworkClient;
#[deprecated(since = "0.2.0", note = "use `NetworkConfig`")]
pub type Config = crate::NetworkConfig;
#[deprecated(since = "0.2.0", note = "use `EventReceiver`")]
pub type Events = crate::EventReceiver;
#[deprecated(since = "0.2.0", note = "use `JoinRequest`")]
pub type Guest = crate::JoinRequest;
#[deprecated(since = "0.2.0", note = "use `NetworkLimits`")]
pub type Limits = crate::NetworkLimits;
#[deprecated(since = "0.2.0", note = "use `MulticastStatus`")]
pub type Multicast = crate::MulticastStatus;
#[deprecated(since = "0.2.0", note = "use `InviterSearch`")]
pub type Search = crate::InviterSearch;
#[deprecated(since = "0.2.0", note = "use `NetworkStats`")]
pub type Stats = crate::NetworkStats;
#[deprecated(since = "0.2.0", note = "use `JoinTicket`")]
pub type Ticket = crate::JoinTicket;
#[deprecated(since = "0.2.0", note = "use `JoinCredentials`")]
pub type Welcome = crate::JoinCredentials;
