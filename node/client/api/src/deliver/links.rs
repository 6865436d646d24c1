//! Makes the links among a command's results. Later results are written through links, so a device must not be able to
//! plant one that leads to other files of the user.

use super::ResultWriter;
use super::draft::{back_up, backup_path, directory_of};
use super::fetch::device_path;
use crate::error::FilesError;
use crate::system::hash_of;
use crate::system::{self, file_name, path_bytes};
use rc_node_base::file_details::{FileLink, is_system_path, link_stays_inside};
use rc_node_undo::{ChangeMethod, RunJournal};
use rc_scheduler::shell_word;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Makes a link once the files are written. `top` is the directory that the command has seen, and `written` gives the
/// local path of a result that was just written. Returns the backup of a file that the link replaces.
pub fn write_link(
    writer: &ResultWriter,
    link: &FileLink,
    path: &Path,
    top: &Path,
    written: impl Fn(&Path) -> Option<PathBuf>,
) -> Result<Option<PathBuf>, FilesError> {
    let journal = &mut *writer.journal();
    if link.hard {
        // Both names have arrived as files of their own. They are joined only if this delivery has written both.
        let first = written(&device_path(&link.target)?);
        let is_copy_written = written(&device_path(&link.path)?).is_some();
        if let Some(first) = first
            && is_copy_written
        {
            // Where the file system has no hard links, the copy stays.
            drop(join_names(journal, &first, path));
        }
        return Ok(None);
    }

    let target = PathBuf::from(file_name(link.target.0.clone()));
    if path.read_link().is_ok_and(|present| present == target) {
        return Ok(None);
    }

    let write_error = |error| FilesError::file("write", path.display(), &error);
    journal.create_dirs(directory_of(path)).map_err(write_error)?;
    if !is_harmless(path, &target, top).map_err(write_error)? && !writer.is_known_target(path, &target) {
        let [target, path] = [&target, path].map(|path| shell_word(&path.to_string_lossy()).to_string());
        let why = format!("it leads out of the command's files; if you want it: ln -s {target} {path}");
        return Err(FilesError::failed(format!("refused to make the link {path}"), why, ""));
    }
    replace_with_link(journal, path, &target).map_err(write_error)
}

/// Makes `path` a further name of `first`, if both are plain files with the same content.
fn join_names(journal: &mut RunJournal, first: &Path, path: &Path) -> io::Result<()> {
    let metadata = path.symlink_metadata()?;
    let are_plain = metadata.is_file() && !system::has_other_names(&metadata) && first.symlink_metadata()?.is_file();
    if !are_plain || hash_of(first)? != hash_of(path)? {
        return Ok(());
    }

    let draft = path.with_file_name(format!(".rc-node-link-{}.part", std::process::id()));
    fs::hard_link(first, &draft)?;
    journal.change(path, ChangeMethod::Unlinks, || fs::rename(&draft, path))
}

/// Whether a link at `path` may point to `target`. Two kinds of target are harmless: a program of the system, because no
/// result is written through such a link; and a path below `top`, except a hidden entry of `top` such as `.git`.
fn is_harmless(path: &Path, target: &Path, top: &Path) -> io::Result<bool> {
    let path = std::path::absolute(path)?;
    let dir = path.parent().unwrap_or(&path);
    if is_system_path(target) {
        return Ok(!target.is_dir());
    }

    let dir = dir.canonicalize()?;
    let below = dir.strip_prefix(top.canonicalize()?).unwrap_or(Path::new(""));
    let reached = crate::describe::input::resolved(below, &target.to_string_lossy());
    // A link that itself lies in a hidden directory, such as `.venv`, may lead to other files of that directory.
    let is_hidden = path_bytes(&reached).starts_with(b".") && reached.iter().next() != below.iter().next();
    // Only the depth of the link matters, so any name will do.
    Ok(link_stays_inside(&path_bytes(&below.join("link")), &path_bytes(target)) && !is_hidden)
}

fn replace_with_link(journal: &mut RunJournal, path: &Path, target: &Path) -> io::Result<Option<PathBuf>> {
    let backup = match path.symlink_metadata() {
        Ok(metadata) if metadata.is_symlink() => journal.remove(path).map(|()| None)?,
        Ok(metadata) if metadata.is_file() => Some(back_up(journal, path, backup_path(path, &hash_of(path)?)?)?),
        _ => None,
    };
    journal.change(path, ChangeMethod::Unlinks, || system::symlink(target, path))?;
    Ok(backup)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_link_may_not_lead_to_other_files() {
        let top = tempfile::tempdir().unwrap();
        let is_made = |target: &str| is_harmless(&top.path().join("link"), target.as_ref(), top.path()).unwrap();
        for target in ["../other", "/etc/passwd", ".git/config", "/usr/bin", "/usr/../etc/passwd", "a/../../other"] {
            assert!(!is_made(target), "{target}");
        }
        assert!(is_made("a/b"));
    }
}
