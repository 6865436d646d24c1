//! Messages between the node and a `wasm` worker. The tail of a request is the module followed by the standard input;
//! the tail of a reply is stdout followed by stderr.

use rc_node_model::task_types::wasm::WasmCall;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A request to run a module.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct WasmRequest {
    /// blake3 hash of the module, by which the worker caches its translation.
    pub(super) module: [u8; 32],
    /// Length of the module in the tail.
    pub(super) module_bytes: usize,
    pub(super) call: WasmCall,
    /// Environment variables of the program.
    pub(super) env: Vec<(String, String)>,
    pub(super) bounds: WasmLimits,
    /// Seed of the bytes that `random_get` returns.
    pub(super) seed: [u8; 32],
    /// Whether clocks count calls instead of time, so that the run depends only on the request.
    pub(super) reproducible: bool,
}

/// Limits of one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WasmLimits {
    pub(super) time_ms: u64,
    /// Size of the linear memory, bytes.
    pub(super) memory_bytes: usize,
    /// About one unit per instruction. `None` means as many as the time allows.
    pub(super) fuel: Option<u64>,
    /// Bytes kept of each output stream.
    pub(super) output_bytes_max: usize,
}

/// The result of a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct WasmReply {
    pub(super) end: WasmOutcome,
    /// Length of stdout in the tail.
    pub(super) stdout_bytes: usize,
    /// Whether output beyond the cap was dropped.
    pub(super) stdout_more: bool,
    pub(super) stderr_more: bool,
    /// Whether the module asked for more memory than it may have. It may have gone on without.
    pub(super) memory_refused: bool,
    pub(super) cpu_micros: Option<u64>,
    /// Peak memory of the worker process, including earlier runs.
    pub(super) memory_bytes: Option<u64>,
}

/// How a run ended.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum WasmOutcome {
    /// The function returned.
    Returned(Vec<Value>),
    /// The program ended, with its exit code.
    Exited(i32),
    /// The run failed, with a message.
    Failed(WasmFailure, String),
}

/// Why a run failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum WasmFailure {
    /// The request can never work: the module is invalid, or the function or its parameters do not fit.
    Unfit,
    /// The module trapped, or used up its fuel.
    Trapped,
    /// The run exceeded its time.
    TimeUp,
    /// The interpreter itself failed.
    Broken,
}
