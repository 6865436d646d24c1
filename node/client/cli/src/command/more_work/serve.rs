//! `serve`: stores programs that the cluster keeps running, and shows their replicas.

mod beside;
mod output;

use crate::args::{CommandFlags, OutputArgs, TaskFlags, duration};
use crate::command::shared::stored::rollout;
use crate::describe::command_files::{CommandFiles, print_preview};
use crate::describe::request;
use crate::error::{CliError, ExitKind};
use crate::output::FormatPrinter;
use crate::prepare::kept_folder::{self, FolderUser};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use clap::{Args, Subcommand};
use rc_node_model::api::{REPLICAS_MAX, ScaleRequest, ServiceRequest, ServiceView};
use rc_node_model::command::payload::CommandPayload;
use rc_node_model::health::of_service_files;
use rc_node_model::routes::{
    ADD_SERVICE, BreakageQuery, REMOVE_SERVICE, RESTART_SERVICE, SCALE_SERVICE, SERVICE, SERVICES,
};
use rc_node_model::task::request::TaskRequest;
use std::time::{Duration, Instant};

/// A script hears what its service waits for only after this time.
const QUIET_TIME: Duration = Duration::from_secs(5);

/// The flags of tasks that mean nothing for a service. The node refuses them with the reason.
const HIDDEN_FLAGS: [&str; 14] = [
    "outs",
    "checkpoint",
    "idempotency_key",
    "traceparent",
    "timeout",
    "max_execution_time",
    "max_retries",
    "backoff_strategy",
    "base_delay",
    "max_delay",
    "retry_on",
    "speculative",
    "idempotent",
    "crash_limit",
];

#[derive(Args, Debug)]
#[command(after_help = "\
Examples:
  rc-node serve add web --port 8000 --in site/ --cwd site -- python3 -m http.server '{port}'
  rc-node serve ls
  rc-node forward web
Replicas run on devices whose owners allow it: `rc-node allow command,serve`. `rc-node help services` says more.")]
pub(crate) struct ServeArgs {
    #[command(subcommand)]
    verb: ServeVerb,
}

