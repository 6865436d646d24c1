//! Evaluates expressions in a worker process, one per request.

use std::io;
use std::panic::AssertUnwindSafe;
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Duration;

use super::engine::{EvalLimits, PrintCollector, evaluate};
use super::message::{EvalFailure, EvalReply, EvalRequest};
use crate::handlers::workers::{self, WorkerFrame};
use rc_node_sandbox::own_usage;

/// Serves requests until stdin closes. The process belongs to the pool that started it.
pub fn serve() -> ExitCode {
    let watch = watch_memory();
    workers::serve(|request| {
        let request: EvalRequest = request.message()?;
        // The request names the limit for one value, which is half of that for the worker.
        let _watched = watch.as_ref().map(|watch| {
            let (running, ended) = mpsc::channel();
            let _ = watch.send(((request.memory_bytes as u64).saturating_mul(2), ended));
            running
        });
        reply(answer(&request))
    })
}

/// Where the system may set no limit on memory (macOS, Wine), starts a thread that ends the worker as a failed allocation would.
/// The thread takes a limit in bytes for each evaluation, with a channel that closes at its end.
fn watch_memory() -> Option<mpsc::Sender<(u64, mpsc::Receiver<()>)>> {
    const LOOK_EVERY: Duration = Duration::from_millis(10);
    #[cfg(all(unix, not(target_os = "macos")))]
    if rustix::process::getrlimit(rustix::process::Resource::Data).current.is_some() {
        return None;
    }

    let peak = || own_usage().memory_bytes_max.unwrap_or(0);
    let at_start = peak();
    let (watch, evaluations) = mpsc::channel::<(u64, mpsc::Receiver<()>)>();
    let look = move || {
        for (bytes_max, ended) in evaluations {
            while ended.recv_timeout(LOOK_EVERY) == Err(mpsc::RecvTimeoutError::Timeout) {
                if peak().saturating_sub(at_start) > bytes_max {
                    std::process::abort();
                }
            }
        }
    };
    std::thread::Builder::new().spawn(look).ok().map(|_| watch)
}

fn reply(reply: EvalReply) -> io::Result<WorkerFrame> {
    let spoilt = reply.spoils();
    let mut frame = WorkerFrame::new(&reply, Vec::new()).or_else(|_| {
        let text = "the result is too large".to_owned();
        WorkerFrame::new(
            &EvalReply { value: Err((EvalFailure::TooLarge, text)), printed: String::new(), ..reply },
            Vec::new(),
        )
    })?;
    frame.spoilt = spoilt;
    Ok(frame)
}

fn answer(request: &EvalRequest) -> EvalReply {
    let before = own_usage();
    let mut printed = PrintCollector::new(request.print_bytes_max, workers::send_part);
    let limits = EvalLimits { time: Duration::from_millis(request.limit_ms), memory_bytes: request.memory_bytes };
    // Evaluations share no state, so a panic cannot affect later ones.
    let evaluated = std::panic::catch_unwind(AssertUnwindSafe(|| evaluate(&request.expression, limits, &mut printed)));
    let broken = |_| Err((EvalFailure::Broken, "the interpreter failed on this expression".to_owned()));
    let after = own_usage();
    let cpu_micros = after.cpu_micros.zip(before.cpu_micros).map(|(after, before)| after.saturating_sub(before));
    EvalReply {
        value: evaluated.unwrap_or_else(broken),
        printed: printed.text,
        printed_more: printed.more,
        cpu_micros,
        memory_bytes: after.memory_bytes_max,
    }
}
