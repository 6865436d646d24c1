//! Keeps the software that a client has added by itself from hiding the programs of this device.
//!
//! `announce; sensor` gets the laptop's `announce` from Debian, and Debian's system lacks the Pi's own `sensor`. Such a command
//! runs as typed, without the added software. The device learns that from the names in the command, or from a placeholder
//! for a hidden program. If the command then fails for lack of an added program, it gets the software back.

use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Mutex;

use rc_node_base::locks::locked;
use rc_node_base::system::programs::is_listed_name;
use rc_node_guess::words::programs::ShellNeeds;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::result::MissingSoftware;
use rc_node_model::command::software_request::{AdditionNeed, SoftwareRequest};
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::SYSTEM_DIRS;
use rc_node_software::EnvironmentGuard;
use rc_scheduler::{RerunCause, RerunMark};

use super::files::WorkDirSnapshot;
use crate::handlers::command::CommandHandler;
use crate::handlers::command::diagnosis::placeholders::{CommandPlaceholders, may_get_placeholders};
use crate::handlers::command::diagnosis::unequipped;

/// Most jobs whose lesson is remembered.
const LESSONS_MAX: usize = 256;

/// The fact that an attempt has shown about the added software of its job.
#[derive(Clone, PartialEq)]
enum AdditionLesson {
    /// The job uses this program or module of the device.
    Hides(String),
    /// The job has failed without the software.
    IsNeeded,
}

/// The lessons by job, the latest first.
#[derive(Default)]
pub(crate) struct AdditionLessons(Mutex<VecDeque<(u64, AdditionLesson)>>);

impl AdditionLessons {
    fn of(&self, ctx: &TaskContext) -> Option<AdditionLesson> {
        let job = ctx.settings().reruns.job;
        locked(&self.0).iter().find(|(known, _)| *known == job).map(|(_, lesson)| lesson.clone())
    }

    fn note(&self, ctx: &TaskContext, lesson: AdditionLesson) {
        let job = ctx.settings().reruns.job;
        let mut lessons = locked(&self.0);
        lessons.retain(|(known, _)| *known != job);
        lessons.push_front((job, lesson));
        lessons.truncate(LESSONS_MAX);
    }
}

/// Whether a command can start again here, with or without its software.
fn may_start_again(ctx: &TaskContext, command: &CheckedCommand) -> bool {
    may_get_placeholders(ctx, command) && ctx.settings().reruns.permits_here(RerunCause::Fallback)
}

impl CommandHandler {
    /// The environment of a command; none if it was added, and would hide a program that the command uses.
    pub(crate) fn unless_hiding(
        &self,
        ctx: &TaskContext,
        command: &mut CheckedCommand,
        inputs: &WorkDirSnapshot,
        environment: EnvironmentGuard,
    ) -> EnvironmentGuard {
        if command.addition.is_none() {
            return environment;
        }
        let Some(name) = self.hidden_program(ctx, (command, inputs), &environment) else { return environment };

        // The commands of a job would each repeat it.
        if ctx.settings().reruns.is_single {
            let notice = format!("rc-node: the added software would hide this device's `{name}`, so it is left out\n");
            ctx.output(OutputStream::Stderr, notice.as_bytes());
        }
        command.software = SoftwareRequest::default();
        EnvironmentGuard::default()
    }

    fn hidden_program(
        &self,
        ctx: &TaskContext,
        (command, inputs): (&CheckedCommand, &WorkDirSnapshot),
        environment: &EnvironmentGuard,
    ) -> Option<String> {
        let needs = unequipped::named_in(command, inputs);
        if let Some(name) = self.certainly_hidden(&needs, environment) {
            return Some(name.to_owned());
        }
        if command.addition != Some(AdditionNeed::Optional) {
            return None;
        }

        match self.additions.of(ctx) {
            Some(AdditionLesson::Hides(name)) => Some(name),
            Some(AdditionLesson::IsNeeded) => None,
            None => {
                // A placeholder tells whether a name is really started. A path finds none.
                let is_watched = may_start_again(ctx, command);
                let is_hidden = |name: &str| (!is_watched || name.contains('/')) && self.is_hidden(name, environment);
                let mut names =
                    needs.programs().chain(needs.probed.iter().map(String::as_str)).chain(needs.absolute_paths());
                names.find(|name| is_hidden(name) || self.is_replaced(name, &command.software)).map(str::to_owned)
            }
        }
    }

