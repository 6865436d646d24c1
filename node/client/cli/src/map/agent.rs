//! The process that a device runs for `DEVICE:/path`, in the sandbox of a command. It is `map` itself, with a tunnel to
//! its node in place of the socket, and with a directory of the node for its journal.

use super::names::NameSource;
use super::run::MapRun;
use super::{RunRole, as_internal_error, preview};
use crate::args::MapArgs;
use crate::client::{download, use_tunnel};
use crate::error::{CliError, ExitKind};
use crate::launcher::NodeLauncher;
use crate::output::{FormatPrinter, OutputFormat};
use crate::session::{NodePaths, NodeSession};
use crate::stored::{LocalSource, SendOptions, fetch_directory};
use crate::submit::agent_task::{AgentInput, AgentMap, AgentWork, InputFlag, StoredPath};
use rc_node_client::ShortHash;
use rc_node_client::deliver::KnownDisks;
use rc_node_client::describe::{SentFile, input_name};
use rc_node_map::grant::FileGrant;
use rc_node_map::job_lock::{JobAccess, JobLock};
use rc_node_map::record::JobRecord;
use rc_node_map::sent;
use rc_node_map::sent::json;
use rc_node_model::conventions::{NOTIFY_LABEL, NOTIFY_OFF};
use rc_node_model::job::job_of_agent;
use rc_node_model::map_job::{AGENT_FILES, AgentStart, MapJobRequest};
use rc_node_model::routes::{MAP_JOB, PEERS};
use rc_node_streams::tunnel::TunnelClient;
use rustix::fs::Mode;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use tokio::net::unix::pipe;

/// The settings for granted directories: no link brings anything from outside, and nobody can be asked.
const SEND_OPTIONS: SendOptions = SendOptions { is_confirmed: true, is_keyed: false, keeps_links: true };

/// Does the work on standard input. An error takes one line, which becomes that of the task.
pub(crate) async fn agent(launcher: &'static dyn NodeLauncher) -> Result<u8, CliError> {
    let done = async {
        let start = connect().map_err(|error| CliError::file("reach", "the node", &error))?;
        // The inputs lie beside it, because nothing in a data directory is sent.
        let paths = NodePaths::of_agent(start.state_dir.join("data"), launcher);
        fs::create_dir_all(&paths.data_dir)
            .map_err(|error| CliError::file("create", paths.data_dir.display(), &error))?;

        let newer = |error| CliError::usage(format!("the device has an older rc-node: {error}"), "");
        match serde_json::from_value(start.work.clone()).map_err(newer)? {
            AgentWork::Store(flags) => store(&paths, &start.paths, &flags).await,
            AgentWork::Map(work) => {
                let args = serde_json::from_value(work.args.clone()).map_err(newer)?;
                map(&paths, start, *work, args).await
            }
        }
    };
    done.await.map_err(as_internal_error).or_else(|error| {
        crate::progress::ProgressReporter::stderr().notice(&format!("rc-node: {}", error.in_one_line()));
        Ok(error.exit.code())
    })
}

/// Opens the pipes, and removes their names, so that no other command of this user finds them.
fn connect() -> io::Result<AgentStart> {
    let [_, from_node, to_node] = AGENT_FILES;
    let options = pipe::OpenOptions::new();
    let pipes = tokio::io::join(options.open_receiver(from_node)?, options.open_sender(to_node)?);
    use_tunnel(TunnelClient::new(Box::new(pipes)));
    AGENT_FILES.iter().try_for_each(fs::remove_file)?;
    Ok(serde_json::from_reader(io::stdin().lock())?)
}

async fn store(paths: &NodePaths, sources: &[PathBuf], flags: &[InputFlag]) -> Result<u8, CliError> {
    let mut all: Vec<StoredPath> = Vec::new();
    for (path, flag) in sources.iter().zip(flags) {
        let source = LocalSource::open(paths, path, SEND_OPTIONS, flag.selection())?;
        let details = match &source {
            LocalSource::File(path, _, metadata) => SentFile::new(Vec::new(), path, metadata).details,
            LocalSource::Directory(_) => Default::default(),
        };
        all.push((source.store(paths, String::new()).await?, details));
    }
    FormatPrinter::stdout(OutputFormat::Table).json(&all).map(|()| ExitKind::Ok.code())
}

