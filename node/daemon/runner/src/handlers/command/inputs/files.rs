//! Copies files into a command's work directory before it starts, and tells afterwards what it has done to them.

mod folder_state;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use rc_scheduler::BlobRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};

use rc_node_base::archive::{self, ArchiveEntry};
use rc_node_base::disks::disk_space::{COMMAND_SPARE_BYTES, file_system_space};
use rc_node_base::file_details::{MODE_BITS, from_nanoseconds, to_nanoseconds};
use rc_node_base::units::show_size;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::{CheckedCommand, InputFile, path_below};
use rc_node_model::task_types::folder::CommandFolder;
use rc_node_sandbox::directory::{FileKind, FileStatus};
use rc_node_sandbox::{PlacedPath, TaskUser};
use rc_node_store::blobs::BlobRepository;

use super::borrowed::BorrowedInputs;
use super::data::placement::{DataMethod, DataPlacement, DataUsage, command_text};
use super::folder_copy::{FolderAlias, IdleFolders, LentFolder, SharedMount};
use super::trees::copy_trees;
use crate::handlers::command::confinement::home::{self, TaskDirs};
use crate::handlers::command::supervision::watch::DISK_LIMIT;
use crate::handlers::command::system;

/// How much older a copy without a date is made than it is. The system's clock for files moves in steps, and within one
/// step a change would leave the same time.
const OLDER: Duration = Duration::from_secs(1);

/// A file as the command found it.
#[derive(Debug)]
pub(crate) struct CopiedInput {
    /// `None` for a file from the payload, an archive or a directory.
    pub(crate) blob: Option<BlobRef>,
    /// Whether it came inside the payload.
    pub(crate) is_inline: bool,
    pub(crate) mark: FileStatus,
    /// The mode that it came with, if that is known.
    mode: Option<u32>,
    /// While the file is open, no new one gets its inode.
    pub(super) open: Option<File>,
    /// Its type, if it came with a directory.
    pub(crate) in_tree: Option<FileKind>,
    /// Whether the file came with the folder of `--here`.
    pub(crate) is_of_folder: bool,
}

impl CopiedInput {
    const fn single(mark: FileStatus, mode: Option<u32>) -> Self {
        Self { blob: None, is_inline: false, mark, mode, open: None, in_tree: None, is_of_folder: false }
    }

    fn of_tree(mark: FileStatus) -> Self {
        Self { in_tree: Some(mark.kind), ..Self::single(mark, mark.mode) }
    }

    pub(crate) fn is_unchanged(&self, now: &FileStatus) -> bool {
        self.mark == *now
    }

    /// Whether its name belongs to another file now.
    pub(crate) fn is_replaced(&self, now: &FileStatus) -> bool {
        self.mark.inode != now.inode || self.in_tree.is_some_and(|given| given != now.kind)
    }
}

