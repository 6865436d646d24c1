//! Gives a cell a network namespace with nothing but a loopback, and tells whether a program has used it.

use std::fs::File;
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::net::{SocketAddrV4, TcpListener};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixDatagram;

use rustix::net::{
    AddressFamily, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketFlags, SocketType, sendmsg, socket_with,
};

use super::super::sys::check;
use super::local_route;
use crate::STRANGER_ADDRESSES;

/// The files of `/proc/net` in which any use shows: the number of sockets, the counters of packets and of failed
/// attempts, and flow labels, which outlive their sockets. Each has whether only its first line is about this namespace.
const RECORDS: [(&str, bool); 5] =
    [("sockstat", true), ("dev", false), ("snmp", false), ("snmp6", false), ("ip6_flowlabel", false)];
/// More than each of these files has in an unused namespace.
const RECORD_BYTES_MAX: usize = 16 * 1024;

/// Moves this process into a new network namespace, and brings its loopback up.
pub(super) fn enter() -> io::Result<()> {
    // SAFETY: a plain integer.
    check(unsafe { libc::unshare(libc::CLONE_NEWNET) })?;
    let socket = UnixDatagram::unbound()?;
    // SAFETY: the request is plain data, alive for the call, with a name that ends with NUL.
    unsafe {
        let mut request: libc::ifreq = std::mem::zeroed();
        request.ifr_name[..2].copy_from_slice(&[b'l' as libc::c_char, b'o' as libc::c_char]);
        request.ifr_ifru.ifru_flags = libc::IFF_UP as libc::c_short;
        check(libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS as _, &raw const request)).map(drop)
    }
}

/// Lets programs in this network listen on ports below 1024, if the system allows that setting.
pub(super) fn open_low_ports() {
    let _ = std::fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
}

/// Lets the node connect from the [`STRANGER_ADDRESSES`]. If the system does not allow that, only those connections fail.
pub(super) fn add_stranger_addresses() {
    for address in STRANGER_ADDRESSES {
        let _ = local_route::add(address);
    }
}

/// Answers a request of a [`SocketSource`](crate::SocketSource). Fails if the node has closed its end.
pub(super) fn send_socket(node: &OwnedFd) -> io::Result<()> {
    let mut is_v6 = [0];
    if rustix::io::retry_on_intr(|| rustix::io::read(node, &mut is_v6))? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let family = if is_v6 == [0] { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = socket_with(family, SocketType::STREAM, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None);
    if family == AddressFamily::INET6
        && let Ok(socket) = &socket
    {
        // With IPv6, a local route is not enough to bind an address.
        let _ = rustix::net::sockopt::set_ipv6_freebind(socket, true);
    }
    send(node, socket.ok())
}

/// Sends the node a socket that listens on this address.
pub(super) fn send_listener(node: &OwnedFd, address: SocketAddrV4) -> io::Result<()> {
    send(node, Some(TcpListener::bind(address)?.into()))
}

fn send(node: &OwnedFd, socket: Option<OwnedFd>) -> io::Result<()> {
    let files = Vec::from_iter(socket.iter().map(AsFd::as_fd));
    let mut room = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut beside = SendAncillaryBuffer::new(&mut room);
    if !files.is_empty() {
        beside.push(SendAncillaryMessage::ScmRights(&files));
    }
    sendmsg(node, &[IoSlice::new(&[0])], &mut beside, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// The kernel's records of a network namespace, with their content before the first program.
pub(super) struct NetworkRecords {
    records: Vec<(File, Vec<u8>)>,
    buffer: Vec<u8>,
}

impl NetworkRecords {
    /// Reads the records of this process's namespace.
    pub(super) fn read() -> io::Result<Self> {
        let mut records = Vec::new();
        let mut buffer = vec![0; RECORD_BYTES_MAX];
        for (name, first_line) in RECORDS {
            let file = match File::open(format!("/proc/self/net/{name}")) {
                // A kernel without IPv6.
                Err(error) if error.kind() == io::ErrorKind::NotFound && name.contains('6') => continue,
                file => file?,
            };
            let length = file.read_at(&mut buffer, 0)?;
            let text = buffer[..length].split_inclusive(|byte| first_line && *byte == b'\n').next();
            records.push((file, text.unwrap_or_default().to_vec()));
        }
        Ok(Self { records, buffer })
    }

    /// Whether the namespace is as it was.
    pub(super) fn are_unchanged(&mut self) -> bool {
        self.records.iter().zip(RECORDS).all(|((file, before), (_, first_line))| {
            let now = file.read_at(&mut self.buffer, 0).map(|length| &self.buffer[..length]);
            now.is_ok_and(|now| if first_line { now.starts_with(before) } else { now == before })
        })
    }
}
