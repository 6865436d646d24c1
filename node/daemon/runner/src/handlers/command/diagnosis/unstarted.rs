//! Judges a command that has exited with 0 and written only empty files, although it has not found a program of the user's
//! shell. Both of these lines do so on a device without their programs:
//!
//! ```sh
//! env jq . a.json | sort > b     # wrong: b lacks its lines
//! env notify-send ok; touch b    # right: b is meant to be empty
//! ```
//!
//! They differ in the missing program's standard output, which a [stub](super::stubs) can see. If a pipeline was to carry
//! that into a file, the command fails, as it does without `env`. Otherwise it keeps its exit code, and gets a warning.
//!
//! A run that counts has no placeholder for the program. So it gets a *witness*: a stub after which the command goes on.
//! A witness would mislead a script that looks for its program, so there is one only for a program that the command
//! certainly starts, or has started without any stub. Only the latter counts for a path such as `~/bin/tool`, which a script
//! can test in many ways.

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::sync::{Arc, Mutex};

use rc_node_base::locks::locked;
use rc_node_base::system::programs::is_listed_name;
use rc_node_guess::errors::missing_program::{has_alternative, reported, reported_by_env, unfound_by_other_programs};
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::result::{CommandResult, MissingSoftware};
use rc_node_model::command::stop_notice;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{AccessPolicy, PlacedPath, ProgramSpec, Sandbox};

use super::stubs::{self, OutputUse, StubDir, StubDirs, StubKind};
use super::{missing, unequipped};
use crate::handlers::command::CommandHandler;
use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::inputs::lessons::{TaskLessons, may_run_again};
#[cfg(target_os = "linux")]
use crate::handlers::command::inputs::side_mounts::MountPoint;

/// Most pairs of a job and a program that are remembered.
const FINDINGS_MAX: usize = 256;

/// The witnesses of one command.
pub(crate) struct CommandWitnesses {
    dir: Arc<StubDir>,
    /// The programs as the command starts them: by name, or by an absolute path.
    programs: BTreeSet<String>,
    /// The witnesses in the command's home directory.
    #[cfg(target_os = "linux")]
    home_links: Vec<MountPoint>,
}

/// The directories of witnesses on this device, and the findings of all stubs.
#[derive(Default)]
pub(crate) struct WitnessStore {
    dirs: StubDirs,
    /// The latest first.
    findings: Mutex<VecDeque<ProgramFinding>>,
    lessons: TaskLessons<WitnessLesson>,
}

/// A task runs again at most once to check a program.
#[derive(Clone, PartialEq)]
enum WitnessLesson {
    /// An error message has named this program, and no stub has seen it. The next run gets its witness.
    Check(String),
    /// That run has failed, perhaps because it has found the witness. The next one gets none.
    CheckFailed,
}

/// What the commands of a job have done with a missing program.
struct ProgramFinding {
    job: u64,
    /// Without its directory.
    name: String,
    output: OutputUse,
}

impl CommandWitnesses {
    pub(crate) fn has(&self, name: &str) -> bool {
        self.dir.names.contains(name)
    }

    /// Lets a program find the witnesses. Call it after adding the placeholders, which take precedence.
    pub(crate) fn add_to(
        &self,
        program: &mut ProgramSpec,
        hold: &mut AccessPolicy,
        sandbox: &Sandbox,
        seen: &TaskDirs,
    ) {
        self.dir.add_to(program, hold, sandbox.read_seen(self.dir.path()), seen);
    }

    /// The mounts of the witnesses that stand for absolute paths.
    pub(crate) fn places(&self, sandbox: &Sandbox) -> impl Iterator<Item = PlacedPath> {
        let dir_seen = sandbox.read_seen(self.dir.path());
        let paths = self.programs.iter().filter(|program| program.starts_with('/'));
        paths.map(move |path| PlacedPath::new(dir_seen.join(file_name(path)), path.into(), false).optional())
    }

