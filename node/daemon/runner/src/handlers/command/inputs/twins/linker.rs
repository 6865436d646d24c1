//! Makes the copies of a file hard links while the command runs, right before it opens one of them to append.
//!
//! From then on, the command has one file, as it would on the submitter's device. `date | tee -a log twin` adds two lines, and
//! `for f in log twin; do [ -s $f ] || echo head >> $f; done` adds one. A command that appends to none, such as gzip, keeps its
//! copies.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use rc_node_base::locks::locked;
use rc_node_sandbox::directory::{FileStatus, OpenDirectory};
use rc_node_sandbox::file_calls::{CallPath, CallVerdict, CallingThread, FileCall, FileCallWatcher, FileIdentity};
use rustix::fs::{AtFlags, linkat, renameat};

use super::DRAFT;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::results::search::open_parent;

/// The copies of one attempt. Clones share them.
#[derive(Clone)]
pub(crate) struct TwinLinker(Arc<LinkerState>);

struct LinkerState {
    work: OpenDirectory,
    /// The copies of each file to which the command has not appended yet.
    unlinked: Mutex<Vec<Vec<TwinCopy>>>,
    /// Each name that has become a link, with the name whose file it has got.
    links: Mutex<Vec<(PathBuf, PathBuf)>>,
}

struct TwinCopy {
    /// Below the work directory.
    path: PathBuf,
    identity: FileIdentity,
    sent: FileStatus,
}

/// Answers appends, and leaves all other calls to the command's other watcher.
struct AppendWatcher {
    linker: TwinLinker,
    other: Option<Arc<dyn FileCallWatcher>>,
}

impl TwinLinker {
    /// `None` if the work directory cannot be opened.
    pub(super) fn new(inputs: &WorkDirSnapshot) -> Option<Self> {
        let work = OpenDirectory::open(&inputs.dirs.work).ok()?;

        let copy = |path: &PathBuf| {
            let identity = FileIdentity::of(parent_of(&work, path)?.file(path.file_name()?).ok()?)?;
            Some(TwinCopy { path: path.clone(), identity, sent: inputs.files.get(path)?.mark })
        };
        let groups = inputs.copied_twins.0.values().map(|group| group.names.iter().filter_map(copy).collect());
        let unlinked = Mutex::new(groups.collect());
        Some(Self(Arc::new(LinkerState { work, unlinked, links: Mutex::default() })))
    }

    /// The watcher for a program. A process can have only one, so it takes in the `other`.
    pub(crate) fn watcher(&self, other: Option<Arc<dyn FileCallWatcher>>) -> Arc<dyn FileCallWatcher> {
        Arc::new(AppendWatcher { linker: self.clone(), other })
    }

    /// Corrects the snapshot after the command: a name that has become a link was not replaced by the command, and is no copy.
    pub(crate) fn finish(self, inputs: &mut WorkDirSnapshot) {
        for (path, source) in locked(&self.0.links).drain(..) {
            let Some(mark) = inputs.files.get(&source).map(|file| file.mark) else { continue };
            inputs.files.entry(path.clone()).and_modify(|file| file.mark = mark);
            inputs.copied_twins.0.values_mut().for_each(|group| group.names.retain(|name| *name != path));
        }
    }

    /// Links the unchanged copies of the file at this path, if it is a twin.
    fn link_to(&self, caller: CallingThread, path: &CallPath) -> Option<()> {
        let opened = caller.identity(caller.locate(path)?)?;
        let mut unlinked = locked(&self.0.unlinked);
        // A new file may have the inode of a copy that was removed.
        let is_opened = |copy: &TwinCopy| {
            copy.identity == opened && self.status_of(&copy.path).is_some_and(|now| now.inode == copy.sent.inode)
        };
        let at = unlinked.iter().position(|copies| copies.iter().any(is_opened))?;

        let (sources, others): (Vec<_>, Vec<_>) = unlinked.swap_remove(at).into_iter().partition(is_opened);
        let source = &sources.first()?.path;
        for copy in others {
            if self.status_of(&copy.path) == Some(copy.sent) && self.replace_by_link(&copy.path, source).is_some() {
                locked(&self.0.links).push((copy.path, source.clone()));
            }
        }
        Some(())
    }

    fn status_of(&self, path: &Path) -> Option<FileStatus> {
        parent_of(&self.0.work, path)?.status(path.file_name()?).ok()
    }

    fn replace_by_link(&self, path: &Path, source: &Path) -> Option<()> {
        let dir = parent_of(&self.0.work, path)?;
        linkat(parent_of(&self.0.work, source)?, source.file_name()?, &dir, DRAFT, AtFlags::empty()).ok()?;
        renameat(&dir, DRAFT, &dir, path.file_name()?).inspect_err(|_| drop(dir.remove(DRAFT.as_ref()))).ok()
    }
}

/// The directory of an entry. The command controls the work directory, so no link in it is followed.
fn parent_of(work: &OpenDirectory, path: &Path) -> Option<OpenDirectory> {
    open_parent(work, path).ok()?.or_else(|| work.directory(".".as_ref()).ok())
}

impl fmt::Debug for AppendWatcher {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("AppendWatcher")
    }
}

impl FileCallWatcher for AppendWatcher {
    fn wants_names(&self) -> bool {
        self.other.as_ref().is_some_and(|other| other.wants_names())
    }

    fn wants_overwrites(&self) -> bool {
        self.other.as_ref().is_some_and(|other| other.wants_overwrites())
    }

    fn wants_appends(&self) -> bool {
        true
    }

    fn wants_program(&self, name: &str) -> bool {
        self.other.as_ref().is_some_and(|other| other.wants_program(name))
    }

    fn begin(&self, first: CallingThread) {
        if let Some(other) = &self.other {
            other.begin(first);
        }
    }

    fn answer(&self, caller: CallingThread, call: &FileCall) -> CallVerdict {
        if let FileCall::Append(path) = call {
            // A disk without hard links keeps the copies.
            let _ = self.linker.link_to(caller, path);
        }
        self.other.as_ref().map_or(CallVerdict::Proceed, |other| other.answer(caller, call))
    }
}
