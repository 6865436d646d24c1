//! Helps programs that talk to `exec` through pipes: takes the arguments of ssh, and decides about standard input.

use crate::args::ExecArgs;
use crate::error::CliError;
use crate::progress::ProgressReporter;
use crate::system;
use rc_node_client::prepare::STDIN;
use std::io::Seek;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

/// An input that is open for longer may be waiting for an answer.
const SILENT_WAIT: Duration = Duration::from_secs(5);

/// Turns `--ssh DEVICE WORD…` into `-T` with a shell on that device.
pub(crate) fn read_as_ssh(args: &mut ExecArgs) -> Result<(), CliError> {
    let Some((device, words @ [_, ..])) = args.argv.split_first() else {
        return Err(CliError::usage("--ssh takes a device and a command", "e.g. rc-node exec --ssh attic uname -a"));
    };
    args.task.requirements.only_devices = vec![device.clone()];
    args.argv = vec!["sh".to_owned(), "-c".to_owned(), words.join(" ")];
    args.pipes = true;
    Ok(())
}

/// Calls `read`, and says what it waits for if standard input stays open.
pub(super) fn explaining_wait<T>(args: &ExecArgs, read: impl FnOnce() -> T) -> T {
    let (_reading, ended) = channel::<()>();
    if args.files.stdin.as_ref().is_some_and(|file| file == STDIN) {
        std::thread::spawn(move || {
            if ended.recv_timeout(SILENT_WAIT) == Err(RecvTimeoutError::Timeout) {
                let text = "rc-node: the command starts when standard input has ended; to converse with it, use -T";
                ProgressReporter::stderr().notice(text);
            }
        });
    }
    read()
}

/// Whether the command gets standard input without `-i`: with `--here`, a file of which nothing was read yet. A pipe may
/// never end, and the rest of a file belongs to the loop that is reading it.
pub(super) fn takes_input_file(args: &ExecArgs) -> bool {
    args.files.here && lacks_input(args) && system::stdin().is_ok_and(|mut file| is_unread_file(&mut file))
}

fn is_unread_file(file: &mut std::fs::File) -> bool {
    file.metadata().is_ok_and(|about| about.is_file()) && file.stream_position().is_ok_and(|at| at == 0)
}

/// Says so if bytes wait in a pipe or a file that the same command could have read here.
#[cfg(unix)]
pub(super) fn note_unread_input(args: &ExecArgs) {
    use std::io::IsTerminal;
    use std::os::unix::fs::FileTypeExt;

    // The input may belong to a loop around a plain `exec`, whose script captures the error output.
    if !args.files.here && !args.is_queued && !std::io::stderr().is_terminal() {
        return;
    }

    let Some(mut input) = lacks_input(args).then(system::stdin).and_then(Result::ok) else { return };
    let source = if input.metadata().is_ok_and(|about| about.file_type().is_fifo()) {
        "pipe"
    } else if is_unread_file(&mut input) {
        "file"
    } else {
        return;
    };

    if rustix::io::ioctl_fionread(input).is_ok_and(|bytes| bytes > 0) {
        let notice = format!("rc-node: the command has not got the input in this {source}; -i passes it on");
        ProgressReporter::stderr().notice(&notice);
    }
}

const fn lacks_input(args: &ExecArgs) -> bool {
    args.files.stdin.is_none() && args.terminal_key.is_none()
}