#[derive(Subcommand, Debug)]
enum ServeVerb {
    /// Store a service, replacing one of the same name if it differs, and wait until it is ready
    #[command(after_help = "\
Examples:
  rc-node serve add bot --here --allow-network -- python3 bot.py
  rc-node serve add web --port 8000 --in site/ --cwd site -- python3 -m http.server '{port}'
  rc-node serve add notes --port 8000 --volume notes:data --in app.py -- python3 app.py
  rc-node serve add git --here --port 3000 --connect db --publish -- gitea web
The program gets its port in place of {port}, and in the variable PORT. Files that it writes last only with --here or in a \
volume. Exits with 1 if it fails, and with 7 if no device can run it now; the service stays in both cases.")]
    Add(Box<ServeAddArgs>),
    /// List the services
    #[command(visible_alias = "list", after_help = "Example:\n  rc-node serve ls")]
    Ls(OutputArgs),
    /// Show a service and its replicas
    #[command(after_help = "Examples:\n  rc-node serve show web\n  rc-node serve show web -o json")]
    Show {
        /// The service's name
        service: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print the latest output of a service's replicas
    #[command(after_help = "Example:\n  rc-node serve logs web -f")]
    Logs {
        /// The service's name
        service: String,
        /// Go on printing, also the output of later replicas
        #[arg(short, long)]
        follow: bool,
    },
    /// Run a command in the sandbox of a service, with its files, processes, ports, variables, secrets and software
    #[command(after_help = "\
Examples:
  rc-node serve exec git -- gitea admin user list
  rc-node serve exec db -- psql -h localhost -c 'select 1'
The command needs no task slot, and ends when the program does. `schedule add --service` repeats one.")]
    Exec(beside::ServeExecArgs),
    /// Change the number of replicas, and wait until they are ready
    #[command(after_help = "Example:\n  rc-node serve scale web 3")]
    Scale {
        /// The service's name
        service: String,
        /// The number of replicas, or a range such as 1-3; 0 stops the service and keeps it
        #[arg(value_parser = replica_count)]
        replicas: (u32, Option<u32>),
        #[command(flatten)]
        wait: DetachFlag,
    },
    /// Replace the replicas one at a time, and wait until the new ones are ready
    #[command(after_help = "Example:\n  rc-node serve restart web")]
    Restart {
        /// The service's name
        service: String,
        #[command(flatten)]
        wait: DetachFlag,
    },
    /// Delete a service; its open connections get 30 s to end
    #[command(after_help = "Example:\n  rc-node serve rm web")]
    Rm {
        /// The service's name
        service: String,
    },
}

#[derive(Args, Debug)]
struct DetachFlag {
    /// Do not wait for the replicas
    #[arg(short, long)]
    detach: bool,
}

#[derive(Args, Debug)]
#[command(mut_args = |flag| if HIDDEN_FLAGS.contains(&flag.get_id().as_str()) { flag.hide(true) } else { flag })]
pub(crate) struct ServeAddArgs {
    /// The service's name
    service: String,
    /// The TCP port of the service; without one, it takes no connections
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..), help_heading = "Service")]
    port: Option<u16>,
    /// The number of replicas, each on another device; within a range such as 1-3, it grows with the load, and shrinks after 5 quiet minutes [default: as before, or 1]
    #[arg(long, value_name = "N", value_parser = replica_count, help_heading = "Service")]
    replicas: Option<(u32, Option<u32>)>,
    /// With a range of replicas, add one as soon as the trend of the load predicts that it will be needed
    #[arg(long, requires = "port", help_heading = "Service")]
    scale_ahead: bool,
    /// Move a running replica when another device has been much faster, or other work has kept its own device busy, for this long, e.g. 3m
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = "Service")]
    move_after: Option<Duration>,
    /// A replica is ready while GET of this path answers with 2xx [default: when the port accepts connections]
    #[arg(long, value_name = "PATH", requires = "port", help_heading = "Service")]
    ready: Option<String>,
    /// Stop the program after this long without a connection, and start it for the next one, e.g. 10m
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "port", help_heading = "Service")]
    idle: Option<Duration>,
    /// The program has failed if it is not ready after this long [default: 10m]
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "port", help_heading = "Service")]
    start_timeout: Option<Duration>,
    /// Kill the program if it has not ended this long after SIGTERM [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = duration, help_heading = "Service")]
    stop_timeout: Option<Duration>,
    /// Let every host in your network reach the port at NAME.local, through a device that allows `publish`. Unless the program is an image, it sees these hosts as localhost
    #[arg(long, requires = "port", help_heading = "Service")]
    publish: bool,
    /// Publish it at this port in place of its own
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..), requires = "port", help_heading = "Service")]
    publish_port: Option<u16>,
    #[command(flatten)]
    wait: DetachFlag,
    #[command(flatten)]
    pub(crate) task: TaskFlags,
    #[command(flatten)]
    pub(crate) files: CommandFlags,
    /// The command and its arguments; options of rc-node stand before it
    #[arg(value_name = "CMD", last = true, required_unless_present_any = ["script", "with"])]
    pub(crate) argv: Vec<String>,
}

/// Reads `N` or `MIN-MAX`.
fn replica_count(text: &str) -> Result<(u32, Option<u32>), String> {
    let invalid = || format!("write a number from 0 to {REPLICAS_MAX}, or a range such as 1-3");
    let number = |text: &str| text.trim().parse().ok().filter(|number| *number <= REPLICAS_MAX).ok_or_else(invalid);
    match text.split_once(['-', '–']) {
        Some((least, most)) => Ok((number(least)?, Some(number(most)?))),
        None => Ok((number(text)?, None)),
    }
}

impl ServeArgs {
    /// The flags of `serve add`.
    pub(crate) fn added(&mut self) -> Option<&mut ServeAddArgs> {
        if let ServeVerb::Add(args) = &mut self.verb { Some(args) } else { None }
    }
}

