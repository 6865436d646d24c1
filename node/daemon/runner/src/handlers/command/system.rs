//! The calls for the files and pipes of a command that Windows lacks. `windows/system.rs` has the same names.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::chown;
use std::path::Path;
use std::time::Duration;

use rc_node_sandbox::TaskUser;

pub(crate) use rc_node_base::file_system::{create_private, directory_builder, set_mode};
pub(crate) use std::os::fd::AsFd as PipeEnd;
pub(crate) use std::os::unix::fs::MetadataExt;

/// The variables that name the home directory, each with the part below it.
pub(crate) const HOME_VARIABLES: [(&str, Option<&str>); 1] = [("HOME", None)];
pub(crate) const TMP_VARIABLES: [&str; 1] = ["TMPDIR"];
/// The variable that makes programs write UTF-8.
pub(crate) const ENCODING: (&str, &str) = ("LANG", "C.UTF-8");

/// Gives a file to the user of commands, if that is not the node's.
pub(crate) fn hand_over(path: &Path, user: Option<TaskUser>) -> io::Result<()> {
    user.map_or(Ok(()), |user| chown(path, Some(user.uid), Some(user.gid)))
}

/// Gives a file to the node's user.
pub(crate) fn take_back(path: &Path) -> io::Result<()> {
    chown(path, Some(rustix::process::geteuid().as_raw()), None)
}

pub(crate) fn symlink(target: &[u8], path: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(OsStr::from_bytes(target), path)
}

/// The bytes in a pipe; `None` if the system never tells.
pub(crate) fn unread_bytes(pipe: impl PipeEnd) -> Option<usize> {
    rustix::io::ioctl_fionread(pipe).unwrap_or(0).try_into().ok()
}

/// Whether a file could not be started because it is a script without `#!`.
pub(crate) fn is_bare_script(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::ENOEXEC)
}

/// CPU time of this thread. The time on the clock would include waiting for a CPU, and on a busy machine
/// measurements would become so rare that limits are not enforced.
pub(crate) fn thread_time() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// Whether files can be moved and linked between two directories.
pub(crate) fn is_on_one_file_system(one: &Path, other: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    device(one) == device(other)
}
