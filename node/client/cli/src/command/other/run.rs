//! `run`: runs a node until it is stopped.

mod terminal;

use crate::args::RunArgs;
use crate::command::shared::local_node::boot_unit::{LOG_FILE, serving};
use crate::command::shared::local_node::failed_start::StartFailure;
use crate::command::shared::local_node::node_control::{self, IN_BACKGROUND};
use crate::error::{CliError, ExitKind};
use crate::interrupt::InterruptListener;
use crate::last_run::{LastRun, LogPlace};
use crate::launcher::{LingeringNode, RunningNode, no_runtime};
use crate::output::{FormatPrinter, OutputFormat, address as shown};
use crate::session::{NodePaths, NodeSession};
use rc_node_config::{DaemonConfig, LogFormat, paths, unknown_variables};
use std::io::IsTerminal;
use std::ops::ControlFlow;
use terminal::NodeTerminal;

const TRY_DEMO: &str = "for a cluster on one machine, run: rc-node demo";

pub(crate) fn run(paths: &NodePaths, args: RunArgs) -> Result<u8, CliError> {
    run_until_stopped(paths, args).map_err(|failure| failure.recorded_in(&paths.data_dir))
}

/// Runs the node, and starts it again with reloaded settings whenever a client asks for a restart.
fn run_until_stopped(paths: &NodePaths, RunArgs { layer, words }: RunArgs) -> Result<u8, StartFailure> {
    let mut settings = paths.settings(layer)?;
    let log = match std::env::var_os(IN_BACKGROUND) {
        Some(_) => LogPlace::File,
        // A service manager, such as systemd, has a unit for this node and collects its standard error.
        None if !std::io::stderr().is_terminal() && serving(paths).is_some() => LogPlace::Manager,
        None => LogPlace::Copied,
    };
    let mut record = LastRun::new(paths, words, log);
    let has_permission_options = has_permission_options(&record);
    // The settings before the last restart. The node returns to them if the new ones fail.
    let mut fallback = None;

    let mut terminal = NodeTerminal::start_logging(paths, settings.log_format);
    warn_about_settings(&settings);
    #[cfg(unix)]
    raise_open_files();

    loop {
        // A single thread takes a message from the socket through the scheduler's core and back. With more threads,
        // each message would wake a second thread for nothing. Disk, hashing, handlers and workers have threads of
        // their own.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| no_runtime(&error))?;
        settings.can_restart = true;

        let outcome = runtime.block_on(serve(paths, &mut settings, &mut record, &mut terminal));
        let outcome = match outcome {
            Ok((ControlFlow::Break(exit), Some(_lingering))) => {
                // The end of the process ends the blocked handler and the node's connections at the same moment.
                std::mem::forget(runtime);
                return Ok(exit.code());
            }
            Ok((restart @ ControlFlow::Continue(()), Some(lingering))) => {
                let error = node_control::replace_process(paths, &record);
                tracing::warn!("the node restarts when its handler has returned: {}", error.in_one_line());
                runtime.block_on(lingering);
                Ok(restart)
            }
            Ok((next, None)) => Ok(next),
            Err(failure) => Err(failure),
        };

        // A handler that does not return must not keep the process alive.
        runtime.shutdown_timeout(std::time::Duration::from_secs(2));
        match (outcome, fallback.take()) {
            (Ok(ControlFlow::Break(exit)), _) => return Ok(exit.code()),
            // A client has asked for a restart.
            (Ok(ControlFlow::Continue(())), _) => {
                record = LastRun::load(&paths.data_dir).unwrap_or(record);
                record.begin_restart();
                let reloaded = record.settings(paths);
                record.refusal = reloaded.as_ref().err().map(CliError::in_one_line);
                if let Ok(mut next) = reloaded {
                    // `rc-node allow` and `rc-node name` may have changed the running node. The reloaded settings
                    // include the original options of `run`, which must not undo these changes.
                    if has_permission_options {
                        next.node.set_permissions(settings.node.permissions());
                    }
                    if record.options.iter().any(|word| word.starts_with("--name=")) {
                        next.node.name.clone_from(&settings.node.name);
                    }
                    fallback = Some(std::mem::replace(&mut settings, next));
                }
            }
            // The node has failed to start with the reloaded settings.
            (Err(failure), Some(earlier)) => {
                record.refusal = Some(failure.error().in_one_line());
                settings = earlier;
            }
            (Err(failure), None) => return Err(failure),
        }

        if let Some(why) = &record.refusal {
            tracing::error!("keeping the earlier settings: {why}");
        }
        // Save the record before the next start, because the client that has requested the restart reads it as soon as
        // the node answers. A failure to save must not keep the node from running.
        drop(record.save(paths));
    }
}

