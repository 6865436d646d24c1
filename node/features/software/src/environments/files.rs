//! Makes the files of an environment read-only and durable, and summarises them so that later damage shows.

use rc_node_base::file_system::set_mode;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, lchown, symlink};
use std::path::Path;

use rc_node_sandbox::{Sandbox, SandboxTier, TaskUser};
use serde::{Deserialize, Serialize};

use super::directory::{PREFIX, SYSTEM};

/// The unit in which most file systems store a file.
const BLOCK_BYTES: u64 = 4096;
/// With more entries than this, one sync of the whole file system is quicker than one for each.
#[cfg(target_os = "linux")]
const SINGLE_SYNCS_MAX: u64 = 200;

/// A summary of a tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileSummary {
    /// The space that it takes.
    pub(super) bytes: u64,
    entries: u64,
    /// The sum of a hash for each entry, over its path, mode, length and date. Reading the contents would take minutes.
    fingerprint: u64,
}

impl FileSummary {
    fn add(&mut self, name: &Path, details: [u64; 3]) {
        let mut hash = blake3::Hasher::new();
        hash.update(details.map(u64::to_le_bytes).as_flattened()).update(name.as_os_str().as_encoded_bytes());
        let mut first = [0; 8];
        hash.finalize_xof().fill(&mut first);
        self.fingerprint = self.fingerprint.wrapping_add(u64::from_le_bytes(first));
    }
}

/// Visits a tree without following links, each directory before its entries are listed.
pub(super) fn walk(top: &Path, mut visit: impl FnMut(&Path, &Metadata) -> io::Result<()>) -> io::Result<()> {
    let mut paths = vec![top.to_owned()];
    while let Some(path) = paths.pop() {
        let about = path.symlink_metadata()?;
        visit(&path, &about)?;
        if about.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        }
    }
    Ok(())
}

/// Copies a directory to a new one, with modes and the dates of files. The copies keep their owners, unless there is a new
/// one. Blocks.
pub(super) fn copy_tree(top: &Path, to: &Path, owner: Option<TaskUser>) -> io::Result<()> {
    walk(top, |from, about| {
        let to = to.join(from.strip_prefix(top).map_err(io::Error::other)?);
        if about.is_symlink() {
            symlink(from.read_link()?, &to)?;
        } else if about.is_dir() {
            fs::create_dir(&to).and_then(|()| fs::set_permissions(&to, about.permissions()))?;
        } else {
            fs::copy(from, &to).and_then(|_| File::open(&to)?.set_modified(about.modified()?))?;
        }
        let (uid, gid) = owner.map_or((about.uid(), about.gid()), |user| (user.uid, user.gid));
        lchown(to, Some(uid), Some(gid))
    })
}

/// Summarises the directory of an environment. Blocks.
pub(super) fn summarize(dir: &Path) -> io::Result<FileSummary> {
    let mut summary = FileSummary::default();
    walk(dir, |path, about| {
        let (length, date) = if about.is_file() { (about.len(), about.mtime().cast_unsigned()) } else { (0, 0) };
        summary.add(path.strip_prefix(dir).unwrap_or(path), [about.mode().into(), length, date]);
        summary.entries += 1;
        summary.bytes += space(about);
        Ok(())
    })?;
    // A virtual environment links to the device's Python, and breaks when an upgrade replaces that version.
    if let Ok(python) = dir.join(PREFIX).join("bin/python3").canonicalize() {
        summary.add(Path::new(python.file_name().unwrap_or_default()), [0; 3]);
    }
    Ok(summary)
}

/// The number and the space of each file and directory, so that shared ones count once. Blocks.
pub(super) fn inodes(dir: &Path) -> io::Result<Vec<(u64, u64)>> {
    let mut all = Vec::new();
    walk(dir, |_, about| {
        all.push((about.ino(), space(about)));
        Ok(())
    })?;
    all.shrink_to_fit();
    Ok(all)
}

fn space(about: &Metadata) -> u64 {
    if about.is_file() { about.len() } else { about.is_dir().into() }.next_multiple_of(BLOCK_BYTES)
}

/// The bytes that a tree takes while programs change it; each file counts once. Blocks.
pub(super) fn measure(dir: &Path) -> u64 {
    let mut bytes = 0;
    // A file may vanish meanwhile; the next look counts the rest.
    let _ = walk(dir, |_, about| {
        bytes += about.blocks() * 512 / if about.is_file() { about.nlink().max(1) } else { 1 };
        Ok(())
    });
    bytes
}

/// Takes a tree from the user of commands, and makes it read-only. Blocks.
///
/// A directory is taken before its entries are listed, so a surviving script cannot swap one for a link to elsewhere.
pub(super) fn seal(dir: &Path, sandbox: &Sandbox) -> io::Result<()> {
    let other_user = sandbox.other_user().map(|user| user.uid);
    let installer = other_user.unwrap_or_else(|| rustix::process::geteuid().as_raw());
    // Read-only directories hinder an owner who deletes the data directory, so they are the last resort.
    let dir_mode = if other_user.is_some() || sandbox.tier() > SandboxTier::Limits { 0o755 } else { 0o555 };
    // A system is mounted read-only, and copies of its templates must be writable.
    let system = dir.join(SYSTEM);

    walk(dir, |path, about| {
        if about.uid() != installer {
            // This is a second name of a file that is taken already, or that was never the installer's.
            return Ok(());
        }

        if other_user.is_some() {
            lchown(path, Some(0), Some(0))?;
        }

        let mode = match about.mode() & 0o111 {
            _ if about.is_symlink() => return Ok(()),
            _ if about.is_dir() => dir_mode,
            0 => 0o444,
            _ => 0o555,
        };
        set_mode(path, if path.starts_with(&system) { mode | 0o200 } else { mode })
    })
}

/// Writes a tree to the disk. Blocks.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux syncs a whole file system"))]
pub(super) fn sync(dir: &Path, summary: &FileSummary) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    if summary.entries > SINGLE_SYNCS_MAX {
        return Ok(rustix::fs::syncfs(File::open(dir)?)?);
    }
    // Not `sync_all`, which on macOS also empties the drive's cache. The record does that once.
    walk(dir, |path, about| {
        if about.is_file() || about.is_dir() {
            rustix::fs::fsync(File::open(path)?)?;
        }
        Ok(())
    })
}
