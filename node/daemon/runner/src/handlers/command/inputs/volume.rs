//! Gives a command its volume: waits for it, shows it in the work directory, and tells it when processes may write.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::{fs, io};

use rc_node_base::text::strip_os_error_code;
use rc_node_base::units::show_estimate;
use rc_node_guess::words::paths::possible_file_names;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::{ProgramSpec, SandboxTier, TaskProcesses, can_alias};
use rc_node_tree::kept::{FILES_DIR, close_view, flatten};
use rc_node_volumes::{VolumeLease, VolumeRegistry};

use super::files::WorkDirSnapshot;
use super::kept_folder::KeptFolder;
use super::sole_writer;
use super::volume_parts::{VolumePart, VolumeSite, adopt_replacement, vacate};
use crate::handlers::command::diagnosis::missing::input_texts;
use crate::handlers::command::supervision::replica;
use crate::handlers::command::{CommandHandler, system};

/// The volumes of a node, which exist only after its handlers.
pub type VolumeSlot = Arc<OnceLock<VolumeRegistry>>;

/// The volume of a running command.
#[derive(Debug)]
pub(crate) struct CommandVolume {
    name: String,
    lease: VolumeLease,
    /// Its parts, each with the path under which the system shows the files that the command has open there.
    seen: Vec<(PathBuf, PathBuf)>,
    work: PathBuf,
    /// The parts for which the command has links, which it may replace.
    linked: Vec<VolumePart>,
}

fn unprovided(name: &str, cause: &str) -> TaskError {
    TaskError::new(ErrorClass::ResourceExhausted, format!("cannot provide the volume {name}: {cause}"))
}

impl CommandHandler {
    /// Lets commands have volumes.
    #[must_use]
    pub fn with_volumes(mut self, slot: VolumeSlot) -> Self {
        self.volumes = slot;
        self
    }

    /// Adds a copy of a volume's files, if the command asks for one.
    pub(crate) async fn add_snapshot(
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
        let names_inner_path = names_inner_path(payload, &inputs);
        let owner = inputs.user.map(|user| (user.uid, user.gid));
        let flattened = tokio::task::spawn_blocking(move || flatten(&dir, names_inner_path, owner)).await;
        let names =
            flattened.map_err(|_| TaskError::stopped())?.map_err(|it| unprovided(&wanted.name, &it.to_string()))?;
        if let Some(age) = copy.age.map(show_estimate) {
            let notice =
                format!("rc-node: the device of {} makes no snapshot now; this one is {age} old\n", wanted.name);
            ctx.output(OutputStream::Stderr, notice.as_bytes());
        }
        inputs.data_usage.bytes = inputs.data_usage.bytes.saturating_add(names * copy.bytes);
        inputs.data_usage.files += names * copy.entries;
        inputs.snapshot_dir = Some(wanted.dir.clone());
        Ok(inputs)
    }

