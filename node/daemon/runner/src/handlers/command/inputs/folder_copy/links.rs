//! Shows a command the links that lead out of its folder as links. Each travels as a copy of its target, which all versions
//! can use. The copy moves aside while the command runs. With namespaces, the sandbox lets the target's path lead to it.
//! Otherwise the link names the copy's path.

use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use rc_node_model::task_types::command::path_below;
use rc_node_sandbox::directory::{FileStatus, OpenDirectory};
use rc_node_sandbox::{NESTED_WORK, TASK_DIRS, can_alias};

use super::{FolderAlias, SharedMount};
use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::results::search::open_parent;
use crate::handlers::command::system;

/// A link in place of the copy of its target.
pub(crate) struct RestoredLink {
    /// Below the work directory.
    path: PathBuf,
    /// As the command reads it, and as the user does.
    target: PathBuf,
    original: PathBuf,
    /// The copy, below the top of the command's directories, and its status there.
    aside: PathBuf,
    status: FileStatus,
    /// The absolute path of the target, unless that is in the work directory or behind another link.
    outside: Option<PathBuf>,
}

pub(crate) fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    path.components().for_each(|part| if part == Component::ParentDir { _ = plain.pop() } else { plain.push(part) });
    plain
}

impl RestoredLink {
    /// The link that the sandbox needs, and its target.
    fn detour(&self) -> Option<(PathBuf, PathBuf)> {
        Some((self.outside.clone()?, Path::new(NESTED_WORK).join(&self.aside)))
    }

    /// Puts the copy back unless the command has changed the link, so that writes through the link are results.
    fn put_back(&self, inputs: &mut WorkDirSnapshot) -> io::Result<()> {
        let top = OpenDirectory::open(&inputs.dirs.top)?;
        let path = inputs.dirs.work.join(&self.path);
        let aside = inputs.dirs.top.join(&self.aside);
        // Opening them proves that no link is on the way.
        open_parent(&top, &self.aside)?;
        let is_reached = open_parent(&top, &Path::new(TASK_DIRS[0]).join(&self.path)).is_ok();
        let is_unchanged = FileStatus::at(&aside)? == self.status;

        if is_reached && path.read_link().is_ok_and(|target| target == self.target) {
            fs::remove_file(&path).and_then(|()| fs::rename(aside, &path))?;
            if let Some(file) = inputs.files.get_mut(&self.path)
                && is_unchanged
            {
                file.mark = FileStatus::at(&path)?;
            }
            return Ok(());
        }

        let now = |path: &Path| {
            path.strip_prefix(&self.path)
                .ok()
                .filter(|_| path != self.path)
                .map(|below| FileStatus::at(&aside.join(below)).ok())
        };
        let is_unchanged = is_unchanged
            && inputs.files.iter().all(|(path, file)| now(path).is_none_or(|now| now == Some(file.mark)))
            && inputs
                .directory_dates
                .iter()
                .all(|(path, date)| now(path).is_none_or(|now| now.is_some_and(|now| now.modified_ns == *date)));
        inputs.note_lost_link(&self.path, self.status);
        if is_unchanged { Ok(()) } else { Err(io::Error::other("the command has moved or removed the link")) }
    }
}

impl WorkDirSnapshot {
    /// Makes the links, for a command that sees its directories at `seen`.
    pub(crate) fn restore_links(&mut self, seen: &TaskDirs) {
        let Some(folder) = self.folder.clone() else { return };
        if !cfg!(unix) || !self.dirs.is_nested() {
            return;
        }

        for (number, link) in folder.hints.links.iter().enumerate() {
            let Some(below) = path_below(&link.path.0) else { continue };
            let path = folder.dir().join(&below);
            let original = link.target.to_path();
            let reached = without_dots(&folder.origin.path.join(below).with_file_name("").join(&original));
            let mut others = self.data_paths.iter().chain(&self.cache_dirs);
            if !self.has_entry(&path) || others.any(|other| other.starts_with(&path)) {
                continue;
            }

            // Node looks for modules by the real name of their directory.
            let name = reached.file_name().unwrap_or("top".as_ref());
            let aside = Path::new(TASK_DIRS[1]).join(format!(".rc-node-link-{number}")).join(name);
            let inside = reached.strip_prefix(&folder.origin.path).map(|below| folder.dir().join(below));
            let (target, outside) = match (self.alias.as_ref().and_then(|alias| self.way_to(&reached, alias)), inside) {
                (Some(outside), _) => (original.clone(), outside),
                (None, Ok(inside)) if self.has_entry(&inside) => (seen.work.join(inside), None),
                (None, _) => (seen.top.join(&aside), None),
            };
            if let Ok(status) = self.swap(&path, &aside, target.as_os_str().as_encoded_bytes()) {
                self.links.push(RestoredLink { path, target, original, aside, status, outside });
            }
        }

        self.shared_mount = self.share_mount();
    }

