//! The nodes of `demo` and `doctor --self-test`: child processes that end with this one, in a temporary directory.

use super::shutdown;
use crate::client::ApiClient;
use crate::command::shared::membership::joining;
use crate::error::{CliError, ExitKind};
use crate::session::OWN_CONFIG;
use rc_node_base::file_system::directory_builder;
use rc_node_config::paths;
use rc_node_model::routes::INVITE;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::process::{Child, Command};

/// The nodes' names.
pub(crate) const NAMES: [&str; 3] = ["old-laptop", "nas", "phone"];

const START_TIME_MAX: Duration = Duration::from_secs(20);
const STOP_TIME_MAX: Duration = Duration::from_secs(8);
const POLL: Duration = Duration::from_millis(50);
/// `CREATE_NEW_PROCESS_GROUP`
#[cfg(windows)]
const NEW_PROCESS_GROUP: u32 = 0x200;

/// The running nodes and their directory.
pub(crate) struct TemporaryCluster {
    pub(crate) dir: PathBuf,
    settings: &'static str,
    children: Vec<Child>,
}

fn failed(what: &str, why: impl ToString) -> CliError {
    CliError::new(ExitKind::Failed, what, why.to_string(), "")
}

/// Creates a directory that only this user can access.
fn create(dir: &Path) -> std::io::Result<()> {
    let mut builder = directory_builder(0o700);
    builder.recursive(false).create(dir)
}

impl TemporaryCluster {
    /// Creates the directory; no node runs yet. Each will get a configuration file with this text.
    pub(crate) fn new(settings: &'static str) -> Result<Self, CliError> {
        let dir = std::env::temp_dir().join(format!("rc-node-demo-{}", std::process::id()));
        // An existing directory may have been prepared by another user of this device.
        create(&dir).map_err(|error| failed("cannot create a directory", format!("{}: {error}", dir.display())))?;
        Ok(Self { dir, settings, children: Vec::new() })
    }

    pub(crate) fn data_dir(&self, index: usize) -> PathBuf {
        self.dir.join(NAMES[index])
    }

    fn log(&self, index: usize) -> PathBuf {
        self.dir.join(format!("{}.log", NAMES[index]))
    }

    pub(crate) fn client(&self, index: usize) -> ApiClient {
        let env = |name| std::env::var_os(name);
        let socket = paths::socket(&self.data_dir(index), &env);
        ApiClient::new(&socket.unwrap_or_else(|_| self.data_dir(index)))
    }

    /// The first node's ticket.
    pub(crate) async fn ticket(&self) -> Result<String, CliError> {
        Ok(self.client(0).call(INVITE.call()).await?.ticket)
    }

    /// This program, for a node's directory and without the user's settings.
    pub(crate) fn command(&self, index: usize) -> Result<Command, CliError> {
        let program =
            rc_node_base::system::own_program::path().map_err(|error| failed("cannot find rc-node", error))?;
        let mut command = Command::new(program);
        let settings = std::env::vars_os().map(|(name, _)| name);
        for name in settings.filter(|name| name.to_string_lossy().starts_with("RC_NODE_")) {
            command.env_remove(name);
        }
        command.arg("--data-dir").arg(self.data_dir(index));
        command.stdin(Stdio::null()).kill_on_drop(true);
        Ok(command)
    }

    /// Kills the node that was started last, as a system does.
    pub(crate) async fn kill_last(&mut self) {
        if let Some(mut child) = self.children.pop() {
            drop(child.kill().await);
        }
    }

    /// Starts a node and waits until it answers.
    pub(crate) async fn start(&mut self, index: usize, ticket: Option<&str>) -> Result<(), CliError> {
        let data_dir = self.data_dir(index);
        let configured =
            paths::make_private_dir(&data_dir).and_then(|()| fs::write(data_dir.join(OWN_CONFIG), self.settings));
        configured.map_err(|error| failed("cannot write a configuration file", error))?;
        if let Some(ticket) = ticket {
            rc_node_device::identity::join(&data_dir, &ticket.parse().map_err(joining::invalid)?)
                .map_err(joining::refused)?;
        }

        let log = File::create(self.log(index)).and_then(|log| Ok((log.try_clone()?, log)));
        let (out, err) = log.map_err(|error| failed("cannot write a log", error))?;
        let mut command = self.command(index)?;
        let role = ["worker", "storage", "mobile"][index];
        // Ctrl-C must reach only this process, which then stops its nodes in order.
        #[cfg(unix)]
        command.process_group(0);

        #[cfg(windows)]
        command.creation_flags(NEW_PROCESS_GROUP);
        let child = command
            .arg("run")
            .args(["--name", NAMES[index], "--role", role])
            .args(["--listen", "127.0.0.1:0", "--no-mdns"])
            // The demo has to run tasks on battery, too.
            .args(["--policy", "battery.min=off", "--policy", "charge_only=off", "--policy", "temp.max=off"])
            .stdout(out)
            .stderr(err)
            .spawn()
            .map_err(|error| failed("cannot start a node", error))?;

        self.children.push(child);
        let answers = async {
            while self.client(index).connect().await.is_err() {
                let child = self.children.last_mut();
                if child.is_some_and(|child| !matches!(child.try_wait(), Ok(None))) {
                    return false;
                }
                tokio::time::sleep(POLL).await;
            }
            true
        };

        match tokio::time::timeout(START_TIME_MAX, answers).await {
            Ok(true) => Ok(()),
            _ => Err(self.complain("a node did not start")),
        }
    }

    /// Creates an error with the last lines of the last node's log.
    pub(crate) fn complain(&self, what: &str) -> CliError {
        let index = self.children.len().saturating_sub(1);
        let log = fs::read(self.log(index)).unwrap_or_default();
        let text = String::from_utf8_lossy(&log);
        let lines: Vec<_> = text.lines().collect();
        let tail = lines[lines.len().saturating_sub(10)..].join("\n");
        CliError::new(ExitKind::Failed, what, tail, "")
    }

    /// Stops all nodes, by request first and by force after a while, and removes their files.
    pub(crate) async fn stop(mut self) {
        let gone = async {
            // The user may have started some of them again. A child that does not answer is killed below.
            let sockets = [0, 1, 2].map(|index| paths::recorded_socket(&self.data_dir(index)));
            futures_util::future::join_all(sockets.iter().map(|socket| shutdown::shut_down(socket))).await;
            while (0..NAMES.len()).any(|index| shutdown::is_in_use(&self.data_dir(index))) {
                tokio::time::sleep(POLL).await;
            }
            for child in &mut self.children {
                let _ = child.wait().await;
            }
        };
        if tokio::time::timeout(STOP_TIME_MAX, gone).await.is_err() {
            for child in &mut self.children {
                let _ = child.kill().await;
            }
        }
    }
}

impl Drop for TemporaryCluster {
    fn drop(&mut self) {
        for child in &mut self.children {
            let _ = child.start_kill();
        }
        // The nodes of root work outside of their data directories.
        let work = (0..NAMES.len()).filter_map(|index| rc_node_sandbox::work_roots::existing(&self.data_dir(index)));
        for dir in work.chain([self.dir.clone()]) {
            if let Err(error) = fs::remove_dir_all(dir) {
                tracing::debug!(%error, "a directory of the demo stays");
            }
        }
    }
}
