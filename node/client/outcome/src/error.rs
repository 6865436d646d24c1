//! Errors for the command line: what happened, why, what to do next, and the exit code for scripts.

use super::width::{prose_for_stderr, shown_lines};
use rc_node_base::text::strip_os_error_code;
use rc_node_client::FilesError;
use rc_node_client::client::{ClientError, TransferError};
use rc_node_client::describe::MapError;
use rc_node_model::api::InvalidRequest;
use rc_node_model::problem::{
    ApiProblem, ErrorCode, SECRET_NOT_FOUND, SERVICE_NOT_FOUND, SOFTWARE_NOT_FOUND, VOLUME_NOT_FOUND,
    WORK_DIR_NOT_FOUND,
};
use rc_node_table::SweepError;
use rc_node_tree::{TreeError, TreeFailure};
use std::io::Write;

/// The advice for a mistake in `--with`.
pub const SOFTWARE_HELP: &str = "see `rc-node help software`";

const FULL_DISK_HINT: &str = "free some space on this device";

/// Exit codes; `exec` also passes on the command's own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExitKind {
    /// Success.
    Ok,
    /// The operation or the task failed.
    Failed,
    /// Invalid arguments or an invalid request.
    Usage,
    /// No such task or device.
    NotFound,
    /// Not a member, or not allowed.
    NotAllowed,
    /// No node answers on this device.
    NoDaemon,
    /// The wait timed out before the task ended.
    WaitTimedOut,
    /// The task is accepted, but no device is suitable now.
    NoFit,
    /// Several ids match what was typed.
    Ambiguous,
    /// Some of several tasks failed.
    SomeFailed,
    /// `exec`: the command timed out.
    ExecTimeout,
    /// `exec`: rc-node failed, not the command.
    ExecOurs,
    /// Ctrl-C.
    Interrupted,
    /// `exec`: the reader of the output has closed it.
    BrokenPipe,
}

impl ExitKind {
    /// The process's exit code.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Ok => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::NotFound => 3,
            Self::NotAllowed => 4,
            Self::NoDaemon => 5,
            Self::WaitTimedOut => 6,
            Self::NoFit => 7,
            Self::Ambiguous => 8,
            Self::SomeFailed => 9,
            Self::ExecTimeout => 124,
            Self::ExecOurs => 125,
            Self::Interrupted => 130,
            Self::BrokenPipe => 141,
        }
    }
}

/// Spaces before the further lines of a message: the width of `error: `.
const INDENT: usize = 7;

/// An error with an explanation and a suggestion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CliError {
    /// The problem.
    pub what: String,
    /// Why; may be empty.
    pub why: String,
    /// The next step for the user; may be empty.
    pub hint: String,
    /// The exit code for scripts.
    pub exit: ExitKind,
}

impl CliError {
    /// Creates an error from its parts.
    pub fn new(exit: ExitKind, what: impl Into<String>, why: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { what: what.into(), why: why.into(), hint: hint.into(), exit }
    }

    /// Invalid arguments or an invalid request.
    pub fn usage(what: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::new(ExitKind::Usage, what, "", hint)
    }

    /// A file that cannot be read, written or created; `verb` says which.
    pub fn file(verb: &str, name: impl std::fmt::Display, error: &std::io::Error) -> Self {
        use std::io::ErrorKind;
        let (exit, hint) = match error.kind() {
            ErrorKind::NotFound => (ExitKind::Usage, "check the file's name"),
            ErrorKind::PermissionDenied => (ExitKind::Usage, "check the file's permissions"),
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => (ExitKind::Failed, FULL_DISK_HINT),
            _ => (ExitKind::Usage, ""),
        };
        Self::new(exit, format!("cannot {verb} {name}"), system_reason(error), hint)
    }

    /// Whether it is the error of a [file](Self::file) on a full disk.
    pub fn is_disk_full(&self) -> bool {
        [FULL_DISK_HINT, rc_node_client::deliver::NO_ROOM_HINT].contains(&self.hint.as_str())
    }

