//! Saves the files of tasks in a directory, for `exec`, `result` and `batch`.

mod folder;

use super::arrival::{FetchedFile, OverwriteBasis};
use super::decision::{FileVersions, SaveAction, decide};
use super::fetch::{ArrivedDirectory, FileDestination, OutputFiles, not_requested};
use super::sent::sent_files;
use super::trees::sent_in_trees;
use super::{CommandSpec, InputSource, RemovedPaths, SentFile, device_path, hash_of, write_link};
use crate::LocalNode;
use crate::client::{ApiClient, ClientError};
use crate::error::FilesError;
use crate::notices::{NoticeKind, NoticeLog};
use crate::stored::SendOptions;
use crate::system::{self, path_bytes};
use rc_node_base::durable;
use rc_node_base::file_details::{BytePath, FileLink, from_nanoseconds, is_optional_out, out_matches};
use rc_node_base::timestamp::parse_rfc3339;
use rc_node_map::disks::KnownDisks;
use rc_node_model::api::ResultView;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::problem::ErrorCode;
use rc_node_model::removal::files_removed;
use rc_node_model::routes::{NOT_LIVE, RELEASE_BLOB, TASK};
use rc_node_model::task_types::folder::repository_of;
use rc_node_tree::{EntryKind, LocalTree, TreeSelection};
use rc_scheduler::Status;
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// Most files that an error names.
const NAMED_MAX: usize = 5;

/// Saves the files of one or more tasks.
#[derive(Debug)]
pub struct FileSaver<'a> {
    node: &'a LocalNode,
    backup: bool,
    is_confined: bool,
    /// If this process has submitted the tasks: their spec, and the time before it read their files.
    own: Option<(&'a CommandSpec, SystemTime)>,
    /// The date of files that the commands have merely written; `None` for now.
    date: OnceCell<Option<SystemTime>>,
    disks: OnceCell<KnownDisks>,
    state: RefCell<SaveReport>,
}

#[derive(Debug, Default)]
struct SaveReport {
    /// The paths here, with the hashes of their contents.
    files: HashMap<PathBuf, String>,
    /// Results that have not taken their place, and the reasons.
    missing: Vec<String>,
    /// The files that the last command has left. Those of a batch often leave the same ones.
    last_left: Option<Vec<BytePath>>,
    /// The paths that were written since the last sync.
    unsynced: Vec<PathBuf>,
    /// Several tasks have left different files with one name.
    has_clash: bool,
    /// A pattern with wildcards has matched nothing.
    has_optional: bool,
    notices: NoticeLog,
}

impl<'a> FileSaver<'a> {
    /// With `backup`, no content is lost that a command has not seen.
    pub fn new(node: &'a LocalNode, backup: bool) -> Self {
        Self {
            node,
            backup,
            is_confined: false,
            own: None,
            date: OnceCell::new(),
            disks: OnceCell::new(),
            state: RefCell::default(),
        }
    }

    /// For tasks whose files this process has read after `began`. Dates the results back to then if an input was edited
    /// since, because `make` would take them for newer than the edit.
    #[must_use]
    pub const fn of_own(mut self, spec: &'a CommandSpec, began: SystemTime) -> Self {
        self.own = Some((spec, began));
        self
    }

    fn date(&self) -> Option<SystemTime> {
        *self.date.get_or_init(|| {
            let (spec, began) = self.own?;
            spec.ins.iter().any(|input| is_edited_since(self.node, spec.key_of(input), began)).then_some(began)
        })
    }

    fn tell(&self, kind: NoticeKind, text: String) {
        self.state.borrow_mut().notices.tell(self.node.user, (kind, text));
    }

    /// The path here of a result, unless nobody has asked for it.
    fn destination(&self, dir: &SaveTarget<'_>, name: &Path) -> Result<PathBuf, FilesError> {
        let is_asked = |outs: &[String]| outs.iter().any(|out| out_matches(out.as_bytes(), &path_bytes(name)));
        if self.own.is_none_or(|(spec, _)| is_asked(&spec.outs)) && !(dir.is_folder && repository_of(name).is_some()) {
            self.check_inside(dir, name).map(|()| dir.path_of(name))
        } else {
            Err(not_requested(name))
        }
    }

