//! Decides which of the owner's paths a command gets, and refuses a path whose disk is not mounted.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rc_node_base::disks::known_disks::{AbsentDisk, KnownDisks};
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_model::task_types::places::split_granted;
use rc_node_sandbox::own_paths::{PathGuard, PathUse, parts_without, trace};
use rc_node_sandbox::{PlacedPath, SandboxTier};

use crate::handlers::absent_disk;
use crate::handlers::command::CommandHandler;

fn denied(why: String) -> TaskError {
    TaskError::new(ErrorClass::PermissionDenied, why)
}

/// A refusal, with the line by which the device's owner grants `what`.
pub(crate) fn refused(ctx: &TaskContext, why: &str, what: &str) -> TaskError {
    let device = ctx.env().iter().find(|(name, _)| name == "RC_DEVICE").map_or("that device", |(_, name)| name);
    denied(format!("{why}; on {device}, run: rc-node allow {what}"))
}

pub(crate) fn not_granted(ctx: &TaskContext, path: &Path) -> TaskError {
    let why = format!("{} is outside the paths that the device's owner allows", path.display());
    refused(ctx, &why, &format!("--path {}", rc_scheduler::shell_word(&path.to_string_lossy())))
}

fn usage(ctx: &TaskContext) -> PathUse {
    if ctx.limits().sandbox.writes { PathUse::Write } else { PathUse::Read }
}

/// The owner's paths that a command gets.
#[derive(Debug, Default)]
pub(crate) struct CommandPaths {
    /// Without links.
    pub(crate) granted: Vec<PathBuf>,
    /// The disks that belong below these paths, and are not mounted.
    pub(crate) absent_disks: Vec<AbsentDisk>,
}

impl CommandHandler {
    /// Refuses paths on disks that are not mounted. The notes of the device's disks are in this data directory.
    #[must_use]
    pub fn with_disk_notes(mut self, data_dir: &Path) -> Self {
        self.disk_notes = Some(data_dir.to_owned());
        self
    }

    pub(crate) fn known_disks(&self) -> Option<KnownDisks> {
        self.disk_notes.as_deref().map(KnownDisks::new)
    }

    /// The paths that a command asks for, without links, or an error if it cannot have them.
    pub(crate) fn granted_paths(&self, ctx: &TaskContext, payload: &CheckedCommand) -> Result<Vec<PathBuf>, TaskError> {
        self.command_paths(ctx, payload).map(|paths| paths.granted)
    }

    /// The same, with the absent disks below the paths.
    pub(crate) fn command_paths(&self, ctx: &TaskContext, payload: &CheckedCommand) -> Result<CommandPaths, TaskError> {
        let asked = &ctx.limits().sandbox;
        if !asked.wants_files() {
            return Ok(CommandPaths::default());
        }
        if !self.grants.read || (asked.writes && !self.grants.write) {
            let what = if asked.writes { "write_files" } else { "read_files" };
            return Err(refused(ctx, "the device's owner does not let tasks use these files", what));
        }

        let disks = self.known_disks();
        let named =
            asked.allowed_paths.iter().map(|entry| self.resolve_granted(ctx, split_granted(entry).0, disks.as_ref()));
        let mut paths = named.collect::<Result<Vec<_>, _>>()?;
        if paths.is_empty() {
            paths = self.present_grants(ctx, disks.as_ref())?;
        }

        let mut all = Vec::new();
        for real in paths {
            match self.check_not_own(ctx, &real) {
                Ok(()) => all.push(real),
                // An agent asks for all paths, but needs only those of its request.
                Err(_) if payload.agent.is_some() => {
                    let own = self.shelter.own_paths();
                    let inside: Vec<_> = own.inside(&real, usage(ctx)).map(|(path, _)| path).collect();
                    all.extend(parts_without(&real, &inside).into_iter().filter(|part| !own.forbids(part, usage(ctx))));
                }
                Err(refusal) => return Err(refusal),
            }
        }

        let mut absent_disks = disks.map(|disks| disks.absent_below(&all)).unwrap_or_default();
        absent_disks.retain(|disk| disk.point.is_dir() && !self.shelter.own_paths().forbids(&disk.point, usage(ctx)));
        Ok(CommandPaths { granted: all, absent_disks })
    }

