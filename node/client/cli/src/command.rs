//! Lists the verbs and runs the chosen one; each verb has a file of its own.

mod data;
mod devices;
mod every_day;
mod examine;
mod hidden;
mod more_work;
mod other;
mod shared;
mod start_here;

#[cfg(feature = "mcp")]
use super::args::McpArgs;
use super::args::{
    AttachArgs, AutostartArgs, BatchArgs, BlobArgs, CancelArgs, DemoArgs, DoctorArgs, EventsArgs, ExecArgs, FlowArgs,
    GlobalFlags, IdArgs, InviteArgs, JoinArgs, LeaveArgs, LogsArgs, MapArgs, NameArgs, OpenArgs, PeersArgs, PolicyArgs,
    PsArgs, ResultArgs, RmArgs, RunArgs, SchedArgs, ScheduleArgs, ScheduleVerb, StatusArgs, SubmitArgs, TaskArgs,
    TemplateArgs, WaitArgs, WatchArgs,
};
use super::error::CliError;
use super::launcher::{NodeLauncher, no_runtime};
use super::prepare::local_view::ViewAttendance;
use super::session::NodePaths;
use clap::{Parser, Subcommand};
use data::{blob, rm, secret, software, task, undo, volume};
use devices::{allow, config, demo, invite, join, leave, name, policy, start_stop};
use every_day::{batch, cancel, doctor, jobs, logs, open, ps, result, status};
use examine::{attach, explain, history, plan, retry, sched, show, wait, workdir};
use futures_util::FutureExt;
use hidden::{embedded, manpages, save_results, store_input};
#[cfg(feature = "mcp")]
use more_work::mcp;
use more_work::{flow, forward, schedule, serve, template};
use other::{autostart, completions, events, metrics, notify, run, stats};
use rc_node_config::SettingsLayer;
use rc_node_manual::ManualText;
pub(super) use shared::line::first_word::settle as settle_first_word;
use shared::line::lost_originals::LossReport;
use shared::line::{first_word, flag_expansion, inside_task, name_lists, view_use, with_sudo};
use shared::local_node::node_control;
use start_here::{exec, map, peers, setup, submit};
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;

/// Pools old laptops, phones and small boards into one cluster without a master.
///
/// Run `rc-node setup` on each device, then submit tasks on any of them: the best device runs each task.
#[derive(Parser, Debug)]
#[command(
    name = "rc-node",
    version,
    max_term_width = 100,
    after_help = "\
Examples:
  rc-node setup                        on the first device; shows three words
  rc-node setup canal ozone lizard     on every other device
  rc-node exec --here -- make test
  rc-node map --with ffmpeg 'ffmpeg -i {} {.}.mp4' *.avi

`rc-node COMMAND -h` explains a command. A node's options are in `rc-node help run`.
Exit codes: 0 ok, 1 failed, 2 invalid arguments, 3 not found, 4 not allowed, 5 no node runs here, \
6 not ended yet, 7 accepted but no suitable device now, 8 ambiguous id, 9 some tasks failed.
Settings come from flags, then RC_NODE_* variables, then the config file, then defaults."
)]
pub(super) struct CliArgs {
    #[command(flatten)]
    pub(super) global: GlobalFlags,
    #[command(flatten)]
    pub(super) run: RunArgs,
    #[command(subcommand)]
    pub(super) verb: Option<CliVerb>,
}

/// The verbs that scripts call in loops. Defining the flags of all others would be half of such a call's work.
#[derive(Parser)]
#[command(name = "rc-node")]
pub(super) struct FrequentCliArgs {
    #[command(flatten)]
    global: GlobalFlags,
    #[command(subcommand)]
    verb: FrequentVerb,
}

#[derive(Subcommand)]
enum FrequentVerb {
    Submit(Box<SubmitArgs>),
    Exec(Box<ExecArgs>),
}

impl From<FrequentCliArgs> for CliArgs {
    fn from(FrequentCliArgs { global, verb }: FrequentCliArgs) -> Self {
        let verb = match verb {
            FrequentVerb::Submit(args) => CliVerb::Submit(args),
            FrequentVerb::Exec(args) => CliVerb::Exec(args),
        };
        Self { global, run: RunArgs::default(), verb: Some(verb) }
    }
}

