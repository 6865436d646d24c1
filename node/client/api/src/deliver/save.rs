//! Saves the files of tasks in a directory, for `exec`, `result` and `batch`.
//!
//! In this module, `left` lists the files that a command has left on its device, and an *arrival* is one of them that was
//! fetched but is not in its place yet. `dir.is_folder` says that the command has run with `--here`. A [`JobReceipt`]
//! records which results have arrived before.

mod here_changes;
mod target;

use super::KnownDisks;
use super::arrival::{FetchedFile, OverwriteBasis};
use super::fetch::{ArrivedDirectory, FileDestination, OutputFiles, not_requested};
use super::plan::{EarlierDelivery, FileHistory};
use super::receipt::JobReceipt;
use super::{FilePlan, FileRecord, InputState, WaitingResults};
use super::{ForeignBuilder, LocalContent, RemovalRefusal, ResultTerms, ResultWriter};
use super::{RemovedPaths, device_path, drop_repeated_results, write_link};
use crate::ClientPolicy;
use crate::LocalNode;
use crate::client::{ApiClient, ClientError};
use crate::describe::{CommandSpec, SentFile};
use crate::error::FilesError;
use crate::notices::{NoticeKind, NoticeLog};
use crate::system::path_bytes;
use rc_node_base::durable;
use rc_node_base::file_details::{BytePath, FileLink, is_optional_out, out_matches};
use rc_node_model::api::ResultView;
use rc_node_model::problem::ErrorCode;
use rc_node_model::routes::RELEASE_BLOB;
use rc_node_model::task::removal::files_removed;
use rc_node_model::task_types::folder::repository_of;
use rc_scheduler::Status;
use std::cell::{OnceCell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use target::SaveTarget;

/// Limit on the files that an error names.
const NAMED_MAX: usize = 5;

/// Saves the files of one or more tasks.
#[derive(Debug)]
pub struct FileSaver<'a> {
    node: &'a LocalNode,
    backup: bool,
    writer: ResultWriter,
    policy: ClientPolicy,
    /// See [`Self::with_implied_dir`].
    is_dir_implied: bool,
    /// The receipt of the latest job.
    receipt: RefCell<Option<HeldReceipt>>,
    /// `None` if no process has waited for the tasks.
    awaited: Option<AwaitedTasks<'a>>,
    /// Whether an input was edited after it was sent. It is found out before the first result is written.
    inputs: OnceCell<InputState>,
    disks: OnceCell<KnownDisks>,
    state: RefCell<SaveReport>,
}

#[derive(Debug)]
struct HeldReceipt {
    job: String,
    receipt: JobReceipt,
}

/// Tasks that a process has submitted and waited for.
#[derive(Clone, Copy, Debug)]
struct AwaitedTasks<'a> {
    /// `None` if another process has submitted them.
    spec: Option<&'a CommandSpec>,
    /// A time before their files were read.
    began: SystemTime,
}

#[derive(Debug, Default)]
struct SaveReport {
    /// The local paths that were written, with the hashes of their contents.
    files: HashMap<PathBuf, String>,
    /// The files that have only got further lines.
    extended: BTreeSet<PathBuf>,
    /// Results that have not taken their place, and the reasons.
    missing: Vec<String>,
    /// The files of the last command that no `--out` matches. The commands of a batch often leave the same ones, which
    /// are then reported only once.
    last_left: Option<Vec<BytePath>>,
    /// The paths that were written since the last sync.
    unsynced: Vec<PathBuf>,
    /// Several tasks have left different files with one name.
    has_clash: bool,
    /// A pattern with wildcards has matched nothing.
    has_optional: bool,
    notices: NoticeLog,
}

/// The outcome of the changes of one command.
struct AppliedChanges {
    /// The names of the results that need no further delivery.
    arrived: Vec<BytePath>,
    missing: Vec<MissingChange>,
}

