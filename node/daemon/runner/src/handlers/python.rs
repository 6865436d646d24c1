//! `python_eval`: evaluates a Python expression. It needs no Python on the device, and the code cannot reach files or
//! the network.
//!
//! The interpreter is built into this binary but runs in worker processes, so that an expression that exhausts memory
//! or stack ends a worker and not the node. The result is `{"result": …, "expression": …}`. For a value that JSON
//! cannot represent, `result` is `null` and `repr` holds its text. Printed text becomes the task's stdout while the
//! expression runs.

mod engine;
mod message;
mod worker;

pub use worker::serve as serve_worker;

use async_trait::async_trait;
use serde_json::{Value, json};

use super::workers::{RUN_MAX, WorkerFrame, WorkerPool, explained, memory_limit};
use message::{EvalFailure, EvalReply, EvalRequest};
use rc_node_base::usage::ResourceUsage;
use rc_node_handler::{OutputStream, TaskContext, TaskHandler};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::python::expression;

/// The kind of these workers, as passed to `worker_main`.
pub const WORKER_KIND: &str = "python";

/// The handler of `python_eval`.
pub struct PythonEval {
    pool: WorkerPool,
}

impl PythonEval {
    /// A handler that evaluates with the workers of `pool`, which are of the kind [`WORKER_KIND`].
    pub fn new(pool: WorkerPool) -> Self {
        Self { pool }
    }

    /// The worker pool, for inspection.
    pub fn pool(&self) -> &WorkerPool {
        &self.pool
    }
}

#[async_trait]
impl TaskHandler for PythonEval {
    fn task_type(&self) -> &str {
        "python_eval"
    }

    fn runs_inline(&self) -> bool {
        true
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        let expression = expression(&payload)?;
        let limit = ctx.limits().timeout.min(RUN_MAX);
        let memory_bytes = ctx.limits().memory_bytes_max.unwrap_or(u64::MAX).min(self.pool.memory_bytes());
        let request = EvalRequest {
            expression: expression.to_owned(),
            limit_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
            print_bytes_max: ctx.limits().output_bytes_max,
            // Half of the worker's memory, because a value and the one it is computed from exist at the same time.
            memory_bytes: usize::try_from(memory_bytes / 2).unwrap_or(usize::MAX),
        };

        let request = WorkerFrame::new(&request, Vec::new()).map_err(|e| TaskError::invalid(e.to_string()))?;
        let mut sent = 0;
        let mut part = |part: &[u8]| {
            sent += part.len();
            ctx.output(OutputStream::Stdout, part);
        };

        let reply = tokio::select! {
            biased;
            // Dropping the request kills its worker, which is the only way to stop an evaluation.
            () = ctx.cancelled() => return Err(TaskError::stopped()),
            reply = self.pool.ask(memory_bytes, ctx.limits().sandbox.cpu_percent, &request, limit, &mut part) => {
                reply.map_err(|error| explained(&ctx, error))?
            }
        };

        let reply: EvalReply =
            reply.message().map_err(|e| TaskError::task(format!("the worker sent an invalid reply: {e}")))?;
        report(&ctx, &reply, sent);
        match reply.value {
            Ok(message::EvalValue { result, repr: None }) => Ok(json!({"result": result, "expression": expression})),
            Ok(message::EvalValue { repr: Some(repr), .. }) => {
                Ok(json!({"result": null, "repr": repr, "expression": expression}))
            }
            Err((failure, mut text)) => {
                if failure == EvalFailure::OutOfMemory {
                    let limit = memory_limit(memory_bytes, memory_bytes < self.pool.memory_bytes());
                    text.push_str(&format!("\n(the task may use {limit}, and a single value half of it)"));
                }
                Err(explained(&ctx, TaskError::new(failure.class(), text)))
            }
        }
    }
}

fn report(ctx: &TaskContext, reply: &EvalReply, sent: usize) {
    // Adds what was not yet sent while the expression ran.
    ctx.output(OutputStream::Stdout, reply.printed.as_bytes().get(sent..).unwrap_or_default());
    if reply.printed_more {
        ctx.output_cut(OutputStream::Stdout);
    }
    ctx.add_usage(ResourceUsage { cpu_micros: reply.cpu_micros, memory_bytes_max: reply.memory_bytes });
}

impl EvalFailure {
    fn class(self) -> ErrorClass {
        match self {
            // Not retried: the limits on memory and results are the same on every device.
            Self::Raised | Self::Broken | Self::TooLarge | Self::OutOfMemory => ErrorClass::TaskError,
            Self::TimeUp => ErrorClass::TimeoutError,
        }
    }
}