    /// Output that cannot be written. A closed pipe is not an error, e.g. in `rc-node ps | head`.
    pub fn output(stream: &str, error: &std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::BrokenPipe => Self::new(ExitKind::Ok, "", "", ""),
            _ => Self { exit: ExitKind::Failed, ..Self::file("write to", stream, error) },
        }
    }

    /// A failed upload or download. `local` explains a file on this side that cannot be read or written.
    pub fn transfer(error: TransferError, local: impl FnOnce(&std::io::Error) -> Self) -> Self {
        match error {
            TransferError::Node(error) => error.into(),
            TransferError::Local(error) => local(&error),
        }
    }

    /// The error as part of another message.
    pub fn in_one_line(&self) -> String {
        let parts = [self.what.as_str(), &self.why, &self.hint];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ")
    }

    /// The same error with another exit code.
    #[must_use]
    pub fn with_exit(self, exit: ExitKind) -> Self {
        Self { exit, ..self }
    }

    /// The same error with the command that starts the missing node, which may have a directory of its own.
    #[must_use]
    pub fn with_start(self, start: &str) -> Self {
        Self { hint: self.hint.replace("`rc-node start`", &format!("`{start} start`")), ..self }
    }

    /// The same error for a client that was waiting for an accepted task: if the node is gone, the hint says that the
    /// task continues.
    #[must_use]
    pub fn while_waiting(self, what: &str, again: &str) -> Self {
        if self.exit != ExitKind::NoDaemon {
            return self;
        }
        let hint = format!("{again}, here or on another device ({what} continues)");
        Self { hint, ..self }
    }

    /// The message as lines for the terminal.
    #[must_use]
    pub fn lines(&self) -> String {
        let mut text = format!("error: {}\n", self.what);
        for (label, part) in [("why", &self.why), ("try", &self.hint)] {
            if !part.is_empty() {
                let indented = part.replace('\n', &format!("\n{}", " ".repeat(INDENT)));
                text.push_str(&format!("  {label}: {indented}\n"));
            }
        }
        // The text may come from another device's task and must not control the terminal.
        shown_lines(&text)
    }

    /// Prints the message to stderr.
    pub fn print(&self) {
        if self.what.is_empty() {
            return;
        }
        // If stderr is closed, there is no other place to report to.
        let _ = std::io::stderr().write_all(prose_for_stderr(&self.lines(), INDENT).as_bytes());
    }
}

/// The system's message as a part of a sentence.
fn system_reason(error: &std::io::Error) -> String {
    let mut words = strip_os_error_code(error);
    // Names and units keep their capitals.
    if let Some(first) = words.get_mut(..1) {
        first.make_ascii_lowercase();
    }
    words
}

impl From<MapError> for CliError {
    fn from(error: MapError) -> Self {
        match error {
            MapError::Usage { what, why, hint } => Self::new(ExitKind::Usage, what, why, hint),
            MapError::File { verb, name, source } => Self::file(verb, name, &source),
        }
    }
}

impl From<rc_node_base::disks::known_disks::AbsentDisk> for CliError {
    fn from(disk: rc_node_base::disks::known_disks::AbsentDisk) -> Self {
        MapError::from(disk).into()
    }
}

impl From<FilesError> for CliError {
    fn from(error: FilesError) -> Self {
        match error {
            FilesError::Usage { what, hint } => Self::usage(what, hint),
            FilesError::File { verb, name, source } => Self::file(verb, name, &source),
            FilesError::Unconfirmed(why) => {
                let hint = "name a smaller directory, or leave files out with .rcignore; --yes sends it as it is";
                Self::new(ExitKind::Usage, "nothing was sent", why, hint)
            }
            FilesError::Failed { what, why, hint } => Self::new(ExitKind::Failed, what, why, hint),
            FilesError::Node(error) => error.into(),
        }
    }
}

impl From<TreeError> for CliError {
    fn from(error: TreeError) -> Self {
        FilesError::from(error).into()
    }
}

impl<E: Into<FilesError>> From<TreeFailure<E>> for CliError {
    fn from(failure: TreeFailure<E>) -> Self {
        FilesError::from(failure).into()
    }
}

impl From<SweepError> for CliError {
    fn from(error: SweepError) -> Self {
        Self::new(ExitKind::Usage, "the batch is not valid", error.why, error.hint)
    }
}

/// The error for an answer that refuses the software of `--with`.
fn software_refusal(problem: &ApiProblem) -> Option<CliError> {
    let invalid = InvalidRequest::parse(&problem.detail)?;
    let is_of_software = ["payload.with", "with"].contains(&&*invalid.field);
    is_of_software
        .then(|| CliError::new(ExitKind::Usage, "cannot install this software", invalid.message, SOFTWARE_HELP))
}

