//! Notices that a command starts a program which this device lacks. `tool a 2>/dev/null | wc -l` succeeds without `tool`,
//! but with a wrong result.
//!
//! The command's `PATH` ends with a [stub](super::stubs) for each missing program of the user's shell. An attempt that starts
//! such a *placeholder* never counts: the command runs again on a device with the program, or else here without that
//! placeholder.
//!
//! Output that the user has cannot be taken back. No output leaves after the start of a placeholder, so the client can
//! continue it with the next run's. That is only worth it for a program that the next run will have. So a single command
//! reaches the directory through a link, which leads only to those placeholders once its standard output begins to leave.
//! A command of a job keeps all, because the job's results come later. With a reader, a command goes on without its
//! optional programs.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use rc_node_base::locks::locked;
use rc_node_base::system::programs::is_listed_name;
use rc_node_guess::errors::missing_program;
use rc_node_guess::words::programs::ShellNeeds;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::stop_notice;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{AccessPolicy, ProgramSpec, Sandbox};
use rc_scheduler::RerunCause;
use tokio_util::sync::CancellationToken;

use super::stubs::{self, StubDir, StubDirs, StubKind};
use super::unequipped;
use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::{CommandHandler, system};
use crate::programs::{ProgramList, ProgramSurvey};

/// The link to the placeholders, beside the directories of a single command.
const LINK: &str = "programs";
/// Delays the first output of such a command, so that a run which stops right after a heading prints nothing.
const OUTPUT_DELAY: Duration = Duration::from_millis(300);
/// Most pairs of a job and a program that are remembered.
const LESSONS_MAX: usize = 256;
/// How long a command may go on in vain after it has started a placeholder.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// The placeholders of one command.
#[derive(Clone)]
pub(crate) struct CommandPlaceholders {
    dir: Arc<StubDir>,
    top: PathBuf,
    tmp: PathBuf,
    ctx: TaskContext,
    /// The programs whose failure the command ignores.
    optional: Arc<BTreeSet<String>>,
    /// Set when the first of those is started: whether the user had output by then.
    was_read: Arc<OnceLock<bool>>,
    /// The programs whose presence the command tests.
    probed: Arc<BTreeSet<String>>,
    /// The programs with placeholders that a detached command names, if nobody would see that they are missing.
    silenced: Arc<[String]>,
    /// Knows the programs of the other devices. `None` if the next run finds all programs on this device.
    survey: Option<Arc<ProgramSurvey>>,
    /// The directory as the command sees it.
    dir_seen: Arc<OnceLock<PathBuf>>,
    /// Set with the first output that the user gets: the placeholders that stay.
    lasting: Arc<OnceLock<BTreeSet<String>>>,
    /// Is locked while the first standard output is delayed.
    delay: Arc<tokio::sync::Mutex<()>>,
    /// Ends that delay when an error follows, so that the two streams keep their order.
    end_delay: CancellationToken,
}

/// The directories of this device, and the programs that commands have missed here.
#[derive(Default)]
pub(crate) struct PlaceholderStore {
    dirs: StubDirs,
    missed: Mutex<VecDeque<(u64, String)>>,
}

impl PlaceholderStore {
    /// Remembers that a command of this job has started a missing program.
    pub(crate) fn note_missed(&self, job: u64, name: &str) {
        let mut missed = locked(&self.missed);
        missed.retain(|known| known.0 != job || known.1 != name);
        missed.push_front((job, name.to_owned()));
        missed.truncate(LESSONS_MAX);
    }

    /// The missing programs that commands of this job have started.
    pub(crate) fn missed_by(&self, job: u64) -> BTreeSet<String> {
        locked(&self.missed).iter().filter(|(of, _)| *of == job).map(|(_, name)| name.clone()).collect()
    }
}

impl std::fmt::Debug for CommandPlaceholders {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.dir.fmt(f)
    }
}

impl CommandPlaceholders {
    fn new(dir: Arc<StubDir>, ctx: &TaskContext, needs: &ShellNeeds, dirs: &TaskDirs) -> Self {
        let optional = BTreeSet::from_iter(needs.optional().map(str::to_owned));
        let is_unchecked = needs.hides_errors && !ctx.settings().reruns.is_streamed;
        let named = needs.programs().chain(needs.probed.iter().map(String::as_str));
        let silenced = named.filter(|name| is_unchecked && dir.names.contains(*name) && !optional.contains(*name));
        let silenced = silenced.map(str::to_owned).collect();

        Self {
            dir,
            top: dirs.top.clone(),
            tmp: dirs.tmp.clone(),
            ctx: ctx.clone(),
            optional: Arc::new(optional),
            was_read: Arc::default(),
            probed: Arc::new(needs.probed.clone()),
            silenced,
            survey: None,
            dir_seen: Arc::default(),
            lasting: Arc::default(),
            delay: Arc::default(),
            end_delay: CancellationToken::new(),
        }
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.dir.names.contains(name)
    }

    /// Whether a placeholder has stayed until now.
    pub(super) fn has_kept(&self, name: &str) -> bool {
        self.lasting.get().unwrap_or(&self.dir.names).contains(name)
    }

