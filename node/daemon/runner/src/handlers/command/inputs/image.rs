//! Starts a command as its container image says: with its entrypoint and directory, and with its files in a new volume.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rc_node_base::text::strip_os_error_code;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::serve::ServeOptions;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_packages::image_name::ENTRYPOINT;
use rc_node_sandbox::removal::remove_path;
use rc_node_sandbox::{NESTED_WORK, SystemRoot};
use rc_node_software::InstalledImage;

use super::files::WorkDirSnapshot;
use crate::handlers::command::supervision::replica;
use crate::handlers::command::system;

/// The directories of an image that a command gets in place of its task's.
pub(crate) struct ImageDirs {
    pub(crate) start: Option<PathBuf>,
    pub(crate) home: Option<PathBuf>,
    /// The command is the user's own, and not the image's entrypoint.
    pub(crate) are_optional: bool,
}

/// Puts the entrypoint into a command that asks for it, and chooses the command's directories.
pub(crate) fn apply(
    ctx: &TaskContext,
    image: &InstalledImage,
    payload: &mut CheckedCommand,
) -> Result<ImageDirs, TaskError> {
    let refused = |why: String| {
        ctx.set_device_fault(None);
        Err(TaskError::invalid(why))
    };
    let arguments = match &payload.argv[..] {
        [first, rest @ ..] if first == ENTRYPOINT => Some(rest),
        all => Some(all).filter(|all| all.first().is_some_and(|first| first.starts_with('-'))),
    };
    // Arguments name the files of the task.
    let has_files = !(payload.input_files.is_empty() && payload.output_globs.is_empty()) || has_data_inside(payload);
    let stays = |arguments: &[String]| match payload.folder {
        Some(_) => !arguments.is_empty(),
        None => payload.cwd.is_some() || (has_files && !arguments.is_empty()),
    };
    let start = arguments.filter(|it| !stays(it)).map(|_| image.settings.directory());
    if let Some(arguments) = arguments {
        payload.argv = image.settings.command(arguments);
    }

    let Some(program) = payload.argv.first() else {
        return refused("the image has no entrypoint; write a command after --".to_owned());
    };
    if let Some(manager) = service_manager(image, program.as_ref()) {
        return refused(format!(
            "the image starts {manager}, which needs several users and process id 1; write the command of its program after --"
        ));
    }

    if replica::key_of(ctx).is_some() {
        warn_of_volumes(ctx, image, payload);
        if ServeOptions::of_variables(&payload.env).image_defaults && !uses_work_dir(payload) {
            return Ok(ImageDirs { are_optional: start.is_none(), ..default_dirs(image, payload)? });
        }
    }
    Ok(ImageDirs { start, home: None, are_optional: false })
}

fn has_data_inside(payload: &CheckedCommand) -> bool {
    payload.data.iter().any(|data| !data.path.has_root())
}

/// Whether a service has anything in its work directory. Its command may name that by a relative path, or below `~`.
fn uses_work_dir(payload: &CheckedCommand) -> bool {
    let mut volume_dirs = payload.volume.iter().chain(&payload.snapshot).flat_map(|volume| volume.dirs());

    payload.folder.is_some()
        || payload.input_archive.is_some()
        || !payload.input_files.is_empty()
        || !payload.input_trees.is_empty()
        || !payload.directories.is_empty()
        || !payload.links.is_empty()
        || has_data_inside(payload)
        || payload.secrets.iter().any(|secret| secret.file.is_some())
        || volume_dirs.any(|dir| dir.is_relative())
}

/// The directories that `docker run` would give a command.
fn default_dirs(image: &InstalledImage, payload: &CheckedCommand) -> Result<ImageDirs, TaskError> {
    let home = image.home().map_err(|error| {
        let message = format!("cannot read the image's /etc/passwd: {}", strip_os_error_code(&error));
        TaskError::new(ErrorClass::ResourceExhausted, message)
    })?;
    let start = payload.cwd.is_none().then(|| image.settings.directory());
    Ok(ImageDirs { start, home: Some(home), are_optional: false })
}

fn service_manager(image: &InstalledImage, program: &Path) -> Option<&'static str> {
    let has_s6 = || ["/package/admin/s6-overlay", "/etc/s6/init"].iter().any(|dir| image.has_entries(dir.as_ref()));
    match image.real_path(program) {
        real if real.ends_with("systemd/systemd") => Some("systemd"),
        _ => (program == "/init" && has_s6()).then_some("s6-overlay"),
    }
}

fn warn_of_volumes(ctx: &TaskContext, image: &InstalledImage, payload: &CheckedCommand) {
    let places = payload.volume.iter().flat_map(|volume| volume.parts()).filter(|(_, place)| place.has_root());
    let kept = Vec::from_iter(places.map(|(_, place)| image.real_path(place)));
    for dir in image.settings.volumes().filter(|dir| !kept.iter().any(|kept| image.real_path(dir).starts_with(kept))) {
        let notice =
            format!("rc-node: the image has its data in {0}; to keep that, add --volume NAME:{0}\n", dir.display());
        ctx.output(OutputStream::Stderr, notice.as_bytes());
    }
}

/// Gives a system the directory for the changes of a task, which lasts as long as the work directory.
pub(crate) fn with_changes(
    ctx: &TaskContext,
    inputs: &WorkDirSnapshot,
    mut root: SystemRoot,
) -> io::Result<SystemRoot> {
    let top = &inputs.dirs.top;
    let all = top.join(SystemRoot::OVERLAYS);
    let mode = top.metadata()?.mode();
    if !all.exists() {
        system::set_mode(top, mode | 0o200)?;
        fs::create_dir(&all).and_then(|()| system::set_mode(&all, 0o711))?;
        system::set_mode(top, mode)?;
    }
    system::directory_builder(0o700).recursive(true).create(all.join(ctx.task()))?;
    system::hand_over(&all.join(ctx.task()), inputs.user)?;

    root.home = inputs.home_in_image();
    Ok(root.with_overlay(ctx.task()))
}

/// Whether a volume can be mounted at an absolute path of an image.
pub(crate) fn can_cover(image: &InstalledImage, place: &Path, granted: &[PathBuf]) -> bool {
    let real = image.real_path(place);
    let mut taken = ["/task", "/dev", "/proc", "/sys", "/etc/hosts"]
        .map(Path::new)
        .into_iter()
        .chain(granted.iter().map(PathBuf::as_path));
    !image.has_file(place)
        && !real.to_string_lossy().starts_with(NESTED_WORK)
        && !taken.any(|other| other.starts_with(&real) || real.starts_with(other))
}

/// Gives an empty directory of the volume at `top` the files that the image has at its `place`, all or none. Blocks.
pub(crate) fn fill_part(image: &InstalledImage, top: &Path, inner: &Path, place: &Path) -> io::Result<()> {
    let part = PathBuf::from_iter(top.iter().chain(inner));
    if place.is_relative() || !image.has_entries(place) || part.read_dir()?.next().is_some() {
        return Ok(());
    }
    let draft = top.with_extension("earlier");
    drop(remove_path(&draft));
    let copied = image.copy_directory(place, &draft).and_then(|()| {
        fs::set_permissions(&draft, part.metadata()?.permissions())?;
        #[cfg(target_os = "linux")]
        rustix::fs::syncfs(fs::File::open(&draft)?)?;
        fs::rename(&draft, &part)
    });
    copied.inspect_err(|_| drop(remove_path(&draft)))
}
