//! `--here` for services and schedules: puts the folder into a volume of their name, refuses an update that would replace
//! the program's files, and brings those files home.

use crate::args::CommandFlags;
use crate::catalog::breakage;
use crate::describe::command_files::CommandFiles;
use crate::error::{CliError, ExitKind};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::stored::NodeBlobs;
use rc_node_base::durable::{self, PRIVATE, Survives};
use rc_node_base::suggest::nearest;
use rc_node_client::ShortHash;
use rc_node_client::deliver::move_to_backup;
use rc_node_client::describe::input::{InputSource, NamedInput};
use rc_node_client::{ClientPolicy, FilesError};
use rc_node_model::api::ScheduleView;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::routes::{SCHEDULE, SERVICE, SNAPSHOT_VOLUME, VOLUME, VOLUMES};
use rc_node_model::task::request::TaskRequest;
use rc_node_model::task_types::volume::VolumeUse;
use rc_node_tree::kept::{self, FETCHED_FILE, FILES_DIR, FetchedFiles, RECORD_FILE, named, read_json};
use rc_node_tree::{BACKUP_DIR, TreeError, TreeFailure, UnpackOptions, find_entries, unpack};
use rc_scheduler::{BlobHash, shell_word};
use std::fs;
use std::path::{Path, PathBuf};

/// The directory in the data directory with the [`FetchedFiles`] of each folder.
const FOLDERS_DIR: &str = "folders";

/// The kind of the thing that keeps a folder.
#[derive(Clone, Copy)]
pub(crate) enum FolderUser {
    Service,
    Schedule,
}

fn notice(text: &str) {
    ProgressReporter::stderr().notice(&format!("rc-node: {text}"));
}

fn hash_of(blob: &str) -> Result<BlobHash, CliError> {
    blob.parse().map_err(|_| CliError::usage(format!("{blob:?} is not the hash of a blob"), ""))
}

/// The file that says what a directory has got from a volume. It exists once either has got the other's files.
struct FetchNotes(PathBuf);

impl FetchNotes {
    fn of(paths: &NodePaths, volume: &str, dir: &Path) -> Result<Self, CliError> {
        let real = dir.canonicalize().map_err(|error| CliError::file("read", dir.display(), &error))?;
        let key = ShortHash::of(&[volume.as_bytes(), real.as_os_str().as_encoded_bytes()].join(&0));
        Ok(Self(paths.data_dir.join(FOLDERS_DIR).join(String::from(key))))
    }

    fn read(&self) -> Result<Option<FetchedFiles>, FilesError> {
        Ok(read_json(&self.0)?)
    }

    fn write(&self, fetched: &FetchedFiles) -> Result<(), CliError> {
        fs::create_dir_all(self.0.with_file_name(""))
            .and_then(|()| durable::replace(&self.0, &serde_json::to_vec(fetched)?, PRIVATE, Survives::PowerCut))
            .map_err(|error| CliError::file("write", self.0.display(), &error))
    }
}

/// With `--here`, adds the volume of a service or schedule to its flags.
pub(crate) fn add_volume(flags: &mut CommandFlags, name: &str) -> Result<(), CliError> {
    if !flags.here {
        return Ok(());
    }
    if flags.volume.is_some() || flags.checkpoint.is_some() || !flags.outs.is_empty() {
        let hint = format!("leave them out; `rc-node volume get {}` fetches its files", shell_word(name));
        return Err(CliError::usage(
            "--here keeps the whole directory, without --volume, --checkpoint and --out",
            hint,
        ));
    }

    let entry = format!("{name}:{FILES_DIR}");
    if !VolumeUse::parse(&entry).is_ok_and(|volume| volume.dir == Path::new(FILES_DIR)) {
        let what = format!("--here keeps the directory in a volume, which cannot be named {name:?}");
        return Err(CliError::usage(what, "choose a name of letters, digits and -"));
    }
    flags.volume = Some(entry);
    Ok(())
}

/// The volume in which a command keeps its folder.
fn volume_of(files: &CommandFiles) -> Option<String> {
    Some(VolumeUse::parse(files.spec.volume.as_ref().filter(|_| files.spec.keeps_folder())?).ok()?.name)
}

/// The volume of a schedule's command.
pub(crate) fn volume_of_schedule(view: &ScheduleView) -> Option<String> {
    let task: TaskRequest = serde_json::from_str(view.task.as_ref()?.get()).ok()?;
    Some(VolumeUse::of(&CommandPayload::decode(task.payload.get().as_bytes()))?.name)
}

