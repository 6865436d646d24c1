//! Makes the copies of a file hard links while the command runs, for as long as it appends to them.
//!
//! ```sh
//! echo x >> log    # `twin` becomes a link of `log` before the shell opens it,
//! test -s twin     # so it has the line, too
//! gzip -k log      # `twin` is a copy again, with the line, before any program starts: gzip refuses hard links
//! echo y >> twin   # after an append through a second name, the links stay
//! ```
//!
//! A command that appends to none keeps its copies. The links also stay while a process has the file open for writing.

use std::fmt;
use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use rc_node_base::locks::locked;
use rc_node_sandbox::directory::{FileStatus, OpenDirectory};
use rc_node_sandbox::file_calls::{CallPath, CallVerdict, CallingThread, FileCall, FileCallWatcher, FileIdentity};
use rc_node_sandbox::has_writer;
use rustix::fs::{AtFlags, CWD, Mode, OFlags, linkat, renameat};

use super::{DRAFT, tail_at};
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::results::search::open_parent;

/// The copies of one attempt. Clones share them.
#[derive(Clone)]
pub(crate) struct TwinLinker(Arc<LinkerState>);

struct LinkerState {
    work: OpenDirectory,
    /// Keeps each copy whose name is a link. Bringing it back then costs only the added bytes.
    shelf: tempfile::TempDir,
    files: Mutex<Vec<TwinFile>>,
}

/// The copies of one file.
struct TwinFile {
    copies: Vec<TwinCopy>,
    /// The copy to which the command has appended first. It is no longer among the `copies`.
    source: Option<TwinCopy>,
    /// The command has appended through a second name.
    has_lasting_links: bool,
}

struct TwinCopy {
    /// Below the work directory.
    path: PathBuf,
    identity: FileIdentity,
    /// Its status when it last had the content of the file.
    current: FileStatus,
    /// Its name is a link of the source, and the copy is on the shelf.
    is_shelved: bool,
}

/// Answers appends and the starts of programs, and passes all calls on to the command's other watcher.
struct AppendWatcher {
    linker: TwinLinker,
    other: Option<Arc<dyn FileCallWatcher>>,
}

impl TwinLinker {
    /// `None` if the work directory cannot be opened, or the disk is full.
    pub(super) fn new(inputs: &WorkDirSnapshot, work_root: &Path) -> Option<Self> {
        let work = OpenDirectory::open(&inputs.dirs.work).ok()?;
        let shelf = tempfile::Builder::new().prefix("twins-").tempdir_in(work_root).ok()?;

        let copy = |path: &PathBuf| {
            let identity = FileIdentity::of(parent_of(&work, path)?.file(path.file_name()?).ok()?)?;
            Some(TwinCopy { path: path.clone(), identity, current: inputs.files.get(path)?.mark, is_shelved: false })
        };
        let files = inputs.copied_twins.groups.values().map(|group| TwinFile {
            copies: group.names.iter().filter_map(copy).collect(),
            source: None,
            has_lasting_links: false,
        });
        let files = Mutex::new(files.collect());
        Some(Self(Arc::new(LinkerState { work, shelf, files })))
    }

    /// The watcher for a program. A process can have only one, so it takes in the `other`.
    pub(crate) fn watcher(&self, other: Option<Arc<dyn FileCallWatcher>>) -> Arc<dyn FileCallWatcher> {
        Arc::new(AppendWatcher { linker: self.clone(), other })
    }

    /// Links the names for the last time, and corrects the snapshot: a link was not put there by the command, and is no copy.
    pub(crate) fn finish(self, inputs: &mut WorkDirSnapshot) {
        for file in locked(&self.0.files).iter_mut() {
            self.link(file);
            inputs.copied_twins.were_linked |= file.source.is_some();
            let Some(mark) = file.source.as_ref().and_then(|it| Some(inputs.files.get(&it.path)?.mark)) else {
                continue;
            };

            for TwinCopy { path, .. } in file.copies.iter().filter(|copy| copy.is_shelved) {
                inputs.files.entry(path.clone()).and_modify(|file| file.mark = mark);
                inputs.copied_twins.groups.values_mut().for_each(|group| group.names.retain(|name| name != path));
            }
        }
    }

    /// Links the copies of the file at this path, if it is a twin.
    fn before_append(&self, caller: CallingThread, path: &CallPath) -> Option<()> {
        let located = caller.locate(path)?;
        let opened = caller.identity(&located)?;
        // A new file may have the inode of a copy that was removed.
        let is_opened = |copy: &TwinCopy| copy.identity == opened && self.is_in_place(copy);

        let mut files = locked(&self.0.files);
        let file = files.iter_mut().find(|file| file.source.iter().chain(&file.copies).any(is_opened))?;
        match &file.source {
            None => file.source = Some(file.copies.swap_remove(file.copies.iter().position(is_opened)?)),
            Some(source) => file.has_lasting_links |= !located.ends_with(&source.path),
        }
        self.link(file)
    }

