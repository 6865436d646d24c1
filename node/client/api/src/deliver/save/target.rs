//! Reads from a task where its results belong, and which files its command has *seen*, that is, which were sent with
//! it.

use super::AwaitedTasks;
use super::here_changes::passed_files;
use crate::LocalNode;
use crate::client::ApiClient;
use crate::deliver::InputState;
use crate::deliver::plan::EarlierDelivery;
use crate::deliver::trees::sent_in_trees;
use crate::deliver::{FetchedFile, OutputFiles};
use crate::describe::guess::appended_files;
use crate::describe::input::InputSource;
use crate::describe::sent_files;
use crate::describe::{CommandSpec, SentFile};
use crate::error::FilesError;
use crate::prepare::InputKey;
use crate::stored::SendOptions;
use crate::system;
use rc_node_base::calendar::timestamp::parse_rfc3339;
use rc_node_base::file_details::{BytePath, FolderHints, from_nanoseconds};
use rc_node_model::api::{ResultView, TaskDetail};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::routes::{NOT_LIVE, TASK};
use rc_node_model::task_types::folder::ALL_CHANGES;
use rc_node_tree::{EntryKind, LocalTree, TreeSelection};
use rc_scheduler::BatchId;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// The place for the results of one task.
pub(super) struct SaveTarget<'a> {
    pub(super) dir: &'a Path,
    /// The directory on the device that `dir` stands for.
    pub(super) results_in: PathBuf,
    /// The command has run with `--here`.
    pub(super) is_folder: bool,
    /// The details that were sent with the folder of `--here`, such as its links.
    pub(super) hints: FolderHints,
    /// The user has named the results with `--out`.
    pub(super) are_named: bool,
    /// The time from before the command's files were read until its end was known locally.
    pub(super) time: Range<SystemTime>,
    /// The files on the device that the command line names only after `>>`.
    logs: BTreeSet<PathBuf>,
    /// Whether the results of this task were written to `dir` before.
    pub(super) earlier: EarlierDelivery,
    /// The results that an incomplete delivery has written.
    pub(super) arrived_before: BTreeSet<BytePath>,
    /// The absolute path of the folder of `--here` on the submitter's device.
    origin: Option<PathBuf>,
    /// `None` if the device has not looked for result files.
    task: Option<TaskDetail>,
}

impl<'a> SaveTarget<'a> {
    /// `left` describes the files that the command has left on its device. The node is asked for the task only if the
    /// device has looked for such files.
    pub(super) async fn new(
        client: &mut ApiClient,
        view: &ResultView,
        left: &OutputFiles,
        dir: &'a Path,
        awaited: Option<AwaitedTasks<'_>>,
    ) -> Result<Self, FilesError> {
        let ended = SystemTime::now();
        let task =
            if left.are_listed() { Some(client.call(TASK.of(&view.task_id).query(&NOT_LIVE)).await?) } else { None };
        let json = task.as_ref().and_then(|task| task.payload.as_ref()).map_or("", |json| json.get());
        let payload = CommandPayload::decode(json.as_bytes());
        let details = payload.details();

        let submitted = task.as_ref().and_then(|task| parse_rfc3339(task.submitted_at.as_deref()?)).unwrap_or(0);
        let submitted_at = SystemTime::UNIX_EPOCH + Duration::from_millis(submitted);
        let began = awaited.map_or(submitted_at, |awaited| awaited.began);
        // A task with an idempotency key may be an old one, and the results of a batch may have been fetched already.
        let is_first_time = awaited.is_some()
            && task.as_ref().is_some_and(|task| task.idempotency_key.is_none() && task.batch.is_none());

        let spec = awaited.and_then(|awaited| awaited.spec);
        let results_in = spec.map_or(details.results_in, CommandSpec::results_in).unwrap_or_default().to_path();
        let is_folder = spec.map_or(!payload.here.is_unset(), |spec| spec.folder.is_some());
        let outs = payload.out.clone().read();
        // Without `--out`, `--here` adds a pattern for all changes. That pattern is not the user's.
        let are_named = outs.iter().flatten().any(|out| results_in.join(ALL_CHANGES) != Path::new(out));

        Ok(Self {
            dir,
            is_folder,
            hints: details.folder,
            are_named,
            results_in,
            time: began..ended,
            logs: appended_files(&payload),
            earlier: if is_first_time { EarlierDelivery::Never } else { EarlierDelivery::Unknown },
            arrived_before: BTreeSet::new(),
            origin: payload.here.clone().read().map(|origin| origin.path),
            task,
        })
    }