#[derive(Subcommand, Debug)]
pub(super) enum CliVerb {
    /// Run a node in this terminal until it is stopped (the default without a command)
    #[command(
        after_help = "Examples:\n  rc-node run --name attic --tag nas --allow command\n  RC_NODE_HTTP=off rc-node"
    )]
    Run(Box<RunArgs>),
    #[command(flatten)]
    StartStop(start_stop::StartStopVerb),
    /// Set this device up: join, permissions, start at boot
    #[command(after_help = setup::EXAMPLES)]
    Setup(setup::SetupArgs),
    /// Try it out: three nodes on this device share a job, and one of them is killed
    Demo(DemoArgs),
    /// Invite another device to this cluster, with three words or with a ticket
    Invite(InviteArgs),
    /// Join a cluster with the words or the ticket that `rc-node invite` shows on one of its devices
    Join(JoinArgs),
    /// Take this device out of its cluster, after its tasks have ended or moved to other devices
    Leave(LeaveArgs),
    /// Start a node at every boot or login, and keep it running without a terminal
    Service(AutostartArgs),
    /// Show or change what tasks may do on this device
    Allow(allow::AllowArgs),
    /// Read and change the settings in the configuration file
    Config(config::ConfigArgs),
    /// Open the cluster's web page in the browser
    Open(OpenArgs),
    /// Show the state of the node on this device
    Status(StatusArgs),
    /// Find out why this device is not seen by others or gets no work, and what to do
    Doctor(DoctorArgs),
    /// Rename this device, or print its name
    Name(NameArgs),
    /// Submit a task or a command, and print its id
    #[command(after_help = "\
Examples:
  rc-node submit python3 hello.py
  rc-node submit --wait --here make test
  rc-node submit --with ffmpeg ffmpeg -i a.avi a.mp4
  rc-node submit 'du -sh . | cut -f1'
  rc-node submit echo hello --wait
  rc-node submit python_eval '6*7' --wait
  rc-node submit --file task.json --priority high
  echo '{\"duration\":5}' | rc-node submit sleep --payload -
Everything after a program's name belongs to the program. If it names a file of this directory, --here is implied, \
unless the program follows --. A single word is a task type; for a program, write `-- uptime`. \
A command also takes -i, -t, -T, --all and --no-backup, as for `exec`. With --wait, \
`submit` shows a command's output, writes its files and exits with its code; with --json, it only prints the result.
Exits with 7 if the task is accepted but no device is suitable now; \
it starts when a device becomes available.")]
    Submit(Box<SubmitArgs>),
    /// Run a command on the best device, with its output and exit code here
    Exec(Box<ExecArgs>),
    /// Show a running command or job, and exit with its code; write the results of a detached one
    Attach(AttachArgs),
    /// Run a command for each of many files, spread over the devices
    Map(Box<MapArgs>),
    /// Run a command for each new file in a directory
    Watch(Box<WatchArgs>),
    /// List the cluster's devices; show, pause, drain or remove one
    Peers(PeersArgs),
    /// Control when this device accepts work
    Policy(PolicyArgs),
    /// List and register task types
    Task(TaskArgs),
    /// List the open jobs, the last ended ones, and all whose results wait
    Jobs(jobs::JobsArgs),
    /// List the cluster's tasks, newest first
    Ps(PsArgs),
    /// Show a map, a batch or a flow, or a task and its attempts
    #[command(after_help = "Examples:\n  rc-node show last\n  rc-node show 01kakz -o json\n\
        For a map or a batch, it also estimates the time on this device alone, and says why devices could not help.")]
    Show(IdArgs),
    /// Print the result of a task, or those of a job
    Result(ResultArgs),
    /// Print the output of a task or a job; with -f, follow it to the end
    Logs(LogsArgs),
    /// List and fetch the files that a failed command has left, or that no --out matched
    Workdir(workdir::WorkDirArgs),
    /// Wait for tasks or jobs to end and print their results
    Wait(WaitArgs),
    /// Cancel tasks or jobs
    #[command(after_help = "Examples:\n  rc-node cancel last\n  rc-node cancel $(rc-node ps --status pending -o id)")]
    Cancel(CancelArgs),
    /// Retry failed, timed-out or cancelled tasks, or all those of a job
    #[command(
        after_help = "Examples:\n  rc-node retry last\n  rc-node retry --fresh photos\n  rc-node retry $(rc-node ps --status failed -o id)\nA retried task keeps its id; --fresh makes a new job."
    )]
    Retry {
        /// Run the failed commands of a map now, with your files as they are now, e.g. after correcting a script
        #[arg(long)]
        fresh: bool,
        #[command(flatten)]
        targets: CancelArgs,
    },
    /// Delete the files of ended tasks and batches on all devices
    Rm(RmArgs),
    /// Take back what a run has done to your files
    Undo(undo::UndoArgs),
    /// Explain why a task runs where it does, or why it waits
    #[command(after_help = "\