/// The reason for which one of a command's changes was not made to the local files.
#[derive(Debug, thiserror::Error)]
enum MissingChange {
    #[error(transparent)]
    Failed(#[from] FilesError),
    #[error("{}", set_aside_notice(path, *content, kept))]
    SetAside { path: PathBuf, content: LocalContent, kept: PathBuf },
    #[error("{}", why.notice(path))]
    NotRemoved { path: PathBuf, why: RemovalRefusal },
}

impl<'a> FileSaver<'a> {
    /// With `backup`, originals are kept.
    pub fn new(node: &'a LocalNode, policy: ClientPolicy, backup: bool) -> Self {
        Self {
            node,
            backup,
            writer: ResultWriter::new(node, ".".as_ref(), backup),
            policy,
            is_dir_implied: false,
            receipt: RefCell::default(),
            awaited: None,
            inputs: OnceCell::new(),
            disks: OnceCell::new(),
            state: RefCell::default(),
        }
    }

    /// For tasks whose files this process has read after `began`.
    #[must_use]
    pub const fn of_own(mut self, spec: &'a CommandSpec, began: SystemTime) -> Self {
        self.awaited = Some(AwaitedTasks { spec: Some(spec), began });
        self
    }

    /// For a task that another process has submitted after `began`, and waited for.
    #[must_use]
    pub const fn awaited_since(mut self, began: SystemTime) -> Self {
        self.awaited = Some(AwaitedTasks { spec: None, began });
        self
    }

    /// For a user who has named no directory. Results that were edited after an earlier delivery stay, and files are removed
    /// only in the folder of their job.
    #[must_use]
    pub const fn with_implied_dir(mut self) -> Self {
        self.is_dir_implied = true;
        self
    }

    /// Opens and locks the receipt for these results, if they have one. Releases the receipt of another job first.
    fn receipt(&self, dir: &SaveTarget<'_>) -> Option<RefMut<'_, JobReceipt>> {
        let job = dir.receipt_id()?;
        let mut held = self.receipt.borrow_mut();
        held.take_if(|held| held.job != job);
        if held.is_none() {
            *held = JobReceipt::open(self.node, &job).ok().map(|receipt| HeldReceipt { job, receipt });
        }
        RefMut::filter_map(held, |held| held.as_mut().map(|held| &mut held.receipt)).ok()
    }

    fn spec(&self) -> Option<&'a CommandSpec> {
        self.awaited?.spec
    }

    /// The paths of the files that were written so far.
    pub fn written(&self) -> BTreeSet<BytePath> {
        self.state.borrow().files.keys().map(|path| BytePath::of(path)).collect()
    }

    /// Sets the job id that `undo` records, unless it is set already. The default is the id of the first task.
    pub fn name_job(&self, id: &str) {
        let job = &mut self.writer.journal().header.job;
        if job.is_empty() {
            id.clone_into(job);
        }
    }

    fn tell(&self, kind: NoticeKind, text: String) {
        self.state.borrow_mut().notices.tell(self.node.user, (kind, text));
    }

    /// The local path of a result. Fails for a result that was not requested.
    fn destination(&self, dir: &SaveTarget<'_>, name: &Path) -> Result<PathBuf, FilesError> {
        let matches_name = |out: &String| out_matches(out.as_bytes(), &path_bytes(name));
        let is_requested = self.spec().is_none_or(|spec| spec.outs.iter().any(matches_name));
        if !is_requested || (dir.is_folder && repository_of(name).is_some()) {
            return Err(not_requested(name));
        }

        self.check_inside(dir, name)?;
        Ok(dir.path_of(name))
    }

    /// Decides where a result goes, and checks that the disk of that path is mounted.
    fn route(&self, dir: &SaveTarget<'_>, name: &Path) -> Result<FileDestination, FilesError> {
        let path = self.destination(dir, name)?;
        let disks = self.disks.get_or_init(|| KnownDisks::new(&self.node.data_dir));
        disks.check(path.parent().unwrap_or(&path)).map_err(crate::describe::MapError::from)?;
        Ok(FileDestination::At(path))
    }

    /// Writes the files of a task below `dir`. If one file cannot be written, the others still are.
    pub async fn save(&self, mut client: ApiClient, view: &ResultView, dir: &Path) -> Result<(), FilesError> {
        let saved = self.fetch_and_write(client.another(), view, dir).await;
        // Starting again is safe, because the node is only needed before the first file changes.
        if matches!(&saved, Err(FilesError::Node(error)) if error.is_node_away()) && client.wait_for_restart().await {
            return self.fetch_and_write(client, view, dir).await;
        }
        saved
    }

