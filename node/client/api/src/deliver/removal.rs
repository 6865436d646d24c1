//! Keeps aside the files that a command has removed from its copy of the folder.

use super::FetchedFile;
use super::PathAliases;
use super::draft::{back_up, backup_name};
use crate::system::path_bytes;
use rc_node_base::disk_names::{DiskNames, folded};
use rc_node_base::file_system::file_id;
use rc_node_tree::{BACKUP_DIR, is_cache};
use rc_node_undo::{RunJournal, create_backup_dir};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The paths here of all that one command has removed.
#[derive(Debug, Default)]
pub struct RemovedPaths {
    folder: PathBuf,
    all: BTreeSet<PathBuf>,
    /// The paths that are links here. The command has seen a copy of their targets.
    links: BTreeSet<PathBuf>,
    /// The paths at which it has made something of another kind.
    replaced: BTreeSet<PathBuf>,
    /// The paths in caches, which need no backups.
    cached: BTreeSet<PathBuf>,
    /// The results in directories that get another spelling.
    moved: Vec<PathBuf>,
}

/// Whether a file belongs to an SQLite database here. SQLite removes the log of its copy, but the database here may
/// not have those rows.
pub fn is_database_part(path: &Path) -> bool {
    let database = path.to_str().and_then(|path| path.strip_suffix("-wal").or_else(|| path.strip_suffix("-shm")));
    database.is_some_and(|database| Path::new(database).is_file())
}

/// Backups with one name have the same content.
fn move_all(from: &Path, to: &Path) -> io::Result<()> {
    if !from.symlink_metadata()?.is_dir() {
        return fs::rename(from, to).map(|()| drop(fs::remove_file(from)));
    }

    fs::create_dir_all(to)?;
    for entry in from.read_dir()? {
        let name = entry?.file_name();
        move_all(&from.join(&name), &to.join(name))?;
    }
    fs::remove_dir(from)
}

impl RemovedPaths {
    /// `made` has the links and directories among the results. Call it before anything is removed.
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
        for draft in files.iter_mut().filter_map(|file| file.content.draft.as_mut()) {
            if draft.0.ancestors().any(|above| links.contains(above))
                && let Ok(real) = draft.0.canonicalize()
            {
                draft.0 = real;
            }
        }

        let results: Vec<_> = files.iter().map(|file| file.path.clone()).chain(made).collect();
        let mut replaced: BTreeSet<_> =
            results.iter().filter_map(|path| path.ancestors().find_map(|above| all.get(above)).cloned()).collect();
        // A result would change the other names of its file.
        let id_of = |path: &PathBuf| file_id(&path.symlink_metadata().ok()?);
        let written: BTreeSet<_> = files.iter().filter_map(|file| id_of(&file.path)).collect();
        replaced.extend(all.iter().filter(|path| id_of(path).is_some_and(|id| written.contains(&id))).cloned());
        // On a disk that ignores case, `a.JPG` is in the way of `a.jpg`, and `Docs` in that of `docs/a`.
        let mut names = DiskNames::default();
        let mut respelled: BTreeSet<_> = results.iter().flat_map(|path| path.ancestors()).collect();
        let gone: BTreeSet<_> = all.iter().map(|path| folded(path.as_ref())).collect();
        respelled.retain(|path| gone.contains(&folded(path.as_ref())) && names.is_other_spelling(path));
        let aliases =
            PathAliases::new(files.iter().map(|file| &*file.path).chain(respelled.iter().copied()).map(Path::to_owned));
        replaced.extend(all.iter().filter(|path| aliases.contains(&Path::new(".").join(path))).cloned());
        for draft in files.iter_mut().filter_map(|file| file.content.draft.as_mut()) {
            // Such a directory has to be empty.
            let dir = draft.0.ancestors().filter(|above| respelled.contains(above)).last();
            let beside = dir.zip(draft.0.file_name()).map(|(dir, name)| dir.with_file_name(name));
            if let Some(beside) = beside.filter(|beside| fs::rename(&draft.0, beside).is_ok()) {
                draft.0 = beside;
            }
        }

        let folder = if folder == Path::new(".") { PathBuf::new() } else { folder.to_owned() };
        let is_cached = |path: &&PathBuf| path.strip_prefix(&folder).is_ok_and(|below| is_cache(&folder, below));
        let is_moved = |path: &&PathBuf| path.ancestors().skip(1).any(|above| respelled.contains(above));
        let moved = results.iter().filter(is_moved).cloned().collect();
        Self { cached: all.iter().filter(is_cached).cloned().collect(), folder, all, links, replaced, moved }
    }

    /// The paths that have to go before the results are written, or else the others; the deepest first. The files
    /// behind a link are not among them: here, `rm -r` would have left them alone.
    pub fn paths(&self, are_in_the_way: bool) -> impl Iterator<Item = &PathBuf> {
        self.all.iter().rev().filter(move |path| {
            path.ancestors().any(|above| self.replaced.contains(above)) == are_in_the_way
                && !path.ancestors().skip(1).any(|above| self.links.contains(above))
        })
    }

    /// Calls `keep` with the place of a path among the backups of the folder, so that a directory which is published or
    /// packed gets none. Outside of the folder or its disk, the nearest directory that stays has them.
    fn among_backups<T>(&self, path: &Path, mut keep: impl FnMut(PathBuf) -> io::Result<T>) -> io::Result<T> {
        let mut keep_in = |top: &Path| {
            let below = path.strip_prefix(top).ok().filter(|below| below.is_relative() && !below.starts_with(".."));
            let below = below.ok_or(io::ErrorKind::InvalidInput)?;
            let backups = create_backup_dir(top)?;
            let mut builder = fs::DirBuilder::new();
            // The file may come from a private directory.
            #[cfg(unix)]
            std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
            builder.recursive(true).create(backups.join(below.parent().unwrap_or(below)))?;
            keep(backups.join(below))
        };

        let stays = path.ancestors().find(|above| !self.all.contains(*above)).unwrap_or(Path::new(""));
        keep_in(&self.folder).or_else(|_| keep_in(stays))
    }

    /// Removes a directory that has nothing but earlier backups. Those join the backups of its files.
    pub(super) fn remove_directory(&self, journal: &mut RunJournal, dir: &Path) -> io::Result<()> {
        let earlier = dir.join(BACKUP_DIR);
        if earlier.is_dir() && dir.read_dir()?.count() == 1 {
            self.among_backups(dir, |place| move_all(&earlier, &place))?;
        }
        journal.remove(dir)?;

        // For a second, FUSE still shows files under the spellings by which they were looked up.
        let is_last = || self.replaced.contains(dir) && !self.replaced.range(..dir.to_owned()).any(|it| it.is_dir());
        if !self.moved.is_empty() && is_last() && self.moved.iter().any(|path| path.exists()) {
            std::thread::sleep(std::time::Duration::from_millis(1100));
        }
        Ok(())
    }

    /// Moves a link, or a file with this hash, among the backups. Returns where.
    pub(crate) fn keep_aside(&self, journal: &mut RunJournal, path: &Path, hash: &str) -> io::Result<PathBuf> {
        let target = path.read_link().map(|target| blake3::hash(&path_bytes(&target)).to_hex());
        self.among_backups(path, |place| {
            let backup = place.with_file_name(backup_name(path, target.as_deref().unwrap_or(hash)));
            back_up(journal, path, backup)
        })
    }

    pub(crate) fn is_cache(&self, path: &Path) -> bool {
        self.cached.contains(path)
    }
}
