//! Brings the user's changes into a kept folder, all or none. The record is written last, so an update that a crash has
//! interrupted is repeated.

use super::disk::{self, obstacle, read_json, unwritten, version_at};
use super::{EntryVersion, FILES_DIR, FetchedFiles, FolderPath, FolderRecord, RECORD_FILE};
use crate::error::{TreeError, TreeFailure, blocking};
use crate::system::{self, FileOwner};
use crate::{BlobSource, EntryKind, TreeEntry, TreeListing, UnpackOptions};
use rc_node_base::durable;
use rc_node_base::file_details::BytePath;
use rc_scheduler::BlobHash;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

/// New files wait beside the volume, where neither the command nor a snapshot finds them.
const STAGING_EXTENSION: &str = "incoming";
/// The number of trees that are recognised when a service goes back to an earlier revision.
const TREES_MAX: usize = 32;

type UserChanges = BTreeMap<FolderPath, EntryVersion>;

/// The effects of the user's changes on a folder.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct FolderUpdate {
    /// The files that both have changed. If there are any, nothing is changed.
    pub conflicts: Vec<PathBuf>,
    /// The files that stay as the program has left them, although the user's folder differs.
    pub spared: Vec<PathBuf>,
    /// The files and directories that go because the user's folder lacks them, without those inside.
    pub deleted: Vec<PathBuf>,
    replaced: BTreeSet<PathBuf>,
}

fn version_of(entry: &TreeEntry) -> EntryVersion {
    match &entry.kind {
        EntryKind::Directory => EntryVersion::Directory,
        EntryKind::Symlink(target) => EntryVersion::Link(BytePath(target.clone())),
        EntryKind::File(file) => EntryVersion::File(file.blob.hash.to_string(), entry.mode & 0o100 != 0),
    }
}

fn foreign_files() -> TreeError {
    TreeError::Invalid("it has files that did not come with --here".to_owned())
}

fn empty_staging(volume: &Path) -> std::io::Result<PathBuf> {
    let dir = volume.with_extension(STAGING_EXTENSION);
    disk::remove_all(&dir)?;
    fs::create_dir(&dir)?;
    system::set_mode(&dir, 0o700).map(|()| dir)
}

/// Copies the wanted entries of a tree, with all directories.
pub(super) async fn unpack_where<S: BlobSource>(
    source: &S,
    tree: &TreeListing,
    dir: &Path,
    owner: Option<FileOwner>,
    is_wanted: impl Fn(&Path) -> bool,
) -> Result<(), TreeFailure<S::Error>> {
    let wanted = Vec::from_iter(
        tree.entries().map(|it| it.kind == EntryKind::Directory || is_wanted(&system::path_of(&it.path))),
    );
    tree.unpack_some(source, dir, UnpackOptions { owner, keeps_top: true, ..UnpackOptions::default() }, &wanted).await
}

impl FolderRecord {
    /// Reads the record of a volume, or begins one. Takes the links of the last command out of the folder. Blocks.
    pub(super) fn open(volume: &Path, owner: Option<FileOwner>) -> Result<Self, TreeError> {
        let top = volume.join(FILES_DIR);
        let mut record: Self = read_json(&volume.join(RECORD_FILE))?.unwrap_or_default();
        let is_foreign = |entry: fs::DirEntry| !entry.file_name().as_encoded_bytes().starts_with(b".rc-node-");
        if record.trees.is_empty() && fs::read_dir(volume).map_err(TreeError::read(volume))?.flatten().any(is_foreign) {
            return Err(foreign_files());
        }
        if !disk::is_directory(&top) {
            disk::make_directories(volume, volume, FILES_DIR.as_ref(), owner).map_err(unwritten(&top))?;
            record = Self::default();
        }

        if record.trees.is_empty() {
            record.form.note_creation();
        }
        super::close_view(volume)?;
        let mut links = record.links.iter().filter(|link| top.join(&link.0).is_symlink());
        links.try_for_each(|link| disk::remove(&top, &link.0))?;
        Ok(record)
    }

    pub(super) fn save(&self, volume: &Path, owner: Option<FileOwner>) -> Result<(), TreeError> {
        let write = || {
            let draft = empty_staging(volume)?.join(RECORD_FILE);
            let mut file = system::create_private(&draft)?;
            file.write_all(&serde_json::to_vec(self)?)?;
            owner.map_or(Ok(()), |owner| system::set_owner(&draft, owner))?;
            file.sync_all()?;

            fs::rename(draft, volume.join(RECORD_FILE))?;
            fs::remove_dir(volume.with_extension(STAGING_EXTENSION))?;
            durable::sync_dir(volume)
        };
        write().map_err(unwritten(RECORD_FILE.as_ref()))
    }

    fn is_known(&self, path: &FolderPath, version: &EntryVersion, fetched: &FetchedFiles) -> bool {
        version == self.sent(path) || version == self.shared(path, fetched)
    }

