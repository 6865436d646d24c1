//! Starts, stops and restarts the node and prints its log: in a terminal, in the background, or as a service.

use super::boot_unit::{self, LOG_FILE, denied};
use super::shutdown::{LOOK_EVERY, is_in_use, shut_down, wait_while};
use crate::args::UnitScope;
use crate::client::{ApiClient, ClientError};
use crate::error::{CliError, ExitKind};
use crate::last_run::{LastRun, LogPlace};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_autostart::host::{AutostartHost, run};
use rc_node_config::paths;
use rc_node_model::endpoint::ApiCall;
use rc_node_model::problem::ErrorCode;
use rc_node_model::routes::{CLUSTER, JOBS, RESTART, RESTART_DRAIN, RESTART_IDLE};
use serde::de::DeserializeOwned;
use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::time::sleep;

const BUSY_PAUSE: Duration = Duration::from_secs(2);

fn done(text: &str) -> u8 {
    ProgressReporter::stderr().notice(text);
    ExitKind::Ok.code()
}

pub(crate) async fn start(paths: &NodePaths) -> Result<u8, CliError> {
    if NodeSession::if_running(paths).await?.is_some() {
        return Ok(done("the node is running already"));
    }
    let code = match boot_unit::serving(paths).zip(AutostartHost::new()) {
        Some((unit, _)) if unit.needs_root => {
            let hint = boot_unit::as_root().replace('…', "restart");
            Err(CliError::new(ExitKind::NotAllowed, "the node is a service of the system", "", hint))
        }
        Some((_, host)) => boot_unit::restart(paths, &host, UnitScope::default()).await,
        None => in_background(paths, &LastRun::load(&paths.data_dir).unwrap_or_default()).await,
    }?;

    for notice in LastRun::load(&paths.data_dir).unwrap_or_default().taken_back {
        ProgressReporter::stderr().notice(&notice);
    }
    Ok(code)
}

/// Starts a node that outlives this terminal, in the way of an `earlier` one.
pub(crate) async fn in_background(paths: &NodePaths, earlier: &LastRun) -> Result<u8, CliError> {
    let log = paths.data_dir.join(LOG_FILE);
    let spawned = paths::make_private_dir(&paths.data_dir).and_then(|()| {
        drop(std::fs::rename(&log, log.with_added_extension("old")));
        spawn(paths, &["run"], earlier)
    });
    let mut node = spawned.map_err(|error| CliError::file("start a node that writes to", log.display(), &error))?;
    while NodeSession::daemon(paths).await.is_err() {
        if !matches!(node.try_wait(), Ok(None)) {
            let why = std::fs::read_to_string(&log).unwrap_or_default();
            return Err(CliError::new(ExitKind::Failed, "the node did not start", why.trim(), ""));
        }
        sleep(LOOK_EVERY).await;
    }

    // The values may be secret.
    let mut names =
        Vec::from_iter(earlier.options.iter().chain(earlier.variables.keys()).flat_map(|it| it.split('=').next()));
    names.dedup();
    let with = if names.is_empty() {
        String::new()
    } else {
        format!(", with the options of its last start ({})", names.join(", "))
    };
    Ok(done(&format!("the node runs in the background{with}; `rc-node stop` stops it")))
}

fn spawn(paths: &NodePaths, words: &[&str], earlier: &LastRun) -> io::Result<Child> {
    let program = rc_node_base::system::own_program::path()?;
    let mut command = Command::new(if cfg!(unix) { Path::new("nohup") } else { &program });
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(command.arg(&program), 0);
    // CREATE_NO_WINDOW
    #[cfg(windows)]
    std::os::windows::process::CommandExt::creation_flags(&mut command, 0x0800_0000);

    add_options(command.args(words), paths, earlier)?;
    command.envs(earlier.variables.iter().filter(|(name, _)| std::env::var_os(name).is_none()));
    let dir = earlier.dir.as_ref().map(|dir| dir.to_path()).filter(|dir| dir.is_dir());
    let log = std::fs::File::options().create(true).append(true).open(paths.data_dir.join(LOG_FILE))?;
    command.current_dir(dir.as_ref().unwrap_or(&paths.data_dir)).env(IN_BACKGROUND, "1");
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()
}

fn add_options(command: &mut Command, paths: &NodePaths, earlier: &LastRun) -> io::Result<()> {
    command.arg("--data-dir").arg(&paths.data_dir).args(&earlier.options);
    if let Some(config) = paths.config().map(Path::to_owned).or_else(|| earlier.config().filter(|file| file.exists())) {
        command.arg("--config").arg(std::path::absolute(config)?);
    }
    Ok(())
}

