//! The outcome of the command for one file or group.

use crate::journal::JournalEntry;
use crate::notices::PendingNotice;
use crate::sent::SentCommand;
use rc_node_model::task::request::TaskRequest;
use rc_node_outcome::command_output::CommandOutput;
use rc_node_outcome::task_end::TaskRun;

/// Why the command did not succeed for a file.
#[derive(Debug)]
pub struct JobFailure {
    /// The reason, in one line.
    pub why: String,
    /// The last lines that the command wrote to standard error, and a hint.
    pub lines: String,
    /// The task itself has failed, so a retry of the task may fix the failure.
    pub has_failed_task: bool,
}

impl JobFailure {
    pub(crate) const fn new(why: String) -> Self {
        Self { why, lines: String::new(), has_failed_task: false }
    }

    /// The failure as text; `name` is the file.
    pub fn of(&self, name: &str) -> String {
        let lines = self.lines.lines().map(|line| format!("\n  {line}")).collect::<String>();
        format!("rc-node: {name} failed: {}{lines}", self.why)
    }
}

/// The outcome for a file.
#[derive(Debug, Default)]
pub struct JobOutcome {
    /// The id of its task.
    pub task: String,
    /// The output, if the command has run.
    pub output: Option<CommandOutput>,
    /// `None` if the file is done.
    pub failure: Option<JobFailure>,
    /// Notices about the differences from a loop in the local shell.
    pub notices: Vec<PendingNotice>,
    /// The entry for the journal once the output is printed.
    pub when_printed: Option<JournalEntry>,
    /// The results stay with the task, because their directory is missing.
    pub is_postponed: bool,
    /// Where and when it ran.
    pub run: Option<TaskRun>,
    /// The name of the device that ran it.
    pub device: Option<String>,
    /// The runs that were discarded and repeated.
    pub repeated: Vec<rc_node_model::reasons::Repetition>,
    /// The suspensions of all its runs.
    pub suspensions: Vec<rc_node_model::reasons::PastSuspension>,
    /// The command was left to the cluster: with its task, or else with a `request` for the batch.
    pub is_detached: bool,
    /// The request for the batch, if the command was detached without a task.
    pub request: Option<TaskRequest>,
    /// The command, if a later `attach` may have to write its results.
    pub sent: Option<Box<SentCommand>>,
    /// The command was detached, and then cancelled.
    pub is_cancelled: bool,
}

impl JobOutcome {
    pub(crate) fn failed(why: String) -> Self {
        Self { failure: Some(JobFailure::new(why)), ..Self::default() }
    }
}
