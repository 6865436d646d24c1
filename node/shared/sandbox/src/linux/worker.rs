//! Restricts a worker process before its first request. From then on it can only compute and use its open pipes.

use std::io;
use std::path::PathBuf;

use super::super::limits::{RlimitResource, set};
use super::super::user::{drop_root, task_user};
use super::super::worker::{WorkerGrants, WorkerRestrictions};
use super::landlock::confine;
use super::privilege::{die_with_parent, hide_memory, no_new_privileges};
use super::seccomp::{SeccompProfile, install};

/// Takes from the calling process everything that a computation does not need: files except those granted, sockets, new
/// programs and processes, signals to other processes, tracing, and root. It keeps its open files (pipes), memory and
/// threads. This cannot be undone.
///
/// Call it once, while the process has a single thread, because other running threads would not be restricted. Open all
/// needed files before. Whoever starts the worker sets the limits on memory and open files, see
/// [`ProcessLimits`](crate::ProcessLimits).
///
/// Fails if files are granted but the kernel has no landlock, because the worker could then open other files too.
///
/// # Errors
/// The process is only partly restricted and must exit without serving requests.
pub fn restrict_worker(grants: &WorkerGrants) -> io::Result<WorkerRestrictions> {
    drop_root(task_user())?;
    die_with_parent()?;
    no_new_privileges()?;
    hide_memory()?;

    let read = grants.read.iter().map(PathBuf::as_path);
    let write = grants.write.iter().map(PathBuf::as_path);
    let named = !grants.read.is_empty() || !grants.write.is_empty();
    // A kernel without landlock is no error here: the system call filter then refuses all files.
    let landlocked = confine(read, write)?.files;
    if named && !landlocked {
        return Err(io::Error::other("this kernel cannot restrict a worker to the files it was granted (no landlock)"));
    }

    if grants.write.is_empty() {
        // Not set at the start: glibc reads `/proc/self/maps` before `main`, for which QEMU's emulation writes a file,
        // and SIGXFSZ ends the process. No real kernel does that, on any CPU: the limit is for files on a file
        // system (`generic_write_checks` in Linux), not for pipes.
        set(libc::RLIMIT_FSIZE as RlimitResource, Some(0))?;
    }

    let calls = match install(SeccompProfile::Worker { files: named }) {
        Ok(()) => true,
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOSYS | libc::EINVAL)) => false,
        Err(error) => return Err(error),
    };
    Ok(WorkerRestrictions { files: landlocked || (calls && !named), calls })
}

#[cfg(test)]
mod tests;
