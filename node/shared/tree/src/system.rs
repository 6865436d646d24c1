//! Names, modes, owners and links of files, where Unix and Windows differ.

pub(crate) use rc_node_base::file_system::{create_private, set_mode};
#[cfg(unix)]
pub(crate) use unix::*;
#[cfg(windows)]
pub(crate) use windows::*;

/// The numbers of a user and a group.
pub(crate) type FileOwner = (u32, u32);

#[cfg(unix)]
mod unix {
    use super::FileOwner;
    use rc_node_base::file_details::MODE_BITS;
    use rustix::fs::{AtFlags, CWD, OFlags, Timespec, Timestamps, utimensat};
    use std::ffi::OsStr;
    use std::fs::{File, Metadata};
    use std::io;
    use std::os::unix::ffi::OsStrExt;
    use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
    use std::path::{Path, PathBuf};

    const SECOND_NS: i64 = 1_000_000_000;

    pub(crate) fn path_of(bytes: &[u8]) -> PathBuf {
        OsStr::from_bytes(bytes).into()
    }

    pub(crate) use path_of as own_path_of;

    pub(crate) fn bytes_of(path: &Path) -> Vec<u8> {
        path.as_os_str().as_bytes().to_vec()
    }

    pub(crate) fn mode(about: &Metadata) -> u32 {
        about.mode() & MODE_BITS
    }

    pub(crate) fn is_owned_by(about: &Metadata, user: u32) -> bool {
        about.uid() == user
    }

    /// The numbers of a file's file system and of the file in it, and whether it has further names.
    pub(crate) fn identity(about: &Metadata) -> ((u64, u64), bool) {
        ((about.dev(), about.ino()), about.nlink() > 1)
    }

    /// The time of a file's last change, which no program can set, in nanoseconds since 1970.
    pub(crate) fn changed_ns(about: &Metadata) -> Option<i64> {
        about.ctime().checked_mul(SECOND_NS)?.checked_add(about.ctime_nsec())
    }

    /// Opens a file that was regular a moment ago. It may be a link or a pipe by now.
    pub(crate) fn open_regular(path: &Path) -> io::Result<File> {
        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
        File::options().read(true).custom_flags(flags.bits().cast_signed()).open(path)
    }

    pub(crate) fn symlink(target: &[u8], path: &Path) -> io::Result<()> {
        std::os::unix::fs::symlink(path_of(target), path)
    }

    /// Does not follow a link.
    pub(crate) fn set_owner(path: &Path, (user, group): FileOwner) -> io::Result<()> {
        std::os::unix::fs::lchown(path, Some(user), Some(group))
    }

    /// Does not follow a link.
    pub(crate) fn set_modified(path: &Path, date_ns: i64) -> io::Result<()> {
        let tv_nsec = i32::try_from(date_ns.rem_euclid(SECOND_NS)).unwrap_or(0).into();
        let date = Timespec { tv_sec: date_ns.div_euclid(SECOND_NS), tv_nsec };
        Ok(utimensat(CWD, path, &Timestamps { last_access: date, last_modification: date }, AtFlags::SYMLINK_NOFOLLOW)?)
    }
}

#[cfg(windows)]
mod windows {
    use super::FileOwner;
    use rc_node_base::file_details::from_nanoseconds;
    use std::fs::{File, Metadata};
    use std::io;
    use std::path::{Path, PathBuf};

    /// Replaces the characters with which a name could lead elsewhere.
    pub(crate) fn path_of(bytes: &[u8]) -> PathBuf {
        String::from_utf8_lossy(bytes).replace(['\\', ':'], "_").replace('/', "\\").into()
    }

    pub(crate) const fn is_owned_by(_: &Metadata, _: u32) -> bool {
        true
    }

    /// Reads a path of this device, which may have a drive.
    pub(crate) fn own_path_of(bytes: &[u8]) -> PathBuf {
        String::from_utf8_lossy(bytes).replace('/', "\\").into()
    }

    pub(crate) fn bytes_of(path: &Path) -> Vec<u8> {
        path.to_string_lossy().replace('\\', "/").into_bytes()
    }

    /// Windows does not mark programs. The mark harms no other file.
    pub(crate) const fn mode(_: &Metadata) -> u32 {
        0o755
    }

    /// The standard library does not tell.
    pub(crate) const fn identity(_: &Metadata) -> ((u64, u64), bool) {
        ((0, 0), false)
    }

    /// The standard library does not tell.
    pub(crate) const fn changed_ns(_: &Metadata) -> Option<i64> {
        None
    }

    pub(crate) fn open_regular(path: &Path) -> io::Result<File> {
        File::open(path)
    }

    pub(crate) fn symlink(target: &[u8], path: &Path) -> io::Result<()> {
        let target = own_path_of(target);
        // A link to a directory is of another kind, and the target may be created later.
        if !path.with_file_name("").join(&target).is_file() {
            return Err(io::Error::other("it is a symbolic link to no file before it, which Windows cannot make"));
        }
        std::os::windows::fs::symlink_file(target, path)
    }

    pub(crate) const fn set_owner(_: &Path, _: FileOwner) -> io::Result<()> {
        Ok(())
    }

    /// Leaves a link as it is.
    pub(crate) fn set_modified(path: &Path, date_ns: i64) -> io::Result<()> {
        if path.is_symlink() {
            return Ok(());
        }
        File::options().write(true).open(path)?.set_modified(from_nanoseconds(date_ns))
    }
}
