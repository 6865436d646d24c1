//! Lends an async runtime to each running handler of a Rust program. Does not know why a handler is stopped.
//!
//! A handler that blocks inside `tokio::spawn` must hold up neither the node nor other handlers, so it has a runtime to
//! itself. That also shows whether work that it has spawned still runs. Runtimes are used again and never shut down: a
//! connection that a handler keeps in a `static` works only as long as the runtime in which it was opened.

use rc_node_base::locks::locked;
use rc_node_handler::TaskContext;
use std::cell::OnceCell;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};

/// The stack of each thread that runs a handler's code: as much as a main thread usually has.
pub(super) const STACK_BYTES: usize = 8 << 20;
/// The workers of a runtime: one for each core, within these limits.
const WORKERS_MIN: usize = 2;
const WORKERS_MAX: usize = 4;
/// A thread of `spawn_blocking` counts as busy until it ends, so it must end soon after its work.
const BLOCKING_THREAD_IDLE_TIME: Duration = Duration::from_millis(100);
/// The pause between two checks for spawned work, for which tokio has no notification.
const POLL_PAUSE: Duration = Duration::from_millis(20);

static FREE_RUNTIMES: Mutex<Vec<HandlerRuntime>> = Mutex::new(Vec::new());

thread_local! {
    /// Set on the threads of a runtime, and on the thread that has borrowed it.
    static RUNTIME_STATE: OnceCell<Arc<RuntimeState>> = const { OnceCell::new() };
}

/// The attempt whose handler runs on this thread, or has spawned the task that does.
pub fn current_attempt() -> Option<TaskContext> {
    RUNTIME_STATE.with(|state| locked(&state.get()?.attempt).clone())
}

#[derive(Default)]
struct RuntimeState {
    attempt: Mutex<Option<TaskContext>>,
    /// The workers that are not parked, and all threads of `spawn_blocking`.
    busy_threads: AtomicUsize,
}

impl RuntimeState {
    fn bind_thread(self: &Arc<Self>) {
        // A thread serves one runtime in its life.
        RUNTIME_STATE.with(|state| drop(state.set(Arc::clone(self))));
    }

    fn note_busy(&self) {
        self.busy_threads.fetch_add(1, Ordering::SeqCst);
    }

    fn note_idle(&self) {
        self.busy_threads.fetch_sub(1, Ordering::SeqCst);
    }
}

/// A runtime that serves one attempt at a time.
pub(super) struct HandlerRuntime {
    runtime: Runtime,
    state: Arc<RuntimeState>,
    /// The number of spawned tasks that earlier attempts have left behind.
    earlier_tasks: usize,
}

impl HandlerRuntime {
    /// Takes a free runtime for an attempt that runs on the calling thread, or creates one.
    pub(super) fn take(attempt: &TaskContext) -> io::Result<Self> {
        let mut free = locked(&FREE_RUNTIMES);
        let reused = match free.iter().rposition(|runtime| !runtime.is_busy()) {
            Some(index) => Some(free.swap_remove(index)),
            None => free.pop(),
        };
        drop(free);

        let mut runtime = reused.map_or_else(Self::new, Ok)?;
        runtime.earlier_tasks = runtime.runtime.metrics().num_alive_tasks();
        *locked(&runtime.state.attempt) = Some(attempt.clone());
        runtime.state.bind_thread();
        Ok(runtime)
    }

    fn new() -> io::Result<Self> {
        let state = Arc::new(RuntimeState::default());
        let hook = |action: fn(&Arc<RuntimeState>)| {
            let state = Arc::clone(&state);
            move || action(&state)
        };
        let cores = std::thread::available_parallelism().map_or(1, usize::from);

        let runtime = Builder::new_multi_thread()
            .worker_threads(cores.clamp(WORKERS_MIN, WORKERS_MAX))
            .thread_name("handler-runtime")
            .thread_stack_size(STACK_BYTES)
            .thread_keep_alive(BLOCKING_THREAD_IDLE_TIME)
            .on_thread_start(hook(|state| {
                state.bind_thread();
                state.note_busy();
            }))
            .on_thread_park(hook(|state| state.note_idle()))
            .on_thread_unpark(hook(|state| state.note_busy()))
            .on_thread_stop(hook(|state| state.note_idle()))
            .enable_all()
            .build()?;
        Ok(Self { runtime, state, earlier_tasks: 0 })
    }

    pub(super) fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.runtime.block_on(future)
    }

    /// Blocks until no thread of the runtime works. For the time `patience`, it also waits for spawned tasks that await
    /// something. That time is limited, because such a task may serve a pool of connections for ever.
    pub(super) fn wait_for_spawned_work(&self, patience: Duration) {
        let began = Instant::now();
        loop {
            // The first pause lets a thread begin that was spawned just now.
            std::thread::sleep(POLL_PAUSE);
            let has_own_tasks = self.runtime.metrics().num_alive_tasks() > self.earlier_tasks;
            let awaits_tasks = has_own_tasks && began.elapsed() < patience;
            if !awaits_tasks && !self.is_busy() {
                return;
            }
        }
    }

    pub(super) fn put_back(self) {
        *locked(&self.state.attempt) = None;
        locked(&FREE_RUNTIMES).push(self);
    }

    fn is_busy(&self) -> bool {
        self.state.busy_threads.load(Ordering::SeqCst) > 0
    }
}