    /// Writes the files of a task below `dir`. A file that cannot be written does not keep the others from it.
    pub async fn save(&self, mut client: ApiClient, view: &ResultView, dir: &Path) -> Result<(), FilesError> {
        let left = OutputFiles::of(view.result.as_deref());
        if view.are_files_removed() && left.blobs().next().is_some() {
            return Err(files_removed(&view.task_id).into());
        }

        let dir = &self.target(&mut client, view, &left, dir).await?;

        // A task that keeps its files names them.
        let is_awaited = view.blobs.is_empty();
        let mut router = |name: &Path, _: Option<&str>| {
            // Before any result changes the inputs.
            self.date();
            let path = self.destination(dir, name)?;
            let disks = self.disks.get_or_init(|| KnownDisks::new(&self.node.data_dir));
            disks.check(path.parent().unwrap_or(&path))?;
            Ok(FileDestination::At(path))
        };
        let fetched = left.fetch(self.node, &mut router).await;
        let mut arrivals = fetched.map_err(|error| if is_awaited { with_release_hint(error) } else { error })?;

        let directories = left.directories()?;
        let removed = self.removed(&left, dir)?;
        let mut existing = existing_names(&arrivals, directories.iter().map(|(name, _)| name.as_path()), dir);
        existing.extend(removed.values().cloned());
        let (seen, began) = self.seen(&mut client, view, existing, dir.dir).await?;
        arrivals.retain(|arrival| !is_second_name(arrival, &seen));

        let links = left.links().iter().filter_map(|link| device_path(&link.path).ok());
        let made = directories.iter().map(|(name, _)| name.clone()).chain(links).map(|name| dir.path_of(&name));
        let paths = RemovedPaths::new(dir.dir, removed.keys().cloned().collect(), &mut arrivals, made);
        let remove = |path: &PathBuf, backs_up| self.remove(&paths, path, seen.get(&removed[path]), backs_up).err();
        let mut missing: Vec<_> = paths.paths(true).filter_map(|path| remove(path, true)).collect();

        let arrived = |(name, attributes): (PathBuf, _)| {
            ArrivedDirectory::new(dir.path_of(&name), attributes, seen.contains_key(&BytePath(path_bytes(&name))))
        };
        let directories: Vec<_> = directories.into_iter().map(arrived).collect();

        let has_unseen = !dir.is_folder
            && arrivals.iter().any(|arrival| !seen.contains_key(&arrival.name) && arrival.path.is_file());
        for mut arrival in arrivals {
            let sent = seen.get(&arrival.name).filter(|_| !removed.contains_key(&arrival.path));
            let is_shared = dir.is_folder && self.is_changed_by_another(&arrival.path, sent);
            let written = match sent {
                Some(sent) if is_shared && sent.blob == arrival.content.blob => Ok(()),
                Some(sent) if is_shared && arrival.keep_added_lines(sent) => self.append(arrival),
                _ => self.write(arrival, sent, began, has_unseen),
            };
            missing.extend(written.err());
        }
        for link in left.links() {
            missing.extend(self.link(link, dir).err().map(|error| error.to_string()));
        }
        let backs_up = self.backup || !missing.is_empty();
        if !backs_up && !removed.is_empty() {
            self.sync()?;
        }
        missing.extend(paths.paths(false).filter_map(|path| remove(path, backs_up)));
        left.directories()?.iter().try_for_each(|(name, _)| self.check_inside(dir, name))?;
        directories.iter().try_for_each(ArrivedDirectory::make)?;
        self.state.borrow_mut().unsynced.extend(directories.into_iter().map(|directory| directory.path));

        let may_release = is_awaited && missing.is_empty();
        self.state.borrow_mut().missing.append(&mut missing);
        self.tell_differences(&left, view, dir);
        if may_release {
            self.sync()?;
            release_blobs(&mut client, &left).await;
        }
        Ok(())
    }

