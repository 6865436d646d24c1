//! Describes the folder of `--here`: to the user in one line, and to the device in the payload.

use crate::system::path_bytes;
use rc_node_base::file_details::{BytePath, FileLink};
use rc_node_base::units::show_size;
use rc_node_model::task_types::folder::{FolderOrigin, LEFT_OUT_MAX};
use rc_node_tree::{EntryKind, LocalTree, TreeEntry, marks_itself};
use std::path::Path;

/// Limit on the paths of one kind that the line names.
const NAMED_MAX: usize = 5;
/// Hidden files that are common, and that the user need not be warned about.
const USUAL_HIDDEN_NAMES: [&str; 6] = [".git", ".github", ".gitignore", ".gitattributes", ".gitkeep", ".rcignore"];

/// Whether a file is hidden or only its owner can read it. The files of git and `.rcignore` do not count.
fn is_private(entry: &TreeEntry) -> bool {
    let parts = || entry.path.split(|byte| *byte == b'/');
    if parts().any(|part| USUAL_HIDDEN_NAMES.iter().any(|name| name.as_bytes() == part)) {
        return false;
    }
    entry.mode & 0o044 == 0 || parts().any(|part| part.starts_with(b"."))
}

/// A clause `; LABEL: a, b and 3 more` for a message; empty if there are no paths.
pub(crate) fn first_of(label: &str, paths: &[impl AsRef<[u8]>]) -> String {
    let names: Vec<_> = paths.iter().take(NAMED_MAX).map(|path| String::from_utf8_lossy(path.as_ref())).collect();
    match paths.len() {
        0 => String::new(),
        1..=NAMED_MAX => format!("; {label}: {}", names.join(", ")),
        count => format!("; {label}: {} and {} more", names.join(", "), count - NAMED_MAX),
    }
}

/// A clause for the summary if the folder belongs to a repository outside of it: as a subfolder, a worktree or a submodule.
fn repository_remark(dir: &Path) -> Option<String> {
    let dir = dir.canonicalize().ok()?;
    let git = dir.ancestors().map(|above| above.join(".git")).find(|git| git.exists())?;

    // In a worktree or a submodule, `.git` is a file that names the repository.
    let text = std::fs::read_to_string(&git).unwrap_or_default();
    let named = text.strip_prefix("gitdir:").map(|path| git.with_file_name(path.trim()));
    let repository = named.unwrap_or(git).canonicalize().ok().filter(|real| !real.starts_with(&dir))?;
    Some(format!("; the repository {} stays here, so git does not work in the copy", repository.display()))
}

/// The links that lead out of a folder, as many as a payload has room for.
pub fn folder_links(tree: &LocalTree) -> Vec<FileLink> {
    const BYTES_MAX: usize = 16 << 10;
    /// An estimate of the JSON around the two paths of a link.
    const OVERHEAD_BYTES: usize = 32;

    let mut links = Vec::new();
    let mut bytes = 0;
    for link in tree.followed_links() {
        bytes += link.path.0.len() + link.target.0.len() + OVERHEAD_BYTES;
        if bytes > BYTES_MAX {
            break;
        }
        links.push(link);
    }
    links
}

/// The line that says which files of the folder at `dir` are sent, and which are left out.
pub fn folder_summary(dir: &Path, tree: &LocalTree) -> String {
    let files = || tree.entries().iter().filter(|entry| entry.kind != EntryKind::Directory);
    let mut private: Vec<_> = files().filter(|entry| is_private(entry)).collect();
    // The likeliest secrets come first: paths with `.env`, then files that only the owner can read, then short paths.
    private.sort_by_key(|entry| {
        (!entry.path.windows(4).any(|part| part == b".env"), entry.mode & 0o044, entry.path.len())
    });
    let private: Vec<_> = private.iter().map(|entry| &entry.path).collect();
    let ignored: Vec<_> = tree.ignored.iter().map(|path| path_bytes(path.strip_prefix(dir).unwrap_or(path))).collect();

    let count = files().count();
    format!(
        "rc-node: sending this directory: {count} {}, {}{}{}{}",
        if count == 1 { "file" } else { "files" },
        show_size(tree.file_bytes()),
        first_of("hidden or private among them", &private),
        first_of("left out", &ignored),
        repository_remark(dir).unwrap_or_default(),
    )
}

/// The path of a folder below the user's home directory, for [`FolderHints`](rc_node_base::file_details::FolderHints).
pub fn below_home(origin: &FolderOrigin) -> Option<BytePath> {
    let home = std::env::home_dir()?.canonicalize().ok()?;
    let below = origin.path.strip_prefix(home).ok()?;
    below.file_name().map(|_| BytePath(path_bytes(below)))
}

/// The payload's field `here` for the folder at `dir`. Given the folder's `tree`, the field lists the caches and
/// virtual environments that were left out. The device returns no files from these paths, because files from another
/// device would damage the local ones.
pub fn folder_origin(dir: &Path, tree: Option<&LocalTree>) -> FolderOrigin {
    let marked = tree.iter().flat_map(|tree| &tree.ignored).filter(|path| marks_itself(path));
    let below = marked.filter_map(|path| String::from_utf8(path_bytes(path.strip_prefix(dir).ok()?)).ok());

    let mut origin = FolderOrigin::default();
    origin.path = dir.canonicalize().unwrap_or_default().to_string_lossy().into_owned().into();
    origin.left_out = below.take(LEFT_OUT_MAX).map(Into::into).collect();
    origin
}
