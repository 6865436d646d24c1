//! Puts a folder and the targets of its links on one mount, because `rename` and `link` fail between two mounts.
//!
//! While the command runs, its folder and the copies of those targets lie side by side in one directory. The
//! sandbox mounts that directory at the path of the folder's parent. A link takes the place of the folder.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rc_node_base::file_system::mode;
use rc_node_sandbox::directory::OpenDirectory;
use rc_node_sandbox::removal::remove_path;
use rc_node_sandbox::{SYSTEM_DIRS, TASK_DIRS, can_alias};

use super::FolderAlias;
use crate::handlers::command::results::search::open_parent;
use crate::handlers::command::system;

/// The directory that is mounted, beside the command's home.
const PARENT_DIR: &str = "parent";
/// The only parent in which a command may write.
const TMP: &str = "/tmp";

/// A directory that has moved. Both paths are below the top of the command's directories.
struct MovedDirectory {
    from: PathBuf,
    to: PathBuf,
}

/// The arrangement of one command's directories.
pub(crate) struct SharedMount {
    top: PathBuf,
    /// The path of the folder's parent on the submitter's device.
    pub(crate) path: PathBuf,
    /// The links outside of that path which the sandbox has to make, with their targets.
    pub(crate) detours: Vec<(PathBuf, PathBuf)>,
    moved: Vec<MovedDirectory>,
    /// The names in the mounted directory when the command starts.
    own_names: BTreeSet<OsString>,
}

/// Lets the owner change a directory. Returns the mode that it had. Fails for a link.
fn open_up(dir: &Path) -> io::Result<u32> {
    let found = dir.symlink_metadata()?;
    if !found.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }

    let before = mode(&found).unwrap_or(0);
    system::set_mode(dir, before | 0o700).map(|()| before)
}

fn names_in(dir: &Path) -> io::Result<BTreeSet<OsString>> {
    dir.read_dir()?.map(|entry| Ok(entry?.file_name())).collect()
}

impl SharedMount {
    /// `None` if a mount at the folder's parent would hide something from the command.
    pub(super) fn plan(top: &Path, alias: &FolderAlias) -> Option<Self> {
        let path = alias.path.parent()?;
        let has_other_files = alias.granted.iter().any(|dir| path.starts_with(dir))
            || SYSTEM_DIRS.iter().any(|dir| path.starts_with(dir));

        let can_cover = path == TMP || path == "/var/tmp" || can_alias(path, &[]);
        let suits = alias.is_entered && !has_other_files && can_cover;
        suits.then(|| Self {
            top: top.to_owned(),
            path: path.to_owned(),
            detours: Vec::new(),
            moved: Vec::new(),
            own_names: BTreeSet::new(),
        })
    }

    /// Moves the directories. `targets` has the absolute path of each link's target, and the path of its copy below the top.
    pub(super) fn arrange(&mut self, alias: &FolderAlias, targets: &[(&Path, &Path)]) -> io::Result<()> {
        let top_mode = open_up(&self.top)?;
        let parent = self.top.join(PARENT_DIR);
        fs::create_dir(&parent)?;

        let folder = Path::new(PARENT_DIR).join(alias.path.file_name().unwrap_or_default());
        let usual: PathBuf = Path::new(TASK_DIRS[0]).iter().chain(&alias.below).collect();
        self.move_in(&usual, &folder)?;
        let way_up: PathBuf = alias.below.iter().map(|_| "..").collect();
        system::symlink(way_up.join(folder).as_os_str().as_encoded_bytes(), &self.top.join(usual))?;

        let mut made = Vec::new();
        for (target, copy) in targets {
            // Each copy has a directory of its own in the home.
            let name = copy.strip_prefix(TASK_DIRS[1]).map_err(io::Error::other)?;
            let moved = Path::new(PARENT_DIR).join(name);
            self.move_in(copy.parent().unwrap_or(copy), moved.parent().unwrap_or(&moved))?;

            let seen = self.path.join(name);
            if let Ok(below) = target.strip_prefix(&self.path) {
                fs::create_dir_all(parent.join(below).with_file_name(""))?;
                system::symlink(seen.as_os_str().as_encoded_bytes(), &parent.join(below))?;
                made.extend(below.ancestors().skip(1).map(|dir| parent.join(dir)));
            } else {
                self.detours.push((target.to_path_buf(), seen));
            }
        }

        let mut above_grants = vec![parent.clone()];
        // A path that the owner has written with `..` is also listed without.
        for granted in alias.granted.iter().filter(|path| path.iter().all(|name| name != "..")) {
            let Ok(below) = granted.strip_prefix(&self.path) else { continue };
            let mount_point = parent.join(below);
            fs::create_dir_all(mount_point.with_file_name(""))?;
            if granted.is_dir() {
                fs::create_dir_all(mount_point)?
            } else {
                fs::write(mount_point, "")?
            }
            above_grants.extend(below.ancestors().skip(1).map(|dir| parent.join(dir)));
        }

        // Writing to `..` must fail, because nothing there comes back.
        made.iter().try_for_each(|dir| system::set_mode(dir, 0o555))?;
        let mode = if self.path == Path::new(TMP) { 0o1777 } else { 0o555 };
        above_grants.iter().try_for_each(|dir| system::set_mode(dir, mode))?;
        self.own_names = names_in(&parent)?;
        system::set_mode(&self.top, top_mode)
    }

    fn move_in(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        self.rename(from, to)?;
        self.moved.push(MovedDirectory { from: from.to_owned(), to: to.to_owned() });
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        // Opening them proves that no link is on the way.
        let top = OpenDirectory::open(&self.top)?;
        open_parent(&top, from)?;
        open_parent(&top, to)?;
        if self.top.join(to).is_symlink() {
            fs::remove_file(self.top.join(to))?;
        }

        // A directory has to be writable to get another parent.
        let own_mode = open_up(&self.top.join(from))?;
        fs::rename(self.top.join(from), self.top.join(to))?;
        system::set_mode(&self.top.join(to), own_mode)
    }

    /// Moves the directories back, once no process of the command is left.
    pub(super) fn dissolve(self) -> io::Result<()> {
        let top_mode = open_up(&self.top)?;
        let parent = self.top.join(PARENT_DIR);
        open_up(&parent)?;

        for MovedDirectory { from, to } in &self.moved {
            self.rename(to, from)?;
        }
        // The node looks for forgotten results in the temporary directory.
        for name in names_in(&parent)?.difference(&self.own_names) {
            let kept = Path::new(TASK_DIRS[2]).join(name);
            open_parent(&OpenDirectory::open(&self.top)?, &kept)?;
            if self.top.join(&kept).symlink_metadata().is_err() {
                // It is only a temporary file.
                let _ = fs::rename(parent.join(name), self.top.join(kept));
            }
        }

        remove_path(&parent)?;
        system::set_mode(&self.top, top_mode & !0o200)
    }
}