/// Prepares a service or a schedule. Fails if it keeps its folder, and that cannot take the user's changes.
pub(crate) async fn prepare(
    paths: &NodePaths,
    session: &NodeSession,
    files: &mut CommandFiles,
    user: FolderUser,
) -> Result<(), CliError> {
    let mut client = session.client.another();
    let Some(name) = volume_of(files) else {
        if files.spec.folder.is_some() {
            let hint = "give the input a name, as in --data ../model:model, or start in the directory above";
            return Err(CliError::usage("a kept directory has nothing above it", hint));
        }
        return files.prepare(paths, &mut client, ClientPolicy::STORED_WORK, true).await.map(drop);
    };
    let is_taken = match user {
        FolderUser::Service => {
            client.call(SCHEDULE.of(&name)).await.is_ok_and(|it| volume_of_schedule(&it).as_ref() == Some(&name))
        }
        FolderUser::Schedule => {
            client.call(SERVICE.of(&name)).await.is_ok() && client.call(VOLUME.of(&name)).await.is_ok()
        }
    };
    if is_taken {
        return Err(CliError::usage(
            format!("a service and a schedule cannot share the volume {name}"),
            "choose another name",
        ));
    }

    let notes = FetchNotes::of(paths, &name, ".".as_ref())?;
    // If the volume's device is away, it compares the files when it is back.
    drop(client.call(SNAPSHOT_VOLUME.of(&name)).await);
    let (snapshots, fetched) = match client.call(VOLUME.of(&name)).await.map_err(CliError::from) {
        Err(error) if error.exit == ExitKind::NotFound => Default::default(),
        view => (view?.snapshots, notes.read()?.unwrap_or_default()),
    };
    notes.write(&fetched)?;

    let source = InputSource::Bytes(crate::describe::request::to_json(&fetched).into());
    files.spec.drop_inputs_of_folder(&files.stager);
    files.spec.ins.push(NamedInput { source, name: FETCHED_FILE.to_owned(), typed: None });
    files.stager.add(&files.spec)?;
    files.prepare(paths, &mut client, ClientPolicy::STORED_WORK, true).await?;

    let goes_on = match snapshots.iter().find(|snapshot| !snapshot.set_aside) {
        Some(snapshot) => check_update(paths, files, &name, &snapshot.blob, &fetched).await?,
        None => false,
    };
    let state = if goes_on { "keeps the files that it has written" } else { "keeps its copy of this directory" };
    notice(&format!("{name} {state}; to fetch its changes: rc-node volume get {}", shell_word(&name)));
    Ok(())
}

/// Tries the update on a snapshot, so that a conflict stops no program. Returns whether the snapshot has a folder.
async fn check_update(
    paths: &NodePaths,
    files: &CommandFiles,
    name: &str,
    snapshot: &str,
    fetched: &FetchedFiles,
) -> Result<bool, CliError> {
    let mut payload = CommandPayload::default();
    files.fill(&mut payload, false);
    let folder = payload.files.read().into_iter().flatten().find(|file| file.directory == Some(true));
    let root = hash_of(&folder.map(|folder| folder.blob).unwrap_or_default())?;

    let dir = paths.data_dir.join(FOLDERS_DIR);
    let scratch = tempfile::tempdir_in(&dir).map_err(|error| CliError::file("write to", dir.display(), &error))?;
    let word = shell_word(name);
    let update = match kept::find_conflicts(&NodeBlobs(paths), root, hash_of(snapshot)?, fetched, scratch.path()).await
    {
        Err(TreeFailure::Tree(TreeError::Invalid(why))) => {
            let hint = format!(
                "choose another name; or fetch the files with `rc-node volume get {word} DIR`, and remove the volume"
            );
            return Err(CliError::new(
                ExitKind::Failed,
                format!("the volume {name} cannot keep this directory"),
                why,
                hint,
            ));
        }
        update => update?,
    };
    let Some(update) = update else { return Ok(false) };

    if !update.conflicts.is_empty() {
        let why = format!("both you and the program have changed {}", named(&update.conflicts));
        let hint = format!(
            "`rc-node volume get {word}` brings the program's version here, and keeps yours aside; copy yours back if it \
             should win, and add it again. Files that .rcignore names are left to the program"
        );
        return Err(CliError::new(ExitKind::Failed, format!("{name} was not updated"), why, hint));
    }
    if !update.deleted.is_empty() {
        notice(&format!(
            "this directory lacks {}, so the update deletes what you have sent of that",
            named(&update.deleted)
        ));
    }
    if !update.spared.is_empty() {
        notice(&format!("the program has changed {}, so its version stays", named(&update.spared)));
    }
    Ok(true)
}

/// Whether a snapshot has a kept folder.
pub(crate) async fn is_kept(paths: &NodePaths, snapshot: &str) -> bool {
    let Ok(root) = hash_of(snapshot) else { return false };
    find_entries(&NodeBlobs(paths), root, |path| path == RECORD_FILE.as_bytes())
        .await
        .is_ok_and(|found| !found.is_empty())
}

/// Makes a directory with the volume that has the stored `files` in place of the folder of a `snapshot`.
pub(crate) async fn with_files(paths: &NodePaths, snapshot: &str, files: &str) -> Result<tempfile::TempDir, CliError> {
    let dir = paths.data_dir.join(FOLDERS_DIR);
    let scratch = fs::create_dir_all(&dir).and_then(|()| tempfile::tempdir_in(&dir));
    let scratch = scratch.map_err(|error| CliError::file("write to", dir.display(), &error))?;
    kept::unflatten(&NodeBlobs(paths), hash_of(files)?, hash_of(snapshot)?, scratch.path()).await?;
    Ok(scratch)
}

