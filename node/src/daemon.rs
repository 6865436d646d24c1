//! Joins the parts of the program: runs a node together with its unix socket and HTTP port, for the command line.

use crate::app::{App, ProgramHandler};
use futures_util::future::LocalBoxFuture;
use rc_node_cli::launcher::{EngineError, LingeringNode, NodeLaunchError, NodeLauncher, RunningNode};
use rc_node_config::{DaemonConfig, LogFormat, NodeConfig, paths};
use rc_node_engine::handle::NodeHandle;
use rc_node_engine::node::{Node, NodeError};
use rc_node_model::reports::NodeStatus;
use rc_node_model::routes::DevicePermissions;
use rc_node_pages::BuiltInManual;
use rc_node_server::{HttpServer, NodeServers, ServerStartError, TlsCertificate};
use rc_p2p::StartError;
use std::io::Read;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Time limit for the node's shutdown. The driver allows running tasks up to 80 s to save their state.
const SHUTDOWN_TIME_MAX: Duration = Duration::from_secs(85);

/// Runs the command line, whose nodes come from `launcher`.
pub(crate) fn main(launcher: &'static DaemonLauncher) -> ExitCode {
    let main = || rc_node_cli::run_with(launcher, &BuiltInManual);
    #[cfg(windows)]
    let main = || rc_node_sandbox::windows::run_main(main);
    main()
}

/// Runs an agent: the process that carries out a `map` over this device's files when the job was started on another device.
#[cfg(unix)]
pub(crate) fn run_agent() -> ExitCode {
    rc_node_cli::run_agent(&STOCK_LAUNCHER)
}

/// Starts nodes exactly as they are configured, without the task types and hooks of an application.
pub(crate) static STOCK_LAUNCHER: DaemonLauncher = DaemonLauncher { app: App::new() };

/// Starts nodes with the task types and hooks of an application.
#[derive(Debug)]
pub(crate) struct DaemonLauncher {
    pub(crate) app: App,
}

impl NodeLauncher for DaemonLauncher {
    fn start<'a>(
        &self,
        settings: &'a DaemonConfig,
        socket: &'a Path,
    ) -> LocalBoxFuture<'a, Result<Box<dyn RunningNode>, NodeLaunchError>> {
        let node = self.app.added_to(settings.node.clone());
        Box::pin(async move { Ok(Box::new(NodeDaemon::start(node, settings, socket).await?) as Box<dyn RunningNode>) })
    }

    fn check_settings(&self, settings: &DaemonConfig) -> Result<(), String> {
        let node = self.app.added_to(settings.node.clone());
        rc_node_engine::node::check_allowed(&node).map_err(|error| error.to_string())
    }

    fn check_certificate(&self, files: &[PathBuf]) -> Result<(), NodeLaunchError> {
        TlsCertificate::read(files).map(drop).map_err(NodeLaunchError::Certificate)
    }

    fn copy_log_to(&self, file: &Path) {
        rc_node_telemetry::copy_log_to(file);
    }

    fn start_logging(&self, format: LogFormat) {
        rc_node_telemetry::init(format);
    }

    fn start_logging_for_terminal(&self, notices: tokio::sync::mpsc::Sender<String>) {
        rc_node_telemetry::init_for_terminal(notices);
    }

    #[cfg(feature = "wasm")]
    fn check_module(&self, module: &mut dyn Read, function: Option<&str>, fields: usize) -> Result<(), String> {
        rc_node_runner::handlers::wasm::check_module(module, function, fields)
    }

    #[cfg(not(feature = "wasm"))]
    fn check_module(&self, _: &mut dyn Read, _: Option<&str>, _: usize) -> Result<(), String> {
        Ok(())
    }
}

/// A running node and its servers.
struct NodeDaemon {
    handle: NodeHandle,
    servers: NodeServers,
}