    async fn fetch_and_write(&self, mut client: ApiClient, view: &ResultView, dir: &Path) -> Result<(), FilesError> {
        let left = OutputFiles::of(view.result.as_deref());
        if view.are_files_removed() && left.blobs().next().is_some() {
            return Err(files_removed(&view.task_id).into());
        }

        let dir = &mut SaveTarget::new(&mut client, view, &left, dir, self.awaited).await?;
        self.name_job(&view.task_id);
        // This locks the receipt, which stays locked in `self.receipt`; only the borrow is dropped. The writer's lock must
        // come second, or this process could deadlock with one that holds the receipt and needs the writer's lock.
        drop(self.receipt(dir));

        // Only a task that keeps its files lists their blobs. Other tasks, such as those of `exec`, have them only until
        // the waiting client has fetched and released them.
        let are_blobs_temporary = view.blobs.is_empty();
        let fetched = left.fetch(self.node, &mut |name, _| self.route(dir, name)).await;
        let mut arrivals =
            fetched.map_err(|error| if are_blobs_temporary { with_release_hint(error) } else { error })?;
        self.date(&mut arrivals, &left, view, dir);

        let directories = left.directories()?;
        let removed = self.removed(&left, dir)?;
        let mut existing = existing_names(&arrivals, directories.iter().map(|(name, _)| name.as_path()), dir);
        existing.extend(removed.values().cloned());
        let seen = dir.seen(self.node, &mut client, existing).await?;
        arrivals.retain(|arrival| !is_second_name(arrival, &seen));

        let builder = if dir.is_folder { ForeignBuilder::of(&mut client, view, &arrivals).await } else { None };
        let folder = dir.is_folder.then(|| dir.dir.to_owned());
        let terms = ResultTerms { folder, are_named: dir.are_named, links: dir.hints.links.clone(), builder };

        // The turn holds the writer's lock until it is dropped.
        let turn = left.are_listed().then(|| self.writer.begin(&left, terms));
        self.begin_delivery(view, dir, &arrivals);
        let AppliedChanges { arrived, missing } = self.apply(&left, dir, arrivals, &removed, &seen)?;
        match self.receipt(dir) {
            Some(mut receipt) if missing.is_empty() => receipt.note_completion(view),
            Some(mut receipt) => receipt.note_files(view, &arrived),
            None => {}
        }
        drop(turn);

        if missing.is_empty() && !dir.is_in_batch() {
            WaitingResults::remove(self.node, &view.task_id);
        }
        let may_release = are_blobs_temporary && missing.is_empty();
        self.state.borrow_mut().missing.extend(missing.iter().map(ToString::to_string));
        self.tell_differences(&left, view, dir);
        // The results must be on the disk before the cluster may delete its copies.
        if may_release {
            self.sync()?;
            release_blobs(&mut client, &left).await;
        }
        Ok(())
    }

    /// Reads from the receipt which results an earlier delivery has written, and records that this delivery begins.
    fn begin_delivery(&self, view: &ResultView, dir: &mut SaveTarget<'_>, arrivals: &[FetchedFile]) {
        if dir.earlier != EarlierDelivery::Unknown {
            return;
        }
        let Some(mut receipt) = self.receipt(dir) else { return };

        dir.earlier = receipt.earlier(view);
        let names = arrivals.iter().map(|arrival| &arrival.name);
        dir.arrived_before.extend(names.filter(|name| receipt.has_file(view, name)).cloned());
        receipt.note_beginning(view);
    }