/// Restarts the node of this process by starting its program anew under the same process id. That is the only way to end the
/// thread of a handler. Returns only if it fails.
pub(crate) fn replace_process(paths: &NodePaths, own_run: &LastRun) -> CliError {
    // `config set` and `allow` remove the options that they replace from the saved record.
    let run = LastRun::load(&paths.data_dir).unwrap_or_else(|| own_run.clone());
    // A new process could not return to the earlier settings.
    if let Err(error) = run.settings(paths).and_then(|settings| paths.check(&settings)) {
        return error;
    }

    let Err(error) = execute_run(paths, &run);
    CliError::file("start", "the program again", &error)
}

#[cfg(unix)]
fn execute_run(paths: &NodePaths, run: &LastRun) -> io::Result<Infallible> {
    let mut command = Command::new(rc_node_base::system::own_program::path()?);
    add_options(command.arg("run"), paths, run)?;
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(crate::last_run::is_setting)) {
        command.env_remove(name);
    }
    Err(std::os::unix::process::CommandExt::exec(command.envs(&run.variables)))
}

#[cfg(windows)]
fn execute_run(_: &NodePaths, _: &LastRun) -> io::Result<Infallible> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The variable that tells a node that its output is the log file.
pub(crate) const IN_BACKGROUND: &str = "RC_IN_BACKGROUND";

pub(crate) async fn stop(paths: &NodePaths) -> Result<u8, CliError> {
    let unit = boot_unit::serving(paths);
    let was_running = NodeSession::of_any_release(paths).await?.is_some();
    // The other managers restart only a node that has failed.
    if unit.as_ref().is_some_and(|unit| unit.unit.manager == "OpenRC") {
        let refused = |why| {
            CliError::new(ExitKind::Failed, "the service cannot be stopped", why, "as root: rc-service rc-node stop")
        };
        run(&["rc-service", "rc-node", "stop"]).map_err(refused)?;
    }

    shut_down(&paths.socket).await?;
    wait_while("the node does not stop", async || was_running && is_in_use(&paths.data_dir)).await?;
    Ok(done(match unit {
        _ if !was_running => "no node was running",
        Some(_) => "stopped until `rc-node start` or the next boot",
        None => "stopped until `rc-node start`",
    }))
}

/// The moment at which a restart takes place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RestartTime {
    Now,
    /// The node takes no new tasks, and finishes its running ones. It does not wait for resting commands, which may take days.
    AfterDrain,
    /// The node goes on working until it has no tasks.
    WhenIdle,
}

/// Whether the time for a restart has come. The node then takes no new tasks for some seconds. The replicas of services never
/// end, so they do not count.
pub(crate) async fn is_ready_to_restart(node: &mut NodeSession, time: RestartTime) -> Result<bool, CliError> {
    let work = match time {
        RestartTime::Now => return Ok(true),
        RestartTime::AfterDrain => call_if_routed(node, RESTART_DRAIN.call()).await?,
        RestartTime::WhenIdle => call_if_routed(node, RESTART_IDLE.call()).await?,
    };
    if let Some(work) = work {
        let is_ready = work.running == 0 && (work.resting == 0 || time == RestartTime::AfterDrain);
        if is_ready && work.resting > 0 {
            done("the suspended commands lose their work, and start again; `restart --when-idle` would wait for them");
        }
        return Ok(is_ready);
    }

    // An older node lacks the route, and goes on accepting tasks.
    let me = node.client.call(CLUSTER.call()).await?;
    // A node that is too old to list its jobs does not delay a restart.
    let jobs = node.client.call(JOBS.call()).await.unwrap_or_default();
    Ok(me.running == 0 || !jobs.iter().any(|job| job.devices.contains(&me.name)))
}

/// Calls a route; `None` if the node lacks it. `restart` replaces a node of any release.
async fn call_if_routed<A: DeserializeOwned>(node: &mut NodeSession, call: ApiCall<A>) -> Result<Option<A>, CliError> {
    match node.client.call(call).await {
        Err(ClientError::Problem(problem)) if *problem.code == *ErrorCode::NoRoute.word() => Ok(None),
        answer => Ok(Some(answer?)),
    }
}

/// Leaves a `restart` behind, which waits until the node is idle.
pub(crate) fn restart_later(paths: &NodePaths) -> Result<(), CliError> {
    spawn(paths, &["restart", "--when-idle"], &LastRun::default())
        .map(drop)
        .map_err(|error| CliError::file("start", "rc-node restart", &error))
}

