//! Mounts a file system that the node serves by FUSE, as the lower layer of a cell's [overlay](super::overlay).
//!
//! The kernel takes only a connection that was opened in the cell's user namespace. So the cell opens it, and passes it to
//! the node. The node then has the only copy, and all requests fail when the node dies. The mount ends with the cell.

use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{Mode, OFlags};
use rustix::process::{getgid, getuid};

use super::root::mount;
use super::wire::{receive, send};
use crate::{FUSE_DEVICE, RootServer};

/// Mounts the file system on `dir`, and sends its connection to the node. Runs in the cell.
pub(super) fn mount_served(dir: &Path, node: &UnixStream) -> io::Result<()> {
    let connection = rustix::fs::open(FUSE_DEVICE, OFlags::RDWR | OFlags::CLOEXEC, Mode::empty())?;
    let owner = format!("user_id={},group_id={}", getuid().as_raw(), getgid().as_raw());
    let options = CString::new(format!("fd={},rootmode=40000,{owner},default_permissions", connection.as_raw_fd()))?;

    let flags = libc::MS_RDONLY | libc::MS_NOSUID | libc::MS_NODEV;
    mount(c"rc-node", dir, Some(c"fuse"), flags, Some(&options))?;
    send(&mut node.try_clone()?, &(), &[connection.as_fd()])
}

/// Starts a thread that takes the connection from a cell, and serves it. Runs in the node.
pub(super) fn serve(mut cell: UnixStream, server: Arc<dyn RootServer>) -> io::Result<()> {
    let serve = move || {
        // A cell that has failed reports that by itself.
        if let Ok(Some(((), mut files))) = receive(&mut cell)
            && let Some(connection) = files.pop()
        {
            drop(cell);
            server.serve(connection);
        }
    };
    std::thread::Builder::new().name("served root".to_owned()).spawn(serve).map(drop)
}
