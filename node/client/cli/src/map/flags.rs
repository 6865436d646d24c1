//! Turns the flags of `map` and `watch` into the settings of their driver.

use crate::args::{CommandFlags, EachFileFlags, MapArgs, TaskFlags, stored};
use crate::client::ApiClient;
use crate::describe::command_files::CommandFiles;
use crate::describe::request;
use crate::error::CliError;
use crate::notices::NoticeKind;
use crate::prepare::JobPreparation;
use crate::prepare::private_variables;
use crate::prepare::programs::ProgramSupply;
use crate::session::NodePaths;
use crate::software;
use crate::stored::SendOptions;
use crate::submit::awaited_command;
use futures_util::future::LocalBoxFuture;
use rc_node_client::ClientPolicy;
use rc_node_client::ShortHash;
use rc_node_client::deliver::KnownDisks;
use rc_node_client::describe::guess::InputNaming;
use rc_node_client::describe::input::without_data;
use rc_node_client::describe::replacement::{ReplacementString, is_in, left_for_group};
use rc_node_client::describe::template::CommandTemplate;
use rc_node_client::describe::variables::variable_of;
use rc_node_client::describe::{input_name, patterns};
use rc_node_client::prepare::JobOutline;
use rc_node_client::prepare::local_view::travelling_variables;
use rc_node_map::inputs::InputCache;
use rc_node_map::layout::{FileFlags, OutsidePath, PlacedInput};
use rc_node_map::mirror::ResultMirror;
use rc_node_map::work::{FailedCommand, FileCommand, MapContext, NAME_CHARS_MAX, TaskSettings};
use rc_node_model::api::ResultView;
use rc_node_model::command::data_entry::DataEntry;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::task::request::TaskRequest;
use rc_node_model::task_types::cache::CacheUse;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The input that a flag without replacement strings names. A relative path stays as it is, so that the command can use it.
fn placed(here: &Path, text: &OsString, flag: &str) -> Result<PlacedInput, CliError> {
    let (path, name) = input_name(text, flag)?;
    let unread = |error| CliError::file("read", path.display(), &error);
    let input = path.metadata().and_then(|_| PlacedInput::in_place(here, &path)).map_err(unread)?;
    if name.starts_with('/') {
        return Ok(PlacedInput { place: name.into(), outside: Some(OutsidePath::Place), ..input });
    }

    let keeps_path = path.is_relative() && path.as_os_str() == text;
    Ok(if keeps_path { input } else { PlacedInput { place: here.join(name).components().collect(), ..input } })
}

/// The line with the paths at which the device has the inputs that it names by absolute ones.
fn redirected(line: &str, flags: &CommandFlags) -> String {
    let naming = flags.naming(&[line.to_owned()]);
    let inputs = flags.ins.iter().chain(&flags.data).filter_map(|text| input_name(text, "").ok());
    let moved =
        inputs.filter(|(path, _)| path.is_absolute()).filter_map(|(path, name)| naming.moved(&path, &name, None));
    moved.fold(line.to_owned(), |line, moved| moved.redirected(&line))
}

/// Checks the command of `map` and its flags; nothing is sent yet.
pub(super) fn of_map(paths: &NodePaths, args: &MapArgs) -> Result<FileCommand, CliError> {
    let positions = if args.pipe { 0 } else { args.max_replace_args.map_or(1, usize::from) * args.lists.max(1) };
    let mut command = of_line(paths, &args.command, positions, args.lists, args.each.clone(), false)?;
    if args.lists > 0 {
        // Elsewhere `{2}` in a variable stays as it is.
        let has_position = |text: &&String| ReplacementString::all_in(text, positions).next().is_some();
        let own = args.each.files.env.iter().filter(has_position).filter(|text| !text.contains('"'));
        command.file_flags.own_env = own.cloned().collect();
    }

    command.keeps_order = args.keep_order;
    if let Some(to) = &args.to {
        let walked = Vec::from_iter(args.recursive.iter().map(PathBuf::from));
        let mirror = ResultMirror::new(&command.here, to.as_ref(), &walked);
        let mirror = mirror.map_err(|error| CliError::file("use", to.display(), &error))?;
        let dirs = mirror.pairs.iter().flat_map(|(dir, image)| [dir, image]);
        command.identity.extend(dirs.map(|dir| [b"--to=", dir.as_os_str().as_encoded_bytes()].concat()));
        command.file_flags.keep_home([mirror.to.clone()].into_iter());
        command.mirror = Some(mirror);
    }
    Ok(command)
}

