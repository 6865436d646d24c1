//! The functions that the program gives to the command line, which knows neither the engine nor the server.

mod node_thread;

pub use node_thread::NodeThread;

use super::error::{CliError, ExitKind};
use super::output::address as shown;
use futures_util::future::LocalBoxFuture;
use rc_node_base::text::strip_os_error_code;
use rc_node_config::{DaemonConfig, LogFormat};
use rc_node_model::reports::NodeStatus;
use rc_node_model::routes::DevicePermissions;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tokio::sync::mpsc;

/// Starts nodes in this process, and does what else only the code of a node can.
pub trait NodeLauncher: std::fmt::Debug + Sync {
    /// Starts a node with its servers; its API answers at `socket`.
    fn start<'a>(
        &self,
        settings: &'a DaemonConfig,
        socket: &'a Path,
    ) -> LocalBoxFuture<'a, Result<Box<dyn RunningNode>, NodeLaunchError>>;

    /// Checks the words of `allow`, without starting a node.
    fn check_settings(&self, settings: &DaemonConfig) -> Result<(), String>;

    /// Checks the files of `page_cert`, without starting a node.
    fn check_certificate(&self, files: &[PathBuf]) -> Result<(), NodeLaunchError>;

    /// Sends the log of this process to stderr.
    fn start_logging(&self, format: LogFormat);

    /// Keeps the log from stderr instead, and sends a line to `notices` for each event that the owner should see.
    fn start_logging_for_terminal(&self, notices: mpsc::Sender<String>);

    /// Appends that log to a file, too.
    fn copy_log_to(&self, file: &Path);

    /// Checks that a WebAssembly module has this function, and as many parameters as `fields` if there are any. A
    /// program without the interpreter accepts every module.
    fn check_module(&self, module: &mut dyn io::Read, function: Option<&str>, fields: usize) -> Result<(), String>;
}

/// A node in this process, with its servers.
pub trait RunningNode {
    /// The node's status; `None` if it is stopping.
    fn status(&self) -> LocalBoxFuture<'_, Option<NodeStatus>>;

    /// The address of the HTTP port, if it is open.
    fn http_address(&self) -> Option<SocketAddr>;

    /// Warnings about the start, for the user.
    fn notices(&self) -> &[String];

    /// Whether devices need a certificate to join the cluster.
    fn is_certified(&self) -> bool;

    /// Waits until a client has asked the node to stop. If it is to start again, returns the permissions to go on with.
    fn stop_requested(&mut self) -> LocalBoxFuture<'_, Option<DevicePermissions>>;

    /// Stops the node and its servers.
    fn stop(self: Box<Self>) -> LocalBoxFuture<'static, Option<LingeringNode>>;
}

/// The end of a stopped node that keeps the task of a blocked handler, so that no other device runs it beside that handler. The
/// node's runtime has to go on until this future completes or the process ends.
pub type LingeringNode = LocalBoxFuture<'static, ()>;

/// The node did not start. Nothing is left running.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// Another process uses the data directory.
    #[error("{0}")]
    InUse(String),
    /// Any other error.
    #[error("{0}")]
    Failed(String),
}

/// The node or one of its servers did not start. Nothing is left running.
#[derive(Debug)]
#[non_exhaustive]
pub enum NodeLaunchError {
    /// The system refuses to start threads.
    Threads(io::Error),
    /// The data directory cannot be created.
    DataDir(io::Error),
    /// The socket for the command line cannot be created.
    Socket(io::Error),
    /// The node itself did not start.
    Engine(EngineError),
    /// Another program listens on this multiaddr.
    ListenAddressInUse(String),
    /// The HTTP port that the user chose cannot be opened, or its token cannot be stored.
    HttpPort(String),
    /// The files of `--page-cert` cannot be used.
    Certificate(String),
    /// The value of another setting cannot be used.
    Setting {
        /// The key in the configuration file.
        key: &'static str,
        /// The reason.
        why: String,
    },
}

impl NodeLaunchError {
    /// The key of the setting that is at fault, if that is known.
    pub(super) const fn setting(&self) -> Option<&'static str> {
        match self {
            Self::ListenAddressInUse(_) => Some("listen"),
            Self::HttpPort(_) => Some("http"),
            Self::Certificate(_) => Some("page_cert"),
            Self::Setting { key, .. } => Some(*key),
            Self::Threads(_) | Self::DataDir(_) | Self::Socket(_) | Self::Engine(_) => None,
        }
    }

    /// The error for the user, about the node of this data directory.
    pub fn explain(self, data_dir: &Path) -> CliError {
        let dir = data_dir.display();
        let failed = |what: &str, why: String, hint: &str| CliError::new(ExitKind::Failed, what, why, hint);
        let not_started =
            |why| failed("the node did not start", why, "see `rc-node run --help` and `rc-node help configuration`");
        match self {
            Self::Threads(error) => no_runtime(&error),
            Self::DataDir(error) => failed(
                &format!("cannot use {dir}"),
                strip_os_error_code(&error),
                "choose another directory with --data-dir",
            ),
            Self::Socket(error) => {
                let mut why = strip_os_error_code(&error);
                // The drivers of such file systems do not agree on an error, and some leave an empty file behind.
                if !matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) {
                    why.push_str("; exFAT, FAT and the shared storage of a phone cannot hold sockets");
                }
                let hint = "choose a directory on another file system with --data-dir";
                failed(&format!("cannot create the node's socket in {dir}"), why, hint)
            }
            Self::Engine(EngineError::InUse(why)) => {
                let hint = "use that node, stop it with `rc-node stop`, or choose another directory with --data-dir";
                failed(&format!("a node is already running with {dir}"), why, hint)
            }
            Self::Engine(EngineError::Failed(why)) | Self::Setting { why, .. } => {
                not_started(strip_os_error_code(&why))
            }
            Self::ListenAddressInUse(address) => {
                not_started(format!("another program uses {}; choose another port with --listen", shown(&address)))
            }
            Self::HttpPort(why) => {
                let hint = "choose another address with --http ADDR, or turn HTTP off with --http off";
                failed("cannot open the HTTP port", strip_os_error_code(&why), hint)
            }
            Self::Certificate(why) => {
                let hint = "give a certificate and its key in PEM files: --page-cert cert.pem,key.pem";
                failed("cannot use the certificate", why, hint)
            }
        }
    }
}

pub(super) fn no_runtime(error: &io::Error) -> CliError {
    let hint = "check the limits on processes and open files: ulimit -a";
    CliError::new(ExitKind::Failed, "cannot start threads", strip_os_error_code(error), hint)
}
