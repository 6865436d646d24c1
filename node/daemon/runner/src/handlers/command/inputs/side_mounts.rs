//! Lets a command find what was sent at the paths that its user knows, where these lie in the command's own directories:
//! the folder of `--here` at `~/FOLDER`, and data from `/tmp` in `/tmp`. Both are mounts, because `find`, `tar` and `du`
//! would not follow a link.
//!
//! A line may rely on these paths being free. So the node watches the command's system calls, and
//! steps in before one of them fails or deletes the user's files. For the folder `~/app`:
//!
//! | the command | the node sees | and |
//! |---|---|---|
//! | `tar -C ~ -cf a.tar app` | nothing of interest | |
//! | `mkdir ~/app` | the start of a program that [needs the path](rc_node_guess::words::program_intent) | unmounts the folder |
//! | `os.mkdir(…/app)` | a failure whose message names the path | runs the command again without the mount |
//! | `git add ~/app/a` | git's message that the path is outside its repository | runs the command again, and starts it in `~/app` |
//! | `rm ~/app/a.o` | `unlink` through the mount | keeps a second name of the file, and lets the call go on |
//! | `shutil.rmtree(…/app)` | `unlink` for each file, until the folder is empty | [puts the files back](removed_files), and unmounts at `rmdir` |
//! | `find ~ -name '*.o' -delete` | listings of the home directory and the folder, then `unlink` | reports success, and deletes nothing |
//!
//! The last three rows need a *close* watch, which holds each `unlink` and `rename`. A signal can make a held call fail, so
//! a command that may run again gets that watch only in a second attempt: when its first one has lost files that the guard
//! might have spared, or could not rename across the mount. The first attempt has only changed the device's copy. A
//! [tripwire](rc_node_sandbox::file_calls::MountTripwire) shows that a command such as `rm *` has not used the mount at all.
//!
//! A device that cannot watch calls mounts the folder read-only, and has only the rule about failures.

mod folder_guard;
mod lesson_finder;
mod mount;
mod mount_point;
mod removed_files;
mod watcher;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rc_node_base::file_details::FileLink;
use rc_node_guess::errors::paths::report_of_taken_path;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::{CheckedCommand, path_below};
use rc_node_sandbox::file_calls::can_watch;
use rc_node_sandbox::{PlacedPath, ProgramChannels, SandboxTier};

use folder_guard::FolderGuard;
use lesson_finder::LessonFinder;
use mount::SideMount;
pub(crate) use mount_point::MountPoint;
use watcher::MountWatcher;

use super::data::TaskData;
use super::files::WorkDirSnapshot;
use super::folder_copy::links::without_dots;
use super::lessons::may_run_again;
use crate::handlers::command::CommandHandler;
use crate::handlers::command::supervision::rerun_alarm::RerunAlarm;
use crate::handlers::command::supervision::supervise::{CommandEnd, CommandEndCause};

/// The name of the directory for removed files, beside the command's directories or as the extension of its volume.
const REMOVED_DIR: &str = "removed";

/// The change that the next attempt of a task needs.
#[derive(Clone, PartialEq)]
pub(crate) enum MountLesson {
    /// The mount with this path for the user is left out.
    Absent(PathBuf),
    CloseWatch,
    /// The command starts in `~/FOLDER`, so that relative paths and paths from the home directory use one mount.
    StartAtHome,
}

impl MountLesson {
    /// The reason for the repetition, for people.
    fn why(&self) -> String {
        match self {
            Self::Absent(path) => format!("{} was in its way, so it runs without that path", path.display()),
            Self::CloseWatch => {
                "it may have deleted or renamed files through the home directory, so it runs with those calls watched"
                    .to_owned()
            }
            Self::StartAtHome => {
                "git has refused a path through the home directory, so the command starts there".to_owned()
            }
        }
    }
}

/// The mounts of one command. Dropping it removes their mount points.
pub(crate) struct SideMounts {
    watcher: Arc<MountWatcher>,
    is_watched: bool,
    starts_at_home: bool,
    finder: Option<Arc<LessonFinder>>,
    /// The [links to the folder's neighbours](link_neighbours).
    links: Vec<MountPoint>,
}

