//! Answers the system calls of a command that has mounts in its home or temporary directory.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};

use rc_node_base::locks::locked;
use rc_node_guess::words::program_intent::{PROGRAMS, ProgramIntent, name_of_copy};
use rc_node_sandbox::directory::OpenDirectory;
use rc_node_sandbox::file_calls::{
    CallPath, CallVerdict, CallingThread, FileCall, FileCallWatcher, FileIdentity, MountTripwire,
};
use rustix::fs::{AtFlags, RenameFlags, linkat, renameat_with};

use super::folder_guard::RemovalCall;
use super::mount::SideMount;

pub(super) struct MountWatcher {
    mounts: Mutex<Vec<SideMount>>,
    /// It sees each removal and renaming of a file.
    pub(super) is_close: bool,
}

impl MountWatcher {
    pub(super) const fn new(mounts: Vec<SideMount>, is_close: bool) -> Self {
        Self { mounts: Mutex::new(mounts), is_close }
    }

    pub(super) fn mounts(&self) -> MutexGuard<'_, Vec<SideMount>> {
        locked(&self.mounts)
    }
}

impl fmt::Debug for MountWatcher {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("MountWatcher")
    }
}

impl FileCallWatcher for MountWatcher {
    fn wants_names(&self) -> bool {
        self.is_close
    }

    fn wants_overwrites(&self) -> bool {
        self.mounts().iter().any(|mount| mount.guard.is_none())
    }

    fn wants_program(&self, name: &str) -> bool {
        PROGRAMS.contains(&name)
    }

    fn begin(&self, first: CallingThread) {
        if !self.is_close {
            for mount in self.mounts().iter_mut() {
                mount.tripwire = MountTripwire::of(first, &mount.seen);
            }
        }
    }

    fn answer(&self, caller: CallingThread, call: &FileCall) -> CallVerdict {
        let mut mounts = self.mounts();
        let verdict = mounts.iter_mut().find_map(|mount| WatchedCall { mount, caller }.answer(call));
        verdict.unwrap_or(CallVerdict::Proceed)
    }
}

/// A call, as it concerns one mount.
struct WatchedCall<'a> {
    mount: &'a mut SideMount,
    caller: CallingThread,
}

