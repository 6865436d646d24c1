//! The connection to the cluster: through the node of this device, or through one in this process if none runs.

use super::folders::AllowedFolders;
use crate::client::{ApiClient, ClientError};
use crate::error::CliError;
use crate::session::{NodePaths, NodeSession};
use rc_node_model::routes::CANCEL;
use std::collections::BTreeSet;
use std::io;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, ReadBuf};
use tokio_util::sync::CancellationToken;

/// The state that all calls share.
pub(super) struct ToolContext {
    pub(super) place: NodePaths,
    pub(super) folders: AllowedFolders,
    /// The secrets that the user lets the assistant use.
    pub(super) secrets: Vec<String>,
    read_only: bool,
    /// The node in this process, once it was needed.
    own: tokio::sync::Mutex<Option<NodeSession>>,
    /// Tasks that a call waits for.
    awaited: Mutex<BTreeSet<String>>,
    ended: CancellationToken,
}

impl ToolContext {
    pub(super) fn new(place: NodePaths, folders: AllowedFolders, secrets: Vec<String>, read_only: bool) -> Self {
        let (own, awaited) = (tokio::sync::Mutex::default(), Mutex::default());
        Self { place, folders, secrets, read_only, own, awaited, ended: CancellationToken::new() }
    }

    /// A connection for one call. Starts a node in this process if none runs on this device.
    pub(super) async fn client(&self) -> Result<ApiClient, CliError> {
        let mut own = self.own.lock().await;
        let mut client = ApiClient::new(&self.place.socket);
        match client.connect().await {
            Ok(()) => return Ok(client),
            Err(ClientError::NoDaemon { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        if let Some(gone) = own.take() {
            gone.close();
        }
        let session = NodeSession::for_assistant(&self.place, !self.read_only).await?;
        let client = session.client.another();
        *own = Some(session);
        Ok(client)
    }

    /// Is cancelled when the assistant has gone.
    pub(super) fn ended(&self) -> CancellationToken {
        self.ended.clone()
    }

    /// Remembers whether a call waits for a task.
    pub(super) fn awaits(&self, id: &str, awaits: bool) {
        let mut awaited = self.awaited.lock().unwrap_or_else(PoisonError::into_inner);
        if awaits {
            awaited.insert(id.to_owned());
        } else {
            awaited.remove(id);
        }
    }

    /// Cancels the tasks that a call still waits for, because nobody will read their results. Stops the node in this
    /// process.
    pub(super) async fn close(&self) {
        let awaited = std::mem::take(&mut *self.awaited.lock().unwrap_or_else(PoisonError::into_inner));
        let mut client = ApiClient::new(&self.place.socket);
        for id in awaited {
            // Without the node, there is nothing to cancel.
            drop(client.call(CANCEL.of(&id)).await);
        }
        if let Some(own) = self.own.lock().await.take() {
            own.close();
        }
    }
}

/// Standard input, which tells when it has ended: calls must not go on waiting then.
pub(super) struct EofNotifier<R> {
    input: R,
    ended: CancellationToken,
}

impl<R> EofNotifier<R> {
    pub(super) const fn new(input: R, ended: CancellationToken) -> Self {
        Self { input, ended }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for EofNotifier<R> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = ready!(Pin::new(&mut self.input).poll_read(cx, buf));
        if read.is_err() || (buf.filled().len() == before && buf.remaining() > 0) {
            self.ended.cancel();
        }
        Poll::Ready(read)
    }
}
