//! Starts worker processes when needed, reuses them, and replaces them when they fail or get old.
//!
//! The number of requests at a time is limited; more have to wait. Idle workers exit after a while, so an idle node has
//! none. Dropping a worker kills its process, which is how a request is stopped.

use rc_node_base::boxed;
use rc_node_base::locks::locked;
use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::io::{AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use super::frame::WorkerFrame;
use super::memory_limit;
use rc_node_base::units::show_limit;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_node_sandbox::{ProcessLauncher, ProcessLimits, ProgramSpec, SandboxedProcess, Signal};

/// Extra time that the pool gives a worker, so that the worker's own limit fires first and gives the better error.
const DEADLINE_SLACK: Duration = Duration::from_millis(250);

/// A worker with a limit on CPU time runs for a part of each such period.
const THROTTLE_PERIOD: Duration = Duration::from_millis(100);

/// Large enough for the interpreters to reject deep recursion before the stack overflows.
const STACK_BYTES: u64 = 64 << 20;

/// Limits of a pool.
#[derive(Debug, Clone)]
pub struct PoolLimits {
    /// Most workers at a time. Default: one per core.
    pub workers_max: usize,
    /// Private memory of a worker, bytes. Default 128 MiB.
    pub memory_bytes: u64,
    /// Requests after which a worker is replaced, which limits the effect of memory leaks. Default 1000.
    pub requests_max: u32,
    /// Time after which an idle worker exits. Default 60 s.
    pub idle_max: Duration,
}

impl Default for PoolLimits {
    fn default() -> Self {
        Self {
            workers_max: std::thread::available_parallelism().map_or(1, usize::from),
            memory_bytes: 128 << 20,
            requests_max: 1000,
            idle_max: Duration::from_secs(60),
        }
    }
}

struct WorkerProcess {
    process: SandboxedProcess,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
    requests: u32,
    /// Its limit, which a task may have lowered.
    memory_bytes: u64,
    idle_since: Instant,
}

/// Why a worker did not reply.
enum WorkerFailure {
    /// The worker was gone before it got the request, so another one can take it.
    Unreached,
    /// The worker ended or sent an invalid reply while it had the request.
    Midway,
}

#[derive(Default)]
struct IdleWorkers {
    workers: Vec<WorkerProcess>,
    /// Whether a task that removes idle workers is running.
    swept: bool,
}

struct WorkerPoolInner {
    kind: &'static str,
    launcher: Arc<dyn ProcessLauncher>,
    executable: PathBuf,
    limits: PoolLimits,
    idle: Mutex<IdleWorkers>,
    permits: Semaphore,
}

/// A pool of workers of one kind.
pub struct WorkerPool {
    inner: Arc<WorkerPoolInner>,
}

impl WorkerPool {
    /// A pool without workers yet. Runs `executable __worker KIND`, which must call
    /// `worker_main`. Usually this is the node itself, see
    /// [`own_executable`](Self::own_executable).
    pub fn new(
        kind: &'static str,
        launcher: Arc<dyn ProcessLauncher>,
        executable: PathBuf,
        limits: PoolLimits,
    ) -> Self {
        let permits = Semaphore::new(limits.workers_max.max(1));
        let inner = WorkerPoolInner { kind, launcher, executable, limits, idle: Mutex::default(), permits };
        Self { inner: Arc::new(inner) }
    }

    /// Path of the running program. Still works after an update has replaced its file.
    ///
    /// # Errors
    /// The system does not report the path.
    pub fn own_executable() -> io::Result<PathBuf> {
        rc_node_sandbox::own_executable()
    }

    /// Number of idle workers.
    pub fn idle_workers(&self) -> usize {
        self.inner.idle().workers.len()
    }

    /// Process ids of the idle workers.
    pub fn idle_worker_ids(&self) -> Vec<i32> {
        self.inner.idle().workers.iter().map(|worker| worker.process.id()).collect()
    }

    /// Private memory of a worker, bytes.
    pub(in crate::handlers) fn memory_bytes(&self) -> u64 {
        self.inner.limits.memory_bytes
    }

    /// Sends a request to a worker that has at most `memory_bytes` of private memory and `cpu_percent` of a core. It has
    /// to reply within `limit`. `part` receives partial results. Dropping the future kills the worker.
    ///
    /// # Errors
    /// The worker did not reply in time, or ended.
    pub(in crate::handlers) async fn ask(
        &self,
        memory_bytes: u64,
        cpu_percent: Option<f64>,
        request: &WorkerFrame,
        limit: Duration,
        part: &mut (dyn FnMut(&[u8]) + Send),
    ) -> Result<WorkerFrame, TaskError> {
        let inner = &self.inner;
        let memory_bytes = memory_bytes.min(inner.limits.memory_bytes);
        // A worker with less memory serves one task only: what an earlier one left in it might decide whether it fits.
        let usual = memory_bytes == inner.limits.memory_bytes;
        // The semaphore is never closed.
        let _permit = inner.permits.acquire().await.map_err(|_| TaskError::stopped())?;
        let bytes = request.to_bytes().map_err(|e| TaskError::invalid(e.to_string()))?;

        loop {
            let idle = if usual { inner.idle().workers.pop() } else { None };
            let (mut worker, warm) = match idle {
                Some(worker) => (worker, true),
                None => (inner.start(memory_bytes).await?, false),
            };
            let answer = timeout(limit.saturating_add(DEADLINE_SLACK), worker.ask(&bytes, cpu_percent, part));

            match answer.await {
                Ok(Ok(reply)) => {
                    inner.put_back(worker, reply.spoilt || !usual);
                    return Ok(reply);
                }
                Ok(Err(WorkerFailure::Unreached)) if warm => {}
                Ok(Err(_)) => return Err(worker.explain_exit(inner).await),
                Err(_) => {
                    let message = format!("the task did not finish within {limit:?}");
                    return Err(TaskError::new(ErrorClass::TimeoutError, message));
                }
            }
        }
    }
}

impl WorkerPoolInner {
    /// No code that can panic runs under the lock.
    fn idle(&self) -> MutexGuard<'_, IdleWorkers> {
        locked(&self.idle)
    }

    async fn start(&self, memory_bytes: u64) -> Result<WorkerProcess, TaskError> {
        let program = ProgramSpec {
            program: self.executable.clone().into(),
            args: vec!["__worker".into(), self.kind.into()],
            env: Vec::new(),
            cwd: "/".into(),
            stdin: true,
            limits: ProcessLimits {
                memory_bytes: Some(memory_bytes),
                // The worker sets it itself.
                file_bytes: None,
                open_files: Some(16),
                stack_bytes: Some(STACK_BYTES),
            },
        };

        let failed = |message: String| TaskError::new(ErrorClass::ResourceExhausted, message);
        let mut process = self.launcher.launch(program).await.map_err(|e| failed(e.to_string()))?;
        let pipes = process.stdin.take().zip(process.stdout.take());
        let (stdin, stdout) = pipes.ok_or_else(|| failed("cannot connect to the worker process".to_owned()))?;
        // Nobody reads the worker's stderr. Closed, it cannot block the worker.
        process.stderr = None;

        let stdout = BufReader::new(stdout);
        let idle_since = Instant::now();
        Ok(WorkerProcess { process, stdin, stdout, requests: 0, memory_bytes, idle_since })
    }

    fn put_back(self: &Arc<Self>, mut worker: WorkerProcess, spoilt: bool) {
        worker.requests += 1;
        if spoilt || worker.requests >= self.limits.requests_max {
            return;
        }
        worker.idle_since = Instant::now();
        let mut idle = self.idle();
        idle.workers.push(worker);
        if !std::mem::replace(&mut idle.swept, true) {
            boxed::spawn(sweep(Arc::downgrade(self), self.limits.idle_max));
        }
    }

    /// Removes workers that were idle for too long. Returns when the next one is due, if any are left.
    fn sweep(&self) -> Option<Instant> {
        let idle_max = self.limits.idle_max;
        let mut idle = self.idle();
        idle.workers.retain(|worker| worker.idle_since.elapsed() < idle_max);
        let next = idle.workers.iter().map(|worker| worker.idle_since + idle_max).min();
        idle.swept = next.is_some();
        next
    }
}

