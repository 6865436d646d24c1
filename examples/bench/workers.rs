//! Measures the time of one evaluation in a warm worker process, from the call of the handler to its result, and the
//! part of the interpreter in it. Usage: `workers`.

use super::BenchResult;
use rc_node::TaskContext;
use rc_node::handlers::TaskHandler;
use rc_node_runner::handlers::python::{self, PythonEval};
use rc_node_runner::handlers::wasm::{self, WasmHandler};
use rc_node_runner::handlers::workers::{PoolLimits, WorkerPool};
use rc_node_sandbox::PlainLauncher;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};

const WARM_UP: usize = 500;
const ROUNDS: usize = 10_000;

const MODULE: &str = r#"(module
    (func (export "same") (param i32) (result i32) local.get 0)
    (func (export "rounds") (param i32) (result i32)
        (loop (br_if 0 (local.tee 0 (i32.sub (local.get 0) (i32.const 1)))))
        local.get 0)
    (func $fib (export "fib") (param i32) (result i32)
        (if (result i32) (i32.lt_s (local.get 0) (i32.const 2))
            (then (local.get 0))
            (else (i32.add (call $fib (i32.sub (local.get 0) (i32.const 1)))
                           (call $fib (i32.sub (local.get 0) (i32.const 2))))))))"#;

pub(crate) fn run() -> BenchResult<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    // Runs on a runtime thread, as a node's handlers do.
    Ok(runtime.block_on(async { tokio::spawn(measure()).await })?)
}

/// A pool with a single worker.
fn pool(kind: &'static str, limits: PoolLimits) -> WorkerPool {
    let launcher = Arc::new(PlainLauncher::new().expect("the system gives a thread"));
    let program = WorkerPool::own_executable().expect("this program has a file");
    // No limit on requests, so that no worker is replaced during the benchmark.
    let limits = PoolLimits { requests_max: u32::MAX, workers_max: 1, ..limits };
    WorkerPool::new(kind, launcher, program, limits)
}

async fn measure() {
    let python = PythonEval::new(pool(python::WORKER_KIND, PoolLimits::default()));
    report("python_eval, first one", time_call(&python, &json!({"expression": "1 + 1"})).await, 1);
    report_percentiles(&python, "python_eval 1 + 1", &json!({"expression": "1 + 1"})).await;
    let begin = Instant::now();
    time_call(&python, &json!({"expression": "sum(range(1000000))"})).await;
    report("python_eval sum(range(1000000))", begin.elapsed(), 1);

    let wasm = WasmHandler::new(pool(wasm::WORKER_KIND, WasmHandler::pool_limits()));
    let module = data_encoding::BASE64.encode(&wat::parse_str(MODULE).expect("it is valid"));
    let call = |name: &str, n: u32| json!({"module": module, "function": name, "args": [n]});
    report("wasm, first one", time_call(&wasm, &call("same", 1)).await, 1);
    report_percentiles(&wasm, "wasm same(1)", &call("same", 1)).await;
    report("wasm fib(30)", time_call(&wasm, &call("fib", 30)).await, 1);
    report("wasm loop of 10,000,000 rounds", time_call(&wasm, &call("rounds", 10_000_000)).await, 1);
}

async fn time_call(handler: &dyn TaskHandler, payload: &Value) -> Duration {
    let begin = Instant::now();
    let result = handler.execute(TaskContext::detached("bench"), payload.clone()).await;
    let elapsed = begin.elapsed();
    assert!(result.is_ok(), "{result:?}");
    elapsed
}

async fn report_percentiles(handler: &dyn TaskHandler, what: &str, payload: &Value) {
    for _ in 0..WARM_UP {
        time_call(handler, payload).await;
    }

    let mut times = Vec::with_capacity(ROUNDS);
    for _ in 0..ROUNDS {
        times.push(time_call(handler, payload).await);
    }

    times.sort_unstable();
    report(&format!("{what}, p50"), times[ROUNDS / 2], ROUNDS);
    report(&format!("{what}, p99"), times[ROUNDS * 99 / 100], ROUNDS);
}

fn report(what: &str, time: Duration, rounds: usize) {
    println!("{}", json!({"what": what, "micros": time.as_nanos() as f64 / 1000.0, "rounds": rounds}));
}
