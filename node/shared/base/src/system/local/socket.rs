//! The unix socket. Its file's mode keeps other users out, and so does a check of the peer's credentials.

use crate::file_system::set_mode;
use std::fs;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use tokio::net::{UnixListener, UnixStream};

/// Maximum number of connections, even if more files may be open.
const CONNECTIONS_MAX: usize = 4_096;

/// The client's end of a connection.
pub type LocalStream = UnixStream;

/// The node's socket.
#[derive(Debug)]
pub struct LocalListener(UnixListener);

impl LocalListener {
    /// Replaces a socket that a dead node left. Call it only while holding the data directory's lock.
    pub async fn bind(path: &Path) -> io::Result<Self> {
        clear(path).await?;
        let listener = UnixListener::bind(path)?;
        set_mode(path, 0o600)?;
        Ok(Self(listener))
    }

    /// Waits for the next connection. `None` if it was refused, because it came from another user.
    pub async fn accept(&mut self) -> io::Result<Option<UnixStream>> {
        let (stream, _) = self.0.accept().await?;
        Ok(Some(stream).filter(is_ours))
    }

    /// Half of the files that this process may open, because all clients belong to the node's own user.
    pub fn connections_max() -> usize {
        let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        usize::try_from(files.unwrap_or(u64::MAX) / 2).unwrap_or(usize::MAX).clamp(64, CONNECTIONS_MAX)
    }
}

/// Connects to the node. Fails with [`io::ErrorKind::WouldBlock`] while too many other clients do the same.
pub async fn connect(path: &Path) -> io::Result<LocalStream> {
    UnixStream::connect(path).await
}

/// Checks the peer's user, because the socket's mode is only set after its creation, and some file systems ignore it.
fn is_ours(stream: &UnixStream) -> bool {
    let me = rustix::process::geteuid().as_raw();
    stream.peer_cred().is_ok_and(|peer| peer.uid() == me || peer.uid() == 0)
}

async fn clear(path: &Path) -> io::Result<()> {
    let meta = match fs::symlink_metadata(path) {
        Ok(meta) => meta,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    if !meta.file_type().is_socket() {
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, "the path exists and is not a socket"));
    }
    match UnixStream::connect(path).await {
        Ok(_) => Err(io::Error::new(io::ErrorKind::AddrInUse, "another node is listening there")),
        Err(_) => fs::remove_file(path),
    }
}
