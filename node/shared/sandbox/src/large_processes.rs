//! Notices that a large process of a task was killed. Only its parent gets its exit status, and a shell may keep quiet
//! about it. Since Linux 6.15, a pidfd that was opened in time has the status, too.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use super::VICTIM_BYTES_MIN;

/// Most processes of one task that are followed, because each takes a file descriptor.
const FOLLOWED_MAX: usize = 32;

/// The processes of a task that were large at some measurement, until they have ended.
#[derive(Debug, Default)]
pub(super) struct LargeProcesses(BTreeMap<i32, OwnedFd>);

impl LargeProcesses {
    /// Follows a process from now on if it is large.
    pub(super) fn measured(&mut self, pid: i32, memory_bytes: u64) {
        if memory_bytes >= VICTIM_BYTES_MIN && self.0.len() < FOLLOWED_MAX && !self.0.contains_key(&pid) {
            self.0.extend(open(pid).map(|pidfd| (pid, pidfd)));
        }
    }

    /// Forgets the processes that have ended, and returns whether SIGKILL has ended one of them.
    pub(super) fn take_killed(&mut self) -> bool {
        let mut is_any_killed = false;
        self.0.retain(|_, pidfd| {
            let status = exit_status(pidfd);
            is_any_killed |= status.is_some_and(|status| status.signal() == Some(libc::SIGKILL));
            status.is_none()
        });
        is_any_killed
    }
}

#[cfg(target_os = "linux")]
fn open(pid: i32) -> Option<OwnedFd> {
    use rustix::process::{Pid, PidfdFlags, pidfd_open};

    // An old Android would kill the node for this call.
    if super::sys::kernel_version() < [6, 15] {
        return None;
    }
    pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()
}

/// `None` until the parent has collected the process.
#[cfg(target_os = "linux")]
fn exit_status(pidfd: &OwnedFd) -> Option<ExitStatus> {
    use std::os::fd::AsRawFd;

    let wanted = u64::from(libc::PIDFD_INFO_EXIT);
    // SAFETY: the struct consists of integers, for which zero is valid.
    let mut info: libc::pidfd_info = unsafe { std::mem::zeroed() };
    info.mask = wanted;
    // SAFETY: the number of the request contains the size of `info`, and the kernel writes no more.
    super::sys::check(unsafe { libc::ioctl(pidfd.as_raw_fd(), libc::PIDFD_GET_INFO, &raw mut info) }).ok()?;
    (info.mask & wanted != 0).then(|| ExitStatus::from_raw(info.exit_code))
}

#[cfg(not(target_os = "linux"))]
const fn open(_pid: i32) -> Option<OwnedFd> {
    None
}

#[cfg(not(target_os = "linux"))]
const fn exit_status(_pidfd: &OwnedFd) -> Option<ExitStatus> {
    None
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use rustix::process::{Pid, Signal, kill_process};

    #[test]
    fn only_the_kill_of_a_large_process_is_reported_and_only_once() {
        let is_told = crate::sys::kernel_version() >= [6, 15];
        for (bytes, signal, expected) in [
            (VICTIM_BYTES_MIN, Signal::KILL, is_told),
            (VICTIM_BYTES_MIN, Signal::TERM, false),
            (VICTIM_BYTES_MIN - 1, Signal::KILL, false),
        ] {
            let mut child = std::process::Command::new("sleep").arg("600").spawn().unwrap();
            let mut large = LargeProcesses::default();
            large.measured(child.id().cast_signed(), bytes);
            assert!(!large.take_killed(), "it runs");

            kill_process(Pid::from_child(&child), signal).unwrap();
            child.wait().unwrap();
            assert_eq!([large.take_killed(), large.take_killed()], [expected, false], "{bytes} {signal:?}");
        }
    }
}
