//! The names of `system.rs` on Windows. It has no modes and no other user for commands, and a new file inherits who may
//! read it.

use std::fs::Metadata;
use std::io;
use std::os::windows::fs::MetadataExt as _;
use std::path::Path;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use rc_node_sandbox::TaskUser;

pub(crate) use rc_node_base::file_system::{create_private, directory_builder, set_mode};
pub(crate) use std::os::windows::io::AsHandle as PipeEnd;

/// Settings go into a hidden directory, as elsewhere, so that they are not taken for results.
pub(crate) const HOME_VARIABLES: [(&str, Option<&str>); 3] =
    [("HOME", None), ("USERPROFILE", None), ("APPDATA", Some(".config"))];
pub(crate) const TMP_VARIABLES: [&str; 3] = ["TMPDIR", "TEMP", "TMP"];
/// Windows has no such variable for all programs.
pub(crate) const ENCODING: (&str, &str) = ("PYTHONUTF8", "1");

/// The properties of a file on Unix, as far as Windows has their like.
pub(crate) trait MetadataExt {
    fn blocks(&self) -> u64;
    fn ino(&self) -> u64;
    fn mtime(&self) -> u64;
    fn mode(&self) -> u32;
    fn mtime_nsec(&self) -> u64 {
        0
    }
    fn ctime(&self) -> u64 {
        0
    }
    fn ctime_nsec(&self) -> u64 {
        0
    }
    fn nlink(&self) -> u64 {
        1
    }
}

impl MetadataExt for Metadata {
    fn blocks(&self) -> u64 {
        self.len().div_ceil(512)
    }
    fn ino(&self) -> u64 {
        self.creation_time()
    }
    fn mtime(&self) -> u64 {
        self.last_write_time()
    }
    fn mode(&self) -> u32 {
        if self.permissions().readonly() { 0o555 } else { 0o777 }
    }
}

pub(crate) const fn hand_over(_: &Path, _: Option<TaskUser>) -> io::Result<()> {
    Ok(())
}

pub(crate) const fn take_back(_: &Path) -> io::Result<()> {
    Ok(())
}

pub(crate) fn symlink(target: &[u8], path: &Path) -> io::Result<()> {
    std::os::windows::fs::symlink_file(String::from_utf8_lossy(target).replace('/', "\\"), path)
}

/// The question would wait for the read that is under way.
pub(crate) fn unread_bytes(_: impl PipeEnd) -> Option<usize> {
    None
}

pub(crate) const fn is_bare_script(_: &io::Error) -> bool {
    false
}

/// Windows counts the CPU time of a thread in steps of 16 ms, so the clock stands in for it, with a tenth of its pace.
pub(crate) fn thread_time() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed() / 10
}

/// Both are below the data directory.
pub(crate) const fn is_on_one_file_system(_: &Path, _: &Path) -> bool {
    true
}
