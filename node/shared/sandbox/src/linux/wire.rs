//! Defines the messages between the node and its spawner: length-prefixed CBOR, with open files attached.
//!
//! A cell gets its further programs in the same way, over the socket on which it reports.
//!
//! The spawner trusts the node, which started it. The node only reads fixed-size records from the spawner after its
//! first message.

use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
    recvmsg, sendmsg,
};
use serde::{Deserialize, Serialize};

use super::super::WindowSize;

/// Size of the length before each message.
const HEADER_BYTES: usize = 8;
/// Longest message, bytes. The system's limit for arguments and environment is far lower.
const BODY_BYTES_MAX: usize = 32 << 20;
/// Most open files attached to one message.
pub(super) const FILES_MAX: usize = 12;

/// A string as the system defines it: any bytes but NUL.
pub(super) type OsBytes = serde_bytes::ByteBuf;

/// A message from the node to the spawner.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum SpawnerMessage {
    /// Always the first message, sent once.
    Configure {
        /// Whether programs of this spawner may get network access.
        network: bool,
    },
    Launch(Box<LaunchMessage>),
    /// Sends a signal to all processes of a program. Ignored if it has ended.
    Signal {
        id: u64,
        signal: i32,
    },
}

/// A program to start. Attached files: exec pipe, stdout, stderr, work directory, stdin if there is one, the control
/// groups to join, and for the spawner last of all the socket for reports.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct LaunchMessage {
    /// Chosen by the node and never reused. A cell keeps the id of its first program.
    pub(super) id: u64,
    /// Whether to create namespaces, or only to use filters.
    pub(super) namespaces: bool,
    pub(super) argv: Vec<OsBytes>,
    /// `NAME=value`.
    pub(super) env: Vec<OsBytes>,
    /// The path of the work directory on the device.
    pub(super) work: OsBytes,
    /// `work` holds the work, home and temporary directories.
    pub(super) is_nested: bool,
    /// Granted paths as the program sees them, each with a path to mount it on: below the work directory, or absolute.
    pub(super) mounts: Vec<(OsBytes, OsBytes)>,
    /// The mount points among those that are read-only.
    pub(super) read_only: Vec<OsBytes>,
    /// The mount points among those that get a [tripwire](crate::file_calls::MountTripwire).
    pub(super) tripwires: Vec<OsBytes>,
    /// A path below the work directory, and an absolute one to mount it on.
    pub(super) alias: Option<(OsBytes, OsBytes)>,
    pub(super) links: Vec<(OsBytes, OsBytes)>,
    pub(super) places: Vec<crate::PlacedPath>,
    /// The fields of its [`SystemRoot`](crate::SystemRoot).
    pub(super) system: Option<OsBytes>,
    pub(super) is_installing: bool,
    pub(super) overlay: Option<String>,
    pub(super) home: Option<String>,
    pub(super) login: Option<String>,
    /// Absolute, or relative to the work directory.
    pub(super) cwd: OsBytes,
    pub(super) stdin: bool,
    /// The program opens a pseudo-terminal, and sends its master over the socket that is attached as stdin.
    pub(super) terminal: Option<WindowSize>,
    /// The cell answers requests for sockets on a file that is attached after stdin.
    pub(super) sockets: bool,
    /// The cell sends a listening socket for each of these on that file, unasked.
    pub(super) listeners: Vec<std::net::SocketAddrV4>,
    pub(super) hosts: Vec<(String, std::net::Ipv4Addr)>,
    /// If there are any, the program sends the listener for these calls on the next attached file.
    pub(super) held: super::held_calls::HeldKinds,
    /// The cell sends the connection of a [served root](super::served_root) on the next attached file.
    pub(super) is_served: bool,
    /// It is sent to the cell of a spared program, with a socket for reports.
    pub(super) joins: bool,
    /// Its end is reported without killing the other processes; the node ends them.
    pub(super) is_spared: bool,
    /// Its cell has a writable `/proc`, and serves no other program.
    pub(super) writes_proc: bool,
    pub(super) network: bool,
    pub(super) read: Vec<OsBytes>,
    pub(super) write: Vec<OsBytes>,
    /// The paths among `read` and `write` that must have no links.
    pub(super) chosen: Vec<OsBytes>,
    /// The node's own paths inside these and the system's, each directory before its content.
    pub(super) guards: Vec<(OsBytes, crate::own_paths::PathGuard)>,
    /// All of the node's own paths, if it has grants.
    pub(super) own_paths: Vec<OsBytes>,
    pub(super) limits: LaunchLimits,
}

