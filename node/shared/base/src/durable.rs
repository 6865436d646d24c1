//! Makes files survive a power cut. Linux stores a new name after 5 s, but the content only after 30 s, so a file has to
//! be synced before it is renamed, and its directory afterwards. All functions block.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// From this many paths on, it is faster to write out their whole file system first.
const MANY_PATHS: usize = 8;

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
    match File::options().read(true).write(cfg!(windows)).open(path).and_then(|file| file.sync_all()) {
        Err(error) if harmless.contains(&error.kind()) => Ok(()),
        synced => synced,
    }
}

/// Syncs files and directories as a group.
pub fn sync_group(paths: &BTreeSet<PathBuf>) -> io::Result<()> {
    if paths.len() >= MANY_PATHS {
        // One commit of the file system's journal, instead of one for each file. The calls below then have nothing to
        // write, but report errors and reach the servers of shares.
        #[cfg(target_os = "linux")]
        if let Some(Ok(dir)) = paths.last().and_then(|path| path.parent()).map(|dir| File::open(dir.join("."))) {
            let _ = rustix::fs::syncfs(dir);
        }
    }
    paths.iter().try_for_each(|path| sync(path))
}

/// Syncs files and their names, including those of the directories above them, which may be new.
pub fn sync_names(paths: impl IntoIterator<Item = impl AsRef<Path>>) -> io::Result<()> {
    let mut files = BTreeSet::new();
    for path in paths {
        files.insert(std::path::absolute(&path)?);
        files.extend(path.as_ref().canonicalize());
    }
    sync_group(&files)?;

    let directories: BTreeSet<_> = files.iter().flat_map(|file| file.ancestors().skip(1)).collect();
    directories.into_iter().try_for_each(sync)
}

/// Replaces a file, so that either the old or the new content is there after a power cut. The new file is private,
/// unless `prepare` changes that. Only one process at a time may replace a path.
pub fn replace(path: &Path, content: &[u8], prepare: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
    let draft = path.with_added_extension("rc-node-draft");
    // A crash may have left it. If it stays, creating it fails.
    drop(fs::remove_file(&draft));

    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let written = options.write(true).create_new(true).open(&draft).and_then(|mut file| {
        prepare(&file)?;
        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(&draft, path)
    });
    written.inspect_err(|_| drop(fs::remove_file(&draft)))?;
    sync_names([path])
}
