//! Carries out the [`PortDetours`] of a program. A filter holds its calls of `connect` and `bind`, and a thread of the
//! node makes some of them in its place, with another address. The program could use that address by itself.

use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{OwnedFd, RawFd};

use rustix::net::{SocketType, bind, connect, sockopt::socket_type};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::broker::listener::{CallReply, HeldCall};
use super::broker::process_of;
use crate::PortDetours;

pub(super) fn file_of(thread: u32, number: RawFd) -> Option<OwnedFd> {
    let process = pidfd_open(Pid::from_raw(process_of(thread)?.cast_signed())?, PidfdFlags::empty()).ok()?;
    pidfd_getfd(process, number, PidfdGetfdFlags::empty()).ok()
}

/// `None` leaves the call to the kernel.
pub(super) fn answer(detours: &PortDetours, thread: u32, call: &HeldCall) -> Option<CallReply> {
    let HeldCall::Socket { number, address, binds } = *call else { return None };
    let ip = address.ip().to_canonical();
    let target = match detours.services.iter().find(|(own, _)| ip == *own && !binds) {
        Some((_, port)) if address.is_ipv4() => SocketAddr::from((Ipv4Addr::LOCALHOST, *port)),
        Some((_, port)) => (Ipv4Addr::LOCALHOST.to_ipv6_mapped(), *port).into(),
        None => {
            let (_, port) = detours.own.filter(|(own, _)| *own == address.port() && (binds || ip.is_loopback()))?;
            (address.ip(), port).into()
        }
    };
    let socket = file_of(thread, number).filter(|socket| socket_type(socket) == Ok(SocketType::STREAM))?;
    Some(if binds { bind(socket, &target) } else { connect(socket, &target) }.map(|()| None))
}
