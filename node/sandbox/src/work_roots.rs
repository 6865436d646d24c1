//! Chooses the directories below which commands work and find their data.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The temporary directory that systems keep on a disk.
const LARGE_TEMP_DIR: &str = "/var/tmp";

/// The directory for the `data` of commands: the work root, unless that is root's and on another file system than the
/// blobs. `/tmp` is often in memory, where the data could not be linked and would not fit.
pub fn data_base(data_dir: &Path, work_root: &Path) -> PathBuf {
    let device = |path: &Path| path.metadata().ok().map(|about| about.dev());
    if !rustix::process::geteuid().is_root() || device(data_dir) == device(work_root) {
        return work_root.to_owned();
    }
    let base = shared_root(Path::new(LARGE_TEMP_DIR), data_dir).and_then(|base| make_own(&base).map(|()| base));
    base.unwrap_or_else(|_| work_root.to_owned())
}

/// The directory for work directories: below the data directory. For root it is elsewhere, because programs then run as
/// another user, who cannot enter root's data directory.
pub fn work_root(data_dir: &Path) -> io::Result<PathBuf> {
    if !rustix::process::geteuid().is_root() {
        return Ok(data_dir.join("work"));
    }
    let root = shared_root(&std::env::temp_dir(), data_dir)?;
    make_own(&root)?;
    Ok(root)
}

/// The directory for work directories, unless root has none yet.
pub fn existing(data_dir: &Path) -> Option<PathBuf> {
    match rustix::process::geteuid().is_root() {
        true => shared_root(&std::env::temp_dir(), data_dir).ok().filter(|root| is_own(root).unwrap_or(false)),
        false => Some(data_dir.join("work")),
    }
}

/// The directories in which an earlier run may have left the `data` of commands.
pub fn data_bases(data_dir: &Path) -> Vec<PathBuf> {
    let shared = [std::env::temp_dir(), LARGE_TEMP_DIR.into()].map(|temp| shared_root(&temp, data_dir));
    let own = shared.into_iter().flatten().filter(|root| is_own(root).unwrap_or(false));
    own.chain([data_dir.join("work")]).collect()
}

/// The node's directory in one that all users share.
fn shared_root(shared: &Path, data_dir: &Path) -> io::Result<PathBuf> {
    let name = blake3::hash(std::path::absolute(data_dir)?.as_os_str().as_encoded_bytes()).to_hex();
    Ok(shared.join(format!("rc-node-work-{}", &name[..16])))
}

/// Whether a path is a directory of this user, and not a link to one.
fn is_own(path: &Path) -> io::Result<bool> {
    std::fs::symlink_metadata(path).map(|there| there.is_dir() && there.uid() == rustix::process::geteuid().as_raw())
}

/// Creates a directory that others can pass through, and checks that this user owns it: in a shared directory anyone
/// could have created it first.
fn make_own(path: &Path) -> io::Result<()> {
    use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
    match std::fs::DirBuilder::new().mode(0o711).create(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    if !is_own(path)? {
        return Err(io::Error::other(format!(
            "{} belongs to another user: remove it, or start the node with another TMPDIR",
            path.display()
        )));
    }
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o711))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_work_root_of_another_kind_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let (root, file) = (dir.path().join("root"), dir.path().join("file"));
        make_own(&root).unwrap();
        make_own(&root).unwrap();
        assert_eq!(std::fs::metadata(&root).unwrap().permissions().mode() & 0o777, 0o711);
        let link = dir.path().join("link");
        std::os::unix::fs::symlink(&root, &link).unwrap();
        std::fs::write(&file, "").unwrap();
        for bad in [link, file] {
            assert!(make_own(&bad).is_err(), "{}", bad.display());
        }
    }
}
