//! Writes and removes the file that starts the unit. Its second line names `install` as the author and holds a hash
//! of the other lines, so that a file that somebody has written or changed is never replaced or removed by accident.

use super::unit::AutostartUnit;
use rc_node_base::durable::{self, Survives};
use std::fs;
use std::io;
use std::path::Path;

const MARK: &str = "rc-node service install made this file (";
/// Characters of the hash; it detects changes, not attacks.
const HASH_CHARS: usize = 16;

/// The state of the unit's file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnitFileState {
    /// No file.
    Nothing,
    /// The file as `install` wrote it.
    Own {
        /// The number of directories that `install` made for the file.
        directories: usize,
    },
    /// A file that somebody else has written, or changed.
    Changed,
}

/// Looks at the file.
pub fn find(path: &Path) -> io::Result<UnitFileState> {
    match fs::read(path) {
        Ok(bytes) => Ok(String::from_utf8(bytes).ok().and_then(|text| read(&text)).unwrap_or(UnitFileState::Changed)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(UnitFileState::Nothing),
        Err(error) => Err(error),
    }
}

fn read(text: &str) -> Option<UnitFileState> {
    let (first, rest) = text.split_once('\n')?;
    let (mark, rest) = rest.split_once('\n')?;
    let (hash, directories) = mark.split_once(MARK)?.1.split_once(')')?.0.split_once(", ")?;
    let directories = directories.split(' ').next()?.parse().ok()?;
    (hash == hash_of(&format!("{first}\n{rest}"))).then_some(UnitFileState::Own { directories })
}

fn hash_of(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..HASH_CHARS].to_owned()
}

/// The unit's text with the line that marks it.
fn marked(unit: &AutostartUnit, directories: usize) -> String {
    let (first, rest) = unit.text.split_once('\n').unwrap_or((unit.text.as_str(), ""));
    let (open, close) = unit.comment;
    let hash = hash_of(&format!("{first}\n{rest}"));
    format!("{first}\n{open}{MARK}{hash}, {directories} new directories){close}\n{rest}")
}

/// Writes the file in place of what was found, and makes the directories that are missing.
pub fn write(unit: &AutostartUnit, found: UnitFileState) -> io::Result<()> {
    let dir = unit.file.parent().unwrap_or(Path::new("/"));
    let missing = dir.ancestors().take_while(|dir| !dir.exists()).count();
    let made_before = if let UnitFileState::Own { directories } = found { directories } else { 0 };
    fs::create_dir_all(dir)?;
    let mode = if unit.is_executable { 0o755 } else { 0o644 };
    // This replaces a link, which may lead to somebody else's file.
    durable::replace(&unit.file, marked(unit, missing + made_before).as_bytes(), mode, Survives::PowerCut)
}

/// Removes the file, and the directories that were made for it unless they are in use.
pub fn remove(path: &Path, found: UnitFileState) -> io::Result<()> {
    fs::remove_file(path)?;
    if let UnitFileState::Own { directories } = found {
        for dir in path.ancestors().skip(1).take(directories) {
            if fs::remove_dir(dir).is_err() {
                break;
            }
        }
    }
    Ok(())
}
