//! Shows a command the links that lead out of its folder as links. Each travels as a copy of its target, which all versions
//! and sandbox levels can use. With namespaces, the copy moves aside while the command runs, and the sandbox lets the
//! target's path lead to it.

use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use rc_node_model::task_types::command::path_below;
use rc_node_sandbox::directory::{FileStatus, OpenDirectory};
use rc_node_sandbox::{NESTED_WORK, TASK_DIRS, can_alias};

use super::super::files::WorkDirSnapshot;
use super::super::search::open_parent;
use super::super::system;

/// A link in place of the copy of its target.
pub(in super::super) struct RestoredLink {
    /// Below the work directory.
    path: PathBuf,
    target: PathBuf,
    /// The copy, below the top of the command's directories, and its status there.
    aside: PathBuf,
    status: FileStatus,
    /// The absolute path of the target, unless that is in the work directory or behind another link.
    outside: Option<PathBuf>,
}

fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    path.components().for_each(|part| if part == Component::ParentDir { _ = plain.pop() } else { plain.push(part) });
    plain
}

impl RestoredLink {
    /// The link that the sandbox needs, and its target.
    pub(in super::super) fn detour(&self) -> Option<(PathBuf, PathBuf)> {
        Some((self.outside.clone()?, Path::new(NESTED_WORK).join(&self.aside)))
    }

    /// Puts the copy back unless the command has changed the link, so that writes through the link are results.
    fn put_back(&self, inputs: &mut WorkDirSnapshot) -> io::Result<()> {
        let top = OpenDirectory::open(&inputs.dirs.top)?;
        let (path, aside) = (inputs.dirs.work.join(&self.path), inputs.dirs.top.join(&self.aside));
        // Opening them proves that no link is on the way.
        open_parent(&top, &self.aside)?;
        let is_reached = open_parent(&top, &Path::new(TASK_DIRS[0]).join(&self.path)).is_ok();
        let is_unchanged = FileStatus::at(&aside)? == self.status;

        if is_reached && path.read_link().is_ok_and(|target| target == self.target) {
            fs::remove_file(&path).and_then(|()| fs::rename(aside, &path))?;
            if let Some(file) = inputs.files.get_mut(&self.path).filter(|_| is_unchanged) {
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
    /// Makes the links. One whose target would hide something stays a copy.
    pub(in super::super) fn restore_links(&mut self) {
        let Some((folder, alias)) = self.folder.clone().zip(self.alias.clone()) else { return };
        for (number, link) in folder.hints.links.iter().enumerate() {
            let Some(path) = path_below(&link.path.0).map(|path| folder.dir().join(path)) else { continue };
            let Some(seen) = alias.seen(&path) else { continue };
            let target = link.target.to_path();
            let reached = without_dots(&seen.with_file_name("").join(&target));

            let overlaps = |other: &Path| other.starts_with(&reached) || reached.starts_with(other);
            let inside = reached.strip_prefix(&alias.path).map(|below| alias.below.join(below));
            let is_shared = self.links.iter().flat_map(|it| &it.outside).any(|other| reached.starts_with(other));
            let is_reachable = is_shared
                || match &inside {
                    Ok(below) => self.has_entry(below),
                    Err(_) => {
                        let mut taken =
                            self.links.iter().flat_map(|it| &it.outside).chain([&alias.path]).chain(&alias.granted);
                        can_alias(&reached, &[]) && !taken.any(|other| overlaps(other))
                    }
                };
            let is_free = |other: &PathBuf| !other.starts_with(&path);
            let mut others = self.data_paths.iter().chain(&self.cache_dirs);
            if !is_reachable || !self.has_entry(&path) || !others.all(is_free) {
                continue;
            }

            let aside = Path::new(TASK_DIRS[1]).join(format!(".rc-node-link-{number}"));
            if let Ok(status) = self.swap(&path, &aside, &link.target.0) {
                self.links.push(RestoredLink {
                    path,
                    target,
                    aside,
                    status,
                    outside: (inside.is_err() && !is_shared).then_some(reached),
                });
            }
        }
    }

    fn has_entry(&self, path: &Path) -> bool {
        self.files.contains_key(path) || self.directories.contains_key(path)
    }

    fn swap(&self, path: &Path, aside: &Path, target: &[u8]) -> io::Result<FileStatus> {
        open_parent(&OpenDirectory::open(&self.dirs.work)?, path)?;
        let (path, aside) = (self.dirs.work.join(path), self.dirs.top.join(aside));
        fs::rename(&path, &aside)?;
        system::symlink(target, &path).inspect_err(|_| drop(fs::rename(&aside, &path)))?;
        FileStatus::at(&aside)
    }

    /// Undoes [`Self::restore_links`] after the command's end. A link that is gone counts as removed.
    pub(in super::super) fn replace_links(&mut self) {
        for link in std::mem::take(&mut self.links) {
            if let Err(why) = link.put_back(self) {
                self.stranded.push(format!(
                    "the changes behind the link {} stay in ~/{}: {why}",
                    link.path.display(),
                    link.aside.file_name().unwrap_or_default().display()
                ));
            }
        }
    }
}
