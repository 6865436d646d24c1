//! One mount in a command's home or temporary directory, and the ways in which it gives way to the command. Paths are
//! absolute and free of links, as the command sees them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rc_node_guess::errors::paths::names_path_itself;
use rc_node_guess::words::paths::mentions;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_sandbox::file_calls::{CallVerdict, CallingThread, MountTripwire};
use rustix::io::Errno;

use super::folder_guard::{FolderGuard, RemovalCall, RemovalOutcome};
use super::mount_point::MountPoint;

/// Most directories that are remembered for `mkdir -p`.
const PROVIDED_MAX: usize = 1024;

pub(super) struct SideMount {
    ctx: TaskContext,
    pub(super) source: PathBuf,
    pub(super) seen: PathBuf,
    /// Its path for the user.
    pub(super) shown: PathBuf,
    /// `None` if the sandbox makes the mount point.
    pub(super) point: Option<MountPoint>,
    /// `None` for data, which is read-only.
    pub(super) guard: Option<FolderGuard>,
    /// Only a mount without a close watch has one, and it answers once.
    pub(super) tripwire: Option<MountTripwire>,
    pub(super) is_unmounted: bool,
    /// The directories at, above and below it that the command has asked for, and expects also without the mount.
    provided: BTreeSet<PathBuf>,
    has_spared: bool,
}

impl SideMount {
    pub(super) fn new(ctx: &TaskContext, source: PathBuf, seen: PathBuf, shown: PathBuf) -> Self {
        Self {
            ctx: ctx.clone(),
            source,
            seen,
            shown,
            point: None,
            guard: None,
            tripwire: None,
            is_unmounted: false,
            provided: BTreeSet::new(),
            has_spared: false,
        }
    }

    pub(super) fn at(self, point: MountPoint) -> Self {
        Self { point: Some(point), ..self }
    }

    pub(super) fn of_folder(self, guard: FolderGuard) -> Self {
        Self { guard: Some(guard), ..self }
    }

    /// The command's home or temporary directory.
    fn top(&self) -> &Path {
        let depth = self.point.as_ref().map_or(1, |point| point.path().iter().count());
        self.seen.ancestors().nth(depth).unwrap_or(&self.seen)
    }

    /// Whether a path is that of the mount, or of a directory that is there only because of the mount.
    pub(super) fn occupies(&self, path: &Path) -> bool {
        self.seen.starts_with(path) && !self.top().starts_with(path)
    }

    /// Notes that the command wants a directory to exist.
    pub(super) fn provide(&mut self, path: &Path) {
        if (self.occupies(path) || path.starts_with(&self.seen)) && self.provided.len() < PROVIDED_MAX {
            self.provided.insert(path.to_owned());
        }
    }

    /// Whether the command has asked for the mount's own path, as with `mkdir -p`.
    pub(super) fn is_provided(&self) -> bool {
        self.provided.contains(&self.seen)
    }

    /// Notes that the command removes a directory.
    pub(super) fn forget_provided(&mut self, path: &Path) {
        self.provided.retain(|dir| !dir.starts_with(path));
    }

    /// Unmounts it, so that the command finds at `path` only the directories that it has asked for.
    pub(super) fn vacate(&mut self, caller: CallingThread, path: &Path) {
        let top = self.top().to_owned();
        if let Some(point) = &mut self.point {
            point.remove(self.seen.strip_prefix(path).map_or(0, |below| below.iter().count()));
            for dir in self.provided.iter().filter_map(|dir| dir.strip_prefix(&top).ok()) {
                // The command reports a directory that it misses.
                let _ = point.make_plain_directory(dir);
            }
        } else if !caller.unmount(&self.seen, &self.source) {
            return;
        }

        self.is_unmounted = true;
        if let Some(guard) = &mut self.guard {
            guard.restore();
        }
        if !self.has_spared {
            self.ctx.output(OutputStream::Stderr, self.absence_notice().as_bytes());
        }
    }

    /// Answers the removal of the mount point, or of a path below it.
    pub(super) fn remove(&mut self, caller: CallingThread, path: &Path, call: RemovalCall) -> CallVerdict {
        let below = path.strip_prefix(&self.seen).unwrap_or(path);
        if below.as_os_str().is_empty() {
            self.forget_provided(path);
            self.vacate(caller, path);
            return if self.is_unmounted { CallVerdict::Return(Ok(())) } else { CallVerdict::Proceed };
        }

        let Some(guard) = &mut self.guard else {
            return if self.is_data_entry(caller, path, call) { self.spare() } else { CallVerdict::Proceed };
        };
        match guard.judge(below, call) {
            Ok(RemovalOutcome::Allowed) => CallVerdict::Proceed,
            Ok(RemovalOutcome::Spared) => self.spare(),
            Err(error) => CallVerdict::Return(Err(Errno::from_io_error(&error).unwrap_or(Errno::IO))),
        }
    }

    fn is_data_entry(&self, caller: CallingThread, path: &Path, call: RemovalCall) -> bool {
        let fits_call = caller.identity(path).is_some_and(|entry| entry.is_dir() == (call == RemovalCall::Rmdir));
        fits_call && caller.identity(&self.seen) == caller.identity(&self.source)
    }

    /// Tells the command that an entry is removed, and the user that it is not.
    fn spare(&mut self) -> CallVerdict {
        if !std::mem::replace(&mut self.has_spared, true) {
            let shown = self.shown.display();
            let notice = match self.guard {
                Some(_) => format!(
                    "rc-node: the command clears out {shown} or searches the home directory, so nothing is deleted through \
                     {shown}; to delete files of --here, name them by relative paths\n"
                ),
                None => format!("rc-node: nothing is deleted in {shown}, because --data is read-only\n"),
            };
            self.ctx.output(OutputStream::Stderr, notice.as_bytes());
        }
        CallVerdict::Return(Ok(()))
    }

    pub(super) fn absence_notice(&self) -> String {
        let what = if self.guard.is_some() { "the directory of --here" } else { "the input of --data" };
        format!(
            "rc-node: the command creates or removes {} itself, so {what} is not at that path\n",
            self.shown.display()
        )
    }

    /// Whether a program's report of a taken path means this mount. Paths inside a writable folder are the user's matter.
    pub(super) fn is_blamed_by(&self, report: &str, is_watched: bool) -> bool {
        let is_writable = is_watched && self.guard.is_some();
        let path = self.seen.to_string_lossy();
        if is_writable { names_path_itself(report, &path) } else { mentions(report, &path).next().is_some() }
    }
}
