//! Makes read-only data appear in a work directory.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rc_node_base::windows_names::path_bytes;
use rc_node_guess::words::links::{is_moved, notices_hard_links, notices_symbolic_links, possible_scripts};
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_model::task_types::data::DataKind;

use super::copies::LentCopy;
use super::view::DataView;
use crate::handlers::command::system;

/// Most bytes of a script that are read.
const SCRIPT_BYTES_MAX: u64 = 64 * 1024;

/// The ways in which data gets to its path in the work directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataMethod {
    /// The sandbox mounts it there.
    Mount,
    /// Each file gets a hard link, which the command cannot write to, or only as it can write to the view.
    HardLinks,
    /// Landlock would let the command write to a hard link, so it gets a copy.
    Copy,
}

/// A file or directory of `data` for one command.
pub(crate) struct DataPlacement {
    /// Below the work directory.
    pub(crate) path: PathBuf,
    /// The view's file or directory as the command sees it.
    pub(crate) seen: PathBuf,
    pub(crate) method: DataMethod,
    pub(super) view: Arc<DataView>,
    pub(super) copy: Option<LentCopy>,
}

/// The entries and the bytes that data takes in a work directory.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DataUsage {
    pub(crate) files: u64,
    pub(crate) bytes: u64,
}

/// A command's line, followed by the scripts that it names.
pub(crate) fn command_text(payload: &CheckedCommand, work: &Path, is_input: impl Fn(&Path) -> bool) -> String {
    let script = |word: &str| {
        let path = payload.cwd.clone().unwrap_or_default().join(word.trim_start_matches("./"));
        let mut text = String::new();
        is_input(&path)
            .then(|| File::open(work.join(path)))?
            .ok()?
            .take(SCRIPT_BYTES_MAX)
            .read_to_string(&mut text)
            .ok()?;
        Some(text)
    };

    possible_scripts(&payload.argv)
        .filter_map(script)
        .fold(payload.argv.join(" "), |text, script| text + "\n" + &script)
}

impl DataPlacement {
    /// Takes the data's path, in constant time: with a symbolic link, or on Windows with an empty file.
    pub(crate) fn reserve(&self, work: &Path) -> io::Result<()> {
        let path = work.join(&self.path);
        if cfg!(windows) { File::create_new(path).map(drop) } else { system::symlink(&path_bytes(&self.seen), &path) }
    }

    /// The placement for a command with this [text](command_text); `None` if the link stays.
    pub(crate) async fn for_command(mut self, ctx: &TaskContext, work: &Path, text: &str) -> Option<Self> {
        let needs_files = cfg!(windows) || notices_symbolic_links(text);
        if !needs_files && ctx.settings().scope.has_single_directory {
            return None;
        }
        if self.view.kind != DataKind::Directory && notices_hard_links(text) {
            return Some(Self { method: DataMethod::Copy, ..self });
        }
        let is_near = system::is_on_one_file_system(self.view.dir(), work);
        match (self.method, is_moved(&self.path, text)) {
            (_, true) if !needs_files => return None,
            (DataMethod::Mount, true) => return Some(Self { method: DataMethod::Copy, ..self }),
            (DataMethod::Mount, false) => return Some(self),
            (DataMethod::HardLinks, _) if is_near => return Some(self),
            _ => {}
        }

        // A link to a file reads as the file does, and all commands share the memory of a model.
        let store = ctx.blobs().and_then(|blobs| blobs.repository());
        let (DataKind::Directory, Some(store)) = (self.view.kind, store) else { return needs_files.then_some(self) };
        let copy = match is_near {
            true => LentCopy::of(&self.view, store).await.map_err(|error| error.message),
            false => Err("the work directories are on another file system than the data".to_owned()),
        };
        match copy {
            Ok(copy) => self.copy = Some(copy),
            Err(_) if needs_files => {}
            Err(why) => {
                let notice = format!("rc-node: {} is a symbolic link: {why}\n", self.path.display());
                ctx.output(OutputStream::Stderr, notice.as_bytes());
                return None;
            }
        }
        Some(self)
    }

    /// Replaces the link with files or a mount point. Call it after the directories of `in` are copied, which would
    /// otherwise add their files to it.
    pub(crate) fn complete(mut self, work: &Path, usage: &mut DataUsage) -> io::Result<Option<LentCopy>> {
        let path = work.join(&self.path);
        fs::remove_file(&path)?;
        if self.method != DataMethod::Mount {
            usage.files += self.view.size.files;
            usage.bytes += self.view.size.bytes;
        }

        match (self.method, &mut self.copy) {
            (_, Some(copy)) => copy.move_to(&path)?,
            (DataMethod::Mount, _) if self.view.kind == DataKind::Directory => {
                system::directory_builder(0o555).create(&path)?;
            }
            (DataMethod::Mount, _) => File::create_new(&path).and_then(|_| system::set_mode(&path, 0o444))?,
            (method, _) => replicate(&self.view.path(), &path, method)?,
        }
        Ok(self.copy)
    }
}

/// Makes a second file or directory, with the modes and dates of the first.
pub(super) fn replicate(from: &Path, to: &Path, method: DataMethod) -> io::Result<()> {
    let metadata = fs::symlink_metadata(from)?;
    if metadata.is_symlink() {
        return system::symlink(&path_bytes(&fs::read_link(from)?), to);
    } else if metadata.is_dir() {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            replicate(&from.join(&name), &to.join(name), method)?;
        }
        fs::set_permissions(to, metadata.permissions())?;
    } else if method == DataMethod::HardLinks && fs::hard_link(from, to).is_ok() {
        return Ok(());
    } else {
        fs::copy(from, to)?;
    }

    // Some file systems keep no dates.
    drop(File::open(to).and_then(|copy| copy.set_modified(metadata.modified()?)));
    Ok(())
}
