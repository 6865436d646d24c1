//! A copy of a stored directory that knows the status of each of its files, and so can be compared and repaired without
//! reading them. It relies on the time of a file's last change, which no command can set. All functions block.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use rc_node_model::task_types::command::path_below;
use rc_node_sandbox::directory::{FileKind, FileStatus, OpenDirectory};
use rc_node_tree::{EntryKind, TreeEntry, TreeListing};

use super::remove_entry;
use crate::handlers::command::results::search::open_parent;
use crate::handlers::command::system::set_mode;

struct CopyEntry {
    path: PathBuf,
    name: OsString,
    parent: usize,
    /// `None` unless it is a directory.
    children: Option<Vec<usize>>,
    /// `None` if it has to be written: a file is absent then, and a directory may be.
    status: Option<FileStatus>,
}

/// The state of a copy. Its entries are in the order of the listing.
pub(super) struct FolderCopy {
    pub(super) listing: TreeListing,
    entries: Vec<CopyEntry>,
}

/// The differences between a copy and its stored directory, by paths below the copy.
#[derive(Default)]
pub(crate) struct FolderChanges {
    /// The paths that are new, changed or gone; a directory stands for all that is below it.
    pub(crate) paths: Vec<PathBuf>,
    /// The top, and the remaining directories that have changed or lead to a change, with the names that do.
    pub(crate) names: BTreeMap<PathBuf, Vec<OsString>>,
}

impl FolderCopy {
    /// A copy that has no files yet; `None` unless the listing is that of a directory.
    pub(super) fn new(listing: TreeListing) -> Option<Self> {
        let mut entries = Vec::<CopyEntry>::new();
        for (at, entry) in listing.entries().enumerate() {
            let path = if at == 0 { entry.path.is_empty().then(PathBuf::new) } else { path_below(&entry.path) }?;
            let mut parent = at.saturating_sub(1);
            if let Some(dir) = path.parent() {
                while entries[parent].path != dir {
                    parent = (parent > 0).then_some(entries[parent].parent)?;
                }
                entries[parent].children.as_mut()?.push(at);
            }
            let name = path.file_name().unwrap_or_default().to_owned();
            let children = (entry.kind == EntryKind::Directory).then(Vec::new);
            entries.push(CopyEntry { path, name, parent, children, status: None });
        }
        entries.first()?.children.is_some().then_some(Self { listing, entries })
    }

    pub(super) const fn entry_count(&self) -> usize {
        self.entries.len()
    }

    /// The entries that are as they were stored.
    pub(super) fn statuses(&self) -> impl Iterator<Item = (&Path, FileStatus)> {
        self.entries.iter().filter_map(|entry| Some((&*entry.path, entry.status?)))
    }

    pub(super) fn position(&self, path: &Path) -> Option<usize> {
        self.entries.binary_search_by(|entry| entry.path.as_path().cmp(path)).ok()
    }

    /// Compares the copy with its state. Reads only the directories whose entries have changed.
    pub(super) fn changes(&self, top: &OpenDirectory) -> io::Result<FolderChanges> {
        let mut changes = FolderChanges::default();
        self.compare(top, &self.entries[0], true, &mut changes).map(|_| changes)
    }

    /// Returns whether a directory or anything below it has changed.
    fn compare(
        &self,
        dir: &OpenDirectory,
        own: &CopyEntry,
        is_changed: bool,
        changes: &mut FolderChanges,
    ) -> io::Result<bool> {
        let children = || own.children.iter().flatten().map(|at| &self.entries[*at]);
        let mut names = Vec::new();
        if is_changed {
            let known: HashSet<_> = children().map(|child| &child.name).collect();
            for name in dir.names()? {
                names.extend(Some(name?).filter(|name| !known.contains(name)));
            }
            changes.paths.extend(names.iter().map(|name| own.path.join(name)));
        }

        for child in children() {
            let now = dir.status(&child.name).ok();
            let is_changed = now.is_none() || now != child.status;
            if child.children.is_some() && now.is_some_and(|now| now.kind == FileKind::Directory) {
                if self.compare(&dir.directory(&child.name)?, child, is_changed, changes)? {
                    names.push(child.name.clone());
                }
            } else if is_changed {
                names.push(child.name.clone());
                changes.paths.push(child.path.clone());
            }
        }

        let differs = is_changed || !names.is_empty();
        if differs {
            names.sort_unstable();
            changes.names.insert(own.path.clone(), names);
        }
        Ok(differs)
    }

    /// Removes all that has changed from the copy at `top`, which no command can reach.
    pub(super) fn discard(&mut self, top: &Path, changes: &FolderChanges) -> io::Result<()> {
        changes.names.keys().for_each(|dir| self.outdate(dir));
        changes.paths.iter().try_for_each(|path| self.remove(top, path))
    }

    fn outdate(&mut self, path: &Path) {
        if let Some(at) = self.position(path) {
            self.entries[at].status = None;
        }
    }

    fn remove(&mut self, top: &Path, path: &Path) -> io::Result<()> {
        let dir = path.parent().unwrap_or(path);
        self.outdate(dir);
        if let Some(at) = self.position(path) {
            self.entries[at..].iter_mut().take_while(|it| it.path.starts_with(path)).for_each(|it| it.status = None);
        }

        // Opening it proves that no link is on the way.
        let removed = open_parent(&OpenDirectory::open(top)?, path)
            .and_then(|_| set_mode(&top.join(dir), 0o700))
            .and_then(|()| remove_entry(&top.join(path)));
        removed.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
    }

    /// Takes over the files of another version's copy at `top` that are the same, and removes the others.
    pub(super) fn adopt(&mut self, top: &Path, mut old: Self) -> io::Result<()> {
        let new: HashMap<_, _> = self.listing.entries().enumerate().map(|(at, it)| (&it.path, (at, it))).collect();
        let listing = std::mem::take(&mut old.listing);
        let is_directory = |entry: &TreeEntry| entry.kind == EntryKind::Directory;

        let mut same = Vec::new();
        for (from, entry) in listing.entries().enumerate() {
            match new.get(&entry.path) {
                // The other names of a hard link may have changed.
                Some((to, now)) if *now == entry && !entry.is_hard_link() => same.push((from, *to)),
                Some((_, now)) if is_directory(now) && is_directory(entry) => {}
                _ => old.remove(top, &old.entries[from].path.clone())?,
            }
        }
        same.into_iter().for_each(|(from, to)| self.entries[to].status = old.entries[from].status);
        Ok(())
    }

    /// For each entry, whether it has to be written, or something below it.
    pub(super) fn missing(&self) -> Vec<bool> {
        let mut missing: Vec<_> = self.entries.iter().map(|entry| entry.status.is_none()).collect();
        for (at, entry) in self.entries.iter().enumerate().rev() {
            missing[entry.parent] |= missing[at];
        }
        missing
    }

    /// Notes the status of the [missing](Self::missing) entries, once they are written.
    pub(super) fn note_written(&mut self, top: &Path, written: &[bool]) -> io::Result<()> {
        for (entry, _) in self.entries.iter_mut().zip(written).filter(|(_, is_written)| **is_written) {
            entry.status = Some(FileStatus::at(&top.join(&entry.path))?);
        }
        Ok(())
    }
}
