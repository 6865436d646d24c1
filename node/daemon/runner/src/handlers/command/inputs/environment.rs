//! Gives a command the installed software that its task requires, and never runs it without.

use std::collections::BTreeSet;
use std::sync::Arc;

use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::conventions::SOFTWARE_VARIABLE;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_software::{EnvironmentGuard, EnvironmentStore};
use rc_scheduler::{DeviceFault, RerunCause};
use serde_json::Value;

use crate::handlers::command::CommandHandler;
use crate::handlers::command::diagnosis::missing::NOT_IN_IMAGE;

impl CommandHandler {
    /// Lets commands use installed software. Call it after [`with_software`](Self::with_software).
    #[must_use]
    pub fn with_environments(mut self, environments: Arc<EnvironmentStore>) -> Self {
        environments.set_device_programs(self.path.clone(), self.software.present().collect());
        self.environments = Some(environments);
        self
    }

    /// The software of a command, which stays until the guard is dropped.
    pub(crate) fn environment(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
    ) -> Result<EnvironmentGuard, TaskError> {
        let unsupported = |why| TaskError::new(ErrorClass::UnsupportedOperation, why);
        match (ctx.env().iter().find(|(name, _)| name == SOFTWARE_VARIABLE), &self.environments) {
            (None, _) if payload.software.is_empty() => Ok(EnvironmentGuard::default()),
            (None, _) => Err(unsupported("the software in `with` was not resolved when the task was submitted")),
            (Some(_), None) => {
                Err(unsupported("the device's owner does not let tasks install software (--allow software)"))
            }
            (Some((_, lock)), Some(environments)) => environments.acquire(lock).ok_or_else(|| {
                // `Unable` would fail the task if no other device is ready. This way, it waits for the next installation.
                ctx.set_device_fault(Some(DeviceFault::Killed));
                software_lost()
            }),
        }
    }

    /// Fails if the command is a guest's, and its software has a private program of another device.
    pub(crate) async fn check_programs_readable(
        ctx: &TaskContext,
        payload: &CheckedCommand,
        environment: &EnvironmentGuard,
    ) -> Result<(), TaskError> {
        // A guest's task may require other software than its payload names.
        let installed = environment.program_hashes().iter().flat_map(|hash| hash.parse());
        for hash in BTreeSet::from_iter(payload.software.program_blobs().chain(installed)) {
            ctx.check_readable(hash).await?;
        }
        Ok(())
    }

    /// The submitter may not know this device's versions: they may be its system's, or have been chosen after the submit.
    pub(crate) fn tell_versions(&self, ctx: &TaskContext) {
        let variable = |wanted: &str| ctx.env().iter().find(|(name, _)| name == wanted).map(|(_, value)| &**value);
        let reruns = &ctx.settings().reruns;
        let job = (!reruns.is_single).then_some(reruns.job);
        if let Some((environments, lock)) = self.environments.as_ref().zip(variable(SOFTWARE_VARIABLE))
            && let Some(notice) = environments.version_notice(lock, job)
        {
            let device = variable("RC_DEVICE").unwrap_or("this device");
            ctx.output(OutputStream::Stderr, format!("rc-node: {device} {notice}\n").as_bytes());
        }
    }

    /// Whether a command sees a system of its own, and not the device's.
    pub(crate) fn has_own_system(&self, ctx: &TaskContext, payload: &CheckedCommand) -> bool {
        let lock = ctx.env().iter().find(|(name, _)| name == SOFTWARE_VARIABLE && !payload.software.is_empty());
        payload.software.view().is_some()
            || lock.and_then(|(_, lock)| self.environments.as_ref()?.acquire(lock)?.system()).is_some()
    }

    /// Begins the advice about a missing program, if the command's software may be the cause.
    pub(crate) fn software_remark(&self, ctx: &TaskContext, payload: &CheckedCommand) -> String {
        let Some(environments) = &self.environments else { return String::new() };
        if payload.software.has_image() {
            return NOT_IN_IMAGE.to_owned();
        } else if self.has_own_system(ctx, payload) {
            return "with Debian's packages, a command has none of the device's programs; ".to_owned();
        }
        let own = environments.stand_ins(&payload.software.entries()).join(", ");
        if own.is_empty() { own } else { format!("the device uses its own {own}, without that program; ") }
    }

    /// Passes on the end of a command, unless it has failed with damaged software.
    pub(crate) async fn blame_environment(
        &self,
        ctx: &TaskContext,
        environment: &EnvironmentGuard,
        done: Result<Value, TaskError>,
    ) -> Result<Value, TaskError> {
        match (done, &self.environments) {
            (Err(error), Some(environments)) if !ctx.is_cancelled() && environments.is_damaged(environment).await => {
                match ctx.settings().reruns.permits_here(RerunCause::SuspectedKill) {
                    true => ctx.set_rerun(RerunCause::SuspectedKill.into()),
                    false => ctx.set_device_fault(None),
                }
                Err(TaskError { result: error.result, ..software_lost() })
            }
            (done, _) => done,
        }
    }
}

fn software_lost() -> TaskError {
    TaskError::new(ErrorClass::ResourceExhausted, "the task's software was removed or changed on the device")
}