    /// Lets the command move files between its folder and the directories behind its links.
    fn share_mount(&self) -> Option<SharedMount> {
        let alias = self.alias.as_ref()?;
        let mut mount = SharedMount::plan(&self.dirs.top, alias)?;
        let targets: Vec<_> =
            self.links.iter().filter_map(|link| Some((link.outside.as_deref()?, link.aside.as_path()))).collect();

        let has_directory = targets.iter().any(|(_, copy)| self.dirs.top.join(copy).is_dir());
        let hides_mount = self.data_mounts.iter().any(|(_, place)| place.starts_with(&mount.path));
        #[cfg(unix)]
        let hides_mount = hides_mount || self.image.is_some();
        #[cfg(target_os = "linux")]
        let hides_mount = hides_mount || self.view.is_some();
        if !has_directory || hides_mount {
            return None;
        }

        if let Err(error) = mount.arrange(alias, &targets) {
            tracing::warn!(%error, "cannot put a directory and the targets of its links on one mount");
            drop(mount.dissolve());
            return None;
        }
        Some(mount)
    }

    /// The directory that the sandbox shows at a path of the submitter, from the work directory, and that path.
    pub(crate) fn mounted_alias(&self) -> Option<(PathBuf, PathBuf)> {
        let alias = self.alias.as_ref()?;
        Some(match &self.shared_mount {
            Some(mount) => (alias.below.join(".."), mount.path.clone()),
            None => (alias.below.clone(), alias.path.clone()),
        })
    }

    /// The links that the sandbox has to make, with their targets.
    pub(crate) fn detours(&self) -> Vec<(PathBuf, PathBuf)> {
        match &self.shared_mount {
            Some(mount) => mount.detours.clone(),
            None => self.links.iter().filter_map(RestoredLink::detour).collect(),
        }
    }

    /// `Some` if the command can find a target at its own path, with that path if the sandbox has to make it.
    fn way_to(&self, reached: &Path, alias: &FolderAlias) -> Option<Option<PathBuf>> {
        let made = self.links.iter().flat_map(|link| &link.outside);
        if made.clone().any(|other| reached.starts_with(other)) {
            return Some(None);
        }
        if let Ok(below) = reached.strip_prefix(&alias.path) {
            return self.has_entry(&alias.below.join(below)).then_some(None);
        }
        let overlaps = |other: &PathBuf| other.starts_with(reached) || reached.starts_with(other);
        let is_free = can_alias(reached, &[]) && !made.chain([&alias.path]).chain(&alias.granted).any(overlaps);
        is_free.then(|| Some(reached.to_owned()))
    }

    fn has_entry(&self, path: &Path) -> bool {
        self.files.contains_key(path) || self.directories.contains_key(path)
    }

    fn swap(&self, path: &Path, aside: &Path, target: &[u8]) -> io::Result<FileStatus> {
        open_parent(&OpenDirectory::open(&self.dirs.work)?, path)?;
        let path = self.dirs.work.join(path);
        let aside = self.dirs.top.join(aside);
        fs::create_dir(aside.with_file_name("")).and_then(|()| system::set_mode(&aside.with_file_name(""), 0o755))?;
        fs::rename(&path, &aside)?;
        system::symlink(target, &path).inspect_err(|_| drop(fs::rename(&aside, &path)))?;
        FileStatus::at(&aside)
    }

    /// Undoes [`Self::restore_links`] after the command's end. A link that is gone counts as removed.
    pub(crate) fn replace_links(&mut self) {
        if let Some(Err(why)) = self.shared_mount.take().map(SharedMount::dissolve) {
            self.stranded.push(format!("the changes above the directory of --here stay there: {why}"));
        }

        let links = std::mem::take(&mut self.links);
        for link in &links {
            if let Err(why) = link.put_back(self) {
                self.stranded.push(format!(
                    "the changes behind the link {} stay in ~/{}: {why}",
                    link.path.display(),
                    link.aside.strip_prefix(TASK_DIRS[1]).unwrap_or(&link.aside).display()
                ));
            }
        }
        self.links = links;
    }

    /// The target on the user's device, if a link with this target is a moved or copied one of the folder's.
    pub(crate) fn original_target(&self, target: &Path) -> Option<PathBuf> {
        let mut changed = self.links.iter().filter(|link| link.original != link.target);
        changed.find_map(|link| Some(link.original.iter().chain(target.strip_prefix(&link.target).ok()?).collect()))
    }
}