/// Whether an option or an environment variable of this run sets permissions.
fn has_permission_options(record: &LastRun) -> bool {
    let mut words = record.options.iter().chain(record.variables.keys());
    words.any(|word| word.starts_with("--allow") || word.starts_with("RC_NODE_ALLOW"))
}

/// Warns about unknown environment variables, and about configured paths that do not exist.
fn warn_about_settings(settings: &DaemonConfig) {
    for unknown in unknown_variables(std::env::vars_os().map(|(name, _)| name)) {
        tracing::warn!("{unknown}");
    }
    for path in settings.node.allowed_paths.iter().filter(|path| !path.exists()) {
        let what = "this allowed path does not exist yet; tasks can use it once it does";
        tracing::warn!(path = %path.display(), "{what}");
    }
    for path in settings.node.software.iter().filter(|path| !path.exists()) {
        let what = "this --software directory does not exist yet; commands can use it once it does";
        tracing::warn!(path = %path.display(), "{what}");
    }
}

/// An option of `run`.
struct RunOption<'a> {
    key: &'a str,
    value: &'a str,
}

impl<'a> RunOption<'a> {
    /// Parses `--key=value`, or `--key`, whose value is `true`.
    fn parse(word: &'a str) -> Self {
        let option = &word[2..];
        let (key, value) = option.split_once('=').unwrap_or((option, "true"));
        Self { key, value }
    }
}

/// The commands that give the running node these options, one on each line.
fn as_commands(options: &[String]) -> String {
    let options = Vec::from_iter(options.iter().map(|word| RunOption::parse(word)));

    let mut commands = String::new();
    // The values of a repeated option are joined by commas, except that each policy gets a command of its own.
    for group in options.chunk_by(|a, b| a.key == b.key && a.key != "policy") {
        let values = Vec::from_iter(group.iter().map(|option| option.value));
        let value = rc_scheduler::shell_word(&values.join(","));
        let command = match group[0].key {
            "allow" => format!("rc-node allow {value}\n"),
            "policy" => format!("rc-node policy set {value}\n"),
            key => format!("rc-node config set {key} {value}\n"),
        };
        commands.push_str(&command);
    }
    commands
}

/// Raises the limit on open files as far as the system allows, up to `OPEN_FILES`: links, clients and blobs take one
/// each.
#[cfg(unix)]
fn raise_open_files() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    const OPEN_FILES: u64 = 16_384;

    let mut limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(OPEN_FILES).min(OPEN_FILES);
    // `None` means no limit.
    limit.current = limit.current.map(|current| current.max(wanted));
    // If this fails, the node serves fewer clients.
    let _ = setrlimit(Resource::Nofile, limit);
}

