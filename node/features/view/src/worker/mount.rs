//! Serves the files of a view to the kernel, by FUSE. The sandbox mounts them read-only, below an overlay.
//!
//! The files never change, so the kernel may cache all answers, and is told to send no `open`. A request whose answer is on
//! this device is answered in the thread of the connection. All others move to the runtime, so that they block nobody.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use fuser::{
    Config, Errno, FileAttr, FileHandle, FileType, Filesystem, Generation, INodeNo, InitFlags, KernelConfig, LockOwner,
    OpenFlags, ReplyAttr, ReplyData, ReplyDirectory, ReplyEntry, ReplyOpen, Request, Session, SessionACL,
};
use futures_util::FutureExt;
use rc_node_base::boxed;
use rc_node_base::locks::locked;
use rc_node_sandbox::RootServer;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::CommandState;
use crate::facts::{DirEntry, EntryKind};
use crate::wire::ViewFailure;

/// The time for which the kernel may keep an answer.
const FOREVER: Duration = Duration::from_secs(365 * 24 * 3600);
/// In the answer to a lookup, this number says that the name does not exist, and lets the kernel cache that.
const NO_INODE: INodeNo = INodeNo(0);
/// The number in a listing. The kernel looks the real one up if a program wants it.
const UNKNOWN_INODE: INodeNo = INodeNo(0xffff_ffff);

/// The paths that the kernel has looked up. The inode of a path is its index plus one.
struct InodeTable {
    all: Vec<(Arc<Path>, DirEntry)>,
    by_path: HashMap<Arc<Path>, INodeNo>,
}

impl InodeTable {
    fn new() -> Self {
        Self { all: vec![(Path::new("/").into(), DirEntry::PASSAGE)], by_path: HashMap::new() }
    }

    fn get(&self, inode: INodeNo) -> Option<(Arc<Path>, DirEntry)> {
        self.all.get(usize::try_from(inode.0).ok()?.checked_sub(1)?).cloned()
    }

    fn add(&mut self, path: PathBuf, entry: &DirEntry) -> INodeNo {
        *self.by_path.entry(path.into()).or_insert_with_key(|path| {
            self.all.push((Arc::clone(path), entry.clone()));
            INodeNo(self.all.len() as u64)
        })
    }
}

/// Makes the file system for a sandbox of a command.
#[derive(Clone)]
pub(super) struct ViewServer {
    pub(super) state: Arc<CommandState>,
    pub(super) runtime: Handle,
    /// The paths at which the sandbox puts something else.
    pub(super) covered: Arc<[PathBuf]>,
    /// Cancelled before the sandbox's processes are killed.
    pub(super) ending: CancellationToken,
}

impl std::fmt::Debug for ViewServer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("ViewServer")
    }
}

impl RootServer for ViewServer {
    fn serve(&self, connection: OwnedFd) {
        let mount = ViewMount { server: Arc::new(self.clone()), inodes: Arc::new(Mutex::new(InodeTable::new())) };
        // The mount is only in the sandbox, whose one user is not the node's.
        let served = Session::from_fd(mount, connection, SessionACL::All, Config::default()).and_then(Session::run);
        if let Err(error) = served {
            tracing::debug!(%error, "the file system of a command with --with local has ended");
        }
    }
}

impl ViewServer {
    async fn until_end<T>(&self, request: impl Future<Output = Result<T, ViewFailure>>) -> Option<T> {
        self.state.until_end(&self.ending, request).await
    }
}

struct ViewMount {
    server: Arc<ViewServer>,
    inodes: Arc<Mutex<InodeTable>>,
}

impl ViewMount {
    fn run(&self, request: impl Future<Output = ()> + Send + 'static) {
        let _within = self.server.runtime.enter();
        let mut request = request.boxed();
        if (&mut request).now_or_never().is_none() {
            boxed::spawn_on(&self.server.runtime, request);
        }
    }
}

const fn file_type(entry: &DirEntry) -> FileType {
    match entry.kind {
        EntryKind::File => FileType::RegularFile,
        EntryKind::Dir => FileType::Directory,
        EntryKind::Link(_) => FileType::Symlink,
    }
}

