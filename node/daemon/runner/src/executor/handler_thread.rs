//! Runs a handler of a Rust program on a thread of its own, and keeps track of the handlers that outlive their attempts.
//!
//! Nothing can end a thread from outside. If a handler calls a C library for a minute and its task times out after a
//! second, the attempt ends and the handler is *abandoned*. Until it returns, it takes a slot (rule 26d), and a handler
//! with side effects is not called for the same task again.

use super::handler_runtime::{HandlerRuntime, STACK_BYTES};
use rc_node_base::locks::locked;
use rc_node_handler::TaskContext;
use rc_node_model::task::error::{ErrorClass, TaskError};
use rc_scheduler::DeviceId;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;

/// For this long, a stopped handler with side effects counts as running while tasks that it has spawned only wait.
const SPAWNED_TASKS_PATIENCE: Duration = Duration::from_secs(60);

type HandlerResult = Result<Value, TaskError>;

/// The abandoned handlers of one device that still run. Clones share the list.
#[derive(Clone, Default)]
pub struct AbandonedHandlers(watch::Sender<Vec<AbandonedHandler>>);

struct AbandonedHandler {
    task: String,
    ended: CancellationToken,
}

impl AbandonedHandlers {
    /// The list of a device. It belongs to the process, because `rc-node config set` restarts the node inside it.
    pub(super) fn of_device(device: DeviceId) -> Self {
        static BY_DEVICE: Mutex<BTreeMap<DeviceId, AbandonedHandlers>> = Mutex::new(BTreeMap::new());
        locked(&BY_DEVICE).entry(device).or_default().clone()
    }

    /// Follows the number of the handlers.
    pub fn count(&self) -> AbandonedCount {
        let mut changes = self.0.subscribe();
        changes.mark_changed();
        AbandonedCount(changes)
    }

    async fn wait_until_none_for(&self, task: &str) {
        // The sender lives as long as `self`.
        let _ = self.0.subscribe().wait_for(|handlers| handlers.iter().all(|handler| handler.task != task)).await;
    }
}

/// The number of a device's abandoned handlers.
#[derive(Clone)]
pub struct AbandonedCount(watch::Receiver<Vec<AbandonedHandler>>);

impl AbandonedCount {
    /// The number now.
    pub fn get(&self) -> u32 {
        self.0.borrow().len() as u32
    }

    /// Waits until the number may have changed. The first call returns at once.
    pub async fn changed(&mut self) {
        if self.0.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

/// The executor's end of a handler's thread. Dropping it abandons a handler that still runs.
pub(super) struct HandlerThread {
    link: ThreadLink,
    result: oneshot::Receiver<HandlerResult>,
}

/// The state that a thread and the executor share.
#[derive(Clone)]
struct ThreadLink {
    ctx: TaskContext,
    abandoned: AbandonedHandlers,
    /// Tells the thread to drop the handler's future.
    give_up: CancellationToken,
    /// Set when the handler and the work that it has spawned are over.
    ended: CancellationToken,
}

/// Announces the end of a thread, also after a panic or if it never starts.
struct ThreadEnd(ThreadLink);

impl Drop for ThreadEnd {
    fn drop(&mut self) {
        self.0.abandoned.0.send_if_modified(|handlers| {
            self.0.ended.cancel();
            let count = handlers.len();
            handlers.retain(|handler| !handler.ended.is_cancelled());
            handlers.len() < count
        });
    }
}

impl HandlerThread {
    /// Starts a thread that runs `call`.
    pub(super) fn start(
        ctx: &TaskContext,
        abandoned: AbandonedHandlers,
        has_side_effects: bool,
        call: impl Future<Output = HandlerResult> + Send + 'static,
    ) -> Self {
        let link = ThreadLink {
            ctx: ctx.clone(),
            abandoned,
            give_up: CancellationToken::new(),
            ended: CancellationToken::new(),
        };
        let (sender, result) = oneshot::channel();

        let end = ThreadEnd(link.clone());
        let thread = std::thread::Builder::new().name("handler".to_owned()).stack_size(STACK_BYTES);
        // After an error, `result` finds its sender gone.
        let _ = thread.spawn(move || {
            let returned = end.0.run(has_side_effects, call);
            drop(end);
            drop(sender.send(returned));
        });
        Self { link, result }
    }

    /// Waits for the handler's return value. After a stop, it also waits for the work that the handler has spawned.
    pub(super) async fn result(&mut self) -> HandlerResult {
        (&mut self.result).await.unwrap_or_else(|_| Err(no_resources("its thread could not start, or has crashed")))
    }

    /// Drops the handler's future as soon as it awaits something.
    pub(super) fn give_up(&self) {
        self.link.give_up.cancel();
    }

    /// Set when the handler and the work that it has spawned are over.
    pub(super) const fn ended(&self) -> &CancellationToken {
        &self.link.ended
    }
}

impl Drop for HandlerThread {
    fn drop(&mut self) {
        self.give_up();

        let ThreadLink { ctx, abandoned, ended, .. } = &self.link;
        abandoned.0.send_if_modified(|handlers| {
            let is_running = !ended.is_cancelled();
            if is_running {
                handlers.push(AbandonedHandler { task: ctx.task().to_owned(), ended: ended.clone() });
            }
            is_running
        });
    }
}

impl ThreadLink {
    /// The body of the thread.
    fn run(&self, has_side_effects: bool, call: impl Future<Output = HandlerResult>) -> HandlerResult {
        let runtime = HandlerRuntime::take(&self.ctx).map_err(no_resources)?;

        let returned = runtime.block_on(self.give_up.run_until_cancelled(async {
            if has_side_effects {
                tokio::select! {
                    biased;
                    () = self.abandoned.wait_until_none_for(self.ctx.task()) => {}
                    () = self.ctx.cancelled() => return Err(TaskError::stopped()),
                }
            }
            call.await
        }));

        if returned.is_none() || self.ctx.is_cancelled() {
            runtime.wait_for_spawned_work(if has_side_effects { SPAWNED_TASKS_PATIENCE } else { Duration::ZERO });
        }
        runtime.put_back();
        returned.unwrap_or_else(|| Err(TaskError::stopped()))
    }
}

fn no_resources(why: impl std::fmt::Display) -> TaskError {
    TaskError::new(ErrorClass::ResourceExhausted, format!("cannot run the handler: {why}"))
}
