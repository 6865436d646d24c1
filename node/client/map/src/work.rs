//! The parts of `map` and `watch` that all files have in common, and the request for one command.

use crate::begun::BegunCommands;
use crate::client::ApiClient;
use crate::earlier_tasks::EarlierTasks;
use crate::edits::EditSearch;
use crate::error::CliError;
use crate::grant::FileGrant;
use crate::hand_over::HandOver;
use crate::inline_window::InlineWindow;
use crate::inputs::InputCache;
use crate::journal::{ChangedFiles, MapJournal};
use crate::layout::{FileFlags, JobLayout, ROOT};
use crate::lineup::FollowingWork;
use crate::mirror::ResultMirror;
use crate::notices::PendingNotice;
use crate::stored::SendOptions;
use crate::subject::ValueSorter;
use crate::submitter::TaskSubmitter;
use crate::sync::UnsyncedResults;
use crate::turns::CommitOrder;
use crate::uploads::UploadTracker;
use futures_util::future::LocalBoxFuture;
use rc_node_base::file_details::{BytePath, FileDetails, FileLink, FolderHints};
use rc_node_client::LocalNode;
use rc_node_client::ShortHash;
use rc_node_client::deliver::KnownDisks;
use rc_node_client::deliver::ResultWriter;
use rc_node_client::describe::replacement::ReplacementString;
use rc_node_client::describe::template::CommandTemplate;
use rc_node_client::describe::{CommandSpec, NO_HASH, SentFile, StdinSpec, list_files, stand_in};
use rc_node_client::prepare::InputStager;
use rc_node_model::api::{GB_BYTES, ResultView};
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::conventions::{BEGAN_LABEL, FOLLOWING_LABEL, MAP_LABEL, SMALLER_LABEL, WATCH_KEY_PREFIX};
use rc_node_model::data_entry::DataEntry;
use rc_node_model::inline_files::InlineInputs;
use rc_node_model::map_job::{FILES_LABEL, JOB_LABEL, NUMBER_LABEL, detached_batch_name};
use rc_node_model::request::TaskRequest;
use rc_node_model::task_types::cache::CacheUse;
use rc_node_model::task_types::folder::FolderOrigin;
use rc_scheduler::{BatchId, RerunCause, RunSandboxes, TaskTraits, may_rerun};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// From this length on, files go only to devices with room for them.
const LARGE_BYTES: u64 = 64 << 20;
/// Longest name of a task in characters.
pub const NAME_CHARS_MAX: usize = 60;

/// A command that has failed, and may run again.
pub struct FailedCommand<'a> {
    /// The command of the whole job.
    pub command: &'a FileCommand,
    /// The entries of its software.
    pub with: Vec<String>,
    /// Its end.
    pub view: &'a ResultView,
    /// Its standard error.
    pub stderr: &'a [u8],
}