pub(crate) async fn serve(paths: &NodePaths, mut args: ServeArgs) -> Result<u8, CliError> {
    if let Some(args) = args.added() {
        kept_folder::add_volume(&mut args.files, &args.service)?;
    }
    if let Some(args) = args.added().filter(|args| !args.wait.detach) {
        crate::submit::watched::mark(&mut args.task);
    }
    if let ServeVerb::Add(args) = &args.verb
        && args.files.dry_run
    {
        return print_preview(&listed(paths, args)?.1);
    }

    let mut session = NodeSession::daemon(paths).await?;
    match &args.verb {
        ServeVerb::Add(args) => {
            confirm_loss(&mut session, &args.service).await?;
            crate::prepare::kept_folder::confirm_choice(
                &mut session,
                args.files.volume.as_deref(),
                Some(&args.service),
            )
            .await?;
        }
        ServeVerb::Restart { service, .. }
        | ServeVerb::Rm { service }
        | ServeVerb::Scale { service, replicas: (0, None), .. } => {
            confirm_loss(&mut session, service).await?;
        }
        _ => {}
    }

    let is_added = matches!(args.verb, ServeVerb::Add(_));
    let (call, wait) = match args.verb {
        ServeVerb::Add(args) => {
            let body = request_of(paths, &session, &args).await?;
            (ADD_SERVICE.call().body(body), args.wait)
        }
        ServeVerb::Scale { service, replicas, wait } => {
            let mut request = ScaleRequest::default();
            (request.replicas, request.replicas_max) = replicas;
            (SCALE_SERVICE.of(&service).body(request::to_json(&request)), wait)
        }
        ServeVerb::Restart { service, wait } => (RESTART_SERVICE.of(&service), wait),
        ServeVerb::Rm { service } => {
            let removal = BreakageQuery { service: Some(service.clone()), ..BreakageQuery::default() };
            crate::catalog::breakage::confirm(&mut session.client, &removal).await?;
            (REMOVE_SERVICE.of(&service), DetachFlag { detach: true })
        }
        ServeVerb::Exec(args) => return beside::exec(paths, session, args).await,
        ServeVerb::Logs { service, follow } => return output::logs(&mut session.client, &service, follow).await,
        ServeVerb::Show { service, output } => {
            FormatPrinter::stdout(output.output).one(&session.client.call(SERVICE.of(&service)).await?)?;
            return Ok(ExitKind::Ok.code());
        }
        ServeVerb::Ls(output) => {
            let all = session.client.call(SERVICES.call()).await?;
            FormatPrinter::stdout(output.output).list(&all)?;
            for (view, detail) in
                all.iter().filter_map(|view| Some((view, view.detail.as_ref().or(view.withdrawn.as_ref())?)))
            {
                ProgressReporter::stderr().notice(&format!("{}: {detail}", view.name));
            }
            for view in &all {
                for words in &view.moves {
                    ProgressReporter::stderr().notice(&format!("{}: a replica moved {words}", view.name));
                }
                tell_warnings(view);
            }
            return Ok(ExitKind::Ok.code());
        }
    };
    let mut stored = session.client.call(call).await?;
    if is_added && stored.ack_devices.is_empty() {
        let name = rc_scheduler::shell_word(&stored.name);
        ProgressReporter::stderr().notice(&format!("{name} is unchanged; to restart it: rc-node serve restart {name}"));
    }
    if !wait.detach {
        let mut progress = ProgressReporter::stderr();
        let begun = Instant::now();
        let tell = move |text: &str| {
            if progress.is_terminal() || begun.elapsed() >= QUIET_TIME {
                progress.tell(text, "");
            }
        };
        stored = rollout::wait(&mut session.client, &stored, tell).await?;
        ProgressReporter::stderr().notice(&rollout::summary(&stored));
        stored = rollout::until_published(&mut session.client, stored).await?;
        tell_warnings(&stored);
    }
    if is_added {
        ProgressReporter::stderr().notice(&rollout::how_to_connect(&stored));
    }
    Ok(ExitKind::Ok.code())
}

