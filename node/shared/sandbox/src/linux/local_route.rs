//! Makes an address local to a network namespace, as `ip route add local ADDRESS dev lo` does: see `rtnetlink(7)`.
//!
//! No interface gets the address, so a program that trusts the addresses of its own host does not trust this one.

use std::io;
use std::net::IpAddr;

use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, send, socket_with};

/// The index of the loopback in every network namespace.
const LOOPBACK_INDEX: u32 = 1;
/// The sizes of `nlmsghdr` and `rtattr`.
const MESSAGE_HEADER_BYTES: usize = 16;
const ATTRIBUTE_HEADER_BYTES: usize = 4;

/// Requests the route. If the kernel refuses, as it does without IPv6, connections from the address fail.
pub(super) fn add(address: IpAddr) -> io::Result<()> {
    let route = encode_route(address);
    let flags = (libc::NLM_F_REQUEST | libc::NLM_F_CREATE) as u16;

    let mut message = Vec::new();
    message.extend(((MESSAGE_HEADER_BYTES + route.len()) as u32).to_ne_bytes());
    message.extend(libc::RTM_NEWROUTE.to_ne_bytes());
    message.extend(flags.to_ne_bytes());
    message.resize(MESSAGE_HEADER_BYTES, 0);
    message.extend(route);

    let kernel = socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?;
    send(kernel, &message, SendFlags::empty())?;
    Ok(())
}

/// Encodes an `rtmsg` with its attributes.
fn encode_route(address: IpAddr) -> Vec<u8> {
    let (family, octets) = match address {
        IpAddr::V4(address) => (libc::AF_INET, address.octets().to_vec()),
        IpAddr::V6(address) => (libc::AF_INET6, address.octets().to_vec()),
    };
    let prefix_bits = 8 * octets.len() as u8;

    // The route has no source prefix, type of service or flags.
    let mut route = vec![family as u8, prefix_bits, 0, 0];
    route.extend([libc::RT_TABLE_LOCAL, libc::RTPROT_BOOT, libc::RT_SCOPE_HOST, libc::RTN_LOCAL]);
    route.extend(0_u32.to_ne_bytes());

    for (kind, value) in [(libc::RTA_DST, &octets[..]), (libc::RTA_OIF, &LOOPBACK_INDEX.to_ne_bytes())] {
        route.extend(((ATTRIBUTE_HEADER_BYTES + value.len()) as u16).to_ne_bytes());
        route.extend(kind.to_ne_bytes());
        route.extend(value);
    }
    route
}