    fn is_edited(&self, path: &FolderPath, changes: &UserChanges) -> bool {
        changes.get(path).is_some_and(|wanted| *wanted != EntryVersion::Missing && wanted != self.sent(path))
    }

    fn changes(&self, tree: &TreeListing, fetched: &FetchedFiles) -> UserChanges {
        let entries = tree.entries().filter(|entry| !entry.path.is_empty());
        let mut all: UserChanges =
            self.sent.keys().chain(fetched.0.keys()).map(|path| (path.clone(), EntryVersion::Missing)).collect();
        all.extend(entries.map(|entry| (FolderPath(system::path_of(&entry.path)), version_of(entry))));
        all.retain(|path, version| self.trees.is_empty() || version != self.shared(path, fetched));
        all
    }

    /// Decides about each change of the folder at `top`, and notes it. `is_rollback`: the changes lead back to an earlier
    /// tree, which has to start in any case, and has older data than the folder. Blocks.
    fn plan(
        &mut self,
        top: &Path,
        mut changes: UserChanges,
        fetched: &FetchedFiles,
        is_rollback: bool,
    ) -> Result<FolderUpdate, TreeError> {
        let mut update = FolderUpdate::default();
        let mut disputed = BTreeSet::new();
        for (path, wanted) in &changes {
            let found = version_at(top, &path.0)?;
            // No program has run before the first tree is complete.
            if found != *self.sent(path) && !self.trees.is_empty() {
                self.written.insert(path.clone());
            }

            let partner = path.partner();
            // Only an edit of a fetched file replaces the program's content: `rm` or `git checkout` just tidy the user's folder.
            let is_edit = !is_rollback && (self.is_edited(path, &changes) || self.is_edited(&partner, &changes));
            let beside = version_at(top, &partner.0)?;
            let is_untouched = self.is_known(path, &found, fetched)
                && (self.is_known(&partner, &beside, fetched) || changes.get(&partner) == Some(&beside))
                && obstacle(top, &path.0).is_none_or(|above| update.replaced.contains(above))
                && (is_edit || !self.written.contains(path));

            if found == *wanted {
                continue;
            } else if is_untouched {
                update.replaced.insert(path.0.clone());
            } else if !self.is_edited(path, &changes) && path.repository().is_none() {
                update.spared.push(path.0.clone());
            } else {
                disputed.insert(path.clone());
            }
        }

        // A file takes the place of a directory only if all in that directory goes.
        let files =
            changes.iter().filter(|(_, wanted)| matches!(wanted, EntryVersion::File(..) | EntryVersion::Link(_)));
        let blocked = files.filter(|(path, _)| update.replaced.contains(&path.0) && !update.empties(top, &path.0));
        disputed.extend(blocked.map(|(path, _)| path.clone()));

        // Even `git status` writes to a repository, and a part of the user's changes would damage it.
        let stays = |path: &FolderPath| Some(path.repository().or(is_rollback.then_some(&*path.0))?.to_owned());
        let staying = BTreeSet::from_iter(disputed.iter().filter_map(stays));
        let goes = |path: &Path| !path.ancestors().any(|above| staying.contains(above));
        changes.retain(|path, _| goes(&path.0));
        update.replaced.retain(|path| goes(path));
        update.conflicts.extend(disputed.into_iter().map(|path| path.0).filter(|path| goes(path)));
        update.spared.extend(staying);

        let is_deleted = |path: &Path| {
            update.replaced.contains(path) && changes.get(&FolderPath(path.to_owned())) == Some(&EntryVersion::Missing)
        };
        let outermost = changes.keys().filter(|path| is_deleted(&path.0) && !path.0.parent().is_some_and(is_deleted));
        update.deleted = outermost
            .filter(|path| path.repository().is_none_or(|git| git == path.0))
            .map(|path| path.0.clone())
            .collect();
        self.sent.extend(changes);
        self.sent.retain(|_, version| *version != EntryVersion::Missing);
        self.written.retain(|path| self.sent.contains_key(path));
        Ok(update)
    }
}

impl FolderUpdate {
    /// Whether all that is below a path is replaced. Blocks.
    fn empties(&self, top: &Path, path: &Path) -> bool {
        let is_directory = obstacle(top, path).is_none() && disk::is_directory(&top.join(path));
        let entries = is_directory.then(|| fs::read_dir(top.join(path)).ok()).flatten().into_iter().flatten().flatten();
        entries
            .map(|entry| path.join(entry.file_name()))
            .all(|it| self.replaced.contains(&it) && self.empties(top, &it))
    }

