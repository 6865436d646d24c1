//! Connects a verb to a node: the one that runs in the data directory or, for `submit`, `exec` and `plan`, a temporary
//! one in this process.

use super::args::GlobalFlags;
use super::error::{CliError, ExitKind};
use super::launcher::{EngineError, NodeLaunchError, NodeLauncher, NodeThread};
use super::system;
use crate::client::{ApiClient, ClientError};
use crate::dialog::StderrDialog;
use crate::last_run::LastRun;
use rc_node_base::text::strip_os_error_code;
use rc_node_client::LocalNode;
use rc_node_config::{DaemonConfig, HttpSetting, LoadError, SettingsLayer, load_config, paths};
use rc_node_model::routes::CLUSTER;
use rc_p2p::{RELEASE_MIN, is_outdated};
use serde::Deserialize;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Another process may be starting or stopping its node in the same directory at the same moment.
const RETRIES: u32 = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A data directory of the demo has its configuration in this file, so that no verb changes the user's.
pub(super) const OWN_CONFIG: &str = "demo-config.toml";

/// The data directory, socket and config file that this invocation uses.
#[derive(Debug, Clone)]
pub(super) struct NodePaths {
    node: LocalNode,
    config: Option<PathBuf>,
    /// Whether `--data-dir` named the directory, so that the next command needs it, too.
    by_flag: bool,
    /// The permissions for software that a temporary node gets.
    software_permissions: &'static [&'static str],
    /// Starts the node of this directory in this process.
    pub(super) launcher: &'static dyn NodeLauncher,
}

impl std::ops::Deref for NodePaths {
    type Target = LocalNode;

    fn deref(&self) -> &LocalNode {
        &self.node
    }
}

fn env(name: &'static str) -> Option<OsString> {
    std::env::var_os(name)
}

impl NodePaths {
    /// Determines them from flags and environment.
    pub(super) fn of(global: &GlobalFlags, launcher: &'static dyn NodeLauncher) -> Result<Self, CliError> {
        let given = |name| env(name).filter(|v| !v.is_empty()).map(PathBuf::from);
        let data_dir =
            global.data_dir.clone().or_else(|| paths::chosen_data_dir(&env)).ok_or_else(|| {
                CliError::usage("there is no home directory", "choose a data directory with --data-dir")
            })?;
        let data_dir = std::path::absolute(&data_dir).map_err(|error| {
            CliError::usage(strip_os_error_code(&error), "choose another directory with --data-dir")
        })?;
        let socket = paths::socket(&data_dir, &env).map_err(|error| {
            let hint = "set XDG_RUNTIME_DIR, or choose a shorter --data-dir";
            CliError::new(ExitKind::Failed, "cannot place the node's socket", strip_os_error_code(&error), hint)
        })?;

        let config = global
            .config
            .clone()
            .or_else(|| Some(data_dir.join(OWN_CONFIG)).filter(|file| file.exists()))
            .or_else(|| given("RC_NODE_CONFIG"));

        rc_node_client::client::report_restarts_to(&StderrDialog);
        let node = LocalNode { data_dir, socket, user: &StderrDialog };
        Ok(Self { node, config, by_flag: global.data_dir.is_some(), software_permissions: &[], launcher })
    }

    /// The places of an agent, whose clients use a tunnel.
    #[cfg(unix)]
    pub(super) fn of_agent(data_dir: PathBuf, launcher: &'static dyn NodeLauncher) -> Self {
        let node = LocalNode { data_dir, socket: PathBuf::new(), user: &StderrDialog };
        Self { node, config: None, by_flag: false, software_permissions: &[], launcher }
    }

