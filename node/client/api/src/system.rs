//! Calls to the operating system that differ between Unix and Windows.

pub use rc_node_map::file_system::*;

use std::ffi::OsStr;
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

/// The two parts of `FILE:NAME`.
#[cfg(unix)]
pub fn split_name(text: &OsStr) -> Option<(&OsStr, &OsStr)> {
    use std::os::unix::ffi::OsStrExt;
    let bytes = text.as_bytes();
    let colon = bytes.iter().rposition(|byte| *byte == b':').filter(|colon| *colon > 0)?;
    Some((OsStr::from_bytes(&bytes[..colon]), OsStr::from_bytes(&bytes[colon + 1..])))
}

/// The two parts of `FILE:NAME`. The colon after the letter of a drive belongs to the file.
#[cfg(windows)]
pub fn split_name(text: &OsStr) -> Option<(&OsStr, &OsStr)> {
    let (file, name) = text.to_str()?.rsplit_once(':').filter(|(file, _)| file.len() > 1)?;
    Some((file.as_ref(), name.as_ref()))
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
