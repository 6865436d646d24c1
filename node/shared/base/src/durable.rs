//! Makes files survive a power cut. Linux stores a new name after 5 s, but the content only after 30 s, so a file has to
//! be synced before it is renamed, and its directory afterwards. All functions block.

mod named_dirs;
mod whole_disks;

use crate::file_system::{create_private, set_file_mode};
use crate::locks::locked;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use whole_disks::WholeDisks;

/// From this many paths on, it is faster to write out their whole file system first.
const MANY_PATHS: usize = 4;
/// Writing this much takes longer than the sync of one more file.
const KB_PER_SYNC: usize = 2_000;

/// Waits until a file, or the list of a directory, is on the disk. Passes over one that is gone or closed to this
/// process, and over a file system that cannot sync.
pub fn sync(path: &Path) -> io::Result<()> {
    // Windows syncs no directories, and only files that are open for writing.
    if !(path.is_file() || cfg!(unix) && path.is_dir()) {
        return Ok(());
    }

    let harmless = [
        ErrorKind::NotFound,
        ErrorKind::PermissionDenied,
        ErrorKind::InvalidInput,
        ErrorKind::Unsupported,
        ErrorKind::ReadOnlyFilesystem,
    ];

    let mut options = File::options();
    // A running program may have put a pipe there meanwhile.
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::custom_flags(&mut options, rustix::fs::OFlags::NONBLOCK.bits().cast_signed());
    match options.read(true).write(cfg!(windows)).open(path).and_then(|file| sync_file(&file)) {
        Err(error) if harmless.contains(&error.kind()) => Ok(()),
        synced => synced,
    }
}

/// Waits until an open file is on the disk, or on the server of its share.
pub fn sync_file(file: &File) -> io::Result<()> {
    let synced = file.sync_all();
    #[cfg(unix)]
    {
        /// `ENOTSUP` of macOS, which has no `ErrorKind`. No sync on Linux fails with this number.
        const NOT_SUPPORTED: i32 = 45;
        // On a Mac, the call above also flushes the disk's cache, which a share cannot do.
        if synced.as_ref().is_err_and(|error| error.raw_os_error() == Some(NOT_SUPPORTED)) {
            let error = rustix::fs::fsync(file).err().filter(|error| error.raw_os_error() != NOT_SUPPORTED);
            return error.map_or(Ok(()), |error| Err(error.into()));
        }
    }
    synced
}

/// Waits until the names in one of the node's own directories are on the disk. Unlike [`sync`], it reports every
/// error. Only Unix can sync directories.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    if cfg!(unix) { sync_file(&File::open(dir)?) } else { Ok(()) }
}

/// Whether a sync of the file system would write much more than these files. That stalls all writers, and wears the
/// flash with data that is about to be removed, such as the inputs of `map`.
fn is_much_unwritten(meminfo: &str, files: usize) -> bool {
    let dirty = meminfo.lines().find_map(|line| line.strip_prefix("Dirty:")?.split_whitespace().next());
    dirty.and_then(|kb| kb.parse::<usize>().ok()).is_some_and(|kb| kb / KB_PER_SYNC > files)
}

/// The directory that lists a path.
fn parent_of(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Syncs files and directories as a group.
pub fn sync_group(paths: &BTreeSet<PathBuf>) -> io::Result<()> {
    let meminfo = || fs::read_to_string("/proc/meminfo").unwrap_or_default();
    if paths.len() < MANY_PATHS || is_much_unwritten(&meminfo(), paths.len()) {
        return paths.iter().try_for_each(|path| sync(path));
    }

    let mut disks = WholeDisks::default();
    for path in paths {
        if !disks.sync_with(path)? {
            sync(path)?;
        }
    }
    Ok(())
}

/// The same, together with the paths of other threads: all that arrive during one sync share the next one.
pub fn sync_in_company(paths: BTreeSet<PathBuf>) -> io::Result<()> {
    static WAITING: Mutex<Vec<Arc<SyncRequest>>> = Mutex::new(Vec::new());
    static TURN: Mutex<()> = Mutex::new(());

    let own = Arc::new(SyncRequest { paths, is_synced: AtomicBool::new(false) });
    locked(&WAITING).push(Arc::clone(&own));
    let _turn = locked(&TURN);
    if own.is_synced.load(Ordering::Relaxed) {
        return Ok(());
    }

    let mut requests = std::mem::take(&mut *locked(&WAITING));
    // After a failure, each of its threads comes here.
    requests.push(own);
    sync_group(&requests.iter().flat_map(|request| request.paths.iter().cloned()).collect())?;
    requests.iter().for_each(|request| request.is_synced.store(true, Ordering::Relaxed));
    Ok(())
}

struct SyncRequest {
    paths: BTreeSet<PathBuf>,
    is_synced: AtomicBool,
}

/// Syncs files and their names, including those of the directories above them, which may be new.
pub fn sync_names(paths: impl IntoIterator<Item = impl AsRef<Path>>) -> io::Result<()> {
    let mut files = BTreeSet::new();
    for path in paths {
        let path = path.as_ref();
        files.insert(std::path::absolute(path)?);
        if path.is_symlink() {
            files.extend(path.canonicalize());
        }
    }

    let mut parents = BTreeSet::from_iter(files.iter().map(|file| parent_of(file).to_owned()));
    parents.extend(Vec::from_iter(parents.iter().flat_map(|dir| dir.canonicalize())));
    let unsure = named_dirs::unsure(&parents);
    let above = Vec::from_iter(unsure.iter().map(|dir| parent_of(&dir.path).to_owned()));

    sync_group(&files.into_iter().chain(parents).chain(above).collect())?;
    named_dirs::note_synced(unsure);
    Ok(())
}

/// The mode of a file that only its owner may read and write.
pub const PRIVATE: u32 = 0o600;

/// The failure after which a replaced file still has either its old or its new content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survives {
    /// A crash of the process. Does not wait for the disk, so a power cut may leave the file empty.
    Crash,
    /// A power cut, too. The new content is on the disk when the call returns.
    PowerCut,
}

/// Replaces a file as a whole, and gives it `mode` on Unix. Only one caller at a time may replace a path.
pub fn replace(path: &Path, content: &[u8], mode: u32, survives: Survives) -> io::Result<()> {
    // Some file systems refuse any change of modes.
    replace_with(path, content, survives, |file| if mode == PRIVATE { Ok(()) } else { set_file_mode(file, mode) })
}

/// The same for a file whose owner and mode `prepare` sets. It is private until then.
pub fn replace_with(
    path: &Path,
    content: &[u8],
    survives: Survives,
    prepare: impl FnOnce(&File) -> io::Result<()>,
) -> io::Result<()> {
    let draft = path.with_added_extension("rc-node-draft");
    // A crash may have left it. If it stays, creating it fails.
    drop(fs::remove_file(&draft));

    let written = create_private(&draft).and_then(|mut file| {
        prepare(&file)?;
        file.write_all(content)?;
        if survives == Survives::PowerCut {
            sync_file(&file)?;
        }
        fs::rename(&draft, path)
    });
    written.inspect_err(|_| drop(fs::remove_file(&draft)))?;

    match survives {
        Survives::Crash => Ok(()),
        Survives::PowerCut => sync_names([path]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_files_do_not_force_much_other_data_to_the_disk() {
        let meminfo = "SwapFree:    0 kB\nDirty:    300000 kB\nWriteback:    0 kB\n";
        assert!(is_much_unwritten(meminfo, 10));
        assert!(!is_much_unwritten(meminfo, 1_000) && !is_much_unwritten("", 10));
    }
}
