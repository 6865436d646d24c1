//! Repeats locally the removals that a command has made in its copy of the folder of `--here`. A removed file is usually
//! kept aside, which means that it is moved among the backups.

use super::FetchedFile;
use super::draft::{TempDownload, back_up, backup_name};
use super::{PathAliases, RemainingFiles};
use crate::system::path_bytes;
use rc_node_base::disks::disk_names::{DiskNames, folded};
use rc_node_base::file_system::file_id;
use rc_node_tree::{BACKUP_DIR, is_cache};
use rc_node_undo::{RunJournal, create_backup_dir};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The local paths of everything that one command has removed.
#[derive(Debug, Default)]
pub struct RemovedPaths {
    folder: PathBuf,
    all: BTreeSet<PathBuf>,
    /// The paths that are links locally. The command has seen a copy of their targets.
    links: BTreeSet<PathBuf>,
    /// The paths that are in the way of a result: the result goes to the path or below it, or is the same file by a hard
    /// link or another spelling.
    replaced: BTreeSet<PathBuf>,
    /// The paths in caches, which need no backups.
    cached: BTreeSet<PathBuf>,
    /// The results below a directory whose spelling the command has changed, as with `mv Docs docs`.
    moved: Vec<PathBuf>,
}

/// Whether a file is the log or the index of a local SQLite database. Such a file stays although SQLite has removed the
/// command's copy of it, because the local log may have rows that the local database lacks.
pub fn is_database_part(path: &Path) -> bool {
    let database = path.to_str().and_then(|path| path.strip_suffix("-wal").or_else(|| path.strip_suffix("-shm")));
    database.is_some_and(|database| Path::new(database).is_file())
}

/// Merges a directory of backups into another one. Overwriting is safe: backups with one name have the same content.
fn move_all(from: &Path, to: &Path) -> io::Result<()> {
    if !from.symlink_metadata()?.is_dir() {
        // If both are hard links of one file, renaming does nothing, and `from` still has to be removed.
        return fs::rename(from, to).map(|()| drop(fs::remove_file(from)));
    }

    fs::create_dir_all(to)?;
    for entry in from.read_dir()? {
        let name = entry?.file_name();
        move_all(&from.join(&name), &to.join(name))?;
    }
    fs::remove_dir(from)
}

fn drafts_of(files: &mut [FetchedFile]) -> impl Iterator<Item = &mut TempDownload> {
    files.iter_mut().filter_map(|file| file.content.draft.as_mut())
}

/// Gives the drafts behind these links their canonical paths, which stay valid once the links are removed.
fn resolve_drafts_behind(links: &BTreeSet<PathBuf>, files: &mut [FetchedFile]) {
    for draft in drafts_of(files) {
        if draft.path.ancestors().any(|above| links.contains(above))
            && let Ok(real) = draft.path.canonicalize()
        {
            draft.path = real;
        }
    }
}

/// Moves the drafts out of these directories, which have to be empty to be removed.
fn move_drafts_out_of(dirs: &BTreeSet<&Path>, files: &mut [FetchedFile]) {
    for draft in drafts_of(files) {
        let Some(outermost) = draft.path.ancestors().filter(|above| dirs.contains(above)).last() else { continue };
        let Some(name) = draft.path.file_name() else { continue };
        let beside = outermost.with_file_name(name);
        if fs::rename(&draft.path, &beside).is_ok() {
            draft.path = beside;
        }
    }
}

/// The removed paths that are hard links of a file that a result is written to. The result would change them, too.
fn hard_links_of_results(removed: &BTreeSet<PathBuf>, files: &[FetchedFile]) -> Vec<PathBuf> {
    let id_of = |path: &PathBuf| file_id(&path.symlink_metadata().ok()?);
    let written: BTreeSet<_> = files.iter().filter_map(|file| id_of(&file.path)).collect();
    removed.iter().filter(|path| id_of(path).is_some_and(|id| written.contains(&id))).cloned().collect()
}

/// The results, and the directories above them, that the disk has under the spelling of a removed path. On a disk that
/// ignores case, `a.JPG` is in the way of `a.jpg`, and `Docs` is in the way of `docs/a`.
fn respelled_paths<'a>(removed: &BTreeSet<PathBuf>, results: &'a [PathBuf]) -> BTreeSet<&'a Path> {
    let removed: BTreeSet<_> = removed.iter().map(|path| folded(path.as_ref())).collect();
    let mut names = DiskNames::default();
    let mut respelled: BTreeSet<_> = results.iter().flat_map(|path| path.ancestors()).collect();
    respelled.retain(|path| removed.contains(&folded(path.as_ref())) && names.is_other_spelling(path));
    respelled
}

/// The place of `path` among the backups of the directory `top`. Creates the directories above that place.
fn create_backup_place(top: &Path, path: &Path) -> io::Result<PathBuf> {
    let below = path.strip_prefix(top).ok().filter(|below| below.is_relative() && !below.starts_with(".."));
    let below = below.ok_or(io::ErrorKind::InvalidInput)?;

    let backups = create_backup_dir(top)?;
    let mut builder = fs::DirBuilder::new();
    // The file may come from a private directory.
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(backups.join(below.parent().unwrap_or(below)))?;
    Ok(backups.join(below))
}

