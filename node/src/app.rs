//! Adds the task types of a Rust program to a node: to the whole `rc-node` program, or to a node that the program embeds.

mod embedded;
mod function;
mod program_handler;
mod typed_handler;

pub use embedded::{EmbedError, EmbeddedNode};
pub use function::HandlerFunction;
pub(crate) use program_handler::ProgramHandler;

use crate::daemon::{self, DaemonLauncher};
use rc_node_config::{NodeConfig, TaskHooks};
use rc_node_handler::{TaskContext, TaskHandler};
use rc_node_model::task::error::TaskError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::process::ExitCode;
use std::sync::Arc;
use typed_handler::{SideEffects, TypedHandler};

/// The task types and hooks of a program. [`main`](Self::main) turns them into a whole `rc-node`, and
/// [`start`](Self::start) into a node beside the program's own work.
#[derive(Clone, Default)]
#[must_use]
#[non_exhaustive]
pub struct App {
    handlers: Vec<Arc<dyn TaskHandler>>,
    hooks: Option<Arc<dyn TaskHooks>>,
}

impl App {
    /// An application with only the built-in task types.
    pub const fn new() -> Self {
        Self { handlers: Vec::new(), hooks: None }
    }

    /// Adds a task type: a plain or `async` function that takes an `I` and optionally a [`TaskContext`], and returns a
    /// `Result` with any error. The payload is read as an `I`, and the `O` is stored as JSON.
    ///
    /// Each task gets its own thread and runtime, so the function may compute or block. A wrong payload, an error or a
    /// panic fails that one task. The cluster assumes that the function has side effects, and avoids running a task twice
    /// at once.
    pub fn function<Form, I, O>(self, task_type: &str, function: impl HandlerFunction<Form, I, O>) -> Self
    where
        Form: 'static,
        I: DeserializeOwned + Send + 'static,
        O: Serialize + 'static,
    {
        let function = Arc::new(function);
        self.task(task_type, move |input, task| Arc::clone(&function).run(input, task))
    }

    /// Like [`function`](Self::function), for a function that is safe to run twice at once. See
    /// [`idempotent_task`](Self::idempotent_task).
    pub fn idempotent_function<Form, I, O>(self, task_type: &str, function: impl HandlerFunction<Form, I, O>) -> Self
    where
        Form: 'static,
        I: DeserializeOwned + Send + 'static,
        O: Serialize + 'static,
    {
        let function = Arc::new(function);
        self.idempotent_task(task_type, move |input, task| Arc::clone(&function).run(input, task))
    }

    /// Like [`function`](Self::function), for one form only: `async`, with a context, and with [`TaskError`]. A closure
    /// therefore need not name its error type.
    pub fn task<F, R, I, O>(self, task_type: &str, function: F) -> Self
    where
        F: Fn(I, TaskContext) -> R + Send + Sync + 'static,
        R: Future<Output = Result<O, TaskError>> + Send + 'static,
        I: DeserializeOwned + Send + 'static,
        O: Serialize + 'static,
    {
        self.handler(TypedHandler::new(task_type, SideEffects::Possible, function))
    }

    /// Adds a task type that is safe to run twice at once. Tasks that this node accepts count as `--idempotent`, and
    /// keep running when their device loses contact with the cluster.
    pub fn idempotent_task<F, R, I, O>(self, task_type: &str, function: F) -> Self
    where
        F: Fn(I, TaskContext) -> R + Send + Sync + 'static,
        R: Future<Output = Result<O, TaskError>> + Send + 'static,
        I: DeserializeOwned + Send + 'static,
        O: Serialize + 'static,
    {
        self.handler(TypedHandler::new(task_type, SideEffects::None, function))
    }

    /// Adds a task type that implements [`TaskHandler`] itself.
    pub fn handler(mut self, handler: impl TaskHandler + 'static) -> Self {
        self.handlers.push(Arc::new(handler));
        self
    }

    /// Sets the hooks that receive the events of tasks.
    pub fn hooks(mut self, hooks: impl TaskHooks + 'static) -> Self {
        self.hooks = Some(Arc::new(hooks));
        self
    }

    /// Runs the whole `rc-node` program with the process's arguments.
    ///
    /// Call it first in a plain `fn main`, outside of any async runtime: the node starts the same executable again for
    /// its worker processes.
    pub fn main(self) -> ExitCode {
        let mut args = std::env::args_os().skip(1);
        if args.next().is_some_and(|first| first == "__worker") {
            let kind = args.next().unwrap_or_default();
            return crate::worker_main(&kind.to_string_lossy());
        }

        // The command line needs a launcher that lives as long as the process.
        daemon::main(Box::leak(Box::new(DaemonLauncher { app: self })))
    }

    /// Starts a node in this process. `rc-node --data-dir DIR` reaches it like any other node.
    ///
    /// The built-in types `python_eval`, `wasm` and `command` run in worker processes. The node offers them only if
    /// [`NodeConfig::worker_program`] names a program for those, such as an installed `rc-node`.
    ///
    /// # Errors
    /// See [`EmbedError`]; nothing is left running then.
    pub async fn start(self, config: NodeConfig) -> Result<EmbeddedNode, EmbedError> {
        EmbeddedNode::start(self.added_to(config)).await
    }

    /// Returns `config` with this application's task types added. The application's hooks, if any, replace those in
    /// `config`.
    pub(crate) fn added_to(&self, mut config: NodeConfig) -> NodeConfig {
        config.handlers.extend(self.handlers.iter().cloned());
        config.hooks = self.hooks.clone().or(config.hooks);
        config
    }
}

impl std::fmt::Debug for App {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let task_types: Vec<_> = self.handlers.iter().map(|handler| handler.task_type()).collect();
        f.debug_struct("App").field("task_types", &task_types).finish_non_exhaustive()
    }
}
