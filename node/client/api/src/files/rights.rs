//! Gives a result the rights that it would have if the command had written it here. Knows the access control lists of Linux.

use crate::system;
use std::io;
use std::path::Path;

/// The mode of a new file or directory in `dir`, where the umask has made it `mode`. A default ACL replaces the umask.
pub(super) fn new_mode(dir: &Path, mode: u32) -> u32 {
    let Ok(list) = attribute(dir, b"system.posix_acl_default") else { return mode };
    // After a version, each entry has a tag, its rights and an id: `linux/posix_acl_xattr.h`.
    let entries = list.get(4..).unwrap_or_default().as_chunks::<8>().0;
    let [owner, group, mask, others] = [0x01, 0x04, 0x10, 0x20]
        .map(|tag| entries.iter().find(|entry| entry[0] == tag).map(|entry| u32::from(entry[2])));
    let allowed = owner.unwrap_or(0) << 6 | mask.or(group).unwrap_or(0) << 3 | others.unwrap_or(0);

    let asked = [0o666, 0o777].into_iter().find(|usual| usual & !system::umask() == mode);
    asked.unwrap_or(mode) & allowed
}

/// Gives a result the access control list of the file that the command has moved there, if that has one.
pub fn move_rights(old: &Path, new: &Path) -> io::Result<()> {
    let mode = system::mode(&new.metadata()?).filter(|_| attribute(old, b"system.posix_acl_access").is_ok());
    mode.map_or(Ok(()), |mode| copy_rights(old, new).and_then(|()| system::set_mode(new, mode)))
}

/// Longest value of an extended attribute, and longest list of their names.
#[cfg(target_os = "linux")]
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;

#[cfg(target_os = "linux")]
fn attribute(path: &Path, name: &[u8]) -> io::Result<Vec<u8>> {
    let mut value = Vec::with_capacity(ATTRIBUTE_BYTES_MAX);
    rustix::fs::getxattr(path, name, rustix::buffer::spare_capacity(&mut value))?;
    Ok(value)
}

/// Gives a draft the access control list and the other extended attributes of the file that it replaces.
#[cfg(target_os = "linux")]
pub(super) fn copy_rights(old: &Path, draft: &Path) -> io::Result<()> {
    // Both calls fail on a file system without attributes. The draft may have the list of its directory.
    let _ = rustix::fs::removexattr(draft, "system.posix_acl_access");
    let mut names = Vec::with_capacity(ATTRIBUTE_BYTES_MAX);
    let _ = rustix::fs::listxattr(old, rustix::buffer::spare_capacity(&mut names));

    for name in names.split(|byte| *byte == 0).filter(|name| name.starts_with(b"system.") || name.starts_with(b"user."))
    {
        rustix::fs::setxattr(draft, name, &attribute(old, name)?, rustix::fs::XattrFlags::empty())?;
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn attribute(_: &Path, _: &[u8]) -> io::Result<Vec<u8>> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(not(target_os = "linux"))]
pub(super) const fn copy_rights(_: &Path, _: &Path) -> io::Result<()> {
    Ok(())
}
