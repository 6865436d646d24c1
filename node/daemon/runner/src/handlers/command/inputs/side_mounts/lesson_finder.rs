//! Finds out that a command has to run again with a close watch, or from `~/FOLDER`.
//!
//! In `find ~ -name '*.tmp' -delete; ls | wc -l`, the first attempt loses files that a close watch would have spared, so its
//! count is wrong. The finder looks before each piece of output, and the user gets only the count of the second attempt.
//! Output waits while the finder cannot tell yet.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use rc_node_base::locks::locked;
use rc_node_guess::errors::paths::{refused_by_git, report_of_taken_path, reports_mount_error};
use rc_node_handler::OutputStream;

use super::MountLesson;
use super::folder_guard::FolderGuard;
use super::watcher::MountWatcher;
use crate::handlers::command::inputs::files::WorkDirSnapshot;
use crate::handlers::command::supervision::rerun_alarm::{RunJudge, RunVerdict};

/// While the command runs, each search for lost files is followed by a pause of so many times its duration.
const PAUSE_FACTOR: u32 = 10;
/// Longest time for which output waits to see whether a command fails for a mount.
const DOUBT_TIME: Duration = Duration::from_secs(5);

/// Judges an attempt whose calls are watched, and which may run again.
pub(super) struct LessonFinder {
    watcher: Arc<MountWatcher>,
    starts_at_home: bool,
    /// The inputs as the node sees them, except those that are known to be deleted through the folder's own path.
    files: Mutex<Vec<PathBuf>>,
    next_search: Mutex<Instant>,
    /// When the command has last reported that the path of a mount is taken.
    blamed_at: Mutex<Option<Instant>>,
    /// The lesson for which the attempt was stopped.
    early_lesson: OnceLock<MountLesson>,
}

impl LessonFinder {
    pub(super) fn new(watcher: Arc<MountWatcher>, starts_at_home: bool, inputs: &WorkDirSnapshot) -> Self {
        let files = inputs.files.keys().map(|path| inputs.dirs.work.join(path)).collect();
        Self {
            watcher,
            starts_at_home,
            files: Mutex::new(files),
            next_search: Mutex::new(Instant::now()),
            blamed_at: Mutex::default(),
            early_lesson: OnceLock::new(),
        }
    }

    pub(super) fn early_lesson(&self) -> Option<MountLesson> {
        self.early_lesson.get().cloned()
    }

    /// The lesson of a command that has exited with this error output.
    pub(super) fn final_lesson(&self, stderr: &str) -> Option<MountLesson> {
        let has_lost_files = self.any_guard(FolderGuard::might_have_spared) && self.is_any_file_lost();
        self.lesson(has_lost_files, stderr)
    }

    fn lesson(&self, has_lost_files: bool, stderr: &str) -> Option<MountLesson> {
        if !self.watcher.is_close && (has_lost_files || reports_mount_error(stderr)) {
            return Some(MountLesson::CloseWatch);
        }
        (!self.starts_at_home && self.has_git_refused_folder(stderr)).then_some(MountLesson::StartAtHome)
    }

    /// Asks the guards of an attempt that has no close watch.
    fn any_guard(&self, test: fn(&mut FolderGuard) -> bool) -> bool {
        !self.watcher.is_close && self.watcher.mounts().iter_mut().any(|mount| mount.guard.as_mut().is_some_and(test))
    }

    /// Whether an input is gone, and the command may have deleted it through the mount.
    fn is_any_file_lost(&self) -> bool {
        let mut files = locked(&self.files);
        let exists = |path: &PathBuf| path.symlink_metadata().is_ok();
        if files.iter().all(exists) {
            return false;
        }
        let Some(tripwire) = self.watcher.mounts().iter_mut().find_map(|mount| mount.tripwire.take()) else {
            return true;
        };

        // The tripwire only speaks for deletions that came before its answer.
        let remaining = files.iter().filter(|path| exists(path)).cloned().collect();
        if !tripwire.is_untouched() {
            return true;
        }
        *files = remaining;
        false
    }

    /// Judges the run by its lost files. The pauses between searches keep a command with many files and much output fast.
    fn judge_losses(&self, is_urgent: bool) -> RunVerdict {
        if !self.any_guard(FolderGuard::might_have_spared) {
            return RunVerdict::Sound;
        }

        let began = Instant::now();
        let mut next_search = locked(&self.next_search);
        if began < *next_search && !is_urgent {
            return RunVerdict::Undecided;
        }

        let is_lost = self.is_any_file_lost();
        *next_search = began + began.elapsed() * (PAUSE_FACTOR + 1);
        if !is_lost {
            return RunVerdict::Sound;
        }

        // A folder that is only empty may be filled again.
        if !is_urgent && !self.any_guard(FolderGuard::is_clearing_out) {
            RunVerdict::Undecided
        } else {
            RunVerdict::Spoiled
        }
    }

    /// Whether this piece, or a recent one, reports a mount in the command's way. If the command fails now, it runs again,
    /// and its words about that failure are wrong.
    fn is_mount_blamed(&self, piece: &str) -> bool {
        let mut blamed_at = locked(&self.blamed_at);
        if let Some(report) = report_of_taken_path(piece)
            && self.watcher.mounts().iter().any(|mount| !mount.is_unmounted && mount.is_blamed_by(report, true))
        {
            *blamed_at = Some(Instant::now());
        }
        blamed_at.is_some_and(|time| time.elapsed() < DOUBT_TIME)
    }

    /// Whether git has refused a path through `~/FOLDER`, because the command has started at the folder's other path.
    fn has_git_refused_folder(&self, stderr: &str) -> bool {
        let mounts = self.watcher.mounts();
        let folder = mounts.iter().find(|mount| mount.guard.is_some() && !mount.is_unmounted);
        folder.is_some_and(|folder| refused_by_git(stderr).any(|path| folder.is_blamed_by(path, false)))
    }
}

impl RunJudge for LessonFinder {
    fn judge(&self, stream: OutputStream, piece: &str, is_urgent: bool) -> RunVerdict {
        let by_losses = self.judge_losses(is_urgent);
        let stderr = if stream == OutputStream::Stderr { piece } else { "" };
        if let Some(lesson) = self.lesson(by_losses == RunVerdict::Spoiled, stderr) {
            self.early_lesson.get_or_init(|| lesson);
            return RunVerdict::Spoiled;
        }

        if self.is_mount_blamed(piece) && !is_urgent { RunVerdict::Undecided } else { by_losses }
    }
}