    /// Fills the folder in a volume from the user's tree, or brings it up to date. No process may use the volume meanwhile.
    ///
    /// # Errors
    /// The source or the disk fails, or the volume has other files than a kept folder.
    pub async fn apply<S: BlobSource>(
        source: &S,
        root: BlobHash,
        volume: &Path,
        fetched: FetchedFiles,
        owner: Option<(u32, u32)>,
    ) -> Result<Self, TreeFailure<S::Error>> {
        let dir = volume.to_owned();
        let mut record = blocking(move || FolderRecord::open(&dir, owner)).await?;
        let id = root.to_string();
        if record.trees.last() == Some(&id) {
            return Ok(Self::default());
        }

        let tree = TreeListing::fetch(source, root).await?;
        let changes = record.changes(&tree, &fetched);
        let is_rollback = record.trees.contains(&id);
        let dir = volume.to_owned();
        let plan = move || {
            let top = dir.join(FILES_DIR);
            let staging = empty_staging(&dir).map_err(unwritten(&dir))?;
            Ok((record.plan(&top, changes, &fetched, is_rollback)?, record, top, staging))
        };
        let (update, mut record, top, staging) = blocking(plan).await?;
        if !update.conflicts.is_empty() {
            return Ok(update);
        }

        let unpacked = unpack_where(source, &tree, &staging, owner, |path| update.replaced.contains(path)).await;
        if unpacked.is_err() {
            // The program needs the room.
            drop(blocking(move || disk::remove_all(&staging).map_err(unwritten(&staging))).await);
            return unpacked.map(|()| update);
        }

        record.form.note_update();
        record.trees.retain(|known| *known != id);
        record.trees.push(id);
        record.trees.drain(..record.trees.len().saturating_sub(TREES_MAX));
        let volume = volume.to_owned();
        let finish = move || {
            disk::transfer(&staging, &top, &Vec::from_iter(update.replaced.iter().map(PathBuf::as_path)), owner)?;
            record.save(&volume, owner).map(|()| update)
        };
        Ok(blocking(finish).await?)
    }
}

/// Tries the update with the tree `root` on a snapshot of the volume; `None` if that has no folder yet. Fetches only the
/// files that the user has changed, into the empty directory `scratch`, which it removes.
///
/// # Errors
/// See [`FolderUpdate::apply`].
pub async fn find_conflicts<S: BlobSource>(
    source: &S,
    root: BlobHash,
    snapshot: BlobHash,
    fetched: &FetchedFiles,
    scratch: &Path,
) -> Result<Option<FolderUpdate>, TreeFailure<S::Error>> {
    let snapshot = TreeListing::fetch(source, snapshot).await?;
    unpack_where(source, &snapshot, scratch, None, |path| path == Path::new(RECORD_FILE)).await?;
    let Some(mut record) = read_json::<FolderRecord>(&scratch.join(RECORD_FILE))? else {
        let is_empty = snapshot.entries().all(|entry| entry.path.is_empty() || entry.path.starts_with(b".rc-node-"));
        return if is_empty { Ok(None) } else { Err(foreign_files().into()) };
    };

    let changes = record.changes(&TreeListing::fetch(source, root).await?, fetched);
    let compared = BTreeSet::from_iter(changes.keys().flat_map(|path| [path.0.clone(), path.partner().0]));
    let parents = BTreeSet::from_iter(compared.iter().flat_map(|path| path.ancestors()));
    let is_needed = |path: &Path| {
        (parents.contains(path) || path.ancestors().any(|above| compared.contains(above)))
            && !record.links.contains(&FolderPath(path.to_owned()))
    };
    unpack_where(source, &snapshot, scratch, None, |path| path.strip_prefix(FILES_DIR).is_ok_and(is_needed)).await?;

    let update = record.plan(&scratch.join(FILES_DIR), changes, fetched, false)?;
    drop(disk::remove_all(scratch));
    Ok(Some(update))
}

/// Links the inputs at these paths below `work` into the folder, so that no snapshot has their content. Returns the paths
/// that the folder has itself. Call it after [`FolderUpdate::apply`]. Blocks.
///
/// # Errors
/// The disk fails.
pub fn provide_links(
    volume: &Path,
    work: &Path,
    paths: Vec<PathBuf>,
    owner: Option<(u32, u32)>,
) -> Result<Vec<PathBuf>, TreeError> {
    let top = volume.join(FILES_DIR);
    let is_outer = |path: &&PathBuf| !paths.iter().any(|other| other != *path && path.starts_with(other));
    let is_free = |path: &PathBuf| obstacle(&top, path).is_none() && top.join(path).symlink_metadata().is_err();
    let (free, taken): (Vec<_>, _) = paths.iter().filter(is_outer).cloned().partition(is_free);

    let mut record: FolderRecord = read_json(&volume.join(RECORD_FILE))?.unwrap_or_default();
    let earlier = std::mem::replace(&mut record.links, free.into_iter().map(FolderPath).collect());
    if earlier != record.links {
        record.save(volume, owner)?;
    }

    for FolderPath(path) in &record.links {
        disk::make_directories(&top, &top, path.parent().unwrap_or(path), owner).map_err(unwritten(path))?;
        system::symlink(&system::bytes_of(&work.join(path)), &top.join(path)).map_err(unwritten(path))?;
        owner.map_or(Ok(()), |owner| system::set_owner(&top.join(path), owner)).map_err(unwritten(path))?;
    }
    Ok(taken)
}