impl RemovedPaths {
    /// Finds out which of the removed paths are in the way of results, and moves drafts to where they survive the
    /// removal. `made` has the links and directories among the results. Call it before anything is removed.
    pub fn new(
        folder: &Path,
        mut all: BTreeSet<PathBuf>,
        files: &mut [FetchedFile],
        made: impl Iterator<Item = PathBuf>,
    ) -> Self {
        all.retain(|path| !is_database_part(path));
        if all.is_empty() {
            return Self::default();
        }

        let links: BTreeSet<_> = all.iter().filter(|path| path.is_symlink()).cloned().collect();
        // A removed link does not lead to the result's directory any more.
        let is_behind_link = |path: &PathBuf| path.ancestors().any(|above| links.contains(above));
        let remaining =
            RemainingFiles::new(files.iter().map(|file| file.path.clone()).filter(|path| !is_behind_link(path)));
        all.retain(|path| is_behind_link(path) || !remaining.has_second_path(path));
        resolve_drafts_behind(&links, files);

        let results: Vec<_> = files.iter().map(|file| file.path.clone()).chain(made).collect();
        let mut replaced: BTreeSet<_> =
            results.iter().filter_map(|path| path.ancestors().find_map(|above| all.get(above)).cloned()).collect();
        replaced.extend(hard_links_of_results(&all, files));

        let respelled = respelled_paths(&all, &results);
        let aliases =
            PathAliases::new(files.iter().map(|file| &*file.path).chain(respelled.iter().copied()).map(Path::to_owned));
        replaced.extend(all.iter().filter(|path| aliases.contains(&Path::new(".").join(path))).cloned());
        move_drafts_out_of(&respelled, files);

        let folder = if folder == Path::new(".") { PathBuf::new() } else { folder.to_owned() };
        let is_cached = |path: &&PathBuf| path.strip_prefix(&folder).is_ok_and(|below| is_cache(&folder, below));
        let is_moved = |path: &&PathBuf| path.ancestors().skip(1).any(|above| respelled.contains(above));
        let moved = results.iter().filter(is_moved).cloned().collect();
        Self { cached: all.iter().filter(is_cached).cloned().collect(), folder, all, links, replaced, moved }
    }

    /// The paths that have to be removed before the results are written.
    pub(super) fn in_the_way(&self) -> impl Iterator<Item = &PathBuf> {
        let are_in_the_way = true;
        self.paths(are_in_the_way)
    }

    /// The paths that are removed after the results are written.
    pub(super) fn not_in_the_way(&self) -> impl Iterator<Item = &PathBuf> {
        let are_in_the_way = false;
        self.paths(are_in_the_way)
    }

    /// The paths that have to be removed before the results are written, or else the others; the deepest first. The files
    /// behind a link are not among them, because a local `rm -r` would have left them alone.
    pub fn paths(&self, are_in_the_way: bool) -> impl Iterator<Item = &PathBuf> {
        self.all.iter().rev().filter(move |path| {
            let is_in_the_way = path.ancestors().any(|above| self.replaced.contains(above));
            let is_behind_link = || path.ancestors().skip(1).any(|above| self.links.contains(above));
            is_in_the_way == are_in_the_way && !is_behind_link()
        })
    }

    /// Calls `keep` with the place of a path among the backups at the top of the folder, so that a subdirectory which is
    /// published or packed contains no backups. For a path outside the folder or on another disk, the backups are in the
    /// nearest directory that is not removed.
    fn among_backups<T>(&self, path: &Path, mut keep: impl FnMut(PathBuf) -> io::Result<T>) -> io::Result<T> {
        let mut keep_in = |top: &Path| keep(create_backup_place(top, path)?);
        let nearest_kept_dir = path.ancestors().find(|above| !self.all.contains(*above)).unwrap_or(Path::new(""));
        keep_in(&self.folder).or_else(|_| keep_in(nearest_kept_dir))
    }

    /// Removes a directory that has nothing but earlier backups. These are merged with the new backups of its files.
    pub(super) fn remove_directory(&self, journal: &mut RunJournal, dir: &Path) -> io::Result<()> {
        let earlier = dir.join(BACKUP_DIR);
        if earlier.is_dir() && dir.read_dir()?.count() == 1 {
            self.among_backups(dir, |place| move_all(&earlier, &place))?;
        }
        journal.remove(dir)?;

        // FUSE caches lookups for a second, so a removed file can still seem to exist under the new spelling of its
        // directory. Wait for the cache to expire before the results are written there.
        if !self.moved.is_empty() && self.is_last_replaced_dir(dir) && self.moved.iter().any(|path| path.exists()) {
            std::thread::sleep(std::time::Duration::from_millis(1100));
        }
        Ok(())
    }

    /// Whether `dir` is in the way of a result, and no other such directory remains to be removed.
    fn is_last_replaced_dir(&self, dir: &Path) -> bool {
        // Paths are removed in descending order, so the remaining ones sort before `dir`.
        self.replaced.contains(dir) && !self.replaced.range(..dir.to_owned()).any(|other| other.is_dir())
    }

    /// Moves a link, or a file with this hash, among the backups. Returns the backup's path.
    pub(crate) fn keep_aside(&self, journal: &mut RunJournal, path: &Path, hash: &str) -> io::Result<PathBuf> {
        // The backup of a link is named after the text of its target.
        let link_hash = path.read_link().map(|target| blake3::hash(&path_bytes(&target)).to_hex());
        self.among_backups(path, |place| {
            let backup = place.with_file_name(backup_name(path, link_hash.as_deref().unwrap_or(hash)));
            back_up(journal, path, backup)
        })
    }

    pub(crate) fn is_cache(&self, path: &Path) -> bool {
        self.cached.contains(path)
    }
}
