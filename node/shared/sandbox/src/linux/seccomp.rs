//! Builds seccomp filters, with which the kernel refuses system calls to a task, whatever its user may do.
//!
//! A filter is a list of refused calls, plus all calls newer than that list. Programs of every kind should run, but
//! must not reach the network, kernel administration (mounts, modules, keys, tracing) or processes outside the task.
//! Written by hand because the available libraries do not support 32-bit ARM.

mod calls;

use std::io;
use std::os::fd::{FromRawFd, OwnedFd};

use libc::{c_long, sock_filter};

use super::super::sys::check;
use super::held_calls::HeldKinds;
use super::held_calls::layouts::{CallLayout, WATCHED};
use super::wire::LaunchMessage;
use calls::{
    ALWAYS_REFUSED, ALWAYS_REFUSED_ARCH, BY_KIND_AND_ID, BY_PID, FILES, FILES_ARCH, MOUNTS, NAMESPACES, OWNERS,
    OWNERS_ARCH, REFUSED_TO_WORKERS, SETRLIMIT, SHARED_MEMORY, SHARED_RESOURCES,
};
pub(super) use calls::{BROKERED, CallArguments, SCHEDULING};

/// The kind of filter, and what it allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SeccompProfile {
    /// For untrusted programs without namespaces.
    Command {
        /// Allow IPv4 and IPv6 sockets.
        internet: bool,
        /// Allow a signal to every process at once. Only safe where it reaches none outside the task.
        everybody: bool,
        /// Allow new process groups and sessions. Only safe if the processes have the mark of their family.
        is_marked: bool,
        /// Allow joining any process group. Only safe in a session that no other task shares.
        own_session: bool,
        /// Allow the [`SCHEDULING`] calls for any process. Only safe after [`install_listener`].
        has_broker: bool,
    },
    /// For the init process of a cell. Its programs inherit the filter, because installing a long one takes a quarter of
    /// the time of a whole process.
    Cell {
        /// Allow IPv4 and IPv6 sockets.
        internet: bool,
        /// Allow TCP and UDP. Only safe in a network namespace that no other task uses.
        loopback: bool,
        /// Allow Unix sockets. Only safe where the program cannot reach socket names outside the task.
        local: bool,
    },
    /// For the programs in a cell: refuses the calls that only its init process needs.
    InCell {
        /// Changes of owner and identity succeed and do nothing, because the cell has only one user.
        fakes_owners: bool,
    },
    /// For the node's own interpreters, which compute and use their pipes.
    Worker {
        /// Allow opening files. Only safe if landlock restricts them.
        files: bool,
    },
}

/// The newest system call that was reviewed; later ones return ENOSYS. On 32-bit ARM, private calls have far higher
/// numbers.
#[cfg(not(target_arch = "arm"))]
const NEWEST: u32 = 469;

#[cfg(target_arch = "x86_64")]
const ARCH: u32 = 0xc000_003e;
#[cfg(target_arch = "x86")]
const ARCH: u32 = 0x4000_0003;
#[cfg(target_arch = "aarch64")]
const ARCH: u32 = 0xc000_00b7;
#[cfg(target_arch = "riscv64")]
const ARCH: u32 = 0xc000_00f3;
#[cfg(target_arch = "arm")]
const ARCH: u32 = 0x4000_0028;

/// Offsets in `seccomp_data` of the call's number, the architecture and the arguments (their low halves: all supported
/// architectures are little-endian).
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;
const fn argument(index: u32) -> u32 {
    16 + 8 * index
}

/// Installs a filter for the calling thread and everything it starts. It cannot be removed.
///
/// # Errors
/// The kernel does not support filters, or `no_new_privs` is not set.
pub(super) fn install(filter: SeccompProfile) -> io::Result<()> {
    load_filter(build(filter), 0).map(drop)
}

