//! Gives a command with `--with local` the files and the variables of its user's shell.

mod written_files;

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::local_view::{FUNCTION_PREFIX, ShellState};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::{CheckedCommand, path_below};
use rc_node_model::task_types::volume::short_hash;
use rc_node_sandbox::{AccessPolicy, NESTED_WORK, ProgramChannels, ProgramSpec, SystemRoot, TASK_DIRS};
use rc_node_view::{CommandView, ViewAttempt, ViewFailure, ViewHub, ViewWait};
use rc_scheduler::{DeviceFault, RerunCause};
use tokio_util::sync::CancellationToken;

use super::files::WorkDirSnapshot;
use super::side_mounts::MountPoint;
use crate::handlers::command::confinement::home::TaskDirs;
use crate::handlers::command::supervision::supervise::{CommandEnd, CommandEndCause};
use crate::handlers::command::{CommandHandler, system};

/// Filled when the network runs.
pub(crate) type ViewSlot = Arc<OnceLock<ViewHub>>;

/// The open view of a command.
pub(crate) struct LocalView {
    pub(crate) files: CommandView,
    shell: ShellState,
}

/// Stands for the commands that probably read the same files. A mistake only costs time.
fn program_key(argv: &[String]) -> u64 {
    let program = match argv {
        [_, flag, line, ..] if flag == "-c" => line.split_whitespace().next().unwrap_or_default(),
        _ => &argv[0],
    };
    short_hash(program.as_bytes())
}

impl CommandHandler {
    /// Lets commands use `--with local`.
    #[must_use]
    pub fn with_views(self, views: Arc<OnceLock<ViewHub>>) -> Self {
        Self { views, ..self }
    }

    /// Opens the command's view, if it has one. Waits for the origin if it must.
    pub(crate) async fn open_view(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
    ) -> Result<Option<Arc<LocalView>>, TaskError> {
        let Some(view) = payload.software.view() else { return Ok(None) };
        let (Some(hub), Ok(task), true) = (self.views.get(), ctx.task().parse(), self.shelter.can_serve_roots()) else {
            let why = "--with local needs sandbox level 2, Linux 5.11 and /dev/fuse on the device";
            return Err(TaskError::new(ErrorClass::UnsupportedOperation, why));
        };

        let waiting = ctx.clone();
        let attempt = ViewAttempt {
            task,
            program: program_key(&payload.argv),
            other_workers: ctx.settings().reruns.others.iter().map(|other| other.id).collect(),
            cancel: ctx.cancel_token().clone(),
            on_wait: Box::new(move |wait| waiting.set_wait(wait.map(ViewWait::to_string).as_deref())),
        };
        let files = CommandView::new(hub, view, attempt);

        match ctx.cancel_token().run_until_cancelled(files.open()).await {
            Some(Ok(shell)) => Ok(Some(Arc::new(LocalView { files, shell }))),
            Some(Err(failure)) => Err(view_error(ctx, &files, &failure).await),
            None => Err(TaskError::stopped()),
        }
    }
}

async fn view_error(ctx: &TaskContext, files: &CommandView, failure: &ViewFailure) -> TaskError {
    let message = format!("cannot use the software of {}: {failure}", files.origin_name().await);
    if matches!(failure, ViewFailure::WorkerDisk(_)) && !ctx.settings().reruns.traits.has_outside_effects() {
        ctx.set_device_fault(Some(DeviceFault::Unable));
        return TaskError::new(ErrorClass::ResourceExhausted, message);
    }

    // The command would fail alike on all devices.
    ctx.set_device_fault(None);
    TaskError::new(ErrorClass::UnsupportedOperation, message)
}

impl WorkDirSnapshot {
    /// Makes the view the root of a sandbox, if the command has one.
    pub(crate) fn with_view(
        &self,
        ctx: &TaskContext,
        mut channels: ProgramChannels,
        access: &AccessPolicy,
        ending: &CancellationToken,
    ) -> io::Result<ProgramChannels> {
        let Some(view) = &self.view else { return Ok(channels) };
        // Programs look for their logins in the home directory.
        let work = Path::new(NESTED_WORK).join(TASK_DIRS[0]);
        channels.links.extend(self.secret_files.iter().map(|file| (view.shell.real_home.join(file), work.join(file))));

        let places = channels.places.iter().map(|place| &place.path);
        let links = channels.links.iter().map(|(path, _)| path);
        let covered = places.chain(links).chain(&access.read).chain(&access.write).cloned().collect();

        let served = SystemRoot::served(view.files.server(covered, ending.clone()));
        let mut root = super::image::with_changes(ctx, self, served)?;
        root.home = Some(view.shell.home.clone());
        root.login = view.variable("USER").filter(|name| !name.is_empty() && !name.contains([':', '\n'])).cloned();
        Ok(ProgramChannels { system: Some(root), ..channels })
    }

