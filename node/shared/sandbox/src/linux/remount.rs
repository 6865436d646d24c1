//! Reads the list of mounts, and changes their flags on kernels before 5.12, which have no call that does it for a whole tree.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use super::super::own_paths::rebased;
use super::root::mount;

/// Flags of a mount that a remount has to repeat, or it would try to take them back.
const FLAGS: [(&[u8], libc::c_ulong); 4] =
    [(b"ro", libc::MS_RDONLY), (b"nosuid", libc::MS_NOSUID), (b"nodev", libc::MS_NODEV), (b"noexec", libc::MS_NOEXEC)];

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

/// Finds all places at which a path is mounted. A container often has a disk, and the node's directory on it once more.
pub(crate) fn other_mounts() -> impl Fn(&Path) -> Vec<PathBuf> {
    places_in(&fs::read("/proc/self/mountinfo").unwrap_or_default())
}

fn places_in(list: &[u8]) -> impl Fn(&Path) -> Vec<PathBuf> + use<> {
    let path = |text: &[u8]| PathBuf::from(OsString::from_vec(unescape(text)));
    let mount = |line: &[u8]| match line.split(|byte| *byte == b' ').collect::<Vec<_>>()[..] {
        [_, _, device, root, point, ..] => Some((path(point), path(&[device, root].concat()))),
        _ => None,
    };
    // For each mount point, its device and the directory on that.
    let sources: BTreeMap<_, _> = list.split(|byte| *byte == b'\n').filter_map(mount).collect();

    move |path| {
        let source_of = |path: &Path| path.ancestors().find_map(|point| rebased(path, point, sources.get(point)?));
        let source = source_of(path);
        let places = sources.iter().filter_map(|(point, root)| rebased(source.as_ref()?, root, point));
        places.filter(|place| source_of(place) == source).collect()
    }
}

/// The mount points and their flags. Of several mounts at one point, the last one covers the others.
fn mounts(list: &[u8]) -> BTreeMap<PathBuf, libc::c_ulong> {
    let mount = |line: &[u8]| {
        // Fields: id, parent, device, root, mount point, options.
        let mut fields = line.split(|byte| *byte == b' ').skip(4);
        let point = fields.next()?;
        let options = fields.next()?;
        let has = |name: &[u8]| options.split(|byte| *byte == b',').any(|option| option == name);
        let flags = FLAGS.iter().filter(|(name, _)| has(name)).fold(0, |flags, (_, flag)| flags | flag);
        Some((PathBuf::from(OsString::from_vec(unescape(point))), flags))
    };
    list.split(|byte| *byte == b'\n').filter_map(mount).collect()
}

/// The kernel writes spaces, tabs, line ends and backslashes as `\` and three octal digits.
fn unescape(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text;
    while let [first, tail @ ..] = rest {
        let escaped = (*first == b'\\').then(|| tail.split_at_checked(3)).flatten();
        let byte = escaped.and_then(|(digits, _)| u8::from_str_radix(std::str::from_utf8(digits).ok()?, 8).ok());
        out.push(byte.unwrap_or(*first));
        rest = if byte.is_some() { &tail[3..] } else { tail };
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_found_in_each_mount_of_its_disk() {
        let places =
            places_in(b"1 0 0:9 / / rw\n2 1 8:2 /nas/node /data rw\n3 1 8:2 /nas /share rw\n4 1 8:3 / /usb rw\n");
        assert_eq!(places("/data/key".as_ref()), ["/data/key", "/share/node/key"].map(PathBuf::from));
    }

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