/// Installs a filter that holds the [`BROKERED`] and [`SCHEDULING`] calls, and returns the file on which they are
/// answered. Another filter has to check the architecture.
///
/// Until the broker has received a held call, a signal whose handler lacks `SA_RESTART` makes it fail with `EINTR`; the
/// kernel has no flag against that. So the filter holds a call only if its arguments leave the broker something to do.
///
/// # Errors
/// A container's manager listens already.
pub(super) fn install_listener(launch: &LaunchMessage) -> io::Result<OwnedFd> {
    let mut out = BpfProgram::default();
    out.load(NUMBER);
    // A later listener would answer in place of this one.
    out.if_equal(libc::SYS_seccomp as u32, |out| {
        out.load(argument(1));
        out.if_any_bit(libc::SECCOMP_FILTER_FLAG_NEW_LISTENER as u32, |out| out.refuse(libc::EBUSY));
        out.answer(libc::SECCOMP_RET_ALLOW);
    });
    for call in SCHEDULING {
        out.if_equal(*call as u32, |out| out.answer(libc::SECCOMP_RET_USER_NOTIF));
    }
    let unheld_flags = libc::O_DIRECTORY | libc::O_PATH | if launch.writes_proc { 0 } else { libc::O_WRONLY };
    for (call, arguments) in BROKERED {
        out.if_equal(*call as u32, |out| {
            match arguments {
                CallArguments::Open { flags, .. } => {
                    out.load(argument(*flags));
                    let unnamed = libc::O_TMPFILE & !libc::O_DIRECTORY;
                    out.if_any_bit(unnamed as u32, |out| out.answer(libc::SECCOMP_RET_USER_NOTIF));
                    out.if_any_bit(unheld_flags as u32, |out| out.answer(libc::SECCOMP_RET_ALLOW));
                }
                CallArguments::Link { from: 1, .. } | CallArguments::Unlink { path: 1 } => {
                    out.load(argument(0));
                    out.unless_equal(libc::AT_FDCWD as u32, |out| out.answer(libc::SECCOMP_RET_ALLOW));
                }
                _ => {}
            }
            out.answer(libc::SECCOMP_RET_USER_NOTIF);
        });
    }
    out.answer(libc::SECCOMP_RET_ALLOW);

    // A signal must not restart a call that the broker has carried out.
    let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
    // SAFETY: with these flags the result is a new file, which nothing else owns.
    load_filter(out.0, flags).map(|listener| unsafe { OwnedFd::from_raw_fd(listener as libc::c_int) })
}

/// Holds these kinds of calls for the returned listener.
pub(super) fn hold_calls(kinds: HeldKinds) -> io::Result<OwnedFd> {
    let mut out = BpfProgram::default();
    out.load(NUMBER);
    if kinds.sockets {
        for call in [libc::SYS_connect, libc::SYS_bind] {
            out.if_equal(call as u32, |out| out.answer(libc::SECCOMP_RET_USER_NOTIF));
        }
    }
    for (call, layout) in WATCHED {
        match layout {
            CallLayout::Open { flags, .. } if kinds.overwrites => out.if_equal(*call as u32, |out| {
                out.load(argument(*flags));
                out.if_any_bit((libc::O_TRUNC | libc::O_EXCL) as u32, |out| out.answer(libc::SECCOMP_RET_USER_NOTIF));
                out.answer(libc::SECCOMP_RET_ALLOW);
            }),
            CallLayout::Open { .. } => {}
            _ if kinds.names || (kinds.starts && layout.is_always_held()) => {
                out.if_equal(*call as u32, |out| out.answer(libc::SECCOMP_RET_USER_NOTIF));
            }
            CallLayout::RemoveAt if kinds.starts => out.if_equal(*call as u32, |out| {
                out.load(argument(2));
                out.if_any_bit(libc::AT_REMOVEDIR as u32, |out| out.answer(libc::SECCOMP_RET_USER_NOTIF));
                out.answer(libc::SECCOMP_RET_ALLOW);
            }),
            _ => {}
        }
    }
    out.answer(libc::SECCOMP_RET_ALLOW);

    let load = |more| load_filter(out.0.clone(), libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | more);
    // Linux refuses `WAIT_KILLABLE_RECV` before 5.19.
    let listener = load(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| load(0))?;
    // SAFETY: the result is a new file, which nothing else owns.
    Ok(unsafe { OwnedFd::from_raw_fd(listener as libc::c_int) })
}

