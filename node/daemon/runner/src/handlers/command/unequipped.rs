//! Passes a command on before it starts, if it names a program that this device lacks and another one has. The names are a
//! guess, so this is only a preference: the command comes back unless a better device can start it at once. Commands with
//! a placeholder for the program need no guess.

use std::collections::BTreeSet;
use std::sync::Arc;

use rc_node_base::shell::needs::{SHARED_TMP, ShellNeeds};
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task_error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{SYSTEM_DIRS, SandboxTier};
use rc_scheduler::{DeviceId, RerunCause, RerunMark};

use super::files::WorkDirSnapshot;
use super::{CommandHandler, EnvironmentGuard, missing, surroundings};
use crate::programs::{ProgramPlaces, ProgramSurvey, useful_answers};

/// Most scripts that start each other, one below the other.
pub(super) const DEPTH_MAX: usize = 4;

/// The names in a command and in all its scripts.
pub(super) fn named_in(command: &CheckedCommand, inputs: &WorkDirSnapshot) -> ShellNeeds {
    read_with_scripts(command, inputs, |needs| needs.scripts.clone())
}

/// `scripts` chooses the names of the files to read.
fn read_with_scripts(
    command: &CheckedCommand,
    inputs: &WorkDirSnapshot,
    scripts: fn(&ShellNeeds) -> BTreeSet<String>,
) -> ShellNeeds {
    let mut needs = ShellNeeds::of(&command.argv);
    let mut read = BTreeSet::new();
    for _ in 0..DEPTH_MAX {
        let unread = &scripts(&needs) - &read;
        for text in missing::input_texts(inputs, &unread) {
            needs.add_script(&text);
        }
        read.extend(unread);
    }
    needs
}

impl CommandHandler {
    /// Lets commands go to devices with their programs. Call it after [`with_software`](Self::with_software).
    #[must_use]
    #[doc(hidden)]
    pub fn with_programs(self, programs: Arc<ProgramSurvey>) -> Self {
        let tier = self.shelter.tier();
        let shown = Vec::from_iter(SYSTEM_DIRS.into_iter().map(Into::into).chain(self.software.present()));
        let dirs = std::env::split_paths(&self.path)
            .filter(|dir| tier == SandboxTier::Limits || shown.iter().any(|top| dir.starts_with(top)));
        programs.places.get_or_init(|| ProgramPlaces { dirs: dirs.collect(), has_tmp: surroundings::has_tmp(tier) });
        Self { programs, ..self }
    }

    /// The devices among these that have answered that they have a program.
    pub(super) async fn devices_with(&self, name: &str, devices: &[DeviceId]) -> Vec<DeviceId> {
        let names = &[name];
        let ask = |device: DeviceId| async move { self.programs.found_on(device, names).await.first().map(|_| device) };
        let found = useful_answers(Vec::from_iter(devices.iter().copied().map(ask)), Option::is_some).await;
        devices.iter().copied().filter(|device| found.contains(&Some(*device))).collect()
    }

    /// The devices among these that have the `own` programs and more of the `names`, each with those that it has.
    pub(super) async fn better_equipped<'a>(
        &self,
        devices: Vec<DeviceId>,
        names: &[&'a str],
        own: &[&'a str],
    ) -> Vec<(DeviceId, Vec<&'a str>)> {
        let ask = |device: DeviceId| async move {
            let theirs = self.programs.found_on(device, names).await;
            (theirs.len() > own.len() && own.iter().all(|name| theirs.contains(name))).then_some((device, theirs))
        };
        let answers = useful_answers(Vec::from_iter(devices.into_iter().map(ask)), Option::is_some).await;
        answers.into_iter().flatten().collect()
    }

    /// Fails if another device has all of the command's programs that this one has, and more. So one device always remains.
    pub(super) async fn check_named_programs(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        inputs: &WorkDirSnapshot,
        environment: &EnvironmentGuard,
    ) -> Result<(), TaskError> {
        let reruns = &ctx.settings().reruns;
        if !command.may_move() || command.volume.is_some() || reruns.others.is_empty() {
            return Ok(());
        }

        let needs = named_in(command, inputs);
        let has_placeholder = |name: &str| inputs.placeholders.as_ref().is_some_and(|dir| dir.has(name));
        let has_all_placeholders = inputs.placeholders.is_some() && reruns.permits_here(RerunCause::Fallback);
        let is_covered = |name: &str| {
            name != SHARED_TMP && environment.has(name)
                || has_placeholder(name)
                || has_all_placeholders && !name.contains('/')
        };
        let names = Vec::from_iter(needs.programs().filter(|name| !is_covered(name)));
        let own = Vec::from_iter(names.iter().copied().filter(|name| self.programs.has(name)));
        if own.len() == names.len() || reruns.is_repeated && !needs.hides_errors {
            return Ok(());
        }

        let asked = self.better_equipped(reruns.others.iter().map(|device| device.id).collect(), &names, &own);
        let better = ctx.cancel_token().run_until_cancelled(asked).await.ok_or_else(TaskError::stopped)?;

        // It is no guess that the command needs a program if another command of its job has failed here for lack of it.
        let missed = self.placeholders.missed_by(reruns.job);
        let lacked = better.iter().flat_map(|(_, theirs)| theirs).filter(|name| !own.contains(name));
        let Some(lacked) = lacked.max_by_key(|name| missed.contains(**name)) else { return Ok(()) };
        if reruns.is_repeated {
            let hint = format!("rc-node: this device lacks `{lacked}`, and the command hides its errors\n");
            ctx.output(OutputStream::Stderr, hint.as_bytes());
            return Ok(());
        }
        let cause = if missed.contains(*lacked) { RerunCause::NotStarted } else { RerunCause::PassedOn };
        ctx.set_rerun(RerunMark::new(cause, better.iter().map(|(device, _)| *device).collect()));
        Err(TaskError::task(match *lacked {
            SHARED_TMP => surroundings::NO_TMP.to_owned(),
            program => missing::elsewhere(program),
        }))
    }
}
