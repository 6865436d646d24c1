//! Handles *twins*: inputs that are one file for the submitter, such as the hard links `log` and `twin`.
//!
//! A command gets a copy for each, because gzip and others refuse a file with hard links. If it writes into two of those
//! copies, as `sort -o log log; date >> twin` does, each lacks the other's change. Such a command runs again with one file.
//! If it may not run again, the client merges the lines that it has added.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rc_node_handler::TaskContext;
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::directory::{FileKind, FileStatus};

use super::files::WorkDirSnapshot;
use super::lessons::may_run_again;
use crate::handlers::command::CommandHandler;
use crate::handlers::command::supervision::supervise::{CommandEnd, CommandEndCause};

/// The name of a hard link in the work directory until it replaces a copy.
const DRAFT: &str = ".rc-node-twin";

/// The lesson that a task's twins have to be hard links.
#[derive(PartialEq)]
pub(crate) struct LinkTwins;

impl CommandHandler {
    /// Takes the twins out of the payload if this attempt gets them as copies.
    pub(crate) fn take_copied_twins(&self, ctx: &TaskContext, payload: &mut CheckedCommand) -> Vec<(PathBuf, PathBuf)> {
        if payload.twins.is_empty() || self.twin_lessons.has(ctx, &LinkTwins) {
            return Vec::new();
        }
        std::mem::take(&mut payload.twins)
    }

    /// Fails if the command has to run again with hard links.
    pub(crate) fn check_twins(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
        inputs: &WorkDirSnapshot,
        ended: &Result<CommandEnd, TaskError>,
    ) -> Result<(), TaskError> {
        let has_exited = ended.as_ref().is_ok_and(|end| matches!(end.why, CommandEndCause::Exited));
        let has_hard_links = cfg!(not(target_os = "android"));
        if !(has_exited && has_hard_links && inputs.has_written_twins() && may_run_again(ctx, payload)) {
            return Ok(());
        }

        self.twin_lessons.add(ctx, LinkTwins);
        Err(self
            .run_again_here(ctx, "it has written to several names of one file, so they become hard links".to_owned()))
    }
}

impl WorkDirSnapshot {
    /// Whether the command has written into two copies of one file.
    fn has_written_twins(&self) -> bool {
        let mut written = BTreeMap::new();
        self.copied_twins.iter().any(|(path, first)| {
            let count = written.entry(first).or_insert_with(|| usize::from(self.is_written(first)));
            *count += usize::from(self.is_written(path));
            *count > 1
        })
    }

    /// Whether the command has written into an input, and has neither replaced nor removed it.
    fn is_written(&self, path: &Path) -> bool {
        let Some((copied, now)) = self.files.get(path).zip(FileStatus::at(&self.dirs.work.join(path)).ok()) else {
            return false;
        };
        !copied.is_replaced(&now) && (now.bytes, now.modified_ns) != (copied.mark.bytes, copied.mark.modified_ns)
    }

    /// Replaces the first input of each pair with a hard link of the second. A disk without hard links keeps the copy.
    pub(super) fn link_twins(&mut self, twins: &[(PathBuf, PathBuf)]) -> io::Result<()> {
        let work = &self.dirs.work;
        let is_input = |path: &Path| self.files.get(path).is_some_and(|file| file.mark.kind == FileKind::Regular);
        let twins = Vec::from_iter(twins.iter().filter(|(path, first)| is_input(path) && is_input(first)));

        let draft = work.join(DRAFT);
        for (path, first) in &twins {
            if fs::hard_link(work.join(first), &draft).is_ok() {
                drop(fs::rename(&draft, work.join(path)));
                // The draft is still there if the copy is in a read-only directory.
                drop(fs::remove_file(&draft));
            }
        }

        // Each link has changed the status of all names of its file.
        for path in twins.iter().flat_map(|(path, first)| [path, first]) {
            let Some(copied) = self.files.get_mut(path) else { continue };
            copied.mark = FileStatus::at(&work.join(path))?;
            if copied.open.is_some() {
                copied.open = Some(File::open(work.join(path))?);
            }
        }
        Ok(())
    }
}
