//! The parts of `map` and `watch` that all files have in common, and the request for one command.

use super::detach::HandOver;
use super::earlier_tasks::EarlierTasks;
use super::inline_window::InlineWindow;
use super::inputs::InputCache;
use super::journal::{MapJournal, ShortHash};
use super::layout::{FileFlags, JobLayout, PlacedInput, ROOT, without_data};
use super::redo::LocalRedo;
use super::submitter::TaskSubmitter;
use super::sync::UnsyncedResults;
use super::template::CommandTemplate;
use super::turns::CommitOrder;
use super::uploads::UploadTracker;
use crate::args::{CommandFlags, EachFileFlags, MapArgs, TaskFlags};
use crate::client::ApiClient;
use crate::command::exec::awaited_command;
use crate::command_files::CommandFiles;
use crate::error::CliError;
use crate::files::{InputNaming, NO_HASH, SentFile, StdinSpec, input_name, list_files, patterns, stand_in};
use crate::notices::{NoticeKind, PendingNotice};
use crate::replacement::{ReplacementString, is_in, left_for_group};
use crate::request;
use crate::session::NodePaths;
use crate::stored::SendOptions;
use rc_node_base::file_details::{BytePath, FileDetails};
use rc_node_map::grant::FileGrant;
use rc_node_map::mirror::ResultMirror;
use rc_node_model::api::GB_BYTES;
use rc_node_model::command_payload::CommandPayload;
use rc_node_model::conventions::{BEGAN_LABEL, FOLLOWING_LABEL, MAP_LABEL};
use rc_node_model::data_entry::DataEntry;
use rc_node_model::inline_files::InlineInputs;
use rc_node_model::map_job::{JOB_LABEL, detached_batch_name};
use rc_node_model::request::TaskRequest;
use rc_node_model::task_types::cache::CacheUse;
use rc_scheduler::BatchId;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// From this length on, files go only to devices with room for them.
const LARGE_BYTES: u64 = 64 << 20;
/// Longest name of a task in characters.
const NAME_CHARS_MAX: usize = 60;

/// The command, as the flags describe it.
pub(super) struct FileCommand {
    /// The current directory, without links.
    pub(super) here: PathBuf,
    pub(super) template: CommandTemplate,
    pub(super) file_flags: FileFlags,
    pub(super) task_flags: TaskFlags,
    /// Standard input and variables.
    pub(super) input: CommandFiles,
    /// The id of the versions of its software; empty without any, and before [`Self::upload`].
    versions: String,
    pub(super) options: SendOptions,
    pub(super) deletes: bool,
    pub(super) backs_up: bool,
    /// `-k`: `>>` appends in the order of the files.
    pub(super) keeps_order: bool,
    /// It runs for `watch`: the cluster keeps the files with the task, so that it ends without this program, and the
    /// newest result counts.
    pub(super) watches: bool,
    /// The parts that make two runs the same: directory, command, and the flags that change what it does.
    pub(super) identity: Vec<Vec<u8>>,
    /// The label `map` of its tasks: the beginning of the command, and a hash of its identity.
    pub(super) label: String,
    /// The start of this run, in milliseconds since 1970.
    began_ms: u64,
    /// Notices about the command as a whole.
    pub(super) differences: Vec<PendingNotice>,
    /// `--to`.
    pub(super) mirror: Option<ResultMirror>,
    /// For an agent, the only files that it may use.
    pub(super) grant: Option<FileGrant>,
    /// The job of `map` that its tasks belong to.
    pub(super) job: Option<BatchId>,
    /// For `attach`, the [settings](Self::settings) with which the commands were sent.
    pub(super) sent_settings: Option<BTreeMap<String, ShortHash>>,
}