    /// Links the witnesses whose paths are in the home directory, where nothing can be mounted.
    #[cfg(target_os = "linux")]
    fn link_into_home(&mut self, inputs: &WorkDirSnapshot, sandbox: &Sandbox, home_seen: &Path) {
        let link = |place: PlacedPath| {
            MountPoint::link(&inputs.home_dir, place.path.strip_prefix(home_seen).ok()?, &place.source, inputs.user)
                .ok()
        };
        self.home_links = self.places(sandbox).filter_map(link).collect();
    }

    /// Removes the links, which would be taken for files of the command.
    #[cfg(target_os = "linux")]
    pub(crate) fn leave_home(&mut self) {
        self.home_links.clear();
    }
}

impl WitnessStore {
    /// Remembers the notes of the stubs that a command has started. One start that feeds a file counts for the whole job.
    pub(crate) fn learn_from(&self, job: u64, inputs: &WorkDirSnapshot) {
        if inputs.placeholders.is_none() && inputs.witnesses.is_none() {
            return;
        }

        let uses = stubs::output_uses(&inputs.dirs.tmp);
        let mut findings = locked(&self.findings);
        for (name, output) in uses {
            match findings.iter_mut().find(|known| known.job == job && known.name == name) {
                Some(known) => known.output = known.output.max(output),
                None => findings.push_front(ProgramFinding { job, name, output }),
            }
        }
        findings.truncate(FINDINGS_MAX);
    }

    fn output_of(&self, job: u64, program: &str) -> Option<OutputUse> {
        let findings = locked(&self.findings);
        findings.iter().find(|known| known.job == job && known.name == file_name(program)).map(|known| known.output)
    }

    /// The program that this run of a task checks.
    fn checked_program(&self, ctx: &TaskContext) -> Option<String> {
        match self.lessons.latest(ctx)? {
            WitnessLesson::Check(program) => Some(program),
            WitnessLesson::CheckFailed => None,
        }
    }
}

fn file_name(program: &str) -> &str {
    program.rsplit('/').next().unwrap_or(program)
}

