//! Starts all servers of a real node: the unix socket, the HTTP port, and the tunnels of agents.
//!
//! Generic code and the body of an `async fn` are compiled in the crate that uses them. The entry here is neither, so the
//! routes are compiled once, in this crate, and not again with each change of the program.

use crate::routes::{agent_frontend, socket_frontend, tcp_frontend};
use crate::serve::{HttpServer, SocketServer, TlsCertificate, serve_https, serve_socket, serve_tunnels};
use crate::state::AppState;
use crate::token::ApiToken;
use futures_util::future::LocalBoxFuture;
use rc_node_base::text::strip_os_error_code;
use rc_node_config::{DaemonConfig, HttpSetting};
use rc_node_engine::handle::NodeHandle;
use rc_node_manual::ManualText;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The servers of a node. Each stops when it is dropped.
pub struct NodeServers {
    /// Changes when a client asks the node to stop.
    pub stopped: watch::Receiver<bool>,
    /// Whether that client wants the node to start again.
    pub restarts: Arc<AtomicBool>,
    /// The HTTP port, if it is open.
    pub http: Option<HttpServer>,
    /// Warnings about the start, for the user.
    pub notices: Vec<String>,
    _socket: SocketServer,
    _tunnels: JoinSet<()>,
}

/// A server did not start. The others have stopped, but the node still runs.
#[derive(Debug)]
pub enum ServerStartError {
    /// The socket cannot be created.
    Socket(std::io::Error),
    /// The HTTP port that the user chose cannot be opened, or its token cannot be stored.
    HttpPort(String),
    /// The files of `--page-cert` cannot be used.
    Certificate(String),
}

impl NodeServers {
    /// Serves the API of `node`.
    #[inline(never)]
    pub fn start<'a>(
        node: NodeHandle,
        settings: &'a DaemonConfig,
        socket: &'a Path,
        manual: &'static dyn ManualText,
    ) -> LocalBoxFuture<'a, Result<Self, ServerStartError>> {
        Box::pin(async move {
            let (app, stopped) = AppState::new(node.clone());
            let restarts =
                if settings.can_restart { Arc::clone(app.restart().get_or_init(Arc::default)) } else { Arc::default() };
            tokio::spawn(app.clone().record_series());
            let mut tunnels = JoinSet::new();
            tunnels.spawn(serve_tunnels(node.tunnels().clone(), agent_frontend(app.clone()), stopped.clone()));

            let mut notices = Vec::new();
            let http = open_http(settings, &app, manual, stopped.clone(), &mut notices).await?;

            // The socket comes last, so that a node that answers has started for good.
            let socket = serve_socket(socket, socket_frontend(app, manual), stopped.clone()).await;
            let socket = socket.map_err(ServerStartError::Socket)?;
            Ok(Self { stopped, restarts, http, notices, _socket: socket, _tunnels: tunnels })
        })
    }
}

async fn open_http(
    settings: &DaemonConfig,
    app: &AppState<NodeHandle>,
    manual: &'static dyn ManualText,
    stopped: watch::Receiver<bool>,
    notices: &mut Vec<String>,
) -> Result<Option<HttpServer>, ServerStartError> {
    let HttpSetting::On { address, chosen } = settings.http else {
        return Ok(None);
    };

    let token = ApiToken::load_or_create(&settings.node.data_dir);
    let token = token.map_err(|error| ServerStartError::HttpPort(error.to_string()))?;
    let token = token.open_tasks(settings.tasks_without_token);
    let certificate = match &settings.page_cert[..] {
        [] => None,
        files => Some(TlsCertificate::read(files).map_err(ServerStartError::Certificate)?),
    };
    let is_encrypted = certificate.is_some();

    match serve_https(address, tcp_frontend(app.clone(), token, manual), stopped, certificate).await {
        Ok(server) => {
            app.open_page(settings.page, server.address(), is_encrypted, &settings.node.data_dir);
            Ok(Some(server))
        }
        Err(error) if chosen => Err(ServerStartError::HttpPort(format!("{address}: {error}"))),
        // The default port is optional: the command line uses the socket.
        Err(error) => {
            let why = strip_os_error_code(&error);
            notices.push(format!("cannot open the HTTP port {address}: {why}; choose another with --http ADDR"));
            Ok(None)
        }
    }
}