/// A work directory as the command found it. Paths are below it.
pub(crate) struct WorkDirSnapshot {
    pub(crate) dirs: TaskDirs,
    pub(crate) user: Option<TaskUser>,
    pub(crate) umask: u32,
    /// A warm process works in it. Its tasks are too short to search for files that nobody has asked for.
    pub(crate) is_reused: bool,
    /// When the directory was made, by the clock for files, in nanoseconds since 1970.
    pub(crate) began_ns: i64,
    pub(crate) files: BTreeMap<PathBuf, CopiedInput>,
    /// With their modes.
    pub(crate) directories: BTreeMap<PathBuf, u32>,
    /// The dates of the directories, if any came with dates.
    pub(crate) directory_dates: BTreeMap<PathBuf, i64>,
    /// The paths of read-only data, which are neither inputs to compare nor outputs.
    pub(crate) data_paths: BTreeSet<PathBuf>,
    pub(crate) data_usage: DataUsage,
    /// The copy of a volume's files. The command may change it, and nothing in it is a result.
    pub(crate) snapshot_dir: Option<PathBuf>,
    /// The data to mount, as the command sees it, each with its mount point.
    pub(crate) data_mounts: Vec<(PathBuf, PathBuf)>,
    /// The files with secrets, which are neither.
    pub(crate) secret_files: BTreeSet<PathBuf>,
    /// The files with the secrets that have absolute paths.
    pub(crate) placed_secrets: Vec<PlacedPath>,
    /// The caches, whose files are outputs only for a pattern that begins with their path.
    pub(crate) cache_dirs: Vec<PathBuf>,
    /// Its path is among the `data_paths`.
    pub(crate) volume: Option<std::sync::Arc<super::volume::CommandVolume>>,
    /// The home directory in that volume, if it is not mounted.
    pub(crate) kept_home: Option<PathBuf>,
    /// The command's home directory as the node sees it, which may be in that volume.
    #[cfg(unix)]
    pub(crate) home_dir: PathBuf,
    /// The path of the folder below the work directory, if it is in that volume.
    #[cfg(unix)]
    pub(crate) kept_folder_dir: Option<PathBuf>,
    #[cfg(target_os = "linux")]
    pub(crate) side_mounts: Option<super::side_mounts::SideMounts>,
    #[cfg(target_os = "linux")]
    pub(crate) view: Option<std::sync::Arc<super::local_view::LocalView>>,
    #[cfg(unix)]
    pub(crate) image: Option<rc_node_software::InstalledImage>,
    /// The directory of that image, if the command starts there.
    pub(crate) image_dir: Option<PathBuf>,
    /// The home directory of that image's user, if the command gets it.
    pub(crate) image_home: Option<PathBuf>,
    /// The command has not asked for those two directories, and may have been written for the task's own.
    pub(crate) are_image_dirs_optional: bool,
    /// Its next start is in the task's own directories.
    pub(crate) skips_image_dirs: AtomicBool,
    /// The folder of `--here`, its copy, and its absolute path.
    pub(crate) folder: Option<CommandFolder>,
    pub(crate) lent_folder: Option<std::sync::Arc<LentFolder>>,
    pub(crate) alias: Option<FolderAlias>,
    /// Exists while a command runs whose folder has links to directories.
    pub(crate) shared_mount: Option<SharedMount>,
    pub(crate) links: Vec<super::folder_copy::links::RestoredLink>,
    pub(super) copied_twins: super::twins::CopiedTwins,
    /// The changes that no search finds, each with the reason.
    pub(crate) stranded: Vec<String>,
    pub(crate) placeholders: Option<crate::handlers::command::diagnosis::placeholders::CommandPlaceholders>,
    /// The programs of the user's shell that the command certainly starts, and this device lacks.
    pub(crate) lacked: BTreeSet<String>,
    pub(crate) silenced: crate::handlers::command::diagnosis::silenced::SilencedPrograms,
    pub(crate) witnesses: Option<crate::handlers::command::diagnosis::witnesses::CommandWitnesses>,
    /// Files that the command has not touched are no outputs.
    pub(crate) skips_unchanged: bool,
    pub(crate) borrowed: BorrowedInputs,
    /// The length of the files that were copied in.
    pub(crate) bytes: u64,
}

pub(crate) fn not_copied(error: io::Error) -> TaskError {
    let is_twin = cfg!(windows) && error.kind() == io::ErrorKind::AlreadyExists;
    let twin = if is_twin { "; Windows takes names that differ only in case for the same" } else { "" };
    let message = format!("cannot copy a file of `in` into the work directory: {error}{twin}");
    TaskError::new(ErrorClass::ResourceExhausted, message)
}

