//! The terminal of a running node. Shows a short greeting, the three words of an invitation, and then the notices that
//! replace the log.

use super::{TRY_DEMO, how_to_invite};
use crate::args::JoinArgs;
use crate::command::shared::local_node::permissions;
use crate::command::shared::membership::{alone, invitation, joining};
use crate::dialog::{is_interactive, typed_line};
use crate::error::CliError;
use crate::launcher::RunningNode;
use crate::output::{FormatPrinter, OutputFormat};
use crate::progress::ProgressReporter;
use crate::session::{NodePaths, NodeSession};
use rc_node_config::{DaemonConfig, LogFormat};
use rc_node_model::routes::{CLUSTER, NEARBY};
use std::convert::Infallible;
use std::io::IsTerminal;
use std::time::Duration;
use tokio::sync::mpsc;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Limit on the notices that are queued for the terminal. Further notices appear only in the log.
const NOTICES_MAX: usize = 256;

/// The terminal on standard output, if there is one. It outlasts the restarts of the node.
pub(super) struct NodeTerminal {
    /// Stays empty if the log goes to standard error.
    notices: mpsc::Receiver<String>,
    /// The terminal shows notices instead of the log.
    replaces_log: bool,
    has_greeted: bool,
    has_listed_nearby: bool,
}

fn print_notice(text: &str) {
    ProgressReporter::stderr().notice(text);
}

impl NodeTerminal {
    /// Starts logging. A user who redirects the log, or chooses its format or levels, gets it on standard error.
    pub(super) fn start_logging(paths: &NodePaths, format: LogFormat) -> Self {
        let is_on_terminal = std::io::stdout().is_terminal() && std::io::stderr().is_terminal();
        let replaces_log = is_on_terminal && format == LogFormat::Text && std::env::var_os("RC_NODE_LOG").is_none();

        let (sender, notices) = mpsc::channel(NOTICES_MAX);
        if replaces_log {
            paths.launcher.start_logging_for_terminal(sender);
        } else {
            paths.launcher.start_logging(format);
        }
        Self { notices, replaces_log, has_greeted: false, has_listed_nearby: false }
    }

    /// Shows the device's name, its permissions and one way to add a device, unless the node has only restarted.
    pub(super) async fn greet(
        &mut self,
        paths: &NodePaths,
        daemon: &dyn RunningNode,
        settings: &DaemonConfig,
    ) -> Result<(), CliError> {
        if self.has_greeted {
            return Ok(());
        }
        self.has_greeted = true;

        let mut session = NodeSession::daemon(paths).await?;
        let device = session.client.call(CLUSTER.call()).await?;
        let nearby = session.client.call(NEARBY.call()).await?;

        let mut lines = vec![format!("{} runs rc-node {}", device.name, device.version)];
        if paths.is_beside_default_node().await {
            lines.push(format!("another node runs here; {TRY_DEMO}"));
        }
        lines.extend(describe_permissions(paths, settings));
        if device.sandbox_level == Some(0) {
            lines.push("this device has no sandbox: commands can read and change your files".to_owned());
        }
        if nearby.alone && !nearby.expects_members && !daemon.is_certified() && is_interactive() {
            lines.push(describe_invitation(&mut session).await?);
        } else {
            lines.push(how_to_invite(daemon, &paths.start()));
        }
        lines.push("Ctrl-C stops the node".to_owned());
        print(&lines.join("\n"))
    }

    /// Shows the notices, and accepts a typed invitation for as long as the device is alone. Never returns: the caller
    /// drops the future when the node stops.
    pub(super) async fn interact(&mut self, paths: &NodePaths) -> Infallible {
        let notices = async {
            while let Some(notice) = self.notices.recv().await {
                print_notice(&notice);
            }
        };
        let words = async {
            if std::io::stdout().is_terminal()
                && let Err(error) = offer_to_join(paths, &mut self.has_listed_nearby).await
            {
                tracing::debug!(error = error.in_one_line(), "stopped looking for nodes nearby");
            }
        };
        tokio::join!(notices, words);
        std::future::pending().await
    }

    /// Says that the node is stopping, which can take a while.
    pub(super) fn announce_stop(&self) {
        if self.replaces_log {
            print_notice("\nstopping the node");
        }
    }
}

impl Drop for NodeTerminal {
    /// Shows the problems of a failed start or of the shutdown.
    fn drop(&mut self) {
        while let Ok(notice) = self.notices.try_recv() {
            print_notice(&notice);
        }
    }
}

fn print(text: &str) -> Result<(), CliError> {
    let hanging_indent = 2;
    FormatPrinter::stdout(OutputFormat::Table).prose(&format!("{text}\n"), hanging_indent)
}

fn describe_permissions(paths: &NodePaths, settings: &DaemonConfig) -> [String; 2] {
    let granted = settings.node.permissions();
    let missing = Vec::from_iter(["command", "software"].into_iter().filter(|name| !granted.allow.contains(*name)));
    // If both usual permissions are granted, point to the help, which has the others.
    let more = if missing.is_empty() { "-h".to_owned() } else { missing.join(",") };

    let mut command = paths.start();
    if let Some(file) = paths.config() {
        command.push_str(&format!(" --config {}", rc_scheduler::shell_word(&file.to_string_lossy())));
    }
    [
        format!("allowed here: {}", permissions::in_words(&granted).replace(',', ", ")),
        format!("to allow more, in another terminal run: {command} allow {more}"),
    ]
}

/// Gets an invitation and explains how to use it. Its `join` line works in a shell and in the terminal of a node.
async fn describe_invitation(session: &mut NodeSession) -> Result<String, CliError> {
    let invited = invitation::for_household(session).await?;
    Ok(format!(
        "to form a cluster, start rc-node on the other devices, and type this there:\n  rc-node join {}\n\
         use one node's words for all; in {} minutes, press Enter here for new ones",
        invited.words,
        invited.expires_s.div_ceil(60)
    ))
}

/// Lists nearby nodes once and handles typed lines, until the device is no longer alone.
async fn offer_to_join(paths: &NodePaths, has_listed_nearby: &mut bool) -> Result<(), CliError> {
    let mut session = NodeSession::daemon(paths).await?;
    let mut typed = Box::pin(typed_line());
    let mut can_type = is_interactive();

    loop {
        let nearby = session.client.call(NEARBY.call()).await?;
        if !nearby.alone {
            return Ok(());
        }
        if !*has_listed_nearby && !nearby.nodes.is_empty() && !nearby.expects_members {
            print_notice(&alone::describe(&nearby));
            *has_listed_nearby = true;
        }

        tokio::select! {
            () = tokio::time::sleep(POLL_INTERVAL) => {}
            line = &mut typed, if can_type => {
                typed = Box::pin(typed_line());
                match line {
                    Some(line) => {
                        if let Err(error) = handle_typed_line(paths, &mut session, &line).await {
                            error.print();
                        }
                    }
                    None => can_type = false,
                }
            }
        }
    }
}

/// An empty line prints an invitation. Any other line is read as an invitation to join another cluster.
async fn handle_typed_line(paths: &NodePaths, session: &mut NodeSession, line: &str) -> Result<(), CliError> {
    if line.trim().is_empty() {
        return print(&describe_invitation(session).await?);
    }
    joining::enter(paths, &JoinArgs::default(), joining::read(line)?).await.map(drop)
}
