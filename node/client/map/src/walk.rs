//! Lists the files below a directory for `map -r`, one directory at a time, so that the first are known at once.

use crate::file_system::{FileId, file_id};
use crate::watch::NameFilter;
use std::ffi::OsString;
use std::fs::{self, FileType};
use std::io;
use std::path::{Path, PathBuf};

/// A finding, with its path as it follows from that of the top directory.
#[derive(Debug)]
pub enum WalkedEntry {
    /// A file, or a link to one.
    File(PathBuf),
    /// A link that leads to no file.
    Link(PathBuf),
    /// A directory that cannot be listed.
    Unreadable(PathBuf, io::Error),
}

/// The files of a tree in the order of their names, those of a directory before its subdirectories.
#[derive(Debug)]
pub struct FileWalk {
    top: PathBuf,
    filter: NameFilter,
    /// Files and directories that rc-node itself writes.
    own: Vec<FileId>,
    /// The directories that are still to be listed, the next one last; and the same for the files of the latest one.
    dirs: Vec<PathBuf>,
    files: Vec<(PathBuf, FileType)>,
}

impl FileWalk {
    /// A walk that leaves out the files and directories in `own`.
    pub fn new(top: PathBuf, filter: NameFilter, own: Vec<FileId>) -> Self {
        Self { top, filter, own, dirs: vec![PathBuf::new()], files: Vec::new() }
    }

    fn is_own(&self, path: &Path) -> bool {
        path.metadata().ok().and_then(|metadata| file_id(&metadata)).is_some_and(|id| self.own.contains(&id))
    }

    /// Reads all names at once, so that no result of a command is among them.
    fn list(&mut self, dir: &Path) -> io::Result<()> {
        let entry = |entry: io::Result<fs::DirEntry>| entry.and_then(|it| Ok((it.file_name(), it.file_type()?)));
        let mut entries: Vec<(OsString, _)> = fs::read_dir(self.top.join(dir))?.map(entry).collect::<Result<_, _>>()?;
        entries.sort_unstable_by(|(one, _), (other, _)| other.cmp(one));

        for (name, kind) in entries.into_iter().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b".")) {
            let path = dir.join(name);
            if !kind.is_dir() {
                self.files.push((path, kind));
            } else if self.filter.enters(&path) && !self.is_own(&self.top.join(&path)) {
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
                match self.list(&dir) {
                    Ok(()) => continue,
                    Err(error) => return Some(WalkedEntry::Unreadable(self.top.join(dir), error)),
                }
            };

            let path = self.top.join(&below);
            let is_taken = self.filter.takes(&below);
            if kind.is_symlink() && !path.is_file() && (is_taken || (path.is_dir() && self.filter.enters(&below))) {
                return Some(WalkedEntry::Link(path));
            }
            if is_taken && (kind.is_file() || kind.is_symlink()) && !self.is_own(&path) {
                return Some(WalkedEntry::File(path));
            }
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
        let found = FileWalk::new(top.path().to_owned(), filter, own).map(|entry| match entry {
            WalkedEntry::File(path) => path.strip_prefix(top.path()).unwrap().display().to_string(),
            WalkedEntry::Link(path) => format!("({})", path.strip_prefix(top.path()).unwrap().display()),
            WalkedEntry::Unreadable(..) => unreachable!(),
        });
        assert_eq!(Vec::from_iter(found).join(" "), "b.a l.a (loop) (m.a) z.a a/f.a d/e.a");
    }
}
