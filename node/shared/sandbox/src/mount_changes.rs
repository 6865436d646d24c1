//! Tells when the device has mounted or unmounted something. Only Linux reports that.

use std::fs::File;

/// The open table of mounts. It keeps no mount busy.
#[derive(Debug, Default)]
pub(crate) struct MountChanges(Option<File>);

impl MountChanges {
    /// Reports the changes from now on.
    pub(crate) fn watch() -> Self {
        Self(File::open("/proc/self/mountinfo").ok())
    }

    /// The entry for `poll`. The kernel reports each change once, whoever polls.
    #[cfg(unix)]
    pub(crate) fn poll_entry(&self) -> libc::pollfd {
        let fd = self.0.as_ref().map_or(-1, std::os::fd::AsRawFd::as_raw_fd);
        libc::pollfd { fd, events: libc::POLLPRI, revents: 0 }
    }

    /// Whether the mounts have changed since the last poll. Does not wait.
    #[cfg(unix)]
    pub(crate) fn take(&self) -> bool {
        let mut entry = self.poll_entry();
        // SAFETY: one structure, alive for the call.
        unsafe { libc::poll(&raw mut entry, 1, 0) > 0 }
    }

    #[cfg(windows)]
    pub(crate) fn take(&self) -> bool {
        self.0.is_some()
    }
}

/// Calls `changed` after each change of the mounts from now on. Wakes up for nothing else.
#[cfg(target_os = "linux")]
pub fn on_each_change(changed: impl Fn() + Send) -> impl Future<Output = ()> + Send {
    use tokio::io::Interest;
    use tokio::io::unix::AsyncFd;

    // SAFETY: the handle owns its file and never replaces it.
    let register = |file| unsafe { AsyncFd::register_with_interest(file, Interest::PRIORITY) }.ok();
    let table = MountChanges::watch().0.and_then(register);
    async move {
        let Some(table) = table else { return };
        while let Ok(mut event) = table.ready(Interest::PRIORITY).await {
            event.clear_ready();
            changed();
        }
    }
}

/// Other systems report no changes.
#[cfg(not(target_os = "linux"))]
pub fn on_each_change(_: impl Fn() + Send) -> impl Future<Output = ()> + Send {
    std::future::ready(())
}
