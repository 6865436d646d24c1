//! Submits a command again with a program of the user's shell that it has failed to start, as `make` and Python do with
//! programs that no line names. The failed run writes no files here, and its standard output is not printed twice.

use super::{OwnCommand, is_attended, policy};
use crate::args::CommandFlags;
use crate::describe::request;
use crate::follow::logs::{CommandRuns, PrintedLog};
use crate::prepare::programs::ProgramSupply;
use crate::session::NodePaths;
use crate::system;
use rc_node_client::prepare::{STDIN, may_have_missed_program, may_start_again_with_program};
use rc_node_model::api::ResultView;
use rc_node_model::task::request::TaskRequest;
use rc_scheduler::TaskTraits;
use std::io::{self, Seek, SeekFrom};
use std::path::Path;

/// The state that passes from one run of a command to the next.
pub(crate) struct ProgramRerun {
    /// With the programs that were added so far.
    pub(super) flags: CommandFlags,
    /// The latest run has missed a program, and the flags have it now.
    pub(super) is_due: bool,
    /// The log for the next run.
    pub(super) log: Option<PrintedLog>,
    stdin_start: Option<u64>,
}

/// The position in the standard input, if that is a file.
fn stdin_position() -> Option<u64> {
    let mut file = system::stdin().ok()?;
    if file.metadata().ok()?.is_file() { file.stream_position().ok() } else { None }
}

impl ProgramRerun {
    /// Call it before anything is read.
    pub(super) fn new(flags: CommandFlags) -> Self {
        Self { flags, is_due: false, log: None, stdin_start: stdin_position() }
    }

    fn can_read_again(&self, path: &Path) -> bool {
        if path == Path::new(STDIN) { self.stdin_start.is_some() } else { path.is_file() || path.is_dir() }
    }

    /// Whether a second run would get the same input, and repeat no effect.
    pub(super) fn is_possible(&self, task: &TaskRequest, own: OwnCommand<'_>) -> bool {
        let has_same_input = own.args.files.stdin.iter().all(|file| self.can_read_again(file.as_ref()))
            && own.spec.ins.iter().all(|input| input.source.path().is_some_and(|path| self.can_read_again(path)));
        if !has_same_input || !is_attended(own.args) || !CommandRuns::of_request(task).starts_anew {
            return false;
        }

        request::check_at(task.clone(), None)
            .is_ok_and(|task| may_start_again_with_program(&TaskTraits::of(&task.spec)))
    }

    fn rewind_stdin(&self) -> io::Result<()> {
        self.stdin_start.map_or(Ok(()), |start| system::stdin()?.seek(SeekFrom::Start(start)).map(drop))
    }

    /// Makes another run due if this one has missed a program that can go along.
    pub(super) async fn consider(&mut self, paths: &NodePaths, own: OwnCommand<'_>, view: &ResultView, output: &[u8]) {
        if !may_have_missed_program(view) {
            return;
        }

        let supply = ProgramSupply::of_flags(paths, policy(own.args), &self.flags, &own.args.task);
        let is_added = supply.for_failure(&own.args.argv, view, output, &mut self.flags).await;
        self.is_due = is_added && self.rewind_stdin().is_ok();
        if self.is_due {
            // The user has agreed to send these files.
            self.flags.yes = true;
        }
    }
}
