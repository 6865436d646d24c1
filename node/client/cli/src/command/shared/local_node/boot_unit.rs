//! Writes, starts and removes the unit by which the system starts a node.

pub(crate) mod installed;

use crate::args::{InstallArgs, UnitScope};
use crate::error::{CliError, ExitKind};
use crate::last_run::{LastRun, LogPlace, is_setting};
use crate::progress::ProgressReporter;
use crate::session::NodePaths;
pub(crate) use installed::InstalledUnit;
use rc_node_autostart::file::{self, UnitFileState};
use rc_node_autostart::host::{self, AutostartHost, run};
use rc_node_autostart::unit::{self, AutostartUnit, BootPrerequisite, ManagerCommand, UnitLaunch, UnitLog};
use rc_node_config::{SettingsLayer, paths};
use rc_scheduler::shell_word;
use std::io;
use std::path::{Path, PathBuf};

/// The data directory and the configuration file of a node that is given none, below the home directory of its user.
pub(crate) const DEFAULT_DATA_DIR: &str = ".local/share/rc-node";
const DEFAULT_CONFIG: &str = ".config/rc-node/config.toml";
/// The log in the data directory, where the service manager keeps none.
pub(crate) const LOG_FILE: &str = "service.log";

/// Installs the unit. Also returns whether another node runs here, which keeps that of the unit from starting.
pub(crate) async fn write_and_start(
    paths: &NodePaths,
    host: &AutostartHost,
    args: InstallArgs,
) -> Result<(InstalledUnit, bool), CliError> {
    let is_system = is_system(host, args.whose);
    if !is_system && !args.whose.user && host::restricts_agents() {
        let why = "macOS 15 and later deny it the local network, so it would reach no other device";
        let hint = format!("{}; --user installs it anyway", as_root());
        return Err(CliError::new(ExitKind::Failed, "a user's service cannot work here", why, hint));
    }

    // Otherwise a wrong setting would only show in the log after the next boot.
    paths.check(&paths.settings(args.run.layer)?)?;
    let start = start(paths, host, is_system, args.run.words)?;
    let unit = unit::unit(host, is_system, &start).ok_or_else(no_manager)?;
    let old = InstalledUnit::read(host, unit.clone())?;
    let found = old.as_ref().map_or(UnitFileState::Nothing, |old| old.found);
    if found == UnitFileState::Changed && !args.force {
        return Err(changed(&unit.file, "replace it with"));
    }

    if let Some(old) = old {
        // It may not run, or be unknown to the service manager.
        let _ = old.stop().await;
    }

    if unit.log == UnitLog::File(None) {
        paths::make_private_dir(&paths.data_dir).map_err(|error| denied("create", &paths.data_dir, &error))?;
    }

    file::write(&unit, found).map_err(|error| denied("write", &unit.file, &error))?;
    let autostart = InstalledUnit::read(host, unit.clone())?.ok_or_else(not_installed)?;
    let mut other_node = autostart.answering().await.is_some();
    if let Err(why) = run_all(&unit.start) {
        if found == UnitFileState::Nothing {
            let _ = run_all(&unit.stop);
            let _ = file::find(&unit.file).and_then(|found| file::remove(&unit.file, found));
            let _ = run_all(&unit.forget);
        }
        let hint = "log in as this user (not with su), or install for the system: sudo rc-node service install";
        let hint = if is_system || cfg!(windows) { "see `rc-node service logs`" } else { hint };
        return Err(CliError::new(ExitKind::Failed, "the service cannot be started", why, hint));
    }

    if other_node && LastRun::load(&autostart.data_dir).is_some_and(|run| run.log == LogPlace::File) {
        // The node in the background has only stood in for the service.
        super::shutdown::shut_down(&paths::recorded_socket(&autostart.data_dir)).await?;
        other_node = false;
        // Otherwise the manager tries again after a pause.
        let _ = run_all(&unit.restart);
    }

    // The service manager has made links of its own, and owners unplug a board right after setting it up.
    #[cfg(unix)]
    rustix::fs::sync();
    let mut progress = ProgressReporter::stderr();
    progress.notice(&format!("installed {}", unit.file.display()));
    if let Some(user) = &start.user {
        progress.notice(&format!("the node runs as {user}"));
    }

    Ok((autostart, other_node))
}

/// Says whether the node starts at boot, and what is left to its owner.
pub(crate) fn report_boot(autostart: &InstalledUnit) {
    let mut progress = ProgressReporter::stderr();
    match needs(&autostart.unit) {
        Some(needs) => progress.notice(needs),
        None if host::is_wsl() => {
            progress.notice("it starts with WSL, which Windows stops when its last terminal closes")
        }
        None => progress.notice("it starts at boot"),
    }

    if let Some(setting) = rc_node_device::capabilities::lid_setting() {
        progress.notice(&format!("closing the lid suspends the node; to keep it running, run: {setting}"));
    }

    let ignored: Vec<_> =
        std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(|name| is_setting(name)).collect();
    if !ignored.is_empty() {
        let names = ignored.join(", ");
        progress.notice(&format!("the service does not get this shell's {names}: use `rc-node config set`"));
    }
}

