//! Handles *twins*: inputs that are one file for the submitter, such as the hard links `log` and `twin`.
//!
//! A command gets a copy for each, because gzip and others refuse a file with hard links. After `date | tee -a log twin`, each
//! copy lacks the line of the other, and the results look like those of a command that has rewritten both. So a command
//! that has extended two copies runs again with one file. If only that makes it fail, as it does `cp log twin`, it gets
//! the copies back.
//!
//! A command that may not run again keeps its copies. Links from its first append would stop `gzip log` and `cat twin >> log`,
//! which finish with copies.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::task::error::TaskError;
use rc_node_model::task_types::command::CheckedCommand;
use rc_node_sandbox::directory::{FileKind, FileStatus};

use super::files::WorkDirSnapshot;
use super::lessons::may_run_again;
use crate::handlers::command::CommandHandler;
use crate::handlers::command::supervision::supervise::{CommandEnd, CommandEndCause};

/// The name of a hard link in the work directory until it replaces a copy.
const DRAFT: &str = ".rc-node-twin";
const COPIES_NOTICE: &str = "rc-node: the command had a copy for each name of a file with hard links, and has extended several; \
    equal additions arrive once; `exec --here` keeps the links\n";
/// The length of the end of a file by which the node recognises that it was only extended.
const TAIL_BYTES: u64 = 4_096;

/// The finding of an attempt about the twins of its task.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum TwinLesson {
    /// It has extended several copies.
    Link,
    /// It has succeeded with copies.
    CopiesWork,
    /// It has then failed with hard links.
    KeepCopies,
}

/// The twins of an attempt that are copies.
#[derive(Default)]
pub(crate) struct CopiedTwins(BTreeMap<PathBuf, TwinGroup>);

/// The copies of one file.
struct TwinGroup {
    names: Vec<PathBuf>,
    /// The end of the file as it was sent.
    tail: Option<Vec<u8>>,
}

/// The last bytes before this position in a file.
fn tail_at(path: &Path, end: u64) -> Option<Vec<u8>> {
    let mut file = File::open(path).ok()?;
    let start = file.seek(SeekFrom::Start(end.saturating_sub(TAIL_BYTES))).ok()?;
    let mut tail = vec![0; (end - start) as usize];
    file.read_exact(&mut tail).ok().map(|()| tail)
}

impl CommandHandler {
    /// Takes the twins out of the payload if this attempt gets them as copies.
    pub(crate) fn take_copied_twins(&self, ctx: &TaskContext, payload: &mut CheckedCommand) -> Vec<(PathBuf, PathBuf)> {
        let has = |lesson| self.twin_lessons.has(ctx, &lesson);
        if payload.twins.is_empty() || has(TwinLesson::Link) && !has(TwinLesson::KeepCopies) {
            return Vec::new();
        }
        std::mem::take(&mut payload.twins)
    }

    /// Fails if the command has to run again with hard links, or without them.
    pub(crate) fn check_twins(
        &self,
        ctx: &TaskContext,
        payload: &CheckedCommand,
        inputs: &WorkDirSnapshot,
        ended: &Result<CommandEnd, TaskError>,
    ) -> Result<(), TaskError> {
        let Some(end) = ended.as_ref().ok().filter(|end| matches!(end.why, CommandEndCause::Exited)) else {
            return Ok(());
        };
        let has = |lesson| self.twin_lessons.has(ctx, &lesson);
        let has_failed = end.exit.code() != 0;

        let are_linked = !payload.twins.is_empty();
        if are_linked && has_failed && has(TwinLesson::CopiesWork) {
            self.twin_lessons.add(ctx, TwinLesson::KeepCopies);
            return Err(self.run_again_here(ctx, "it fails with hard links, so it gets copies again".to_owned()));
        }
        if !inputs.has_extended_twins() {
            return Ok(());
        }

        // Android has no hard links.
        if has(TwinLesson::KeepCopies) || cfg!(target_os = "android") || !may_run_again(ctx, payload) {
            ctx.output(OutputStream::Stderr, COPIES_NOTICE.as_bytes());
            return Ok(());
        }
        self.twin_lessons.add(ctx, TwinLesson::Link);
        if !has_failed {
            self.twin_lessons.add(ctx, TwinLesson::CopiesWork);
        }
        Err(self.run_again_here(ctx, "it has extended several names of one file, so they become hard links".to_owned()))
    }
}

impl WorkDirSnapshot {
    /// Notes the twins that are copies. Each pair has a further name of a file, and its first name.
    pub(crate) fn note_copied_twins(&mut self, twins: Vec<(PathBuf, PathBuf)>) {
        for (path, first) in twins {
            let Some(sent) = self.files.get(&first).filter(|file| file.mark.kind == FileKind::Regular) else {
                continue;
            };
            let group = self.copied_twins.0.entry(first.clone()).or_insert_with(|| TwinGroup {
                tail: tail_at(&self.dirs.work.join(&first), sent.mark.bytes),
                names: vec![first],
            });
            group.names.push(path);
        }
    }

    fn has_extended_twins(&self) -> bool {
        let extended = |group: &TwinGroup| group.names.iter().filter(|path| self.is_extended(path, group)).count();
        self.copied_twins.0.values().any(|group| extended(group) > 1)
    }

    /// Whether an input is still the same file, and has further bytes after those that it had.
    fn is_extended(&self, path: &Path, group: &TwinGroup) -> bool {
        let whole = self.dirs.work.join(path);
        let Some((copied, now)) = self.files.get(path).zip(FileStatus::at(&whole).ok()) else { return false };
        let has_grown = now.kind == FileKind::Regular && !copied.is_replaced(&now) && now.bytes > copied.mark.bytes;
        has_grown && tail_at(&whole, copied.mark.bytes) == group.tail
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
