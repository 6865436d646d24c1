//! An input of a command, and the paths at which the command finds it.

use crate::system::path_bytes;
use rc_node_tree::TreeSelection;
use std::ffi::OsStr;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

/// The origin of an input's content.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InputSource {
    /// A file or directory.
    Path(PathBuf),
    /// Content in memory.
    Bytes(Arc<[u8]>),
    /// The stream that the stager has opened, or else the standard input of this program.
    Stream,
}

impl InputSource {
    /// The path of a file or directory.
    pub fn path(&self) -> Option<&Path> {
        if let Self::Path(path) = self { Some(path) } else { None }
    }
}

/// An input, and its name for the command.
#[derive(Clone, Debug)]
pub struct NamedInput {
    /// The content.
    pub source: InputSource,
    /// Its path from the directory in which the command starts.
    pub name: String,
    /// The relative path that the user has typed, such as `a/b` for the name `b`. `None` if that is the same as `name`,
    /// or if the user has chosen the name.
    pub typed: Option<String>,
}

impl NamedInput {
    /// A file or directory that the user has typed as `text`. The pair is the local path and the name for the command,
    /// as [`input_name`](super::input_name) returns them.
    pub fn new(text: &OsStr, (path, name): (PathBuf, String)) -> Self {
        let plain: PathBuf = Path::new(text).components().filter(|part| *part != Component::CurDir).collect();
        let below: PathBuf = plain.components().skip_while(|part| *part == Component::ParentDir).collect();
        // `text` is `FILE:NAME`, and not the path of a file with a colon in its name.
        let is_renamed = split_name(text).is_some() && path.as_os_str() != text;

        let may_keep_path = is_below(&below) && !is_renamed;
        let typed = String::from_utf8(path_bytes(&plain)).ok().filter(|typed| may_keep_path && *typed != name);
        Self { source: InputSource::Path(path), name, typed }
    }
}

/// The two parts of `FILE:NAME`.
#[cfg(unix)]
pub fn split_name(text: &OsStr) -> Option<(&OsStr, &OsStr)> {
    use std::os::unix::ffi::OsStrExt;
    let bytes = text.as_bytes();
    let colon = bytes.iter().rposition(|byte| *byte == b':').filter(|colon| *colon > 0)?;
    Some((OsStr::from_bytes(&bytes[..colon]), OsStr::from_bytes(&bytes[colon + 1..])))
}

/// The two parts of `FILE:NAME`. The colon after the letter of a drive belongs to the file.
#[cfg(windows)]
pub fn split_name(text: &OsStr) -> Option<(&OsStr, &OsStr)> {
    let (file, name) = text.to_str()?.rsplit_once(':').filter(|(file, _)| file.len() > 1)?;
    Some((file.as_ref(), name.as_ref()))
}

/// Whether a path stays inside the directory that it is joined to.
pub fn is_below(path: &Path) -> bool {
    !path.as_os_str().is_empty() && path.components().all(|part| matches!(part, Component::Normal(_)))
}

/// Joins `path` to `dir`, and resolves `.` and `..` without reading the disk. A `..` stays only if it leads above the
/// beginning of `dir`.
pub fn resolved(dir: &Path, path: &str) -> PathBuf {
    let mut whole = dir.to_owned();
    for part in Path::new(path).components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if whole.file_name().is_some() => drop(whole.pop()),
            part => whole.push(part),
        }
    }
    whole
}

/// The selection of files for the directory that a command finds as `name`. It leaves out the paths in `data`, at which
/// the command gets something else.
pub fn without_data(name: impl AsRef<Path>, data: impl Iterator<Item = impl AsRef<Path>>) -> TreeSelection {
    let top = name.as_ref().strip_prefix(".").unwrap_or(name.as_ref());
    TreeSelection::Sources(data.filter_map(|path| Some(path.as_ref().strip_prefix(top).ok()?.to_owned())).collect())
}
