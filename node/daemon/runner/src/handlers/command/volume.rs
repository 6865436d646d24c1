//! Gives a command its volume: waits for it, shows it in the work directory, and tells it when processes may write.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::{fs, io};

use rc_node_base::text::strip_os_error_code;
use rc_node_base::units::show_estimate;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task_error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::directory::{FileKind, OpenDirectory};
use rc_node_sandbox::removal::remove_path;
use rc_node_sandbox::{ProgramSpec, SandboxTier, TaskProcesses};
use rc_node_volumes::{VolumeLease, VolumeRegistry};
use rustix::fs::{CWD, RenameFlags, renameat, renameat_with, symlinkat};

use super::files::WorkDirSnapshot;
use super::kept_folder::KeptFolder;
use super::{CommandHandler, replica, sole_writer, system};

/// The volumes of a node, which exist only after its handlers.
pub type VolumeSlot = Arc<OnceLock<VolumeRegistry>>;

/// The volume of a running command.
#[derive(Debug)]
pub(super) struct CommandVolume {
    name: String,
    lease: VolumeLease,
    /// The path under which the system shows the files that the command has open there.
    seen: PathBuf,
    /// The work directory, and the path in it of the link to the volume; `None` if that is mounted.
    link: Option<(PathBuf, PathBuf)>,
}

fn unprovided(name: &str, cause: &str) -> TaskError {
    TaskError::new(ErrorClass::ResourceExhausted, format!("cannot provide the volume {name}: {cause}"))
}

impl CommandHandler {
    /// Lets commands have volumes.
    #[must_use]
    #[doc(hidden)]
    pub fn with_volumes(mut self, slot: VolumeSlot) -> Self {
        self.volumes = slot;
        self
    }

    /// Adds a copy of a volume's files, if the command asks for one.
    pub(super) async fn add_snapshot(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
        mut inputs: WorkDirSnapshot,
    ) -> Result<WorkDirSnapshot, TaskError> {
        let Some(wanted) = &payload.snapshot else { return Ok(inputs) };
        let Some(volumes) = self.volumes.get().filter(|_| ctx.settings().scope.may_read_volumes) else {
            ctx.set_device_fault(None);
            return Err(TaskError::new(ErrorClass::PermissionDenied, "a guest's task gets no snapshot of a volume"));
        };
        let failed = |error: io::Error| unprovided(&wanted.name, &strip_os_error_code(&error));
        let dir = inputs.dirs.work.join(&wanted.dir);
        vacate(&mut inputs, &wanted.dir).and_then(|_| fs::create_dir(&dir)).map_err(failed)?;
        system::hand_over(&dir, inputs.user).map_err(failed)?;

        let copied = ctx.cancel_token().run_until_cancelled(Box::pin(volumes.copy_files(&wanted.name, &dir))).await;
        let copy = copied.ok_or_else(TaskError::stopped)?.map_err(|cause| unprovided(&wanted.name, &cause))?;
        if let Some(age) = copy.age.map(show_estimate) {
            let notice =
                format!("rc-node: the device of {} makes no snapshot now; this one is {age} old\n", wanted.name);
            ctx.output(OutputStream::Stderr, notice.as_bytes());
        }
        inputs.data_usage.bytes = inputs.data_usage.bytes.saturating_add(copy.bytes);
        inputs.data_usage.files += copy.entries;
        inputs.snapshot_dir = Some(wanted.dir.clone());
        Ok(inputs)
    }

    /// Adds the volume of a command, if it has one, to a work directory that has its inputs. `command` is a hash of its payload.
    pub(super) async fn add_volume(
        &self,
        ctx: &TaskContext,
        (payload, command): (&CheckedCommand, u64),
        kept_folder: Option<KeptFolder>,
        mut inputs: WorkDirSnapshot,
    ) -> Result<WorkDirSnapshot, TaskError> {
        let Some(wanted) = &payload.volume else { return Ok(inputs) };
        let Some(volumes) = self.volumes.get().filter(|_| ctx.settings().scope.volume.as_ref() == Some(&wanted.name))
        else {
            ctx.set_device_fault(None);
            let why = "`volume` must be known when the task is submitted, and the task must not be a guest's";
            return Err(TaskError::new(ErrorClass::PermissionDenied, why));
        };
        let lent = volumes.lend(&wanted.name, replica::key_of(ctx).unwrap_or(ctx.task()), command, inputs.user);
        let lent = ctx.cancel_token().run_until_cancelled(lent).await.ok_or_else(TaskError::stopped)?;
        let mut lease = lent.map_err(|cause| unprovided(&wanted.name, &cause))?;

        let is_mounted = self.shelter.tier() == SandboxTier::Namespaces;
        let (mut source, path) = (self.shelter.read_seen(lease.dir()), wanted.dir.clone());
        let link = (!is_mounted && kept_folder.is_none()).then(|| (inputs.dirs.work.clone(), path.clone()));
        let work_seen = self.dirs_seen(&inputs.dirs).work;
        if let Some(folder) = kept_folder {
            lease.pause_snapshots(ctx.task()).await;
            Box::pin(folder.update(ctx, &inputs, lease.dir().to_owned(), work_seen.clone())).await?;
            source.push(&path);
            lease.part.clone_from(&path);
            inputs.alias.iter_mut().for_each(|alias| alias.below.clone_from(&path));
        }

        let aliased = inputs.alias.as_ref().and_then(|alias| alias.seen(&path));
        let seen = if is_mounted { aliased.unwrap_or_else(|| work_seen.join(&path)) } else { source.clone() };
        let place = move || place(&mut inputs, source, path, is_mounted).map(|has_hidden| (inputs, has_hidden));
        let placed = tokio::task::spawn_blocking(place).await.map_err(io::Error::other).flatten();
        let (mut inputs, has_hidden) =
            placed.map_err(|error| unprovided(&wanted.name, &strip_os_error_code(&error)))?;

        if has_hidden {
            let notice = format!("rc-node: the volume takes the place of the input {}\n", wanted.dir.display());
            ctx.output(OutputStream::Stderr, notice.as_bytes());
        }
        ctx.set_saves_on_stop(true);
        inputs.volume = Some(Arc::new(CommandVolume { name: wanted.name.clone(), lease, seen, link }));
        Ok(inputs)
    }
}

