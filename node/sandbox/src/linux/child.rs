//! Sets up a new process before it runs a program: directory, limits, files and system call filters.
//!
//! Runs in children of the spawner. The spawner has one thread, so no lock can be held and memory can be allocated.
//! These functions do not return: the process becomes the program, or reports over the exec pipe what failed.

use std::ffi::{CString, OsStr};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::super::limits::{RlimitResource, set};
use super::super::sys::check;
use super::super::user::{TaskUser, give_up_capabilities};
use super::super::{WORK, mounted_at};
use super::landlock::{LandlockSupport, confine, forbids_moves};
use super::privilege::{die_with_parent, no_new_privileges};
use super::seccomp::{SeccompProfile, install};
use super::wire::{LaunchLimits, LaunchMessage, LaunchStep, OsBytes};
use super::{
    root,
    view::{self, VisiblePath},
};

/// Gives programs a lower CPU priority than the node.
const NICE: i32 = 10;

/// The step that failed, and the error.
pub(super) type LaunchFailure = (LaunchStep, io::Error);

/// Everything needed to start a program, prepared before the fork.
pub(super) struct PreparedLaunch {
    pub(super) launch: LaunchMessage,
    /// Closed by a successful exec. An error written to it before says why there was none.
    pub(super) exec_pipe: OwnedFd,
    pub(super) report: OwnedFd,
    pub(super) stdout: OwnedFd,
    pub(super) stderr: OwnedFd,
    pub(super) work: OwnedFd,
    pub(super) stdin: OwnedFd,
    pub(super) groups: Vec<OwnedFd>,
    pub(super) user: TaskUser,
    /// Parts of the device that the program sees, if it has its own file system.
    pub(super) shown: Rc<[(PathBuf, VisiblePath)]>,
    /// Paths to try for the program, in this order.
    pub(super) candidates: Vec<CString>,
    pub(super) argv: Vec<CString>,
    pub(super) env: Vec<CString>,
}

impl PreparedLaunch {
    /// Reports an error and ends the process.
    pub(super) fn fail(&self, (step, error): &LaunchFailure) -> ! {
        let mut bytes = [0; 8];
        bytes[..4].copy_from_slice(&(*step as u32).to_le_bytes());
        bytes[4..].copy_from_slice(&error.raw_os_error().unwrap_or(libc::EIO).to_le_bytes());
        // An error means that the node is gone.
        let _ = rustix::io::write(&self.exec_pipe, &bytes);
        // SAFETY: ends this process at once.
        unsafe { libc::_exit(126) }
    }

    /// Joins the control groups, so that they limit everything that follows.
    pub(super) fn join_groups(&self) -> Result<(), LaunchFailure> {
        let join = |group: &OwnedFd| rustix::io::write(group, b"0").map(drop);
        self.groups.iter().try_for_each(join).map_err(|error| (LaunchStep::ControlGroup, error.into()))
    }

    /// Runs the program in this process.
    pub(super) fn execute(&self) -> ! {
        match self.prepare() {
            Ok(()) => self.fail(&(LaunchStep::Execute, self.exec())),
            Err(failure) => self.fail(&failure),
        }
    }

