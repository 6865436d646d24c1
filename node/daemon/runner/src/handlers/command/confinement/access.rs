//! Decides what a command may reach and use, from its request and the grants of the device's owner.

use std::path::PathBuf;

use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_sandbox::{AccessPolicy, GroupLimits, SandboxTier, TaskCgroup};
use rc_scheduler::RerunCause;

use super::granted_paths;
use super::home::TaskDirs;
use crate::handlers::command::CommandHandler;
use crate::handlers::command::diagnosis::launch_error::group_failed;
use crate::handlers::command::supervision::replica;

impl CommandHandler {
    /// Whether the command may run again if the kill of some process for memory seems to have hit it.
    pub(crate) fn may_repeat_after_kill(&self, ctx: &TaskContext) -> bool {
        let reruns = &ctx.settings().reruns;
        reruns.has_room_for_kill && !self.runs_worker && reruns.permits_here(RerunCause::SuspectedKill)
    }

    /// Creates a control group for a task with limits, for a command that must not run again after a suspected kill,
    /// and for one that `keeps_state` for later tasks or attempts. Other commands get one later.
    pub(crate) fn group(&self, ctx: &TaskContext, keeps_state: bool) -> Result<Option<TaskCgroup>, TaskError> {
        let limits = ctx.limits();
        let asked = GroupLimits {
            cpu_percent: limits.sandbox.cpu_percent,
            memory_bytes: limits.sandbox.memory_bytes.and(limits.memory_bytes_max),
            processes: Some(limits.processes_max),
        };
        let needs_count = asked.cpu_percent.is_some() || keeps_state || !self.may_repeat_after_kill(ctx);
        let is_counted = needs_count && replica::key_of(ctx).is_none();
        let group = if is_counted { self.shelter.counting_group(asked) } else { self.shelter.group(asked) };
        group.map_err(group_failed)
    }

    /// Decides what the command may reach: all that it asks for, or an error if the owner does not grant it or the
    /// device cannot enforce a restriction it asks for.
    pub(crate) fn hold(
        &self,
        ctx: &TaskContext,
        dirs: &TaskDirs,
        paths: Vec<PathBuf>,
    ) -> Result<AccessPolicy, TaskError> {
        let asked = &ctx.limits().sandbox;
        let held = self.enforces();
        if let Some(need) = asked.needs().into_iter().find(|need| !held.contains(need)) {
            let message = format!("the task asks for a limit on {need}, which the device cannot enforce");
            return Err(TaskError::new(ErrorClass::UnsupportedOperation, message));
        }

        let network = asked.allow_network == Some(true);
        if network && !self.grants.network {
            return Err(granted_paths::refused(
                ctx,
                "the device's owner does not let tasks use the network",
                "network_access",
            ));
        }

        let (mut read, mut write) = if asked.writes { (Vec::new(), paths) } else { (paths, Vec::new()) };
        read.extend(self.software.present());
        let processes_max = ctx.limits().processes_max;
        let is_mounted = self.shelter.tier() == SandboxTier::Namespaces;
        if !is_mounted && dirs.is_nested() {
            write.extend([dirs.home.clone(), dirs.tmp.clone()]);
        }

        let work = if is_mounted { &dirs.top } else { &dirs.work }.clone();
        Ok(AccessPolicy { work, network, read, write, processes_max, groups: Vec::new() })
    }
}
