//! Turns a failure to start a command into the error of its task.

use std::io::ErrorKind;

use rc_node_base::text::strip_os_error_code;
use rc_node_handler::{OutputStream, TaskContext};
use rc_node_model::command::result::CommandResult;
use rc_node_model::command::software_request::SoftwareRequest;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_sandbox::LaunchError;

use super::missing;

pub(crate) fn group_failed(error: std::io::Error) -> TaskError {
    TaskError::new(ErrorClass::ResourceExhausted, format!("cannot create a control group for the command: {error}"))
}

/// A missing program will be missing next time too; a device that lacks room for one more process may have it later.
pub(crate) fn not_started(
    ctx: &TaskContext,
    error: LaunchError,
    software: &SoftwareRequest,
    remark: &str,
) -> TaskError {
    let (program, source) = match &error {
        LaunchError::Spawn { program, source } => (program, source),
        LaunchError::Directory(why) => {
            return TaskError::invalid(format!(
                "cannot change to the directory in `cwd`: {}",
                strip_os_error_code(why)
            ));
        }
        _ => return TaskError::new(ErrorClass::ResourceExhausted, error.to_string()),
    };

    let failed = |code: i32| {
        let mut why = format!("cannot start `{program}`: {}", strip_os_error_code(source));
        if code == 127 {
            why.push_str(&format!(" ({})", missing::hint(program, software, remark)));
        }
        // A shell reports this on stderr, and `exec` prints only the output.
        let line = format!("rc-node: {why}\n");
        // Readers take the line from the result only if the attempt has printed nothing, not even a notice.
        let (_, notices) = ctx.captured();
        if !notices.bytes.is_empty() {
            ctx.output(OutputStream::Stderr, line.as_bytes());
        }

        let result = CommandResult::new(code, String::new(), line);
        TaskError::task(why).with_result(result.to_value())
    };

    match source.kind() {
        ErrorKind::NotFound => failed(127),
        ErrorKind::PermissionDenied => failed(126),
        ErrorKind::ArgumentListTooLong => TaskError::invalid("the arguments and the environment are too long"),
        ErrorKind::WouldBlock | ErrorKind::OutOfMemory | ErrorKind::TimedOut => {
            TaskError::new(ErrorClass::ResourceExhausted, error.to_string())
        }
        // Includes ENOEXEC: the file is not a program.
        _ => failed(126),
    }
}
