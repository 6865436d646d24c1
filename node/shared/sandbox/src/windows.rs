//! Starts and stops processes on Windows, with the types that other systems have. Each program runs in a job object,
//! which limits its processes and ends them together. Nothing isolates them.
//!
//! The other calls to Windows that have no safe form are here, too.

mod account;
mod job;
mod launcher;
mod power;
mod process;
mod program;
pub mod removal;

pub use account::{is_elevated, make_private, user_sid};
pub use launcher::{MemoryKills, PlainLauncher, Sandbox, SocketSource, TaskCgroup, TaskUser};
pub use power::{AwakeRequest, has_lid, power_status};
pub use process::{ProcessEndLog, ProcessExit, SandboxedProcess, Signal, TaskProcesses};
pub use program::system_variables;

use super::{WorkerGrants, WorkerRestrictions};
use rc_node_base::usage::ResourceUsage;
use std::io;
use std::os::windows::io::{FromRawHandle, OwnedHandle};
use windows_sys::Win32::Foundation::{FILETIME, HANDLE, INVALID_HANDLE_VALUE};
use windows_sys::Win32::System::Console::FreeConsole;
use windows_sys::Win32::System::Diagnostics::Debug::{SEM_FAILCRITICALERRORS, SEM_NOOPENFILEERRORBOX, SetErrorMode};
use windows_sys::Win32::System::ProcessStatus::{K32GetProcessMemoryInfo, PROCESS_MEMORY_COUNTERS};
use windows_sys::Win32::System::Threading::{GetCurrentProcess, GetProcessTimes, GetSystemTimes};

/// The stack that the interpreters need. Windows gives the main thread 1 or 2 MB; more is only reserved until it is used.
const STACK_BYTES: usize = 64 << 20;

/// Turns `FALSE` into the system's last error.
pub(crate) fn check(returned: i32) -> io::Result<()> {
    if returned == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Takes over the result of a call that opens a handle.
///
/// # Safety
/// Nothing else owns the handle.
unsafe fn owned(handle: HANDLE) -> io::Result<OwnedHandle> {
    check((!handle.is_null() && handle != INVALID_HANDLE_VALUE).into())?;
    // SAFETY: it is open, and the caller gives it up.
    Ok(unsafe { OwnedHandle::from_raw_handle(handle) })
}

/// Prepares this process, and runs its main function.
pub fn run_main<T: Send>(main: impl Fn() -> T + Sync) -> T {
    // Children inherit the mode. Without it, a program that lacks a DLL waits for a click on a dialog.
    // SAFETY: takes a number.
    unsafe { SetErrorMode(SEM_FAILCRITICALERRORS | SEM_NOOPENFILEERRORBOX) };
    // If this fails, only a terminal with the same rights reaches the node.
    let _ = account::own_new_objects();
    std::thread::scope(|scope| match std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, &main) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(_) => main(),
    })
}

/// Leaves the console, whose window closes unless another program uses it.
pub fn leave_console() {
    // SAFETY: takes no arguments. Later writes to the console fail without harm.
    unsafe { FreeConsole() };
}

/// The memory of a process; zeros if it has ended.
fn memory_of(process: HANDLE) -> PROCESS_MEMORY_COUNTERS {
    let mut counters = PROCESS_MEMORY_COUNTERS::default();
    // SAFETY: the call writes at most the given number of bytes, and refuses an invalid handle.
    unsafe { K32GetProcessMemoryInfo(process, &raw mut counters, size_of::<PROCESS_MEMORY_COUNTERS>() as u32) };
    counters
}

fn micros(time: FILETIME) -> u64 {
    (u64::from(time.dwHighDateTime) << 32 | u64::from(time.dwLowDateTime)) / 10
}

/// The idle and the whole time of all cores since the system has started, in microseconds.
#[must_use]
pub fn cpu_times() -> Option<(u64, u64)> {
    let [mut idle, mut kernel, mut user] = [FILETIME::default(); 3];
    // SAFETY: the call fills in three times.
    check(unsafe { GetSystemTimes(&raw mut idle, &raw mut kernel, &raw mut user) }).ok()?;
    // The kernel's time includes the idle time.
    Some((micros(idle), micros(kernel) + micros(user)))
}

/// Resources that this process has used so far.
pub fn own_usage() -> ResourceUsage {
    let [mut created, mut ended, mut kernel, mut user] = [FILETIME::default(); 4];
    // SAFETY: the handle of the own process is always valid, and the call fills in four times.
    let (process, read) = unsafe {
        let process = GetCurrentProcess();
        (process, GetProcessTimes(process, &raw mut created, &raw mut ended, &raw mut kernel, &raw mut user))
    };
    ResourceUsage {
        cpu_micros: (read != 0).then(|| micros(kernel) + micros(user)),
        memory_bytes_max: Some(memory_of(process).PeakWorkingSetSize as u64).filter(|bytes| *bytes > 0),
    }
}

/// Restricts nothing, and reports that.
///
/// # Errors
/// Files are granted, which cannot be enforced here.
pub fn restrict_worker(grants: &WorkerGrants) -> io::Result<WorkerRestrictions> {
    if *grants != WorkerGrants::default() {
        return Err(io::Error::other("this system cannot restrict a worker to the files it was granted"));
    }
    Ok(WorkerRestrictions { files: false, calls: false })
}
