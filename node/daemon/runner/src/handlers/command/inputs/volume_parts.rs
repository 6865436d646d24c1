//! Puts the directories of a volume at the paths where a command expects them: as mounts, or else as links. All functions
//! block, and follow no link that a command has made.

use std::path::{Path, PathBuf};
use std::{fs, io};

use rc_node_model::task_types::volume::VolumeUse;
use rc_node_sandbox::directory::{FileKind, OpenDirectory};
use rc_node_sandbox::removal::remove_path;
use rc_node_tree::kept::{FILES_DIR, HOME_DIR, keeps_home, make_part, open_view};
use rustix::fs::{CWD, RenameFlags, renameat, renameat_with, symlinkat};

use super::files::WorkDirSnapshot;
use crate::handlers::command::system;

/// A directory of a volume, as a command gets it.
#[derive(Clone, Debug)]
pub(crate) struct VolumePart {
    /// Its path in the volume; empty for all of it.
    pub(crate) inner: PathBuf,
    /// Its path for the command: absolute, or below the work directory.
    pub(crate) place: PathBuf,
}

/// A volume that a command is about to get.
pub(crate) struct VolumeSite {
    pub(crate) dir: PathBuf,
    /// The same as the command sees it.
    pub(crate) seen: PathBuf,
    pub(crate) is_mounted: bool,
    /// The inputs whose places it has taken.
    pub(crate) hidden: Vec<PathBuf>,
}

impl VolumeSite {
    /// Gives a command the folder that it keeps. Without mounts, its home directory is named by a variable.
    pub(crate) fn place_folder(&mut self, inputs: &mut WorkDirSnapshot) -> io::Result<Vec<VolumePart>> {
        let folder = VolumePart { inner: FILES_DIR.into(), place: FILES_DIR.into() };
        let home = VolumePart { inner: HOME_DIR.into(), place: Path::new("..").join(rc_node_sandbox::TASK_DIRS[1]) };
        self.place(inputs, &folder)?;
        inputs.kept_folder_dir = Some(folder.place.clone());
        if !keeps_home(&self.dir).map_err(io::Error::other)? {
            return Ok(vec![folder]);
        }

        inputs.home_dir = self.dir.join(HOME_DIR);
        if self.is_mounted {
            inputs.data_mounts.push((self.seen.join(HOME_DIR), home.place.clone()));
        } else {
            inputs.kept_home = Some(self.seen.join(HOME_DIR));
        }
        Ok(vec![folder, home])
    }

    /// Gives any other command the parts that it names.
    pub(crate) fn place_parts(
        &mut self,
        inputs: &mut WorkDirSnapshot,
        wanted: &VolumeUse,
        names_inner_path: bool,
    ) -> io::Result<Vec<VolumePart>> {
        let owner = inputs.user.map(|user| (user.uid, user.gid));
        let view = open_view(&self.dir, names_inner_path, owner).map_err(io::Error::other)?;
        let top = Path::new(if view.is_some() { FILES_DIR } else { "" });
        let part = |(inner, place): (&Path, &Path)| VolumePart {
            inner: top.iter().chain(inner).collect(),
            place: place.into(),
        };
        let mut parts = Vec::from_iter(wanted.parts().map(part));

        let has_files = self.dir.join(top).read_dir()?.next().is_some();
        if has_files && !parts.iter().any(|part| self.dir.join(&part.inner).exists()) {
            let why = format!("none of its files is in a part; move them into {}/ first", parts[0].inner.display());
            return Err(io::Error::other(why));
        }
        for part in &parts {
            make_part(&self.dir, &part.inner, owner)?;
            if let Some(image) = &inputs.image {
                super::image::fill_part(image, &self.dir, &part.inner, &part.place)?;
            }
            self.place(inputs, part)?;
        }

        if wanted.further.is_empty() {
            for name in view.into_iter().flatten() {
                let source = self.seen.join(name);
                let point = top.join(name);
                if self.is_mounted {
                    make_part(&self.dir, &point, owner)?;
                    inputs.data_mounts.push((source, wanted.dir.join(name)));
                    parts.push(VolumePart { inner: name.into(), place: wanted.dir.join(name) });
                } else {
                    std::os::unix::fs::symlink(source, self.dir.join(point))?;
                }
            }
        }
        Ok(parts)
    }

    fn place(&mut self, inputs: &mut WorkDirSnapshot, VolumePart { inner, place }: &VolumePart) -> io::Result<()> {
        let source = PathBuf::from_iter(self.seen.iter().chain(inner));
        if place.is_relative() {
            self.hidden.extend(vacate(inputs, place)?.then(|| place.clone()));
            inputs.data_paths.insert(place.clone());

            let point = inputs.dirs.work.join(place);
            if !self.is_mounted {
                return std::os::unix::fs::symlink(source, point);
            }
            fs::create_dir(&point)?;
            system::set_mode(&point, 0o555)?;
        }
        inputs.data_mounts.push((source, place.clone()));
        Ok(())
    }
}

/// Makes the directories above a path, and removes the inputs there. Returns whether there were files.
pub(crate) fn vacate(inputs: &mut WorkDirSnapshot, path: &Path) -> io::Result<bool> {
    inputs.make_directories(path.parent().unwrap_or(path), None)?;
    let place = inputs.dirs.work.join(path);
    let has_hidden = inputs.files.extract_if(.., |file, _| file.starts_with(path)).count() > 0;
    inputs.directories.retain(|dir, _| !dir.starts_with(path));
    if place.symlink_metadata().is_ok() {
        remove_path(&place)?;
    }
    Ok(has_hidden)
}

/// Makes a directory that a command has put in the place of its link that part of the volume at `top`.
pub(crate) fn adopt_replacement(
    work: &Path,
    top: &Path,
    VolumePart { inner, place: path }: &VolumePart,
) -> io::Result<()> {
    let mut parents = path.parent().unwrap_or(path).iter();
    let name = path.file_name().unwrap_or_default();
    let parent = OpenDirectory::open(work).and_then(|top| parents.try_fold(top, |dir, name| dir.directory(name)));
    let is_replaced = |parent: &OpenDirectory| parent.status(name).is_ok_and(|it| it.kind == FileKind::Directory);
    let Some(parent) = parent.ok().filter(is_replaced) else { return Ok(()) };

    make_part(top, inner, None)?;
    let volume = &PathBuf::from_iter(top.iter().chain(inner));
    let earlier = top.with_extension("earlier");
    drop(remove_path(&earlier));
    if renameat_with(&parent, name, CWD, volume, RenameFlags::EXCHANGE).is_ok() {
        renameat(&parent, name, CWD, &earlier)?;
    } else {
        // Linux before 3.15, as on a Synology NAS, and some file systems cannot do it in one step.
        fs::rename(volume, &earlier)?;
        renameat(&parent, name, CWD, volume).inspect_err(|_| drop(fs::rename(&earlier, volume)))?;
    }
    symlinkat(volume, &parent, name)?;
    remove_path(&earlier)
}