    /// Adds the volume of a command, if it has one, to a work directory that has its inputs. `command` is a hash of its payload
    /// and its software.
    pub(crate) async fn add_volume(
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
        let is_mounted = self.shelter.tier() == SandboxTier::Namespaces;
        let granted = self.granted_paths(ctx, payload)?;
        let is_refused = |place: &&Path| match &inputs.image {
            _ if place.is_relative() => false,
            Some(image) => !super::image::can_cover(image, place, &granted),
            None => !(is_mounted && can_alias(place, &granted)),
        };
        if let Some(place) = wanted.parts().map(|(_, place)| place).find(is_refused) {
            ctx.set_device_fault(None);
            return Err(TaskError::invalid(format!(
                "`volume` (--volume): {} is a path of the system",
                place.display()
            )));
        }

        let keeps_folder = kept_folder.is_some();
        let lent = volumes.lend(
            &wanted.name,
            replica::key_of(ctx).unwrap_or(ctx.task()),
            (command, keeps_folder),
            inputs.user,
        );
        let lent = ctx.cancel_token().run_until_cancelled(lent).await.ok_or_else(TaskError::stopped)?;
        let lease = lent.map_err(|cause| unprovided(&wanted.name, &cause))?;

        lease.pause_snapshots(ctx.task()).await;

        let work_seen = self.dirs_seen(&inputs.dirs).work;
        if let Some(folder) = kept_folder {
            Box::pin(folder.update(ctx, &inputs, lease.dir().to_owned(), work_seen.clone())).await?;
            inputs.alias.iter_mut().for_each(|alias| alias.below.clone_from(&wanted.dir));
        }

        let dir = lease.dir().to_owned();
        let mut site = VolumeSite { seen: self.shelter.read_seen(&dir), dir, is_mounted, hidden: Vec::new() };
        let named = wanted.clone();
        let names_inner_path = !keeps_folder && names_inner_path(payload, &inputs);
        let place = move || {
            let parts = match keeps_folder {
                true => site.place_folder(&mut inputs)?,
                false => site.place_parts(&mut inputs, &named, names_inner_path)?,
            };
            Ok((inputs, site, parts))
        };
        let placed = tokio::task::spawn_blocking(place).await.map_err(io::Error::other).flatten();
        let (mut inputs, site, parts) =
            placed.map_err(|error| unprovided(&wanted.name, &strip_os_error_code(&error)))?;
        for input in site.hidden {
            let notice = format!("rc-node: the volume takes the place of the input {}\n", input.display());
            ctx.output(OutputStream::Stderr, notice.as_bytes());
        }

        let mut seen = vec![(PathBuf::new(), site.seen)];
        if is_mounted {
            for VolumePart { inner, place } in parts.iter() {
                let aliased = inputs.alias.as_ref().and_then(|alias| alias.seen(place));
                let plain =
                    place.strip_prefix("..").map_or_else(|_| work_seen.join(place), |it| work_seen.with_file_name(it));
                let real = |path: PathBuf| inputs.image.as_ref().map(|image| image.real_path(&path)).unwrap_or(path);
                seen.extend(aliased.into_iter().chain([plain]).map(real).map(|path| (inner.clone(), path)));
            }
        }
        let linked = if is_mounted || keeps_folder { Vec::new() } else { parts };
        let work = inputs.dirs.work.clone();
        ctx.set_saves_on_stop(true);
        inputs.volume = Some(Arc::new(CommandVolume { name: wanted.name.clone(), lease, seen, work, linked }));
        Ok(inputs)
    }
}

/// Whether a command, or a file that it names, has the path of a kept folder inside its volume. Stored schedules
/// may have it.
fn names_inner_path(payload: &CheckedCommand, inputs: &WorkDirSnapshot) -> bool {
    let words = possible_file_names(&payload.argv).map(str::to_owned);
    let scripts = input_texts(inputs, &words.collect());
    let mut texts = payload.argv.iter().chain(payload.env.iter().map(|(_, value)| value)).chain(&scripts);
    texts.any(|text| text.contains(FILES_DIR)) || payload.cwd.iter().flatten().any(|name| name == FILES_DIR)
}

impl CommandVolume {
    /// The directory that the command may write to.
    pub(crate) fn granted(&self) -> PathBuf {
        self.lease.dir().to_owned()
    }

    /// Makes a program the only writer where the sandbox cannot. Returns the lock that it has to inherit.
    pub(crate) async fn exclude_others(&self, program: &mut ProgramSpec) -> Result<Option<Arc<fs::File>>, TaskError> {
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
    pub(crate) async fn pause_snapshots(&self, ctx: &TaskContext) {
        self.lease.pause_snapshots(ctx.task()).await;
    }

    /// These processes run.
    pub(crate) fn resume_snapshots(&self, ctx: &TaskContext, processes: &TaskProcesses) {
        self.lease.resume_snapshots(ctx.task(), Some((processes.clone(), self.seen.clone())));
    }

    /// This task has no processes, whether or not it has had any.
    pub(crate) fn forget_processes(&self, ctx: &TaskContext) {
        self.lease.resume_snapshots(ctx.task(), None);
    }

    /// A client is connected to the command.
    pub(crate) async fn note_use(&self) {
        self.lease.note_use().await;
    }

    /// The last process has ended.
    pub(crate) async fn processes_ended(&self, ctx: &TaskContext) -> Result<(), TaskError> {
        let work = self.work.clone();
        let dir = self.granted();
        let linked = self.linked.clone();
        let adopt = move || linked.iter().try_for_each(|part| adopt_replacement(&work, &dir, part));
        let adopted = tokio::task::spawn_blocking(adopt).await;
        self.forget_processes(ctx);

        adopted.map_err(io::Error::other).flatten().map_err(|error| {
            let cause = strip_os_error_code(&error);
            TaskError::task(format!(
                "the command has replaced the directory of its volume, which cannot be kept: {cause}"
            ))
        })
    }

    /// Gives the volume back after the command's end.
    pub(crate) async fn give_back(this: Option<Arc<Self>>, has_failed: bool) {
        if let Some(this) = this.and_then(Arc::into_inner) {
            // The next command tries again.
            drop(close_view(this.lease.dir()));
            this.lease.give_back(has_failed).await;
        }
    }
}
