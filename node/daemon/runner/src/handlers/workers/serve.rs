//! Serves requests in a worker process: drops all privileges, then reads requests from stdin and answers on stdout
//! until stdin closes.

use std::io::{self, Write};
use std::process::ExitCode;

use super::frame::WorkerFrame;
use rc_node_sandbox::{WorkerGrants, restrict_worker};

/// Sends a partial result before the reply.
///
/// # Errors
/// The node has closed the pipe.
pub(in crate::handlers) fn send_part(part: Vec<u8>) -> io::Result<()> {
    // `serve` holds this lock on the same thread; it is re-entrant.
    let mut output = io::stdout().lock();
    output.write_all(&WorkerFrame::part(part)?.to_bytes()?)?;
    output.flush()
}

/// Serves requests until stdin closes. If a reply cannot be sent, the worker exits, which the pool notices.
pub(in crate::handlers) fn serve(mut answer: impl FnMut(WorkerFrame) -> io::Result<WorkerFrame>) -> ExitCode {
    let mut serve = || -> io::Result<()> {
        let (mut input, mut output) = (io::stdin().lock(), io::stdout().lock());
        while let Some(request) = WorkerFrame::read(&mut input)? {
            output.write_all(&answer(request)?.to_bytes()?)?;
            output.flush()?;
        }
        Ok(())
    };

    // A restriction that this system lacks is no error; the device record says what the device enforces.
    if restrict_worker(&WorkerGrants::default()).is_err() {
        return ExitCode::FAILURE;
    }

    match serve() {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}
