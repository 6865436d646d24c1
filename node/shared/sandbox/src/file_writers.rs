//! Asks the kernel whether any process has a file open for writing. Lives in this crate because leases have no safe form.

use std::path::Path;

/// Whether a process on this device has a regular file open for writing, or mapped for it. `None` if the kernel does not
/// tell: Linux answers only the file's owner and root, and not for a network share.
#[cfg(any(target_os = "linux", target_os = "android"))]
#[must_use]
pub fn has_writer(path: &Path) -> Option<bool> {
    use crate::sys::check;
    use rustix::fs::{Mode, OFlags};
    use std::os::fd::AsRawFd;

    const F_SETSIG: libc::c_int = 10;
    /// NFS, CIFS and SMB2 refuse a lease in the same way whenever their server has not delegated the file.
    const SHARE_TYPES: [i128; 3] = [0x6969, 0xFF53_4D42, 0xFE53_4D42];

    let file = rustix::fs::open(path, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).ok()?;
    // The field is signed on some 32-bit systems.
    if SHARE_TYPES.contains(&(i128::from(rustix::fs::fstatfs(&file).ok()?.f_type) & 0xFFFF_FFFF)) {
        return None;
    }

    // SAFETY: the descriptor is open, and these commands take a number.
    let control = |command, value: libc::c_int| check(unsafe { libc::fcntl(file.as_raw_fd(), command, value) });
    // A writer that arrives during the lease causes a signal. The default, SIGIO, would end this process; SIGURG is ignored.
    control(F_SETSIG, libc::SIGURG).ok()?;

    // The kernel grants a read lease only for a file without writers; see fcntl(2).
    match control(libc::F_SETLEASE, libc::F_RDLCK) {
        Ok(_) => {
            // Closing the file would not end the lease if another thread has just forked.
            drop(control(libc::F_SETLEASE, libc::F_UNLCK));
            Some(false)
        }
        Err(error) => (error.raw_os_error() == Some(libc::EAGAIN)).then_some(true),
    }
}

/// Whether a process has a regular file open for writing. `None` if the file cannot be opened for another reason.
#[cfg(windows)]
#[must_use]
pub fn has_writer(path: &Path) -> Option<bool> {
    use std::os::windows::fs::OpenOptionsExt;
    use windows_sys::Win32::Storage::FileSystem::{FILE_SHARE_DELETE, FILE_SHARE_READ};

    const ERROR_SHARING_VIOLATION: i32 = 32;

    match std::fs::File::options().read(true).share_mode(FILE_SHARE_READ | FILE_SHARE_DELETE).open(path) {
        Ok(_) => Some(false),
        Err(error) => (error.raw_os_error() == Some(ERROR_SHARING_VIOLATION)).then_some(true),
    }
}

/// This system has no leases, so the answer is always `None`.
#[cfg(not(any(target_os = "linux", target_os = "android", windows)))]
#[must_use]
pub const fn has_writer(_: &Path) -> Option<bool> {
    None
}
