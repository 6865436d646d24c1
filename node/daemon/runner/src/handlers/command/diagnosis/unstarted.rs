//! Judges a command that has exited with 0 and written only empty files, although it has not found a program of the user's
//! shell. Both of these lines do so on a device without their programs:
//!
//! ```sh
//! env jq . a.json | sort > b     # wrong: b lacks its lines
//! env notify-send ok; touch b    # right: b is meant to be empty
//! ```
//!
//! They differ in the missing program's standard output, which a [stub](super::stubs) can see. If that was redirected, the
//! command fails, as it does without `env`. Otherwise it keeps its exit code, and gets a warning.
//!
//! A run that counts has no placeholder for the program. So it gets a *witness*: a stub after which the command goes on.
//! A witness would mislead a script that looks for its program, so there is one only for a program that the command
//! certainly starts, or has started without any stub.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use rc_node_base::locks::locked;
use rc_node_base::system::programs::is_listed_name;
use rc_node_guess::errors::missing_program::{reported, reported_by_env, unfound_by_other_programs};
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::result::{CommandResult, MissingSoftware};
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{AccessPolicy, ProgramSpec, Sandbox};

use super::stubs::{self, OutputUse, StubDir, StubDirs, StubKind};
use super::{missing, unequipped};
use crate::handlers::command::CommandHandler;
use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::inputs::lessons::may_run_again;

/// Most pairs of a job and a program that are remembered.
const FINDINGS_MAX: usize = 256;

/// The witnesses of one command.
pub(crate) struct CommandWitnesses(Arc<StubDir>);

/// The directories of witnesses on this device, and the findings of all stubs.
#[derive(Default)]
pub(crate) struct WitnessStore {
    dirs: StubDirs,
    /// The latest first.
    findings: Mutex<VecDeque<ProgramFinding>>,
}

/// What the commands of a job have done with a missing program.
struct ProgramFinding {
    job: u64,
    program: String,
    /// `None` if only an error message has named the program. The job's next commands then get its witness.
    output: Option<OutputUse>,
}

impl CommandWitnesses {
    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.names.contains(name)
    }

    /// Lets a program find the witnesses. Call it after adding the placeholders, which take precedence.
    pub(crate) fn add_to(
        &self,
        program: &mut ProgramSpec,
        hold: &mut AccessPolicy,
        sandbox: &Sandbox,
        seen: &TaskDirs,
    ) {
        self.0.add_to(program, hold, sandbox.read_seen(self.0.path()), seen);
    }
}

impl WitnessStore {
    /// Remembers the notes of the stubs that a command has started.
    pub(crate) fn learn_from(&self, job: u64, inputs: &WorkDirSnapshot) {
        if inputs.placeholders.is_some() || inputs.witnesses.is_some() {
            for (program, output) in stubs::output_uses(&inputs.dirs.tmp) {
                self.note(job, &program, Some(output));
            }
        }
    }

    /// Returns whether this is the job's first finding about the program. A redirection is never forgotten for another use.
    fn note(&self, job: u64, program: &str, output: Option<OutputUse>) -> bool {
        let mut findings = locked(&self.findings);
        if let Some(known) = findings.iter_mut().find(|known| known.job == job && known.program == program) {
            known.output = known.output.max(output);
            return false;
        }

        findings.push_front(ProgramFinding { job, program: program.to_owned(), output });
        findings.truncate(FINDINGS_MAX);
        true
    }

    fn programs_with(&self, job: u64, output: Option<OutputUse>) -> BTreeSet<String> {
        let findings = locked(&self.findings);
        findings.iter().filter(|it| it.job == job && it.output == output).map(|it| it.program.clone()).collect()
    }
}

/// Whether a command has written files, and none of them has a byte.
fn has_only_empty_files(CommandResult { files, .. }: &CommandResult) -> bool {
    let unchanged = files.details.as_ref().map_or(&[][..], |details| &details.unchanged);
    let written = files.single().iter().filter(|file| unchanged.iter().all(|path| path.0 != file.path.as_bytes()));
    let lengths = Vec::from_iter(written.map(|file| file.bytes));

    let has_others = files.archive.is_some() || files.details.as_ref().is_some_and(|it| it.left_count > 0);
    !has_others && !lengths.is_empty() && lengths.iter().all(|bytes| *bytes == Some(0))
}

/// The programs that an error output reports as missing.
fn reported_programs(stderr: &str) -> impl Iterator<Item = &str> {
    let by_starters = stderr.lines().filter_map(|line| reported(line).or_else(|| reported_by_env(line)));
    by_starters.chain(unfound_by_other_programs(stderr))
}