impl LaunchMessage {
    /// Whether its cell may serve earlier and later programs.
    pub(super) fn shares_cell(&self) -> bool {
        self.hosts.is_empty()
            && self.outer_mounts().next().is_none()
            && self.places.iter().all(|place| place.is_optional)
            && !(self.sockets || self.writes_proc || self.owns_system() || self.is_spared || self.joins)
    }

    /// Whether the program may change all files of its system, and seems to change their owners.
    pub(super) const fn owns_system(&self) -> bool {
        self.is_installing || self.overlay.is_some()
    }

    /// The mount points among [`Self::mounts`] that are outside of the program's own directories.
    pub(super) fn outer_mounts(&self) -> impl Iterator<Item = &std::path::Path> {
        let points = self.mounts.iter().map(|(_, path)| super::root::path_of(path));
        points.filter(|path| path.is_absolute() && !path.starts_with(crate::NESTED_WORK))
    }

    /// The mount point of [`Self::alias`].
    pub(super) fn alias_path(&self) -> Option<&std::path::Path> {
        self.alias.as_ref().map(|(_, path)| super::root::path_of(path))
    }

    /// The path at which a program with its own file system finds [`Self::work`].
    pub(super) const fn mount_point(&self) -> &'static str {
        if self.is_nested { crate::NESTED_WORK } else { crate::WORK }
    }

    /// The work, home and temporary directories of such a program.
    pub(super) fn directories(&self) -> [String; 3] {
        let top = self.mount_point();
        crate::TASK_DIRS.map(|name| if self.is_nested { format!("{top}/{name}") } else { top.to_owned() })
    }
}

/// Limits on each process of a program.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct LaunchLimits {
    pub(super) memory_bytes: Option<u64>,
    pub(super) file_bytes: Option<u64>,
    pub(super) open_files: Option<u64>,
    pub(super) stack_bytes: Option<u64>,
    pub(super) processes: Option<u64>,
    pub(super) umask: u32,
}

/// The spawner's only message, sent when it is ready.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SpawnerHello {
    /// Whether it runs in an empty network namespace.
    pub(super) own_network: bool,
    /// Why the spawner cannot serve.
    pub(super) trouble: Option<String>,
}

/// Sends a message with its files. Blocks, if the socket does.
pub(super) fn send(socket: &mut UnixStream, message: &impl Serialize, files: &[BorrowedFd<'_>]) -> io::Result<()> {
    let mut bytes = vec![0; HEADER_BYTES];
    ciborium::into_writer(message, &mut bytes).map_err(io::Error::other)?;
    let length = bytes.len() - HEADER_BYTES;
    if length > BODY_BYTES_MAX || files.len() > FILES_MAX {
        return Err(io::Error::from_raw_os_error(libc::E2BIG));
    }
    bytes[..HEADER_BYTES].copy_from_slice(&(length as u64).to_le_bytes());
    let mut room = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(FILES_MAX))];
    let mut beside = SendAncillaryBuffer::new(&mut room);
    if !files.is_empty() && !beside.push(SendAncillaryMessage::ScmRights(files)) {
        return Err(io::Error::other("too many files for one message"));
    }
    let sent = sendmsg(&*socket, &[IoSlice::new(&bytes)], &mut beside, SendFlags::NOSIGNAL)?;
    socket.write_all(&bytes[sent..])
}

/// Receives the next message with its files. `None` if the other side has closed the socket.
pub(super) fn receive<T: for<'de> Deserialize<'de>>(socket: &mut UnixStream) -> io::Result<Option<(T, Vec<OwnedFd>)>> {
    let mut header = [0; HEADER_BYTES];
    let mut room = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(FILES_MAX))];
    let mut beside = RecvAncillaryBuffer::new(&mut room);
    let into = &mut [IoSliceMut::new(&mut header)];
    let read = rustix::io::retry_on_intr(|| recvmsg(&*socket, into, &mut beside, RecvFlags::CMSG_CLOEXEC))?.bytes;
    if read == 0 {
        return Ok(None);
    }

    let mut files = Vec::new();
    for message in beside.drain() {
        if let RecvAncillaryMessage::ScmRights(rights) = message {
            files.extend(rights);
        }
    }

    socket.read_exact(&mut header[read..])?;
    let length = usize::try_from(u64::from_le_bytes(header)).unwrap_or(usize::MAX);
    if length > BODY_BYTES_MAX {
        return Err(io::Error::other("the message is too long"));
    }

    let mut body = vec![0; length];
    socket.read_exact(&mut body)?;
    let message = ciborium::from_reader(body.as_slice()).map_err(io::Error::other)?;
    Ok(Some((message, files)))
}

