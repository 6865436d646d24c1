//! Reads the mounts of this process from `/proc/self/mountinfo`; see `proc_pid_mountinfo(5)`. Touches none of the
//! mounted file systems, so a server that does not answer cannot block it. The table is empty on other systems than Linux.

use std::path::{Path, PathBuf};

/// One line of the table.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Mount {
    id: String,
    /// The number of the file system, as `MAJOR:MINOR`.
    pub device: String,
    /// The directory of the file system that is mounted.
    pub root: PathBuf,
    /// The mount point.
    pub point: PathBuf,
    options: String,
    source: String,
}

impl Mount {
    fn parse(line: &[u8]) -> Option<Self> {
        let fields: Vec<_> = line.split(|byte| *byte == b' ').collect();
        let [id, _parent, device, root, point, options, rest @ ..] = &fields[..] else { return None };
        let source = rest.iter().skip_while(|field| **field != b"-").nth(2);

        let text = |field: &[u8]| String::from_utf8_lossy(field).into_owned();
        Some(Self {
            id: text(id),
            device: text(device),
            root: unescaped_path(root),
            point: unescaped_path(point),
            options: text(options),
            source: source.map(|field| text(field)).unwrap_or_default(),
        })
    }

    /// Whether it has an option such as `ro`.
    pub fn has_option(&self, name: &str) -> bool {
        self.options.split(',').any(|option| option == name)
    }

    /// Whether its file system lies on a block device.
    pub fn is_on_block_device(&self) -> bool {
        self.source.starts_with("/dev/")
    }

    /// Whether both describe one mount, perhaps at different times. The kernel reuses ids, and a mount point may be renamed.
    pub fn is_same(&self, other: &Self) -> bool {
        self.id == other.id && self.device == other.device && self.root == other.root
    }
}

/// The mounts at one moment. Paths for its methods must have no links.
#[derive(Debug, Clone, Default)]
pub struct MountTable(Vec<Mount>);

impl MountTable {
    /// The mounts of this process.
    pub fn read() -> Self {
        Self::parse(&std::fs::read("/proc/self/mountinfo").unwrap_or_default())
    }

    /// Skips lines that describe no mount.
    pub fn parse(text: &[u8]) -> Self {
        Self(text.split(|byte| *byte == b'\n').filter_map(Mount::parse).collect())
    }

    /// All mounts. Of several at one point, the last one covers the others.
    pub fn mounts(&self) -> &[Mount] {
        &self.0
    }

    /// Whether the table lists this mount.
    pub fn has(&self, mount: &Mount) -> bool {
        self.0.iter().any(|listed| listed.is_same(mount))
    }

    /// The mount in which a path lies.
    pub fn containing(&self, path: &Path) -> Option<&Mount> {
        let above = self.0.iter().filter(|mount| path.starts_with(&mount.point));
        above.max_by_key(|mount| mount.point.as_os_str().len())
    }

    /// All paths that lead to the same file as `path`. A container often has a disk, and a directory of that disk once more.
    pub fn places_of(&self, path: &Path) -> Vec<PathBuf> {
        let Some(source) = self.source_of(path) else { return Vec::new() };
        let (device, on_device) = &source;

        let of_device = self.0.iter().filter(|mount| mount.device == *device);
        let places = of_device.filter_map(|mount| rebased(on_device, &mount.root, &mount.point));
        places.filter(|place| self.source_of(place).as_ref() == Some(&source)).collect()
    }

    /// The device of a path, and the path on that device.
    fn source_of(&self, path: &Path) -> Option<(&str, PathBuf)> {
        let mount = self.containing(path)?;
        Some((&mount.device, rebased(path, &mount.point, &mount.root)?))
    }
}

/// A path below `from` as the same one below `to`.
pub fn rebased(path: &Path, from: &Path, to: &Path) -> Option<PathBuf> {
    Some(to.iter().chain(path.strip_prefix(from).ok()?).collect())
}

/// Decodes a path of this table or of `/etc/fstab`. Both write spaces, tabs, line ends and backslashes as `\` and three
/// octal digits.
pub(crate) fn unescaped_path(text: &[u8]) -> PathBuf {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text;
    while let [first, tail @ ..] = rest {
        let escaped = (*first == b'\\').then(|| tail.split_at_checked(3)).flatten();
        let byte = escaped.and_then(|(digits, _)| u8::from_str_radix(std::str::from_utf8(digits).ok()?, 8).ok());
        out.push(byte.unwrap_or(*first));
        rest = if byte.is_some() { &tail[3..] } else { tail };
    }
    path_of_bytes(out)
}

#[cfg(unix)]
pub(crate) fn path_of_bytes(bytes: Vec<u8>) -> PathBuf {
    <std::ffi::OsString as std::os::unix::ffi::OsStringExt>::from_vec(bytes).into()
}

#[cfg(windows)]
pub(crate) fn path_of_bytes(bytes: Vec<u8>) -> PathBuf {
    String::from_utf8(bytes).unwrap_or_default().into()
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_found_in_each_mount_of_its_disk() {
        let table = MountTable::parse(
            b"1 0 0:9 / / rw\n2 1 8:2 /nas/node /data rw\n3 1 8:2 /nas /share rw\n4 1 8:3 / /usb rw\n",
        );
        assert_eq!(table.places_of("/data/key".as_ref()), ["/data/key", "/share/node/key"].map(PathBuf::from));
    }

    #[test]
    fn the_last_mount_at_a_point_contains_the_paths_below_it() {
        let table = MountTable::parse(
            b"1 0 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n\
              2 1 0:9 / /my\\040usb rw - autofs systemd-1 rw\n\
              3 2 8:2 / /my\\040usb ro shared:2 master:3 - vfat /dev/sdb ro\n",
        );
        let device = |path: &str| table.containing(path.as_ref()).unwrap().device.clone();
        assert_eq!([device("/my usb/a"), device("/my usb2")], ["8:2", "8:1"]);
        assert_eq!(Vec::from_iter(table.mounts().iter().map(Mount::is_on_block_device)), [true, false, true]);
    }
}