impl NodeDaemon {
    async fn start(mut node: NodeConfig, settings: &DaemonConfig, socket: &Path) -> Result<Self, NodeLaunchError> {
        paths::make_private_dir(&settings.node.data_dir).map_err(NodeLaunchError::DataDir)?;

        // With an explicit program, the node tests its workers before it offers their task types.
        node.worker_program = node.worker_program.or_else(|| rc_node_sandbox::own_executable().ok());
        node.handlers = node.handlers.into_iter().map(|handler| ProgramHandler::wrap(handler, socket)).collect();
        node.private_paths = private_paths(settings, socket);
        let handle = Node::start(node).await.map_err(launch_error)?.handle();

        // A full disk must not stop the start: without the file, programs ask `rc-node socket-path`.
        if let Err(error) = paths::record_socket(&settings.node.data_dir, socket) {
            tracing::debug!(%error, "cannot write the socket's path into the data directory");
        }

        match NodeServers::start(handle.clone(), settings, socket, &BuiltInManual).await {
            Ok(servers) => Ok(Self { handle, servers }),
            Err(error) => {
                shut_down(&handle).await;
                Err(server_error(socket, error))
            }
        }
    }
}

impl RunningNode for NodeDaemon {
    fn status(&self) -> LocalBoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async { self.handle.status().await.ok() })
    }

    fn http_address(&self) -> Option<SocketAddr> {
        self.servers.http.as_ref().map(HttpServer::address)
    }

    fn notices(&self) -> &[String] {
        &self.servers.notices
    }

    fn is_certified(&self) -> bool {
        self.handle.registrar().is_certified()
    }

    fn stop_requested(&mut self) -> LocalBoxFuture<'_, Option<DevicePermissions>> {
        Box::pin(async {
            // An error means that the servers are gone.
            let _ = self.servers.stopped.changed().await;
            // For a restart, the caller gets the permissions with which the node goes on. `None` means a final stop.
            self.servers.restarts.load(Ordering::Relaxed).then_some(self.handle.permissions().await)
        })
    }

    /// Stops the HTTP port first, then the node itself, then the socket.
    fn stop(mut self: Box<Self>) -> LocalBoxFuture<'static, Option<LingeringNode>> {
        Box::pin(async move {
            drop(self.servers.http.take());
            let lingering = shut_down(&self.handle).await;
            drop(self.servers);
            lingering
        })
    }
}

/// The paths that tasks must not read: the configuration file, the certificate's files and the socket's directory.
fn private_paths(settings: &DaemonConfig, socket: &Path) -> Vec<PathBuf> {
    let files = settings.file.iter().chain(&settings.page_cert);
    let mut paths: Vec<_> = files.filter(|file| file.is_file()).cloned().collect();
    if cfg!(unix)
        && let Some(socket_dir) = socket.parent()
    {
        paths.push(socket_dir.to_owned());
    }
    paths
}

async fn shut_down(node: &NodeHandle) -> Option<LingeringNode> {
    let Ok(lingering) = tokio::time::timeout(SHUTDOWN_TIME_MAX, node.shutdown_or_linger()).await else {
        tracing::warn!("the node took too long to stop");
        return None;
    };
    Some(Box::pin(lingering?))
}

fn server_error(socket: &Path, error: ServerStartError) -> NodeLaunchError {
    match error {
        // Windows denies access to a pipe that another process has created.
        ServerStartError::Socket(error) if error.kind() == std::io::ErrorKind::AddrInUse || cfg!(windows) => {
            NodeLaunchError::Engine(EngineError::InUse(format!("{}: {error}", socket.display())))
        }
        ServerStartError::Socket(error) => NodeLaunchError::Socket(error),
        ServerStartError::HttpPort(why) => NodeLaunchError::HttpPort(why),
        ServerStartError::Certificate(why) => NodeLaunchError::Certificate(why),
    }
}

fn launch_error(error: NodeError) -> NodeLaunchError {
    match error {
        NodeError::InUse { .. } => NodeLaunchError::Engine(EngineError::InUse(error.to_string())),
        NodeError::Network(StartError::AddressInUse(address)) => {
            NodeLaunchError::ListenAddressInUse(address.to_string())
        }
        NodeError::Network(StartError::Listen { .. } | StartError::NoListenAddress) => {
            NodeLaunchError::Setting { key: "listen", why: error.to_string() }
        }
        NodeError::AlertWebhook { .. } => NodeLaunchError::Setting { key: "alert_webhook", why: error.to_string() },
        #[cfg(feature = "http")]
        NodeError::HttpAllow(_) => NodeLaunchError::Setting { key: "http_allow", why: error.to_string() },
        _ => NodeLaunchError::Engine(EngineError::Failed(error.to_string())),
    }
}
