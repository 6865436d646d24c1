//! Change notifications of the kernel, where it has inotify. They are only hints: a share does not report what other
//! machines write, and the number of watched directories is limited.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

/// The number by which the kernel knows a watched directory.
pub(super) type WatchId = i32;

/// The last thing that a writer has done to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(any(target_os = "linux", target_os = "android")), expect(dead_code, reason = "no notifications"))]
pub(super) enum WriterEvent {
    /// The file was written to, truncated, or given another modification time.
    Modified,
    /// A writer has closed the file, or the name now belongs to another file or to none.
    Ended,
}

/// The paths that have changed, each with its last event of a writer, if it had any.
pub(super) type ChangedPaths = BTreeMap<PathBuf, Option<WriterEvent>>;

/// A source of notifications. The default one has none.
#[derive(Debug, Default)]
pub struct ChangeNotifier {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    inotify: Option<std::os::fd::OwnedFd>,
    dirs: HashMap<WatchId, PathBuf>,
}

#[cfg(any(target_os = "linux", target_os = "android"))]
mod inotify {
    use super::{ChangeNotifier, ChangedPaths, HashMap, Path, WatchId, WriterEvent};
    use rustix::fs::inotify::{self, CreateFlags, ReadFlags, Reader, WatchFlags};
    use std::ffi::OsStr;
    use std::mem::MaybeUninit;
    use std::os::unix::ffi::OsStrExt;

    /// Most notifications that are read at a time: the default length of the kernel's queue, and its overflow mark.
    const READ_MAX: usize = 16_385;

    impl ChangeNotifier {
        /// Asks the kernel for notifications; there are none if it refuses.
        pub fn new() -> Self {
            Self { inotify: inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok(), dirs: HashMap::new() }
        }

        /// Reports changes in the directory at `full` from now on, as changes in `dir`.
        pub(in crate::watch) fn add(&mut self, full: &Path, dir: &Path) -> Option<WatchId> {
            let names = WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE;
            let files = WatchFlags::MODIFY | WatchFlags::ATTRIB | WatchFlags::CLOSE_WRITE;
            let id = inotify::add_watch(self.inotify.as_ref()?, full, names | files | WatchFlags::ONLYDIR).ok()?;
            self.dirs.insert(id, dir.to_owned());
            Some(id)
        }

        /// Stops watching the directories that are not `wanted`.
        pub(in crate::watch) fn retain(&mut self, wanted: impl Fn(WatchId, &Path) -> bool) {
            let Some(inotify) = &self.inotify else { return };
            for (id, _) in self.dirs.extract_if(|id, dir| !wanted(*id, dir)) {
                // The kernel ends the watch of a removed directory by itself.
                let _ = inotify::remove_watch(inotify, id);
            }
        }

        /// The paths that have changed since the last call; `None` if the kernel's queue has overflowed.
        pub(in crate::watch) fn changed(&self) -> Option<ChangedPaths> {
            let mut paths = ChangedPaths::new();
            let Some(inotify) = &self.inotify else { return Some(paths) };

            let mut buffer = [MaybeUninit::uninit(); 4_096];
            let mut reader = Reader::new(inotify, &mut buffer);
            for read in 1.. {
                let Ok(event) = reader.next() else { break };
                if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                    return None;
                }

                if let Some(dir) = self.dirs.get(&event.wd())
                    && let Some(name) = event.file_name()
                {
                    let last = paths.entry(dir.join(OsStr::from_bytes(name.to_bytes()))).or_default();
                    if event.events().contains(ReadFlags::MODIFY) {
                        *last = Some(WriterEvent::Modified);
                    } else if !event.events().contains(ReadFlags::ATTRIB) {
                        *last = Some(WriterEvent::Ended);
                    }
                }
                if read >= READ_MAX && reader.is_buffer_empty() {
                    break;
                }
            }
            Some(paths)
        }
    }
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
impl ChangeNotifier {
    /// This system has no notifications.
    pub fn new() -> Self {
        Self::default()
    }

    pub(super) fn add(&mut self, _: &Path, _: &Path) -> Option<WatchId> {
        None
    }

    pub(super) fn retain(&mut self, wanted: impl Fn(WatchId, &Path) -> bool) {
        self.dirs.retain(|id, dir| wanted(*id, dir));
    }

    pub(super) fn changed(&self) -> Option<ChangedPaths> {
        Some(ChangedPaths::new())
    }
}
