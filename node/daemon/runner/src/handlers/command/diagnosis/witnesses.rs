//! Gives a command *witnesses*: [stubs](super::stubs) after which it goes on, as it would without their programs. They see what
//! becomes of a missing program's output in the run that counts, which has no placeholder for that program.
//!
//! A witness would mislead a script that looks for its program, so there is one only for a program that the command
//! certainly starts, or has started without any stub. Only the latter counts for a path such as `~/bin/tool`, which a script
//! can test in many ways.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::sync::{Arc, Mutex};

use futures_util::future::join_all;
use rc_node_base::locks::locked;
use rc_node_base::system::programs::is_listed_name;
#[cfg(target_os = "linux")]
use rc_node_guess::words::programs::SHARED_TMP;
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
/// Most paths of one command that its submitter is asked for.
const PATHS_MAX: usize = 16;

/// The witnesses of one command.
pub(crate) struct CommandWitnesses {
    dir: Arc<StubDir>,
    /// The programs as the command starts them: by name, or by an absolute path.
    programs: BTreeSet<String>,
    /// The witnesses in the command's own directories.
    #[cfg(target_os = "linux")]
    links: Vec<MountPoint>,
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

    /// Links the witnesses whose paths are in the command's home or temporary directory, where nothing can be mounted.
    #[cfg(target_os = "linux")]
    fn make_links(&mut self, inputs: &WorkDirSnapshot, sandbox: &Sandbox, home_seen: &Path) {
        let own_dirs = [(&inputs.home_dir, home_seen), (&inputs.dirs.tmp, Path::new(SHARED_TMP))];
        let link = |place: PlacedPath| {
            let (dir, below) =
                own_dirs.iter().find_map(|(dir, seen)| Some((dir, place.path.strip_prefix(seen).ok()?)))?;
            MountPoint::link(dir, below, &place.source, inputs.user).ok()
        };
        self.links = self.places(sandbox).filter_map(link).collect();
    }

    /// Removes the links, which would be taken for files of the command.
    #[cfg(target_os = "linux")]
    pub(crate) fn remove_links(&mut self) {
        self.links.clear();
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
    /// The programs of the user's shell that a command certainly starts, and this device lacks. Leaves out those that have
    /// done no harm in an earlier command of the job. A command with a `PATH` of its own has none: it may bring its programs,
    /// or install those that it does not find.
    pub(crate) async fn lacked_programs(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        inputs: &WorkDirSnapshot,
        has_software: impl Fn(&str) -> bool,
    ) -> BTreeSet<String> {
        let needs = unequipped::certain_needs(command, inputs);
        if needs.sets_path || command.env.iter().any(|(name, _)| name == "PATH") {
            return BTreeSet::new();
        }

        let mut names = BTreeSet::from_iter(needs.started().filter(|it| is_listed_name(it)).map(str::to_owned));
        // The start of a missing main program fails anyway.
        names.retain(|name| *name != command.argv[0] && !has_software(name));
        // A stub takes a moment to see that it feeds no file, so it does that only once for a job.
        names.retain(|name| !self.witnesses.is_harmless(ctx.settings().reruns.job, name));

        self.only_users_programs(ctx, inputs, names).await
    }

    /// The witnesses for a command, if it needs any.
    pub(crate) async fn witnesses(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        inputs: &WorkDirSnapshot,
    ) -> Option<CommandWitnesses> {
        let lacked = inputs.lacked.iter().cloned();
        let programs = BTreeSet::from_iter(lacked.chain(self.witnesses.checked_program(ctx)));
        if programs.is_empty() || !may_get_witnesses(command, inputs) {
            return None;
        }

        let names = BTreeSet::from_iter(programs.iter().map(|program| file_name(program).to_owned()));
        let recipe = self.stub_recipe(StubKind::Witness)?;
        let dir = self.witnesses.dirs.get(recipe, format!("{names:?}"), || names).await?;

        #[cfg(target_os = "linux")]
        {
            let mut witnesses = CommandWitnesses { dir, programs, links: Vec::new() };
            witnesses.make_links(inputs, &self.shelter, &self.dirs_seen(&inputs.dirs).home);
            Some(witnesses)
        }
        #[cfg(not(target_os = "linux"))]
        Some(CommandWitnesses { dir, programs })
    }

    /// The programs among these that the user's shell finds: by name, if this device lacks them, or at their paths.
    pub(super) async fn only_users_programs(
        &self,
        ctx: &TaskContext,
        inputs: &WorkDirSnapshot,
        programs: BTreeSet<String>,
    ) -> BTreeSet<String> {
        let reruns = &ctx.settings().reruns;
        let Some(submitter) = reruns.submitter else { return BTreeSet::new() };
        let is_path = |program: &String| program.starts_with('/') || program.starts_with("~/");
        let (paths, mut found): (BTreeSet<_>, BTreeSet<_>) = programs.into_iter().partition(is_path);

        found.retain(|program| !self.programs.has(file_name(program)));
        if !found.is_empty() {
            let list = self.programs.list_of(submitter, reruns.job, true).await;
            found.retain(|it| list.of_commands.contains(file_name(it)) || list.of_shell.contains(file_name(it)));
        }

        let home = &self.dirs_seen(&inputs.dirs).home;
        let ask = |path: String| async move {
            let typed = match Path::new(&path).strip_prefix(home) {
                Ok(below) if inputs.dirs.is_nested() => format!("~/{}", below.display()),
                _ => path.clone(),
            };
            self.programs.has_user_path(submitter, &typed).await.then_some(path)
        };
        let questions = Vec::from_iter(paths.into_iter().take(PATHS_MAX).map(ask));
        found.extend(join_all(questions).await.into_iter().flatten());
        found
    }
}