    fn certainly_hidden<'a>(&self, needs: &'a ShellNeeds, environment: &EnvironmentGuard) -> Option<&'a str> {
        needs.started().find(|name| self.is_hidden(name, environment))
    }

    /// The file that a command without software starts for a name or an absolute path.
    fn device_file(&self, name: &str) -> Option<PathBuf> {
        self.programs.places.get()?.dirs.iter().map(|dir| dir.join(name)).find(|file| file.is_file())
    }

    /// Whether the environment's system takes the place of the directory that has a program, and lacks that program.
    fn is_hidden(&self, name: &str, environment: &EnvironmentGuard) -> bool {
        if environment.system().is_none() || name.contains('/') && !name.starts_with('/') {
            return false;
        }
        let Some(file) = self.device_file(name) else { return false };

        let is_of_system = SYSTEM_DIRS.iter().any(|dir| file.starts_with(dir));
        let is_granted = self.software.present().any(|dir| file.starts_with(dir));
        let is_supplied = environment.system_has(name) || !name.contains('/') && environment.has(name);
        is_of_system && !is_granted && !is_supplied
    }

    /// Whether a program has travelled as a file, although this device has another program of that name.
    fn is_replaced(&self, name: &str, software: &SoftwareRequest) -> bool {
        let Some(sent) = software.further().lone_programs().find(|program| program.name == name) else { return false };
        let own = self.device_file(name).and_then(|file| std::fs::read(file).ok());
        own.is_some_and(|content| blake3::hash(&content).to_string() != sent.hash)
    }

    /// Placeholders for the programs of this device that an added system hides.
    pub(crate) async fn placeholders_of_hidden(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        inputs: &WorkDirSnapshot,
        environment: &EnvironmentGuard,
    ) -> Option<CommandPlaceholders> {
        if !self.may_do_without(ctx, command) {
            return None;
        }

        let own = self.programs.own_list();
        let key = format!("{:?}", (own.version, environment.granted()));
        let hidden = || {
            let names = own.of_commands.iter().filter(|name| is_listed_name(name) && self.is_hidden(name, environment));
            BTreeSet::from_iter(names.cloned())
        };
        self.placeholders_for(ctx, (command, inputs), key, hidden).await
    }

    fn may_do_without(&self, ctx: &TaskContext, command: &CheckedCommand) -> bool {
        command.addition == Some(AdditionNeed::Optional)
            && may_start_again(ctx, command)
            && self.additions.of(ctx) != Some(AdditionLesson::IsNeeded)
    }

    /// Ends an attempt that has missed a hidden program or module of this device.
    pub(crate) fn start_again_as_typed(&self, ctx: &TaskContext, name: &str) -> TaskError {
        self.start_again(ctx, AdditionLesson::Hides(name.to_owned()));
        TaskError::task(format!("the added software hides this device's `{name}`, so it runs without that software"))
    }

    fn start_again(&self, ctx: &TaskContext, lesson: AdditionLesson) {
        self.additions.note(ctx, lesson);
        ctx.set_rerun(RerunMark::new(RerunCause::Fallback, Vec::from_iter(self.programs.device())));
    }

    /// Starts a command again that has failed for lack of something which it would have with the added software, or
    /// without it. Returns the error for this attempt.
    pub(crate) fn after_lack_with_addition(
        &self,
        ctx: &TaskContext,
        (command, inputs): (&CheckedCommand, &WorkDirSnapshot),
        missing: &MissingSoftware,
    ) -> Option<TaskError> {
        if !self.may_do_without(ctx, command) {
            return None;
        }

        let environment = self.environment(ctx, command).ok()?;
        let is_left_out = command.software.is_empty();
        match missing {
            MissingSoftware::Module(name) if !is_left_out && environment.system().is_some() => {
                self.programs.has("python3").then(|| self.start_again_as_typed(ctx, name))
            }
            MissingSoftware::Program(name) if !is_left_out && self.is_hidden(name, &environment) => {
                Some(self.start_again_as_typed(ctx, name))
            }
            MissingSoftware::Program(name)
                if is_left_out && (environment.has(name) || environment.system_has(name)) =>
            {
                if self.certainly_hidden(&unequipped::named_in(command, inputs), &environment).is_some() {
                    return None;
                }
                self.start_again(ctx, AdditionLesson::IsNeeded);
                Some(TaskError::task(format!("the command needs `{name}`, so it runs with the added software")))
            }
            _ => None,
        }
    }
}
