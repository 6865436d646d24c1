//! The functions of `unix` on Windows, which has no modes, and where a new file inherits who may read it.

use crate::file_details::{glob_escaped, out_matches};
use std::ffi::OsString;
use std::fs::{DirBuilder, File, Metadata};
use std::io;
use std::path::{Component, Path, PathBuf};
use std::time::SystemTime;

/// Windows does not mark programs. The mark harms no other file, and without it no program could be sent from here.
pub const fn is_executable(_: &Metadata) -> bool {
    true
}

/// Files have no permissions.
pub const fn mode(_: &Metadata) -> Option<u32> {
    None
}

/// Does nothing.
pub const fn set_mode(_: &Path, _: u32) -> io::Result<()> {
    Ok(())
}

/// Does nothing.
pub const fn set_file_mode(_: &File, _: u32) -> io::Result<()> {
    Ok(())
}

/// Sets the date of a file.
pub fn set_modified(path: &Path, time: SystemTime) -> io::Result<()> {
    File::options().write(true).open(path)?.set_modified(time)
}

/// The usual mask of Unix.
pub const fn umask() -> u32 {
    0o022
}

/// Creates directories.
pub fn directory_builder(_: u32) -> DirBuilder {
    DirBuilder::new()
}

/// Creates a new file.
pub fn create_private(path: &Path) -> io::Result<File> {
    File::create_new(path)
}

/// Does nothing.
pub const fn give_owner(_: &Path, _: &Metadata) -> io::Result<()> {
    Ok(())
}

/// The standard library does not tell.
pub const fn has_other_names(_: &Metadata) -> bool {
    false
}

/// When a file was last written.
pub fn changed_at(file: &Metadata) -> SystemTime {
    file.modified().unwrap_or(SystemTime::UNIX_EPOCH)
}

/// The standard library does not tell.
pub const fn file_id(_: &Metadata) -> Option<super::FileId> {
    None
}

/// The files that a word with `*` or `?` means, or else the word. Shells on Windows leave that to programs.
pub fn expanded(word: OsString) -> Vec<OsString> {
    let mut found = vec![PathBuf::new()];
    let mut has_pattern = false;
    for part in Path::new(&word).components() {
        let text = part.as_os_str().to_string_lossy().to_lowercase();
        if !matches!(part, Component::Normal(_)) || !text.contains(['*', '?']) {
            found.iter_mut().for_each(|path| path.push(part));
            continue;
        }

        let escaped = |byte: u8| if b"*?".contains(&byte) { vec![byte] } else { glob_escaped(&[byte]) };
        let pattern: Vec<u8> = text.bytes().flat_map(escaped).collect();
        let matches = |name: &OsString| {
            let name = name.to_string_lossy().to_lowercase();
            (text.starts_with('.') || !name.starts_with('.')) && out_matches(&pattern, name.as_bytes())
        };
        let below = |dir: PathBuf| {
            let entries = Path::new(".").join(&dir).read_dir().into_iter().flatten().flatten();
            entries.map(|entry| entry.file_name()).filter(matches).map(move |name| dir.join(name))
        };
        found = found.into_iter().flat_map(below).collect();
        has_pattern = true;
    }

    found.retain(|path| has_pattern && path.exists());
    found.sort_unstable();
    if found.is_empty() { vec![word] } else { found.into_iter().map(PathBuf::into_os_string).collect() }
}

/// Makes a symbolic link at `path`.
pub fn symlink(target: &Path, path: &Path) -> io::Result<()> {
    std::os::windows::fs::symlink_file(target.components().collect::<std::path::PathBuf>(), path)
}
