//! Calls to the operating system that differ between Unix and Windows.

#[cfg(unix)]
mod unix_files;
#[cfg(windows)]
mod windows_files;

#[cfg(unix)]
pub(super) use unix_files::*;
#[cfg(windows)]
pub(super) use windows_files::*;

use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::io;
use std::path::Path;
use std::time::Duration;

/// The numbers of a file system and of a file in it.
pub(super) type FileId = (u64, u64);

/// Opens a file, and returns its metadata as the server of a share has it now. NFS and SMB ask the server when a file is
/// opened; FUSE only does when told to.
pub(super) fn open_current(path: &Path) -> io::Result<(File, Metadata)> {
    let file = File::open(path)?;
    // Android before version 11 kills a program that calls `statx`.
    #[cfg(target_os = "linux")]
    if std::env::var_os("ANDROID_ROOT").is_none() {
        use rustix::fs::{AtFlags, StatxFlags, statx};
        // Only its effect on the kernel's cache matters, and old kernels lack the call.
        let _ = statx(&file, "", AtFlags::EMPTY_PATH | AtFlags::STATX_FORCE_SYNC, StatxFlags::BASIC_STATS);
    }
    let about = file.metadata()?;
    Ok((file, about))
}

/// The CPU time that this thread has used.
#[cfg(unix)]
pub(super) fn thread_cpu_time() -> Option<Duration> {
    rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime).try_into().ok()
}

/// The standard library does not tell.
#[cfg(windows)]
pub(super) const fn thread_cpu_time() -> Option<Duration> {
    None
}

/// Standard input as a file of its own.
#[cfg(unix)]
pub(super) fn stdin() -> io::Result<File> {
    use std::os::fd::AsFd;
    Ok(File::from(io::stdin().as_fd().try_clone_to_owned()?))
}

/// Standard input as a file of its own.
#[cfg(windows)]
pub(super) fn stdin() -> io::Result<File> {
    use std::os::windows::io::AsHandle;
    Ok(File::from(io::stdin().as_handle().try_clone_to_owned()?))
}

/// The two parts of `FILE:NAME`.
#[cfg(unix)]
pub(super) fn split_name(text: &OsStr) -> Option<(&OsStr, &OsStr)> {
    use std::os::unix::ffi::OsStrExt;
    let bytes = text.as_bytes();
    let colon = bytes.iter().rposition(|byte| *byte == b':').filter(|colon| *colon > 0)?;
    Some((OsStr::from_bytes(&bytes[..colon]), OsStr::from_bytes(&bytes[colon + 1..])))
}

/// The two parts of `FILE:NAME`. The colon after the letter of a drive belongs to the file.
#[cfg(windows)]
pub(super) fn split_name(text: &OsStr) -> Option<(&OsStr, &OsStr)> {
    let (file, name) = text.to_str()?.rsplit_once(':').filter(|(file, _)| file.len() > 1)?;
    Some((file.as_ref(), name.as_ref()))
}

/// A file's name from an archive.
#[cfg(unix)]
pub(super) fn file_name(bytes: Vec<u8>) -> OsString {
    std::os::unix::ffi::OsStringExt::from_vec(bytes)
}

/// A file's name from an archive. Names on Windows are text.
#[cfg(windows)]
pub(super) fn file_name(bytes: Vec<u8>) -> OsString {
    String::from_utf8_lossy(&bytes).into_owned().into()
}

/// A path as other devices write it.
#[cfg(unix)]
pub(super) fn path_bytes(path: &Path) -> Vec<u8> {
    path.as_os_str().as_encoded_bytes().to_vec()
}

/// A path as other devices write it: they separate its parts with slashes.
#[cfg(windows)]
pub(super) fn path_bytes(path: &Path) -> Vec<u8> {
    path.to_string_lossy().replace('\\', "/").into_bytes()
}

/// The device's name in its network.
#[cfg(unix)]
pub(super) fn host_name() -> Option<String> {
    rustix::system::uname().nodename().to_str().ok().map(str::to_owned)
}

/// The device's name in its network.
#[cfg(windows)]
pub(super) fn host_name() -> Option<String> {
    std::env::var("COMPUTERNAME").ok()
}

/// Whether no process has this id.
#[cfg(unix)]
pub(super) fn has_ended(process: i32) -> bool {
    let process = Some(process).filter(|process| *process > 0).and_then(rustix::process::Pid::from_raw);
    process.is_some_and(|process| rustix::process::test_kill_process(process) == Err(rustix::io::Errno::SRCH))
}

/// The standard library does not tell.
#[cfg(windows)]
pub(super) const fn has_ended(_: i32) -> bool {
    false
}