/// Whether a command can have witnesses. One that returns no files needs none, and the work directory of an old layout would
/// get their notes.
fn may_get_witnesses(command: &CheckedCommand, inputs: &WorkDirSnapshot) -> bool {
    cfg!(unix) && !command.output_globs.is_empty() && inputs.dirs.is_nested()
}

impl CommandHandler {
    /// The witnesses for a command, if it needs any.
    pub(crate) async fn witnesses(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        inputs: &WorkDirSnapshot,
        has_software: impl Fn(&str) -> bool,
    ) -> Option<CommandWitnesses> {
        if !may_get_witnesses(command, inputs) {
            return None;
        }

        let job = ctx.settings().reruns.job;
        let mut programs = self.witnesses.programs_with(job, None);
        programs.extend(unequipped::certain_needs(command, inputs).started().map(str::to_owned));
        // A stub takes a moment to see that it has no reader, so it does that only once for a job.
        let harmless = self.witnesses.programs_with(job, Some(OutputUse::Other));
        // The start of a missing main program fails anyway.
        programs.retain(|name| is_listed_name(name) && !harmless.contains(name) && *name != command.argv[0]);

        let mut names = BTreeSet::new();
        for name in programs {
            if !has_software(&name) && self.is_only_in_users_shell(ctx, &name).await {
                names.insert(name);
            }
        }
        if names.is_empty() {
            return None;
        }

        let recipe = self.stub_recipe(StubKind::Witness)?;
        self.witnesses.dirs.get(recipe, format!("{names:?}"), || names).await.map(CommandWitnesses)
    }

    /// Fails if a successful command's files are empty for lack of a program, or if it has to run again with a witness.
    /// Otherwise it may add the warning to the result.
    pub(crate) async fn check_empty_files(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        inputs: &WorkDirSnapshot,
        result: &mut CommandResult,
    ) -> Result<(), TaskError> {
        if !has_only_empty_files(result) {
            return Ok(());
        }
        let unfound = self.unfound_programs(ctx, inputs, &result.output.stderr).await;
        let job = ctx.settings().reruns.job;

        let redirected = self.witnesses.programs_with(job, Some(OutputUse::Redirected));
        if let Some(program) = unfound.intersection(&redirected).next() {
            result.output.missing = Some(MissingSoftware::Program(program.clone()));
            let message = missing::not_found(program, &command.software, &self.software_remark(ctx, command));
            return Err(TaskError::task(message).with_result(result.to_value()));
        }

        let Some(program) = unfound.first() else { return Ok(()) };
        let can_witness = is_listed_name(program) && may_get_witnesses(command, inputs);
        if can_witness && may_run_again(ctx, command) && self.witnesses.note(job, program, None) {
            let why = format!("its files are empty, so the device checks what it does without `{program}`");
            return Err(self.run_again_here(ctx, why));
        }

        if result.output.stdout.is_empty() {
            warn_of_empty_files(ctx, program, result);
        }
        Ok(())
    }

    /// The programs of the user's shell that a command has not found.
    async fn unfound_programs(&self, ctx: &TaskContext, inputs: &WorkDirSnapshot, stderr: &str) -> BTreeSet<String> {
        let mut programs = BTreeSet::from_iter(reported_programs(stderr).map(str::to_owned));
        if let Some(witnesses) = &inputs.witnesses {
            // The command may have hidden their errors.
            programs.extend(stubs::output_uses(&inputs.dirs.tmp).into_keys().filter(|name| witnesses.has(name)));
        }

        let mut unfound = BTreeSet::new();
        for program in programs {
            if self.is_only_in_users_shell(ctx, &program).await {
                unfound.insert(program);
            }
        }
        unfound
    }

    /// Whether the submitter's device has a program of this name, and this device has none. That device lists no paths.
    async fn is_only_in_users_shell(&self, ctx: &TaskContext, program: &str) -> bool {
        let reruns = &ctx.settings().reruns;
        let Some(submitter) = reruns.submitter.filter(|_| !self.programs.has(program)) else { return false };
        let name = program.rsplit('/').next().unwrap_or(program);

        let list = self.programs.list_of(submitter, reruns.job, true).await;
        list.of_commands.contains(name) || list.of_shell.contains(name)
    }
}

/// The result names the program, so that the client can start the command again with it.
fn warn_of_empty_files(ctx: &TaskContext, program: &str, result: &mut CommandResult) {
    let warning = format!(
        "rc-node: the command's files are empty, and it has not found `{program}`, which your shell has; \
         if it needs that program, add --with local, or its package\n"
    );
    ctx.output(OutputStream::Stderr, warning.as_bytes());
    result.output.stderr.push_str(&warning);

    let name = program.rsplit('/').next().unwrap_or_default();
    result.output.missing = Some(MissingSoftware::Program(name.to_owned()));
}
