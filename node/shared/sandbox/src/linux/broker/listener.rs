//! Receives the system calls that a filter holds, and answers them: see `seccomp_unotify(2)`. Decides nothing.

use std::ffi::CStr;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use rustix::fs::OFlags;
use rustix::io::Errno;

use super::super::seccomp::{BROKERED, CallArguments, SCHEDULING};
use crate::sys::check;

/// Enough for `/dev/shm/` and the longest name. Calls with longer paths are left to the kernel.
const PATH_BYTES_MAX: usize = 272;
/// From `linux/seccomp.h`: caller and listener hand their CPU to each other.
const SYNC_WAKE_UP: libc::c_ulong = 1;

/// A call with copies of its paths.
pub(in crate::linux) enum HeldCall {
    Open(String, OFlags),
    Link(String, String),
    Unlink(String),
    /// A call for a [`FileCallWatcher`](crate::file_calls::FileCallWatcher).
    Watched(crate::file_calls::FileCall),
    /// Changes the scheduling of the thread with this id; 0 is the caller.
    Schedule(u32),
    /// `bind` or `connect`, for the open file with this number.
    Socket {
        number: RawFd,
        address: SocketAddr,
        binds: bool,
    },
}

/// The result of a call, with the file that it has opened.
pub(in crate::linux) type CallReply = Result<Option<OwnedFd>, Errno>;

/// The receiving end of a filter.
pub(in crate::linux) struct CallListener(OwnedFd);

impl CallListener {
    pub(in crate::linux) fn new(listener: OwnedFd) -> Self {
        // SAFETY: plain integers. It only saves time, and fails before Linux 6.6.
        unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS, SYNC_WAKE_UP) };
        Self(listener)
    }

    /// Answers the call that waits. `decide` gets the calling thread, and returns `None` to let the call go on.
    pub(in crate::linux) fn answer_next(&self, decide: impl FnOnce(u32, HeldCall) -> Option<CallReply>) {
        self.answer_as(read_call, decide);
    }

    /// The same for a filter that holds other calls, which `read` copies from the caller.
    pub(in crate::linux) fn answer_as(
        &self,
        read: impl FnOnce(&libc::seccomp_notif) -> Option<HeldCall>,
        decide: impl FnOnce(u32, HeldCall) -> Option<CallReply>,
    ) {
        // SAFETY: plain data, which the kernel wants zeroed and fills in.
        let held = unsafe {
            let mut held: libc::seccomp_notif = std::mem::zeroed();
            if libc::ioctl(self.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut held) != 0 {
                // A signal has reached the caller.
                return;
            }
            held
        };

        // SAFETY: the call reads one number. If the caller has died, the paths may be those of another process.
        let is_waiting =
            || unsafe { libc::ioctl(self.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_ID_VALID, &raw const held.id) == 0 };
        let call = read(&held).filter(|_| is_waiting());
        let flags = if let Some(HeldCall::Open(_, flags)) = call { flags } else { OFlags::empty() };

        let mut response = libc::seccomp_notif_resp { id: held.id, val: 0, error: 0, flags: 0 };
        match call.and_then(|call| decide(held.pid, call)) {
            None => response.flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
            Some(Ok(None)) => {}
            Some(Ok(Some(file))) => match self.send_file(held.id, &file, flags) {
                Ok(()) => return,
                Err(error) => response.error = -error.raw_os_error().unwrap_or(libc::EIO),
            },
            Some(Err(error)) => response.error = -error.raw_os_error(),
        }
        // SAFETY: plain data that the call reads. An error means that the caller has died.
        unsafe { libc::ioctl(self.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw const response) };
    }

    /// Makes a file the result of a call.
    fn send_file(&self, id: u64, file: &OwnedFd, flags: OFlags) -> io::Result<()> {
        let request = libc::seccomp_notif_addfd {
            id,
            flags: libc::SECCOMP_ADDFD_FLAG_SEND as u32,
            srcfd: file.as_raw_fd().cast_unsigned(),
            newfd: 0,
            newfd_flags: (flags & OFlags::CLOEXEC).bits(),
        };
        // SAFETY: plain data that the call reads.
        check(unsafe { libc::ioctl(self.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_ADDFD, &raw const request) }).map(drop)
    }
}

impl AsRawFd for CallListener {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

pub(in crate::linux) fn read_call(held: &libc::seccomp_notif) -> Option<HeldCall> {
    let value = |index: u32| held.data.args[index as usize];
    let text = |index: u32| read_path(held.pid, value(index));
    let number = libc::c_long::from(held.data.nr);
    if SCHEDULING.contains(&number) {
        return Some(HeldCall::Schedule(value(0) as u32));
    } else if [libc::SYS_bind, libc::SYS_connect].contains(&number) {
        let address = read_address(held.pid, value(1))?;
        return Some(HeldCall::Socket { number: value(0) as RawFd, address, binds: number == libc::SYS_bind });
    }

    let (_, arguments) = BROKERED.iter().find(|(call, _)| *call == number)?;
    Some(match *arguments {
        CallArguments::Open { path, flags } => {
            let dir = if path == 1 { value(0) as RawFd } else { libc::AT_FDCWD };
            HeldCall::Open(with_directory(held.pid, dir, text(path)?)?, OFlags::from_bits_retain(value(flags) as u32))
        }
        CallArguments::Link { from, to } => HeldCall::Link(text(from)?, text(to)?),
        CallArguments::Unlink { path } => HeldCall::Unlink(text(path)?),
    })
}

/// Puts the path of the open directory `dir` before a path that starts there.
fn with_directory(thread: u32, dir: RawFd, path: String) -> Option<String> {
    if dir == libc::AT_FDCWD {
        return Some(path);
    }
    std::fs::read_link(format!("/proc/{thread}/fd/{dir}")).ok()?.join(path).into_os_string().into_string().ok()
}

fn read_path(thread: u32, address: u64) -> Option<String> {
    let mut bytes = [0; PATH_BYTES_MAX];
    CStr::from_bytes_until_nul(read_memory(thread, address, &mut bytes)?).ok()?.to_str().ok().map(str::to_owned)
}

/// Reads a `sockaddr_in` or a `sockaddr_in6`.
fn read_address(thread: u32, address: u64) -> Option<SocketAddr> {
    let mut bytes = [0; 24];
    let (family, rest) = read_memory(thread, address, &mut bytes)?.split_first_chunk()?;
    let (port, rest) = rest.split_first_chunk()?;
    let ip = match u16::from_ne_bytes(*family).into() {
        libc::AF_INET => IpAddr::from(*rest.first_chunk::<4>()?),
        libc::AF_INET6 => IpAddr::from(*rest.get(4..)?.first_chunk::<16>()?),
        _ => return None,
    };
    Some((ip, u16::from_be_bytes(*port)).into())
}

pub(in crate::linux) fn read_memory(thread: u32, address: u64, bytes: &mut [u8]) -> Option<&[u8]> {
    let local = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    let remote = libc::iovec { iov_base: std::ptr::without_provenance_mut(address as usize), iov_len: bytes.len() };
    // SAFETY: writes only to `bytes`. The kernel checks the other address, and stops at the end of its mapping.
    let count = unsafe { libc::process_vm_readv(thread.cast_signed(), &local, 1, &remote, 1, 0) };
    bytes.get(..usize::try_from(count).ok()?)
}
