//! Lets a command find what was sent at the paths that its user knows, where these lie in the command's own directories:
//! the folder of `--here` at `~/FOLDER`, and data from `/tmp` in `/tmp`. They are mounts, because `find`, `tar` and `du`
//! would not follow a link.
//!
//! The mount points, and the directories above them that stay empty, go before the node looks for results. A command
//! controls these directories, so no link in them is followed.

mod claims;

use std::io;
use std::path::{Path, PathBuf};

use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::directory::{FileKind, OpenDirectory};
use rc_node_sandbox::{SandboxTier, TASK_DIRS, TaskUser};
use rustix::fs::{AtFlags, Gid, Mode, OFlags, Uid, chownat, mkdirat, openat, unlinkat};

use super::CommandHandler;
use super::data::TaskData;
use super::data::placement::command_text;
use super::files::WorkDirSnapshot;
use super::search::open_parent;
use claims::is_claimed;

/// An empty file or directory that is removed when this is dropped.
pub(super) struct MountPoint {
    top: OpenDirectory,
    /// Below `top`.
    path: PathBuf,
    is_dir: bool,
    /// The number of directories above it that were made for it.
    made_dirs: usize,
}

impl MountPoint {
    /// Fails if anything but an empty directory has that path. A kept home directory has one after a crash.
    fn make(top: &Path, path: &Path, is_dir: bool, user: Option<TaskUser>) -> io::Result<Self> {
        let mut dir = OpenDirectory::open(top)?;
        let mut made_dirs = 0;
        for name in path.parent().unwrap_or(path) {
            if mkdirat(&dir, name, Mode::RWXU).is_ok() {
                made_dirs += 1;
                let owner = user.map(|user| Uid::from_raw(user.uid));
                chownat(&dir, name, owner, user.map(|user| Gid::from_raw(user.gid)), AtFlags::SYMLINK_NOFOLLOW)?;
            }
            dir = dir.directory(name)?;
        }

        let name = path.file_name().unwrap_or_default();
        if is_dir {
            let _ = unlinkat(&dir, name, AtFlags::REMOVEDIR);
            mkdirat(&dir, name, Mode::RWXU)?;
        } else {
            openat(&dir, name, OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC, Mode::RUSR)?;
        }
        Ok(Self { top: OpenDirectory::open(top)?, path: path.to_owned(), is_dir, made_dirs })
    }

    fn remove(&self, path: &Path, flags: AtFlags) -> io::Result<()> {
        let parent = open_parent(&self.top, path)?;
        Ok(unlinkat(parent.as_ref().unwrap_or(&self.top), path.file_name().unwrap_or_default(), flags)?)
    }
}

impl Drop for MountPoint {
    fn drop(&mut self) {
        let _ = self.remove(&self.path, if self.is_dir { AtFlags::REMOVEDIR } else { AtFlags::empty() });
        for dir in self.path.ancestors().skip(1).take(self.made_dirs) {
            let _ = self.remove(dir, AtFlags::REMOVEDIR);
        }
    }
}

/// One of the directories beside the work directory.
#[derive(Clone, Copy)]
enum SideDirectory {
    Home,
    Temporary,
}

/// Something that the command sees anyway, with its second path.
struct SideMount {
    /// As the command sees it.
    source: PathBuf,
    is_dir: bool,
    side: SideDirectory,
    below: PathBuf,
}

impl SideMount {
    /// Does nothing if the path is taken, or if the command treats it as its own.
    fn add_to(self, inputs: &mut WorkDirSnapshot, command: &str) {
        let (dir, typed, name) = match self.side {
            SideDirectory::Home => (&inputs.home_dir, "~", TASK_DIRS[1]),
            SideDirectory::Temporary => (&inputs.dirs.tmp, "/tmp", TASK_DIRS[2]),
        };
        if is_claimed(&Path::new(typed).join(&self.below), command) {
            return;
        }

        if let Ok(point) = MountPoint::make(dir, &self.below, self.is_dir, inputs.user) {
            inputs.mount_points.push(point);
            inputs.data_mounts.push((self.source, Path::new("..").join(name).join(self.below)));
        }
    }
}

impl CommandHandler {
    /// Adds the mounts of a command that has all its directories.
    pub(super) fn add_side_mounts(
        &self,
        mut inputs: WorkDirSnapshot,
        payload: &CheckedCommand,
        data: &TaskData,
    ) -> WorkDirSnapshot {
        if !inputs.dirs.is_nested() || self.shelter.tier() != SandboxTier::Namespaces {
            return inputs;
        }

        let mut mounts = Vec::from_iter(self.folder_at_home(&inputs));
        for place in data.origins(&self.shelter) {
            if let Some(below) = ["/tmp", "/var/tmp"].iter().find_map(|tmp| place.path.strip_prefix(tmp).ok()) {
                let side = SideDirectory::Temporary;
                mounts.push(SideMount { source: place.source, is_dir: place.is_dir, side, below: below.to_owned() });
            }
        }
        if mounts.is_empty() {
            return inputs;
        }

        let is_input = |path: &Path| inputs.files.get(path).is_some_and(|file| file.mark.kind == FileKind::Regular);
        let command = command_text(payload, &inputs.dirs.work, is_input);
        for mount in mounts {
            mount.add_to(&mut inputs, &command);
        }
        inputs
    }

    fn folder_at_home(&self, inputs: &WorkDirSnapshot) -> Option<SideMount> {
        let folder = inputs.folder.as_ref()?;
        let dir = inputs.kept_folder_dir.as_deref().unwrap_or(folder.dir());
        let source = self.dirs_seen(&inputs.dirs).work.join(dir);
        Some(SideMount { source, is_dir: true, side: SideDirectory::Home, below: folder.below_home()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_command_has_written_stays() {
        let home = tempfile::tempdir().unwrap();
        let make = |path: &str| MountPoint::make(home.path(), path.as_ref(), true, None);
        let point = make("go/src/app").unwrap();
        assert!(home.path().join("go/src/app").is_dir());
        std::fs::write(home.path().join("go/cache"), "").unwrap();
        drop(point);
        assert!(home.path().join("go/cache").exists() && !home.path().join("go/src").exists());

        let outside = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(outside.path(), home.path().join("out")).unwrap();
        assert!(make("out/app").is_err() && make("out").is_err() && make("go").is_err() && make("go/cache").is_err());
        assert!(outside.path().read_dir().unwrap().next().is_none() && home.path().join("go/cache").is_file());
    }
}
