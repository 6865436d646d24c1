//! Lists the files below a directory for `map -r`, one directory at a time, so that the first are known at once.

use crate::watch::NameFilter;
use rc_node_client::deliver::KnownDisks;
use rc_node_client::describe::MapError;
use rc_node_client::system::{FileId, file_id};
use std::fs::{self, FileType};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// An entry that a walk has found. Its path begins with the path of the top directory.
#[derive(Debug)]
pub enum WalkedEntry {
    /// A file, or a link to one.
    File(PathBuf),
    /// A link that leads to no file.
    Link(PathBuf),
    /// Anything else that is left out.
    Omitted(WalkOmission),
    /// A directory that cannot be listed.
    Unreadable(PathBuf, io::Error),
    /// The mount point of a disk that is away.
    Unmounted(PathBuf, MapError),
}

/// The reasons for which a walk leaves something out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum WalkOmission {
    /// Its name begins with a dot.
    HiddenFile,
    /// Its name begins with a dot, or it is a system folder of a NAS.
    HiddenFolder,
    /// It does not fit `--include` or `--exclude`.
    UnmatchedFile,
    /// `--exclude` names it.
    ExcludedFolder,
    /// It leads to a folder, or to nothing that may be read.
    Link,
    /// It is a pipe, a socket or a device.
    Special,
    /// The command has written it for another file.
    Result,
}

impl WalkOmission {
    /// Describes `count` omissions of this kind, and how to include them.
    pub fn counted(self, count: usize) -> String {
        let (one, many, rest) = match self {
            Self::HiddenFile => ("hidden file", "hidden files", " (see --hidden)"),
            Self::HiddenFolder => ("hidden or system directory", "hidden or system directories", " (see --hidden)"),
            Self::UnmatchedFile => ("file", "files", " by pattern"),
            Self::ExcludedFolder => ("directory", "directories", " by pattern"),
            Self::Link => ("link", "links", " (-r LINK follows one)"),
            Self::Special => ("special file", "special files", ""),
            Self::Result => ("result", "results", " of this command"),
        };
        format!("{count} {}{rest}", if count == 1 { one } else { many })
    }
}

/// The files of a tree in the order of their names, those of a directory before its subdirectories.
#[derive(Debug)]
pub struct FileWalk {
    top: PathBuf,
    filter: NameFilter,
    takes_hidden: bool,
    /// Files and directories that rc-node itself writes.
    own: Vec<FileId>,
    disks: Arc<KnownDisks>,
    /// The directories that are still to be listed, the next one last. Paths start at `top`, so `top` itself is empty.
    dirs: Vec<PathBuf>,
    /// The remaining entries of the latest directory, the next one last. They include the subdirectories that are left out,
    /// so that these are reported.
    files: Vec<(PathBuf, FileType)>,
}

impl FileWalk {
    /// A walk that leaves out the files and directories in `own`.
    pub fn new(top: PathBuf, filter: NameFilter, own: Vec<FileId>, disks: Arc<KnownDisks>) -> Self {
        Self { top, filter, takes_hidden: false, own, disks, dirs: vec![PathBuf::new()], files: Vec::new() }
    }

    /// Sets `--hidden`.
    #[must_use]
    pub fn with_hidden(self, takes_hidden: bool) -> Self {
        Self { takes_hidden, ..self }
    }

    /// The reason why an entry is left out because of its name, if it is. `below` is its path from the top directory.
    fn omission(&self, below: &Path, is_dir: bool) -> Option<WalkOmission> {
        let is_hidden =
            below.file_name()?.as_encoded_bytes().starts_with(b".") || (is_dir && NameFilter::is_of_system(below));
        match is_dir {
            true if self.filter.excludes_all_of(below) => Some(WalkOmission::ExcludedFolder),
            false if !self.filter.takes(below) => Some(WalkOmission::UnmatchedFile),
            _ if !is_hidden || self.takes_hidden => None,
            true => Some(WalkOmission::HiddenFolder),
            false => Some(WalkOmission::HiddenFile),
        }
    }