/// Reports the progress of a program, in records that are written as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProgramReport {
    /// From the spawner: its child, which is the program or its cell, has this process id as the node sees it.
    Pid(i32),
    /// From the spawner: the cell keeps a [disk](super::disks) busy, so the program is over only when the cell has ended.
    HoldsDisks,
    /// From a cell: it starts a further program. The cell and its earlier programs have used this CPU time.
    Accepted { cpu_micros: u64 },
    /// From a cell: no process of the program is left.
    Done { status: i32, cpu_micros: u64, memory_bytes: u64 },
    /// From the spawner: its child has ended, and no process of it is left.
    Over { status: i32, cpu_micros: u64, memory_bytes: u64 },
}

pub(super) const RECORD_BYTES: usize = 24;

impl ProgramReport {
    /// Sends the record. An error means that the node has closed its end and no longer cares.
    pub(super) fn send(self, socket: impl AsFd) {
        let _ = rustix::net::send(socket, &self.encode(), SendFlags::NOSIGNAL);
    }

    fn encode(self) -> [u8; RECORD_BYTES] {
        let (kind, value, cpu, memory) = match self {
            Self::Pid(pid) => (1_u32, pid, 0, 0),
            Self::Done { status, cpu_micros, memory_bytes } => (2, status, cpu_micros, memory_bytes),
            Self::Over { status, cpu_micros, memory_bytes } => (3, status, cpu_micros, memory_bytes),
            Self::Accepted { cpu_micros } => (4, 0, cpu_micros, 0),
            Self::HoldsDisks => (5, 0, 0, 0),
        };
        let mut bytes = [0; RECORD_BYTES];
        bytes[..4].copy_from_slice(&kind.to_le_bytes());
        bytes[4..8].copy_from_slice(&value.to_le_bytes());
        bytes[8..16].copy_from_slice(&cpu.to_le_bytes());
        bytes[16..].copy_from_slice(&memory.to_le_bytes());
        bytes
    }

    /// `None` if the record is invalid.
    pub(super) fn decode(bytes: [u8; RECORD_BYTES]) -> Option<Self> {
        let word = |at: usize| [bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]];
        let long =
            |at: usize| u64::from(u32::from_le_bytes(word(at))) | u64::from(u32::from_le_bytes(word(at + 4))) << 32;
        let value = i32::from_le_bytes(word(4));
        match u32::from_le_bytes(word(0)) {
            1 => Some(Self::Pid(value)),
            2 => Some(Self::Done { status: value, cpu_micros: long(8), memory_bytes: long(16) }),
            3 => Some(Self::Over { status: value, cpu_micros: long(8), memory_bytes: long(16) }),
            4 => Some(Self::Accepted { cpu_micros: long(8) }),
            5 => Some(Self::HoldsDisks),
            _ => None,
        }
    }
}

/// The steps of starting a program, to say which one failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u32)]
pub(super) enum LaunchStep {
    Clone = 1,
    Identity,
    ControlGroup,
    Root,
    Proc,
    Fork,
    Directory,
    Limits,
    Landlock,
    Filter,
    Execute,
    Terminal,
    Network,
    Overlay,
    Place,
    Fuse,
}

impl LaunchStep {
    const ALL: [Self; 16] = [
        Self::Clone,
        Self::Identity,
        Self::ControlGroup,
        Self::Root,
        Self::Proc,
        Self::Fork,
        Self::Directory,
        Self::Limits,
        Self::Landlock,
        Self::Filter,
        Self::Execute,
        Self::Terminal,
        Self::Network,
        Self::Overlay,
        Self::Place,
        Self::Fuse,
    ];

    pub(super) fn of(number: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|step| *step as u32 == number)
    }

    /// Completes the sentence "cannot …".
    pub(super) const fn text(self) -> &'static str {
        match self {
            Self::Clone => "create a process",
            Self::Identity => "map the user into a namespace",
            Self::ControlGroup => "join a control group",
            Self::Root => "build its file system",
            Self::Proc => "mount /proc in a namespace",
            Self::Fork => "start the program in its namespace",
            Self::Directory => "enter the working directory",
            Self::Limits => "set limits",
            Self::Landlock => "restrict its file access (landlock)",
            Self::Filter => "filter its system calls (seccomp)",
            Self::Execute => "run the program",
            Self::Terminal => "open a pseudo-terminal",
            Self::Network => "give it a network of its own",
            Self::Overlay => "mount an overlay for its system on the file system of its work directory",
            Self::Place => "put a file or a directory at the absolute path that the command names",
            Self::Fuse => "mount the files of --with local by FUSE",
        }
    }
}
