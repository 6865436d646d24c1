//! Chooses the directories below which commands work and find their data.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The usual place for nodes of root. No system cleans it, and backups leave it out.
const CACHE_DIR: &str = "/var/cache/rc-node";
const USUAL_PLACES: [&str; 2] = [CACHE_DIR, "/var/tmp"];

/// The directory for the `data` of commands: the work root, unless that is root's and on another file system than the
/// blobs, where the data could not be linked.
pub fn data_base(data_dir: &Path, work_root: &Path) -> PathBuf {
    if !rustix::process::geteuid().is_root() || device(data_dir) == device(work_root) {
        return work_root.to_owned();
    }
    create_in_first(places_on_disk(&USUAL_PLACES, data_dir), data_dir).unwrap_or_else(|_| work_root.to_owned())
}

/// The directory for work directories: below the data directory. For root it is elsewhere, because programs then run as
/// another user, who cannot enter root's data directory.
pub fn work_root(data_dir: &Path) -> io::Result<PathBuf> {
    if !rustix::process::geteuid().is_root() {
        return Ok(data_dir.join("work"));
    }
    // On a read-only system, one of the other places has to do.
    let _ = make_own(Path::new(CACHE_DIR));
    create_in_first(places(data_dir), data_dir)
}

/// Makes the directory for volumes at `place`, and returns its real path. For root, `place` is a link to a directory beside
/// the data directory, or beside the first one above it that the user of commands cannot enter.
pub fn volume_root(place: &Path) -> io::Result<PathBuf> {
    if let Ok(target) = place.read_link() {
        make_own(&target)?;
    } else if place.exists() || !rustix::process::geteuid().is_root() {
        std::fs::create_dir_all(place)?;
    } else {
        let within = place.parent().unwrap_or(place);
        std::fs::create_dir_all(within)?;
        let target = open_volume_root(&within.canonicalize()?);
        make_own(&target)?;
        // Another volume may have been faster.
        std::os::unix::fs::symlink(&target, place).or_else(|error| if place.exists() { Ok(()) } else { Err(error) })?;
    }
    place.canonicalize()
}

/// The directory that a node of root makes for the files of the volumes whose ledgers are in `within`.
fn open_volume_root(within: &Path) -> PathBuf {
    let is_open = |dir: &Path| dir.metadata().is_ok_and(|dir| dir.mode() & 0o001 != 0);
    let open = within.ancestors().skip(2).find(|dir| dir.ancestors().all(is_open)).filter(|dir| dir.parent().is_some());

    let name = blake3::hash(within.as_os_str().as_encoded_bytes()).to_hex();
    open.unwrap_or(Path::new("/var/lib")).join(format!("rc-node-volumes-{}", &name[..16]))
}

/// The directories for commands and volumes that a node has outside of its data directory, or will make there.
pub fn outside(data_dir: &Path) -> Vec<PathBuf> {
    let volumes = || open_volume_root(&crate::own_paths::trace(&data_dir.join("volumes")).0);
    shared_roots(data_dir).chain(rustix::process::geteuid().is_root().then(volumes)).collect()
}

/// The directory for work directories, unless root has none yet.
pub fn existing(data_dir: &Path) -> Option<PathBuf> {
    match rustix::process::geteuid().is_root() {
        true => shared_roots(data_dir).next(),
        false => Some(data_dir.join("work")),
    }
}

/// The directories in which an earlier run may have left work directories or the `data` of commands.
pub fn all(data_dir: &Path) -> Vec<PathBuf> {
    shared_roots(data_dir).chain([data_dir.join("work")]).collect()
}

/// The directory in the work root in which agents keep their journals.
pub const AGENTS_DIR: &str = "agents";

/// The data directories of all that write results on this device: the user's programs, and agents. Use each only
/// [as its writer](as_writer_of).
#[must_use]
pub fn writer_dirs(data_dir: &Path) -> Vec<PathBuf> {
    let of_agents = existing(data_dir)
        .filter(|_| cfg!(target_os = "linux") || !rustix::process::geteuid().is_root())
        .map(|root| root.join(AGENTS_DIR).join("data"));
    [data_dir.to_owned()].into_iter().chain(of_agents).collect()
}

/// Does `work` with the rights of those who write to one of the [`writer_dirs`]. The agents of root are another user, whose
/// journals must not steer root.
///
/// # Errors
/// The system refuses to change the rights.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux has rights for one thread"))]
pub fn as_writer_of<T: Send>(dir: &Path, work: impl FnOnce() -> T + Send) -> std::io::Result<T> {
    #[cfg(target_os = "linux")]
    if dir.ends_with(Path::new(AGENTS_DIR).join("data")) && rustix::process::geteuid().is_root() {
        return super::user::with_task_users_rights(work);
    }
    Ok(work())
}

/// The places for root's directory, the best first. `/tmp` may be small and is cleaned, so it is the last resort.
fn places(data_dir: &Path) -> Vec<PathBuf> {
    let temp = std::env::temp_dir();
    let chosen = (!temp.starts_with("/tmp")).then(|| temp.clone());
    chosen.into_iter().chain(places_on_disk(&USUAL_PLACES, data_dir)).chain([temp]).collect()
}

/// The `usual` directories and the top of the data directory's disk. Those on that disk come first, because the system of a
/// NAS has little room.
pub fn places_on_disk(usual: &[&str], data_dir: &Path) -> Vec<PathBuf> {
    let disk = device(data_dir);
    let real = data_dir.canonicalize().unwrap_or_default();
    let is_open = |dir: &Path| dir.metadata().is_ok_and(|dir| dir.mode() & 0o001 != 0);
    let top = real.ancestors().skip(1).take_while(|dir| device(dir) == disk).last();
    let top = top.filter(|top| !top.starts_with("/tmp") && top.ancestors().all(is_open) && runs_programs(top));

    let mut places = Vec::from_iter(usual.iter().map(Path::new).chain(top).map(Path::to_owned));
    places.sort_by_key(|place| device(place) != disk);
    places
}

/// Whether a file system is mounted without `noexec`.
fn runs_programs(dir: &Path) -> bool {
    /// From `sys/statvfs.h` on Linux; other systems leave this bit clear.
    const ST_NOEXEC: u64 = 8;
    rustix::fs::statvfs(dir).is_ok_and(|mount| mount.f_flag.bits() & ST_NOEXEC == 0)
}

fn device(path: &Path) -> Option<u64> {
    path.metadata().ok().map(|metadata| metadata.dev())
}

fn create_in_first(places: Vec<PathBuf>, data_dir: &Path) -> io::Result<PathBuf> {
    let mut created = Err(io::ErrorKind::NotFound.into());
    for place in places {
        created = created.or_else(|_| shared_root(&place, data_dir).and_then(|root| make_own(&root).map(|()| root)));
    }
    created
}

/// The node's directories that exist in any of the [`places`].
fn shared_roots(data_dir: &Path) -> impl Iterator<Item = PathBuf> {
    let roots = places(data_dir).into_iter().filter_map(|place| shared_root(&place, data_dir).ok());
    roots.filter(|root| is_own(root).unwrap_or(false))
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

    // Setting the same mode again would write to the disk.
    if path.metadata()?.mode() & 0o7777 == 0o711 {
        return Ok(());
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
        let root = dir.path().join("root");
        let file = dir.path().join("file");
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