/// Fetches a snapshot if it has a kept folder, and returns whether it has. Only one that `is_current` may change a
/// directory with files.
pub(crate) async fn fetch(
    paths: &NodePaths,
    name: &str,
    snapshot: &str,
    dir: &Path,
    is_current: bool,
) -> Result<bool, CliError> {
    let root = hash_of(snapshot)?;
    let entries = find_entries(&NodeBlobs(paths), root, |_| true).await?;
    if entries.iter().all(|entry| entry.path != RECORD_FILE.as_bytes()) {
        return Ok(false);
    }

    let unwritten = |error| CliError::file("write", dir.display(), &error);
    fs::create_dir_all(dir).map_err(unwritten)?;
    let notes = FetchNotes::of(paths, name, dir)?;
    let is_empty = fs::read_dir(dir).map_err(unwritten)?.flatten().all(|entry| entry.file_name() == BACKUP_DIR);
    let earlier = notes.read()?.filter(|_| !is_empty && is_current);
    if !is_empty && earlier.is_none() {
        let why = if is_current {
            format!("{name} was not added from there")
        } else {
            "the snapshot may be older than its files".to_owned()
        };
        return Err(CliError::new(
            ExitKind::Usage,
            format!("{} is not empty", dir.display()),
            why,
            "name a new directory",
        ));
    }

    // The directory of backups is on the same disk, and is never sent.
    let backups = dir.join(BACKUP_DIR);
    let copy = fs::create_dir_all(&backups).and_then(|()| tempfile::tempdir_in(&backups)).map_err(unwritten)?;
    unpack(&NodeBlobs(paths), root, copy.path(), UnpackOptions::default()).await?;
    let report = kept::bring_home(copy.path(), &entries, dir, earlier, move_to_backup).map_err(FilesError::from)?;
    notes.write(&report.fetched)?;
    drop(fs::remove_dir(backups));

    let withheld = Vec::from_iter(report.withheld);
    let lists = [
        ("fetched", &report.written),
        ("removed, and kept in .rc-node-backup:", &report.removed),
        ("only a new directory gets the changes in", &withheld),
    ];
    for (what, paths) in lists.iter().filter(|(_, paths)| !paths.is_empty() && !is_empty) {
        notice(&format!("{what} {}", named(paths)));
    }
    for repository in &report.repositories_left_alone {
        notice(&format!(
            "the repository {} stays as it is, because the program's commits cannot be taken over safely; to get them and its files: rc-node volume get {} NEW-DIR",
            dir.join(repository).components().as_path().display(),
            shell_word(name)
        ));
    }
    for (path, backup) in &report.displaced {
        notice(&format!("you had changed {}, too; your version is now {}", path.display(), backup.display()));
    }
    Ok(true)
}

/// Warns before a command gets a new volume whose name may be mistyped, or before a `service` gives up the volume that it has.
/// Asks at a terminal; a script goes on.
pub(crate) async fn confirm_choice(
    session: &mut NodeSession,
    entry: Option<&str>,
    service: Option<&str>,
) -> Result<(), CliError> {
    let (wanted, dir) = entry.and_then(|entry| VolumeUse::parse(entry).ok()).map(|it| (it.name, it.dir)).unzip();
    if wanted.is_none() && service.is_none() {
        return Ok(());
    }
    // A node that cannot tell has no volumes, or refuses the command.
    let mut others = session.client.call(VOLUMES.call()).await.unwrap_or_default();
    let is_known = others.extract_if(.., |volume| Some(&volume.name) == wanted.as_ref()).count() > 0;

    if let Some((name, dir)) = wanted.as_ref().zip(dir.as_ref())
        && !is_known
        && dir.is_relative()
        && dir.read_dir().is_ok_and(|mut entries| entries.next().is_some())
    {
        ProgressReporter::stderr().notice(&format!(
            "rc-node: the new volume {name} starts empty, without the files that {0}/ has here; `rc-node volume put {name} {0}` brings them, and so does --here in place of --volume",
            dir.display()
        ));
    }

    if let Some((first, second)) = dir.as_ref().and_then(|dir| dir.to_str()?.split_once(',')) {
        notice(&format!("{first},{second} is one directory; for several parts, write {first},./{second}"));
    }

    let user = service.map(|name| format!("service {name}"));
    let warning = if let Some(left) = others.iter().find(|volume| user.is_some() && volume.used_by == user) {
        format!("the service will no longer get the volume {}, which has its files", left.name)
    } else if let Some(new) = wanted
        && !is_known
        && dir != Some(rc_node_tree::kept::FILES_DIR.into())
        && let Some(near) = nearest(&new, others.iter().map(|volume| volume.name.as_str()))
    {
        format!("the volume {new} is new and empty; there is one named {near}")
    } else {
        return Ok(());
    };
    ProgressReporter::stderr().notice(&format!("rc-node: {warning}"));
    breakage::ask()
}