Examples:
  rc-node explain last
  rc-node explain last -o json
The device with the highest score gets the task. The table shows the devices as this one last heard of them; the \
score of an attempt is from the time when its device was chosen. `rc-node help placement` says what the score consists \
of.")]
    Explain(IdArgs),
    /// Show where a task would run, without submitting it
    #[command(after_help = "\
Examples:
  rc-node plan --memory 4 -- make test
  rc-node plan --file task.json -o json
Takes the options of `submit` and rejects the same requests. Exits with 7 if no device is suitable \
now, and with 1 if the task is certain to fail because a task that it depends on has failed. \
If several devices are equally good, `submit` may choose another one of them.")]
    Plan(Box<SubmitArgs>),
    /// Simulate adding or removing devices, or replay past tasks
    Sched(SchedArgs),
    /// Show everything that happened to a task, with device and attempt
    #[command(after_help = "Examples:\n  rc-node history last\n  rc-node history last -o json")]
    History(IdArgs),
    /// Submit many tasks at once, e.g. one for each row of a table, and collect their results
    Batch(BatchArgs),
    /// Run tasks that depend on each other and use each other's results
    Flow(FlowArgs),
    /// Store flows in the cluster by name, and run them from any device
    Template(TemplateArgs),
    /// Run something at certain times, whichever devices are online then
    Schedule(ScheduleArgs),
    /// Keep a program running on whichever devices are online
    Serve(serve::ServeArgs),
    /// Open a port on this device that leads to a service, wherever it runs
    Forward(forward::ForwardArgs),
    /// Get a message when a job fails or a device is in trouble: by ntfy, in a chat, or at a webhook
    Notify(notify::NotifyArgs),
    /// Show cluster events, and events of the tasks that this device has a record of
    Events(EventsArgs),
    /// Summarise recent tasks
    Stats(stats::StatsArgs),
    /// Print this device's metrics in the Prometheus format (also served at `/metrics`)
    #[command(after_help = "Example:\n  rc-node metrics | grep rcnode_tasks")]
    Metrics,
    /// List, update and remove the software that commands name with --with
    Software(software::SoftwareArgs),
    /// Store tokens and keys that commands get with --secret
    Secret(secret::SecretArgs),
    /// List, fetch, move and remove the directories that follow services and schedules
    Volume(volume::VolumeArgs),
    /// Store, fetch, list and prune large files
    Blob(BlobArgs),
    /// Let an AI assistant use the cluster: a Model Context Protocol server on standard input and output
    #[cfg(feature = "mcp")]
    Mcp(McpArgs),
    /// Run a node for the program that started this one, until standard input ends
    #[command(hide = true)]
    Embedded,
    /// Print the path of the node's socket
    #[command(hide = true)]
    SocketPath,
    /// Store a file or a directory for a Python program
    #[command(hide = true)]
    StoreInput(store_input::StoreInputArgs),
    /// Write the files of a task for a Python program
    #[command(hide = true)]
    SaveResults(save_results::SaveResultsArgs),
    /// Print a shell completion script
    #[command(after_help = "\
Example:
  mkdir -p ~/.local/share/bash-completion/completions
  rc-node completions bash > ~/.local/share/bash-completion/completions/rc-node")]
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write a manual page for each command
    #[command(hide = true)]
    Manpages {
        /// The directory to write them to
        dir: PathBuf,
    },
}