    /// Reads from the command's payload what its results stand for in `dir`.
    async fn target<'d>(
        &self,
        client: &mut ApiClient,
        view: &ResultView,
        left: &OutputFiles,
        dir: &'d Path,
    ) -> Result<SaveTarget<'d>, FilesError> {
        let (results_in, is_folder) = match self.own {
            Some((spec, _)) => (spec.results_in(), spec.folder.is_some()),
            None if !left.are_listed() => (None, false),
            None => {
                let task = client.call(TASK.of(&view.task_id).query(&NOT_LIVE)).await?;
                let payload = CommandPayload::decode(task.payload.as_ref().map_or("", |json| json.get()).as_bytes());
                (payload.details().results_in, !payload.here.is_unset())
            }
        };
        Ok(SaveTarget { dir, results_in: system::file_name(results_in.unwrap_or_default().0).into(), is_folder })
    }

    /// The files that went with a task, of its directories only those with these names; and the time before that.
    async fn seen(
        &self,
        client: &mut ApiClient,
        view: &ResultView,
        mut names: BTreeSet<BytePath>,
        dir: &Path,
    ) -> Result<(BTreeMap<BytePath, SentFile>, SystemTime), FilesError> {
        if names.is_empty() {
            return Ok((BTreeMap::new(), SystemTime::UNIX_EPOCH));
        }

        let task = client.call(TASK.of(&view.task_id).query(&NOT_LIVE)).await?;
        let mut sent = task.payload.as_deref().map(sent_files).unwrap_or_default();
        sent.extend(folder::passed_files(client, &task).await?);
        let submitted = Duration::from_millis(task.submitted_at.as_deref().and_then(parse_rfc3339).unwrap_or(0));

        names.retain(|name| sent.iter().all(|file| file.name != *name || file.tree_bytes.is_some()));
        let mut seen = sent_in_trees(self.node, &sent, &names, dir).await;
        seen.extend(sent.into_iter().map(|file| (file.name.clone(), file)));
        Ok((seen, self.own.map_or(SystemTime::UNIX_EPOCH + submitted, |(_, began)| began)))
    }

    /// Writes a file, or says why it is missing. `sent` went with the command under the same name, after `began`.
    fn write(
        &self,
        mut arrival: FetchedFile,
        sent: Option<&SentFile>,
        began: SystemTime,
        has_unseen: bool,
    ) -> Result<(), String> {
        let path = arrival.path.clone();
        let blob = arrival.content.blob.clone();
        arrival.attributes.modified = arrival.attributes.modified.or(self.date());

        let first = self.state.borrow().files.get(&path).cloned();
        if let Some(first) = first {
            self.state.borrow_mut().has_clash |= first != blob;
            return if first == blob {
                Ok(())
            } else {
                Err(set_aside(arrival, "is already the result of another task"))
            };
        }

        let metadata = fs::metadata(&path).ok().filter(fs::Metadata::is_file);
        // Writing compares the content of a file that the command has not seen.
        let here = match (&metadata, sent) {
            (None, _) => None,
            (Some(_), None) => Some(String::new()),
            (Some(_), Some(_)) => Some(hash_of(&path).unwrap_or_default()),
        };
        let is_edited = metadata.is_some_and(|metadata| system::changed_at(&metadata) > began);
        let versions = FileVersions {
            sent: sent.map(|sent| &*sent.blob),
            here: here.as_deref(),
            result: &blob,
            is_edited,
            has_unseen,
        };
        let basis =
            sent.filter(|sent| versions.here == Some(&sent.blob)).map_or(OverwriteBasis::Unseen, OverwriteBasis::Seen);

        match decide(&versions) {
            SaveAction::SetAside => return Err(set_aside(arrival, "was changed here after it was sent")),
            SaveAction::Leave => {
                let why = "it differs from what was sent, which the command has not changed";
                self.tell(NoticeKind::NotFetched, format!("{} stays: {why}", path.display()));
            }
            action => {
                let backup = arrival.write(basis, self.backup && action == SaveAction::BackUp);
                self.note_written(path, blob, backup.map_err(|error| error.to_string())?, basis);
            }
        }
        Ok(())
    }

    fn link(&self, link: &FileLink, dir: &SaveTarget<'_>) -> Result<(), FilesError> {
        let path = self.destination(dir, &device_path(&link.path)?)?;
        let written = |name: &Path| Some(dir.path_of(name)).filter(|path| self.state.borrow().files.contains_key(path));
        let backup = write_link(link, &path, dir.dir, written)?;
        if !link.hard {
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
        durable::sync_names(self.state.borrow_mut().unsynced.drain(..))
            .map_err(|error| FilesError::file("write", "the results", &error))
    }

    fn tell_differences(&self, left: &OutputFiles, view: &ResultView, dir: &SaveTarget<'_>) {
        left.withheld_notices().for_each(|(kind, text)| self.tell(kind, text));
        for skipped in left.stayed() {
            self.tell(NoticeKind::NotFetched, format!("not fetched: {skipped}"));
        }
        if let Some((kind, text)) = left.older_device(view.device.as_deref()) {
            self.tell(kind, text);
        }
        self.state.borrow_mut().missing.extend(left.gaps().map(str::to_owned));

        let outs = self.own.map_or(&[][..], |(spec, _)| &spec.outs);
        let is_empty = left.blobs().next().is_none() && left.links().is_empty();
        let Some(details) = &left.details else {
            if !outs.is_empty() && is_empty && !dir.is_folder {
                self.tell(NoticeKind::Unmatched, format!("{}: {}", outs.join(", "), why_none(left)));
            }
            return;
        };
        for out in &details.unmatched {
            self.tell(NoticeKind::Unmatched, format!("no file of the command matches --out '{out}'"));
        }
        self.state.borrow_mut().has_optional |= details.unmatched.iter().any(|out| is_optional_out(out.as_bytes()));
        for name in details.removed.iter().filter(|_| !dir.is_folder) {
            self.tell(NoticeKind::NotRemoved, format!("the command has removed its copy of {name}; yours stays"));
        }

        let has_succeeded = view.status() == Some(Status::Completed);
        if let Some(text) = left.leftovers(view).filter(|_| has_succeeded || left.are_listed()) {
            // The user probably means one of these files by the name.
            let missed = details.unmatched.iter().find(|out| !is_optional_out(out.as_bytes()));
            if let Some(out) = missed.filter(|_| has_succeeded && !details.left.is_empty()) {
                self.state.borrow_mut().missing.push(format!("{text}\nif {out} is optional, write --out '{out}*'"));
            } else if self.state.borrow_mut().last_left.replace(details.left.clone()).as_ref() != Some(&details.left) {
                self.tell(NoticeKind::NotFetched, text);
            }
        }
    }

    /// Whether the commands have made files, and nobody has asked for any of them or for optional ones.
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
        let SaveReport { files, mut missing, mut notices, .. } = self.state.into_inner();
        notices.end(self.node.user);

        if missing.len() > NAMED_MAX {
            let more = missing.split_off(NAMED_MAX).len();
            missing.push(format!("and {more} more"));
        }
        let what = format!("some files were not written (written: {})", files.len());
        if missing.is_empty() { Ok(files.len()) } else { Err(FilesError::failed(what, missing.join("\n"), "")) }
    }
}

