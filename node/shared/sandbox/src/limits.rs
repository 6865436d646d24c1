//! Applies limits to a child between fork and exec. Only makes system calls: after the fork of a process with threads,
//! any lock may be held, including the allocator's.

use std::io;

use super::ProcessLimits;
use super::user::{TaskUser, drop_root};

#[cfg(any(target_os = "linux", target_os = "android"))]
pub(super) type RlimitResource = libc::c_uint;
#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(super) type RlimitResource = libc::c_int;

/// The niceness of commands.
const NICE: i32 = 10;

/// Gives this process a lower CPU priority than the node has.
pub(super) fn lower_priority() {
    // SAFETY: plain integers. It fails if the priority is lower already.
    unsafe { libc::setpriority(libc::PRIO_PROCESS as _, 0, NICE) };
}

/// Drops root if `user` is given, sets the limits and ties the process to `parent`, which forked it.
pub(super) fn confine(
    limits: &ProcessLimits,
    user: Option<TaskUser>,
    tag: Option<u32>,
    umask: u32,
    parent: libc::pid_t,
) -> io::Result<()> {
    for stream in [1, 2].into_iter().filter(|_| user.is_some()) {
        // SAFETY: plain integers. The other user opens its pipes again as `/dev/stdout` and `/dev/stderr`.
        unsafe { libc::fchmod(stream, 0o666) };
    }

    // Before the others, because a change of user resets the tie to the parent.
    user.map_or(Ok(()), drop_root)?;
    die_with(parent)?;
    set(libc::RLIMIT_CORE as RlimitResource, Some(0))?;
    set(libc::RLIMIT_FSIZE as RlimitResource, limits.file_bytes)?;
    set_open_files(limits.open_files)?;

    match set(libc::RLIMIT_DATA as RlimitResource, limits.memory_bytes) {
        // macOS 12 and later compare it with the whole address space, and refuse a limit that is exceeded already.
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {}
        other => other?,
    }

    set(libc::RLIMIT_STACK as RlimitResource, limits.stack_bytes)?;
    // Commands have a tag, and the node's own workers none.
    if let Some(tag) = tag {
        lower_priority();
        // Without the tag, processes left behind are harder to find, but the program can run.
        let _ = set_tag(tag);
    }

    // SAFETY: umask cannot fail and touches nothing but this process.
    unsafe { libc::umask(umask as libc::mode_t) };
    Ok(())
}

/// The limit on CPU time of real-time threads. The number is that of all architectures but MIPS; `libc` has no name for
/// it on Android.
#[cfg(any(target_os = "linux", target_os = "android"))]
const RLIMIT_RTTIME: RlimitResource = 15;

/// Tags this process and all its descendants with a number, stored as a limit on the CPU time of real-time threads,
/// which tasks do not have. A limit that is already set stays as it is.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn set_tag(number: u32) -> io::Result<()> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is a valid rlimit for the first call to fill in and for the second to read.
    unsafe {
        if libc::getrlimit(RLIMIT_RTTIME as _, &mut limit) != 0 {
            return Err(io::Error::last_os_error());
        }
        if limit.rlim_max == libc::RLIM_INFINITY {
            limit = libc::rlimit { rlim_cur: number as libc::rlim_t, rlim_max: number as libc::rlim_t };
            if libc::setrlimit(RLIMIT_RTTIME as _, &limit) != 0 {
                return Err(io::Error::last_os_error());
            }
        }
    }
    Ok(())
}

/// These systems have no such limit.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn set_tag(_: u32) -> io::Result<()> {
    Ok(())
}

/// Has the kernel kill this process when the thread that forked it ends, and prevents programs from gaining privileges.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn die_with(parent: libc::pid_t) -> io::Result<()> {
    // SAFETY: these prctl options take plain integers.
    let failed = unsafe {
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong, 0, 0, 0) != 0
            || libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1 as libc::c_ulong, 0, 0, 0) != 0
    };
    if failed {
        return Err(io::Error::last_os_error());
    }
    // If the parent died before the first call, the kernel sends no signal.
    // SAFETY: getppid cannot fail.
    if unsafe { libc::getppid() } != parent {
        return Err(io::Error::from_raw_os_error(libc::ESRCH));
    }
    Ok(())
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn die_with(_: libc::pid_t) -> io::Result<()> {
    Ok(())
}

/// Lowers a limit to `wanted`, or to the hard limit if that is lower.
pub(super) fn set(resource: RlimitResource, wanted: Option<u64>) -> io::Result<()> {
    set_with_soft_max(resource, wanted, libc::rlim_t::MAX)
}

/// As in a shell, a program starts with as many files as `select` can watch, and may raise that to `wanted`.
pub(super) fn set_open_files(wanted: Option<u64>) -> io::Result<()> {
    set_with_soft_max(libc::RLIMIT_NOFILE as RlimitResource, wanted, 1024)
}

fn set_with_soft_max(resource: RlimitResource, wanted: Option<u64>, soft_max: libc::rlim_t) -> io::Result<()> {
    let Some(wanted) = wanted else { return Ok(()) };
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is a valid rlimit for the call to fill in.
    if unsafe { libc::getrlimit(resource as _, &mut limit) } != 0 {
        return Err(io::Error::last_os_error());
    }

    // Where limits have 32 bits, no process can have more than they can express.
    #[cfg(target_pointer_width = "32")]
    let wanted = libc::rlim_t::try_from(wanted).unwrap_or(libc::rlim_t::MAX);
    let value = wanted.min(limit.rlim_max);
    let limit = libc::rlimit { rlim_cur: value.min(soft_max), rlim_max: value };
    // SAFETY: `limit` is a valid rlimit that the call only reads.
    if unsafe { libc::setrlimit(resource as _, &limit) } != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}
