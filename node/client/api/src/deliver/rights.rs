//! Gives a result the rights that it would have if the command had written it here. Knows the access control lists of Linux.

use crate::system;
use rc_node_base::extended_attributes;
use std::io;
use std::path::Path;

/// The mode for a new file or directory in `dir`. `mode` is the mode that it would get under the umask. If `dir` has a
/// default ACL, Linux applies that ACL instead of the umask.
pub(crate) fn new_mode(dir: &Path, mode: u32) -> u32 {
    let Ok(list) = extended_attributes::get(dir, b"system.posix_acl_default") else { return mode };
    // After a version, each entry has a tag, its rights and an id: `linux/posix_acl_xattr.h`.
    let entries = list.get(4..).unwrap_or_default().as_chunks::<8>().0;
    let rights_of = |tag| entries.iter().find(|entry| entry[0] == tag).map(|entry| u32::from(entry[2]));
    let [owner, group, mask, others] = [0x01, 0x04, 0x10, 0x20].map(rights_of);
    let allowed = owner.unwrap_or(0) << 6 | mask.or(group).unwrap_or(0) << 3 | others.unwrap_or(0);

    // If the umask explains `mode`, start again from the mode that the program has asked for.
    let asked = [0o666, 0o777].into_iter().find(|usual| usual & !system::umask() == mode);
    asked.unwrap_or(mode) & allowed
}

/// Gives a result the access control list of the file that the command has moved there, if that file has one.
pub fn move_rights(old: &Path, new: &Path) -> io::Result<()> {
    let Some(mode) = system::mode(&new.metadata()?) else { return Ok(()) };
    if extended_attributes::get(old, b"system.posix_acl_access").is_err() {
        return Ok(());
    }

    extended_attributes::copy(old, new)?;
    system::set_mode(new, mode)
}
