//! Serves this device's own programs: the command line and others of the same user.

use super::connection::{ACCEPT_PAUSE, ListenerContext};
use crate::middleware::ApiFrontend;
use rc_node_base::boxed;
use rc_node_base::system::local::LocalListener;
use rc_node_engine::handle::NodeApi;
use rc_node_streams::tunnel::TunnelHub;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use tokio::sync::watch;
use tokio::task::JoinHandle;

const TUNNEL_CONNECTIONS_MAX: usize = 4_096;

/// A running server; its socket is removed when it is dropped.
#[derive(Debug)]
pub struct SocketServer {
    path: PathBuf,
    task: JoinHandle<()>,
}

impl SocketServer {
    /// The socket's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for SocketServer {
    fn drop(&mut self) {
        self.task.abort();
        // If it is gone already, or a pipe, which is no file, nothing is left to do.
        let _ = fs::remove_file(&self.path);
    }
}

/// Starts the server on `path`, replacing a socket that a dead node left. Call it only while holding the data
/// directory's lock.
///
/// # Errors
/// Another process answers there, the path is not a socket, or the system refuses.
pub async fn serve_socket<N: NodeApi>(
    path: &Path,
    api: ApiFrontend<N>,
    stopped: watch::Receiver<bool>,
) -> io::Result<SocketServer> {
    let mut listener = LocalListener::bind(path).await?;
    let connections = ListenerContext::new(api, stopped, LocalListener::connections_max());
    let task = boxed::spawn(async move {
        loop {
            match listener.accept().await {
                Ok(Some(stream)) => {
                    let Some(slot) = connections.enter().await else { return };
                    boxed::spawn(connections.clone().serve(Box::new(stream), slot));
                }
                Ok(None) => tracing::warn!("another user tried to use the node's socket"),
                Err(error) => {
                    tracing::warn!(%error, "the node's socket cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    });
    Ok(SocketServer { path: path.to_owned(), task })
}

/// Serves the connections of this hub until the future is dropped.
pub async fn serve_tunnels<N: NodeApi>(hub: TunnelHub, api: ApiFrontend<N>, stopped: watch::Receiver<bool>) {
    let Some(mut streams) = hub.connections() else { return };
    drop(hub);
    // A stream of a tunnel takes no file descriptor.
    let connections = ListenerContext::new(api, stopped, TUNNEL_CONNECTIONS_MAX);
    while let Some(stream) = streams.recv().await {
        let Some(slot) = connections.enter().await else { return };
        boxed::spawn(connections.clone().serve(stream, slot));
    }
}
