//! Tells the user of a program that a successful command may have lacked without any word, as in
//! `tool a 2>/dev/null | wc -l`.
//!
//! A [stub](super::stubs) sees whether the command starts its program. Where there is none, or the command may have left the
//! stubs out of its `PATH`, it is enough that the command names the program and hides errors. That guess costs only a notice.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use rc_node_base::locks::locked;
use rc_node_base::system::programs::is_listed_name;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::result::CommandResult;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{SYSTEM_DIRS, SandboxTier};

use super::unequipped;
use super::unstarted::reported_programs;
use super::witnesses::{can_have_witness, file_name};
use crate::handlers::command::CommandHandler;
use crate::handlers::command::inputs::data::TaskData;
use crate::handlers::command::inputs::files::WorkDirSnapshot;

/// Most entries of a command's directories in which its own programs are looked for.
const ENTRIES_MAX: usize = 50_000;
/// Most notices that are remembered.
const NOTICES_MAX: usize = 256;

/// The programs that a command with hidden errors names, and this device lacks.
#[derive(Default)]
pub(crate) struct SilencedPrograms {
    /// Names, absolute paths, and paths that begin with `~/`.
    programs: BTreeSet<String>,
    /// The command may change its `PATH`, and then finds no stubs.
    may_miss_stubs: bool,
    /// The directories in which the command may bring or install its programs.
    own_dirs: VecDeque<PathBuf>,
}

/// The programs that users have been told about, each with its audience; the latest first.
#[derive(Default)]
pub(crate) struct LackNotices(Mutex<VecDeque<(u64, String)>>);

impl LackNotices {
    fn has(&self, ctx: &TaskContext, program: &str) -> bool {
        let audience = ctx.settings().reruns.audience;
        locked(&self.0).iter().any(|(of, name)| *of == audience && name == program)
    }

    /// Whether the user of this task has not been told about this program yet. From now on, they have.
    pub(crate) fn is_first(&self, ctx: &TaskContext, program: &str) -> bool {
        let notice = (ctx.settings().reruns.audience, program.to_owned());
        let mut notices = locked(&self.0);
        let is_first = !notices.contains(&notice);
        if is_first {
            notices.push_front(notice);
            notices.truncate(NOTICES_MAX);
        }
        is_first
    }
}

/// Returns the notice, for a caller that keeps the output.
pub(crate) fn warn_of_hidden_errors(ctx: &TaskContext, program: &str) -> String {
    let notice = format!(
        "rc-node: this device lacks `{program}`, and the command hides its errors; \
         if it needs that program, add --with local, or its package\n"
    );
    ctx.output(OutputStream::Stderr, notice.as_bytes());
    notice
}

/// Removes the programs whose names a file in these directories has. Follows no link. Blocks.
fn without_own_files(mut programs: BTreeSet<String>, mut dirs: VecDeque<PathBuf>) -> BTreeSet<String> {
    let mut budget = 0..ENTRIES_MAX;
    // Programs lie near the top, as in `venv/bin`.
    while let Some(dir) = dirs.pop_front().filter(|_| !programs.is_empty() && !budget.is_empty()) {
        for (entry, _) in dir.read_dir().into_iter().flatten().flatten().zip(&mut budget) {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                dirs.push_back(entry.path());
            } else {
                programs.retain(|program| entry.file_name() != file_name(program));
            }
        }
    }
    programs
}

