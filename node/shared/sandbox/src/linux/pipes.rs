//! The pipes of a program, with both ends.

use std::io;
use std::os::fd::OwnedFd;

use rustix::fs::Mode;
use rustix::pipe::{PipeFlags, pipe_with};
use tokio::net::unix::pipe::Receiver;
use tokio::process::{ChildStderr, ChildStdin, ChildStdout};

pub(super) struct ProgramPipes {
    pub(super) exec_pipe: Receiver,
    pub(super) stdout: ChildStdout,
    pub(super) stderr: ChildStderr,
    pub(super) stdin: Option<ChildStdin>,
    /// The program's ends: exec pipe, stdout, stderr, and stdin if there is one.
    pub(super) theirs: Vec<OwnedFd>,
}

impl ProgramPipes {
    pub(super) fn make(stdin: bool) -> io::Result<Self> {
        let pipe = || pipe_with(PipeFlags::CLOEXEC);
        let (exec_pipe, exec_pipe_in) = pipe()?;
        let (stdout, stdout_in) = pipe()?;
        let (stderr, stderr_in) = pipe()?;
        let mut theirs = vec![exec_pipe_in, stdout_in, stderr_in];
        let stdin = if stdin {
            let (from, into) = pipe()?;
            theirs.push(from);
            Some(ChildStdin::from_std(into.into())?)
        } else {
            None
        };

        for stream in &theirs[1..] {
            // A program that runs as another user opens its streams again as `/dev/stdout` and so on.
            let _ = rustix::fs::fchmod(stream, Mode::from_raw_mode(0o666));
        }

        Ok(Self {
            exec_pipe: Receiver::from_owned_fd(exec_pipe)?,
            stdout: ChildStdout::from_std(stdout.into())?,
            stderr: ChildStderr::from_std(stderr.into())?,
            stdin,
            theirs,
        })
    }
}
