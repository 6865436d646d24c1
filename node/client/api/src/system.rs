//! Calls to the operating system that differ between Unix and Windows.

mod file_system;

pub use crate::describe::input::split_name;
pub use file_system::*;
pub use rc_node_base::file_system::without_links;

use std::fs::File;
use std::io;

/// Standard input as a file of its own.
#[cfg(unix)]
pub fn stdin() -> io::Result<File> {
    use std::os::fd::AsFd;
    Ok(File::from(io::stdin().as_fd().try_clone_to_owned()?))
}

/// Standard input as a file of its own.
#[cfg(windows)]
pub fn stdin() -> io::Result<File> {
    use std::os::windows::io::AsHandle;
    Ok(File::from(io::stdin().as_handle().try_clone_to_owned()?))
}

/// The device's name in its network.
#[cfg(unix)]
pub fn host_name() -> Option<String> {
    rustix::system::uname().nodename().to_str().ok().map(str::to_owned)
}

/// The device's name in its network.
#[cfg(windows)]
pub fn host_name() -> Option<String> {
    std::env::var("COMPUTERNAME").ok()
}

/// Whether no process has this id.
#[cfg(unix)]
pub fn has_ended(process: i32) -> bool {
    let process = Some(process).filter(|process| *process > 0).and_then(rustix::process::Pid::from_raw);
    process.is_some_and(|process| rustix::process::test_kill_process(process) == Err(rustix::io::Errno::SRCH))
}

/// The standard library does not tell.
#[cfg(windows)]
pub const fn has_ended(_: i32) -> bool {
    false
}
