//! Syncs whole file systems: one commit of the journal and one flush, in place of those for each file.

use std::io;
use std::path::Path;

/// The file systems that were written out for one group of paths, each with whether that is all they need.
#[derive(Default)]
pub(super) struct WholeDisks {
    #[cfg(target_os = "linux")]
    synced: std::collections::BTreeMap<u64, bool>,
}

#[cfg(target_os = "linux")]
impl WholeDisks {
    /// Writes out the file system of a path, once. Returns `false` if the path still needs a sync of its own.
    pub(super) fn sync_with(&mut self, path: &Path) -> io::Result<bool> {
        use std::os::unix::fs::MetadataExt;

        let Ok(metadata) = path.metadata() else { return Ok(false) };
        if let Some(is_complete) = self.synced.get(&metadata.dev()) {
            return Ok(*is_complete);
        }

        let dir = if metadata.is_dir() { path } else { super::parent_of(path) };
        let Ok(dir) = std::fs::File::open(dir) else { return Ok(false) };
        if dir.metadata()?.dev() != metadata.dev() {
            return Ok(false);
        }

        // An error may be that of another program's file, so each of ours is asked then.
        let is_complete = rustix::fs::syncfs(&dir).is_ok() && is_reliable(&dir);
        self.synced.insert(metadata.dev(), is_complete);
        Ok(is_complete)
    }
}

#[cfg(not(target_os = "linux"))]
impl WholeDisks {
    /// Only Linux can wait for a whole file system.
    #[expect(clippy::unnecessary_wraps, clippy::unused_self, reason = "as on Linux")]
    pub(super) const fn sync_with(&mut self, _: &Path) -> io::Result<bool> {
        Ok(false)
    }
}

/// Whether `syncfs` does all that `fsync` would. It reports failed writes since Linux 5.8, and does not reach the server of
/// a share or the program behind FUSE.
#[cfg(target_os = "linux")]
fn is_reliable(dir: &std::fs::File) -> bool {
    /// ext4, XFS, Btrfs and F2FS, from `linux/magic.h`.
    const LOCAL_KINDS: [u32; 4] = [0xEF53, 0x5846_5342, 0x9123_683E, 0xF2F5_2010];

    let release = rustix::system::uname().release().to_string_lossy().into_owned();
    let version = Vec::from_iter(release.split(['.', '-']).take(2).map_while(|part| part.parse::<u32>().ok()));
    version[..] >= [5, 8][..] && rustix::fs::fstatfs(dir).is_ok_and(|it| LOCAL_KINDS.contains(&(it.f_type as u32)))
}
