//! Carries out the [`PortDetours`] of a program. A filter holds its calls of `connect` and `bind`, and a thread of the
//! node makes some of them in its place, with another address. The program could use that address by itself.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::OnceLock;

use rustix::net::{SocketType, bind, connect, sockopt::socket_type};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::broker::listener::{CallListener, CallReply, HeldCall};
use super::broker::process_of;
use super::privilege::no_new_privileges;
use super::seccomp::hold_socket_calls;
use crate::PortDetours;

/// Needs Linux 5.9, which reports the end of a filter, and no container's manager that holds calls itself. On 32-bit x86, programs use `socketcall`.
pub(crate) fn has_detours() -> bool {
    static WORKS: OnceLock<bool> = OnceLock::new();
    // The filter ends with its thread.
    let trial = || {
        let listener = no_new_privileges().and_then(|()| hold_socket_calls());
        listener.is_ok_and(|file| file_of(std::process::id(), file.as_raw_fd()).is_some())
    };
    let is_recent = || {
        let release = rustix::system::uname().release().to_string_lossy().into_owned();
        release.split('.').take(2).map(|number| number.parse().unwrap_or(0)).ge([5, 9])
    };
    *WORKS
        .get_or_init(|| !cfg!(target_arch = "x86") && is_recent() && std::thread::spawn(trial).join().unwrap_or(false))
}

fn file_of(thread: u32, number: RawFd) -> Option<OwnedFd> {
    let process = pidfd_open(Pid::from_raw(process_of(thread)?.cast_signed())?, PidfdFlags::empty()).ok()?;
    pidfd_getfd(process, number, PidfdGetfdFlags::empty()).ok()
}

/// Answers the calls of a program until its last process has ended.
pub(super) fn serve(listener: OwnedFd, detours: PortDetours) -> io::Result<()> {
    let listener = CallListener::new(listener);
    let answer_all = move || loop {
        let mut wait = libc::pollfd { fd: listener.as_raw_fd(), events: libc::POLLIN, revents: 0 };
        // SAFETY: one structure, alive for the call.
        while unsafe { libc::poll(&raw mut wait, 1, -1) } == -1 {}
        if wait.revents & libc::POLLHUP != 0 {
            return;
        } else if wait.revents & libc::POLLIN != 0 {
            listener.answer_next(|thread, call| answer(&detours, thread, &call));
        }
    };
    std::thread::Builder::new().name("detours".to_owned()).spawn(answer_all).map(drop)
}

fn answer(detours: &PortDetours, thread: u32, call: &HeldCall) -> Option<CallReply> {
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
