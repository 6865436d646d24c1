//! Stands in for the sandbox on operating systems that have none yet. Nothing is restricted, and callers are told so.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use super::limits::{Resource, set};
use super::worker::{Restricted, WorkerGrants};
use super::{Exit, Hold, LaunchError, Process, Program, Tier};

/// Never exists on these systems.
#[derive(Debug)]
pub(super) enum Spawner {}

impl Spawner {
    pub(super) fn start(_: &Path, _: bool) -> io::Result<Self> {
        Err(io::Error::other("rc-node has no sandbox for this operating system"))
    }

    pub(super) fn own_network(&self) -> bool {
        match *self {}
    }

    pub(super) async fn launch(&self, _: Program, _: &Hold, _: Tier, _: u64, _: u32) -> Result<Process, LaunchError> {
        match *self {}
    }
}

/// Never exists on these systems.
#[derive(Debug)]
pub(super) enum SpawnedProgram {}

impl SpawnedProgram {
    pub(super) async fn wait(&mut self) -> io::Result<Exit> {
        match *self {}
    }

    pub(super) fn signal(&self, _: i32) {
        match *self {}
    }
}

/// Never called, because no spawner is started.
pub(super) fn serve() -> ExitCode {
    ExitCode::from(2)
}

/// These systems end no program for an unknown system call.
pub(super) const fn survive() -> io::Result<()> {
    Ok(())
}

/// There is no tier here that would need it.
pub(super) const fn guards_signals() -> bool {
    false
}

/// Keeps the process from writing to files, restricts nothing else, and reports that.
///
/// # Errors
/// Files are granted, which cannot be enforced here.
pub fn restrict_worker(grants: &WorkerGrants) -> io::Result<Restricted> {
    if !grants.read.is_empty() || !grants.write.is_empty() {
        return Err(io::Error::other("this system cannot restrict a worker to the files it was granted"));
    }
    set(libc::RLIMIT_FSIZE as Resource, Some(0))?;
    Ok(Restricted { files: false, calls: false })
}
