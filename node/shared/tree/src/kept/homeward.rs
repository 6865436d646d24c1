//! Brings the program's changes of a kept folder to a directory of the user.

use super::disk::{self, obstacle, read_json, unwritten, version_at};
use super::repositories::{FolderSides, RepositoryPlan};
use super::{EntryVersion, FILES_DIR, FetchedFiles, FolderPath, FolderRecord, HOME_DIR, RECORD_FILE};
use crate::error::TreeError;
use crate::{BACKUP_DIR, TreeEntry, marks_itself, system};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

/// The changes of the user's directory.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct HomewardReport {
    /// The files and links that are new or replaced. The changes in a `.git` count as one.
    pub written: Vec<PathBuf>,
    /// The files that the program has removed, which are among the backups now.
    pub removed: Vec<PathBuf>,
    /// The files that the user had changed, too, each with its backup.
    pub displaced: Vec<(PathBuf, PathBuf)>,
    /// The places whose changes were not brought: `.git` directories, caches, and directories that are something else here.
    pub withheld: BTreeSet<PathBuf>,
    /// The repositories of which neither the files nor `.git` were brought. The empty path is the directory itself.
    pub repositories_left_alone: BTreeSet<PathBuf>,
    /// For the next update and the next call.
    pub fetched: FetchedFiles,
}

/// Moves the program's files from `copy`, a snapshot with these entries, to `home`, and removes `copy`. Without `earlier`,
/// `home` is new and gets all files. `back_up` moves a file with a hash away, and returns its new path. Blocks.
///
/// # Errors
/// A file cannot be read or written. Another call does the rest.
pub fn bring_home(
    copy: &Path,
    entries: &[TreeEntry],
    home: &Path,
    earlier: Option<FetchedFiles>,
    back_up: fn(&Path, &str) -> io::Result<PathBuf>,
) -> Result<HomewardReport, TreeError> {
    let record: FolderRecord = read_json(&copy.join(RECORD_FILE))?.unwrap_or_default();
    let top = copy.join(FILES_DIR);
    if !disk::is_directory(&top) {
        return Err(TreeError::damaged("its directory is gone"));
    }
    // A command may have had the view open when the snapshot was taken.
    super::close_view(copy)?;

    let is_new = earlier.is_none();
    let earlier = earlier.unwrap_or_default();

    let listed = entries
        .iter()
        .filter_map(|it| Some(FolderPath(system::path_of(&it.path).strip_prefix(FILES_DIR).ok()?.into())));
    let mut paths = BTreeSet::from_iter(listed.chain(record.sent.keys().chain(earlier.0.keys()).cloned()));
    paths.retain(|path| path.0 != Path::new("") && !(record.links.contains(path) && top.join(&path.0).is_symlink()));

    let mut changes = BTreeMap::new();
    for path in paths {
        let version = version_at(&top, &path.0)?;
        let is_lacking = version != *record.sent(&path) && home.join(&path.0).symlink_metadata().is_err();
        if is_new || is_lacking || version != *record.shared(&path, &earlier) {
            changes.insert(path.partner(), version_at(&top, &path.partner().0)?);
            changes.insert(path, version);
        }
    }

    let sides = FolderSides { home, record: &record, fetched: &earlier, changes: &changes };
    let repositories = if is_new { RepositoryPlan::default() } else { sides.plan_repositories()? };

    let mut report = HomewardReport { fetched: earlier.clone(), ..HomewardReport::default() };
    let mut moved = Vec::new();
    for (key @ FolderPath(path), version) in changes.iter().filter(|(path, _)| !repositories.leaves_alone(&path.0)) {
        let local = version_at(home, path)?;
        if let Some(below) = repositories.below_taken(key) {
            // Nothing in `.git` gets a backup. Instead, all objects stay, so that no commit is lost.
            if *version == EntryVersion::Missing && below.starts_with("objects") {
                continue;
            }
            moved.extend((local != *version).then_some(path.as_path()));
        } else if local != *version {
            if let Some(place) = withholding(&top, home, key)
                && !is_new
            {
                report.withheld.insert(place.to_owned());
                continue;
            }

            let is_edited = local != *record.shared(key, &earlier) && local != *record.sent(key);
            let set_aside = |hash: &str| back_up(&home.join(path), hash).map_err(unwritten(path));
            match (&local, version) {
                (EntryVersion::Missing, _) | (EntryVersion::Directory, EntryVersion::Missing) => {}
                (EntryVersion::File(..), EntryVersion::File(..)) | (EntryVersion::Link(_), EntryVersion::Link(_))
                    if !is_edited => {}
                (EntryVersion::File(hash, _), _) if is_edited => {
                    report.displaced.push((path.clone(), set_aside(hash)?))
                }
                (EntryVersion::File(hash, _), _) => report.removed.push(set_aside(hash).map(|_| path.clone())?),
                _ => report
                    .removed
                    .push(set_aside(&rc_node_base::clock::now().wall_ms.to_string()).map(|_| path.clone())?),
            }
            report
                .written
                .extend(matches!(version, EntryVersion::File(..) | EntryVersion::Link(_)).then(|| path.clone()));
            moved.push(path.as_path());
        }

        report.fetched.0.insert(key.clone(), (record.sent(key).clone(), version.clone()));
    }
    report.written.extend(repositories.taken.iter().filter(|git| !repositories.leaves_alone(git)).cloned());
    report.repositories_left_alone = repositories.left_alone;
    report.fetched.0.retain(|path, (sent, fetched)| sent != fetched && sent == record.sent(path));

    disk::transfer(&top, home, &moved, None)?;
    if is_new && super::view::has_home(copy) && !home.join(HOME_DIR).exists() {
        std::fs::rename(copy.join(HOME_DIR), home.join(HOME_DIR)).map_err(unwritten(HOME_DIR.as_ref()))?;
    }
    disk::remove_all(copy).map_err(unwritten(copy))?;
    Ok(report)
}

/// The directory because of which a change stays in the volume.
fn withholding<'a>(top: &Path, home: &Path, path: &'a FolderPath) -> Option<&'a Path> {
    let is_left_out =
        |dir: &&Path| dir.ends_with(BACKUP_DIR) || [top, home].iter().any(|side| marks_itself(&side.join(dir)));
    let mut dirs = path.0.ancestors().filter(|dir| *dir != Path::new(""));
    path.repository().or_else(|| obstacle(home, &path.0)).or_else(|| dirs.find(is_left_out))
}
