//! Joins the parts of the program: runs a node together with its unix socket and HTTP port, for the command line.

use crate::api::{
    App, Certificate, HttpServer, SocketServer, Token, door_http, door_socket, serve_https, serve_socket,
};
use crate::base::text::without_number;
use crate::cli::launcher::{EngineError, LaunchError, NodeLauncher, RunningNode};
use crate::config::{Http, LogFormat, NodeConfig, Settings, paths};
use crate::node::driver::Handle;
use crate::node::{Node, NodeError};
use crate::observe::reports::NodeStatus;
use futures_util::future::LocalBoxFuture;
use rc_p2p::{Multiaddr, StartError};
use std::io::Read;
use std::net::SocketAddr;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use tokio::sync::watch;

/// Time limit for announcing the shutdown to the other devices.
const GOODBYE_TIME_MAX: Duration = Duration::from_secs(10);

/// Runs the program with the process's arguments.
#[must_use]
pub fn main() -> ExitCode {
    crate::cli::run_with(&DaemonLauncher)
}

#[derive(Debug)]
struct DaemonLauncher;

impl NodeLauncher for DaemonLauncher {
    fn start<'a>(
        &self,
        settings: &'a Settings,
        socket: &'a Path,
    ) -> LocalBoxFuture<'a, Result<Box<dyn RunningNode>, LaunchError>> {
        Box::pin(async move { Ok(Box::new(NodeDaemon::start(settings, socket).await?) as Box<dyn RunningNode>) })
    }

    fn start_logging(&self, format: LogFormat) {
        crate::observe::telemetry::init(format);
    }

    #[cfg(all(unix, feature = "wasm"))]
    fn check_module(&self, module: &mut dyn Read, function: Option<&str>, fields: usize) -> Result<(), String> {
        crate::running::handlers::wasm::check_module(module, function, fields)
    }

    #[cfg(not(all(unix, feature = "wasm")))]
    fn check_module(&self, _: &mut dyn Read, _: Option<&str>, _: usize) -> Result<(), String> {
        Ok(())
    }
}

/// A running node and its servers.
struct NodeDaemon {
    handle: Handle,
    stopped: watch::Receiver<bool>,
    http: Option<HttpServer>,
    notices: Vec<String>,
    socket: SocketServer,
}

impl NodeDaemon {
    async fn start(settings: &Settings, socket: &Path) -> Result<Self, LaunchError> {
        paths::make_private_dir(&settings.data_dir).map_err(LaunchError::DataDir)?;
        let config = node_config(settings).map_err(LaunchError::Engine)?;
        let handle = Node::start(config).await.map_err(launch_error)?.handle();
        let (app, stopped) = App::new(handle.clone());
        let server = match serve_socket(socket, door_socket(app.clone()), stopped.clone()).await {
            Ok(server) => server,
            Err(error) => {
                handle.shutdown().await;
                return Err(LaunchError::Engine(EngineError::InUse(format!("{}: {error}", socket.display()))));
            }
        };
        tokio::spawn(app.clone().record_series());
        tokio::spawn(app.clone().run_schedules());
        tokio::spawn(app.clone().run_large_batches());
        let mut daemon = Self { handle, stopped, http: None, notices: Vec::new(), socket: server };
        if let Err(error) = daemon.open_http(settings, app).await {
            Box::new(daemon).stop().await;
            return Err(error);
        }
        Ok(daemon)
    }

    async fn open_http(&mut self, settings: &Settings, app: App<Handle>) -> Result<(), LaunchError> {
        let Http::On { address, chosen } = settings.http else {
            return Ok(());
        };
        let token = Token::load_or_create(&settings.data_dir);
        let token = token.map_err(|error| LaunchError::HttpPort(error.to_string()))?;
        let token = token.open_tasks(settings.tasks_without_token);
        let certificate = match &settings.page_cert[..] {
            [] => None,
            files => Some(Certificate::read(files).map_err(LaunchError::Certificate)?),
        };
        let is_encrypted = certificate.is_some();
        match serve_https(address, door_http(app.clone(), token), self.stopped.clone(), certificate).await {
            Ok(server) => {
                app.open_page(settings.page, server.address(), is_encrypted, &settings.data_dir);
                self.http = Some(server);
            }
            Err(error) if chosen => return Err(LaunchError::HttpPort(format!("{address}: {error}"))),
            // The default port is optional: the command line uses the socket.
            Err(error) => {
                let why = without_number(&error);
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

fn launch_error(error: NodeError) -> LaunchError {
    match error {
        NodeError::InUse { .. } => LaunchError::Engine(EngineError::InUse(error.to_string())),
        NodeError::Network(StartError::AddressInUse(address)) => LaunchError::ListenAddressInUse(address.to_string()),
        _ => LaunchError::Engine(EngineError::Failed(error.to_string())),
    }
}

fn node_config(settings: &Settings) -> Result<NodeConfig, EngineError> {
    let mut config = NodeConfig::new(&settings.data_dir, &settings.name);
    config.name_from.clone_from(&settings.name_from);
    config.role = settings.role;
    config.tags.clone_from(&settings.tags);
    config.sensors.clone_from(&settings.sensors);
    config.bandwidth_mbps = settings.bandwidth_mbps;
    config.listen = addresses(&settings.listen)?;
    config.peers = addresses(&settings.peers)?;
    config.mdns = settings.mdns;
    config.allow.extend(settings.allow.iter().cloned());
    config.allowed_paths.clone_from(&settings.allowed_paths);
    config.software.clone_from(&settings.software);
    config.allow_alone.clone_from(&settings.allow_alone);
    config.http_allow.clone_from(&settings.http_allow);
    config.internet_probe.clone_from(&settings.internet_probe);
    config.alert_webhook.clone_from(&settings.alert_webhook);
    config.scripts.clone_from(&settings.scripts);
    config.max_concurrent_tasks = settings.max_concurrent_tasks;
    config.max_task_time = settings.max_task_time;
    config.max_task_disk = settings.max_task_disk;
    config.policy = settings.policy_on.then(|| settings.policy.clone());
    config.blobs = settings.blobs;
    config.retention = settings.retention;
    config.otlp.clone_from(&settings.otlp);
    config.keep_tasks = settings.keep_tasks as usize;
    config.queue_max = settings.queue_max as usize;
    Ok(config)
}

fn addresses(texts: &[String]) -> Result<Vec<Multiaddr>, EngineError> {
    let parse = |text: &String| text.parse().map_err(|error| EngineError::Failed(format!("{text}: {error}")));
    texts.iter().map(parse).collect()
}