async fn map(paths: &NodePaths, start: AgentStart, work: AgentMap, mut args: MapArgs) -> Result<u8, CliError> {
    let task = std::env::var("RC_TASK_ID").unwrap_or_default();
    let epoch = std::env::var("RC_TASK_EPOCH").ok().and_then(|epoch| epoch.parse().ok());
    rc_node_client::deliver::name_drafts_after(&task, epoch.unwrap_or_default());
    let job = task.parse().map(job_of_agent).unwrap_or_default();
    let mut session = NodeSession::daemon(paths).await?;
    let unwritten = |error| CliError::file("write to", paths.data_dir.display(), &error);
    let jobs_dir = sent::jobs_dir(paths).map_err(unwritten)?;
    rustix::process::umask(Mode::from_bits_truncate((work.umask & 0o077) as _));

    // The journal knows a command by the paths of its inputs, so these must be the same in each run.
    let key = String::from(ShortHash::of(&json(&(&args.command, &start.paths))));
    let state_dir = start.state_dir.canonicalize().map_err(unwritten)?;
    let mut remaining = start.paths.into_iter();
    let dirs = Vec::from_iter(remaining.by_ref().take(work.dirs));
    enter(&mut args, &dirs, &Vec::from_iter(remaining.by_ref().take(work.files)))?;

    // Two agents of one job would also share the directory of the inputs, so each works alone.
    let _lock = if args.each.files.dry_run {
        None
    } else {
        Some(JobLock::take(paths, ".".as_ref(), &args.command, JobAccess::Exclusive).await?)
    };
    let inputs = InputsDir::create(state_dir.join("inputs").join(key)).map_err(unwritten)?;
    let grant = FileGrant { paths: start.granted, state_dir, inputs: inputs.0.clone(), may_write: start.may_write };

    args.to = work.has_to.then(|| remaining.next()).flatten().map(PathBuf::into_os_string);
    args.each.files.env.extend(start.variables.iter().map(|(name, value)| format!("{name}={value}")));
    check_inputs(&args, &grant)?;
    for (number, input) in work.inputs.iter().enumerate() {
        let path = match &input.stored {
            Some(_) => fetch(paths, input, inputs.0.join(number.to_string())).await?,
            None => remaining.next().unwrap_or_default(),
        };
        add_input(&mut args, input, &path);
    }

    // The failure of this task is the one notification of the job.
    args.each.task.labels.push(format!("{NOTIFY_LABEL}={NOTIFY_OFF}"));
    let peers = session.client.call(PEERS.call()).await?;
    let is_filled = |peer: &&rc_node_model::api::PeerView| peer.me && peer.max_concurrent_tasks == Some(1);
    args.each.task.requirements.exclude_devices.extend(peers.iter().find(is_filled).map(|me| me.id.clone()));

    // An earlier attempt has left its tasks and its output.
    let [tasks_path, output_path] = ["tasks", "output"].map(|kind| jobs_dir.join(format!("{job}.{kind}")));
    args.resume |= tasks_path.exists();
    let mut command = super::flags::of_map(paths, &args)?;
    command.options = SEND_OPTIONS;
    command.grant = Some(grant);
    command.disks = KnownDisks::from_notes(start.disks).into();
    let names = NameSource::of(paths, &args, &command)?;
    if args.each.files.dry_run {
        return preview::print(paths, &command, names).await;
    }

    let (context, mut report) = super::prepare(paths, command, &args, job).await?;
    context.journal.borrow_mut().settle()?;
    let open = |path| File::options().create(true).read(true).append(true).open(path);
    open(&tasks_path).and_then(|file| context.earlier_tasks.load(file)).map_err(unwritten)?;
    report.repeat_and_copy_output(open(&output_path).map_err(unwritten)?)?;

    let earlier = session.client.call(MAP_JOB.of(&job.to_string())).await.map(|view| view.progress).unwrap_or_default();
    let request = MapJobRequest { agent: Some(task.clone()), ..work.job };
    let record = JobRecord::begin(paths, job, request, earlier);
    let run = MapRun::new(&context, &args, names, report, RunRole::Agent(task), Some(record));
    let code = context.syncing(run.all(&mut session)).await?;
    if code == 0 {
        // They expire otherwise.
        drop([tasks_path, output_path].map(fs::remove_file));
    }
    Ok(code)
}

