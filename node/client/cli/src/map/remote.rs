//! `DEVICE:/path`: has the device with these files run an [agent](super::agent), so that they never come here.

use super::attach::follow;
use super::description;
use super::detach::show_wait_for_software;
use crate::args::{MapArgs, TaskFlags, stored};
use crate::client::{ApiClient, put_blob};
use crate::describe::command_files::variable;
use crate::describe::request;
use crate::error::{CliError, ExitKind};
use crate::follow::task::{NoFitReason, end_of, fits_nowhere};
use crate::output::{FormatPrinter, OutputFormat};
use crate::prepare::private_variables;
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use crate::stored::{LocalSource, SendOptions};
use crate::submit::agent_task::{AgentInput, AgentMap, AgentWork, InputFlag, agent_task, submit};
use crate::submit::warn_no_fit;
use rc_node_client::describe::replacement::is_in;
use rc_node_client::describe::template::CommandTemplate;
use rc_node_client::describe::{DevicePath, path_and_name};
use rc_node_map::detach::{LOOK_EVERY, other_worker};
use rc_node_map::layout::JobLayout;
use rc_node_map::sent::json;
use rc_node_model::api::PeerView;
use rc_node_model::command::data_entry::DataEntry;
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::job::job_of_agent;
use rc_node_model::map_job::{MapJobRequest, MapJobView};
use rc_node_model::routes::{BEGIN_MAP_JOB, MAP_JOB, PEERS};
use rc_node_model::task::request::TaskRequest;
use rc_scheduler::{BlobHash, shell_word};
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

const WRITE_FILES: &str = "write_files";

/// Refuses `nas:` and `nas:photos`, which would be a new directory here.
fn check_colon(dir: &OsStr) -> Result<(), CliError> {
    let first = Path::new(dir).iter().next().unwrap_or_default();
    if first.as_encoded_bytes().contains(&b':') && !Path::new(first).exists() && DevicePath::parse(dir).is_none() {
        let hint = "write DEVICE:/ and an absolute path, or ./ before the name of a directory here";
        return Err(CliError::usage(
            format!("{} is neither a directory here nor one of a device", dir.display()),
            hint,
        ));
    }
    Ok(())
}

/// Stores the private variables of an agent's commands. Guests could read them among its flags.
async fn add_env_blob(task: &mut TaskRequest, content: Vec<u8>, paths: &NodePaths) -> Result<(), CliError> {
    let bytes = content.len() as u64;
    let stored = put_blob(&paths.socket, std::io::Cursor::new(content), Some(bytes)).await?;
    task.blobs.extend(stored.blob.parse::<BlobHash>().map(Into::into));

    let mut payload = CommandPayload::decode(task.payload.get().as_bytes());
    payload.env_blob.set(stored.blob);
    task.payload = payload.encode();
    Ok(())
}

/// A `map` of the files of another device, before anything is sent.
pub(crate) struct RemoteMap {
    device: String,
    paths: Vec<String>,
    args: MapArgs,
    work: AgentMap,
    /// The inputs that are files here, by their places in `work.inputs`.
    local: Vec<(usize, PathBuf)>,
}

impl RemoteMap {
    /// `None` if the files are those of this device. `typed` is the command line for people.
    pub(crate) fn of(args: &MapArgs, typed: &str) -> Result<Option<Self>, CliError> {
        args.recursive.iter().chain(&args.to).try_for_each(|dir| check_colon(dir))?;
        let files = args.names.iter().filter(|_| args.max_replace_args != Some(0) && args.lists == 0);
        let mut all = args.recursive.iter().chain(files).chain(&args.to);
        let Some(first) = all.find_map(|name| DevicePath::parse(name)) else { return Ok(None) };
        if args.pipe || args.each.files.here {
            return Err(CliError::usage(
                format!("{} cannot use {first}", if args.pipe { "--pipe" } else { "--here" }),
                format!("run this map on {} itself", first.device),
            ));
        }
        let mut args = args.clone();
        let work = AgentMap {
            dirs: args.recursive.len(),
            files: args.names.len(),
            has_to: args.to.is_some(),
            umask: crate::system::umask(),
            job: description::request(&args, typed.to_owned()),
            ..AgentMap::default()
        };

        let mut paths = Vec::new();
        for name in args.recursive.drain(..).chain(args.names.drain(..)).chain(args.to.take()) {
            let Some(path) = DevicePath::parse(&name).filter(|path| path.device == first.device) else {
                let what = format!("{} and {first} are not on the same device", name.display());
                return Err(CliError::usage(what, "the files and --to must all be here, or all on one other device"));
            };
            paths.push(path.path);
        }
        if work.dirs + work.files == 0 {
            return Err(CliError::usage(
                format!("--to {first} needs files of the same device"),
                "name them: DEVICE:/path",
            ));
        }
        if args.each.files.stdin.as_ref().is_some_and(|file| file == "-") {
            return Err(CliError::usage(
                format!("{} cannot read the input of this program", first.device),
                "save it in a file first",
            ));
        }
        let files = &args.each.files;
        if !files.secrets.is_empty() || !files.caches.is_empty() || !files.services.is_empty() {
            let what =
                format!("the files of {} cannot go to commands with --secret, --cache or --connect", first.device);
            return Err(CliError::usage(what, format!("run this map on {} itself", first.device)));
        }

        let mut remote = Self { device: first.device, paths, args, work, local: Vec::new() };
        remote.take_inputs()?;
        Ok(Some(remote))
    }

