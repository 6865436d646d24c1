//! `wasm`: runs a WebAssembly module, with the same result on every device.
//!
//! Modules may use core WebAssembly, and WASI preview 1 with standard streams, arguments, environment variables, clocks
//! and random bytes. They cannot reach files or the network. They run in a worker process, with limits on time, memory
//! and, if the task sets one, fuel.
//!
//! Calling a `function` returns `{"return_value": …}` (a list if it has several results), a WASI program `{stdout,
//! stderr, exit_code}`. Any exit code but 0 is a `task_error` that still carries the result.

mod engine;
mod message;
mod result_cache;
mod wasi;
mod worker;

pub use worker::serve as serve_worker;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;

use super::DeviceFault;
use super::workers::{PoolLimits, RUN_MAX, WorkerFrame, WorkerPool, explained, memory_limit};
use message::{WasmFailure, WasmLimits, WasmOutcome, WasmReply, WasmRequest};
use rc_node_base::usage::ResourceUsage;
use rc_node_handler::{CapturedOutput, OutputStream, TaskContext, TaskHandler};
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_model::task_types::wasm::{MODULE_BYTES_MAX, ModuleSource, WasmCall, WasmPayload};
use result_cache::{CachedResult, ResultCache, ResultCacheKey};

/// The kind of these workers, as passed to `worker_main`.
pub const WORKER_KIND: &str = "wasm";

/// Memory of a worker besides the module's own: the module's code, its translation, and the stack.
const WORKER_BYTES: u64 = 192 << 20;

/// Largest memory of a module, unless the task's own limit is lower, bytes.
const MEMORY_BYTES: u64 = 256 << 20;

/// The handler of `wasm`.
pub struct WasmHandler {
    pool: WorkerPool,
    memo: ResultCache,
    recalled: AtomicU64,
    files: Option<ModuleFiles>,
}

/// Reads a file of at most the given number of bytes, if the owner lets tasks read its path.
pub type ModuleFiles = Arc<dyn Fn(&str, u64) -> Result<Vec<u8>, TaskError> + Send + Sync>;

impl WasmHandler {
    /// Limits of the worker pool for this handler.
    #[must_use]
    pub fn pool_limits() -> PoolLimits {
        PoolLimits { memory_bytes: WORKER_BYTES + MEMORY_BYTES, ..PoolLimits::default() }
    }

    /// A handler that runs modules in the workers of `pool`, which are of the kind [`WORKER_KIND`].
    pub fn new(pool: WorkerPool) -> Self {
        Self { pool, memo: ResultCache::default(), recalled: AtomicU64::new(0), files: None }
    }

    /// Also accepts paths of files on this device as modules.
    #[must_use]
    pub fn with_files(mut self, files: ModuleFiles) -> Self {
        self.files = Some(files);
        self
    }

    /// The worker pool, for inspection.
    pub fn pool(&self) -> &WorkerPool {
        &self.pool
    }

    /// Number of results that came from the cache instead of a run.
    pub fn recalled(&self) -> u64 {
        self.recalled.load(Ordering::Relaxed)
    }

    async fn load(&self, ctx: &TaskContext, source: &ModuleSource) -> Result<Vec<u8>, TaskError> {
        match source {
            ModuleSource::Bytes(bytes) => Ok(bytes.clone()),
            ModuleSource::Blob(hash) => {
                let path = ctx.blob(*hash).await?;
                let unread = |e| TaskError::new(ErrorClass::ResourceExhausted, format!("cannot read the module: {e}"));
                let file = tokio::fs::File::open(&path).await.map_err(unread)?;
                let mut bytes = Vec::new();
                file.take(MODULE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).await.map_err(unread)?;
                if bytes.len() > MODULE_BYTES_MAX {
                    return Err(TaskError::invalid(format!("the module is longer than {MODULE_BYTES_MAX} bytes")));
                }
                Ok(bytes)
            }
            ModuleSource::File(path) => {
                let Some(files) = &self.files else {
                    let message =
                        format!("`module` is the path {path:?}, but the device does not let tasks read files");
                    return Err(TaskError::new(ErrorClass::PermissionDenied, message));
                };

                let files = Arc::clone(files);
                let path = path.clone();
                let asked = ctx.limits().sandbox.clone();
                let read = tokio::task::spawn_blocking(move || {
                    if !asked.admits(path.as_ref()) {
                        let message = format!("`module` is the path {path:?}, which the task's sandbox does not allow");
                        return Err(TaskError::new(ErrorClass::PermissionDenied, message));
                    }
                    files(&path, MODULE_BYTES_MAX as u64)
                });
                read.await.unwrap_or_else(|_| Err(TaskError::stopped()))
            }
        }
    }

    fn bounds(&self, ctx: &TaskContext, payload: &WasmPayload, time: Duration) -> WasmLimits {
        let limits = ctx.limits();
        let memory = self.pool.memory_bytes().saturating_sub(WORKER_BYTES).max(1 << 20);
        let memory = limits.memory_bytes_max.map_or(memory, |asked| asked.min(memory));
        WasmLimits {
            time_ms: u64::try_from(time.as_millis()).unwrap_or(u64::MAX),
            memory_bytes: usize::try_from(memory).unwrap_or(usize::MAX),
            fuel: payload.fuel,
            output_bytes_max: limits.output_bytes_max,
        }
    }
}

