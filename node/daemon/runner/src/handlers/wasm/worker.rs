//! Runs modules in a worker process, one per request, and caches the translation of recent ones.

use std::io;
use std::panic::AssertUnwindSafe;
use std::process::ExitCode;

use wasmi::Module;

use super::engine::WasmInterpreter;
use super::message::{WasmFailure, WasmOutcome, WasmReply, WasmRequest};
use super::wasi::{CappedOutput, WasiContext};
use crate::handlers::workers::{self, WorkerFrame};
use rc_node_model::task_types::wasm::WasmCall;
use rc_node_sandbox::own_usage;

/// Most translated modules in the cache.
const READY_MAX: usize = 4;

/// Longest module that is cached, because its translation takes several times as much memory.
const READY_BYTES_MAX: usize = 4 << 20;

struct WasmWorker {
    interpreter: WasmInterpreter,
    /// Translated modules by hash; the most recently used is last.
    ready: Vec<([u8; 32], Module)>,
}

/// Serves requests until stdin closes. The process belongs to the pool that started it.
pub fn serve() -> ExitCode {
    let mut worker = WasmWorker { interpreter: WasmInterpreter::new(), ready: Vec::new() };
    workers::serve(|frame| worker.answer(frame))
}

impl WasmWorker {
    fn answer(&mut self, mut frame: WorkerFrame) -> io::Result<WorkerFrame> {
        let request: WasmRequest = frame.message()?;
        let module = std::mem::take(&mut frame.tail);
        let before = own_usage();
        // Runs share only the translated modules, which a run does not change, so a panic cannot affect later runs.
        let run = std::panic::catch_unwind(AssertUnwindSafe(|| self.run(&request, module)));
        let (end, [stdout, stderr], memory_refused) = run.unwrap_or_else(|_| {
            let text = "the interpreter failed on this module".to_owned();
            (WasmOutcome::Failed(WasmFailure::Broken, text), Default::default(), false)
        });
        let spoilt = matches!(end, WasmOutcome::Failed(WasmFailure::Broken, _));
        let after = own_usage();

        let reply = WasmReply {
            end,
            stdout_bytes: stdout.bytes.len(),
            stdout_more: stdout.more,
            stderr_more: stderr.more,
            memory_refused,
            cpu_micros: after.cpu_micros.zip(before.cpu_micros).map(|(after, before)| after.saturating_sub(before)),
            memory_bytes: after.memory_bytes_max,
        };

        let mut tail = stdout.bytes;
        tail.extend_from_slice(&stderr.bytes);
        let mut frame = WorkerFrame::new(&reply, tail)?;
        frame.spoilt = spoilt;
        Ok(frame)
    }

    fn run(&mut self, request: &WasmRequest, mut bytes: Vec<u8>) -> (WasmOutcome, [CappedOutput; 2], bool) {
        let stdin = bytes.split_off(request.module_bytes.min(bytes.len()));
        let module = match self.module(request.module, &bytes) {
            Ok(module) => module,
            Err(end) => return (end, Default::default(), false),
        };
        drop(bytes);
        let args = match &request.call {
            WasmCall::Program(args) => args.as_slice(),
            WasmCall::Function(..) => &[],
        };
        let cap = request.bounds.output_bytes_max;
        let mut wasi = WasiContext::new(args, &request.env, stdin, cap, &request.seed, request.reproducible);
        wasi.send_live_with(workers::send_part);
        let (end, wasi, memory_refused) = self.interpreter.run(&module, &request.call, request.bounds, wasi);
        (end, [wasi.stdout, wasi.stderr], memory_refused)
    }

    fn module(&mut self, hash: [u8; 32], bytes: &[u8]) -> Result<Module, WasmOutcome> {
        if let Some(index) = self.ready.iter().position(|(ready, _)| *ready == hash) {
            let entry = self.ready.remove(index);
            let module = entry.1.clone();
            self.ready.push(entry);
            return Ok(module);
        }
        let module = self.interpreter.load(bytes)?;
        if bytes.len() <= READY_BYTES_MAX {
            if self.ready.len() >= READY_MAX {
                self.ready.remove(0);
            }
            self.ready.push((hash, module.clone()));
        }
        Ok(module)
    }
}
