//! Makes the files of a container image the root of a cell, below a directory that takes the program's changes.
//!
//! The image and earlier programs have written these files, and their links lead to the device's until the cell has
//! entered its root. So no link stays on a path that is used before that.

use std::ffi::CString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::own_system::OpenSystem;
use super::root::{make_dir, mount, mount_memory, path_of, show, staged, staged_path};
use super::view::{ACCOUNTS, CPUS, HOSTS, VisiblePath};
use super::wire::LaunchMessage;
use crate::own_paths::trace;
use crate::{NESTED_WORK, SystemRoot, WORK};

/// Most bytes of the image's users or groups.
const ACCOUNTS_BYTES_MAX: u64 = 1 << 20;

/// Mounts the overlay as the new file system. `changes` is relative to the current directory.
pub(super) fn mount_image(system: &OpenSystem, changes: &Path) -> io::Result<()> {
    let [upper, work] = [SystemRoot::CHANGED_FILES, "work"].map(|name| changes.join(name));
    make_dir(&upper).and_then(|()| make_dir(&work))?;
    let [lower, upper, work] = [system.path(), upper, work].map(|path| path.display().to_string());
    let options = CString::new(format!("userxattr,lowerdir={lower},upperdir={upper},workdir={work}"))?;
    mount(c"overlay", &staged("/"), Some(c"overlay"), libc::MS_NOSUID | libc::MS_NODEV, Some(&options))
}

/// Removes all but directories from a path and from those above it. Returns the staged path.
fn clear_way(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    for step in Vec::from_iter(path.as_ref().ancestors().map(staged_path)).iter().rev() {
        if step.symlink_metadata().is_ok_and(|about| !about.is_dir()) {
            fs::remove_file(step)?;
        }
    }
    Ok(staged_path(path.as_ref()))
}

/// Makes room for the cell's own directories and for the granted paths.
pub(super) fn make_room<'a>(mut granted: impl Iterator<Item = &'a PathBuf>) -> io::Result<()> {
    for dir in [NESTED_WORK, "/dev", "/proc", "/etc", "/tmp", CPUS] {
        make_dir(&clear_way(dir)?)?;
    }
    if clear_way(WORK)?.exists() {
        fs::remove_dir_all(staged(WORK))?;
    }
    granted.try_for_each(|path| clear_way(path).map(drop))?;

    mount_memory(&staged("/dev"))?;
    if Path::new(CPUS).is_dir() {
        show(CPUS.as_ref(), &VisiblePath::Real { path: CPUS.into(), is_dir: true })?;
    }
    Ok(())
}

/// Adds the files that an image has, and that a served root leaves to the sandbox.
pub(super) fn complete_served() -> io::Result<()> {
    make_dir(&clear_way("/var/tmp")?)?;
    fs::write(clear_way("/etc/nsswitch.conf")?, "passwd: files\ngroup: files\nhosts: files dns\n")
}

/// Adds the user and the hosts in `generated` to the image's `/etc`, and for the network the device's name servers.
pub(super) fn add_settings(generated: &Path, network: bool) -> io::Result<()> {
    let own = |path: &str| fs::read(generated.join(path.trim_start_matches("/etc/")));
    for path in ACCOUNTS {
        let line = own(path)?;
        let mut known = Vec::new();
        if staged(path).symlink_metadata().is_ok_and(|about| about.is_file()) {
            File::open(staged(path))?.take(ACCOUNTS_BYTES_MAX).read_to_end(&mut known)?;
        }
        // The first entry for an id counts, so the user has one name on all devices.
        fs::write(clear_way(path)?, [&line, known.strip_prefix(&*line).unwrap_or(&known)].concat())?;
    }
    fs::write(clear_way(HOSTS)?, own(HOSTS)?)?;
    let servers = network.then(|| fs::read("/etc/resolv.conf").ok()).flatten();
    fs::write(clear_way("/etc/resolv.conf")?, servers.unwrap_or_default())
}

/// Makes the links and the mount points that the task has named. The cell has entered its root.
pub(super) fn make_mount_points(launch: &LaunchMessage) -> io::Result<()> {
    for (path, target) in &launch.links {
        let path = trace(path_of(path)).0;
        if !path.exists() {
            make_dir(path.parent().unwrap_or(&path))
                .and_then(|()| std::os::unix::fs::symlink(path_of(target), &path))?;
        }
    }
    launch.outer_mounts().chain(launch.alias_path()).try_for_each(|path| make_dir(&trace(path).0))
}
