//! Writes the files of a fetched archive below a directory. The archive comes from another device, so it may only add
//! regular files: it replaces nothing, and no link is followed.

use rc_node_base::archive::{ArchiveEntry, skip_padding};
use rc_node_base::file_details::from_nanoseconds;
use rc_node_base::text::strip_os_error_code;
use std::fs;
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};
use tokio::io::{AsyncRead, AsyncReadExt};

/// A file that is removed unless it gets all of its content.
struct PartialFile(Option<PathBuf>);

impl Drop for PartialFile {
    fn drop(&mut self) {
        self.0.iter().for_each(|path| drop(fs::remove_file(path)));
    }
}

/// Unpacks an archive below `dir`, which is created if needed. Returns the number of files.
///
/// # Errors
/// The archive is incomplete or leads outside, or a file exists already or cannot be written. Complete files stay.
pub async fn unpack(mut archive: impl AsyncRead + Unpin, dir: &Path) -> io::Result<u64> {
    let mut written = Vec::new();
    let mut chunk = vec![0; 64 * 1024];
    while let Some(entry) = ArchiveEntry::read(&mut archive).await? {
        #[cfg(unix)]
        let name = PathBuf::from(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(&entry.path));
        #[cfg(not(unix))]
        let name = PathBuf::from(&*String::from_utf8_lossy(&entry.path));
        let path = dir.join(&name);
        let named = |error: io::Error| {
            io::Error::new(error.kind(), format!("{}: {}", path.display(), strip_os_error_code(&error)))
        };
        rc_node_base::windows_names::check_name(&entry.path).map_err(named)?;

        let mut file = create(dir, &name, entry.mode).map_err(named)?;
        let mut partial = PartialFile(Some(path.clone()));
        let mut content = (&mut archive).take(entry.bytes);
        while let length @ 1.. = content.read(&mut chunk).await? {
            file.write_all(&chunk[..length]).map_err(named)?;
        }

        if content.limit() > 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }

        partial.0 = None;
        // Some file systems refuse dates; the content matters more.
        drop(file.set_modified(from_nanoseconds(entry.modified_ns)));
        skip_padding(&mut archive, entry.bytes).await?;
        written.push(path);
    }

    rc_node_base::durable::sync_names(&written).map(|()| written.len() as u64)
}

fn create(dir: &Path, name: &Path, mode: u32) -> io::Result<fs::File> {
    if !name.components().all(|part| matches!(part, Component::Normal(_))) {
        return Err(io::Error::other("the path leads outside of the directory"));
    }

    fs::create_dir_all(dir)?;
    let mut above = dir.to_owned();
    for part in name.parent().into_iter().flatten() {
        above.push(part);
        if !fs::symlink_metadata(&above).is_ok_and(|about| about.is_dir()) {
            fs::create_dir(&above)?;
        }
    }

    let mut options = fs::File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode & 0o777 | 0o600);
    #[cfg(not(unix))]
    let _ = mode;
    options.write(true).create_new(true).open(dir.join(name))
}