    fn is_own(&self, path: &Path) -> bool {
        path.metadata().ok().and_then(|metadata| file_id(&metadata)).is_some_and(|id| self.own.contains(&id))
    }

    /// Reads all names at once, so that no result of a command is among them.
    fn list(&mut self, dir: &Path) -> io::Result<()> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(self.top.join(dir))? {
            let entry = entry?;
            entries.push((entry.file_name(), entry.file_type()?));
        }
        entries.sort_unstable_by(|(one, _), (other, _)| other.cmp(one));

        // Names with this prefix are backups, or results that are still being written.
        for (name, kind) in entries.into_iter().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b".rc-node-")) {
            let path = dir.join(name);
            if !kind.is_dir() || self.omission(&path, kind.is_dir()).is_some() {
                self.files.push((path, kind));
            } else if !self.is_own(&self.top.join(&path)) {
                self.dirs.push(path);
            }
        }
        Ok(())
    }
}

impl Iterator for FileWalk {
    type Item = WalkedEntry;

    fn next(&mut self) -> Option<WalkedEntry> {
        loop {
            let Some((below, kind)) = self.files.pop() else {
                let dir = self.dirs.pop()?;
                if let Err(error) = self.disks.check(&self.top.join(&dir)) {
                    return Some(WalkedEntry::Unmounted(self.top.join(dir), error.into()));
                }
                match self.list(&dir) {
                    Ok(()) => continue,
                    Err(error) => return Some(WalkedEntry::Unreadable(self.top.join(dir), error)),
                }
            };

            let path = self.top.join(&below);
            return Some(match self.omission(&below, kind.is_dir() || (kind.is_symlink() && path.is_dir())) {
                Some(omission) => WalkedEntry::Omitted(omission),
                None if kind.is_symlink() && !path.is_file() => WalkedEntry::Link(path),
                None if !kind.is_symlink() && !kind.is_file() => WalkedEntry::Omitted(WalkOmission::Special),
                None if self.is_own(&path) => continue,
                None => WalkedEntry::File(path),
            });
        }
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn files_come_in_order_without_those_of_a_nas_or_of_rc_node() {
        let top = tempfile::tempdir().unwrap();
        let at = |path: &str| top.path().join(path);
        for path in ["b.a", "z.a", "c.b", "d/e.a", "a/f.a", "a/@eaDir/f.a", "#recycle/g.a", ".h.a", ".i/j.a", "to/k.a"]
        {
            fs::create_dir_all(at(path).parent().unwrap()).unwrap();
            fs::write(at(path), "").unwrap();
        }
        for (link, target) in [("l.a", "b.a"), ("loop", "."), ("m.a", "nothing")] {
            std::os::unix::fs::symlink(target, at(link)).unwrap();
        }

        let filter = NameFilter::new(true, &["*.a".to_owned()], &[]).unwrap();
        let own = Vec::from_iter(file_id(&at("to").metadata().unwrap()));
        let found =
            FileWalk::new(top.path().to_owned(), filter, own, KnownDisks::new(&at("none")).into()).map(|entry| {
                match entry {
                    WalkedEntry::File(path) => path.strip_prefix(top.path()).unwrap().display().to_string(),
                    WalkedEntry::Link(path) => format!("({})", path.strip_prefix(top.path()).unwrap().display()),
                    WalkedEntry::Omitted(omission) => format!("{omission:?}"),
                    WalkedEntry::Unreadable(..) | WalkedEntry::Unmounted(..) => unreachable!(),
                }
            });
        assert_eq!(
            Vec::from_iter(found).join(" "),
            "HiddenFolder HiddenFile HiddenFolder b.a UnmatchedFile l.a (loop) (m.a) z.a HiddenFolder a/f.a d/e.a"
        );
    }
}