impl CommandHandler {
    pub(crate) fn silenced_programs(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        (inputs, data): (&WorkDirSnapshot, &TaskData),
        has_software: impl Fn(&str) -> bool,
    ) -> SilencedPrograms {
        let needs = unequipped::named_in(command, inputs);
        if !needs.hides_errors {
            return SilencedPrograms::default();
        }

        let optional = BTreeSet::from_iter(needs.optional());
        let is_lacked = |name: &&str| is_listed_name(name) && !optional.contains(name) && !self.programs.has(name);
        // A placeholder has seen these in an earlier command or run of the job, and may be left out since.
        let missed = self.placeholders.missed_by(ctx.settings().reruns.job);
        let names = needs.programs().chain(missed.iter().map(String::as_str));
        let mut programs = BTreeSet::from_iter(names.filter(is_lacked).map(str::to_owned));

        for path in needs.expected_paths().filter(|path| can_have_witness(path)) {
            if !self.shows_file(ctx, command, Path::new(path)) {
                // The reader of lines gives only the end of `~/bin/tool` and of `$HOME/bin/tool`.
                programs.extend([path.to_owned(), format!("~{path}")]);
            }
        }

        let is_data = |name: &str| command.data.iter().any(|data| data.path.ends_with(name));
        programs.retain(|program| !has_software(file_name(program)) && !is_data(file_name(program)));

        let mut own_dirs = VecDeque::from([inputs.dirs.top.clone()]);
        own_dirs.extend(inputs.lent_folder.iter().filter_map(|folder| Some(folder.paths().next()?.0.to_owned())));
        own_dirs.extend(inputs.volume.iter().map(|volume| volume.granted()).chain(data.granted()));

        let may_miss_stubs = needs.sets_path || command.env.iter().any(|(name, _)| name == "PATH");
        SilencedPrograms { programs, may_miss_stubs, own_dirs }
    }

    /// Whether a command finds a file of this device at an absolute path.
    fn shows_file(&self, ctx: &TaskContext, command: &CheckedCommand, path: &Path) -> bool {
        let granted = self.granted_paths(ctx, command).unwrap_or_default();
        let mut shown = SYSTEM_DIRS.into_iter().map(PathBuf::from).chain(self.software.present()).chain(granted);
        let is_shown = self.shelter.tier() == SandboxTier::Limits || shown.any(|dir| path.starts_with(dir));
        is_shown && path.is_file()
    }

    /// Names the programs that a successful command may have lacked, once for a job, unless the user learns that in another
    /// way.
    pub(crate) async fn tell_of_silenced_programs(
        &self,
        ctx: &TaskContext,
        inputs: &WorkDirSnapshot,
        result: &mut CommandResult,
    ) {
        let witnessed = inputs.witnesses.as_ref().map(|it| it.started(&inputs.dirs.tmp)).unwrap_or_default();
        let witnessed = witnessed.into_keys().filter(|program| inputs.lacked.contains(program));

        for program in witnessed.chain(self.unobserved_programs(ctx, inputs).await) {
            let name = file_name(&program);
            let names_it = |text: &str| {
                reported_programs(text).any(|it| file_name(it) == name) || text.contains(&format!("`{name}`"))
            };
            let is_reported = names_it(&result.output.stderr) || names_it(&result.output.stdout);

            if !is_reported && self.notices.is_first(ctx, name) {
                result.output.stderr.push_str(&warn_of_hidden_errors(ctx, &program));
            }
        }
    }

    /// The silenced programs of the user's shell that no stub has watched, and that the command has not brought.
    async fn unobserved_programs(&self, ctx: &TaskContext, inputs: &WorkDirSnapshot) -> BTreeSet<String> {
        let SilencedPrograms { programs, may_miss_stubs, own_dirs } = &inputs.silenced;
        let has_stub = |name: &str| {
            inputs.placeholders.as_ref().is_some_and(|placeholders| placeholders.has_kept(name))
                || inputs.witnesses.as_ref().is_some_and(|witnesses| witnesses.has(name))
        };
        let is_open =
            |program: &&String| (*may_miss_stubs || !has_stub(program)) && !self.notices.has(ctx, file_name(program));

        let open = BTreeSet::from_iter(programs.iter().filter(is_open).cloned());
        if open.is_empty() {
            return open;
        }

        let own_dirs = own_dirs.clone();
        let absent = tokio::task::spawn_blocking(move || without_own_files(open, own_dirs)).await.unwrap_or_default();
        let asked = self.only_users_programs(ctx, inputs, absent);
        ctx.cancel_token().run_until_cancelled(asked).await.unwrap_or_default()
    }
}