/// Removes idle workers until none are left.
async fn sweep(pool: std::sync::Weak<WorkerPoolInner>, idle_max: Duration) {
    let mut next = Instant::now() + idle_max;
    loop {
        tokio::time::sleep_until(next).await;
        let Some(soonest) = pool.upgrade().and_then(|pool| pool.sweep()) else {
            return;
        };
        next = soonest;
    }
}

/// Stops and continues a process so that it runs for `percent` of the time. Unlike a control group, this works on every
/// device.
async fn throttle(process: &SandboxedProcess, percent: f64) -> Infallible {
    let share = percent.max(1.0) / 100.0;
    loop {
        let began = Instant::now();
        sleep(THROTTLE_PERIOD.mul_f64(share)).await;
        process.signal_group(Signal::STOP);
        // A late timer has let it run for longer.
        sleep(began.elapsed().mul_f64(1.0 / share - 1.0)).await;
        process.signal_group(Signal::CONT);
    }
}

impl WorkerProcess {
    async fn ask(
        &mut self,
        request: &[u8],
        cpu_percent: Option<f64>,
        part: &mut (dyn FnMut(&[u8]) + Send),
    ) -> Result<WorkerFrame, WorkerFailure> {
        let Self { process, stdin, stdout, .. } = self;
        let exchange = async {
            // On Windows, only the flush reports an error.
            stdin.write_all(request).await.and(stdin.flush().await).map_err(|_| WorkerFailure::Unreached)?;
            loop {
                let frame = WorkerFrame::read_async(stdout).await.map_err(|_| WorkerFailure::Midway)?;
                if !frame.part {
                    return Ok(frame);
                }
                part(&frame.tail);
            }
        };

        // A worker has one thread.
        let Some(percent) = cpu_percent.filter(|percent| *percent < 100.0) else { return exchange.await };
        let reply = tokio::select! {
            reply = exchange => reply,
            never = throttle(process, percent) => match never {},
        };
        process.signal_group(Signal::CONT);
        reply
    }

    /// Explains why a request failed whose worker ended.
    async fn explain_exit(mut self, pool: &WorkerPoolInner) -> TaskError {
        let kind = pool.kind;
        let killed = Signal::KILL;
        self.process.signal_group(killed);
        match self.process.wait().await {
            // Possibly killed because the system ran out of memory, so a retry on another device may succeed.
            Ok(exit) if exit.signal() == Some(killed.as_raw()) => TaskError::new(
                ErrorClass::ResourceExhausted,
                format!("the {kind} worker was killed, perhaps because the device ran out of memory"),
            ),
            // An allocation failed or the stack overflowed. Not retried, because the limits are the same on every
            // device.
            Ok(exit) if exit.signal().is_some() => {
                let memory = memory_limit(self.memory_bytes, self.memory_bytes < pool.limits.memory_bytes);
                let stack = show_limit(STACK_BYTES);
                TaskError::task(format!("the task exceeded the limits of a {kind} worker: {memory}, {stack} of stack"))
            }
            Ok(exit) => TaskError::task(format!("the {kind} worker exited with code {}", exit.code())),
            Err(e) => TaskError::new(ErrorClass::ResourceExhausted, format!("cannot wait for the {kind} worker: {e}")),
        }
    }
}