/// Runs the verb and returns the exit code.
pub(super) fn dispatch(
    cli: CliArgs,
    launcher: &'static dyn NodeLauncher,
    pages: &dyn ManualText,
) -> Result<u8, CliError> {
    let CliArgs { global, run, mut verb } = cli;
    if run.layer != SettingsLayer::default() && !matches!(verb, None | Some(CliVerb::Run(_))) {
        return Err(CliError::usage(
            "an option of `run` stands before another command",
            "put options after the command; `rc-node COMMAND -h` lists them",
        ));
    }
    verb.iter().try_for_each(|verb| inside_task::check(verb, &global))?;

    let paths = NodePaths::of(&global, launcher);
    let paths = paths.map(|paths| paths.with_software(flag_expansion::SOFTWARE));
    verb.iter().zip(&paths).try_for_each(|(verb, paths)| with_sudo::check(verb, paths))?;
    if let (Some(CliVerb::Exec(args)), Ok(paths)) = (&verb, &paths)
        && let Some(error) = block_on(Box::pin(first_word::device_instead_of_program(paths, args).map(Ok)))?
    {
        error.print();
        return Ok(crate::deliver::hints::NOT_FOUND);
    }

    let _attendance =
        verb.as_mut().zip(paths.as_ref().ok()).map(|(verb, paths)| ViewAttendance::begin(view_use::of(verb, paths)));
    let mut permissions = &[][..];
    if let Some(verb) = verb.as_mut().filter(|verb| !matches!(verb, CliVerb::Run(_))) {
        let expanded = flag_expansion::expand_flags(verb, paths.as_ref().ok(), false);
        block(expanded.map(|needs| needs.map(|needs| permissions = needs).map(|()| 0)))?;
    }
    let paths = paths.map(|paths| paths.with_software(permissions));

    let lists = verb.as_mut().map(name_lists::of).unwrap_or_default();
    if let Ok(paths) = &paths
        && !lists.is_empty()
    {
        block(name_lists::rejoin(paths, lists).map(|()| Ok(0)))?;
    }

    let _losses = verb.as_ref().zip(paths.as_ref().ok()).and_then(|(verb, paths)| LossReport::after(verb, paths));
    match verb {
        None => run::run(&paths?, run),
        Some(CliVerb::Run(args)) => run::run(&paths?, args.over(run)),
        Some(CliVerb::StartStop(verb)) => block(start_stop::run(verb, &paths?)),
        Some(CliVerb::Logs(LogsArgs { node: true, follow, .. })) => node_control::print_log(&paths?, follow, 200),
        Some(CliVerb::Setup(args)) => block(setup::setup(&paths?, args)),
        Some(CliVerb::Demo(args)) => block(demo::demo(args)),
        Some(CliVerb::Invite(args)) => block(invite::invite(&paths?, args)),
        Some(CliVerb::Open(args)) => block(open::open(&paths?, args)),
        Some(CliVerb::Join(args)) => block(join::join(&paths?, &args)),
        Some(CliVerb::Leave(args)) => block(leave::leave(&paths?, args)),
        Some(CliVerb::Name(args)) => block(name::name(&paths?, args)),
        Some(CliVerb::Doctor(args)) => block(doctor::doctor(&paths?, args)),
        Some(CliVerb::Status(args)) => block(status::status(&paths?, args)),
        Some(CliVerb::Submit(args)) => block(submit::submit(&paths?, *args)),
        Some(CliVerb::Exec(args)) => block(exec::exec(&paths?, *args)),
        Some(CliVerb::Attach(args)) => block(attach::attach(&paths?, args)),
        Some(CliVerb::Watch(args)) => block(crate::map::watch(&paths?, *args)),
        Some(CliVerb::Map(args)) => block(map::map(&paths?, *args)),
        Some(CliVerb::Peers(args)) => block(peers::peers(&paths?, args)),
        Some(CliVerb::Policy(args)) => block(policy::policy(&paths?, args)),
        Some(CliVerb::Task(args)) => block(task::task(&paths?, args)),
        Some(CliVerb::Jobs(args)) => block(jobs::jobs(&paths?, args)),
        Some(CliVerb::Ps(args)) => block(ps::ps(&paths?, args)),
        Some(CliVerb::Show(args)) => block(show::show(&paths?, args)),
        Some(CliVerb::Result(args)) => block(result::result(&paths?, args)),
        Some(CliVerb::Logs(args)) => block(logs::logs(&paths?, args)),
        Some(CliVerb::Workdir(args)) => block(workdir::workdir(&paths?, args)),
        Some(CliVerb::Wait(args)) => block(wait::wait(&paths?, args)),
        Some(CliVerb::Cancel(args)) => block(cancel::cancel(&paths?, args)),
        Some(CliVerb::Explain(args)) => block(explain::explain(&paths?, args)),
        Some(CliVerb::Plan(args)) => block(plan::plan(&paths?, *args)),
        Some(CliVerb::Sched(args)) => block(sched::sched(&paths?, args)),
        Some(CliVerb::Schedule(mut args)) => block(async {
            let paths = paths?;
            read_scheduled_map(&paths, &mut args).await?;
            schedule::schedule(&paths, args).await
        }),
        Some(CliVerb::Serve(args)) => block(serve::serve(&paths?, args)),
        Some(CliVerb::Forward(args)) => block(forward::forward(&paths?, args)),
        Some(CliVerb::Service(args)) => block(autostart::service(&paths?, args)),
        Some(CliVerb::Allow(args)) => block(allow::allow(&paths?, args)),
        Some(CliVerb::Config(args)) => block(config::config(&paths?, args)),
        Some(CliVerb::History(args)) => block(history::history(&paths?, args)),
        Some(CliVerb::Batch(args)) => block(batch::batch(&paths?, args)),
        Some(CliVerb::Retry { fresh, targets }) => block(retry::retry(&paths?, targets, fresh)),
        Some(CliVerb::Undo(args)) => block(undo::undo(&paths?, args)),
        Some(CliVerb::Rm(args)) => block(rm::rm(&paths?, args)),
        Some(CliVerb::Flow(args)) => block(flow::flow(paths.ok(), args)),
        Some(CliVerb::Template(args)) => block(template::template(&paths?, args)),
        Some(CliVerb::Notify(args)) => block(notify::notify(&paths?, args)),
        Some(CliVerb::Events(args)) => block(events::events(&paths?, args)),
        Some(CliVerb::Stats(args)) => block(stats::stats(&paths?, args)),
        Some(CliVerb::Metrics) => block(metrics::metrics(&paths?)),
        #[cfg(feature = "mcp")]
        Some(CliVerb::Mcp(args)) => block(mcp::mcp(&paths?, args)),
        Some(CliVerb::Secret(args)) => block(secret::secret(&paths?, args)),
        Some(CliVerb::Volume(args)) => block(volume::volume(&paths?, args)),
        Some(CliVerb::Software(args)) => block(software::software(&paths?, args)),
        Some(CliVerb::Blob(args)) => block(blob::blob(&paths?, args)),
        Some(CliVerb::Embedded) => block(embedded::embedded(&paths?)),
        Some(CliVerb::SocketPath) => embedded::socket_path(&paths?),
        Some(CliVerb::SaveResults(args)) => block(save_results::save_results(&paths?, args)),
        Some(CliVerb::StoreInput(args)) => block(store_input::store_input(&paths?, args)),
        Some(CliVerb::Completions { shell }) => completions::completions(shell),
        Some(CliVerb::Manpages { dir }) => manpages::manpages(&dir, pages),
    }
}