    /// Makes the changes of one command, in this order: removals that are in the way, files, links, the other removals,
    /// and directories.
    fn apply(
        &self,
        left: &OutputFiles,
        dir: &SaveTarget<'_>,
        mut arrivals: Vec<FetchedFile>,
        removed: &BTreeMap<PathBuf, BytePath>,
        seen: &BTreeMap<BytePath, SentFile>,
    ) -> Result<AppliedChanges, FilesError> {
        drop_repeated_results(&mut arrivals, left, |arrival| dir.is_log(arrival));
        let directories = left.directories()?;
        let links = left.links().iter().filter_map(|link| device_path(&link.path).ok());
        let made = directories.iter().map(|(name, _)| name.clone()).chain(links).map(|name| dir.path_of(&name));
        let paths = RemovedPaths::new(dir.dir, removed.keys().cloned().collect(), &mut arrivals, made);

        let mut missing = Vec::new();
        for path in paths.in_the_way() {
            // No result is written yet.
            let is_complete = false;
            missing.extend(self.remove(&paths, path, seen.get(&removed[path]), is_complete).err());
        }

        let mut arrived_directories = Vec::new();
        for (name, attributes) in directories {
            let is_seen = seen.contains_key(&BytePath(path_bytes(&name)));
            arrived_directories.push(ArrivedDirectory::new(dir.path_of(&name), attributes, is_seen));
        }

        let mut arrived = Vec::new();
        for arrival in arrivals {
            let name = arrival.name.clone();
            // A sent file that the command has removed is not what this result replaces.
            let sent = if removed.contains_key(&arrival.path) { None } else { seen.get(&name) };
            match self.deliver(arrival, sent, dir) {
                Ok(()) => arrived.push(name),
                Err(why) => missing.push(why),
            }
        }
        for link in left.links() {
            missing.extend(self.link(link, dir).err().map(MissingChange::Failed));
        }

        let is_complete = missing.is_empty();
        // Without backups, the results must be on the disk before the files that they were made from are removed.
        if !self.backup && !removed.is_empty() {
            self.sync()?;
        }
        for path in paths.not_in_the_way() {
            missing.extend(self.remove(&paths, path, seen.get(&removed[path]), is_complete).err());
        }

        for (name, _) in left.directories()? {
            self.check_inside(dir, &name)?;
        }
        for directory in &arrived_directories {
            directory.make(&mut self.writer.journal())?;
        }
        self.state.borrow_mut().unsynced.extend(arrived_directories.into_iter().map(|directory| directory.path));
        Ok(AppliedChanges { arrived, missing })
    }

    /// Plans and writes one result. `sent` is the file that was sent with the command under the same name.
    fn deliver(
        &self,
        mut arrival: FetchedFile,
        sent: Option<&SentFile>,
        dir: &SaveTarget<'_>,
    ) -> Result<(), MissingChange> {
        let path = arrival.path.clone();
        let blob = arrival.content.blob.clone();
        let other_result = self.other_result(&path, sent, dir);

        let is_log = dir.is_log(&arrival);
        // The log of a batch has the lines of other commands, too, so naming the directory does not fetch it again.
        let is_shared_log = is_log && dir.is_in_batch();
        let record = FileRecord {
            history: other_result.as_deref().map_or(FileHistory::Unrecorded, FileHistory::OtherResult),
            basis: sent.map_or(OverwriteBasis::Unseen, OverwriteBasis::Seen),
            earlier: dir.earlier_of(&arrival),
            is_log,
            is_edited: dir.is_edited(&path),
            is_rewritten: dir.is_rewritten(&path),
            is_asked_again: !self.is_dir_implied && !is_shared_log,
            is_earlier_result: false,
        };

        let plan = self.writer.plan(&mut arrival, &record);
        let backup = self.writer.carry_out(arrival, plan)?;

        match plan {
            FilePlan::Write(basis) | FilePlan::BackUp(basis) => self.note_written(path, blob, backup, basis),
            FilePlan::Append | FilePlan::AppendNewLines => self.note_appended(path),
            FilePlan::SetAside(content) => return self.note_set_aside(path, content, backup.unwrap_or_default()),
            FilePlan::Leave(reason) => {
                if let Some((kind, text)) = reason.notice(&path) {
                    self.tell(kind, text);
                }
            }
        }
        Ok(())
    }

    /// The hash of the result that another command has written to this path, if it competes with this command's result.
    /// With `--here`, a result that was an input of this command does not compete, and is forgotten.
    fn other_result(&self, path: &Path, sent: Option<&SentFile>, dir: &SaveTarget<'_>) -> Option<String> {
        let files = &mut self.state.borrow_mut().files;
        if dir.is_folder && files.get(path) == sent.map(|sent| &sent.blob) {
            files.remove(path);
        }
        files.get(path).cloned()
    }

    fn note_appended(&self, path: PathBuf) {
        if self.state.borrow().files.contains_key(&path) {
            let text = format!("{} has the lines that several commands have added", path.display());
            self.tell(NoticeKind::Differs, text);
        }

        let mut state = self.state.borrow_mut();
        state.extended.insert(path.clone());
        state.unsynced.push(path);
    }

