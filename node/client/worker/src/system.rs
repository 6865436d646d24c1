//! The two things that need Unix: the node's socket, and the redirection of standard output. Windows has no warm
//! processes, so a worker only reports an error there.

#[cfg(not(unix))]
pub(crate) use other::{NodeSocket, connect, take_standard_pipes};
#[cfg(unix)]
pub(crate) use unix::{NodeSocket, connect, take_standard_pipes};

#[cfg(unix)]
mod unix {
    use std::fs::{self, File};
    use std::io::{self, Write};
    use std::os::fd::AsFd;
    use std::os::unix::fs::MetadataExt;
    use std::path::{Path, PathBuf};

    pub(crate) type NodeSocket = std::os::unix::net::UnixStream;

    pub(crate) fn connect(data_dir: &Path) -> io::Result<NodeSocket> {
        let Some(socket) = recorded_socket(data_dir) else { return NodeSocket::connect(data_dir.join("node.sock")) };

        // Another user could have created this socket in `/tmp`, to read the offer's variables.
        if fs::symlink_metadata(&socket)?.uid() != fs::metadata(data_dir)?.uid() {
            return Err(io::Error::other(format!("{} belongs to another user", socket.display())));
        }
        NodeSocket::connect(socket)
    }

    /// The socket of a node whose data directory has too long a path for one. The file's second line names the
    /// directory, so that a copy of the directory does not lead to the original's node.
    fn recorded_socket(data_dir: &Path) -> Option<PathBuf> {
        let text = fs::read_to_string(data_dir.join("socket-path")).ok()?;
        let (socket, directory) = text.split_once('\n')?;
        (fs::canonicalize(data_dir).ok()? == Path::new(directory.trim_end())).then(|| socket.into())
    }

    /// Returns the pipes from and to the node. From then on, the program and its children read nothing from standard
    /// input, and their standard output goes to standard error, which is the task's log.
    pub(crate) fn take_standard_pipes() -> io::Result<(File, File)> {
        let from_node = io::stdin().as_fd().try_clone_to_owned()?;
        let to_node = io::stdout().as_fd().try_clone_to_owned()?;
        nix::unistd::dup2_stdin(File::open("/dev/null")?)?;
        nix::unistd::dup2_stdout(io::stderr())?;
        io::stdout().flush()?;
        Ok((from_node.into(), to_node.into()))
    }
}

#[cfg(not(unix))]
mod other {
    use std::fs::File;
    use std::io;
    use std::path::Path;

    pub(crate) type NodeSocket = File;

    pub(crate) fn connect(_: &Path) -> io::Result<NodeSocket> {
        Err(unsupported())
    }

    pub(crate) fn take_standard_pipes() -> io::Result<(File, File)> {
        Err(unsupported())
    }

    fn unsupported() -> io::Error {
        io::Error::new(io::ErrorKind::Unsupported, "a Rust worker needs Linux, Android or macOS; use `rc_node::App`")
    }
}