impl From<ApiProblem> for CliError {
    fn from(problem: ApiProblem) -> Self {
        if let Some(error) = software_refusal(&problem) {
            return error;
        }

        let exit = match ErrorCode::from_word(&problem.code) {
            Some(ErrorCode::InvalidRequest | ErrorCode::TooLarge | ErrorCode::Policy) => ExitKind::Usage,
            Some(
                ErrorCode::NotFound
                | ErrorCode::NoBatch
                | ErrorCode::NoSchedule
                | ErrorCode::BlobMissing
                | ErrorCode::NoDevice,
            ) => ExitKind::NotFound,
            Some(ErrorCode::Unauthorized | ErrorCode::Forbidden) => ExitKind::NotAllowed,
            None if &*problem.code == rc_node_model::problem::TARGET_NOT_FOUND => ExitKind::NotFound,
            None if &*problem.code == rc_node_model::problem::TEMPLATE_NOT_FOUND => ExitKind::NotFound,
            None if &*problem.code == rc_node_model::problem::MAY_NOT_NOTIFY => ExitKind::NotAllowed,
            None if &*problem.code == rc_node_model::problem::RESULT_PRIVATE => ExitKind::NotAllowed,
            Some(ErrorCode::Ambiguous) => ExitKind::Ambiguous,
            Some(ErrorCode::Stopping) => ExitKind::NoDaemon,
            Some(ErrorCode::Timeout) => ExitKind::WaitTimedOut,
            None if [SOFTWARE_NOT_FOUND, SECRET_NOT_FOUND, SERVICE_NOT_FOUND, VOLUME_NOT_FOUND, WORK_DIR_NOT_FOUND]
                .contains(&&*problem.code) =>
            {
                ExitKind::NotFound
            }
            _ => ExitKind::Failed,
        };

        let mut why = problem.detail.into_string();
        if *why == *problem.title {
            why.clear();
        }

        if exit == ExitKind::Ambiguous {
            for id in &problem.matches {
                why.push('\n');
                why.push_str(id);
            }
        }

        let hint = problem.hint.map(String::from).unwrap_or_default();
        Self::new(exit, problem.title, why, hint)
    }
}

impl From<ClientError> for CliError {
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Problem(problem) => (*problem).into(),
            ClientError::NoDaemon { path, source } => Self::new(
                ExitKind::NoDaemon,
                "no node is running on this device",
                format!("nothing answers at {}: {}", path.display(), system_reason(&source)),
                "start it with `rc-node start`, or name another node's directory with --data-dir",
            ),
            ClientError::Broken(why) => Self::new(
                ExitKind::NoDaemon,
                "lost the connection to the node",
                why,
                "check `rc-node status`, then try again; accepted tasks are not lost",
            ),
            ClientError::Nonsense(why) => Self::new(
                ExitKind::Failed,
                "cannot understand the node's answer",
                why,
                "the node may run another version: `rc-node restart` starts this one",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_letter_of_a_reason_becomes_small() {
        let error = std::io::Error::other("Line 2 of Photos.txt has more than 32 KiB");
        assert_eq!(CliError::file("read", "list", &error).why, "line 2 of Photos.txt has more than 32 KiB");
    }

    #[test]
    fn a_lost_connection_while_waiting_says_that_the_task_continues() {
        let gone = CliError::from(ClientError::Broken("it broke".to_owned())).while_waiting("task t", "rc-node wait t");
        assert_eq!((gone.exit, &*gone.why), (ExitKind::NoDaemon, "it broke"));
        assert!(gone.hint.contains("task t continues") && gone.hint.starts_with("rc-node wait t"), "{gone:?}");
        let other = CliError::usage("no", "do");
        assert_eq!(other.clone().while_waiting("task t", "rc-node wait t"), other);
    }

    #[test]
    fn a_full_disk_is_not_a_mistake_in_the_arguments() {
        let full = std::io::Error::from_raw_os_error(libc::ENOSPC);
        let error = CliError::file("write", "copy.mkv", &full);
        assert_eq!(
            (error.exit, &*error.what, &*error.why),
            (ExitKind::Failed, "cannot write copy.mkv", "no space left on device")
        );
        assert_eq!(CliError::output("standard output", &full).what, "cannot write to standard output");
        assert_eq!(CliError::output("standard output", &std::io::ErrorKind::BrokenPipe.into()).exit, ExitKind::Ok);
    }

    #[test]
    fn no_error_drives_the_terminal() {
        let error = CliError::new(ExitKind::Failed, "task \u{1b}]0;x\u{7} failed", "one\r\n\u{9b}2Jtwo", "");
        assert_eq!(error.lines(), "error: task  ]0;x  failed\n  why: one \n        2Jtwo\n");
    }
}