/// The options that the user has chosen for each task.
pub trait TaskSettings {
    /// A task without these options. `is_attended`: the user waits for it.
    fn new_task(&self, payload: &CommandPayload<'_>, is_attended: bool) -> TaskRequest;
    /// Sets the options, and reads the task as the node will.
    fn apply(&self, task: &mut TaskRequest) -> Result<TaskTraits, CliError>;
    /// The task as it is sent.
    fn encode(&self, task: TaskRequest) -> Vec<u8>;
    /// Makes the tasks of a client a part of the user's trace.
    fn set_trace(&self, client: &mut ApiClient);
    /// The message of a task's error, with advice.
    fn error_words(&self, view: &ResultView, message: &str) -> String;
    /// Whether it sees files of its device.
    fn uses_granted_paths(&self) -> bool;
    /// The software of a failed command together with the program of this shell that it has missed, if that can help.
    fn with_missed_program<'a>(&'a self, failed: FailedCommand<'a>) -> LocalBoxFuture<'a, Option<Vec<String>>>;
}

/// The command, as the flags describe it.
pub struct FileCommand {
    /// The current directory, without links.
    pub here: PathBuf,
    /// The line with its replacement strings.
    pub template: CommandTemplate,
    /// Tells values from files.
    pub values: ValueSorter,
    /// `--in`, `--data` and `--out`.
    pub file_flags: FileFlags,
    /// The options of each task.
    pub tasks: Box<dyn TaskSettings>,
    /// The traits of the latest request.
    pub traits: Cell<Option<TaskTraits>>,
    /// Standard input and variables.
    pub spec: CommandSpec,
    /// Stores that input.
    pub stager: InputStager,
    /// The id of the versions of its software; empty without any.
    pub versions: String,
    /// The settings for sending directories.
    pub options: SendOptions,
    /// `--delete`.
    pub deletes: bool,
    /// `false` with `--no-backup`.
    pub backs_up: bool,
    /// `-k`: `>>` appends in the order of the files.
    pub keeps_order: bool,
    /// It runs for `watch`: the cluster keeps the files with the task, so that it ends without this program, and the
    /// newest result counts.
    pub watches: bool,
    /// The parts that make two runs the same: directory, command, and the flags that change what it does.
    pub identity: Vec<Vec<u8>>,
    /// The label `map` of its tasks: the beginning of the command, and a hash of its identity.
    pub label: String,
    /// The start of this run, in milliseconds since 1970.
    pub began_ms: u64,
    /// Notices about the command as a whole.
    pub differences: Vec<PendingNotice>,
    /// `--to`.
    pub mirror: Option<ResultMirror>,
    /// Notices disks that are not mounted.
    pub disks: Arc<KnownDisks>,
    /// For an agent, the only files that it may use.
    pub grant: Option<FileGrant>,
    /// The job of `map` that its tasks belong to.
    pub job: Option<BatchId>,
    /// For `retry --fresh`, the id of the job with which the user has begun.
    pub mends: Option<String>,
    /// For `retry --fresh`, the run whose failed files this one does again.
    pub previous_run: Option<BatchId>,
    /// For `attach`, the [settings](Self::settings) with which the commands were sent.
    pub sent_settings: Option<BTreeMap<String, ShortHash>>,
}

/// All that goes with the command for one file.
#[derive(Debug, Default)]
pub(crate) struct JobFiles {
    pub(crate) sent: Vec<SentFile>,
    pub(crate) data: Vec<DataEntry>,
    pub(crate) data_origins: Vec<FileLink>,
    pub(crate) folder: Option<FolderOrigin>,
    pub(crate) hints: FolderHints,
    /// The hash of its block.
    pub(crate) block: Option<String>,
    /// The content of small ones among `sent`.
    pub inline: InlineInputs,
    /// The task takes files inside, so it goes to no device with version 0.1.0.
    pub(crate) is_for_new_devices: bool,
    /// Files that the command names may be inside a directory of `sent`.
    pub(crate) are_packed: bool,
    /// The length of `sent`.
    pub(crate) bytes: u64,
    /// The paths at which the command must not find the file that a directory brings.
    pub(crate) hidden: Vec<PathBuf>,
    pub(crate) following: FollowingWork,
    /// Its software, if programs were added to that of the line.
    pub(crate) software: Option<Vec<String>>,
    /// The task goes into the batch of detached commands.
    pub(crate) is_detached: bool,
}

/// A run of the command for many files.
pub struct MapContext {
    /// The node that takes the tasks.
    pub place: LocalNode,
    /// The command.
    pub command: FileCommand,
    /// The files that are done.
    pub journal: RefCell<MapJournal>,
    pub(crate) writer: ResultWriter,
    pub(crate) begun: BegunCommands,
    pub(crate) changed: RefCell<ChangedFiles>,
    pub(crate) edit_search: Cell<Option<EditSearch>>,
    /// Orders the commands that share a file.
    pub turns: CommitOrder,
    /// The blobs of single files.
    pub uploads: UploadTracker,
    pub(crate) unsynced: UnsyncedResults,
    /// The stored directories and data.
    pub inputs: InputCache,
    /// Groups the requests.
    pub submitter: TaskSubmitter,
    /// The room for files inside a task. `watch` uses none, because a key needs the same task in every version.
    pub inline: RefCell<InlineWindow>,
    /// The tasks that have not ended, by the number of their command.
    pub tasks: RefCell<BTreeMap<u64, String>>,
    /// The work behind each command under way, by its number.
    pub following: RefCell<BTreeMap<u64, FollowingWork>>,
    /// The devices whose slow results were reported already.
    pub(crate) slow_senders: RefCell<BTreeSet<String>>,
    /// The software of the line together with the programs that its commands have missed, once there is one.
    pub(crate) software: tokio::sync::Mutex<Option<Vec<String>>>,
    /// Begins when the job is detached.
    pub hand_over: HandOver,
    /// The tasks of an agent's earlier attempt.
    pub earlier_tasks: EarlierTasks,
    /// The tasks of earlier runs whose output this one prints.
    pub(crate) recovered: RefCell<BTreeSet<String>>,
    /// A disk is full or not mounted, so further commands would run in vain.
    pub is_blocked: Cell<bool>,
    /// All commands have ended.
    pub has_ended: Cell<bool>,
}

impl MapContext {
    /// Needs a tokio runtime.
    pub fn new(
        place: &LocalNode,
        command: FileCommand,
        inputs: InputCache,
        journal: MapJournal,
    ) -> Result<Self, CliError> {
        let changed = RefCell::new(ChangedFiles::open(&journal, &command.identity[1], &command.variables())?);
        let mut client = ApiClient::new(&place.socket);
        command.tasks.set_trace(&mut client);
        client.set_takes_inline(true);

        let writer = ResultWriter::new(place, &command.here, command.backs_up);
        writer.journal().header.job =
            command.job.map_or_else(|| format!("watch-{:08x}", journal.run()), |job| job.to_string());
        writer.journal().header.mends.clone_from(&command.mends);
        let journal_path = std::path::absolute(journal.path()).unwrap_or_default();
        writer.journal().header.resumed_from = Some((BytePath::of(&journal_path), journal.run()));

        // The keys of `watch` find its tasks again.
        let begun = if command.watches || command.may_rerun_anywhere(RerunCause::Detached) {
            BegunCommands::default()
        } else {
            let opened = BegunCommands::open(place, journal.path(), !journal.begins_anew());
            opened.map_err(|error| CliError::file("write to", place.data_dir.display(), &error))?
        };
        Ok(Self {
            writer,
            begun,
            changed,
            edit_search: Cell::default(),
            place: place.clone(),
            command,
            journal: RefCell::new(journal),
            turns: CommitOrder::default(),
            uploads: UploadTracker::default(),
            unsynced: UnsyncedResults::default(),
            inputs,
            submitter: TaskSubmitter::start(client),
            inline: RefCell::default(),
            tasks: RefCell::default(),
            following: RefCell::default(),
            slow_senders: RefCell::default(),
            software: tokio::sync::Mutex::default(),
            hand_over: HandOver::default(),
            earlier_tasks: EarlierTasks::default(),
            recovered: RefCell::default(),
            is_blocked: Cell::new(false),
            has_ended: Cell::new(false),
        })
    }

