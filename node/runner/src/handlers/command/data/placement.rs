//! Makes read-only data appear in a work directory.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::super::system;
use rc_node_base::windows_names::path_bytes;
use rc_node_model::task_types::command::CheckedCommand;

/// Programs and functions that act on a symbolic link itself, and not on its target.
const LINK_AWARE: &str = "7z 7za bsdtar borg bzip2 cp cpio du file find git gzip islink is_symlink ls lstat make_archive \
    mksquashfs rclone restic rsync stat tar tarfile tree xz zip zstd";
/// Programs and functions that change the names of a file.
const MOVERS: [&str; 7] = ["mv", "rm", "ln", "os.rename", "os.replace", "os.remove", "shutil.move"];
/// Most bytes of a script that are searched for them.
const SCRIPT_BYTES_MAX: u64 = 64 * 1024;

/// The ways in which data gets to its path in the work directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataMethod {
    /// The sandbox mounts it there.
    Mount,
    /// Each file gets a hard link, which the command cannot write to, or only as it can write to the view.
    HardLinks,
    /// Landlock would let the command write to a hard link, so each file is copied.
    Copy,
}

/// A file or directory of `data` for one command.
#[derive(Clone, Debug)]
pub(crate) struct DataPlacement {
    /// Below the work directory.
    pub(crate) path: PathBuf,
    pub(crate) source: PathBuf,
    /// The source as the command sees it.
    pub(crate) seen: PathBuf,
    pub(crate) method: DataMethod,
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

    let words = payload.argv.iter().flat_map(|word| word.split(|c: char| c.is_whitespace() || "'\";&|".contains(c)));
    words.chain(["Makefile"]).filter_map(script).fold(payload.argv.join(" "), |text, script| text + "\n" + &script)
}

/// Whether a command with this text may tell a symbolic link from its target.
fn notices_links(text: &str) -> bool {
    let mut words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.any(|word| LINK_AWARE.split(' ').any(|aware| aware == word))
}

/// Whether a command with this text moves, removes or hard-links this path, none of which works with a mount point.
fn is_moved(path: &Path, text: &str) -> bool {
    text.split([';', '&', '|', '\n']).any(|command| {
        let mut words = command.split([' ', '\t', '\'', '"', '(', ')']).map(|word| word.trim_start_matches("./"));
        words.any(|word| MOVERS.contains(&word))
            && words.take_while(|word| !word.starts_with("-s")).any(|word| path == Path::new(word))
    })
}

impl DataPlacement {
    /// Takes the data's path, in constant time: with a symbolic link, or on Windows with an empty file.
    pub(crate) fn reserve(&self, work: &Path) -> io::Result<()> {
        let path = work.join(&self.path);
        if cfg!(windows) { File::create_new(path).map(drop) } else { system::symlink(&path_bytes(&self.seen), &path) }
    }

    /// The placement for a command with this [text](command_text); `None` if the link will do. Without a mount, real
    /// files cost each task time in proportion to the data.
    pub(crate) fn for_command(mut self, text: &str) -> Option<Self> {
        if self.method == DataMethod::Mount && is_moved(&self.path, text) {
            self.method = DataMethod::Copy;
        }
        (self.method == DataMethod::Mount || cfg!(windows) || notices_links(text)).then_some(self)
    }

    /// Replaces the link with files or a mount point. Call it after the directories of `in` are copied, which would
    /// otherwise add their files to it.
    pub(crate) fn complete(&self, work: &Path, usage: &mut DataUsage) -> io::Result<()> {
        let path = work.join(&self.path);
        fs::remove_file(&path)?;
        match self.method {
            DataMethod::Mount if self.source.is_dir() => system::directory_builder(0o555).create(&path),
            DataMethod::Mount => File::create_new(&path).and_then(|_| system::set_mode(&path, 0o444)),
            _ => self.replicate(&self.source, &path, usage),
        }
    }

    fn replicate(&self, from: &Path, to: &Path, usage: &mut DataUsage) -> io::Result<()> {
        let metadata = fs::symlink_metadata(from)?;
        usage.files += 1;
        usage.bytes += system::MetadataExt::blocks(&metadata) * 512;

        if metadata.is_symlink() {
            return system::symlink(&path_bytes(&fs::read_link(from)?), to);
        } else if metadata.is_dir() {
            fs::create_dir(to)?;
            for entry in fs::read_dir(from)? {
                let name = entry?.file_name();
                self.replicate(&from.join(&name), &to.join(name), usage)?;
            }
            fs::set_permissions(to, metadata.permissions())?;
        } else if self.method == DataMethod::HardLinks && fs::hard_link(from, to).is_ok() {
            return Ok(());
        } else {
            fs::copy(from, to)?;
        }
        // Some file systems keep no dates.
        drop(File::open(to).and_then(|copy| copy.set_modified(metadata.modified()?)));
        Ok(())
    }
}