impl SideMounts {
    /// Adds the mounts that are left to the launch of a program.
    pub(crate) fn add_to(&self, mut channels: ProgramChannels) -> ProgramChannels {
        for mount in self.watcher.mounts().iter().filter(|mount| mount.point.is_some() && !mount.is_unmounted) {
            channels.mounts.push((mount.source.clone(), mount.seen.clone()));
            if !self.is_watched {
                channels.read_only.push(mount.seen.clone());
            } else if !self.watcher.is_close {
                channels.tripwires.push(mount.seen.clone());
            }
        }
        if self.is_watched {
            channels.watcher = Some(Arc::<MountWatcher>::clone(&self.watcher));
        }
        channels
    }

    /// The path through `~/FOLDER` of a directory of the folder, if the command has to start there.
    pub(crate) fn start_at_home(&self, dir: &Path) -> Option<PathBuf> {
        if !self.starts_at_home {
            return None;
        }

        let mounts = self.watcher.mounts();
        let folder = mounts.iter().find(|mount| mount.guard.is_some())?;
        Some(folder.seen.components().chain(dir.strip_prefix(&folder.source).ok()?.components()).collect())
    }

    /// The alarm that stops the command once it has to run again.
    pub(crate) fn rerun_alarm(&self) -> Option<RerunAlarm> {
        Some(RerunAlarm::new(Arc::<LessonFinder>::clone(self.finder.as_ref()?)))
    }

    /// The mount that a failed command has found in its way.
    fn blamed_mount(&self, ctx: &TaskContext, stderr: &str) -> Option<MountLesson> {
        let report = report_of_taken_path(stderr)?;
        let all = self.watcher.mounts();
        let mount = all.iter().find(|mount| mount.is_blamed_by(report, self.is_watched))?;
        if all.iter().any(|other| other.shown == mount.shown && other.is_unmounted) {
            return None;
        }

        ctx.output(OutputStream::Stderr, mount.absence_notice().as_bytes());
        Some(MountLesson::Absent(mount.shown.clone()))
    }
}

impl Drop for SideMounts {
    fn drop(&mut self) {
        self.links.clear();
        self.watcher.mounts().clear();
    }
}

/// Lets the folder's relative links work through the mount, too. For `data -> ../data`, the link `~/data` leads to the path
/// at which the command finds that target.
fn link_neighbours(inputs: &WorkDirSnapshot) -> Option<Vec<MountPoint>> {
    let folder = inputs.folder.as_ref().filter(|_| inputs.alias.is_some() && inputs.kept_folder_dir.is_none())?;
    let home = folder.origin.path.ancestors().nth(folder.below_home()?.iter().count())?;

    let link_to = |link: &FileLink| {
        let target = Some(link.target.to_path()).filter(|target| target.is_relative())?;
        let reached = without_dots(&folder.origin.path.join(path_below(&link.path.0)?).with_file_name("").join(target));
        let below = reached.strip_prefix(home).ok().filter(|_| !reached.starts_with(&folder.origin.path))?;
        MountPoint::link(&inputs.home_dir, below, &reached, inputs.user).ok()
    };
    Some(folder.hints.links.iter().filter_map(link_to).collect())
}

impl CommandHandler {
    /// Adds the mounts of a command that has all its directories.
    pub(crate) fn add_side_mounts(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
        mut inputs: WorkDirSnapshot,
        data: &TaskData,
    ) -> WorkDirSnapshot {
        // A view has the user's own home directory, and the folder at its place there.
        if !inputs.dirs.is_nested() || self.shelter.tier() != SandboxTier::Namespaces || inputs.view.is_some() {
            return inputs;
        }

        // A path that is taken gets no mount.
        let mut mounts = Vec::from_iter(self.folder_at_home(ctx, &inputs).and_then(Result::ok));
        for origin in data.origins(&self.shelter) {
            mounts.extend(self.data_in_tmp(ctx, &inputs, origin).into_iter().flatten());
        }
        mounts.retain(|mount| !self.was_hindered_by(ctx, &mount.shown));

        if !mounts.is_empty() {
            // A kept folder is no mere copy, and the end of an attempt does not show what it wanted of its data.
            let is_close = inputs.kept_folder_dir.is_some()
                || !mounts.iter().all(|mount| mount.guard.as_ref().is_some_and(FolderGuard::sees_listings))
                || !may_run_again(ctx, payload)
                || self.mount_lessons.has(ctx, &MountLesson::CloseWatch);
            let watcher = Arc::new(MountWatcher::new(mounts, is_close));
            let links = link_neighbours(&inputs).unwrap_or_default();
            let is_watched = can_watch(inputs.user.is_some());
            let starts_at_home = self.mount_lessons.has(ctx, &MountLesson::StartAtHome);
            let finder = (is_watched && may_run_again(ctx, payload))
                .then(|| Arc::new(LessonFinder::new(Arc::clone(&watcher), starts_at_home, &inputs)));
            inputs.side_mounts = Some(SideMounts { watcher, is_watched, starts_at_home, finder, links });
        }
        inputs
    }

