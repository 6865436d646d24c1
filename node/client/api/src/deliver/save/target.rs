//! Reads from a task where its results belong, and what its command has seen.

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
use crate::stored::SendOptions;
use crate::system;
use rc_node_base::file_details::{BytePath, FolderHints, from_nanoseconds};
use rc_node_base::timestamp::parse_rfc3339;
use rc_node_model::api::{ResultView, TaskDetail};
use rc_node_model::command_payload::CommandPayload;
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
    pub(super) hints: FolderHints,
    /// It has `--out`.
    pub(super) are_named: bool,
    /// From before its files were read until its end was known here.
    pub(super) time: Range<SystemTime>,
    /// The files on the device that its line names only after `>>`.
    logs: BTreeSet<PathBuf>,
    pub(super) earlier: EarlierDelivery,
    /// The results that an incomplete delivery has written.
    pub(super) arrived_before: BTreeSet<BytePath>,
    /// The folder of `--here`.
    origin: Option<PathBuf>,
    task: Option<TaskDetail>,
}

impl<'a> SaveTarget<'a> {
    /// `own` is that of the [`FileSaver`](super::FileSaver).
    pub(super) async fn new(
        client: &mut ApiClient,
        view: &ResultView,
        left: &OutputFiles,
        dir: &'a Path,
        own: Option<(Option<&CommandSpec>, SystemTime)>,
    ) -> Result<Self, FilesError> {
        let ended = SystemTime::now();
        let task =
            if left.are_listed() { Some(client.call(TASK.of(&view.task_id).query(&NOT_LIVE)).await?) } else { None };
        let json = task.as_ref().and_then(|task| task.payload.as_ref()).map_or("", |json| json.get());
        let payload = CommandPayload::decode(json.as_bytes());
        let details = payload.details();

        let submitted = task.as_ref().and_then(|task| parse_rfc3339(task.submitted_at.as_deref()?)).unwrap_or(0);
        let (spec, began) = own.unwrap_or((None, SystemTime::UNIX_EPOCH + Duration::from_millis(submitted)));
        let (results_in, is_folder) = spec
            .map_or((details.results_in, !payload.here.is_unset()), |spec| (spec.results_in(), spec.folder.is_some()));
        let results_in = results_in.unwrap_or_default().to_path();
        let is_first_time =
            own.is_some() && task.as_ref().is_some_and(|task| task.idempotency_key.is_none() && task.batch.is_none());
        Ok(Self {
            dir,
            is_folder,
            hints: details.folder,
            are_named: payload
                .out
                .clone()
                .read()
                .iter()
                .flatten()
                .any(|out| results_in.join(ALL_CHANGES) != Path::new(out)),
            results_in,
            time: began..ended,
            logs: appended_files(&payload),
            earlier: if is_first_time { EarlierDelivery::Never } else { EarlierDelivery::Unknown },
            arrived_before: BTreeSet::new(),
            origin: payload.here.clone().read().map(|origin| origin.path),
            task,
        })
    }

    pub(super) fn path_of(&self, name: &Path) -> PathBuf {
        let name = name.strip_prefix(&self.results_in).unwrap_or(name);
        if self.dir == Path::new(".") && name != Path::new("") { name.to_owned() } else { self.dir.join(name) }
    }

    /// The files that went with the task, of its directories only those with these names.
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

        names.retain(|name| sent.iter().all(|file| file.name != *name || file.tree_bytes.is_some()));
        let mut seen = sent_in_trees(node, &sent, &names, self.dir).await;
        seen.extend(sent.into_iter().map(|file| (file.name.clone(), file)));
        Ok(seen)
    }

    /// Whether a file here was written after the task's files were read.
    pub(super) fn is_edited(&self, path: &Path) -> bool {
        path.metadata().is_ok_and(|metadata| system::changed_at(&metadata) > self.time.start)
    }

    /// The same for its content.
    pub(super) fn is_rewritten(&self, path: &Path) -> bool {
        path.metadata().and_then(|metadata| metadata.modified()).is_ok_and(|date| date >= self.time.start)
    }

    /// The job or single task whose receipt covers these results, if they have one.
    pub(super) fn receipt_id(&self) -> Option<String> {
        let is_here = self.dir.canonicalize().ok()? == Path::new(".").canonicalize().ok()?;
        if !is_here || !self.is_folder && !self.is_in_batch() {
            return None;
        }

        let task = self.task.as_ref()?;
        let batch = task.batch.as_ref().and_then(|place| place.batch_id.parse().ok());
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

    pub(super) fn earlier_of(&self, result: &FetchedFile) -> EarlierDelivery {
        if self.arrived_before.contains(&result.name) { EarlierDelivery::Complete } else { self.earlier }
    }

    pub(super) fn is_log(&self, result: &FetchedFile) -> bool {
        self.logs.contains(&result.name.to_path())
    }

    /// Whether an input was edited after it was sent.
    pub(super) fn input_state(&self, node: &LocalNode, spec: Option<&CommandSpec>) -> InputState {
        let inputs = match spec {
            Some(spec) => Vec::from_iter(spec.ins.iter().map(|input| spec.key_of(input))),
            None if self.is_folder => vec![(InputSource::Path(self.dir.to_owned()), TreeSelection::Data.into_folder())],
            None => Vec::new(),
        };
        InputState::of_dates(self.time.start, inputs.into_iter().flat_map(|input| dates_of(node, input)))
    }
}

/// The date of a file, or those of the files that go along with a directory.
fn dates_of(node: &LocalNode, (source, selection): (InputSource, TreeSelection)) -> Vec<SystemTime> {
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