    /// Completes when the command has to end because of its view.
    pub(crate) async fn until_view_fails(&self) {
        match &self.view {
            Some(view) => view.files.until_failed().await,
            None => std::future::pending().await,
        }
    }
}

impl LocalView {
    pub(crate) fn home(&self) -> &Path {
        &self.shell.home
    }

    fn variable(&self, name: &str) -> Option<&String> {
        self.shell.variables.iter().find(|(own, _)| own == name).map(|(_, value)| value)
    }

    /// Lets bash start a program that is an exported function of the user's shell.
    pub(crate) fn call_function(&self, program: &mut ProgramSpec) {
        if self.variable(&format!("{FUNCTION_PREFIX}{}%%", program.program.display())).is_some() {
            let function = std::mem::replace(&mut program.program, "bash".into());
            program.args.splice(..0, ["-c".into(), r#""$@""#.into(), "bash".into(), function]);
        }
    }

    /// Puts the shell's variables before the last `kept` ones, which override them.
    pub(crate) fn add_variables(&self, program: &mut ProgramSpec, kept: usize) {
        let own = program.env.split_off(program.env.len() - kept);
        // A shell without this variable has another locale.
        program.env.retain(|(name, _)| name != system::ENCODING.0);

        let variables = self.shell.variables.iter().map(|(name, value)| (OsString::from(name), OsString::from(value)));
        program.env.extend(variables.chain(own));
    }

    /// The copy of `--here` covers a part of the view. Mounts the offered paths there that the copy lacks, such as `.venv`.
    /// The mount points last until they are dropped.
    pub(crate) fn mount_into_folder(&self, inputs: &mut WorkDirSnapshot) -> Vec<MountPoint> {
        let Some((copy, covered)) = inputs.mounted_alias() else { return Vec::new() };
        let work = &inputs.dirs.work;
        let mut points = Vec::new();
        for (offered, is_dir) in &self.shell.offered {
            let below =
                offered.strip_prefix(&covered).ok().and_then(|below| path_below(below.as_os_str().as_encoded_bytes()));
            let Some(path) = below.map(|below| copy.join(below)) else { continue };
            if work.join(&path).symlink_metadata().is_ok() {
                continue;
            }

            let make = if *is_dir { MountPoint::directory } else { MountPoint::file };
            if let Ok(point) = make(work, &path, inputs.user) {
                inputs.data_mounts.push((offered.clone(), path));
                points.push(point);
            }
        }
        points
    }

    /// Treats the files that a command has left in `~` and `/tmp` as those of any command, and names a file elsewhere.
    pub(crate) async fn collect_written_files(&self, ctx: &TaskContext, dirs: &TaskDirs) {
        let overlay = dirs.top.join(SystemRoot::OVERLAYS).join(ctx.task()).join(SystemRoot::CHANGED_FILES);
        let home = self.shell.real_home.clone();
        let dirs = dirs.clone();

        let collected = tokio::task::spawn_blocking(move || written_files::collect(&overlay, &home, &dirs));
        if let Ok(Some(path)) = collected.await {
            let notice = format!("rc-node: the command has written {}, which ends with it\n", path.display());
            ctx.output(OutputStream::Stderr, notice.as_bytes());
        }
    }

    /// Reports the private files that a command has missed. Fails if a file could not be served, or if a wait for the origin
    /// has spoiled the run: the command's own timers count that time.
    pub(crate) async fn check_end(&self, ctx: &TaskContext, ended: Option<&CommandEnd>) -> Result<(), TaskError> {
        for notice in self.files.take_notices() {
            ctx.output(OutputStream::Stderr, format!("rc-node: {notice}\n").as_bytes());
        }
        if let Some(failure) = self.files.failure() {
            return Err(view_error(ctx, &self.files, &failure).await);
        }

        let is_spoiled =
            ended.is_some_and(|end| matches!(end.why, CommandEndCause::TimerExpired | CommandEndCause::HoldsLock));
        if is_spoiled && ctx.suspension().was_held() {
            ctx.set_rerun(RerunCause::Kill.into());
            let origin = self.files.origin_name().await;
            let why = format!("the command's own timer or lock has outlasted its wait for {origin}");
            return Err(TaskError::new(ErrorClass::ResourceExhausted, why));
        }
        Ok(())
    }
}