    /// Makes each copy a link of the source, unless the command has changed it. A disk without hard links keeps the copies.
    fn link(&self, file: &mut TwinFile) -> Option<()> {
        let source = file.source.as_ref().filter(|source| self.is_in_place(source))?;
        for copy in file.copies.iter_mut().filter(|copy| !copy.is_shelved) {
            copy.is_shelved = self.status_of(&copy.path) == Some(copy.current) && self.shelve(copy, source).is_some();
        }
        Some(())
    }

    fn shelve(&self, copy: &TwinCopy, source: &TwinCopy) -> Option<()> {
        let (dir, name) = (parent_of(&self.0.work, &copy.path)?, copy.path.file_name()?);
        let source_dir = parent_of(&self.0.work, &source.path)?;
        linkat(source_dir, source.path.file_name()?, &dir, DRAFT, AtFlags::empty()).ok()?;

        let place = self.place_on_shelf(copy);
        let shelved = linkat(&dir, name, CWD, &place, AtFlags::empty());
        let replaced = shelved.and_then(|()| renameat(&dir, DRAFT, &dir, name));
        if replaced.is_err() {
            drop(dir.remove(DRAFT.as_ref()));
            drop(std::fs::remove_file(place));
        }
        replaced.ok()
    }

    /// Whether the start of a program may turn links back into copies.
    fn has_passing_links(&self) -> bool {
        locked(&self.0.files).iter().any(TwinFile::has_passing_links)
    }

    /// Turns the links of each file that nobody writes back into copies.
    fn before_program(&self) {
        for file in locked(&self.0.files).iter_mut().filter(|file| file.has_passing_links()) {
            let Some(source) = &file.source else { continue };
            for copy in file.copies.iter_mut().filter(|copy| copy.is_shelved) {
                if let Some(current) = self.bring_back(copy, source) {
                    (copy.current, copy.is_shelved) = (current, false);
                }
            }
        }
    }

    /// Puts a copy in the place of its link, with the content that the file has by now.
    fn bring_back(&self, copy: &TwinCopy, source: &TwinCopy) -> Option<FileStatus> {
        let (dir, name) = (parent_of(&self.0.work, &copy.path)?, copy.path.file_name()?);
        let link = dir.file(name).ok().filter(|file| FileIdentity::of(file) == Some(source.identity))?;
        if has_writer(&path_of(&link)) != Some(false) {
            return None;
        }

        // The command may have put anything at the copy's name just before it was shelved.
        let shelved = self.place_on_shelf(copy);
        let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let outdated = File::from(rustix::fs::open(&shelved, flags, Mode::empty()).ok()?);
        (FileIdentity::of(&outdated)? == copy.identity).then(|| catch_up(&outdated, &link))?.ok()?;

        renameat(CWD, &shelved, &dir, name).ok()?;
        self.status_of(&copy.path)
    }

    fn place_on_shelf(&self, copy: &TwinCopy) -> PathBuf {
        self.0.shelf.path().join(copy.current.inode.to_string())
    }

    fn is_in_place(&self, copy: &TwinCopy) -> bool {
        self.status_of(&copy.path).is_some_and(|now| now.inode == copy.current.inode)
    }

    fn status_of(&self, path: &Path) -> Option<FileStatus> {
        parent_of(&self.0.work, path)?.status(path.file_name()?).ok()
    }
}

impl TwinFile {
    fn has_passing_links(&self) -> bool {
        !self.has_lasting_links && self.copies.iter().any(|copy| copy.is_shelved)
    }
}

/// Gives a copy the content and the date of its file. If that was only extended, the added bytes are all that is written.
fn catch_up(mut copy: &File, mut file: &File) -> io::Result<()> {
    let known = copy.metadata()?.size();
    let is_extended = tail_at(&path_of(file), known) == tail_at(&path_of(copy), known);
    let start = if is_extended { known } else { 0 };

    copy.set_len(start)?;
    copy.seek(SeekFrom::Start(start))?;
    file.seek(SeekFrom::Start(start))?;
    io::copy(&mut file, &mut copy)?;
    copy.set_modified(file.metadata()?.modified()?)
}

fn path_of(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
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
        self.linker.has_passing_links() || self.other.as_ref().is_some_and(|other| other.wants_program(name))
    }

    fn begin(&self, first: CallingThread) {
        if let Some(other) = &self.other {
            other.begin(first);
        }
    }

    fn answer(&self, caller: CallingThread, call: &FileCall) -> CallVerdict {
        let mut other = self.other.as_ref();
        match call {
            FileCall::Append(path) => drop(self.linker.before_append(caller, path)),
            FileCall::Execute(arguments) => {
                self.linker.before_program();
                other = other.filter(|other| other.wants_program(&arguments[0].to_string_lossy()));
            }
            _ => {}
        }
        other.map_or(CallVerdict::Proceed, |other| other.answer(caller, call))
    }
}