    /// Moves the inputs that all commands get out of the flags, and adds the files here that the command names.
    fn take_inputs(&mut self) -> Result<(), CliError> {
        let flags = &mut self.args.each.files;
        flags.env = flags.env.iter().map(|text| variable(text)).collect::<Result<_, _>>()?;
        let is_common = |text: &mut OsString| {
            text.to_str().is_none_or(|text| !DataEntry::is_url(text) && (!is_in(text) || Path::new(text).exists()))
        };
        let mut inputs: Vec<_> = flags.ins.extract_if(.., is_common).map(|text| (InputFlag::In, text)).collect();
        inputs.extend(flags.data.extract_if(.., is_common).map(|text| (InputFlag::Data, text)));
        inputs.extend(flags.stdin.take().map(|text| (InputFlag::Stdin, text)));
        inputs.extend(self.named_here()?.into_iter().map(|path| (InputFlag::In, path.into_os_string())));

        for (flag, text) in inputs {
            let name = match DevicePath::parse_named(&text) {
                Some((path, name)) if path.device == self.device => {
                    self.paths.push(path.path);
                    name
                }
                Some((path, _)) => {
                    let what = format!("{} {path} is on another device than the files", flag.word());
                    return Err(CliError::usage(what, format!("name a file here, or one on {}", self.device)));
                }
                None => {
                    let (path, name) = path_and_name(Path::new("."), &text.to_string_lossy(), flag.word())?;
                    path.metadata().map_err(|error| CliError::file("read", text.display(), &error))?;
                    if self.work.inputs.iter().any(|known| Path::new(&name).starts_with(&known.name))
                        && flag == InputFlag::In
                    {
                        continue;
                    }
                    self.local.push((self.work.inputs.len(), path));
                    name
                }
            };
            self.work.inputs.push(AgentInput { flag, name, stored: None });
        }
        Ok(())
    }

    /// The files below the current directory that the command reads for every file, such as its script.
    fn named_here(&self) -> Result<Vec<PathBuf>, CliError> {
        let unread = |error| CliError::file("read", "the current directory", &error);
        let here = std::env::current_dir().and_then(|here| here.canonicalize()).map_err(unread)?;
        let template = CommandTemplate::read(&self.args.command, self.args.max_replace_args.map_or(1, usize::from))?;
        let layout = JobLayout::new(&here, &["rc-file".into()], 1, &template, &Default::default()).map_err(unread)?;

        let read = layout
            .named
            .iter()
            .filter(|named| named.is_common && named.access == rc_node_client::describe::template::FileAccess::Any);
        let files = read.filter(|named| named.path.is_file()).filter_map(|named| named.path.strip_prefix(&here).ok());
        Ok(files.map(Path::to_owned).collect())
    }

    fn is_device(&self, peer: &PeerView) -> bool {
        [Some(&peer.name), peer.distinct_name.as_ref()].contains(&Some(&self.device))
            || peer.id.starts_with(&self.device)
    }