fn load_filter(mut program: Vec<sock_filter>, flags: libc::c_ulong) -> io::Result<c_long> {
    let length = u16::try_from(program.len()).map_err(|_| io::Error::other("the filter is too long"))?;
    let handed = libc::sock_fprog { len: length, filter: program.as_mut_ptr() };
    // SAFETY: `handed` points to `length` instructions that outlive the call, which copies them.
    check(unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const handed) })
}

fn build(filter: SeccompProfile) -> Vec<sock_filter> {
    let mut out = BpfProgram::default();
    match filter {
        SeccompProfile::Command { internet, everybody, is_marked, own_session, has_broker } => {
            out.refuse_to_all();
            out.refuse_all(MOUNTS, libc::EPERM);
            if !everybody {
                // -1 stands for every process that the user has.
                out.refuse_first_argument(libc::SYS_kill, u32::MAX);
            }

            if !is_marked {
                out.refuse_all(&[libc::SYS_setpgid, libc::SYS_setsid], libc::EPERM);
            } else if !own_session {
                out.only_new_groups();
            }

            out.keep_family_mark();
            out.refuse_all(SHARED_RESOURCES, libc::EPERM);
            out.refuse_all(SHARED_MEMORY, libc::EPERM);
            out.only_for_caller(if has_broker { &[] } else { SCHEDULING });
            out.sockets(internet, false, false);
            out.clone_without(NAMESPACES, 0);
            out.no_terminal_input();
        }
        SeccompProfile::Cell { internet, loopback, local } => {
            out.refuse_to_all();
            // The next program inherits the limits of the init process. Its capabilities protect its priorities.
            out.refuse_first_argument(libc::SYS_prlimit64, 1);
            out.sockets(internet, loopback, local);
            out.clone_without(NAMESPACES & !libc::CLONE_NEWIPC, 0);
            out.no_terminal_input();
        }
        SeccompProfile::InCell { fakes_owners } => {
            // The cell's filter has checked the architecture.
            out.load(NUMBER);
            if fakes_owners {
                out.refuse_all(OWNERS, 0);
                out.refuse_all(OWNERS_ARCH, 0);
            }
            out.refuse_all(MOUNTS, libc::EPERM);
            out.clone_without(NAMESPACES, 0);
        }
        SeccompProfile::Worker { files } => {
            out.refuse_to_all();
            out.refuse_all(MOUNTS, libc::EPERM);
            out.refuse_all(REFUSED_TO_WORKERS, libc::EACCES);
            #[cfg(target_arch = "x86")]
            out.refuse_all(&[libc::SYS_socketcall, libc::SYS_ipc], libc::EACCES);
            out.only_for_caller(SCHEDULING);
            if !files {
                out.refuse_all(FILES, libc::EACCES);
                out.refuse_all(FILES_ARCH, libc::EACCES);
            }

            // Allows new threads, but no new processes.
            out.clone_without(NAMESPACES, libc::CLONE_THREAD as u32);
            #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
            out.refuse_all(&[libc::SYS_fork, libc::SYS_vfork], libc::EACCES);
        }
    }

    out.answer(libc::SECCOMP_RET_ALLOW);
    out.0
}

/// BPF instructions. Between two method calls, the accumulator holds the number of the system call.
#[derive(Default)]
struct BpfProgram(Vec<sock_filter>);

impl BpfProgram {
    fn push(&mut self, code: u32, k: u32, jt: u8, jf: u8) {
        // The codes are small constants, so the cast is lossless.
        self.0.push(sock_filter { code: code as u16, jt, jf, k });
    }

    fn load(&mut self, offset: u32) {
        self.push(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset, 0, 0);
    }

    fn answer(&mut self, action: u32) {
        self.push(libc::BPF_RET | libc::BPF_K, action, 0, 0);
    }

    fn refuse(&mut self, errno: i32) {
        self.answer(libc::SECCOMP_RET_ERRNO | (errno as u32 & libc::SECCOMP_RET_DATA));
    }

    /// Adds `body`, which runs only if the result of the comparison is `taken`, and a jump over it.
    fn when(&mut self, comparison: u32, value: u32, taken: bool, body: impl FnOnce(&mut Self)) {
        let at = self.0.len();
        self.push(libc::BPF_JMP | comparison | libc::BPF_K, value, 0, 0);
        body(self);
        // A body has only a few instructions, so the cast is lossless.
        let over = (self.0.len() - at - 1) as u8;
        let jump = &mut self.0[at];
        if taken { jump.jf = over } else { jump.jt = over }
    }