    fn is_streamed(&self) -> bool {
        let reruns = &self.ctx.settings().reruns;
        reruns.is_streamed || reruns.is_single && self.has_user_output()
    }

    fn has_user_output(&self) -> bool {
        self.ctx.is_output_read() && !self.ctx.captured().0.bytes.is_empty()
    }

    /// Lets a program find the placeholders. `seen` are its directories as it sees them.
    pub(crate) fn add_to(
        &self,
        program: &mut ProgramSpec,
        hold: &mut AccessPolicy,
        sandbox: &Sandbox,
        seen: &TaskDirs,
    ) {
        let mut dir_seen = sandbox.read_seen(self.dir.path());
        if self.ctx.settings().reruns.is_single {
            // On a full disk, the command runs without placeholders.
            let _ = self.set_link(&dir_seen);
            self.dir_seen.get_or_init(|| dir_seen.clone());
            dir_seen = seen.top.join(LINK);
        }

        self.dir.add_to(program, hold, dir_seen, seen);
    }

    /// Makes or replaces the link, in a directory that is otherwise read-only.
    fn set_link(&self, target: &Path) -> io::Result<()> {
        let permissions = self.top.metadata()?.permissions();
        system::set_mode(&self.top, 0o711)?;

        // The command may look for a program at any moment, so the link is replaced in one step.
        let link = self.top.join(LINK);
        let next = link.with_extension("next");
        let made = system::symlink(target.as_os_str().as_encoded_bytes(), &next);
        let made = made.and_then(|()| std::fs::rename(next, link));
        std::fs::set_permissions(&self.top, permissions).and(made)
    }

    /// Completes when output may leave; hold the result until it has. `ended` says that the command has ended.
    pub(crate) async fn before_output(
        &self,
        stream: OutputStream,
        ended: &CancellationToken,
    ) -> Option<tokio::sync::MutexGuard<'_, ()>> {
        if stream == OutputStream::Stderr {
            if self.delay.try_lock().is_err() {
                self.end_delay.cancel();
                drop(self.delay.lock().await);
            }
            return None;
        }
        if self.lasting.get().is_some() || !self.is_streamed() {
            return None;
        }