    /// The same for a verb whose commands may name software.
    pub(super) fn with_software(self, software_permissions: &'static [&'static str]) -> Self {
        Self { software_permissions, ..self }
    }

    /// The beginning of a command for the node of this directory.
    pub(super) fn start(&self) -> String {
        let dir = || format!(" --data-dir {}", rc_scheduler::shell_word(&self.data_dir.to_string_lossy()));
        format!("rc-node{}", if self.by_flag { dir() } else { String::new() })
    }

    /// The default data directory, unless this invocation uses it.
    pub(super) fn other_default_dir(&self) -> Option<PathBuf> {
        paths::data_dir(&env).filter(|default| *default != self.data_dir)
    }

    /// Whether another node runs in the default data directory.
    pub(super) async fn is_beside_default_node(&self) -> bool {
        let Some(default) = self.other_default_dir() else { return false };
        ApiClient::new(&paths::recorded_socket(&default)).connect().await.is_ok()
    }

    /// The configuration file that was named, if any.
    pub(super) fn config(&self) -> Option<&Path> {
        self.config.as_deref()
    }

    /// The same with this configuration file; `None` is the usual one.
    pub(super) fn with_config(self, config: Option<&Path>) -> Self {
        Self { config: config.map(Path::to_owned), ..self }
    }

    /// Refuses settings that only the start of a node would find wrong.
    pub(super) fn check(&self, settings: &DaemonConfig) -> Result<(), CliError> {
        let refusal = |why| CliError::new(ExitKind::Usage, "invalid setting", why, "see `rc-node help configuration`");
        self.launcher.check_settings(settings).map_err(refusal)
    }

    /// The settings in effect with these flags.
    pub(super) fn settings(&self, flags: SettingsLayer) -> Result<DaemonConfig, CliError> {
        self.settings_with(flags, &env)
    }

    /// The same with other variables.
    pub(super) fn settings_with(
        &self,
        flags: SettingsLayer,
        env: paths::EnvLookup<'_>,
    ) -> Result<DaemonConfig, CliError> {
        let host_name = system::host_name();
        load_config(flags, env, self.config(), self.data_dir.clone(), host_name.as_deref()).map_err(|error| {
            let hint = match error {
                LoadError::Variable(_) => "correct or unset the variable",
                LoadError::File(_) => "see `rc-node help configuration`",
                LoadError::Value(_) => "see `rc-node run --help`",
            };
            CliError::new(ExitKind::Usage, "invalid setting", error.to_string(), hint)
        })
    }
}

/// Whether this process has started a node, which ends with it.
static HAS_NODE: AtomicBool = AtomicBool::new(false);

/// Advice to run a command next, with a note. If no node outlives this process, the user has to start one first.
pub(super) fn next(command: &str, note: &str) -> String {
    match (HAS_NODE.load(Ordering::Relaxed), note) {
        (true, _) => format!("start a node with `rc-node start`, then: {command}"),
        (false, "") => command.to_owned(),
        (false, note) => format!("{command} ({note})"),
    }
}

/// A connection to a node, and the node itself if it runs in this process.
pub(super) struct NodeSession {
    pub(super) client: ApiClient,
    pub(super) data_dir: PathBuf,
    embedded: Option<NodeThread>,
}

/// Whether a node in this process has to run commands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CommandPermission {
    Needed,
    NotNeeded,
}

impl NodeSession {
    /// Connects to the running node; an error if there is none.
    pub(super) async fn daemon(paths: &NodePaths) -> Result<Self, CliError> {
        Self::connect(paths).await?.unless_outdated(paths).await
    }

    /// Connects to the running node, if there is one.
    pub(super) async fn if_running(paths: &NodePaths) -> Result<Option<Self>, CliError> {
        match Self::of_any_release(paths).await? {
            Some(session) => session.unless_outdated(paths).await.map(Some),
            None => Ok(None),
        }
    }

    /// Like [`Self::if_running`], also for an outdated node. The verbs that stop and replace a node need that.
    pub(super) async fn of_any_release(paths: &NodePaths) -> Result<Option<Self>, CliError> {
        match Self::connect(paths).await {
            Err(error) if error.exit == ExitKind::NoDaemon => Ok(None),
            session => session.map(Some),
        }
    }

