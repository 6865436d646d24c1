//! A unit that is installed, and its node, which may have another user and data directory than this command.

use super::{DEFAULT_DATA_DIR, LOG_FILE, denied, run_all, tell_to_stop};
use crate::client::ApiClient;
use crate::command::shared::local_node::failed_start::has_failed_within;
use crate::error::{CliError, ExitKind};
use crate::progress::ProgressReporter;
use rc_node_autostart::file::{self, UnitFileState};
use rc_node_autostart::host::{self, AutostartHost, run};
use rc_node_autostart::unit::{AutostartUnit, UnitLaunch, UnitLog};
use rc_node_config::paths;
use rc_node_model::routes::CLUSTER;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};
use tokio::time::{sleep, timeout};

/// Longest wait for a node that starts, or that was told to stop: it saves checkpoints, says goodbye and closes its
/// storage.
const WAIT_TIME_MAX: Duration = Duration::from_secs(90);
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// A unit as its file describes it.
pub(crate) struct InstalledUnit {
    pub(crate) unit: AutostartUnit,
    pub(crate) found: UnitFileState,
    pub(crate) launch: UnitLaunch,
    pub(crate) data_dir: PathBuf,
    /// It is the system's, and this command does not run as root.
    pub(crate) needs_root: bool,
}

impl InstalledUnit {
    /// Reads the file of this unit; `None` if there is none.
    pub(super) fn read(host: &AutostartHost, unit: AutostartUnit) -> Result<Option<Self>, CliError> {
        let found = file::find(&unit.file).map_err(|error| denied("read", &unit.file, &error))?;
        let launch = UnitLaunch::read(&std::fs::read_to_string(&unit.file).unwrap_or_default());
        let needs_root = host.uid != 0 && !unit.file.starts_with(&host.home);
        let home = || launch.user.as_deref().or(needs_root.then_some("root")).and_then(host::home_of);
        let default = || home().unwrap_or_else(|| host.home.clone()).join(DEFAULT_DATA_DIR);
        let data_dir = launch.option("--data-dir").map_or_else(default, PathBuf::from);
        Ok((found != UnitFileState::Nothing).then_some(Self { unit, found, launch, data_dir, needs_root }))
    }

    /// If a node answers, the time at which it has made its socket, which tells one run from another.
    pub(crate) async fn answering(&self) -> Option<SystemTime> {
        let socket = paths::recorded_socket(&self.data_dir);
        let made = paths::started_at(&self.data_dir)?;
        let mut client = ApiClient::new(&socket);
        timeout(Duration::from_secs(10), client.call(CLUSTER.call())).await.ok()?.ok().map(|_| made)
    }

    /// Waits until a node answers that is not the one `before`.
    pub(crate) async fn wait_for_node(&self, before: Option<SystemTime>) -> Result<(), CliError> {
        let began = Instant::now();
        let mut progress = ProgressReporter::terminal_only();
        progress.tell("waiting for the node", "");
        let is_stopped = || self.unit.is_running.as_ref().is_some_and(|command| run(command).is_err());
        let has_ended =
            || is_stopped() || (self.log_file().is_some() && has_failed_within(&self.data_dir, began.elapsed()));
        while began.elapsed() < WAIT_TIME_MAX && !has_ended() {
            if self.answering().await.is_some_and(|made| Some(made) != before) {
                progress.clear();
                let _ = run_all(&self.unit.settle);
                return Ok(());
            }
            sleep(LOOK_EVERY).await;
        }
        progress.clear();

        // The node prints its error last.
        sleep(LOOK_EVERY).await;
        let why = self.log_end(8).filter(|log| !log.is_empty()).map(|log| format!("its log ends with:\n{log}"));
        let hint = "see `rc-node service logs`, mend the cause, and run `rc-node service restart`";
        let what = "the service is installed, but its node does not answer";
        Err(CliError::new(ExitKind::Failed, what, why.unwrap_or_default(), hint))
    }

    fn log_end(&self, lines: u32) -> Option<String> {
        #[cfg(windows)]
        if let Some(file) = self.log_file() {
            let mut text = Vec::new();
            rc_node_autostart::supervisor::tail(&file, lines, false, &mut text).ok()?;
            return Some(String::from_utf8_lossy(&text).trim().to_owned());
        }
        run(&self.log_command(lines)).ok()
    }

    /// The file with the node's output, unless the service manager keeps that.
    pub(crate) fn log_file(&self) -> Option<PathBuf> {
        let UnitLog::File(file) = &self.unit.log else { return None };
        Some(file.clone().unwrap_or_else(|| self.data_dir.join(LOG_FILE)))
    }

    /// The command that prints the last lines of the log.
    pub(crate) fn log_command(&self, lines: u32) -> Vec<String> {
        let mut words = match &self.unit.log {
            UnitLog::Command(words) => words.clone(),
            UnitLog::File(_) => vec!["tail".to_owned(), self.log_file().unwrap_or_default().display().to_string()],
        };
        words.splice(1..1, ["-n".to_owned(), lines.to_string()]);
        words
    }

    /// Stops the unit, and its node itself where there is no service manager.
    pub(super) async fn stop(&self) -> Result<(), String> {
        run_all(&self.unit.stop)?;
        let socket = self.unit.is_running.is_none().then(|| paths::recorded_socket(&self.data_dir));
        socket.iter().try_for_each(|socket| tell_to_stop(socket)).map_err(|error| error.to_string())?;
        let stopped = async {
            while match &socket {
                Some(socket) => ApiClient::new(socket).connect().await.is_ok(),
                None => self.unit.is_loaded.as_ref().is_some_and(|command| run(command).is_ok()),
            } {
                sleep(LOOK_EVERY).await;
            }
        };
        timeout(WAIT_TIME_MAX, stopped).await.map_err(|_| "the node does not stop".to_owned())
    }
}
