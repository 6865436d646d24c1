//! Runs a node together with its unix socket and HTTP port. Used by `run`, and by verbs that start a temporary node.

use super::engine::{self, EngineError};
use super::error::{CliError, Exit};
use crate::api::{
    App, Certificate, HttpServer, SocketServer, Token, door_http, door_socket, serve_https, serve_socket,
};
use crate::base::text::without_number;
use crate::config::{Http, Settings, paths};
use crate::node::driver::Handle;
use std::path::PathBuf;
use std::time::Duration;
use tokio::sync::watch;

/// Beginning of the error for a data directory that another process uses.
pub(super) const IN_USE: &str = "a node is already running with";
/// Time limit for announcing the shutdown to the other devices.
const GOODBYE_TIME_MAX: Duration = Duration::from_secs(10);

/// A running node and its servers.
#[derive(Debug)]
pub(super) struct Daemon {
    pub(super) handle: Handle,
    pub(super) stopped: watch::Receiver<bool>,
    pub(super) http: Option<HttpServer>,
    /// Warnings about the start, for the user.
    pub(super) notices: Vec<String>,
    socket: SocketServer,
}

impl Daemon {
    /// Starts the node of the configured data directory.
    pub(super) async fn start(settings: &Settings, socket: PathBuf) -> Result<Self, CliError> {
        let dir = settings.data_dir.display().to_string();
        paths::make_private_dir(&settings.data_dir).map_err(|error| {
            let hint = "choose another directory with --data-dir";
            CliError::new(Exit::Failed, format!("cannot use {dir}"), without_number(&error), hint)
        })?;
        let handle = engine::start(settings).await.map_err(|error| match error {
            EngineError::InUse(why) => in_use(&dir, why),
            EngineError::Failed(why) => {
                let hint = "see `rc-node run --help` and `rc-node help configuration`";
                CliError::new(Exit::Failed, "the node did not start", without_number(&why), hint)
            }
        })?;
        let (app, stopped) = App::new(handle.clone());
        let server = serve_socket(&socket, door_socket(app.clone()), stopped.clone());
        let server = match server.await {
            Ok(server) => server,
            Err(error) => {
                handle.shutdown().await;
                let why = format!("{}: {error}", socket.display());
                return Err(in_use(&dir, why));
            }
        };
        tokio::spawn(app.clone().record_series());
        tokio::spawn(app.clone().run_schedules());
        tokio::spawn(app.clone().run_large_batches());
        let mut daemon = Self { handle, stopped, http: None, notices: Vec::new(), socket: server };
        if let Err(error) = daemon.open_http(settings, app).await {
            daemon.stop().await;
            return Err(error);
        }
        Ok(daemon)
    }

    async fn open_http(&mut self, settings: &Settings, app: App<Handle>) -> Result<(), CliError> {
        let Http::On { address, chosen } = settings.http else {
            return Ok(());
        };
        let failed = |why: String| {
            let hint = "choose another address with --http ADDR, or turn HTTP off with --http off";
            CliError::new(Exit::Failed, "cannot open the HTTP port", without_number(&why), hint)
        };
        let token = Token::load_or_create(&settings.data_dir);
        let token = token.map_err(|error| failed(error.to_string()))?.open_tasks(settings.tasks_without_token);
        let certificate = match &settings.page_cert[..] {
            [] => None,
            files => Some(Certificate::read(files).map_err(|why| {
                let hint = "give a certificate and its key in PEM files: --page-cert cert.pem,key.pem";
                CliError::new(Exit::Failed, "cannot use the certificate", why, hint)
            })?),
        };
        let is_encrypted = certificate.is_some();
        match serve_https(address, door_http(app.clone(), token), self.stopped.clone(), certificate).await {
            Ok(server) => {
                app.open_page(settings.page, server.address(), is_encrypted, &settings.data_dir);
                self.http = Some(server);
            }
            Err(error) if chosen => return Err(failed(format!("{address}: {error}"))),
            // The default port is optional: the command line uses the socket.
            Err(error) => {
                let why = without_number(&error);
                let notice = format!("cannot open the HTTP port {address}: {why}; choose another with --http ADDR");
                self.notices.push(notice);
            }
        }
        Ok(())
    }

    /// Stops the node: first the HTTP port, then the node itself, then the socket.
    pub(super) async fn stop(self) {
        drop(self.http);
        let goodbye = tokio::time::timeout(GOODBYE_TIME_MAX, self.handle.shutdown());
        if goodbye.await.is_err() {
            tracing::warn!("the node took too long to stop");
        }
        drop(self.socket);
    }
}

fn in_use(dir: &str, why: String) -> CliError {
    CliError::new(
        Exit::Failed,
        format!("{IN_USE} {dir}"),
        why,
        "use or stop that node, or choose another directory with --data-dir",
    )
}
