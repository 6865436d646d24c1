//! Lets a command find what was sent at the paths that its user knows, where these lie in the command's own directories:
//! the folder of `--here` at `~/FOLDER`, and data from `/tmp` in `/tmp`. Data is mounted. So is the folder if the command
//! hands that path to a program, because `find`, `tar` and `du` would not follow a link. Otherwise the folder gets a link,
//! so that a program which empties its home directory deletes none of the user's files.
//!
//! The mount points and links, and the directories above them that stay empty, go before the node looks for results. A
//! command controls these directories, so no link in them is followed.

mod claims;

use std::io;
use std::path::{Path, PathBuf};

use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::directory::{FileKind, OpenDirectory};
use rc_node_sandbox::{SandboxTier, TASK_DIRS, TaskUser};
use rustix::fs::{AtFlags, Gid, Mode, OFlags, Uid, chownat, mkdirat, openat, readlinkat, symlinkat, unlinkat};

use super::CommandHandler;
use super::data::TaskData;
use super::data::placement::command_text;
use super::files::WorkDirSnapshot;
use super::search::open_parent;
use claims::{PathUse, use_of};

/// The entry that the node makes at a path.
enum PointKind {
    File,
    Directory,
    /// It stands in for a mount, and has this target.
    Link(PathBuf),
}

/// An empty file or directory, or a link, that is removed when this is dropped.
pub(super) struct MountPoint {
    top: OpenDirectory,
    /// Below `top`.
    path: PathBuf,
    kind: PointKind,
    /// The number of directories above it that were made for it.
    made_dirs: usize,
}

impl MountPoint {
    /// Fails if anything but an empty directory has that path. A kept home directory has one after a crash.
    fn make(top: &Path, path: &Path, kind: PointKind, user: Option<TaskUser>) -> io::Result<Self> {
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
        let _ = unlinkat(&dir, name, AtFlags::REMOVEDIR);
        match &kind {
            PointKind::File => drop(openat(&dir, name, OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC, Mode::RUSR)?),
            PointKind::Directory => mkdirat(&dir, name, Mode::RWXU)?,
            PointKind::Link(target) => symlinkat(target, &dir, name)?,
        }
        Ok(Self { top: OpenDirectory::open(top)?, path: path.to_owned(), kind, made_dirs })
    }

    /// Leaves alone what the command has put in the place of a link.
    fn remove(&self, path: &Path, kind: &PointKind) -> io::Result<()> {
        let parent = open_parent(&self.top, path)?;
        let dir = parent.as_ref().unwrap_or(&self.top);
        let name = path.file_name().unwrap_or_default();

        match kind {
            PointKind::File => unlinkat(dir, name, AtFlags::empty())?,
            PointKind::Directory => unlinkat(dir, name, AtFlags::REMOVEDIR)?,
            PointKind::Link(target) => {
                if readlinkat(dir, name, Vec::new())?.as_bytes() == target.as_os_str().as_encoded_bytes() {
                    unlinkat(dir, name, AtFlags::empty())?;
                }
            }
        }
        Ok(())
    }
}

impl Drop for MountPoint {
    fn drop(&mut self) {
        let _ = self.remove(&self.path, &self.kind);
        for dir in self.path.ancestors().skip(1).take(self.made_dirs) {
            let _ = self.remove(dir, &PointKind::Directory);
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
    /// The target of a link that may stand in for the mount.
    link: Option<PathBuf>,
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
        let kind = match (use_of(&Path::new(typed).join(&self.below), command), self.link) {
            (PathUse::Claimed, _) => return,
            (PathUse::Unknown, Some(target)) => PointKind::Link(target),
            _ if self.is_dir => PointKind::Directory,
            _ => PointKind::File,
        };

        let Ok(point) = MountPoint::make(dir, &self.below, kind, inputs.user) else { return };
        if !matches!(point.kind, PointKind::Link(_)) {
            inputs.data_mounts.push((self.source, Path::new("..").join(name).join(self.below)));
        }
        inputs.mount_points.push(point);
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
                mounts.push(SideMount {
                    source: place.source,
                    is_dir: place.is_dir,
                    link: None,
                    side,
                    below: below.to_owned(),
                });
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
        // Files can be renamed only within the mount on which the command works.
        let aliased = inputs.alias.as_ref().and_then(|alias| alias.seen(dir));
        let link = Some(aliased.unwrap_or_else(|| source.clone()));
        Some(SideMount { source, is_dir: true, link, side: SideDirectory::Home, below: folder.below_home()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_command_has_written_stays() {
        let home = tempfile::tempdir().unwrap();
        let make = |path: &str| MountPoint::make(home.path(), path.as_ref(), PointKind::Directory, None);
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