fn tell_warnings(view: &ServiceView) {
    tell_unsaved(view);
    view.warnings.iter().for_each(|warning| ProgressReporter::stderr().notice(&format!("{}: {warning}", view.name)));
}

/// Says that a service has written files which go with its replica. Returns whether it has.
fn tell_unsaved(view: &ServiceView) -> bool {
    let trouble = of_service_files(view);
    trouble.iter().for_each(|it| ProgressReporter::stderr().notice(&format!("rc-node: {}; {}", it.text(), it.advice)));
    trouble.is_some()
}

/// The same before the replicas are replaced, and asks at a terminal. A script goes on.
async fn confirm_loss(session: &mut NodeSession, service: &str) -> Result<(), CliError> {
    // The command itself reports a wrong name.
    let is_losing = session.client.call(SERVICE.of(service)).await.is_ok_and(|view| tell_unsaved(&view));
    if is_losing { crate::catalog::breakage::ask() } else { Ok(()) }
}

fn task(args: &ServeAddArgs, files: &CommandFiles) -> Result<TaskRequest, CliError> {
    let mut payload = CommandPayload::of_argv(args.argv.clone());
    files.fill(&mut payload, false);

    // A checkout or a script changes the dates of files, although the service is the same.
    let mut details = payload.details();
    if !details.files.is_empty() {
        details.files.iter_mut().chain(&mut details.directories).for_each(|file| file.modified_ns = None);
        payload.set_details(&details);
    }

    let mut task = TaskRequest::command(&payload);
    request::apply_flags(&mut task, &args.task)?;
    Ok(task)
}

/// Checks a service's task and lists its files. Returns them with the text of `--dry-run`.
fn listed(paths: &NodePaths, args: &ServeAddArgs) -> Result<(CommandFiles, String), CliError> {
    // A kept folder has its dates, as it has here.
    let is_undated = !args.files.here;
    let mut files = CommandFiles::open(&args.files, args.files.naming(&args.argv), is_undated)?;
    let draft = task(args, &files)?;
    request::check(draft.clone())?;

    files.list(paths)?;
    let text = files.preview(&CommandPayload::decode(draft.payload.get().as_bytes()));
    Ok((files, text))
}

/// Stores the files of a service, and returns the request for it.
async fn request_of(paths: &NodePaths, session: &NodeSession, args: &ServeAddArgs) -> Result<Vec<u8>, CliError> {
    let (mut files, _) = listed(paths, args)?;
    kept_folder::prepare(paths, session, &mut files, FolderUser::Service).await?;

    let mut request = ServiceRequest::default();
    request.name = args.service.clone();
    request.task = request::to_raw(&task(args, &files)?.into());
    request.replicas = args.replicas.map(|(least, _)| least);
    request.replicas_max = args.replicas.and_then(|(_, most)| most);
    request.port = args.port;
    request.ready = args.ready.clone();
    request.idle = args.idle.map(|time| time.as_secs_f64());
    request.start_timeout = args.start_timeout.map(|time| time.as_secs_f64());
    request.stop_timeout = args.stop_timeout.map(|time| time.as_secs_f64());
    request.move_after = args.move_after.map(|time| time.as_secs_f64());
    request.scale_ahead = args.scale_ahead;
    request.publish = args.publish;
    request.publish_port = args.publish_port;
    if args.port.is_some() && args.task.allow_network == Some(true) {
        ProgressReporter::stderr().notice(
            "rc-node: with --allow-network, every host in your LAN can reach the program, unless it listens only on 127.0.0.1",
        );
    }
    if (args.publish || args.publish_port.is_some())
        && !crate::command::shared::line::flag_expansion::has_image(&args.files)
    {
        ProgressReporter::stderr().notice(
            "rc-node: with --publish, the program sees every host in your LAN as localhost (127.0.0.1); make sure that it does not trust that address",
        );
    }
    Ok(request::to_json(&request))
}
