//! The parts of `map` and `watch` that all files have in common, and the request for one command.
//!
//! A command is *attended* while this process waits for it and writes its results. The commands of `watch` are not, nor
//! are *detached* commands, which are handed to the cluster as a batch and go on without this process.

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
use rc_node_client::describe::{CommandSpec, NO_HASH, SentFile, StdinSpec, list_files};
use rc_node_client::prepare::InputStager;
use rc_node_client::prepare::local_view::has_travelling_functions;
use rc_node_model::api::{GB_BYTES, ResultView};
use rc_node_model::command::data_entry::DataEntry;
use rc_node_model::command::inline_files::InlineInputs;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::conventions::BEGAN_LABEL;
use rc_node_model::job::{
    FILES_LABEL, FOLLOWING_LABEL, JOB_LABEL, MAP_LABEL, NUMBER_LABEL, SMALLER_LABEL, WATCH_KEY_PREFIX,
    detached_batch_name,
};
use rc_node_model::task::request::TaskRequest;
use rc_node_model::task_types::cache::CacheUse;
use rc_node_model::task_types::folder::FolderOrigin;
use rc_scheduler::{BatchId, RerunCause, RunSandboxes, TaskTraits, may_rerun};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A command whose files have at least this length runs only on a device with room for them.
const LARGE_BYTES: u64 = 64 << 20;
/// Longest name of a task in characters.
pub const NAME_CHARS_MAX: usize = 60;

/// A command that has failed, and may run again.
pub struct FailedCommand<'a> {
    /// The command of the whole job.
    pub command: &'a FileCommand,
    /// The software with which it ran, as entries of `--with`.
    pub with: Vec<String>,
    /// The result of its task.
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
    /// Whether the command sees files of the device that runs it.
    fn uses_granted_paths(&self) -> bool;
    /// Adds the local program that a failed command lacked to its software. `None` if that cannot help.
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
    /// The traits of the task that was requested last. They decide whether a command may run again.
    pub traits: Cell<Option<TaskTraits>>,
    /// Standard input and variables.
    pub spec: CommandSpec,
    /// Stores the standard input of `spec` as a blob.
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
    /// The command runs for `watch`. The cluster keeps the files with the task, so that the task can end without this
    /// process, and the newest result wins.
    pub watches: bool,
    /// The parts by which the journal recognises a later run as the same job: first the directory, then the command
    /// line, then the flags that change what it does.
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
    /// For `retry --fresh`, the id of the original job, also after several retries.
    pub mends: Option<String>,
    /// For `retry --fresh`, the run whose failed files this one does again.
    pub previous_run: Option<BatchId>,
    /// For `attach`, the [settings](Self::settings) with which the commands were sent.
    pub sent_settings: Option<BTreeMap<String, ShortHash>>,
}

/// Everything that is sent with one command.
#[derive(Debug, Default)]
pub(crate) struct JobFiles {
    pub(crate) sent: Vec<SentFile>,
    /// The further names of local files that are sent under several names.
    pub(crate) twins: Vec<FileLink>,
    pub(crate) data: Vec<DataEntry>,
    pub(crate) data_origins: Vec<FileLink>,
    pub(crate) folder: Option<FolderOrigin>,
    pub(crate) hints: FolderHints,
    /// The hash of the block of `--pipe`.
    pub(crate) block: Option<String>,
    /// The content of the small files in `sent`.
    pub inline: InlineInputs,
    /// Files that the command names may be inside a directory of `sent`.
    pub(crate) are_packed: bool,
    /// The total length of the files in `sent`.
    pub(crate) bytes: u64,
    /// Files inside the sent directories that the command must not see.
    pub(crate) hidden: Vec<PathBuf>,
    pub(crate) following: FollowingWork,
    /// The whole list of software, if missing programs were added to the list of the command line.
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
    /// The run skips the files that other runs have done, as `--resume` and `watch` do.
    pub(crate) resumes: bool,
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
    /// The room for files inside a task. `watch` inlines no files: it finds its tasks again by idempotency keys, so every
    /// version has to build the same task.
    pub inline: RefCell<InlineWindow>,
    /// The tasks that have not ended, by the number of their command.
    pub tasks: RefCell<BTreeMap<u64, String>>,
    /// For each running command, by its number, the work that starts after it.
    pub following: RefCell<BTreeMap<u64, FollowingWork>>,
    /// The devices whose slow results were reported already.
    pub(crate) slow_senders: RefCell<BTreeSet<String>>,
    /// The software of the command line plus the programs that commands have lacked. `None` until a program is added.
    pub(crate) software: tokio::sync::Mutex<Option<Vec<String>>>,
    /// Begins when the job is detached.
    pub hand_over: HandOver,
    /// The tasks of an agent's earlier attempt.
    pub earlier_tasks: EarlierTasks,
    /// The tasks of earlier runs whose unprinted output this run has fetched, so that it prints each output once.
    pub(crate) recovered: RefCell<BTreeSet<String>>,
    /// A disk is full or not mounted, so further commands would run in vain.
    pub is_blocked: Cell<bool>,
    /// All commands have ended.
    pub has_ended: Cell<bool>,
}