/// Copies the files of `in` into the work directory, and places `data` beside them. The directory is new, so
/// no other process has changed it yet.
pub(crate) async fn copy_inputs(
    ctx: &TaskContext,
    dirs: &TaskDirs,
    payload: &CheckedCommand,
    (data, folders): (Vec<DataPlacement>, &IdleFolders),
    user: Option<TaskUser>,
    umask: u32,
) -> Result<WorkDirSnapshot, TaskError> {
    let work = &dirs.work;
    let mut inputs = WorkDirSnapshot::new(dirs.clone(), user, umask).map_err(not_copied)?;
    inputs.skips_unchanged = payload.skips_unchanged || payload.folder.is_some();
    let has_trees = !payload.input_trees.is_empty();
    // Other commands run as the same user, and could put a link in the way of a copy that takes long.
    let has_links = !payload.links.is_empty() || !payload.twins.is_empty();
    let locked = if has_trees || !data.is_empty() || has_links { user } else { None };
    locked.map_or(Ok(()), |_| system::take_back(work)).map_err(not_copied)?;
    let mut trees = payload.input_trees.clone();
    if let Some(folder) = &payload.folder {
        inputs = Box::pin(folders.lend(ctx, folder, inputs)).await?;
        trees.retain(|tree| Some(tree) != folder.tree.as_ref());
        let inner = trees.iter().map(|tree| &tree.path).filter(|path| !folder.dir().starts_with(path));
        let files = payload.input_files.iter().map(|file| &file.path).chain(data.iter().map(|data| &data.path));
        let mut paths = inner.chain(files).chain(payload.links.iter().map(|(path, _)| path));
        paths.try_for_each(|path| inputs.vacate(path)).map_err(not_copied)?;
    }
    if !has_trees {
        for (path, mode) in &payload.directories {
            inputs.make_directories(path, *mode).map_err(not_copied)?;
        }
    }
    for placement in &data {
        inputs.reserve(placement).map_err(not_copied)?;
    }
    for file in &payload.input_files {
        if let Some(content) = &file.inline {
            // Writing a few KiB takes less time than waking another thread.
            inputs.make_room_for(ctx, content.len() as u64)?;
            inputs.copy_in(&content[..], file).map_err(not_copied)?;
            continue;
        }

        let blob = ctx.blob(file.blob).await?;
        let file = file.clone();
        inputs.make_room(ctx, &blob)?;
        let store = ctx.blobs().and_then(|blobs| blobs.repository()).cloned();
        let copy = move || inputs.bring_in(&blob, &file, store.as_ref()).map(|()| inputs);
        inputs = tokio::task::spawn_blocking(copy).await.map_err(io::Error::other).flatten().map_err(not_copied)?;
    }
    if let Some(archive) = payload.input_archive {
        let blob = ctx.blob(archive).await?;
        inputs.make_room(ctx, &blob)?;
        inputs.unpack(&blob).await.map_err(not_copied)?;
    }
    if has_trees {
        if !trees.is_empty() {
            inputs = copy_trees(ctx, &trees, inputs).await?;
        }
        for (path, mode) in &payload.directories {
            // A tree may have a link in this place, or a read-only directory above it.
            if !path.ancestors().any(|above| inputs.files.contains_key(above)) {
                let made = inputs.make_directories(path, *mode);
                made.or_else(|error| if error.kind() == io::ErrorKind::PermissionDenied { Ok(()) } else { Err(error) })
                    .map_err(not_copied)?;
            }
        }
    }
    for (path, target) in &payload.links {
        inputs.add_link(path, target).map_err(not_copied)?;
    }

    if !data.is_empty() {
        inputs = complete_data(ctx, payload, data, inputs).await?;
    }
    // Symbolic links need a privilege on Windows.
    if dirs.is_nested() && cfg!(unix) {
        home::link_inputs(&inputs, payload).map_err(not_copied)?;
    }

    inputs.secret_files.extend(payload.secrets.iter().filter_map(|secret| secret.file.clone()));
    inputs.secret_files.iter().for_each(|path| drop(inputs.files.remove(path)));
    inputs.link_twins(&payload.twins).map_err(not_copied)?;
    system::hand_over(work, locked).map_err(not_copied)?;
    Ok(inputs)
}

/// Replaces the links that keep the places of `data`.
async fn complete_data(
    ctx: &TaskContext,
    payload: &CheckedCommand,
    data: Vec<DataPlacement>,
    mut inputs: WorkDirSnapshot,
) -> Result<WorkDirSnapshot, TaskError> {
    let is_input = |path: &Path| inputs.files.get(path).is_some_and(|file| file.mark.kind == FileKind::Regular);
    let text = command_text(payload, &inputs.dirs.work, is_input);
    let mut placements = Vec::new();
    for placement in data {
        placements.extend(placement.for_command(ctx, &inputs.dirs.work, &text).await);
    }

    let complete = move || {
        for placement in placements {
            if placement.method == DataMethod::Mount {
                inputs.data_mounts.push((placement.seen.clone(), placement.path.clone()));
            }
            inputs.borrowed.copies.extend(placement.complete(&inputs.dirs.work, &mut inputs.data_usage)?);
        }
        Ok(inputs)
    };
    tokio::task::spawn_blocking(complete).await.map_err(io::Error::other).flatten().map_err(not_copied)
}