pub(crate) async fn restart(paths: &NodePaths, host: &AutostartHost, whose: UnitScope) -> Result<u8, CliError> {
    let autostart = installed(host, whose)?;
    // A node that runs is not given up for one that cannot start. With sudo, the usual file would be that of root.
    let users = autostart.launch.user.as_deref().and_then(host::home_of).map(|home| home.join(DEFAULT_CONFIG));
    let file = autostart.launch.option("--config").map(PathBuf::from).or_else(|| users.filter(|file| file.exists()));
    let paths = paths.clone().with_config(file.as_deref());
    paths.check(&paths.settings(SettingsLayer::default())?)?;

    let before = autostart.answering().await;
    let unit = &autostart.unit;
    let restarted = if unit.restart.is_empty() {
        autostart.stop().await.and_then(|()| run_all(&unit.start))
    } else {
        run_all(&unit.restart)
    };

    restarted.map_err(|why| {
        let hint = if unit.file.starts_with(&host.home) { "see `rc-node service logs`".to_owned() } else { as_root() };
        CliError::new(ExitKind::Failed, "the service cannot be restarted", why, hint)
    })?;
    autostart.wait_for_node(before).await?;
    ProgressReporter::stderr().notice("restarted; the node answers");
    Ok(ExitKind::Ok.code())
}

/// The unit that runs the node of this data directory and configuration file, if any.
pub(crate) fn serving(paths: &NodePaths) -> Option<InstalledUnit> {
    let host = AutostartHost::new()?;
    let is_ours = |autostart: &InstalledUnit| {
        let named = paths.config().and_then(|file| std::path::absolute(file).ok());
        let usual = || paths::config_file(&|name| std::env::var_os(name));
        let its_file = autostart.launch.option("--config").map(PathBuf::from).or_else(usual);
        autostart.data_dir == paths.data_dir && (named.is_none() || named == its_file)
    };
    let scopes = [true, false].map(|user| UnitScope { system: !user, user });
    scopes.into_iter().filter_map(|whose| installed(&host, whose).ok()).find(is_ours)
}

/// Removes options from the unit, because they would override the configuration file.
pub(crate) fn drop_options(autostart: &InstalledUnit, is_dropped: impl Fn(&str) -> bool) -> Result<(), CliError> {
    let (dropped, args): (Vec<_>, Vec<_>) = autostart.launch.args.iter().cloned().partition(|word| is_dropped(word));
    let Some(host) = AutostartHost::new() else { return Ok(()) };
    if dropped.is_empty() {
        return Ok(());
    }

    let dropped = dropped.join(" ");
    let file = &autostart.unit.file;
    let overridden = |why: String, hint: String| {
        CliError::new(ExitKind::Failed, format!("the service's {dropped} overrides this setting"), why, hint)
    };
    if autostart.found == UnitFileState::Changed {
        return Err(overridden(changed(file, "").what, "remove the option there".to_owned()));
    }

    let is_system = !file.starts_with(&host.home);
    let home = (is_system && autostart.launch.user.is_none()).then(|| text(&host.home)).transpose()?;
    let launch = UnitLaunch { args, home, log: text(&autostart.data_dir.join(LOG_FILE))?, ..autostart.launch.clone() };
    file::write(&unit::unit(&host, is_system, &launch).ok_or_else(no_manager)?, autostart.found).map_err(|error| {
        let kept: String = launch.args.iter().skip(1).flat_map(|word| [" ".to_owned(), shell_word(word)]).collect();
        let hint = format!("install it once without: sudo {} service install{kept}", shell_word(&launch.program));
        overridden(denied("write", file, &error).what, hint)
    })?;

    ProgressReporter::stderr().notice(&format!("removed {dropped} from the service's options"));
    Ok(())
}

/// How the unit starts the node: with the directory and the configuration file of this call, and what was typed.
fn start(paths: &NodePaths, host: &AutostartHost, is_system: bool, words: Vec<String>) -> Result<UnitLaunch, CliError> {
    let program =
        rc_node_base::system::own_program::path().map_err(|error| CliError::file("find", "this program", &error))?;
    // A directory that was made for the node says who runs it.
    let user = host::owner(&paths.data_dir).or_else(|| host.sudo_user.clone()).filter(|_| is_system);
    let mut args = vec!["run".to_owned()];
    // The unit's user finds the default by itself.
    if paths.data_dir != host.home.join(DEFAULT_DATA_DIR) {
        args.push(format!("--data-dir={}", text(&paths.data_dir)?));
    }

    if let Some(config) = paths.config() {
        let config = std::path::absolute(config).map_err(|error| CliError::file("find", config.display(), &error))?;
        args.push(format!("--config={}", text(&config)?));
    }

    args.extend(words);
    if let Some(word) = args.iter().find(|word| word.chars().any(char::is_control)) {
        return Err(CliError::usage(format!("{word:?} has control characters"), "leave them out"));
    }

    let home = (is_system && user.is_none()).then(|| text(&host.home)).transpose()?;
    Ok(UnitLaunch { program: text(&program)?, args, user, home, log: text(&paths.data_dir.join(LOG_FILE))? })
}