/// Makes the directories above a path, and removes the inputs there. Returns whether there were files. Blocks.
fn vacate(inputs: &mut WorkDirSnapshot, path: &Path) -> io::Result<bool> {
    inputs.make_directories(path.parent().unwrap_or(path), None)?;
    let place = inputs.dirs.work.join(path);
    let has_hidden = inputs.files.extract_if(.., |file, _| file.starts_with(path)).count() > 0;
    inputs.directories.retain(|dir, _| !dir.starts_with(path));
    if place.symlink_metadata().is_ok() {
        remove_path(&place)?;
    }
    Ok(has_hidden)
}

/// Makes a mount point or a link for the volume. Returns whether an input was there. Blocks.
fn place(inputs: &mut WorkDirSnapshot, source: PathBuf, path: PathBuf, is_mounted: bool) -> io::Result<bool> {
    let has_hidden = vacate(inputs, &path)?;
    let place = inputs.dirs.work.join(&path);
    if is_mounted {
        fs::create_dir(&place)?;
        system::set_mode(&place, 0o555)?;
        inputs.data_mounts.push((source, path.clone()));
    } else {
        std::os::unix::fs::symlink(source, place)?;
    }
    inputs.data_paths.insert(path);
    Ok(has_hidden)
}

/// Makes a directory that a command has put in the place of its link the volume. Follows no link of the command. Blocks.
fn adopt_replacement((work, path): &(PathBuf, PathBuf), volume: &Path) -> io::Result<()> {
    let (mut parents, name) = (path.parent().unwrap_or(path).iter(), path.file_name().unwrap_or_default());
    let parent = OpenDirectory::open(work).and_then(|top| parents.try_fold(top, |dir, name| dir.directory(name)));
    let is_replaced = |parent: &OpenDirectory| parent.status(name).is_ok_and(|it| it.kind == FileKind::Directory);
    let Some(parent) = parent.ok().filter(is_replaced) else { return Ok(()) };

    let earlier = volume.with_extension("earlier");
    drop(remove_path(&earlier));
    if renameat_with(&parent, name, CWD, volume, RenameFlags::EXCHANGE).is_ok() {
        renameat(&parent, name, CWD, &earlier)?;
    } else {
        // Linux before 3.15, as on a Synology NAS, and some file systems cannot do it in one step.
        fs::rename(volume, &earlier)?;
        renameat(&parent, name, CWD, volume).inspect_err(|_| drop(fs::rename(&earlier, volume)))?;
    }
    symlinkat(volume, &parent, name)?;
    remove_path(&earlier)
}

impl CommandVolume {
    /// The directory that the command may write to.
    pub(super) fn granted(&self) -> PathBuf {
        self.lease.dir().to_owned()
    }

    /// Makes a program the only writer where the sandbox cannot. Returns the lock that it has to inherit.
    pub(super) async fn exclude_others(&self, program: &mut ProgramSpec) -> Result<Option<Arc<fs::File>>, TaskError> {
        if TaskProcesses::are_visible() {
            return Ok(None);
        }
        let path = self.lease.dir().with_extension("lock");
        program.env.push((sole_writer::LOCK_VARIABLE.into(), path.clone().into()));
        let lock = tokio::task::spawn_blocking(move || sole_writer::take_over(&path)).await.map_err(io::Error::other);
        lock.flatten()
            .map(|lock| Some(Arc::new(lock)))
            .map_err(|error| unprovided(&self.name, &strip_os_error_code(&error)))
    }

    /// Processes are about to start, or to be stopped.
    pub(super) async fn pause_snapshots(&self, ctx: &TaskContext) {
        self.lease.pause_snapshots(ctx.task()).await;
    }

    /// These processes run.
    pub(super) fn resume_snapshots(&self, ctx: &TaskContext, processes: &TaskProcesses) {
        self.lease.resume_snapshots(ctx.task(), Some((processes.clone(), self.seen.clone())));
    }

    /// This task has no processes, whether or not it has had any.
    pub(super) fn forget_processes(&self, ctx: &TaskContext) {
        self.lease.resume_snapshots(ctx.task(), None);
    }

    /// A client is connected to the command.
    pub(super) async fn note_use(&self) {
        self.lease.note_use().await;
    }

    /// The last process has ended.
    pub(super) async fn processes_ended(&self, ctx: &TaskContext) -> Result<(), TaskError> {
        let (link, dir) = (self.link.clone(), self.granted());
        let adopted =
            tokio::task::spawn_blocking(move || link.map_or(Ok(()), |link| adopt_replacement(&link, &dir))).await;
        self.forget_processes(ctx);

        adopted.map_err(io::Error::other).flatten().map_err(|error| {
            let cause = strip_os_error_code(&error);
            TaskError::task(format!(
                "the command has replaced the directory of its volume, which cannot be kept: {cause}"
            ))
        })
    }

    /// Gives the volume back after the command's end.
    pub(super) async fn give_back(this: Option<Arc<Self>>) {
        if let Some(this) = this.and_then(Arc::into_inner) {
            this.lease.give_back().await;
        }
    }
}
