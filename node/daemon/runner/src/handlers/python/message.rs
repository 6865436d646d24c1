//! Messages between the node and a `python_eval` worker.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A request to evaluate an expression.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct EvalRequest {
    pub(super) expression: String,
    pub(super) limit_ms: u64,
    pub(super) print_bytes_max: usize,
    /// Largest single value, bytes.
    pub(super) memory_bytes: usize,
}

/// The result of an evaluation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct EvalReply {
    pub(super) value: Result<EvalValue, (EvalFailure, String)>,
    pub(super) printed: String,
    /// Whether printed text beyond the cap was dropped.
    pub(super) printed_more: bool,
    pub(super) cpu_micros: Option<u64>,
    /// Peak memory of the worker process, including earlier evaluations.
    pub(super) memory_bytes: Option<u64>,
}

impl EvalReply {
    /// Whether to replace the worker: it may be low on memory, or its interpreter failed.
    pub(super) fn spoils(&self) -> bool {
        matches!(self.value, Err((EvalFailure::Broken | EvalFailure::TooLarge | EvalFailure::OutOfMemory, _)))
    }
}

/// A value. `repr` is set only if JSON cannot represent it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct EvalValue {
    pub(super) result: Value,
    pub(super) repr: Option<String>,
}

/// Why an evaluation gave no value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum EvalFailure {
    /// The code raised an exception.
    Raised,
    /// The evaluation exceeded its time.
    TimeUp,
    /// The evaluation needed too much memory.
    OutOfMemory,
    /// Its result is too large.
    TooLarge,
    /// The interpreter itself failed.
    Broken,
}
