//! Joins the parts of the program: runs a node together with its unix socket and HTTP port, for the command line.

use futures_util::future::LocalBoxFuture;
use rc_node_base::text::strip_os_error_code;
use rc_node_cli::launcher::{EngineError, NodeLaunchError, NodeLauncher, RunningNode};
use rc_node_config::{DaemonConfig, HttpSetting, LogFormat, paths};
use rc_node_engine::driver::NodeHandle;
use rc_node_engine::node::{Node, NodeError};
use rc_node_model::reports::NodeStatus;
use rc_node_server::{
    ApiToken, AppState, HttpServer, SocketServer, TlsCertificate, agent_frontend, serve_https, serve_socket,
    serve_tunnels, socket_frontend, tcp_frontend,
};
use rc_p2p::StartError;
use std::io::Read;
use std::net::SocketAddr;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Time limit for announcing the shutdown to the other devices.
const GOODBYE_TIME_MAX: Duration = Duration::from_secs(85);

/// Runs the program with the process's arguments.
#[must_use]
pub fn main() -> ExitCode {
    let main = || rc_node_cli::run_with(&DaemonLauncher);
    #[cfg(windows)]
    let main = || rc_node_sandbox::windows::run_main(main);
    main()
}

/// Runs the agent that the node has started as a command.
#[cfg(unix)]
pub(crate) fn run_agent() -> ExitCode {
    rc_node_cli::run_agent(&DaemonLauncher)
}

#[derive(Debug)]
struct DaemonLauncher;

impl NodeLauncher for DaemonLauncher {
    fn start<'a>(
        &self,
        settings: &'a DaemonConfig,
        socket: &'a Path,
    ) -> LocalBoxFuture<'a, Result<Box<dyn RunningNode>, NodeLaunchError>> {
        Box::pin(async move { Ok(Box::new(NodeDaemon::start(settings, socket).await?) as Box<dyn RunningNode>) })
    }

    fn check_settings(&self, settings: &DaemonConfig) -> Result<(), String> {
        rc_node_engine::node::check_allowed(&settings.node).map_err(|error| error.to_string())
    }

    fn start_logging(&self, format: LogFormat) {
        rc_node_engine::telemetry::init(format);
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
    stopped: watch::Receiver<bool>,
    http: Option<HttpServer>,
    notices: Vec<String>,
    socket: Option<SocketServer>,
    /// The server for agents, which stops when this is dropped.
    _tunnels: JoinSet<()>,
}

impl NodeDaemon {
    async fn start(settings: &DaemonConfig, socket: &Path) -> Result<Self, NodeLaunchError> {
        paths::make_private_dir(&settings.node.data_dir).map_err(NodeLaunchError::DataDir)?;
        let mut node = settings.node.clone();
        // Named, so that the node tries its workers before it offers their task types.
        node.worker_program = node.worker_program.or_else(|| rc_node_sandbox::own_executable().ok());
        let handle = Node::start(node).await.map_err(launch_error)?.handle();
        // A full disk must not stop the start: without the file, programs ask `rc-node socket-path`.
        if let Err(error) = paths::record_socket(&settings.node.data_dir, socket) {
            tracing::debug!(%error, "cannot write the socket's path into the data directory");
        }
        let (app, stopped) = AppState::new(handle.clone());
        tokio::spawn(app.clone().record_series());
        let mut tunnels = JoinSet::new();
        tunnels.spawn(serve_tunnels(handle.tunnels().clone(), agent_frontend(app.clone()), stopped.clone()));
        let mut daemon = Self { handle, stopped, http: None, notices: Vec::new(), socket: None, _tunnels: tunnels };
        // The socket comes last, so that a node that answers has started for good.
        let opened = async {
            daemon.open_http(settings, app.clone()).await?;
            serve_socket(socket, socket_frontend(app), daemon.stopped.clone())
                .await
                .map_err(|error| socket_error(socket, error))
        };
        let opened = opened.await;
        match opened {
            Ok(server) => daemon.socket = Some(server),
            Err(error) => {
                Box::new(daemon).stop().await;
                return Err(error);
            }
        }
        Ok(daemon)
    }

    async fn open_http(&mut self, settings: &DaemonConfig, app: AppState<NodeHandle>) -> Result<(), NodeLaunchError> {
        let HttpSetting::On { address, chosen } = settings.http else {
            return Ok(());
        };
        let token = ApiToken::load_or_create(&settings.node.data_dir);
        let token = token.map_err(|error| NodeLaunchError::HttpPort(error.to_string()))?;
        let token = token.open_tasks(settings.tasks_without_token);
        let certificate = match &settings.page_cert[..] {
            [] => None,
            files => Some(TlsCertificate::read(files).map_err(NodeLaunchError::Certificate)?),
        };
        let is_encrypted = certificate.is_some();
        match serve_https(address, tcp_frontend(app.clone(), token), self.stopped.clone(), certificate).await {
            Ok(server) => {
                app.open_page(settings.page, server.address(), is_encrypted, &settings.node.data_dir);
                self.http = Some(server);
            }
            Err(error) if chosen => return Err(NodeLaunchError::HttpPort(format!("{address}: {error}"))),
            // The default port is optional: the command line uses the socket.
            Err(error) => {
                let why = strip_os_error_code(&error);
                let notice = format!("cannot open the HTTP port {address}: {why}; choose another with --http ADDR");
                self.notices.push(notice);
            }
        }
        Ok(())
    }
}

impl RunningNode for NodeDaemon {
    fn status(&self) -> LocalBoxFuture<'_, Option<NodeStatus>> {
        Box::pin(async { self.handle.status().await.ok() })
    }

    fn http_address(&self) -> Option<SocketAddr> {
        self.http.as_ref().map(HttpServer::address)
    }

    fn notices(&self) -> &[String] {
        &self.notices
    }

    fn is_certified(&self) -> bool {
        self.handle.registrar().is_certified()
    }

    fn ticket(&self) -> LocalBoxFuture<'_, Option<String>> {
        Box::pin(async { self.handle.invite().await.ok() })
    }

    fn stop_requested(&mut self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {
            // An error means that the servers are gone.
            let _ = self.stopped.changed().await;
        })
    }

    /// Stops the HTTP port first, then the node itself, then the socket.
    fn stop(self: Box<Self>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            drop(self.http);
            let goodbye = tokio::time::timeout(GOODBYE_TIME_MAX, self.handle.shutdown());
            if goodbye.await.is_err() {
                tracing::warn!("the node took too long to stop");
            }
            drop(self.socket);
        })
    }
}

fn socket_error(socket: &Path, error: std::io::Error) -> NodeLaunchError {
    // Windows denies access to a pipe that another process has created.
    if error.kind() == std::io::ErrorKind::AddrInUse || cfg!(windows) {
        return NodeLaunchError::Engine(EngineError::InUse(format!("{}: {error}", socket.display())));
    }
    NodeLaunchError::Socket(error)
}

fn launch_error(error: NodeError) -> NodeLaunchError {
    match error {
        NodeError::InUse { .. } => NodeLaunchError::Engine(EngineError::InUse(error.to_string())),
        NodeError::Network(StartError::AddressInUse(address)) => {
            NodeLaunchError::ListenAddressInUse(address.to_string())
        }
        _ => NodeLaunchError::Engine(EngineError::Failed(error.to_string())),
    }
}