/// Whether a witness can stand for this name or path.
fn can_have_witness(program: &str) -> bool {
    is_listed_name(program) || (program.starts_with('/') && is_listed_name(file_name(program)))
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
        let needs = unequipped::certain_needs(command, inputs);
        let mut candidates = BTreeSet::from_iter(needs.started().filter(|it| is_listed_name(it)).map(str::to_owned));
        // The start of a missing main program fails anyway.
        candidates.retain(|name| *name != command.argv[0] && !has_software(name));
        // A stub takes a moment to see that it feeds no file, so it does that only once for a job.
        candidates.retain(|name| self.witnesses.output_of(job, name) != Some(OutputUse::Other));
        candidates.extend(self.witnesses.checked_program(ctx));

        let programs = self.only_users_programs(ctx, inputs, candidates).await;
        if programs.is_empty() {
            return None;
        }

        let names = BTreeSet::from_iter(programs.iter().map(|program| file_name(program).to_owned()));
        let recipe = self.stub_recipe(StubKind::Witness)?;
        let dir = self.witnesses.dirs.get(recipe, format!("{names:?}"), || names).await?;

        #[cfg(target_os = "linux")]
        {
            let mut witnesses = CommandWitnesses { dir, programs, home_links: Vec::new() };
            witnesses.link_into_home(inputs, &self.shelter, &self.dirs_seen(&inputs.dirs).home);
            Some(witnesses)
        }
        #[cfg(not(target_os = "linux"))]
        Some(CommandWitnesses { dir, programs })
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
        if unfound.is_empty() {
            return Ok(());
        }

        let job = ctx.settings().reruns.job;
        let scripts = missing::input_texts(inputs, &unequipped::named_in(command, inputs).scripts);
        let is_needed = |program: &&String| {
            self.witnesses.output_of(job, program) == Some(OutputUse::FeedsFile)
                && !has_alternative(command.argv.iter().chain(&scripts), file_name(program))
        };
        if let Some(program) = unfound.iter().find(is_needed) {
            result.output.missing = Some(MissingSoftware::Program(file_name(program).to_owned()));
            let message = missing::not_found(program, &command.software, &self.software_remark(ctx, command));
            return Err(TaskError::task(message).with_result(result.to_value()));
        }

        let may_check = may_get_witnesses(command, inputs)
            && may_run_again(ctx, command)
            && self.witnesses.lessons.latest(ctx).is_none();
        let is_unseen =
            |program: &&String| can_have_witness(program) && self.witnesses.output_of(job, program).is_none();
        if may_check && let Some(program) = unfound.iter().find(is_unseen) {
            self.witnesses.lessons.add(ctx, WitnessLesson::Check(program.clone()));
            let why = format!("its files are empty, so the device checks what it does without `{program}`");
            return Err(self.run_again_with_notice(ctx, why, &stop_notice::about(program)));
        }

        if let Some(program) = unfound.first().filter(|_| result.output.stdout.is_empty()) {
            warn_of_empty_files(ctx, program, result);
        }
        Ok(())
    }

    /// Fails if a command with an exit code other than 0 has to run again, because it has succeeded without the witness that it
    /// had in this run.
    pub(crate) fn undo_failed_check(&self, ctx: &TaskContext) -> Result<(), TaskError> {
        let Some(program) = self.witnesses.checked_program(ctx) else { return Ok(()) };
        self.witnesses.lessons.add(ctx, WitnessLesson::CheckFailed);
        let why = format!("it fails with a stub for `{program}`, so it runs without one");
        Err(self.run_again_with_notice(ctx, why, &stop_notice::about(&program)))
    }

    /// The programs of the user's shell that a command has not found.
    async fn unfound_programs(&self, ctx: &TaskContext, inputs: &WorkDirSnapshot, stderr: &str) -> BTreeSet<String> {
        let mut programs = BTreeSet::from_iter(reported_programs(stderr).map(str::to_owned));
        if let Some(witnesses) = &inputs.witnesses {
            // The command may have hidden their errors, and their own reports have no paths.
            let started = stubs::output_uses(&inputs.dirs.tmp);
            programs.retain(|program| !witnesses.has(program));
            programs.extend(witnesses.programs.iter().filter(|it| started.contains_key(file_name(it))).cloned());
        }
        self.only_users_programs(ctx, inputs, programs).await
    }

    /// The programs among these that the user has, and this device lacks. The submitter's device lists only names. A path in the
    /// home directory counts without that, because the user's home stays behind.
    async fn only_users_programs(
        &self,
        ctx: &TaskContext,
        inputs: &WorkDirSnapshot,
        mut programs: BTreeSet<String>,
    ) -> BTreeSet<String> {
        let reruns = &ctx.settings().reruns;
        let home = self.dirs_seen(&inputs.dirs).home;
        let is_at_home = |program: &str| inputs.dirs.is_nested() && Path::new(program).starts_with(&home);

        programs.retain(|program| is_at_home(program) || !self.programs.has(file_name(program)));
        let Some(submitter) = reruns.submitter.filter(|_| !programs.is_empty()) else { return BTreeSet::new() };

        let list = self.programs.list_of(submitter, reruns.job, true).await;
        let is_listed = |name: &str| list.of_commands.contains(name) || list.of_shell.contains(name);
        programs.retain(|program| is_at_home(program) || is_listed(file_name(program)));
        programs
    }
}

/// The result names the program, so that the client can start the command again with it.
fn warn_of_empty_files(ctx: &TaskContext, program: &str, result: &mut CommandResult) {
    let warning = format!(
        "rc-node: the command's files are empty, and it has not found `{program}`; \
         if it needs that program, add --with local, or its package\n"
    );
    ctx.output(OutputStream::Stderr, warning.as_bytes());
    result.output.stderr.push_str(&warning);

    result.output.missing = Some(MissingSoftware::Program(file_name(program).to_owned()));
}
