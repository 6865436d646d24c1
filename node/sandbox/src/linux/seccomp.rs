//! Builds seccomp filters, with which the kernel refuses system calls to a task, whatever its user may do.
//!
//! A filter is a list of refused calls, plus all calls newer than that list. Programs of every kind should run, but
//! must not reach the network, kernel administration (mounts, modules, keys, tracing) or processes outside the task.
//! Written by hand because the available libraries do not support 32-bit ARM.

use std::io;

use libc::{c_long, sock_filter};

/// The kind of filter, and what it allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SeccompProfile {
    /// For untrusted programs.
    Command {
        /// Allow IPv4 and IPv6 sockets.
        internet: bool,
        /// Allow Unix sockets. Only safe where the program cannot reach socket names outside the task.
        local: bool,
        /// Allow leaving the process group, and System V memory and queues. Only safe with PID and IPC namespaces.
        groups: bool,
        /// Allow a signal to every process at once. Only safe where it reaches none outside the task.
        everybody: bool,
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

/// Calls that no ordinary program needs.
const ALWAYS_REFUSED: &[c_long] = &[
    // io_uring performs refused operations without passing this filter.
    libc::SYS_io_uring_setup,
    libc::SYS_io_uring_enter,
    libc::SYS_io_uring_register,
    // Access to other processes.
    libc::SYS_ptrace,
    libc::SYS_process_vm_readv,
    libc::SYS_process_vm_writev,
    libc::SYS_pidfd_getfd,
    libc::SYS_kcmp,
    libc::SYS_perf_event_open,
    // Namespaces and mounts.
    libc::SYS_unshare,
    libc::SYS_setns,
    libc::SYS_mount,
    libc::SYS_umount2,
    libc::SYS_pivot_root,
    libc::SYS_chroot,
    libc::SYS_mount_setattr,
    libc::SYS_move_mount,
    libc::SYS_open_tree,
    libc::SYS_fsopen,
    libc::SYS_fsconfig,
    libc::SYS_fsmount,
    libc::SYS_fspick,
    libc::SYS_name_to_handle_at,
    libc::SYS_open_by_handle_at,
    libc::SYS_fanotify_init,
    libc::SYS_quotactl,
    libc::SYS_swapon,
    libc::SYS_swapoff,
    // Kernel administration.
    libc::SYS_bpf,
    libc::SYS_userfaultfd,
    libc::SYS_add_key,
    libc::SYS_request_key,
    libc::SYS_keyctl,
    libc::SYS_init_module,
    libc::SYS_finit_module,
    libc::SYS_delete_module,
    libc::SYS_kexec_load,
    libc::SYS_reboot,
    libc::SYS_acct,
    libc::SYS_syslog,
    libc::SYS_settimeofday,
    libc::SYS_clock_settime,
    libc::SYS_clock_adjtime,
    libc::SYS_adjtimex,
    libc::SYS_sethostname,
    libc::SYS_setdomainname,
    libc::SYS_vhangup,
];

#[cfg(target_arch = "x86_64")]
const ALWAYS_REFUSED_ARCH: &[c_long] =
    &[libc::SYS_iopl, libc::SYS_ioperm, libc::SYS_modify_ldt, libc::SYS_kexec_file_load, libc::SYS_lookup_dcookie];
#[cfg(target_arch = "x86")]
const ALWAYS_REFUSED_ARCH: &[c_long] = &[libc::SYS_iopl, libc::SYS_ioperm, libc::SYS_modify_ldt];
#[cfg(not(any(target_arch = "x86_64", target_arch = "x86")))]
const ALWAYS_REFUSED_ARCH: &[c_long] = &[];

/// Calls that reach outside a task that shares its PID and IPC namespaces with the rest of the machine.
const SHARED_RESOURCES: &[c_long] = &[libc::SYS_setsid, libc::SYS_setpgid, libc::SYS_mq_open];

#[cfg(not(target_arch = "x86"))]
const SHARED_MEMORY: &[c_long] = &[libc::SYS_shmget, libc::SYS_shmat, libc::SYS_msgget, libc::SYS_semget];
/// One call for all of them, and the newer single ones, for which `libc` has no names there: `semget`, `shmget`,
/// `shmat` and `msgget` of the kernel's `arch/x86/entry/syscalls/syscall_32.tbl`.
#[cfg(target_arch = "x86")]
const SHARED_MEMORY: &[c_long] = &[libc::SYS_ipc, 393, 395, 397, 399];

/// Calls that change the process given by their first argument (0 is the caller): limits, scheduling, CPU affinity.
/// Without this filter, a process could change others of the same user.
const BY_PID: &[c_long] = &[
    libc::SYS_prlimit64,
    libc::SYS_sched_setaffinity,
    libc::SYS_sched_setattr,
    libc::SYS_sched_setparam,
    libc::SYS_sched_setscheduler,
    MIGRATE_PAGES,
    libc::SYS_move_pages,
];

#[cfg(not(target_arch = "arm"))]
const MIGRATE_PAGES: c_long = libc::SYS_migrate_pages;
/// From the kernel's `arch/arm/tools/syscall.tbl`; `libc` has no name for it there.
#[cfg(target_arch = "arm")]
const MIGRATE_PAGES: c_long = 400;

/// The same for calls whose first argument says what the second one is: a process, a group, or a user (always refused).
const BY_KIND_AND_ID: &[(c_long, u32)] = &[(libc::SYS_setpriority, PRIO_USER), (libc::SYS_ioprio_set, IOPRIO_WHO_USER)];

/// From `sys/resource.h`.
const PRIO_USER: u32 = 2;
/// From `linux/ioprio.h`.
const IOPRIO_WHO_USER: u32 = 3;

/// Calls that a pure computation does not need.
const REFUSED_TO_WORKERS: &[c_long] = &[
    libc::SYS_socket,
    libc::SYS_socketpair,
    libc::SYS_connect,
    libc::SYS_bind,
    libc::SYS_execve,
    libc::SYS_execveat,
    libc::SYS_kill,
    libc::SYS_tkill,
    libc::SYS_pidfd_open,
    libc::SYS_pidfd_send_signal,
    libc::SYS_rt_sigqueueinfo,
    libc::SYS_rt_tgsigqueueinfo,
    libc::SYS_memfd_create,
    libc::SYS_setpriority,
];

/// Calls that take the name of a file.
const FILES: &[c_long] = &[
    libc::SYS_truncate,
    libc::SYS_openat,
    libc::SYS_openat2,
    libc::SYS_unlinkat,
    libc::SYS_renameat2,
    libc::SYS_linkat,
    libc::SYS_symlinkat,
    libc::SYS_mkdirat,
    libc::SYS_mknodat,
    libc::SYS_readlinkat,
    libc::SYS_fchmodat,
    libc::SYS_fchownat,
    libc::SYS_utimensat,
    libc::SYS_chdir,
];

#[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
const FILES_ARCH: &[c_long] = &[
    libc::SYS_open,
    libc::SYS_creat,
    libc::SYS_unlink,
    libc::SYS_rename,
    libc::SYS_renameat,
    libc::SYS_rmdir,
    libc::SYS_link,
    libc::SYS_symlink,
    libc::SYS_mkdir,
    libc::SYS_mknod,
    libc::SYS_chmod,
    libc::SYS_chown,
    libc::SYS_lchown,
    libc::SYS_readlink,
];
#[cfg(not(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm")))]
const FILES_ARCH: &[c_long] = &[];

/// Installs a filter for the calling thread and everything it starts. It cannot be removed.
///
/// # Errors
/// The kernel does not support filters, or `no_new_privs` is not set.
pub(super) fn install(filter: SeccompProfile) -> io::Result<()> {
    let mut program = build(filter);
    let length = u16::try_from(program.len()).map_err(|_| io::Error::other("the filter is too long"))?;
    let handed = libc::sock_fprog { len: length, filter: program.as_mut_ptr() };
    // SAFETY: `handed` points to `length` instructions that outlive the call, which copies them.
    let done = unsafe { libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, 0, &raw const handed) };
    if done != 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

fn build(filter: SeccompProfile) -> Vec<sock_filter> {
    let mut out = BpfProgram::default();
    out.load(ARCHITECTURE);
    out.unless_equal(ARCH, |out| out.answer(libc::SECCOMP_RET_KILL_PROCESS));
    out.load(NUMBER);
    // Also refuses the x32 calls, whose numbers start at 2^30.
    #[cfg(not(target_arch = "arm"))]
    out.if_above(NEWEST, |out| out.refuse(libc::ENOSYS));
    out.refuse_all(ALWAYS_REFUSED, libc::EPERM);
    out.refuse_all(ALWAYS_REFUSED_ARCH, libc::EPERM);
    // A filter cannot check the flags of `clone3`, which are in memory. On ENOSYS, programs use `clone`.
    out.refuse_all(&[libc::SYS_clone3], libc::ENOSYS);
    match filter {
        SeccompProfile::Command { internet, local, groups, everybody } => {
            if !everybody {
                out.no_signal_to_everybody();
            }
            if !groups {
                out.refuse_all(SHARED_RESOURCES, libc::EPERM);
                out.refuse_all(SHARED_MEMORY, libc::EPERM);
                out.only_for_caller();
            }
            out.sockets(internet, local);
            out.no_new_namespaces(0);
            out.no_terminal_input();
        }
        SeccompProfile::Worker { files } => {
            out.refuse_all(REFUSED_TO_WORKERS, libc::EACCES);
            #[cfg(target_arch = "x86")]
            out.refuse_all(&[libc::SYS_socketcall, libc::SYS_ipc], libc::EACCES);
            out.only_for_caller();
            if !files {
                out.refuse_all(FILES, libc::EACCES);
                out.refuse_all(FILES_ARCH, libc::EACCES);
            }
            // Allows new threads, but no new processes.
            out.no_new_namespaces(libc::CLONE_THREAD as u32);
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

    /// Allows a process to change only its own limits and priorities.
    fn only_for_caller(&mut self) {
        for call in BY_PID {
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
    fn sockets(&mut self, internet: bool, local: bool) {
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

    /// Refuses to signal every process that the user has.
    fn no_signal_to_everybody(&mut self) {
        self.if_equal(libc::SYS_kill as u32, |out| {
            out.load(argument(0));
            out.if_equal(u32::MAX, |out| out.refuse(libc::EPERM));
            out.answer(libc::SECCOMP_RET_ALLOW);
        });
    }

    /// Refuses new namespaces in `clone`, and any call without one of the flags in `needed`.
    fn no_new_namespaces(&mut self, needed: u32) {
        let new = libc::CLONE_NEWUSER
            | libc::CLONE_NEWPID
            | libc::CLONE_NEWNS
            | libc::CLONE_NEWNET
            | libc::CLONE_NEWIPC
            | libc::CLONE_NEWUTS
            | libc::CLONE_NEWCGROUP;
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

/// From `asm-generic/ioctls.h`.
const TIOCLINUX: u32 = 0x541c;