    async fn connect(paths: &NodePaths) -> Result<Self, CliError> {
        let mut client = ApiClient::new(&paths.socket);
        client.connect().await.map_err(|error| CliError::from(error).with_start(&paths.start()))?;
        Ok(Self { client, data_dir: paths.data_dir.clone(), embedded: None })
    }

    /// Refuses a node that still runs a release before [`RELEASE_MIN`], because it would misread requests.
    async fn unless_outdated(mut self, paths: &NodePaths) -> Result<Self, CliError> {
        #[derive(Deserialize)]
        struct NodeVersion {
            version: String,
        }

        // Most nodes run this very program, which saves the request.
        if LastRun::load(&paths.data_dir).is_some_and(|run| run.has_this_program()) {
            return Ok(self);
        }

        // The verb's own request reports a node that does not answer.
        match self.client.get(CLUSTER.path()).await {
            Ok(NodeVersion { version }) if is_outdated(&version) => Err(CliError::new(
                ExitKind::Failed,
                format!("the node on this device still runs rc-node {version}"),
                format!("this program needs a node of {RELEASE_MIN} or later"),
                format!("{} restart", paths.start()),
            )),
            _ => Ok(self),
        }
    }

    /// Connects to the running node, or starts one in this process.
    pub(super) async fn daemon_or_embedded(paths: &NodePaths, commands: CommandPermission) -> Result<Self, CliError> {
        let settings = || {
            let mut settings = embedded_settings(paths, commands)?;
            // The user of this device wants the task done now, so its owner policy does not apply.
            settings.node.policy = None;
            Ok(settings)
        };
        Self::connected(paths, settings).await
    }

    /// The same for an assistant, which works for longer than one task, so the owner policy applies.
    #[cfg(feature = "mcp")]
    pub(super) async fn for_assistant(paths: &NodePaths, commands: CommandPermission) -> Result<Self, CliError> {
        Self::connected(paths, || embedded_settings(paths, commands)).await
    }

    /// Reads the `settings` only if no node runs.
    async fn connected(
        paths: &NodePaths,
        settings: impl Fn() -> Result<DaemonConfig, CliError>,
    ) -> Result<Self, CliError> {
        let mut client = ApiClient::new(&paths.socket);
        for attempt in 0.. {
            match client.connect().await {
                Ok(()) => break,
                Err(ClientError::NoDaemon { .. }) => {}
                Err(error) => return Err(error.into()),
            }

            match NodeThread::start(paths.launcher, settings()?, paths.socket.clone()).await {
                Ok(embedded) => {
                    HAS_NODE.store(true, Ordering::Relaxed);
                    return Ok(Self { client, data_dir: paths.data_dir.clone(), embedded: Some(embedded) });
                }
                // Another process holds the directory: soon its socket will answer or the directory will be free.
                Err(NodeLaunchError::Engine(EngineError::InUse(_))) if attempt < RETRIES => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                Err(error) => return Err(error.explain(&paths.data_dir)),
            }
        }

        Self { client, data_dir: paths.data_dir.clone(), embedded: None }.unless_outdated(paths).await
    }

    /// The node runs in this process and ends with it.
    pub(super) const fn is_embedded(&self) -> bool {
        self.embedded.is_some()
    }

    /// Stops the node if it runs in this process.
    pub(super) fn close(self) {
        drop(self.client);
        if let Some(embedded) = self.embedded {
            embedded.stop();
        }
    }
}

/// The settings of a temporary node.
fn embedded_settings(paths: &NodePaths, commands: CommandPermission) -> Result<DaemonConfig, CliError> {
    let mut settings = paths.settings(SettingsLayer::default())?;
    settings.http = HttpSetting::Off;

    // The user may run commands on their own device. Other members may not, so the permission ends when one appears.
    if commands == CommandPermission::Needed {
        settings.node.allow_alone.insert("command".to_owned());
        settings.node.allow_alone.extend(paths.software_permissions.iter().map(|name| (*name).to_owned()));
    }
    Ok(settings)
}