fn time(nanoseconds: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_nanos(nanoseconds.max(0).cast_unsigned())
}

/// The user and the group of a request. All files belong to them, because the sandbox has no others.
fn owner(request: &Request) -> [u32; 2] {
    [request.uid(), request.gid()].map(Option::unwrap_or_default)
}

fn attributes(inode: INodeNo, entry: &DirEntry, [uid, gid]: [u32; 2]) -> FileAttr {
    FileAttr {
        ino: inode,
        size: entry.bytes,
        blocks: entry.bytes.div_ceil(512),
        atime: time(entry.modified_ns),
        mtime: time(entry.modified_ns),
        ctime: time(entry.changed_ns),
        crtime: time(entry.modified_ns),
        kind: file_type(entry),
        perm: entry.permissions & 0o777,
        nlink: 1,
        uid,
        gid,
        rdev: 0,
        blksize: 4096,
        flags: 0,
    }
}

impl Filesystem for ViewMount {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        for capability in [InitFlags::FUSE_CACHE_SYMLINKS, InitFlags::FUSE_PARALLEL_DIROPS] {
            // An older kernel only is slower.
            let _ = config.add_capabilities(capability);
        }
        Ok(())
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let Some((dir, _)) = locked(&self.inodes).get(parent) else { return reply.error(Errno::ESTALE) };
        let path = dir.join(name);
        let owner = owner(request);
        let absent = attributes(NO_INODE, &DirEntry::PASSAGE, owner);
        if self.server.covered.contains(&path) {
            return reply.entry(&FOREVER, &absent, Generation(0));
        }

        let server = Arc::clone(&self.server);
        let inodes = Arc::clone(&self.inodes);
        let name = name.to_owned();
        self.run(async move {
            match server.until_end(server.state.entry(&dir, &name)).await {
                Some(Some(entry)) => {
                    let inode = locked(&inodes).add(path, &entry);
                    reply.entry(&FOREVER, &attributes(inode, &entry, owner), Generation(0));
                }
                Some(None) => reply.entry(&FOREVER, &absent, Generation(0)),
                None => reply.error(Errno::EIO),
            }
        });
    }

    fn getattr(&self, request: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match locked(&self.inodes).get(inode) {
            Some((_, entry)) => reply.attr(&FOREVER, &attributes(inode, &entry, owner(request))),
            None => reply.error(Errno::ESTALE),
        }
    }

    fn readlink(&self, _: &Request, inode: INodeNo, reply: ReplyData) {
        match locked(&self.inodes).get(inode) {
            Some((_, DirEntry { kind: EntryKind::Link(target), .. })) => reply.data(target.as_os_str().as_bytes()),
            _ => reply.error(Errno::EINVAL),
        }
    }

    /// Since Linux 5.1, the kernel opens files and directories by itself after this answer.
    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.error(Errno::ENOSYS);
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.error(Errno::ENOSYS);
    }

    fn read(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let Some((path, entry)) = locked(&self.inodes).get(inode) else { return reply.error(Errno::ESTALE) };
        let length = entry.bytes.saturating_sub(offset).min(size.into()) as usize;

        let server = Arc::clone(&self.server);
        self.run(async move {
            match server.until_end(server.state.read(&path, offset, length)).await {
                Some(bytes) => reply.data(&bytes),
                None => reply.error(Errno::EIO),
            }
        });
    }

    fn readdir(&self, _: &Request, inode: INodeNo, _: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let Some((dir, _)) = locked(&self.inodes).get(inode) else { return reply.error(Errno::ESTALE) };

        let server = Arc::clone(&self.server);
        self.run(async move {
            let Some(listing) = server.until_end(server.state.entries(&dir)).await else {
                return reply.error(Errno::EIO);
            };
            let dots = [".", ".."].map(|name| (OsStr::new(name), FileType::Directory));
            let entries = listing.entries.iter().map(|(name, entry)| (OsStr::from_bytes(name), file_type(entry)));

            for (next, (name, kind)) in (1..).zip(dots.into_iter().chain(entries)).skip(offset as usize) {
                let is_full = reply.add(UNKNOWN_INODE, next, kind, name);
                if is_full {
                    break;
                }
            }
            reply.ok();
        });
    }
}
