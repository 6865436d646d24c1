//! Passes a command on before it starts, if it names a program that this device lacks and another one has. The command
//! waits for that device if it certainly starts the program. Any other name is a guess, so the command comes back unless
//! a better device can start it at once. Commands with a lasting placeholder for the program need no guess.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use rc_node_guess::words::programs::{SHARED_TMP, ShellNeeds};
use rc_node_handler::TaskContext;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{SYSTEM_DIRS, SandboxTier};
use rc_scheduler::{DeviceId, RerunCause, RerunMark};

use super::silenced::warn_of_hidden_errors;
use super::{missing, surroundings};
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::{CommandHandler, EnvironmentGuard};
use crate::programs::{JobPrograms, ProgramPlaces, ProgramSurvey, useful_answers};

/// Most scripts that start each other, one below the other.
pub(crate) const DEPTH_MAX: usize = 4;

/// A program that this device lacks, and the devices that are better equipped.
struct LackedProgram<'a> {
    name: &'a str,
    devices: Vec<DeviceId>,
}

impl LackedProgram<'_> {
    fn pass_on(self, ctx: &TaskContext, cause: RerunCause) -> TaskError {
        ctx.set_rerun(RerunMark::new(cause, self.devices));
        TaskError::task(match self.name {
            SHARED_TMP => surroundings::NO_TMP.to_owned(),
            program => missing::elsewhere(program),
        })
    }
}

/// The names in a command and in all its scripts.
pub(crate) fn named_in(command: &CheckedCommand, inputs: &WorkDirSnapshot) -> ShellNeeds {
    read_with_scripts(command, inputs, |needs| needs.scripts.clone())
}

/// The names in a command and in the scripts that it certainly starts.
pub(super) fn certain_needs(command: &CheckedCommand, inputs: &WorkDirSnapshot) -> ShellNeeds {
    read_with_scripts(command, inputs, started_scripts)
}