/// Checks the command, which gets at most `group_size` files, and its flags; nothing is sent yet.
pub(super) fn of_line(
    paths: &NodePaths,
    line: &str,
    group_size: usize,
    lists: usize,
    flags: EachFileFlags,
    watches: bool,
) -> Result<FileCommand, CliError> {
    let EachFileFlags { delete, files, backup, task } = flags;
    let redirected = redirected(line, &files);
    let template = CommandTemplate::read_for_lists(&redirected, group_size, lists)?;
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
    if let Some(left) = files.outs.iter().find_map(|out| left_for_group(out, group_size).filter(|left| left.is_certain))
    {
        return Err(left.refusal().into());
    }
    let unread = |error| CliError::file("read", "the current directory", &error);
    let here = std::env::current_dir().and_then(|here| here.canonicalize()).map_err(unread)?;
    let ins = files.ins.iter().chain(&files.stdin).map(|name| name.as_encoded_bytes());
    let variables = files.env.iter().filter(|entry| private_variables::names_in(entry).is_none());
    let texts = files.outs.iter().chain(variables).map(String::as_bytes);
    let identity = [here.as_os_str().as_encoded_bytes(), line.as_bytes()].into_iter().chain(ins).chain(texts);
    let data = files.data.iter().map(|word| [b"--data=", word.as_encoded_bytes()].concat());
    let data = data.chain(files.here.then(|| b"--here".to_vec()));
    let identity: Vec<_> =
        identity.map(<[u8]>::to_vec).chain(data).chain((group_size == 0).then(|| b"-N0".to_vec())).collect();
    let hash = String::from(ShortHash::of(&identity.join(&0)));
    let label = format!("{} #{}", &line[..line.floor_char_boundary(NAME_CHARS_MAX)], &hash[..6]);

    let of_shell = travelling_variables(&files.with);
    let sent: Vec<_> =
        files.env.iter().chain(&files.secrets).chain(&of_shell).map(|entry| variable_of(entry)).collect();
    // JSON has braces of its own.
    let (unfilled, own_env): (Vec<_>, _) =
        files.env.iter().filter(|text| is_in(text)).cloned().partition(|text| text.contains('"'));
    let unfilled =
        unfilled.iter().map(|text| format!("--env {text}: replacement strings are not filled in beside a \""));
    let doubts = if files.here { Vec::new() } else { template.doubts() };
    let differences = template.differences(&sent).into_iter().chain(doubts).chain(unfilled);
    let naming = InputNaming { may_climb: false, ..files.naming(&[redirected]) };
    let differences = differences.map(|text| (NoticeKind::Differs, text)).collect();

    let mut file_flags = FileFlags { outs: patterns(&files.outs), ..FileFlags::default() };
    let mut ins = Vec::new();
    file_flags.own_env = own_env;
    let is_own =
        |text: &&str| ReplacementString::all_in(text, group_size).next().is_some() && !Path::new(text).exists();
    let own = |text: &OsString| text.to_str().filter(is_own).map(str::to_owned);
    let mut in_place = Vec::new();
    for text in files.ins {
        match own(&text) {
            Some(own) => file_flags.own_ins.push(own),
            None if input_name(&text, "--in")?.0.is_dir() => {
                file_flags.common_trees.push(placed(&here, &text, "--in")?)
            }
            None if files.here && Path::new(&text).is_relative() && Path::new(&text).is_file() => {
                in_place.push(placed(&here, &text, "--in")?.place);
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
    if files.volume.is_some() || files.failover.is_some() || files.portable || files.snapshot.is_some() {
        let hint = "one command at a time has a volume; use `rc-node exec --volume`";
        return Err(CliError::usage("--volume and --snapshot do not go with `map` and `watch`", hint));
    }
    let caches = files.caches.iter().filter_map(|entry| Some(here.join(CacheUse::parse(entry).ok()?.dir)));
    let left_out: Vec<_> = file_flags.common_data.iter().map(|data| data.place.clone()).chain(caches).collect();
    for tree in &mut file_flags.common_trees {
        tree.selection = without_data(&tree.place, left_out.iter());
    }
    if files.here {
        let selection = without_data(&here, left_out.iter()).into_folder();
        file_flags.common_trees.retain(|tree| tree.place != here || tree.source != here);
        file_flags
            .common_trees
            .insert(0, PlacedInput { place: here.clone(), source: here.clone(), selection, outside: None });
        // The output of this program may go to a file in the folder.
        file_flags
            .keep_home(["/dev/stdout", "/dev/stderr"].iter().filter_map(|out| Path::new(out).canonicalize().ok()));
    }
    let rest = CommandFlags {
        ins,
        stdin: files.stdin,
        env: files.env,
        with: files.with,
        needs_gpu: files.needs_gpu,
        caches: files.caches,
        services: files.services,
        secrets: files.secrets,
        checkpoint: files.checkpoint,
        checkpoint_every: files.checkpoint_every,
        ..CommandFlags::default()
    };
    let mut input = CommandFiles::open(&rest, naming, false)?;
    // The layout sends them, as they are when each command starts.
    file_flags.common_ins =
        input.spec.ins.drain(..).filter_map(|file| Some((file.source.path()?.to_owned(), file.name))).collect();
    file_flags.common_ins.extend(in_place.iter().map(|path| (path.clone(), path.to_string_lossy().into_owned())));
    input.stager.retain(&input.spec);
    let options = SendOptions { is_confirmed: files.yes, is_keyed: false, keeps_links: false };
    let deletes = delete;
    let backs_up = !backup.no_backup;
    let command = FileCommand {
        here,
        template,
        values: Default::default(),
        file_flags,
        tasks: Box::new(MapTasks { flags: task, paths: paths.clone() }),
        traits: None.into(),
        spec: input.spec,
        stager: input.stager,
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
        disks: KnownDisks::new(&paths.data_dir).into(),
        grant: None,
        job: None,
        mends: None,
        previous_run: None,
        sent_settings: None,
    };
    command.check().map(|()| command)
}

/// The flags for a later `attach`: without the files, and with the values that the variables have now.
pub(super) fn for_attach(args: &MapArgs, command: &FileCommand) -> serde_json::Value {
    let mut args = MapArgs { names: Vec::new(), detach: false, resume: true, ..args.clone() };
    args.each.files.env = command.variables();
    args.each.files.yes = true;
    stored::given(&args)
}

/// Has the versions of the software chosen, and stores what all commands get.
pub(super) async fn upload(command: &mut FileCommand, paths: &NodePaths) -> Result<InputCache, CliError> {
    let job = JobPreparation {
        policy: ClientPolicy::MAP,
        outline: JobOutline::of(&command.spec, false),
        with: &command.spec.with,
        needs_gpu: command.spec.needs_gpu,
        has_bars: false,
    };
    let (_, versions) = job.run(paths, &mut ApiClient::new(&paths.socket), &mut command.stager).await?;
    command.versions = versions.unwrap_or_default();
    command.store_common_inputs(paths).await
}

/// Does `work`, and meanwhile shows the software that the first task waits for.
pub(super) async fn preparing<T>(context: &MapContext, work: impl Future<Output = T>) -> T {
    let client = (!context.command.versions.is_empty()).then(|| ApiClient::new(&context.place.socket));
    software::preparing(client, || context.tasks.borrow().values().take(1).cloned().collect(), work).await
}

/// The options of each task, and the node that takes them.
struct MapTasks {
    flags: TaskFlags,
    paths: NodePaths,
}

impl TaskSettings for MapTasks {
    fn new_task(&self, payload: &CommandPayload<'_>, is_attended: bool) -> TaskRequest {
        let mut task = awaited_command(payload);
        task.labels.extend(crate::submit::watched::label().filter(|_| is_attended));
        task
    }

    fn apply(&self, task: &mut TaskRequest) -> Result<rc_scheduler::TaskTraits, CliError> {
        request::apply_flags(task, &self.flags)?;
        request::check_at(task.clone(), None).map(|task| rc_scheduler::TaskTraits::of(&task.spec))
    }

    fn encode(&self, task: TaskRequest) -> Vec<u8> {
        request::encode(task)
    }

    fn set_trace(&self, client: &mut ApiClient) {
        client.set_trace(request::trace_of(self.flags.traceparent));
    }

    fn error_words(&self, view: &ResultView, message: &str) -> String {
        software::error_words(view, message)
    }

    fn uses_granted_paths(&self) -> bool {
        !self.flags.allowed_paths.is_empty() || self.flags.allow_filesystem == Some(true)
    }

    fn with_missed_program<'a>(&'a self, failed: FailedCommand<'a>) -> LocalBoxFuture<'a, Option<Vec<String>>> {
        let FailedCommand { command, with, view, stderr } = failed;
        Box::pin(async move {
            let mut flags = CommandFlags { with, env: command.variables(), ..CommandFlags::default() };
            flags.needs_gpu = command.spec.needs_gpu;
            // The second part of the identity is the line.
            let argv = ["sh", "-c", &String::from_utf8_lossy(&command.identity[1])].map(String::from);

            let supply = ProgramSupply::of_flags(&self.paths, ClientPolicy::MAP, &flags, &self.flags);
            supply.for_failure(&argv, view, stderr, &mut flags).await.then_some(flags.with)
        })
    }
}
