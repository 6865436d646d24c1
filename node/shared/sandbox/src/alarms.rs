//! Notices when the timer of a process expires that has been suspended. Does not know what then becomes of its task.
//!
//! The kernel's timers go on while a process is stopped. Suppose that `timeout 18 solve || echo unsolved` needs 12 s, and is
//! suspended from second 4 to second 17. One second after it has resumed, `timeout` gets SIGALRM and ends `solve`, which
//! has had 5 s. The line prints a wrong answer, and exits with 0.
//!
//! `/proc` shows that a signal is pending, but not when a timer will expire. So a thread traces each process that may own
//! a timer, and gets its signals first. It passes on all but SIGALRM. If a second SIGALRM follows soon, the timer is no
//! limit but only drives something like a progress bar, and the thread lets the process go.
//!
//! The section "Stopped states" of ptrace(2) describes the stops.

use super::freeze::field;
use super::sys::check;
use libc::{SIGALRM, c_int, c_long};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

// From `linux/ptrace.h`. The C libraries give them different types, or lack them.
const PTRACE_CONT: c_long = 7;
const PTRACE_DETACH: c_long = 17;
const PTRACE_SEIZE: c_long = 0x4206;
const PTRACE_LISTEN: c_long = 0x4208;
const PTRACE_EVENT_STOP: c_int = 128;

/// A timer that expires again within this time is periodic.
const PERIOD_MAX: Duration = Duration::from_secs(2);
const POLL_PAUSE: Duration = Duration::from_millis(10);

/// The facts in `/proc` about the signals of a process.
struct SignalStatus {
    pid: i32,
    text: String,
}

impl SignalStatus {
    fn has(&self, mask: &str, signal: c_int) -> bool {
        field(&self.text, mask, 16).is_some_and(|mask| mask >> (signal - 1) & 1 == 1)
    }

    fn is_alarm_pending(&self) -> bool {
        self.has("ShdPnd:", SIGALRM) || self.has("SigPnd:", SIGALRM)
    }

    /// The timer of `alarm` is not listed, so a handler stands for it. Shells and Go handle all signals, also that of the
    /// CPU timer, whether they use them or not.
    fn may_own_timer(&self) -> bool {
        let timers = fs::read_to_string(format!("/proc/{}/timers", self.pid)).unwrap_or_default();
        let has_handler = self.has("SigCgt:", SIGALRM) && !self.has("SigCgt:", libc::SIGVTALRM);
        has_handler || timers.contains(&format!("signal: {SIGALRM}/"))
    }

    fn is_traced(&self) -> bool {
        field(&self.text, "TracerPid:", 10).is_some_and(|tracer| tracer != 0)
    }

    /// A tracer in the same process as the parent would take the parent's reports of stops and of the exit.
    fn is_own_child(&self) -> bool {
        field(&self.text, "PPid:", 10) == Some(std::process::id().into())
    }
}

/// Calls `on_expiry` if a timer of a stopped process has expired, or when it does.
pub(super) fn watch(pid: i32, on_expiry: impl Fn() + Clone + Send + 'static) {
    let Ok(text) = fs::read(format!("/proc/{pid}/status")) else { return };
    let status = SignalStatus { pid, text: String::from_utf8_lossy(&text).into_owned() };
    if !status.is_alarm_pending() && !status.may_own_timer() {
        return;
    }

    let is_traced = status.is_traced() || (!status.is_own_child() && start_tracer(pid, on_expiry.clone()));
    // A process takes a blocked signal with `sigwait`, which no tracer sees.
    if status.is_alarm_pending() && (!is_traced || status.has("SigBlk:", SIGALRM)) {
        on_expiry();
    }
}

/// Returns whether the system permits the tracing. The thread ends with the process at the latest.
fn start_tracer(pid: i32, on_expiry: impl Fn() + Send + 'static) -> bool {
    let (report, has_seized) = mpsc::channel();
    let tracer = move || {
        let is_seized = ptrace(PTRACE_SEIZE, pid, 0).is_ok();
        let _ = report.send(is_seized);
        if is_seized && has_limit_expired(pid) {
            on_expiry();
        }
    };
    thread::Builder::new().name("alarm-watch".to_owned()).spawn(tracer).is_ok() && has_seized.recv() == Ok(true)
}

/// Waits for SIGALRM, and withholds it. Returns whether it came from a timer that expires only once.
fn has_limit_expired(pid: i32) -> bool {
    if until_alarm(pid, None) != TraceEnd::Alarm {
        return false;
    }
    drop(ptrace(PTRACE_CONT, pid, 0));

    let end = until_alarm(pid, Some(Instant::now() + PERIOD_MAX));
    if end == TraceEnd::Alarm {
        drop(ptrace(PTRACE_DETACH, pid, SIGALRM));
    }
    end == TraceEnd::Deadline
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TraceEnd {
    /// The process stands still, and is about to get SIGALRM.
    Alarm,
    Exit,
    Deadline,
}

/// Lets a traced process behave like any other, until it is about to get SIGALRM.
fn until_alarm(pid: i32, deadline: Option<Instant>) -> TraceEnd {
    let flags = libc::__WALL | if deadline.is_some() { libc::WNOHANG } else { 0 };
    loop {
        let mut status = 0;
        // SAFETY: plain data to fill in.
        match check(unsafe { libc::waitpid(pid, &mut status, flags) }) {
            Ok(0) if deadline.is_some_and(|deadline| Instant::now() >= deadline) => return TraceEnd::Deadline,
            Ok(0) => thread::sleep(POLL_PAUSE),
            Ok(_) if libc::WIFSTOPPED(status) => {
                let is_event = status >> 16 == PTRACE_EVENT_STOP;
                // An error means that the process was killed meanwhile, which the next wait reports.
                drop(match libc::WSTOPSIG(status) {
                    libc::SIGTRAP if is_event => ptrace(PTRACE_CONT, pid, 0),
                    // It was told to stop, and must stay so until SIGCONT.
                    _ if is_event => ptrace(PTRACE_LISTEN, pid, 0),
                    SIGALRM => return TraceEnd::Alarm,
                    signal => ptrace(PTRACE_CONT, pid, signal),
                });
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            _ => return TraceEnd::Exit,
        }
    }
}

fn ptrace(request: c_long, pid: i32, signal: c_int) -> io::Result<()> {
    let no_address: c_long = 0;
    // SAFETY: none of these requests reads or writes memory.
    check(unsafe { libc::syscall(libc::SYS_ptrace, request, c_long::from(pid), no_address, c_long::from(signal)) })
        .map(drop)
}
