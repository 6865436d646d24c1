//! Attaches and detaches [disks](super::disks) in a running cell. Needs Linux 5.6.
//!
//! A child of the spawner does that, because the cell cannot reach the device's mounts, and Landlock forbids the cell of
//! a service to mount. The child joins the cell's user namespace, copies each disk while it still sees the device's
//! mounts, makes the copy read-only, and only then enters the cell's mount namespace.

use std::fs::File;
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, Mode, OFlags, ResolveFlags};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};

use super::super::own_paths::trace;
use super::super::sys::check;
use super::root::{self, ATTR_NOSUID, ATTR_RDONLY};
use super::wire::send;

/// The place at which a copy gets its flags, in a mount namespace that only the child has.
const WORKBENCH: &str = "/tmp";

/// A directory of the device, and the paths at which a cell shows it.
pub(super) struct ShownDirectory {
    pub(super) source: PathBuf,
    pub(super) targets: Vec<PathBuf>,
    pub(super) is_writable: bool,
}

/// The mounts that a cell loses, and those that it gets afterwards.
#[derive(Default)]
pub(super) struct DiskChange {
    pub(super) detached: Vec<PathBuf>,
    pub(super) attached: Vec<ShownDirectory>,
}

/// Sends the namespaces of this process, a finished cell, to the spawner.
pub(super) fn offer_namespaces(mut spawner: UnixStream) -> io::Result<()> {
    let user = File::open("/proc/self/ns/user")?;
    let mounts = File::open("/proc/self/ns/mnt")?;
    send(&mut spawner, &(), &[user.as_fd(), mounts.as_fd()])
}

/// Starts the child. The spawner collects it, and does not wait: a disk may not answer.
pub(super) fn start(mut change: DiskChange, cell: &UnixStream) {
    if change.detached.is_empty() && change.attached.is_empty() {
        return;
    }
    change.attached.sort_by(|one, other| one.source.cmp(&other.source));

    // SAFETY: this process has one thread, so the child may run any code.
    if unsafe { libc::fork() } == 0 {
        let code = i32::from(apply(&change, cell).is_err());
        // SAFETY: ends this process at once.
        unsafe { libc::_exit(code) }
    }
}

/// Skips a disk that has gone again or that the cell's user cannot reach.
fn apply(change: &DiskChange, cell: &UnixStream) -> io::Result<()> {
    let [user, mounts] = peek_namespaces(cell)?;
    enter(&user, libc::CLONE_NEWUSER)?;
    // SAFETY: a plain integer; this process has one thread.
    check(unsafe { libc::unshare(libc::CLONE_NEWNS) })?;

    let mut copies = Vec::new();
    for shown in &change.attached {
        for target in &shown.targets {
            copies.extend(copy(shown).ok().map(|tree| (tree, target)));
        }
    }

    enter(&mounts, libc::CLONE_NEWNS)?;
    for target in &change.detached {
        // The kernel refuses this for a disk below a grant that the cell has had from its start.
        drop(detach(target));
    }
    for (tree, target) in copies {
        // An image may have links on the way.
        drop(open_directory(&trace(target).0).and_then(|point| root::attach(&tree, &point)));
    }
    Ok(())
}

/// Waits for the message of [`offer_namespaces`], and leaves it for the next child.
fn peek_namespaces(cell: &UnixStream) -> io::Result<[OwnedFd; 2]> {
    let mut room = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))];
    let mut beside = RecvAncillaryBuffer::new(&mut room);
    recvmsg(cell, &mut [IoSliceMut::new(&mut [0])], &mut beside, RecvFlags::PEEK)?;

    let files = match beside.drain().next() {
        Some(RecvAncillaryMessage::ScmRights(files)) => files.collect(),
        _ => Vec::new(),
    };
    files.try_into().map_err(|_| io::ErrorKind::UnexpectedEof.into())
}

fn enter(namespace: &OwnedFd, kind: libc::c_int) -> io::Result<()> {
    // SAFETY: an open file; this process has one thread.
    check(unsafe { libc::setns(namespace.as_raw_fd(), kind) }).map(drop)
}

/// Follows no link, because a task that may write can put one in the place of a directory.
fn open_directory(path: &Path) -> io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    Ok(rustix::fs::openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS)?)
}

/// Makes a detached copy of a directory and the mounts below it, with the flags of its grant.
fn copy(shown: &ShownDirectory) -> io::Result<OwnedFd> {
    let workbench = Path::new(WORKBENCH);
    let source = open_directory(&shown.source)?;
    root::bind(format!("/proc/self/fd/{}", source.as_raw_fd()).as_ref(), workbench, libc::MS_REC)?;

    let flags = if shown.is_writable { ATTR_NOSUID } else { ATTR_NOSUID | ATTR_RDONLY };
    let tree = root::set_propagation(workbench, libc::MS_PRIVATE)
        .and_then(|()| root::set_attributes(workbench, flags, 0, true))
        .and_then(|()| root::detached_tree(workbench));
    root::detach(workbench)?;
    tree
}

fn detach(target: &Path) -> io::Result<()> {
    rustix::process::fchdir(open_directory(target)?)?;
    root::detach(".")
}
