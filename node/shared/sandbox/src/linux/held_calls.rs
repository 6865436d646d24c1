//! Answers the calls that a filter holds in a cell, on a thread of the node. A process can have only one listener, so its
//! [detours](super::detours) and its [watcher](crate::file_calls) share one.

pub(super) mod layouts;

use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, LazyLock, Once, OnceLock};

use serde::{Deserialize, Serialize};

use super::broker::listener::{CallListener, CallReply, HeldCall, read_call};
use super::detours;
use super::privilege::no_new_privileges;
use super::seccomp::hold_calls;
use super::wire::receive;
use crate::PortDetours;
use crate::file_calls::{CallVerdict, CallingThread, FileCallWatcher};

/// From `linux/capability.h`.
const CAP_SYS_PTRACE: u32 = 19;

/// The calls that a filter holds.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct HeldKinds {
    /// `connect` and `bind`.
    pub(super) sockets: bool,
    /// The start of a program, and the removal of a directory.
    pub(super) starts: bool,
    /// The calls that move, link or remove a file.
    pub(super) names: bool,
    /// `open` with `O_TRUNC` or `O_EXCL`.
    pub(super) overwrites: bool,
}

impl HeldKinds {
    pub(super) fn of(detours: &PortDetours, watcher: Option<&dyn FileCallWatcher>) -> Self {
        Self {
            sockets: *detours != PortDetours::default(),
            starts: watcher.is_some(),
            names: watcher.is_some_and(FileCallWatcher::wants_names),
            overwrites: watcher.is_some_and(FileCallWatcher::wants_overwrites),
        }
    }

    pub(super) const fn any(self) -> bool {
        self.sockets || self.starts
    }
}

/// Needs Linux 5.9, which reports the end of a filter, and no container's manager that holds calls itself. On 32-bit x86,
/// programs use `socketcall`.
pub(crate) fn can_hold_calls() -> bool {
    static WORKS: OnceLock<bool> = OnceLock::new();
    // The filter ends with its thread.
    let trial = || {
        let listener =
            no_new_privileges().and_then(|()| hold_calls(HeldKinds { sockets: true, ..HeldKinds::default() }));
        listener.is_ok_and(|file| detours::file_of(std::process::id(), file.as_raw_fd()).is_some())
    };
    let is_recent = || {
        let release = rustix::system::uname().release().to_string_lossy().into_owned();
        release.split('.').take(2).map(|number| number.parse().unwrap_or(0)).ge([5, 9])
    };
    *WORKS
        .get_or_init(|| !cfg!(target_arch = "x86") && is_recent() && std::thread::spawn(trial).join().unwrap_or(false))
}

/// Whether the node may read the memory of its programs. It has every capability in the namespaces of its own user.
pub(crate) fn can_read_callers(of_other_user: bool) -> bool {
    static IS_FORBIDDEN: LazyLock<bool> = LazyLock::new(|| {
        std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").is_ok_and(|scope| scope.trim() == "3")
    });
    static MAY_TRACE: LazyLock<bool> = LazyLock::new(may_trace_others);
    !*IS_FORBIDDEN && (!of_other_user || *MAY_TRACE)
}

fn may_trace_others() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let capabilities =
        status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok());
    capabilities.is_some_and(|bits| bits & (1 << CAP_SYS_PTRACE) != 0)
}

/// Answers the calls of a program until its last process has ended. The program sends its listener over `socket`, and then
/// may wait in its first `execve`, so call this before waiting for its start.
pub(super) fn serve(
    mut socket: UnixStream,
    detours: PortDetours,
    watcher: Option<Arc<dyn FileCallWatcher>>,
) -> io::Result<()> {
    let answer_all = move || {
        // A program that fails to start reports that by itself.
        let Ok(Some(((), mut files))) = receive::<()>(&mut socket) else { return };
        let Some(listener) = files.pop().map(CallListener::new) else { return };
        drop(socket);

        let watcher = watcher.as_deref();
        let start = Once::new();
        let read_held = |held: &libc::seccomp_notif| {
            if let Some(watcher) = watcher {
                start.call_once(|| watcher.begin(CallingThread(held.pid)));
            }
            read(held, watcher)
        };

        loop {
            let mut wait = libc::pollfd { fd: listener.as_raw_fd(), events: libc::POLLIN, revents: 0 };
            // SAFETY: one structure, alive for the call.
            while unsafe { libc::poll(&raw mut wait, 1, -1) } == -1 {}
            if wait.revents & libc::POLLHUP != 0 {
                return;
            } else if wait.revents & libc::POLLIN != 0 {
                listener.answer_as(read_held, |thread, call| answer(&detours, watcher, thread, &call));
            }
        }
    };
    std::thread::Builder::new().name("held-calls".to_owned()).spawn(answer_all).map(drop)
}

fn read(held: &libc::seccomp_notif, watcher: Option<&dyn FileCallWatcher>) -> Option<HeldCall> {
    match layouts::of(held.data.nr.into()) {
        Some(layout) => layout.read(held, watcher?).map(HeldCall::Watched),
        None => read_call(held),
    }
}

fn answer(
    detours: &PortDetours,
    watcher: Option<&dyn FileCallWatcher>,
    thread: u32,
    call: &HeldCall,
) -> Option<CallReply> {
    let HeldCall::Watched(call) = call else { return detours::answer(detours, thread, call) };
    match watcher?.answer(CallingThread(thread), call) {
        CallVerdict::Proceed => None,
        CallVerdict::Return(result) => Some(result.map(|()| None)),
    }
}