    fn folder_at_home(&self, ctx: &TaskContext, inputs: &WorkDirSnapshot) -> Option<io::Result<SideMount>> {
        let folder = inputs.folder.as_ref()?;
        let below = folder.below_home()?;
        let dir = inputs.kept_folder_dir.as_deref().unwrap_or(folder.dir());
        // Removed files need a place on the folder's file system.
        let (files, removed) = match inputs.volume.as_ref().filter(|_| inputs.kept_folder_dir.is_some()) {
            Some(volume) => (volume.granted().join(dir), volume.granted().with_extension(REMOVED_DIR)),
            None => (inputs.dirs.work.join(dir), inputs.dirs.top.join(REMOVED_DIR)),
        };

        let seen = self.dirs_seen(&inputs.dirs);
        let make = || {
            let point = MountPoint::directory(&inputs.home_dir, &below, inputs.user)?;
            let above = Vec::from_iter(below.ancestors().skip(1).map(|dir| inputs.home_dir.join(dir)));
            let guard = FolderGuard::new(&files, removed, &above)?;
            let mount = SideMount::new(ctx, seen.work.join(dir), seen.home.join(&below), Path::new("~").join(&below));
            Ok(mount.at(point).of_folder(guard))
        };
        Some(make())
    }

    /// The mount in the command's temporary directory, and the one that the sandbox makes if `/tmp` is another directory.
    fn data_in_tmp(&self, ctx: &TaskContext, inputs: &WorkDirSnapshot, origin: PlacedPath) -> Option<[SideMount; 2]> {
        let below = ["/tmp", "/var/tmp"].iter().find_map(|tmp| origin.path.strip_prefix(tmp).ok())?;
        let make = if origin.is_dir { MountPoint::directory } else { MountPoint::file };
        let point = make(&inputs.dirs.tmp, below, inputs.user).ok()?;

        let mount_at = |seen| SideMount::new(ctx, origin.source.clone(), seen, origin.path.clone());
        Some([mount_at(self.dirs_seen(&inputs.dirs).tmp.join(below)).at(point), mount_at(origin.path.clone())])
    }

    /// Whether an earlier attempt has failed because of the data at this path.
    pub(crate) fn was_hindered_by(&self, ctx: &TaskContext, path: &Path) -> bool {
        self.mount_lessons.has(ctx, &MountLesson::Absent(path.to_owned()))
    }

    /// Removes the mount points before the node looks for results. Fails if the command has to run again.
    pub(crate) fn end_side_mounts(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
        inputs: &mut WorkDirSnapshot,
        ended: &Result<CommandEnd, TaskError>,
    ) -> Result<(), TaskError> {
        let Some(mounts) = inputs.side_mounts.take() else { return Ok(()) };
        let final_lesson = || {
            let end = ended.as_ref().ok().filter(|end| matches!(end.why, CommandEndCause::Exited))?;
            let stderr = may_run_again(ctx, payload).then(|| ctx.captured().1.text())?;
            let found = mounts.finder.as_ref().and_then(|finder| finder.final_lesson(&stderr));
            found.or_else(|| if end.exit.code() == 0 { None } else { mounts.blamed_mount(ctx, &stderr) })
        };
        let early_lesson = mounts.finder.as_ref().and_then(|finder| finder.early_lesson());
        let Some(lesson) = early_lesson.or_else(final_lesson) else { return Ok(()) };

        let why = lesson.why();
        self.mount_lessons.add(ctx, lesson);
        Err(self.run_again_here(ctx, why))
    }
}