#[async_trait]
impl TaskHandler for WasmHandler {
    fn task_type(&self) -> &str {
        "wasm"
    }

    fn runs_inline(&self) -> bool {
        true
    }

    async fn execute(&self, ctx: TaskContext, payload: Value) -> Result<Value, TaskError> {
        let payload = WasmPayload::read(&payload)?;
        // Other devices may grant access to the module's file.
        ctx.set_device_fault(Some(DeviceFault::Unable));
        let module = self.load(&ctx, &payload.module).await?;
        ctx.set_device_fault(None);

        let hash = *blake3::hash(&module).as_bytes();
        let time = ctx.limits().timeout.min(RUN_MAX);
        let bounds = self.bounds(&ctx, &payload, time);
        let key = key(&hash, &payload, bounds);
        if payload.pure
            && let Some(CachedResult { result, stdout, stderr }) = self.memo.get(&key)
        {
            self.recalled.fetch_add(1, Ordering::Relaxed);
            ctx.output(OutputStream::Stdout, &stdout);
            ctx.output(OutputStream::Stderr, &stderr);
            return Ok(result);
        }

        let request = WasmRequest {
            module: hash,
            module_bytes: module.len(),
            call: payload.call,
            env: variables(&ctx, payload.env, payload.pure),
            bounds,
            seed: if payload.pure { key } else { seed()? },
            reproducible: payload.pure,
        };

        let mut tail = module;
        tail.extend_from_slice(&payload.stdin);
        let frame = WorkerFrame::new(&request, tail).map_err(|e| TaskError::invalid(e.to_string()))?;
        let mut sent = [0; 2];
        let mut part = |part: &[u8]| {
            if let Some((stream, bytes)) = wasi::parse_part(part) {
                sent[stream as usize] += bytes.len();
                ctx.output(stream, bytes);
            }
        };

        let frame = tokio::select! {
            biased;
            // Dropping the request kills its worker, which is the only way to stop a run.
            () = ctx.cancelled() => return Err(TaskError::stopped()),
            frame = self.pool.ask(u64::MAX, ctx.limits().sandbox.cpu_percent, &frame, time, &mut part) => {
                frame.map_err(|error| explained(&ctx, error))?
            }
        };

        let broken = |e| TaskError::task(format!("the worker sent an invalid reply: {e}"));
        let reply: WasmReply = frame.message().map_err(broken)?;
        let (stdout, stderr) = frame.tail.split_at(reply.stdout_bytes.min(frame.tail.len()));
        report(&ctx, &reply, stdout, stderr, sent);

        let result = result(reply.end, stdout, stderr, [reply.stdout_more, reply.stderr_more]);
        let result = result.map_err(|mut error| {
            if reply.memory_refused && error.class == ErrorClass::TaskError {
                // Probably the cause, though a module may go on without the memory and fail later.
                let bytes = bounds.memory_bytes as u64;
                let limit = memory_limit(bytes, ctx.limits().memory_bytes_max == Some(bytes));
                error.message.push_str(&format!("; it got no more than {limit}"));
            }
            explained(&ctx, error)
        })?;

        let whole = !reply.stdout_more && !reply.stderr_more;
        if request.reproducible && whole {
            let remembered = CachedResult { result: result.clone(), stdout: stdout.to_vec(), stderr: stderr.to_vec() };
            self.memo.put(key, remembered);
        }
        Ok(result)
    }
}

/// Environment variables of the program. A pure run must not depend on which task it belongs to.
fn variables(ctx: &TaskContext, own: Vec<(String, String)>, pure: bool) -> Vec<(String, String)> {
    let given = if pure { &[] } else { ctx.env() };
    given.iter().cloned().chain(own).collect()
}

fn seed() -> Result<[u8; 32], TaskError> {
    let mut seed = [0; 32];
    let none = |e| TaskError::new(ErrorClass::ResourceExhausted, format!("cannot get random bytes: {e}"));
    getrandom::fill(&mut seed).map_err(none)?;
    Ok(seed)
}

/// Hashes everything that the result of a pure run depends on. Time is left out: it does not change the result of a run
/// that finished.
fn key(module: &[u8; 32], payload: &WasmPayload, bounds: WasmLimits) -> ResultCacheKey {
    let mut hasher = blake3::Hasher::new_derive_key("rc-node wasm memo 1");
    hasher.update(module);
    // JSON objects are sorted by key here, so equal payloads give equal strings.
    let asked = json!([payload.call, payload.env, payload.fuel, bounds.memory_bytes, bounds.output_bytes_max]);
    hasher.update(asked.to_string().as_bytes());
    hasher.update(&[0]);
    hasher.update(&payload.stdin);
    *hasher.finalize().as_bytes()
}

