//! Lists the system calls that filters refuse, by their purpose.

use libc::c_long;

/// Calls that no ordinary program needs.
pub(super) const ALWAYS_REFUSED: &[c_long] = &[
    // io_uring performs refused operations without passing this filter.
    libc::SYS_io_uring_setup,
    libc::SYS_io_uring_enter,
    libc::SYS_io_uring_register,
    // Access to other processes. MPI reads their memory, which the namespace or Landlock limits to the same command.
    libc::SYS_ptrace,
    libc::SYS_process_vm_writev,
    libc::SYS_pidfd_getfd,
    libc::SYS_kcmp,
    libc::SYS_perf_event_open,
    // Namespaces and mounts.
    libc::SYS_unshare,
    libc::SYS_pivot_root,
    libc::SYS_chroot,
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
pub(super) const ALWAYS_REFUSED_ARCH: &[c_long] =
    &[libc::SYS_iopl, libc::SYS_ioperm, libc::SYS_modify_ldt, libc::SYS_kexec_file_load, libc::SYS_lookup_dcookie];
#[cfg(target_arch = "x86")]
pub(super) const ALWAYS_REFUSED_ARCH: &[c_long] = &[libc::SYS_iopl, libc::SYS_ioperm, libc::SYS_modify_ldt];
#[cfg(not(any(target_arch = "x86_64", target_arch = "x86")))]
pub(super) const ALWAYS_REFUSED_ARCH: &[c_long] = &[];

/// Calls with which a cell replaces its work directory.
pub(super) const MOUNTS: &[c_long] = &[
    libc::SYS_setns,
    libc::SYS_mount,
    libc::SYS_umount2,
    libc::SYS_mount_setattr,
    libc::SYS_move_mount,
    libc::SYS_open_tree,
];

/// Calls that change the owner of a file, or the identity of a process.
pub(super) const OWNERS: &[c_long] = &[
    libc::SYS_setuid,
    libc::SYS_setgid,
    libc::SYS_setreuid,
    libc::SYS_setregid,
    libc::SYS_setresuid,
    libc::SYS_setresgid,
    libc::SYS_setfsuid,
    libc::SYS_setfsgid,
    libc::SYS_setgroups,
    libc::SYS_fchown,
    libc::SYS_fchownat,
    libc::SYS_capset,
];

#[cfg(target_arch = "x86_64")]
pub(super) const OWNERS_ARCH: &[c_long] = &[libc::SYS_chown, libc::SYS_lchown];
#[cfg(any(target_arch = "x86", target_arch = "arm"))]
pub(super) const OWNERS_ARCH: &[c_long] = &[
    libc::SYS_setuid32,
    libc::SYS_setgid32,
    libc::SYS_setreuid32,
    libc::SYS_setregid32,
    libc::SYS_setresuid32,
    libc::SYS_setresgid32,
    libc::SYS_setfsuid32,
    libc::SYS_setfsgid32,
    libc::SYS_setgroups32,
    libc::SYS_fchown32,
    libc::SYS_chown32,
    libc::SYS_lchown32,
];
#[cfg(any(target_arch = "aarch64", target_arch = "riscv64"))]
pub(super) const OWNERS_ARCH: &[c_long] = &[];

/// The flags of `clone` that create namespaces.
pub(super) const NAMESPACES: libc::c_int = libc::CLONE_NEWUSER
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWNS
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWCGROUP;

/// Calls that reach outside a task that shares its IPC namespace with the rest of the machine.
pub(super) const SHARED_RESOURCES: &[c_long] = &[libc::SYS_mq_open];

#[cfg(not(target_arch = "x86"))]
pub(super) const SHARED_MEMORY: &[c_long] = &[libc::SYS_shmget, libc::SYS_shmat, libc::SYS_msgget, libc::SYS_semget];
/// One call for all of them, and the newer single ones, for which `libc` has no names there: `semget`, `shmget`,
/// `shmat` and `msgget` of the kernel's `arch/x86/entry/syscalls/syscall_32.tbl`.
#[cfg(target_arch = "x86")]
pub(super) const SHARED_MEMORY: &[c_long] = &[libc::SYS_ipc, 393, 395, 397, 399];

/// Calls that change the process given by their first argument (0 is the caller): limits and memory.
/// Without this filter, a process could change others of the same user.
pub(super) const BY_PID: &[c_long] = &[libc::SYS_prlimit64, MIGRATE_PAGES, libc::SYS_move_pages];
/// The same for scheduling and CPU affinity. Threads name themselves by their ids in these, which a broker can check.
pub(in crate::linux) const SCHEDULING: &[c_long] =
    &[libc::SYS_sched_setaffinity, libc::SYS_sched_setattr, libc::SYS_sched_setparam, libc::SYS_sched_setscheduler];

#[cfg(not(target_arch = "arm"))]
const MIGRATE_PAGES: c_long = libc::SYS_migrate_pages;
/// From the kernel's `arch/arm/tools/syscall.tbl`; `libc` has no name for it there.
#[cfg(target_arch = "arm")]
const MIGRATE_PAGES: c_long = 400;

#[cfg(not(any(target_arch = "aarch64", target_arch = "riscv64")))]
pub(super) const SETRLIMIT: c_long = libc::SYS_setrlimit;
/// From `asm-generic/unistd.h`; `libc` does not name it for every C library.
#[cfg(any(target_arch = "aarch64", target_arch = "riscv64"))]
pub(super) const SETRLIMIT: c_long = 164;

/// The same for calls whose first argument says what the second one is: a process, a group, or a user (always refused).
pub(super) const BY_KIND_AND_ID: &[(c_long, u32)] =
    &[(libc::SYS_setpriority, PRIO_USER), (libc::SYS_ioprio_set, IOPRIO_WHO_USER)];

/// From `sys/resource.h`.
const PRIO_USER: u32 = 2;
/// From `linux/ioprio.h`.
const IOPRIO_WHO_USER: u32 = 3;

/// Calls that a pure computation does not need.
pub(super) const REFUSED_TO_WORKERS: &[c_long] = &[
    libc::SYS_process_vm_readv,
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
pub(super) const FILES: &[c_long] = &[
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
pub(super) const FILES_ARCH: &[c_long] = &[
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
pub(super) const FILES_ARCH: &[c_long] = &[];

/// The positions of the arguments that the broker reads. A path at position 1 follows the directory in which it starts.
#[derive(Clone, Copy)]
pub(in crate::linux) enum CallArguments {
    Open { path: u32, flags: u32 },
    Link { from: u32, to: u32 },
    Unlink { path: u32 },
}

/// Calls that wait for the broker. The C library makes a semaphore with all three kinds.
pub(in crate::linux) const BROKERED: &[(c_long, CallArguments)] = &[
    (libc::SYS_openat, CallArguments::Open { path: 1, flags: 2 }),
    (libc::SYS_linkat, CallArguments::Link { from: 1, to: 3 }),
    (libc::SYS_unlinkat, CallArguments::Unlink { path: 1 }),
    #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
    (libc::SYS_open, CallArguments::Open { path: 0, flags: 1 }),
    #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
    (libc::SYS_link, CallArguments::Link { from: 0, to: 1 }),
    #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
    (libc::SYS_unlink, CallArguments::Unlink { path: 0 }),
];
