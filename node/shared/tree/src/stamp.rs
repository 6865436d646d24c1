//! Tells from a file's metadata whether its content may have changed.

use crate::system;
use rc_node_base::file_details::to_nanoseconds;
use std::fs::{File, Metadata};
use std::io;
use std::time::SystemTime;

/// The step of the clock for files, with a margin: a tick of the kernel, or the 2 s of FAT if a date has no fraction.
const FINE_STEP_NS: u64 = 50_000_000;
const COARSE_STEP_NS: u64 = 3_000_000_000;

/// The properties that change when a file is written or replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileStamp {
    pub(crate) bytes: u64,
    pub(crate) modified_ns: Option<i64>,
    changed_ns: Option<i64>,
    inode: u64,
}

pub(crate) fn changed_while_read() -> io::Error {
    io::Error::other("it was changed while it was read; try again")
}

impl FileStamp {
    pub(crate) fn of(about: &Metadata) -> Self {
        let ((_, inode), _) = system::identity(about);
        let modified_ns = about.modified().ok().and_then(to_nanoseconds);
        Self { bytes: about.len(), modified_ns, changed_ns: system::changed_ns(about), inode }
    }

    /// Whether any change after `now` gives another stamp. A second change within one step of the clock does not, so
    /// the hash of such a recent file must not be remembered.
    pub(crate) fn is_settled(&self, now: SystemTime) -> bool {
        let Some(now) = to_nanoseconds(now) else { return false };
        let is_apart =
            |date: i64| date.abs_diff(now) > if date % 1_000_000_000 == 0 { COARSE_STEP_NS } else { FINE_STEP_NS };
        self.modified_ns.is_some_and(is_apart) && self.changed_ns.is_none_or(is_apart)
    }

    pub(crate) fn hash_into(&self, hasher: &mut blake3::Hasher) {
        hasher.update(&self.bytes.to_be_bytes()).update(&self.inode.to_be_bytes());
        for date in [self.modified_ns, self.changed_ns] {
            hasher.update(&date.unwrap_or(0).to_be_bytes());
        }
    }

    /// Checks a file that had this stamp before it was read, and returns whether it still has. Bytes that were appended
    /// meanwhile are left out. Any other change is an error, because the old content would be mixed with the new one.
    pub(crate) fn check(&self, file: &File) -> io::Result<bool> {
        let now = Self::of(&file.metadata()?);
        if now.bytes < self.bytes || now.bytes == self.bytes && now.modified_ns != self.modified_ns {
            return Err(changed_while_read());
        }
        Ok(now == *self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rc_node_base::file_details::from_nanoseconds;

    #[test]
    fn a_recent_file_is_not_settled() {
        const MS: i64 = 1_000_000;
        let now = 1_000_000_500 * MS;
        for (modified, changed, is_settled) in [
            (now - 5 * MS, now - 5 * MS, false),
            (now - 100 * MS, now - 100 * MS, true),
            // Its date was set back.
            (now - 9_000 * MS, now - 5 * MS, false),
            // Dates without a fraction.
            (now - 1_500 * MS, now - 1_500 * MS, false),
            (now - 3_500 * MS, now - 3_500 * MS, true),
            (now + 9_000 * MS, now - 100 * MS, true),
        ] {
            let stamp = FileStamp { bytes: 1, modified_ns: Some(modified), changed_ns: Some(changed), inode: 1 };
            assert_eq!(stamp.is_settled(from_nanoseconds(now)), is_settled, "{stamp:?}");
        }
    }
}
