//! Gives a command *witnesses*: [stubs](super::stubs) after which it goes on, as it would without their programs. They see what
//! becomes of a missing program's output in the run that counts, which has no placeholder for that program.
//!
//! A witness would mislead a script that looks for its program, so there is one only for a program that the command
//! certainly starts, or has started without any stub. Only the latter counts for a path such as `~/bin/tool`, which a script
//! can test in many ways.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::sync::{Arc, Mutex};

use rc_node_base::locks::locked;
use rc_node_base::system::programs::is_listed_name;
use rc_node_handler::TaskContext;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{AccessPolicy, PlacedPath, ProgramSpec, Sandbox};

use super::stubs::{self, OutputUse, StubDir, StubDirs, StubKind};
use super::unequipped;
use crate::handlers::command::CommandHandler;
use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::inputs::lessons::TaskLessons;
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
    pub(super) lessons: TaskLessons<WitnessLesson>,
}

/// A task runs again at most once to check a program.
#[derive(Clone, PartialEq)]
pub(super) enum WitnessLesson {
    /// An error message has named this program, and no stub has seen it. The next run gets its witness.
    Check(String),
    /// The witness may have misled its run. The next run gets none.
    Checked,
}

/// The use that the commands of a job have made of a missing program.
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

    /// The programs whose witnesses a command with this temporary directory has started, and the uses of their output.
    pub(super) fn started(&self, tmp: &Path) -> BTreeMap<String, OutputUse> {
        let uses = stubs::output_uses(tmp);
        self.programs.iter().filter_map(|program| Some((program.clone(), *uses.get(file_name(program))?))).collect()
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

    /// Whether the commands of a job have started a stub for this program, and none has fed a file with it.
    pub(super) fn is_harmless(&self, job: u64, program: &str) -> bool {
        let findings = locked(&self.findings);
        let known = findings.iter().find(|known| known.job == job && known.name == file_name(program));
        known.is_some_and(|known| known.output == OutputUse::Other)
    }

    /// The program that this run of a task checks.
    pub(super) fn checked_program(&self, ctx: &TaskContext) -> Option<String> {
        match self.lessons.latest(ctx)? {
            WitnessLesson::Check(program) => Some(program),
            WitnessLesson::Checked => None,
        }
    }
}

pub(super) fn file_name(program: &str) -> &str {
    program.rsplit('/').next().unwrap_or(program)
}

/// Whether a witness can stand for this name or path.
pub(super) fn can_have_witness(program: &str) -> bool {
    is_listed_name(program) || (program.starts_with('/') && is_listed_name(file_name(program)))
}

/// Whether a command can have witnesses. One that returns no files needs none, and the work directory of an old layout would
/// get their notes.
pub(super) fn may_get_witnesses(command: &CheckedCommand, inputs: &WorkDirSnapshot) -> bool {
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
        candidates.retain(|name| !self.witnesses.is_harmless(job, name));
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

    /// The programs among these that the user has, and this device lacks. The submitter's device lists only names. A path in the
    /// home directory counts without that, because the user's home stays behind.
    pub(super) async fn only_users_programs(
        &self,
        ctx: &TaskContext,
        inputs: &WorkDirSnapshot,
        mut programs: BTreeSet<String>,
    ) -> BTreeSet<String> {
        let reruns = &ctx.settings().reruns;
        let home = self.dirs_seen(&inputs.dirs).home;
        let is_at_home = |program: &str| inputs.dirs.is_nested() && Path::new(program).starts_with(&home);

        programs.retain(|program| is_at_home(program) || !self.programs.has(file_name(program)));
        if programs.is_empty() {
            return programs;
        }
        let Some(submitter) = reruns.submitter else { return BTreeSet::new() };

        let list = self.programs.list_of(submitter, reruns.job, true).await;
        let is_listed = |name: &str| list.of_commands.contains(name) || list.of_shell.contains(name);
        programs.retain(|program| is_at_home(program) || is_listed(file_name(program)));
        programs
    }
}
