//! Decides which of the owner's paths a command gets.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rc_node_handler::TaskContext;
use rc_node_model::task_error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_model::task_types::places::split_granted;
use rc_node_sandbox::own_paths::{PathGuard, PathUse, parts_without};
use rc_node_sandbox::{PlacedPath, SandboxTier};

use super::CommandHandler;

fn denied(why: String) -> TaskError {
    TaskError::new(ErrorClass::PermissionDenied, why)
}

/// A refusal, with the line by which the device's owner grants `what`.
pub(super) fn refused(ctx: &TaskContext, why: &str, what: &str) -> TaskError {
    let device = ctx.env().iter().find(|(name, _)| name == "RC_DEVICE").map_or("that device", |(_, name)| name);
    denied(format!("{why}; on {device}, run: rc-node allow {what}"))
}

pub(super) fn not_granted(ctx: &TaskContext, path: &Path) -> TaskError {
    let why = format!("{} is outside the paths that the device's owner allows", path.display());
    refused(ctx, &why, &format!("--path {}", rc_scheduler::shell_word(&path.to_string_lossy())))
}

fn usage(ctx: &TaskContext) -> PathUse {
    if ctx.limits().sandbox.writes { PathUse::Write } else { PathUse::Read }
}

impl CommandHandler {
    /// The paths that a command asks for, without links, or an error if it cannot have them.
    pub(super) fn granted_paths(&self, ctx: &TaskContext, payload: &CheckedCommand) -> Result<Vec<PathBuf>, TaskError> {
        let asked = &ctx.limits().sandbox;
        if !asked.wants_files() {
            return Ok(Vec::new());
        }
        if !self.grants.read || (asked.writes && !self.grants.write) {
            let what = if asked.writes { "write_files" } else { "read_files" };
            return Err(refused(ctx, "the device's owner does not let tasks use these files", what));
        }

        let mut all = Vec::new();
        let mut paths = Vec::from_iter(asked.allowed_paths.iter().map(|entry| split_granted(entry).0));
        if paths.is_empty() {
            paths.extend(self.grants.paths.iter().map(PathBuf::as_path));
        }
        for path in paths {
            // Compares the resolved path, so that a symbolic link cannot lead out of the granted paths.
            let real =
                path.canonicalize().ok().filter(|real| self.grants.paths.iter().any(|own| real.starts_with(own)));
            let real = real.ok_or_else(|| not_granted(ctx, path))?;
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
        Ok(all)
    }

    /// All paths at which a command finds its granted directories.
    pub(super) fn granted_as_seen(&self, granted: &[PathBuf], places: &[PlacedPath]) -> Arc<[PathBuf]> {
        let seen = Vec::from_iter(granted.iter().map(|path| self.shelter.read_seen(path)));
        let placed = places.iter().filter(|place| seen.contains(&place.source)).map(|place| &place.path);
        granted.iter().chain(&seen).chain(placed).cloned().collect()
    }

    /// Refuses a path through which a command would reach the node's own files.
    pub(super) fn check_not_own(&self, ctx: &TaskContext, real: &Path) -> Result<(), TaskError> {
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
                "{0} contains the node's own {1}, which the sandbox of this device cannot protect; name a folder \
                 without it, in the task or in the owner's grant: --allowed-path {2}",
                real.display(),
                path.display(),
                real.join("FOLDER").display()
            )))
        })
    }
}
