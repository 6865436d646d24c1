//! Puts a command's `/tmp` on its disk, although something is mounted below `/tmp`.
//!
//! `/tmp` cannot be a link to the temporary directory then: a command that empties `$TMPDIR` would reach those mounts.
//! The cell keeps them in a small file system in memory, which a directory of the command covers while it runs.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use super::root;
use super::wire::LaunchMessage;

const TMP: &str = "/tmp";

/// A directory that is mounted at `/tmp`.
pub(super) struct DiskTmp {
    /// Its own path, which is hidden in the command's temporary directory.
    dir: PathBuf,
    /// The relative paths that lead to the mounts, each directory before its entries.
    made: Vec<PathBuf>,
}

impl DiskTmp {
    /// Covers `/tmp`, and shows all that it has.
    pub(super) fn mount(launch: &LaunchMessage) -> io::Result<Self> {
        let [_, _, temporary] = launch.directories();
        let name = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let mut tmp = Self { dir: format!("{temporary}/.rc-node-tmp-{name:x}").into(), made: Vec::new() };
        let covered = File::open(TMP)?;
        fs::create_dir(&tmp.dir)?;
        root::bind(tmp.dir.as_os_str(), TMP.as_ref(), 0)?;
        tmp.show_entries(format!("/proc/self/fd/{}", covered.as_raw_fd()).as_ref(), "".as_ref())?;
        Ok(tmp)
    }

    fn show_entries(&mut self, covered: &Path, below: &Path) -> io::Result<()> {
        let own = covered.metadata()?;
        for entry in covered.read_dir()? {
            let name = entry?.file_name();
            let source = covered.join(&name);
            let path = below.join(&name);
            let found = source.symlink_metadata()?;
            let target = Path::new(TMP).join(&path);
            self.made.push(path.clone());

            if found.is_symlink() {
                symlink(source.read_link()?, target)?;
            } else if found.is_dir() && found.dev() == own.dev() {
                fs::create_dir(target)?;
                self.show_entries(&source, &path)?;
            } else {
                root::make_mount_point(&target, found.is_dir())?;
                root::bind(source.as_os_str(), &target, libc::MS_REC)?;
            }
        }

        fs::set_permissions(Path::new(TMP).join(below), own.permissions())
    }

    /// Uncovers `/tmp`, and moves what the command has left there to its temporary directory, where the node looks for
    /// it. All of its processes must have ended.
    pub(super) fn unmount(self) -> io::Result<()> {
        root::detach(TMP)?;
        // The command may have put links in the place of these directories.
        let is_real = |dir: &Path| dir.canonicalize().is_ok_and(|real| real == dir);
        is_real(&self.dir).then_some(()).ok_or(io::ErrorKind::NotFound)?;
        let made = self.made.iter().rev().map(|path| self.dir.join(path));
        for path in made.filter(|path| path.parent().is_some_and(is_real)) {
            match path.symlink_metadata() {
                // It stays if the command has written to it.
                Ok(found) if found.is_dir() => drop(fs::remove_dir(path)),
                Ok(found) if found.is_symlink() || found.len() == 0 => fs::remove_file(path)?,
                _ => {}
            }
        }

        for entry in self.dir.read_dir()? {
            let name = entry?.file_name();
            let target = self.dir.with_file_name(&name);
            if target.symlink_metadata().is_err() {
                fs::rename(self.dir.join(name), target)?;
            }
        }
        fs::remove_dir(self.dir)
    }
}