    /// Checks a path that must exist, and returns it without links.
    fn resolve_granted(
        &self,
        ctx: &TaskContext,
        path: &Path,
        disks: Option<&KnownDisks>,
    ) -> Result<PathBuf, TaskError> {
        // Compares the resolved path, so that a symbolic link cannot lead out of the granted paths.
        let real = trace(path).0;
        if !self.grants.paths.iter().any(|own| real.starts_with(own)) {
            return Err(not_granted(ctx, path));
        }

        if let Some(disks) = disks {
            disks.check(&real).map_err(|disk| absent_disk::refusal(&disk))?;
        }
        path.metadata().map_err(|error| denied(format!("cannot use {}: {error}", path.display())))?;
        Ok(real)
    }

    /// All of the owner's paths that can be used now. The command does not find the others. Fails if their disks are
    /// absent and no path is left.
    fn present_grants(&self, ctx: &TaskContext, disks: Option<&KnownDisks>) -> Result<Vec<PathBuf>, TaskError> {
        let present = Vec::from_iter(self.grants.paths.iter().flat_map(|path| self.resolve_granted(ctx, path, disks)));
        if let Some(disks) = disks.filter(|_| present.is_empty()) {
            self.grants
                .paths
                .iter()
                .try_for_each(|path| disks.check(path))
                .map_err(|disk| absent_disk::refusal(&disk))?;
        }
        Ok(present)
    }

    /// Makes the empty mount points of absent disks read-only, where the sandbox can.
    pub(crate) fn guard_mount_points(&self, ctx: &TaskContext, absent: Vec<AbsentDisk>) -> Vec<(PathBuf, PathGuard)> {
        if self.shelter.tier() != SandboxTier::Namespaces || !ctx.limits().sandbox.writes {
            return Vec::new();
        }
        absent.into_iter().map(|disk| (disk.point, PathGuard::ReadOnly)).collect()
    }

    /// Adds the absent disks below a command's paths to its output, except for those that are `named` already. Returns
    /// their mount points. An agent names them itself.
    pub(crate) fn name_absent_disks(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
        named: &[PathBuf],
    ) -> Vec<PathBuf> {
        if payload.agent.is_some() {
            return Vec::new();
        }

        let absent = self.command_paths(ctx, payload).unwrap_or_default().absent_disks;
        for disk in absent.iter().filter(|disk| !named.contains(&disk.point)) {
            ctx.output(OutputStream::Stderr, disk.notice().as_bytes());
        }
        absent.into_iter().map(|disk| disk.point).collect()
    }

    /// All paths at which a command finds its granted directories.
    pub(crate) fn granted_as_seen(&self, granted: &[PathBuf], places: &[PlacedPath]) -> Arc<[PathBuf]> {
        let seen = Vec::from_iter(granted.iter().map(|path| self.shelter.read_seen(path)));
        let placed = places.iter().filter(|place| seen.contains(&place.source)).map(|place| &place.path);
        granted.iter().chain(&seen).chain(placed).cloned().collect()
    }

    /// Refuses a path through which a command would reach the node's own files.
    pub(crate) fn check_not_own(&self, ctx: &TaskContext, real: &Path) -> Result<(), TaskError> {
        let own = self.shelter.own_paths();
        if own.forbids(real, usage(ctx)) {
            return Err(denied(format!("{} belongs to the node itself, and no grant includes it", real.display())));
        }

        let can_mount = self.shelter.tier() == SandboxTier::Namespaces;
        let is_exposed = |(path, guard): &(&Path, PathGuard)| match guard {
            PathGuard::Pinned => !can_mount || path.is_symlink(),
            _ => !can_mount,
        };
        let exposed =
            own.inside(real, usage(ctx)).filter(is_exposed).max_by_key(|(path, guard)| (*guard, path.exists()));
        exposed.map_or(Ok(()), |(path, _)| {
            Err(denied(format!(
                "{0} contains the node's own {1}, which the sandbox of this device cannot protect; name a directory \
                 without it, in the task or in the owner's grant: --allowed-path {2}",
                real.display(),
                path.display(),
                real.join("DIR").display()
            )))
        })
    }
}