    /// The id of the job.
    pub fn job_id(&self) -> String {
        self.command.job.unwrap_or_default().to_string()
    }

    /// The name of the batch with the detached commands.
    pub fn batch_name(&self) -> String {
        detached_batch_name(self.command.job.unwrap_or_default())
    }

    /// Stands for the command with this number of the job, in the journal.
    pub(crate) fn sent_as(&self, number: u64) -> ShortHash {
        ShortHash::of(format!("{}/{number}", self.job_id()).as_bytes())
    }

    /// Fails, and blocks the run, if one of these directories lies on a disk that is not mounted.
    pub(crate) fn check_disks<'a>(&self, dirs: impl IntoIterator<Item = &'a Path>) -> Result<(), CliError> {
        let checked = BTreeSet::from_iter(dirs).into_iter().try_for_each(|dir| self.command.disks.check(dir));
        Ok(checked.inspect_err(|_| self.is_blocked.set(true))?)
    }

    /// The reason for which results cannot be written. A full disk blocks the run.
    pub(crate) fn unwritten(&self, error: &CliError) -> String {
        self.is_blocked.update(|was| was || error.is_disk_full());
        error.in_one_line()
    }

    /// A client for one command at a time.
    pub fn client(&self) -> ApiClient {
        let mut client = ApiClient::new(&self.place.socket);
        client.set_takes_inline(true);
        client
    }
}

/// `--delete` for the journal. It counts only for files whose command has removed something.
pub fn delete_setting(deletes: bool) -> (String, ShortHash) {
    ("the option --delete".to_owned(), ShortHash::of(&[deletes.into()]))
}

