//! Small system calls: their errors, the resource usage of this process, and whether it ignores a signal.

use rc_node_base::usage::ResourceUsage;
use std::io;
use std::mem::MaybeUninit;

/// Turns -1 into the system's last error.
pub(super) fn check<T: PartialEq + From<i8>>(returned: T) -> io::Result<T> {
    if returned == T::from(-1) { Err(io::Error::last_os_error()) } else { Ok(returned) }
}

/// Whether an error comes from a stall or a shortage, so that the same call may work later.
pub(super) fn is_transient(error: &io::Error) -> bool {
    use io::ErrorKind::{Interrupted, OutOfMemory, TimedOut, WouldBlock};
    matches!(error.kind(), Interrupted | OutOfMemory | TimedOut | WouldBlock)
        || matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}

/// The major and minor version of the running kernel.
pub(super) fn kernel_version() -> [u32; 2] {
    let system = rustix::system::uname();
    let mut numbers = system.release().to_str().unwrap_or_default().split(|c: char| !c.is_ascii_digit());
    [(); 2].map(|()| numbers.next().and_then(|number| number.parse().ok()).unwrap_or(0))
}

/// Whether a signal is ignored, as `nohup` arranges for programs that must outlive their terminal, and scripts for those
/// in the background. Ask before installing a handler, which replaces that setting.
#[must_use]
pub fn ignores(signal: i32) -> bool {
    let mut action = MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: without a new action the call only writes the current one to `action`, which has the right type.
    let read = unsafe { libc::sigaction(signal, std::ptr::null(), action.as_mut_ptr()) };
    // SAFETY: all fields are plain numbers or pointers that are only compared, so zeros are valid, too.
    read == 0 && unsafe { action.assume_init() }.sa_sigaction == libc::SIG_IGN
}

/// Makes a program start in a session and process group of its own, where it cannot ask anything on this terminal.
pub fn detach_from_terminal(command: &mut std::process::Command) {
    use std::os::unix::process::CommandExt;
    // SAFETY: the child only makes a system call.
    unsafe { command.pre_exec(|| check(libc::setsid()).map(drop)) };
}

/// Resources that this process has used so far.
pub fn own_usage() -> ResourceUsage {
    // SAFETY: rusage consists of integers, for which zero is valid; the call fills it in.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        if libc::getrusage(libc::RUSAGE_SELF, &mut usage) != 0 {
            return ResourceUsage::default();
        }
        usage
    };
    convert(&usage)
}

/// `ru_maxrss` counts kibibytes on Linux and bytes on macOS.
pub(super) fn convert(usage: &libc::rusage) -> ResourceUsage {
    let micros = |t: libc::timeval| {
        u64::try_from(t.tv_sec).unwrap_or(0).saturating_mul(1_000_000) + u64::try_from(t.tv_usec).unwrap_or(0)
    };
    let unit = if cfg!(any(target_os = "macos", target_os = "ios")) { 1 } else { 1024 };
    ResourceUsage {
        cpu_micros: Some(micros(usage.ru_utime) + micros(usage.ru_stime)),
        memory_bytes_max: u64::try_from(usage.ru_maxrss).ok().map(|rss| rss * unit),
    }
}

/// Makes a named pipe that only its owner can open. rustix has no such call for macOS.
///
/// # Errors
/// The system refuses.
pub fn make_pipe(path: &std::path::Path) -> std::io::Result<()> {
    let path = std::ffi::CString::new(path.as_os_str().as_encoded_bytes())?;
    // SAFETY: the path ends with a NUL character and outlives the call.
    if unsafe { libc::mkfifo(path.as_ptr(), 0o600) } == 0 { Ok(()) } else { Err(std::io::Error::last_os_error()) }
}