impl MapContext {
    /// Needs a tokio runtime.
    pub fn new(
        node: &LocalNode,
        command: FileCommand,
        inputs: InputCache,
        journal: MapJournal,
    ) -> Result<Self, CliError> {
        let command_line = &command.identity[1];
        let changed = RefCell::new(ChangedFiles::open(&journal, command_line, &command.variables())?);
        let mut client = ApiClient::new(&node.socket);
        command.tasks.set_trace(&mut client);
        client.set_takes_inline(true);

        let writer = ResultWriter::new(node, &command.here, command.backs_up);
        writer.journal().header.job =
            command.job.map_or_else(|| format!("watch-{:08x}", journal.run()), |job| job.to_string());
        writer.journal().header.mends.clone_from(&command.mends);
        let journal_path = std::path::absolute(journal.path()).unwrap_or_default();
        writer.journal().header.resumed_from = Some((BytePath::of(&journal_path), journal.run()));

        // Begun commands are recorded so that `--resume` can name them before it repeats their effects. That is needless
        // if they may run again anyway, and for `watch`, which finds its tasks again by their idempotency keys.
        let begun = if command.watches || command.may_rerun_anywhere(RerunCause::Detached) {
            BegunCommands::default()
        } else {
            let opened = BegunCommands::open(node, journal.path(), !journal.begins_anew());
            opened.map_err(|error| CliError::file("write to", node.data_dir.display(), &error))?
        };

        Ok(Self {
            writer,
            begun,
            changed,
            resumes: !journal.begins_anew(),
            edit_search: Cell::default(),
            place: node.clone(),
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

    /// The hash by which the journal identifies the job's command with this number.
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

/// The option `--delete` as one of the journal's [settings](FileCommand::settings). This setting matters only for files
/// whose command has removed something.
pub fn delete_setting(deletes: bool) -> (String, ShortHash) {
    ("the option --delete".to_owned(), ShortHash::of(&[deletes.into()]))
}

/// The name of the task for these files.
pub fn task_name(files: &str) -> Option<String> {
    let name: String = files.chars().filter(|c| !c.is_control()).take(NAME_CHARS_MAX).collect();
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

/// A file without content, for checking a request.
fn placeholder_file(name: BytePath) -> SentFile {
    let details = FileDetails::default();
    SentFile { name, blob: NO_HASH.to_owned(), executable: false, details, tree_bytes: None, has_twin: false }
}

impl FileCommand {
    /// Makes the directory of `--to`, and checks that it takes files.
    pub fn create_destination(&self) -> Result<(), CliError> {
        let Some(ResultMirror { to, .. }) = &self.mirror else { return Ok(()) };
        self.check_write(to).map_err(|why| CliError::usage(format!("cannot write to {}: {why}", to.display()), ""))?;
        self.disks.check(to)?;

        std::fs::create_dir_all(to).map_err(|error| CliError::file("create", to.display(), &error))?;
        // Try a write now, because otherwise all commands would run, and only the writing of their results would fail.
        tempfile::tempfile_in(to).map(drop).map_err(|error| CliError::file("write to", to.display(), &error))
    }

    /// The local path for a result that a command has written to `path`.
    pub fn target(&self, layout: &JobLayout, path: &Path) -> PathBuf {
        self.mirror.as_ref().map_or_else(|| path.to_owned(), |mirror| mirror.target(path, layout.files().next()))
    }

    /// Fails if the grant does not allow sending this path.
    pub(crate) fn check_read(&self, path: &Path) -> Result<(), String> {
        self.grant.as_ref().map_or(Ok(()), |grant| grant.check_read(path))
    }

    /// Fails if the grant does not allow changing this path.
    pub(crate) fn check_write(&self, path: &Path) -> Result<(), String> {
        self.grant.as_ref().map_or(Ok(()), |grant| grant.check_write(path))
    }

    /// The variables of `--env`, as `NAME=value`.
    pub fn variables(&self) -> Vec<String> {
        self.spec.env.iter().map(|(name, value)| format!("{name}={value}")).collect()
    }

    /// Stores the directories and the data that all commands get. Asks any question about a directory before the first
    /// upload.
    pub async fn store_common_inputs(&self, node: &LocalNode) -> Result<InputCache, CliError> {
        let inputs = InputCache::new(self.options, self.file_flags.inputs_in_folder.clone());
        let flags = &self.file_flags;
        // `attach` does not store the folder of `--here` now, because it is needed only if a command has to run again.
        let is_attach = self.sent_settings.is_some();
        let trees = flags.common_trees.iter().filter(|tree| !is_attach || !tree.selection.is_folder());
        inputs.prepare(node, &trees.chain(&flags.common_data).collect::<Vec<_>>()).await?;

        if flags.hides_inputs {
            node.user.notice(
                "rc-node: the inputs are large or many, so each command gets only its own inputs, and those of --in",
            );
        }
        Ok(inputs)
    }

    /// Checks the request that a sample file would get.
    pub fn check(&self) -> Result<(), CliError> {
        // The layout may fail only because the sample does not exist: the directories of `--in '{}…'` depend on the
        // file. So a failure skips the check.
        let Ok(layout) = JobLayout::new(&self.here, &["rc-file".into()], 1, &self.template, &self.file_flags) else {
            return Ok(());
        };

        let sources = layout.named.iter().filter(|named| named.source.is_some());
        let sent = sources.map(|named| placeholder_file(BytePath(layout.there(&named.path)))).collect();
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
    pub(crate) fn uses_positions(&self) -> bool {
        let flags = &self.file_flags;
        let group_size = self.template.positions();
        let texts = [&flags.own_ins, &flags.own_data, &flags.urls, &flags.outs, &flags.own_env].into_iter().flatten();
        let in_flags = texts.flat_map(|text| ReplacementString::all_in(text, group_size)).map(|(string, _)| string);
        // All other replacement strings are repeated for each file of the group.
        self.template.strings().chain(in_flags).any(|string| !string.is_repeated())
    }

    /// Whether the command may run again for this cause, on whichever devices.
    pub(crate) fn may_rerun_anywhere(&self, cause: RerunCause) -> bool {
        self.traits.get().is_some_and(|traits| may_rerun(&traits, cause, RunSandboxes::NEITHER).is_ok())
    }

    /// Puts `here` before the project, checkpoint and cache paths of a payload. `here` is the directory in which the
    /// command starts, as a path in its work directory.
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

    /// A payload that has only the command, as a program with arguments or as a script, and its working directory.
    fn bare_payload<'p>(&self, layout: &JobLayout, files: &JobFiles) -> (CommandPayload<'p>, String) {
        // Only the script removes hidden files.
        if files.hidden.is_empty()
            && let Some(argv) = &layout.argv
            && let Ok(cwd) = String::from_utf8(layout.there(&self.here))
        {
            return (CommandPayload::of_argv(argv.clone()), cwd);
        }

        let script = layout.script(&files.hidden);
        let payload = if self.template.needs_bash() || has_travelling_functions(&self.spec.with) {
            CommandPayload::of_argv(vec!["bash".to_owned(), "-c".to_owned(), script])
        } else {
            CommandPayload::of_line(script)
        };
        (payload, ROOT.to_owned())
    }

    /// The payload for one command, without the inlined files.
    fn payload(&self, layout: &JobLayout, files: &JobFiles) -> CommandPayload<'_> {
        let (mut payload, cwd) = self.bare_payload(layout, files);
        // The reduced file details of tasks with an idempotency key are not used here, not even for `watch`.
        let is_keyed = false;
        self.spec.fill(&self.stager, &mut payload, is_keyed);
        if let Some(software) = &files.software {
            payload.with.set(software.clone());
        }
        if let Some(block) = &files.block {
            payload.stdin_blob.set(block.clone());
        }
        if !layout.env.is_empty() {
            payload.set_env(self.spec.env.clone().into_iter().chain(layout.env.clone()).collect());
        }

        payload.data = Some(files.data.clone()).filter(|data| !data.is_empty()).into();
        self.place_directories(&mut payload, &String::from_utf8_lossy(&layout.there(&self.here)));
        payload.cwd.set(cwd);
        payload.here = files.folder.clone().into();
        payload.out.set(layout.patterns(files.are_packed));
        list_files(&mut payload, &files.sent, layout.directories(), is_keyed);

        let has_links = !files.data_origins.is_empty() || !files.twins.is_empty();
        if (files.hints != FolderHints::default() || has_links) && !self.watches {
            let mut details = payload.details();
            details.twins.clone_from(&files.twins);
            details.data_origins.clone_from(&files.data_origins);
            details.folder.clone_from(&files.hints);
            payload.set_details(&details);
        }
        payload
    }

    /// Adds the labels that describe the job, and the command's position in it.
    fn add_labels(&self, task: &mut TaskRequest, following: FollowingWork) {
        // The tasks of `watch` have idempotency keys, and must be the same after a restart.
        if !self.watches {
            task.labels.insert(MAP_LABEL.to_owned(), self.label.clone());
        }
        if let Some(job) = self.job {
            task.labels.insert(JOB_LABEL.to_owned(), job.to_string());
        }

        for (label, number) in [
            (NUMBER_LABEL, following.number),
            (FOLLOWING_LABEL, following.commands),
            (SMALLER_LABEL, following.smaller_by),
        ] {
            if number > 0 {
                task.labels.insert(label.to_owned(), number.to_string());
            }
        }

        if !self.watches && !self.file_flags.urls.is_empty() {
            task.labels.insert(BEGAN_LABEL.to_owned(), self.began_ms.to_string());
        }
    }

    /// The request for one command.
    pub(crate) fn request(&self, layout: &JobLayout, name: &str, files: &JobFiles) -> Result<TaskRequest, CliError> {
        let mut payload = self.payload(layout, files);
        let is_attended = !self.watches && !files.is_detached;
        let mut task = self.tasks.new_task(&payload, is_attended);
        task.name = task_name(name);
        // The device has the files twice, as blobs and in the work directory, and the results need room, too.
        task.requirements.min_storage_gb = (files.bytes >= LARGE_BYTES).then(|| 3.0 * files.bytes as f64 / GB_BYTES);
        // The cluster need not keep the files of an attended command: this process has the inputs, and fetches the
        // results at once.
        task.keep_files = is_attended.then_some(false);
        self.add_labels(&mut task, files.following);

        self.traits.set(Some(self.tasks.apply(&mut task)?));
        // If the user's options have renamed the task, a label keeps the name of its files.
        let displaced = task_name(name).filter(|name| is_attended && task.name.as_ref() != Some(name));
        task.labels.extend(displaced.map(|name| (FILES_LABEL.to_owned(), name)));

        if self.watches {
            // After a restart, the same request finds its task again. If anything has changed, it gets a new task.
            let mut request = self.tasks.encode(task.clone());
            request.extend(layout.files().flat_map(|file| file.as_os_str().as_encoded_bytes()));
            task.idempotency_key = Some(format!("{WATCH_KEY_PREFIX}{}", String::from(ShortHash::of(&request))));
        }

        // The inlined files are added last, because the check in `apply` would decode and hash them once more.
        files.inline.apply(&mut payload, is_attended);
        let has_inline_results = payload.inline_out.clone().read() == Some(true);
        if has_inline_results || files.is_detached {
            // Only changed files come back. This device still has the files that it sent, and they would use up the
            // room for inlined results.
            payload.out_changed.set(true);
            task.payload = TaskRequest::command(&payload).payload;
        }
        Ok(task)
    }
}