fn text(path: &Path) -> Result<String, CliError> {
    let text = path.to_str().filter(|text| !text.chars().any(char::is_control)).map(str::to_owned);
    text.ok_or_else(|| {
        CliError::usage(format!("a service cannot use {}", path.display()), "choose a path of plain text")
    })
}

pub(crate) async fn remove(host: &AutostartHost, whose: UnitScope, force: bool) -> Result<u8, CliError> {
    let autostart = installed(host, whose).map_err(|error| match error.exit {
        ExitKind::NotFound => CliError { hint: String::new(), ..error },
        _ => error,
    })?;
    let unit = &autostart.unit;
    let found = autostart.found;
    if found == UnitFileState::Changed && !force {
        return Err(changed(&unit.file, "remove it with"));
    }

    if let Err(why) = autostart.stop().await
        && !force
    {
        let hint = format!("{}; --force removes the file anyway", as_root());
        return Err(CliError::new(ExitKind::Failed, "the service cannot be stopped", why, hint));
    }

    file::remove(&unit.file, found).map_err(|error| denied("remove", &unit.file, &error))?;
    let _ = run_all(&unit.forget);
    ProgressReporter::stderr().notice(&format!("removed {}; the node's data stays", unit.file.display()));
    Ok(ExitKind::Ok.code())
}

/// The unit that is installed. Without a flag, one of the other kind counts, too: `sudo rc-node service install` is
/// followed by `rc-node service status`.
pub(crate) fn installed(host: &AutostartHost, whose: UnitScope) -> Result<InstalledUnit, CliError> {
    let first = is_system(host, whose);
    let kinds = if whose.system || whose.user { vec![first] } else { vec![first, !first] };
    for is_system in kinds {
        let unit = unit::unit(host, is_system, &UnitLaunch::default()).ok_or_else(no_manager)?;
        if let Some(autostart) = InstalledUnit::read(host, unit)? {
            return Ok(autostart);
        }
    }
    Err(not_installed())
}

fn not_installed() -> CliError {
    CliError::new(ExitKind::NotFound, "no service is installed", "", "install one: rc-node service install")
}

const fn is_system(host: &AutostartHost, whose: UnitScope) -> bool {
    whose.system || (host.uid == 0 && !whose.user)
}

/// The step that is left to the owner so that the unit starts at boot.
pub(crate) fn needs(unit: &AutostartUnit) -> Option<&'static str> {
    match &unit.needs {
        BootPrerequisite::Nothing => None,
        BootPrerequisite::Unless(command, needs) => (run(command).as_deref() != Ok("yes")).then_some(*needs),
        BootPrerequisite::Always(needs) => Some(*needs),
    }
}

/// Runs the commands in order, up to one that fails and must not.
fn run_all(steps: &[ManagerCommand]) -> Result<(), String> {
    for step in steps {
        match run(&step.words) {
            Err(why) if step.must_succeed => return Err(format!("{}: {why}", step.words.join(" "))),
            _ => {}
        }
    }
    Ok(())
}

/// Sends SIGTERM to the node behind this socket, if there is one.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn tell_to_stop(socket: &Path) -> io::Result<()> {
    let Ok(socket) = std::os::unix::net::UnixStream::connect(socket) else { return Ok(()) };
    let node = rustix::net::sockopt::socket_peercred(&socket)?;
    Ok(rustix::process::kill_process(node.pid, rustix::process::Signal::TERM)?)
}

/// Only Termux has no service manager.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn tell_to_stop(_: &Path) -> io::Result<()> {
    Ok(())
}

fn no_manager() -> CliError {
    let why = "it has neither systemd nor launchd, OpenRC or Termux";
    let hint = "start `rc-node run` with this system's own means, e.g. `@reboot` in crontab";
    CliError::new(ExitKind::Failed, "rc-node does not know this device's service manager", why, hint)
}

fn changed(file: &Path, verb: &str) -> CliError {
    let what = format!("somebody has written or changed {}", file.display());
    CliError::new(ExitKind::Failed, what, "", format!("keep it, or {verb} --force"))
}

/// A file that cannot be used, usually for lack of root's rights.
pub(crate) fn denied(verb: &str, file: &Path, error: &io::Error) -> CliError {
    let denied = error.kind() == io::ErrorKind::PermissionDenied;
    let error = CliError::file(verb, file.display(), error).with_exit(ExitKind::Failed);
    if denied { CliError { hint: as_root(), exit: ExitKind::NotAllowed, ..error } } else { error }
}

/// How to repeat the command as root. Names the whole path, because sudo often does not search the directory.
pub(crate) fn as_root() -> String {
    if cfg!(windows) {
        return "run it in a terminal that you have opened with \"Run as administrator\"".to_owned();
    }
    let program = rc_node_base::system::own_program::path().unwrap_or_else(|_| PathBuf::from(unit::NAME));
    format!("run it as root: sudo {} service …", shell_word(&program.display().to_string()))
}
