//! Looks through the overlay of a view after its command has ended. The command has made all names there, so no link is
//! followed.

use std::fs;
use std::path::{Path, PathBuf};

use crate::handlers::command::confinement::home::TaskDirs;

/// The sandbox writes its accounts into the first one. The others hold nothing that a user expects to stay.
const UNREPORTED_DIRS: [&str; 4] = ["etc", "tmp", "var/cache", "var/tmp"];
/// Python compiles modules beside their sources.
const PYTHON_CACHE: &str = "__pycache__";
/// Limit on the entries that one search looks at.
const ENTRIES_MAX: usize = 10_000;

/// Moves the files in the home directory and in `/tmp` to the task's own directories, where `--out` and the notices find
/// them. Returns the path of a file that the command has written anywhere else. Blocks.
pub(super) fn collect(overlay: &Path, home: &Path, dirs: &TaskDirs) -> Option<PathBuf> {
    let home = home.strip_prefix("/").ok()?;
    for (below, target) in [(home, &dirs.home), (Path::new("tmp"), &dirs.tmp)] {
        let is_plain = below.ancestors().all(|dir| is_directory(&overlay.join(dir))) && is_directory(target);
        if is_plain && below != Path::new("") {
            move_entries(&overlay.join(below), target);
        }
    }

    let unreported = UNREPORTED_DIRS.map(|dir| overlay.join(dir));
    Some(Path::new("/").join(written_file(overlay, &unreported)?.strip_prefix(overlay).ok()?))
}

fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|about| about.is_dir())
}

fn entries_of(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    dir.read_dir().into_iter().flatten().flatten().map(|entry| entry.path())
}

fn move_entries(dir: &Path, target: &Path) {
    for path in entries_of(dir).filter(|path| written_file(path, &[]).is_some()) {
        let moved = target.join(path.file_name().unwrap_or_default());
        // The task's home directory has links to the inputs.
        if moved.is_symlink() {
            drop(fs::remove_file(&moved));
        }
        // An entry that stays is reported as written elsewhere.
        drop(fs::rename(path, moved));
    }
}

/// A file with content at or below `top`. Empty ones are the sandbox's mount points.
fn written_file(top: &Path, skipped: &[PathBuf]) -> Option<PathBuf> {
    let mut open = vec![top.to_owned()];
    for _ in 0..ENTRIES_MAX {
        let path = open.pop()?;
        let Ok(about) = path.symlink_metadata() else { continue };
        if about.is_file() && about.len() > 0 {
            return Some(path);
        }
        if about.is_dir() && !path.ends_with(PYTHON_CACHE) && !skipped.contains(&path) {
            open.extend(entries_of(&path));
        }
    }
    None
}
