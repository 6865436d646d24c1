//! A client with typed inputs and results. It speaks HTTP on the socket of a node, also of an embedded one, so every
//! request passes the same checks as one from the command line.

mod blobs;
mod builder;
mod error;
mod parent;
mod results;
mod submitted;

pub use builder::TaskBuilder;
pub use error::CallError;
pub use results::ResultStream;
pub use submitted::{SubmittedTask, TaskProgress};

use parent::ParentTask;
use rc_node_client::client::ApiClient;
use rc_node_config::paths;
use rc_node_handler::TaskContext;
use rc_node_model::api::PeerView;
use rc_node_model::routes::{INVITE, PEERS};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// A client of a node on this device. Clones are cheap, and may be used at the same time.
#[derive(Clone, Debug)]
#[must_use]
#[non_exhaustive]
pub struct Client {
    socket: Arc<Path>,
    /// Set by [`Client::for_task`].
    parent: Option<Arc<ParentTask>>,
}

impl Client {
    /// Connects to the node that `rc-node` would use: the one in `RC_NODE_DATA_DIR`, or else in the default directory.
    ///
    /// # Errors
    /// [`CallError::NoNode`] if no node runs there.
    pub async fn local() -> Result<Self, CallError> {
        let Some(data_dir) = paths::chosen_data_dir(&std::env::var_os) else {
            let source = io::Error::other("there is no home directory; set RC_NODE_DATA_DIR");
            return Err(CallError::NoNode { path: "~".into(), source });
        };
        Self::for_data_dir(data_dir).await
    }

    /// Connects to the node that runs with this data directory.
    ///
    /// # Errors
    /// [`CallError::NoNode`] if no node runs there.
    pub async fn for_data_dir(data_dir: impl AsRef<Path>) -> Result<Self, CallError> {
        let data_dir = data_dir.as_ref();
        let socket = paths::socket(data_dir, &std::env::var_os);
        let socket = socket.map_err(|source| CallError::NoNode { path: data_dir.to_owned(), source })?;

        let client = Self::for_socket(&socket);
        client.connection().connect().await?;
        Ok(client)
    }

    /// A client for a handler's subtasks, on the node that runs the handler.
    ///
    /// While the handler waits for a subtask, its slot is free. If its task is stopped, the wait ends with
    /// [`CallError::Cancelled`], and the subtask is cancelled unless it has an idempotency key.
    ///
    /// # Errors
    /// [`CallError::NoNode`] if the context is [detached](TaskContext::detached), or its node has no socket.
    pub fn for_task(task: &TaskContext) -> Result<Self, CallError> {
        let Some(socket) = task.settings().node_socket.get() else {
            let source = io::Error::other("the task does not run in a node of `App::main` or `App::start`");
            return Err(CallError::NoNode { path: "the task's socket".into(), source });
        };
        Ok(Self { socket: Arc::clone(socket), parent: Some(Arc::new(ParentTask::new(task))) })
    }

    pub(crate) fn for_socket(socket: &Path) -> Self {
        Self { socket: socket.into(), parent: None }
    }

    /// Runs one task with the default options, and returns its result.
    ///
    /// # Errors
    /// As [`TaskBuilder::call`].
    pub async fn call<I, O>(&self, task_type: &str, input: &I) -> Result<O, CallError>
    where
        I: Serialize + ?Sized,
        O: DeserializeOwned,
    {
        self.task(task_type).call(input).await
    }

    /// Begins to describe tasks of a type: their priority, requirements and retries.
    pub fn task(&self, task_type: &str) -> TaskBuilder {
        TaskBuilder::new(self.clone(), task_type)
    }

    /// Refers to a task by its id, for example one that another program has submitted.
    pub fn attach(&self, id: &str) -> SubmittedTask {
        SubmittedTask::new(self.clone(), id.to_owned())
    }

    /// The devices of the cluster, as `rc-node peers` shows them.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn peers(&self) -> Result<Vec<PeerView>, CallError> {
        Ok(self.connection().call(PEERS.call()).await?)
    }

    /// A ticket for `rc-node join`. Keep it secret: it lets any device into the cluster.
    ///
    /// # Errors
    /// The node does not answer, or may not invite.
    pub async fn ticket(&self) -> Result<String, CallError> {
        Ok(self.connection().call(INVITE.call()).await?.ticket)
    }

    /// A connection that opens with its first request.
    fn connection(&self) -> ApiClient {
        ApiClient::new(&self.socket)
    }
}