    /// Stores the inputs, and returns the request for the agent.
    pub(crate) async fn task(&mut self, paths: &NodePaths, session: &mut NodeSession) -> Result<TaskRequest, CliError> {
        let options = SendOptions { is_confirmed: self.args.each.files.yes, ..SendOptions::default() };
        for (at, path) in &self.local {
            let input = &mut self.work.inputs[*at];
            let source = LocalSource::open(paths, path, options, input.flag.selection())?;
            input.stored = Some(source.store(paths, String::new()).await?);
        }
        // The agent cannot read the files that list packages.
        crate::software::resolve(&session.client, &self.args.each.files.with, self.args.each.files.needs_gpu).await?;

        let stored = self.work.inputs.iter().filter_map(|input| input.stored.as_ref());
        let blobs: Result<_, _> = stored.map(|file| file.blob.parse::<BlobHash>().map(Into::into)).collect();
        let blobs = blobs.map_err(|error| CliError::usage(error.to_string(), ""))?;
        let argv = vec![
            "rc-node".to_owned(),
            "map".to_owned(),
            self.args.command.clone(),
            format!("{}:{}", self.device, self.paths[0]),
        ];
        let mut work = std::mem::take(&mut self.work);
        let variables = private_variables::take(&mut self.args.each.files);
        work.args = stored::given(&MapArgs { detach: false, ..self.args.clone() });
        self.work.job = work.job.clone();

        // Without the permission, commands can still print what they find.
        let peers = session.client.call(PEERS.call()).await?;
        let device = peers.iter().find(|peer| self.is_device(peer));
        let only_reads = device.is_some_and(|peer| !peer.permissions.iter().any(|word| word == WRITE_FILES));
        let writes = work.has_to || self.args.each.delete || !only_reads;

        let mut task = agent_task(&self.device, argv, self.paths.clone(), &AgentWork::Map(Box::new(work)));
        task.required_permissions.extend(writes.then(|| WRITE_FILES.to_owned()));
        task.labels.extend(crate::submit::watched::label().filter(|_| !self.args.detach));
        let TaskFlags { name, priority, submitter, labels, .. } = self.args.each.task.clone();
        request::apply_flags(&mut task, &TaskFlags { name, priority, submitter, labels, ..TaskFlags::default() })?;
        task.blobs = blobs;
        if !variables.is_empty() {
            add_env_blob(&mut task, json(&variables), paths).await?;
        }
        Ok(task)
    }

    /// Starts the job, and shows it unless it is detached.
    pub(crate) async fn run(mut self, paths: &NodePaths) -> Result<u8, CliError> {
        let mut session = NodeSession::daemon(paths).await?;
        let detaches = self.args.detach && !self.args.each.files.dry_run;
        let task = self.task(paths, &mut session).await?;
        session.client.set_trace(request::trace_of(self.args.each.task.traceparent));
        session.client.set_follows(!detaches);
        let accepted = submit(&mut session, task, &self.device, detaches).await?;

        let mut job = MapJobView { task_id: accepted.task_id.clone(), has_agent: true, ..MapJobView::default() };
        if self.args.each.files.dry_run {
            return follow(&mut session, &job, &job.task_id).await;
        }
        job.batch_id = job.task_id.parse().map(job_of_agent).unwrap_or_default().to_string();
        let name = self.work.job.name.clone().unwrap_or_else(|| job.batch_id.clone());
        let request = MapJobRequest { agent: Some(job.task_id.clone()), ..self.work.job.clone() };
        session.client.call(BEGIN_MAP_JOB.of(&job.batch_id).body(json(&request))).await?;
        if !detaches {
            return follow(&mut session, &job, &name).await;
        }

        let mut progress = ProgressReporter::stderr();
        FormatPrinter::stdout(OutputFormat::Table).text(&format!("{}\n", job.batch_id))?;
        if fits_nowhere(accepted.status(), accepted.reason.as_deref()) {
            let why = NoFitReason::new(accepted.cause.as_ref(), accepted.detail.as_ref());
            warn_no_fit(&job.task_id, &why, &mut progress);
            return Ok(ExitKind::NoFit.code());
        }

        let mut client = session.client.another();
        let independent = tokio::select! {
            _ = end_of(&mut client, &job.task_id) => None,
            said = self.until_independent(&mut session.client, &job, &mut progress) => Some(said?),
        };
        let see = format!("to see it: rc-node attach {}", shell_word(&name));
        let (text, exit) = match independent {
            None => return follow(&mut session, &job, &name).await,
            Some(Ok(text)) => (format!("{text}; {see}"), ExitKind::Ok),
            Some(Err(why)) => (format!("no other device can run the command now ({why}); {see}"), ExitKind::NoFit),
        };
        progress.notice(&format!("rc-node: {text}"));
        Ok(exit.code())
    }

    /// Waits until the agent has found a file, and another device can work on it. The inner error says why none can.
    async fn until_independent(
        &self,
        client: &mut ApiClient,
        job: &MapJobView,
        progress: &mut ProgressReporter,
    ) -> Result<Result<String, String>, CliError> {
        let task = loop {
            match client.call_through_restart(MAP_JOB.of(&job.batch_id)).await?.progress.oldest_task {
                Some(task) => break task,
                None => tokio::time::sleep(LOOK_EVERY).await,
            }
        };
        let me = client.call(PEERS.call()).await?.into_iter().find(|peer| peer.me && !self.is_device(peer));
        let Some(me) = me else { return Ok(Ok("the job goes on in the node of this device".to_owned())) };

        let text = format!("{} has the files, and the job goes on without this device", self.device);
        let waits_for = |device: &str| show_wait_for_software(progress, device);
        Ok(other_worker(client, &task, &me.id, waits_for).await?.map(|()| text))
    }
}
