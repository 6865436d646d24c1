//! The extended attributes of files on Linux, which hold access control lists and the tags of file managers.

use std::io;
use std::path::Path;

/// Longest value of an extended attribute, and longest list of their names.
#[cfg(target_os = "linux")]
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;

/// The value of an attribute.
#[cfg(target_os = "linux")]
pub fn get(path: &Path, name: &[u8]) -> io::Result<Vec<u8>> {
    let mut value = Vec::with_capacity(ATTRIBUTE_BYTES_MAX);
    rustix::fs::getxattr(path, name, rustix::buffer::spare_capacity(&mut value))?;
    Ok(value)
}

/// Gives a new file the access control list and the other extended attributes of an old one.
#[cfg(target_os = "linux")]
pub fn copy(old: &Path, new: &Path) -> io::Result<()> {
    // Both calls fail on a file system without attributes. The new file may have the list of its directory.
    let _ = rustix::fs::removexattr(new, "system.posix_acl_access");
    let mut names = Vec::with_capacity(ATTRIBUTE_BYTES_MAX);
    let _ = rustix::fs::listxattr(old, rustix::buffer::spare_capacity(&mut names));

    for name in names.split(|byte| *byte == 0).filter(|name| name.starts_with(b"system.") || name.starts_with(b"user."))
    {
        rustix::fs::setxattr(new, name, &get(old, name)?, rustix::fs::XattrFlags::empty())?;
    }
    Ok(())
}

/// Fails on this system.
#[cfg(not(target_os = "linux"))]
pub fn get(_: &Path, _: &[u8]) -> io::Result<Vec<u8>> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Does nothing on this system.
#[cfg(not(target_os = "linux"))]
pub const fn copy(_: &Path, _: &Path) -> io::Result<()> {
    Ok(())
}
