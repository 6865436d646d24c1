//! A node with its socket, inside a program that has other work to do.

use crate::Client;
use crate::daemon::STOCK_LAUNCHER;
use rc_node_cli::launcher::{EngineError, NodeLaunchError, NodeThread};
use rc_node_config::{DaemonConfig, NodeConfig, paths};
use std::path::{Path, PathBuf};

/// The task types that are allowed by default and need a worker process.
const WORKER_TYPES: [&str; 2] = ["python_eval", "wasm"];

/// A node that [`App::start`](crate::App::start) has started. It has threads of its own, so a busy program cannot hold it
/// up. Dropping it stops the node without waiting.
#[derive(Debug)]
#[must_use = "the node stops when this is dropped"]
#[non_exhaustive]
pub struct EmbeddedNode {
    thread: NodeThread,
    client: Client,
}

/// An embedded node did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EmbedError {
    /// Another node uses this data directory.
    #[error("a node is already running with {}; use it through `Client::for_data_dir`", .0.display())]
    InUse(PathBuf),
    /// The configuration lets the node run programs, but has no `worker_program` to start them.
    #[error("a node that runs commands or scripts needs `worker_program`; set it to the path of `rc-node`")]
    NoWorkerProgram,
    /// A setting, the data directory or the network cannot be used.
    #[error("{0}")]
    Failed(String),
}

impl EmbedError {
    fn of(error: NodeLaunchError, data_dir: &Path) -> Self {
        match error {
            NodeLaunchError::Engine(EngineError::InUse(_)) => Self::InUse(data_dir.to_owned()),
            error => {
                let explained = error.explain(data_dir);
                Self::Failed(format!("{}: {}", explained.what, explained.why))
            }
        }
    }
}

impl EmbeddedNode {
    pub(super) async fn start(mut config: NodeConfig) -> Result<Self, EmbedError> {
        // Without `worker_program`, a node starts its own executable as a worker, which would run the embedding program's
        // `main` again. So nothing may need a worker: commands and scripts are an error, and the default types are dropped.
        if config.worker_program.is_none() {
            let allows_commands = config.allow.contains("command") || config.allow_alone.contains("command");
            if allows_commands || !config.scripts.is_empty() {
                return Err(EmbedError::NoWorkerProgram);
            }
            config.allow.retain(|word| !WORKER_TYPES.contains(&word.as_str()));
        }

        let data_dir = config.data_dir.clone();
        let data_dir_error = |error| EmbedError::of(NodeLaunchError::DataDir(error), &data_dir);
        config.data_dir = std::path::absolute(&data_dir).map_err(data_dir_error)?;
        paths::make_private_dir(&config.data_dir).map_err(data_dir_error)?;
        let socket = paths::socket(&config.data_dir, &std::env::var_os).map_err(data_dir_error)?;

        let client = Client::for_socket(&socket);
        let thread = NodeThread::start(&STOCK_LAUNCHER, DaemonConfig::embedded(config), socket).await;
        Ok(Self { thread: thread.map_err(|error| EmbedError::of(error, &data_dir))?, client })
    }

    /// A client of this node.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// Gives running tasks back to the cluster, writes everything to disk, and disconnects.
    ///
    /// If a handler with side effects still blocks after some seconds and the cluster has other members, this returns, but the
    /// node keeps that task and its data directory until the handler returns or the process ends.
    pub async fn stop(self) {
        // An error means that the runtime is shutting down, which drops the thread's handle and so stops the node.
        let _ = tokio::task::spawn_blocking(move || self.thread.stop()).await;
    }
}
