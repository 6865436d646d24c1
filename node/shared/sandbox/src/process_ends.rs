//! Notices how the processes of a task end. Only its parent gets the exit status of a process, and a shell may keep quiet
//! about it. Others can observe three things:
//!
//! | observation | shows | on |
//! |---|---|---|
//! | a process is gone, or the page faults of its collected children have grown | some process has ended | Linux |
//! | a process has SIGKILL pending, which stays so until it is collected | it was killed | Linux |
//! | the exit status in a pidfd that was opened in time | whether it was killed | Linux 6.15 |
//!
//! Only the kill of a large process is reported. Scripts often kill small ones, such as a `sleep` in the background.
//!
//! A tracer would get every exit status, but it changes programs: an ignored SIGCHLD then makes `epoll_wait` fail with
//! `EINTR`. The kernel's process connector reports them, too, but only outside of containers.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex};

use rc_node_base::locks::locked;

use super::{ProcessEnds, VICTIM_BYTES_MIN};

/// Most processes of one task that have a pidfd, because each takes a file descriptor.
const PIDFDS_MAX: usize = 32;

/// One measurement of a process.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct ProcessState {
    pub(super) memory_bytes: u64,
    pub(super) collected_faults: u64,
    pub(super) is_killed: bool,
}

/// Collects the ends that the measurements of one task find. Its clones share them.
#[doc(hidden)]
#[derive(Debug, Default, Clone)]
pub struct ProcessEndLog(Arc<Mutex<FollowedProcesses>>);

#[derive(Debug, Default)]
struct FollowedProcesses {
    states: BTreeMap<i32, ProcessState>,
    /// Only for large processes.
    pidfds: BTreeMap<i32, OwnedFd>,
    ends: ProcessEnds,
}

impl ProcessEndLog {
    /// Notes all processes that the task has now.
    pub(super) fn measured(&self, states: BTreeMap<i32, ProcessState>) {
        let mut followed = locked(&self.0);
        let mut earlier = std::mem::take(&mut followed.states);
        for (pid, state) in &states {
            followed.note_present(*pid, *state, earlier.remove(pid).unwrap_or_default());
        }
        for (pid, state) in earlier {
            followed.note_gone(pid, state);
        }
        followed.states = states;
    }

    /// Returns the ends that were measured since the last call.
    pub fn take(&self) -> ProcessEnds {
        std::mem::take(&mut locked(&self.0).ends)
    }

    /// The same after the end of the task.
    pub fn take_last(&self) -> ProcessEnds {
        self.measured(BTreeMap::new());
        ProcessEnds { has_any: true, ..self.take() }
    }
}

impl FollowedProcesses {
    fn note_present(&mut self, pid: i32, now: ProcessState, before: ProcessState) {
        let is_just_killed = now.is_killed && !before.is_killed;
        self.ends.has_killed |= is_just_killed && now.memory_bytes.max(before.memory_bytes) >= VICTIM_BYTES_MIN;
        self.ends.has_any |= is_just_killed || now.collected_faults != before.collected_faults;

        if now.is_killed {
            self.pidfds.remove(&pid);
        } else if now.memory_bytes >= VICTIM_BYTES_MIN
            && self.pidfds.len() < PIDFDS_MAX
            && !self.pidfds.contains_key(&pid)
        {
            self.pidfds.extend(open(pid).map(|pidfd| (pid, pidfd)));
        }
    }

    fn note_gone(&mut self, pid: i32, last: ProcessState) {
        self.ends.has_any = true;
        match self.pidfds.remove(&pid).as_ref().and_then(exit_status) {
            Some(status) if status.signal() == Some(libc::SIGKILL) => self.ends.has_killed = true,
            Some(_) => self.ends.unkilled_bytes += last.memory_bytes,
            None => {}
        }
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
    use crate::member_search::MemberSearch;
    use crate::{SandboxTier, tree};
    use rustix::process::{Pid, Signal, kill_process};
    use std::io::{Read, Write};
    use std::process::{Child, Command, Stdio};

    const NONE: ProcessEnds = ProcessEnds::NONE;
    const UNKNOWN: ProcessEnds = ProcessEnds::UNKNOWN;
    const KILLED: ProcessEnds = ProcessEnds::KILLED;

    /// Measures a child and its descendants.
    fn ends_below(child: &Child, log: &ProcessEndLog) -> ProcessEnds {
        tree::activity(&MemberSearch::new("/proc".as_ref(), child.id().cast_signed(), SandboxTier::Namespaces), log);
        log.take()
    }

    #[test]
    fn a_pidfd_tells_how_a_large_process_has_ended() {
        let told = |ends| if crate::sys::kernel_version() >= [6, 15] { ends } else { UNKNOWN };
        for (memory_bytes, signal, expected) in [
            (VICTIM_BYTES_MIN, Signal::KILL, told(KILLED)),
            (VICTIM_BYTES_MIN, Signal::TERM, told(ProcessEnds { unkilled_bytes: VICTIM_BYTES_MIN, ..UNKNOWN })),
            (VICTIM_BYTES_MIN - 1, Signal::KILL, UNKNOWN),
        ] {
            let mut child = Command::new("sleep").arg("600").spawn().unwrap();
            let log = ProcessEndLog::default();
            log.measured([(child.id().cast_signed(), ProcessState { memory_bytes, ..ProcessState::default() })].into());
            assert_eq!(log.take(), NONE, "it runs");

            kill_process(Pid::from_child(&child), signal).unwrap();
            child.wait().unwrap();
            log.measured(BTreeMap::new());
            assert_eq!([log.take(), log.take()], [expected, NONE], "{memory_bytes} {signal:?}");
        }
    }

    #[test]
    fn a_killed_process_that_is_not_yet_collected_is_reported_once() {
        for (memory_bytes, expected) in [(VICTIM_BYTES_MIN, KILLED), (0, UNKNOWN)] {
            let mut child = Command::new("sleep").arg("600").spawn().unwrap();
            let log = ProcessEndLog::default();
            log.measured([(child.id().cast_signed(), ProcessState { memory_bytes, ..ProcessState::default() })].into());

            child.kill().unwrap();
            assert_eq!([ends_below(&child, &log), ends_below(&child, &log)], [expected, NONE]);
            child.wait().unwrap();
        }
    }

    #[test]
    fn a_process_that_has_lived_between_two_measurements_shows_in_its_parent() {
        let script = "while read line; do (exit); echo; done";
        let mut shell =
            Command::new("sh").args(["-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let log = ProcessEndLog::default();
        assert_eq!(ends_below(&shell, &log), NONE);

        shell.stdin.as_ref().unwrap().write_all(b"\n").unwrap();
        shell.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        assert_eq!([ends_below(&shell, &log), ends_below(&shell, &log)], [UNKNOWN, NONE]);
        shell.wait().unwrap();
    }
}