    fn prepare(&self) -> Result<(), LaunchFailure> {
        let launch = &self.launch;
        die_with_parent().map_err(at(LaunchStep::Limits))?;
        // SAFETY: plain integers; this process does not lead a group yet.
        check(unsafe { libc::setpgid(0, 0) }).map_err(at(LaunchStep::Limits))?;
        self.enter_directory().map_err(at(LaunchStep::Directory))?;
        limit(&launch.limits).map_err(at(LaunchStep::Limits))?;
        for (from, to) in [(&self.stdin, 0), (&self.stdout, 1), (&self.stderr, 2)] {
            // SAFETY: both are numbers of open files; the copy stays open across the exec.
            check(unsafe { libc::dup2(from.as_raw_fd(), to) }).map_err(at(LaunchStep::Limits))?;
        }
        default_signals().map_err(at(LaunchStep::Limits))?;
        no_new_privileges().map_err(at(LaunchStep::Limits))?;
        if self.user.uid == 0 {
            // There is no other user here.
            give_up_capabilities().map_err(at(LaunchStep::Limits))?;
        }
        let enforced = if launch.namespaces && forbids_moves() {
            // The namespaces isolate the program without it, and many tools move files between directories.
            LandlockSupport::default()
        } else {
            let (read, write) = self.granted();
            let enforced = confine(read.iter().map(PathBuf::as_path), write.iter().map(PathBuf::as_path));
            enforced.map_err(at(LaunchStep::Landlock))?
        };
        if !launch.namespaces && !enforced.changes {
            // Neither namespaces nor landlock would isolate the program.
            return Err((LaunchStep::Landlock, io::Error::from_raw_os_error(libc::EOPNOTSUPP)));
        }
        let filter = SeccompProfile::Command {
            internet: launch.network,
            local: launch.namespaces && enforced.scopes,
            groups: launch.namespaces,
            everybody: launch.namespaces || enforced.scopes,
        };
        install(filter).map_err(at(LaunchStep::Filter))
    }

    fn enter_directory(&self) -> io::Result<()> {
        if self.launch.namespaces {
            rustix::process::chdir(WORK)?;
        } else {
            rustix::process::fchdir(&self.work)?;
        }
        if !self.launch.cwd.is_empty() {
            rustix::process::chdir(OsStr::from_bytes(&self.launch.cwd))?;
        }
        Ok(())
    }

    /// Paths that the program may read, and those that it may also change.
    fn granted(&self) -> (Vec<PathBuf>, Vec<PathBuf>) {
        let paths =
            |texts: &[OsBytes]| texts.iter().map(|text| OsStr::from_bytes(text).into()).collect::<Vec<PathBuf>>();
        let (mut read, mut write) = (paths(&self.launch.read), paths(&self.launch.write));
        if self.launch.namespaces {
            // Its file system contains nothing else.
            read.push("/".into());
            write = write.iter().map(|path| mounted_at(path)).collect();
            write.push("/dev".into());
            write.push(WORK.into());
        } else {
            write.extend(view::DEVICES.iter().map(PathBuf::from));
            read.extend(view::SYSTEM.iter().map(PathBuf::from));
            read.extend(view::etc(self.launch.network).map(|name| Path::new("/etc").join(name)));
            write.push(format!("/proc/self/fd/{}", self.work.as_raw_fd()).into());
        }
        (read, write)
    }

    /// Runs the program. Returns only if that fails.
    fn exec(&self) -> io::Error {
        let pointers = |texts: &[CString]| {
            let mut all: Vec<_> = texts.iter().map(|text| text.as_ptr()).collect();
            all.push(std::ptr::null());
            all
        };
        let (argv, env) = (pointers(&self.argv), pointers(&self.env));
        let mut refused = None;
        for candidate in &self.candidates {
            // SAFETY: NUL-terminated strings and lists that end with a null pointer, all alive.
            unsafe { libc::execve(candidate.as_ptr(), argv.as_ptr(), env.as_ptr()) };
            let error = io::Error::last_os_error();
            match error.raw_os_error() {
                Some(libc::ENOENT | libc::ENOTDIR) => {}
                // Either the file is not executable, or its directory cannot be entered. Only the first is reported,
                // and only if no later candidate works.
                Some(libc::EACCES) => {
                    if rustix::fs::stat(candidate.as_c_str()).is_ok() {
                        refused = Some(error);
                    }
                }
                _ => return error,
            }
        }
        refused.unwrap_or_else(|| io::Error::from_raw_os_error(libc::ENOENT))
    }
}

/// Adds the step to an error.
pub(super) fn at(step: LaunchStep) -> impl Fn(io::Error) -> LaunchFailure {
    move |error| (step, error)
}