    /// The local path for the result that has the path `name` on the device.
    pub(super) fn path_of(&self, name: &Path) -> PathBuf {
        let name = name.strip_prefix(&self.results_in).unwrap_or(name);
        if self.dir == Path::new(".") && name != Path::new("") { name.to_owned() } else { self.dir.join(name) }
    }

    /// The files that were sent with the task. Inside of directories that were sent, only `names` are looked up.
    pub(super) async fn seen(
        &self,
        node: &LocalNode,
        client: &mut ApiClient,
        mut names: BTreeSet<BytePath>,
    ) -> Result<BTreeMap<BytePath, SentFile>, FilesError> {
        let Some(task) = self.task.as_ref() else { return Ok(BTreeMap::new()) };
        if names.is_empty() {
            return Ok(BTreeMap::new());
        }

        let mut sent = task.payload.as_deref().map(sent_files).unwrap_or_default();
        sent.extend(passed_files(client, task).await?);

        // A name that was sent as a single file need not be looked up in the directories.
        names.retain(|name| sent.iter().all(|file| file.name != *name || file.tree_bytes.is_some()));
        let mut seen = sent_in_trees(node, &sent, &names, self.dir).await;
        seen.extend(sent.into_iter().map(|file| (file.name.clone(), file)));
        Ok(seen)
    }

    /// Whether a local file has changed in any way after the task's files were read.
    pub(super) fn is_edited(&self, path: &Path) -> bool {
        path.metadata().is_ok_and(|metadata| system::changed_at(&metadata) > self.time.start)
    }

    /// Whether the content of a local file was written after the task's files were read.
    pub(super) fn is_rewritten(&self, path: &Path) -> bool {
        path.metadata().and_then(|metadata| metadata.modified()).is_ok_and(|date| date >= self.time.start)
    }

    /// The id of the job or single task whose receipt covers these results. A receipt records which results have
    /// arrived in the current directory. Only commands with `--here` and tasks of a batch have one.
    pub(super) fn receipt_id(&self) -> Option<String> {
        let is_here = self.dir.canonicalize().ok()? == Path::new(".").canonicalize().ok()?;
        if !is_here || !(self.is_folder || self.is_in_batch()) {
            return None;
        }

        let task = self.task.as_ref()?;
        let batch = task.batch.as_ref().and_then(|batch| batch.batch_id.parse().ok());
        Some(batch.map_or_else(|| task.task_id.clone(), |batch| BatchId::whole(batch).to_string()))
    }

    /// The folder in which the command has run, if it is still there, and the results go to another directory.
    pub(super) fn other_folder(&self) -> Option<&Path> {
        let origin = self.origin.as_deref()?;
        (origin.canonicalize().ok()? != self.dir.canonicalize().ok()?).then_some(origin)
    }

    pub(super) fn is_in_batch(&self) -> bool {
        self.task.as_ref().is_some_and(|task| task.batch.is_some())
    }

    /// Whether this one result was written to `dir` before.
    pub(super) fn earlier_of(&self, result: &FetchedFile) -> EarlierDelivery {
        if self.arrived_before.contains(&result.name) { EarlierDelivery::Complete } else { self.earlier }
    }

    /// Whether the command only appends to this file with `>>`.
    pub(super) fn is_log(&self, result: &FetchedFile) -> bool {
        self.logs.contains(&result.name.to_path())
    }

    /// Whether an input was edited after it was sent.
    pub(super) fn input_state(&self, node: &LocalNode, spec: Option<&CommandSpec>) -> InputState {
        let inputs = match spec {
            Some(spec) => Vec::from_iter(spec.ins.iter().map(|input| spec.key_of(input))),
            None if self.is_folder => {
                let source = InputSource::Path(self.dir.to_owned());
                vec![InputKey { source, selection: TreeSelection::Data.into_folder() }]
            }
            None => Vec::new(),
        };
        InputState::of_dates(self.time.start, inputs.into_iter().flat_map(|input| dates_of(node, input)))
    }
}

/// The date of a file, or the dates of the files that are sent with a directory.
fn dates_of(node: &LocalNode, InputKey { source, selection }: InputKey) -> Vec<SystemTime> {
    let Some(path) = source.path() else { return Vec::new() };
    if !path.is_dir() {
        return Vec::from_iter(path.metadata().and_then(|metadata| metadata.modified()));
    }

    let mut options = SendOptions { is_confirmed: true, ..SendOptions::default() }.walk(&node.data_dir);
    options.selection = selection;
    let Ok(tree) = LocalTree::walk(path, &options) else { return Vec::new() };
    let files = tree.entries().iter().filter(|entry| entry.kind != EntryKind::Directory);
    files.filter_map(|entry| entry.modified_ns).map(from_nanoseconds).collect()
}