    fn note_set_aside(&self, path: PathBuf, content: LocalContent, kept: PathBuf) -> Result<(), MissingChange> {
        self.state.borrow_mut().has_clash |= content == LocalContent::OtherResult;
        if content.is_conflict() {
            return Err(MissingChange::SetAside { path, content, kept });
        }

        self.tell(NoticeKind::BackedUp, set_aside_notice(&path, content, &kept));
        Ok(())
    }

    fn link(&self, link: &FileLink, dir: &SaveTarget<'_>) -> Result<(), FilesError> {
        let path = self.destination(dir, &device_path(&link.path)?)?;
        let written = |name: &Path| Some(dir.path_of(name)).filter(|path| self.state.borrow().files.contains_key(path));
        let backup = write_link(&self.writer, link, &path, dir.dir, written)?;
        if !link.hard {
            // A link has its target in place of a hash. The basis only keeps "not seen" out of the notice for a backup.
            self.note_written(path, link.target.to_string(), backup, OverwriteBasis::Truncated);
        }
        Ok(())
    }

    fn note_written(&self, path: PathBuf, content: String, backup: Option<PathBuf>, basis: OverwriteBasis<'_>) {
        if let Some(backup) = backup {
            self.tell(NoticeKind::BackedUp, backup_notice(&path, &backup, basis));
        }
        let mut state = self.state.borrow_mut();
        state.unsynced.push(path.clone());
        state.files.insert(path, content);
    }

    fn sync(&self) -> Result<(), FilesError> {
        let paths = std::mem::take(&mut self.state.borrow_mut().unsynced);
        // The journal of `undo` is synced with the results, if there are any.
        let journal = paths.first().map(|_| self.writer.journal().path());
        durable::sync_names(paths.into_iter().chain(journal))
            .map_err(|error| FilesError::file("write", "the results", &error))
    }

    fn tell_differences(&self, left: &OutputFiles, view: &ResultView, dir: &SaveTarget<'_>) {
        for (kind, text) in left.withheld_notices() {
            self.tell(kind, text);
        }
        for skipped in left.stayed() {
            self.tell(NoticeKind::NotFetched, format!("not fetched: {skipped}"));
        }
        self.state.borrow_mut().missing.extend(left.gaps());

        let outs = self.spec().map_or(&[][..], |spec| &spec.outs);
        let is_empty = left.blobs().next().is_none() && left.links().is_empty();
        let Some(details) = &left.details else {
            // Without details, as when the device has not looked for files, the unmatched patterns are not known.
            if !outs.is_empty() && is_empty && !dir.is_folder {
                self.tell(NoticeKind::Unmatched, format!("{}: {}", outs.join(", "), why_none(left)));
            }
            return;
        };

        for out in &details.unmatched {
            self.tell(NoticeKind::Unmatched, format!("no file of the command matches --out '{out}'"));
        }
        self.state.borrow_mut().has_optional |= details.unmatched.iter().any(|out| is_optional_out(out.as_bytes()));
        if !dir.is_folder {
            for name in &details.removed {
                self.tell(NoticeKind::NotRemoved, format!("the command has removed its copy of {name}; yours stays"));
            }
        }

        self.tell_leftovers(left, view);
    }

    /// Reports the files that the command has left and that no `--out` matches.
    fn tell_leftovers(&self, left: &OutputFiles, view: &ResultView) {
        let Some(details) = &left.details else { return };
        let Some(text) = left.leftovers(view) else { return };
        let has_succeeded = view.status() == Some(Status::Completed);
        if !has_succeeded && !left.are_listed() {
            return;
        }

        // With a required `--out` that matches nothing, the user probably meant one of these files.
        let missed = details.unmatched.iter().find(|out| !is_optional_out(out.as_bytes()));
        if let Some(out) = missed
            && has_succeeded
            && !details.left.is_empty()
        {
            self.state.borrow_mut().missing.push(format!("{text}\nif {out} is optional, write --out '{out}*'"));
            return;
        }

        let previous = self.state.borrow_mut().last_left.replace(details.left.clone());
        if previous.as_ref() != Some(&details.left) {
            self.tell(NoticeKind::NotFetched, text);
        }
    }