/// Runs the node once. Returns `Continue` for a restart, after it has copied the node's current name and permissions
/// into `settings`.
async fn serve(
    paths: &NodePaths,
    settings: &mut DaemonConfig,
    record: &mut LastRun,
    terminal: &mut NodeTerminal,
) -> Result<(ControlFlow<ExitKind>, Option<LingeringNode>), StartFailure> {
    if matches!(NodeSession::of_any_release(paths).await, Ok(Some(_))) {
        return Err(StartFailure::DirectoryInUse(already_running(paths, &record.options)));
    }

    // Handle signals before anything starts, so that none can interrupt the start half-way.
    let mut interrupt = InterruptListener::arm()?;
    if record.log == LogPlace::Copied && paths::make_private_dir(&paths.data_dir).is_ok() {
        paths.launcher.copy_log_to(&paths.data_dir.join(LOG_FILE));
    }
    let mut daemon = crate::command::shared::local_node::untried_changes::start_node(paths, settings, record).await?;
    // A full disk must not keep the node from running.
    drop(record.save(paths));
    #[cfg(target_os = "linux")]
    rc_node_sandbox::keep_pages_small();
    announce_start(paths, &*daemon, settings, terminal).await;

    // For a restart, this is `Some` with the node's current permissions.
    let restart = tokio::select! {
        () = interrupt.hit() => None,
        restart = daemon.stop_requested() => restart,
        never = terminal.interact(paths) => match never {},
    };
    let mut next = ControlFlow::Break(ExitKind::Ok);
    if let Some(permissions) = restart
        && let Some(status) = daemon.status().await
    {
        settings.node.set_permissions(permissions);
        settings.node.name = status.name;
        next = ControlFlow::Continue(());
    } else {
        terminal.announce_stop();
    }

    #[cfg(unix)]
    interrupt.ignore_hangup();
    tracing::info!("stopping: notifying the other devices, then closing the storage");
    // A further signal ends the process without waiting for the shutdown.
    tokio::select! {
        lingering = daemon.stop() => Ok((next, lingering)),
        () = interrupt.hit() => Ok((ControlFlow::Break(ExitKind::Interrupted), None)),
    }
}

fn already_running(paths: &NodePaths, options: &[String]) -> CliError {
    let hint = match as_commands(options).trim_end() {
        "" => format!("{TRY_DEMO}\nfor a second node, choose another --data-dir"),
        lines => format!("{lines}\nor start a second node with another --data-dir\n{TRY_DEMO}"),
    };
    let why = format!("it answers at {}", paths.socket.display());
    CliError::new(ExitKind::Failed, "a node is already running on this device", why, hint)
}

/// Prints a greeting or logs the start, and then logs the node's notices.
async fn announce_start(
    paths: &NodePaths,
    daemon: &dyn RunningNode,
    settings: &DaemonConfig,
    terminal: &mut NodeTerminal,
) {
    match settings.log_format {
        LogFormat::Text => {
            let greeted = if std::io::stdout().is_terminal() {
                terminal.greet(paths, daemon, settings).await
            } else {
                greet(daemon, settings).await
            };
            if let Err(error) = greeted {
                // A full disk behind the log, or a closed pipe, must not keep the node from running.
                error.print();
            }
        }
        LogFormat::Json => log_start(daemon).await,
    }

    for notice in daemon.notices() {
        tracing::warn!("{notice}");
    }
}

async fn log_start(daemon: &dyn RunningNode) {
    if let Some(status) = daemon.status().await {
        let listening = status.listening.join(" ");
        let http = daemon.http_address().map(|address| address.to_string());
        tracing::info!(name = status.name, listening, http, "the node is running");
    }
}

/// Prints the greeting for a pipe or a file. Other users may read the output, so it contains no secret.
async fn greet(daemon: &dyn RunningNode, settings: &DaemonConfig) -> Result<(), CliError> {
    let mut text = String::new();
    if let Some(status) = daemon.status().await {
        text.push_str(&format!("rc-node {}: {} ({})\n", env!("CARGO_PKG_VERSION"), status.name, status.id));
        for address in &status.listening {
            text.push_str(&format!("  listening  {}\n", shown(address)));
        }
    }
    if let Some(address) = daemon.http_address() {
        let token = settings.node.data_dir.join(paths::TOKEN_FILE);
        text.push_str(&format!("  http       http://{address} (token in {})\n", token.display()));
    }
    text.push_str(&format!("  data       {}\n", settings.node.data_dir.display()));
    text.push_str(&how_to_invite(daemon, "rc-node"));
    text.push_str("\nCtrl-C stops the node\n");

    FormatPrinter::stdout(OutputFormat::Table).text(&text)
}

/// The advice on adding a device. `command` is `rc-node` with the options that select this node.
fn how_to_invite(daemon: &dyn RunningNode, command: &str) -> String {
    if daemon.is_certified() {
        "to add a device, run `rc-node invite` on a device whose CLUSTER ROLE in `rc-node peers` is member".to_owned()
    } else {
        format!("to add a device, run `{command} invite`")
    }
}