impl WorkDirSnapshot {
    pub(crate) fn new(dirs: TaskDirs, user: Option<TaskUser>, umask: u32) -> io::Result<Self> {
        let began_ns = to_nanoseconds(fs::metadata(&dirs.work)?.modified()?).unwrap_or(0);
        let files = BTreeMap::new();
        let directories = BTreeMap::new();
        Ok(Self {
            #[cfg(unix)]
            home_dir: dirs.home.clone(),
            dirs,
            user,
            umask,
            is_reused: false,
            began_ns,
            files,
            directories,
            directory_dates: BTreeMap::new(),
            data_paths: BTreeSet::new(),
            data_usage: DataUsage::default(),
            snapshot_dir: None,
            data_mounts: Vec::new(),
            secret_files: BTreeSet::new(),
            placed_secrets: Vec::new(),
            cache_dirs: Vec::new(),
            volume: None,
            kept_home: None,
            #[cfg(unix)]
            kept_folder_dir: None,
            #[cfg(target_os = "linux")]
            side_mounts: None,
            #[cfg(target_os = "linux")]
            view: None,
            #[cfg(unix)]
            image: None,
            image_dir: None,
            image_home: None,
            are_image_dirs_optional: false,
            skips_image_dirs: AtomicBool::new(false),
            folder: None,
            lent_folder: None,
            alias: None,
            shared_mount: None,
            links: Vec::new(),
            copied_twins: super::twins::CopiedTwins::default(),
            stranded: Vec::new(),
            placeholders: None,
            lacked: BTreeSet::new(),
            silenced: Default::default(),
            witnesses: None,
            skips_unchanged: false,
            borrowed: BorrowedInputs::default(),
            bytes: 0,
        })
    }

    /// The directory of the image in which the command starts next, if any.
    pub(crate) fn start_in_image(&self) -> Option<PathBuf> {
        self.image_dir.clone().filter(|_| !self.skips_image_dirs.load(Ordering::Relaxed))
    }

    /// The home directory in the image that the command gets next, if any.
    pub(crate) fn home_in_image(&self) -> Option<PathBuf> {
        self.image_home.clone().filter(|_| !self.skips_image_dirs.load(Ordering::Relaxed))
    }

    /// Whether an entry is read-only data, and not a file that the command has put in place of the link to it.
    pub(crate) fn is_data(&self, path: &Path, status: &FileStatus) -> bool {
        let is_read_only = status.mode.is_none_or(|mode| status.kind == FileKind::Link || mode & 0o222 == 0);
        self.data_paths.contains(path) && is_read_only || self.snapshot_dir.as_deref() == Some(path)
    }

    /// Whether a search is worthwhile although nobody has asked for files.
    pub(crate) fn may_have_results(&self) -> bool {
        let has_files = || fs::read_dir(&self.dirs.work).is_ok_and(|mut entries| entries.next().is_some());
        !self.is_reused && (has_files() || self.dirs.has_files_outside())
    }

    /// The mode of a directory that nobody has chosen one for.
    pub(crate) const fn directory_mode(&self) -> u32 {
        MODE_BITS & !self.umask
    }

    /// The mode of a file. Windows has none, so a file goes back with the one that it came with, or the usual one.
    pub(crate) fn file_mode(&self, path: &Path, about: &FileStatus) -> u32 {
        about.mode.or_else(|| self.files.get(path)?.mode).unwrap_or(0o666 & !self.umask)
    }

    /// Refuses a blob whose copy would exceed the task's limit or fill the disk.
    fn make_room(&mut self, ctx: &TaskContext, blob: &Path) -> Result<(), TaskError> {
        self.make_room_for(ctx, fs::metadata(blob).map_err(not_copied)?.len())
    }

    pub(crate) fn make_room_for(&mut self, ctx: &TaskContext, bytes: u64) -> Result<(), TaskError> {
        let max = ctx.limits().disk_bytes_max;
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes > max {
            let message = format!("the files of `in` take more than {}, which {DISK_LIMIT}", show_size(max));
            return Err(TaskError::new(ErrorClass::ResourceExhausted, message));
        }
        let room = file_system_space(&self.dirs.work).map_or(u64::MAX, |(_, free)| free);
        if bytes.saturating_add(COMMAND_SPARE_BYTES) > room {
            return Err(not_copied(io::ErrorKind::StorageFull.into()));
        }
        Ok(())
    }

    /// Gives a new file or directory to the command's user.
    fn hand_over(&self, path: &Path, mode: u32) -> io::Result<()> {
        system::set_mode(path, mode)?;
        system::hand_over(path, self.user)
    }

