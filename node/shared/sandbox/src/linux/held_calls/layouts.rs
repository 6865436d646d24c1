//! Lists the system calls that a watcher sees, and copies their arguments from the caller.

use std::ffi::{CStr, OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use libc::{c_long, seccomp_notif};

use super::super::broker::listener::read_memory;
use crate::file_calls::{CallPath, FileCall, FileCallWatcher};
use CallLayout::{Execute, Link, Open, RemoveAt, Rename};
use PathArgument::At;
#[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
use {
    CallLayout::{RemoveDirectory, RemoveFile},
    PathArgument::Plain,
};

/// More arguments than this do not fit into the 2 MiB that Linux usually allows for them.
const ARGUMENTS_MAX: usize = 1 << 18;

/// The position of a path among the arguments of a call.
#[derive(Clone, Copy)]
pub(in crate::linux) enum PathArgument {
    Plain(usize),
    /// The argument before it is the directory at which it starts.
    At(usize),
}

/// The kind of a call, with the positions of its arguments.
#[derive(Clone, Copy)]
pub(in crate::linux) enum CallLayout {
    Execute,
    RemoveAt,
    #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
    RemoveFile,
    #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
    RemoveDirectory,
    Open {
        path: PathArgument,
        flags: u32,
    },
    Rename {
        from: PathArgument,
        to: PathArgument,
        flags: Option<usize>,
    },
    Link {
        from: PathArgument,
        to: PathArgument,
    },
}

pub(in crate::linux) const WATCHED: &[(c_long, CallLayout)] = &[
    (libc::SYS_execve, Execute),
    (libc::SYS_unlinkat, RemoveAt),
    (libc::SYS_openat, Open { path: At(1), flags: 2 }),
    (libc::SYS_renameat2, Rename { from: At(1), to: At(3), flags: Some(4) }),
    (libc::SYS_linkat, Link { from: At(1), to: At(3) }),
    #[cfg(not(target_arch = "riscv64"))]
    (libc::SYS_renameat, Rename { from: At(1), to: At(3), flags: None }),
    #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
    (libc::SYS_rmdir, RemoveDirectory),
    #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
    (libc::SYS_unlink, RemoveFile),
    #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
    (libc::SYS_open, Open { path: Plain(0), flags: 1 }),
    #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
    (libc::SYS_rename, Rename { from: Plain(0), to: Plain(1), flags: None }),
    #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
    (libc::SYS_link, Link { from: Plain(0), to: Plain(1) }),
];

/// The layout of the call with this number, if a watcher sees it.
pub(super) fn of(number: c_long) -> Option<CallLayout> {
    WATCHED.iter().find(|(call, _)| *call == number).map(|(_, layout)| *layout)
}

impl CallLayout {
    /// Whether every watcher gets the call, whatever its arguments.
    pub(in crate::linux) const fn is_always_held(self) -> bool {
        match self {
            Execute => true,
            #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
            Self::RemoveDirectory => true,
            _ => false,
        }
    }

    /// `None` if the watcher does not want the call, or an argument cannot be read.
    pub(super) fn read(self, held: &seccomp_notif, watcher: &dyn FileCallWatcher) -> Option<FileCall> {
        Some(match self {
            Execute => FileCall::Execute(read_arguments(held, watcher)?),
            RemoveAt if held.data.args[2] as i32 & libc::AT_REMOVEDIR == 0 => FileCall::RemoveFile(At(1).read(held)?),
            RemoveAt => FileCall::RemoveDirectory(At(1).read(held)?),
            #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
            RemoveFile => FileCall::RemoveFile(Plain(0).read(held)?),
            #[cfg(any(target_arch = "x86_64", target_arch = "x86", target_arch = "arm"))]
            RemoveDirectory => FileCall::RemoveDirectory(Plain(0).read(held)?),
            Open { path, .. } => FileCall::Overwrite(path.read(held)?),
            Link { from, to } => FileCall::Link { from: from.read(held)?, to: to.read(held)? },
            Rename { from, to, flags } => {
                let flags = flags.map_or(0, |at| held.data.args[at] as u32);
                FileCall::Rename { from: from.read(held)?, to: to.read(held)?, flags }
            }
        })
    }
}

impl PathArgument {
    fn read(self, held: &seccomp_notif) -> Option<CallPath> {
        let (dir, at) = match self {
            Self::Plain(at) => (libc::AT_FDCWD, at),
            Self::At(at) => (held.data.args[at - 1] as i32, at),
        };
        let path = read_text(held.pid, held.data.args[at])?.into();
        Some(CallPath { dir: (dir != libc::AT_FDCWD).then_some(dir), path })
    }
}

/// Reads the arguments of `execve`. A longer one than any path counts as empty.
fn read_arguments(held: &seccomp_notif, watcher: &dyn FileCallWatcher) -> Option<Vec<OsString>> {
    let program = PathArgument::Plain(0).read(held)?.path;
    let name = Path::new(program.file_name()?);
    if !watcher.wants_program(name.to_str()?) {
        return None;
    }

    let mut arguments = vec![name.into()];
    for index in 1..ARGUMENTS_MAX {
        let mut pointer = [0; size_of::<usize>()];
        let address = held.data.args[1].checked_add((index * pointer.len()) as u64)?;
        read_memory(held.pid, address, &mut pointer)?;
        match usize::from_ne_bytes(pointer) {
            0 => break,
            address => arguments.push(read_text(held.pid, address as u64).unwrap_or_default()),
        }
    }
    Some(arguments)
}

fn read_text(thread: u32, address: u64) -> Option<OsString> {
    let mut bytes = [0; libc::PATH_MAX as usize];
    let text = CStr::from_bytes_until_nul(read_memory(thread, address, &mut bytes)?).ok()?;
    Some(OsStr::from_bytes(text.to_bytes()).to_owned())
}
