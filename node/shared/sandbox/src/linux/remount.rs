//! Changes the flags of mounts on kernels before 5.12, which have no call that does it for a whole tree.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rc_node_base::disks::mount_table::{Mount, MountTable};

use super::root::mount;

/// Flags of a mount that a remount has to repeat, or it would try to take them back.
const FLAGS: [(&str, libc::c_ulong); 4] =
    [("ro", libc::MS_RDONLY), ("nosuid", libc::MS_NOSUID), ("nodev", libc::MS_NODEV), ("noexec", libc::MS_NOEXEC)];

/// Sets the flags `on` and clears `off` for the mount at `path`, and for those below it if `below_too`.
pub(super) fn remount(path: &Path, on: libc::c_ulong, off: libc::c_ulong, below_too: bool) -> io::Result<()> {
    let mounts = mounts(&fs::read("/proc/self/mountinfo")?);
    for (at, flags) in mounts.iter().filter(|(at, _)| *at == path || (below_too && at.starts_with(path))) {
        let flags = (flags | on) & !off;
        match mount(c"none", at, None, libc::MS_REMOUNT | libc::MS_BIND | flags, None) {
            // A later mount above it covers this one, so its path leads to no mount point.
            Err(error) if at != path && matches!(error.raw_os_error(), Some(libc::EINVAL | libc::ENOENT)) => {}
            done => done?,
        }
    }
    Ok(())
}

/// The mount points and their flags. Of several mounts at one point, the last one covers the others.
fn mounts(list: &[u8]) -> BTreeMap<PathBuf, libc::c_ulong> {
    let flags = |mount: &Mount| {
        FLAGS.iter().filter(|(name, _)| mount.has_option(name)).fold(0, |flags, (_, flag)| flags | flag)
    };
    MountTable::parse(list).mounts().iter().map(|mount| (mount.point.clone(), flags(mount))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_are_read_with_their_flags_and_odd_names() {
        let list = b"21 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n\
            22 21 0:5 / /proc rw,nosuid,nodev,noexec,relatime - proc proc rw\n\
            23 21 8:2 /a /my\\040disk\\134x ro,nodev - ext4 /dev/sdb rw\n\
            24 21 0:9 / /proc ro - tmpfs none rw\n";
        let found = mounts(list);
        let expected = [
            (PathBuf::from("/"), 0),
            (PathBuf::from("/my disk\\x"), libc::MS_RDONLY | libc::MS_NODEV),
            (PathBuf::from("/proc"), libc::MS_RDONLY),
        ];
        assert_eq!(found, expected.into());
    }
}