    /// Whether no file was written although the commands have made some, which no `--out` matches. `false` if a pattern
    /// with wildcards has matched nothing, because such a pattern is optional.
    pub fn has_only_leftovers(&self) -> bool {
        let state = self.state.borrow();
        state.files.is_empty() && state.last_left.is_some() && !state.has_optional
    }

    /// Whether several tasks have left different files with one name.
    pub fn has_clash(&self) -> bool {
        self.state.borrow().has_clash
    }

    /// Waits until the files are on the disk. Returns their number, unless some are missing.
    pub fn end(self) -> Result<usize, FilesError> {
        self.sync()?;
        let SaveReport { files, extended, mut missing, mut notices, .. } = self.state.into_inner();
        let files = BTreeSet::from_iter(files.into_keys().chain(extended));
        notices.end(self.node.user);

        if missing.is_empty() {
            return Ok(files.len());
        }

        if missing.len() > NAMED_MAX {
            let more = missing.split_off(NAMED_MAX).len();
            missing.push(format!("and {more} more"));
        }
        let what = format!("some files were not written (written: {})", files.len());
        Err(FilesError::failed(what, missing.join("\n"), ""))
    }
}

/// The names of the results that may have been sent with the command: they exist locally, or came back unchanged.
fn existing_names<'a>(
    arrivals: &[FetchedFile],
    directories: impl Iterator<Item = &'a Path>,
    dir: &SaveTarget<'_>,
) -> BTreeSet<BytePath> {
    let files = arrivals.iter().filter(|arrival| arrival.is_unchanged || arrival.path.exists());
    let directories = directories.filter(|name| dir.path_of(name).is_dir());
    files.map(|arrival| arrival.name.clone()).chain(directories.map(|name| BytePath(path_bytes(name)))).collect()
}

/// Lets the cluster delete the blobs of results that are on the local disk.
async fn release_blobs(client: &mut ApiClient, left: &OutputFiles) {
    for blob in left.stored_blobs().collect::<BTreeSet<_>>() {
        // If this fails, the blob stays as long as its task.
        let call = RELEASE_BLOB.of(blob);
        drop(client.request(call.method, &call.uri, None).await);
    }
}

/// An input `a/b` may also be provided as `b` on the device. Whether a result is such a `b`, untouched by the command.
fn is_second_name(arrival: &FetchedFile, sent: &BTreeMap<BytePath, SentFile>) -> bool {
    let ending = [b"/", &arrival.name.0[..]].concat();
    arrival.is_unchanged
        && sent.values().any(|sent| sent.blob == arrival.content.blob && sent.name.0.ends_with(&ending))
}

fn with_release_hint(mut error: FilesError) -> FilesError {
    if let FilesError::Node(ClientError::Problem(problem)) = &mut error
        && matches!(ErrorCode::from_word(&problem.code), Some(ErrorCode::BlobMissing | ErrorCode::NotFound))
    {
        let hint = "written files of exec and map stay only while there is room; run the command again, or wait for its \
                    device if that is offline";
        problem.hint = Some(hint.into());
    }
    error
}

/// The notice for a result that is in `kept`, because the local file at `path` stays.
fn set_aside_notice(path: &Path, content: LocalContent, kept: &Path) -> String {
    let why = content.objection().unwrap_or(match content {
        LocalContent::OtherResult => "is already the result of another task",
        _ => "was changed here after it was sent",
    });
    format!("{} {why}, so the result is in {}", path.display(), kept.display())
}

/// The notice for a backup.
pub fn backup_notice(path: &Path, backup: &Path, basis: OverwriteBasis<'_>) -> String {
    let why = if matches!(basis, OverwriteBasis::Unseen) { ", which the command has not seen" } else { "" };
    format!("replaced {}{why}; the old one is {}", path.display(), backup.display())
}

/// The notice for a removed file that has a backup.
pub fn removal_notice(path: &Path, backup: &Path) -> String {
    format!("removed {}, and kept it as {}", path.display(), backup.display())
}

/// Explains why a command has left no files.
pub const fn why_none(left: &OutputFiles) -> &'static str {
    if left.are_listed() {
        "no file of the command matches --out"
    } else {
        "no files came back: they do so only if --out named them and the command ended by itself"
    }
}
