//! Sets process flags that prevent new privileges, orphaned processes and reading another process's memory.

use std::io;

use super::super::sys::check;

/// Prevents programs started from here on from gaining privileges.
pub(super) fn no_new_privileges() -> io::Result<()> {
    // SAFETY: this prctl takes plain integers.
    check(unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1 as libc::c_ulong, 0, 0, 0) }).map(drop)
}

/// Has the kernel kill this process when the thread that created it ends. A change of user resets this.
pub(super) fn die_with_parent() -> io::Result<()> {
    // SAFETY: this prctl takes plain integers.
    check(unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong, 0, 0, 0) }).map(drop)
}

/// Prevents other processes of the same user from reading this process's memory and most of its files in /proc.
pub(super) fn hide_memory() -> io::Result<()> {
    // SAFETY: this prctl takes plain integers.
    check(unsafe { libc::prctl(libc::PR_SET_DUMPABLE, 0 as libc::c_ulong, 0, 0, 0) }).map(drop)
}