    fn if_equal(&mut self, value: u32, body: impl FnOnce(&mut Self)) {
        self.when(libc::BPF_JEQ, value, true, body);
    }

    fn unless_equal(&mut self, value: u32, body: impl FnOnce(&mut Self)) {
        self.when(libc::BPF_JEQ, value, false, body);
    }

    #[cfg(not(target_arch = "arm"))]
    fn if_above(&mut self, value: u32, body: impl FnOnce(&mut Self)) {
        self.when(libc::BPF_JGT, value, true, body);
    }

    fn if_any_bit(&mut self, mask: u32, body: impl FnOnce(&mut Self)) {
        self.when(libc::BPF_JSET, mask, true, body);
    }

    fn unless_any_bit(&mut self, mask: u32, body: impl FnOnce(&mut Self)) {
        self.when(libc::BPF_JSET, mask, false, body);
    }

    fn refuse_all(&mut self, calls: &[c_long], errno: i32) {
        for call in calls {
            self.if_equal(*call as u32, |out| out.refuse(errno));
        }
    }

    /// Refuses other architectures, new calls, and those that nothing in a sandbox needs.
    fn refuse_to_all(&mut self) {
        self.load(ARCHITECTURE);
        self.unless_equal(ARCH, |out| out.answer(libc::SECCOMP_RET_KILL_PROCESS));
        self.load(NUMBER);
        // Also refuses the x32 calls, whose numbers start at 2^30.
        #[cfg(not(target_arch = "arm"))]
        self.if_above(NEWEST, |out| out.refuse(libc::ENOSYS));
        self.refuse_all(ALWAYS_REFUSED, libc::EPERM);
        self.refuse_all(ALWAYS_REFUSED_ARCH, libc::EPERM);
        // A filter cannot check the flags of `clone3`, which are in memory. On ENOSYS, programs use `clone`.
        self.refuse_all(&[libc::SYS_clone3], libc::ENOSYS);
    }

    /// Allows `setpgid` only to make a process the leader of a group.
    fn only_new_groups(&mut self) {
        self.if_equal(libc::SYS_setpgid as u32, |out| {
            out.load(argument(0));
            out.push(libc::BPF_MISC | libc::BPF_TAX, 0, 0, 0);
            out.load(argument(1));
            out.if_equal(0, |out| out.answer(libc::SECCOMP_RET_ALLOW));
            out.when(libc::BPF_JEQ | libc::BPF_X, 0, true, |out| out.answer(libc::SECCOMP_RET_ALLOW));
            out.refuse(libc::EPERM);
        });
    }

    /// Refuses to change the limit on file locks, by which the processes of a task are found.
    fn keep_family_mark(&mut self) {
        let locks = rustix::process::Resource::Locks as u32;
        self.refuse_first_argument(SETRLIMIT, locks);
        self.if_equal(libc::SYS_prlimit64 as u32, |out| {
            out.load(argument(1));
            out.if_equal(locks, |out| {
                // The pointer to the new limit is null if the call only reads.
                for half in [argument(2), argument(2) + 4] {
                    out.load(half);
                    out.unless_equal(0, |out| out.refuse(libc::EPERM));
                }
            });
            out.load(NUMBER);
        });
    }

    /// Allows a process to change only its own limits and priorities.
    fn only_for_caller(&mut self, more_by_pid: &[c_long]) {
        for call in BY_PID.iter().chain(more_by_pid) {
            self.if_equal(*call as u32, |out| {
                out.load(argument(0));
                out.unless_equal(0, |out| out.refuse(libc::EPERM));
                out.answer(libc::SECCOMP_RET_ALLOW);
            });
        }
        for (call, user) in BY_KIND_AND_ID {
            self.if_equal(*call as u32, |out| {
                out.load(argument(0));
                out.if_equal(*user, |out| out.refuse(libc::EPERM));
                out.load(argument(1));
                out.unless_equal(0, |out| out.refuse(libc::EPERM));
                out.answer(libc::SECCOMP_RET_ALLOW);
            });
        }
    }

