//! Gives a command a home and a temporary directory beside its work directory, so that caches are not taken for results.
//!
//! A command may still use `~/NAME` for an input, and write a result that `out` names to `~` or `/tmp`.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rc_node_base::file_details::{BytePath, out_matches};
use rc_node_base::windows_names::path_bytes;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::directory::FileStatus;
use rc_node_sandbox::{SHM_MARK, TASK_DIRS, TaskUser};

use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::system;

/// Most entries of the work directory that get a link in the home directory, besides those that the payload names.
const LINKS_MAX: usize = 256;
/// Most entries of each directory that a result names.
const NAMED_MAX: usize = 10;

/// The directories of one command.
#[derive(Clone, Debug)]
pub(crate) struct TaskDirs {
    /// Holds all that the command writes.
    pub(crate) top: PathBuf,
    pub(crate) work: PathBuf,
    pub(crate) home: PathBuf,
    pub(crate) tmp: PathBuf,
}

fn is_hidden(name: &OsString) -> bool {
    name.as_encoded_bytes().starts_with(b".")
}

fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
}

/// The names in a directory that a command may have replaced, without links.
fn names_in(dir: &Path) -> impl Iterator<Item = OsString> + use<> {
    let entries = is_directory(dir).then(|| dir.read_dir().ok()).flatten().into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| !kind.is_symlink())).map(|entry| entry.file_name())
}

/// Whether a pattern names an entry at the top, and not just everything.
fn is_named(patterns: &[String], name: &OsString) -> bool {
    let mut tops = patterns.iter().filter_map(|pattern| pattern.split('/').next());
    tops.any(|top| !matches!(top, "*" | "**") && out_matches(top.as_bytes(), name.as_encoded_bytes()))
}

impl TaskDirs {
    /// One directory for all three purposes.
    pub(crate) fn single(dir: &Path) -> Self {
        Self { top: dir.to_owned(), work: dir.to_owned(), home: dir.to_owned(), tmp: dir.to_owned() }
    }

    /// Three directories in `top`.
    pub(crate) fn nested(top: &Path) -> Self {
        let [work, home, tmp] = TASK_DIRS.map(|name| top.join(name));
        Self { top: top.to_owned(), work, home, tmp }
    }

    pub(crate) fn is_nested(&self) -> bool {
        self.top != self.work
    }

    /// Gives the command's user the new directory `top`, or creates the directories in it.
    pub(crate) fn create(&self, user: Option<TaskUser>) -> io::Result<()> {
        if !self.is_nested() {
            return system::hand_over(&self.top, user);
        }

        for dir in [&self.work, &self.home, &self.tmp] {
            system::directory_builder(0o700).create(dir)?;
            system::hand_over(dir, user)?;
        }
        // Writing to `..` must fail, because nothing there comes back.
        system::set_mode(&self.top, if user.is_some() { 0o511 } else { 0o500 })
    }

    /// Whether the work directory is still a directory. Without Landlock, a command can put a link in its place.
    pub(crate) fn is_intact(&self) -> bool {
        is_directory(&self.work)
    }

    /// The directories beside the work directory, each with its name for users.
    fn others(&self) -> impl Iterator<Item = (&Path, &'static str)> {
        [(&*self.home, "~"), (&*self.tmp, "/tmp")].into_iter().filter(|(dir, _)| *dir != self.work)
    }

    /// Moves the entries of those directories into the work directory that these patterns name, and that it lacks.
    /// Returns whether there are any.
    pub(crate) fn move_results_in(&self, patterns: &[String]) -> bool {
        let mut has_moved = false;
        for (dir, _) in self.others() {
            for name in names_in(dir).filter(|name| is_named(patterns, name)) {
                let target = self.work.join(&name);
                has_moved |= target.symlink_metadata().is_err() && fs::rename(dir.join(name), target).is_ok();
            }
        }
        has_moved
    }

    /// The first entries that the command has left outside of its work directory, hidden ones last.
    pub(crate) fn left_outside(&self) -> Vec<BytePath> {
        let left = self.others().flat_map(|(dir, shown)| {
            let (hidden, others): (Vec<_>, Vec<_>) = names_in(dir).partition(is_hidden);
            let names = others.into_iter().chain(hidden).take(NAMED_MAX);
            names.map(|name| match name == SHM_MARK {
                true => BytePath(b"/dev/shm".into()),
                false => BytePath([shown.as_bytes(), b"/", name.as_encoded_bytes()].concat()),
            })
        });
        left.collect()
    }

    /// Whether the command has left anything there but caches and settings.
    pub(crate) fn has_files_outside(&self) -> bool {
        self.others().any(|(dir, _)| names_in(dir).any(|name| !is_hidden(&name) && name != SHM_MARK))
    }

    /// Moves those directories into the work directory, unless they are empty, so that they are kept with it.
    pub(crate) fn gather(&self) {
        for (dir, name) in [(&self.home, "rc-node-home"), (&self.tmp, "rc-node-tmp")] {
            if self.is_nested() && names_in(dir).next().is_some() {
                // The work directory is worth keeping without them.
                drop(fs::rename(dir, self.work.join(name)));
            }
        }
    }
}

/// Makes the inputs appear in the home directory, too, as `--secret TOKEN:.netrc` needs it. A hidden directory that only
/// came with `--in .` gets no link, because programs would put their caches into it.
pub(crate) fn link_inputs(inputs: &WorkDirSnapshot, payload: &CheckedCommand) -> io::Result<()> {
    let dirs = &inputs.dirs;
    let files = payload.input_files.iter().map(|file| &file.path);
    let named = files.chain(payload.input_trees.iter().map(|tree| &tree.path)).chain(&inputs.data_paths);
    // A program may keep its state in the home directory.
    let named = named.chain(payload.checkpoint.iter().map(|checkpoint| &checkpoint.dir));
    let named = named.chain(payload.volume.iter().flat_map(|volume| volume.dirs()).filter(|dir| dir.is_relative()));
    let named = named.filter_map(|path| Some(path.iter().next()?.to_owned()));
    let others = names_in(&dirs.work).filter(|name| !is_hidden(name) || dirs.work.join(name).is_file());

    let names: std::collections::BTreeSet<_> = if payload.folder.is_some() {
        // On the submitter's device, the files of the folder are not in the home directory either.
        payload.secrets.iter().filter_map(|secret| Some(secret.file.as_ref()?.iter().next()?.to_owned())).collect()
    } else {
        named.chain(others.take(LINKS_MAX)).collect()
    };
    for name in names {
        system::symlink(&path_bytes(&Path::new("..").join(TASK_DIRS[0]).join(&name)), &dirs.home.join(name))?;
    }
    Ok(())
}

/// Replaces each untouched input that these patterns name by the file that has taken the place of its link in the home
/// directory, as after `sed -i ~/NAME`.
pub(crate) fn move_edits_in(inputs: &WorkDirSnapshot, patterns: &[String]) {
    let dirs = &inputs.dirs;
    if !dirs.is_nested() || inputs.files.is_empty() || patterns.is_empty() {
        return;
    }

    for name in names_in(&dirs.home).filter(|name| is_named(patterns, name)) {
        let target = dirs.work.join(&name);
        let input = inputs.files.get(Path::new(&name)).zip(FileStatus::at(&target).ok());
        if input.is_some_and(|(input, now)| input.is_unchanged(&now)) {
            // A file that stays is named in the result.
            drop(fs::rename(dirs.home.join(name), target));
        }
    }
}
