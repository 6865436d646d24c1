//! Evaluates expressions in a worker process, one per request.

use std::io;
use std::panic::AssertUnwindSafe;
use std::process::ExitCode;
use std::time::Duration;

use super::engine::{EvalLimits, PrintCollector, evaluate};
use super::message::{EvalFailure, EvalReply, EvalRequest};
use crate::handlers::workers::{self, WorkerFrame};
use rc_node_sandbox::own_usage;

/// Serves requests until stdin closes. The process belongs to the pool that started it.
pub fn serve() -> ExitCode {
    workers::serve(|request| reply(answer(&request.message()?)))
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