/// All that goes with the command for one file.
#[derive(Debug, Default)]
pub(super) struct JobFiles {
    pub(super) sent: Vec<SentFile>,
    pub(super) data: Vec<DataEntry>,
    /// The content of small ones among `sent`.
    pub(super) inline: InlineInputs,
    /// The task takes files inside, so it goes to no device with version 0.1.0.
    pub(super) is_for_new_devices: bool,
    /// Files that the command names may be inside a directory of `sent`.
    pub(super) are_packed: bool,
    /// The length of `sent`.
    pub(super) bytes: u64,
    /// The paths at which the command must not find the file that a directory brings.
    pub(super) hidden: Vec<PathBuf>,
    /// The number of commands after this one, as far as it is known.
    pub(super) following: u64,
    /// The id of the only device that may run it.
    pub(super) device: Option<String>,
    /// The task goes into the batch of detached commands.
    pub(super) is_detached: bool,
}

/// A run of the command for many files.
pub(super) struct MapContext {
    pub(super) place: NodePaths,
    pub(super) command: FileCommand,
    pub(super) journal: RefCell<MapJournal>,
    pub(super) turns: CommitOrder,
    pub(super) uploads: UploadTracker,
    pub(super) unsynced: UnsyncedResults,
    pub(super) inputs: InputCache,
    pub(super) submitter: TaskSubmitter,
    /// The room for files inside a task. `watch` uses none, because a key needs the same task in every version.
    pub(super) inline: RefCell<InlineWindow>,
    /// The tasks that have not ended, by the number of their command.
    pub(super) tasks: RefCell<BTreeMap<u64, String>>,
    /// The outage of the node was reported already.
    pub(super) waits: Cell<bool>,
    /// The number of commands that are known so far. Slow devices get work only while enough of it is left.
    pub(super) total: Cell<u64>,
    pub(super) redo: LocalRedo,
    pub(super) hand_over: HandOver,
    pub(super) earlier_tasks: EarlierTasks,
    /// All commands have ended.
    pub(super) has_ended: Cell<bool>,
}

impl MapContext {
    pub(super) fn new(place: &NodePaths, command: FileCommand, inputs: InputCache, journal: MapJournal) -> Self {
        let mut client = ApiClient::new(&place.socket);
        client.set_trace(request::trace_of(command.task_flags.traceparent));
        client.set_takes_inline(true);
        Self {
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
            waits: Cell::new(false),
            total: Cell::new(0),
            redo: LocalRedo::default(),
            hand_over: HandOver::default(),
            earlier_tasks: EarlierTasks::default(),
            has_ended: Cell::new(false),
        }
    }

    pub(super) fn job_id(&self) -> String {
        self.command.job.unwrap_or_default().to_string()
    }

    /// The name of the batch with the detached commands.
    pub(super) fn batch_name(&self) -> String {
        detached_batch_name(self.command.job.unwrap_or_default())
    }

    /// Stands for the command with this number of the job, in the journal.
    pub(super) fn sent_as(&self, number: u64) -> ShortHash {
        ShortHash::of(format!("{}/{number}", self.job_id()).as_bytes())
    }

    /// A client for one command at a time.
    pub(super) fn client(&self) -> ApiClient {
        let mut client = ApiClient::new(&self.place.socket);
        client.set_takes_inline(true);
        client
    }

    /// Does `work`, and meanwhile shows the software that the first task waits for.
    pub(super) async fn preparing<T>(&self, work: impl Future<Output = T>) -> T {
        let client = (!self.command.versions.is_empty()).then(|| ApiClient::new(&self.place.socket));
        crate::software::preparing(client, || self.tasks.borrow().values().take(1).cloned().collect(), work).await
    }
}

/// `--delete` for the journal. It counts only for files whose command has removed something.
pub(super) fn delete_setting(deletes: bool) -> (String, ShortHash) {
    ("the option --delete".to_owned(), ShortHash::of(&[deletes.into()]))
}

