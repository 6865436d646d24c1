//! Programs and modules in places that commands do not see by themselves, such as a home directory. The owner lists
//! them, and then every command may read them.

use rc_node_guess::shell::has_bash_redirection;
use rc_node_sandbox::{ProgramSpec, TaskUser};
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use crate::handlers::command::system::MetadataExt;

/// Where to look for programs if neither the payload nor the node's environment sets `PATH`. The node's own `PATH`
/// comes first because it fits the device: Termux keeps its programs elsewhere.
pub(crate) const PATH_DEFAULT: &str = "/usr/local/bin:/usr/bin:/bin";

/// Gives a line with `&>` to bash, if `path` has it. Some systems' `sh` would start the command before it in the
/// background and end at once, with success. A command with its user's software has no `path` on this device.
pub(crate) fn choose_shell(argv: &mut [String], path: Option<&OsStr>) {
    let has_bash = |path| std::env::split_paths(path).any(|dir| dir.join("bash").is_file());
    if has_bash_redirection(argv) && path.is_none_or(has_bash) {
        "bash".clone_into(&mut argv[0]);
    }
}

/// The same command through the shell, which alone runs a script without `#!`. Only for a name from the `PATH`: `map`
/// starts those directly, and they must work as in a line for the shell.
pub(crate) fn through_shell(mut command: ProgramSpec) -> Option<ProgramSpec> {
    let name = std::mem::replace(&mut command.program, "sh".into());
    let is_from_path = !name.as_encoded_bytes().contains(&b'/');
    command.args.splice(..0, ["-c".into(), r#"exec "$0" "$@""#.into(), name]);
    is_from_path.then_some(command)
}

/// Files and directories that all commands may read.
#[derive(Debug, Clone, Default)]
pub(crate) struct SoftwarePaths(Vec<PathBuf>);

impl SoftwarePaths {
    /// Leaves out what commands cannot read, because none could start with it.
    pub(crate) fn new(paths: &[PathBuf], user: Option<TaskUser>) -> Self {
        Self(paths.iter().filter(|path| !is_closed(path, user)).cloned().collect())
    }

    /// The directories that exist: by the names that the owner wrote, and without links. Programs know each other by either.
    pub(crate) fn present(&self) -> impl Iterator<Item = PathBuf> + '_ {
        let both = |path: &PathBuf| {
            let real = path.canonicalize().ok()?;
            let other = (real != *path).then(|| path.clone());
            Some([Some(real), other].into_iter().flatten())
        };
        self.0.iter().filter_map(both).flatten()
    }

    /// A `PATH` in which programs are found that the system does not have.
    pub(crate) fn in_path(&self, path: &OsStr) -> OsString {
        let programs = |software: &PathBuf| {
            let below = software.join("bin");
            let own = software.file_name() == Some(OsStr::new("bin"));
            if below.is_dir() { Some(below) } else { own.then(|| software.clone()) }
        };
        let all = std::env::split_paths(path).chain(self.0.iter().filter_map(programs));
        // A directory whose name has a colon cannot be in it.
        std::env::join_paths(all).unwrap_or_else(|_| path.to_owned())
    }
}

/// Whether a path has these permissions.
fn may(path: &Path, bits: u32) -> bool {
    std::fs::metadata(path).is_ok_and(|seen| seen.mode() & bits == bits)
}

/// The directories of a `PATH` that every user can enter.
pub(crate) fn open_to_all(path: &OsStr) -> OsString {
    let open =
        std::env::split_paths(path).filter(|dir| dir.is_absolute() && dir.ancestors().all(|dir| may(dir, 0o001)));
    std::env::join_paths(open).ok().filter(|path| !path.is_empty()).unwrap_or_else(|| PATH_DEFAULT.into())
}

/// Whether commands cannot read a path: they run as `user`, who is not the node's own. A missing one may come later.
#[must_use]
pub fn is_closed(path: &Path, user: Option<TaskUser>) -> bool {
    user.is_some() && path.exists() && !is_open_to_all(path)
}

/// Whether every user can enter the directories above a path, and read it.
fn is_open_to_all(path: &Path) -> bool {
    path.ancestors().skip(1).all(|dir| may(dir, 0o001)) && may(path, if path.is_dir() { 0o005 } else { 0o004 })
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    #[test]
    fn software_is_found_by_its_names_and_its_programs_come_last() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        for dir in ["venv/bin", "home/bin", "lib"] {
            fs::create_dir_all(root.join(dir)).unwrap();
        }
        symlink(root.join("venv"), root.join("link")).unwrap();
        let paths = ["link", "home/bin", "lib", "missing"].map(|name| root.join(name));
        let software = SoftwarePaths::new(&paths, None);
        let present: Vec<_> = software.present().collect();
        assert_eq!(present, ["venv", "link", "home/bin", "lib"].map(|name| root.join(name)));
        let path = software.in_path(OsStr::new("/usr/bin:/bin"));
        let expected = format!("/usr/bin:/bin:{0}/link/bin:{0}/home/bin", root.display());
        assert_eq!(path.to_str(), Some(expected.as_str()));
    }

    #[test]
    fn another_user_gets_only_what_everybody_can_read() {
        let dir = tempfile::tempdir().unwrap();
        let open = dir.path().join("open");
        let closed = dir.path().join("closed");
        for (path, mode) in [(&open, 0o755), (&closed, 0o700)] {
            fs::create_dir(path).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        }
        // A temporary directory belongs to its user alone.
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
        assert_eq!([&open, &closed].map(|path| is_open_to_all(path)), [true, false]);
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o700)).unwrap();
        assert!(!is_open_to_all(&open));
    }
}
