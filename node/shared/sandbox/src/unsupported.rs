//! Stands in for the sandbox on operating systems that have none yet. Nothing is restricted, and callers are told so.

use std::io;
use std::path::Path;
use std::process::ExitCode;

use super::limits::{RlimitResource, set};
use super::worker::{WorkerGrants, WorkerRestrictions};
use super::{AccessPolicy, LaunchError, ProcessExit, ProgramSpec, SandboxTier, SandboxedProcess};

/// Never exists on these systems.
#[derive(Debug)]
pub(super) enum SpawnerClient {}

impl SpawnerClient {
    pub(super) fn start(_: &Path, _: bool, _: std::time::Duration) -> io::Result<Self> {
        Err(io::Error::other("rc-node has no sandbox for this operating system"))
    }

    pub(super) fn own_network(&self) -> bool {
        match *self {}
    }

    pub(super) async fn launch(
        &self,
        _: ProgramSpec,
        _: &AccessPolicy,
        _: SandboxTier,
        _: u64,
        _: u32,
        _: super::ProgramChannels,
    ) -> Result<SandboxedProcess, LaunchError> {
        match *self {}
    }
}

/// Never exists on these systems.
#[derive(Debug)]
pub(super) enum SpawnedProgram {}

impl SpawnedProgram {
    pub(super) async fn wait(&mut self) -> io::Result<ProcessExit> {
        match *self {}
    }

    pub(super) fn earlier_cpu_micros(&self) -> u64 {
        match *self {}
    }

    pub(super) fn holds_disks(&self) -> std::sync::Arc<std::sync::OnceLock<()>> {
        match *self {}
    }

    pub(super) fn claimer(&self) -> fn() -> bool {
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
pub fn restrict_worker(grants: &WorkerGrants) -> io::Result<WorkerRestrictions> {
    if !grants.read.is_empty() || !grants.write.is_empty() {
        return Err(io::Error::other("this system cannot restrict a worker to the files it was granted"));
    }
    set(libc::RLIMIT_FSIZE as RlimitResource, Some(0))?;
    Ok(WorkerRestrictions { files: false, calls: false })
}

pub(crate) const fn can_hold_calls() -> bool {
    false
}

#[cfg(target_os = "linux")]
pub(crate) const fn can_read_callers(_of_other_user: bool) -> bool {
    false
}