/// The place for the results of one task.
struct SaveTarget<'a> {
    dir: &'a Path,
    /// The directory on the device that `dir` stands for.
    results_in: PathBuf,
    /// The command has run with `--here`.
    is_folder: bool,
}

impl SaveTarget<'_> {
    fn path_of(&self, name: &Path) -> PathBuf {
        let name = name.strip_prefix(&self.results_in).unwrap_or(name);
        if self.dir == Path::new(".") && name != Path::new("") { name.to_owned() } else { self.dir.join(name) }
    }
}

/// The names of the results that may have gone along: those that are here already, or came back unchanged.
fn existing_names<'a>(
    arrivals: &[FetchedFile],
    directories: impl Iterator<Item = &'a Path>,
    dir: &SaveTarget<'_>,
) -> BTreeSet<BytePath> {
    let files = arrivals.iter().filter(|arrival| arrival.is_unchanged || arrival.path.exists());
    let directories = directories.filter(|name| dir.path_of(name).is_dir());
    files.map(|arrival| arrival.name.clone()).chain(directories.map(|name| BytePath(path_bytes(name)))).collect()
}

/// Lets the cluster delete the blobs of results that are on the disk here.
async fn release_blobs(client: &mut ApiClient, left: &OutputFiles) {
    for blob in left.stored_blobs().collect::<BTreeSet<_>>() {
        // If this fails, the blob stays as long as its task.
        let call = RELEASE_BLOB.of(blob);
        drop(client.request(call.method, &call.uri, None).await);
    }
}

/// Whether a result is only the input `a/b` that went along as `b`, too.
fn is_second_name(arrival: &FetchedFile, sent: &BTreeMap<BytePath, SentFile>) -> bool {
    let ending = [b"/", &arrival.name.0[..]].concat();
    arrival.is_unchanged
        && sent.values().any(|sent| sent.blob == arrival.content.blob && sent.name.0.ends_with(&ending))
}

/// Keeps a result aside, and returns the line that says so.
fn set_aside(arrival: FetchedFile, why: &str) -> String {
    let path = arrival.path.clone();
    match arrival.set_aside() {
        Ok(kept) => format!("{} {why}, so the result is in {}", path.display(), kept.unwrap_or_default().display()),
        Err(error) => error.to_string(),
    }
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

/// Whether a file, or one that goes along with a directory, has a date between `began` and now.
fn is_edited_since(node: &LocalNode, (source, selection): (InputSource, TreeSelection), began: SystemTime) -> bool {
    let Some(path) = source.path() else { return false };
    let is_new = |date: SystemTime| (began..=SystemTime::now()).contains(&date);
    if !path.is_dir() {
        return path.metadata().and_then(|metadata| metadata.modified()).is_ok_and(is_new);
    }
    let mut options = SendOptions { is_confirmed: true, ..SendOptions::default() }.walk(&node.data_dir);
    options.selection = selection;
    LocalTree::walk(path, &options).is_ok_and(|tree| {
        let files = tree.entries().iter().filter(|entry| entry.kind != EntryKind::Directory);
        files.filter_map(|entry| entry.modified_ns).map(from_nanoseconds).any(is_new)
    })
}

/// The notice for a backup.
pub fn backup_notice(path: &Path, backup: &Path, basis: OverwriteBasis<'_>) -> String {
    let why = if matches!(basis, OverwriteBasis::Unseen) { ", which the command has not seen" } else { "" };
    format!("replaced {}{why}; the old one is {}", path.display(), backup.display())
}

/// Explains why a command has left no files.
pub const fn why_none(left: &OutputFiles) -> &'static str {
    if left.are_listed() {
        "no file of the command matches --out"
    } else {
        "no files came back: they do so only if --out named them and the command ended by itself"
    }
}