fn report(ctx: &TaskContext, reply: &WasmReply, stdout: &[u8], stderr: &[u8], sent: [usize; 2]) {
    for (stream, bytes, more) in
        [(OutputStream::Stdout, stdout, reply.stdout_more), (OutputStream::Stderr, stderr, reply.stderr_more)]
    {
        // Adds what was not yet sent while the module ran.
        ctx.output(stream, bytes.get(sent[stream as usize]..).unwrap_or_default());
        if more {
            ctx.output_cut(stream);
        }
    }
    ctx.add_usage(ResourceUsage { cpu_micros: reply.cpu_micros, memory_bytes_max: reply.memory_bytes });
}

fn result(end: WasmOutcome, stdout: &[u8], stderr: &[u8], more: [bool; 2]) -> Result<Value, TaskError> {
    let text = |bytes: &[u8], truncated| CapturedOutput { bytes: bytes.to_vec(), truncated }.text();
    let written = || (text(stdout, more[0]), text(stderr, more[1]));
    match end {
        WasmOutcome::Returned(mut values) => {
            let value = if values.len() > 1 { Value::Array(values) } else { values.pop().unwrap_or_default() };
            Ok(json!({ "return_value": value }))
        }
        WasmOutcome::Exited(code) => {
            let (stdout, stderr) = written();
            let result = json!({"stdout": stdout, "stderr": stderr, "exit_code": code});
            if code == 0 {
                return Ok(result);
            }
            Err(TaskError::task(format!("the module exited with code {code}")).with_result(result))
        }
        WasmOutcome::Failed(failure, text) => {
            let class = match failure {
                WasmFailure::Unfit => return Err(TaskError::invalid(text)),
                WasmFailure::Trapped | WasmFailure::Broken => ErrorClass::TaskError,
                WasmFailure::TimeUp => ErrorClass::TimeoutError,
            };
            let (stdout, stderr) = written();
            Err(TaskError::new(class, text).with_result(json!({"stdout": stdout, "stderr": stderr})))
        }
    }
}

/// Checks, without running it, that a module has this function, and that `fields` are as many as its parameters if
/// there are any. Without a function, the module has to be a program.
pub fn check_module(module: impl std::io::Read, function: Option<&str>, fields: usize) -> Result<(), String> {
    let mut bytes = Vec::new();
    let read = std::io::Read::read_to_end(&mut module.take(MODULE_BYTES_MAX as u64 + 1), &mut bytes);
    read.map_err(|error| error.to_string())?;
    if bytes.len() > MODULE_BYTES_MAX {
        return Err(format!("the module is longer than {MODULE_BYTES_MAX} bytes"));
    }
    engine::WasmInterpreter::new().check(&bytes, function, fields)
}

/// Limits of a run in the fuzz targets.
const FUZZ_BOUNDS: message::WasmLimits =
    message::WasmLimits { time_ms: 50, memory_bytes: 16 << 20, fuel: Some(200_000), output_bytes_max: 1000 };

/// Fuzz target: loads bytes as a module and runs its exports. Catches panics, because some of the interpreter's debug
/// assertions fail on invalid modules; in production such a panic only costs a worker.
pub fn fuzz_module(bytes: &[u8]) {
    drop(std::panic::catch_unwind(|| load_and_run(bytes)));
}

thread_local!(static FUZZ_INTERPRETER: engine::WasmInterpreter = engine::WasmInterpreter::new());

fn load_and_run(bytes: &[u8]) {
    FUZZ_INTERPRETER.with(|interpreter| load_and_run_in(interpreter, bytes));
}

fn load_and_run_in(interpreter: &engine::WasmInterpreter, bytes: &[u8]) {
    let Ok(module) = interpreter.load(bytes) else { return };
    let names: Vec<String> = module.exports().take(4).map(|export| export.name().to_owned()).collect();
    for name in names {
        for args in [vec![], vec![Value::from(-1)], vec![Value::from(1), Value::from(0)]] {
            interpreter.run(&module, &WasmCall::Function(name.clone(), args), FUZZ_BOUNDS, fuzz_wasi());
        }
    }
    interpreter.run(&module, &WasmCall::Program(Vec::new()), FUZZ_BOUNDS, fuzz_wasi());
}

/// Fuzz target: calls a function of a module. `None` if it does not return.
pub fn fuzz_call(module: &[u8], function: &str, args: &[i64]) -> Option<Vec<Value>> {
    FUZZ_INTERPRETER.with(|interpreter| {
        let module = interpreter.load(module).ok()?;
        let args = args.iter().map(|arg| Value::from(*arg)).collect();
        let call = WasmCall::Function(function.to_owned(), args);
        match interpreter.run(&module, &call, FUZZ_BOUNDS, fuzz_wasi()).0 {
            message::WasmOutcome::Returned(values) => Some(values),
            _ => None,
        }
    })
}

fn fuzz_wasi() -> wasi::WasiContext {
    wasi::WasiContext::new(
        &["a".to_owned()],
        &[("B".to_owned(), "c".to_owned())],
        b"input".to_vec(),
        1000,
        &[7; 32],
        true,
    )
}
