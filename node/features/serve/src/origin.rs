//! Tells the clients of members from strangers. The node makes every connection to a program itself, so all clients
//! would arrive as localhost, which images such as PostgreSQL's admit without a password.

use std::net::IpAddr;

/// The kind of client that has opened a connection to a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientOrigin {
    /// A member's command, or a program on a member's device.
    Member,
    /// Another host, a guest, or a client that may be either.
    Stranger,
}

impl ClientOrigin {
    /// The origin of a client at `address`, on a listener whose local clients have this origin.
    pub(crate) const fn for_address(self, address: IpAddr) -> Self {
        if address.to_canonical().is_loopback() { self } else { Self::Stranger }
    }
}
