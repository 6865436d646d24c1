//! Lets a command find what was sent at the paths that its user knows, where these lie in the command's own directories:
//! the folder of `--here` at `~/FOLDER`, and data from `/tmp` in `/tmp`.
//!
//! The links, and the directories above them that stay empty, go before the node looks for results. A command controls
//! these directories, so no link in them is followed.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use rc_node_sandbox::directory::OpenDirectory;
use rc_node_sandbox::{SandboxTier, TaskUser};
use rustix::fs::{AtFlags, Gid, Mode, Uid, chownat, mkdirat, readlinkat, symlinkat, unlinkat};

use super::CommandHandler;
use super::data::TaskData;
use super::files::WorkDirSnapshot;
use super::search::open_parent;

/// A link that is removed when this is dropped.
pub(super) struct SideLink {
    top: OpenDirectory,
    /// Below `top`.
    path: PathBuf,
    target: PathBuf,
    /// The number of directories above it that were made for it.
    made_dirs: usize,
}

impl SideLink {
    /// Fails if anything has that path already.
    fn make(top: &Path, path: &Path, target: PathBuf, user: Option<TaskUser>) -> io::Result<Self> {
        let mut link = Self { top: OpenDirectory::open(top)?, path: path.to_owned(), target, made_dirs: 0 };
        let mut dir = OpenDirectory::open(top)?;
        for name in path.parent().unwrap_or(path) {
            if mkdirat(&dir, name, Mode::RWXU).is_ok() {
                link.made_dirs += 1;
                let owner = user.map(|user| Uid::from_raw(user.uid));
                chownat(&dir, name, owner, user.map(|user| Gid::from_raw(user.gid)), AtFlags::SYMLINK_NOFOLLOW)?;
            }
            dir = dir.directory(name)?;
        }

        symlinkat(&link.target, &dir, path.file_name().unwrap_or_default())?;
        Ok(link)
    }

    fn remove_if(
        &self,
        path: &Path,
        flags: AtFlags,
        is_ours: impl Fn(&OpenDirectory, &OsStr) -> bool,
    ) -> io::Result<()> {
        let parent = open_parent(&self.top, path)?;
        let dir = parent.as_ref().unwrap_or(&self.top);
        let name = path.file_name().unwrap_or_default();
        if is_ours(dir, name) {
            unlinkat(dir, name, flags)?;
        }
        Ok(())
    }
}

impl Drop for SideLink {
    fn drop(&mut self) {
        // A file that the command has put there stays.
        let target = self.target.as_os_str().as_encoded_bytes();
        let _ = self.remove_if(&self.path, AtFlags::empty(), |dir, name| {
            readlinkat(dir, name, Vec::new()).is_ok_and(|found| found.as_bytes() == target)
        });
        for dir in self.path.ancestors().skip(1).take(self.made_dirs) {
            let _ = self.remove_if(dir, AtFlags::REMOVEDIR, |_, _| true);
        }
    }
}

impl CommandHandler {
    /// Makes the links of a command that has all its directories. It goes without those whose paths are taken.
    pub(super) fn add_side_links(&self, mut inputs: WorkDirSnapshot, data: &TaskData) -> WorkDirSnapshot {
        if !inputs.dirs.is_nested() {
            return inputs;
        }

        if let Some(folder) = &inputs.folder
            && let Some(below) = folder.below_home()
        {
            let dir = inputs.kept_folder_dir.as_deref().unwrap_or(folder.dir());
            // Files can be renamed only within the mount on which the command works.
            let aliased = inputs.alias.as_ref().and_then(|alias| alias.seen(dir));
            let target = aliased.unwrap_or_else(|| self.dirs_seen(&inputs.dirs).work.join(dir));
            inputs.side_links.extend(SideLink::make(&inputs.home_dir, &below, target, inputs.user));
        }

        if self.shelter.tier() == SandboxTier::Namespaces {
            for place in data.origins(&self.shelter) {
                let below = ["/tmp", "/var/tmp"].iter().find_map(|tmp| place.path.strip_prefix(tmp).ok());
                let link = below.map(|below| SideLink::make(&inputs.dirs.tmp, below, place.source, inputs.user));
                inputs.side_links.extend(link.into_iter().flatten());
            }
        }
        inputs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_command_has_written_stays() {
        let home = tempfile::tempdir().unwrap();
        let make = |path: &str| SideLink::make(home.path(), path.as_ref(), "/folder".into(), None);
        let link = make("go/src/app").unwrap();
        assert_eq!(home.path().join("go/src/app").read_link().unwrap(), Path::new("/folder"));
        std::fs::write(home.path().join("go/cache"), "").unwrap();
        drop(link);
        assert!(home.path().join("go/cache").exists() && !home.path().join("go/src").exists());

        let outside = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(outside.path(), home.path().join("out")).unwrap();
        assert!(make("out/app").is_err() && make("go/cache").is_err());
        assert!(outside.path().read_dir().unwrap().next().is_none() && home.path().join("go/cache").is_file());
    }
}