    /// Makes a directory with this mode, and those above it.
    pub(crate) fn make_directories(&mut self, path: &Path, mode: Option<u32>) -> io::Result<()> {
        let mut dir = PathBuf::new();
        for part in path.components() {
            dir.push(part);
            if !self.directories.contains_key(&dir) {
                // The node has to put files into it.
                let mode = mode.filter(|_| dir == path).unwrap_or(self.directory_mode()) & MODE_BITS | 0o700;
                fs::create_dir(self.dirs.work.join(&dir))?;
                self.hand_over(&self.dirs.work.join(&dir), mode)?;
                self.directories.insert(dir.clone(), mode);
            }
        }
        Ok(())
    }

    fn reserve(&mut self, data: &DataPlacement) -> io::Result<()> {
        self.make_directories(data.path.parent().unwrap_or(Path::new("")), None)?;
        self.data_paths.insert(data.path.clone());
        self.data_usage.files += 1;
        data.reserve(&self.dirs.work)
    }

    /// Makes a symbolic link, unless an input has its path.
    fn add_link(&mut self, path: &Path, target: &[u8]) -> io::Result<()> {
        if self.files.contains_key(path) {
            return Ok(());
        }
        self.make_directories(path.parent().unwrap_or(Path::new("")), None)?;
        system::symlink(target, &self.dirs.work.join(path))?;

        let mark = FileStatus::at(&self.dirs.work.join(path))?;
        self.files.insert(path.to_owned(), CopiedInput::single(mark, None));
        Ok(())
    }

    fn create(&mut self, path: &Path) -> io::Result<File> {
        self.make_directories(path.parent().unwrap_or(Path::new("")), None)?;
        system::create_private(&self.dirs.work.join(path))
    }