impl WatchedCall<'_> {
    /// `None` leaves the call to the other mounts, and then to the kernel.
    fn answer(&mut self, call: &FileCall) -> Option<CallVerdict> {
        match call {
            FileCall::RemoveFile(path) => self.remove(path, RemovalCall::Unlink),
            FileCall::RemoveDirectory(path) => self.remove(path, RemovalCall::Rmdir),
            _ if self.mount.is_unmounted => None,
            FileCall::Execute(argv) => {
                self.prepare_for(&ProgramIntent::of(argv)?);
                None
            }
            FileCall::Overwrite(path) if self.is_data() => {
                self.vacate_if_named(&self.caller.locate(path)?);
                None
            }
            FileCall::Rename { from, to, flags } => {
                let flags = RenameFlags::from_bits_retain(*flags);
                self.rename(&self.caller.locate(from)?, &self.caller.locate(to)?, flags)
            }
            FileCall::Link { from, to } => {
                let from = self.caller.locate(from)?;
                let to = self.caller.locate(to)?;
                let [from_dir, to_dir] = self.across_mounts(&from, &to)?;
                Some(CallVerdict::Return(linkat(
                    from_dir,
                    from.file_name()?,
                    to_dir,
                    to.file_name()?,
                    AtFlags::empty(),
                )))
            }
            _ => None,
        }
    }

    const fn is_data(&self) -> bool {
        self.mount.guard.is_none()
    }

    fn vacate_if_named(&mut self, path: &Path) {
        if path == self.mount.seen {
            self.mount.vacate(self.caller, path);
        }
    }

    fn remove(&mut self, path: &CallPath, call: RemovalCall) -> Option<CallVerdict> {
        if self.mount.is_unmounted {
            // A process that has entered the folder through the mount is still there.
            return (!self.is_data() && self.caller.is_cut_off(path)).then_some(CallVerdict::Return(Ok(())));
        }

        let path = self.caller.locate(path).filter(|path| path.starts_with(&self.mount.seen))?;
        Some(self.mount.remove(self.caller, &path, call))
    }

    fn rename(&mut self, from: &Path, to: &Path, flags: RenameFlags) -> Option<CallVerdict> {
        if self.mount.occupies(from) && !self.is_data() {
            // The command moves an empty directory away instead.
            let seen = self.mount.seen.clone();
            self.mount.provide(&seen);
            self.mount.vacate(self.caller, &seen);
            return None;
        }
        // `mv FILE DIR` begins with `RENAME_NOREPLACE`.
        if flags.is_empty() {
            self.vacate_if_named(to);
        }

        let [from_dir, to_dir] = self.across_mounts(from, to).filter(|_| !flags.contains(RenameFlags::WHITEOUT))?;
        Some(CallVerdict::Return(renameat_with(from_dir, from.file_name()?, to_dir, to.file_name()?, flags)))
    }

    /// The directories of two entries of the folder, if only one is named through the mount. Linux would refuse to rename or
    /// link between them, so the node does it.
    fn across_mounts(&self, from: &Path, to: &Path) -> Option<[OpenDirectory; 2]> {
        let guard = self.mount.guard.as_ref().filter(|_| !self.mount.is_unmounted)?;
        if from.starts_with(&self.mount.seen) == to.starts_with(&self.mount.seen) {
            return None;
        }
        Some([guard.open_directory_of(self.caller, from)?, guard.open_directory_of(self.caller, to)?])
    }

    /// Unmounts before a program starts that needs the path for itself.
    fn prepare_for(&mut self, intent: &ProgramIntent) {
        let needed = match intent {
            ProgramIntent::Create(paths) => self.locate_all(paths).into_iter().find(|path| self.is_in_the_way(path)),
            ProgramIntent::Provide(paths) => {
                let paths = self.locate_all(paths);
                paths.iter().for_each(|path| self.mount.provide(path));
                // The command is going to write there.
                paths.into_iter().find(|path| self.is_data() && path.starts_with(&self.mount.seen))
            }
            ProgramIntent::Remove(paths) => self.removed_path(paths),
            ProgramIntent::Copy { sources, target } => self.copied_path(sources, target),
        };

        if let Some(path) = needed {
            self.mount.vacate(self.caller, &path);
        }
    }

    fn is_in_the_way(&self, path: &Path) -> bool {
        self.mount.occupies(path) || self.is_data() && path.starts_with(&self.mount.seen)
    }

    /// Locates paths whose directories may be missing, too.
    fn locate_all(&self, paths: &[PathBuf]) -> Vec<PathBuf> {
        let locate = |path: &PathBuf| {
            path.ancestors().find_map(|known| {
                let mut found = self.caller.locate(&CallPath::new(known))?;
                found.extend(path.strip_prefix(known).ok()?);
                Some(found)
            })
        };
        paths.iter().filter_map(locate).collect()
    }

    /// The path to vacate for `rm -f`, if that removes the mount point or all that `*` matches in the folder.
    fn removed_path(&mut self, paths: &[PathBuf]) -> Option<PathBuf> {
        let seen = self.mount.seen.clone();
        // A command that has entered the folder without making sure that it exists has expected the user's files.
        let is_bare = |path: &PathBuf| path.strip_prefix(".").unwrap_or(path).iter().count() == 1;
        let may_expect_nothing = self.mount.is_provided() || !paths.iter().all(is_bare);
        let paths = BTreeSet::from_iter(self.locate_all(paths));
        if let Some(path) = paths.iter().find(|path| self.mount.occupies(path)) {
            self.mount.forget_provided(path);
            return Some(path.clone());
        }

        let has_entries = paths.iter().any(|path| path.parent() == Some(&seen));
        let guard = self.mount.guard.as_mut().filter(|_| has_entries && may_expect_nothing)?;
        if !guard.was_listed() || !guard.visible_names().all(|name| paths.contains(&seen.join(name))) {
            return None;
        }
        self.mount.provide(&seen);
        Some(seen)
    }

    /// The path to vacate for a copy that would land on data, or on its own source, or is meant to become the folder.
    fn copied_path(&self, sources: &[PathBuf], target: &Path) -> Option<PathBuf> {
        let seen = &self.mount.seen;
        let target_file = self.caller.identity(target);
        let is_directory = target_file.is_some_and(FileIdentity::is_dir);
        // A link to a directory, such as `/tmp`, has to be followed.
        let probe =
            self.caller.locate(&CallPath::new(if is_directory { target.join("_") } else { target.to_owned() }))?;
        let target = if is_directory { probe.parent()? } else { &probe };
        if !target.starts_with(seen) && !seen.starts_with(target) {
            return None;
        }

        let needs_path = |source: &PathBuf| {
            let file = self.caller.identity(source);
            let name = name_of_copy(source).filter(|_| is_directory);
            let copy = name.map_or_else(|| target.to_owned(), |name| target.join(name));

            let is_namesake = file.is_some_and(FileIdentity::is_dir) && source.file_name() == seen.file_name();
            let becomes_folder = target == seen && (is_namesake || file == target_file);
            let is_own_source = file.is_some() && self.caller.identity(&copy) == file;
            becomes_folder || copy.starts_with(seen) && (self.is_data() || is_own_source)
        };
        sources.iter().any(needs_path).then(|| seen.clone())
    }
}