/// The name of the task for these files.
pub fn task_name(files: &str) -> Option<String> {
    let name: String = files.chars().filter(|c| !c.is_control()).take(NAME_CHARS_MAX).collect();
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

impl FileCommand {
    /// Makes the directory of `--to`, and checks that it takes files.
    pub fn create_destination(&self) -> Result<(), CliError> {
        let Some(ResultMirror { to, .. }) = &self.mirror else { return Ok(()) };
        self.check_write(to).map_err(|why| CliError::usage(format!("cannot write to {}: {why}", to.display()), ""))?;
        self.disks.check(to)?;
        std::fs::create_dir_all(to).map_err(|error| CliError::file("create", to.display(), &error))?;
        // Otherwise a whole night's results would fail one after the other.
        tempfile::tempfile_in(to).map(drop).map_err(|error| CliError::file("write to", to.display(), &error))
    }

    /// The place here of what a command has written to a path.
    pub fn target(&self, layout: &JobLayout, path: &Path) -> PathBuf {
        self.mirror.as_ref().map_or_else(|| path.to_owned(), |mirror| mirror.target(path, layout.files().next()))
    }

    /// Says why a path must not go along.
    pub(crate) fn check_read(&self, path: &Path) -> Result<(), String> {
        self.grant.as_ref().map_or(Ok(()), |grant| grant.check_read(path))
    }

    /// Says why a path must not be changed.
    pub(crate) fn check_write(&self, path: &Path) -> Result<(), String> {
        self.grant.as_ref().map_or(Ok(()), |grant| grant.check_write(path))
    }

    /// The values of `--env`, each with its value.
    pub fn variables(&self) -> Vec<String> {
        self.spec.env.iter().map(|(name, value)| format!("{name}={value}")).collect()
    }

    /// Stores the directories and the data that all commands get. Any question about a directory comes first.
    pub async fn store_common_inputs(&self, place: &LocalNode) -> Result<InputCache, CliError> {
        let inputs = InputCache::new(self.options, self.file_flags.inputs_in_folder.clone());
        let flags = &self.file_flags;
        // `attach` needs the folder only if a command has to run again.
        let trees =
            flags.common_trees.iter().filter(|tree| self.sent_settings.is_none() || !tree.selection.is_folder());
        inputs.prepare(place, &trees.chain(&flags.common_data).collect::<Vec<_>>()).await?;
        if flags.hides_inputs {
            place.user.notice(
                "rc-node: the inputs are large or many, so each command gets only its own inputs, and those of --in",
            );
        }
        Ok(inputs)
    }

    /// Checks the request for some file.
    pub fn check(&self) -> Result<(), CliError> {
        // The directories of `--in '{}…'` depend on the file.
        let Ok(layout) = JobLayout::new(&self.here, &["rc-file".into()], 1, &self.template, &self.file_flags) else {
            return Ok(());
        };
        let file = |path| {
            let name = BytePath(layout.there(path));
            let details = FileDetails::default();
            SentFile { name, blob: NO_HASH.to_owned(), executable: false, details, tree_bytes: None }
        };
        let sent: Vec<_> =
            layout.named.iter().filter(|named| named.source.is_some()).map(|named| file(&named.path)).collect();
        self.request(&layout, "file", &JobFiles { sent, data: layout.downloads(), ..JobFiles::default() }).map(drop)
    }

    /// The variables, the input and the software, for the journal. Call it once the input is uploaded.
    pub fn settings(&self) -> BTreeMap<String, ShortHash> {
        let software = ("the software".to_owned(), self.versions.as_str());
        let variables = self.spec.env.iter().map(|(name, value)| (format!("the value of {name}"), value.as_str()));
        let stdin = self.spec.stdin.iter().map(|stdin| match stdin {
            StdinSpec::Text(text) => text.as_str(),
            StdinSpec::File(source) => self.stager.blob_of(source),
        });
        variables
            .chain(stdin.map(|value| ("the input of --stdin".to_owned(), value)))
            .chain([software])
            .map(|(name, value)| (name, ShortHash::of(value.as_bytes())))
            .collect()
    }

    /// Whether the command or its flags use the number of a group, or the position of a file in it.
    pub(crate) fn counts_places(&self) -> bool {
        let flags = &self.file_flags;
        let size = self.template.positions();
        let texts = [&flags.own_ins, &flags.own_data, &flags.urls, &flags.outs, &flags.own_env].into_iter().flatten();
        let in_flags = texts.flat_map(|text| ReplacementString::all_in(text, size)).map(|(string, _)| string);
        self.template.strings().chain(in_flags).any(|string| !string.is_repeated())
    }

    /// Whether the command may run again for this cause, on whichever devices.
    pub(crate) fn may_rerun_anywhere(&self, cause: RerunCause) -> bool {
        self.traits.get().is_some_and(|traits| may_rerun(&traits, cause, RunSandboxes::NEITHER).is_ok())
    }

    /// Makes the directories of a payload relative to `here`, in which the command starts.
    fn place_directories(&self, payload: &mut CommandPayload<'_>, here: &str) {
        payload.set_project_base(here);
        if let Some(dir) = payload.checkpoint.clone().read().filter(|dir| !dir.starts_with('/')) {
            payload.checkpoint.set(format!("{here}/{dir}"));
        }
        if let Some(caches) = payload.cache.clone().read() {
            let placed = |CacheUse { name, dir, .. }| format!("{name}:{here}/{}", dir.display());
            payload.cache.set(caches.into_iter().map(|entry| CacheUse::parse(&entry).map_or(entry, placed)).collect());
        }
    }

    /// The request for one command.
    pub(crate) fn request(&self, layout: &JobLayout, name: &str, files: &JobFiles) -> Result<TaskRequest, CliError> {
        let sent = &files.sent[..];
        let bytes = files.bytes;
        let renamed = sent.iter().enumerate().filter(|(_, file)| file.listed_name().is_none());
        let renamed = renamed.map(|(at, file)| (stand_in(at), &file.name));
        let script = || layout.script(renamed.clone(), &files.hidden);
        // The script prepares the directory for older devices, and removes hidden files.
        let argv = if files.is_for_new_devices && files.hidden.is_empty() { layout.argv.clone() } else { None };
        let (mut payload, cwd) = match argv.zip(String::from_utf8(layout.there(&self.here)).ok()) {
            Some((argv, cwd)) => (CommandPayload::of_argv(argv), cwd),
            None if self.template.needs_bash() => {
                (CommandPayload::of_argv(vec!["bash".to_owned(), "-c".to_owned(), script()]), ROOT.to_owned())
            }
            None => (CommandPayload::of_line(script()), ROOT.to_owned()),
        };
        self.spec.fill(&self.stager, &mut payload, false);
        if let Some(software) = &files.software {
            payload.with.set(software.clone());
        }
        files.block.iter().for_each(|block| payload.stdin_blob.set(block.clone()));
        if !layout.env.is_empty() {
            payload.set_env(self.spec.env.clone().into_iter().chain(layout.env.clone()).collect());
        }
        payload.data = Some(files.data.clone()).filter(|data| !data.is_empty()).into();
        self.place_directories(&mut payload, &String::from_utf8_lossy(&layout.there(&self.here)));
        payload.cwd.set(cwd);
        payload.here = files.folder.clone().into();
        payload.out.set(layout.patterns(files.are_packed));
        list_files(&mut payload, sent, layout.directories(), false);
        if (files.hints != FolderHints::default() || !files.data_origins.is_empty()) && !self.watches {
            let mut details = payload.details();
            details.data_origins.clone_from(&files.data_origins);
            details.folder.clone_from(&files.hints);
            payload.set_details(&details);
        }
        let is_attended = !self.watches && !files.is_detached;
        let mut task = self.tasks.new_task(&payload, is_attended);
        task.name = task_name(name);
        // They are there twice, as blobs and in the work directory, and the results need room, too.
        task.requirements.min_storage_gb = (bytes >= LARGE_BYTES).then(|| 3.0 * bytes as f64 / GB_BYTES);
        // An attached `map` has the files, and fetches the results at once.
        task.keep_files = is_attended.then_some(false);
        // The tasks of `watch` have keys, and must stay the same in every version.
        task.labels.extend((!self.watches).then(|| (MAP_LABEL.to_owned(), self.label.clone())));
        task.labels.extend(self.job.map(|job| (JOB_LABEL.to_owned(), job.to_string())));
        for (label, number) in [
            (NUMBER_LABEL, files.following.number),
            (FOLLOWING_LABEL, files.following.commands),
            (SMALLER_LABEL, files.following.smaller_by),
        ] {
            task.labels.extend((number > 0).then(|| (label.to_owned(), number.to_string())));
        }
        if !self.watches && !self.file_flags.urls.is_empty() {
            task.labels.insert(BEGAN_LABEL.to_owned(), self.began_ms.to_string());
        }
        self.traits.set(Some(self.tasks.apply(&mut task)?));
        let displaced = task_name(name).filter(|name| is_attended && task.name.as_ref() != Some(name));
        task.labels.extend(displaced.map(|name| (FILES_LABEL.to_owned(), name)));
        if self.watches {
            // After a restart the same request finds its task again; if anything has changed, it is another one.
            let mut request = self.tasks.encode(task.clone());
            request.extend(layout.files().flat_map(|file| file.as_os_str().as_encoded_bytes()));
            task.idempotency_key = Some(format!("{WATCH_KEY_PREFIX}{}", String::from(ShortHash::of(&request))));
        }

        // The check would decode and hash these files once more.
        files.inline.apply(&mut payload, is_attended);
        if payload.inline_out.clone().read() == Some(true) || (files.is_detached && files.is_for_new_devices) {
            // The files that went along are here, and would take the room of the results.
            payload.out_changed.set(true);
            task.payload = TaskRequest::command(&payload).payload;
        }
        Ok(task)
    }
}