    /// Allows only sockets of the given families. `socketpair` stays allowed, because it connects only the caller.
    fn sockets(&mut self, internet: bool, loopback: bool, local: bool) {
        let mut families = Vec::new();
        if internet {
            families.extend([libc::AF_INET, libc::AF_INET6]);
        }

        if local {
            families.push(libc::AF_UNIX);
        }

        self.if_equal(libc::SYS_socket as u32, |out| {
            out.load(argument(0));
            for family in &families {
                out.if_equal(*family as u32, |out| out.answer(libc::SECCOMP_RET_ALLOW));
            }
            for family in [libc::AF_INET, libc::AF_INET6].into_iter().filter(|_| loopback) {
                out.if_equal(family as u32, Self::only_tcp_and_udp);
            }
            if internet || loopback {
                out.if_equal(libc::AF_NETLINK as u32, Self::only_routing);
            }
            out.refuse(libc::EACCES);
        });

        // Most programs for 32-bit PCs create sockets with this call, whose second argument, a place in memory, has the
        // family. So with the network they can also create local sockets, and without it none.
        #[cfg(target_arch = "x86")]
        self.if_equal(libc::SYS_socketcall as u32, |out| {
            out.load(argument(0));
            if !internet {
                out.if_equal(SOCKETCALL_SOCKET, |out| out.refuse(libc::EACCES));
            }
            out.answer(libc::SECCOMP_RET_ALLOW);
        });
    }

    /// Answers a call of `socket`. Other protocols would load rarely used code into the kernel.
    fn only_tcp_and_udp(&mut self) {
        self.load(argument(1));
        self.if_any_bit(RARE_SOCKET_TYPES, |out| out.refuse(libc::EACCES));
        self.load(argument(2));
        for protocol in [0, libc::IPPROTO_TCP, libc::IPPROTO_UDP] {
            self.if_equal(protocol as u32, |out| out.answer(libc::SECCOMP_RET_ALLOW));
        }
        self.refuse(libc::EPROTONOSUPPORT);
    }

    /// Answers a call of `socket` for netlink. `getifaddrs` reads the interfaces in this way; changes need a capability.
    fn only_routing(&mut self) {
        self.load(argument(2));
        self.if_equal(libc::NETLINK_ROUTE as u32, |out| out.answer(libc::SECCOMP_RET_ALLOW));
        // `useradd` and its like go on only if the kernel seems to have no audit log.
        self.if_equal(libc::NETLINK_AUDIT as u32, |out| out.refuse(libc::EPROTONOSUPPORT));
        self.refuse(libc::EACCES);
    }

    /// Refuses a call with this first argument.
    fn refuse_first_argument(&mut self, call: c_long, value: u32) {
        self.if_equal(call as u32, |out| {
            out.load(argument(0));
            out.if_equal(value, |out| out.refuse(libc::EPERM));
            out.answer(libc::SECCOMP_RET_ALLOW);
        });
    }

    /// Refuses `clone` with one of the flags in `new`, or without one of those in `needed`.
    fn clone_without(&mut self, new: libc::c_int, needed: u32) {
        self.if_equal(libc::SYS_clone as u32, |out| {
            out.load(argument(0));
            out.if_any_bit(new as u32, |out| out.refuse(libc::EPERM));
            if needed != 0 {
                out.unless_any_bit(needed, |out| out.refuse(libc::EACCES));
            }
            out.answer(libc::SECCOMP_RET_ALLOW);
        });
    }

    /// Refuses to insert input into a terminal that was left open.
    fn no_terminal_input(&mut self) {
        self.if_equal(libc::SYS_ioctl as u32, |out| {
            out.load(argument(1));
            out.if_equal(libc::TIOCSTI as u32, |out| out.refuse(libc::EPERM));
            out.if_equal(TIOCLINUX, |out| out.refuse(libc::EPERM));
            out.answer(libc::SECCOMP_RET_ALLOW);
        });
    }
}

/// From `linux/net.h`.
#[cfg(target_arch = "x86")]
const SOCKETCALL_SOCKET: u32 = 1;

/// The bits of the socket types above `SOCK_RAW`, which itself needs a capability.
const RARE_SOCKET_TYPES: u32 = 0xc;

/// From `asm-generic/ioctls.h`.
const TIOCLINUX: u32 = 0x541c;