/// Applies the present settings and program.
pub(crate) async fn restart(paths: &NodePaths, time: RestartTime) -> Result<u8, CliError> {
    let Some(mut node) = NodeSession::of_any_release(paths).await? else { return start(paths).await };
    let mut notice = Some("waiting for the tasks that run here; with --now, they start again instead");
    let started_at = paths::started_at(&paths.data_dir);
    while !is_ready_to_restart(&mut node, time).await? {
        notice.take().map(done);
        sleep(BUSY_PAUSE).await;

        let is_current = LastRun::load(&paths.data_dir).is_some_and(|last| last.has_this_program());
        if is_current && paths::started_at(&paths.data_dir) != started_at {
            // Another command has waited for the same tasks.
            wait_for_restart(paths, || true).await?;
            return report_restart(paths);
        }
    }

    let unit = boot_unit::serving(paths).zip(AutostartHost::new());
    let last = LastRun::load(&paths.data_dir);
    match (unit, last) {
        (_, Some(last)) if last.has_this_program() => {
            if !restart_in_place(paths, node).await? {
                return Err(CliError::new(
                    ExitKind::Failed,
                    "the node belongs to another command, and ends with it",
                    "",
                    "",
                ));
            }
            report_restart(paths)
        }
        (Some((_, host)), _) => boot_unit::restart(paths, &host, UnitScope::default()).await,
        (None, last) => {
            if last.is_none() {
                done("this older node has not recorded its options, so the new one has only the configuration file");
            }
            paths.check(&last.unwrap_or_default().settings(paths)?)?;
            stop(paths).await?;
            start(paths).await
        }
    }
}

/// Fails if the node has not started with all of its new settings.
fn report_restart(paths: &NodePaths) -> Result<u8, CliError> {
    let last = LastRun::load(&paths.data_dir).unwrap_or_default();
    let reasons = if last.taken_back.is_empty() { Vec::from_iter(last.refusal) } else { last.taken_back };
    if reasons.is_empty() {
        return Ok(done("restarted; the node answers"));
    }
    let what = "the node runs with its earlier settings";
    Err(CliError::new(ExitKind::Failed, what, reasons.join("\n"), "rc-node config get"))
}

/// Restarts the node in its process, and waits for it. `false` if it is the temporary node of another command, which goes on.
pub(crate) async fn restart_in_place(paths: &NodePaths, mut node: NodeSession) -> Result<bool, CliError> {
    let before = paths::started_at(&paths.data_dir);
    if call_if_routed(&mut node, RESTART.call()).await?.is_none() {
        return Ok(false);
    }
    wait_for_restart(paths, || paths::started_at(&paths.data_dir) != before).await.map(|()| true)
}

async fn wait_for_restart(paths: &NodePaths, has_begun: impl Fn() -> bool) -> Result<(), CliError> {
    let is_away = async || !has_begun() || ApiClient::new(&paths.socket).call(CLUSTER.call()).await.is_err();
    wait_while("the node has not started again", is_away).await
}

/// Prints the last lines of the log, and with `follow` all later ones.
pub(crate) fn print_log(paths: &NodePaths, follow: bool, lines: u32) -> Result<u8, CliError> {
    let is_managed = LastRun::load(&paths.data_dir).is_none_or(|run| run.log == LogPlace::Manager);
    match boot_unit::serving(paths).filter(|_| is_managed) {
        Some(unit) => print_unit_log(&unit, follow, lines),
        None => print_file(&paths.data_dir.join(LOG_FILE), follow, lines),
    }
}

pub(crate) fn print_unit_log(unit: &boot_unit::InstalledUnit, follow: bool, lines: u32) -> Result<u8, CliError> {
    if let Some(file) = unit.log_file() {
        return print_file(&file, follow, lines);
    }
    let mut words = unit.log_command(lines);
    words.splice(3..3, follow.then(|| "-f".to_owned()));
    print_with(Command::new(&words[0]).args(&words[1..]))
}

fn print_file(file: &Path, follow: bool, lines: u32) -> Result<u8, CliError> {
    let unread = |error| denied("read", file, &error);
    std::fs::File::open(file).map_err(unread)?;
    #[cfg(windows)]
    return rc_node_autostart::supervisor::tail(file, lines, follow, &mut io::stdout()).map(|()| 0).map_err(unread);
    #[cfg(unix)]
    print_with(Command::new("tail").args(["-n", &lines.to_string()]).args(follow.then_some("-f")).arg(file))
}

fn print_with(tool: &mut Command) -> Result<u8, CliError> {
    let ended = tool
        .status()
        .map_err(|error| CliError::file("run", tool.get_program().display(), &error).with_exit(ExitKind::Failed))?;
    Ok(if ended.success() { ExitKind::Ok } else { ExitKind::Failed }.code())
}