/// The directory with the inputs that came along, which is removed when this is dropped.
struct InputsDir(PathBuf);

impl InputsDir {
    fn create(path: PathBuf) -> io::Result<Self> {
        // A killed agent has left it.
        drop(fs::remove_dir_all(&path));
        fs::create_dir_all(&path).and_then(|()| path.canonicalize()).map(Self)
    }
}

impl Drop for InputsDir {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}

/// Makes the directory that has all files the current one, and names them from there.
fn enter(args: &mut MapArgs, dirs: &[PathBuf], files: &[PathBuf]) -> Result<(), CliError> {
    let unread = |path: &Path, error| CliError::file("read", path.display(), &error);
    for path in dirs.iter().chain(files) {
        path.metadata().map_err(|error| match path.to_string_lossy().contains('*') {
            true => CliError::usage(format!("no shell expands {}; use -r DIR with --include", path.display()), ""),
            false => unread(path, error),
        })?;
    }

    let all = Vec::from_iter(dirs.iter().map(PathBuf::as_path).chain(files.iter().filter_map(|file| file.parent())));
    let first = all.first().ok_or_else(|| CliError::usage("no files are given", ""))?;
    let here = first.ancestors().find(|above| all.iter().all(|dir| dir.starts_with(above))).unwrap_or(first);
    std::env::set_current_dir(here).map_err(|error| unread(here, error))?;

    let below = |path: &PathBuf| {
        path.strip_prefix(here).ok().filter(|name| *name != Path::new("")).unwrap_or(".".as_ref()).into()
    };
    args.recursive = dirs.iter().map(below).collect();
    args.names = files.iter().map(below).collect();
    Ok(())
}

/// Refuses flags that name files outside of the grant. `rc-node map` sends none, but any member may write the request.
fn check_inputs(args: &MapArgs, grant: &FileGrant) -> Result<(), CliError> {
    let flags = &args.each.files;
    for text in flags.ins.iter().chain(&flags.data).chain(&flags.stdin) {
        let paths = [PathBuf::from(text)].into_iter().chain(input_name(text, "").map(|(path, _)| path));
        for path in paths.filter(|path| path.symlink_metadata().is_ok()) {
            let checked =
                std::path::absolute(&path).map_err(|error| error.to_string()).and_then(|path| grant.check_read(&path));
            checked.map_err(|why| CliError::usage(format!("cannot read {}: {why}", path.display()), ""))?;
        }
    }
    Ok(())
}

/// Writes an input that came along to this path.
async fn fetch(paths: &NodePaths, input: &AgentInput, path: PathBuf) -> Result<PathBuf, CliError> {
    let unwritten = |error: &io::Error| CliError::file("write", &input.name, error);
    match &input.stored {
        Some(stored) if stored.directory == Some(true) => fetch_directory(paths, &stored.blob, &path).await?,
        Some(stored) => {
            let mode = if stored.executable == Some(true) { 0o755 } else { 0o644 };
            let file = tokio::fs::File::options().write(true).create_new(true).mode(mode).open(&path).await;
            let mut file = file.map_err(|error| unwritten(&error))?;
            download(&paths.socket, &stored.blob, &mut file)
                .await
                .map_err(|error| CliError::transfer(error, unwritten))?;
        }
        None => {}
    }
    Ok(path)
}

fn add_input(args: &mut MapArgs, input: &AgentInput, path: &Path) {
    let mut named = path.as_os_str().to_owned();
    named.push(format!(":{}", input.name));
    match input.flag {
        InputFlag::In => args.each.files.ins.push(named),
        InputFlag::Data => args.each.files.data.push(named),
        InputFlag::Stdin => args.each.files.stdin = Some(path.into()),
    }
}
