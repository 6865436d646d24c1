//! The connection to the cluster: through the node of this device, or through one in this process if none runs.

use super::folders::AllowedFolders;
use crate::args::McpArgs;
use crate::client::{ApiClient, ClientError};
use crate::error::CliError;
use crate::session::{CommandPermission, NodePaths, NodeSession};
use rc_node_base::locks::locked;
use rc_node_model::routes::CANCEL;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// A node that does not answer must not keep the server from ending.
const CANCEL_WITHIN: Duration = Duration::from_secs(15);

/// The state that all calls share.
pub(super) struct ToolContext {
    pub(super) paths: NodePaths,
    pub(super) folders: AllowedFolders,
    /// The secrets that the user lets the assistant use.
    pub(super) secrets: Vec<String>,
    /// The user lets commands change the first folder.
    pub(super) may_change: bool,
    /// The tasks with `here` whose changes are not written yet, with the times of their submission.
    pub(super) unwritten: Mutex<BTreeMap<String, std::time::SystemTime>>,
    read_only: bool,
    /// The node in this process, once it was needed.
    own: tokio::sync::Mutex<Option<NodeSession>>,
    /// The tasks of this server that may still run, and whether the call that submitted one still waits.
    submitted: Mutex<BTreeMap<String, bool>>,
    is_aborted: AtomicBool,
    ended: CancellationToken,
}

impl ToolContext {
    pub(super) fn new(paths: NodePaths, folders: AllowedFolders, args: &McpArgs) -> Self {
        let own = tokio::sync::Mutex::default();
        let submitted = Mutex::default();
        let is_aborted = AtomicBool::new(false);
        Self {
            paths,
            folders,
            secrets: args.secrets.clone(),
            may_change: args.here,
            unwritten: Mutex::default(),
            read_only: args.read_only,
            own,
            submitted,
            is_aborted,
            ended: CancellationToken::new(),
        }
    }

    /// A connection for one call. Starts a node in this process if none runs on this device.
    pub(super) async fn client(&self) -> Result<ApiClient, CliError> {
        let mut own = self.own.lock().await;
        let mut client = ApiClient::new(&self.paths.socket);
        match client.connect().await {
            Ok(()) => return Ok(client),
            Err(ClientError::NoDaemon { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        if let Some(gone) = own.take() {
            gone.close();
        }
        let commands = if self.read_only { CommandPermission::NotNeeded } else { CommandPermission::Needed };
        let session = NodeSession::for_assistant(&self.paths, commands).await?;
        let client = session.client.another();
        *own = Some(session);
        Ok(client)
    }

    /// Is cancelled when the assistant has gone.
    pub(super) fn ended(&self) -> CancellationToken {
        self.ended.clone()
    }

    /// Remembers a task that this server has submitted, and whether the call that submitted it still waits.
    pub(super) fn track(&self, id: &str, is_awaited: bool) {
        locked(&self.submitted).insert(id.to_owned(), is_awaited);
    }

    /// Forgets a task that has ended.
    pub(super) fn forget(&self, id: &str) {
        locked(&self.submitted).remove(id);
    }

    /// Ends the session before its input has ended, and cancels all tasks that this server has submitted.
    pub(super) async fn abort(&self) {
        self.is_aborted.store(true, Ordering::Relaxed);
        self.ended.cancel();
        self.cancel_tasks().await;
    }

    /// Cancels the tasks that must not outlive the session, and stops the node in this process.
    pub(super) async fn close(&self) {
        self.cancel_tasks().await;
        if let Some(own) = self.own.lock().await.take() {
            own.close();
        }
    }

    /// After an orderly end, a task goes on if the assistant has got its id: some clients start a server for each call.
    async fn cancel_tasks(&self) {
        let submitted = std::mem::take(&mut *locked(&self.submitted));
        let is_aborted = self.is_aborted.load(Ordering::Relaxed);
        let mut client = ApiClient::new(&self.paths.socket);
        let cancelling = async {
            for (id, _) in submitted.iter().filter(|(_, is_awaited)| is_aborted || **is_awaited) {
                // Without the node, there is nothing to cancel.
                drop(client.call(CANCEL.of(id)).await);
            }
        };
        drop(tokio::time::timeout(CANCEL_WITHIN, cancelling).await);
    }
}