        let delay = self.delay.lock().await;
        let narrow = async {
            self.end_delay.run_until_cancelled(tokio::time::sleep(OUTPUT_DELAY)).await;
            self.narrow().await;
        };
        ended.run_until_cancelled(narrow).await;
        Some(delay)
    }

    /// Withdraws the placeholders for which another run would not be worth it: no device has the program, or the command
    /// only uses it if it is there.
    async fn narrow(&self) {
        let reruns = &self.ctx.settings().reruns;
        let mut lasting = self.dir.names.clone();
        if let Some(survey) = &self.survey {
            let others = reruns.permitted(RerunCause::Placeholder);
            let lists = join_all(others.into_iter().map(|device| survey.list_of(device, reruns.job, true))).await;
            let is_offered = |name: &String| lists.iter().any(|list| list.of_commands.contains(name));
            lasting.retain(|name| is_offered(name) && !self.probed.contains(name));
        }

        let dir = Arc::clone(&self.dir);
        let names = lasting.clone();
        let subset = tokio::task::spawn_blocking(move || dir.subset(&names)).await;
        let is_narrowed = match (subset, self.dir_seen.get()) {
            (Ok(Ok(subset)), Some(dir_seen)) => self.set_link(&dir_seen.join(subset)).is_ok(),
            _ => false,
        };

        let lasting = if is_narrowed { lasting } else { self.dir.names.clone() };
        let silenced = self.silenced.iter().find(|name| !lasting.contains(*name));
        if self.lasting.set(lasting).is_ok()
            && self.started().is_none()
            && let Some(name) = silenced
        {
            super::silenced::warn_of_hidden_errors(&self.ctx, name);
        }
    }

    /// Tells the readers of a single command that its output ends at this placeholder, and is valid up to there.
    pub(crate) fn tell_of_stop(&self, program: &str) {
        if self.ctx.settings().reruns.is_single && !self.ctx.captured().0.bytes.is_empty() {
            self.ctx.output(OutputStream::Stderr, stop_notice::about(program).as_bytes());
        }
    }

    /// The program of a withdrawn placeholder that a command reports as a missing file, as `make` and Python do.
    pub(crate) fn reported_in<'a>(&self, stderr: &'a str) -> Option<&'a str> {
        if !self.is_streamed() {
            return None;
        }
        missing_program::unfound_names(stderr).find(|name| self.has(name))
    }

    /// The program of a withdrawn placeholder that a shell reports as missing.
    pub(crate) fn missed_by_shell<'a>(&self, stderr: &'a str) -> Option<&'a str> {
        if !self.is_streamed() {
            return None;
        }
        stderr.lines().filter_map(missing_program::reported).find(|name| self.has(name))
    }

    /// The first placeholder that ends the attempt.
    pub(crate) fn started(&self) -> Option<&str> {
        let name = stubs::started_placeholders(&self.tmp).into_iter().find(|name| !self.goes_on_without(name))?;
        self.dir.names.get(&name).map(String::as_str)
    }

    fn goes_on_without(&self, name: &str) -> bool {
        self.optional.contains(name) && *self.was_read.get_or_init(|| self.has_user_output())
    }

    /// Completes once the command has started one; never without placeholders.
    pub(crate) async fn until_started(this: Option<&Self>) {
        let Some(this) = this else { return std::future::pending().await };
        while this.started().is_none() {
            // The user may begin to read the output of a detached command at any time.
            if !this.ctx.settings().reruns.is_streamed && this.lasting.get().is_none() && this.is_streamed() {
                this.narrow().await;
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }
}

impl CommandHandler {
    /// The placeholders for a command; `None` if it must not run again, or if the device lacks nothing.
    pub(crate) async fn placeholders(
        &self,
        ctx: &TaskContext,
        command: &CheckedCommand,
        inputs: &WorkDirSnapshot,
    ) -> Option<CommandPlaceholders> {
        let scope = &ctx.settings().scope;
        let reruns = &ctx.settings().reruns;
        let submitter = reruns.submitter.filter(|_| may_get_placeholders(ctx, command))?;
        let others = reruns.permitted(RerunCause::Placeholder);
        let has_fallback = reruns.permits_here(RerunCause::Fallback);
        // A script that chooses among programs must not choose one that vanishes with its output, and that no device has.
        let may_be_misled = reruns.is_single && !unequipped::named_in(command, inputs).probed.is_empty();
        let allows_all = !reruns.has_named_devices && !may_be_misled;
        if others.is_empty() && !(has_fallback && allows_all) {
            return None;
        }

        let own = self.programs.own_list();
        let wanted = match reruns.programs_version.and_then(|version| self.programs.known_list(submitter, version)) {
            Some(known) => known,
            None => self.programs.list_of(submitter, reruns.job, false).await,
        };
        let is_helping =
            !wanted.of_commands.is_empty() && (wanted.version == own.version || others.contains(&submitter));
        let asked = others.iter().filter(|_| !is_helping || !has_fallback);
        let is_optional = has_fallback && !wanted.of_shell.is_empty();
        let offered = join_all(asked.map(|device| self.programs.list_of(*device, reruns.job, is_optional))).await;

        // The start of a missing main program fails anyway.
        let mut left_out = BTreeSet::from_iter(command.argv.first().filter(|it| !self.programs.has(it)).cloned());
        for name in self.placeholders.missed_by(reruns.job) {
            if self.devices_with(&name, &others).await.is_empty() {
                left_out.insert(name);
            }
        }
        if !reruns.allows_all_placeholders() {
            let probed = unequipped::named_in(command, inputs).probed;
            left_out.extend(probed.into_iter().filter(|name| !self.programs.has(name)));
        }

        let versions = Vec::from_iter([&own, &wanted].into_iter().chain(&offered).map(|list| list.version));
        let key = format!("{:?}", (versions, &left_out, scope.is_for_guest, is_helping, has_fallback, allows_all));
        let is_offered = |name: &String| offered.iter().any(|list: &Arc<ProgramList>| list.of_commands.contains(name));
        let may_fall_back =
            |name: &String| has_fallback && (allows_all || is_helping && wanted.of_commands.contains(name));
        let of_others = offered.iter().filter(|_| !is_helping).flat_map(|list| &list.of_commands);
        let names =
            wanted.of_commands.iter().chain(wanted.of_shell.iter().filter(|_| !scope.is_for_guest)).chain(of_others);
        let names = names.filter(|name| !own.of_commands.contains(*name) && !left_out.contains(*name));
        let names = names.filter(|it| is_listed_name(it) && (may_fall_back(it) || is_offered(it)));

        let placeholders = self.placeholders_for(ctx, (command, inputs), key, || names.cloned().collect()).await?;
        Some(CommandPlaceholders { survey: Some(Arc::clone(&self.programs)), ..placeholders })
    }

    /// Placeholders with these names, which all stay after the first output. Equal keys stand for equal names.
    pub(crate) async fn placeholders_for(
        &self,
        ctx: &TaskContext,
        (command, inputs): (&CheckedCommand, &WorkDirSnapshot),
        key: String,
        names: impl FnOnce() -> BTreeSet<String>,
    ) -> Option<CommandPlaceholders> {
        let dir = self.placeholders.dirs.get(self.stub_recipe(StubKind::Placeholder)?, key, names).await?;
        Some(CommandPlaceholders::new(dir, ctx, &unequipped::named_in(command, inputs), &inputs.dirs))
    }
}

/// Whether a command would find placeholders, and could start anew after one.
pub(crate) fn may_get_placeholders(ctx: &TaskContext, command: &CheckedCommand) -> bool {
    // A checkpoint or a volume would keep what the attempt has done without its program.
    let keeps_state = command.checkpoint.is_some() || command.volume.is_some();
    let has_own_path = command.env.iter().any(|(name, _)| name == "PATH");
    let is_excluded = cfg!(windows) || keeps_state || has_own_path || ctx.settings().scope.has_single_directory;
    let reruns = &ctx.settings().reruns;
    !is_excluded && command.may_move() && reruns.may_get_placeholders && reruns.submitter.is_some()
}