fn started_scripts(needs: &ShellNeeds) -> BTreeSet<String> {
    needs.started().filter_map(|path| Some(path.rsplit_once('/')?.1.to_owned())).collect()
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
    pub fn with_programs(self, programs: Arc<ProgramSurvey>) -> Self {
        let tier = self.shelter.tier();
        let shown = Vec::from_iter(SYSTEM_DIRS.into_iter().map(Into::into).chain(self.software.present()));
        let dirs = std::env::split_paths(&self.path)
            .filter(|dir| tier == SandboxTier::Limits || shown.iter().any(|top| dir.starts_with(top)));
        programs.places.get_or_init(|| ProgramPlaces { dirs: dirs.collect(), has_tmp: surroundings::has_tmp(tier) });
        Self { programs, ..self }
    }

    /// The devices among these that have answered that they have a program.
    pub(crate) async fn devices_with(&self, name: &str, devices: &[DeviceId]) -> Vec<DeviceId> {
        let names = &[name];
        let ask = |device: DeviceId| async move { self.programs.found_on(device, names).await.first().map(|_| device) };
        let found = useful_answers(Vec::from_iter(devices.iter().copied().map(ask)), Option::is_some).await;
        devices.iter().copied().filter(|device| found.contains(&Some(*device))).collect()
    }

    /// The devices among these that have the `own` programs and more of the `names`, each with those that it has.
    pub(crate) async fn better_equipped<'a>(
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

    /// One of these programs that only other devices have. Prefers a program that the job has missed here.
    async fn lacked_among<'a>(
        &self,
        ctx: &TaskContext,
        names: &[&'a str],
    ) -> Result<Option<LackedProgram<'a>>, TaskError> {
        let reruns = &ctx.settings().reruns;
        let own = Vec::from_iter(names.iter().copied().filter(|name| self.programs.has(name)));
        if own.len() == names.len() {
            return Ok(None);
        }

        let asked = self.better_equipped(reruns.others.iter().map(|device| device.id).collect(), names, &own);
        let better = ctx.cancel_token().run_until_cancelled(asked).await.ok_or_else(TaskError::stopped)?;

        let missed = self.placeholders.missed_by(reruns.job);
        let lacked = better.iter().flat_map(|(_, theirs)| theirs).filter(|name| !own.contains(name));
        let devices = better.iter().map(|(device, _)| *device).collect();
        Ok(lacked.max_by_key(|name| missed.contains(**name)).map(|name| LackedProgram { name, devices }))
    }

    /// Fails if another device has all of the command's programs that this one has, and more. So one device always remains.
    pub(crate) async fn check_named_programs(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        inputs: &WorkDirSnapshot,
        environment: &EnvironmentGuard,
    ) -> Result<(), TaskError> {
        let reruns = &ctx.settings().reruns;
        let missed = self.placeholders.missed_by(reruns.job);
        if !command.may_move() || command.volume.is_some() || reruns.others.is_empty() && missed.is_empty() {
            return Ok(());
        }

        let needs = named_in(command, inputs);
        let has_placeholder = |name: &str| inputs.placeholders.as_ref().is_some_and(|dir| dir.has(name));
        let has_all_placeholders = inputs.placeholders.is_some()
            && reruns.allows_all_placeholders()
            && reruns.permits_here(RerunCause::Fallback);
        let is_covered = |name: &str| {
            name != SHARED_TMP && environment.has(name)
                || has_placeholder(name) && !reruns.is_streamed
                || has_all_placeholders && !name.contains('/')
        };
        let mut names = Vec::from_iter(needs.programs());
        if reruns.is_streamed && !reruns.has_named_devices && !reruns.traits.has_outside_effects() {
            // A script takes the same branch as in its user's shell, if that device is free.
            names.extend(needs.probed.iter().map(String::as_str));
        }

        // Somebody may read the output of a detached command, which should then come from one device.
        let may_be_read = |name: &str| reruns.is_single && has_placeholder(name) && !environment.has(name);
        let certain_needs = LazyLock::new(|| certain_needs(command, inputs));
        names.retain(|name| !is_covered(name) || may_be_read(name) && certain_needs.started().any(|it| it == *name));
        if names.iter().all(|name| self.programs.has(name)) {
            self.programs.note_use(JobPrograms {
                job: reruns.job,
                names: needs.programs().filter(|name| !environment.has(name)).map(str::to_owned).collect(),
                others: reruns.others.iter().map(|device| device.id).collect(),
            });
            return Ok(());
        }

        let started = Vec::from_iter(certain_needs.started().filter(|name| names.contains(name)));
        if let Some(lacked) = self.lacked_among(ctx, &started).await? {
            self.placeholders.note_missed(reruns.job, lacked.name);
            return Err(lacked.pass_on(ctx, RerunCause::AwaitsProgram));
        }
        if reruns.is_repeated && !needs.hides_errors {
            return Ok(());
        }

        match self.lacked_among(ctx, &names).await? {
            Some(lacked) if reruns.is_repeated => _ = warn_of_hidden_errors(ctx, lacked.name),
            // It is no guess that the command needs a program if another command of its job has needed it here.
            Some(lacked) if missed.contains(lacked.name) => return Err(lacked.pass_on(ctx, RerunCause::NotStarted)),
            Some(lacked) => return Err(lacked.pass_on(ctx, RerunCause::PassedOn)),
            // The device for which the job has waited is gone.
            None => {
                // The summary of the job names a program that a placeholder has stood for.
                let is_summed_up = !reruns.is_single
                    && reruns.allows_all_placeholders()
                    && reruns.permits_here(RerunCause::Fallback)
                    && command.checkpoint.is_none();
                let awaited = started.iter().find(|name| missed.contains(**name) && !self.programs.has(name));

                if let Some(name) = awaited
                    && needs.hides_errors
                    && inputs.placeholders.is_none()
                    && !is_summed_up
                {
                    warn_of_hidden_errors(ctx, name);
                }
            }
        }
        Ok(())
    }
}