/// The input that a flag without replacement strings names. A relative path stays as it is, so that the command can use it.
fn placed(here: &Path, text: &OsString, flag: &str) -> Result<PlacedInput, CliError> {
    let (path, name) = input_name(text, flag)?;
    let unread = |error| CliError::file("read", path.display(), &error);
    let input = path.metadata().and_then(|_| PlacedInput::in_place(here, &path)).map_err(unread)?;
    let keeps_path = path.is_relative() && path.as_os_str() == text;
    Ok(if keeps_path { input } else { PlacedInput { place: here.join(name).components().collect(), ..input } })
}

/// The line with the paths at which the device has the inputs that it names by absolute ones.
fn redirected(line: &str, flags: &CommandFlags) -> String {
    let naming = flags.naming(&[line.to_owned()], false);
    let inputs = flags.ins.iter().chain(&flags.data).filter_map(|text| input_name(text, "").ok());
    let moved =
        inputs.filter(|(path, _)| path.is_absolute()).filter_map(|(path, name)| naming.moved(&path, &name, None));
    moved.fold(line.to_owned(), |line, moved| moved.redirected(&line))
}

/// The name of the task for these files.
pub(super) fn task_name(files: &str) -> Option<String> {
    let name: String = files.chars().filter(|c| !c.is_control()).take(NAME_CHARS_MAX).collect();
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

impl FileCommand {
    /// Checks the command of `map` and its flags; nothing is sent yet.
    pub(super) fn of_map(args: &MapArgs) -> Result<Self, CliError> {
        let mut command =
            Self::new(&args.command, args.max_replace_args.map_or(1, usize::from), args.each.clone(), false)?;
        command.keeps_order = args.keep_order;
        if let Some(to) = &args.to {
            let walked = Vec::from_iter(args.recursive.iter().map(PathBuf::from));
            let mirror = ResultMirror::new(&command.here, to.as_ref(), &walked);
            let mirror = mirror.map_err(|error| CliError::file("use", to.display(), &error))?;
            let dirs = mirror.pairs.iter().flat_map(|(dir, image)| [dir, image]);
            command.identity.extend(dirs.map(|dir| [b"--to=", dir.as_os_str().as_encoded_bytes()].concat()));
            command.mirror = Some(mirror);
        }
        Ok(command)
    }

    /// Makes the directory of `--to`, and checks that it takes files.
    pub(super) fn create_destination(&self) -> Result<(), CliError> {
        let Some(ResultMirror { to, .. }) = &self.mirror else { return Ok(()) };
        self.check_write(to).map_err(|why| CliError::usage(format!("cannot write to {}: {why}", to.display()), ""))?;
        std::fs::create_dir_all(to).map_err(|error| CliError::file("create", to.display(), &error))?;
        // Otherwise a whole night's results would fail one after the other.
        tempfile::tempfile_in(to).map(drop).map_err(|error| CliError::file("write to", to.display(), &error))
    }

    /// The place here of what a command has written to a path.
    pub(super) fn target(&self, layout: &JobLayout, path: &Path) -> PathBuf {
        self.mirror.as_ref().map_or_else(|| path.to_owned(), |mirror| mirror.target(path, layout.files().next()))
    }

    /// Says why a path must not go along.
    pub(super) fn check_read(&self, path: &Path) -> Result<(), String> {
        self.grant.as_ref().map_or(Ok(()), |grant| grant.check_read(path))
    }

    /// Says why a path must not be changed.
    pub(super) fn check_write(&self, path: &Path) -> Result<(), String> {
        self.grant.as_ref().map_or(Ok(()), |grant| grant.check_write(path))
    }

    /// The values of `--env`, each with its value.
    pub(super) fn variables(&self) -> Vec<String> {
        self.input.spec.env.iter().map(|(name, value)| format!("{name}={value}")).collect()
    }

    /// Checks the command, which gets at most `group_size` files, and its flags; nothing is sent yet.
    pub(super) fn new(line: &str, group_size: usize, flags: EachFileFlags, watches: bool) -> Result<Self, CliError> {
        let EachFileFlags { delete, files, backup, task } = flags;
        let redirected = redirected(line, &files);
        let template = CommandTemplate::read(&redirected, group_size)?;
        if task.idempotency_key.is_some() {
            let hint = "`map --resume` and `watch` skip the files that they have done";
            return Err(CliError::usage("--idempotency-key is for a single task", hint));
        }
        if files.cwd.is_some() {
            return Err(CliError::usage(
                "--cwd has no meaning here: the command starts in the current directory",
                "begin the command with: cd DIR &&",
            ));
        }
        if let Some(left) =
            files.outs.iter().find_map(|out| left_for_group(out, group_size).filter(|left| left.is_certain))
        {
            return Err(left.refusal().into());
        }
        let unread = |error| CliError::file("read", "the current directory", &error);
        let here = std::env::current_dir().and_then(|here| here.canonicalize()).map_err(unread)?;
        let ins = files.ins.iter().chain(&files.stdin).map(|name| name.as_encoded_bytes());
        let texts = files.outs.iter().chain(&files.env).map(String::as_bytes);
        let identity = [here.as_os_str().as_encoded_bytes(), line.as_bytes()].into_iter().chain(ins).chain(texts);
        let data = files.data.iter().map(|word| [b"--data=", word.as_encoded_bytes()].concat());
        let identity: Vec<_> =
            identity.map(<[u8]>::to_vec).chain(data).chain((group_size == 0).then(|| b"-N0".to_vec())).collect();
        let hash = String::from(ShortHash::of(&identity.join(&0)));
        let label = format!("{} #{}", &line[..line.floor_char_boundary(NAME_CHARS_MAX)], &hash[..6]);

        let sent: Vec<_> = files.env.iter().map(|text| text.split('=').next().unwrap_or_default()).collect();
        // JSON has braces of its own.
        let (unfilled, own_env): (Vec<_>, _) =
            files.env.iter().filter(|text| is_in(text)).cloned().partition(|text| text.contains('"'));
        let unfilled =
            unfilled.iter().map(|text| format!("--env {text}: replacement strings are not filled in beside a \""));
        let differences = template.differences(&sent).into_iter().chain(unfilled);
        let naming = InputNaming { may_climb: false, ..files.naming(&[redirected], false) };
        let differences = differences.map(|text| (NoticeKind::Differs, text)).collect();

        let (mut file_flags, mut ins) = (FileFlags { outs: patterns(&files.outs), ..FileFlags::default() }, Vec::new());
        file_flags.own_env = own_env;
        let is_own =
            |text: &&str| ReplacementString::all_in(text, group_size).next().is_some() && !Path::new(text).exists();
        let own = |text: &OsString| text.to_str().filter(is_own).map(str::to_owned);
        for text in files.ins {
            match own(&text) {
                Some(own) => file_flags.own_ins.push(own),
                None if input_name(&text, "--in")?.0.is_dir() => {
                    file_flags.common_trees.push(placed(&here, &text, "--in")?)
                }
                None => ins.push(text),
            }
        }
        for text in files.data {
            match (text.to_str().filter(|word| DataEntry::is_url(word)), own(&text)) {
                (Some(url), _) => file_flags.urls.push(url.to_owned()),
                (None, Some(own)) => file_flags.own_data.push(own),
                (None, None) => file_flags.common_data.push(placed(&here, &text, "--data")?),
            }
        }
        if file_flags.common_data.iter().any(|data| here.starts_with(&data.place)) {
            let what = "--data cannot have the current directory, to which the command writes";
            return Err(CliError::usage(what, "give it a name: --data .:NAME; or copy it with --in ."));
        }
        if files.volume.is_some() {
            let hint = "one command at a time has a volume; use `rc-node exec --volume`";
            return Err(CliError::usage("--volume does not go with `map` and `watch`", hint));
        }
        let caches = files.caches.iter().filter_map(|entry| Some(here.join(CacheUse::parse(entry).ok()?.dir)));
        let left_out: Vec<_> = file_flags.common_data.iter().map(|data| data.place.clone()).chain(caches).collect();
        for tree in &mut file_flags.common_trees {
            tree.selection = without_data(&tree.place, left_out.iter());
        }
        let rest = CommandFlags {
            ins,
            stdin: files.stdin,
            env: files.env,
            with: files.with,
            needs_gpu: files.needs_gpu,
            caches: files.caches,
            secrets: files.secrets,
            checkpoint: files.checkpoint,
            checkpoint_every: files.checkpoint_every,
            ..CommandFlags::default()
        };
        let mut input = CommandFiles::open(&rest, naming)?;
        // The layout sends them, as they are when each command starts.
        file_flags.common_ins =
            input.spec.ins.drain(..).filter_map(|file| Some((file.source.path()?.to_owned(), file.name))).collect();
        input.stager.retain(&input.spec);
        let options = SendOptions { is_confirmed: files.yes, is_keyed: false, keeps_links: false };
        let (deletes, backs_up) = (delete, !backup.no_backup);
        let command = Self {
            here,
            template,
            file_flags,
            task_flags: task,
            input,
            versions: String::new(),
            options,
            deletes,
            backs_up,
            keeps_order: false,
            watches,
            identity,
            label,
            began_ms: rc_node_base::clock::now().wall_ms,
            differences,
            mirror: None,
            grant: None,
            job: None,
            sent_settings: None,
        };
        command.check().map(|()| command)
    }

    /// Stores what all commands get. Any question about a directory comes first.
    pub(super) async fn upload(&mut self, place: &NodePaths) -> Result<InputCache, CliError> {
        let spec = &self.input.spec;
        let software = crate::software::resolve(&ApiClient::new(&place.socket), &spec.with, spec.needs_gpu).await?;
        self.versions = software.map(|software| software.id).unwrap_or_default();
        let (inputs, flags) = (InputCache::new(self.options), &self.file_flags);
        inputs.prepare(place, &flags.common_trees.iter().chain(&flags.common_data).collect::<Vec<_>>()).await?;
        self.input.upload(place).await.map(|()| inputs)
    }

    /// Checks the request for some file.
    fn check(&self) -> Result<(), CliError> {
        // The directories of `--in '{}…'` depend on the file.
        let Ok(layout) = JobLayout::new(&self.here, &["rc-file".into()], 1, &self.template, &self.file_flags) else {
            return Ok(());
        };
        let file = |path| {
            let (name, details) = (BytePath(layout.there(path)), FileDetails::default());
            SentFile { name, blob: NO_HASH.to_owned(), executable: false, details, tree_bytes: None }
        };
        let sent: Vec<_> =
            layout.named.iter().filter(|named| named.source.is_some()).map(|named| file(&named.path)).collect();
        self.request(&layout, "file", &JobFiles { sent, data: layout.downloads(), ..JobFiles::default() }).map(drop)
    }

    /// The variables, the input and the software, for the journal. Call it once the input is uploaded.
    pub(super) fn settings(&self) -> BTreeMap<String, ShortHash> {
        let software = ("the software".to_owned(), self.versions.as_str());
        let variables =
            self.input.spec.env.iter().map(|(name, value)| (format!("the value of {name}"), value.as_str()));
        let stdin = self.input.spec.stdin.iter().map(|stdin| match stdin {
            StdinSpec::Text(text) => text.as_str(),
            StdinSpec::File(source) => self.input.stager.blob_of(source),
        });
        variables
            .chain(stdin.map(|value| ("the input of --stdin".to_owned(), value)))
            .chain([software])
            .map(|(name, value)| (name, ShortHash::of(value.as_bytes())))
            .collect()
    }

    /// Whether the command or its flags use the number of a group, or the position of a file in it.
    pub(super) fn counts_places(&self) -> bool {
        let (flags, size) = (&self.file_flags, self.template.group_size());
        let texts = [&flags.own_ins, &flags.own_data, &flags.urls, &flags.outs, &flags.own_env].into_iter().flatten();
        let in_flags = texts.flat_map(|text| ReplacementString::all_in(text, size)).map(|(string, _)| string);
        self.template.strings().chain(in_flags).any(|string| !string.is_repeated())
    }

    /// Whether running the command once more changes nothing but its files.
    pub(super) fn may_repeat(&self) -> bool {
        let flags = &self.task_flags;
        flags.idempotent || (flags.allow_network != Some(true) && flags.required_permissions.is_empty())
    }

    /// Whether this device may repeat a command that has succeeded elsewhere.
    pub(super) fn may_run_again_here(&self) -> bool {
        self.may_repeat() && self.task_flags.requirements.only_devices.is_empty()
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
    pub(super) fn request(&self, layout: &JobLayout, name: &str, files: &JobFiles) -> Result<TaskRequest, CliError> {
        let (sent, bytes) = (&files.sent[..], files.bytes);
        let renamed = sent.iter().enumerate().filter(|(_, file)| file.listed_name().is_none());
        let renamed = renamed.map(|(at, file)| (stand_in(at), &file.name));
        let script = || layout.script(renamed.clone(), &files.hidden);
        // The script prepares the directory for older devices, and removes hidden files.
        let argv = layout.argv.clone().filter(|_| files.is_for_new_devices && files.hidden.is_empty());
        let (mut payload, cwd) = match argv.zip(String::from_utf8(layout.there(&self.here)).ok()) {
            Some((argv, cwd)) => (CommandPayload::of_argv(argv), cwd),
            None if self.template.needs_bash() => {
                (CommandPayload::of_argv(vec!["bash".to_owned(), "-c".to_owned(), script()]), ROOT.to_owned())
            }
            None => (CommandPayload::of_line(script()), ROOT.to_owned()),
        };
        self.input.fill(&mut payload, false);
        if !layout.env.is_empty() {
            payload.set_env(self.input.spec.env.clone().into_iter().chain(layout.env.clone()).collect());
        }
        payload.data = Some(files.data.clone()).filter(|data| !data.is_empty()).into();
        self.place_directories(&mut payload, &String::from_utf8_lossy(&layout.there(&self.here)));
        payload.cwd.set(cwd);
        payload.out.set(layout.patterns(files.are_packed));
        list_files(&mut payload, sent, layout.directories(), false);
        let mut task = awaited_command(&payload);
        task.name = task_name(name);
        // They are there twice, as blobs and in the work directory, and the results need room, too.
        task.requirements.min_storage_gb = (bytes >= LARGE_BYTES).then(|| 3.0 * bytes as f64 / GB_BYTES);
        task.requirements.only_devices.extend(files.device.clone());
        // An attached `map` has the files, and fetches the results at once.
        let is_attended = !self.watches && !files.is_detached;
        task.keep_files = is_attended.then_some(false);
        // The tasks of `watch` have keys, and must stay the same in every version.
        task.labels.extend((!self.watches).then(|| (MAP_LABEL.to_owned(), self.label.clone())));
        task.labels.extend(self.job.map(|job| (JOB_LABEL.to_owned(), job.to_string())));
        task.labels.extend(crate::watched::label().filter(|_| is_attended));
        task.labels.extend((files.following > 0).then(|| (FOLLOWING_LABEL.to_owned(), files.following.to_string())));
        if !self.watches && !self.file_flags.urls.is_empty() {
            task.labels.insert(BEGAN_LABEL.to_owned(), self.began_ms.to_string());
        }
        request::apply_flags(&mut task, &self.task_flags)?;
        if self.watches {
            // After a restart the same request finds its task again; if anything has changed, it is another one.
            let mut request = request::encode(task.clone());
            request.extend(layout.files().flat_map(|file| file.as_os_str().as_encoded_bytes()));
            task.idempotency_key = Some(format!("watch-{}", String::from(ShortHash::of(&request))));
        }
        request::check(task.clone())?;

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
