//! Runs a further program in the cell of a running one, as `docker exec` does.
//!
//! A copy of the cell's init process starts it, adopts its orphans and reports its end. To the node, that copy looks like
//! a cell of its own.

use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;

use rc_node_base::system::processes::below;
use rustix::process::{Pid, Signal, kill_process};

use super::super::sys::{check, convert};
use super::child::{LaunchSite, PreparedLaunch};
use super::server::signal_file;
use super::wire::{LaunchStep, ProgramReport, receive, send};

/// Starts the program that the node has sent to a cell. Fails if the node has closed its end.
pub(super) fn admit(node: &mut UnixStream, site: &LaunchSite) -> io::Result<()> {
    let (launch, mut files) = receive(node)?.ok_or(io::ErrorKind::UnexpectedEof)?;
    let report = files.pop().ok_or(io::ErrorKind::InvalidData)?;
    let mut start = PreparedLaunch::new(launch, files)?;
    start.work = None;

    match fork() {
        Ok(0) => attend(start, report.into(), site),
        Ok(_) => {}
        Err(error) => start.report(&(LaunchStep::Fork, error)),
    }
    Ok(())
}

/// The id of the copy as the node sees it, from the socket that the copy has made.
pub(super) fn receive_pid(report: &mut UnixStream) -> io::Result<i32> {
    let socket = receive::<()>(report)?.and_then(|((), mut files)| files.pop()).ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(rustix::net::sockopt::socket_peercred(socket)?.pid.as_raw_nonzero().get())
}

fn fork() -> io::Result<libc::pid_t> {
    // SAFETY: this process has one thread, so the child may run any code.
    check(unsafe { libc::fork() })
}

fn attend(start: PreparedLaunch, mut report: UnixStream, site: &LaunchSite) -> ! {
    let mut begin = || {
        let signals = [signal_file(libc::SIGCHLD)?, signal_file(libc::SIGTERM)?];
        rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
        send(&mut report, &(), &[UnixStream::pair()?.0.as_fd()])?;
        Ok((signals, fork()?))
    };
    let (signals, program) = begin().unwrap_or_else(|error| start.fail(&(LaunchStep::Fork, error)));
    if program == 0 {
        start.execute(site);
    }

    drop(start);
    wait(program, &signals, &report).send(&report);
    // SAFETY: ends this process at once.
    unsafe { libc::_exit(0) }
}

/// Collects all descendants. Kills them when the program has ended, the cell is asked to end, or the node hangs up.
fn wait(program: libc::pid_t, [children, termination]: &[OwnedFd; 2], node: &UnixStream) -> ProgramReport {
    let mut waits = [children.as_raw_fd(), termination.as_raw_fd(), node.as_raw_fd()].map(|fd| libc::pollfd {
        fd,
        events: libc::POLLIN,
        revents: 0,
    });

    let mut ended = None;
    let mut cpu_micros = 0;
    let mut memory_bytes = 0;
    loop {
        let mut status = 0;
        // SAFETY: plain data to fill in.
        let (pid, usage) = unsafe {
            let mut usage: libc::rusage = std::mem::zeroed();
            (libc::wait4(-1, &mut status, libc::WNOHANG | libc::__WALL, &mut usage), convert(&usage))
        };
        if pid == -1 {
            return ProgramReport::Over { status: ended.unwrap_or(libc::SIGKILL), cpu_micros, memory_bytes };
        } else if pid > 0 {
            ended = ended.or((pid == program).then_some(status));
            cpu_micros += usage.cpu_micros.unwrap_or(0);
            memory_bytes = memory_bytes.max(usage.memory_bytes_max.unwrap_or(0));
            continue;
        }

        let is_over = ended.is_some() || waits[1..].iter().any(|wait| wait.revents != 0);
        if is_over {
            let me = std::process::id().cast_signed();
            for pid in below(Path::new("/proc"), me).into_iter().filter(|pid| *pid != me).filter_map(Pid::from_raw) {
                // An error means that the process has ended.
                let _ = kill_process(pid, Signal::KILL);
            }
        }
        // SAFETY: at least that many structures, alive for the call.
        while unsafe { libc::poll(waits.as_mut_ptr(), if is_over { 1 } else { 3 }, -1) } == -1 {}
        let _ = rustix::io::read(children, &mut [0_u8; size_of::<libc::signalfd_siginfo>()]);
    }
}
