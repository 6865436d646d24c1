//! Collects the handlers and settings of a worker, and chooses between the program's two roles.

use crate::handler::{self, Handler, HandlerFunction};
use crate::offer::{self, WorkerSettings};
use crate::{WorkerError, process};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// The functions that a program offers, and what they need in the node's sandbox.
#[derive(Default)]
#[must_use = "nothing is offered until `main` or `serve` is called"]
#[non_exhaustive]
pub struct Worker<'a> {
    handlers: BTreeMap<String, Handler<'a>>,
    duplicate: Option<String>,
    settings: WorkerSettings,
}

impl<'a> Worker<'a> {
    /// A worker without task types.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a task type: a function that takes an `I` and optionally a [`TaskContext`](crate::TaskContext), and returns
    /// a `Result` with any error. The payload is read as an `I`, and the `O` is stored as JSON.
    ///
    /// A process runs one task at a time, so a closure may keep state such as a loaded model. Processes share no memory.
    pub fn function<Form, I, O>(mut self, task_type: &str, function: impl HandlerFunction<Form, I, O> + 'a) -> Self
    where
        I: DeserializeOwned,
        O: Serialize,
    {
        if self.handlers.insert(task_type.to_owned(), handler::typed(function)).is_some() {
            self.duplicate = Some(task_type.to_owned());
        }
        self
    }

    /// Lets the handlers read these files and directories.
    pub fn files(mut self, paths: impl IntoIterator<Item: Into<PathBuf>>) -> Self {
        self.settings.files.extend(paths.into_iter().map(Into::into));
        self
    }

    /// Lets the handlers read and change these files and directories.
    pub fn writable(mut self, paths: impl IntoIterator<Item: Into<PathBuf>>) -> Self {
        self.settings.writable.extend(paths.into_iter().map(Into::into));
        self
    }

    /// Sets an environment variable for the handlers, which do not inherit those of this program.
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.settings.env.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Sets the time for which an idle process stays. The default is 10 minutes.
    pub const fn warm(mut self, time: Duration) -> Self {
        self.settings.warm = Some(time);
        self
    }

    /// Limits the run time of each task.
    pub const fn timeout(mut self, time: Duration) -> Self {
        self.settings.timeout = Some(time);
        self
    }

    /// Limits the memory of each process.
    pub const fn memory_bytes(mut self, bytes: u64) -> Self {
        self.settings.memory_bytes = Some(bytes);
        self
    }

    /// Names the version of the handlers, in up to 64 ASCII characters. By default the node hashes the executable, so
    /// builds for different platforms count as different versions.
    pub fn fingerprint(mut self, version: &str) -> Self {
        self.settings.fingerprint = Some(version.to_owned());
        self
    }

    /// Chooses the node by its data directory. The default is `RC_NODE_DATA_DIR`, or else the node's default.
    pub fn data_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.data_dir = Some(path.into());
        self
    }

    /// Offers the task types until the program is ended, also through restarts of the node.
    ///
    /// The node runs the program again with the same arguments for each handler process. All code before this call
    /// therefore runs there too, in the sandbox.
    ///
    /// # Errors
    /// See [`WorkerError`].
    pub fn serve(self) -> Result<Infallible, WorkerError> {
        if let Some(task_type) = self.duplicate {
            return Err(WorkerError::Duplicate(task_type));
        }
        match std::env::var(process::TASK_TYPE_VARIABLE) {
            Ok(task_type) => process::run(&task_type, self.handlers),
            Err(_) => offer::hold(&Vec::from_iter(self.handlers.into_keys()), &self.settings),
        }
    }

    /// Like [`serve`](Self::serve), but prints the error. For the end of `fn main`.
    pub fn main(self) -> ExitCode {
        let Err(error) = self.serve();
        eprintln!("error: {error}");
        ExitCode::FAILURE
    }
}

impl std::fmt::Debug for Worker<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Worker").field("task_types", &self.handlers.keys()).finish_non_exhaustive()
    }
}