fn limit(limits: &LaunchLimits) -> io::Result<()> {
    set(libc::RLIMIT_CORE as RlimitResource, Some(0))?;
    set(libc::RLIMIT_FSIZE as RlimitResource, limits.file_bytes)?;
    set(libc::RLIMIT_NOFILE as RlimitResource, limits.open_files)?;
    set(libc::RLIMIT_DATA as RlimitResource, limits.memory_bytes)?;
    set(libc::RLIMIT_STACK as RlimitResource, limits.stack_bytes)?;
    set(libc::RLIMIT_NPROC as RlimitResource, limits.processes)?;
    // SAFETY: plain integers. A lower priority is not required, so its error is ignored.
    unsafe {
        libc::umask(limits.umask);
        libc::setpriority(libc::PRIO_PROCESS as _, 0, NICE);
    }
    Ok(())
}

/// Resets signal handling to the defaults that programs expect.
fn default_signals() -> io::Result<()> {
    // SAFETY: a signal set is plain data that `sigemptyset` fills in; SIG_DFL is a valid disposition for these.
    unsafe {
        let mut none: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&mut none);
        check(libc::sigprocmask(libc::SIG_SETMASK, &none, std::ptr::null_mut()))?;
        libc::signal(libc::SIGPIPE, libc::SIG_DFL);
        libc::signal(libc::SIGTERM, libc::SIG_DFL);
    }
    Ok(())
}

/// Runs the init process of a namespace: builds the file system, starts the program, collects orphaned processes, and
/// exits with the program. The kernel then kills all other processes in the namespace.
pub(super) fn run_init(start: &PreparedLaunch) -> ! {
    let ready = die_with_parent()
        .map_err(at(LaunchStep::Identity))
        .and_then(|()| start.join_groups())
        .and_then(|()| root::map_user(start.user).map_err(at(LaunchStep::Identity)))
        .and_then(|()| root::build(start));
    if let Err(failure) = ready {
        start.fail(&failure);
    }
    forward_terminations();
    // SAFETY: this process has one thread.
    match unsafe { libc::fork() } {
        -1 => start.fail(&(LaunchStep::Fork, io::Error::last_os_error())),
        0 => start.execute(),
        program => watch(start, program),
    }
}

/// Waits for the program. Closes all inherited files but the report, so that pipes close when the program closes them.
fn watch(start: &PreparedLaunch, program: libc::pid_t) -> ! {
    let keep = start.report.as_fd().as_raw_fd();
    // SAFETY: nothing in this process uses these files again, and it never returns to the code that owns them.
    unsafe {
        for fd in [0, 1, 2].into_iter().chain(start.all_files()) {
            if fd != keep {
                libc::close(fd);
            }
        }
    }
    // The program runs as the same user and could otherwise attack this process.
    let _ = give_up_capabilities();
    let _ = super::privilege::hide_memory();
    loop {
        let mut status = 0;
        // SAFETY: an integer to fill in.
        let ended = unsafe { libc::waitpid(-1, &mut status, 0) };
        if ended == program {
            let record = super::wire::ProgramReport::Ended(status).encode();
            let _ = rustix::io::write(&start.report, &record);
            // SAFETY: ends this process at once, and the namespace with it.
            unsafe { libc::_exit(0) }
        }
        if ended == -1 && io::Error::last_os_error().raw_os_error() != Some(libc::EINTR) {
            // SAFETY: as above.
            unsafe { libc::_exit(1) }
        }
    }
}

impl PreparedLaunch {
    fn all_files(&self) -> impl Iterator<Item = i32> {
        [&self.exec_pipe, &self.stdout, &self.stderr, &self.work, &self.stdin]
            .into_iter()
            .chain(&self.groups)
            .map(|file| file.as_raw_fd())
            .collect::<Vec<_>>()
            .into_iter()
    }
}

/// Forwards SIGTERM from the init process to all other processes in the namespace.
fn forward_terminations() {
    extern "C" fn forward(signal: libc::c_int) {
        // SAFETY: `kill` is allowed in a signal handler. -1 means every process in this namespace but the caller.
        unsafe { libc::kill(-1, signal) };
    }
    // SAFETY: the handler only makes a system call. The empty set unblocks all signals.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = forward as extern "C" fn(libc::c_int) as usize;
        action.sa_flags = libc::SA_RESTART;
        libc::sigaction(libc::SIGTERM, &action, std::ptr::null_mut());
        let mut none: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&mut none);
        libc::sigprocmask(libc::SIG_SETMASK, &none, std::ptr::null_mut());
    }
}