    /// Creates a file that the node writes for the command to read.
    #[cfg(unix)]
    pub(crate) fn create_own(&mut self, path: &Path) -> io::Result<File> {
        let file = self.create(path)?;
        file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o644))?;
        Ok(file)
    }

    /// Gives a file that is written its mode and date, and notes it.
    fn finish(&mut self, path: &Path, file: &File, mode: u32, modified: SystemTime) -> io::Result<&mut CopiedInput> {
        // Some file systems keep no dates.
        drop(file.set_modified(modified));
        // The node has to read it afterwards.
        self.hand_over(&self.dirs.work.join(path), mode & MODE_BITS | 0o400)?;
        let copied = CopiedInput::single(FileStatus::of(file)?, Some(mode & MODE_BITS));
        Ok(self.files.entry(path.to_owned()).or_insert(copied))
    }

    /// Borrows the file of a blob from the store, or copies it.
    fn bring_in(&mut self, blob: &Path, input: &InputFile, store: Option<&BlobRepository>) -> io::Result<()> {
        self.make_directories(input.path.parent().unwrap_or(Path::new("")), None)?;
        let path = self.dirs.work.join(&input.path);
        let lent = match store {
            Some(store) if cfg!(unix) && path.symlink_metadata().is_err() => store.lend(&input.blob, &path),
            _ => None,
        };
        let Some(file) = lent else { return self.copy_in(File::open(blob)?, input) };

        self.note_input(&file, file.metadata()?.len(), input)?;
        self.borrowed.blobs.push(input.blob);
        Ok(())
    }

    fn copy_in(&mut self, mut content: impl io::Read, input: &InputFile) -> io::Result<()> {
        let mut file = self.create(&input.path)?;
        let bytes = io::copy(&mut content, &mut file)?;
        self.note_input(&file, bytes, input)
    }

    fn note_input(&mut self, file: &File, bytes: u64, input: &InputFile) -> io::Result<()> {
        let usual = if input.executable { 0o777 } else { 0o666 } & !self.umask;
        let mode = input.details.mode.unwrap_or(usual) | if input.executable { 0o100 } else { 0 };
        let modified = input.details.modified_ns.map_or_else(|| SystemTime::now() - OLDER, from_nanoseconds);
        // A program that is open for writing cannot be started.
        // On Windows, it could not be replaced either, and no number of a file is used twice.
        let open =
            (input.details.linked && cfg!(unix)).then(|| File::open(self.dirs.work.join(&input.path))).transpose()?;
        let copied = self.finish(&input.path, file, mode, modified)?;

        *copied = CopiedInput {
            blob: input.inline.is_none().then_some(BlobRef { hash: input.blob, bytes }),
            is_inline: input.inline.is_some(),
            mark: copied.mark,
            mode: copied.mode,
            open,
            in_tree: None,
            is_of_folder: false,
        };
        Ok(())
    }

    /// Notes all that was put into the work directory by other means than this type.
    pub(crate) fn note_trees(&mut self) -> io::Result<()> {
        let mut open = vec![PathBuf::new()];
        while let Some(dir) = open.pop() {
            for entry in fs::read_dir(self.dirs.work.join(&dir))? {
                let path = dir.join(entry?.file_name());
                if self.data_paths.contains(&path) {
                    continue;
                }

                let mark = FileStatus::at(&self.dirs.work.join(&path))?;
                if mark.kind == FileKind::Directory {
                    self.directories.insert(path.clone(), mark.mode.unwrap_or(self.directory_mode()));
                    self.directory_dates.insert(path.clone(), mark.modified_ns);
                    open.push(path);
                } else {
                    self.files.entry(path).or_insert(CopiedInput::of_tree(mark));
                }
            }
        }
        Ok(())
    }

    async fn unpack(&mut self, blob: &Path) -> io::Result<()> {
        let mut source = BufReader::new(tokio::fs::File::open(blob).await?);
        while let Some(ArchiveEntry { path, bytes, mode, modified_ns }) = ArchiveEntry::read(&mut source).await? {
            let path =
                path_below(&path).ok_or_else(|| io::Error::other("its archive has a path that leads outside"))?;
            self.vacate(&path)?;
            let mut file = tokio::fs::File::from_std(self.create(&path)?);
            tokio::io::copy(&mut (&mut source).take(bytes), &mut file).await?;
            file.flush().await?;
            archive::skip_padding(&mut source, bytes).await?;
            self.finish(&path, &file.into_std().await, mode, from_nanoseconds(modified_ns))?;
        }
        Ok(())
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use rc_node_base::file_details::FileDetails;
    use rc_scheduler::BlobHash;
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    /// A change to a file, its name, and whether it replaces the file.
    type Change<'a> = (&'a str, bool, &'a dyn Fn(&Path));

    #[test]
    fn a_copied_file_is_known_again_until_it_is_changed() {
        let dir = tempfile::tempdir().unwrap();
        let blob = dir.path().join("blob");
        let work = dir.path().join("work");
        fs::write(&blob, "text").unwrap();
        fs::create_dir(&work).unwrap();
        let stat = |file: &Path| FileStatus::at(file).unwrap();
        let changes: [Change<'_>; 6] = [
            ("written in place", false, &|file| fs::write(file, "next").unwrap()),
            ("renamed over", true, &|file| {
                fs::write(file.with_extension("new"), "text").unwrap();
                fs::rename(file.with_extension("new"), file).unwrap();
            }),
            ("removed and made again", true, &|file| {
                fs::remove_file(file).unwrap();
                fs::write(file, "text").unwrap();
            }),
            ("longer", false, &|file| fs::write(file, "text and more").unwrap()),
            ("private", false, &|file| fs::set_permissions(file, PermissionsExt::from_mode(0o600)).unwrap()),
            ("dated back", false, &|file| {
                let changed = || fs::metadata(file).map(|about| (about.ctime(), about.ctime_nsec())).unwrap();
                let before = changed();
                let date = fs::metadata(file).unwrap().modified().unwrap();
                // Until the file system's clock moves on, the change leaves no trace.
                while changed() == before {
                    fs::write(file, "next").unwrap();
                    File::options().write(true).open(file).unwrap().set_modified(date).unwrap();
                }
            }),
        ];
        let mut inputs = WorkDirSnapshot::new(TaskDirs::single(&work), None, 0o022).unwrap();
        for (what, replaces, change) in changes {
            let details = FileDetails { linked: true, ..FileDetails::default() };
            let file = InputFile {
                path: format!("d/{what}").into(),
                blob: BlobHash([7; 32]),
                inline: None,
                executable: false,
                details,
            };
            inputs.copy_in(File::open(&blob).unwrap(), &file).unwrap();
            let copied = &inputs.files[&file.path];
            let path = work.join(&file.path);
            assert_eq!(copied.blob, Some(BlobRef { hash: file.blob, bytes: 4 }), "{what}");
            assert!(copied.is_unchanged(&stat(&path)), "{what}");
            change(&path);
            assert!(!copied.is_unchanged(&stat(&path)), "{what}");
            assert_eq!(copied.is_replaced(&stat(&path)), replaces, "{what}");
        }
    }
}
