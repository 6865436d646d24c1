//! The named pipe on Windows. By default only its creator, the system and administrators may write to a pipe, so nobody
//! else can send a request. It ends with the node's process.

use std::io;
use std::path::{Path, PathBuf};
use tokio::net::windows::named_pipe::{ClientOptions, NamedPipeClient, NamedPipeServer, ServerOptions};

/// `ERROR_PIPE_BUSY`: the node has not yet made the end for the next client.
const PIPE_BUSY: i32 = 231;
/// Maximum number of connections.
const CONNECTIONS_MAX: usize = 4_096;

/// The client's end of a connection.
pub type LocalStream = NamedPipeClient;

/// The node's pipe.
#[derive(Debug)]
pub struct LocalListener {
    path: PathBuf,
    /// The end that the next client connects to.
    next: NamedPipeServer,
}

impl LocalListener {
    /// Fails if another process has made the pipe.
    pub async fn bind(path: &Path) -> io::Result<Self> {
        let next = ServerOptions::new().first_pipe_instance(true).create(path)?;
        Ok(Self { path: path.to_owned(), next })
    }

    /// Waits for the next connection.
    pub async fn accept(&mut self) -> io::Result<Option<NamedPipeServer>> {
        self.next.connect().await?;
        let next = ServerOptions::new().create(&self.path)?;
        Ok(Some(std::mem::replace(&mut self.next, next)))
    }

    /// Most connections at once.
    pub const fn connections_max() -> usize {
        CONNECTIONS_MAX
    }
}

/// Connects to the node. Fails with [`io::ErrorKind::WouldBlock`] while too many other clients do the same.
pub async fn connect(path: &Path) -> io::Result<LocalStream> {
    ClientOptions::new().open(path).map_err(|error| match error.raw_os_error() {
        Some(PIPE_BUSY) => io::ErrorKind::WouldBlock.into(),
        _ => error,
    })
}