fn is_map_line(argv: &[String]) -> bool {
    matches!(argv, [program, verb, ..] if verb == "map" && Path::new(program).file_stem() == Some("rc-node".as_ref()))
}

/// Parses the command of `schedule add` like a line of its own, if it is `rc-node map`.
async fn read_scheduled_map(paths: &NodePaths, args: &mut ScheduleArgs) -> Result<(), CliError> {
    let ScheduleVerb::Add(args) = &mut args.verb else { return Ok(()) };
    if !is_map_line(&args.argv) {
        return Ok(());
    }
    if args.all || args.files.is_given() {
        return Err(CliError::usage(
            "this schedule runs a map, and takes no flags for commands",
            "write them after `map`",
        ));
    }

    let parsed = CliArgs::try_parse_from(&args.argv)
        .map_err(|error| CliError::usage(error.to_string().trim_start_matches("error: ").trim_end(), ""))?;
    let Some(mut verb) = parsed.verb else { return Ok(()) };
    flag_expansion::expand_flags(&mut verb, Some(paths), true).await?;
    name_lists::rejoin(paths, name_lists::of(&mut verb)).await;
    if let CliVerb::Map(map) = verb {
        args.map = Some(map);
    }
    Ok(())
}

#[cfg(unix)]
pub(super) fn run_agent(launcher: &'static dyn NodeLauncher) -> Result<u8, CliError> {
    block(crate::map::agent::agent(launcher))
}

/// Runs a verb on the current thread, which is enough for a client.
fn block(verb: impl Future<Output = Result<u8, CliError>>) -> Result<u8, CliError> {
    block_on(Box::pin(verb))
}

/// Takes a pointer, because the runtime's code would be compiled again for each verb.
fn block_on<T>(verb: Pin<Box<dyn Future<Output = Result<T, CliError>> + '_>>) -> Result<T, CliError> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| no_runtime(&error))?;
    runtime.block_on(verb)
}
